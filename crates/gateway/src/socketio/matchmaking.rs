//! `joinMatchmaking` and `cancelMatchmaking` (docs/protocol §3.5.2, 3.5.3, 4).
//!
//! A ticket or battle is *inherited* if the session got it on an earlier socket, before a reconnect.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value as Json;
use serverv2_base::events::Event;
use serverv2_battle::admission::{SubmittedTeam, TeamPurpose};
use serverv2_battle::engine::TeamRejection;
use serverv2_machine::{
    AbandonBattle, Abandoned, Added, Command, Input, JoinChecked, JoinQueue, LeaveQueue, Machine,
    PrivateRoomRejection, Rejection, Rematch, RoomId, RuleSetChoice, RuleSetId, SessionKey,
    SocketId,
};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use tracing::debug;

use super::arguments::whole_team;
use super::dispatcher::ProposalFailure;
use super::terms::ResolvedTerms;
use super::{EventRequest, Gateway, OnOutcome, rematches};
use crate::sockets::socket::{LocalSocket, Responder};
use crate::sockets::wire::{AckError, Status, unavailable_error};

/// How long to wait for an abandoned battle to end before creating the ticket anyway.
const ABANDON_TIMEOUT: Duration = Duration::from_secs(3);

impl Gateway {
    pub(super) async fn join_matchmaking(&self, mut req: EventRequest) {
        let Some(active) = self.active_pack().await else {
            return req.responder.reject(unavailable_error(Event::JoinMatchmaking));
        };
        let rematch = match self.wanted_rematch(&req).await {
            Ok(rematch) => rematch,
            // The offer that the client repeats after a reconnect has been accepted meanwhile.
            Err(_)
                if !req.socket.has_queued() && self.is_matched_by_inherited_ticket(&req.socket) =>
            {
                return req.responder.success(Status::QUEUED);
            }
            Err(error) => return self.reject(req, error).await,
        };
        let payload = req.payload();
        let rule_set_id = payload.get("ruleSetId").and_then(Json::as_str);
        let rule_sets = active.engine.rule_sets();
        let choice = rule_sets.choice(rule_set_id, is_wrapped(payload));
        // The client's own choice stays if it means the same rule set, because it also selects the built-in clocks.
        let is_chosen =
            |id: &RuleSetId| rule_sets.resolve(&choice).is_ok_and(|it| it.queue().rule_set == *id);
        let choice = match &rematch {
            Some(Rematch { rule_set, .. }) if !is_chosen(rule_set) => {
                RuleSetChoice::Named(rule_set.clone())
            }
            _ => choice,
        };
        let raw_team = active.pack.is_scripted().then(|| whole_team(req.raw.text())).flatten();
        let candidate =
            SubmittedTeam::queued(req.socket.session.player, req.payload.take(), raw_team);
        let terms = match active.resolve(choice) {
            Ok(terms) => terms.with_rematch(rematch.as_ref()),
            Err(error) => return req.responder.error(error.to_string()),
        };
        let team = match terms.admit(candidate, TeamPurpose::Battle).await {
            Ok(team) => team,
            Err(TeamRejection::Unchecked) => {
                return ack_failure(req.responder, &ProposalFailure::Unavailable);
            }
            Err(error) => return req.responder.error(error.to_string()),
        };
        if active.pack.is_scripted() {
            self.renew_deadline(&mut req);
        }
        let socket = &req.socket;
        if terms.clocks().is_correspondence() {
            let text = "This rule set is played by correspondence: use requestCorrespondence.";
            return req.responder.error(text);
        }
        if let Err(text) = socket.check_range(terms.seats()) {
            return req.responder.error(text);
        }
        if !socket.record_queued() && self.is_matched_by_inherited_ticket(socket) {
            return req.responder.success(Status::QUEUED);
        }
        self.abandon_inherited_battle(socket, req.deadline).await;
        let sender = (socket.session.clone(), socket.id.clone());
        let join = self.join_checked(sender, &terms, team).await;
        let command = JoinChecked { rematch_of: Added(rematch.map(|it| it.of)), ..join }.into();
        let on_outcome: OnOutcome = Box::new(|responder, outcome| match outcome {
            Ok(_) => responder.success(Status::QUEUED),
            Err(failure) => ack_failure(responder, &failure),
        });
        self.commit(command, req, on_outcome).await;
    }

    /// Builds the command that queues a team, which was admitted for these terms.
    pub(super) async fn join_checked(
        &self,
        (session, socket): (SessionKey, SocketId),
        terms: &ResolvedTerms<'_>,
        team: Arc<str>,
    ) -> JoinChecked {
        let (queue, clocks) = (terms.rule_set.queue(), terms.clocks());
        let known = self.reports.ratings.stored_rating(session.player, &queue.rule_set).await;
        let join = JoinQueue { session, socket, team, clocks };
        let (pack, choice) = (terms.active.pack.clone(), terms.choice.clone());
        JoinChecked { join, queue, known, pack, choice, rematch_of: Added(None) }
    }

