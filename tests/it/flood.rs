//! Clients that send too much, or malformed data. They may be disconnected, but the node must stay up, keep serving
//! others, and use bounded memory.

use std::time::Duration;

use crate::harness::polling::PollingClient;
use crate::harness::{
    DEADLINE, Http, RawSocket, Server, TestBattle, connected_guest, eventually, guest,
};
use crate::metrics::wait_for_metric;

/// Maximum lasting memory growth after a flood, compared with an idle node.
const GROWTH_KIB_MAX: u64 = 96 * 1024;

/// Asserts that the node serves HTTP and WebSocket requests, and that its memory is within the limit.
async fn assert_healthy(server: &Server, before_kib: u64) {
    let (_, client) = connected_guest(server).await;
    // One `getServerState` round trip, which must succeed.
    client.settle().await;
    let now = server.resident_kib();
    assert!(now < before_kib + GROWTH_KIB_MAX, "memory grew from {before_kib} to {now} KiB");
}

async fn baseline_kib(server: &Server) -> u64 {
    guest(server).await;
    server.resident_kib()
}

#[tokio::test]
async fn ten_megabyte_bodies_use_bounded_memory() {
    let server = Server::start().await;
    let before = baseline_kib(&server).await;
    let body = vec![b'['; 10_000_000];
    let rounds = futures::future::join_all((0..8).map(|_| {
        Http::put(&server, "/api/v1/auth/update-player-name").text(body.clone()).exchange()
    }));
    for response in rounds.await.into_iter().flatten() {
        assert!(response.status.is_client_error(), "{}", response.status);
    }
    assert_healthy(&server, before).await;
}

