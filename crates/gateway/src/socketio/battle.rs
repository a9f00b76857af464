//! Handlers for events about the session's battle (docs/protocol §3.5.4-3.5.9).
//!
//! Newer clients leave their battle if `getState` fails, or if any event reports that there is no battle. So while a
//! battle is live, handlers wait for its replica, and queries or choices that arrive too late get an ack that the
//! client tolerates.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value as Json;
use serverv2_base::events::Event;
use serverv2_battle::engine::{TimerState, Viewer};
use serverv2_battle::replica::Replica;
use serverv2_machine::limits::ANIMATION_TEXT_MAX;
use serverv2_machine::{PlayerId, RoomId};
use serverv2_service::battle::{wall_time, worker_deadline};
use serverv2_service::{Error, Responder as _};

use super::{EventRequest, Gateway};
use crate::sockets::responder::Responder;
use crate::sockets::wire::Status;

/// Payload of `startAnimation`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StartAnimation {
    source: String,
    expected_duration: f64,
    owner_id: String,
}

impl Gateway {
    pub(super) async fn start_animation(&self, req: EventRequest, payload: &Json) {
        match parse_animation(payload) {
            Some((source, ms, owner)) => self.service.start_animation(req, source, ms, owner).await,
            None => req.responder.input(None),
        }
    }

    /// Handles `endAnimation` and `reportAnimationEnd`. Neither is acked, and invalid payloads are ignored.
    pub(super) async fn end_animation(&self, req: EventRequest, payload: &Json) {
        match payload["animationId"].as_str().and_then(|id| id.parse().ok()) {
            Some(id) => self.service.end_animation(req, id).await,
            None => req.responder.input(None),
        }
    }

    /// Handles `joinSpectateBattle`.
    pub(super) async fn watch_battle(&self, req: EventRequest, payload: &Json) {
        let watching = match RoomId::deserialize(&payload["battleRoomId"]) {
            Ok(room) => self.service.watch_battle(&req, room).await,
            Err(_) => Err(Error::CannotWatch),
        };
        req.responder.answer(watching.map(|()| Status::new("SPECTATING")));
    }

    /// Passes a query to the replica, which acks it in order with the battle's messages.
    pub(super) async fn query_battle(&self, req: EventRequest, payload: &Json) {
        let player = payload.get("playerId").and_then(Json::as_str).map(str::to_owned);
        let (service, EventRequest { socket, responder, deadline, acked, .. }) =
            (&self.service, req);
        let is_get_state = responder.event() == Event::GetState;
        // A spectator may still have a seat in a battle that has ended.
        if let Some(room) = service.watched_battle(&socket, is_get_state) {
            if !is_get_state {
                return ack_without_battle(responder);
            }
            service.spectator_state(room, move |state| match state {
                Some(state) => responder.success(state),
                None => ack_without_battle(responder),
            });
            // Waiting for the ack bounds the spectator replicas' queue by the number of sockets, and keeps acks in
            // order.
            let _ = acked.await;
            return;
        }
        let Some((room, seat)) = service.seat_of(&socket) else {
            return ack_without_battle(responder);
        };
        let witness = service.host.witness();
        let _wait = match responder.event() {
            Event::GetAvailableSelection => witness.wait_for_choices((room, seat)),
            _ => witness.wait((room, seat)),
        };
        if is_get_state && let Err(error) = service.fetch_view(room, seat).await {
            return responder.fail(&error);
        }
        let own = socket.session.player;
        let cluster = service.cluster.clone();
        let query = move |replica: Option<&mut Replica>| {
            // No rules run for a caller who has gone.
            let Some(replica) = replica.filter(|_| !socket.is_closed()) else {
                return ack_without_battle(responder);
            };
            let timers = || {
                replica
                    .clocks_for(Some(seat), cluster.log_time(), wall_time())
                    .map(TimerState::from)
            };
            match responder.event() {
                Event::GetState => responder.success(replica.battle().view(Viewer::Player(seat))),
                Event::GetAvailableSelection => responder.choices(replica.choices_of(seat)),
                Event::GetPlayerTimerState => {
                    let wanted = player.unwrap_or_else(|| own.to_string());
                    let found =
                        timers().into_iter().find(|timer| timer.player_id.as_str() == wanted);
                    responder.success(found);
                }
                Event::GetAllPlayerTimerStates => responder.success(timers()),
                Event::GetTimerConfig => responder.success(replica.timer_config(seat)),
                Event::IsTimerEnabled => responder.success(true),
                _ => responder.error("INTERNAL_ERROR"),
            }
        };
        // The socket's next event waits for this, so acks stay in order. If the query never runs, dropping its
        // responder reports the battle as busy.
        let _ = service.query_replica(room, deadline.max(worker_deadline()), query).await;
    }
}

/// Sends the ack that docs/protocol §3.5 specifies for a session without a room.
fn ack_without_battle(responder: Responder) {
    match responder.event() {
        Event::IsTimerEnabled => responder.success(false),
        Event::GetPlayerTimerState => responder.success(None::<TimerState>),
        // A client may process a prompt for a choice long after it was sent.
        Event::GetAvailableSelection | Event::GetAllPlayerTimerStates => {
            responder.success([(); 0]);
        }
        Event::GetTimerConfig => responder.success(serde_json::Map::new()),
        _ => responder.error("BATTLE_NOT_FOUND"),
    }
}

/// Parses the payload of `startAnimation`. All three fields are required and must not be empty or zero (docs/protocol
/// §3.5.9).
pub(super) fn parse_animation(payload: &Json) -> Option<(Arc<str>, u32, PlayerId)> {
    // Without this check, serde would also accept an array of the three values.
    let payload = payload.as_object()?;
    let StartAnimation { source, expected_duration, owner_id } =
        StartAnimation::deserialize(payload).ok()?;
    let fits = !source.is_empty() && source.len() <= ANIMATION_TEXT_MAX && expected_duration > 0.0;
    // An oversized float saturates to `u32::MAX`, which the engine clamps to its limit.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the cast saturates, and the value is positive"
    )]
    let expected_ms = expected_duration.ceil() as u32;
    fits.then_some((source.into(), expected_ms, owner_id.parse().ok()?))
}
