//! Private rooms and spectators in the document.

use serde_json::{Value, json};
use serverv2_base::events::Event;
use serverv2_battle::schema::NanoIdText;
use serverv2_machine::limits::PARTY_SPECTATORS_MAX;

use super::{About, Spoken, of, status};
use crate::sockets::parties::{PartyInfo, SessionInfo};
use crate::sockets::wire::Status;

const MEMBER: &[&str] = &["NOT_IN_ROOM"];
const JOIN: &[&str] = &[
    "ROOM_NOT_FOUND",
    "ALREADY_IN_ROOM",
    "INVALID_STATE",
    "INVALID_PASSWORD",
    "PACK_LOCK_MISMATCH",
    "ASSET_LOCK_MISMATCH",
    "ROOM_FULL",
];

/// What is said of an event about private rooms.
pub(super) fn spoken(event: Event) -> Spoken {
    let done = |word| Some(status(Status::of(word)));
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
                        ("roomCode", code()),
                        ("password", text()),
                        ("clientPackLock", lock()),
                        ("clientAssetLock", lock()),
                    ],
                )),
                done("JOINED"),
                JOIN,
            ),
            Event::JoinPrivateRoomAsSpectator => (
                Some(object(
                    &["roomCode"],
                    &[
                        ("roomCode", code()),
                        ("clientPackLock", lock()),
                        ("clientAssetLock", lock()),
                    ],
                )),
                done("JOINED"),
                JOIN,
            ),
            Event::LeavePrivateRoom => (None, done("LEFT"), MEMBER),
            Event::TogglePrivateRoomReady => (
                Some(object(&[], &[("team", team())])),
                done("READY_TOGGLED"),
                &["NOT_IN_ROOM", "ROOM_NOT_FOUND", "INVALID_TEAM", "TEAM_VALIDATION_FAILED"],
            ),
            Event::StartPrivateRoomBattle => (
                Some(object(&["hostTeam"], &[("hostTeam", team())])),
                Some(object(
                    &["battleMode"],
                    &[
                        ("battleMode", json!({"enum": ["server", "p2p"]})),
                        ("battleRoomId", of::<NanoIdText>()),
                        ("battleHost", of::<SessionInfo<'static>>()),
                    ],
                )),
                &["NOT_IN_ROOM", "INVALID_STATE", "INVALID_TEAM", "TEAM_VALIDATION_FAILED"],
            ),
            Event::SendPrivateRoomPeerSignal => (
                Some(object(
                    &["targetPlayerId", "signal"],
                    &[
                        ("targetPlayerId", of::<NanoIdText>()),
                        ("targetSessionId", text()),
                        ("signal", json!({"type": "object"})),
                    ],
                )),
                done("FORWARDED"),
                &["NOT_IN_ROOM", "INVALID_STATE", "PLAYER_NOT_FOUND", "SIGNAL_TARGET_NOT_FOUND"],
            ),
            Event::SwitchToSpectator => (
                Some(json!({"type": "object"})),
                done("SWITCHED"),
                &["NOT_IN_ROOM", "INVALID_STATE", "PLAYER_NOT_FOUND"],
            ),
            Event::SwitchToPlayer => (
                Some(object(&["team"], &[("team", team())])),
                done("SWITCHED"),
                &[
                    "NOT_IN_ROOM",
                    "INVALID_STATE",
                    "SPECTATOR_NOT_FOUND",
                    "PLAYER_LIMIT_REACHED",
                    "INVALID_TEAM",
                ],
            ),
            Event::GetPrivateRoomInfo => (
                Some(object(&["roomCode"], &[("roomCode", code())])),
                Some(or_null()),
                &["ROOM_NOT_FOUND"],
            ),
            Event::GetCurrentPrivateRoom => (None, Some(or_null()), &[]),
            Event::UpdatePrivateRoomRuleSet => (
                Some(object(&["ruleSetId"], &[("ruleSetId", text())])),
                done("UPDATED"),
                &["NOT_IN_ROOM", "NOT_HOST", "INVALID_STATE", "INVALID_RULESET"],
            ),
            Event::UpdatePrivateRoomConfig => (
                Some(config()),
                done("UPDATED"),
                &["NOT_IN_ROOM", "NOT_HOST", "INVALID_STATE", "INVALID_RULESET", "INVALID_CONFIG"],
            ),
            Event::TransferPrivateRoomHost => (
                Some(target()),
                done("TRANSFERRED"),
                &["NOT_IN_ROOM", "NOT_HOST", "PLAYER_NOT_FOUND", "CANNOT_TRANSFER_TO_SELF"],
            ),
            Event::KickPlayerFromPrivateRoom => (
                Some(target()),
                done("KICKED"),
                &["NOT_IN_ROOM", "NOT_HOST", "PLAYER_NOT_FOUND", "CANNOT_KICK_SELF"],
            ),
            Event::JoinSpectateBattle => (
                Some(object(&["battleRoomId"], &[("battleRoomId", of::<NanoIdText>())])),
                done("SPECTATING"),
                &[],
            ),
            _ => (Some(json!({"type": "object"})), done("LEFT_SPECTATE"), &[]),
        };
    Spoken { about: about(event), payload, data, codes }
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
    json!({"type": "object", "description": "Compared with what the room requires."})
}

