//! The low-priority thread that renders ended battles one at a time, from their recording or by replaying them.
//!
//! A battle's coordinator renders it. If the coordinator is dead or has not done so within [`COORDINATOR_TIMEOUT_MS`],
//! another node does ([`substitute`]). Both may render it, because only the first result is stored. Only a few reports
//! are proposed at a time, and only one if it is large, so that they do not delay turns. A failure is stored as such
//! and not retried. A scripted battle without a recording is deferred instead, if that is possible (`deferred.rs`).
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
    Blob, MissingReason, NodeId, PendingReport, Rendered, ReportDetails, ReportId, ReportMessages,
    ReportRow, ReportsView, ResultsView, RoomId,
};
use serverv2_raft::{Cluster, ProposeError};
use tokio::runtime::Handle;
use tracing::debug;

use super::ReportCounters;
use super::postgres::{PostgresReports, ReportWrite};
use super::proposer::{NodeStopped, ReportProposer};
use super::rendering::{RenderError, ReplaySource, render, unpack};
use crate::accounts::StoreError;

/// The `nice` value of the renderer thread.
const NICENESS: i32 = 10;
/// Interval between scans for pending reports.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between pings of the database.
const PING_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of pending reports per scan.
const SCAN_MAX: usize = 128;
/// Time for which a report stays pending while its replay finds no rules process, in milliseconds of log time.
const NO_PROCESS_RETRY_MS: u64 = 600_000;

/// Time that the coordinator has to render a battle, in milliseconds of log time.
const COORDINATOR_TIMEOUT_MS: u64 = 30_000;

/// Delay before retrying a report that the database rejected, and the maximum number of such reports tracked.
const REJECTED_RETRY_DELAY: Duration = Duration::from_secs(30);
const REJECTED_MAX: usize = 1_024;

struct Renderer {
    cluster: Cluster,
    engines: Engines,
    runtime: Handle,
    requests: Receiver<RoomId>,
    recordings: Arc<Recordings>,
    counters: Arc<ReportCounters>,
    database: Option<Arc<PostgresReports>>,
    /// Time of the next database ping.
    next_ping: Instant,
    /// Number of the report at which the next scan starts.
    scan_cursor: u64,
    /// Reports that the database rejected, with the time of their next attempt.
    rejected: HashMap<RoomId, Instant>,
    proposer: ReportProposer,
}

/// Starts the renderer thread. It proposes through the current tokio runtime, and exits when all senders of its queue
/// have been dropped.
pub(super) fn start(
    cluster: &Cluster,
    engines: &Engines,
    requests: Receiver<RoomId>,
    recordings: Arc<Recordings>,
    counters: Arc<ReportCounters>,
    database: Option<Arc<PostgresReports>>,
) -> std::io::Result<()> {
    let (cluster, engines) = (cluster.clone(), engines.clone());
    let (runtime, next_ping) = (Handle::current(), Instant::now());
    let proposer = ReportProposer::new(cluster.clone(), runtime.clone(), Arc::clone(&counters));
    let renderer = Renderer {
        cluster,
        engines,
        runtime,
        requests,
        recordings,
        counters,
        database,
        next_ping,
        scan_cursor: 0,
        rejected: HashMap::new(),
        proposer,
    };
    std::thread::Builder::new().name("reports".into()).spawn(move || renderer.run())?;
    Ok(())
}

impl Renderer {
    fn run(mut self) {
        if let Err(error) = serverv2_platform::set_thread_niceness(NICENESS) {
            debug!(%error, "failed to lower the priority of the report renderer");
        }
        let mut last_scan = Instant::now();
        loop {
            // The periodic scan runs even if requests keep arriving.
            let until_scan = SCAN_INTERVAL.saturating_sub(last_scan.elapsed());
            let request = if until_scan.is_zero() {
                Err(RecvTimeoutError::Timeout)
            } else {
                self.requests.recv_timeout(until_scan)
            };
            let done = match request {
                // A scan will find it once the database is back.
                Ok(_) if self.database.as_ref().is_some_and(|it| it.is_unreachable()) => Ok(()),
                Ok(room) => self.process(room),
                Err(RecvTimeoutError::Timeout) => {
                    let done = self.scan_pending();
                    last_scan = Instant::now();
                    done
                }
                Err(RecvTimeoutError::Disconnected) => return,
            };
            if let Err(NodeStopped) = done {
                return;
            }
        }
    }

