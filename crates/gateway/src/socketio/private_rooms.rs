//! Handlers for private room events (docs/protocol §3.11), which turn them into commands.
//!
//! Clients rely on all members being notified of a change before its requester is acked. An ack therefore waits until
//! this node has delivered the command's effects, and a read never returns a room state that the local members have not
//! been notified of.

mod auto_start;
mod bot;
mod code;
mod config;
mod errors;
mod signals;
mod teams;

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value as Json, json};
use serverv2_machine::{
    Added, ChangePrivateRoom, Command, Departure, InPrivateRoom, JoinPrivateRoom,
    OpenPersistentRoom, OpenPrivateRoom, PlayerId, PrivateRoom, PrivateRoomChange,
    PrivateRoomConfig, PrivateRoomRejection, Rejection, Reply, Seat, SessionKey,
};
use serverv2_raft::ProposeError;
use tokio::time::timeout;

pub(super) use self::auto_start::start_due_rooms;
use self::config::RoomConfigUpdate;
use self::errors::from_rejection;
pub use self::signals::SIGNAL_BYTES_MAX;
pub(super) use self::teams::purpose;
use serverv2_base::events::{Event, Push};
use serverv2_battle::admission::TeamPurpose;
use serverv2_battle::host::BattleSubscriber as _;
use serverv2_stores::credentials::passwords;

use super::{ACK_TIMEOUT, EventRequest, Gateway};

use crate::sockets::private_rooms::{PrivateRoomEvent, PrivateRoomInfo, SessionInfo, battle_mode};
use crate::sockets::socket::{LocalSocket, Responder};
use crate::sockets::wire::{AckError, Status, unavailable_error};

/// Maximum number of attempts for a change if the rules keep changing concurrently.
const ATTEMPTS_MAX: usize = 3;

impl Gateway {
    /// Handles a private room event.
    pub(super) async fn handle_private_room_event(&self, req: EventRequest) {
        match req.responder.event() {
            Event::GetPrivateRoomInfo => self.private_room_info(req).await,
            Event::GetCurrentPrivateRoom => self.current_private_room(req).await,
            Event::SendPrivateRoomPeerSignal => self.relay_signal(req).await,
            Event::JoinPrivateRoom
                if self.is_own_room_respelled(req.payload(), &req.socket.session) =>
            {
                req.responder.success(Status::new("JOINED"));
            }
            _ => self.change_private_room(req).await,
        }
    }

    async fn change_private_room(&self, req: EventRequest) {
        let active_pack = || self.cluster.read(|machine, _| machine.active_pack().cloned()).value;
        for _ in 0..ATTEMPTS_MAX {
            let (event, pack) = (req.responder.event(), active_pack());
            let command = match self.private_room_command(event, &req).await {
                Ok(command) => command,
                Err(error) => return self.reject(req, error).await,
            };
            if matches!(
                command,
                Command::OpenPrivateRoom(_)
                    | Command::OpenPersistentRoom(_)
                    | Command::JoinPrivateRoom(_)
            ) {
                self.drop_inherited_ticket(&req).await;
            }
            match self.commit_and_notify(&req, command).await {
                Ok(reply) => {
                    self.ack_private_room_event(req.responder, &reply);
                    // If a pack was activated meanwhile, its recheck may have run before this change.
                    if pack != active_pack() {
                        self.recheck_player(&req.socket.session).await;
                    }
                    return Box::pin(self.start_if_due(&req.socket)).await;
                }
                // The change was validated against rules that have since changed, so retry.
                Err(ProposeError::Rejected(Rejection::PrivateRoom(
                    PrivateRoomRejection::RulesChanged,
                ))) => {}
                Err(ProposeError::Rejected(rejection)) => {
                    return req.responder.reject(from_rejection(event, &rejection));
                }
                Err(_) => return req.responder.reject(unavailable_error(event)),
            }
        }
        let event = req.responder.event();
        req.responder.reject(from_rejection(event, &PrivateRoomRejection::RulesChanged.into()));
    }

