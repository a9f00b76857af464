//! Writes and reads the record of a run: `history.jsonl`, with one line per event, and the node logs.
//!
//! The checks read nothing else, so they can be repeated on a saved directory.

mod call;
mod history;
pub(crate) mod ledger;
mod line;
pub(crate) mod log;
pub(crate) mod times;

pub(crate) use self::call::{CASUAL, COMPETITIVE, Call, OutcomeClass, PrivateRoomAction};
pub(crate) use self::history::{History, read};
pub(crate) use self::line::{
    FaultOutcome, HistoryLine, LifecycleEvent, PrivateRoomState, RaftStatus, SeatResult,
    ServerEvent, Vote,
};

/// Time since the start of the run, in nanoseconds.
pub(crate) type Nanos = u64;
/// Id of an operation.
pub(crate) type OpId = u64;
/// Id of an actor. An actor runs one operation at a time, unless documented otherwise.
pub(crate) type ActorId = u32;
