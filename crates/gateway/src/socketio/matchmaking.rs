//! Handlers for the events that ask for an opponent: `joinMatchmaking` and its rematches (docs/protocol §3.5.2, 3.15), and
//! the events of correspondence battles (§3.14).

use serde::Deserialize as _;
use serde_json::Value as Json;
use serverv2_base::events::Event;
use serverv2_battle::admission::SubmittedTeam;
use serverv2_machine::{NanoId, PackRef, Rejection, RoomId};
use serverv2_service::correspondence::WantedBattle;
use serverv2_service::matchmaking::WantedQueue;
use serverv2_service::{Error, Responder as _};

use super::arguments::{GAME, REMATCH_OF, whole_team};
use super::{EventRequest, Gateway, count};
use crate::sockets::correspondence::Correspondence;
use crate::sockets::wire::Status;

impl Gateway {
    /// `text` is the event as it was received.
    pub(super) async fn join_matchmaking(
        &self,
        req: EventRequest,
        payload: Option<Json>,
        text: &str,
    ) {
        let (fields, player) = (payload.as_ref().unwrap_or(&Json::Null), req.socket.session.player);
        let rematch_of = match rematch_of(fields) {
            Ok(of) => of,
            Err(error) => return req.responder.fail(&error),
        };
        let rule_set = fields["ruleSetId"].as_str().map(str::to_owned);
        let game = named_game(fields).map(str::to_owned);
        let wanted =
            WantedQueue { game, rule_set, knows_rule_sets: is_wrapped(fields), rematch_of };
        let team = |pack: &PackRef| {
            SubmittedTeam::queued(
                player,
                payload,
                pack.is_scripted().then(|| whole_team(text)).flatten(),
            )
        };
        if let Some(matched) = self.service.join_queue(req, wanted, team).await {
            matched.responder.success(Status::QUEUED);
        }
    }

    pub(super) async fn decline_rematch(&self, req: EventRequest, payload: &Json) {
        match RoomId::deserialize(&payload["roomId"]) {
            Ok(of) => self.service.decline_rematch(req, of).await,
            Err(_) => req.responder.error("INVALID_PAYLOAD"),
        }
    }

    pub(super) async fn handle_correspondence_event(&self, req: EventRequest, payload: &Json) {
        let games = match self.service.correspondence(&req) {
            Ok(games) => games,
            Err(error) => return req.responder.fail(&error),
        };
        let committed = match req.responder.event() {
            Event::RequestCorrespondence => {
                async { games.request(wanted_battle(payload)?).await }.await
            }
            Event::CancelCorrespondence => match NanoId::deserialize(&payload["ticketId"]) {
                Ok(ticket) => games.cancel(ticket).await,
                Err(_) => return req.responder.error("INVALID_PAYLOAD"),
            },
            Event::OpenBattle => match RoomId::deserialize(&payload["roomId"]) {
                Ok(room) => games.open(room).await,
                Err(_) => Err(Error::Rejected(Rejection::RoomUnknown)),
            },
            Event::CloseBattle => {
                let closed = games.close().await;
                return req.responder.answer(closed.map(|()| Status::new("CLOSED")));
            }
            _ => {
                let (cluster, player) = (&self.service.cluster, req.socket.session.player);
                let list = cluster.read_linearizable(|machine, records| {
                    Correspondence::of(machine, records, player, cluster.log_time())
                });
                return req.responder.answer(list.await.map(|it| it.value).map_err(Error::from));
            }
        };
        match committed {
            Ok(reply) => req.responder.committed(&reply),
            Err(error) => self.reject(req, error).await,
        }
    }
}

fn wanted_battle(payload: &Json) -> Result<WantedBattle<'_>, Error> {
    Ok(WantedBattle {
        rematch_of: rematch_of(payload)?,
        invitation: payload["invitation"].as_str(),
        invites: payload["invite"] == true,
        game: named_game(payload),
        rule_set: payload["ruleSetId"].as_str(),
        team: &payload["team"],
        seats: count(&payload["seats"]),
        options: &payload["options"],
    })
}

/// Returns the `game` of a payload. A value that is no text is no game's id, and so does not get the default game.
pub(super) fn named_game(payload: &Json) -> Option<&str> {
    Some(&payload[GAME]).filter(|it| !it.is_null()).map(|it| it.as_str().unwrap_or("?"))
}

fn rematch_of(payload: &Json) -> Result<Option<RoomId>, Error> {
    Option::deserialize(&payload[REMATCH_OF])
        .map_err(|_| Error::Rejected(Rejection::RematchUnavailable))
}

/// Whether the payload of `joinMatchmaking` has the form that newer clients send (docs/protocol §10.1).
pub(super) fn is_wrapped(payload: &Json) -> bool {
    payload.get("playerSchema").is_some()
}
