//! Mailbox of a battle worker. It has one work item per room, into which all updates are merged until the worker takes
//! it.
//!
//! Senders therefore never wait for a worker, and committed changes are not dropped: a work item is bounded by what can
//! happen to one room (its inputs, its two seats and its end). Only queries are rejected, beyond `QUERIES_MAX` per
//! work item. They are dropped, which notifies the caller waiting for the reply. A worker that lets [`WORK_ITEMS_MAX`]
//! work items accumulate is considered hung. Work for further rooms is then dropped and an error is logged.
//!
//! Inputs and setups are shared with the replicated state, so they cost no memory while their room exists. Those of
//! removed rooms, and large choices, are limited to [`MAILBOXES`](serverv2_platform::shares::MAILBOXES).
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
use serverv2_machine::RoomId;
use serverv2_machine::limits::ROOMS_MAX;
use tracing::error;

use super::meter::Meter;
use super::room::HostedRoom;
use super::work::RoomWork;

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

/// A room returning from a replay, with the unprocessed rest of its work item.
pub(super) struct Replayed {
    pub(super) id: RoomId,
    /// `None` if the battle is over and has no replica. An error aborts the battle.
    pub(super) room: Result<Option<HostedRoom>, String>,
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
    pub(super) meter: Meter,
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
        Self {
            meter: Meter::default(),
            capacity,
            state: Mutex::default(),
            worker,
            is_parked,
            is_wake_due,
        }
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
                        "a battle worker is hung; dropping its work; restart this node"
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

    /// Returns the position of the held room for which a player is most likely to be waiting.
    pub(super) fn most_urgent(&self, rooms: &[RoomId]) -> usize {
        let held = &self.state.lock().held;
        let first =
            |has: fn(&RoomWork) -> bool| rooms.iter().position(|it| held.get(it).is_some_and(has));
        first(|work| !work.choices.is_empty())
            .or_else(|| first(|work| !work.queries.is_empty()))
            .unwrap_or(0)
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

/// The mailboxes of all workers.
#[derive(Clone)]
pub(super) struct Mailboxes(pub(super) Arc<[Arc<Mailbox>]>);

impl Mailboxes {
    /// Returns the mailbox of the worker that a room belongs to.
    pub(super) fn of(&self, room: RoomId) -> &Mailbox {
        let hash = room
            .as_str()
            .bytes()
            .fold(0_usize, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
        &self.0[hash % self.0.len()]
    }
}
