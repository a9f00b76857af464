//! This node's readiness for traffic, as reported to `/ready`, the service registry in Redis and load balancers.

use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use serverv2_machine::NodeId;
use serverv2_raft::{OngoingCondition, WaitStatus};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::Health;

/// Whether this node should receive traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadinessState {
    /// Not ready: the Raft log is being replayed, no leader is known, or the node is excluded.
    Starting,
    /// Ready for traffic.
    Ready,
    /// Shutting down.
    Draining,
    /// The node was removed from its cluster and will never be ready again.
    Removed,
}

impl ReadinessState {
    /// Returns the machine-readable name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Ready => "ready",
            Self::Draining => "draining",
            Self::Removed => "removed",
        }
    }
}

/// This process's [`ReadinessState`], the time of its last change, and the uptime.
pub struct LocalReadiness {
    /// The reasons that the node reports while it cannot serve.
    pub waiting: WaitStatus,
    state: watch::Sender<(ReadinessState, SystemTime)>,
    started: (Instant, SystemTime),
    /// Cancelled when an operator asks this process to drain and exit.
    pub leave: CancellationToken,
    /// Rate-limits the log lines about being unready, so that frequent leader changes do not flood the logs.
    unready_log: OngoingCondition,
    /// Whether the node can serve, for as long as that must not be announced.
    deferred: Mutex<Option<bool>>,
    /// The node with whose settings this one's conflict, if this one has to yield.
    excluded_by: Mutex<Option<NodeId>>,
}

impl Default for LocalReadiness {
    fn default() -> Self {
        let now = SystemTime::now();
        let unready_log = OngoingCondition::new();
        // The node starts out unready.
        unready_log.occurred(&"");
        Self {
            waiting: WaitStatus::default(),
            state: watch::Sender::new((ReadinessState::Starting, now)),
            started: (Instant::now(), now),
            leave: CancellationToken::new(),
            unready_log,
            deferred: Mutex::default(),
            excluded_by: Mutex::default(),
        }
    }
}

impl LocalReadiness {
    /// Returns the state and the time at which it was entered.
    pub fn now(&self) -> (ReadinessState, SystemTime) {
        *self.state.borrow()
    }

    /// Returns the reasons why the node cannot serve, one human-readable line each.
    pub fn waits_for(&self) -> Vec<String> {
        let conflict = self.excluded_by.lock().map(|NodeId(node)| {
            format!(
                "its settings conflict with those of node {node}: correct JWT_SECRET, JWT_SECRET_PREVIOUS or GUEST_AUTH, and \
                 restart"
            )
        });
        self.waits_for_cluster().into_iter().chain(conflict).collect()
    }

    /// Like [`Self::waits_for`], but only the reasons that make this node's view of the cluster unreliable.
    pub fn waits_for_cluster(&self) -> Vec<String> {
        if self.now().0 == ReadinessState::Starting { self.waiting.reasons() } else { Vec::new() }
    }

    /// Returns whether the node must refuse players, because its settings conflict with another node's.
    pub fn is_excluded(&self) -> bool {
        self.excluded_by.lock().is_some()
    }

    pub(super) fn set_excluded_by(&self, node: Option<NodeId>) {
        *self.excluded_by.lock() = node;
    }

    /// Returns the time since this process started serving.
    pub fn uptime(&self) -> Duration {
        self.started.0.elapsed()
    }

    /// Returns the state as reported to other instances and services (docs/protocol §7.1).
    pub fn health(&self) -> Health {
        match self.now().0 {
            ReadinessState::Starting => Health::Unhealthy,
            ReadinessState::Ready => Health::Healthy,
            ReadinessState::Draining | ReadinessState::Removed => Health::Stopping,
        }
    }

    /// Returns the time at which this process started serving.
    pub fn started(&self) -> SystemTime {
        self.started.1
    }

    /// Sets whether the node can currently serve. Has no effect once it is draining.
    pub fn set_ready(&self, ready: bool) {
        let ready = ready && !self.is_excluded();
        match &mut *self.deferred.lock() {
            Some(deferred) => *deferred = ready,
            None if ready => self.change(ReadinessState::Ready),
            None => self.change(ReadinessState::Starting),
        }
    }

    /// Keeps the node unready until [`Self::resume`], because it does not have its routes yet.
    pub fn defer(&self) {
        *self.deferred.lock() = Some(false);
    }

    /// Lets the node become ready.
    pub fn resume(&self) {
        let mut deferred = self.deferred.lock();
        if deferred.take() == Some(true) {
            self.change(ReadinessState::Ready);
        }
    }

    /// Marks the node as draining.
    pub fn drain(&self) {
        self.change(ReadinessState::Draining);
    }

    /// Marks the node as removed from its cluster. Only draining can follow.
    pub fn remove(&self) {
        self.change(ReadinessState::Removed);
    }

    /// Waits until this state is reached.
    pub async fn reached(&self, state: ReadinessState) {
        // The sender is in `self`, so this cannot fail.
        let _ = self.state.subscribe().wait_for(|(now, _)| *now == state).await;
    }

    fn change(&self, to: ReadinessState) {
        self.state.send_if_modified(|(state, since)| {
            let is_final = *state == ReadinessState::Draining
                || (*state == ReadinessState::Removed && to != ReadinessState::Draining);
            if *state == to || is_final {
                return false;
            }
            let should_log = match to {
                ReadinessState::Starting => self.unready_log.occurred(&"").is_some(),
                ReadinessState::Ready => self.unready_log.resolve(),
                ReadinessState::Draining | ReadinessState::Removed => true,
            };
            if should_log {
                tracing::info!(from = state.name(), to = to.name(), "readiness changed");
            }
            (*state, *since) = (to, SystemTime::now());
            true
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_not_ready_before_it_has_its_routes() {
        let readiness = LocalReadiness::default();
        readiness.defer();
        readiness.set_ready(true);
        assert_eq!(readiness.now().0, ReadinessState::Starting);
        readiness.resume();
        assert_eq!(readiness.now().0, ReadinessState::Ready);
    }
}
