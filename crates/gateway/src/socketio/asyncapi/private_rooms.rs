//! `AsyncAPI` documentation of the private room and spectator events.

use serde_json::{Value, json};
use serverv2_base::events::Event;
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::limits::PRIVATE_ROOM_SPECTATORS_MAX;

use super::{EventDoc, EventText, schema_ref, scripted, status};
use crate::sockets::private_rooms::{PrivateRoomInfo, SessionInfo};
use crate::sockets::wire::Status;

const MEMBER_ERRORS: &[&str] = &["NOT_IN_ROOM"];
const JOIN_ERRORS: &[&str] = &[
    "ROOM_NOT_FOUND",
    "RATE_LIMIT_EXCEEDED",
    "ALREADY_IN_ROOM",
    "INVALID_STATE",
    "INVALID_PASSWORD",
    "PACK_LOCK_MISMATCH",
    "ASSET_LOCK_MISMATCH",
    "ROOM_FULL",
    "KICKED_FROM_ROOM",
];

/// Returns the documentation of a private room or spectator event.
pub(super) fn event_doc(event: Event) -> EventDoc {
    let status_ack = |word| Some(status(Status::new(word)));
    let (payload, data, codes): (Option<Value>, Option<Value>, &'static [&'static str]) =
        match event {
            Event::CreatePrivateRoom => (
                Some(object(&[], &[("config", config())])),
                Some(object(&["roomCode"], &[("roomCode", code())])),
                &["ALREADY_IN_ROOM", "INVALID_STATE", "INVALID_CONFIG", "INVALID_RULESET"],
            ),
            Event::JoinPrivateRoom => (
                Some(object(
                    &["roomCode"],
                    &[
                        ("roomCode", typed_code()),
                        ("password", text()),
                        ("clientPackLock", lock()),
                        ("clientAssetLock", lock()),
                    ],
                )),
                status_ack("JOINED"),
                JOIN_ERRORS,
            ),
            Event::JoinPrivateRoomAsSpectator => (
                Some(object(
                    &["roomCode"],
                    &[
                        ("roomCode", typed_code()),
                        ("clientPackLock", lock()),
                        ("clientAssetLock", lock()),
                    ],
                )),
                status_ack("JOINED"),
                JOIN_ERRORS,
            ),
            Event::LeavePrivateRoom => (None, status_ack("LEFT"), MEMBER_ERRORS),
            Event::TogglePrivateRoomReady => (
                Some(object(&[], &[("team", team()), ("ready", ready()), ("asHost", as_host())])),
                status_ack("READY_TOGGLED"),
                &["NOT_IN_ROOM", "ROOM_NOT_FOUND", "INVALID_TEAM", "TEAM_VALIDATION_FAILED"],
            ),
            Event::StartPrivateRoomBattle => (
                Some(object(&[], &[("hostTeam", team())])),
                Some(object(
                    &["battleMode"],
                    &[
                        ("battleMode", json!({"enum": ["server", "p2p"]})),
                        ("battleRoomId", schema_ref::<NanoIdText>()),
                        ("battleHost", schema_ref::<SessionInfo<'static>>()),
                    ],
                )),
                &[
                    "NOT_IN_ROOM",
                    "INVALID_STATE",
                    "INVALID_TEAM",
                    "TEAM_VALIDATION_FAILED",
                    "CLUSTER_BUSY",
                ],
            ),
            Event::SendPrivateRoomPeerSignal => (
                Some(object(
                    &["targetPlayerId", "signal"],
                    &[
                        ("targetPlayerId", schema_ref::<NanoIdText>()),
                        ("targetSessionId", text()),
                        ("signal", json!({"type": "object"})),
                    ],
                )),
                status_ack("FORWARDED"),
                &["NOT_IN_ROOM", "INVALID_STATE", "PLAYER_NOT_FOUND", "SIGNAL_TARGET_NOT_FOUND"],
            ),
            Event::SwitchToSpectator => (
                Some(json!({"type": "object"})),
                status_ack("SWITCHED"),
                &["NOT_IN_ROOM", "INVALID_STATE", "PLAYER_NOT_FOUND"],
            ),
            Event::SwitchToPlayer => (
                Some(object(&[], &[("team", team())])),
                status_ack("SWITCHED"),
                &[
                    "NOT_IN_ROOM",
                    "INVALID_STATE",
                    "SPECTATOR_NOT_FOUND",
                    "PLAYER_LIMIT_REACHED",
                    "INVALID_TEAM",
                ],
            ),
            Event::GetPrivateRoomInfo => (
                Some(object(&["roomCode"], &[("roomCode", typed_code())])),
                Some(room_or_null()),
                &["ROOM_NOT_FOUND", "RATE_LIMIT_EXCEEDED"],
            ),
            Event::GetCurrentPrivateRoom => (None, Some(room_or_null()), &[]),
            Event::UpdatePrivateRoomRuleSet => (
                Some(object(&["ruleSetId"], &[("ruleSetId", text())])),
                status_ack("UPDATED"),
                &["NOT_IN_ROOM", "NOT_HOST", "INVALID_STATE", "INVALID_RULESET"],
            ),
            Event::UpdatePrivateRoomConfig => (
                Some(config()),
                status_ack("UPDATED"),
                &["NOT_IN_ROOM", "NOT_HOST", "INVALID_STATE", "INVALID_RULESET", "INVALID_CONFIG"],
            ),
            Event::TransferPrivateRoomHost => (
                Some(target()),
                status_ack("TRANSFERRED"),
                &["NOT_IN_ROOM", "NOT_HOST", "PLAYER_NOT_FOUND", "CANNOT_TRANSFER_TO_SELF"],
            ),
            Event::KickPlayerFromPrivateRoom => (
                Some(object(
                    &["targetPlayerId"],
                    &[
                        ("targetPlayerId", schema_ref::<NanoIdText>()),
                        ("undo", json!({"type": "boolean"})),
                    ],
                )),
                status_ack("KICKED"),
                &[
                    "NOT_IN_ROOM",
                    "NOT_HOST",
                    "PLAYER_NOT_FOUND",
                    "CANNOT_KICK_SELF",
                    "PLAYER_RECONNECTING",
                    "INVALID_STATE",
                ],
            ),
            Event::AddPrivateRoomBot => (
                Some(object(&[], &[("team", team()), ("count", count())])),
                status_ack("JOINED"),
                &[
                    "INVALID_CONFIG",
                    "NOT_IN_ROOM",
                    "NOT_HOST",
                    "ROOM_FULL",
                    "INVALID_STATE",
                    "INVALID_TEAM",
                    "TEAM_VALIDATION_FAILED",
                    "BOT_UNAVAILABLE",
                ],
            ),
            Event::ChoosePrivateRoomSeat => (
                Some(object(
                    &["seat"],
                    &[
                        ("seat", json!({"type": "integer", "minimum": 0})),
                        ("targetPlayerId", schema_ref::<NanoIdText>()),
                    ],
                )),
                status_ack("SEATED"),
                &[
                    "NOT_IN_ROOM",
                    "NOT_HOST",
                    "INVALID_STATE",
                    "INVALID_CONFIG",
                    "PLAYER_NOT_FOUND",
                    "SEAT_TAKEN",
                ],
            ),
            Event::JoinSpectateBattle => (
                Some(object(&["battleRoomId"], &[("battleRoomId", schema_ref::<NanoIdText>())])),
                status_ack("SPECTATING"),
                &[],
            ),
            _ => (Some(json!({"type": "object"})), status_ack("LEFT_SPECTATE"), &[]),
        };
    EventDoc { about: event_text(event), payload, data, codes }
}

