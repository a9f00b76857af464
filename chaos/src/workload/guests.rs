//! Actor that repeatedly creates guests through one node. It measures the node's availability, and every acknowledged
//! guest must exist at the end of the run.

use super::test_client::TestClient;

/// Range of the pause between requests.
const PAUSE_MS: std::ops::Range<u64> = 60..140;

pub(super) async fn probe(mut client: TestClient, node: usize) {
    while !client.context.is_stopping() {
        client.try_create_guest(node, None).await;
        client.think(PAUSE_MS).await;
    }
}
