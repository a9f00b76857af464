//! Operator routes for listing, creating and lifting bans.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use serde::{Deserialize, Serialize};
use serverv2_machine::{BanTarget, Network, PlayerId};
use serverv2_service::accounts::AccountError;
use serverv2_service::bans::{self, BanRequest, BanRow, Bans};

use super::players::resolve;
use super::{Acting, Action, Body, JsonResult, Mention, OperatorError, Params, ROWS_MAX};
use crate::app::App;

/// Either a player, by id or unique name, or a network.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BanSubject {
    /// The player's id or unique name.
    pub player: Option<String>,
    /// An IP address, or a network in CIDR notation.
    pub network: Option<String>,
}

/// A request to ban a player or network.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PutBanRequest {
    /// The player or network to ban.
    #[serde(flatten)]
    pub subject: BanSubject,
    /// Reason for the ban. May be empty.
    #[serde(default)]
    pub reason: String,
    /// Duration of the ban. Until it is lifted if absent.
    #[serde(default)]
    pub seconds: Option<u64>,
    /// Whether to fail with `BAN_IS_LONGER` instead of shortening an existing ban, so that the operator can be asked.
    #[serde(default, rename = "keepLonger")]
    pub keep_longer: bool,
}

impl BanSubject {
    /// Resolves the target, and returns it with its display name. An id needs no account if `allow_without_account`
    /// returns true.
    async fn resolve(
        &self,
        app: &App,
        allow_without_account: impl Fn(PlayerId) -> bool,
    ) -> Result<(BanTarget, Mention), OperatorError> {
        match self {
            Self { player: Some(player), network: None } => {
                let player = resolve::player(app, player, allow_without_account).await?;
                Ok((BanTarget::Player(player.id), player.mention()))
            }
            Self { player: None, network: Some(network) } => {
                let network: Network = network.parse().map_err(|error| {
                    super::invalid(format!("{:?} is {error}", network.escape_debug().to_string()))
                })?;
                Ok((BanTarget::Network(network), Mention::plain(network.to_string())))
            }
            _ => Err(super::invalid("specify either a player or a network".to_owned())),
        }
    }
}

/// Lists the active bans, starting after `after` if it is set.
pub(super) async fn list(
    State(app): State<Arc<App>>,
    Params(after): Params<BanSubject>,
) -> JsonResult<Bans> {
    let after = match &after {
        BanSubject { player: None, network: None } => None,
        BanSubject { player: Some(id), .. } if let Ok(id) = id.parse() => {
            Some(BanTarget::Player(id))
        }
        named => Some(named.resolve(&app, |_| false).await?.0),
    };
    Ok(Json(bans::list(&app.cluster, &*app.accounts, after, ROWS_MAX).await))
}

pub(super) async fn put(acting: Acting, Body(body): Body<PutBanRequest>) -> Action {
    let PutBanRequest { subject: target, reason, seconds, keep_longer } = body;
    let (target, name) = target.resolve(&acting.app, |_| false).await?;
    let duration = seconds.map(Duration::from_secs);
    let request = BanRequest { target, duration, reason, by: acting.by.0.to_string() };
    let longer_ban = request.shortens(&acting.app.cluster).await?.as_ref().map(describe);
    if keep_longer && let Some(longer_ban) = &longer_ban {
        let text = format!(
            "{} already has a longer ban, which this one would replace: {}",
            name.shown, longer_ban.shown
        );
        return Err(OperatorError::new("BAN_IS_LONGER", text));
    }
    let closed = bans::put(&acting.app.cluster, request).await.map_err(to_operator_error)?;
    let sessions = match closed {
        0 => "no connections were open".to_owned(),
        1 => "one connection was closed".to_owned(),
        closed => format!("{closed} connections were closed"),
    };
    let duration = seconds.map_or_else(|| " until the ban is lifted".to_owned(), format_duration);
    let shortens =
        longer_ban.as_ref().map_or("", |_| "; this shortens and replaces an earlier ban: ");
    Ok(acting.done_about([&name, &longer_ban.unwrap_or_default()], |[name, longer_ban]| {
        format!("{name} is banned{duration}; {sessions}{shortens}{longer_ban}")
    }))
}

/// Returns the end, issuer and reason of a ban. The reason may name the player.
fn describe(BanRow { until, by, reason, .. }: &BanRow) -> Mention {
    let end =
        until.as_ref().map_or_else(|| "permanent".to_owned(), |until| format!("until {until}"));
    let logged = format!("{end}, by {by}");
    let shown =
        if reason.is_empty() { logged.clone() } else { format!("{logged}, for {reason:?}") };
    Mention { shown, logged }
}

fn format_duration(seconds: u64) -> String {
    match seconds {
        0..=7_199 => format!(" for {} min", seconds.div_ceil(60)),
        7_200..=172_799 => format!(" for {} h", seconds / 3_600),
        _ => format!(" for {} days", seconds / 86_400),
    }
}

pub(super) async fn lift(acting: Acting, Body(subject): Body<BanSubject>) -> Action {
    let cluster = &acting.app.cluster;
    // A ban outlasts the account of an erased player.
    let is_banned = |id| bans::find(cluster, Some(id), None).is_some();
    let (subject, name) = subject.resolve(&acting.app, is_banned).await?;
    let was_banned =
        bans::lift(cluster, subject).await.map_err(|it| to_operator_error(it.into()))?;
    let covering_ban = match subject {
        BanTarget::Network(network) => bans::covering(cluster, network),
        BanTarget::Player(_) => None,
    };
    let sentence = |[name]: [&str; 1]| match (was_banned, &covering_ban) {
        (true, None) => format!("{name} is no longer banned"),
        (true, Some(covering_ban)) => {
            format!("the ban on {name} was lifted, but the ban on {covering_ban} still covers it")
        }
        (false, None) => format!("{name} is not banned"),
        (false, Some(covering_ban)) => {
            format!("{name} has no ban of its own, but the ban on {covering_ban} covers it")
        }
    };
    if !was_banned {
        return Err(OperatorError::new("NOT_BANNED", sentence([&name.shown])));
    }
    Ok(acting.done_about([&name], sentence))
}

fn to_operator_error(error: AccountError) -> OperatorError {
    match error.rejection() {
        Some(rejection) => OperatorError::new(rejection.code(), rejection.to_string()),
        None => error.into(),
    }
}
