//! Tests of Socket.IO limits: number of sessions, message and event sizes, and bursts.

use std::time::Duration;

use futures::FutureExt;
use serde_json::{Value, json};

use super::{Trials, poor, try_each};
use crate::harness::polling::Polling;
use crate::harness::process::Options;
use crate::harness::{DEADLINE, Dial, Http, Raw, Server, connected_guest, eventually, guest};

/// An event that is acknowledged successfully whatever its arguments are.
const ASK: &str = "getPlayerTimerState";

pub(super) const TRIALS: Trials = &[
    ("`40` in one session", |server, most| knocks(server, most).boxed()),
    ("One message or polling body", |server, most| messages(server, most).boxed()),
    ("One event with its arguments", |server, most| events(server, most).boxed()),
    ("Nesting depth of one event", |server, most| nested(server, most).boxed()),
    ("Events of one socket at once", |server, most| at_once(server, most).boxed()),
    ("Unknown events and `pong`s that count as one event", |server, most| {
        unserved(server, most).boxed()
    }),
    ("Distinct unknown room codes from one IP address in 10 min", |server, most| {
        room_codes(server, most).boxed()
    }),
];

pub(super) const FEW_PLACES: Trials =
    &[("Sessions of one node that started with polling", |server, most| polling(server, most).boxed())];

pub(super) const HASTY: Trials =
    &[("Events queued behind an earlier one", |server, most| waiting(server, most).boxed())];

/// Connection limit of the server in the polling test.
const PLACES: usize = 8;

#[tokio::test]
async fn sockets_may_send_what_the_page_says_and_no_more() {
    try_each(&poor(Options::default()).start().await, TRIALS).await;
}

#[tokio::test]
async fn a_node_takes_only_so_many_polling_sessions() {
    let few = Server::with("CONNECTIONS_MAX", &PLACES.to_string());
    try_each(&poor(few).start().await, FEW_PLACES).await;
}

#[tokio::test]
async fn only_so_many_events_wait_for_the_one_before_them() {
    let hasty = Server::with("SOCKET_EVENTS_PER_SECOND", "10000");
    try_each(&poor(hasty.env("SOCKET_EVENTS_BURST", "10000")).start().await, HASTY).await;
}

async fn knocks(server: &Server, most: usize) {
    let mut raw = Raw::connect(server, &guest(server).await).await;
    for _ in 1..most {
        assert!(joins_again(&mut raw).await);
    }
    assert!(!joins_again(&mut raw).await, "a join above the limit must disconnect");
}

