//! Recent history as observed by this node: periodic metric samples, and events.
//!
//! The history is kept in memory and is lost on restart. Elections, nodes joining and leaving, and service outages are
//! detected by polling once a second. Operator actions are recorded directly.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serverv2_base::system::random;
use serverv2_base::text::time::iso_timestamp;
use serverv2_machine::WallTime;
use serverv2_raft::{ConsensusMetrics, HistogramCounts};
use tokio::time::{MissedTickBehavior, interval};
use tracing::info;

use super::overview;
use crate::rest::App;

/// Interval between polls for events.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Number of polls per sample.
const POLLS_PER_SAMPLE: usize = 10;
/// Number of samples kept, which covers one day.
const SAMPLES_MAX: usize = 24 * 60 * 60 / POLLS_PER_SAMPLE;
/// Number of events kept.
const EVENTS_MAX: usize = 1_000;

/// Gauges at one point in time, and activity since the previous sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HistorySample {
    /// Milliseconds since the Unix epoch.
    pub(crate) at: u64,
    /// Cluster-wide counts.
    pub(crate) players: usize,
    pub(crate) queue: usize,
    pub(crate) rooms: usize,
    /// Sockets on this node.
    pub(crate) sockets: usize,
    /// CPU usage, as a percentage of all cores.
    pub(crate) load: f64,
    /// Number of commands applied.
    pub(crate) commands: u64,
    /// Mean latency of this node's proposals.
    pub(crate) answer_ms: f64,
    /// Mean time to sync the Raft log to disk.
    pub(crate) sync_ms: f64,
}

/// An event in the history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HistoryEvent {
    pub(crate) at: String,
    /// `leader`, `node`, `service` or `operator`.
    pub(crate) kind: String,
    pub(crate) is_bad: bool,
    pub(crate) text: String,
}

/// Response with the history.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HistoryResponse {
    pub(crate) every_ms: u64,
    pub(crate) samples: Vec<HistorySample>,
    pub(crate) events: Vec<HistoryEvent>,
}

#[derive(Default)]
struct HistoryBuffer {
    samples: VecDeque<HistorySample>,
    events: VecDeque<(u64, HistoryEvent)>,
}

/// In-memory history of samples and events.
#[derive(Default)]
pub struct History(Mutex<HistoryBuffer>);

impl History {
    /// Starts polling. The task exits when the last handle is dropped.
    pub fn start(app: &Arc<App>) -> Arc<Self> {
        let this = Arc::<Self>::default();
        tokio::spawn(poll_loop(Arc::downgrade(&this), Arc::downgrade(app)));
        this
    }

    /// Returns the samples and events after `since`, in milliseconds since the Unix epoch, oldest first.
    pub(super) fn since(&self, since: u64) -> HistoryResponse {
        let buffer = self.0.lock();
        let samples = buffer.samples.iter().filter(|sample| sample.at > since);
        let events = buffer.events.iter().filter(|(at, _)| *at > since);
        HistoryResponse {
            every_ms: ms(POLL_INTERVAL) * POLLS_PER_SAMPLE as u64,
            samples: samples.copied().collect(),
            events: events.map(|(_, event)| event.clone()).collect(),
        }
    }

    /// Records an event.
    pub(super) fn add(&self, kind: &str, is_bad: bool, text: String) {
        let at = random::wall_ms();
        let event =
            HistoryEvent { at: iso_timestamp(WallTime(at)), kind: kind.to_owned(), is_bad, text };
        let mut buffer = self.0.lock();
        if buffer.events.len() == EVENTS_MAX {
            buffer.events.pop_front();
        }
        buffer.events.push_back((at, event));
    }

    fn sample(&self, sample: HistorySample) {
        let mut buffer = self.0.lock();
        if buffer.samples.len() == SAMPLES_MAX {
            buffer.samples.pop_front();
        }
        buffer.samples.push_back(sample);
    }
}

async fn poll_loop(history: Weak<History>, app: Weak<App>) {
    let mut ticker = interval(POLL_INTERVAL);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut previous = None;
    let mut metrics = None;
    for poll in 0_usize.. {
        ticker.tick().await;
        let (Some(history), Some(app)) = (history.upgrade(), app.upgrade()) else { return };
        let now = ObservedState::observe(&app);
        if let Some(before) = &previous {
            now.record_changes(before, &history);
        }
        previous = Some(now);
        if poll % POLLS_PER_SAMPLE == 0 {
            let now = app.cluster.metrics();
            history.sample(sample(&app, metrics.as_ref(), &now));
            metrics = Some(now);
        }
    }
}

fn sample(app: &App, before: Option<&ConsensusMetrics>, now: &ConsensusMetrics) -> HistorySample {
    let (stats, condition) = (app.stats.now(&app.cluster), app.condition.now());
    let since = |read: fn(&ConsensusMetrics) -> &HistogramCounts| {
        let mean = |now: (u64, u64), before: (u64, u64)| {
            let (sum, count) = (now.0.saturating_sub(before.0), now.1.saturating_sub(before.1));
            if count == 0 { 0.0 } else { sum as f64 / count as f64 / 1_000.0 }
        };
        mean(totals(read(now)), before.map_or((0, 0), |before| totals(read(before))))
    };
    HistorySample {
        at: random::wall_ms(),
        players: stats.players.connected,
        queue: stats.matchmaking.queue_size,
        rooms: stats.rooms.active + stats.rooms.waiting,
        sockets: condition.connections,
        load: condition.load,
        commands: now.commands_applied - before.map_or(0, |before| before.commands_applied),
        answer_ms: since(|metrics| &metrics.proposal_latency),
        sync_ms: since(|metrics| &metrics.syncs),
    }
}

