//! Decides whether the caller of a public route also gets private and unlisted battles.

use axum::http::HeaderMap;
use serverv2_stores::reports::Listing;

use super::{App, guard, studio};

/// Returns what a caller gets of a player's list, or of the list of all. These routes need no token, so an invalid one
/// counts as none.
pub(super) async fn for_caller(app: &App, headers: &HeaderMap, player: Option<&str>) -> Listing {
    let secret = studio::check_secret(&app.settings.auth.backend_secrets, studio::BACKEND, headers);
    if app.settings.lists_private_reports || secret.is_ok() {
        return Listing::All;
    }
    let Some((player, token)) = player.zip(guard::bearer(headers)) else { return Listing::Public };
    match guard::verify_token(app, token).await {
        Ok(claims) if claims.player.as_str() == player => Listing::All,
        _ => Listing::Public,
    }
}
