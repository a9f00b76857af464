//! The replicated state other than the records: the [`Machine`] and its parts.
//!
//! Each part is in the directory of its feature, with the transitions that several commands share or that happen
//! automatically. For example, closing a session suspends its ticket and marks its seat as lost, a grace period expires,
//! or two tickets become a room.
//!
//! Nothing here can fail: a rejection is a reply, and invalid values are rejected or clamped. The parts look up
//! references to each other instead of assuming that they are valid, so even an inconsistent snapshot cannot make apply
//! panic.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::accounts::AccountsLocation;
use crate::accounts::codes::Codes;
use crate::battles::rooms::Rooms;
use crate::battles::spectators::Spectators;
use crate::clock::{LogTime, WallTime};
use crate::codec::Added;
use crate::dedup::{ClientKeys, DedupWindows, ScopedKey};
use crate::due::DueSet;
use crate::effect::Effect;
use crate::games::Games;
use crate::ids::RequestId;
use crate::levels::{DEFAULTS_LEVEL, FIRST_LEVEL};
use crate::nodes::Nodes;
use crate::private_rooms::members::Kicks;
use crate::private_rooms::state::PrivateRooms;
use crate::queues::tickets::Queue;
use crate::records::Records;
use crate::rematches::last_opponents::LastOpponents;
use crate::reports::state::Reports;
use crate::sessions::Sessions;
use crate::sessions::absences::Absences;
use crate::sessions::departures::Departures;
use crate::tokens::Tokens;

/// All state that the cluster agrees on, except for the records. Cloning takes constant time, because every collection
/// that grows with the load is an `OrdMap` or `OrdSet`. Use [`Snapshot`](crate::Snapshot) to persist it, because the
/// serialized form lacks the indexes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    /// The latest log time seen.
    pub(crate) now: LogTime,
    /// The active feature level; see `levels.rs`.
    pub(crate) level: u32,
    pub(crate) nodes: Nodes,
    /// Cached replies by node and request id; see `dedup.rs`.
    pub(crate) windows: DedupWindows,
    /// Cached replies by client-chosen request id.
    pub(crate) keys: ClientKeys,
    pub(crate) sessions: Sessions,
    pub(crate) queue: Queue,
    pub(crate) rooms: Rooms,
    /// The logins that are not in the records; see `tokens/mod.rs`.
    pub(crate) tokens: Tokens,
    /// Email verification codes.
    pub(crate) codes: Codes,
    /// Storage location of accounts, once decided; see `accounts/mod.rs`.
    pub(crate) accounts_location: Option<AccountsLocation>,
    pub(crate) reports: Reports,
    /// The time of the last restore or recovery; see `restores/returns.rs`.
    pub(crate) restored_at: Added<Option<LogTime>, DEFAULTS_LEVEL>,
    /// The games, once the first has its id; see `games/mod.rs`.
    pub(crate) games: Added<Option<Games>, DEFAULTS_LEVEL>,
    /// Last opponents and private rooms. Both exist from feature level 5 on and are serialized separately in snapshots.
    #[serde(skip)]
    pub(crate) last_opponents: LastOpponents,
    #[serde(skip)]
    pub(crate) private_rooms: PrivateRooms,
    /// Absent sessions, spectators, kicks and departures. All exist from feature level 8 on and are serialized separately
    /// in snapshots.
    #[serde(skip)]
    pub(crate) absences: Absences,
    #[serde(skip)]
    pub(crate) spectators: Spectators,
    #[serde(skip)]
    pub(crate) kicks: Kicks,
    #[serde(skip)]
    pub(crate) departures: Departures,
    /// After a restore, the time until which no correspondence battle times out. Serialized separately in snapshots.
    #[serde(skip)]
    pub(crate) restored_until: Option<LogTime>,
    /// Scheduled actions and their deadlines, derived from the rest of the state.
    #[serde(skip)]
    pub(crate) due: DueSet,
}

/// Unique position of a proposal in the Raft log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Index of the entry.
    pub index: u64,
    /// Zero-based offset of the proposal in the entry.
    pub offset: u32,
}

