//! Tests of clients that stop reading during a battle. They are disconnected on any transport, and their opponents see
//! an ordinary disconnect.

use std::time::Duration;

use serde_json::json;

use crate::harness::large_views;
use crate::harness::polling::PollingClient;
use crate::harness::process::Options;
use crate::harness::{
    DEADLINE, RawSocket, Server, TestBattle, TestPlayer, eventually, guest, team,
};
use crate::metrics::wait_for_metric;

/// Maximum memory growth caused by slow readers, on top of a running battle.
const GROWTH_KIB_MAX: u64 = 64 * 1024;
const MIB: usize = 1024 * 1024;
/// Maximum size of the packets queued for one client, without the largest.
const QUEUE_MIB_MAX: usize = 16;
const STATE_EVENT: &str = r#"421["getState"]"#;
const PONG: &str = r#"42["pong"]"#;

/// Starts a server with a grace period of one second and high event rate limits.
async fn server_with_high_rate_limits() -> Server {
    let options = Options::default().env("DISCONNECT_GRACE_PERIOD_TTL", "1");
    let options = options.env("SOCKET_EVENTS_PER_SECOND", "2000");
    options.env("SOCKET_EVENTS_BURST", "10000").start().await
}

/// Returns the frame with which this player joins the queue.
fn join(id: &str) -> String {
    format!("420{}", json!(["joinMatchmaking", team::player_schema(1, id)]))
}

/// Asserts that the opponent of a disconnected player stays connected and wins by the ordinary rules.
async fn assert_wins(opponent: &TestPlayer) {
    let end = opponent.message("BATTLE_END").await;
    assert_eq!(end.data, json!({"winner": opponent.id, "reason": "surrender"}));
    opponent.client.event("roomClosed").await;
    opponent.client.settle().await;
}

#[tokio::test]
async fn websocket_player_who_never_reads_is_disconnected_and_loses() {
    never_read(usize::MAX).await;
}

#[tokio::test]
async fn non_reading_websocket_is_disconnected_before_send_queue_is_full() {
    let server = never_read(900).await;
    assert!(!server.has_logged("reads too slowly"), "the send queue must not have been full");
}