    /// Validates an event and builds the command to propose.
    async fn private_room_command(
        &self,
        event: Event,
        req: &EventRequest,
    ) -> Result<Command, AckError> {
        let (socket, payload) = (&req.socket, req.payload());
        let session = socket.session.clone();
        let change = match event {
            Event::CreatePrivateRoom => {
                let config = self.requested_config(req, None).await?.0;
                let open = OpenPrivateRoom { session, config };
                if !socket.is_extended {
                    return Ok(open.into());
                }
                let persistent = OpenPersistentRoom { open, wait_ms: self.settings.host_wait_ms };
                return Ok(persistent.into());
            }
            Event::JoinPrivateRoom | Event::JoinPrivateRoomAsSpectator => {
                return self.join_private_room(event, socket, payload).await;
            }
            Event::StartPrivateRoomBattle => {
                let private_room = self.current_room_of(event, &session)?;
                return self
                    .start_private_room(&private_room, &session, Some(&payload["hostTeam"]))
                    .await;
            }
            Event::LeavePrivateRoom => PrivateRoomChange::Leave,
            Event::TogglePrivateRoomReady => {
                let private_room = self.current_room_of(event, &session)?;
                let rule_set = private_room.config.rule_set.clone();
                let team = self.ready_team(&private_room, &session, payload).await?;
                if team.is_some() {
                    socket
                        .check_range(private_room.config.terms.seats)
                        .map_err(errors::cannot_show)?;
                }
                PrivateRoomChange::GetReady { team, rule_set }
            }
            Event::SwitchToSpectator => PrivateRoomChange::Watch,
            Event::SwitchToPlayer => {
                let private_room = self.current_room_of(event, &session)?;
                let pets = payload.get("team").unwrap_or(&Json::Null);
                PrivateRoomChange::Play {
                    team: self
                        .private_room_team(&private_room, &session, pets, TeamPurpose::Seat)
                        .await?,
                }
            }
            Event::UpdatePrivateRoomRuleSet => {
                let id =
                    payload.get("ruleSetId").and_then(Json::as_str).filter(|id| !id.is_empty());
                let id = id.ok_or_else(errors::no_rule_set)?;
                let rule_set = self.rule_set_resolver().await(Some(id));
                let is_among_peers = self.current_room_of(event, &session)?.config.is_among_peers;
                let terms = self.room_terms(socket, (&rule_set, is_among_peers), None).await?;
                PrivateRoomChange::SetRules { rule_set, terms: Added(terms) }
            }
            Event::UpdatePrivateRoomConfig => {
                let private_room = self.current_room_of(event, &session)?;
                let (config, again) =
                    self.requested_config(req, Some(&private_room.config)).await?;
                PrivateRoomChange::Configure { config, again }
            }
            Event::TransferPrivateRoomHost => {
                PrivateRoomChange::TransferHost { to: target(event, payload)? }
            }
            Event::ChoosePrivateRoomSeat => {
                let seats = self.current_room_of(event, &session)?.config.terms.seats.max();
                let seat = usize::deserialize(&payload["seat"]).ok().filter(|it| *it < seats);
                let invalid = || {
                    errors::bad_config(format!(
                        "seat must be a whole number from 0 to {}",
                        seats - 1
                    ))
                };
                let player = if payload["targetPlayerId"].is_null() {
                    session.player
                } else {
                    target(event, payload)?
                };
                PrivateRoomChange::Sit { player, seat: Seat::ALL[seat.ok_or_else(invalid)?] }
            }
            _ => PrivateRoomChange::Kick { player: target(event, payload)? },
        };
        Ok(ChangePrivateRoom { session, change }.into())
    }

