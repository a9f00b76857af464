//! Admits and reads a request to the lobby, and words its errors as boardgame.io's server does.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use axum::body::to_bytes;
use axum::extract::{FromRequest, FromRequestParts as _, Path, Request};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use serde_json::value::RawValue;
use serverv2_gateway::net::{Connection, client};
use serverv2_gateway::sockets::rate_limiter::RateSubject;
use serverv2_service::bans;
use serverv2_service::matches::{Caller, Claim, MatchError, MatchKey};
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;

use crate::game::{Game, MATCHES};
use crate::json::{Fields, Js};
use crate::registry::{Boardgames, Games};

/// Maximum size of a request's body.
pub const BODY_BYTES_MAX: usize = 1024 * 1024;

/// An error, which is plain text.
pub(super) type Refusal = (StatusCode, String);

/// Returns an error whose text is its status's.
pub(super) fn plain(status: StatusCode) -> Refusal {
    (status, status.canonical_reason().unwrap_or_default().to_owned())
}

pub(super) fn forbidden(text: &str) -> Refusal {
    (StatusCode::FORBIDDEN, text.to_owned())
}

/// A request to the lobby.
pub(super) struct Call {
    pub(super) all: Arc<Boardgames>,
    pub(super) games: Games,
    /// The game in the path. For an unknown name it is the first, whose version words the answer.
    pub(super) game: Arc<Game>,
    pub(super) name: String,
    /// The match in the path.
    pub(super) id: String,
    pub(super) query: String,
    /// The `Idempotency-Key`.
    retry: Option<String>,
    address: Option<IpAddr>,
    body: Option<Box<RawValue>>,
}

impl FromRequest<Arc<Boardgames>> for Call {
    type Rejection = Refusal;

    async fn from_request(request: Request, all: &Arc<Boardgames>) -> Result<Self, Refusal> {
        let (mut parts, mut body) = request.into_parts();
        let path = Path::<BTreeMap<String, String>>::from_request_parts(&mut parts, all).await;
        let mut path = path.map_err(|_| plain(StatusCode::BAD_REQUEST))?.0;
        let [name, id] = ["name", "id"].map(|it| path.remove(it).unwrap_or_default());
        let header = |name: &str| parts.headers.get(name).and_then(|it| it.to_str().ok());
        let address = client::address(&parts, &all.auth.trusted_proxies);
        admit(all, address, header("api-secret").unwrap_or_default())?;
        let games = parts.extensions.get::<Games>().cloned().unwrap_or_default();
        let game = games.iter().find(|it| it.name == name).or_else(|| games.first()).cloned();
        let game = game.ok_or_else(|| plain(StatusCode::NOT_FOUND))?;
        if let Some(connection) = Connection::from_request(&parts) {
            body = connection.count_request(body);
        }
        let bytes = to_bytes(body, BODY_BYTES_MAX).await;
        let too_large = |_| (StatusCode::PAYLOAD_TOO_LARGE, "request entity too large".to_owned());
        let body =
            parse(header(CONTENT_TYPE.as_str()).unwrap_or_default(), &bytes.map_err(too_large)?)?;
        let retry = header("idempotency-key").filter(|it| !it.is_empty()).map(str::to_owned);
        let query = parts.uri.query().unwrap_or_default().to_owned();
        Ok(Self { all: all.clone(), games, game, name, id, query, retry, address, body })
    }
}

fn admit(all: &Boardgames, address: Option<IpAddr>, secret: &str) -> Result<(), Refusal> {
    let limiter = &all.gateway.rate_limiter;
    if address.is_some_and(|it| !limiter.check(RateSubject::Address(it), 1.0).is_served()) {
        return Err(plain(StatusCode::TOO_MANY_REQUESTS));
    }
    if bans::find(&all.service.cluster, None, address).is_some() {
        return Err(forbidden("This address is banned"));
    }
    // Compares hashes, so that the time does not depend on the secret's length either.
    let matches = |it: &str| bool::from(Sha256::digest(it)[..].ct_eq(&Sha256::digest(secret)[..]));
    match &all.auth.api_secret {
        Some(wanted) if !matches(wanted.reveal()) => Err(forbidden("Invalid API secret")),
        _ => Ok(()),
    }
}

