//! Where many come and go, their sessions go to the log together.
//!
//! An entry costs each node a sync, however little it holds, and a proposal never lingers. So clients that do nothing but
//! connect would keep all disks busy, and the choices of those who play would wait behind them.

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

/// So many may go alone at once, and one more for each [`PERIOD`] that passes.
const ALONE_MAX: u32 = 200;
/// The longest that anybody waits for the others.
const PERIOD: Duration = Duration::from_millis(100);

/// See the module's text. The lock is fair, so nobody overtakes: of a session's sockets the last one counts.
pub(super) struct Convoy(Mutex<Times>);

struct Times {
    /// When the last convoy left.
    left: Option<Instant>,
    /// When all who went alone are made up for.
    rested: Instant,
}

impl Convoy {
    pub(super) fn new() -> Self {
        Self(Mutex::new(Times { left: None, rested: Instant::now() }))
    }

    /// Returns when a session may be opened or closed.
    pub(super) async fn wait(&self) {
        let came = Instant::now();
        let mut times = self.0.lock().await;
        if times.left.is_some_and(|left| came < left) {
            return;
        }
        if times.rested < came + PERIOD * ALONE_MAX {
            times.rested = times.rested.max(came) + PERIOD;
            return;
        }
        sleep(PERIOD).await;
        times.left = Some(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_few_go_at_once_and_a_storm_goes_together_and_in_order() {
        let (convoy, began) = (Convoy::new(), Instant::now());
        let comes = async |ms| {
            sleep(Duration::from_millis(ms)).await;
            let came = Instant::now();
            convoy.wait().await;
            assert!(came.elapsed() <= PERIOD);
            began.elapsed()
        };
        let few = join_all((0..ALONE_MAX).map(|_| comes(0))).await;
        assert!(few.iter().all(Duration::is_zero));
        let mut storm = join_all((0..1_000).map(comes)).await;
        assert!(storm.is_sorted());
        storm.dedup();
        assert!(storm.len() <= 21, "{storm:?}");
        let calm = began.elapsed() + Duration::from_secs(1);
        assert_eq!(comes(1_000).await, calm);
    }
}
