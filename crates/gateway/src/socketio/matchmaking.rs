//! `joinMatchmaking` and `cancelMatchmaking` (contract 3.5.2, 3.5.3, 4).

use std::time::Duration;

use serde_json::Value as Json;
use serverv2_base::events::Event;
use serverv2_battle::team::gate::{Candidate, Purpose};
use serverv2_machine::{
    AbandonBattle, Abandoned, Command, JoinChecked, JoinLine, JoinQueue, LeaveQueue, PartyRefusal,
    Rejection, RoomId,
};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use tracing::debug;

use super::dispatcher::Failure;
use super::{Asked, Gateway, OnAnswer};
use crate::sockets::socket::{LocalSocket, Responder};
use crate::sockets::wire::{Refusal, Status, unavailable_error};

/// How long to wait for an abandoned battle to end before creating the ticket anyway.
const ABANDON_PATIENCE: Duration = Duration::from_secs(3);

impl Gateway {
    pub(super) async fn join_matchmaking(&self, mut asked: Asked) {
        let Some(active) = self.active_pack().await else {
            return asked.responder.refuse(unavailable_error(Event::JoinMatchmaking));
        };
        let whole = asked.whole_team.take();
        let (socket, payload) = (&asked.socket, asked.payload());
        let named = payload.get("ruleSetId").and_then(Json::as_str);
        let choice = active.engine.rule_sets().choice(named, payload.get("playerSchema").is_some());
        let candidate = Candidate::queued(socket.session.player, asked.payload.as_ref(), whole);
        let admitted = match active.admit(candidate, &choice, Purpose::Battle).await {
            Ok(admitted) => admitted,
            Err(refused) => return asked.responder.error(refused.to_string()),
        };
        let (line, clocks) = (admitted.rule_set.line(), self.clocks_for(&admitted));
        self.abandon_inherited_battle(socket, asked.deadline).await;
        let (session, socket) = (socket.session.clone(), socket.id.clone());
        let known = self.reports.ratings.known(session.player, &line.rule_set).await;
        let join = JoinQueue { session, socket, team: admitted.team, clocks };
        let in_line = JoinLine { join: join.clone(), line, known };
        let checked = JoinChecked { join: in_line.clone(), pack: active.pack, choice };
        let command = self.newest_supported([checked.into(), in_line.into()], join.into());
        let answer: OnAnswer = Box::new(|responder, outcome| match outcome {
            Ok(_) => responder.success(Status::QUEUED),
            Err(failure) => refuse(responder, &failure),
        });
        self.commit(command, asked, answer).await;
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
            let patience = deadline.min(Instant::now() + ABANDON_PATIENCE);
            let _ = timeout_at(patience, self.closed(room)).await;
        }
    }

    /// Waits until the room's end is committed and all local sockets have been notified.
    async fn closed(&self, room: RoomId) {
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
        let (told, heard) = oneshot::channel();
        self.host.visit(room, move |_| {
            let _ = told.send(());
        });
        let _ = heard.await;
    }

    pub(super) async fn cancel_matchmaking(&self, asked: Asked) {
        let command = LeaveQueue { session: asked.socket.session.clone() };
        let answer: OnAnswer = Box::new(|responder, outcome| match outcome {
            Ok(_) => responder.success(Status::CANCELED),
            Err(failure) => refuse(responder, &failure),
        });
        self.commit(Command::LeaveQueue(command), asked, answer).await;
    }
}

fn refuse(responder: Responder, failure: &Failure) {
    let event = responder.event();
    match failure {
        Failure::Unavailable => responder.refuse(unavailable_error(event)),
        Failure::Rejected(rejection) => responder.refuse(refusal(event, rejection)),
    }
}

/// Maps a rejection to an error ack. The contract has a single text for all failures to enqueue, so the actual cause is
/// logged.
fn refusal(event: Event, rejection: &Rejection) -> Refusal {
    debug!(event = event.name(), %rejection, "refused");
    match event {
        Event::JoinMatchmaking if *rejection == PartyRefusal::Elsewhere.into() => {
            Refusal::new("STATE_CONFLICT", "当前在私人房间中，请先离开房间")
        }
        Event::JoinMatchmaking => unavailable_error(event),
        _ => Refusal::new(event.error_code(), rejection.code()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_failure_to_store_an_entry_has_the_contracts_one_text() {
        for rejection in [Rejection::QueueFull, Rejection::SessionGone, Rejection::NoPack] {
            let text = serde_json::to_value(refusal(Event::JoinMatchmaking, &rejection)).unwrap();
            assert_eq!(text["code"], "VALIDATION_ERROR");
            assert_eq!(text["details"], "Failed to add to matchmaking queue");
        }
    }
}
