//! Socket.IO.

use std::time::Duration;

use serverv2_base::system::open_files::CONNECTIONS_USUAL;
use serverv2_gateway::socketio::admission::KNOCKS_MAX;
use serverv2_gateway::socketio::arguments::EVENT_BYTES_MAX;
use serverv2_gateway::socketio::front::UPGRADE_PATIENCE;
use serverv2_gateway::socketio::guesses::GUESSES_MAX;
use serverv2_gateway::socketio::heartbeat::SILENT_MS_MAX;
use serverv2_gateway::socketio::inbox::{BYTES_PER_TOKEN, INBOX_MAX, UNSERVED_PER_TOKEN};
use serverv2_gateway::socketio::{CONNECT_TIMEOUT, UNSENT_PACKETS_MAX};
use serverv2_gateway::sockets::gates::OVERRUN_EVENTS_MAX;

use super::{Limit, bytes, count, preset, time};

/// What `serde_json` reads, the list of the event's arguments among them.
const NESTED_MAX: usize = 127;

#[rustfmt::skip]
pub(super) fn rows() -> Vec<Limit> {
    let set = |setting| count(preset(setting)).by(setting);
    vec![
        ("Sockets of one node, until the log knows of their end", count(2 * CONNECTIONS_USUAL),
            "a player has one",
            "`AUTHENTICATION_ERROR`"),
        ("Sessions of one node that began by polling", count(2 * CONNECTIONS_USUAL),
            "a player has one, for less than a second where websockets work",
            "503, `Retry-After: 1`"),
        ("Time from the open packet to `40`", time(CONNECT_TIMEOUT),
            "both are sent in one go",
            "the session ends"),
        ("Time for the upgrade to a websocket", time(UPGRADE_PATIENCE),
            "two packets",
            "the session goes on by polling"),
        ("`40` in one session", count(KNOCKS_MAX),
            "one; the client libraries begin another session each time",
            "the connection is cut"),
        ("One message, or one body that is polled in",
            bytes(preset("SOCKET_PAYLOAD_BYTES_MAX")).by("SOCKET_PAYLOAD_BYTES_MAX"),
            "a team of six has 2.5 KB; newer pages send the player's whole profile along",
            "the session ends"),
        ("One event with its arguments", bytes(EVENT_BYTES_MAX),
            "a team of six has 2.5 KB. Of `joinMatchmaking` only that counts, not what comes with it: its texts, and 32 bytes for each value",
            "`INVALID_PAYLOAD`, or the event's own word ([3.3](events.md#33-acknowledgements))"),
        ("Lists and objects in each other, in one event", count(NESTED_MAX),
            "6 in a team",
            "`INVALID_PAYLOAD`, or the event's own word"),
        ("Binary attachments", count(0), "none", "the connection is cut"),
        ("Events of one socket at once", set("SOCKET_EVENTS_BURST"),
            "a page asks some six questions when its battle begins",
            "`RATE_LIMIT_EXCEEDED`"),
        ("Events of one socket in a second, in the long run", set("SOCKET_EVENTS_PER_SECOND"),
            "a choice and ten animations are 21, over several seconds",
            "`RATE_LIMIT_EXCEEDED`"),
        ("Events and requests of one player in a second, by all his sockets", set("PLAYER_EVENTS_PER_SECOND"),
            "as of one socket: he has one",
            "`RATE_LIMIT_EXCEEDED`, 429"),
        ("Seconds with too many events", set("SOCKET_OVERRUNS_MAX"), "none", "the connection is cut"),
        ("Refused events of one socket that count as one such second", count(OVERRUN_EVENTS_MAX), "none", "they count as another one"),
        ("Bytes of an event that count as one event", bytes(BYTES_PER_TOKEN), "2.5 KB", "it counts once more"),
        ("Events of unknown names, and `pong`, that count as one event", count(UNSERVED_PER_TOKEN),
            "a `pong` each 5 s",
            "the connection is cut when there are too many for too long"),
        ("Events that wait for the one before them", count(INBOX_MAX), "six", "the connection is cut"),
        ("Packets that wait for one client", count(UNSENT_PACKETS_MAX), "a turn has some ten", "the connection is cut"),
        ("Silence of a client that is asked by `ping`", time(Duration::from_millis(SILENT_MS_MAX)),
            "each `ping` is answered at once",
            "the connection is cut"),
        ("Different room codes from one address in 10 min that lead nowhere", count(GUESSES_MAX),
            "a typing mistake or two",
            "`ROOM_NOT_FOUND`, whatever the code"),
    ]
}
