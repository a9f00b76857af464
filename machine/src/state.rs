//! The replicated state other than the records: the [`Machine`] and its parts.
//!
//! Each part has its own file, with the transitions that several commands share or that happen automatically. For
//! example, closing a session suspends its ticket and marks its seat as lost, a grace period expires, or two tickets
//! become a room. The logic of individual commands is in [`crate::commands`].
//!
//! Nothing here can fail: a rejection is a reply, and invalid values are rejected or clamped. The parts look up
//! references to each other instead of assuming that they are valid, so even an inconsistent snapshot cannot make apply
//! panic.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::clock::{LogTime, WallTime};
use crate::effect::Effect;
use crate::ids::RequestId;
use crate::levels::FIRST_LEVEL;
use crate::records::Records;

pub(crate) mod absences;
pub(crate) mod accounts;
pub(crate) mod battles;
pub(crate) mod capacity;
pub(crate) mod checks;
pub(crate) mod codes;
mod correspondence;
pub(crate) mod dedup;
pub(crate) mod departures;
pub(crate) mod due;
mod erasures;
mod events;
pub(crate) mod invitations;
pub(crate) mod kicks;
pub(crate) mod last_opponents;
mod links;
mod members;
pub(crate) mod nodes;
pub(crate) mod owners;
pub(crate) mod packs;
pub(crate) mod private_rooms;
mod protections;
pub(crate) mod queue;
pub(crate) mod rematches;
pub(crate) mod reports;
pub(crate) mod restore;
pub(crate) mod results;
pub(crate) mod rooms;
pub(crate) mod rule_set_queues;
pub(crate) mod seats;
pub(crate) mod sessions;
pub(crate) mod sockets;
pub(crate) mod spectators;
pub(crate) mod start;
pub(crate) mod tokens;

use absences::Absences;
use accounts::AccountsLocation;
use codes::Codes;
use dedup::{ClientKeys, DedupWindows, ScopedKey};
use departures::Departures;
use due::DueSet;
use kicks::Kicks;
use last_opponents::LastOpponents;
use nodes::Nodes;
use private_rooms::PrivateRooms;
use queue::Queue;
use reports::Reports;
use rooms::Rooms;
use sessions::Sessions;
use spectators::Spectators;
use tokens::Tokens;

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
    /// Cached replies by node and request id; see `state/dedup.rs`.
    pub(crate) windows: DedupWindows,
    /// Cached replies by client-chosen request id.
    pub(crate) keys: ClientKeys,
    pub(crate) sessions: Sessions,
    pub(crate) queue: Queue,
    pub(crate) rooms: Rooms,
    /// The logins that are not in the records; see `state/tokens.rs`.
    pub(crate) tokens: Tokens,
    /// Email verification codes.
    pub(crate) codes: Codes,
    /// Storage location of accounts, once decided; see `state/accounts.rs`.
    pub(crate) accounts_location: Option<AccountsLocation>,
    pub(crate) reports: Reports,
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
            .min()
    }

    /// Returns the latest log time seen. A new leader's log time continues from it.
    pub fn last_at(&self) -> LogTime {
        self.now
    }
}

impl Default for Machine {
    fn default() -> Self {
        Self::new()
    }
}
