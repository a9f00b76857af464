//! Tests of the application-level heartbeat (docs/protocol §3.4) and the periodic server state (3.6).

use std::time::Duration;

use crate::harness::{Server, connected_guest, eventually};

/// The heartbeat interval.
const PERIOD: Duration = Duration::from_millis(5_000);

#[tokio::test]
async fn responsive_socket_stays_and_silent_one_is_disconnected() {
    let server = Server::start().await;
    let (_, responsive) = connected_guest(&server).await;
    // The server counts from when it accepts the socket, which is after this.
    let connecting = tokio::time::Instant::now();
    let (_, silent) = connected_guest(&server).await;
    silent.go_silent();
    let count = |pings: usize| {
        move |records: &[crate::harness::socket::Record]| {
            let times: Vec<_> = crate::harness::socket::events(records)
                .filter(|e| e.name == "ping")
                .map(|e| e.arrived)
                .collect();
            (times.len() >= pings).then_some(times)
        }
    };

    silent.closed_within(Duration::from_secs(17)).await;
    let lived = connecting.elapsed();
    assert!(
        lived > Duration::from_millis(9_500),
        "disconnected after {lived:?}, before the protocol's 10 s"
    );

    let pings = responsive.wait("third ping", count(3)).await;
    for pair in pings.windows(2) {
        let interval = pair[1] - pair[0];
        assert!(
            interval > PERIOD.mul_f64(0.5) && interval < PERIOD.mul_f64(2.0),
            "pings {interval:?} apart"
        );
    }
    assert!(!responsive.is_closed());
    responsive.settle().await;
    let online = || async { responsive.ok("getServerState", &[]).await["onlinePlayers"].clone() };
    eventually("the silent client is offline", online, |online| *online == 1).await;
}

#[tokio::test]
async fn server_state_is_broadcast_periodically() {
    let server = Server::start().await;
    let (_, client) = connected_guest(&server).await;
    let update = client.event("updateState").await;
    for key in ["onlinePlayers", "matchmakingQueue", "rooms", "playersInRooms"] {
        assert!(update.arg()[key].is_u64(), "{key} in {}", update.raw);
    }
    assert!(
        update.arg().get("status").is_none(),
        "the state must not be in an envelope: {}",
        update.raw
    );
}
