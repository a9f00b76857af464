//! Handlers for the events that request, list, open and close correspondence battles (docs/protocol §3.14). Once a
//! battle is open, it is played like any other.

use serde::Deserialize as _;
use serde_json::{Value as Json, json};
use serverv2_base::events::Event;
use serverv2_battle::admission::{SubmittedTeam, TeamPurpose};
use serverv2_battle::engine::TeamRejection;
use serverv2_machine::limits::CORRESPONDENCE_PER_PLAYER_MAX;
use serverv2_machine::{
    Added, Command, CorrespondenceView, LeaveCorrespondence, LeaveQueue, Machine, NanoId,
    OpenCorrespondence, PostTicket, Posted, PrivateRoomRejection, Rejection, Reply, RoomId,
    RuleSetChoice, SeatRange, SessionKey, Terms, WantedOpponent,
};
use serverv2_raft::ProposeError;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::{ACK_TIMEOUT, EventRequest, Gateway, rematches};
use crate::sockets::correspondence::{Correspondence, invitation_code, parse_invitation};
use crate::sockets::socket::Responder;
use crate::sockets::wire::{AckError, Status, unavailable_error};

impl Gateway {
    pub(super) async fn handle_correspondence_event(&self, req: EventRequest) {
        let (event, player) = (req.responder.event(), req.socket.session.player);
        if !req.socket.is_proven() {
            return req
                .responder
                .reject(refusal(event, &ProposeError::Rejected(Rejection::TokenRequired)));
        }
        let command = match event {
            Event::RequestCorrespondence => self.ticket_command(&req).await,
            Event::CancelCorrespondence => self.cancel_command(&req),
            Event::OpenBattle => self.open_command(&req).await,
            Event::CloseBattle => {
                return match self.close_battle(&req.socket.session).await {
                    Ok(()) => req.responder.success(Status::new("CLOSED")),
                    Err(error) => req.responder.reject(refusal(event, &error)),
                };
            }
            _ => {
                let list = self.cluster.read_linearizable(|machine, records| {
                    Correspondence::of(machine, records, player, self.cluster.log_time())
                });
                return match list.await {
                    Ok(list) => req.responder.success(list.value),
                    Err(error) => req.responder.reject(refusal(event, &error)),
                };
            }
        };
        match command {
            Err(error) => self.reject(req, error).await,
            Ok(command) => match self.commit_and_notify(&req, command).await {
                Ok(reply) => ack(req.responder, &reply),
                Err(error) => req.responder.reject(refusal(event, &error)),
            },
        }
    }

    async fn ticket_command(&self, req: &EventRequest) -> Result<Command, AckError> {
        let (event, payload, session) = (req.responder.event(), req.payload(), &req.socket.session);
        let active = self.active_pack().await.ok_or_else(|| unavailable_error(event))?;
        let rematch = self.wanted_rematch(req).await?;
        let (opponent, choice) = match (&rematch, payload["invitation"].as_str()) {
            (Some(it), _) => (WantedOpponent::Anyone, RuleSetChoice::Named(it.rule_set.clone())),
            (None, Some(code)) => self.invitation(event, code).await?,
            (None, None) => {
                let is_invitation = payload["invite"] == true;
                let id = payload["ruleSetId"].as_str();
                let is_wanted = |it: &&serverv2_battle::rulesets::RuleSet| {
                    it.clocks().is_correspondence() && id.is_none_or(|id| id == it.id())
                };
                let rule_set =
                    active.engine.rule_sets().iter().find(is_wanted).ok_or_else(|| {
                        AckError::new(
                            "INVALID_RULESET",
                            "No rule set with this id has `correspondence = true`.",
                        )
                    })?;
                (
                    if is_invitation { WantedOpponent::Invited } else { WantedOpponent::Anyone },
                    RuleSetChoice::Named(rule_set.queue().rule_set),
                )
            }
        };
        let name = self.cluster.read(|it, records| it.display_name(records, session)).value;
        let candidate = SubmittedTeam::named(session.player, &name, payload["team"].clone());
        let bad_team = |it: TeamRejection| AckError::new("TEAM_VALIDATION_FAILED", it.to_string());
        let bad_config = |text| AckError::new("INVALID_CONFIG", text);
        let resolved = active.resolve(choice).map_err(bad_team)?;
        let resolved = match &opponent {
            WantedOpponent::Invited => resolved.with_options(payload.get("options")).await,
            _ if !(payload["seats"].is_null() && payload["options"].is_null()) => {
                Err("Only an invitation can have `seats` and `options`.".to_owned())
            }
            WantedOpponent::Inviter(host) => {
                let offered =
                    self.cluster.read(|it, _| Some(it.ticket(host)?.invitation.terms.clone()));
                resolved.with_stored(&offered.value.unwrap_or_default()).await
            }
            WantedOpponent::Anyone => Ok(resolved.with_rematch(rematch.as_ref())),
        };
        let resolved = resolved.map_err(bad_config)?;
        let team = resolved.admit(candidate, TeamPurpose::Battle).await.map_err(bad_team)?;
        req.socket
            .check_range(resolved.seats())
            .map_err(|text| AckError::new("INVALID_STATE", text))?;
        let terms = Added(match opponent {
            WantedOpponent::Invited => {
                let size =
                    invitation_size(resolved.seats(), &payload["seats"]).map_err(bad_config)?;
                Terms::new(size, resolved.options.clone())
            }
            _ => Terms::default(),
        });
        let sender = (session.clone(), req.socket.id.clone());
        let mut request = self.join_checked(sender, &resolved, team).await;
        *request.rematch_of = rematch.map(|it| it.of);
        Ok(PostTicket { request, opponent, terms }.into())
    }

