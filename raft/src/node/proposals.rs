//! Access to the replicated state through this node: proposals and local reads.

use std::time::Duration;

use serverv2_machine::limits::ANSWERS_PER_NODE_MAX;
use serverv2_machine::{
    Command, FIRST_LEVEL, Machine, Records, Rejection, Request, RequestId, ScopedKey,
};
use tokio::sync::mpsc::error::TrySendError;
use tokio::time::Instant;

use super::{Node, START_DEADLINE};
use crate::consensus::batcher::Pending;
use crate::ground;
use crate::types::answer::{Answer, Committed, Stamped};
use crate::types::error::{ProposeError, StartError};

impl Node {
    /// Reads this node's state. Keep `read` short: it blocks entries from being applied.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Machine, &dyn Records) -> T) -> Stamped<T> {
        let state = self.replica.read();
        let index = state.applied.map_or(0, |applied| applied.index);
        Stamped { index, value: read(&state.machine, &state.records) }
    }

    /// Proposes a command and waits until it is applied locally, with the default timeout.
    pub(crate) async fn submit(
        &self,
        request: RequestId,
        command: Command,
        key: Option<ScopedKey>,
    ) -> Result<Answer, ProposeError> {
        let deadline = Instant::now() + self.propose_deadline;
        self.submit_by(deadline, request, command, key).await
    }

    /// Proposes a command and waits until it is applied locally or the deadline passes.
    pub(crate) async fn submit_by(
        &self,
        deadline: Instant,
        request: RequestId,
        command: Command,
        key: Option<ScopedKey>,
    ) -> Result<Answer, ProposeError> {
        let began = Instant::now();
        let outcome = self.submit_uncounted(deadline, request, command, key).await;
        self.counters.proposed(&outcome, began.elapsed());
        match &outcome {
            Ok(Answer { index, .. }) => {
                tracing::debug!(request.id = %request, raft.index = index, "proposal applied locally");
            }
            Err(error) => {
                tracing::debug!(request.id = %request, %error, "proposal failed");
            }
        }
        outcome
    }

    async fn submit_uncounted(
        &self,
        deadline: Instant,
        request: RequestId,
        command: Command,
        key: Option<ScopedKey>,
    ) -> Result<Answer, ProposeError> {
        let hold = self.requests.claim(request);
        // A node that still runs an older build could not decode this command.
        if command.since_level() > self.replica.level().max(FIRST_LEVEL) {
            return Err(Rejection::NotEverywhere.into());
        }
        if self.requests.open() > ANSWERS_PER_NODE_MAX {
            return Err(ProposeError::Busy);
        }
        let (pending, mut ticket) = Pending::new(hold.clone(), command, key, deadline)?;
        let mut answer = hold.answer();
        self.queue.try_send(pending).map_err(|error| match error {
            TrySendError::Full(_) => ProposeError::Busy,
            TrySendError::Closed(_) => ProposeError::Stopped,
        })?;
        tokio::select! {
            biased;
            Ok(answer) = &mut answer => Ok(answer),
            refused = &mut ticket.refused => match (answer.try_recv(), refused) {
                (Ok(answer), _) => Ok(answer),
                (Err(_), Ok(error)) => Err(error),
                // The sender was dropped without a result, so the node has stopped.
                (Err(_), Err(_)) if ticket.phase.cancel() => Err(ProposeError::Stopped),
                (Err(_), Err(_)) => Err(ProposeError::Unknown),
            },
            () = tokio::time::sleep_until(deadline) => {
                let never_left = ticket.phase.cancel();
                Err(if never_left { ProposeError::Busy } else { ProposeError::Unknown })
            }
        }
    }

    /// Proposes a command under a new request id and returns its typed reply.
    pub(crate) async fn propose<R: Request>(
        &self,
        request: R,
        key: Option<ScopedKey>,
    ) -> Result<Committed<R::Reply>, ProposeError> {
        let Answer { index, outcome } =
            self.submit(self.requests.next(), request.into(), key).await?;
        match R::Reply::try_from(outcome?) {
            Ok(reply) => Ok(Committed { index, reply }),
            Err(error) => {
                // Only reachable if a client reuses its own id for two different commands.
                crate::seldom!(error, error; %error, "reply has an unexpected type");
                Err(ProposeError::Unknown)
            }
        }
    }

    /// Retries a command until it is applied. A multi-node cluster gets no deadline, because it can take any time to
    /// form.
    pub(crate) async fn insist(&self, command: Command) -> Result<(), StartError> {
        let patience = if self.has_peers() { Duration::MAX } else { START_DEADLINE };
        let deadline = ground::now().checked_add(patience);
        let request = self.requests.next();
        loop {
            match self.submit(request, command.clone(), None).await {
                Ok(answer) => return answer.outcome.map(|_| ()).map_err(StartError::Refused),
                Err(ProposeError::Busy | ProposeError::Unknown)
                    if deadline.is_none_or(|deadline| ground::now() < deadline) => {}
                Err(ProposeError::Busy | ProposeError::Unknown) => {
                    return Err(StartError::NoLeader);
                }
                Err(error) => return Err(StartError::Consensus(error.to_string())),
            }
        }
    }
}
