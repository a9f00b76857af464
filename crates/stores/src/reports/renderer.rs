//! The low-priority thread that renders ended battles one at a time, from their recording or by replaying them.
//!
//! A battle's coordinator renders it. If the coordinator is dead or has not done so within [`HOME_PATIENCE_MS`], the
//! leader does. Both may render it, because only the first result is stored. Only a few reports are proposed at a time,
//! and only one if it is large, so that they do not delay turns. A failure is stored as such and not retried.
//!
//! If players are stored in a database, the node that rendered a battle writes the report there and then removes it
//! from the state machine. Both steps may happen twice; the database counts a battle only once. A report that the
//! database rejects stays in the state machine and is retried without blocking the others. While the database is down,
//! nothing is rendered and it is pinged periodically.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use serverv2_battle::engines::Engines;
use serverv2_battle::recording::Recordings;
use serverv2_machine::{
    PendingReport, Rendered, ReportDetails, ReportId, ReportMessages, ReportRow, ReportsView,
    RoomId, WhyMissing,
};
use serverv2_raft::{Cluster, ProposeError};
use tokio::runtime::Handle;
use tracing::{debug, warn};

use super::ReportCounters;
use super::postgres::{PostgresReports, Written};
use super::rendering::{Played, render, unpack};
use super::storing::{Stopped, Storing};
use crate::records::RecordsError;

/// The `nice` value of the renderer thread.
const NICENESS: i32 = 10;
/// Interval between scans for pending reports.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// Interval between pings of the database.
const ASK_AGAIN: Duration = Duration::from_secs(2);
/// Maximum number of pending reports per scan.
const LOOK_MAX: usize = 128;
/// Time that the coordinator has to render a battle, in milliseconds of log time.
const HOME_PATIENCE_MS: u64 = 30_000;

/// Delay before retrying a report that the database rejected, and the maximum number of such reports tracked.
const OFFER_AGAIN: Duration = Duration::from_secs(30);
const REFUSED_MAX: usize = 1_024;

struct Renderer {
    cluster: Cluster,
    engines: Engines,
    runtime: Handle,
    orders: Receiver<RoomId>,
    recordings: Arc<Recordings>,
    counters: Arc<ReportCounters>,
    database: Option<Arc<PostgresReports>>,
    /// Time of the next database ping.
    ask_again: Instant,
    /// Number of the report at which the next scan starts.
    from: u64,
    /// Reports that the database rejected, with the time of their next attempt.
    refused: HashMap<RoomId, Instant>,
    storing: Storing,
}

/// Starts the renderer thread. It proposes through the current tokio runtime, and exits when all senders of its queue
/// have been dropped.
pub(super) fn start(
    cluster: &Cluster,
    engines: &Engines,
    orders: Receiver<RoomId>,
    recordings: Arc<Recordings>,
    counters: Arc<ReportCounters>,
    database: Option<Arc<PostgresReports>>,
) -> std::io::Result<()> {
    let (cluster, engines) = (cluster.clone(), engines.clone());
    let (runtime, ask_again) = (Handle::current(), Instant::now());
    let storing = Storing::new(cluster.clone(), runtime.clone(), Arc::clone(&counters));
    let renderer = Renderer {
        cluster,
        engines,
        runtime,
        orders,
        recordings,
        counters,
        database,
        ask_again,
        from: 0,
        refused: HashMap::new(),
        storing,
    };
    std::thread::Builder::new().name("reports".into()).spawn(move || renderer.run())?;
    Ok(())
}

impl Renderer {
    fn run(mut self) {
        if let Err(error) = rustix::process::setpriority_process(None, NICENESS) {
            debug!(%error, "failed to lower the priority of the report renderer");
        }
        let mut looked = Instant::now();
        loop {
            // The periodic scan runs even if requests keep arriving.
            let until_look = LOOK_AGAIN.saturating_sub(looked.elapsed());
            let order = if until_look.is_zero() {
                Err(RecvTimeoutError::Timeout)
            } else {
                self.orders.recv_timeout(until_look)
            };
            let done = match order {
                // A scan will find it once the database is back.
                Ok(_) if self.database.as_ref().is_some_and(|it| it.is_away()) => Ok(()),
                Ok(room) => self.settle(room),
                Err(RecvTimeoutError::Timeout) => {
                    let done = self.left_over();
                    looked = Instant::now();
                    done
                }
                Err(RecvTimeoutError::Disconnected) => return,
            };
            if let Err(Stopped) = done {
                return;
            }
        }
    }

