//! Limits on connections and HTTP requests.

use serverv2_base::system::open_files::CONNECTIONS_DEFAULT;
use serverv2_gateway::net::{self, accept, idle};
use serverv2_node::rest::body::receive;
use serverv2_node::rest::{rate, ratings, reports};
use serverv2_node::server::run::HEADER_BYTES_MAX;
use serverv2_platform::shares;

use super::{LimitRow, bytes, count, setting_default, time};

/// hyper's default. A higher limit would cost an allocation per request.
const HEADERS_MAX: usize = 100;

#[rustfmt::skip]
pub(super) fn rows() -> Vec<LimitRow> {
    let per_minute = |setting| count(setting_default(setting)).set_by(setting);
    vec![
        ("Connections of one node", count(CONNECTIONS_DEFAULT).set_by("CONNECTIONS_MAX"),
            "one per player for the game, plus one or two that their browser keeps for a minute",
            "closed as soon as it is accepted"),
        ("PROXY protocol header", bytes(accept::HEADER_BYTES_MAX),
            "28 to 500 bytes",
            "the connection is closed"),
        ("Request line and headers", bytes(HEADER_BYTES_MAX),
            "a browser sends 1 KB; a token is 300 bytes",
            "431; a head that arrives in one piece may be up to twice as long"),
        ("Headers of a request", count(HEADERS_MAX),
            "a browser sends about 15, and proxies add up to ten",
            "431"),
        ("Time for the head of a request", time(idle::HEADERS_TIMEOUT),
            "it arrives in one packet",
            "the connection is closed"),
        ("Time between two requests", time(idle::IDLE_TIMEOUT).set_by("HTTP_IDLE_TIMEOUT"),
            "browsers open a new connection when needed",
            "the connection is closed; a proxy's after 920 s"),
        ("Body of a request, compressed and decompressed", bytes(setting_default("BODY_BYTES_MAX")).set_by("BODY_BYTES_MAX"),
            "under 1 KB for every client",
            "413 `PAYLOAD_TOO_LARGE`"),
        ("Total size of the bodies being read", bytes(shares::BODIES.bytes_at(u64::MAX)),
            "the first 4 KiB of each are exempt, so players are not affected; [less](../deploy.md#resource-limits) below 2 GiB of memory",
            "503 `CLUSTER_UNAVAILABLE`, `Retry-After: 1`"),
        ("Memory for all clients, in percent of the [node's limit](../deploy.md#resource-limits)", count((100 * shares::CLIENTS.bytes_at(1 << 20)) >> 20),
            "a few KB for each client, of which 4 KiB are exempt; a WebSocket keeps the size of its largest view",
            "the clients that hold the most for the longest are disconnected"),
        ("Time for a body", time(receive::BODY_TIMEOUT),
            "it arrives with the head",
            "408 `BODY_TIMEOUT`"),
        ("Time for which a client reads none of a response", time(net::WRITE_TIMEOUT),
            "a phone that changes networks recovers sooner, or reconnects",
            "the connection is closed"),
        ("Requests to `/auth` in 60 s", per_minute("RATE_LIMIT_AUTH"),
            "two or three per page load; players behind one IP address share the limit",
            "429 `RATE_LIMIT_EXCEEDED` with `retryAfter`"),
        ("Requests to `/email` in 60 s", per_minute("RATE_LIMIT_EMAIL"),
            "three per registration",
            "429 `RATE_LIMIT_EXCEEDED` with `retryAfter`"),
        ("Requests to `/cluster/assign` in 60 s", per_minute("RATE_LIMIT_ASSIGN"),
            "one before each connection",
            "429 `RATE_LIMIT_EXCEEDED` with `retryAfter`"),
        ("New boardgame.io matches from one IP address in 60 s", per_minute("RATE_LIMIT_MATCHES"),
            "one per game",
            "429; a socket is disconnected, and tries again"),
        ("Body of a request to boardgame.io's lobby", bytes(serverv2_boardgame::lobby::BODY_BYTES_MAX), "under 1 KB", "413"),
        ("New guests from one IP address in 60 s", count(rate::GUESTS_PER_MINUTE),
            "one per new player",
            "429 `RATE_LIMIT_EXCEEDED` with `retryAfter`"),
        ("New guests from one IP address in an hour", count(rate::GUESTS_PER_HOUR),
            "one per new player",
            "429 `RATE_LIMIT_EXCEEDED` with `retryAfter`"),
        ("Requests of one player to `/auth` in 60 s", count(rate::PLAYER_AUTH_PER_MINUTE),
            "one or two per page load",
            "429 `RATE_LIMIT_EXCEEDED` with `retryAfter`"),
        ("Lookups of one player with `check-player` in 60 s", count(rate::LOOKUPS_PER_MINUTE),
            "one per page load",
            "429 `RATE_LIMIT_EXCEEDED` with `retryAfter`"),
        ("Requests of one player to `/email` in 60 s", count(rate::PLAYER_EMAIL_PER_MINUTE),
            "three per registration",
            "429 `RATE_LIMIT_EXCEEDED` with `retryAfter`"),
        ("Requests to `/email/check-binding` from one IP address in 60 s", count(rate::EMAIL_LOOKUPS_PER_MINUTE),
            "none",
            "429 `RATE_LIMIT_EXCEEDED` with `retryAfter`"),
        ("Verification codes for one player in an hour", count(rate::PLAYER_CODES_PER_HOUR),
            "one",
            "429 `RATE_LIMIT_EXCEEDED` with `retryAfter`"),
        ("IP addresses tracked for rate limits", count(rate::CLIENTS_MAX),
            "the clients of one minute",
            "the oldest window is reset"),
    ]
}

#[rustfmt::skip]
pub(super) fn lists() -> Vec<LimitRow> {
    vec![
        ("`limit` of battle reports", count(reports::query::PAGE_MAX), "pages show 20", "400 `Invalid limit`"),
        ("`limit` of a player search", count(reports::query::SEARCH_RESULTS_MAX), "pages show 20", "400 `Invalid limit`"),
        ("`search`", bytes(reports::query::TERM_BYTES_MAX), "part of a name", "the rest is ignored"),
        ("`limit` of leaderboards and rated battles", count(ratings::LIMIT_MAX), "pages show 50",
            "400 `Limit cannot exceed 100`"),
    ]
}
