//! Handlers for private room events (docs/protocol §3.11).

mod signals;

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value as Json, json};
use serverv2_base::events::Event;
use serverv2_machine::{
    GameId, InPrivateRoom, PlayerId, PrivateRoom, PrivateRoomRejection, Reply, SessionKey,
};
use serverv2_service::Error;
use serverv2_service::private_rooms::{Readiness, RoomAction, RoomConfigUpdate, RoomEntry};

pub use self::signals::SIGNAL_BYTES_MAX;
use super::matchmaking::named_game;
use super::{EventRequest, Gateway, count};
use crate::sockets::private_rooms::{PrivateRoomInfo, SessionInfo, battle_mode};
use crate::sockets::responder::Responder;
use crate::sockets::wire::Status;

impl Gateway {
    /// Handles a private room event.
    pub(super) async fn handle_private_room_event(&self, req: EventRequest, payload: &Json) {
        let (service, session) = (&self.service, &req.socket.session);
        let code = payload["roomCode"].as_str().unwrap_or_default();
        match req.responder.event() {
            Event::GetPrivateRoomInfo => match service.find_private_room(&req, code).await {
                Ok(Some(room)) => {
                    let reader = room.member(session).map(|_| session);
                    let game = self.shown_game(&req, &room);
                    req.responder.success(PrivateRoomInfo::new(&room, reader, game));
                }
                found => req.responder.answer(found.map(|_| Json::Null)),
            },
            Event::GetCurrentPrivateRoom => self.current_private_room(req).await,
            Event::SendPrivateRoomPeerSignal => {
                let relayed = self.relay_signal(&req, payload).await;
                match relayed {
                    Ok(()) => req.responder.success(Status::new("FORWARDED")),
                    Err(error) => req.responder.reject(error),
                }
            }
            Event::AddPrivateRoomBot => {
                let count = count(&payload["count"]).unwrap_or(1);
                let seated = service.seat_bots(&req, count, &payload["team"]).await;
                req.responder.answer(seated.map(|()| Status::new("JOINED")));
                Box::pin(service.start_if_due(session)).await;
            }
            Event::JoinPrivateRoom if self.is_own_room_respelled(code, session) => {
                req.responder.success(Status::new("JOINED"));
            }
            event => {
                let changing = async {
                    service.change_private_room(&req, &self.action(event, session, payload)?).await
                };
                match changing.await {
                    Ok(changed) => {
                        self.ack_private_room_event(req.responder, &changed.reply);
                        service.follow_change(session, changed).await;
                    }
                    Err(error) => self.reject(req, error).await,
                }
            }
        }
    }

