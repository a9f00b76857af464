//! What is replicated, records aside: the [`Machine`] and its parts.
//!
//! Each part has a file, with what happens to it whoever asks for that, or by itself: a session that goes
//! takes its ticket along and loses its seat, a grace ends, two tickets become a room. What single commands do
//! stands with them, in [`crate::commands`].
//!
//! Nothing here can fail: a refusal is an answer, and bad values are refused or clamped. The parts
//! look each other's things up instead of relying on them, so even a snapshot that contradicts
//! itself can't make apply panic.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::clock::{LogTime, WallTime};
use crate::effect::Effect;
use crate::ids::RequestId;
use crate::levels::FIRST_LEVEL;
use crate::records::Records;

pub(crate) mod accounts;
pub(crate) mod battles;
pub(crate) mod checks;
pub(crate) mod codes;
pub(crate) mod dedup;
pub(crate) mod due;
pub(crate) mod lines;
pub(crate) mod met;
pub(crate) mod nodes;
pub(crate) mod packs;
pub(crate) mod parties;
pub(crate) mod queue;
pub(crate) mod reports;
pub(crate) mod rooms;
pub(crate) mod seats;
pub(crate) mod sessions;
pub(crate) mod sockets;
pub(crate) mod tokens;

use accounts::RecordsHome;
use codes::Codes;
use dedup::{ClientKeys, ScopedKey, Windows};
use due::DueSet;
use met::Met;
use nodes::Nodes;
use parties::Parties;
use queue::Queue;
use reports::Reports;
use rooms::Rooms;
use sessions::Sessions;
use tokens::Tokens;

/// Everything the cluster agrees on, records aside. Cloning is cheap where it is large: rooms are
/// shared until one side changes them. To store one, use [`Snapshot`](crate::Snapshot): what is
/// serialized lacks the indexes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    /// The newest log time seen.
    pub(crate) now: LogTime,
    /// Behaviour level: see `levels.rs`.
    pub(crate) level: u32,
    pub(crate) nodes: Nodes,
    pub(crate) windows: Windows,
    pub(crate) keys: ClientKeys,
    pub(crate) sessions: Sessions,
    pub(crate) queue: Queue,
    pub(crate) rooms: Rooms,
    pub(crate) tokens: Tokens,
    pub(crate) codes: Codes,
    /// Where accounts are kept, once that is decided: see `state/accounts.rs`.
    pub(crate) records_home: Option<RecordsHome>,
    pub(crate) reports: Reports,
    /// Last opponents, and parties: both from level 5 on, and stored beside the machine.
    #[serde(skip)]
    pub(crate) met: Met,
    #[serde(skip)]
    pub(crate) parties: Parties,
    /// What happens by itself and when; derived from the rest.
    #[serde(skip)]
    pub(crate) due: DueSet,
}

/// Where in the log a proposal stands. No two have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Index of the entry.
    pub index: u64,
    /// Place of the proposal in the entry, from 0.
    pub offset: u32,
}

/// What a proposal may use beside the machine, and where it puts its effects.
pub(crate) struct Turn<'a> {
    pub(crate) records: &'a mut dyn Records,
    pub(crate) request: RequestId,
    pub(crate) client_key: Option<&'a ScopedKey>,
    pub(crate) now: LogTime,
    pub(crate) wall: WallTime,
    pub(crate) seed: [u8; 16],
    pub(crate) position: Position,
    /// Rooms opened by this proposal so far: tells their ids apart.
    pub(crate) pairs: u32,
    pub(crate) effects: Vec<Effect>,
}

impl Turn<'_> {
    pub(crate) fn emit(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    /// Random-looking bytes that nothing else gets: the tag tells the uses of one proposal apart.
    pub(crate) fn draw(&self, tag: &[u8]) -> [u8; 32] {
        Sha256::new()
            .chain_update(tag)
            .chain_update(self.seed)
            .chain_update(self.position.index.to_be_bytes())
            .chain_update(self.position.offset.to_be_bytes())
            .chain_update(self.pairs.to_be_bytes())
            .finalize()
            .into()
    }
}

impl Machine {
    /// An empty cluster at log time 0.
    pub fn new() -> Self {
        Self {
            now: LogTime::default(),
            level: FIRST_LEVEL,
            nodes: Nodes::default(),
            windows: Windows::default(),
            keys: ClientKeys::default(),
            sessions: Sessions::default(),
            queue: Queue::default(),
            rooms: Rooms::default(),
            tokens: Tokens::default(),
            codes: Codes::default(),
            records_home: None,
            reports: Reports::default(),
            met: Met::default(),
            parties: Parties::default(),
            due: DueSet::default(),
        }
    }

    /// When something will be due: the leader proposes a [`Tick`](crate::Tick) then.
    pub fn next_deadline(&self) -> Option<LogTime> {
        let look = self.queue.lines.next_look(self.now);
        self.due.first().into_iter().chain(look).min()
    }

    /// The newest log time seen; a new leader's log time continues from here.
    pub fn last_at(&self) -> LogTime {
        self.now
    }
}

impl Default for Machine {
    fn default() -> Self {
        Self::new()
    }
}
