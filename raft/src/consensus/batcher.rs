//! Batches this node's proposals and submits the batches to the leader's sequencer (`sequencer.rs`).
//!
//! Proposals wait in a bounded queue. Up to [`IN_FLIGHT_MAX`] batches are in flight at a time. When one is committed, the
//! waiting proposals become the next batch, up to the state machine's entry limits. A single proposal is sent
//! immediately unless it is part of a burst of session commands (`throttle.rs`), and under load the batches grow
//! automatically. Batches are sent in proposal order, but a retried batch may be committed after later ones.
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

use futures::stream::{FuturesUnordered, StreamExt as _};
use futures::{FutureExt as _, poll};
use serverv2_machine::limits::{ENTRY_BYTES_MAX, ENTRY_PROPOSALS_MAX, PROPOSAL_BYTES_MAX};
use serverv2_machine::{Command, Entry, LogTime, Proposal, ScopedKey, WallTime, encoded_len};
use serverv2_platform::shares::{Charge, Share};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::Raft;
use super::forward::{Forwarder, leader};
use super::sequencer::{Sequencer, WriteOutcome};
use super::status::Leadership;
use super::throttle::{self, BatchThrottle};
use crate::state::SharedState;
use crate::state::requests::{RequestGuard, RequestTracker};
use crate::types::error::{ProposeError, StopReason};

/// Space reserved for an entry's overhead: the format version, lengths, and this node's floor (its lowest open request
/// number, see `state/requests.rs`).
const ENTRY_OVERHEAD_BYTES: usize = 256;
/// Maximum number of batches in flight: enough that proposals do not wait under light load, and few enough that batches
/// are large under heavy load.
const IN_FLIGHT_MAX: usize = 4;
/// A proposal up to this size is limited only in number, so that large ones cannot keep out moves and heartbeats.
const EXEMPT_BYTES_MAX: usize = 1024;
const RETRY_FIRST: Duration = Duration::from_millis(2);
const RETRY_MAX: Duration = Duration::from_millis(100);

const WAITING: u8 = 0;
const PROPOSED: u8 = 1;
const CANCELLED: u8 = 2;
const IN_DOUBT: u8 = 3;

/// Tracks whether a proposal may have been sent. Shared by the caller and the batcher.
#[derive(Default)]
pub(crate) struct ProposalPhase(AtomicU8);

impl ProposalPhase {
    /// Cancels the proposal. Returns `true` if it was never sent and never will be.
    pub(crate) fn cancel(&self) -> bool {
        self.transition(WAITING, CANCELLED) || self.0.load(Ordering::SeqCst) == CANCELLED
    }

    /// Marks the proposal as sent, possibly not for the first time. Returns `false` if it was cancelled.
    fn mark_sent(&self) -> bool {
        self.transition(WAITING, PROPOSED) || self.0.load(Ordering::SeqCst) != CANCELLED
    }

    /// Marks the proposal as waiting again, after it was rejected before being appended.
    fn mark_unsent(&self) {
        self.transition(PROPOSED, WAITING);
    }

    /// Records that an attempt may still be committed, even if all later ones are rejected.
    fn mark_in_doubt(&self) {
        self.transition(PROPOSED, IN_DOUBT);
    }

    fn transition(&self, from: u8, to: u8) -> bool {
        self.0.compare_exchange(from, to, Ordering::SeqCst, Ordering::SeqCst).is_ok()
    }
}

/// A queued or in-flight proposal.
pub(crate) struct PendingProposal {
    proposal: Proposal,
    bytes: usize,
    /// Whether the proposal needs an entry of its own.
    needs_own_entry: bool,
    deadline: Instant,
    phase: Arc<ProposalPhase>,
    rejected: oneshot::Sender<ProposeError>,
    /// Keeps the request open while the proposal exists.
    _hold: RequestGuard,
    _charge: Option<Charge>,
}

/// The caller's handle to a pending proposal.
pub(crate) struct ProposalHandle {
    pub(crate) phase: Arc<ProposalPhase>,
    pub(crate) rejected: oneshot::Receiver<ProposeError>,
}