/// Reads JSON or a form. Any other body has no fields.
fn parse(content_type: &str, bytes: &[u8]) -> Result<Option<Box<RawValue>>, Refusal> {
    let kind = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    if kind == "application/x-www-form-urlencoded" {
        let fields = BTreeMap::from_iter(url::form_urlencoded::parse(bytes));
        return Ok(serde_json::value::to_raw_value(&fields).ok());
    }
    if !kind.ends_with("json") || bytes.is_empty() {
        return Ok(None);
    }
    let body = serde_json::from_str::<Box<RawValue>>(&String::from_utf8_lossy(bytes)).ok();
    let body = body.filter(|it| it.get().starts_with(['{', '[']));
    body.map(Some).ok_or_else(|| plain(StatusCode::BAD_REQUEST))
}

impl Call {
    pub(super) fn body(&self) -> Fields<'_> {
        Js(self.body.as_deref()).fields()
    }

    /// Returns the match in the path. Most of boardgame.io's routes ignore the game's name, which is safe only if there is
    /// one game: the origins of each may read the answers for an unknown name.
    pub(super) fn key(&self) -> Result<MatchKey, Refusal> {
        let is_known = self.game.name == self.name || self.games.len() == 1;
        is_known.then(|| self.game.key(&self.id)).ok_or_else(|| self.refusal(MatchError::Unknown))
    }

    /// Returns who has sent it. Whoever has the API secret acts for many players, and so has no address to pay with.
    pub(super) fn caller(&self) -> Caller<'_> {
        let from = self.address.filter(|_| self.all.auth.api_secret.is_none());
        Caller { from, retry: self.retry.as_deref() }
    }

    /// Returns the word of version 0.39, or that of later ones.
    pub(super) fn word(&self, old: &'static str, new: &'static str) -> &'static str {
        if self.game.version < MATCHES { old } else { new }
    }

    /// Returns the seat in the body, or one that no match has.
    pub(super) fn seat(&self) -> u8 {
        self.body().get("playerID").seat().unwrap_or(u8::MAX)
    }

    pub(super) fn claim(&self) -> Claim {
        let credentials = self.body().get("credentials").string();
        Claim { seat: self.seat(), credentials, from: self.caller().from }
    }

    pub(super) fn require_player(&self) -> Result<(), Refusal> {
        let is_missing = self.body().get("playerID").is_nullish();
        if is_missing { Err(forbidden("playerID is required")) } else { Ok(()) }
    }

    pub(super) fn require_game(&self) -> Result<(), Refusal> {
        let unknown = || (StatusCode::NOT_FOUND, format!("Game {} not found", self.name));
        (self.game.name == self.name).then_some(()).ok_or_else(unknown)
    }

    pub(super) fn count_new_match(&self) -> Result<(), Refusal> {
        self.all
            .may_create(self.address)
            .then_some(())
            .ok_or_else(|| plain(StatusCode::TOO_MANY_REQUESTS))
    }

    pub(super) fn refusal(&self, error: MatchError) -> Refusal {
        let (id, sent) = (&self.id, |name| self.body().get(name).display());
        match error {
            MatchError::Unknown => {
                (StatusCode::NOT_FOUND, format!("{} {id} not found", self.word("Game", "Match")))
            }
            MatchError::SeatUnknown => {
                (StatusCode::NOT_FOUND, format!("Player {} not found", sent("playerID")))
            }
            MatchError::SeatTaken => {
                (StatusCode::CONFLICT, format!("Player {} not available", sent("playerID")))
            }
            MatchError::Full => {
                (StatusCode::CONFLICT, format!("Match {id} reached maximum number of players"))
            }
            MatchError::Credentials => {
                forbidden(&format!("Invalid credentials {}", sent("credentials")))
            }
            MatchError::Refused(text) => (StatusCode::BAD_REQUEST, text),
            MatchError::Unavailable => plain(StatusCode::SERVICE_UNAVAILABLE),
        }
    }
}