    /// Renders pending reports that were never queued or that their coordinator has not rendered.
    fn left_over(&mut self) -> Result<(), Stopped> {
        if !self.database_answers() {
            return Ok(());
        }
        let (me, leads, from) = (self.cluster.node(), self.cluster.status().is_leader, self.from);
        let now = self.cluster.log_time();
        let found = self.cluster.read(|machine, records| {
            let view = ReportsView::of(records);
            if view.pending_count().0 == 0 {
                return (Vec::new(), 0);
            }
            let live = |home| machine.nodes().any(|node| node.id == home && node.live);
            let mine = |pending: &PendingReport| {
                let late = now.ms_since(pending.since) > HOME_PATIENCE_MS;
                pending.home == me || leads && (late || !live(pending.home))
            };
            let found = view.pending_from(from, LOOK_MAX);
            // Wrap around after the last one, so that reports that cannot be stored do not block the others.
            let last = found.last().filter(|_| found.len() == LOOK_MAX);
            let next = last.map_or(0, |(number, _)| number.saturating_add(1));
            let found = found.into_iter().map(|(_, pending)| pending);
            (found.filter(mine).map(|pending| pending.room).collect(), next)
        });
        let (rooms, next) = found.value;
        self.from = next;
        for room in rooms {
            self.settle(room)?;
            if self.database.as_ref().is_some_and(|it| it.is_away()) {
                break;
            }
        }
        Ok(())
    }

    /// Returns whether the database is reachable or there is none. Pings it periodically, which keeps its reported
    /// status current.
    fn database_answers(&mut self) -> bool {
        let Some(database) = &self.database else { return true };
        if self.ask_again <= Instant::now() {
            // The result is read through `is_away`.
            let _ = self.runtime.block_on(database.ping());
            self.ask_again = Instant::now() + ASK_AGAIN;
        }
        !database.is_away()
    }

    /// Renders a report if it is still pending, and stores the result.
    fn settle(&mut self, room: RoomId) -> Result<(), Stopped> {
        #[cfg(feature = "failpoints")]
        fail::fail_point!("reports");
        let is_refused = self.refused.get(&room).is_some_and(|until| *until > Instant::now());
        if is_refused || self.storing.is_under_way(room) {
            return Ok(());
        }
        let found = self.cluster.read(|_, records| {
            let view = ReportsView::of(records);
            let pending = view.pending_of(room)?;
            let row = view.find(ReportId::of(room))?;
            Some((view.pending_battle(&pending), pending, row, view.details(ReportId::of(room))))
        });
        let Some((battle, pending, row, details)) = found.value else { return Ok(()) };
        let rendered = battle.map(|(setup, inputs)| {
            let rule_set = details.rule_set.clone();
            let battle = Played { room, setup: Arc::new(setup), rule_set, inputs };
            let recorded = self.recordings.take(room, pending.digest);
            match render(&self.engines, &battle, pending.digest, recorded) {
                Ok(bytes) => {
                    debug!(room.id = %room, bytes = bytes.len(), "rendered a battle");
                    Ok(bytes)
                }
                Err(error) => {
                    warn!(room.id = %room, %error, "failed to render a battle; its report will have no messages");
                    Err(error.why())
                }
            }
        });
        if let Some(database) = self.database.clone() {
            return self.write(&database, (&row, &details), rendered);
        }
        match rendered {
            Some(rendered) => self.storing.begin(room, rendered),
            None => Ok(()),
        }
    }

    /// Writes a report to the database and then removes it from the state machine.
    fn write(
        &mut self,
        database: &PostgresReports,
        (row, details): (&ReportRow, &ReportDetails),
        rendered: Option<Result<Vec<u8>, WhyMissing>>,
    ) -> Result<(), Stopped> {
        let room = row.room;
        let failed = matches!(rendered, Some(Err(_)));
        let body = match (rendered, row.messages) {
            (Some(Ok(bytes)), _) => Ok(unpack(&bytes)),
            (Some(Err(why)), _) | (None, ReportMessages::Missing(why)) => Err(why),
            (None, _) => Ok(None),
        };
        // This node may be lagging, and another may have written the report so long ago that it has since been deleted.
        let waits = self
            .cluster
            .read_linearizable(|_, records| ReportsView::of(records).pending_of(room).is_some());
        match self.runtime.block_on(waits) {
            Ok(waits) if !waits.value => return Ok(()),
            Ok(_) => {}
            Err(ProposeError::Stopped) => return Err(Stopped),
            Err(_) => return Ok(()),
        }
        let borrowed = body.as_ref().map(Option::as_ref).map_err(|why| *why);
        let fault = self.cluster.read(|_, records| ReportsView::of(records).fault(row.id())).value;
        let closing = database.close((row, details), borrowed, fault.as_deref());
        let written = match self.runtime.block_on(closing) {
            Ok(written) => written,
            Err(error) => {
                debug!(room.id = %room, %error, "failed to write a report; will retry");
                if error == RecordsError::Failed {
                    // The cause has been logged. Clearing a full map only makes the retries happen sooner.
                    if self.refused.len() >= REFUSED_MAX {
                        self.refused.clear();
                    }
                    self.refused.insert(room, Instant::now() + OFFER_AGAIN);
                }
                return Ok(());
            }
        };
        self.refused.remove(&room);
        #[cfg(feature = "failpoints")]
        fail::fail_point!("report-written");
        if written == Written::Now {
            match body {
                Ok(Some(_)) => self.counters.stored(),
                Err(why) if failed => self.counters.missing(why),
                // There was nothing to render. Messages that were already missing were counted when the battle ended.
                Ok(None) | Err(_) => {}
            }
        }
        self.storing.finish(room, Rendered::Elsewhere)?;
        Ok(())
    }
}