impl PendingProposal {
    /// Wraps a command, or rejects it if it is too large.
    pub(crate) fn new(
        hold: RequestGuard,
        command: Command,
        client_key: Option<ScopedKey>,
        deadline: Instant,
    ) -> Result<(Self, ProposalHandle), ProposeError> {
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
            if may_be_large { ENTRY_BYTES_MAX - ENTRY_OVERHEAD_BYTES } else { PROPOSAL_BYTES_MAX };
        if bytes > max {
            return Err(ProposeError::TooLarge);
        }
        let needs_own_entry = bytes > PROPOSAL_BYTES_MAX;
        let phase = Arc::<ProposalPhase>::default();
        let (rejected, receiver) = oneshot::channel();
        let handle = ProposalHandle { phase: Arc::clone(&phase), rejected: receiver };
        Ok((
            Self {
                proposal,
                bytes,
                needs_own_entry,
                deadline,
                phase,
                rejected,
                _hold: hold,
                _charge: None,
            },
            handle,
        ))
    }

    /// Counts the proposal towards a share of memory for as long as it exists, or rejects it if that is used up.
    pub(crate) fn charged(self, share: &'static Share) -> Result<Self, ProposeError> {
        if self.bytes <= EXEMPT_BYTES_MAX {
            return Ok(self);
        }
        let charge = share.try_charge(self.bytes).ok_or(ProposeError::Busy)?;
        Ok(Self { _charge: Some(charge), ..self })
    }

    fn reject(self, error: ProposeError) {
        // The caller may have dropped its receiver.
        let _ = self.rejected.send(error);
    }
}

/// The task that turns proposals into entries.
pub(crate) struct Batcher {
    pub(crate) raft: Raft,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) requests: Arc<RequestTracker>,
    pub(crate) sequencer: Sequencer,
    pub(crate) stop: watch::Receiver<Option<StopReason>>,
    pub(crate) forwarder: Forwarder,
    pub(crate) shared_state: SharedState,
}

impl Batcher {
    /// Runs until all senders of the queue are dropped or consensus stops.
    pub(crate) async fn run(self, queue: mpsc::Receiver<PendingProposal>) {
        let (mut in_flight, mut waiting) = (FuturesUnordered::new(), ProposalQueue::new(queue));
        loop {
            let has_room = in_flight.len() < IN_FLIGHT_MAX;
            let batch = tokio::select! {
                biased;
                Some(is_running) = in_flight.next() => {
                    if is_running { continue } else { break }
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
                Poll::Pending => in_flight.push(committing),
            }
        }
        let ProposalQueue { mut queue, buffered, .. } = waiting;
        queue.close();
        reject_stopped(buffered);
        // Each in-flight batch detects the shutdown by itself.
        while in_flight.next().await.is_some() {}
        while let Some(pending) = queue.recv().await {
            reject_stopped([pending]);
        }
    }

    /// Proposes a batch until it is applied or no proposal is left in it. Returns `false` if consensus has stopped.
    async fn commit(&self, mut batch: Vec<PendingProposal>) -> bool {
        let mut pause = RETRY_FIRST;
        loop {
            if self.stop.borrow().is_some() {
                reject_stopped(batch);
                return false;
            }
            batch = retain_live(batch);
            if batch.is_empty() {
                return true;
            }
            let previous_leader = leader(&self.raft);
            let entry = self.entry(&batch);
            let outcome = match self.forwarder.other_leader(&self.raft) {
                Some(leader) => tokio::select! {
                    outcome = self.forwarder.forward(leader, entry) => outcome,
                    // The old leader's reply is no longer useful.
                    () = self.leader_changes(Some(leader)) => WriteOutcome::Unknown,
                },
                None => self.sequencer.submit(entry).await,
            };
            match outcome {
                WriteOutcome::Committed(index) => {
                    hold_until_applied(&self.shared_state, batch, index);
                    return true;
                }
                // The batch may still be committed. The request ids make a duplicate harmless.
                WriteOutcome::Unknown => batch.iter().for_each(|it| it.phase.mark_in_doubt()),
                WriteOutcome::Rejected => {
                    batch.iter().for_each(|pending| pending.phase.mark_unsent());
                }
            }
            self.backoff(&mut pause, previous_leader).await;
        }
    }

    /// Waits until the known leader differs from `from`, or consensus stops.
    async fn leader_changes(&self, from: Option<u64>) {
        // The channel may still name an earlier leader than `from`, so it only says when to look.
        let _ = self.leadership.clone().wait_for(|_| leader(&self.raft) != from).await;
    }

    /// Waits before the next attempt with exponential backoff, and returns early if the leader changes.
    async fn backoff(&self, pause: &mut Duration, previous_leader: Option<u64>) {
        // Retry on either a timeout or a leader change.
        let _ = tokio::time::timeout(*pause, self.leader_changes(previous_leader)).await;
        *pause = (*pause * 2).min(RETRY_MAX);
    }

    fn entry(&self, batch: &[PendingProposal]) -> Entry {
        Entry {
            floors: vec![self.requests.floor()],
            proposals: batch.iter().map(|pending| pending.proposal.clone()).collect(),
        }
    }
}

/// Proposals that are not in an entry yet.
struct ProposalQueue {
    queue: mpsc::Receiver<PendingProposal>,
    /// The oldest proposals, at most one entry's worth.
    buffered: VecDeque<PendingProposal>,
    throttle: BatchThrottle,
}

impl ProposalQueue {
    fn new(queue: mpsc::Receiver<PendingProposal>) -> Self {
        Self { queue, buffered: VecDeque::new(), throttle: BatchThrottle::new() }
    }

