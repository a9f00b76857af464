//! Background tasks that monitor openraft's metrics.

use std::sync::{Arc, Weak};

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::Fatal;
use serverv2_storage::StorageError;
use tokio::sync::watch;

use crate::consensus::Raft;
use crate::consensus::status::Leadership;
use crate::disk::stores::Stores;
use crate::environment;
use crate::state::SharedState;
use crate::state::log_clock::LogClock;
use crate::state::metrics::Counters;
use crate::state::records::ReadFailure;
use crate::types::TypeConfig;
use crate::types::error::StopReason;

/// Monitors openraft's state: starts and stops the log clock, and publishes the leadership, and the stop reason when
/// consensus ends.
pub(super) async fn supervise(
    raft: Raft,
    clock: Arc<LogClock>,
    storage_failure: Arc<ReadFailure>,
    stores: Weak<Stores>,
    leadership: watch::Sender<Leadership>,
    stop: watch::Sender<Option<StopReason>>,
) {
    // The full metrics change more often, so they are read only at the end, for the stop reason.
    let (mut metrics, all) = (raft.server_metrics(), raft.metrics());
    drop(raft);
    let reason = loop {
        let now = {
            let metrics = metrics.borrow_watched();
            let is_own = metrics.state == ServerState::Leader;
            Leadership { term: metrics.vote.leader_id.term, leader: metrics.current_leader, is_own }
        };
        if now != *leadership.borrow() {
            clock.set_leading(now.is_own, environment::now());
            leadership.send_replace(now);
        }
        tokio::select! {
            changed = metrics.changed() => if changed.is_err() {
                clock.set_leading(false, environment::now());
                let running = all.borrow_watched().running_state.clone();
                // openraft always publishes its stop reason last, unless it panicked.
                break running.map_or_else(|fatal| reason(&fatal, &stores), |()| StopReason::Panicked);
            },
            error = storage_failure.wait() => break storage_stop_reason(&error),
        }
    };
    match &reason {
        StopReason::Shutdown => tracing::info!("consensus stopped"),
        StopReason::Storage(_) | StopReason::Panicked => {
            tracing::error!(%reason, "consensus failed; the process must be restarted");
        }
    }
    stop.send_replace(Some(reason));
}

/// Counts the elections that this node observes, until consensus stops. Leaders in quick succession may be missed; the
/// term still shows them.
pub(super) async fn count_elections(
    mut leadership: watch::Receiver<Leadership>,
    shared_state: SharedState,
    counters: Arc<Counters>,
) {
    let is_draining =
        |id: u64| shared_state.roster().nodes.iter().any(|node| node.id.0 == id && node.draining);
    let mut last: Option<(u64, u64)> = None;
    loop {
        let Leadership { term, leader, .. } = *leadership.borrow_and_update();
        let seen = leader.map(|leader| (term, leader));
        if seen.is_some() && seen != last {
            counters.record_election(last.is_some_and(|(_, leader)| !is_draining(leader)));
            last = seen;
        }
        if leadership.changed().await.is_err() {
            return;
        }
    }
}

fn storage_stop_reason(error: &StorageError) -> StopReason {
    StopReason::Storage(format!("{error}; {}", error.advice_after_opening()))
}

fn reason(fatal: &Fatal<TypeConfig>, stores: &Weak<Stores>) -> StopReason {
    match fatal {
        Fatal::Stopped => StopReason::Shutdown,
        Fatal::Panicked => StopReason::Panicked,
        Fatal::StorageError(error) => {
            // Prefer the original storage error, if the stores are still open.
            let failed = stores.upgrade().and_then(|stores| stores.failed());
            storage_stop_reason(&failed.unwrap_or_else(|| StorageError::Stopped(error.to_string())))
        }
    }
}
