//! The routes under `/games`. Each makes its checks in the order of boardgame.io's server.

mod call;

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderName, StatusCode, Uri};
use axum::routing::{get, post};
use percent_encoding::percent_decode_str;
use serverv2_service::matches::{MatchError, NewMatch};

pub use self::call::BODY_BYTES_MAX;
use self::call::{Call, Refusal, forbidden, plain};
use crate::game::{ANY_SEAT, Game, MATCHES, PLAYER_RANGE, SEATS_DEFAULT};
use crate::json::parse_int;
use crate::listing::Listed;
use crate::registry::Boardgames;
use crate::wire::{array, metadata, object, quote};

type Answer = Result<([(HeaderName, &'static str); 1], String), Refusal>;

/// Returns the routes, for [`wrap`](crate::wrap).
pub fn routes(all: Arc<Boardgames>) -> Router {
    Router::new()
        .route("/games", get(names))
        .route("/games/{name}", get(list))
        .route("/games/{name}/create", post(create))
        .route("/games/{name}/{id}", get(show))
        .route("/games/{name}/{id}/join", post(join))
        .route("/games/{name}/{id}/leave", post(leave))
        .route("/games/{name}/{id}/playAgain", post(play_again))
        .route("/games/{name}/{id}/rename", post(update))
        .route("/games/{name}/{id}/update", post(update))
        .fallback(async || plain(StatusCode::NOT_FOUND))
        .method_not_allowed_fallback(async || plain(StatusCode::METHOD_NOT_ALLOWED))
        .with_state(all)
}

/// A request's target in the lobby.
pub(crate) struct Route {
    /// Its URI without a trailing slash.
    pub(crate) uri: Uri,
    /// The name of its game.
    pub(crate) game: Option<String>,
}

impl Route {
    /// Returns `None` for other paths, and for those below a match that a site may have.
    pub(crate) fn of(uri: &Uri, is_get: bool) -> Option<Self> {
        let path = uri.path().strip_suffix('/').unwrap_or_else(|| uri.path());
        let mut segments = path.strip_prefix("/games")?.split('/');
        segments.next().filter(|it| it.is_empty())?;
        let game =
            segments.next().map(|it| percent_decode_str(it).decode_utf8_lossy().into_owned());
        if is_get && segments.count() > 1 {
            return None;
        }
        Some(Self {
            uri: format!("{path}?{}", uri.query().unwrap_or_default()).parse().ok()?,
            game,
        })
    }
}

fn json(text: String) -> ([(HeaderName, &'static str); 1], String) {
    ([(CONTENT_TYPE, "application/json; charset=utf-8")], text)
}

async fn names(call: Call) -> Answer {
    let names = BTreeSet::from_iter(call.games.iter().map(|it| &it.name));
    Ok(json(array(names.into_iter().map(|it| quote(it)))))
}

async fn list(call: Call) -> Answer {
    let mut matches = String::new();
    if call.require_game().is_ok() {
        let read = read_listing(call.all.clone(), call.game.clone());
        let answer = call.game.listing.answer(read, filter(&call)).await;
        matches = answer.map_err(|it| call.refusal(it))?;
    }
    Ok(json(format!("{{\"{}\":[{matches}]}}", call.word("rooms", "matches"))))
}

async fn read_listing(all: Arc<Boardgames>, game: Arc<Game>) -> Result<Vec<Listed>, MatchError> {
    let found = all.service.list_matches(&game.id, false).await?;
    let listed = found.iter().map(|it| Listed {
        json: metadata(&game, it, "gameID"),
        updated: it.row.updated.0,
        is_over: it.row.gameover.is_some(),
    });
    Ok(listed.collect())
}

/// Returns the test of whether a request's query asks for a match.
fn filter(call: &Call) -> impl Fn(&Listed) -> bool + use<> {
    let parameter = |name: &str| {
        let mut pairs = url::form_urlencoded::parse(call.query.as_bytes());
        Some(pairs.find(|(it, _)| it == name).filter(|_| call.game.version >= MATCHES)?.1)
    };
    let time = |name: &str| u64::try_from(parse_int(&parameter(name)?)?).ok().filter(|it| *it > 0);
    let (after, before) = (time("updatedAfter"), time("updatedBefore"));
    let is_over = parameter("isGameover").and_then(|it| it.to_lowercase().parse::<bool>().ok());
    move |listed: &Listed| {
        is_over.is_none_or(|it| it == listed.is_over)
            && after.is_none_or(|it| listed.updated > it)
            && before.is_none_or(|it| listed.updated < it)
    }
}

async fn show(call: Call) -> Answer {
    match call.all.service.find_match(call.key()?).await {
        Ok(info) => Ok(json(metadata(&call.game, &info, "roomID"))),
        Err(MatchError::Unknown) => Err((
            StatusCode::NOT_FOUND,
            format!("{} {} not found", call.word("Room", "Match"), call.id),
        )),
        Err(error) => Err(call.refusal(error)),
    }
}

async fn create(call: Call) -> Answer {
    call.require_game()?;
    let (game, body) = (&call.game, call.body());
    let players = parse_int(&body.get("numPlayers").display());
    let is_checked = game.version >= PLAYER_RANGE && body.get("numPlayers").0.is_some();
    if is_checked && !players.is_some_and(|it| game.is_for(it)) {
        return Err((StatusCode::BAD_REQUEST, "Invalid numPlayers".to_owned()));
    }
    call.count_new_match()?;
    let (setup_data, is_unlisted) =
        (body.get("setupData").json(), body.get("unlisted").is_truthy());
    let new = game.new_match((players, SEATS_DEFAULT), setup_data, is_unlisted);
    let id = call.all.service.create_match(new, call.caller()).await;
    let id = quote(&id.map_err(|it| call.refusal(it))?);
    Ok(json(object(&[(call.word("gameID", "matchID"), Some(&id))])))
}

async fn join(call: Call) -> Answer {
    let (service, body, takes_any) =
        (&call.all.service, call.body(), call.game.version >= ANY_SEAT);
    if !takes_any {
        call.require_player()?;
    }
    let (player, name) = (body.get("playerID"), body.get("playerName"));
    if !name.is_truthy() {
        return Err(forbidden("playerName is required"));
    }
    let (seat, data) =
        ((!player.is_nullish()).then(|| call.seat()), body.get("data").truthy().json());
    match service.join_match(call.key()?, seat, name.display(), data, call.caller()).await {
        Ok((given, credentials)) => {
            let player = seat.and_then(|_| player.json()).unwrap_or_else(|| format!("\"{given}\""));
            Ok(json(object(&[
                ("playerID", takes_any.then_some(player.as_str())),
                ("playerCredentials", Some(&quote(&credentials))),
            ])))
        }
        Err(MatchError::Full) => {
            let info = service.find_match(call.key()?).await.map_err(|it| call.refusal(it))?;
            let (status, text) = call.refusal(MatchError::Full);
            Err((status, format!("{text} ({})", info.row.seats.len())))
        }
        Err(error) => Err(call.refusal(error)),
    }
}

async fn leave(call: Call) -> Answer {
    call.require_player()?;
    let left = call.all.service.leave_match(call.key()?, &call.claim(), call.caller().retry).await;
    left.map(|()| json(object(&[]))).map_err(|it| call.refusal(it))
}

async fn update(call: Call) -> Answer {
    let body = call.body();
    let (name, data) = (body.get("newName").truthy(), body.get("data"));
    if body.get("playerID").0.is_none() {
        call.require_player()?;
    }
    match (name.type_of(), data.0) {
        ("undefined", None) => return Err(forbidden("newName or data is required")),
        ("undefined" | "string", _) => {}
        (kind, _) => return Err(forbidden(&format!("newName must be a string, got {kind}"))),
    }
    let (name, data) = (name.0.map(|_| name.display()), data.truthy().json());
    let updated = call.all.service.update_seat(call.key()?, &call.claim(), name, data).await;
    updated.map(|()| json(object(&[]))).map_err(|it| call.refusal(it))
}

async fn play_again(call: Call) -> Answer {
    call.require_player()?;
    let (service, body) = (&call.all.service, call.body());
    let last = service.find_match(call.key()?).await.map_err(|it| call.refusal(it))?;
    if last.row.next.is_none() {
        call.count_new_match()?;
    }
    let players = (parse_int(&body.get("numPlayers").display()), last.row.seats.len());
    let setup_data = body.get("setupData").truthy().json().or(last.setup_data);
    let (is_open, unlisted) = (last.row.is_open(), body.get("unlisted"));
    let is_unlisted =
        unlisted.is_truthy() || is_open || (last.row.is_unlisted && unlisted.is_nullish());
    let new = NewMatch { is_open, ..call.game.new_match(players, setup_data, is_unlisted) };
    let id = service.play_again(call.key()?, &call.claim(), new).await;
    let id = quote(&id.map_err(|it| call.refusal(it))?);
    Ok(json(object(&[(call.word("nextRoomID", "nextMatchID"), Some(&id))])))
}