    /// Returns the configuration that an event asks for, and whether the players have to get ready again for it.
    async fn requested_config(
        &self,
        req: &EventRequest,
        before: Option<&PrivateRoomConfig>,
    ) -> Result<(PrivateRoomConfig, bool), AckError> {
        let payload = req.payload();
        let mut requested = RoomConfigUpdate::read(payload.get("config").unwrap_or(payload))?;
        let (has_rule_set, options) = (requested.has_rule_set(), requested.options.take());
        let mut config = requested.config(before, &self.codes, self.rule_set_resolver().await)?;
        if config.is_among_peers && req.socket.alias.is_some() {
            return Err(errors::no_peers());
        }
        *config.auto_start &=
            (before.is_some() || req.socket.is_extended) && !config.is_among_peers;
        let kept = before
            .filter(|it| it.rule_set == config.rule_set)
            .and_then(|it| it.terms.options.as_deref());
        let options = options.or_else(|| serde_json::from_str(kept?).ok());
        let rules = (&config.rule_set, config.is_among_peers);
        *config.terms = self.room_terms(&req.socket, rules, options.as_ref()).await?;
        let has_new_terms = before.is_some_and(|it| it.terms != config.terms);
        Ok((config, has_rule_set || has_new_terms))
    }

    async fn join_private_room(
        &self,
        event: Event,
        socket: &LocalSocket,
        payload: &Json,
    ) -> Result<Command, AckError> {
        let unknown = || from_rejection(event, &PrivateRoomRejection::Unknown.into());
        let session = socket.session.clone();
        let code = self.room_code(payload).ok_or_else(unknown)?;
        // The room may have been opened, or its password changed, on another node a moment ago.
        let salt = self.cluster.read_linearizable(|machine, _| {
            let private_room = machine.private_room(&code)?;
            Some((
                private_room.config.password.map(|password| password.salt),
                private_room.config.terms.seats,
                private_room.config.is_among_peers,
            ))
        });
        let salt = salt.await.map_err(|_| unavailable_error(event))?;
        if self.guesses.is_blocked(&socket.address, session.player) {
            return Err(errors::too_many_guesses());
        }
        if salt.value.is_none() {
            self.guesses.record_miss(&socket.address, session.player, &code);
        }
        salt.value
            .iter()
            .try_for_each(|(_, seats, _)| socket.check_range(*seats))
            .map_err(errors::cannot_show)?;
        if socket.alias.is_some() && salt.value.is_some_and(|(.., is_among_peers)| is_among_peers) {
            return Err(errors::no_peers());
        }
        let password_text = payload.get("password").and_then(Json::as_str);
        let hash =
            |salt: [u8; 16]| password_text.map(|text| passwords::hash(&self.codes, &salt, text));
        let lock = |name: &str| {
            let lock = payload.get(name).filter(|lock| lock.is_object());
            lock.map(|lock| Arc::from(lock.to_string()))
        };
        let join = JoinPrivateRoom {
            session,
            code,
            password: salt.value.and_then(|(salt, ..)| hash(salt?)),
            packs: lock("clientPackLock"),
            assets: lock("clientAssetLock"),
            watches: event == Event::JoinPrivateRoomAsSpectator,
        };
        Ok(join.into())
    }

    fn current_room_of(
        &self,
        event: Event,
        session: &SessionKey,
    ) -> Result<Arc<PrivateRoom>, AckError> {
        let private_room =
            self.cluster.read(|machine, _| machine.private_room_of(session).cloned()).value;
        private_room.ok_or_else(|| from_rejection(event, &PrivateRoomRejection::NotMember.into()))
    }

    /// Proposes a command and waits until its effects have been delivered to the local sockets.
    pub(super) async fn commit_and_notify(
        &self,
        req: &EventRequest,
        command: Command,
    ) -> Result<Reply, ProposeError> {
        let (request, key) = (self.cluster.next_request(), req.key.clone());
        let span = req.responder.span().start_proposal(request);
        let result = self.cluster.submit_with_deadline(req.deadline, request, command, key).await;
        span.end(&result);
        let committed = result?;
        let reply = committed.outcome.map_err(ProposeError::Rejected)?;
        self.wait_until_delivered(committed.index).await;
        Ok(reply)
    }

