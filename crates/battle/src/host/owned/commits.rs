//! Proposes the steps that an owner has prepared, until each is committed or rejected.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::Either;
use futures::stream::FuturesUnordered;
use serverv2_machine::{CommitStep, Machine, Reply};
use serverv2_raft::ProposeError;
use tracing::debug;

use super::exchange::{Exchange, Message};
use super::forward::{ForwardedChoice, Verdict};
use crate::engine::owned::TranscriptKey;
use crate::host::mailbox::Mailbox;
use crate::host::worker::{Worker, propose};

/// Delay before a step whose outcome is unknown is proposed again.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Number of waiting checkpoints that each step takes along.
const CHECKPOINTS_PER_STEP: usize = 2;

/// A prepared step that will never be committed.
pub(in crate::host) struct Uncommitted {
    pub(super) key: TranscriptKey,
    /// Its choice, if that has to run again on the battle's new state.
    pub(super) choice: Option<ForwardedChoice>,
}

impl Worker {
    /// Proposes the prepared steps from one task, so that they can share an entry.
    pub(in crate::host) fn commit_steps(&mut self) {
        if self.steps.prepared.is_empty() {
            return;
        }
        let checkpoints = std::iter::from_fn(|| self.exchange.checkpoints.take(&self.cluster))
            .take(CHECKPOINTS_PER_STEP * self.steps.prepared.len())
            .map(|it| Either::Left(propose(self.cluster.clone(), it)));
        let steps = self.steps.prepared.drain(..).map(|(command, uncommitted)| {
            Either::Right(commit(self.exchange.clone(), self.mailbox.clone(), command, uncommitted))
        });
        self.runtime.spawn(checkpoints.chain(steps).collect::<FuturesUnordered<_>>().count());
    }
}

/// Proposes a step until its outcome is known. The worker gets it as an input, or else gets `uncommitted`.
async fn commit(
    exchange: Arc<Exchange>,
    mailbox: Arc<Mailbox>,
    command: CommitStep,
    mut uncommitted: Uncommitted,
) {
    let (cluster, room) = (&exchange.cluster, command.room);
    let (request, key) =
        (cluster.next_request(), uncommitted.choice.as_ref().and_then(|it| it.key.clone()));
    let _hold = cluster.hold(request);
    let outcome = loop {
        match cluster.submit(request, command.clone().into(), key.clone()).await {
            Ok(committed) => break committed.outcome,
            Err(ProposeError::Rejected(rejection)) => break Err(rejection),
            Err(ProposeError::Stopped) => return,
            Err(error) => debug!(room.id = %room, %error, "failed to commit a step; will retry"),
        }
        tokio::time::sleep(RETRY_DELAY).await;
    };
    let is_stored = |machine: &Machine, number: u32| {
        let input =
            machine.room(room).and_then(|it| it.inputs.get(number.checked_sub(1)? as usize));
        input.and_then(|it| it.owned_step()) == Some(&command.step)
    };
    match outcome {
        Ok(Reply::Numbered(it))
            if cluster.read(|machine, _| is_stored(machine, it.number)).value =>
        {
            return;
        }
        // The reply is that of an earlier attempt by the client, or a restore has replaced the timeout.
        Ok(_) => {}
        Err(rejection) if rejection.is_stale() => {}
        // The player's node sends the choice again, to whichever node then owns the battle.
        Err(rejection) if rejection.concerns_node() => uncommitted.choice = None,
        Err(rejection) => {
            if let Some(choice) = uncommitted.choice.take() {
                exchange.send(
                    choice.id.node,
                    room,
                    &Message::Verdict(choice.id, Verdict::Rejected(rejection)),
                );
            }
        }
    }
    mailbox.write(room, |work| work.uncommitted.push(uncommitted));
}
