//! Tests of the serving loop on real sockets.

use std::time::Duration;

use serverv2_gateway::health::ReadinessState;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::oneshot;

use super::*;
use crate::server::testing;

/// Timeout for every wait in these tests.
const DEADLINE: Duration = Duration::from_secs(20);

async fn listener() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// Sends one request and reads until the server closes the connection.
async fn get(address: SocketAddr, path: &str) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    timeout(DEADLINE, stream.read_to_string(&mut response)).await.unwrap().unwrap();
    response
}

#[tokio::test]
async fn starting_node_reports_status_then_serves_on_same_port() {
    let node = testing::TestNode::start(&[]).await;
    let (listener, address) = listener().await;
    let readiness = Arc::<LocalReadiness>::default();
    let (finish_startup, startup) = oneshot::channel::<()>();
    let client = tokio::spawn(async move {
        let responses = [
            get(address, "/ready").await,
            get(address, "/health").await,
            get(address, "/api/v1/auth/check-player/x").await,
            get(address, "/metrics").await,
        ];
        finish_startup.send(()).unwrap();
        responses
    });
    let app = &node.app;
    let started = while_starting(&listener, &app.connections, &readiness, &app.settings, startup);
    timeout(DEADLINE, started).await.unwrap().unwrap();
    let [ready, health, other, metrics] = client.await.unwrap();
    assert!(ready.starts_with("HTTP/1.1 503") && ready.contains("retry-after: 3"), "{ready}");
    assert!(ready.contains("\"state\":\"starting\""), "{ready}");
    assert!(health.starts_with("HTTP/1.1 200"), "{health}");
    assert!(health.contains("Cluster manager not available"), "{health}");
    assert!(other.starts_with("HTTP/1.1 503") && other.contains("CLUSTER_UNAVAILABLE"), "{other}");
    assert!(metrics.starts_with("HTTP/1.1 200"), "{metrics}");
    assert!(metrics.contains("serverv2_ready{instance_id=\"node-1\"} 0\n"), "{metrics}");

    let stop = CancellationToken::new();
    let serving = tokio::spawn({
        let (app, stop) = (app.clone(), stop.clone());
        async move { run(listener, app, stop.cancelled()).await }
    });
    timeout(DEADLINE, app.readiness.reached(ReadinessState::Ready)).await.unwrap();
    let ready = get(address, "/ready").await;
    assert!(ready.starts_with("HTTP/1.1 200"), "{ready}");
    stop.cancel();
    timeout(DEADLINE, serving).await.unwrap().unwrap();
    assert!(TcpStream::connect(address).await.is_err());
    assert_eq!(app.readiness.now().0, ReadinessState::Draining);
}

#[tokio::test]
async fn stopping_closes_idle_connections() {
    let node = testing::TestNode::start(&[]).await;
    let (listener, address) = listener().await;
    let stop = CancellationToken::new();
    let serving = tokio::spawn({
        let (app, stop) = (node.app.clone(), stop.clone());
        async move { run(listener, app, stop.cancelled()).await }
    });
    let mut idle = TcpStream::connect(address).await.unwrap();
    // Once a later connection has been served, the idle one has been accepted.
    get(address, "/health").await;
    stop.cancel();
    timeout(DEADLINE, serving).await.unwrap().unwrap();
    let closed = timeout(DEADLINE, idle.read(&mut [0; 1])).await.unwrap();
    assert!(matches!(closed, Ok(0) | Err(_)), "{closed:?}");
    assert_eq!(node.app.connections.count(), 0);
}

