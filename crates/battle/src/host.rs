//! Runs this node's battle replicas on workers, each with its own thread (`host/thread.rs`).
//!
//! Each room belongs to one worker, which takes work from its mailbox (`host/mailbox.rs`). Callers never wait for a
//! worker, and committed changes are not dropped on the way to it: pending work is merged per room. Slow rules
//! delay other battles only briefly (`host/offload.rs`). After a gap in the effect feed, the workers reconcile their replicas
//! with the replicated state.
//!
//! A node keeps a replica while it has sockets in the room or is the room's coordinator. Otherwise it drops the replica
//! a few seconds after the last socket leaves (`host/room.rs`), and rebuilds it from the setup and inputs when a socket
//! joins. A node thus has at most one replica per room, and the cluster has at most
//! [`ROOMS_MAX`](serverv2_machine::limits::ROOMS_MAX) rooms. There is no separate limit, because a node that refused to
//! open a replica for a socket would stall the battle. A replica that fails or diverges is repaired (`host/repair.rs`).
//! Replays run on a background thread (`host/background.rs`), and one node runs the rules of a scripted battle
//! for all (`host/owned.rs`).

mod background;
mod deadlines;
mod due;
mod failed;
mod mailbox;
mod meter;
mod offload;
mod owned;
mod repair;
mod repeat_close;
mod restored;
mod room;
#[cfg(test)]
mod tests;
mod thread;
mod witness;
mod work;
mod worker;

use std::pin::Pin;
use std::sync::Arc;

use serverv2_machine::{NodeId, NumberedInput, RoomId, Seat, SessionKey, SocketId};
use serverv2_platform::shares;
use serverv2_raft::Cluster;
use tokio::time::Instant;

use self::mailbox::{Mailbox, Mailboxes, WORK_ITEMS_MAX};
use self::owned::{Auditor, Exchange};
use self::repair::ReplicaErrorCounts;
use self::thread::{INLINE_STEPS_MAX, WorkerThread};
use self::worker::Worker;
use super::engines::Engines;
use super::recording::Recordings;
use super::replica::{OnInput, Recipient, Replica};

pub use self::meter::Activity;
pub use self::owned::{EndedBattle, ForwardedChoice, SpectatorFeed, Verdict};
pub use self::repeat_close::is_queued_or_in_battle;
pub use self::room::PeerDigest;
pub use self::witness::{Wait, Witness};
pub use self::work::{CommittedEnd, InputCause, OpenReplica, QueryKind, SeatSocket};
pub use super::replica::{BattleSubscriber, Closing};

/// Runs a closure that emits several messages to sockets, and flushes them as one batch, with those of any batch around it.
pub type EmitBatcher = Arc<dyn Fn(&mut dyn FnMut()) + Send + Sync>;

/// Handle to the worker threads that run this node's battle replicas.
pub struct BattleHost {
    cluster: Cluster,
    runtime: tokio::runtime::Handle,
    engines: Engines,
    workers: Vec<Arc<WorkerThread>>,
    mailboxes: Mailboxes,
    exchange: Arc<Exchange>,
    auditor: Auditor,
    /// How much work a sender may do itself.
    inline_steps: usize,
    errors: Arc<ReplicaErrorCounts>,
}