fn object(required: &[&str], properties: &[(&str, Value)]) -> Value {
    let properties: serde_json::Map<_, _> =
        properties.iter().map(|(name, schema)| ((*name).to_owned(), schema.clone())).collect();
    let mut object = json!({"type": "object", "properties": properties});
    if !required.is_empty() {
        object["required"] = json!(required);
    }
    object
}

fn text() -> Value {
    json!({"type": "string"})
}

fn lock() -> Value {
    json!({"type": "object", "description": "Compared with the lock that the room requires."})
}

fn typed_code() -> Value {
    json!({"type": "string", "description": "The room code as typed or pasted. Case, spaces and punctuation are ignored."})
}

fn code() -> Value {
    json!({"type": "string", "minLength": 6, "maxLength": 6, "description": "Case-insensitive."})
}

fn target() -> Value {
    object(&["targetPlayerId"], &[("targetPlayerId", schema_ref::<NanoIdText>())])
}

fn team() -> Value {
    let pets = json!({"type": "array", "items": {"$ref": "#/components/schemas/PetSchema"}});
    scripted::or_value(&pets)
}

fn ready() -> Value {
    json!({"type": "boolean", "description": "Whether to get ready, if scripted rules have no teams. Defaults to false."})
}

fn count() -> Value {
    json!({"type": "integer", "description": "Seats bots until the room has this many. Defaults to 1."})
}

fn as_host() -> Value {
    json!({"type": "boolean", "description": "Lets the host of a persistent room get ready. Defaults to false."})
}

