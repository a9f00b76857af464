//! Limits on strings and IDs.

use serverv2_base::events::CUSTOM_NAME_BYTES_MAX;
use serverv2_battle::arcadia::team;
use serverv2_gateway::announce::DATA_BYTES_MAX;
use serverv2_gateway::socketio::private_rooms::SIGNAL_BYTES_MAX;
use serverv2_machine::limits::{
    ANIMATION_TEXT_MAX, BAN_TEXT_BYTES_MAX, EMAIL_LEN_MAX, KEY_LEN_MAX,
    PRIVATE_ROOM_LOCK_BYTES_MAX, RULE_SET_ID_LEN_MAX, SELECTION_BYTES_MAX, SESSION_ID_LEN_MAX,
    TEAM_BYTES_MAX,
};
use serverv2_node::rest::idempotency::QUOTED_LEN_MAX;
use serverv2_service::accounts::CHOSEN_NAME_UNITS_MAX;
use serverv2_stores::credentials::tokens::TOKEN_LEN_MAX;

use super::{LimitRow, bytes, characters, count};

#[rustfmt::skip]
pub(super) fn rows() -> Vec<LimitRow> {
    vec![
        ("Name that a player chooses, in UTF-16 code units", characters(CHOSEN_NAME_UNITS_MAX),
            "clients enforce the same limit",
            "400 `VALIDATION_ERROR`"),
        ("Email address", characters(EMAIL_LEN_MAX), "20 to 30; SMTP allows no more than the limit", "400"),
        ("Token", bytes(TOKEN_LEN_MAX), "300", "`TOKEN_INVALID`, `INVALID_TOKEN`"),
        ("`sessionId`", bytes(SESSION_ID_LEN_MAX), "21", "`AUTHENTICATION_ERROR`"),
        ("`requestId`, and `Idempotency-Key` without quotes", characters(KEY_LEN_MAX),
            "a UUID has 36",
            "`INVALID_REQUEST_ID`, 400 `INVALID_IDEMPOTENCY_KEY`"),
        ("`Idempotency-Key` in quotes", characters(QUOTED_LEN_MAX), "a UUID has 36", "400 `INVALID_IDEMPOTENCY_KEY`"),
        ("Reason of a ban", bytes(BAN_TEXT_BYTES_MAX), "a sentence", "400 `REASON_TOO_LONG`"),
        ("Pets of a team", count(team::PETS_MAX), "6", "`Invalid player data: …`"),
        ("Skills of a pet", count(team::SKILLS_MAX), "5", "`Invalid player data: …`"),
        ("Name of a pet, or of a player in their team", characters(team::NAME_CHARS_MAX), "2 to 12", "`Invalid player data: …`"),
        ("Team, as stored for a battle", bytes(TEAM_BYTES_MAX), "2.5 KB with six pets", "`Invalid player data: …`"),
        ("Choice", bytes(SELECTION_BYTES_MAX), "105", "`INVALID_SELECTION_DATA`; `CHOICE_REFUSED` while a form is offered. Rules can [allow 64 KiB](../rules.md#limits)"),
        ("`source` of an animation", bytes(ANIMATION_TEXT_MAX), "21", "no clock is paused for it (`disabled`)"),
        ("`ruleSetId`", characters(RULE_SET_ID_LEN_MAX), "26", "treated as absent, so the default rule set is used"),
        ("`requiredPackLock`, `requiredAssetLock`", bytes(PRIVATE_ROOM_LOCK_BYTES_MAX),
            "150 per pack",
            "`INTERNAL_ERROR` `INPUT_INVALID`"),
        ("Peer-to-peer signal", bytes(SIGNAL_BYTES_MAX),
            "a connection description is 2 to 5 KB",
            "`INTERNAL_ERROR` `PAYLOAD_TOO_LARGE`"),
        ("Body of an admin's announcement", bytes(DATA_BYTES_MAX), "a sentence or two", "413 `PAYLOAD_TOO_LARGE`"),
        ("Name of an event that admins may announce", bytes(CUSTOM_NAME_BYTES_MAX), "12", "the server refuses to start"),
    ]
}
