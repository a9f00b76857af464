//! Fills the [`History`] with periodic metric samples, and with the elections, nodes joining and leaving, their
//! warnings, and service outages that it detects by polling once a second.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use serverv2_base::system::random;
use serverv2_machine::{Incarnation, NodeId};
use serverv2_raft::{ConsensusMetrics, HistogramCounts};
use tokio::time::{MissedTickBehavior, interval};
use tracing::info;

use super::overview;
use super::warnings::{NodeWarning, SHORT_OF_SPACE, node_warnings};
use crate::app::App;
use crate::history::{History, HistorySample, SAMPLE_INTERVAL};

/// Interval between polls for events.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Number of polls per sample.
const POLLS_PER_SAMPLE: u64 = SAMPLE_INTERVAL.as_secs() / POLL_INTERVAL.as_secs();

/// Records the node's start, and starts polling. The task exits when the node is dropped.
pub fn watch_cluster(app: &Arc<App>) {
    let (node, version) = (app.settings.node_id, env!("CARGO_PKG_VERSION"));
    app.history.add("node", false, &format!("node {node} has started with version {version}"));
    tokio::spawn(poll_loop(Arc::downgrade(app)));
}

async fn poll_loop(app: Weak<App>) {
    let mut ticker = interval(POLL_INTERVAL);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut previous = None;
    let mut metrics = None;
    for poll in 0_u64.. {
        ticker.tick().await;
        let Some(app) = app.upgrade() else { return };
        let now = ObservedState::observe(&app, previous.as_ref());
        // The first poll records the leader and the warnings, which may date from while this node was down.
        let before = previous.unwrap_or_else(|| ObservedState {
            leader: None,
            warnings: BTreeMap::new(),
            ..now.clone()
        });
        now.record_changes(&before, &app.history);
        previous = Some(now);
        if poll % POLLS_PER_SAMPLE == 0 {
            let now = app.cluster.metrics();
            app.history.sample(sample(&app, metrics.as_ref(), &now));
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

/// Cluster state that is compared between polls.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ObservedState {
    leader: Option<u64>,
    term: u64,
    /// The process that was last known to lead, while it runs and is not draining.
    incumbent: Option<(NodeId, Incarnation)>,
    /// Whether that of the previous poll still does, so that no restart explains a new term.
    is_undisturbed: bool,
    /// The warnings about each node, by their state. A node that is down keeps its last ones.
    warnings: BTreeMap<(u64, String), NodeWarning>,
    /// For each node, whether it is live and whether it is not draining.
    nodes: BTreeMap<u64, (bool, bool)>,
    /// State and description of each service, by name.
    services: BTreeMap<String, (String, String)>,
}

impl ObservedState {
    fn observe(app: &App, before: Option<&Self>) -> Self {
        let status = app.cluster.status();
        let process = |id: NodeId| {
            let found = app.cluster.read(|machine, _| {
                let node = machine.nodes().find(|it| it.id == id && it.live && !it.draining)?;
                Some((id, node.incarnation))
            });
            found.value
        };
        let survivor = before.and_then(|it| it.incumbent).filter(|it| process(it.0) == Some(*it));
        let mut warnings = before.map(|it| it.warnings.clone()).unwrap_or_default();
        warnings.retain(|(node, _), _| {
            status.members.contains(&NodeId(*node)) && app.checks.result(NodeId(*node)).is_none()
        });
        // Free space may hover around the earlier threshold of a disk.
        for it in node_warnings(app).iter().filter(|it| it.is_urgent || it.state != SHORT_OF_SPACE)
        {
            warnings.extend(it.nodes().map(|node| ((node, it.state.clone()), it.clone())));
        }
        let nodes = app.cluster.read(|machine, _| {
            machine.nodes().map(|node| (node.id.0, (node.live, !node.draining))).collect()
        });
        let services = overview::services(app);
        Self {
            leader: status.leader.map(|node| node.0),
            term: status.term,
            incumbent: status.leader.filter(|_| status.ready).map_or(survivor, process),
            is_undisturbed: survivor.is_some(),
            warnings,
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
                    history.add(
                        if self.is_undisturbed { "election" } else { "leader" },
                        false,
                        &text,
                    );
                }
                None if before.leader.is_some() => {
                    history.add("leader", true, "no known leader");
                }
                None => {}
            }
        }
        for (node, (is_live, not_draining)) in &self.nodes {
            let (was_live, was_not_draining) =
                before.nodes.get(node).copied().unwrap_or((false, true));
            match (was_live, is_live) {
                (false, true) => history.add("node", false, &format!("node {node} is up")),
                (true, false) => {
                    // A node that was draining has left cleanly, which is not a problem.
                    history.add("node", was_not_draining, &format!("node {node} is down"));
                }
                _ if was_not_draining && !not_draining && *is_live => {
                    history.add("node", false, &format!("node {node} is draining"));
                }
                _ => {}
            }
        }
        for (key, warning) in self.warnings.iter().filter(|(key, it)| key.0 == it.node) {
            let is_known = |was: &NodeWarning| {
                was.is_urgent == warning.is_urgent && was.others == warning.others
            };
            if !before.warnings.get(key).is_some_and(is_known) {
                history.add(
                    "warning",
                    true,
                    &format!("{}. {}", warning.headline(), warning.details),
                );
            }
        }
        for (node, state) in before.warnings.keys().filter(|it| !self.warnings.contains_key(*it)) {
            let text = match state.as_str() {
                SHORT_OF_SPACE => format!("the disk alarm of node {node} has ended"),
                state => format!("node {node} is no longer reported as {state}"),
            };
            history.add("warning", false, &text);
        }
        for (name, (state, text)) in &self.services {
            let was = before.services.get(name).map(|(state, _)| state);
            if was.is_some_and(|was| was != state) {
                history.add("service", state != "up", text);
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
            incumbent: None,
            is_undisturbed: false,
            warnings: BTreeMap::new(),
            nodes: nodes
                .iter()
                .map(|(node, live, not_draining)| (*node, (*live, *not_draining)))
                .collect(),
            services: [("redis".to_owned(), (redis.to_owned(), format!("Redis is {redis}.")))]
                .into(),
        }
    }

    #[tokio::test]
    async fn only_changes_are_recorded_as_events() {
        let history = History::default();
        let first = observed(Some(1), 3, &[(1, true, true), (2, true, true)], "up");
        first.record_changes(&first, &history);
        assert_eq!(history.since(0).await.events, []);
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
        let response = history.since(0).await.events;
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
}
