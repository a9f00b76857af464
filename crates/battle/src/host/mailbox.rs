//! Mailbox of a battle worker. It has one work item per room, into which all updates are merged until the worker takes
//! it.
//!
//! Senders therefore never wait for a worker, and committed changes are not dropped: a work item is bounded by what can
//! happen to one room (its inputs, its two seats and its end). Only queries are rejected, beyond [`QUERIES_MAX`] per
//! work item. They are dropped, which notifies the caller waiting for the reply. A worker that lets [`WORK_ITEMS_MAX`]
//! work items accumulate is considered hung. Work for further rooms is then dropped and an error is logged.
//!
//! A work item is processed in the order of its fields, not in the order in which it was written. The difference is not
//! observable: everything in it is newer than what the room's sockets have received, each socket receives messages from
//! the input at which it joined, a query is answered after the messages that its reply reflects, and callbacks run
//! after the room's last message.

use std::cell::Cell;
use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, Thread};
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_machine::limits::ROOMS_MAX;
use serverv2_machine::{
    BattleSetup, Digest, NodeId, NumberedInput, PerSeat, RequestId, RoomId, Seat, SocketId,
};
use tracing::field::Empty;
use tracing::{Span, debug_span, error};

use super::room::{HostedRoom, PeerDigest};
use crate::replica::{BattleSubscriber, OnInput, Replica};

/// Maximum number of queries, and of input waiters, in a work item. Further ones are dropped.
pub(super) const QUERIES_MAX: usize = 64;
/// Maximum number of departed sockets per seat in a work item.
const DEPARTED_SOCKETS_MAX: usize = 8;
/// Maximum number of work items per worker: one for each room that can exist at once, and as many again for rooms that
/// have come and gone.
pub(super) const WORK_ITEMS_MAX: usize = 2 * ROOMS_MAX;

thread_local! {
    /// Whether this thread is inside [`batched`].
    static IS_BATCHING: Cell<bool> = const { Cell::new(false) };
}

/// Runs `write` without waking any worker. The caller must then check [`Mailbox::take_deferred_wake`].
pub(super) fn batched(write: impl FnOnce()) -> thread::Result<()> {
    IS_BATCHING.set(true);
    let written = catch_unwind(AssertUnwindSafe(write));
    IS_BATCHING.set(false);
    written
}

/// A closure to run on a replica. It receives `None` if there is no replica.
pub(super) type ReplicaQuery = Box<dyn FnOnce(Option<&mut Replica>) + Send>;

/// Data for opening a replica.
pub struct OpenReplica {
    /// The room's setup.
    pub setup: Arc<BattleSetup>,
    /// All inputs so far.
    pub inputs: Vec<NumberedInput>,
    /// The room's coordinator.
    pub coordinator: NodeId,
    /// Local sockets to attach to the seats.
    pub audience: PerSeat<Option<SeatSocket>>,
}

/// A socket to attach to a seat.
#[derive(Clone)]
pub struct SeatSocket {
    /// The socket.
    pub subscriber: Arc<dyn BattleSubscriber>,
    /// Whether the socket is rejoining an existing battle, and so must receive the current state first.
    pub returned: bool,
}

/// A committed battle end.
pub struct CommittedEnd {
    /// Committed digest of all the battle's events, or `None` if it was aborted.
    pub digest: Option<Digest>,
    /// Sockets to notify that the room is closed, if there is no replica to do so.
    pub audience: Vec<Arc<dyn BattleSubscriber>>,
    /// Callback to run after the battle's last message and before the room is closed.
    pub before: Option<Box<dyn FnOnce() + Send>>,
}

/// The Raft proposal that caused an input, for logging.
#[derive(Clone, Copy, Debug)]
pub struct InputCause {
    /// Request id of the proposal.
    pub request: RequestId,
    /// Index of its Raft log entry.
    pub index: u64,
    /// Term of its Raft log entry.
    pub term: u64,
}

impl InputCause {
    /// Returns a tracing span for the effects of the proposal. The room id is recorded later, once it is known.
    pub fn span(self) -> Span {
        let Self { request, index, term } = self;
        debug_span!(
            "applied",
            raft.term = term,
            raft.index = index,
            request.id = %request,
            room.id = Empty
        )
    }
}

