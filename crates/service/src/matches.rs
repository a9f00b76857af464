//! Matches of boardgame.io games: their lobby (`lobby.rs`), their moves (`moves.rs`), and this node's sockets in them
//! (`watchers.rs`).
//!
//! A socket is shown only what this node has read from the committed state, or has committed itself.

mod budget;
mod ids;
mod lobby;
mod moves;
mod removal;
mod watchers;

use std::any::Any;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use serde::Deserialize;
use serverv2_base::system::random::wall_ms;
use serverv2_battle::scripted::ScriptedEngine;
pub use serverv2_battle::scripted::matches::MatchAction;
use serverv2_battle::scripted::matches::MatchFailure;
use serverv2_machine::{
    Command, Credential, GameId, InMatch, Machine, MatchPart, MatchRejection, MatchesView, PackRef,
    Records, Rejection, Reply, ScopedKey, SeatProof,
};
pub use serverv2_machine::{Match, MatchKey, MatchSeat};
use serverv2_raft::{ProposeError, log_limited};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

pub use self::budget::ADDRESS_BYTES_MAX;
pub use self::ids::MatchId;
pub use self::lobby::{Caller, LISTED_MAX, NewMatch};
pub(crate) use self::removal::apply_keep;
pub use self::removal::{MatchFilter, Sweep};
pub use self::watchers::MatchWatch;
use self::watchers::OpenMatches;
pub(crate) use self::watchers::follow_nodes;
use crate::Service;

/// Time for which a request is held, as through an election. Stock clients never repeat one.
const HOLD_MAX: Duration = Duration::from_secs(20);
/// Delay before something that has failed for want of a leader or a runner is tried again.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Time for which an idle match is kept, unless its game says otherwise.
const KEEP: Duration = Duration::from_secs(30 * 24 * 3_600);
/// Time for which a retired game is served after the last move in any of its matches, in milliseconds.
const RETIRED_IDLE_MS: u64 = 3_600_000;

/// The reason why a request about a match has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MatchError {
    /// The match or its game does not exist.
    #[error("no such match")]
    Unknown,
    /// The match has fewer seats.
    #[error("no such seat")]
    SeatUnknown,
    /// Another player has the seat.
    #[error("the seat is taken")]
    SeatTaken,
    /// No seat is free.
    #[error("all seats are taken")]
    Full,
    /// The credentials are not those of the seat.
    #[error("invalid credentials")]
    Credentials,
    /// The rules or a limit do not allow it.
    #[error("{0}")]
    Refused(String),
    /// It may or may not have happened.
    #[error("the server is unavailable; try again")]
    Unavailable,
}

impl From<MatchRejection> for MatchError {
    fn from(rejection: MatchRejection) -> Self {
        match rejection {
            MatchRejection::Unknown => Self::Unknown,
            MatchRejection::SeatUnknown => Self::SeatUnknown,
            MatchRejection::SeatTaken => Self::SeatTaken,
            MatchRejection::SeatsFull => Self::Full,
            MatchRejection::Credentials => Self::Credentials,
            other => Self::Refused(other.to_string()),
        }
    }
}

impl From<Rejection> for MatchError {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::Match(rejection) => rejection.into(),
            Rejection::GameUnknown => Self::Unknown,
            _ => Self::Unavailable,
        }
    }
}

/// The seat that a client acts for.
#[derive(Clone)]
pub struct Claim {
    /// The seat, from 0.
    pub seat: u8,
    /// The credentials that the client has sent.
    pub credentials: Option<String>,
    /// The address that pays for what the client stores.
    pub from: Option<IpAddr>,
}

impl Claim {
    fn proof(&self) -> SeatProof {
        let credentials = self.credentials.as_deref().filter(|it| !it.is_empty());
        SeatProof { seat: self.seat, credential: credentials.map(Credential::of) }
    }
}

/// A match as the lobby describes it.
#[derive(Clone, Debug)]
pub struct MatchInfo {
    /// The stored match.
    pub row: Match,
    /// Its `setupData` as JSON. A [`MatchEvent`] leaves it out.
    pub setup_data: Option<String>,
    /// Whether each seat has a socket, or `None` if it has never had one.
    pub connected: Vec<Option<bool>>,
}

