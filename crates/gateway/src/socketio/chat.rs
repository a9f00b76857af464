//! `sendPostBattleChat`: relays a player's text to the players of a battle that has ended.

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use serverv2_base::events::Push;
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::RoomId;
use serverv2_service::{Error, Responder as _};
use utoipa::ToSchema;

use crate::announce::{Announcement, To};
use crate::socketio::{EventRequest, Gateway};
use crate::sockets::wire::Status;

/// Maximum length of a text, in characters.
pub(super) const TEXT_CHARS_MAX: usize = 1_024;
pub(super) const SENT: Status = Status::new("SENT");

/// A player's text after the end of a battle.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct PostBattleChat<'a> {
    #[schema(value_type = NanoIdText)]
    room_id: RoomId,
    /// The sender's seat, from 0.
    seat: usize,
    text: &'a str,
}

impl Gateway {
    pub(super) async fn relay_chat(&self, req: EventRequest, payload: &Json) {
        let text = payload["text"].as_str();
        let text = text.filter(|it| (1..=TEXT_CHARS_MAX).contains(&it.chars().count()));
        let (Ok(room_id), Some(text)) = (RoomId::deserialize(&payload["roomId"]), text) else {
            return req.responder.error("INVALID_PAYLOAD");
        };
        match self.announce_chat(&req, room_id, text).await {
            Ok(()) => req.responder.success(SENT),
            Err(error) => req.responder.fail(&error),
        }
    }

    async fn announce_chat(
        &self,
        req: &EventRequest,
        room_id: RoomId,
        text: &str,
    ) -> Result<(), Error> {
        let (seat, players) =
            self.service.chat_audience(req.socket.session.player, room_id).await?;
        let announcer = self.announcer.get().ok_or(Error::Unavailable)?;
        let data = json!(PostBattleChat { room_id, seat: seat.index(), text });
        let sending = players.into_iter().map(|player| {
            let event = Push::PostBattleChat.name().to_owned();
            announcer.announce(Announcement { to: To::Player(player), event, data: data.clone() })
        });
        let is_sent = join_all(sending).await.iter().all(Result::is_ok);
        is_sent.then_some(()).ok_or(Error::Unavailable)
    }
}
