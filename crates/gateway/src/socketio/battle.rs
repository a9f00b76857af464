//! Handlers for events about the session's battle (docs/protocol §3.5.4-3.5.9).
//!
//! Queries are served by the replica on its worker, in order with the battle's messages. Inputs are first validated
//! there, unless the replica has just offered them. They are then proposed, and acked with their actual result once
//! this node's replica has applied them. An input that was legal when validated but is illegal when applied is
//! therefore reported as an error. A choice in a scripted battle goes to the battle's owner instead (`battle/choices.rs`).
//!
//! Newer clients leave their battle if `getState` fails, or if any event reports that there is no battle. So while a
//! battle is live, handlers wait for its replica, and queries or choices that arrive too late get an ack that the
//! client tolerates.

mod choices;
mod forms;
pub(super) mod queries;

use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value as Json;
use serverv2_base::events::Event;
use serverv2_battle::arcadia::selection;
use serverv2_battle::engine::{AnimationStart, ChoiceResult, Selection, TimerState, Viewer};
use serverv2_battle::host::BattleHost;
use serverv2_battle::replica::{AfterReady, Choice, InputResult, Replica};
use serverv2_machine::limits::ANIMATION_TEXT_MAX;
use serverv2_machine::{
    AppendInput, Command, Input, Machine, Numbered, PlayerId, Rejection, Reply, RoomId,
    SERVED_LEVEL_MIN, Seat, WallTime,
};
use serverv2_raft::log_limited;

use self::queries::{WorkerBusy, worker_deadline};
use super::dispatcher::ProposalFailure;
use super::spectators::Subscribe;
use super::{EventRequest, Gateway, OnOutcome};
use crate::sockets::socket::{LocalSocket, NO_ANIMATION, Responder};
use crate::sockets::wire::{AckError, Status, unavailable_error};

/// Payload of `startAnimation`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StartAnimation {
    source: String,
    expected_duration: f64,
    owner_id: String,
}

impl Gateway {
    /// Returns the room and seat of the socket's session, preferring live rooms, then newer ones. A room that was
    /// aborted or ended because a player left is ignored (docs/protocol §3.8); other ended rooms stay readable for a
    /// while.
    fn room_of(&self, socket: &LocalSocket) -> Option<(RoomId, Seat)> {
        let found = self.cluster.read(|machine, _| {
            let (id, seat) = machine.seat_of(&socket.session)?;
            let room = machine.room(id)?;
            socket.check_seats(room.seats.count()).ok()?;
            let left = room.seats.count() <= 2 && room.seats.iter().any(|seat| seat.gone);
            // A client that resumes gets the final position in either case.
            let is_readable = !left || socket.resume.is_some();
            room.end.is_none_or(|end| end.result.is_some() && is_readable).then_some((id, seat))
        });
        found.value
    }

    pub(super) async fn ready(&self, mut req: EventRequest) {
        let Some((room, seat)) = self.room_of(&req.socket) else {
            return self.reject(req, AckError::new("ROOM_NOT_FOUND", "BATTLE_NOT_FOUND")).await;
        };
        let is_private = |machine: &Machine| machine.room(room).is_some_and(|it| it.is_private());
        let is_private = self.cluster.read(|machine, _| is_private(machine)).value;
        let (socket, cluster) = (req.socket.clone(), self.cluster.clone());
        let loaded = move |replica: &mut Replica| {
            // A page that lost its connection while it first loaded the battle is frozen, and sends `ready` anyway.
            let after_ready = match is_private || (socket.is_resumed() && !replica.is_ready(seat)) {
                true => AfterReady::StaysFrozen,
                false => AfterReady::Recovers,
            };
            replica.loaded(seat, socket.as_ref(), after_ready, (cluster.log_time(), wall_time()));
        };
        let first_loaded = loaded.clone();
        let is_ready = self.query_replica(room, worker_deadline(), move |replica| {
            let replica = replica?;
            let is_ready = replica.is_ready(seat) || replica.is_over();
            if !is_ready {
                first_loaded(replica);
            }
            Some(is_ready)
        });
        let is_ready = req.await_replica(is_ready).await;
        if self.has_owner(room) {
            self.renew_deadline(&mut req);
        }
        match is_ready {
            Ok(Some(true)) => {
                // The page needs the ack before its clocks.
                req.responder.success(Status::READY);
                self.host.with_replica(room, move |replica| replica.into_iter().for_each(loaded));
            }
            Ok(Some(false)) => self.propose_input(req, room, Input::Ready(seat)).await,
            Ok(None) => reject_too_late(req.responder),
            Err(WorkerBusy) => unavailable(req.responder),
        }
    }

