//! Proposes the command for a client's request, and answers the request once, however often it is retried.
//!
//! A use case that takes its [`Request`] by value does not answer a committed command itself. It registers a pending ack
//! in [`Acks`], which the dispatcher sends in log order. A use case that borrows its request returns the answer, once
//! this node has delivered the command's effects.

mod acks;

use std::sync::Arc;
use std::time::Duration;

use serverv2_base::traces::EventSpan;
use serverv2_battle::host::BattleHost;
use serverv2_battle::replica::InputResult;
use serverv2_machine::{Command, Numbered, Rejection, Reply, RequestId, ScopedKey};
use serverv2_raft::{ProposeError, log_limited};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};
use tracing::debug;

pub(crate) use self::acks::Acks;
use crate::sockets::Socket;
use crate::{Error, Service};

/// Timeout for a request to commit. After that, the client is informed that the outcome is unknown, which the protocol
/// (§3.3) requires within 5 s.
pub const COMMIT_TIMEOUT: Duration = Duration::from_millis(4_500);
/// Timeout from a commit until this node's dispatcher and workers send its ack.
pub(crate) const ACK_TIMEOUT: Duration = Duration::from_secs(5);

/// A client's request that is being handled.
pub struct Request<R: ?Sized = dyn Responder> {
    /// The socket that sent it.
    pub socket: Arc<dyn Socket>,
    /// The client's request id, used to deduplicate retries.
    pub key: Option<ScopedKey>,
    /// Deadline for the commit.
    pub deadline: Instant,
    /// Completes when the answer has been sent.
    pub acked: oneshot::Receiver<()>,
    /// Sends the answer.
    pub responder: R,
}

/// Words and sends the answer to one request. It is called in order with the socket's other messages, and must not block.
pub trait Responder: Send + Sync + 'static {
    /// Returns the request's name, for the logs.
    fn name(&self) -> &'static str;
    /// Returns the request's trace span, which ends with the answer.
    fn span(&self) -> &EventSpan;
    /// Answers with the reply to a command. If the client has reused a request id, that may be another kind of command.
    fn committed(self, reply: &Reply)
    where
        Self: Sized;
    /// Answers that an input to a battle was taken or was not needed, with its result if this node has one.
    fn input(self, result: Option<&InputResult>)
    where
        Self: Sized;
    /// Answers with an error.
    fn fail(self, error: &Error)
    where
        Self: Sized;
}

impl Service {
    /// Returns the reply to an earlier attempt of a request, if this node has one.
    pub fn stored_reply(&self, req: &Request) -> Option<Reply> {
        let key = req.key.as_ref()?;
        self.cluster.read(|machine, _| machine.cached_reply_for_key(key).cloned()).value
    }

    /// Answers a retry as its first attempt was answered, even if the state has changed since.
    pub async fn repeat(&self, req: Request<impl Responder>, reply: &Reply) {
        match reply {
            // The input was validated before it was proposed, so it counts even if its room has since been removed.
            Reply::Numbered(_) => answer_input(&self.host, req.responder, reply, true),
            _ => req.responder.committed(reply),
        }
        // The answer may come from the battle's worker, but it is always sent.
        let _ = timeout(ACK_TIMEOUT, req.acked).await;
    }

    /// Refuses a request that is invalid in the current state. If that state was caused by an earlier attempt of the
    /// same request that was still in flight, sends that attempt's answer instead.
    pub(crate) async fn refuse(&self, req: Request<impl Responder>, error: Error) {
        match self.stored_reply(&req) {
            Some(reply) => self.repeat(req, &reply).await,
            None => req.responder.fail(&error),
        }
    }

