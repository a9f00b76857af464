//! Runs a query on the replica of a battle, and waits while that replica is being built or replayed.

use std::time::Duration;

use serverv2_battle::host::QueryKind;
use serverv2_battle::replica::Replica;
use serverv2_machine::{Machine, RoomId};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

use crate::commit::ACK_TIMEOUT;
use crate::{COMMIT_TIMEOUT, Error, Request, Responder, Service};

/// Polling interval while waiting for the replica of a live battle.
const REPLICA_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Interval at which a waiting query has the cluster check the battle's owner.
const OWNER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Timeout for a query while its battle is being replayed or waits for its owner.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(120);

impl<R> Request<R> {
    /// Awaits a replica's reply. If the wait used up the commit deadline, as a replay can, the deadline is reset.
    pub(super) async fn await_replica<T>(&mut self, answer: impl Future<Output = T>) -> T {
        let had_time = Instant::now() < self.deadline;
        let answer = answer.await;
        if had_time && Instant::now() >= self.deadline {
            self.deadline = Instant::now() + COMMIT_TIMEOUT;
        }
        answer
    }
}

/// A query for a replica. It is returned to the caller if there is no replica or the worker's queue is full.
struct ReplicaQuery<Query, Output> {
    query: Option<Query>,
    reply: Option<oneshot::Sender<Result<Output, Query>>>,
}

impl<Query, Output> ReplicaQuery<Query, Output> {
    fn run(mut self, replica: Option<&mut Replica>)
    where
        Query: FnOnce(Option<&mut Replica>) -> Output,
    {
        if replica.is_some()
            && let (Some(query), Some(reply)) = (self.query.take(), self.reply.take())
        {
            // The caller may have stopped waiting.
            let _ = reply.send(Ok(query(replica)));
        }
    }
}

impl<Query, Output> Drop for ReplicaQuery<Query, Output> {
    fn drop(&mut self) {
        if let (Some(query), Some(reply)) = (self.query.take(), self.reply.take()) {
            let _ = reply.send(Err(query));
        }
    }
}

impl Service {
    /// Gives a request that has waited for scripted rules the whole time for its commit. Without a majority, the
    /// protocol's deadline holds.
    pub(crate) fn renew_deadline(&self, req: &mut Request<impl Responder>) {
        if self.cluster.has_quorum() {
            req.deadline = Instant::now() + COMMIT_TIMEOUT;
        }
    }

    /// Runs `query` on the battle's worker, in order with the battle's messages. It receives `None` if the battle is
    /// over and has no replica. If a live battle has no replica here yet, retries until the deadline `until`, which is
    /// extended while the battle is being replayed, or waits for its owner.
    ///
    /// It may ask only for [what a player is shown](QueryKind::Player).
    pub async fn query_replica<T: Send + 'static>(
        &self,
        room: RoomId,
        until: Instant,
        query: impl FnOnce(Option<&mut Replica>) -> T + Send + 'static,
    ) -> Result<T, Error> {
        self.query_as(QueryKind::Player, room, until, query).await
    }

    /// Like [`Self::query_replica`], for a query of any kind.
    pub(crate) async fn query_as<T: Send + 'static>(
        &self,
        kind: QueryKind,
        room: RoomId,
        mut until: Instant,
        mut query: impl FnOnce(Option<&mut Replica>) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let latest_deadline = until + REPLAY_TIMEOUT;
        let mut check_owner_at = Instant::now() + OWNER_CHECK_INTERVAL;
        loop {
            let (reply, mut replied) = oneshot::channel();
            let pending_query = ReplicaQuery { query: Some(query), reply: Some(reply) };
            let query_on_worker = move |replica: Option<&mut Replica>| pending_query.run(replica);
            self.host.batched(|| self.host.query(room, kind, query_on_worker));
            let replied = loop {
                let replied =
                    timeout_at(until.min(Instant::now() + REPLICA_POLL_INTERVAL), &mut replied)
                        .await;
                let is_busy = || self.has_owner(room) && self.cluster.has_quorum();
                if replied.is_err() && (self.host.is_replaying(room) || is_busy()) {
                    until = until.max(worker_deadline()).min(latest_deadline);
                }
                if Instant::now() >= check_owner_at && is_busy() {
                    self.host.await_owner(room);
                    check_owner_at = Instant::now() + OWNER_CHECK_INTERVAL;
                }
                if replied.is_ok() || Instant::now() >= until {
                    break replied;
                }
            };
            match replied {
                Ok(Ok(Ok(answer))) => return Ok(answer),
                Ok(Ok(Err(back))) => query = back,
                // A query that is already queued still runs when the worker reaches it.
                Ok(Err(_)) | Err(_) => return Err(Error::Unavailable),
            }
            let is_live = |machine: &Machine| machine.room(room).is_some_and(|room| room.is_live());
            if !self.cluster.read(|machine, _| is_live(machine)).value {
                return Ok(query(None));
            }
            if Instant::now() + REPLICA_POLL_INTERVAL > until {
                return Err(Error::Unavailable);
            }
            sleep(REPLICA_POLL_INTERVAL).await;
        }
    }
}

/// Returns the deadline for waiting on a battle's worker, after which the player is asked to retry.
pub fn worker_deadline() -> Instant {
    Instant::now() + ACK_TIMEOUT
}
