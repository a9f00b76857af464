//! Bounds the connections that wait for a commit.
//!
//! While its synchronous standby is away, PostgreSQL lets each commit wait without a timeout, and does not notice that the
//! client has left. Closing such a connection frees nothing there, so it keeps its place in the pool. Cancelling the wait is
//! no cure either: the transaction would become visible although it is not replicated, and a result could count as final.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tokio_postgres::Client;

use super::error::QueryError;

/// Time after its caller has left at which a commit counts as stalled.
const STALLED_AFTER: Duration = Duration::from_millis(500);

/// Selects a row if this server is a primary on which no commit of this user waits.
pub(super) const NONE_WAITS: &str = "select where not pg_is_in_recovery() and not exists (select from pg_stat_activity \
    where usename = session_user and (wait_event = 'SyncRep' or state = 'active' and query in ('commit', 'end')))";

/// The commits of a pool that are in flight.
pub(super) struct Commits {
    slots: Arc<Semaphore>,
    stalled: AtomicUsize,
    given_up: Notify,
}

impl Commits {
    /// Keeps a quarter of the connections from committing, so that reads go on while commits are stalled.
    pub(super) fn new(connections_max: usize) -> Self {
        let slots = connections_max.saturating_sub((connections_max / 4).max(1)).max(1);
        Self { slots: Arc::new(Semaphore::new(slots)), stalled: 0.into(), given_up: Notify::new() }
    }

    /// Returns the permission to commit. It does not wait behind a stalled commit, because the caller holds a connection.
    pub(super) async fn slot(&self) -> Result<OwnedSemaphorePermit, QueryError> {
        let slots = self.slots.clone();
        let slot = match self.are_stalled() {
            true => slots.try_acquire_owned().ok(),
            false => slots.acquire_owned().await.ok(),
        };
        slot.ok_or(QueryError::CommitsStalled)
    }

    /// Waits until a commit whose caller has left returns, its connection fails, or [`Self::give_up`] is called.
    pub(super) async fn outlast(&self, client: &Client) {
        // The server answers in order.
        let mut answer = std::pin::pin!(client.batch_execute(""));
        if timeout(STALLED_AFTER, &mut answer).await.is_err() {
            self.stalled.fetch_add(1, Ordering::Relaxed);
            tokio::select! {
                _ = answer => {}
                () = self.given_up.notified() => {}
            }
            self.stalled.fetch_sub(1, Ordering::Relaxed);
        }
    }

    pub(super) fn are_stalled(&self) -> bool {
        self.stalled.load(Ordering::Relaxed) > 0
    }

    /// Stops waiting for the stalled commits.
    pub(super) fn give_up(&self) {
        self.given_up.notify_waiters();
    }
}