    /// Looks up an invitation, which may just have been created through another node.
    async fn invitation(
        &self,
        event: Event,
        code: &str,
    ) -> Result<(WantedOpponent, RuleSetChoice), AckError> {
        let unknown =
            || refusal(event, &ProposeError::Rejected(PrivateRoomRejection::Unknown.into()));
        let inviter = parse_invitation(code).ok_or_else(unknown)?;
        let found = self.cluster.read_linearizable(|machine, _| {
            Some(machine.ticket(&inviter)?.queue?.0.rule_set.clone())
        });
        let found = found.await.map_err(|error| refusal(event, &error))?;
        let rule_set = found.value.ok_or_else(unknown)?;
        Ok((WantedOpponent::Inviter(inviter), RuleSetChoice::Named(rule_set)))
    }

    fn cancel_command(&self, req: &EventRequest) -> Result<Command, AckError> {
        let id = NanoId::deserialize(&req.payload()["ticketId"]);
        let id =
            id.map_err(|_| AckError::new(req.responder.event().error_code(), "INVALID_PAYLOAD"))?;
        let key =
            |is_invitation| SessionKey::for_ticket(req.socket.session.player, id, is_invitation);
        let is_invitation = self.cluster.read(|machine, _| machine.ticket(&key(true)).is_some());
        Ok(LeaveQueue { session: key(is_invitation.value) }.into())
    }

    async fn open_command(&self, req: &EventRequest) -> Result<Command, AckError> {
        let (event, session) = (req.responder.event(), &req.socket.session);
        let room = RoomId::deserialize(&req.payload()["roomId"]);
        let room =
            room.map_err(|_| refusal(event, &ProposeError::Rejected(Rejection::RoomUnknown)))?;
        let read = self.cluster.read(|machine, records| {
            let is_room_playing =
                machine.private_room_of(session).is_some_and(|it| !it.is_waiting());
            (CorrespondenceView::new(records).get(room), is_room_playing)
        });
        let (row, is_room_playing) = read.value;
        let own = row.filter(|it| it.players.as_slice().contains(&session.player));
        // Without a live seat, a member follows their room's battle, and would take this end for that battle's.
        if is_room_playing && own.as_ref().is_some_and(|it| it.end.is_some()) {
            let details = "Leave your private room first, or wait until its battle has ended.";
            return Err(AckError::new("INVALID_STATE", details));
        }
        let checked = own.iter().try_for_each(|it| req.socket.check_seats(it.players.count()));
        checked.map_err(|text| AckError::new("INVALID_STATE", text))?;
        self.close_battle(session).await.map_err(|error| refusal(event, &error))?;
        Ok(OpenCorrespondence { room, session: Some(session.clone()) }.into())
    }