fn code() -> Value {
    json!({"type": "string", "minLength": 6, "maxLength": 6, "description": "In small letters, too."})
}

fn target() -> Value {
    object(&["targetPlayerId"], &[("targetPlayerId", of::<NanoIdText>())])
}

fn team() -> Value {
    json!({"type": "array", "items": {"$ref": "#/components/schemas/PetSchema"}})
}

fn or_null() -> Value {
    json!({"oneOf": [of::<PartyInfo<'static>>(), {"type": "null"}]})
}

fn config() -> Value {
    object(
        &[],
        &[
            ("ruleSetId", text()),
            ("isPrivate", json!({"type": "boolean"})),
            ("password", text()),
            ("battleMode", json!({"enum": ["server", "p2p"], "default": "server"})),
            ("p2pTransport", json!({"enum": ["auto", "webrtc", "webtransport", "relay"]})),
            ("requiredPackLock", json!({"type": "object"})),
            ("requiredAssetLock", json!({"type": "object"})),
        ],
    )
}

fn about(event: Event) -> About {
    match event {
        Event::CreatePrivateRoom => (
            "Open a private room.",
            "Its host is whoever opens it. The server plays the battle unless `battleMode` is `p2p`: then the browsers \
             do. A room that is private has a password. It is closed after a day without a change.",
        ),
        Event::JoinPrivateRoom => (
            "Come into a private room to play.",
            "Two may play. A session that is in another room, in the queue or in a battle has to leave that first.",
        ),
        Event::JoinPrivateRoomAsSpectator => ("Come into a private room to watch.", SPECTATORS),
        Event::LeavePrivateRoom => (
            "Leave the private room.",
            "After the host, the player decides who has been there longest. Without one the room is closed.",
        ),
        Event::TogglePrivateRoomReady => (
            "Be ready with a team, or take it back by leaving the team out.",
            "Of the host it is not asked. Without effect while a battle goes on.",
        ),
        Event::StartPrivateRoomBattle => (
            "Let the private battle begin.",
            "Only the host may, once the other player is ready. `hostTeam` is empty if the host only watches. Everybody \
             hears of it by `roomUpdate`; there is no `matchSuccess`.",
        ),
        Event::SendPrivateRoomPeerSignal => (
            "Send a word from one browser to another.",
            "For rooms whose browsers play the battle themselves. It arrives as `privateRoomEvent` of the type \
             `peerSignal`, and nobody looks inside.",
        ),
        Event::SwitchToSpectator => ("Watch instead of playing.", "Only while no battle goes on."),
        Event::SwitchToPlayer => (
            "Play instead of watching.",
            "Only while no battle goes on. The team is checked when one begins.",
        ),
        Event::GetPrivateRoomInfo => (
            "Read a private room.",
            "Null for a player who was in it, if it is gone or he has left. A place that asks for many different codes \
             finds none any more for ten minutes.",
        ),
        Event::GetCurrentPrivateRoom => (
            "Read the private room that this session is in.",
            "Null without one. A new session takes the place that a lost one of the same player had.",
        ),
        Event::UpdatePrivateRoomRuleSet => (
            "Play by another rule set.",
            "Only the host may. The other player has to get ready anew.",
        ),
        Event::UpdatePrivateRoomConfig => (
            "Change how the room plays.",
            "Only the host may. If it names a rule set, the other player has to get ready anew.",
        ),
        Event::TransferPrivateRoomHost => ("Let somebody else decide.", "It may be a spectator."),
        Event::KickPlayerFromPrivateRoom => ("Send somebody away.", "Player or spectator."),
        Event::JoinSpectateBattle => (
            "Watch a battle.",
            "First comes a `battleEvent` of the type `BATTLE_START` whose `data` is the whole state, then the battle's \
             messages. In a private room nothing is hidden from its members. Of any other battle a spectator sees of \
             each player what the opponent may see.",
        ),
        _ => ("Watch no longer.", "It succeeds also without a battle."),
    }
}

const SPECTATORS: &str = "At most 100 may watch. A room with a password takes no spectators.";
const _: () = assert!(PARTY_SPECTATORS_MAX == 100, "the text above names it");