impl MatchInfo {
    fn read(machine: &Machine, records: &dyn Records, key: MatchKey) -> Option<Self> {
        let matches = MatchesView::new(records);
        let row = matches.get(key)?;
        let setup_data = matches.part(key, MatchPart::SetupData).map(String::from_utf8);
        Some(Self {
            connected: row.connected(machine),
            row,
            setup_data: setup_data.and_then(Result::ok),
        })
    }
}

/// A client's connection to a match.
pub trait MatchSocket: Send + Sync {
    /// Sends an event. It must neither block nor drop a [`MatchWatch`].
    fn send(&self, event: &Arc<MatchEvent>);
}

/// An event for all sockets that may see the same.
pub struct MatchEvent {
    /// The match's id.
    pub id: Arc<str>,
    /// What has happened.
    pub body: MatchBody,
    /// The transport's encoding, which those sockets share.
    pub encoded: OnceLock<Box<dyn Any + Send + Sync>>,
}

impl MatchEvent {
    fn new(id: &Arc<str>, body: MatchBody) -> Arc<Self> {
        Arc::new(Self { id: id.clone(), body, encoded: OnceLock::new() })
    }
}

/// The content of a [`MatchEvent`]. Its texts are JSON.
pub enum MatchBody {
    /// All that a client needs.
    Sync {
        /// The viewer's state.
        state: String,
        /// The whole log.
        log: String,
        /// The viewer's state before the first move.
        initial_state: String,
        /// The seats.
        info: MatchInfo,
    },
    /// One move, or several that were committed while this node was computing views.
    Update {
        /// The viewer's state.
        state: String,
        /// The entries that the log has gained.
        deltalog: String,
    },
    /// A seat's name, data or presence has changed.
    Players(MatchInfo),
    /// A player's message.
    Chat(Arc<str>),
}

/// A game that serves boardgame.io's protocol.
#[derive(Clone, Debug)]
pub struct MatchGame {
    /// Its id.
    pub id: GameId,
    /// Its active pack.
    pub pack: PackRef,
    /// The section `boardgame` of that pack's manifest, as JSON.
    pub section: Arc<str>,
}

impl MatchGame {
    /// Returns the time for which its idle matches are kept, unless its section is invalid.
    pub fn keep(&self) -> Option<Duration> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Section {
            keep_seconds: Option<u64>,
        }
        let section: Section = serde_json::from_str(&self.section).ok()?;
        Some(section.keep_seconds.map_or(KEEP, Duration::from_secs))
    }
}

/// What a node keeps in memory about matches.
#[derive(Default)]
pub(crate) struct Matches {
    open: OpenMatches,
    /// The section `boardgame` of each active scripted pack.
    sections: tokio::sync::Mutex<BTreeMap<PackRef, Option<Arc<str>>>>,
    /// Held while the `sync` of a long match waits for its share of this node's time.
    long_syncs: tokio::sync::Mutex<()>,
    created: AtomicU64,
    moves: AtomicU64,
    refused: AtomicU64,
}

/// Gives up a request after [`HOLD_MAX`]. What it has proposed may still be committed.
async fn held<T>(request: impl Future<Output = Result<T, MatchError>>) -> Result<T, MatchError> {
    timeout(HOLD_MAX, request).await.unwrap_or(Err(MatchError::Unavailable))
}

/// Tells the operator that a limit on bytes has refused a request. A stock client shows no reason for a refused move.
fn warn_of_limit(rejection: &Rejection) {
    use MatchRejection::{AddressFull, ClusterFull, GameFull};
    if let Rejection::Match(limit @ (AddressFull(_) | GameFull(_) | ClusterFull(_))) = rejection {
        log_limited!(warn, rejection.code(); %limit, "a match may not grow; run `serverv2 matches remove`, or raise the limit");
    }
}

