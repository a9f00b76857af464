//! `sendPrivateRoomPeerSignal`: relays signals between browsers that run a battle themselves.

use serde_json::{Value as Json, json};
use serverv2_base::events::Push;
use serverv2_machine::{SessionKey, has_secret_id};
use serverv2_service::Error;

use super::target;
use crate::announce::{Announcement, To};
use crate::socketio::{EventRequest, Gateway};
use crate::sockets::errors::ack_error;
use crate::sockets::private_rooms::{PrivateRoomEvent, SessionInfo, alias};
use crate::sockets::wire::AckError;

/// Maximum size of a peer signal, in bytes.
pub const SIGNAL_BYTES_MAX: usize = 48 * 1024;

impl Gateway {
    /// Relays a peer signal to another browser without inspecting it.
    pub(super) async fn relay_signal(
        &self,
        req: &EventRequest,
        payload: &Json,
    ) -> Result<(), AckError> {
        let event = req.responder.event();
        let worded = |error| ack_error(event, &error);
        let private_room = self.service.private_room_of(&req.socket.session).map_err(worded)?;
        if !private_room.config.is_among_peers {
            return Err(AckError::new("INVALID_STATE", "只有 p2p 房间可以转发点对点信令"));
        }
        let target = target(payload).map_err(worded)?;
        let target_session = payload["targetSessionId"].as_str();
        let is_target = |session: &SessionKey| {
            session.player == target
                && target_session
                    .is_none_or(|id| id == session.session.as_str() || id == alias(session))
        };
        let Some(to) = private_room.members().find(|member| is_target(&member.session)) else {
            return Err(match private_room.member_of(target) {
                Some(_) => AckError::new("SIGNAL_TARGET_NOT_FOUND", "目标会话不在房间中"),
                None => AckError::new("PLAYER_NOT_FOUND", "目标用户不在房间中"),
            });
        };
        // The host may have changed the room's mode after such a player had joined.
        let is_secret =
            self.service.cluster.read(|_, records| has_secret_id(records, target)).value;
        if is_secret || req.socket.secret.is_some() {
            return Err(worded(Error::NoPeers));
        }
        let data = json!(PrivateRoomEvent::PeerSignal {
            room_code: private_room.code.as_str(),
            from: SessionInfo::new(&req.socket.session, Some(&to.session)),
            to: SessionInfo::new(&to.session, Some(&to.session)),
            signal: &payload["signal"],
            timestamp: serverv2_base::system::random::wall_ms(),
        });
        if data.to_string().len() > SIGNAL_BYTES_MAX {
            return Err(AckError::new(event.error_code(), "PAYLOAD_TOO_LARGE"));
        }
        let it = Announcement {
            to: To::Player(target),
            event: Push::PrivateRoomEvent.name().to_owned(),
            data,
        };
        match self.announcer.get() {
            Some(announcer) if announcer.announce(it).await.is_ok() => Ok(()),
            _ => Err(worded(Error::Unavailable)),
        }
    }
}
