//! Actor that repeats requests through any node, long after their replies. It must get the original reply even if a
//! restart or a snapshot happened in between.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::hand::Hand;

/// Minimum time between repetitions of a request.
const LATE: Duration = Duration::from_secs(3);
/// Maximum number of requests that are kept for repeating.
const IN_MIND: usize = 12;
const PAUSE_MS: std::ops::Range<u64> = 100..250;

pub(super) async fn go_on(mut hand: Hand) {
    let mut in_mind: VecDeque<(Instant, String)> = VecDeque::new();
    while !hand.world.is_stopping() {
        let node = hand.any_node();
        let due = in_mind.front().is_some_and(|(since, _)| since.elapsed() >= LATE);
        if due && let Some((_, request)) = in_mind.pop_front() {
            hand.make_guest(node, Some(request.clone())).await;
            in_mind.push_back((Instant::now(), request));
        } else {
            let request = hand.request();
            if hand.make_guest(node, Some(request.clone())).await.is_some() {
                in_mind.push_back((Instant::now(), request));
            }
        }
        if in_mind.len() > IN_MIND {
            in_mind.pop_front();
        }
        hand.think(PAUSE_MS).await;
    }
}
