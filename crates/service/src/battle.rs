//! What a player does in the battle in which their session has a seat.
//!
//! Queries are served by the replica on its worker, in order with the battle's messages. Inputs are first validated
//! there, unless the replica has just offered them. They are then proposed, and answered with their actual result once
//! this node's replica has applied them. An input that was legal when validated but is illegal when applied is
//! therefore reported as an error. A choice in a scripted battle goes to the battle's owner instead (`battle/choices.rs`).

mod choices;
mod queries;
mod surrenders;

use std::sync::Arc;

use serverv2_battle::engine::Viewer;
use serverv2_battle::host::Wait;
use serverv2_battle::replica::{AfterReady, Replica};
use serverv2_machine::{
    Added, AppendInput, Input, Machine, NanoId, PlayerId, Rejection, RoomId, Seat, WallTime,
};

pub use self::queries::worker_deadline;
use crate::commit::answer_input;
use crate::sockets::Client;
use crate::{Error, Request, Responder, Service};

/// The error for an input that arrives after its battle has ended.
const TOO_LATE: Error = Error::Rejected(Rejection::BattleOver);

impl Service {
    /// Returns the room and seat of the socket's session, preferring live rooms, then newer ones. A room that was
    /// aborted or ended because a player left is ignored (docs/protocol §3.8); other ended rooms stay readable for a
    /// while.
    pub fn seat_of(&self, socket: &Client) -> Option<(RoomId, Seat)> {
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

    /// Marks the player as ready for their battle to begin.
    pub async fn ready(&self, mut req: Request<impl Responder>) {
        let Some((room, seat)) = self.seat_of(&req.socket) else {
            return self.refuse(req, Error::NoBattle).await;
        };
        req.socket.record_battle();
        let _wait = self.host.witness().wait((room, seat));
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
                req.responder.input(None);
                self.host.with_replica(room, move |replica| replica.into_iter().for_each(loaded));
            }
            Ok(Some(false)) => self.propose_input(req, room, Input::Ready(seat)).await,
            Ok(None) => req.responder.fail(&TOO_LATE),
            Err(error) => req.responder.fail(&error),
        }
    }

    /// Pauses the clocks for an animation of `owner`'s move, if the battle allows that.
    pub async fn start_animation(
        &self,
        req: Request<impl Responder>,
        source: Arc<str>,
        expected_ms: u32,
        owner: PlayerId,
    ) {
        let Some((room, seat)) = self.seat_of(&req.socket) else {
            return req.responder.input(None);
        };
        let owner = self.query_replica(room, worker_deadline(), move |replica| {
            let replica = replica?;
            let owner = replica.setup().players.find(|seat| seat.player == owner)?;
            let pauses = replica.timer_config(seat).animation_pause_enabled;
            (pauses && replica.admits_optional(seat)).then_some(owner)
        });
        let Ok(Some(owner)) = owner.await else { return req.responder.input(None) };
        let input = Input::StartAnimation { by: seat, source, expected_ms, owner };
        self.propose_input(req, room, input).await;
    }

    /// Ends an animation, if any is running.
    pub async fn end_animation(&self, req: Request<impl Responder>, id: NanoId) {
        let Some((room, seat)) = self.seat_of(&req.socket) else {
            return req.responder.input(None);
        };
        let is_needed = self.query_replica(room, worker_deadline(), move |replica| {
            replica.is_some_and(|it| it.battle().animations() > 0 && it.admits_optional(seat))
        });
        let Ok(true) = is_needed.await else { return req.responder.input(None) };
        self.propose_input(req, room, Input::EndAnimation { by: seat, id }).await;
    }

    /// Makes sure that this node's replica has a player's view, which only the owner of a scripted battle can compute.
    pub async fn fetch_view(&self, room: RoomId, seat: Seat) -> Result<(), Error> {
        let has_view =
            move |it: Option<&mut Replica>| it.is_none_or(|it| it.has_view(Viewer::Player(seat)));
        if self.has_owner(room) && !self.query_replica(room, worker_deadline(), has_view).await? {
            self.host.fetch_views(room).await;
        }
        Ok(())
    }

    /// Proposes an input. It is answered with the result from this node's replica.
    async fn propose_input(&self, req: Request<impl Responder>, room: RoomId, input: Input) {
        self.propose_choice(req, room, input, None).await;
    }

    /// Like [`Self::propose_input`], with the reading of the player's stopwatch, which stands until the answer.
    async fn propose_choice(
        &self,
        req: Request<impl Responder>,
        room: RoomId,
        input: Input,
        wait: Option<Wait>,
    ) {
        let reading = Added(wait.as_ref().map(Wait::reading));
        let (host, counts) = (self.host.clone(), matches!(input, Input::Surrender(_)));
        let command =
            AppendInput { session: req.socket.session.clone(), room, input, reading }.into();
        let on_reply = move |responder, reply: &_| answer_input(&host, responder, reply, counts);
        self.commit(command, req, on_reply).await;
    }
}

/// Returns the time on this host's clock.
pub fn wall_time() -> WallTime {
    WallTime(serverv2_base::system::random::wall_ms())
}
