//! What players do in battles and beside them, and how much of it a cluster keeps.

use std::time::Duration;

use serverv2_battle::clocks::{ANIMATIONS_MAX, ANIMATIONS_PER_TURN_MAX, PAUSE_PER_TURN_MAX_MS};
use serverv2_battle::replica::SEAT_OPTIONAL_INPUTS_MAX;
use serverv2_gateway::socketio::galleries::{GALLERIES_MAX, SPECTATORS_MAX};
use serverv2_machine::limits::{
    BANS_MAX, BLOCKS_MAX, CLIENT_KEYS_PER_SCOPE_MAX, CODE_RESEND_MS, CODE_TRIES_MAX,
    CODE_WINDOWS_MAX, CODES_MAX, INPUTS_MAX, OLDER_SOCKETS_MAX, PARTIES_MAX,
    PARTIES_PER_PLAYER_MAX, PARTY_SPECTATORS_MAX, PLAYERS_MAX, REVOCATIONS_MAX, ROOMS_MAX,
    SESSIONS_MAX, SESSIONS_PER_PLAYER_MAX, TICKETS_MAX, TOKEN_FAMILIES_MAX,
};

use super::{Limit, count, preset, time};

#[rustfmt::skip]
pub(super) fn rows() -> Vec<Limit> {
    vec![
        ("Animations at a time", count(ANIMATIONS_MAX), "one or two", "`disabled`"),
        ("Animations of one player in a turn", count(ANIMATIONS_PER_TURN_MAX), "ten", "`disabled`"),
        ("Time that clocks stand still in a turn", time(Duration::from_millis(PAUSE_PER_TURN_MAX_MS)),
            "10 s",
            "they go on, whatever is played"),
        ("Choices that a player takes back, and animations, in a battle", count(SEAT_OPTIONAL_INPUTS_MAX),
            "30 turns with ten animations each have 600",
            "`INVALID_SELECTION`, `disabled`; the first choice of each turn always counts"),
        ("Choices and animations of a battle, of both players", count(INPUTS_MAX),
            "the same, played at both clients, has 1,260",
            "the battle is given up"),
        ("Sessions of a player", count(SESSIONS_PER_PLAYER_MAX), "one for each tab and device", "the connection is cut"),
        ("Players whom one does not want to meet", count(BLOCKS_MAX), "a few", "409 `BLOCKS_FULL`"),
        ("Wrong tries of a code that was sent by mail", count(CODE_TRIES_MAX), "one", "the code is void"),
        ("Time until another code is sent to an address", time(Duration::from_millis(CODE_RESEND_MS)),
            "clients offer it after 60 s",
            "429 with `rateLimitSeconds`"),
        ("Codes for an e-mail address in an hour", count(preset("EMAIL_CODES_PER_ADDRESS")).by("EMAIL_CODES_PER_ADDRESS"),
            "one",
            "429 with `rateLimitSeconds`"),
        ("Codes for a client's address in an hour", count(preset("EMAIL_CODES_PER_IP")).by("EMAIL_CODES_PER_IP"),
            "one for each player behind it",
            "429 with `rateLimitSeconds`"),
        ("Spectators in a private room", count(PARTY_SPECTATORS_MAX), "a handful of friends", "`ROOM_FULL`"),
        ("Spectators of one battle on one node", count(SPECTATORS_MAX), "a few friends, or an audience that all nodes share", "`JOIN_FAILED`"),
        ("Battles that are watched on one node", count(GALLERIES_MAX), "most are watched by nobody", "`JOIN_FAILED`"),
    ]
}

#[rustfmt::skip]
pub(super) fn cluster() -> Vec<Limit> {
    vec![
        ("Accounts", count(PLAYERS_MAX), "one for each browser that ever came", "507 `PLAYERS_FULL`"),
        ("Sessions that are connected", count(SESSIONS_MAX), "one for each player who is there", "the connection is cut"),
        ("Older sockets of one session that are known", count(OLDER_SOCKETS_MAX), "none, or a tab that was doubled",
            "the oldest is forgotten until it is the newest"),
        ("Players who wait for an opponent", count(TICKETS_MAX), "a few seconds each", "`Failed to add to matchmaking queue`"),
        ("Battles", count(ROOMS_MAX), "one for two players", "players wait until one has ended"),
        ("Private rooms", count(PARTIES_MAX), "one for two players", "`INTERNAL_ERROR` `创建房间失败`"),
        ("Private rooms in which a player has sessions", count(PARTIES_PER_PLAYER_MAX), "one", "`INTERNAL_ERROR` `创建房间失败`"),
        ("Codes that were sent by mail in the last 10 min", count(CODES_MAX), "one for who registers", "429 with `rateLimitSeconds`"),
        ("Addresses for which codes are counted", count(CODE_WINDOWS_MAX), "two for who registers", "429 with `rateLimitSeconds`"),
        ("Bans", count(BANS_MAX), "one for each player who was caught", "409 `BANS_FULL`"),
        ("Logins that were given up and would still be good", count(REVOCATIONS_MAX), "few log out", "507 `REVOCATIONS_FULL`"),
        ("Logins whose newest refresh token is known", count(TOKEN_FAMILIES_MAX), "one for each registered device",
            "the one that was refreshed least recently is forgotten, and goes on with any of its tokens"),
        ("Request ids of a player that are remembered", count(CLIENT_KEYS_PER_SCOPE_MAX), "one or two are open",
            "the oldest is forgotten: its retry is another request"),
    ]
}
