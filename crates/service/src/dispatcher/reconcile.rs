//! Reconciles this node's sockets with the state machine after a gap in the effect feed.
//!
//! The state is read once, atomically. Effects up to that index are reflected in it and are no longer delivered, so
//! nothing is sent twice. Any of them that concern a socket are replaced by the notifications sent here. Battles catch
//! up by input number (`crates/battle/src/host/worker.rs`).

use std::sync::Arc;

use serverv2_machine::{
    Machine, NodeId, PlayerId, Rejection, Reply, RequestId, SocketId, has_secret_id, is_protected,
};

use super::Dispatcher;
use super::subscriptions::{Attachment, SeatInfo, seat_info};
use crate::Error;
use crate::sockets::{Client, DisconnectReason, Notice, Socket};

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
    sockets: Vec<(Arc<dyn Socket>, bool, SocketStatus)>,
}

impl Dispatcher {
    /// Reconciles all sockets and returns the log index up to which effects are now covered.
    pub(super) fn reconcile(&self) -> u64 {
        let snapshot = self.cluster.read(|machine, _| self.snapshot(machine));
        let SocketsSnapshot { outcomes, sockets } = snapshot.value;
        self.reconcile_private_rooms();
        // As in normal delivery, acks come before effects.
        for (request, outcome) in outcomes {
            if let Some(on_committed) = self.acks.take(request) {
                on_committed(outcome.map_err(Error::Rejected));
            }
        }
        self.host.reconcile_all();
        self.open_coordinated_rooms();
        let (current, others): (Vec<_>, Vec<_>) = sockets
            .into_iter()
            .partition(|(_, _, status)| matches!(status, SocketStatus::Current(_)));
        for (socket, was_current, status) in current {
            if let SocketStatus::Current(seat_info) = status {
                self.sessions.opened(&socket.session, &socket.id);
                let attachment =
                    if was_current { Attachment::Stayed } else { Attachment::Returned };
                self.reconcile_games(&socket.session);
                self.subscribe_to(&socket, seat_info, attachment);
            }
        }
        for (socket, was_current, status) in others {
            if was_current {
                if matches!(status, SocketStatus::Replaced) {
                    socket.notify(Notice::Replaced);
                }
                self.detach_from_seat(&socket.session, &socket.id);
                self.sessions.closed(&socket.session, &socket.id);
            }
            if matches!(status, SocketStatus::Gone) && self.sessions.is_opened(&socket) {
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
        let with_status = |(socket, was_current): (Arc<dyn Socket>, bool)| {
            let status = status_of_socket(machine, &socket, self.me());
            (socket, was_current, status)
        };
        SocketsSnapshot {
            outcomes: self.acks.requests().into_iter().filter_map(outcome_of).collect(),
            sockets: self.sessions.all().into_iter().map(with_status).collect(),
        }
    }

    /// Disconnects sockets whose token was revoked, or whose guest was claimed, during the gap.
    fn disconnect_revoked(&self) {
        let held = self.sessions.with_token(|_| true);
        let revoked = self.cluster.read(|machine, records| {
            let revoked = |it: &Arc<dyn Socket>| {
                it.token.as_ref().is_some_and(|held| machine.is_revoked(records, held.id))
            };
            held.into_iter().filter(revoked).collect::<Vec<_>>()
        });
        revoked.value.iter().for_each(|socket| socket.dismiss(DisconnectReason::Revoked));
        for (socket, _) in self.sessions.all() {
            self.disconnect_unauthenticated(socket.session.player);
        }
    }

    /// Disconnects the sockets that connected by an id which has stopped being enough. The owner's client reconnects with
    /// its token.
    pub(super) fn disconnect_unauthenticated(&self, player: PlayerId) {
        let found = self.cluster.read(|machine, records| {
            let sessions: Vec<_> = machine.sessions_of(player).map(|(key, _)| key).collect();
            (sessions, is_protected(records, player), has_secret_id(records, player))
        });
        let (sessions, needs_token, needs_secret) = found.value;
        for socket in sessions.iter().flat_map(|key| self.sessions.of_session(key)) {
            let is_withdrawn = socket.secret.is_some_and(|secret| {
                self.cluster.read(|_, records| secret.player(records)).value.is_none()
            });
            if is_withdrawn
                || (needs_token && socket.token.is_none())
                || (needs_secret && !socket.is_proven())
            {
                socket.disconnect(DisconnectReason::Revoked);
            }
        }
    }
}

fn status_of_socket(machine: &Machine, socket: &Client, me: NodeId) -> SocketStatus {
    let is_current = |id: &SocketId, node: NodeId| *id == socket.id && node == me;
    match machine.session(&socket.session) {
        Some(session) if is_current(session.socket, session.node) => {
            SocketStatus::Current(seat_info(machine, &socket.session))
        }
        Some(_) => SocketStatus::Replaced,
        None => SocketStatus::Gone,
    }
}
