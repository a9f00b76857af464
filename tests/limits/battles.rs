//! Limits on player actions in and around battles, and on how much a cluster stores.

use std::time::Duration;

use serverv2_battle::clocks::{ANIMATIONS_MAX, ANIMATIONS_PER_TURN_MAX, PAUSE_PER_TURN_MAX_MS};
use serverv2_battle::replica::SEAT_OPTIONAL_INPUTS_MAX;
use serverv2_battle::scripted::matches::MATCH_CALL_TIME_MAX;
use serverv2_machine::limits::{
    ADDED_TIME_MAX_MS, ADJUSTMENTS_MAX, BANS_MAX, BLOCKS_MAX, CLIENT_KEYS_PER_SCOPE_MAX,
    CODE_RESEND_MS, CODE_TRIES_MAX, CODE_WINDOWS_MAX, CODES_MAX, CORRESPONDENCE_PER_PLAYER_MAX,
    EXTERNAL_ID_BYTES_MAX, HOLIDAY_MAX_MS, INPUTS_MAX, LOGINS_PER_PLAYER_MAX, MATCH_ID_BYTES_MAX,
    MATCH_LOG_BYTES_MAX, MATCH_MOVES_MAX, MATCH_SEAT_TEXTS_BYTES_MAX, MATCH_SEATS_MAX,
    MATCH_TEXT_BYTES_MAX, MATCH_VALUE_BYTES_MAX, MATCHES_MAX, OLDER_SOCKETS_MAX, OPTIONS_BYTES_MAX,
    PLAYERS_MAX, PRIVATE_ROOM_SPECTATORS_MAX, PRIVATE_ROOMS_MAX, PRIVATE_ROOMS_PER_PLAYER_MAX,
    REFERENCE_BYTES_MAX, REVOCATIONS_MAX, ROOMS_MAX, SECRET_IDS_MAX, SESSIONS_MAX,
    SESSIONS_PER_PLAYER_MAX, TICKETS_MAX,
};
use serverv2_service::matches::ADDRESS_BYTES_MAX;
use serverv2_service::rules_calls::{CALLS_PER_PACK_MAX, CHECK_WAIT_MAX};
use serverv2_service::spectators::replicas::{SPECTATOR_REPLICAS_MAX, SPECTATORS_MAX};

use super::{LimitRow, bytes, count, setting_default, time};

