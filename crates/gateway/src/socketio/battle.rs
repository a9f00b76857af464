//! Handlers for events about the session's battle (contract 3.5.4-3.5.9).
//!
//! Queries are served by the replica on its worker, in order with the battle's messages. Inputs are first validated
//! there, then proposed, and acked with their actual result once this node's replica has applied them. An input that
//! was legal when validated but is illegal when applied is therefore reported as an error.
//!
//! Newer clients leave their battle if `getState` fails, or if any event reports that there is no battle. So while a
//! battle is live, handlers wait for its replica, and queries or choices that arrive too late get an ack that the
//! client tolerates.

use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value as Json;
use serverv2_base::events::Event;
use serverv2_battle::engine::{
    AnimationStart, Selection, TimerConfig, TimerState, Verdict, Viewer,
};
use serverv2_battle::host::BattleHost;
use serverv2_battle::replica::{InputResult, Replica};
use serverv2_battle::selection;
use serverv2_machine::limits::ANIMATION_TEXT_MAX;
use serverv2_machine::{
    AppendInput, Command, Input, Machine, Numbered, PlayerId, Rejection, Reply, RoomId, Seat,
    WallTime,
};
use serverv2_raft::log_limited;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

use super::dispatcher::ProposalFailure;
use super::{ACK_TIMEOUT, COMMIT_TIMEOUT, EventRequest, Gateway, OnOutcome};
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

/// Polling interval while waiting for the replica of a live battle.
const REPLICA_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Timeout for a query while its battle is being replayed. The player's clock is paused during the replay.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(120);

impl EventRequest {
    /// Awaits a replica's reply. If the wait used up the commit deadline, as a replay can, the deadline is reset.
    async fn await_replica<T>(&mut self, answer: impl Future<Output = T>) -> T {
        let had_time = Instant::now() < self.deadline;
        let answer = answer.await;
        if had_time && Instant::now() >= self.deadline {
            self.deadline = Instant::now() + COMMIT_TIMEOUT;
        }
        answer
    }
}

/// Error returned when the battle's worker did not run a query in time, or has no replica yet.
struct WorkerBusy;

/// A query for a replica. It is returned to the caller if there is no replica or the worker's queue is full.
struct ReplicaQuery<Query, Output> {
    query: Option<Query>,
    reply: Option<oneshot::Sender<Result<Output, Query>>>,
}

impl<Query, Output> ReplicaQuery<Query, Output> {
    fn run(mut self, replica: Option<&mut Replica>)
    where
        Query: FnOnce(Option<&mut Replica>) -> Output,
    {
        if replica.is_some()
            && let (Some(query), Some(reply)) = (self.query.take(), self.reply.take())
        {
            // The caller may have stopped waiting.
            let _ = reply.send(Ok(query(replica)));
        }
    }
}

impl<Query, Output> Drop for ReplicaQuery<Query, Output> {
    fn drop(&mut self) {
        if let (Some(query), Some(reply)) = (self.query.take(), self.reply.take()) {
            let _ = reply.send(Err(query));
        }
    }
}

impl Gateway {
    /// Returns the room and seat of the socket's session, preferring live rooms, then newer ones. A room that ended
    /// because a player left is ignored (contract 3.8); other ended rooms stay readable for a while.
    fn room_of(&self, socket: &LocalSocket) -> Option<(RoomId, Seat)> {
        let found = self.cluster.read(|machine, _| {
            let (id, seat) = machine.seat_of(&socket.session)?;
            let room = machine.room(id)?;
            let left = room.seats.iter().any(|seat| seat.gone);
            (room.is_live() || !left).then_some((id, seat))
        });
        found.value
    }