/// Returns a histogram's sum and count.
fn totals(counts: &HistogramCounts) -> (u64, u64) {
    (counts.sum, counts.buckets.iter().map(|(_, count)| count).sum::<u64>() + counts.above)
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Cluster state that is compared between polls.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ObservedState {
    leader: Option<u64>,
    term: u64,
    /// For each node, whether it is live and whether it is not draining.
    nodes: BTreeMap<u64, (bool, bool)>,
    /// State and description of each service, by name.
    services: BTreeMap<String, (String, String)>,
}

impl ObservedState {
    fn observe(app: &App) -> Self {
        let status = app.cluster.status();
        let nodes = app.cluster.read(|machine, _| {
            machine.nodes().map(|node| (node.id.0, (node.live, !node.draining))).collect()
        });
        let services = overview::services(app);
        Self {
            leader: status.leader.map(|node| node.0),
            term: status.term,
            nodes: nodes.value,
            services: services.into_iter().map(|it| (it.name, (it.state, it.text))).collect(),
        }
    }

    fn record_changes(&self, before: &Self, history: &History) {
        if (self.leader, self.term) != (before.leader, before.term) {
            match self.leader {
                Some(leader) => {
                    let text = format!("node {leader} is the leader in term {}", self.term);
                    info!(raft.term = self.term, "{text}");
                    history.add("leader", false, text);
                }
                None if before.leader.is_some() => {
                    history.add("leader", true, "no known leader".into());
                }
                None => {}
            }
        }
        for (node, (is_live, not_draining)) in &self.nodes {
            let (was_live, was_not_draining) =
                before.nodes.get(node).copied().unwrap_or((false, true));
            match (was_live, is_live) {
                (false, true) => history.add("node", false, format!("node {node} is up")),
                (true, false) => {
                    // A node that was draining has left cleanly, which is not a problem.
                    history.add("node", was_not_draining, format!("node {node} is down"));
                }
                _ if was_not_draining && !not_draining && *is_live => {
                    history.add("node", false, format!("node {node} is draining"));
                }
                _ => {}
            }
        }
        for (name, (state, text)) in &self.services {
            let was = before.services.get(name).map(|(state, _)| state);
            if was.is_some_and(|was| was != state) {
                history.add("service", state != "up", text.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn observed(
        leader: Option<u64>,
        term: u64,
        nodes: &[(u64, bool, bool)],
        redis: &str,
    ) -> ObservedState {
        ObservedState {
            leader,
            term,
            nodes: nodes
                .iter()
                .map(|(node, live, not_draining)| (*node, (*live, *not_draining)))
                .collect(),
            services: [("redis".to_owned(), (redis.to_owned(), format!("Redis is {redis}.")))]
                .into(),
        }
    }

    #[test]
    fn only_changes_are_recorded_as_events() {
        let history = History::default();
        let first = observed(Some(1), 3, &[(1, true, true), (2, true, true)], "up");
        first.record_changes(&first, &history);
        assert_eq!(history.since(0).events, []);
        let states = [
            observed(None, 3, &[(1, true, true), (2, true, true)], "away"),
            observed(Some(2), 4, &[(1, false, true), (2, true, true)], "away"),
            observed(Some(2), 4, &[(1, true, true), (2, true, false)], "up"),
            observed(Some(1), 5, &[(1, true, true), (2, false, false)], "up"),
        ];
        let mut before = &first;
        for now in &states {
            now.record_changes(before, &history);
            before = now;
        }
        let response = history.since(0).events;
        let response: Vec<_> = response.iter().map(|event| (event.is_bad, &*event.text)).collect();
        let expected = [
            (true, "no known leader"),
            (true, "Redis is away."),
            (false, "node 2 is the leader in term 4"),
            (true, "node 1 is down"),
            (false, "node 1 is up"),
            (false, "node 2 is draining"),
            (false, "Redis is up."),
            (false, "node 1 is the leader in term 5"),
            (false, "node 2 is down"),
        ];
        assert_eq!(response, expected);
    }

    #[test]
    fn history_is_bounded_and_evicts_oldest() {
        let history = History::default();
        for at in 0..SAMPLES_MAX as u64 + 5 {
            history.sample(HistorySample { at, ..HistorySample::default() });
        }
        for event in 0..EVENTS_MAX + 5 {
            history.add("operator", false, event.to_string());
        }
        let response = history.since(0);
        assert_eq!((response.samples.len(), response.samples[0].at), (SAMPLES_MAX, 5));
        assert_eq!((response.events.len(), &*response.events[0].text), (EVENTS_MAX, "5"));
        assert_eq!(history.since(SAMPLES_MAX as u64 + 3).samples.len(), 1);
    }
}
