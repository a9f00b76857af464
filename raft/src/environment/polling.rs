//! A common schedule for the tasks that poll for as long as a node runs. Waking a thread costs more than most polls, so
//! they all wake at the same moments.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Sleeps until the next multiple of the interval, which is at most that far away.
pub fn next_poll(interval: Duration) -> Sleep {
    let now = Instant::now();
    // Simulated nodes have clocks of their own, and a run must not depend on those before it.
    let origin = if cfg!(feature = "simulation") { now } else { *ORIGIN };
    let passed = (now - origin).as_nanos().checked_rem(interval.as_nanos()).unwrap_or(0);
    sleep_until(now + interval - Duration::from_nanos_u128(passed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn polls_that_start_at_different_times_wake_together() {
        let day = Duration::from_hours(24);
        let first = next_poll(day).deadline();
        next_poll(Duration::from_millis(1)).await;
        assert_eq!(
            [next_poll(day).deadline(), next_poll(2 * day).deadline()],
            [first, first + day]
        );
    }
}
