//! Actor that repeats requests through any node, long after their replies. It must get the original reply even if a
//! restart or a snapshot happened in between.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::test_client::TestClient;

/// Minimum time between repetitions of a request.
const REPEAT_AFTER: Duration = Duration::from_secs(3);
/// Maximum number of requests that are kept for repeating.
const TRACKED_REQUESTS_MAX: usize = 12;
const PAUSE_MS: std::ops::Range<u64> = 100..250;

pub(super) async fn run(mut client: TestClient) {
    let mut tracked: VecDeque<(Instant, String)> = VecDeque::new();
    while !client.context.is_stopping() {
        let node = client.random_node();
        let due = tracked.front().is_some_and(|(since, _)| since.elapsed() >= REPEAT_AFTER);
        if due && let Some((_, request)) = tracked.pop_front() {
            client.try_create_guest(node, Some(request.clone())).await;
            tracked.push_back((Instant::now(), request));
        } else {
            let request = client.new_request_id();
            if client.try_create_guest(node, Some(request.clone())).await.is_some() {
                tracked.push_back((Instant::now(), request));
            }
        }
        if tracked.len() > TRACKED_REQUESTS_MAX {
            tracked.pop_front();
        }
        client.think(PAUSE_MS).await;
    }
}
