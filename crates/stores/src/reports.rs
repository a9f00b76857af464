//! Battle report processing outside the Raft log: replaying ended battles from an observer's view, deleting old
//! reports, and serving queries.
//!
//! The state machine has already decided whether a battle has a report and recorded its outcome
//! (`machine/src/reports/mod.rs`). This module does the rest: `renderer.rs` attaches the messages, or leaves
//! that to `deferred.rs`. `sweeper.rs` deletes old reports, and `scrubber.rs` removes them from the files. `queries.rs`
//! defines the queries, `embedded.rs` implements them, and `names.rs` finds players by part of their name.
//! `readers.rs` gives each reader only what they may see.
//!
//! If players are stored in a database, reports are written, swept and read there instead (`postgres.rs`). `opener.rs`
//! inserts a row when a battle starts, and the renderer writes its outcome.
//!
//! Player ratings, which change when a battle ends, are queried through `ratings.rs`. They are available even if
//! reports are disabled.

mod deferred;
mod embedded;
mod names;
mod opener;
mod postgres;
mod proposer;
mod queries;
mod ratings;
mod readers;
mod renderer;
mod rendering;
pub mod restore;
mod scrubber;
mod sweeper;
mod watched;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};

use postgres::PostgresReports;
use serverv2_battle::engines::Engines;
use serverv2_battle::recording::Recordings;
use serverv2_machine::limits::PENDING_REPORTS_MAX;
use serverv2_machine::{
    AppliedEntry, Epoch, GameId, MissingReason, NodeId, PlayerId, ReportId, ReportMessages,
    ReportsView, ResultRecord, ResultsView, RoomId, WallTime,
};
use serverv2_raft::{Cluster, log_limited};

use crate::accounts::Database;

pub(crate) use names::LocalNames;
pub use postgres::first_game::RatedGames;
pub use queries::{
    FoundPlayer, Listing, Page, PlayerReport, RENDER_POLL, RENDER_TIMEOUT, Report, ReportEndTime,
    ReportMetadata, ReportSeat, ReportSide, Reports, rules_failed,
};
pub use ratings::{LeaderboardRow, RankedRating, RatingStatistics, Ratings};
pub use rendering::{ReplaySource, ReportBody};
pub use sweeper::{SWEEP_STEP_DELAY, run, sync_reports_enabled};
pub use watched::WatchedBattles;

/// This node's report services and counters.
pub struct LocalReports {
    /// The running battles that operators are watching.
    pub watched: Arc<WatchedBattles>,
    cluster: Cluster,
    render_queue: SyncSender<RoomId>,
    /// Queue of battles that started on this node and need a row in the database.
    open_queue: Option<tokio::sync::mpsc::Sender<RoomId>>,
    names: Arc<LocalNames>,
    /// The storage from which reports are read.
    pub store: Arc<dyn Reports>,
    /// The same storage, if it is a database.
    pub database: Option<Arc<PostgresReports>>,
    /// Battles that were recorded while they were played.
    pub recordings: Arc<Recordings>,
    /// Counters of report outcomes.
    pub counters: Arc<ReportCounters>,
    /// Player ratings.
    pub ratings: Ratings,
}

/// Outcomes of the reports that this node has coordinated since it started.
#[derive(Default)]
pub struct ReportCounters {
    stored: AtomicU64,
    too_many_pending: AtomicU64,
    too_large: AtomicU64,
    replay_failed: AtomicU64,
    no_report: AtomicU64,
}

