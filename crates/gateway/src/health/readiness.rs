//! Whether traffic should come to this node: a state that `/ready`, the registry and the balancers are told.

use std::time::{Duration, Instant, SystemTime};

use serverv2_raft::{Lasting, Waiting};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::Health;

/// Whether traffic should come to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Not yet: the log is being replayed, or no leader is known.
    Starting,
    /// Yes.
    Ready,
    /// Not any more.
    Draining,
    /// Never again: the node was removed from its cluster.
    Removed,
}

impl State {
    /// As programs read it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Ready => "ready",
            Self::Draining => "draining",
            Self::Removed => "removed",
        }
    }
}

/// This process's [`State`], since when, and how long the process has been serving.
pub struct LocalReadiness {
    /// What the node says of its cluster while it can't serve.
    pub waiting: Waiting,
    state: watch::Sender<(State, SystemTime)>,
    started: (Instant, SystemTime),
    /// Cancelled when an operator asks this process to drain and end.
    pub leave: CancellationToken,
    /// That it can't serve, so that one whose leaders come and go doesn't fill the log.
    trouble: Lasting,
}

impl Default for LocalReadiness {
    fn default() -> Self {
        let now = SystemTime::now();
        let trouble = Lasting::new();
        // It begins with it.
        trouble.met(&"");
        Self {
            waiting: Waiting::default(),
            state: watch::Sender::new((State::Starting, now)),
            started: (Instant::now(), now),
            leave: CancellationToken::new(),
            trouble,
        }
    }
}

impl LocalReadiness {
    /// The state and when it began.
    pub fn now(&self) -> (State, SystemTime) {
        *self.state.borrow()
    }

    /// Why the node can't serve yet, or now: a line for each reason, for people.
    pub fn waits_for(&self) -> Vec<String> {
        if self.now().0 == State::Starting { self.waiting.reasons() } else { Vec::new() }
    }

    /// Time since this process began to serve.
    pub fn uptime(&self) -> Duration {
        self.started.0.elapsed()
    }

    /// The state as other instances and services are told it (contract 7.1).
    pub fn health(&self) -> Health {
        match self.now().0 {
            State::Starting => Health::Unhealthy,
            State::Ready => Health::Healthy,
            State::Draining | State::Removed => Health::Stopping,
        }
    }

    /// When this process began to serve.
    pub fn started(&self) -> SystemTime {
        self.started.1
    }

    /// The node can serve, or can't for a while. Draining is for good.
    pub fn set_ready(&self, ready: bool) {
        self.change(if ready { State::Ready } else { State::Starting });
    }

    /// The node is being stopped.
    pub fn drain(&self) {
        self.change(State::Draining);
    }

    /// The node was removed from its cluster. All that can follow is that it is stopped.
    pub fn remove(&self) {
        self.change(State::Removed);
    }

    /// Waits until this state is reached.
    pub async fn reached(&self, state: State) {
        // The sender lives in `self`, so this can't end early.
        let _ = self.state.subscribe().wait_for(|(now, _)| *now == state).await;
    }

    fn change(&self, to: State) {
        self.state.send_if_modified(|(state, since)| {
            let is_final =
                *state == State::Draining || (*state == State::Removed && to != State::Draining);
            if *state == to || is_final {
                return false;
            }
            let is_told = match to {
                State::Starting => self.trouble.met(&"").is_some(),
                State::Ready => self.trouble.over(),
                State::Draining | State::Removed => true,
            };
            if is_told {
                tracing::info!(from = ?state, ?to, "readiness changes");
            }
            (*state, *since) = (to, SystemTime::now());
            true
        });
    }
}