fn room_or_null() -> Value {
    json!({"oneOf": [schema_ref::<PrivateRoomInfo<'static>>(), {"type": "null"}]})
}

fn config() -> Value {
    object(
        &[],
        &[
            (
                "game",
                json!({"type": "string", "description": "Only for a new room. Defaults to the connection's game."}),
            ),
            ("ruleSetId", text()),
            (
                "options",
                json!({"type": "object", "description": "Values for the rule set's options."}),
            ),
            (
                "autoStart",
                json!({"type": "boolean", "description": "Whether the server starts each battle. Only for a new persistent room."}),
            ),
            ("isPrivate", json!({"type": "boolean"})),
            ("password", text()),
            ("battleMode", json!({"enum": ["server", "p2p"], "default": "server"})),
            ("p2pTransport", json!({"enum": ["auto", "webrtc", "webtransport", "relay"]})),
            ("requiredPackLock", json!({"type": "object"})),
            ("requiredAssetLock", json!({"type": "object"})),
        ],
    )
}

fn event_text(event: Event) -> EventText {
    match event {
        Event::CreatePrivateRoom => (
            "Create a private room.",
            "The caller becomes the host. The server runs the battle unless `battleMode` is `p2p`, in which case \
             the browsers do. A room with `isPrivate` has a password. A room is closed after a day without \
             changes.",
        ),
        Event::JoinPrivateRoom => (
            "Join a private room as a player.",
            "A room has up to `maxPlayers`. A session that is in another room, in the queue or in a battle must \
             leave it first.",
        ),
        Event::JoinPrivateRoomAsSpectator => ("Join a private room as a spectator.", SPECTATORS),
        Event::LeavePrivateRoom => (
            "Leave the private room.",
            "If the host leaves, the player who joined first becomes the host. If there is none, the room is closed. \
             A member who stays disconnected for the grace period or 60 seconds, whichever is longer, also leaves.",
        ),
        Event::TogglePrivateRoomReady => (
            "Get ready with a team, or cancel by omitting the team.",
            "If scripted rules have no teams, `ready` decides instead. The host does not need to be ready. Has no \
             effect during a battle.",
        ),
        Event::StartPrivateRoomBattle => (
            "Start the private room's battle.",
            "Only the host may start it, once the other players are ready. `hostTeam` is empty if the host is a \
             spectator, and may be omitted if scripted rules have no teams. All members are notified by \
             `roomUpdate`; there is no `matchSuccess`.",
        ),
        Event::SendPrivateRoomPeerSignal => (
            "Relay a signal from one browser to another.",
            "For rooms whose browsers run the battle themselves. The signal is delivered as a `privateRoomEvent` \
             of type `peerSignal`. The server does not inspect it.",
        ),
        Event::SwitchToSpectator => {
            ("Switch from player to spectator.", "Not allowed during a battle.")
        }
        Event::SwitchToPlayer => (
            "Switch from spectator to player.",
            "Not allowed during a battle. The team is validated when a battle starts. It is required unless \
             scripted rules have no teams.",
        ),
        Event::GetPrivateRoomInfo => (
            "Get the state of a private room.",
            "Returns null to a former member if the room is closed or they have left it. A client that tries many \
             different codes finds no rooms for the next ten minutes.",
        ),
        Event::GetCurrentPrivateRoom => (
            "Get the private room that this session is in.",
            "Returns null if there is none. A new session takes the place of a disconnected session of the same player.",
        ),
        Event::UpdatePrivateRoomRuleSet => (
            "Change the room's rule set.",
            "Only the host may change it. The other players must get ready again.",
        ),
        Event::UpdatePrivateRoomConfig => (
            "Change the room's configuration.",
            "Only the host may change it. If it includes a rule set or changes the options, the other players must get ready again.",
        ),
        Event::TransferPrivateRoomHost => {
            ("Make another member the host.", "The new host may be a spectator.")
        }
        Event::KickPlayerFromPrivateRoom => (
            "Remove a member from the room.",
            "The member may be a player or a spectator. They cannot join this room for 10 minutes. With `undo`, \
             the host removes nobody, and lets that player join again.",
        ),
        Event::AddPrivateRoomBot => (
            "Seat a bot, which is ready with this team.",
            "Only the host may, and only if the server has bots or serves its play page. A persistent room keeps \
             the bot. It leaves any other after one battle, or if the host does not start that within a minute.",
        ),
        Event::ChoosePrivateRoomSeat => (
            "Choose a seat for the next battle.",
            "A player takes a free seat, or swaps with a bot or with a player who is not ready. The host may move \
             anybody to any seat. The players must get ready again.",
        ),
        Event::JoinSpectateBattle => (
            "Spectate a battle.",
            "The spectator first receives a `battleEvent` of type `BATTLE_START` whose `data` is the full state, \
             and then the battle's messages. Also in a private room, a \
             spectator sees of each player only what the opponent may see. `BATTLE_START` is sent again after a \
             reconnect. A session that is playing a battle cannot spectate.",
        ),
        _ => ("Stop spectating.", "Also succeeds if the session is not spectating."),
    }
}

const SPECTATORS: &str =
    "A room has at most 100 spectators. A room with a password does not accept spectators.";
const _: () =
    assert!(PRIVATE_ROOM_SPECTATORS_MAX == 100, "update the limit in the description above");
