//! Handlers for private room events (contract 3.11), which turn them into commands.
//!
//! Clients rely on all members being notified of a change before its requester is acked. An ack therefore waits until
//! this node has delivered the command's effects, and a read never returns a room state that the local members have not
//! been notified of.

mod config;
pub(super) mod former;
mod refusals;
mod teams;

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value as Json, json};
use serverv2_machine::{
    ChangeParty, Command, InParty, JoinParty, OpenParty, Party, PartyChange, PartyCode,
    PartyRefusal, PlayerId, Rejection, Reply, SessionKey,
};
use serverv2_raft::ProposeError;
use tokio::time::timeout;

use self::config::Wanted;
use self::refusals::refusal;
pub(super) use self::teams::purpose;
use serverv2_base::events::{Event, Push};
use serverv2_battle::team::gate::Purpose;
use serverv2_stores::credentials::passwords;

use super::{ANSWER_TIMEOUT, Asked, Gateway};
use crate::announce::{Announcement, To};
use crate::sockets::parties::{PartyEvent, PartyInfo, SessionInfo, battle_mode};
use crate::sockets::socket::{LocalSocket, Responder};
use crate::sockets::wire::{Refusal, Status, unavailable_error};

/// Maximum number of attempts for a change if the rules keep changing concurrently.
const TRIES: usize = 3;
/// Maximum size of a peer signal, in bytes.
pub const SIGNAL_BYTES_MAX: usize = 48 * 1024;

impl Gateway {
    /// Handles a private room event.
    pub(super) async fn serve_party(&self, asked: Asked) {
        match asked.responder.event() {
            Event::GetPrivateRoomInfo => self.party_info(asked).await,
            Event::GetCurrentPrivateRoom => self.current_party(asked).await,
            Event::SendPrivateRoomPeerSignal => self.signal(asked).await,
            _ => self.change_party(asked).await,
        }
    }

    async fn change_party(&self, asked: Asked) {
        let active_pack = || self.cluster.read(|machine, _| machine.active_pack().cloned()).value;
        for _ in 0..TRIES {
            let (event, pack) = (asked.responder.event(), active_pack());
            let command = match self.party_command(event, &asked).await {
                Ok(command) => command,
                Err(refusal) => return self.refuse(asked, refusal).await,
            };
            match self.commit_told(&asked, command).await {
                Ok(reply) => {
                    self.answer_party(asked.responder, &reply);
                    // If a pack was activated meanwhile, its recheck may have run before this change.
                    if pack != active_pack() {
                        self.recheck_player(&asked.socket.session).await;
                    }
                    return;
                }
                // The change was validated against rules that have since changed, so retry.
                Err(ProposeError::Rejected(Rejection::Party(PartyRefusal::OtherRules))) => {}
                Err(ProposeError::Rejected(rejection)) => {
                    return asked.responder.refuse(refusal(event, &rejection));
                }
                Err(_) => return asked.responder.refuse(unavailable_error(event)),
            }
        }
        let event = asked.responder.event();
        asked.responder.refuse(refusal(event, &PartyRefusal::OtherRules.into()));
    }

    /// Validates an event and builds the command to propose.
    async fn party_command(&self, event: Event, asked: &Asked) -> Result<Command, Refusal> {
        let (socket, payload) = (&asked.socket, asked.payload());
        let session = socket.session.clone();
        let change = match event {
            Event::CreatePrivateRoom => {
                let wanted = Wanted::read(payload.get("config").unwrap_or(payload))?;
                let config = wanted.config(None, &self.codes, self.rule_set_finder().await)?;
                return Ok(OpenParty { session, config }.into());
            }
            Event::JoinPrivateRoom | Event::JoinPrivateRoomAsSpectator => {
                return self.join_party(event, socket, payload);
            }
            Event::StartPrivateRoomBattle => {
                let party = self.own_party(event, &session)?;
                return self.start_party(&party, &session, &payload["hostTeam"]).await;
            }
            Event::LeavePrivateRoom => PartyChange::Leave,
            Event::TogglePrivateRoomReady => {
                let party = self.own_party(event, &session)?;
                let rule_set = party.config.rule_set.clone();
                let team = match payload.get("team") {
                    None | Some(Json::Null) => None,
                    Some(pets) => {
                        Some(self.party_team(&party, &session, pets, purpose(&party)).await?)
                    }
                };
                PartyChange::GetReady { team, rule_set }
            }
            Event::SwitchToSpectator => PartyChange::Watch,
            Event::SwitchToPlayer => {
                let party = self.own_party(event, &session)?;
                let pets = payload.get("team").unwrap_or(&Json::Null);
                PartyChange::Play {
                    team: self.party_team(&party, &session, pets, Purpose::Seat).await?,
                }
            }
            Event::UpdatePrivateRoomRuleSet => {
                let id =
                    payload.get("ruleSetId").and_then(Json::as_str).filter(|id| !id.is_empty());
                let id = id.ok_or_else(refusals::no_rule_set)?;
                PartyChange::SetRules { rule_set: self.rule_set_finder().await(Some(id)) }
            }
            Event::UpdatePrivateRoomConfig => {
                let party = self.own_party(event, &session)?;
                let wanted = Wanted::read(payload.get("config").unwrap_or(payload))?;
                let anew = wanted.names_rules();
                let before = Some(&party.config);
                let config = wanted.config(before, &self.codes, self.rule_set_finder().await)?;
                PartyChange::Configure { config, anew }
            }
            Event::TransferPrivateRoomHost => PartyChange::HandOver { to: target(event, payload)? },
            _ => PartyChange::Kick { player: target(event, payload)? },
        };
        Ok(ChangeParty { session, change }.into())
    }

