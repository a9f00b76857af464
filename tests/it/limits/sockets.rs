//! Tests of Socket.IO limits: number of sessions, message and event sizes, and bursts.

use std::time::Duration;

use futures::FutureExt;
use serde_json::{Value, json};

use super::{LimitChecks, limit, run_checks, with_memory_limit};
use crate::harness::polling::PollingClient;
use crate::harness::process::Options;
use crate::harness::{
    ClientBuilder, DEADLINE, Http, RawSocket, Server, TestBattle, connected_guest, eventually,
    guest,
};
use crate::metrics::{scrape, wait_for_metric};

/// An event that is acknowledged successfully whatever its arguments are.
const PROBE_EVENT: &str = "getPlayerTimerState";

pub(super) const CHECKS: LimitChecks = &[
    ("`40` in one session", |server, max| namespace_joins(server, max).boxed()),
    ("One message or polling body", |server, max| messages(server, max).boxed()),
    ("One event with its arguments", |server, max| events(server, max).boxed()),
    ("Nesting depth of one event", |server, max| nested(server, max).boxed()),
    ("Events of one socket at once", |server, max| at_once(server, max).boxed()),
    ("Unknown events and `pong`s that count as one event", |server, max| {
        unknown_events(server, max).boxed()
    }),
    ("Distinct unknown room codes of one player in 10 min", |server, max| {
        room_codes(server, max).boxed()
    }),
];

pub(super) const POLLING_CHECKS: LimitChecks =
    &[("Sessions of one node that started with polling", |server, max| {
        polling(server, max).boxed()
    })];

pub(super) const EVENT_QUEUE_CHECKS: LimitChecks =
    &[("Events queued behind an earlier one", |server, max| queued_events(server, max).boxed())];

/// Connection limit of the server in the polling test.
const CONNECTIONS_MAX: usize = 8;

#[tokio::test]
async fn socket_limits_match_documentation() {
    run_checks(&with_memory_limit(Options::default()).start().await, CHECKS).await;
}

#[tokio::test]
async fn polling_sessions_are_limited() {
    let few = Server::with("CONNECTIONS_MAX", &CONNECTIONS_MAX.to_string());
    run_checks(&with_memory_limit(few).start().await, POLLING_CHECKS).await;
}

#[tokio::test]
async fn queued_events_per_socket_are_limited() {
    let high_rate = Server::with("SOCKET_EVENTS_PER_SECOND", "10000");
    run_checks(
        &with_memory_limit(high_rate.env("SOCKET_EVENTS_BURST", "10000")).start().await,
        EVENT_QUEUE_CHECKS,
    )
    .await;
}

