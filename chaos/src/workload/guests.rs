//! Actor that repeatedly creates guests through one node. It measures the node's availability, and every acknowledged
//! guest must exist at the end of the run.

use super::hand::Hand;

/// Range of the pause between requests.
const PAUSE_MS: std::ops::Range<u64> = 60..140;

pub(super) async fn probe(mut hand: Hand, node: usize) {
    while !hand.world.is_stopping() {
        hand.make_guest(node, None).await;
        hand.think(PAUSE_MS).await;
    }
}