    pub(super) async fn submit_selection(&self, mut req: EventRequest) {
        let event = req.responder.event();
        let rejection_with = |details: &str| AckError::new(event.error_code(), details);
        let Some((room, seat)) = self.room_of(&req.socket) else {
            return self.reject(req, rejection_with(TOO_LATE)).await;
        };
        let payload = req.payload();
        let selection = match self.has_owner(room) {
            true => Selection::scripted(payload),
            false => selection::parse(payload, req.socket.session.player),
        };
        let selection = match selection {
            Ok(selection) => selection,
            Err(_) if self.has_owner(room) => match self.long_value(room, seat, payload).await {
                Ok(selection) => selection,
                Err(error) => return self.reject(req, error).await,
            },
            Err(_) => return req.responder.error("INVALID_SELECTION_DATA"),
        };
        let last_input = self.cluster.read(|machine, _| {
            machine.room(room).filter(|it| it.is_live()).map(|it| it.last_number())
        });
        let prompt = req.prompt;
        let is_offered = |last| req.socket.is_offered((room, seat), last, (&selection, prompt));
        if last_input.value.is_some_and(is_offered) {
            let input = Input::Select(seat, selection.to_log().into());
            return self.propose_input(req, room, input).await;
        }
        let choice = Choice { seat, selection, prompt };
        if self.has_owner(room) {
            return self.forward_choice(req, room, choice).await;
        }
        let input = self.query_replica(room, worker_deadline(), move |replica| {
            Some(replica?.resolve(choice, SERVED_LEVEL_MIN))
        });
        match req.await_replica(input).await {
            Ok(Some(Ok(input))) => self.propose_input(req, room, input).await,
            Ok(Some(Err(refusal))) => {
                if let Some(req) = self.replay_if_retry(req).await {
                    ack_input(req.responder, &refusal);
                }
            }
            Ok(None) => self.reject(req, rejection_with(TOO_LATE)).await,
            Err(WorkerBusy) => self.reject(req, unavailable_error(event)).await,
        }
    }

    pub(super) async fn start_animation(&self, req: EventRequest) {
        let found = self.room_of(&req.socket).zip(parse_animation(req.payload()));
        let Some(((room, seat), (source, expected_ms, owner_id))) = found else {
            return req.responder.success(NO_ANIMATION);
        };
        let owner = self.query_replica(room, worker_deadline(), move |replica| {
            let replica = replica?;
            let owner = replica.setup().players.find(|seat| seat.player == owner_id)?;
            let pauses = replica.timer_config(seat).animation_pause_enabled;
            (pauses && replica.admits_optional(seat)).then_some(owner)
        });
        match owner.await {
            Ok(Some(owner)) => {
                let input = Input::StartAnimation { by: seat, source, expected_ms, owner };
                self.propose_input(req, room, input).await;
            }
            Ok(None) | Err(WorkerBusy) => req.responder.success(NO_ANIMATION),
        }
    }

