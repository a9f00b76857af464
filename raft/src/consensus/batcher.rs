//! Group commit: many proposals, one entry.
//!
//! Proposals wait in a bounded queue. Up to [`UNDER_WAY_MAX`] entries are under way at a time; when one of them is
//! applied, whatever waits becomes the next one, up to the machine's bounds of an entry. A lone proposal leaves
//! at once, unless it is one of a storm of sessions (`convoy.rs`), and under load the entries grow by themselves. Entries leave
//! in the order of their proposals; one that has to be sent again may come behind later ones.
//!
//! A proposal lives on its own from the moment it is queued: a caller that goes away or gives up does
//! not take it back, and its request stays open until its fate is known here. A fresh leader refuses
//! with "no leader known" for a moment; an entry that was refused before it was appended is stamped
//! anew and proposed again with the same request ids, until its proposals' deadline.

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

/// Bytes of an entry beside its proposals: format, lengths, one floor.
const ENTRY_HEAD_BYTES: usize = 256;
/// Entries under way: so many that a quiet node keeps nobody waiting, and so few that those of a busy one are large.
const UNDER_WAY_MAX: usize = 4;
const RETRY_FIRST: Duration = Duration::from_millis(2);
const RETRY_MAX: Duration = Duration::from_millis(100);

const WAITING: u8 = 0;
const PROPOSED: u8 = 1;
const CANCELLED: u8 = 2;

/// Whether a proposal may have left, seen from both sides of the queue.
#[derive(Default)]
pub(crate) struct Phase(AtomicU8);

impl Phase {
    /// The caller gives up. True: it never left and never will.
    pub(crate) fn cancel(&self) -> bool {
        self.change(WAITING, CANCELLED) || self.0.load(Ordering::SeqCst) == CANCELLED
    }

    /// It leaves, again perhaps. False: it was cancelled.
    fn leave(&self) -> bool {
        self.change(WAITING, PROPOSED) || self.0.load(Ordering::SeqCst) == PROPOSED
    }

    /// It was refused before it was appended.
    fn come_back(&self) {
        self.change(PROPOSED, WAITING);
    }

    fn change(&self, from: u8, to: u8) -> bool {
        self.0.compare_exchange(from, to, Ordering::SeqCst, Ordering::SeqCst).is_ok()
    }
}

/// A proposal in the queue or under way.
pub(crate) struct Pending {
    proposal: Proposal,
    bytes: usize,
    /// It shares an entry with no other.
    alone: bool,
    deadline: Instant,
    phase: Arc<Phase>,
    refused: oneshot::Sender<ProposeError>,
    /// The request stays open as long as this lives.
    _hold: Hold,
}

/// What the caller keeps of it.
pub(crate) struct Ticket {
    pub(crate) phase: Arc<Phase>,
    pub(crate) refused: oneshot::Receiver<ProposeError>,
}

impl Pending {
    /// Wraps a command; refuses one that is too large.
    pub(crate) fn new(
        hold: Hold,
        command: Command,
        client_key: Option<ScopedKey>,
        deadline: Instant,
    ) -> Result<(Self, Ticket), ProposeError> {
        // Measured with the longest stamps there are.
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
        // A caller that has gone away does not listen.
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
    /// Runs until the queue's senders are gone or consensus stops.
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
            // Begun here and now, so that it is in front of the next one.
            match poll!(&mut committing) {
                Poll::Ready(true) => {}
                Poll::Ready(false) => break,
                Poll::Pending => under_way.push(committing),
            }
        }
        let Waiting { mut queue, taken, .. } = waiting;
        queue.close();
        refuse_stopped(taken);
        // Each of them notices by itself that this is the end.
        while under_way.next().await.is_some() {}
        while let Some(pending) = queue.recv().await {
            refuse_stopped([pending]);
        }
    }

    /// Proposes a batch until it is applied or none of it is left; false when consensus has stopped.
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
                        // The callers wait for this node's own applier.
                        let replica = self.replica.clone();
                        tokio::spawn(async move {
                            replica.applied_at_least(index).await;
                            drop(batch);
                        });
                        return true;
                    }
                    // It may be committed all the same; the request ids make a second copy harmless.
                    Fate::Unknown => {}
                    Fate::Refused => batch.iter().for_each(|pending| pending.phase.come_back()),
                }
                self.rest(&mut pause, led_by).await;
                continue;
            }
            match self.raft.client_write(stamp(self.entry(&batch), &self.clock)).await {
                Ok(_) => return true,
                Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_))) => {
                    // It may still be committed by another leader; the request ids make a second
                    // copy harmless.
                }
                Err(RaftError::APIError(refused)) => {
                    tracing::debug!(%refused, "an entry was refused before it was appended");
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

    /// A pause before the next try, cut short when somebody else leads.
    async fn rest(&self, pause: &mut Duration, led_by: Option<u64>) {
        // A pause that is over and a leader that changed are both reasons to try.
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

/// Proposals that are in no entry yet.
struct Waiting {
    queue: mpsc::Receiver<Pending>,
    /// The oldest ones, at most as many as an entry holds.
    taken: VecDeque<Pending>,
    convoys: Convoys,
}

impl Waiting {
    fn new(queue: mpsc::Receiver<Pending>) -> Self {
        Self { queue, taken: VecDeque::new(), convoys: Convoys::new() }
    }

    /// Those of the next entry; `None`: nothing will come. Nothing is lost if this is dropped while it waits.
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

/// Consensus has stopped: what has not left never will.
fn refuse_stopped(batch: impl IntoIterator<Item = Pending>) {
    for pending in batch {
        let never_left = pending.phase.cancel();
        pending.refuse(if never_left { ProposeError::Stopped } else { ProposeError::Unknown });
    }
}

/// Lets go of proposals that were cancelled or whose deadline has passed.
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