    /// Returns the proposals for the next entry, or `None` once the queue is closed. Cancel safe.
    async fn next(&mut self) -> Option<Vec<PendingProposal>> {
        if self.buffered.is_empty() {
            self.buffered.push_back(self.queue.recv().await?);
        }
        while self.buffered.len() < ENTRY_PROPOSALS_MAX {
            if let Ok(pending) = self.queue.try_recv() {
                self.buffered.push_back(pending);
                continue;
            }
            if !self.buffered.iter().all(|it| throttle::can_wait(&it.proposal.command)) {
                break;
            }
            let Err(delay) = self.throttle.try_acquire() else { break };
            match tokio::time::timeout(delay, self.queue.recv()).await {
                Ok(Some(pending)) => self.buffered.push_back(pending),
                Ok(None) => break,
                Err(_) => {}
            }
        }
        let mut bytes = ENTRY_OVERHEAD_BYTES;
        let batchable = self.buffered.iter().take_while(|pending| {
            bytes += pending.bytes;
            !pending.needs_own_entry && bytes <= ENTRY_BYTES_MAX
        });
        let count = batchable.count().max(1);
        Some(self.buffered.drain(..count).collect())
    }
}

/// Keeps the requests open until this node has applied their entry, which is what the callers wait for.
fn hold_until_applied(shared_state: &SharedState, batch: Vec<PendingProposal>, index: u64) {
    // Not the state's own index, which advances before the callers are answered.
    if shared_state.applied_at_least(index).now_or_never().is_some() {
        return;
    }
    let shared_state = shared_state.clone();
    tokio::spawn(async move {
        shared_state.applied_at_least(index).await;
        drop(batch);
    });
}

/// Fails proposals after consensus has stopped. Those that were not sent never will be.
fn reject_stopped(batch: impl IntoIterator<Item = PendingProposal>) {
    for pending in batch {
        let never_sent = pending.phase.cancel();
        pending.reject(if never_sent { ProposeError::Stopped } else { ProposeError::Unknown });
    }
}

/// Removes proposals that were cancelled or whose deadline has passed, and marks the rest as sent.
fn retain_live(batch: Vec<PendingProposal>) -> Vec<PendingProposal> {
    let now = Instant::now();
    let mut live = Vec::with_capacity(batch.len());
    for pending in batch {
        if pending.deadline > now && pending.phase.mark_sent() {
            live.push(pending);
        } else {
            let never_sent = pending.phase.cancel();
            pending.reject(if never_sent { ProposeError::Busy } else { ProposeError::Unknown });
        }
    }
    live
}

#[cfg(test)]
mod tests;