/// Runs a player who replies to every heartbeat and sends up to `requests` requests, slowly enough for any reasonable
/// host, but never reads. Only the failure to read can cause the disconnect.
async fn never_read(requests: usize) -> Server {
    let server = server_with_high_rate_limits().await;
    let opponent = TestPlayer::new(&server, 0).await;
    let id = guest(&server).await;
    let mut non_reader = RawSocket::connect(&server, &id).await;
    opponent.join().await;
    non_reader.send(&join(&id)).await;
    opponent.matched().await;
    non_reader.text_where("the match", |text| text.starts_with(r#"42["matchSuccess""#)).await;
    non_reader.send(r#"42["ready"]"#).await;
    opponent.client.ok("ready", &[]).await;
    opponent.message("TURN_ACTION").await;
    let before = server.resident_kib();

    let sending = async {
        let mut sent = 0;
        while non_reader.send(PONG).await && non_reader.send("3").await {
            for _ in 0..8.min(requests - sent) {
                non_reader.send(STATE_EVENT).await;
                sent += 1;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(2 * DEADLINE, sending)
        .await
        .expect("a client that never reads is disconnected");
    assert_wins(&opponent).await;
    let after = server.resident_kib();
    assert!(after < before + GROWTH_KIB_MAX, "memory grew from {before} to {after} KiB");
    server
}

#[tokio::test]
async fn only_unread_bytes_count_towards_the_limit_on_either_transport() {
    let server = large_views::server(Options::default(), MIB).await;
    let battle = TestBattle::started(&server).await;
    let polling =
        PollingClient::connect(&server, &format!("playerId={}&", guest(&server).await)).await;
    polling.post(&[&large_views::watch(&battle.room)]).await;
    polling.poll_until("430").await;
    let mut websocket = large_views::spectator(&server, &battle.room).await;
    for _ in 0..QUEUE_MIB_MAX + 4 {
        assert!(polling.post(&[STATE_EVENT]).await && websocket.send(STATE_EVENT).await);
        polling.poll_until("431").await;
        websocket.text_where("the state", |text| text.starts_with("431")).await;
    }
    // The kernel takes some megabytes too.
    let asking = async {
        while polling.post(&[STATE_EVENT]).await | websocket.send(STATE_EVENT).await {
            tokio::time::sleep(Duration::from_millis(60)).await;
        }
    };
    tokio::time::timeout(DEADLINE, asking).await.expect("both are disconnected");
    wait_for_metric(&server, "serverv2_sockets_cut_total", &[("reason", "slow_reader")], 2).await;
}

/// Starts a battle between two players, one of whom uses polling.
async fn polling_battle(server: &Server) -> (TestPlayer, PollingClient<'_>) {
    let opponent = TestPlayer::new(server, 0).await;
    let id = guest(server).await;
    let polling = PollingClient::connect(server, &format!("playerId={id}&")).await;
    opponent.join().await;
    polling.post(&[&join(&id)]).await;
    polling.poll_until(r#"42["matchSuccess""#).await;
    polling.post(&[r#"42["ready"]"#]).await;
    opponent.client.ok("ready", &[]).await;
    opponent.message("TURN_ACTION").await;
    (opponent, polling)
}

#[tokio::test]
async fn polling_player_who_never_polls_is_disconnected_and_loses() {
    let server = server_with_high_rate_limits().await;
    let (opponent, polling) = polling_battle(&server).await;
    let before = server.resident_kib();
    let mut requests = vec![STATE_EVENT; 20];
    requests.push(PONG);
    // Keep sending until the send queue limit is exceeded. Each POST is handled before the next.
    let post = || async { polling.post(&requests).await };
    eventually("disconnect of the session that never polls", post, |alive| !alive).await;
    assert_eq!(polling.poll().await, None, "the session must be unknown afterwards");
    assert_wins(&opponent).await;
    let after = server.resident_kib();
    assert!(after < before + GROWTH_KIB_MAX, "memory grew from {before} to {after} KiB");
}

#[tokio::test]
async fn most_messages_per_call_reach_a_reader_and_overflow_a_non_reader() {
    const RULES: &str = "export default {
      start: () => ({}),
      choices: () => ['A', 'B', 'C', 'D'],
      choose(state, seat, choice, tell) {
        for (let at = 1; at < 10000; at += 1) tell(choice === 'A' ? 'all' : 1, 'blow')
        tell('all', choice)
      },
      end: () => null,
    }";
    let (options, _pack) = Options::default().with_rules(RULES);
    let server = options.start().await;
    let (reader, polling) = polling_battle(&server).await;
    for choice in ["A", "B", "C", "D"] {
        assert!(polling.post(&[PONG]).await, "disconnected before {choice}");
        reader.submit(&json!(choice)).await;
        reader.message(choice).await;
    }
    eventually(
        "disconnect of the session that never polls",
        || polling.post(&[PONG]),
        |alive| !alive,
    )
    .await;
    reader.client.settle().await;
}

#[tokio::test]
async fn silent_polling_player_is_disconnected_and_loses() {
    let server = server_with_high_rate_limits().await;
    let (opponent, polling) = polling_battle(&server).await;
    assert_wins(&opponent).await;
    assert_eq!(
        polling.poll().await,
        None,
        "the session must be closed, so that the client reconnects"
    );
}

#[tokio::test]
async fn upgraded_websocket_is_disconnected_for_flooding_or_silence() {
    let server = Server::start().await;
    let id = guest(&server).await;
    let query = format!("playerId={id}&");
    let flooding = async {
        let polling = PollingClient::connect(&server, &query).await;
        let mut upgraded = RawSocket::upgrade(&server, &polling.session).await;
        let mut sent = 0;
        while sent < 20_000 && upgraded.send(r#"42["getServerState"]"#).await {
            sent += 1;
            if sent % 10 == 0 {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
        assert!(
            upgraded.is_disconnected_within(DEADLINE).await,
            "{sent} events and still connected"
        );
    };
    let silent = async {
        let polling = PollingClient::connect(&server, &query).await;
        let mut upgraded = RawSocket::upgrade(&server, &polling.session).await;
        assert!(
            upgraded.is_disconnected_within(DEADLINE).await,
            "a socket that ignores heartbeats must be disconnected"
        );
    };
    tokio::join!(flooding, silent);
    wait_for_metric(&server, "serverv2_cluster_players", &[("state", "connected")], 0).await;
}
