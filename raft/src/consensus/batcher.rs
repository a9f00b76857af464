//! Group commit: batches many proposals into one entry.
//!
//! Proposals wait in a bounded queue. Up to [`UNDER_WAY_MAX`] entries are in flight at a time. When one is applied, the
//! waiting proposals become the next entry, up to the state machine's entry limits. A single proposal is sent
//! immediately unless it is part of a burst of session commands (`convoy.rs`), and under load the entries grow
//! automatically. Entries are sent in proposal order, but a retried entry may be committed after later ones.
//!
//! Once queued, a proposal is independent of its caller. Dropping the caller does not withdraw it, and its request
//! stays open until this node knows the outcome. A new leader briefly rejects entries with "no leader known". An entry
//! that was rejected before being appended is restamped and proposed again with the same request ids, until its
//! proposals' deadline.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::task::Poll;
use std::time::Duration;

use futures::poll;
use futures::stream::{FuturesUnordered, StreamExt as _};
use openraft::errors::{ClientWriteError, RaftError};
use serverv2_machine::limits::{ENTRY_BYTES_MAX, ENTRY_PROPOSALS_MAX, PROPOSAL_BYTES_MAX};
use serverv2_machine::{Command, Entry, LogTime, Proposal, ScopedKey, WallTime, encoded_len};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::Raft;
use super::convoy::{self, Convoys};
use super::forward::{Fate, Forwarder, leader, leader_changes};
use super::stamp::stamp;
use crate::state::Replica;
use crate::state::log_clock::LogClock;
use crate::state::requests::{Hold, Requests};
use crate::types::error::{ProposeError, StopReason};

/// Space reserved for an entry's overhead: the format version, lengths and one floor.
const ENTRY_HEAD_BYTES: usize = 256;
/// Maximum number of entries in flight: enough that proposals do not wait under light load, and few enough that entries
/// are large under heavy load.
const UNDER_WAY_MAX: usize = 4;
const RETRY_FIRST: Duration = Duration::from_millis(2);
const RETRY_MAX: Duration = Duration::from_millis(100);

const WAITING: u8 = 0;
const PROPOSED: u8 = 1;
const CANCELLED: u8 = 2;

/// Tracks whether a proposal may have been sent. Shared by the caller and the batcher.
#[derive(Default)]
pub(crate) struct Phase(AtomicU8);

impl Phase {
    /// Cancels the proposal. Returns `true` if it was never sent and never will be.
    pub(crate) fn cancel(&self) -> bool {
        self.change(WAITING, CANCELLED) || self.0.load(Ordering::SeqCst) == CANCELLED
    }

    /// Marks the proposal as sent, possibly not for the first time. Returns `false` if it was cancelled.
    fn leave(&self) -> bool {
        self.change(WAITING, PROPOSED) || self.0.load(Ordering::SeqCst) == PROPOSED
    }

    /// Marks the proposal as waiting again, after it was rejected before being appended.
    fn come_back(&self) {
        self.change(PROPOSED, WAITING);
    }

    fn change(&self, from: u8, to: u8) -> bool {
        self.0.compare_exchange(from, to, Ordering::SeqCst, Ordering::SeqCst).is_ok()
    }
}

/// A queued or in-flight proposal.
pub(crate) struct Pending {
    proposal: Proposal,
    bytes: usize,
    /// Whether the proposal needs an entry of its own.
    alone: bool,
    deadline: Instant,
    phase: Arc<Phase>,
    refused: oneshot::Sender<ProposeError>,
    /// Keeps the request open while the proposal exists.
    _hold: Hold,
}

/// The caller's handle to a pending proposal.
pub(crate) struct Ticket {
    pub(crate) phase: Arc<Phase>,
    pub(crate) refused: oneshot::Receiver<ProposeError>,
}

