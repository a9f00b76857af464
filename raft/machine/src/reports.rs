//! Battle reports (contract 6): every battle has one, from its pairing until it is deleted for its age.
//!
//! The report is opened by the entry that makes the room and closed by the entry that records the end,
//! which also counts for the players' statistics: so each of these happens once, whichever node dies
//! meanwhile. What the battle's observer would have seen is not known here. Set-up and inputs stay
//! among the records (*pending*) until some node has played the battle once more and stored what it
//! saw ([`StoreReport`](crate::StoreReport)); the first answer counts. Where too much waits already, a report stays without
//! messages, and everybody is told.
//!
//! Reports are numbered densely in the order of the log, of all players and of each, and only the
//! oldest are ever deleted. So any page of any list is a handful of reads by key. Numbers that are asked
//! for are counted along. A player's statistics stay when his reports go.
//!
//! Reports live in the records alone; the machine itself only remembers whether they are wanted.
//!
//! Where a database keeps the players it keeps their reports and statistics, too. Then a report is here
//! only from its opening until some node has written it there ([`Rendered::Elsewhere`](crate::Rendered::Elsewhere)): it is in no list,
//! counts for nothing, and its key is a number that is never asked for. Whatever its battle came to, it
//! waits among the pending ones, with nothing to render where there is nothing.

mod rows;
mod store;
mod view;

pub use rows::{
    ERASED_NAME, PendingReport, PlayerStats, ReportDetails, ReportEnd, ReportId, ReportMessages,
    ReportResult, ReportRow, WhyMissing,
};
pub(crate) use store::{Oldest, Store, Writer};
pub use view::{ReportStatistics, ReportsView};