#[tokio::test]
async fn connection_over_limit_is_closed_immediately() {
    let node = testing::TestNode::start(&[("CONNECTIONS_MAX", "1")]).await;
    let (listener, address) = listener().await;
    let app = node.app.clone();
    let serving = tokio::spawn(run(listener, app, std::future::pending()));
    let mut first = TcpStream::connect(address).await.unwrap();
    first.write_all(b"GET /health HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
    let mut buffer = [0; 12];
    timeout(DEADLINE, first.read_exact(&mut buffer)).await.unwrap().unwrap();
    assert_eq!(&buffer, b"HTTP/1.1 200");
    let mut second = TcpStream::connect(address).await.unwrap();
    let closed = timeout(DEADLINE, second.read(&mut buffer)).await.unwrap();
    assert!(matches!(closed, Ok(0) | Err(_)), "{closed:?}");
    serving.abort();
}

/// Sends these chunks 10 s apart and then nothing. Returns what the client received, and the seconds of silence after
/// which the connection was closed. Uses simulated time and no sockets.
async fn silent_after(chunks: &[&str], idle: Option<u64>) -> (String, u64) {
    // Like most handlers, this one waits before it responds.
    let routes = Router::new().fallback(async |body: String| {
        sleep(Duration::from_millis(100)).await;
        body
    });
    let connections = LocalConnections::new(1, idle.map(Duration::from_secs));
    let (server_io, mut client_io) = tokio::io::duplex(64 * 1024);
    let stream = connections.admit(server_io, "127.0.0.1:4000".parse().unwrap()).unwrap();
    let handle = stream.connection().clone();
    let serving = tokio::spawn(serve_http(stream, handle, routes, CancellationToken::new()));
    for (index, chunk) in chunks.iter().enumerate() {
        if index > 0 {
            sleep(Duration::from_secs(10)).await;
        }
        client_io.write_all(chunk.as_bytes()).await.unwrap();
    }
    let silent = Instant::now();
    let mut received = String::new();
    client_io.read_to_string(&mut received).await.unwrap();
    serving.await.unwrap();
    assert_eq!(connections.count(), 0);
    // Timers fire up to a few milliseconds late.
    (received, silent.elapsed().as_secs_f64().round() as u64)
}

#[tokio::test(start_paused = true)]
async fn silent_clients_time_out_in_every_state() {
    const GET_REQUEST: &str = "GET / HTTP/1.1\r\nhost: x\r\n\r\n";
    const PROXIED_REQUEST: &str = "GET / HTTP/1.1\r\nhost: x\r\nvia: 1.1 google\r\n\r\n";
    const POST_HEAD: &str = "POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 9\r\n\r\n";
    for (chunks, idle, responses, seconds) in [
        (&[][..], None, 0, 75),
        (&[GET_REQUEST], None, 1, 75),
        (&[GET_REQUEST, GET_REQUEST, GET_REQUEST], None, 3, 75),
        // A connection that has once identified itself as a proxy stays one.
        (&[PROXIED_REQUEST, GET_REQUEST], None, 2, 920),
        (&[GET_REQUEST], Some(5), 1, 5),
        (&[PROXIED_REQUEST], Some(5), 1, 5),
        (&[GET_REQUEST], Some(3_600), 1, 3_600),
        // The timeout for incomplete headers starts at their first byte.
        (&["G"], None, 0, 30),
        (&["GET / HT", "TP/1.1\r\n", "a: b\r\n"], None, 0, 10),
        (&[GET_REQUEST, "GET", " "], Some(3_600), 1, 20),
        // The timeout for a body likewise runs from its start.
        (&[POST_HEAD], None, 0, 35),
        (&[POST_HEAD, "a", "b", "c"], Some(3_600), 0, 5),
        (&[POST_HEAD, "123456789"], None, 1, 75),
    ] {
        let (received, silent) = silent_after(chunks, idle).await;
        assert_eq!(
            (received.matches("200 OK").count(), silent),
            (responses, seconds),
            "{chunks:?}"
        );
    }
}

#[tokio::test]
async fn tcp_keepalive_detects_vanished_hosts() {
    let (listener, address) = listener().await;
    let _client = TcpStream::connect(address).await.unwrap();
    let (stream, _) = listener.accept().await.unwrap();
    net::enable_keepalive(&stream).unwrap();
    let socket = socket2::SockRef::from(&stream);
    assert!(socket.keepalive().unwrap());
    let probing =
        socket.tcp_keepalive_interval().unwrap() * socket.tcp_keepalive_retries().unwrap();
    assert!(socket.tcp_keepalive_time().unwrap() + probing < Duration::from_secs(130));
}