impl Pending {
    /// Wraps a command, or rejects it if it is too large.
    pub(crate) fn new(
        hold: Hold,
        command: Command,
        client_key: Option<ScopedKey>,
        deadline: Instant,
    ) -> Result<(Self, Ticket), ProposeError> {
        // Measure the size with the largest possible timestamps.
        let proposal = Proposal {
            request: hold.request(),
            client_key,
            at: LogTime(u64::MAX),
            wall: WallTime(u64::MAX),
            seed: [0; 16],
            command,
        };
        let bytes = encoded_len(&proposal);
        let may_be_large = proposal.command.is_large();
        let max =
            if may_be_large { ENTRY_BYTES_MAX - ENTRY_HEAD_BYTES } else { PROPOSAL_BYTES_MAX };
        if bytes > max {
            return Err(ProposeError::TooLarge);
        }
        let alone = bytes > PROPOSAL_BYTES_MAX;
        let phase = Arc::<Phase>::default();
        let (refused, is_refused) = oneshot::channel();
        let ticket = Ticket { phase: Arc::clone(&phase), refused: is_refused };
        Ok((Self { proposal, bytes, alone, deadline, phase, refused, _hold: hold }, ticket))
    }

    fn refuse(self, error: ProposeError) {
        // The caller may have dropped its receiver.
        let _ = self.refused.send(error);
    }
}

/// The task that turns proposals into entries.
pub(crate) struct Batcher {
    pub(crate) raft: Raft,
    pub(crate) requests: Arc<Requests>,
    pub(crate) clock: Arc<LogClock>,
    pub(crate) stop: watch::Receiver<Option<StopReason>>,
    pub(crate) forwarder: Forwarder,
    pub(crate) replica: Replica,
}

impl Batcher {
    /// Runs until all senders of the queue are dropped or consensus stops.
    pub(crate) async fn run(self, queue: mpsc::Receiver<Pending>) {
        let (mut under_way, mut waiting) = (FuturesUnordered::new(), Waiting::new(queue));
        loop {
            let has_room = under_way.len() < UNDER_WAY_MAX;
            let batch = tokio::select! {
                biased;
                Some(goes_on) = under_way.next() => {
                    if goes_on { continue } else { break }
                }
                batch = waiting.next(), if has_room => match batch {
                    Some(batch) => batch,
                    None => break,
                },
            };
            let mut committing = Box::pin(self.commit(batch));
            // Poll once now, so that this entry is submitted before the next.
            match poll!(&mut committing) {
                Poll::Ready(true) => {}
                Poll::Ready(false) => break,
                Poll::Pending => under_way.push(committing),
            }
        }
        let Waiting { mut queue, taken, .. } = waiting;
        queue.close();
        refuse_stopped(taken);
        // Each in-flight batch detects the shutdown by itself.
        while under_way.next().await.is_some() {}
        while let Some(pending) = queue.recv().await {
            refuse_stopped([pending]);
        }
    }