    /// Waits, with a timeout, until everything up to `index` has been delivered to the local sockets.
    async fn wait_until_delivered(&self, index: u64) {
        let mut delivered = self.delivered.clone();
        let seen = delivered.wait_for(|delivered| *delivered >= index);
        let _ = timeout(ACK_TIMEOUT, seen).await;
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
                let private_room =
                    self.cluster.read(|machine, _| machine.private_room(code).cloned()).value;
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

    async fn private_room_info(&self, req: EventRequest) {
        let (event, session) = (req.responder.event(), &req.socket.session);
        let unknown = || from_rejection(event, &PrivateRoomRejection::Unknown.into());
        let Some(code) = self.room_code(req.payload()) else {
            return req.responder.reject(unknown());
        };
        let found = self.cluster.read(|machine, records| {
            let room = machine.private_room(&code);
            let room = room.filter(|it| !machine.hides_private_room(records, it, session));
            (room.cloned(), machine.departure_of(session).cloned())
        });
        // Clients treat this ack as an update, so it must not overtake earlier notifications.
        self.wait_until_delivered(found.index).await;
        let address = &req.socket.address;
        let is_blocked = self.guesses.is_blocked(address, session.player);
        let (private_room, departure) = found.value;
        let was_away = match departure {
            Some(Departure::PrivateRoom { code: left, was_away }) if left == code => Some(was_away),
            _ => None,
        };
        match private_room {
            Some(private_room) if private_room.member(session).is_some() => {
                req.responder.success(PrivateRoomInfo::new(&private_room, Some(session)));
            }
            // The page of a member who was removed while disconnected still shows the room, until it gets this event.
            _ if was_away == Some(true) && !req.socket.record_departure_notice() => {
                push_not_a_member(&req.socket);
                req.responder.success(Json::Null);
            }
            Some(private_room) if !is_blocked => {
                req.responder.success(PrivateRoomInfo::new(&private_room, None));
            }
            // After an error a client keeps polling forever; after null it forgets the room.
            None if was_away.is_some() => {
                req.responder.success(Json::Null);
            }
            _ if is_blocked => req.responder.reject(errors::too_many_guesses()),
            _ => {
                self.guesses.record_miss(address, session.player, &code);
                // A former member is unknown if the room closed long ago.
                if req.socket.client_chose_id
                    && req.socket.is_resumed()
                    && self.current_room_of(event, session).is_err()
                {
                    push_not_a_member(&req.socket);
                }
                req.responder.reject(unknown());
            }
        }
    }

    /// Acks with the session's room. If a disconnected session of the same player is in a room, this session takes its
    /// place.
    async fn current_private_room(&self, req: EventRequest) {
        let session = req.socket.session.clone();
        let read_room = || {
            self.cluster.read(|machine, _| {
                let is_elsewhere = machine.private_rooms_of(session.player).next().is_some();
                (machine.private_room_of(&session).cloned(), is_elsewhere)
            })
        };
        let mut found = read_room();
        if let (None, true) = &found.value {
            let change = PrivateRoomChange::Return;
            let command = ChangePrivateRoom { session: session.clone(), change }.into();
            // If this is rejected, the place presumably still belongs to the other session.
            if self.commit_and_notify(&req, command).await.is_ok() {
                found = read_room();
            }
        }
        self.wait_until_delivered(found.index).await;
        let (private_room, _) = found.value;
        req.responder.success(
            private_room
                .as_ref()
                .map(|private_room| PrivateRoomInfo::new(private_room, Some(&session))),
        );
        // A page that is reloaded on the result of a battle shows an empty battle until it gets this event.
        if !req.socket.record_page_load()
            && !req.socket.is_extended
            && self.sessions.room(&session).is_none()
            && let Some(private_room) = private_room.filter(|it| it.is_waiting())
            && let Some(result) = &private_room.last_result
            && result.players.as_slice().contains(&session.player)
        {
            req.socket.room_closed(result.room);
        }
    }
}

/// Makes the web page leave a room that it still shows.
pub(super) fn push_not_a_member(socket: &LocalSocket) {
    let reason = socket.language.text("你已不在该房间中");
    socket.push(Push::PrivateRoomEvent, &PrivateRoomEvent::RoomClosed { reason });
}

fn target(event: Event, payload: &Json) -> Result<PlayerId, AckError> {
    let id = payload.get("targetPlayerId").and_then(|id| PlayerId::deserialize(id).ok());
    id.ok_or_else(|| from_rejection(event, &PrivateRoomRejection::TargetUnknown.into()))
}