impl Service {
    /// Returns the games that serve boardgame.io's protocol, followed by the retired ones that are still being played. It
    /// reads each pack once, and starts no interpreter.
    pub async fn match_games(&self) -> Vec<MatchGame> {
        let mut sections = self.matches.sections.lock().await;
        let since = wall_ms().saturating_sub(RETIRED_IDLE_MS);
        let games = self.cluster.read(|machine, records| {
            let is_played = |game: &GameId| {
                let last = |is_unlisted| MatchesView::new(records).latest(game, is_unlisted).next();
                [false, true].into_iter().filter_map(last).any(|(at, _)| at.0 > since)
            };
            let scripted = machine.games().filter(|it| it.pack.is_scripted());
            let mut games: Vec<_> =
                scripted.filter(|it| !it.is_retired || is_played(&it.id)).collect();
            games.sort_by_key(|it| it.is_retired);
            games
        });
        if sections.len() > games.value.len() {
            sections.retain(|pack, _| games.value.iter().any(|it| it.pack == *pack));
        }
        let mut served = Vec::new();
        for game in games.value {
            if !sections.contains_key(&game.pack) {
                let (engines, pack) = (self.engines.clone(), game.pack.clone());
                let bundle = spawn_blocking(move || engines.read_bundle(&pack)).await;
                let Ok(Some(bundle)) = bundle else { continue };
                sections.insert(game.pack.clone(), bundle.boardgame.as_deref().map(Arc::from));
            }
            let section = sections.get(&game.pack).cloned().flatten();
            served.extend(section.map(|section| MatchGame {
                id: game.id,
                pack: game.pack,
                section,
            }));
        }
        served
    }

    /// Returns this node's totals since its start, and the number of matches in which it has sockets now.
    pub fn match_counts(&self) -> [(&'static str, u64); 4] {
        let Matches { created, moves, refused, open, .. } = &self.matches;
        let [created, moves, refused] =
            [created, moves, refused].map(|it| it.load(Ordering::Relaxed));
        [
            ("created", created),
            ("moves", moves),
            ("refused", refused),
            ("watched", open.count() as u64),
        ]
    }

    /// Waits until this node has applied all that any node has acknowledged.
    async fn read_barrier(&self) -> Result<(), MatchError> {
        loop {
            match self.cluster.read_linearizable(|_, _| ()).await {
                Ok(_) => return Ok(()),
                Err(ProposeError::Stopped) => return Err(MatchError::Unavailable),
                Err(_) => sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Proposes a command until its outcome is known.
    async fn commit_to_match(
        &self,
        command: Command,
        key: Option<ScopedKey>,
    ) -> Result<InMatch, Rejection> {
        let request = self.cluster.next_request();
        let _hold = self.cluster.hold(request);
        loop {
            match self.cluster.submit(request, command.clone(), key.clone()).await {
                Ok(committed) => {
                    let Reply::InMatch(reply) = committed.outcome.inspect_err(warn_of_limit)?
                    else {
                        return Err(Rejection::KeyReused);
                    };
                    return Ok(reply);
                }
                Err(ProposeError::Rejected(rejection)) => {
                    return Err(rejection).inspect_err(warn_of_limit);
                }
                Err(ProposeError::TooLarge) => return Err(MatchRejection::TooLarge.into()),
                Err(ProposeError::Stopped) => return Err(Rejection::StaleIncarnation),
                Err(ProposeError::Busy | ProposeError::Unknown) => sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Calls a pack's rules with a random seed, and loads them if necessary.
    async fn call_match_rules<T: Send + 'static>(
        &self,
        pack: &PackRef,
        call: impl FnOnce(&ScriptedEngine, [u8; 16]) -> Result<T, MatchFailure> + Send + 'static,
    ) -> Result<T, MatchError> {
        let (engines, loaded) = (self.engines.clone(), pack.clone());
        let call = move || {
            let engine = engines.scripted(&loaded);
            let engine =
                engine.or_else(|| engines.get(&loaded).and_then(|_| engines.scripted(&loaded)));
            call(&*engine.ok_or(MatchFailure::Unavailable)?, rand::random())
        };
        match self.rules_calls.run(pack, HOLD_MAX, call).await {
            Some(Ok(result)) => Ok(result),
            Some(Err(MatchFailure::Refused(text))) => Err(MatchError::Refused(text)),
            Some(Err(MatchFailure::Unavailable)) | None => Err(MatchError::Unavailable),
        }
    }
}
