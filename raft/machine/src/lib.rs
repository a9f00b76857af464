//! Everything the cluster agrees on, as one total deterministic function.
//!
//! The log is a list of [`Entry`]s. Every node feeds the same entries to its own [`Machine`] and so
//! gets the same machine, the same answers and the same [`Effect`]s; it delivers those that concern
//! the sockets it happens to hold. There is no other way for nodes to agree on a game fact.
//!
//! # The contract
//!
//! * **Pure.** Answers and effects depend on the machine, the records and the entry alone. Time,
//!   randomness and ids come inside the [`Proposal`], stamped by the leader. Nothing here does IO,
//!   and nothing iterates in an order that differs between nodes: `clippy.toml` forbids the means.
//! * **Total.** Whatever decodes can be applied. A refusal is a value ([`Rejection`]) and changes
//!   nothing; bad values are refused or clamped. A broken disk is somebody else's error type.
//! * **Bounded.** Everything that grows has a bound in [`limits`], with what happens when it is
//!   reached. What a bound decides is the same on every node.
//! * **Exactly once.** A request that comes again gets its first answer and has no effects.
//! * **Append-only.** Entries and snapshots of any released version decode for ever. What a build
//!   does differently takes effect by a behaviour level that all nodes support.
//!
//! # Glossary
//!
//! | Word | Meaning |
//! |---|---|
//! | session | a login context of a player: (player, session id). It exists while it is connected |
//! | socket | a connection of a session; the newest that is open is its current one |
//! | ticket | a session's place in the queue; *suspended* while the loss of its node keeps it aside; *held* until it is checked for a new pack |
//! | room | two seats, a battle's set-up and its inputs; *live* until an end is recorded |
//! | seat | one side of a room: A is the older ticket. *Lost* during the grace, *gone* after it |
//! | bound | said of a seat whose session took the place of a lost one |
//! | home | the node that proposes a battle's ticks and its end first |
//! | family | all tokens that follow from one login; revoked together |
//! | process | one start of a node, told apart by its incarnation |
//! | window | the answers that are remembered for one process's requests |
//! | code | proof that somebody reads an address's mail; known here by a keyed hash |
//! | source | a client's address, as far as verification codes are counted by it |
//! | outside | in a database that the shells ask, instead of in the records |
//! | stored pack | rules that a studio brings, kept in the records; *whole* once all its parts are there |
//! | line | the queue of one rule set |
//! | ban | a player may not play, or nobody from a network |
//! | party | what players call a private room; its *host* decides |
//! | report | what is kept of a battle; *open* while it runs, its messages *pending* until rendered |
//! | due | what happens by itself at a log time; [`Machine::next_deadline`] says when |
//!
//! # The order of the modules
//!
//! From bottom to top; each names only those before it: `limits`, `ids`, `networks`, `clock`, `input`, `levels`, `lines`, `codec`,
//! `records`, `checkpoints`, `bans`, `blocks`, `ratings`, `packs`, `reports`, `parties`, `effect`, `applied`, `state`, `snapshot`, `view`, `commands`, `entry`, `apply`.
//!
//! # How to add a command
//!
//! 1. Its struct with its `Display` and its `Rule`, in the file of its family in `commands/`. The rule says what
//!    the command does, and its numbers: the next `POSITION`, a `KIND` that no other has, and the `LEVEL` that
//!    its proposers have to wait for (a new one, if older builds may stand in the same cluster: `levels.rs`).
//! 2. A line at the **end** of the table in `commands.rs`, with its reply (a new kind of reply goes to the end of
//!    [`Reply`], and to the list of `applied.rs`).
//! 3. A script in `testscripts/`, a step in `tests/properties/`, its bytes in `tests/golden/`.
//!
//! Everything else is made of the table, and the compiler refuses a command that lacks a part.

mod applied;
mod apply;
mod bans;
mod blocks;
mod checkpoints;
mod clock;
mod codec;
mod commands;
mod effect;
mod entry;
mod ids;
mod input;
mod levels;
pub mod limits;
mod lines;
mod networks;
mod packs;
mod parties;
mod ratings;
mod records;
mod reports;
mod snapshot;
mod state;
mod view;

pub use applied::{
    Abandoned, Applied, AppliedEntry, Done, Ended, InParty, Issued, Numbered, Opened, Queued,
    Rejection, Reply, Swept, TokenPair, Unexpected,
};
pub use bans::{Ban, Banned, BansView};
pub use blocks::BlocksView;
pub use checkpoints::Checkpoint;
pub use clock::{LogTime, WallTime};
pub use codec::CodecError;
pub use commands::*;
pub use effect::Effect;
pub use entry::{Entry, Proposal, decode_entry, encode_entry, encoded_len};
pub use ids::{
    BadId, ClientKey, Email, FamilyId, Incarnation, NanoId, NodeId, PartyCode, PlayerId, RequestId,
    RoomId, RuleSetId, Seat, SessionId, SessionKey, SocketId, TokenId,
};
pub use input::{
    BattleSetup, Clocks, CodeHash, Digest, EndReason, Input, LeaveReason, NumberedInput, Outcome,
    PackRef, SetupSeat,
};
pub use levels::{FIRST_LEVEL, LATEST_LEVEL, SCRIPTED_LEVEL};
pub use lines::{
    Found, Line, May, Pairing, RatingSystem, RuleSetChoice, Terms, Waiter, Waiting, Window,
};
pub use networks::{BadNetwork, Network};
pub use packs::{PacksView, StoredPack};
pub use parties::{
    Member, PARTY_PLAYERS, Party, PartyChanged, PartyConfig, PartyNews, PartyRefusal, PartyResult,
    PartyStage, Password,
};
pub use ratings::{
    RATING_MAX, RATING_MIN, RATING_START, RatedGame, Rating, RatingsView, Score, Spread,
};
pub use records::{KeyValue, Kind, MemoryRecords, Order, Player, RecordIter, Records, Value};
pub use reports::{
    ERASED_NAME, PendingReport, PlayerStats, ReportDetails, ReportEnd, ReportId, ReportMessages,
    ReportResult, ReportRow, ReportStatistics, ReportsView, WhyMissing,
};
pub use snapshot::{Snapshot, SnapshotV1, SnapshotV2, SnapshotV3, SnapshotV4};
pub use state::accounts::RecordsHome;
pub use state::codes::{CodeLimits, Purpose};
pub use state::dedup::{Floor, KeyScope, ScopedKey};
pub use state::tokens::{Lifetimes, Login};
pub use state::{Machine, Position};
pub use view::{
    Counts, EndView, NodeView, RoomView, SeatView, SessionView, TicketView, Wait, WhyWaits,
};