    /// Proposes a batch until it is applied or no proposal is left in it. Returns `false` if consensus has stopped.
    async fn commit(&self, mut batch: Vec<Pending>) -> bool {
        let mut pause = RETRY_FIRST;
        loop {
            if self.stop.borrow().is_some() {
                refuse_stopped(batch);
                return false;
            }
            batch = still_wanted(batch);
            if batch.is_empty() {
                return true;
            }
            let led_by = leader(&self.raft);
            if let Some(leader) = self.forwarder.other_leader(&self.raft) {
                match self.forwarder.forward(&self.raft, leader, self.entry(&batch)).await {
                    Fate::Committed(index) => {
                        // Keep the requests open until this node has applied the entry, which is what the callers wait
                        // for.
                        let replica = self.replica.clone();
                        tokio::spawn(async move {
                            replica.applied_at_least(index).await;
                            drop(batch);
                        });
                        return true;
                    }
                    // The entry may still be committed. The request ids make a duplicate harmless.
                    Fate::Unknown => {}
                    Fate::Refused => batch.iter().for_each(|pending| pending.phase.come_back()),
                }
                self.rest(&mut pause, led_by).await;
                continue;
            }
            match self.raft.client_write(stamp(self.entry(&batch), &self.clock)).await {
                Ok(_) => return true,
                Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))) => {
                    // Another leader may still commit the entry. The request ids make a duplicate harmless.
                }
                Err(RaftError::APIError(refused)) => {
                    tracing::debug!(%refused, "an entry was rejected before it was appended");
                    batch.iter().for_each(|pending| pending.phase.come_back());
                }
                Err(RaftError::Fatal(fatal)) => {
                    tracing::debug!(%fatal, "consensus has stopped");
                    batch.into_iter().for_each(|pending| pending.refuse(ProposeError::Unknown));
                    return false;
                }
            }
            self.rest(&mut pause, led_by).await;
        }
    }

    /// Waits before the next attempt with exponential backoff, and returns early if the leader changes.
    async fn rest(&self, pause: &mut Duration, led_by: Option<u64>) {
        // Retry on either a timeout or a leader change.
        let _ = tokio::time::timeout(*pause, leader_changes(&self.raft, led_by)).await;
        *pause = (*pause * 2).min(RETRY_MAX);
    }

    fn entry(&self, batch: &[Pending]) -> Entry {
        Entry {
            floors: vec![self.requests.floor()],
            proposals: batch.iter().map(|pending| pending.proposal.clone()).collect(),
        }
    }
}

/// Proposals that are not in an entry yet.
struct Waiting {
    queue: mpsc::Receiver<Pending>,
    /// The oldest proposals, at most one entry's worth.
    taken: VecDeque<Pending>,
    convoys: Convoys,
}

impl Waiting {
    fn new(queue: mpsc::Receiver<Pending>) -> Self {
        Self { queue, taken: VecDeque::new(), convoys: Convoys::new() }
    }

    /// Returns the proposals for the next entry, or `None` once the queue is closed. Cancel safe.
    async fn next(&mut self) -> Option<Vec<Pending>> {
        if self.taken.is_empty() {
            self.taken.push_back(self.queue.recv().await?);
        }
        while self.taken.len() < ENTRY_PROPOSALS_MAX {
            if let Ok(pending) = self.queue.try_recv() {
                self.taken.push_back(pending);
                continue;
            }
            if !self.taken.iter().all(|it| convoy::can_wait(&it.proposal.command)) {
                break;
            }
            let Err(early) = self.convoys.leave() else { break };
            match tokio::time::timeout(early, self.queue.recv()).await {
                Ok(Some(pending)) => self.taken.push_back(pending),
                Ok(None) => break,
                Err(_) => {}
            }
        }
        let mut bytes = ENTRY_HEAD_BYTES;
        let together = self.taken.iter().take_while(|pending| {
            bytes += pending.bytes;
            !pending.alone && bytes <= ENTRY_BYTES_MAX
        });
        let count = together.count().max(1);
        Some(self.taken.drain(..count).collect())
    }
}

/// Fails proposals after consensus has stopped. Those that were not sent never will be.
fn refuse_stopped(batch: impl IntoIterator<Item = Pending>) {
    for pending in batch {
        let never_left = pending.phase.cancel();
        pending.refuse(if never_left { ProposeError::Stopped } else { ProposeError::Unknown });
    }
}

/// Removes proposals that were cancelled or whose deadline has passed, and marks the rest as sent.
fn still_wanted(batch: Vec<Pending>) -> Vec<Pending> {
    let now = Instant::now();
    let mut wanted = Vec::with_capacity(batch.len());
    for pending in batch {
        if pending.deadline > now && pending.phase.leave() {
            wanted.push(pending);
        } else {
            let never_left = pending.phase.cancel();
            pending.refuse(if never_left { ProposeError::Busy } else { ProposeError::Unknown });
        }
    }
    wanted
}

#[cfg(test)]
mod tests;
