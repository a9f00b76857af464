//! Limits on Socket.IO.

use serverv2_base::system::open_files::CONNECTIONS_DEFAULT;
use serverv2_battle::replica::{STEP_CHOICES_BYTES_MAX, STEP_MESSAGES_MAX};
use serverv2_gateway::socketio::admission::CONNECT_ATTEMPTS_MAX;
use serverv2_gateway::socketio::arguments::EVENT_BYTES_MAX;
use serverv2_gateway::socketio::heartbeat::SILENCE_TIMEOUT;
use serverv2_gateway::socketio::inbox::{
    BYTES_PER_TOKEN, INBOX_BYTES_MAX, INBOX_MAX, UNHANDLED_PER_TOKEN, VISITOR_FACTOR,
};
use serverv2_gateway::socketio::interceptor::UPGRADE_TIMEOUT;
use serverv2_gateway::socketio::{CONNECT_TIMEOUT, UNSENT_BYTES_MAX, UNSENT_MESSAGES_MAX};
use serverv2_gateway::sockets::rate_limiter::OVERRUN_EVENTS_MAX;
use serverv2_service::private_rooms::guesses::{ADDRESS_GUESSES_MAX, PLAYER_GUESSES_MAX};

use super::{LimitRow, bytes, count, setting_default, time};

/// The nesting limit of `serde_json`. The array of the event's arguments counts as one level.
const NESTED_MAX: usize = 127;

#[rustfmt::skip]
pub(super) fn rows() -> Vec<LimitRow> {
    let set = |setting| count(setting_default(setting)).set_by(setting);
    vec![
        ("Sockets of one node, until their close is in the Raft log", count(2 * CONNECTIONS_DEFAULT),
            "one per player",
            "`AUTHENTICATION_ERROR`"),
        ("Sessions of one node that started with polling", count(2 * CONNECTIONS_DEFAULT),
            "one per player, for less than a second where WebSockets work",
            "503, `Retry-After: 1`"),
        ("Time from the open packet to `40`", time(CONNECT_TIMEOUT),
            "`40` follows immediately",
            "the session is closed"),
        ("Time for the upgrade to a WebSocket", time(UPGRADE_TIMEOUT),
            "two packets",
            "the session continues with polling"),
        ("`40` in one session", count(CONNECT_ATTEMPTS_MAX),
            "one; client libraries start a new session each time",
            "the client is disconnected"),
        ("One message or polling body",
            bytes(setting_default("SOCKET_PAYLOAD_BYTES_MAX")).set_by("SOCKET_PAYLOAD_BYTES_MAX"),
            "a team of six is 2.5 KB; newer clients also send the player's whole profile",
            "the session is closed"),
        ("One event with its arguments", bytes(EVENT_BYTES_MAX),
            "a team of six is 2.5 KB. For `joinMatchmaking`, only the team counts: its strings, plus 32 bytes per value. `submitPlayerSelection` may have 1 KiB more",
            "`INVALID_PAYLOAD`, or the event's own error code ([3.3](events.md#33-acknowledgements))"),
        ("Nesting depth of one event", count(NESTED_MAX),
            "6 in a team",
            "`INVALID_PAYLOAD`, or the event's own error code"),
        ("Binary attachments", count(0), "none", "the client is disconnected"),
        ("Events of one socket at once", set("SOCKET_EVENTS_BURST"),
            "a client sends about six queries when its battle starts",
            "`RATE_LIMIT_EXCEEDED`"),
        ("Sustained events of one socket per second", set("SOCKET_EVENTS_PER_SECOND"),
            "21 for a choice and ten animations, over several seconds",
            "`RATE_LIMIT_EXCEEDED`"),
        ("Events and requests of one player per second, across all their sockets", set("PLAYER_EVENTS_PER_SECOND"),
            "as for one socket, because a player has one",
            "`RATE_LIMIT_EXCEEDED`, 429"),
        ("Seconds with too many events", set("SOCKET_OVERRUNS_MAX"), "none", "the client is disconnected"),
        ("Rejected events of one socket that count as one such second", count(OVERRUN_EVENTS_MAX), "none", "they count as another second"),
        ("Bytes of an event that count as one event", bytes(BYTES_PER_TOKEN), "2.5 KB", "it counts as another event"),
        ("Unknown events and `pong`s that count as one event", count(UNHANDLED_PER_TOKEN),
            "a `pong` each 5 s",
            "the client is disconnected if it sends too many for too long"),
        ("Events queued behind an earlier one", count(INBOX_MAX), "six", "the client is disconnected"),
        ("A boardgame.io client's queue and rate of events, in those of a player", count(VISITOR_FACTOR), "60 a second while drawing", "events wait, until the queue is full"),
        ("Size of the events behind which another is queued", bytes(INBOX_BYTES_MAX), "under 1 KB", "the client is disconnected"),
        ("Size of the packets queued for one client, without the largest", bytes(UNSENT_BYTES_MAX), "a view or two", "the client is disconnected"),
        ("Packets queued for one client", count(UNSENT_MESSAGES_MAX), "about ten per turn", "the client is disconnected"),
        ("Messages in one `battleStep`", count(STEP_MESSAGES_MAX), "two or three", "the step is sent as several events"),
        ("Choices in a `battleStep`, with the optional ones", bytes(STEP_CHOICES_BYTES_MAX), "under 2 KB", "they are left out, and the client asks for them"),
        ("Time without any traffic from a client", time(SILENCE_TIMEOUT),
            "each `ping` is answered immediately",
            "the client is disconnected"),
        ("Distinct unknown room codes of one player in 10 min", count(PLAYER_GUESSES_MAX),
            "a typo or two",
            "`RATE_LIMIT_EXCEEDED` for every code"),
        ("Unknown room codes of all players at one IP address in 10 min", count(ADDRESS_GUESSES_MAX),
            "600 for 300 players with two typos each",
            "`RATE_LIMIT_EXCEEDED` for every code"),
    ]
}
