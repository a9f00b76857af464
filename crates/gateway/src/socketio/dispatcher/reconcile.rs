//! Reconciles this node's sockets with the state machine after a gap in the effect feed.
//!
//! The state is read once, atomically. Effects up to that index are reflected in it and are no longer delivered, so
//! nothing is sent twice. Any of them that concern a socket are replaced by the notifications sent here. Battles catch
//! up by input number (`battle/host/worker.rs`).

use std::sync::Arc;

use serverv2_battle::host::Ending;
use serverv2_machine::{
    Digest, Input, Machine, NodeId, PlayerId, Rejection, Reply, RequestId, RoomId, Seat,
    SessionKey, SocketId,
};
use tracing::debug;

use super::{Dispatcher, Failure, NOBODY, alone};
use crate::sockets::counters::Cut;
use crate::sockets::socket::LocalSocket;

/// A session's room and seat, with the details that its socket needs.
pub(super) struct Place {
    pub(super) room: RoomId,
    pub(super) seat: Seat,
    pub(super) opponent: PlayerId,
    pub(super) name: Arc<str>,
    /// `Some` if the battle has ended, with its digest unless it was aborted.
    pub(super) ended: Option<Option<Digest>>,
    /// Whether the player has sent `ready`, which proves that they know about this room.
    pub(super) known: bool,
    /// The opponent's remaining grace period in milliseconds, or `None` if the opponent is connected.
    pub(super) away_ms: Option<u64>,
}

/// The status of a socket according to the state machine.
enum Standing {
    /// The socket is its session's current one.
    Current(Option<Place>),
    /// A newer socket has replaced it.
    Replaced,
    /// The session does not exist.
    Gone,
}

/// The part of the state that concerns this node's sockets.
struct Look {
    answers: Vec<(RequestId, Result<Reply, Rejection>)>,
    /// Each socket, whether it was its session's current one before the gap, and its status now.
    sockets: Vec<(Arc<LocalSocket>, bool, Standing)>,
}

impl Dispatcher {
    /// Reconciles all sockets and returns the log index up to which effects are now covered.
    pub(super) fn reconcile(&self) -> u64 {
        let look = self.cluster.read(|machine, _| self.look(machine));
        let Look { answers, sockets } = look.value;
        // As in normal delivery, acks come before effects.
        for (request, outcome) in answers {
            if let Some(answer) = self.acks.take(request) {
                answer(outcome.map_err(Failure::Rejected));
            }
        }
        self.host.compare_all();
        self.open_homes();
        let (current, others): (Vec<_>, Vec<_>) = sockets
            .into_iter()
            .partition(|(_, _, standing)| matches!(standing, Standing::Current(_)));
        for (socket, was_current, standing) in current {
            if let Standing::Current(place) = standing {
                self.stays(&socket, was_current, place);
            }
        }
        for (socket, was_current, standing) in others {
            if was_current {
                self.unseat(&socket.session, &socket.id);
                self.sessions.closed(&socket.session, &socket.id);
            }
            if matches!(standing, Standing::Gone) && self.sessions.is_opened(&socket) {
                // The session was ended, or lost with this node's previous incarnation. Clients that are still allowed
                // will reconnect.
                socket.cut(Cut::CountedOut);
            }
        }
        self.dismiss_revoked();
        look.index
    }

    /// Takes the snapshot. Nothing is applied meanwhile, and a socket is registered before its session can be in the
    /// state, so none is missed.
    fn look(&self, machine: &Machine) -> Look {
        let answered = |request: RequestId| Some((request, machine.answered(request)?.clone()));
        let standing = |(socket, was_current): (Arc<LocalSocket>, bool)| {
            let standing = standing(machine, &socket, self.me());
            (socket, was_current, standing)
        };
        Look {
            answers: self.acks.requests().into_iter().filter_map(answered).collect(),
            sockets: self.sessions.all().into_iter().map(standing).collect(),
        }
    }

    /// Reconciles a socket that is its session's current one, and may have become so during the gap.
    fn stays(&self, socket: &Arc<LocalSocket>, was_current: bool, place: Option<Place>) {
        let session = &socket.session;
        self.sessions.opened(session, &socket.id);
        let Some(Place { room, seat, opponent, name, ended, known, away_ms }) = place else {
            return;
        };
        // A player who reconnected during the gap to a battle that has ended is not sent `matchSuccess`.
        let untold = !known && !self.sessions.is_told(session, room);
        let untold = untold && (was_current || ended.is_none());
        debug!(room.id = %room, %seat, was_current, untold, "reconciling a seat after a feed gap");
        if untold {
            self.matched(session, room, seat, opponent, &name);
        }
        self.sessions.seated(socket, room, seat);
        // Otherwise the socket is already attached if it needs to receive the ending.
        let watches = untold || ended.is_none();
        let watcher = || alone(seat, socket.clone(), !was_current);
        self.open_room(room, if watches { watcher() } else { NOBODY });
        match ended {
            Some(digest) => {
                self.host.ended(room, Ending { digest, audience: Vec::new(), before: None });
            }
            None => self.tell_presence_after(session, room, opponent, away_ms),
        }
    }

    /// Disconnects sockets whose token was revoked during the gap.
    fn dismiss_revoked(&self) {
        let held = self.sessions.with_token(|_| true);
        let revoked = self.cluster.read(|machine, _| {
            let revoked =
                |it: &Arc<LocalSocket>| it.token.is_some_and(|held| machine.is_revoked(held.id));
            held.into_iter().filter(revoked).collect::<Vec<_>>()
        });
        revoked.value.iter().for_each(|socket| socket.dismiss(Cut::Revoked));
    }
}

fn standing(machine: &Machine, socket: &LocalSocket, me: NodeId) -> Standing {
    let is_current = |id: &SocketId, node: NodeId| *id == socket.id && node == me;
    match machine.session(&socket.session) {
        Some(session) if is_current(session.socket, session.node) => {
            Standing::Current(place(machine, &socket.session))
        }
        Some(_) => Standing::Replaced,
        None => Standing::Gone,
    }
}

/// Returns a session's seat in its live battle, or else in its most recently ended one.
pub(super) fn place(machine: &Machine, session: &SessionKey) -> Option<Place> {
    let (id, seat) = machine.seat_of(session)?;
    let room = machine.room(id)?;
    let opponent = &room.setup.players[seat.opponent().index()];
    let lost_until = room.seat(seat.opponent()).lost_until;
    let ready = |input: &Input| matches!(input, Input::Ready(by) if *by == seat);
    Some(Place {
        room: id,
        seat,
        opponent: opponent.player,
        name: opponent.name.clone(),
        ended: room.end.map(|end| end.result.map(|(_, digest)| digest)),
        known: room.inputs.iter().any(|input| ready(&input.input)),
        away_ms: lost_until.map(|until| until.ms_since(machine.last_at())),
    })
}