/// A socket that is waiting to be attached to a seat.
pub(super) struct PendingSeatSocket {
    /// Number of the last input whose messages the socket must not receive.
    pub(super) after: u32,
    /// Whether the socket left or replaced another since the worker last ran, so that it must be attached from scratch.
    pub(super) reattach: bool,
    pub(super) seat_socket: SeatSocket,
}

impl PendingSeatSocket {
    fn id(&self) -> &SocketId {
        self.seat_socket.subscriber.id()
    }
}

/// A worker's pending work for one room. The fields are processed in declaration order.
#[derive(Default)]
pub(super) struct RoomWork {
    /// Setup from which to build the replica, unless it exists.
    pub(super) setup: Option<Arc<BattleSetup>>,
    /// The room's coordinator.
    pub(super) coordinator: Option<NodeId>,
    /// Callbacks waiting for the result of an input. At most [`QUERIES_MAX`].
    pub(super) waiters: Vec<(u32, OnInput)>,
    /// The latest socket to join each seat.
    pub(super) joining_sockets: PerSeat<Option<PendingSeatSocket>>,
    /// Sockets that left each seat and did not return. At most [`DEPARTED_SOCKETS_MAX`].
    pub(super) left: PerSeat<Vec<SocketId>>,
    /// Inputs, in ascending order of number.
    pub(super) inputs: Vec<NumberedInput>,
    /// The proposal that caused each input, where known.
    pub(super) causes: Vec<(u32, InputCause)>,
    /// Digests published by other nodes. At most [`QUERIES_MAX`].
    pub(super) peer_digests: Vec<PeerDigest>,
    /// The battle's end, once it is committed.
    pub(super) committed_end: Option<CommittedEnd>,
    /// Queries to run on the replica. At most [`QUERIES_MAX`].
    pub(super) queries: Vec<ReplicaQuery>,
    /// Callbacks to run after everything above, one for each session that was in the room.
    pub(super) callbacks: Vec<Box<dyn FnOnce() + Send>>,
    /// Whether the room has been removed from the state machine.
    pub(super) removed: bool,
}

impl RoomWork {
    /// Merges in a request to open the replica. Pending work is kept, and a joining socket replaces the previous one in
    /// its seat.
    pub(super) fn open(&mut self, request: OpenReplica) {
        let OpenReplica { setup, inputs, coordinator, mut audience } = request;
        let after = inputs.last().map_or(0, |input| input.number);
        // `inputs` starts at the first input, and the pending inputs may extend beyond it.
        for later in std::mem::replace(&mut self.inputs, inputs) {
            self.input(later);
        }
        for seat in setup.players.seats() {
            let Some(seat_socket) = audience[seat].take() else { continue };
            let (slot, left) = (&mut self.joining_sockets[seat], &mut self.left[seat]);
            let socket = seat_socket.subscriber.id();
            let has_left = left.contains(socket);
            left.retain(|other| other != socket);
            match slot {
                // The socket has received nothing yet, so keep its earlier starting point.
                Some(pending_socket) if pending_socket.id() == socket => {
                    pending_socket.reattach |= has_left;
                    pending_socket.seat_socket.returned |= has_left && seat_socket.returned;
                }
                _ => {
                    let reattach = has_left || slot.is_some();
                    *slot = Some(PendingSeatSocket { after, reattach, seat_socket });
                }
            }
        }
        // A correspondence battle may be loaded again right after it was stored.
        (self.setup, self.removed) = (Some(setup), false);
        self.coordinator = Some(coordinator);
    }

    /// Returns the number of the first input whose messages a joining socket must receive.
    pub(super) fn first_input_to_send(&self) -> Option<u32> {
        self.joining_sockets.iter().flatten().map(|seat_socket| seat_socket.after + 1).min()
    }

    /// Whether processing this item may call the battle's rules.
    pub(super) fn calls_rules(&self) -> bool {
        !self.inputs.is_empty() || !self.queries.is_empty() || self.first_input_to_send().is_some()
    }

    /// Returns the past inputs: those that no joining socket needs and that did not just arrive from the Raft log.
    pub(super) fn history(&self) -> &[NumberedInput] {
        let first_live = || self.causes.iter().map(|(number, _)| *number).min();
        let first = self.first_input_to_send().or_else(first_live).unwrap_or(u32::MAX);
        &self.inputs[..self.inputs.partition_point(|input| input.number < first)]
    }