    /// Handles `endAnimation` and `reportAnimationEnd`. Neither is acked, and invalid payloads are ignored.
    pub(super) async fn end_animation(&self, req: EventRequest) {
        let id = req.payload().get("animationId").and_then(Json::as_str);
        let id = id.and_then(|id| id.parse().ok());
        let (Some(id), Some((room, seat))) = (id, self.room_of(&req.socket)) else {
            return req.responder.no_ack();
        };
        let is_needed = self.query_replica(room, worker_deadline(), move |replica| {
            replica.is_some_and(|it| it.battle().animations() > 0 && it.admits_optional(seat))
        });
        if let Ok(true) = is_needed.await {
            self.propose_input(req, room, Input::EndAnimation { by: seat, id }).await;
        } else {
            req.responder.no_ack();
        }
    }

    /// Proposes an input. It is acked with the result from this node's replica.
    async fn propose_input(&self, req: EventRequest, room: RoomId, input: Input) {
        let on_outcome = self.ack_with_result(matches!(input, Input::Surrender(_)));
        let command = AppendInput { session: req.socket.session.clone(), room, input };
        self.commit(Command::AppendInput(command), req, on_outcome).await;
    }

    /// `counts` says that the commit alone makes a choice count, even if this node's replica never reaches it.
    fn ack_with_result(&self, counts: bool) -> OnOutcome {
        let host = self.host.clone();
        Box::new(move |responder, outcome| match outcome {
            Ok(Reply::Numbered(Numbered { number: 0, .. })) => {
                responder.success(Status::ACTION_ACCEPTED);
            }
            Ok(Reply::Numbered(Numbered { room, number })) => host.on_input(
                room,
                number,
                Box::new(move |result| match result {
                    Some(result) => ack_input(responder, result),
                    None if counts => responder.success(Status::ACTION_ACCEPTED),
                    None => reject_too_late(responder),
                }),
            ),
            Ok(other) => {
                log_limited!(error, ""; reply = %other, "unexpected reply type for the command");
                responder.error("INTERNAL_ERROR");
            }
            Err(ProposalFailure::Unavailable) => unavailable(responder),
            Err(ProposalFailure::Rejected(
                Rejection::RoomUnknown | Rejection::NotSeated | Rejection::BattleOver,
            )) => reject_too_late(responder),
            Err(ProposalFailure::Rejected(rejection)) => responder.error(rejection.code()),
        })
    }

    /// Passes a query to the replica, which acks it in order with the battle's messages.
    pub(super) async fn query_battle(&self, req: EventRequest) {
        let player = req.payload().get("playerId").and_then(Json::as_str).map(str::to_owned);
        let EventRequest { socket, responder, deadline, acked, .. } = req;
        let is_get_state = responder.event() == Event::GetState;
        let subscribe = if is_get_state { Subscribe::Always } else { Subscribe::Never };
        // A spectator may still have a seat in a battle that has ended.
        if let Some(room) = self.spectators.update(&socket, subscribe) {
            if !is_get_state {
                return ack_without_battle(responder);
            }
            self.spectators.replicas.state(room, responder);
            // Waiting for the ack bounds the spectator replicas' queue by the number of sockets, and keeps acks in
            // order.
            let _ = acked.await;
            return;
        }
        let Some((room, seat)) = self.room_of(&socket) else {
            return ack_without_battle(responder);
        };
        if is_get_state && self.has_owner(room) {
            let has_view = move |it: Option<&mut Replica>| {
                it.is_none_or(|it| it.has_view(Viewer::Player(seat)))
            };
            match self.query_replica(room, worker_deadline(), has_view).await {
                Ok(true) => {}
                Ok(false) => self.host.fetch_views(room).await,
                Err(WorkerBusy) => return unavailable(responder),
            }
        }
        let asks_choices = responder.event() == Event::GetAvailableSelection;
        let note = |is_answered| {
            if asks_choices {
                self.host.note_choices_query((room, seat), is_answered);
            }
        };
        note(false);
        let own = socket.session.player;
        let cluster = self.cluster.clone();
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
                Event::GetAvailableSelection => {
                    let choices = replica.available(seat);
                    let choices: Vec<_> = choices.iter().map(|it| it.on_wire(own)).collect();
                    let is_prompted = replica.progress().pending.contains(&seat);
                    let optional = replica.battle().forms().and_then(|it| it.optional(seat));
                    responder.choices(choices, is_prompted.then(|| replica.prompt(seat)), optional);
                }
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
        let _ = self.query_replica(room, deadline.max(worker_deadline()), query).await;
        note(true);
    }
}

