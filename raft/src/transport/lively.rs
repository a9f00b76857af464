//! Keep-alives that a node sends while it handles a peer's request.
//!
//! Installing a snapshot on a slow disk can take minutes, and without keep-alives that is indistinguishable from a lost
//! response. The server sends one every second, so the client can use a short timeout for an unresponsive peer.

use std::future::Future;
use std::time::Duration;

use tokio::io::AsyncWrite;
use tokio::time::timeout;

use super::frame::{self, Kind};

/// The peer protocol version that introduced keep-alives.
pub(crate) const SINCE_PROTOCOL: u32 = 3;
/// Interval between keep-alives.
const PERIOD: Duration = Duration::from_secs(1);

/// Runs `work` to completion, meanwhile sending keep-alives to `to` if the peer supports them.
pub(crate) async fn at_work<T>(
    to: &mut (impl AsyncWrite + Unpin),
    mut understands: bool,
    work: impl Future<Output = T>,
) -> T {
    tokio::pin!(work);
    loop {
        if let Ok(done) = timeout(PERIOD, &mut work).await {
            return done;
        }
        if understands {
            // Stop sending keep-alives after a failed write, but finish the work.
            let told = timeout(PERIOD, frame::write(to, Kind::Working, &[])).await;
            understands = matches!(told, Ok(Ok(())));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn work_that_takes_long_is_told_of_and_done_also_when_nobody_listens() {
        let (mut near, mut far) = tokio::io::duplex(1024);
        let work = async {
            sleep(PERIOD * 5 / 2).await;
            7
        };
        assert_eq!(at_work(&mut near, true, work).await, 7);
        for _ in 0..2 {
            assert_eq!(frame::read(&mut far, 0).await.unwrap(), (Kind::Working, Vec::new()));
        }
        at_work(&mut near, false, sleep(PERIOD * 5)).await;
        drop(far);
        at_work(&mut near, true, sleep(PERIOD * 5)).await;
        assert_eq!(at_work(&mut near, true, async { 8 }).await, 8);
    }
}
