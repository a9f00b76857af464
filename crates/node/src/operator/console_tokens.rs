//! Issues, verifies and revokes console tokens.
//!
//! Tokens are not stored. Their revocations are in the same replicated table as those of players' tokens, under hashed
//! ids. Two *groups* of each token have such an id too: all tokens, and those of its user. Revoking a group moves the end
//! of its entry. A token carries the ends that its groups had when it was issued, and is revoked once one of them differs.
//!
//! A restore may have lost any revocation, so a token is valid only in the epoch in which it was issued.

use axum::extract::rejection::JsonRejection;
use axum::routing::post;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use serverv2_base::system::random::wall_ms;
use serverv2_machine::{Epoch, LogTime, NanoId, TokenId};
use serverv2_stores::credentials::{ConsoleToken, Role};
use sha2::{Digest as _, Sha256};

use super::{Acting, Action, OperatorError, OperatorState};
use crate::app::App;

/// Maximum lifetime of a token, in hours. The revocation of a group is kept for as long.
pub const HOURS_MAX: u64 = 8_760;

/// The console tokens to revoke.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RevokedTokens {
    /// One token, or the URL that contains it.
    One(String),
    /// All that have been issued to the user with this name.
    OfUser(String),
    /// All that have been issued.
    All,
}

fn hashed_id(subject: &str) -> TokenId {
    TokenId(NanoId::from_entropy(&Sha256::digest(format!("console {subject}")).into()))
}

fn token_id(ConsoleToken { jti, exp, name, .. }: &ConsoleToken) -> TokenId {
    hashed_id(&format!("token {jti} {exp} {name}"))
}

fn group_id(user: Option<&str>) -> TokenId {
    user.map_or_else(|| hashed_id("all"), |it| hashed_id(&format!("user {}", it.to_lowercase())))
}

fn revoked_until(app: &App, id: TokenId) -> Option<LogTime> {
    app.cluster.read(|machine, records| machine.revoked_until(records, id)).value
}

fn group_ends(app: &App, user: &str) -> [Option<LogTime>; 2] {
    [None, Some(user)].map(|group| revoked_until(app, group_id(group)))
}

/// Returns a new token, and its expiry in seconds since the Unix epoch.
pub(crate) fn issue(app: &App, role: Role, name: String, hours: u64) -> (String, u64) {
    let until_s = wall_ms() / 1_000 + hours.min(HOURS_MAX) * 3_600;
    let mut token = ConsoleToken::new(role, name, until_s, app.cluster.id());
    token.after = group_ends(app, &token.name);
    (app.tokens.sign_console_token(&token), token.exp)
}

/// Returns the claims of a valid token. Reads only this node's state, so that the console works without a majority.
pub(crate) fn verify(app: &App, text: &str) -> Option<ConsoleToken> {
    let token = app.tokens.console_token(text, wall_ms()).ok()?;
    let mut ends = group_ends(app, &token.name).into_iter().zip(token.after);
    let is_revoked = ends.any(|(now, at_issue)| now.is_some() && now != at_issue)
        || revoked_until(app, token_id(&token)).is_some();
    (!is_revoked && is_of_this_epoch(app, &token)).then_some(token)
}

fn is_of_this_epoch(app: &App, token: &ConsoleToken) -> bool {
    match token.cluster() {
        None => app.cluster.read(|_, it| Epoch::load(it)?.previous).value.is_none(),
        issuer => issuer == app.cluster.id(),
    }
}

/// Revokes one token.
pub(crate) async fn revoke(app: &App, token: &ConsoleToken) -> Result<(), OperatorError> {
    let remaining_ms = token.exp.saturating_mul(1_000).saturating_sub(wall_ms());
    Ok(app.service.revoke(token_id(token), remaining_ms).await?)
}

/// Returns the route for the control socket.
pub(crate) fn routes(state: OperatorState) -> Router {
    Router::new().route("/v1/console/revoke", post(revoke_tokens)).with_state(state.app)
}

async fn revoke_tokens(
    acting: Acting,
    request: Result<Json<RevokedTokens>, JsonRejection>,
) -> Action {
    let app = &*acting.app;
    let Json(request) =
        request.map_err(|error| OperatorError::new("VALIDATION_ERROR", error.body_text()))?;
    let revoke_group = |id| app.service.revoke(id, HOURS_MAX * 3_600_000);
    let message = match request {
        RevokedTokens::One(text) => {
            let text = text.rsplit("token=").next().unwrap_or_default().trim();
            let token = app.tokens.console_token(text, 0).map_err(|_| {
                let text = "this is not a console token of this cluster: pass its whole URL, or use --revoke-name";
                OperatorError::new("TOKEN_INVALID", text)
            })?;
            revoke(app, &token).await?;
            format!("revoked a console token of {:?}", token.name)
        }
        RevokedTokens::OfUser(name) => {
            revoke_group(group_id(Some(&name))).await?;
            format!("revoked any console tokens with the name {name:?}")
        }
        RevokedTokens::All => {
            revoke_group(group_id(None)).await?;
            "revoked all console tokens".to_owned()
        }
    };
    Ok(acting.done(message))
}
