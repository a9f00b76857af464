//! Tests of the application-level heartbeat (docs/protocol §3.4). The conformance suite checks its intervals.

use std::time::Duration;

use crate::harness::{DEADLINE, Server, connected_guest, eventually};

#[tokio::test]
async fn responsive_socket_stays_and_silent_one_is_disconnected() {
    let server = Server::start().await;
    let (_, responsive) = connected_guest(&server).await;
    // The server counts from when it accepts the socket, which is after this.
    let connecting = tokio::time::Instant::now();
    let (_, silent) = connected_guest(&server).await;
    silent.go_silent();

    silent.closed_within(DEADLINE).await;
    let lived = connecting.elapsed();
    assert!(
        lived > Duration::from_millis(9_500),
        "disconnected after {lived:?}, before the protocol's 10 s"
    );
    let online = || async { responsive.ok("getServerState", &[]).await["onlinePlayers"].clone() };
    eventually("the silent client is offline", online, |online| *online == 1).await;
}
