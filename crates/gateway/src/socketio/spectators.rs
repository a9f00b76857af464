//! Decides who may watch which battle, and with which view (contract 3.11).
//!
//! With the built-in engine, members of a private room see everything in its battles, and spectators of a matchmaking
//! battle see what both players know about each other. With scripted rules, every spectator gets the rules' `spectator`
//! view. Players can see their own battle only from their seat.

use serde::Deserialize as _;
use serverv2_battle::engine::Viewer;
use serverv2_machine::{Machine, PartyStage, RoomId, SessionKey};

use super::galleries::{Galleries, Sight};
use super::{Asked, Gateway};
use crate::sockets::sessions::LocalSessions;
use crate::sockets::wire::Status;

const EVERYTHING: Sight = Sight { viewer: Viewer::Observer, delay_ms: 0 };

impl Gateway {
    /// Handles `joinSpectateBattle`.
    pub(super) async fn watch_battle(&self, asked: Asked) {
        let room = asked.payload().get("battleRoomId").and_then(|id| RoomId::deserialize(id).ok());
        let sight = room.and_then(|room| Some((room, self.sight(room, &asked.socket.session)?)));
        let watches = match sight {
            Some((room, sight)) => self.galleries.watch(room, sight, asked.socket.clone()).await,
            None => false,
        };
        match watches {
            true => asked.responder.success(Status::of("SPECTATING")),
            false => asked.responder.error("加入观战失败"),
        }
    }

    /// Handles `leaveSpectateBattle`.
    pub(super) fn watch_no_longer(&self, asked: Asked) {
        self.galleries.leave(&asked.socket.id);
        asked.responder.left_spectate();
    }

    fn sight(&self, room: RoomId, session: &SessionKey) -> Option<Sight> {
        let delay = self.settings.public_battles;
        let public = delay.map(|delay| Sight {
            viewer: Viewer::Spectator,
            delay_ms: u64::try_from(delay.as_millis()).unwrap_or(u64::MAX),
        });
        self.cluster.read(|machine, _| sight(machine, room, session, public)).value
    }
}

/// Returns the view that this session may have of a battle. `public` is the view of matchmaking battles, if they are
/// open to spectators.
fn sight(
    machine: &Machine,
    id: RoomId,
    session: &SessionKey,
    public: Option<Sight>,
) -> Option<Sight> {
    let room = machine.room(id)?;
    let plays = room.setup.players.iter().any(|seat| seat.player == session.player);
    if plays || !room.is_live() {
        return None;
    }
    match room.terms.and_then(|terms| terms.party.as_ref()) {
        Some(code) => machine.party(code)?.member(session).map(|_| EVERYTHING),
        None => public,
    }
}

/// Subscribes a private room's spectators on this node to its battle, without a request from them.
pub(super) fn invite(
    galleries: &Galleries,
    sessions: &LocalSessions,
    party: &serverv2_machine::Party,
) {
    let PartyStage::Fights(room) = party.stage else { return };
    let here = party.spectators.iter().filter_map(|member| sessions.current(&member.session));
    here.for_each(|socket| galleries.invite(room, EVERYTHING, socket));
}