#[tokio::test]
async fn oversized_message_disconnects_the_client() {
    let server = Server::start().await;
    let before = baseline_kib(&server).await;
    let huge = format!(r#"420["joinMatchmaking","{}"]"#, "x".repeat(5_000_000));
    for _ in 0..4 {
        let mut raw = RawSocket::connect(&server, &guest(&server).await).await;
        raw.send(&huge).await;
        assert!(raw.is_disconnected_within(DEADLINE).await, "5 MB in one message");
    }
    assert_disconnected_for_bad_input(&server).await;
    assert_healthy(&server, before).await;
}

#[tokio::test]
async fn deeply_nested_json_is_rejected_or_disconnects() {
    let server = Server::start().await;
    let before = baseline_kib(&server).await;
    for (open, close) in [("[", "]"), (r#"{"a":"#, "}")] {
        for depth in [200, 10_000, 150_000] {
            let nested = format!("{}1{}", open.repeat(depth), close.repeat(depth));
            let mut raw = RawSocket::connect(&server, &guest(&server).await).await;
            raw.send(&format!(r#"420["joinMatchmaking",{nested}]"#)).await;
            let response =
                Http::put(&server, "/api/v1/auth/update-player-name").text(nested).send().await;
            assert_eq!(response.status, 400, "depth {depth}");
        }
    }
    assert_healthy(&server, before).await;
}

/// Packets that announce binary attachments, which the server does not accept.
const ATTACHMENT_PACKETS: [&str; 3] = [
    r#"451-["joinMatchmaking",{"_placeholder":true,"num":0}]"#,
    r#"45999999999-["joinMatchmaking",{"_placeholder":true,"num":0}]"#,
    r#"461-0[{"_placeholder":true,"num":0}]"#,
];

#[tokio::test]
async fn binary_attachments_close_a_websocket() {
    let server = Server::start().await;
    let before = baseline_kib(&server).await;
    for packet in ATTACHMENT_PACKETS {
        let mut raw = RawSocket::connect(&server, &guest(&server).await).await;
        raw.send(packet).await;
        assert!(raw.is_disconnected_within(DEADLINE).await, "without the attachment: {packet}");

        let polling = PollingClient::connect(&server, &player_query(&server).await).await;
        let mut upgraded = RawSocket::upgrade(&server, &polling.session).await;
        upgraded.send(packet).await;
        assert!(upgraded.is_disconnected_within(DEADLINE).await, "after an upgrade: {packet}");

        let mut raw = RawSocket::connect(&server, &guest(&server).await).await;
        raw.send(packet).await;
        for _ in 0..20 {
            raw.send_binary(vec![7; 500_000]).await;
        }
        assert!(raw.is_disconnected_within(DEADLINE).await, "with attachments: {packet}");
    }
    let mut raw = RawSocket::connect(&server, &guest(&server).await).await;
    raw.send_binary(vec![1; 100]).await;
    assert!(raw.is_disconnected_within(DEADLINE).await, "an unannounced binary frame");
    assert_disconnected_for_bad_input(&server).await;
    assert_healthy(&server, before).await;
}

#[tokio::test]
async fn binary_attachments_close_a_polling_session() {
    let server = Server::start().await;
    let before = baseline_kib(&server).await;
    let attachment = format!("b{}", "AAAA".repeat(100_000));
    let announced =
        ATTACHMENT_PACKETS.iter().flat_map(|packet| [vec![*packet], vec![packet, &attachment]]);
    for packets in announced.chain([vec!["bAAAA"]]) {
        let sent: Vec<&str> =
            packets.iter().map(|packet| &packet[..packet.len().min(80)]).collect();
        let polling = PollingClient::connect(&server, &player_query(&server).await).await;
        // Keep a poll pending while posting, as a real client does.
        tokio::join!(polling.poll(), polling.post(&packets));
        let poll = || polling.poll();
        eventually(&format!("the session to end after {sent:?}"), poll, Option::is_none).await;
        assert!(!polling.post(&["3"]).await, "posting must also fail after {sent:?}");
    }
    assert_disconnected_for_bad_input(&server).await;
    assert_healthy(&server, before).await;
}

async fn player_query(server: &Server) -> String {
    format!("playerId={}&", guest(server).await)
}

/// Asserts that all sessions have ended, and none because of a heartbeat timeout.
async fn assert_disconnected_for_bad_input(server: &Server) {
    wait_for_metric(server, "serverv2_cluster_players", &[("state", "connected")], 0).await;
    assert!(!server.has_logged("did not respond to the heartbeat"), "{}", server.log().tail());
}

#[tokio::test]
async fn malformed_frames_do_not_harm_the_node() {
    let server = Server::start().await;
    let before = baseline_kib(&server).await;
    let garbage = [
        "",
        "x",
        "4",
        "42",
        "42[",
        "42{}",
        "42[]",
        "42[5]",
        "42null",
        "420",
        "4299999999999999999999[\"getState\"]",
        "42-1[\"getState\"]",
        "43",
        "430[]",
        "44{}",
        "45",
        "46",
        "47",
        "48",
        "49",
        "40",
        "40/admin,",
        "42/admin,[\"x\"]",
        "41/admin,",
        "0{}",
        "1",
        "3probe",
        "5",
        "6",
        "7",
        "9",
        "b",
        "bAAAA",
        "42[\"\\ud800\"]",
        "42[\"getState\",",
        "42[\"getState\"]]",
        "\u{0}",
        "🐠",
        "42[\"disconnect\"]",
        "42[\"connect\"]",
        "42[\"error\"]",
        "42[\"ping\"]",
    ];
    for frame in garbage {
        let mut raw = RawSocket::connect(&server, &guest(&server).await).await;
        raw.send(frame).await;
        raw.send(r#"421["getServerState"]"#).await;
        raw.drain().await;
    }
    assert_healthy(&server, before).await;
}

#[tokio::test]
async fn flooding_client_is_disconnected_while_others_keep_playing() {
    let server = Server::start().await;
    let battle = TestBattle::started(&server).await;
    let before = server.resident_kib();
    let mut flooder = RawSocket::connect(&server, &guest(&server).await).await;
    let started = tokio::time::Instant::now();
    let mut sent = 0;
    // The sleeps limit the rate to 1,000 events per second. The server takes a few seconds to detect the flood.
    while started.elapsed() < DEADLINE && flooder.send(r#"420["getServerState"]"#).await {
        sent += 1;
        if sent % 10 == 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
    assert!(flooder.is_disconnected_within(DEADLINE).await, "{sent} events and still connected");
    wait_for_metric(&server, "serverv2_sockets_cut_total", &[("reason", "flood")], 1).await;
    assert!(sent > 60, "a burst of 60 is allowed, but the client was disconnected after {sent}");
    // Play the first turn. The argument is the last sequence number seen, and messages are numbered from 0.
    battle.attack_once(-1).await;
    assert_healthy(&server, before).await;
}

#[tokio::test]
async fn spectator_acks_arrive_in_request_order() {
    let server = Server::start().await;
    let battle = TestBattle::started(&server).await;
    let mut raw = RawSocket::connect(&server, &guest(&server).await).await;
    raw.send(&format!(r#"420["joinSpectateBattle",{{"battleRoomId":"{}"}}]"#, battle.room)).await;
    let join_ack = raw.text_where("the join ack", |text| text.starts_with("430[")).await;
    assert!(join_ack.contains("SUCCESS"), "{join_ack}");
    for (number, event) in (1..=30).zip(["getState", "getServerState"].iter().cycle()) {
        raw.send(&format!(r#"42{number}["{event}"]"#)).await;
    }
    for number in 1..=30 {
        let response = raw.text_where("an ack", |text| text.starts_with("43")).await;
        assert!(response.starts_with(&format!("43{number}[")), "{number}: {response:.80}");
    }
}

#[tokio::test]
async fn client_that_never_reads_uses_bounded_memory() {
    let server = Server::start().await;
    let before = baseline_kib(&server).await;
    let mut non_readers = Vec::new();
    for _ in 0..10 {
        let mut raw = RawSocket::connect(&server, &guest(&server).await).await;
        for _ in 0..50 {
            raw.send(r#"420["getServerState"]"#).await;
        }
        non_readers.push(raw);
    }
    assert_healthy(&server, before).await;
}

#[tokio::test]
async fn idle_transports_without_namespace_do_not_harm_the_node() {
    let server = Server::start().await;
    let before = baseline_kib(&server).await;
    let id = guest(&server).await;
    let mut idle = Vec::new();
    for _ in 0..200 {
        idle.push(RawSocket::open(&server, &id).await);
    }
    assert_healthy(&server, before).await;
}