impl BattleHost {
    /// Starts one worker per core minus one, and at least one. The workers exit when the host is dropped.
    pub fn start(
        cluster: &Cluster,
        engines: &Engines,
        recordings: &Arc<Recordings>,
        batcher: &EmitBatcher,
    ) -> std::io::Result<Self> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let errors = Arc::<ReplicaErrorCounts>::default();
        let mailboxes = Mailboxes(
            (0..cores.saturating_sub(1).max(1))
                .map(|_| Arc::new(Mailbox::new(WORK_ITEMS_MAX)))
                .collect(),
        );
        let exchange = Exchange::start(cluster, engines, mailboxes.clone());
        let workers = mailboxes
            .0
            .iter()
            .enumerate()
            .map(|(number, mailbox)| {
                let worker = Worker::new(
                    &exchange,
                    engines,
                    recordings,
                    mailbox.clone(),
                    errors.clone(),
                    batcher.clone(),
                );
                WorkerThread::start(number, worker)
            })
            .collect::<std::io::Result<_>>()?;
        Ok(Self {
            cluster: cluster.clone(),
            runtime: tokio::runtime::Handle::current(),
            engines: engines.clone(),
            workers,
            mailboxes,
            exchange,
            auditor: Auditor::new(cluster, engines, errors.clone()),
            inline_steps: if simulates_slow_workers() { 0 } else { INLINE_STEPS_MAX },
            errors,
        })
    }

    /// Runs `send`, and then has the workers process all the work that it sent. Light work is done on this thread before
    /// the call returns (`host/thread.rs`), so the caller must hold no lock. `send` must not wait for a worker.
    pub fn batched(&self, send: impl FnOnce()) {
        let written = mailbox::batched(send);
        let mut steps = self.inline_steps;
        for worker in self.workers.iter().filter(|it| it.mailbox.take_deferred_wake()) {
            worker.run_or_wake(&mut steps);
        }
        if let Err(panic) = written {
            std::panic::resume_unwind(panic);
        }
    }

    /// Builds the room's replica unless it exists, then attaches the given sockets.
    pub fn open(&self, room: RoomId, request: OpenReplica) {
        let (witness, sockets) = (self.witness(), &request.audience);
        let is_new = request.inputs.is_empty() && sockets.iter().flatten().all(|it| !it.returned);
        witness.open(room, if is_new { request.setup.at } else { self.cluster.log_time() });
        // A player who returns waits until the replica has sent them its state.
        let returned =
            sockets.entries().filter(|(_, it)| it.as_ref().is_some_and(|it| it.returned));
        let waits: Vec<_> = returned.filter_map(|(seat, _)| witness.wait((room, seat))).collect();
        self.mailbox(room).write(room, |work| {
            work.open(request);
            if !waits.is_empty() {
                work.callbacks.push(Box::new(|| drop(waits)));
            }
        });
    }

    /// Delivers a committed input to the room's replica.
    pub fn input(&self, room: RoomId, input: NumberedInput, cause: InputCause) {
        if let Some(choice) =
            input.owned_step().and_then(|it| it.origin).filter(|it| it.node == self.cluster.node())
        {
            self.exchange.conclude(choice, Verdict::Committed(input.number));
        }
        self.mailbox(room).write(room, |work| {
            work.causes.push((input.number, cause));
            work.input(input);
        });
    }

    /// Has the battle's owner run a choice, and calls `on_verdict` once. A commit is reported before its input is delivered.
    /// The deadline is extended while the cluster has a leader.
    pub fn choose(
        &self,
        room: RoomId,
        choice: ForwardedChoice,
        deadline: Instant,
        on_verdict: Box<dyn FnOnce(Verdict) + Send>,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(self.exchange.forward(room, choice, deadline, on_verdict))
    }

    /// Has the cluster check that a battle's owner can commit, because a player has waited for it.
    pub fn await_owner(&self, room: RoomId) {
        self.exchange.await_owner(room);
    }

    /// Returns the stopwatches of this node's players.
    pub fn witness(&self) -> &Arc<Witness> {
        &self.exchange.witness
    }

    /// Gets the current views of a battle from its owner, if that is another node, and passes them to the local replica.
    pub async fn fetch_views(&self, room: RoomId) {
        if self.exchange.owner_of(room) != Some(self.cluster.node())
            && let Some(description) = self.exchange.describe(room, false).await
        {
            self.with_replica(room, move |replica| {
                replica.into_iter().for_each(|it| it.add_views(&description.views));
            });
        }
    }

    /// Returns the owner's replica of a running battle, without its rules.
    pub async fn fetch_replica(&self, room: RoomId) -> Option<Replica> {
        self.exchange
            .describe(room, true)
            .await?
            .into_replica(&self.cluster, &self.engines, room)
            .await
    }

    /// Replays a battle that has just ended, if it is among those that this node audits.
    pub fn audit(&self, room: RoomId) {
        self.auditor.battle_ended(room);
    }

    /// Calls `waiter` with the result of an input once the replica has consumed it. The callback is dropped if too many
    /// are pending.
    pub fn on_input(&self, room: RoomId, number: u32, waiter: OnInput) {
        // A rejected callback is dropped here, after the mailbox lock is released.
        let _rejected = self.mailbox(room).write(room, |work| work.add_waiter(number, waiter));
    }

    /// Reports that the battle's end is committed. Its last messages are sent before the room is closed.
    pub fn ended(&self, room: RoomId, end: CommittedEnd) {
        self.mailbox(room).write(room, |work| work.end(end));
    }

    /// Sends the end of a battle to a socket that has connected since, unless its session is by now queued or in
    /// another battle. Call this after [`Self::ended`].
    pub fn repeat_end(
        &self,
        (room, seat): (RoomId, Seat),
        session: SessionKey,
        client: Arc<dyn BattleSubscriber>,
    ) {
        let (exchange, runtime) = (self.exchange.clone(), self.runtime.clone());
        // The room may be gone by the time that the replica has been rebuilt.
        let ended = exchange.ended_battle(room);
        self.with_replica(room, move |replica| {
            let cluster = &exchange.cluster;
            // The battle may have taken a while to rebuild, and clients apply an end to whatever they are doing.
            if cluster.read(|machine, _| is_queued_or_in_battle(machine, &session)).value {
                return;
            }
            if let Some(ended) = ended
                && !replica.as_ref().is_some_and(|it| ended.is_shown_by(it))
            {
                let recipient = Recipient::entering(room, seat, client);
                return exchange.send_unreached_end(ended, vec![recipient], None);
            }
            replica.iter().for_each(|replica| replica.send_missed(seat, client.as_ref()));
            let closing = cluster.read(|it, records| Closing::read(it, records, room));
            let closing = closing.value.or_failure_of(replica.as_deref());
            if replica.is_some_and(|replica| replica.resend_end(seat, client.as_ref())) {
                repeat_close::schedule_room_closed(cluster, &runtime, (room, seat), &client, None);
            }
            client.room_closed_for(room, &closing);
        });
    }

    /// Compares this node's replica with a digest published by another node.
    pub fn compare_digest(&self, room: RoomId, peer_digest: PeerDigest) {
        self.mailbox(room).write(room, |work| work.add_peer_digest(peer_digest));
    }

    /// Reports that the room has been removed from the state machine.
    pub fn removed(&self, room: RoomId) {
        self.mailbox(room).write(room, |work| work.remove(&shares::MAILBOXES));
    }

    /// Reports that the room has a new coordinator.
    pub fn coordinator_moved(&self, room: RoomId, coordinator: NodeId) {
        self.mailbox(room).write(room, |work| work.coordinator = Some(coordinator));
        self.exchange.note_owner(coordinator, room);
    }

    /// Detaches a socket from its seat.
    pub fn detach(&self, room: RoomId, seat: Seat, socket: SocketId) {
        self.mailbox(room).write(room, |work| work.leave(seat, socket));
    }

    /// Runs `query` on the room's worker, after all earlier work. It receives `None` if there is no replica. The
    /// closure is dropped if too many are pending.
    pub fn with_replica(
        &self,
        room: RoomId,
        query: impl FnOnce(Option<&mut Replica>) + Send + 'static,
    ) {
        self.query(room, QueryKind::Any, query);
    }

    /// Like [`Self::with_replica`], for a query of a known kind.
    pub fn query(
        &self,
        room: RoomId,
        kind: QueryKind,
        query: impl FnOnce(Option<&mut Replica>) + Send + 'static,
    ) {
        self.exchange.query(room, kind, query);
    }

    /// Runs `callback` on the room's worker, after the messages from all earlier work have been sent to its sockets.
    pub fn after(&self, room: RoomId, callback: impl FnOnce() + Send + 'static) {
        self.mailbox(room).write(room, |work| work.callbacks.push(Box::new(callback)));
    }

    /// Whether the room is being replayed or is in a slow call. Its pending work is held until that finishes.
    pub fn is_replaying(&self, room: RoomId) -> bool {
        self.mailbox(room).holds(room)
    }

    /// Reconciles all replicas with the replicated state. Called after a gap in the effect feed.
    pub fn reconcile_all(&self) {
        self.workers.iter().for_each(|worker| worker.mailbox.request_reconcile());
    }

    /// Returns the number of replicas on this node, including those of battles that have just ended.
    pub fn replicas(&self) -> usize {
        self.workers.iter().map(|worker| worker.replicas()).sum()
    }

    /// Returns what each worker has done since the last call.
    pub fn take_activity(&self) -> Vec<Activity> {
        self.workers.iter().map(|worker| worker.mailbox.meter.take()).collect()
    }

    /// Returns the number of times that this node could not run a battle's rules.
    pub fn stalls(&self) -> u64 {
        self.errors.stalled.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Returns the replica error counters since startup, by name.
    pub fn errors(&self) -> [(&'static str, u64); 5] {
        self.errors.read()
    }

    fn mailbox(&self, room: RoomId) -> &Mailbox {
        self.mailboxes.of(room)
    }
}

/// Returns whether a test delays the workers' threads, in which case all work must go through them.
fn simulates_slow_workers() -> bool {
    #[cfg(feature = "failpoints")]
    return fail::list().iter().any(|(name, _)| name == "battles");
    #[cfg(not(feature = "failpoints"))]
    false
}

impl Drop for BattleHost {
    fn drop(&mut self) {
        self.workers.iter().for_each(|worker| worker.mailbox.close());
    }
}
