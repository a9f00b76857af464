//! Tests that normal battles are unaffected by every kind of flood.

use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use hyper::Method;
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::{Battles, assert_serves_new_client, start_cluster_with_long_election_timeout};
use crate::harness::cluster::TestCluster;
use crate::harness::polling::PollingClient;
use crate::harness::{Http, RawSocket, Server, guest, raise_open_files};

/// Maximum lasting memory growth per node from all floods together.
const GROWTH_KIB_MAX: u64 = 160 * 1024;
const STATE_EVENT: &str = r#"420["getServerState"]"#;
/// Events and the prefixes of their acks.
const EVENTS_AND_ACKS: [(&str, &str); 3] = [
    (STATE_EVENT, "430["),
    (r#"421["joinMatchmaking",{}]"#, "431["),
    (r#"422["getState"]"#, "432["),
];
const PING: &str = r#"42["ping""#;

type Flood = for<'a> fn(&'a Server) -> BoxFuture<'a, ()>;

/// Each flood is bounded and takes a second or two. They are repeated while the battles run.
const FLOODS: &[Flood] = &[
    |server| connects_and_disconnects(server).boxed(),
    |server| events_of_one_socket(server).boxed(),
    |server| sockets_below_their_limit(server).boxed(),
    |server| huge_messages(server).boxed(),
    |server| polling_bodies(server).boxed(),
    |server| accounts(server).boxed(),
    |server| unknown_namespaces(server).boxed(),
    |server| non_reading_sockets(server).boxed(),
    |server| half_open_handshakes(server).boxed(),
    |server| slow_requests(server).boxed(),
];

#[tokio::test]
#[ignore = "needs the whole host: make flood-test"]
async fn fifty_battles_are_unaffected_by_floods() {
    raise_open_files();
    let cluster = start_cluster_with_long_election_timeout().await;
    let terms = cluster.terms().await;
    let before: Vec<u64> = cluster.nodes.iter().map(Server::resident_kib).collect();
    let battles = Battles::start(&cluster, 50).await;
    flood_while(&cluster, &battles).await;
    battles.assert_all_complete().await;
    assert_eq!(cluster.terms().await, terms, "an election occurred");
    for (node, before) in cluster.nodes.iter().zip(before) {
        assert_serves_new_client(node).await;
        let after = node.resident_kib();
        assert!(after < before + GROWTH_KIB_MAX, "memory grew from {before} to {after} KiB");
    }
}

/// Runs all floods until the battles end. Each starts on a different node and moves to the next after each pass.
async fn flood_while(cluster: &TestCluster, battles: &Battles) {
    let floods = FLOODS.iter().enumerate().map(|(first, flood)| async move {
        let mut node = first;
        loop {
            flood(&cluster.nodes[node % cluster.nodes.len()]).await;
            if !battles.are_running() {
                return;
            }
            node += 1;
        }
    });
    join_all(floods).await;
}

async fn connects_and_disconnects(server: &Server) {
    let id = guest(server).await;
    for _ in 0..10 {
        join_all((0..10).map(|_| RawSocket::connect(server, &id))).await;
    }
}

async fn events_of_one_socket(server: &Server) {
    let mut raw = RawSocket::connect(server, &guest(server).await).await;
    for _ in 0..10_000 {
        if !raw.send(STATE_EVENT).await {
            return;
        }
    }
}

async fn sockets_below_their_limit(server: &Server) {
    let run_socket = || async {
        let mut raw = RawSocket::connect(server, &guest(server).await).await;
        for (event, ack) in EVENTS_AND_ACKS.iter().cycle().take(20) {
            assert!(raw.send(event).await, "a socket within its rate limit must stay connected");
            // Send one event at a time, because a CPU-starved server would otherwise read several at once. Keep
            // replying to pings while waiting.
            let is_expected = |text: &str| text.starts_with(ack) || text.starts_with(PING);
            while raw.text_where("an ack or a ping", is_expected).await.starts_with(PING) {
                raw.send(r#"42["pong"]"#).await;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    join_all((0..30).map(|_| run_socket())).await;
}

async fn huge_messages(server: &Server) {
    let id = guest(server).await;
    for bytes in [900_000, 3_900_000, 5_000_000] {
        let mut raw = RawSocket::connect(server, &id).await;
        raw.send(&format!(r#"420["joinMatchmaking","{}"]"#, "x".repeat(bytes))).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn polling_bodies(server: &Server) {
    let id = guest(server).await;
    let body = format!(r#"420["joinMatchmaking","{}"]"#, "x".repeat(1_000_000));
    for _ in 0..4 {
        let polling = PollingClient::connect(server, &format!("playerId={id}&")).await;
        for _ in 0..4 {
            polling.post(&[&body]).await;
        }
    }
}

async fn accounts(server: &Server) {
    let id = guest(server).await;
    let rename = json!({"playerId": id, "name": "Flooder"});
    let path = "/api/v1/auth/update-player-name";
    let round = || async {
        guest(server).await;
        let response = Http::new(server, Method::PUT, path).json(&rename).send().await;
        assert_eq!(response.status, 200, "{response:?}");
    };
    for _ in 0..10 {
        join_all((0..8).map(|_| round())).await;
    }
}

async fn unknown_namespaces(server: &Server) {
    let id = guest(server).await;
    for _ in 0..10 {
        let mut raw = RawSocket::open(server, &id).await;
        for namespace in 0..50 {
            raw.send(&format!("40/unknown-{namespace},")).await;
            raw.send(&format!(r#"42/unknown-{namespace},["getState"]"#)).await;
        }
        raw.drain().await;
    }
}

async fn non_reading_sockets(server: &Server) {
    let dialing = (0..20).map(|_| async { RawSocket::connect(server, &guest(server).await).await });
    let mut sockets = join_all(dialing).await;
    for _ in 0..50 {
        for raw in &mut sockets {
            raw.send(r#"420["getState"]"#).await;
        }
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
}

async fn half_open_handshakes(server: &Server) {
    let mut open = Vec::new();
    for part in ["", "GET /socket.io/?EIO=4&transport=websocket HTTP/1.1\r\nUpgrade: webs"] {
        for _ in 0..50 {
            if let Ok(mut stream) = TcpStream::connect(server.address()).await {
                // The server may have closed it already.
                let _ = stream.write_all(part.as_bytes()).await;
                open.push(stream);
            }
        }
    }
    tokio::time::sleep(Duration::from_secs(2)).await;
}

async fn slow_requests(server: &Server) {
    let send_slowly = |head: &'static str| async move {
        let Ok(mut stream) = TcpStream::connect(server.address()).await else { return };
        for byte in head.as_bytes().iter().cycle().take(20) {
            if stream.write_all(&[*byte]).await.is_err() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let head = "GET /health HTTP/1.1\r\nx-slow: ";
    join_all((0..50).map(|_| send_slowly(head))).await;
}
