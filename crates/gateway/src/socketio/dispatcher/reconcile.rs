//! Reconciles this node's sockets with the state machine after a gap in the effect feed.
//!
//! The state is read once, atomically. Effects up to that index are reflected in it and are no longer delivered, so
//! nothing is sent twice. Any of them that concern a socket are replaced by the notifications sent here. Battles catch
//! up by input number (`crates/battle/src/host/worker.rs`).

use std::sync::Arc;

use serverv2_battle::host::CommittedEnd;
use serverv2_machine::{
    Digest, Input, Machine, NodeId, PlayerId, Rejection, Reply, RequestId, RoomId, Seat,
    SessionKey, SocketId,
};
use tracing::debug;

use super::{Dispatcher, NO_SOCKETS, ProposalFailure, single_seat};
use crate::sockets::counters::DisconnectReason;
use crate::sockets::socket::LocalSocket;

/// A session's room and seat, with the details that its socket needs.
pub(super) struct SeatInfo {
    pub(super) room: RoomId,
    pub(super) seat: Seat,
    pub(super) opponent: PlayerId,
    pub(super) opponent_name: Arc<str>,
    /// `Some` if the battle has ended, with its digest unless it was aborted.
    pub(super) ended: Option<Option<Digest>>,
    /// Whether the player has sent `ready`, which proves that they know about this room.
    pub(super) was_ready: bool,
    /// The opponent's remaining grace period in milliseconds, or `None` if the opponent is connected.
    pub(super) grace_left_ms: Option<u64>,
}

/// The status of a socket according to the state machine.
enum SocketStatus {
    /// The socket is its session's current one.
    Current(Option<SeatInfo>),
    /// A newer socket has replaced it.
    Replaced,
    /// The session does not exist.
    Gone,
}

/// The part of the state that concerns this node's sockets.
struct SocketsSnapshot {
    outcomes: Vec<(RequestId, Result<Reply, Rejection>)>,
    /// Each socket, whether it was its session's current one before the gap, and its status now.
    sockets: Vec<(Arc<LocalSocket>, bool, SocketStatus)>,
}

impl Dispatcher {
    /// Reconciles all sockets and returns the log index up to which effects are now covered.
    pub(super) fn reconcile(&self) -> u64 {
        let snapshot = self.cluster.read(|machine, _| self.snapshot(machine));
        let SocketsSnapshot { outcomes, sockets } = snapshot.value;
        // As in normal delivery, acks come before effects.
        for (request, outcome) in outcomes {
            if let Some(on_committed) = self.acks.take(request) {
                on_committed(outcome.map_err(ProposalFailure::Rejected));
            }
        }
        self.host.reconcile_all();
        self.open_coordinated_rooms();
        let (current, others): (Vec<_>, Vec<_>) =
            sockets.into_iter().partition(|(_, _, status_of_socket)| {
                matches!(status_of_socket, SocketStatus::Current(_))
            });
        for (socket, was_current, status_of_socket) in current {
            if let SocketStatus::Current(seat_info) = status_of_socket {
                self.reconcile_current(&socket, was_current, seat_info);
            }
        }
        for (socket, was_current, status_of_socket) in others {
            if was_current {
                self.detach_from_seat(&socket.session, &socket.id);
                self.sessions.closed(&socket.session, &socket.id);
            }
            if matches!(status_of_socket, SocketStatus::Gone) && self.sessions.is_opened(&socket) {
                // The session was ended, or lost with this node's previous incarnation. Clients that are still allowed
                // will reconnect.
                socket.disconnect(DisconnectReason::MarkedDead);
            }
        }
        self.disconnect_revoked();
        snapshot.index
    }

