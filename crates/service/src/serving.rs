//! Tells the cluster that this node serves its players, or that it could not admit those who are away.

use std::sync::Weak;
use std::time::Duration;

use serverv2_base::system::random;
use serverv2_machine::limits::SERVING_INTERVAL_MS;
use serverv2_machine::{HoldAbsentSeats, Serving, WallTime};
use serverv2_raft::next_poll;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::debug;

use crate::Service;

const INTERVAL: Duration = Duration::from_millis(SERVING_INTERVAL_MS);
/// Time after which a lookup of an account counts as failed.
const LOOKUP_TIMEOUT_MS: u32 = 2_000;
/// Longest time for which a failure of the accounts can go unnoticed.
const UNNOTICED_MS: u32 = LOOKUP_TIMEOUT_MS + 1_000;

/// Commits [`Serving`] while this node has duties, each once the dispatcher has delivered the one before. Runs until the
/// dispatcher stops.
pub(crate) async fn run(service: Weak<Service>, delivered: watch::Receiver<u64>) {
    while delivered.has_changed().is_ok() {
        next_poll(INTERVAL).await;
        let Some(service) = service.upgrade() else { return };
        if service.cluster.read(|machine, _| machine.has_duties(service.cluster.node())).value {
            let serving = Serving { behind_ms: service.host.witness().behind_ms() };
            if let Err(error) = service.commit_and_deliver(serving.into()).await {
                debug!(%error, "failed to show that this node serves its players");
            }
        }
    }
}

/// Keeps this node's battles waiting for their absent players while the accounts cannot be read, because no node could let
/// them back in. Runs until the dispatcher stops.
pub(crate) async fn hold_absent_seats(service: Weak<Service>, delivered: watch::Receiver<u64>) {
    while delivered.has_changed().is_ok() {
        next_poll(INTERVAL).await;
        let Some(service) = service.upgrade() else { return };
        let Service { cluster, accounts, .. } = &*service;
        let now = WallTime(random::wall_ms());
        let absent = cluster.read(|it, _| it.absent_player(cluster.node(), now));
        let Some(player) = absent.value else { continue };
        let limit = Duration::from_millis(LOOKUP_TIMEOUT_MS.into());
        if !matches!(timeout(limit, accounts.player(player)).await, Ok(Ok(_)))
            && let Err(error) =
                cluster.propose(HoldAbsentSeats { since_ms: UNNOTICED_MS }, None).await
        {
            debug!(%error, "failed to hold the seats of absent players");
        }
    }
}
