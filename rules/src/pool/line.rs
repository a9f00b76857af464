//! Takes turns at a runner, and passes each reply of a batch to its call.
//!
//! A caller may leave while its batch runs. The next one then reads those replies first. So that there always is a next
//! one, the runner gets a thread, which also sends the calls that have found it busy.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, SendError, Sender, channel};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

use super::WorkerSlot;
use crate::runner::{RawReply, Runner, RunnerLoss};

pub(crate) type Outcome = Result<RawReply, RunnerLoss>;

/// The place for a call's outcome.
#[derive(Default)]
pub(super) struct Answer {
    pub(super) outcome: Option<Outcome>,
    /// Called when the outcome arrives.
    pub(super) waiter: Option<Box<dyn FnOnce() + Send>>,
}

/// A call for a batch.
pub(super) struct Call {
    pub(super) request: String,
    pub(super) time_limit: Duration,
    pub(super) answer: Arc<Mutex<Answer>>,
}

/// A runner, and the calls that wait for its replies.
pub(super) struct Line {
    pub(super) runner: Runner,
    awaited: VecDeque<Arc<Mutex<Answer>>>,
}

impl Line {
    pub(super) fn new(runner: Runner) -> Self {
        Self { runner, awaited: VecDeque::new() }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.awaited.is_empty()
    }

    /// Sends a batch, without waiting. The line must be idle.
    pub(super) fn send(&mut self, slot: &WorkerSlot, calls: Vec<Call>) {
        self.runner.send(calls.iter().map(|it| (&*it.request, it.time_limit)), slot.take_dropped());
        self.awaited.extend(calls.into_iter().map(|it| it.answer));
    }

    /// Passes on replies for as long as `goes_on` holds.
    pub(super) fn answer_while(&mut self, slot: &WorkerSlot, goes_on: fn(&Runner) -> bool) {
        while let Some(answer) = self.awaited.pop_front_if(|_| goes_on(&self.runner)) {
            let outcome = self.next_reply(slot);
            // The later calls may be looked at before this one.
            if outcome.as_ref().is_ok_and(RawReply::is_timeout) {
                slot.was_interrupted.store(true, Ordering::Relaxed);
            }
            let waiter = {
                let mut answer = answer.lock();
                answer.outcome = Some(outcome);
                answer.waiter.take()
            };
            waiter.into_iter().for_each(|waiter| waiter());
        }
    }

    fn answer_all(&mut self, slot: &WorkerSlot) {
        self.answer_while(slot, |_| true);
    }

    fn next_reply(&mut self, slot: &WorkerSlot) -> Outcome {
        let reply = self.runner.next_reply();
        slot.is_full.store(self.runner.is_full(), Ordering::Relaxed);
        reply
    }
}

type Job = (Arc<WorkerSlot>, Vec<Call>);

/// The queue of a runner's thread, with at most one call for each battle. The thread starts at its first use, and ends with
/// the runner.
#[derive(Default)]
pub(super) struct Backlog(Mutex<Option<Sender<Job>>>);

impl WorkerSlot {
    /// Makes one call, in FIFO order with other callers.
    pub(crate) fn call(&self, request: &str, time_limit: Duration) -> Outcome {
        let mut line = self.line.lock();
        line.answer_all(self);
        line.runner.send([(request, time_limit)], self.take_dropped());
        line.next_reply(self)
    }

    fn take_dropped(&self) -> Vec<u64> {
        std::mem::take(&mut *self.dropped.lock())
    }

    /// Has the runner's thread wait for the batch that runs, and then make these calls. The caller must not hold the line.
    pub(super) fn call_in_background(self: &Arc<Self>, calls: Vec<Call>) {
        let mut backlog = self.backlog.0.lock();
        let start = || {
            let (jobs, queue) = channel();
            let run = move || queue.iter().for_each(|job| run_job(job, Some(&queue)));
            _ = thread::Builder::new().name("rules-calls".into()).spawn(run);
            jobs
        };
        // If the thread could not be started, this one waits.
        if let Err(SendError(job)) = backlog.get_or_insert_with(start).send((self.clone(), calls)) {
            *backlog = None;
            drop(backlog);
            run_job(job, None);
        }
    }
}

/// The calls that are queued by the time that the runner is free share the batch.
fn run_job((slot, mut calls): Job, queue: Option<&Receiver<Job>>) {
    let mut line = slot.line.lock();
    line.answer_all(&slot);
    calls.extend(queue.into_iter().flat_map(Receiver::try_iter).flat_map(|(_, calls)| calls));
    if !calls.is_empty() {
        line.send(&slot, calls);
        line.answer_all(&slot);
    }
}
