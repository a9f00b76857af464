//! Decides who may watch which battle, and with which view (contract 3.11).
//!
//! With the built-in engine, members of a private room see everything in its battles, and spectators of a matchmaking
//! battle see what both players know about each other. With scripted rules, every spectator gets the rules' `spectator`
//! view. Players can see their own battle only from their seat.

use serde::Deserialize as _;
use serverv2_battle::engine::Viewer;
use serverv2_machine::{Machine, PrivateRoomStage, RoomId, SessionKey};

use super::spectator_replicas::{SpectatorReplicas, SpectatorView};
use super::{EventRequest, Gateway};
use crate::sockets::sessions::LocalSessions;
use crate::sockets::wire::Status;

const FULL_VIEW: SpectatorView = SpectatorView { viewer: Viewer::Observer, delay_ms: 0 };

impl Gateway {
    /// Handles `joinSpectateBattle`.
    pub(super) async fn watch_battle(&self, request: EventRequest) {
        let room =
            request.payload().get("battleRoomId").and_then(|id| RoomId::deserialize(id).ok());
        let allowed_view =
            room.and_then(|room| Some((room, self.allowed_view(room, &request.socket.session)?)));
        let watches = match allowed_view {
            Some((room, allowed_view)) => {
                self.spectator_replicas.watch(room, allowed_view, request.socket.clone()).await
            }
            None => false,
        };
        match watches {
            true => request.responder.success(Status::new("SPECTATING")),
            false => request.responder.error("加入观战失败"),
        }
    }

    /// Handles `leaveSpectateBattle`.
    pub(super) fn stop_watching(&self, request: EventRequest) {
        self.spectator_replicas.leave(&request.socket.id);
        request.responder.left_spectate();
    }

    fn allowed_view(&self, room: RoomId, session: &SessionKey) -> Option<SpectatorView> {
        let delay = self.settings.public_battles;
        let public = delay.map(|delay| SpectatorView {
            viewer: Viewer::Spectator,
            delay_ms: u64::try_from(delay.as_millis()).unwrap_or(u64::MAX),
        });
        self.cluster.read(|machine, _| allowed_view(machine, room, session, public)).value
    }
}

/// Returns the view that this session may have of a battle. `public` is the view of matchmaking battles, if they are
/// open to spectators.
fn allowed_view(
    machine: &Machine,
    id: RoomId,
    session: &SessionKey,
    public: Option<SpectatorView>,
) -> Option<SpectatorView> {
    let room = machine.room(id)?;
    let plays = room.setup.players.iter().any(|seat| seat.player == session.player);
    if plays || !room.is_live() {
        return None;
    }
    match room.terms.and_then(|terms| terms.private_room.as_ref()) {
        Some(code) => machine.private_room(code)?.member(session).map(|_| FULL_VIEW),
        None => public,
    }
}

/// Subscribes a private room's spectators on this node to its battle, without a request from them.
pub(super) fn invite(
    spectator_replicas: &SpectatorReplicas,
    sessions: &LocalSessions,
    private_room: &serverv2_machine::PrivateRoom,
) {
    let PrivateRoomStage::Fights(room) = private_room.stage else { return };
    let here =
        private_room.spectators.iter().filter_map(|member| sessions.current(&member.session));
    here.for_each(|socket| spectator_replicas.invite(room, FULL_VIEW, socket));
}