/// Acks a retried request with the reply to its first attempt.
pub(super) fn ack_retry(host: &BattleHost, responder: Responder, reply: &Reply) {
    match (responder.event(), reply) {
        (Event::JoinMatchmaking, Reply::Queued(_)) => responder.success(Status::QUEUED),
        (Event::CancelMatchmaking, Reply::Done(_)) => responder.success(Status::CANCELED),
        (Event::DeclineRematch, Reply::Done(_)) => responder.success(super::rematches::DECLINED),
        (Event::SubmitPlayerSelection, Reply::Numbered(Numbered { number: 0, .. })) => {
            responder.success(Status::ACTION_ACCEPTED);
        }
        (_, Reply::Numbered(Numbered { room, number })) => {
            let answer = move |result: Option<&InputResult>| match (result, responder.event()) {
                (Some(result), _) => ack_input(responder, result),
                // The room has since been removed. The input was validated before it was proposed.
                (None, Event::SubmitPlayerSelection) => responder.success(Status::ACTION_ACCEPTED),
                (None, Event::Ready) => responder.success(Status::READY),
                (None, Event::StartAnimation) => responder.success(NO_ANIMATION),
                (None, _) => responder.no_ack(),
            };
            host.on_input(*room, *number, Box::new(answer));
        }
        _ => responder.error("INVALID_REQUEST_ID"),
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

fn ack_input(responder: Responder, result: &InputResult) {
    match (responder.event(), result) {
        (Event::Ready, _) => responder.success(Status::READY),
        (Event::EndAnimation | Event::ReportAnimationEnd, _) => responder.no_ack(),
        (_, InputResult::Choice(ChoiceResult::Accepted)) => {
            responder.success(Status::ACTION_ACCEPTED);
        }
        (_, InputResult::Choice(choice)) => responder.error(choice_error_details(*choice)),
        (_, InputResult::Refused(reason)) => responder.reject(forms::refused(&**reason)),
        (_, InputResult::Animation(AnimationStart::Started { id })) => responder.success(id),
        (_, InputResult::Animation(AnimationStart::Disabled)) => responder.success(NO_ANIMATION),
        // The request id was used for a different kind of input.
        (_, InputResult::Ready | InputResult::Done) => responder.error("INVALID_REQUEST_ID"),
    }
}

fn choice_error_details(result: ChoiceResult) -> &'static str {
    match result {
        ChoiceResult::Accepted => "ACTION_ACCEPTED",
        ChoiceResult::NotLegal => "INVALID_SELECTION",
        ChoiceResult::UnknownSkill => "Unknown skill",
        ChoiceResult::UnknownPet => "Unknown pet",
        ChoiceResult::Malformed => "INVALID_SELECTION_DATA",
    }
}

/// Error for a choice that arrives after its prompt or its battle has ended. It is not `BATTLE_NOT_FOUND`, because the client may
/// still have to show the ending.
const TOO_LATE: &str = "INVALID_SELECTION";

/// Rejects an event because the battle is over.
fn reject_too_late(responder: Responder) {
    match responder.event() {
        Event::SubmitPlayerSelection => responder.error(TOO_LATE),
        _ => responder.error("BATTLE_NOT_FOUND"),
    }
}

fn unavailable(responder: Responder) {
    let error = unavailable_error(responder.event());
    responder.reject(error);
}

pub(super) fn wall_time() -> WallTime {
    WallTime(serverv2_base::system::random::wall_ms())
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