    /// Takes the snapshot. Nothing is applied meanwhile, and a socket is registered before its session can be in the
    /// state, so none is missed.
    fn snapshot(&self, machine: &Machine) -> SocketsSnapshot {
        let outcome_of =
            |request: RequestId| Some((request, machine.cached_reply(request)?.clone()));
        let status_of_socket = |(socket, was_current): (Arc<LocalSocket>, bool)| {
            let status_of_socket = status_of_socket(machine, &socket, self.me());
            (socket, was_current, status_of_socket)
        };
        SocketsSnapshot {
            outcomes: self.acks.requests().into_iter().filter_map(outcome_of).collect(),
            sockets: self.sessions.all().into_iter().map(status_of_socket).collect(),
        }
    }

    /// Reconciles a socket that is its session's current one, and may have become so during the gap.
    fn reconcile_current(
        &self,
        socket: &Arc<LocalSocket>,
        was_current: bool,
        seat_info: Option<SeatInfo>,
    ) {
        let session = &socket.session;
        self.sessions.opened(session, &socket.id);
        let Some(SeatInfo { room, seat, opponent, opponent_name, ended, was_ready, grace_left_ms }) =
            seat_info
        else {
            return;
        };
        // A player who reconnected during the gap to a battle that has ended is not sent `matchSuccess`.
        let needs_match_success = !was_ready && !self.sessions.is_match_notified(session, room);
        let needs_match_success = needs_match_success && (was_current || ended.is_none());
        debug!(room.id = %room, %seat, was_current, untold = needs_match_success, "reconciling a seat after a feed gap");
        if needs_match_success {
            self.send_match_success(session, room, seat, opponent, &opponent_name);
        }
        self.sessions.seated(socket, room, seat);
        // Otherwise the socket is already attached if it needs to receive the ending.
        let should_attach = needs_match_success || ended.is_none();
        let watcher = || single_seat(seat, socket.clone(), !was_current);
        self.open_room(room, if should_attach { watcher() } else { NO_SOCKETS });
        match ended {
            Some(digest) => {
                self.host.ended(room, CommittedEnd { digest, audience: Vec::new(), before: None });
            }
            None => self.notify_presence_in_order(session, room, opponent, grace_left_ms),
        }
    }

    /// Disconnects sockets whose token was revoked during the gap.
    fn disconnect_revoked(&self) {
        let held = self.sessions.with_token(|_| true);
        let revoked = self.cluster.read(|machine, _| {
            let revoked =
                |it: &Arc<LocalSocket>| it.token.is_some_and(|held| machine.is_revoked(held.id));
            held.into_iter().filter(revoked).collect::<Vec<_>>()
        });
        revoked.value.iter().for_each(|socket| socket.dismiss(DisconnectReason::Revoked));
    }
}

fn status_of_socket(machine: &Machine, socket: &LocalSocket, me: NodeId) -> SocketStatus {
    let is_current = |id: &SocketId, node: NodeId| *id == socket.id && node == me;
    match machine.session(&socket.session) {
        Some(session) if is_current(session.socket, session.node) => {
            SocketStatus::Current(seat_info(machine, &socket.session))
        }
        Some(_) => SocketStatus::Replaced,
        None => SocketStatus::Gone,
    }
}

/// Returns a session's seat in its live battle, or else in its most recently ended one.
pub(super) fn seat_info(machine: &Machine, session: &SessionKey) -> Option<SeatInfo> {
    let (id, seat) = machine.seat_of(session)?;
    let room = machine.room(id)?;
    let opponent = &room.setup.players[seat.opponent().index()];
    let lost_until = room.seat(seat.opponent()).lost_until;
    let ready = |input: &Input| matches!(input, Input::Ready(by) if *by == seat);
    Some(SeatInfo {
        room: id,
        seat,
        opponent: opponent.player,
        opponent_name: opponent.name.clone(),
        ended: room.end.map(|end| end.result.map(|(_, digest)| digest)),
        was_ready: room.inputs.iter().any(|input| ready(&input.input)),
        grace_left_ms: lost_until.map(|until| until.ms_since(machine.last_at())),
    })
}
