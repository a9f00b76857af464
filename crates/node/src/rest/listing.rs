//! Decides who the caller of a public route is, and whether they also get private and unlisted battles.

use axum::http::HeaderMap;
use serverv2_battle::recording::Reader;
use serverv2_stores::reports::Listing;

use super::{App, guard, studio};

/// Identifies the caller. These routes need no token, so an invalid one counts as none.
pub(super) async fn reader(app: &App, headers: &HeaderMap) -> Reader {
    if studio::check_secret(&app.settings.auth.backend_secrets, studio::BACKEND, headers).is_ok() {
        return Reader::Studio;
    }
    let Some(token) = guard::bearer(headers) else { return Reader::Anybody };
    app.service.verify_token(token).await.map_or(Reader::Anybody, |it| Reader::Player(it.player))
}

/// Returns what a reader gets of a player's list, or of the list of all.
pub(super) fn for_reader(reader: Reader, player: Option<&str>) -> Listing {
    match reader {
        Reader::Studio => Listing::All,
        Reader::Player(own) if player == Some(own.as_str()) => Listing::All,
        Reader::Player(_) | Reader::Anybody => Listing::Public,
    }
}

/// Like [`for_reader`], for the sender of a request.
pub(super) async fn for_caller(app: &App, headers: &HeaderMap, player: Option<&str>) -> Listing {
    for_reader(reader(app, headers).await, player)
}