    /// Leaves the correspondence battle that a session has open, and waits until its last message has been sent.
    async fn close_battle(&self, session: &SessionKey) -> Result<(), ProposeError> {
        let open_battle = |machine: &Machine| {
            let room = machine.room(machine.seat_of(session)?.0)?;
            room.setup.clocks.is_correspondence().then_some((room.id, room.is_live()))
        };
        let Some((room, is_live)) = self.cluster.read(|machine, _| open_battle(machine)).value
        else {
            return Ok(());
        };
        if is_live {
            self.commit_and_deliver(LeaveCorrespondence { session: session.clone() }.into())
                .await?;
        }
        let (done, sent) = oneshot::channel();
        self.host.after(room, move || _ = done.send(()));
        let _ = timeout(ACK_TIMEOUT, sent).await;
        Ok(())
    }

    /// Makes a battle readable on this node: waits for one that another node has just created, and loads one that is
    /// idle.
    pub async fn load_battle(&self, room: RoomId) {
        if self.cluster.read(|machine, _| machine.room(room).is_none()).value {
            // Without a leader, the local state is used.
            let _ = self.cluster.read_linearizable(|_, _| ()).await;
        }
        let game = self.cluster.read(|_, records| CorrespondenceView::new(records).get(room)).value;
        if game.is_some_and(|game| game.due.is_some()) {
            // After a failure, the caller finds no room.
            let _ =
                self.commit_and_deliver(OpenCorrespondence { room, session: None }.into()).await;
        }
    }
}

/// Returns the size that the author of an invitation has chosen.
fn invitation_size(range: SeatRange, seats: &Json) -> Result<SeatRange, String> {
    let count = match seats {
        Json::Null => Some(range.queue_min()),
        count => usize::deserialize(count).ok().filter(|it| range.contains(*it)),
    };
    let seats = count.and_then(|count| SeatRange::new(count, count));
    seats.ok_or_else(|| format!("`seats` must be {range}."))
}

/// Sends the ack for a command or its retry.
pub(super) fn ack(responder: Responder, reply: &Reply) {
    match (responder.event(), reply) {
        (Event::RequestCorrespondence, Reply::Posted(Posted { ticket, is_invitation, room })) => {
            let code = is_invitation.then(|| invitation_code(responder.session().player, *ticket));
            responder.success(json!({"ticketId": ticket, "invitation": code, "roomId": room}));
        }
        (Event::CancelCorrespondence, Reply::Done(_)) => responder.success(Status::CANCELED),
        (Event::OpenBattle, Reply::Done(_)) => responder.success(Status::new("OPENED")),
        _ => responder.error("INVALID_REQUEST_ID"),
    }
}

/// The explanation for a guest who has connected without a token.
pub(super) const NEEDS_TOKEN: &str = "Correspondence battles need a player with a token. A guest gets one from /api/v1/auth/claim-guest.";

fn refusal(event: Event, error: &ProposeError) -> AckError {
    let ProposeError::Rejected(rejection) = error else { return unavailable_error(event) };
    let (code, details) = match rejection {
        Rejection::TokenRequired => ("AUTHENTICATION_REQUIRED", NEEDS_TOKEN),
        Rejection::RoomUnknown => ("ROOM_NOT_FOUND", "You have no such battle."),
        Rejection::RematchUnavailable => return rematches::unavailable(),
        Rejection::ClusterBusy => return AckError::busy(),
        Rejection::CorrespondenceFull => {
            let details = format!(
                "You can have {CORRESPONDENCE_PER_PLAYER_MAX} battles and requests at once."
            );
            return AckError::new("GAMES_FULL", details);
        }
        Rejection::PrivateRoom(PrivateRoomRejection::Unknown) => {
            ("INVITATION_NOT_FOUND", "This invitation was accepted or withdrawn, or has expired.")
        }
        Rejection::PrivateRoom(PrivateRoomRejection::TargetIsSelf) => {
            ("OWN_INVITATION", "This is your own invitation. Send it to a friend.")
        }
        Rejection::PrivateRoom(PrivateRoomRejection::InBattle) => {
            ("INVALID_STATE", "Finish your live battle first.")
        }
        Rejection::PrivateRoom(PrivateRoomRejection::Queued) => {
            ("INVALID_STATE", "Leave the queue first.")
        }
        Rejection::PrivateRoom(PrivateRoomRejection::RulesChanged) => {
            ("INVALID_STATE", "The rules have just changed. Try again.")
        }
        other => (event.error_code(), other.code()),
    };
    AckError::new(code, details)
}