    /// Whether the session was matched and has not responded yet. A client that joins again after reconnecting races
    /// with the ticket that it still had, and does not want a second battle.
    fn is_matched_by_inherited_ticket(&self, socket: &LocalSocket) -> bool {
        let is_matched = |machine: &Machine| {
            let (id, seat) = machine.live_seat_of(&socket.session)?;
            let room = machine.room(id)?;
            let is_own = |input: &Input| matches!(*input, Input::Ready(by) | Input::Surrender(by) if by == seat);
            let has_responded = room.inputs.iter().any(|numbered| is_own(&numbered.input));
            let is_open = room.seats.iter().all(|seat| !seat.gone);
            Some(is_open && !has_responded && !room.is_private() && !room.seat(seat).bound)
        };
        self.cluster.read(|machine, _| is_matched(machine)).value == Some(true)
    }

    /// Removes a ticket from before a reconnect. A page that was reloaded does not know about it, and could not cancel
    /// it to enter a private room.
    pub(super) async fn drop_inherited_ticket(&self, req: &EventRequest) {
        let session = req.socket.session.clone();
        if !req.socket.has_queued()
            && self.cluster.read(|machine, _| machine.ticket(&session).is_some()).value
        {
            // If this fails, the next command is rejected because of the ticket.
            let leaving = self.cluster.propose(LeaveQueue { session: session.clone() }, None);
            if let Ok(Ok(_)) = timeout_at(req.deadline, leaving).await
                && self.cluster.read(|machine, _| machine.live_seat_of(&session).is_none()).value
            {
                req.socket.stop_search();
            }
        }
    }

    /// Abandons a battle that the session inherited but does not know about, so that `BATTLE_END` and `roomClosed` are
    /// sent before the ticket is created. Does nothing for other sessions.
    async fn abandon_inherited_battle(&self, socket: &LocalSocket, deadline: Instant) {
        let player = socket.session.player;
        if !self.cluster.read(|machine, _| machine.has_live_seat(player)).value {
            return;
        }
        let command = AbandonBattle { session: socket.session.clone(), socket: socket.id.clone() };
        let abandoning = timeout_at(deadline, self.cluster.propose(command, None));
        // If this is rejected or times out, proceed: the join has its own checks.
        if let Ok(Ok(committed)) = abandoning.await
            && let Abandoned { room: Some(room) } = committed.reply
        {
            // On timeout, the ticket waits in the queue until the seat is free.
            let wait_until = deadline.min(Instant::now() + ABANDON_TIMEOUT);
            let _ = timeout_at(wait_until, self.wait_for_room_closed(room)).await;
        }
    }

    /// Waits until the room's end is committed and all local sockets have been notified.
    async fn wait_for_room_closed(&self, room: RoomId) {
        let mut delivered = self.delivered.clone();
        while self
            .cluster
            .read(|machine, _| machine.room(room).is_some_and(|room| room.is_live()))
            .value
        {
            if delivered.changed().await.is_err() {
                return;
            }
        }
        let (done_tx, done_rx) = oneshot::channel();
        self.host.with_replica(room, move |_| {
            let _ = done_tx.send(());
        });
        let _ = done_rx.await;
    }

    pub(super) async fn cancel_matchmaking(&self, req: EventRequest) {
        let command = LeaveQueue { session: req.socket.session.clone() };
        let on_outcome: OnOutcome = Box::new(|responder, outcome| match outcome {
            Ok(_) => responder.success(Status::CANCELED),
            Err(failure) => ack_failure(responder, &failure),
        });
        self.commit(Command::LeaveQueue(command), req, on_outcome).await;
    }
}

/// Whether the payload of `joinMatchmaking` has the form that newer clients send (docs/protocol §10.1).
pub(super) fn is_wrapped(payload: &Json) -> bool {
    payload.get("playerSchema").is_some()
}

fn ack_failure(responder: Responder, failure: &ProposalFailure) {
    let event = responder.event();
    match failure {
        ProposalFailure::Unavailable => responder.reject(unavailable_error(event)),
        ProposalFailure::Rejected(rejection) => responder.reject(rejection_ack(event, rejection)),
    }
}

/// Maps a rejection to an error ack. The protocol has a single text for all failures to enqueue, so the actual cause is
/// logged.
fn rejection_ack(event: Event, rejection: &Rejection) -> AckError {
    debug!(event = event.name(), %rejection, "refused");
    match event {
        Event::JoinMatchmaking if *rejection == PrivateRoomRejection::InAnotherRoom.into() => {
            AckError::new("STATE_CONFLICT", "当前在私人房间中，请先离开房间")
        }
        _ if *rejection == Rejection::RematchUnavailable => rematches::unavailable(),
        Event::JoinMatchmaking => unavailable_error(event),
        _ => AckError::new(event.error_code(), rejection.code()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_enqueue_failures_use_the_protocol_error_text() {
        for rejection in [Rejection::QueueFull, Rejection::NotConnected, Rejection::NoPack] {
            let text =
                serde_json::to_value(rejection_ack(Event::JoinMatchmaking, &rejection)).unwrap();
            assert_eq!(text["code"], "VALIDATION_ERROR");
            assert_eq!(text["details"], "Failed to add to matchmaking queue");
        }
    }
}
