//! The leader's sequencer: merges the batches of all nodes into entries, and paces the entries.
//!
//! An entry costs every node a sync and several messages, however few proposals it holds. A batch that finds no entry in
//! flight is written at once. Otherwise it waits for the entries in flight, but at most [`WAIT_MAX`], and shares the next
//! entry with all batches that arrive meanwhile. While batches overlap like this, entries are also at least
//! [`BUSY_INTERVAL`] apart. A cluster that is short of CPU time can ask for a longer interval.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::poll;
use futures::stream::{FuturesUnordered, StreamExt as _};
use openraft::errors::{ClientWriteError, RaftError};
use serverv2_machine::limits::{ENTRY_BYTES_MAX, ENTRY_PROPOSALS_MAX};
use serverv2_machine::{Entry, LogTime, WallTime, encoded_len};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep_until};

use super::Raft;
use crate::environment;
use crate::state::log_clock::LogClock;
use crate::types::Batch;

/// Longest time that a batch waits for the entries in flight, so that a distant peer or a slow disk delays it only once.
const WAIT_MAX: Duration = Duration::from_millis(4);
/// Minimum time between entries under load.
const BUSY_INTERVAL: Duration = Duration::from_millis(2);
/// Maximum interval that can be asked for.
const INTERVAL_MAX: Duration = Duration::from_millis(150);
/// Number of recent entries, of the last eight, that must have waited or been shared for the cluster to count as busy.
const BUSY_ENTRIES: u32 = 4;
/// Maximum number of entries in flight. Further batches wait for one of them.
const IN_FLIGHT_MAX: usize = 32;
/// Maximum number of waiting batches, both in the channel and behind it. Senders of further ones wait.
const WAITING_MAX: usize = 256;
/// Maximum size of the waiting batches. A node has at most 1 MiB in flight, so only the batches that it repeats while
/// the leader is stalled can reach this. A further one is dropped, and its node repeats it until its deadline.
pub const WAITING_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Space reserved for an entry's format tag and length prefixes.
const MERGE_OVERHEAD_BYTES: usize = 32;
/// Maximum encoded size of a floor, which is three variable-length integers.
const FLOOR_BYTES_MAX: usize = 27;

/// Outcome of submitting a batch to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteOutcome {
    /// The batch was committed at this index.
    Committed(u64),
    /// The batch was not appended.
    Rejected,
    /// The batch may have been appended, and may still be committed.
    Unknown,
}

/// A batch that waits for an entry.
struct Submission {
    batch: Entry,
    /// Encoded size with the largest possible timestamps.
    bytes: usize,
    done: oneshot::Sender<WriteOutcome>,
    _space: OwnedSemaphorePermit,
}

/// Handle to the sequencer's task, which ends when all handles are dropped.
#[derive(Clone)]
pub(crate) struct Sequencer {
    queue: mpsc::Sender<Submission>,
    free_bytes: Arc<Semaphore>,
    interval: watch::Sender<Duration>,
}

impl Sequencer {
    /// Starts the task on the current runtime.
    pub(crate) fn start(raft: Raft, clock: Arc<LogClock>) -> Self {
        Self::with_writer(move |entry| write(raft.clone(), clock.clone(), entry))
    }

