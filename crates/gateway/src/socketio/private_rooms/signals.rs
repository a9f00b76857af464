//! `sendPrivateRoomPeerSignal`: relays signals between browsers that run a battle themselves.

use serde_json::{Value as Json, json};
use serverv2_base::events::Push;
use serverv2_machine::{SessionKey, has_secret_id};

use super::{errors, target};
use crate::announce::{Announcement, To};
use crate::socketio::{EventRequest, Gateway};
use crate::sockets::private_rooms::{PrivateRoomEvent, SessionInfo, alias};
use crate::sockets::wire::{Status, unavailable_error};

/// Maximum size of a peer signal, in bytes.
pub const SIGNAL_BYTES_MAX: usize = 48 * 1024;

impl Gateway {
    /// Relays a peer signal to another browser without inspecting it.
    pub(super) async fn relay_signal(&self, req: EventRequest) {
        let event = req.responder.event();
        let private_room = match self.current_room_of(event, &req.socket.session) {
            Ok(private_room) => private_room,
            Err(error) => return req.responder.reject(error),
        };
        if !private_room.config.is_among_peers {
            return req.responder.reject(errors::no_signals());
        }
        let target = match target(event, req.payload()) {
            Ok(target) => target,
            Err(error) => return req.responder.reject(error),
        };
        let target_session = req.payload().get("targetSessionId").and_then(Json::as_str);
        let is_target = |session: &SessionKey| {
            session.player == target
                && target_session
                    .is_none_or(|id| id == session.session.as_str() || id == alias(session))
        };
        let Some(to) = private_room.members().find(|member| is_target(&member.session)) else {
            return req
                .responder
                .reject(errors::no_target(private_room.member_of(target).is_some()));
        };
        // The host may have changed the room's mode after such a player had joined.
        let is_secret = self.cluster.read(|_, records| has_secret_id(records, target)).value;
        if is_secret || req.socket.alias.is_some() {
            return req.responder.reject(errors::no_peers());
        }
        let data = json!(PrivateRoomEvent::PeerSignal {
            room_code: private_room.code.as_str(),
            from: SessionInfo::new(&req.socket.session, Some(&to.session)),
            to: SessionInfo::new(&to.session, Some(&to.session)),
            signal: req.payload().get("signal").unwrap_or(&Json::Null),
            timestamp: serverv2_base::system::random::wall_ms(),
        });
        if data.to_string().len() > SIGNAL_BYTES_MAX {
            return req.responder.error("PAYLOAD_TOO_LARGE");
        }
        let it = Announcement {
            to: To::Player(target),
            event: Push::PrivateRoomEvent.name().to_owned(),
            data,
        };
        match self.announcer.get() {
            Some(announcer) if announcer.announce(it).await.is_ok() => {
                req.responder.success(Status::new("FORWARDED"));
            }
            _ => req.responder.reject(unavailable_error(event)),
        }
    }
}