    fn join_party(
        &self,
        event: Event,
        socket: &LocalSocket,
        payload: &Json,
    ) -> Result<Command, Refusal> {
        let unknown = || refusal(event, &PartyRefusal::Unknown.into());
        let session = socket.session.clone();
        let code = room_code(payload).ok_or_else(unknown)?;
        let salt = self.cluster.read(|machine, _| {
            let party = machine.party(&code)?;
            Some(party.config.password.map(|password| password.salt))
        });
        if salt.value.is_none() {
            self.guesses.note(&socket.address, &code);
        }
        if self.guesses.are_too_many(&socket.address) {
            return Err(unknown());
        }
        let given = payload.get("password").and_then(Json::as_str);
        let hash = |salt: [u8; 16]| given.map(|text| passwords::hash(&self.codes, &salt, text));
        let lock = |name: &str| {
            let lock = payload.get(name).filter(|lock| lock.is_object());
            lock.map(|lock| Arc::from(lock.to_string()))
        };
        let join = JoinParty {
            session,
            code,
            password: salt.value.flatten().and_then(hash),
            packs: lock("clientPackLock"),
            assets: lock("clientAssetLock"),
            watches: event == Event::JoinPrivateRoomAsSpectator,
        };
        Ok(join.into())
    }

    fn own_party(&self, event: Event, session: &SessionKey) -> Result<Arc<Party>, Refusal> {
        let party = self.cluster.read(|machine, _| machine.party_of(session).cloned()).value;
        party.ok_or_else(|| refusal(event, &PartyRefusal::NotIn.into()))
    }

    /// Proposes a command and waits until its effects have been delivered to the local sockets.
    async fn commit_told(&self, asked: &Asked, command: Command) -> Result<Reply, ProposeError> {
        let (request, key) = (self.cluster.next_request(), asked.key.clone());
        let committed = self.cluster.submit_by(asked.deadline, request, command, key).await?;
        let reply = committed.outcome.map_err(ProposeError::Rejected)?;
        self.delivered_up_to(committed.index).await;
        Ok(reply)
    }

    /// Waits, with a timeout, until everything up to `index` has been delivered to the local sockets.
    async fn delivered_up_to(&self, index: u64) {
        let mut delivered = self.delivered.clone();
        let seen = delivered.wait_for(|delivered| *delivered >= index);
        let _ = timeout(ANSWER_TIMEOUT, seen).await;
    }