    fn with_writer<F>(write: impl Fn(Entry) -> F + Send + 'static) -> Self
    where
        F: Future<Output = WriteOutcome> + Send + 'static,
    {
        let (queue, submissions) = mpsc::channel(WAITING_MAX);
        let interval = watch::Sender::default();
        tokio::spawn(run(submissions, interval.subscribe(), write));
        Self { queue, free_bytes: Arc::new(Semaphore::new(WAITING_BYTES_MAX)), interval }
    }

    /// Sets the minimum time between entries, up to [`INTERVAL_MAX`].
    pub(crate) fn set_interval(&self, interval: Duration) {
        self.interval.send_replace(interval.min(INTERVAL_MAX));
    }

    /// Writes a batch as part of an entry, and waits until this node has applied it. Batches keep their order.
    pub(crate) async fn submit(&self, mut batch: Entry) -> WriteOutcome {
        let mut bytes = batch.floors.len() * FLOOR_BYTES_MAX;
        for proposal in &mut batch.proposals {
            (proposal.at, proposal.wall) = (LogTime(u64::MAX), WallTime(u64::MAX));
            bytes += encoded_len(proposal);
        }
        let Ok(space) = self.free_bytes.clone().try_acquire_many_owned(bytes as u32) else {
            // Not `Rejected`, because an earlier copy may be waiting.
            return WriteOutcome::Unknown;
        };
        let (done, outcome) = oneshot::channel();
        if self.queue.send(Submission { batch, bytes, done, _space: space }).await.is_err() {
            return WriteOutcome::Rejected;
        }
        outcome.await.unwrap_or(WriteOutcome::Unknown)
    }
}

async fn run<F>(
    mut queue: mpsc::Receiver<Submission>,
    least_interval: watch::Receiver<Duration>,
    write: impl Fn(Entry) -> F,
) where
    F: Future<Output = WriteOutcome>,
{
    let (mut in_flight, mut waiting) = (FuturesUnordered::new(), VecDeque::new());
    let mut written_at = Instant::now();
    // One bit for each recent entry: whether its batches overlapped with others.
    let (mut overlaps, mut overlapped) = (0_u8, false);
    loop {
        let interval = match in_flight.len() {
            0 if overlaps.count_ones() < BUSY_ENTRIES => Duration::ZERO,
            0 => BUSY_INTERVAL,
            _ => WAIT_MAX,
        };
        let due = written_at + interval.max(*least_interval.borrow());
        let can_write = !waiting.is_empty() && in_flight.len() < IN_FLIGHT_MAX;
        if can_write && due <= Instant::now() {
            let (entry, waiters) = merge(&mut waiting);
            if waiters.is_empty() {
                continue;
            }
            overlaps = overlaps << 1 | u8::from(overlapped || waiters.len() > 1);
            overlapped = false;
            // What did not fit follows at once.
            if waiting.is_empty() {
                written_at = Instant::now();
            }
            let writing = write(entry);
            let mut writing = Box::pin(async move {
                let outcome = writing.await;
                // A waiter may have given up.
                waiters.into_iter().for_each(|done| _ = done.send(outcome));
            });
            // Poll once now, so that this entry is submitted before the next.
            if poll!(&mut writing).is_pending() {
                in_flight.push(writing);
            }
            continue;
        }
        tokio::select! {
            biased;
            Some(()) = in_flight.next() => {}
            submission = queue.recv(), if waiting.len() < WAITING_MAX => {
                let Some(submission) = submission else { return };
                waiting.push_back(submission);
                overlapped |= !in_flight.is_empty();
            }
            () = sleep_until(due), if can_write => {}
        }
        while waiting.len() < WAITING_MAX
            && let Ok(submission) = queue.try_recv()
        {
            waiting.push_back(submission);
        }
    }
}

/// Merges the oldest batches into one entry, up to the entry limits. Skips those whose sender has given up.
fn merge(waiting: &mut VecDeque<Submission>) -> (Entry, Vec<oneshot::Sender<WriteOutcome>>) {
    let (mut entry, mut waiters, mut bytes) = (Entry::default(), Vec::new(), MERGE_OVERHEAD_BYTES);
    while let Some(next) = waiting.pop_front() {
        if next.done.is_closed() {
            continue;
        }
        bytes += next.bytes;
        let proposals = entry.proposals.len() + next.batch.proposals.len();
        if !waiters.is_empty() && (bytes > ENTRY_BYTES_MAX || proposals > ENTRY_PROPOSALS_MAX) {
            waiting.push_front(next);
            break;
        }
        entry.floors.extend(next.batch.floors);
        entry.proposals.extend(next.batch.proposals);
        waiters.push(next.done);
    }
    (entry, waiters)
}

/// Stamps the proposals with log time, wall time for display, and a random seed, which is the state machine's only
/// source of randomness. Then appends the entry and waits until it is applied.
async fn write(raft: Raft, clock: Arc<LogClock>, mut entry: Entry) -> WriteOutcome {
    let (at, wall) = (clock.read(environment::now()), environment::wall());
    for proposal in &mut entry.proposals {
        (proposal.at, proposal.wall, proposal.seed) = (at, wall, rand::random());
    }
    match raft.client_write(Batch(Arc::new(entry))).await {
        Ok(written) => WriteOutcome::Committed(written.log_id.index),
        // Another leader may still commit the entry.
        Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) | RaftError::Fatal(_)) => {
            WriteOutcome::Unknown
        }
        Err(RaftError::APIError(rejected)) => {
            tracing::debug!(refused = %rejected, "an entry was rejected before it was appended");
            WriteOutcome::Rejected
        }
    }
}

#[cfg(test)]
mod tests;
