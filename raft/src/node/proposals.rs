//! Access to the replicated state through this node: proposals and local reads.

use std::fmt::Display;
use std::time::Duration;

use futures::future::BoxFuture;
use serverv2_machine::limits::REPLIES_PER_NODE_MAX;
use serverv2_machine::{Command, Machine, Records, Rejection, Request, RequestId, ScopedKey};
use serverv2_platform::shares;
use tokio::sync::mpsc::error::TrySendError;
use tokio::time::Instant;

use super::{RaftNode, START_DEADLINE};
use crate::consensus::batcher::PendingProposal;
use crate::environment;
use crate::state::uploads;
use crate::types::error::{ProposeError, StartError};
use crate::types::outcome::{CommandOutcome, Committed, Stamped};

/// Longest time that a part of an upload waits for snapshots, so that a busy node still accepts it.
const SNAPSHOT_WAIT_MAX: Duration = Duration::from_secs(2);
const SNAPSHOT_POLL_INTERVAL: Duration = Duration::from_millis(20);

impl RaftNode {
    /// Reads this node's state. Keep `read` short: it blocks entries from being applied.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Machine, &dyn Records) -> T) -> Stamped<T> {
        let state = self.shared_state.read();
        let index = state.applied.map_or(0, |applied| applied.index);
        Stamped { index, value: read(&state.machine, &state.records) }
    }

    /// Proposes a command and waits until it is applied locally, with the default timeout.
    pub(crate) async fn submit(
        &self,
        request: RequestId,
        command: Command,
        key: Option<ScopedKey>,
    ) -> Result<CommandOutcome, ProposeError> {
        let deadline = Instant::now() + self.propose_deadline;
        self.submit_with_deadline(deadline, request, command, key).await
    }

    /// Proposes a command and waits until it is applied locally or the deadline passes.
    pub(crate) fn submit_with_deadline(
        &self,
        deadline: Instant,
        request: RequestId,
        command: Command,
        key: Option<ScopedKey>,
    ) -> BoxFuture<'_, Result<CommandOutcome, ProposeError>> {
        Box::pin(async move {
            let started_at = Instant::now();
            let outcome = self.submit_inner(deadline, request, command, key).await;
            self.counters.record_proposal(&outcome, started_at.elapsed());
            match &outcome {
                Ok(CommandOutcome { index, .. }) => {
                    tracing::debug!(request.id = %request, raft.index = index, "proposal applied locally");
                }
                Err(error) => {
                    tracing::debug!(request.id = %request, %error, "proposal failed");
                }
            }
            outcome
        })
    }

    async fn submit_inner(
        &self,
        deadline: Instant,
        request: RequestId,
        command: Command,
        key: Option<ScopedKey>,
    ) -> Result<CommandOutcome, ProposeError> {
        let hold = self.requests.claim(request);
        // A node that still runs an older build could not decode this command.
        if command.since_level() > self.shared_state.level() {
            return Err(Rejection::UnsupportedByNode.into());
        }
        if self.requests.open_count() > REPLIES_PER_NODE_MAX {
            return Err(ProposeError::Busy);
        }
        if uploads::is_upload(&command) {
            self.wait_for_snapshots().await;
        }
        let (pending, mut ticket) = PendingProposal::new(hold.clone(), command, key, deadline)?;
        let pending = pending.charged(&shares::PROPOSALS)?;
        let mut answer = hold.subscribe();
        self.queue.try_send(pending).map_err(|error| match error {
            TrySendError::Full(_) => ProposeError::Busy,
            TrySendError::Closed(_) => ProposeError::Stopped,
        })?;
        tokio::select! {
            biased;
            Ok(answer) = &mut answer => Ok(answer),
            refused = &mut ticket.rejected => match (answer.try_recv(), refused) {
                (Ok(answer), _) => Ok(answer),
                (Err(_), Ok(error)) => Err(error),
                // The sender was dropped without a result, so the node has stopped.
                (Err(_), Err(_)) if ticket.phase.cancel() => Err(ProposeError::Stopped),
                (Err(_), Err(_)) => Err(ProposeError::Unknown),
            },
            () = tokio::time::sleep_until(deadline) => {
                let never_sent = ticket.phase.cancel();
                Err(if never_sent { ProposeError::Busy } else { ProposeError::Unknown })
            }
        }
    }

    /// Waits while snapshots lag behind the changes to the records, which an upload would otherwise pile up in memory.
    async fn wait_for_snapshots(&self) {
        let until = Instant::now() + SNAPSHOT_WAIT_MAX;
        let must_wait = || uploads::must_wait(&self.shared_state.read().records);
        // The trigger is ignored while a snapshot is being built, so it is repeated.
        while must_wait() && Instant::now() < until && self.raft.trigger().snapshot().await.is_ok()
        {
            tokio::time::sleep(SNAPSHOT_POLL_INTERVAL).await;
        }
    }

    /// Proposes a command under a new request id and returns its typed reply.
    pub(crate) async fn propose<R: Request>(
        &self,
        request: R,
        key: Option<ScopedKey>,
    ) -> Result<Committed<R::Reply>, ProposeError> {
        let CommandOutcome { index, outcome } =
            self.submit(self.requests.next(), request.into(), key).await?;
        match R::Reply::try_from(outcome?) {
            Ok(reply) => Ok(Committed { index, reply }),
            Err(error) => Err(unexpected_reply(&error)),
        }
    }

    /// Retries a command until it is applied. A multi-node cluster gets no deadline, because it can take any time to
    /// form.
    pub(crate) async fn submit_with_retry(&self, command: Command) -> Result<(), StartError> {
        let timeout = if self.has_peers() { Duration::MAX } else { START_DEADLINE };
        let deadline = environment::now().checked_add(timeout);
        let request = self.requests.next();
        loop {
            match self.submit(request, command.clone(), None).await {
                Ok(applied) => return applied.outcome.map(|_| ()).map_err(StartError::Rejected),
                Err(ProposeError::Busy | ProposeError::Unknown)
                    if deadline.is_none_or(|deadline| environment::now() < deadline) => {}
                Err(ProposeError::Busy | ProposeError::Unknown) => {
                    return Err(StartError::NoLeader);
                }
                Err(error) => return Err(StartError::Consensus(error.to_string())),
            }
        }
    }
}

/// Reports a reply of the wrong type, which happens only if a client reuses its own id for two different commands.
fn unexpected_reply(error: &dyn Display) -> ProposeError {
    crate::log_limited!(error, error; %error, "reply has an unexpected type");
    ProposeError::Unknown
}