    /// Proposes a command and waits until the dispatcher has sent its answer.
    pub(crate) async fn commit<R: Responder>(
        &self,
        command: Command,
        req: Request<R>,
        on_reply: impl FnOnce(R, &Reply) + Send + 'static,
    ) {
        let Request { socket, key, deadline, responder, acked } = req;
        let request = self.cluster.next_request();
        debug!(
            request.id = %request,
            player.id = %socket.session.player,
            socket.id = %socket.id,
            event = responder.name(),
            "proposing a command for an event"
        );
        let span = responder.span().start_proposal(request);
        let on_committed = move |outcome| match outcome {
            Ok(reply) => on_reply(responder, &reply),
            Err(error) => responder.fail(&error),
        };
        self.acks.register(request, self.cluster.hold(request), Box::new(on_committed));
        let result = self.cluster.submit_with_deadline(deadline, request, command, key).await;
        span.end(&result);
        if result.is_ok() && timeout(ACK_TIMEOUT, acked).await.is_ok() {
            return;
        }
        let outcome = match result {
            // The feed skipped the entry (a gap), so answer with the stored outcome, which is identical.
            Ok(committed) => committed.outcome.map_err(Error::Rejected),
            Err(error) => {
                debug!(%request, %error, "a command did not complete in time");
                Err(Error::Unavailable)
            }
        };
        if let Some(pending_ack) = self.acks.take(request) {
            pending_ack(outcome);
        }
    }

    /// Proposes a command and waits until its effects have been delivered to the local sockets.
    pub(crate) async fn commit_and_notify(
        &self,
        req: &Request,
        command: Command,
    ) -> Result<Reply, Error> {
        let (request, key) = (self.cluster.next_request(), req.key.clone());
        let span = req.responder.span().start_proposal(request);
        let result = self.cluster.submit_with_deadline(req.deadline, request, command, key).await;
        span.end(&result);
        let committed = result?;
        let reply = committed.outcome.map_err(Error::Rejected)?;
        self.wait_until_delivered(committed.index).await;
        Ok(reply)
    }

    /// Waits, with a timeout, until everything up to `index` has been delivered to the local sockets.
    pub(crate) async fn wait_until_delivered(&self, index: u64) {
        let mut delivered = self.delivered.clone();
        let seen = delivered.wait_for(|delivered| *delivered >= index);
        let _ = timeout(ACK_TIMEOUT, seen).await;
    }

    /// Proposes a command and waits until this node has delivered its effects.
    pub(crate) async fn commit_and_deliver(&self, command: Command) -> Result<(), ProposeError> {
        self.submit_and_deliver(self.cluster.next_request(), command).await
    }

    /// The same for a request that may have been submitted before.
    pub(crate) async fn submit_and_deliver(
        &self,
        request: RequestId,
        command: Command,
    ) -> Result<(), ProposeError> {
        let committed = self.cluster.submit(request, command, None).await?;
        committed.outcome.map_err(ProposeError::Rejected)?;
        let mut delivered = self.delivered.clone();
        let seen = delivered.wait_for(|index| *index >= committed.index);
        match timeout(ACK_TIMEOUT, seen).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(ProposeError::Stopped),
            Err(_) => {
                log_limited!(warn, ""; raft.index = committed.index, "the dispatcher is lagging");
                Err(ProposeError::Unknown)
            }
        }
    }
}

/// Answers a committed input with the result from this node's replica. `counts` says that the commit alone makes it
/// count, even if that replica never reaches it.
pub(crate) fn answer_input(
    host: &BattleHost,
    responder: impl Responder,
    reply: &Reply,
    counts: bool,
) {
    match *reply {
        Reply::Numbered(Numbered { number: 0, .. }) => responder.input(None),
        Reply::Numbered(Numbered { room, number }) => {
            let answer = move |result: Option<&InputResult>| match result {
                None if !counts => responder.fail(&Error::Rejected(Rejection::BattleOver)),
                result => responder.input(result),
            };
            host.on_input(room, number, Box::new(answer));
        }
        _ => {
            log_limited!(error, ""; %reply, "unexpected reply type for the command");
            responder.fail(&Error::Internal);
        }
    }
}
