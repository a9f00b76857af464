//! Battle reports (docs/protocol §6). Every battle has one, from pairing until it is deleted because of its age.
//!
//! The entry that creates the room opens the report. The entry that records the end closes it and updates the players'
//! statistics. Each step therefore happens exactly once, whichever node fails. The state machine does not know the
//! messages that an observer of the battle would have received. The set-up and inputs stay in the records (*pending*)
//! until a node replays the battle and stores the messages ([`StoreReport`](crate::StoreReport)); the first result
//! wins. If the backlog is full, the report gets no messages, and all nodes are notified.
//!
//! Replaying a scripted battle is expensive, and few reports are read. Such a report can be *deferred*: it leaves the
//! backlog, and keeps its set-up, inputs and pack until it is first read or deleted.
//!
//! Reports are numbered consecutively in Raft log order, both globally and per player, and only the oldest are ever
//! deleted. Any page of any list therefore takes a few reads by key. Aggregates are maintained as counters. A player's
//! statistics remain when their reports are deleted.
//!
//! Reports exist only in the records; the [`Machine`](crate::Machine) stores only whether they are enabled.
//!
//! If an external database stores the players, it also stores their reports and statistics. A report then exists here
//! only from its opening until a node has written it to the database
//! ([`Rendered::InDatabase`](crate::Rendered::InDatabase)). It appears in no list or statistic, and its number is only
//! an internal key. It becomes pending however the battle ended, even if there is nothing to render.

pub(crate) mod commands;
mod rows;
pub(crate) mod state;
mod store;
mod view;

pub use self::rows::{
    ERASED_NAME, MissingReason, PendingReport, PlayerStats, RULES_FAILED, ReportDetails, ReportEnd,
    ReportId, ReportMessages, ReportResult, ReportRow,
};
pub(crate) use self::store::{DeleteOutcome, ReportReader, ReportsWriter};
pub use self::view::{ReportStatistics, ReportsView};