/// Leaves and rejoins over the same connection. Returns `false` if the connection was closed.
async fn joins_again(raw: &mut Raw) -> bool {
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
    let (begin, end) = (r#"42["unheard",""#, r#""]"#);
    format!("{begin}{}{end}", "x".repeat(bytes - begin.len() - end.len()))
}

async fn messages(server: &Server, most: usize) {
    let mut raw = Raw::connect(server, &guest(server).await).await;
    assert!(raw.send(&message(most)).await);
    raw.send(r#"420["getServerState"]"#).await;
    raw.text_where("answer", |text| text.starts_with("430[")).await;
    raw.send(&message(most + 1)).await;
    assert!(raw.is_cut_within(DEADLINE).await, "one byte above the limit must disconnect");

    let query = format!("playerId={}&", guest(server).await);
    let polling = Polling::connect(server, &query).await;
    assert!(polling.post(&[&message(most)]).await);
    assert!(!polling.post(&[&message(most + 1)]).await, "one byte above the limit must be rejected");
    assert_eq!(polling.poll().await, None, "the session must be closed");
}

async fn events(server: &Server, most: usize) {
    let (_, client) = connected_guest(server).await;
    let around = json!([ASK, {"x": ""}]).to_string().len();
    let ask =
        async |bytes: usize| client.ask(ASK, &[json!({"x": "x".repeat(bytes - around)})]).await;
    assert_eq!(ask(most).await["status"], "SUCCESS");
    assert_eq!(ask(most + 1).await["details"], "INVALID_PAYLOAD");
}

async fn nested(server: &Server, most: usize) {
    let (_, client) = connected_guest(server).await;
    // The array of the event's name and arguments is the first nesting level.
    let of = |lists: usize| (1..lists).fold(json!(1), |inner, _| Value::Array(vec![inner]));
    assert_eq!(client.ask(ASK, &[of(most)]).await["status"], "SUCCESS");
    assert_eq!(client.ask(ASK, &[of(most + 1)]).await["details"], "INVALID_PAYLOAD");
}

async fn at_once(server: &Server, most: usize) {
    // Too few to cause a disconnect.
    const MORE: usize = 120;
    let polling = Polling::connect(server, &format!("playerId={}&", guest(server).await)).await;
    let asks: Vec<String> =
        (0..most + MORE).map(|id| format!(r#"42{id}["getServerState"]"#)).collect();
    // Send them in one body, so that even a busy server reads them at once.
    assert!(polling.post(&asks.iter().map(String::as_str).collect::<Vec<_>>()).await);
    let (mut served, mut refused) = (0, 0);
    while served + refused < most + MORE {
        let packets = polling.poll().await.expect("the session is still open");
        served += packets.iter().filter(|packet| packet.contains("SUCCESS")).count();
        refused += packets.iter().filter(|packet| packet.contains("RATE_LIMIT_EXCEEDED")).count();
    }
    assert!(served >= most && refused > 0, "{served} served, {refused} rejected");
}

async fn unserved(server: &Server, most: usize) {
    let mut raw = Raw::connect(server, &guest(server).await).await;
    let at_once = most * super::most("Events of one socket at once");
    for _ in 0..at_once {
        raw.send(r#"42["unheard"]"#).await;
    }
    raw.send(r#"420["pong"]"#).await;
    let began = tokio::time::Instant::now();
    // The server needs a few seconds to detect the flood.
    while began.elapsed() < DEADLINE && raw.send(r#"42["unheard"]"#).await {}
    assert!(raw.is_cut_within(DEADLINE).await, "a flooding socket must be disconnected");
}

async fn room_codes(server: &Server, most: usize) {
    let (_, host) = connected_guest(server).await;
    let room = host.ok("createPrivateRoom", &[json!({"config": {}})]).await["roomCode"].clone();
    let player = guest(server).await;
    // Use an IP address that no other client in this test uses.
    let client = Dial::player(server, &player).from([127, 0, 0, 9].into()).open().await;
    let look =
        async |code: Value| client.ask("getPrivateRoomInfo", &[json!({"roomCode": code})]).await;
    for number in 1..most {
        assert_eq!(look(json!(format!("1{number:05}"))).await["code"], "ROOM_NOT_FOUND");
    }
    assert_eq!(look(room.clone()).await["status"], "SUCCESS");
    look(json!("000000")).await;
    assert_eq!(look(room).await["code"], "ROOM_NOT_FOUND");
}

/// Checks the documented limit of two polling sessions per allowed connection.
async fn polling(server: &Server, most: usize) {
    let here = most / super::most("Connections of one node") * PLACES;
    let query = format!("playerId={}&", guest(server).await);
    for _ in 0..here {
        Polling::open(server, &query).await;
    }
    let path = format!("/socket.io/?{query}EIO=4&transport=polling");
    let open = || Http::get(server, &path).send();
    let refused = open().await;
    assert_eq!((refused.status.as_u16(), refused.header("retry-after")), (503, "1"));
    // The sessions never joined, so they time out soon.
    eventually("place", open, |answer| answer.status == 200).await;
}

async fn waiting(server: &Server, most: usize) {
    let event = |id: usize| format!(r#"42{id}["cancelMatchmaking"]"#);
    let mut patient = Raw::connect(server, &guest(server).await).await;
    for id in 0..most {
        patient.send(&event(id)).await;
    }
    let last = format!("43{}[", most - 1);
    patient.text_where("the last ack", |text| text.starts_with(&last)).await;

    let polling = Polling::connect(server, &format!("playerId={}&", guest(server).await)).await;
    // Each event is committed to the Raft log before the next is processed.
    let events: Vec<String> = (0..20 * most).map(event).collect();
    polling.post(&events.iter().map(String::as_str).collect::<Vec<_>>()).await;
    let over = || async { !polling.post(&["3"]).await };
    eventually("closing of the session", over, |over| *over).await;
}