    /// Renders pending reports that were never queued or that their coordinator has not rendered.
    fn scan_pending(&mut self) -> Result<(), NodeStopped> {
        // Another node may have rendered the report, or a player may have been erased.
        self.recordings.expire(|room| {
            let is_needed = self.cluster.read(|machine, records| {
                machine.room(room).is_some() || ReportsView::new(records).pending_of(room).is_some()
            });
            is_needed.value
        });
        if !self.is_database_reachable() {
            return Ok(());
        }
        let (me, scan_cursor) = (self.cluster.node(), self.scan_cursor);
        let now = self.cluster.log_time();
        let found = self.cluster.read(|machine, records| {
            let view = ReportsView::new(records);
            if view.pending_count().0 == 0 {
                return (Vec::new(), 0);
            }
            let live: Vec<_> = machine.nodes().filter(|it| it.live).map(|it| it.id).collect();
            let is_responsible = |(number, pending): &(u64, PendingReport)| {
                let age_ms = now.ms_since(pending.since);
                let other = substitute(&live, pending.coordinator, *number, age_ms);
                pending.coordinator == me || other == Some(me)
            };
            let found = view.pending_from(scan_cursor, SCAN_MAX);
            // Wrap around after the last one, so that reports that cannot be stored do not block the others.
            let last = found.last().filter(|_| found.len() == SCAN_MAX);
            let next = last.map_or(0, |(number, _)| number.saturating_add(1));
            let found = found.into_iter().filter(is_responsible);
            (found.map(|(_, pending)| pending.room).collect(), next)
        });
        let (rooms, next) = found.value;
        self.scan_cursor = next;
        for room in rooms {
            self.process(room)?;
            if self.database.as_ref().is_some_and(|it| it.is_unreachable()) {
                break;
            }
        }
        Ok(())
    }

    /// Returns whether the database is reachable or there is none. Pings it periodically, which keeps its reported
    /// status current.
    fn is_database_reachable(&mut self) -> bool {
        let Some(database) = &self.database else { return true };
        if self.next_ping <= Instant::now() {
            // The result is read through `is_unreachable`.
            let _ = self.runtime.block_on(database.ping());
            self.next_ping = Instant::now() + PING_INTERVAL;
        }
        !database.is_unreachable()
    }

    /// Renders a report if it is still pending, and stores the result.
    fn process(&mut self, room: RoomId) -> Result<(), NodeStopped> {
        #[cfg(feature = "failpoints")]
        fail::fail_point!("reports");
        let is_rejected = self.rejected.get(&room).is_some_and(|until| *until > Instant::now());
        // A later scan finds the finished recording, which saves a replay.
        if is_rejected || self.proposer.is_in_flight(room) || self.recordings.is_running(room) {
            return Ok(());
        }
        let found = self.cluster.read(|machine, records| {
            let view = ReportsView::new(records);
            let pending = view.pending_of(room)?;
            let row = view.find(ReportId::for_room(room))?;
            let battle = view.pending_battle(&pending);
            let defers = battle
                .as_ref()
                .is_some_and(|(setup, _)| self.recordings.defers(machine, records, &setup.pack));
            let mut details = view.details(ReportId::for_room(room));
            // Only a scripted battle's report has its rule set, but the built-in game's clocks depend on it too.
            let of_result = || ResultsView::new(records).get(room)?.rule_set;
            details.rule_set = details.rule_set.or_else(of_result);
            Some((battle, defers, pending, row, details))
        });
        let Some((battle, defers, pending, row, details)) = found.value else { return Ok(()) };
        let recorded = self.recordings.take(room, pending.digest);
        if defers && recorded.is_none() {
            return self.proposer.spawn_store(room, Rendered::Deferred);
        }
        let rendered = battle.map(|(setup, inputs)| {
            let rule_set = details.rule_set.clone();
            let battle = ReplaySource { room, setup: Arc::new(setup), rule_set, inputs };
            render(&self.engines, &battle, pending.digest, recorded)
                .inspect(|bytes| debug!(room.id = %room, bytes = bytes.len(), "rendered a battle"))
        });
        if let Some(Err(RenderError::NoProcess(_))) = rendered
            && self.cluster.log_time().ms_since(pending.since) < NO_PROCESS_RETRY_MS
        {
            // A later scan tries again, on this node or another.
            return Ok(());
        }
        let rendered = rendered.map(|it| it.map_err(|error| error.log(room)));
        if let Some(database) = self.database.clone() {
            return self.write(&database, (&row, &details), rendered);
        }
        match rendered {
            Some(Ok(bytes)) => {
                self.proposer.spawn_store(room, Rendered::Messages(Blob(bytes.into())))
            }
            Some(Err(reason)) => self.proposer.spawn_store(room, Rendered::Nothing(reason)),
            None => Ok(()),
        }
    }