    /// Sends the ack for a change or its retry.
    pub(super) fn answer_party(&self, responder: Responder, reply: &Reply) {
        let status = |status: &'static str| Status::of(status);
        match (responder.event(), reply) {
            (Event::CreatePrivateRoom, Reply::InParty(InParty { code, .. })) => {
                responder.success(json!({"roomCode": code}));
            }
            (Event::StartPrivateRoomBattle, Reply::InParty(InParty { code, battle })) => {
                let party = self.cluster.read(|machine, _| machine.party(code).cloned()).value;
                let host = party.as_ref().and_then(|party| party.battle_host());
                let mut started = json!({"battleMode": battle_mode(battle.is_none())});
                if let Some(battle) = battle {
                    started["battleRoomId"] = json!(battle);
                }
                if let Some(host) = host {
                    started["battleHost"] = json!(SessionInfo::from(host));
                }
                responder.success(started);
            }
            (Event::JoinPrivateRoom | Event::JoinPrivateRoomAsSpectator, _) => {
                responder.success(status("JOINED"));
            }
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

    async fn party_info(&self, asked: Asked) {
        let (event, session) = (asked.responder.event(), &asked.socket.session);
        let unknown = || refusal(event, &PartyRefusal::Unknown.into());
        let Some(code) = room_code(asked.payload()) else {
            return asked.responder.refuse(unknown());
        };
        let found = self.cluster.read(|machine, _| machine.party(&code).cloned());
        // Clients treat this ack as an update, so it must not overtake earlier notifications.
        self.delivered_up_to(found.index).await;
        let address = &asked.socket.address;
        match found.value {
            Some(party) if party.member(session).is_some() => {
                asked.responder.success(PartyInfo::of(&party, Some(session)));
            }
            Some(party) if !self.guesses.are_too_many(address) => {
                asked.responder.success(PartyInfo::of(&party, None));
            }
            // After an error a client keeps polling forever; after null it forgets the room.
            None if self.former.was_in(session.player, &code) => {
                asked.responder.success(Json::Null);
            }
            _ => {
                self.guesses.note(address, &code);
                asked.responder.refuse(unknown());
            }
        }
    }

    /// Acks with the session's room. If a disconnected session of the same player is in a room, this session takes its
    /// place.
    async fn current_party(&self, asked: Asked) {
        let session = asked.socket.session.clone();
        let look = || {
            self.cluster.read(|machine, _| {
                let is_elsewhere = machine.parties_of(session.player).next().is_some();
                (machine.party_of(&session).cloned(), is_elsewhere)
            })
        };
        let mut found = look();
        if let (None, true) = &found.value {
            let change = PartyChange::Return;
            let command = ChangeParty { session: session.clone(), change }.into();
            // If this is rejected, the place presumably still belongs to the other session.
            if self.commit_told(&asked, command).await.is_ok() {
                found = look();
            }
        }
        self.delivered_up_to(found.index).await;
        let (party, _) = found.value;
        asked.responder.success(party.as_ref().map(|party| PartyInfo::of(party, Some(&session))));
    }

    /// Relays a peer signal to another browser without inspecting it.
    async fn signal(&self, asked: Asked) {
        let event = asked.responder.event();
        let party = match self.own_party(event, &asked.socket.session) {
            Ok(party) => party,
            Err(refusal) => return asked.responder.refuse(refusal),
        };
        if !party.config.is_among_peers {
            return asked.responder.refuse(refusals::no_signals());
        }
        let target = match target(event, asked.payload()) {
            Ok(target) => target,
            Err(refusal) => return asked.responder.refuse(refusal),
        };
        let wanted = asked.payload().get("targetSessionId").and_then(Json::as_str);
        let is_meant = |session: &SessionKey| {
            session.player == target && wanted.is_none_or(|id| session.session.as_str() == id)
        };
        let Some(to) = party.members().find(|member| is_meant(&member.session)) else {
            return asked.responder.refuse(refusals::no_target(party.member_of(target).is_some()));
        };
        let data = json!(PartyEvent::PeerSignal {
            room_code: party.code.as_str(),
            from: SessionInfo::from(&asked.socket.session),
            to: SessionInfo::from(&to.session),
            signal: asked.payload().get("signal").unwrap_or(&Json::Null),
            timestamp: serverv2_base::system::random::wall_ms(),
        });
        if data.to_string().len() > SIGNAL_BYTES_MAX {
            return asked.responder.error("PAYLOAD_TOO_LARGE");
        }
        let it = Announcement {
            to: To::Player(target),
            event: Push::PrivateRoomEvent.name().to_owned(),
            data,
        };
        match self.announcer.get() {
            Some(announcer) if announcer.announce(it).await.is_ok() => {
                asked.responder.success(Status::of("FORWARDED"));
            }
            _ => asked.responder.refuse(unavailable_error(event)),
        }
    }
}

/// Parses a room code as players type it, ignoring case and surrounding whitespace.
fn room_code(payload: &Json) -> Option<PartyCode> {
    payload.get("roomCode")?.as_str()?.trim().to_ascii_uppercase().parse().ok()
}

fn target(event: Event, payload: &Json) -> Result<PlayerId, Refusal> {
    let id = payload.get("targetPlayerId").and_then(|id| PlayerId::deserialize(id).ok());
    id.ok_or_else(|| refusal(event, &PartyRefusal::TargetUnknown.into()))
}