impl ReportCounters {
    /// Returns the counts by outcome.
    pub fn read(&self) -> [(&'static str, u64); 5] {
        [
            ("stored", self.stored.load(Ordering::Relaxed)),
            ("too_many_pending", self.too_many_pending.load(Ordering::Relaxed)),
            ("too_large", self.too_large.load(Ordering::Relaxed)),
            ("replay_failed", self.replay_failed.load(Ordering::Relaxed)),
            ("no_report", self.no_report.load(Ordering::Relaxed)),
        ]
    }

    fn stored(&self) {
        self.stored.fetch_add(1, Ordering::Relaxed);
    }

    fn missing(&self, reason: MissingReason) {
        let counter = match reason {
            MissingReason::TooManyPending => &self.too_many_pending,
            MissingReason::TooLarge => &self.too_large,
            MissingReason::ReplayFailed | MissingReason::PlayerErased => &self.replay_failed,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}

impl LocalReports {
    /// Starts the renderer thread, which exits when the returned value is dropped.
    pub fn start(
        cluster: &Cluster,
        engines: &Engines,
        database: Option<Arc<Database>>,
        defers_reports: bool,
    ) -> std::io::Result<Arc<Self>> {
        let database =
            database.map(|database| Arc::new(PostgresReports::new(cluster.clone(), database)));
        // Reports that do not fit in the channel are found by polling.
        let (render_queue, render_requests) = sync_channel(PENDING_REPORTS_MAX as usize);
        let counters = Arc::<ReportCounters>::default();
        let recordings = Arc::new(Recordings::new(defers_reports));
        renderer::start(
            cluster,
            engines,
            render_requests,
            recordings.clone(),
            counters.clone(),
            database.clone(),
        )?;
        let names = Arc::new(LocalNames::new(cluster.clone()));
        let embedded = || embedded::EmbeddedReports {
            cluster: cluster.clone(),
            names: names.clone(),
            deferred: deferred::DeferredReports::new(cluster, engines, &counters),
        };
        let store: Arc<dyn Reports> = match &database {
            Some(database) => database.clone(),
            None => Arc::new(embedded()),
        };
        let open_queue = database.clone().map(|database| opener::start(cluster, database));
        if let Some(database) = &database {
            tokio::spawn(ratings::writer::run(cluster.clone(), database.clone()));
        }
        let ratings = Ratings::new(cluster.clone(), database.clone());
        let cluster = cluster.clone();
        Ok(Arc::new(Self {
            watched: WatchedBattles::new(engines),
            cluster,
            render_queue,
            open_queue,
            names,
            store,
            database,
            recordings,
            counters,
            ratings,
        }))
    }

    /// Returns the result of a report's battle, if it has a record. Corrects a report that does not have that result yet.
    pub fn settle(&self, report: &mut Report) -> Option<ResultRecord> {
        let id = ReportId::parse(&report.id)?;
        let record =
            self.cluster.read(|_, records| ResultsView::new(records).for_report(id)).value?;
        let (row, details) = record.to_report();
        let settled = Report::from_row(&row, &details);
        if report.end.is_none() || report.result != settled.result {
            *report = settled;
        }
        Some(record)
    }

    /// Returns the game of a report's battle.
    pub fn game_of(&self, report: &Report) -> GameId {
        let first = || self.cluster.read(|machine, _| machine.first_game()).value;
        report.game.clone().unwrap_or_else(first)
    }

    /// Returns a report without messages for a battle that started after this time, if a restore has kept only its result.
    pub fn lost_report(&self, id: &str, since: WallTime) -> Option<Report> {
        let record = self.cluster.read(|_, records| {
            Epoch::load(records)?.previous.and(self.database.as_ref())?;
            ResultsView::new(records).for_report(ReportId::parse(id)?)
        });
        let (mut row, details) =
            record.value.filter(|it| it.has_report && it.started > since)?.to_report();
        row.messages = ReportMessages::None;
        Some(Report::from_row(&row, &details))
    }

    /// Handles a battle that has started with this node as its coordinator, or has moved to this node.
    pub fn opened(&self, room: RoomId) {
        let Some(open_queue) = &self.open_queue else { return };
        // If the queue is full, the row is inserted when the battle ends.
        let _ = open_queue.try_send(room);
    }

    /// Handles a newly paired battle that this node coordinates. Counts it if there was no capacity for its report.
    pub fn paired(&self, room: RoomId) {
        self.opened(room);
        let lacks_report = self.cluster.read(|machine, records| {
            // The battle may already have ended and its report been written. A correspondence battle gets it then.
            let is_live = machine
                .room(room)
                .is_some_and(|room| room.is_live() && !room.setup.reports_at_end());
            let report = || ReportsView::new(records).find(ReportId::for_room(room));
            is_live && machine.reports_enabled() && report().is_none()
        });
        if lacks_report.value {
            self.counters.no_report.fetch_add(1, Ordering::Relaxed);
            log_limited!(warn, ""; room.id = %room, "too many reports are stored or pending; this battle gets no report");
        }
    }

    /// Handles a report that was closed because its battle ended. Called in log order.
    pub fn closed(&self, me: NodeId, room: RoomId, coordinator: NodeId, messages: ReportMessages) {
        self.names.counted(room);
        if coordinator != me {
            return;
        }
        match messages {
            ReportMessages::Missing(reason) => {
                self.counters.missing(reason);
                log_limited!(warn, reason; room.id = %room, why = %reason, "a report will have no messages");
            }
            // If the queue is full, the report is found by polling.
            ReportMessages::Pending => drop(self.render_queue.try_send(room)),
            ReportMessages::None | ReportMessages::Stored(_) | ReportMessages::Deferred => {}
        }
    }

    /// Handles an applied entry. Called in log order, before the entry's effects.
    pub fn applied(&self, entry: &AppliedEntry) {
        self.names.applied(entry);
    }

    /// Handles an erased player. Called in log order.
    pub fn erased(&self, player: PlayerId) {
        self.names.erased(player);
    }

    /// Handles effects up to `index` having been skipped, because the effect feed overflowed or a snapshot was
    /// installed.
    pub fn skipped(&self, index: u64) {
        self.names.skipped(index);
    }
}
