//! Documents the events of correspondence battles.

use serde_json::json;
use serverv2_base::events::Event;
use serverv2_battle::schema::NanoIdText;

use super::{EventDoc, schema_ref, status};
use crate::sockets::correspondence::Correspondence;
use crate::sockets::wire::Status;

pub(super) fn event_doc(event: Event) -> EventDoc {
    let id = schema_ref::<NanoIdText>;
    let with_id =
        |name: &str| json!({"type": "object", "required": [name], "properties": {name: id()}});
    let (about, payload, data, codes): (_, _, _, &[&str]) = match event {
        Event::RequestCorrespondence => (
            (
                "Ask for a correspondence battle.",
                "The request waits for up to 30 days, also while its player is offline.",
            ),
            Some(json!({"type": "object", "properties": {
                "game": {"type": "string", "description": "Defaults to the connection's game. An invitation or a rematch has its own."},
                "ruleSetId": {"type": "string", "description": "Defaults to the first correspondence rule set."},
                "team": {"description": "The team, if the game has teams."},
                "invite": {"type": "boolean", "description": "Waits for a friend instead of for any opponent."},
                "seats": {"type": "integer", "description": "With `invite`, the number of players. Defaults to the smallest that has an opponent."},
                "options": {"type": "object", "description": "With `invite`, values for the rule set's options."},
                "invitation": {"type": "string", "description": "The code of an invitation to accept."},
                "rematchOf": {"type": "string", "description": "An ended battle, to offer or accept its rematch."},
            }})),
            json!({"type": "object", "required": ["ticketId", "invitation", "roomId"], "properties": {
                "ticketId": id(),
                "invitation": {"type": ["string", "null"], "description": "With `invite`, the code for the friend."},
                "roomId": {"oneOf": [id(), {"type": "null"}], "description": "The battle, if it has started at once."},
            }}),
            &[
                "AUTHENTICATION_REQUIRED",
                "INVALID_RULESET",
                "INVALID_CONFIG",
                "TEAM_VALIDATION_FAILED",
                "GAMES_FULL",
                "GAME_UNKNOWN",
                "INVITATION_NOT_FOUND",
                "OWN_INVITATION",
                "REMATCH_UNAVAILABLE",
                "INVALID_STATE",
                "CLUSTER_BUSY",
            ],
        ),
        Event::CancelCorrespondence => (
            (
                "Withdraw a request for a correspondence battle.",
                "Also succeeds if it no longer exists.",
            ),
            Some(with_id("ticketId")),
            status(Status::CANCELED),
            &["AUTHENTICATION_REQUIRED"],
        ),
        Event::OpenBattle => (
            (
                "Open one of the player's correspondence battles.",
                "The server sends it as after a reconnect. It closes the one that this session had open.",
            ),
            Some(with_id("roomId")),
            status(Status::new("OPENED")),
            &["AUTHENTICATION_REQUIRED", "ROOM_NOT_FOUND", "INVALID_STATE"],
        ),
        Event::CloseBattle => (
            (
                "Leave the open correspondence battle for now.",
                "The battle goes on. A disconnect does the same.",
            ),
            None,
            status(Status::new("CLOSED")),
            &["AUTHENTICATION_REQUIRED"],
        ),
        _ => (
            (
                "List the player's correspondence battles.",
                "Ask again after `correspondenceChanged`.",
            ),
            None,
            schema_ref::<Correspondence>(),
            &["AUTHENTICATION_REQUIRED"],
        ),
    };
    EventDoc { about, payload, data: Some(data), codes }
}