#[tokio::test]
async fn large_events_queue_behind_an_unanswered_one_up_to_their_limit() {
    const SMALL: usize = 100;
    const CUT: &str = "serverv2_sockets_cut_total";
    let quarter = limit("Size of the events behind which another is queued") / 4;
    let options = Server::with("FAILPOINTS", "battles=sleep(600000)");
    let options = options.env("SOCKET_EVENTS_BURST", "1000");
    let server = options.env("PLAYER_EVENTS_PER_SECOND", "1000").start().await;
    let battle = TestBattle::paired(&server).await;
    let send = async |sizes: &[usize]| {
        for bytes in sizes {
            let padding = "x".repeat(bytes - r#"["getState",""]"#.len());
            battle.a.client.send(format!(r#"421["getState","{padding}"]"#)).await;
        }
    };
    send(&[SMALL, quarter, quarter, quarter, quarter - 3 * SMALL, SMALL, SMALL]).await;
    wait_for_metric(&server, "serverv2_socket_events_total", &[("event", "getState")], 7).await;
    assert_eq!(scrape(&server).await.sum(CUT, &[]), 0.0);
    send(&[2 * SMALL, SMALL]).await;
    wait_for_metric(&server, CUT, &[("reason", "flood")], 1).await;
}

async fn namespace_joins(server: &Server, max: usize) {
    let mut raw = RawSocket::connect(server, &guest(server).await).await;
    for _ in 1..max {
        assert!(joins_again(&mut raw).await);
    }
    assert!(!joins_again(&mut raw).await, "a join above the limit must disconnect");
}

/// Leaves and rejoins over the same connection. Returns `false` if the connection was closed.
async fn joins_again(raw: &mut RawSocket) -> bool {
    raw.send("41").await;
    // The server ignores the join until it has processed the leave, so retry.
    while raw.send("40").await {
        if raw.drain().await.iter().any(|text| text.starts_with("40")) {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    false
}

/// Builds a message of this length with an unknown event name.
fn message(bytes: usize) -> String {
    let (prefix, end) = (r#"42["unheard",""#, r#""]"#);
    format!("{prefix}{}{end}", "x".repeat(bytes - prefix.len() - end.len()))
}

async fn messages(server: &Server, max: usize) {
    let mut raw = RawSocket::connect(server, &guest(server).await).await;
    assert!(raw.send(&message(max)).await);
    raw.send(r#"420["getServerState"]"#).await;
    raw.text_where("answer", |text| text.starts_with("430[")).await;
    raw.send(&message(max + 1)).await;
    assert!(raw.is_disconnected_within(DEADLINE).await, "one byte above the limit must disconnect");

    let query = format!("playerId={}&", guest(server).await);
    let polling = PollingClient::connect(server, &query).await;
    assert!(polling.post(&[&message(max)]).await);
    assert!(!polling.post(&[&message(max + 1)]).await, "one byte above the limit must be rejected");
    assert_eq!(polling.poll().await, None, "the session must be closed");
}

async fn events(server: &Server, max: usize) {
    let (_, client) = connected_guest(server).await;
    let overhead = json!([PROBE_EVENT, {"x": ""}]).to_string().len();
    let send = async |bytes: usize| {
        client.request(PROBE_EVENT, &[json!({"x": "x".repeat(bytes - overhead)})]).await
    };
    assert_eq!(send(max).await["status"], "SUCCESS");
    assert_eq!(send(max + 1).await["details"], "INVALID_PAYLOAD");
}

async fn nested(server: &Server, max: usize) {
    let (_, client) = connected_guest(server).await;
    // The array of the event's name and arguments is the first nesting level.
    let nested_lists =
        |lists: usize| (1..lists).fold(json!(1), |inner, _| Value::Array(vec![inner]));
    assert_eq!(client.request(PROBE_EVENT, &[nested_lists(max)]).await["status"], "SUCCESS");
    assert_eq!(
        client.request(PROBE_EVENT, &[nested_lists(max + 1)]).await["details"],
        "INVALID_PAYLOAD"
    );
}

async fn at_once(server: &Server, max: usize) {
    // Too few to cause a disconnect.
    const MORE: usize = 120;
    let polling =
        PollingClient::connect(server, &format!("playerId={}&", guest(server).await)).await;
    let requests: Vec<String> =
        (0..max + MORE).map(|id| format!(r#"42{id}["getServerState"]"#)).collect();
    // Send them in one body, so that even a busy server reads them at once.
    assert!(polling.post(&requests.iter().map(String::as_str).collect::<Vec<_>>()).await);
    let (mut served, mut rejected) = (0, 0);
    while served + rejected < max + MORE {
        let packets = polling.poll().await.expect("the session is still open");
        served += packets.iter().filter(|packet| packet.contains("SUCCESS")).count();
        rejected += packets.iter().filter(|packet| packet.contains("RATE_LIMIT_EXCEEDED")).count();
    }
    assert!(served >= max && rejected > 0, "{served} served, {rejected} rejected");
}

async fn unknown_events(server: &Server, max: usize) {
    let mut raw = RawSocket::connect(server, &guest(server).await).await;
    let at_once = max * super::limit("Events of one socket at once");
    for _ in 0..at_once {
        raw.send(r#"42["unheard"]"#).await;
    }
    raw.send(r#"420["pong"]"#).await;
    let started = tokio::time::Instant::now();
    // The server needs a few seconds to detect the flood.
    while started.elapsed() < DEADLINE && raw.send(r#"42["unheard"]"#).await {}
    assert!(raw.is_disconnected_within(DEADLINE).await, "a flooding socket must be disconnected");
}

async fn room_codes(server: &Server, max: usize) {
    let (_, host) = connected_guest(server).await;
    let room = host.ok("createPrivateRoom", &[json!({"config": {}})]).await["roomCode"].clone();
    let player = guest(server).await;
    // Use an IP address that no other client in this test uses.
    let client = ClientBuilder::player(server, &player).from([127, 0, 0, 9].into()).open().await;
    let look_up = async |code: Value| {
        client.request("getPrivateRoomInfo", &[json!({"roomCode": code})]).await
    };
    for number in 1..max {
        assert_eq!(look_up(json!(format!("1{number:05}"))).await["code"], "ROOM_NOT_FOUND");
    }
    assert_eq!(look_up(room.clone()).await["status"], "SUCCESS");
    look_up(json!("000000")).await;
    assert_eq!(look_up(room).await["code"], "RATE_LIMIT_EXCEEDED");
}

/// Checks the documented limit of two polling sessions per allowed connection.
async fn polling(server: &Server, max: usize) {
    let allowed = max / super::limit("Connections of one node") * CONNECTIONS_MAX;
    let query = format!("playerId={}&", guest(server).await);
    for _ in 0..allowed {
        PollingClient::open(server, &query).await;
    }
    let path = format!("/socket.io/?{query}EIO=4&transport=polling");
    let open = || Http::get(server, &path).send();
    let rejected = open().await;
    assert_eq!((rejected.status.as_u16(), rejected.header("retry-after")), (503, "1"));
    // The sessions never joined, so they time out soon.
    eventually("a free session slot", open, |response| response.status == 200).await;
}

async fn queued_events(server: &Server, max: usize) {
    let event = |id: usize| format!(r#"42{id}["cancelMatchmaking"]"#);
    let mut within_limit = RawSocket::connect(server, &guest(server).await).await;
    for id in 0..max {
        within_limit.send(&event(id)).await;
    }
    let last = format!("43{}[", max - 1);
    within_limit.text_where("the last ack", |text| text.starts_with(&last)).await;

    let polling =
        PollingClient::connect(server, &format!("playerId={}&", guest(server).await)).await;
    // Each event is committed to the Raft log before the next is processed.
    let events: Vec<String> = (0..20 * max).map(event).collect();
    polling.post(&events.iter().map(String::as_str).collect::<Vec<_>>()).await;
    let is_closed = || async { !polling.post(&["3"]).await };
    eventually("closing of the session", is_closed, |is_closed| *is_closed).await;
}
