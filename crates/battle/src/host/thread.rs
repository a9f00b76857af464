//! Runs a battle worker, either on its own thread or on the thread that has just sent it work.
//!
//! A turn of the built-in engine takes less time than waking the worker's thread and then the sockets' thread again, and so
//! does a scripted step that has been run before. If the worker is idle, a sender therefore does a small amount of such work
//! itself. Calls of scripted rules, new replicas, timers and larger amounts of work always go to the worker's thread, so a
//! sender never waits for them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_machine::RoomId;

use super::EmitBatcher;
use super::background::lower_priority;
use super::mailbox::{Delivery, Mailbox};
use super::room::HostedRoom;
use super::work::RoomWork;
use super::worker::Worker;

/// Number of rooms whose messages are flushed together, if that many have work.
const ROOMS_PER_FLUSH: usize = 8;
/// Maximum sleep of an idle worker.
const IDLE_SLEEP: Duration = Duration::from_secs(5);
/// Maximum number of work items and inputs that a sender processes itself, for all workers together.
pub(super) const INLINE_STEPS_MAX: usize = 32;
/// A scripted input counts once more for each such time that its battle's last input has taken.
const INLINE_STEP_TIME: Duration = Duration::from_micros(100);

/// A worker, its mailbox and its thread.
pub(super) struct WorkerThread {
    pub(super) mailbox: Arc<Mailbox>,
    /// The worker, and the time until which its thread sleeps. The thread holds the lock while it is awake.
    state: Mutex<(Worker, Instant)>,
    /// Number of rooms, published for other threads.
    replicas: AtomicUsize,
}

impl WorkerThread {
    /// Starts the worker's thread, which runs until the mailbox is closed.
    pub(super) fn start(number: usize, worker: Worker) -> std::io::Result<Arc<Self>> {
        let (mailbox, batcher) = (worker.mailbox.clone(), worker.batcher.clone());
        let state = Mutex::new((worker, Instant::now()));
        let worker_thread = Arc::new(Self { mailbox, state, replicas: AtomicUsize::new(0) });
        let own = worker_thread.clone();
        let builder = std::thread::Builder::new().name(format!("battles-{number}"));
        worker_thread
            .mailbox
            .set_worker(builder.spawn(move || own.run(&batcher))?.thread().clone());
        Ok(worker_thread)
    }

    pub(super) fn replicas(&self) -> usize {
        self.replicas.load(Ordering::Relaxed)
    }

    /// Processes the pending work on this thread if it fits in `steps`, which is reduced accordingly. Otherwise wakes
    /// the worker's thread.
    pub(super) fn run_or_wake(&self, steps: &mut usize) {
        let Some(mut state) = self.state.try_lock() else { return self.mailbox.wake() };
        let (worker, sleeps_until) = &mut *state;
        let is_light = |items: &[(RoomId, RoomWork)]| {
            let mut left = *steps;
            let fits = items.iter().all(|(id, work)| {
                let time = worker.rooms.get(id).map_or(Duration::ZERO, |it| it.owned.input_time);
                let weight = 1 + time.div_duration_f32(INLINE_STEP_TIME) as usize;
                left.checked_sub(1 + weight * work.inputs.len())
                    .inspect(|rest| left = *rest)
                    .is_some()
                    && work.setup.is_none()
                    && !worker.may_call_rules(*id, work)
            });
            if fits {
                *steps = left;
            }
            fits
        };
        let Some(items) = self.mailbox.take_items_if(is_light) else {
            drop(state);
            return self.mailbox.wake();
        };
        let mut touched = Vec::new();
        for (id, work) in items {
            worker.process(id, work, false);
            match worker.rooms.get(&id).is_none_or(HostedRoom::is_quick_to_poll) {
                true => touched.push(id),
                false => worker.poll_soon(id),
            }
        }
        self.poll(worker, touched);
        let has_earlier_timer = worker.next_poll().is_some_and(|at| at < *sleeps_until);
        let has_steps = worker.steps.is_ready();
        drop(state);
        if has_earlier_timer || has_steps {
            self.mailbox.interrupt();
        }
    }

    fn run(&self, batcher: &EmitBatcher) {
        lower_priority();
        let mut wake_at = Instant::now();
        loop {
            self.mailbox.wait(wake_at.saturating_duration_since(Instant::now()));
            self.mailbox.meter.start();
            let mut state = self.state.lock();
            let (worker, sleeps_until) = &mut *state;
            #[cfg(feature = "failpoints")]
            fail::fail_point!("battles");
            let Some(delivery) = self.mailbox.take() else { return };
            let mut rooms = deliver(worker, delivery, batcher);
            rooms.extend(worker.take_due_rooms());
            batcher(&mut || self.poll(worker, std::mem::take(&mut rooms)));
            rooms = worker.take_next_steps();
            batcher(&mut || self.poll(worker, std::mem::take(&mut rooms)));
            wake_at = worker.next_poll().unwrap_or_else(|| Instant::now() + IDLE_SLEEP);
            if worker.steps.is_ready() {
                wake_at = Instant::now();
            } else if worker.steps.is_idle() {
                self.mailbox.meter.stop();
            }
            *sleeps_until = wake_at;
        }
    }

    fn poll(&self, worker: &mut Worker, rooms: Vec<RoomId>) {
        worker.poll_rooms(rooms);
        self.replicas.store(worker.rooms.len() + worker.replaying.len(), Ordering::Relaxed);
    }
}

/// Processes a delivery on the worker's thread, and returns the rooms that it concerned.
fn deliver(worker: &mut Worker, delivery: Delivery, batcher: &EmitBatcher) -> Vec<RoomId> {
    let Delivery { replayed, work_items, reconcile } = delivery;
    let mut touched = Vec::new();
    for replayed in replayed {
        touched.push(replayed.id);
        let mut replayed = Some(replayed);
        batcher(&mut || replayed.take().into_iter().for_each(|it| worker.finish_replay(it)));
    }
    worker.commit_steps();
    let mut items = work_items.into_iter().peekable();
    while items.peek().is_some() {
        batcher(&mut || {
            for position in 0..ROOMS_PER_FLUSH {
                // Scripted rules may take long, so the messages of earlier rooms are flushed before they run.
                let next =
                    items.next_if(|(id, work)| position == 0 || !worker.may_call_rules(*id, work));
                let Some((id, work)) = next else { break };
                worker.process(id, work, reconcile);
                touched.push(id);
            }
        });
    }
    if reconcile {
        batcher(&mut || worker.reconcile());
        touched.extend(worker.rooms.keys());
    }
    touched
}