    /// Writes a report to the database and then removes it from the state machine.
    fn write(
        &mut self,
        database: &PostgresReports,
        (row, details): (&ReportRow, &ReportDetails),
        rendered: Option<Result<Vec<u8>, MissingReason>>,
    ) -> Result<(), NodeStopped> {
        let room = row.room;
        let failed = matches!(rendered, Some(Err(_)));
        let body = match (rendered, row.messages) {
            (Some(Ok(bytes)), _) => Ok(unpack(&bytes)),
            (Some(Err(reason)), _) | (None, ReportMessages::Missing(reason)) => Err(reason),
            (None, _) => Ok(None),
        };
        // This node may be lagging, and another may have written the report so long ago that it has since been deleted.
        let is_pending = self
            .cluster
            .read_linearizable(|_, records| ReportsView::new(records).pending_of(room).is_some());
        match self.runtime.block_on(is_pending) {
            Ok(is_pending) if !is_pending.value => return Ok(()),
            Ok(_) => {}
            Err(ProposeError::Stopped) => return Err(NodeStopped),
            Err(_) => return Ok(()),
        }
        let borrowed = body.as_ref().map(Option::as_ref).map_err(|reason| *reason);
        let error =
            self.cluster.read(|_, records| ReportsView::new(records).failure(row.id())).value;
        let closing = database.close((row, details), borrowed, error.as_deref());
        let written = match self.runtime.block_on(closing) {
            Ok(written) => written,
            Err(error) => {
                debug!(room.id = %room, %error, "failed to write a report; will retry");
                if error == StoreError::Failed {
                    // The cause has been logged. Clearing a full map only makes the retries happen sooner.
                    if self.rejected.len() >= REJECTED_MAX {
                        self.rejected.clear();
                    }
                    self.rejected.insert(room, Instant::now() + REJECTED_RETRY_DELAY);
                }
                return Ok(());
            }
        };
        self.rejected.remove(&room);
        #[cfg(feature = "failpoints")]
        fail::fail_point!("report-written");
        if written == ReportWrite::Written {
            match body {
                Ok(Some(_)) => self.counters.stored(),
                Err(reason) if failed => self.counters.missing(reason),
                // There was nothing to render. Messages that were already missing were counted when the battle ended.
                Ok(None) | Err(_) => {}
            }
        }
        self.proposer.store_blocking(room, Rendered::InDatabase)?;
        Ok(())
    }
}

/// Returns the node that renders report `number` in place of its coordinator, if that is dead or late. A replay costs as
/// much as the battle, so the live nodes share these reports. The choice moves on after each timeout, in case that node
/// is stuck too.
fn substitute(live: &[NodeId], coordinator: NodeId, number: u64, age_ms: u64) -> Option<NodeId> {
    let timeouts = age_ms / COORDINATOR_TIMEOUT_MS;
    if timeouts == 0 && live.contains(&coordinator) {
        return None;
    }
    let mut others = live.iter().copied().filter(|node| *node != coordinator);
    let index = number.wrapping_add(timeouts).checked_rem(others.clone().count() as u64)?;
    others.nth(usize::try_from(index).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_reports_are_shared_by_the_other_live_nodes() {
        let live = [1, 2, 3].map(NodeId);
        let chosen = |coordinator, age_ms| {
            [0, 1, 2].map(|number| substitute(&live, NodeId(coordinator), number, age_ms))
        };
        let nodes = |ids: [u64; 3]| ids.map(|id| Some(NodeId(id)));
        assert_eq!(chosen(2, COORDINATOR_TIMEOUT_MS - 1), [None; 3]);
        assert_eq!(chosen(2, COORDINATOR_TIMEOUT_MS), nodes([3, 1, 3]));
        assert_eq!(chosen(2, 2 * COORDINATOR_TIMEOUT_MS), nodes([1, 3, 1]));
        assert_eq!(chosen(9, 0), nodes([1, 2, 3]));
        assert_eq!(substitute(&live[..1], NodeId(1), 0, u64::MAX), None);
    }
}