    /// Adds an input waiter, or returns it if the limit is reached.
    pub(super) fn add_waiter(&mut self, number: u32, waiter: OnInput) -> Option<OnInput> {
        if self.waiters.len() >= QUERIES_MAX {
            return Some(waiter);
        }
        self.waiters.push((number, waiter));
        None
    }

    pub(super) fn leave(&mut self, seat: Seat, socket: SocketId) {
        let left = &mut self.left[seat];
        // The worker may know the first socket. Those between the first and the last were never attached, so they can
        // be dropped.
        left.truncate(DEPARTED_SOCKETS_MAX - 1);
        left.push(socket);
    }

    pub(super) fn input(&mut self, input: NumberedInput) {
        if self.inputs.last().is_none_or(|last| last.number < input.number) {
            self.inputs.push(input);
        }
    }

    /// Adds another node's digest. Beyond the limit it is dropped, because a later digest reveals the same divergence.
    pub(super) fn add_peer_digest(&mut self, peer_digest: PeerDigest) {
        if self.peer_digests.len() < QUERIES_MAX {
            self.peer_digests.push(peer_digest);
        }
    }

    pub(super) fn end(&mut self, committed_end: CommittedEnd) {
        match &mut self.committed_end {
            Some(known) => {
                known.audience.extend(committed_end.audience);
                known.before = known.before.take().or(committed_end.before);
            }
            none => *none = Some(committed_end),
        }
    }

    /// Adds a query, or returns it if the limit is reached.
    pub(super) fn add_query(&mut self, query: ReplicaQuery) -> Option<ReplicaQuery> {
        if self.queries.len() >= QUERIES_MAX {
            return Some(query);
        }
        self.queries.push(query);
        None
    }
}

/// A room returning from a replay, with the unprocessed rest of its work item.
pub(super) struct Replayed {
    pub(super) id: RoomId,
    pub(super) room: Result<HostedRoom, String>,
    pub(super) work: RoomWork,
}

/// All pending work, taken from the mailbox at once.
#[derive(Default)]
pub(super) struct Delivery {
    pub(super) replayed: Vec<Replayed>,
    /// Work items, in order of creation.
    pub(super) work_items: Vec<(RoomId, RoomWork)>,
    /// Whether all replicas must be reconciled with the replicated state.
    pub(super) reconcile: bool,
}

impl Delivery {
    fn is_empty(&self) -> bool {
        self.work_items.is_empty() && self.replayed.is_empty() && !self.reconcile
    }
}

#[derive(Default)]
struct MailboxState {
    delivery: Delivery,
    /// Index of each room's work item.
    indices: HashMap<RoomId, usize>,
    /// Work items of rooms that are being replayed, held back from delivery.
    held: HashMap<RoomId, RoomWork>,
    /// Whether work has been dropped since the worker last emptied the mailbox.
    full: bool,
    closed: bool,
}

impl MailboxState {
    fn take(&mut self) -> Delivery {
        (self.indices, self.full) = Default::default();
        std::mem::take(&mut self.delivery)
    }
}

/// Pending work of one battle worker.
///
/// The worker runs at a low priority, so it must hold the lock only briefly. Otherwise senders would block until it is
/// scheduled again (priority inversion). It therefore parks and is unparked without holding the lock.
pub(super) struct Mailbox {
    capacity: usize,
    state: Mutex<MailboxState>,
    /// The worker's thread, once known, and whether it is parked.
    worker: OnceLock<Thread>,
    is_parked: AtomicBool,
    /// Whether a wake-up is deferred to the end of a batch.
    is_wake_due: AtomicBool,
}

impl Mailbox {
    /// Creates an empty mailbox.
    pub(super) fn new(capacity: usize) -> Self {
        let (worker, is_parked, is_wake_due) = Default::default();
        Self { capacity, state: Mutex::default(), worker, is_parked, is_wake_due }
    }

