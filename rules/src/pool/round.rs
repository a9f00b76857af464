//! Makes the calls of several battles at once. Each runner gets its calls as one batch, and the runners work in parallel.
//!
//! The caller's thread writes and reads the pipes, so a call needs no other thread. It never waits for a runner that is
//! busy with other calls, and for the others only as long as it chooses. Calls that are left then end in the background.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{FairMutexGuard, Mutex};
use rustix::event::{Timespec, poll};

use super::WorkerSlot;
use super::line::{Answer, Call, Line, Outcome};
use crate::process::WATCH_INTERVAL;
use crate::runner::Runner;

/// Calls that are made together, at most one for each battle. It has to be [run](Self::run).
#[derive(Default)]
pub struct Round {
    batches: Vec<(Arc<WorkerSlot>, Vec<Call>)>,
}

/// A call in a [`Round`].
#[derive(Clone)]
pub struct PendingCall {
    answer: Arc<Mutex<Answer>>,
    runner: usize,
}

impl PendingCall {
    /// Whether the call has a reply, or has lost its runner.
    pub fn has_ended(&self) -> bool {
        self.answer.lock().outcome.is_some()
    }

    /// Calls `waiter` once the call has ended, at once or on another thread. It must not call the rules.
    pub fn on_end(&self, waiter: impl FnOnce() + Send + 'static) {
        let mut answer = self.answer.lock();
        if answer.outcome.is_none() {
            answer.waiter = Some(Box::new(waiter));
            return;
        }
        drop(answer);
        waiter();
    }

    /// Returns a number that only calls in the same runner share.
    pub fn runner(&self) -> usize {
        self.runner
    }

    pub(crate) fn inspect<T>(&self, look: impl FnOnce(&Outcome) -> T) -> Option<T> {
        self.answer.lock().outcome.as_ref().map(look)
    }

    pub(crate) fn take(self) -> Option<Outcome> {
        self.answer.lock().outcome.take()
    }
}

/// A runner that has a batch of this round.
struct Running<'a> {
    slot: &'a Arc<WorkerSlot>,
    line: FairMutexGuard<'a, Line>,
    /// Whether its replies can be read without waiting for it.
    is_pollable: bool,
}

impl Round {
    pub(crate) fn add(
        &mut self,
        slot: &Arc<WorkerSlot>,
        request: String,
        time_limit: Duration,
    ) -> PendingCall {
        let answer = Arc::<Mutex<Answer>>::default();
        let call = Call { request, time_limit, answer: answer.clone() };
        match self.batches.iter_mut().find(|(other, _)| Arc::ptr_eq(other, slot)) {
            Some((_, calls)) => calls.push(call),
            None => self.batches.push((slot.clone(), vec![call])),
        }
        PendingCall { answer, runner: Arc::as_ptr(slot).addr() }
    }

    /// Sends the calls, and waits until all have ended, but at most for `wait_max`.
    pub fn run(mut self, wait_max: Duration) {
        let deadline = Instant::now() + wait_max;
        let mut running = Vec::new();
        for (slot, calls) in &mut self.batches {
            let (slot, calls) = (&*slot, std::mem::take(calls));
            match slot.line.try_lock().filter(|line| line.is_idle()) {
                Some(mut line) => {
                    line.send(slot, calls);
                    running.push(Running { slot, is_pollable: line.runner.has_sent_all(), line });
                }
                None => slot.call_in_background(calls),
            }
        }
        loop {
            for Running { slot, line, .. } in &mut running {
                line.answer_while(slot, Runner::has_reply);
            }
            running.retain(|it| !it.line.is_idle());
            let left = deadline.saturating_duration_since(Instant::now());
            for late in running.extract_if(.., |it| left.is_zero() || !it.is_pollable) {
                drop(late.line);
                late.slot.call_in_background(Vec::new());
            }
            if running.is_empty() {
                return;
            }
            wait(&mut running, left.min(WATCH_INTERVAL));
        }
    }
}

/// Waits until a runner has written something, and reads it.
fn wait(running: &mut [Running<'_>], timeout: Duration) {
    let mut pipes: Vec<_> = running.iter().map(|it| it.line.runner.poll_fd()).collect();
    let polled = poll(&mut pipes, Timespec::try_from(timeout).ok().as_ref());
    let ready: Vec<_> = pipes.iter().map(|it| !it.revents().is_empty()).collect();
    for (Running { line, is_pollable, .. }, is_ready) in running.iter_mut().zip(ready) {
        *is_pollable = match polled {
            Ok(0) => line.runner.check_limits(),
            Ok(_) => !is_ready || line.runner.fetch(),
            Err(_) => false,
        };
    }
}