    fn action<'a>(
        &self,
        event: Event,
        session: &SessionKey,
        payload: &'a Json,
    ) -> Result<RoomAction<'a>, Error> {
        let config = || RoomConfigUpdate::read(payload.get("config").unwrap_or(payload));
        let lock =
            |name: &str| payload[name].is_object().then(|| Arc::from(payload[name].to_string()));
        // A session without a room is told so, whatever its payload.
        if matches!(event, Event::UpdatePrivateRoomConfig | Event::ChoosePrivateRoomSeat) {
            self.service.private_room_of(session)?;
        }
        Ok(match event {
            Event::CreatePrivateRoom => RoomAction::Create(config()?.or_game(named_game(payload))),
            Event::JoinPrivateRoom | Event::JoinPrivateRoomAsSpectator => {
                RoomAction::Join(RoomEntry {
                    code: payload["roomCode"].as_str().unwrap_or_default(),
                    password: payload["password"].as_str(),
                    packs: lock("clientPackLock"),
                    assets: lock("clientAssetLock"),
                    watches: event == Event::JoinPrivateRoomAsSpectator,
                })
            }
            Event::StartPrivateRoomBattle => RoomAction::Start(&payload["hostTeam"]),
            Event::LeavePrivateRoom => RoomAction::Leave,
            Event::TogglePrivateRoomReady => RoomAction::GetReady(Readiness {
                team: &payload["team"],
                is_ready: payload["ready"] == true,
                as_host: payload["asHost"] == true,
            }),
            Event::SwitchToSpectator => RoomAction::Watch,
            Event::SwitchToPlayer => RoomAction::Play(&payload["team"]),
            Event::UpdatePrivateRoomRuleSet => {
                RoomAction::SetRuleSet(payload["ruleSetId"].as_str().unwrap_or_default())
            }
            Event::UpdatePrivateRoomConfig => RoomAction::Configure(config()?),
            Event::TransferPrivateRoomHost => RoomAction::TransferHost(target(payload)?),
            Event::ChoosePrivateRoomSeat => {
                let is_own = payload["targetPlayerId"].is_null();
                let player = if is_own { session.player } else { target(payload)? };
                RoomAction::Sit(player, count(&payload["seat"]).unwrap_or(usize::MAX))
            }
            _ if payload["undo"] == true => RoomAction::Readmit(target(payload)?),
            _ => RoomAction::Kick(target(payload)?),
        })
    }

    /// Whether a code names the session's own room in another spelling. The web page compares the code as typed with the
    /// room's, and joins again if they differ.
    fn is_own_room_respelled(&self, code: &str, session: &SessionKey) -> bool {
        self.service.private_room_of(session).is_ok_and(|own| {
            code != own.code.as_str() && self.service.room_code(code).as_ref() == Some(&own.code)
        })
    }

    /// Sends the ack for a change or its retry.
    pub(super) fn ack_private_room_event(&self, responder: Responder, reply: &Reply) {
        let status = |status: &'static str| Status::new(status);
        match (responder.event(), reply) {
            (Event::CreatePrivateRoom, Reply::InPrivateRoom(InPrivateRoom { code, .. })) => {
                responder.success(json!({"roomCode": code}));
            }
            (
                Event::StartPrivateRoomBattle,
                Reply::InPrivateRoom(InPrivateRoom { code, battle }),
            ) => {
                let private_room = self
                    .service
                    .cluster
                    .read(|machine, _| machine.private_room(code).cloned())
                    .value;
                let host =
                    private_room.as_ref().and_then(|private_room| private_room.battle_host());
                let mut started = json!({"battleMode": battle_mode(battle.is_none())});
                if let Some(battle) = battle {
                    started["battleRoomId"] = json!(battle);
                }
                if let Some(host) = host {
                    started["battleHost"] =
                        json!(SessionInfo::new(host, Some(responder.session())));
                }
                responder.success(started);
            }
            (Event::JoinPrivateRoom | Event::JoinPrivateRoomAsSpectator, _) => {
                responder.success(status("JOINED"));
            }
            (Event::ChoosePrivateRoomSeat, _) => responder.success(status("SEATED")),
            (Event::LeavePrivateRoom, _) => responder.success(status("LEFT")),
            (Event::TogglePrivateRoomReady, _) => responder.success(status("READY_TOGGLED")),
            (Event::SwitchToSpectator | Event::SwitchToPlayer, _) => {
                responder.success(status("SWITCHED"));
            }
            (Event::UpdatePrivateRoomRuleSet | Event::UpdatePrivateRoomConfig, _) => {
                responder.success(status("UPDATED"));
            }
            (Event::TransferPrivateRoomHost, _) => responder.success(status("TRANSFERRED")),
            (Event::KickPlayerFromPrivateRoom, _) => responder.success(status("KICKED")),
            _ => responder.error("INVALID_REQUEST_ID"),
        }
    }

    /// Returns a room's game, for a client of the extended protocol.
    fn shown_game(&self, req: &EventRequest, room: &PrivateRoom) -> Option<GameId> {
        let game = || self.service.cluster.read(|it, _| it.game_id(Some(&room.config.rule_set)));
        req.socket.is_extended.then(|| game().value)
    }

    async fn current_private_room(&self, req: EventRequest) {
        let (room, socket) = (self.service.return_to_private_room(&req).await, &req.socket);
        let info = room.as_ref().map(|room| {
            PrivateRoomInfo::new(room, Some(&socket.session), self.shown_game(&req, room))
        });
        req.responder.success(info);
        // A page that is reloaded on the result of a battle shows an empty battle until it gets this event.
        if !socket.record_page_load()
            && !socket.is_extended
            && self.service.sessions.room(&socket.session).is_none()
            && let Some(room) = room.filter(|it| it.is_waiting())
            && let Some(result) = &room.last_result
            && result.players.as_slice().contains(&socket.session.player)
        {
            socket.room_closed(result.room);
        }
    }
}

fn target(payload: &Json) -> Result<PlayerId, Error> {
    PlayerId::deserialize(&payload["targetPlayerId"])
        .map_err(|_| PrivateRoomRejection::TargetUnknown.into())
}