    /// Applies `add` to a room's work item and returns its result. Returns `None` if the mailbox is full.
    pub(super) fn write<T>(&self, room: RoomId, add: impl FnOnce(&mut RoomWork) -> T) -> Option<T> {
        let mut locked = self.state.lock();
        if let Some(work) = locked.held.get_mut(&room) {
            return Some(add(work));
        }
        let MailboxState { delivery: Delivery { work_items, .. }, indices, full, .. } =
            &mut *locked;
        let index = match indices.get(&room) {
            Some(index) => *index,
            None if work_items.len() >= self.capacity => {
                if !std::mem::replace(full, true) {
                    error!(
                        work_items = work_items.len(),
                        "a battle worker is hung; dropping its work"
                    );
                }
                return None;
            }
            None => {
                indices.insert(room, work_items.len());
                work_items.push((room, RoomWork::default()));
                work_items.len() - 1
            }
        };
        let result = add(&mut work_items[index].1);
        drop(locked);
        self.wake();
        Some(result)
    }

    /// Holds back a room's work item until [`Self::release`].
    pub(super) fn hold(&self, room: RoomId) {
        let MailboxState { delivery, indices, held, .. } = &mut *self.state.lock();
        let existing =
            indices.remove(&room).map(|at| std::mem::take(&mut delivery.work_items[at].1));
        held.entry(room).or_insert_with(|| existing.unwrap_or_default());
    }

    /// Whether a room's work item is held back.
    pub(super) fn holds(&self, room: RoomId) -> bool {
        self.state.lock().held.contains_key(&room)
    }

    /// Returns a replayed room to the worker.
    pub(super) fn return_replayed(&self, replayed: Replayed) {
        self.state.lock().delivery.replayed.push(replayed);
        self.wake();
    }

    /// Moves a held work item into the next delivery. Only called by the worker.
    pub(super) fn release(&self, room: RoomId) {
        let MailboxState { delivery, indices, held, .. } = &mut *self.state.lock();
        if let Some(work) = held.remove(&room) {
            indices.insert(room, delivery.work_items.len());
            delivery.work_items.push((room, work));
        }
    }

    /// Requests that all replicas be reconciled with the replicated state.
    pub(super) fn request_reconcile(&self) {
        self.state.lock().delivery.reconcile = true;
        self.wake();
    }

    /// Closes the mailbox.
    pub(super) fn close(&self) {
        self.state.lock().closed = true;
        self.wake();
    }

    /// Sets the thread that [`Self::wait`] blocks. Must be called before any work is written.
    pub(super) fn set_worker(&self, thread: Thread) {
        self.worker.get_or_init(|| thread);
    }

    /// Returns whether a batch has written to this mailbox since the last call.
    pub(super) fn take_deferred_wake(&self) -> bool {
        self.is_wake_due.swap(false, Ordering::AcqRel)
    }

    /// Notifies the worker's thread of new work.
    pub(super) fn wake(&self) {
        if IS_BATCHING.get() {
            self.is_wake_due.store(true, Ordering::Release);
        } else if self.is_parked.swap(false, Ordering::AcqRel) {
            self.interrupt();
        }
    }

    /// Ends the current or next [`Self::wait`], even if there is no work.
    pub(super) fn interrupt(&self) {
        self.worker.get().into_iter().for_each(Thread::unpark);
    }

    /// Blocks until there is work, the mailbox is closed, or the timeout expires. Only called by the worker.
    pub(super) fn wait(&self, timeout: Duration) {
        self.is_parked.store(true, Ordering::Release);
        // A sender that wrote before the flag was set will not unpark this thread, so check first.
        let is_idle = {
            let locked = self.state.lock();
            locked.delivery.is_empty() && !locked.closed
        };
        if is_idle {
            thread::park_timeout(timeout);
        }
        self.is_parked.store(false, Ordering::Release);
    }

    /// Takes the pending work if it consists only of work items, and `accept` returns `true` for them.
    pub(super) fn take_items_if(
        &self,
        accept: impl FnOnce(&[(RoomId, RoomWork)]) -> bool,
    ) -> Option<Vec<(RoomId, RoomWork)>> {
        let mut locked = self.state.lock();
        let Delivery { replayed, work_items, reconcile } = &locked.delivery;
        (replayed.is_empty() && !reconcile && accept(work_items)).then(|| locked.take().work_items)
    }

    /// Takes all pending work. Returns `None` once the mailbox is closed and empty.
    pub(super) fn take(&self) -> Option<Delivery> {
        let mut locked = self.state.lock();
        (!locked.delivery.is_empty() || !locked.closed).then(|| locked.take())
    }
}