#[rustfmt::skip]
pub(super) fn rows() -> Vec<LimitRow> {
    vec![
        ("Concurrent animations", count(ANIMATIONS_MAX), "one or two", "`disabled`"),
        ("Animations of one player in a turn", count(ANIMATIONS_PER_TURN_MAX), "ten", "`disabled`"),
        ("Time for which clocks are paused in a turn", time(Duration::from_millis(PAUSE_PER_TURN_MAX_MS)),
            "10 s",
            "the clocks resume, even during an animation"),
        ("Cancelled choices and animations of one player in a battle", count(SEAT_OPTIONAL_INPUTS_MAX),
            "600 for 30 turns with ten animations each",
            "`INVALID_SELECTION`, `disabled`; the first choice of each turn is always accepted"),
        ("Choices and animations of a battle of two; each further seat adds half", count(INPUTS_MAX),
            "1,260 for the same battle played on both clients",
            "the battle is aborted"),
        ("Options that a host sets, as JSON", bytes(OPTIONS_BYTES_MAX), "a few numbers", "`INVALID_CONFIG`"),
        ("Checks of teams and options that a node runs at once for one pack", count(CALLS_PER_PACK_MAX), "each takes a millisecond", "further ones wait"),
        ("Time for which such a check waits", time(CHECK_WAIT_MAX), "none", "the request fails, and can be repeated"),
        ("Sessions of a player", count(SESSIONS_PER_PLAYER_MAX), "one per tab and device", "the client is disconnected"),
        ("Correspondence battles of a player, and requests for them", count(CORRESPONDENCE_PER_PLAYER_MAX), "five to twenty", "`GAMES_FULL`"),
        ("Id of a boardgame.io match", bytes(MATCH_ID_BYTES_MAX), "11", "it is not created"),
        ("Its `setupData`, or a move's arguments", bytes(MATCH_VALUE_BYTES_MAX), "under 1 KB", "400; the move is refused"),
        ("A name, `data` or chat message in it", bytes(MATCH_TEXT_BYTES_MAX), "a few words", "400; the message is dropped"),
        ("Its seats", count(MATCH_SEATS_MAX), "2 to 10", "400"),
        ("All their names and `data`", bytes(MATCH_SEAT_TEXTS_BYTES_MAX), "under 1 KB", "400"),
        ("CPU time of a call of its game", time(MATCH_CALL_TIME_MAX), "1 ms", "the move is refused"),
        ("Its moves", count(MATCH_MOVES_MAX), "a few hundred", "further ones are refused"),
        ("Its log", bytes(MATCH_LOG_BYTES_MAX), "200 bytes per move", "further moves are refused"),
        ("What one IP address stores in all matches", bytes(ADDRESS_BYTES_MAX), "10 to 100 KB for each match of 30 days",
            "400; its moves are refused. The limit is [lower on a small disk](../boardgame-io.md#space)"),
        ("External id of a player", bytes(EXTERNAL_ID_BYTES_MAX), "a UUID has 36", "400 `VALIDATION_ERROR`"),
        ("Reference of a battle", bytes(REFERENCE_BYTES_MAX), "a UUID has 36", "400 `VALIDATION_ERROR`"),
        ("Time that one request adds to a clock", time(Duration::from_millis(ADDED_TIME_MAX_MS.into())), "a minute, or a few days", "400 `VALIDATION_ERROR`"),
        ("Requests that add time for one player in a battle", count(ADJUSTMENTS_MAX), "one or two", "409 `INPUTS_FULL`"),
        ("Length of a holiday", time(Duration::from_millis(HOLIDAY_MAX_MS)), "three weeks", "400 `VALIDATION_ERROR`"),
        ("Players blocked by one player", count(BLOCKS_MAX), "a few", "409 `BLOCKS_FULL`"),
        ("Failed attempts for one verification code", count(CODE_TRIES_MAX), "one", "the code becomes invalid"),
        ("Time until another code is sent to an email address", time(Duration::from_millis(CODE_RESEND_MS)),
            "clients offer it after 60 s",
            "429 with `rateLimitSeconds`"),
        ("Codes for an email address in an hour", count(setting_default("EMAIL_CODES_PER_ADDRESS")).set_by("EMAIL_CODES_PER_ADDRESS"),
            "one",
            "429 with `rateLimitSeconds`"),
        ("Codes for an IP address in an hour", count(setting_default("EMAIL_CODES_PER_IP")).set_by("EMAIL_CODES_PER_IP"),
            "one per player at that address",
            "429 with `rateLimitSeconds`"),
        ("Spectators in a private room", count(PRIVATE_ROOM_SPECTATORS_MAX), "a handful of friends", "`ROOM_FULL`"),
        ("Spectators of one battle on one node", count(SPECTATORS_MAX), "a few friends, or an audience spread over all nodes", "`JOIN_FAILED`"),
        ("Battles with spectators on one node", count(SPECTATOR_REPLICAS_MAX), "most battles have no spectators", "`JOIN_FAILED`"),
        ("Views of scripted battles on one node, per GiB of its memory", bytes(serverv2_platform::shares::VIEWS.bytes_at(1 << 30)),
            "two for each viewer of a battle; those below 4 KiB are exempt",
            "running battles go on, but the node takes no new one; `JOIN_FAILED` for a battle's first spectator"),
    ]
}

#[rustfmt::skip]
pub(super) fn cluster() -> Vec<LimitRow> {
    vec![
        ("Accounts", count(PLAYERS_MAX), "one per browser that has ever connected", "507 `PLAYERS_FULL`"),
        ("Connected sessions", count(SESSIONS_MAX), "one per online player", "the client is disconnected"),
        ("Older sockets tracked for one session", count(OLDER_SOCKETS_MAX), "none, or one for a duplicated tab",
            "the oldest is forgotten until it becomes the newest"),
        ("Players in the matchmaking queue", count(TICKETS_MAX), "each waits a few seconds", "`Failed to add to matchmaking queue`"),
        ("Battles", count(ROOMS_MAX), "one per two players", "players wait until a battle ends"),
        ("Stored boardgame.io matches", count(MATCHES_MAX), "those of 30 days", "400"),
        ("Private rooms", count(PRIVATE_ROOMS_MAX), "one per two players", "`INTERNAL_ERROR` `创建房间失败`"),
        ("Private rooms in which a player has sessions", count(PRIVATE_ROOMS_PER_PLAYER_MAX), "one", "`INTERNAL_ERROR` `创建房间失败`"),
        ("Verification codes sent in the last 10 min", count(CODES_MAX), "one per registering player", "429 with `rateLimitSeconds`"),
        ("Email and IP addresses tracked for code limits", count(CODE_WINDOWS_MAX), "two per registering player", "429 with `rateLimitSeconds`"),
        ("Bans", count(BANS_MAX), "one per banned player", "409 `BANS_FULL`"),
        ("Revoked logins that have not expired", count(REVOCATIONS_MAX), "few players log out", "507 `REVOCATIONS_FULL`"),
        ("Logins of one player whose newest refresh token is tracked", count(LOGINS_PER_PLAYER_MAX), "one per device",
            "the least recently refreshed login is forgotten, and can continue with any of its tokens"),
        ("Secret ids of one player", count(SECRET_IDS_MAX), "one, and one for each recovery by email", "the oldest stops working"),
        ("Request IDs remembered for one player", count(CLIENT_KEYS_PER_SCOPE_MAX), "one or two are in flight",
            "the oldest is forgotten, and its retry is treated as a new request"),
    ]
}