/// Context for applying one proposal: the records, the proposal's metadata, and the effects emitted so far.
pub(crate) struct ApplyContext<'a> {
    pub(crate) records: &'a mut dyn Records,
    pub(crate) request: RequestId,
    pub(crate) client_key: Option<&'a ScopedKey>,
    pub(crate) now: LogTime,
    pub(crate) wall: WallTime,
    pub(crate) seed: [u8; 16],
    pub(crate) position: Position,
    /// Number of rooms opened by this proposal so far, which makes their ids distinct.
    pub(crate) rooms_opened: u32,
    pub(crate) effects: Vec<Effect>,
}

#[cfg(test)]
pub(crate) fn test_context(records: &mut dyn Records, now: u64) -> ApplyContext<'_> {
    use crate::ids::{Incarnation, NodeId};

    ApplyContext {
        records,
        request: RequestId { node: NodeId(1), incarnation: Incarnation(1), sequence: 1 },
        client_key: None,
        now: LogTime(now),
        wall: WallTime(now),
        seed: [0; 16],
        position: Position { index: 1, offset: 0 },
        rooms_opened: 0,
        effects: Vec::new(),
    }
}

impl ApplyContext<'_> {
    pub(crate) fn emit(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    /// Derives unique pseudo-random bytes. The tag distinguishes uses within one proposal.
    pub(crate) fn derive_bytes(&self, tag: &[u8]) -> [u8; 32] {
        Sha256::new()
            .chain_update(tag)
            .chain_update(self.seed)
            .chain_update(self.position.index.to_be_bytes())
            .chain_update(self.position.offset.to_be_bytes())
            .chain_update(self.rooms_opened.to_be_bytes())
            .finalize()
            .into()
    }
}

impl Default for Machine {
    fn default() -> Self {
        Self::new()
    }
}

/// Cluster-wide counts (docs/protocol §3.5.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClusterCounts {
    /// Players with at least one connected session.
    pub online_players: usize,
    /// Tickets, including suspended ones.
    pub tickets: usize,
    /// Tickets that are not suspended.
    pub active_tickets: usize,
    /// Rooms, including ended ones.
    pub rooms: usize,
    /// Seats in live rooms.
    pub players_in_rooms: usize,
}

impl Machine {
    /// Creates an empty state machine at log time 0.
    pub fn new() -> Self {
        Self {
            now: LogTime::default(),
            level: FIRST_LEVEL,
            nodes: Nodes::default(),
            windows: DedupWindows::default(),
            keys: ClientKeys::default(),
            sessions: Sessions::default(),
            queue: Queue::default(),
            rooms: Rooms::default(),
            tokens: Tokens::default(),
            codes: Codes::default(),
            accounts_location: None,
            reports: Reports::default(),
            last_opponents: LastOpponents::default(),
            private_rooms: PrivateRooms::default(),
            absences: Absences::default(),
            spectators: Spectators::default(),
            kicks: Kicks::default(),
            departures: Departures::default(),
            restored_at: Added(None),
            games: Added(None),
            restored_until: None,
            due: DueSet::default(),
        }
    }

    /// Returns the time of the next scheduled action, at which the leader proposes a [`Tick`](crate::Tick).
    pub fn next_deadline(&self, records: &dyn Records) -> Option<LogTime> {
        let search = self.queue.by_rule_set.next_search(self.now);
        let moving = self.has_logins_to_move().then_some(self.now);
        self.due
            .first()
            .into_iter()
            .chain(search)
            .chain(moving)
            .chain(self.next_game_due(records))
            .chain(self.next_upload_expiry(records))
            .chain(crate::timers::next(records))
            .chain(crate::results::ResultsView::new(records).next_expiry())
            .chain(crate::matches::store::MatchesView::new(records).next_due())
            .min()
    }

    /// Returns the latest log time seen. A new leader's log time continues from it.
    pub fn last_at(&self) -> LogTime {
        self.now
    }

    /// Returns the log time of this state.
    pub fn log_time(&self) -> LogTime {
        self.now
    }

    /// Returns the active feature level.
    pub fn level(&self) -> u32 {
        self.level
    }

    /// Returns cluster-wide counts.
    pub fn counts(&self) -> ClusterCounts {
        ClusterCounts {
            online_players: self.sessions.players(),
            tickets: self.queue.len(),
            active_tickets: self.queue.active(),
            rooms: self.rooms.len(),
            players_in_rooms: self.rooms.live_seats,
        }
    }
}
