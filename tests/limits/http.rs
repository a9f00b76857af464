//! Connections and requests.

use serverv2_base::system::open_files::CONNECTIONS_USUAL;
use serverv2_gateway::net::{self, entrance, silence};
use serverv2_node::rest::body::arrival;
use serverv2_node::rest::{rate, ratings, reports};
use serverv2_node::server::run::HEADER_BYTES_MAX;

use super::{Limit, bytes, count, preset, time};

/// What hyper takes unless it is told otherwise; more would cost each request an allocation.
const HEADERS_MAX: usize = 100;

#[rustfmt::skip]
pub(super) fn rows() -> Vec<Limit> {
    let per_minute = |setting| count(preset(setting)).by(setting);
    vec![
        ("Connections of one node", count(CONNECTIONS_USUAL).by("CONNECTIONS_MAX"),
            "a player has one for the game, and his browser one or two more for a minute",
            "closed as soon as it is accepted"),
        ("What a proxy says of its client before HTTP begins", bytes(entrance::HEADER_BYTES_MAX),
            "28 to 500 bytes",
            "the connection is closed"),
        ("Request line and headers", bytes(HEADER_BYTES_MAX),
            "a browser sends 1 KB, a token has 300 bytes",
            "431; a head that comes in one piece may be up to twice as long"),
        ("Headers of a request", count(HEADERS_MAX),
            "a browser has some 15, proxies add up to ten",
            "431"),
        ("Time for the head of a request", time(silence::HEAD_PATIENCE),
            "it comes in one packet",
            "the connection is closed"),
        ("Time between two requests", time(silence::IDLE).by("HTTP_IDLE_TIMEOUT"),
            "browsers open another one when they need it",
            "the connection is closed; that of a proxy after 920 s"),
        ("Body of a request, as it comes and unpacked", bytes(preset("BODY_BYTES_MAX")).by("BODY_BYTES_MAX"),
            "no client's has 1 KB",
            "413 `PAYLOAD_TOO_LARGE`"),
        ("Bodies that are being read, together", bytes(arrival::BODIES_KIB_MAX * 1024),
            "of each, 4 KiB don't count, so players notice nothing",
            "503 `CLUSTER_UNAVAILABLE`, `Retry-After: 1`"),
        ("Time for a body", time(arrival::BODY_PATIENCE),
            "it comes with the head",
            "408 `BODY_TIMEOUT`"),
        ("Time in which a client takes nothing of an answer", time(net::WRITE_PATIENCE),
            "a phone that changes its network is back sooner, or connects anew",
            "the connection is cut"),
        ("Requests to `/auth` in 60 s", per_minute("RATE_LIMIT_AUTH"),
            "a page that is loaded has two or three; players behind one address share it",
            "429 `RATE_LIMIT_EXCEEDED` with `retryAfter`"),
        ("Requests to `/email` in 60 s", per_minute("RATE_LIMIT_EMAIL"),
            "who registers needs three",
            "429 `RATE_LIMIT_EXCEEDED` with `retryAfter`"),
        ("Requests to `/cluster/assign` in 60 s", per_minute("RATE_LIMIT_ASSIGN"),
            "one before each connection",
            "429 `RATE_LIMIT_EXCEEDED` with `retryAfter`"),
        ("Addresses whose requests are counted", count(rate::CLIENTS_MAX),
            "those of one minute",
            "the one that came first begins anew"),
    ]
}

#[rustfmt::skip]
pub(super) fn lists() -> Vec<Limit> {
    vec![
        ("`limit` of battle reports", count(reports::query::PAGE_MAX), "pages show 20", "400 `Invalid limit`"),
        ("`limit` of a search for players", count(reports::query::FOUND_MAX), "pages show 20", "400 `Invalid limit`"),
        ("`search`", bytes(reports::query::TERM_BYTES_MAX), "a part of a name", "what stands behind it is not looked for"),
        ("`limit` of leaderboards and rated battles", count(ratings::LIMIT_MAX), "pages show 50",
            "400 `Limit cannot exceed 100`"),
    ]
}
