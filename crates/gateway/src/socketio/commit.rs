//! Proposes the command for a client's event, and acks the event once, however often it is retried.

use serverv2_machine::{Command, Reply, ScopedKey};
use serverv2_raft::{ProposeError, log_limited};
use tracing::debug;

use super::dispatcher::ProposalFailure;
use super::{ACK_TIMEOUT, EventRequest, Gateway, OnOutcome, battle, correspondence};
use crate::sockets::wire::AckError;

impl Gateway {
    /// If the request id has been acked before, sends that ack again and returns `None`. Otherwise returns the request.
    pub(super) async fn replay_if_retry(&self, req: EventRequest) -> Option<EventRequest> {
        let Some(reply) = req.key.as_ref().and_then(|key| self.stored_reply(key)) else {
            return Some(req);
        };
        match reply {
            _ if req.responder.event().is_correspondence_event() => {
                correspondence::ack(req.responder, &reply);
            }
            Reply::InPrivateRoom(_) => self.ack_private_room_event(req.responder, &reply),
            Reply::Done(_) if req.responder.event().is_private_room_event() => {
                self.ack_private_room_event(req.responder, &reply);
            }
            _ => battle::ack_retry(&self.host, req.responder, &reply),
        }
        // The ack may come from the battle's worker, but it is always sent.
        let _ = tokio::time::timeout(ACK_TIMEOUT, req.acked).await;
        None
    }

    /// Rejects a request that is invalid in the current state. If that state was caused by an earlier attempt of the
    /// same request that was still in flight, sends that attempt's ack instead.
    pub(super) async fn reject(&self, req: EventRequest, error: AckError) {
        if let Some(req) = self.replay_if_retry(req).await {
            req.responder.reject(error);
        }
    }

    /// Proposes a command and waits until the dispatcher has sent its ack.
    pub(super) async fn commit(&self, command: Command, req: EventRequest, on_outcome: OnOutcome) {
        let EventRequest { socket, key, deadline, responder, acked, .. } = req;
        let request = self.cluster.next_request();
        debug!(
            request.id = %request,
            player.id = %socket.session.player,
            socket.id = %socket.id,
            event = responder.event().name(),
            "proposing a command for an event"
        );
        let span = responder.span().start_proposal(request);
        let hold = self.cluster.hold(request);
        let on_committed = move |outcome| on_outcome(responder, outcome);
        self.acks.register(request, hold, Box::new(on_committed));
        let result = self.cluster.submit_with_deadline(deadline, request, command, key).await;
        span.end(&result);
        match result {
            Ok(committed) => {
                if tokio::time::timeout(ACK_TIMEOUT, acked).await.is_err() {
                    // The feed skipped the entry (a gap), so ack with the stored outcome, which is identical.
                    if let Some(pending_ack) = self.acks.take(request) {
                        pending_ack(committed.outcome.map_err(ProposalFailure::Rejected));
                    }
                }
            }
            Err(error) => {
                debug!(%request, %error, "a command did not complete in time");
                if let Some(pending_ack) = self.acks.take(request) {
                    pending_ack(Err(ProposalFailure::Unavailable));
                }
            }
        }
    }

    /// Proposes a command and waits until this node has delivered its effects.
    pub(super) async fn commit_and_deliver(&self, command: Command) -> Result<(), ProposeError> {
        let request = self.cluster.next_request();
        let committed = self.cluster.submit(request, command, None).await?;
        committed.outcome.map_err(ProposeError::Rejected)?;
        let mut delivered = self.delivered.clone();
        let seen = delivered.wait_for(|index| *index >= committed.index);
        match tokio::time::timeout(ACK_TIMEOUT, seen).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(ProposeError::Stopped),
            Err(_) => {
                log_limited!(warn, ""; raft.index = committed.index, "the dispatcher is lagging");
                Err(ProposeError::Unknown)
            }
        }
    }

    /// Returns the stored reply for a client's request id, if this node has one.
    pub(super) fn stored_reply(&self, key: &ScopedKey) -> Option<Reply> {
        self.cluster.read(|machine, _| machine.cached_reply_for_key(key).cloned()).value
    }
}