    pub(super) async fn ready(&self, mut req: EventRequest) {
        let Some((room, seat)) = self.room_of(&req.socket) else {
            return self.reject(req, AckError::new("ROOM_NOT_FOUND", "BATTLE_NOT_FOUND")).await;
        };
        let is_ready = self
            .query_replica(room, worker_deadline(), move |replica| Some(replica?.is_ready(seat)));
        match req.await_replica(is_ready).await {
            Ok(Some(true)) => {
                req.responder.success(Status::READY);
                let (socket, cluster) = (req.socket, self.cluster.clone());
                self.host.visit(room, move |replica| {
                    if let Some(replica) = replica {
                        replica.loaded(seat, socket.as_ref(), cluster.log_time(), wall_time());
                    }
                });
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
        let selection = match self.has_scripted_rules(room) {
            true => Selection::scripted(payload),
            false => selection::parse(payload, req.socket.session.player),
        };
        let Ok(selection) = selection else {
            return req.responder.error("INVALID_SELECTION_DATA");
        };
        let resolved = self.query_replica(room, worker_deadline(), move |replica| {
            let replica = replica?;
            let awaited = replica.progress().pending.contains(&seat);
            // Replacing an earlier choice is an optional input, which the replica may decline.
            Some(match awaited || replica.admits_optional(seat) {
                true => replica.battle().resolve(seat, selection),
                false => Err(Verdict::NotLegal),
            })
        });
        match req.await_replica(resolved).await {
            Err(WorkerBusy) => self.reject(req, unavailable_error(event)).await,
            Ok(None) => self.reject(req, rejection_with(TOO_LATE)).await,
            Ok(Some(Ok(selection))) => {
                self.propose_input(req, room, Input::Select(seat, selection.to_log().into())).await;
            }
            Ok(Some(Err(verdict))) => {
                self.reject(req, rejection_with(verdict_details(verdict))).await;
            }
        }
    }

    /// Returns whether the battle uses scripted rules, in which case only the rules define the format of a choice.
    fn has_scripted_rules(&self, room: RoomId) -> bool {
        let has =
            |machine: &Machine| machine.room(room).is_some_and(|it| it.setup.pack.is_stored());
        self.cluster.read(|machine, _| has(machine)).value
    }

    pub(super) async fn start_animation(&self, req: EventRequest) {
        let found = self.room_of(&req.socket).zip(parse_animation(req.payload()));
        let Some(((room, seat), (source, expected_ms, owner_id))) = found else {
            return req.responder.success(NO_ANIMATION);
        };
        let owner = self.query_replica(room, worker_deadline(), move |replica| {
            let replica = replica?;
            let players = &replica.setup().players;
            let owner =
                Seat::BOTH.into_iter().find(|seat| players[seat.index()].player == owner_id)?;
            replica.admits_optional(seat).then_some(owner)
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
        let command = AppendInput { session: req.socket.session.clone(), room, input };
        let host = self.host.clone();
        let answer: OnOutcome = Box::new(move |responder, outcome| match outcome {
            Ok(Reply::Numbered(Numbered { room, number })) => host.on_input(
                room,
                number,
                Box::new(move |result| match result {
                    Some(result) => ack_input(responder, result),
                    None => reject_too_late(responder),
                }),
            ),
            Ok(other) => {
                log_limited!(error, ""; ?other, "unexpected reply type for the command");
                responder.error("INTERNAL_ERROR");
            }
            Err(ProposalFailure::Unavailable) => unavailable(responder),
            Err(ProposalFailure::Rejected(
                Rejection::RoomUnknown | Rejection::NotSeated | Rejection::BattleOver,
            )) => reject_too_late(responder),
            Err(ProposalFailure::Rejected(rejection)) => responder.error(rejection.code()),
        });
        self.commit(Command::AppendInput(command), req, answer).await;
    }

    /// Runs `query` on the battle's worker, in order with the battle's messages. It receives `None` if the battle is
    /// over and has no replica. If a live battle has no replica here yet, retries until the deadline `until`, which is
    /// extended while the battle is being replayed.
    async fn query_replica<T: Send + 'static>(
        &self,
        room: RoomId,
        mut until: Instant,
        mut query: impl FnOnce(Option<&mut Replica>) -> T + Send + 'static,
    ) -> Result<T, WorkerBusy> {
        let latest_deadline = until + REPLAY_TIMEOUT;
        loop {
            let (reply, mut replied) = oneshot::channel();
            let pending_query = ReplicaQuery { query: Some(query), reply: Some(reply) };
            self.host.visit(room, move |replica| pending_query.run(replica));
            let replied = loop {
                let replied =
                    timeout_at(until.min(Instant::now() + REPLICA_POLL_INTERVAL), &mut replied)
                        .await;
                if replied.is_err() && self.host.is_replaying(room) {
                    until = until.max(worker_deadline()).min(latest_deadline);
                }
                if replied.is_ok() || Instant::now() >= until {
                    break replied;
                }
            };
            match replied {
                Ok(Ok(Ok(answer))) => return Ok(answer),
                Ok(Ok(Err(back))) => query = back,
                // A query that is already queued still runs when the worker reaches it.
                Ok(Err(_)) | Err(_) => return Err(WorkerBusy),
            }
            let is_live = |machine: &Machine| machine.room(room).is_some_and(|room| room.is_live());
            if !self.cluster.read(|machine, _| is_live(machine)).value {
                return Ok(query(None));
            }
            if Instant::now() + REPLICA_POLL_INTERVAL > until {
                return Err(WorkerBusy);
            }
            sleep(REPLICA_POLL_INTERVAL).await;
        }
    }

    /// Passes a query to the replica, which acks it in order with the battle's messages.
    pub(super) async fn query_battle(&self, req: EventRequest) {
        let player = req.payload().get("playerId").and_then(Json::as_str).map(str::to_owned);
        let EventRequest { socket, responder, deadline, acked, .. } = req;
        let Some((room, seat)) = self.room_of(&socket) else {
            return match responder.event() {
                // The session may be spectating a battle.
                Event::GetState => {
                    self.spectator_replicas.state(socket, responder);
                    // Wait for the ack. This bounds the spectator replicas' queue by the number of sockets, and keeps
                    // acks in order.
                    let _ = acked.await;
                }
                _ => ack_without_battle(responder),
            };
        };
        let own = socket.session.player;
        let cluster = self.cluster.clone();
        let query = move |replica: Option<&mut Replica>| {
            let Some(replica) = replica else { return ack_without_battle(responder) };
            let timers = || replica.timers(cluster.log_time(), wall_time());
            match responder.event() {
                Event::GetState => responder.success(replica.battle().view(Viewer::Player(seat))),
                Event::GetAvailableSelection => {
                    let choices = replica.available(seat);
                    responder.success(
                        choices.iter().map(|choice| choice.on_wire(own)).collect::<Vec<_>>(),
                    );
                }
                Event::GetPlayerTimerState => {
                    let wanted = player.unwrap_or_else(|| own.to_string());
                    let found =
                        timers().into_iter().find(|timer| timer.player_id.as_str() == wanted);
                    responder.success(found);
                }
                Event::GetAllPlayerTimerStates => responder.success(timers()),
                Event::GetTimerConfig => {
                    responder.success(TimerConfig::from(replica.setup().clocks));
                }
                Event::IsTimerEnabled => responder.success(true),
                _ => responder.error("INTERNAL_ERROR"),
            }
        };
        // The socket's next event waits for this, so acks stay in order. If the query never runs, dropping its
        // responder reports the battle as busy.
        let _ = self.query_replica(room, deadline.max(worker_deadline()), query).await;
    }
}

/// Acks a retried request with the reply to its first attempt.
pub(super) fn ack_retry(host: &BattleHost, responder: Responder, reply: &Reply) {
    match (responder.event(), reply) {
        (Event::JoinMatchmaking, Reply::Queued(_)) => responder.success(Status::QUEUED),
        (Event::CancelMatchmaking, Reply::Done(_)) => responder.success(Status::CANCELED),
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

/// Sends the ack that contract 3.5 specifies for a session without a room.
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
        (_, InputResult::Choice(Verdict::Accepted)) => responder.success(Status::ACTION_ACCEPTED),
        (_, InputResult::Choice(verdict)) => responder.error(verdict_details(*verdict)),
        (_, InputResult::Animation(AnimationStart::Started { id })) => responder.success(id),
        (_, InputResult::Animation(AnimationStart::Disabled)) => responder.success(NO_ANIMATION),
        // The request id was used for a different kind of input.
        (_, InputResult::Ready | InputResult::Done) => responder.error("INVALID_REQUEST_ID"),
    }
}

fn verdict_details(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Accepted => "ACTION_ACCEPTED",
        Verdict::NotLegal => "INVALID_SELECTION",
        Verdict::UnknownSkill => "Unknown skill",
        Verdict::UnknownPet => "Unknown pet",
        Verdict::Malformed => "INVALID_SELECTION_DATA",
    }
}

/// Error for a choice that arrives after its battle has ended. It is not `BATTLE_NOT_FOUND`, because the client may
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
    let refusal = unavailable_error(responder.event());
    responder.reject(refusal);
}

/// Returns the deadline for waiting on a battle's worker, after which the player is asked to retry.
fn worker_deadline() -> Instant {
    Instant::now() + ACK_TIMEOUT
}

fn wall_time() -> WallTime {
    WallTime(serverv2_base::system::random::wall_ms())
}

/// Parses the payload of `startAnimation`. All three fields are required and must not be empty or zero (contract
/// 3.5.9).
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
