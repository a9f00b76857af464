//! Keep-alives that a node sends while it handles a peer's request.
//!
//! Installing a snapshot on a slow disk can take minutes, and without keep-alives that is indistinguishable from a lost
//! response. The server sends one every second, so the client can use a short timeout for an unresponsive peer.

use std::future::Future;
use std::time::Duration;

use tokio::io::AsyncWrite;
use tokio::time::timeout;

use super::frame::{self, FrameKind};

/// Interval between keep-alives.
pub(super) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// Runs `work` to completion, meanwhile sending keep-alives to `to`.
pub(crate) async fn with_keep_alive<T>(
    to: &mut (impl AsyncWrite + Unpin),
    work: impl Future<Output = T>,
) -> T {
    tokio::pin!(work);
    let mut enabled = true;
    loop {
        if let Ok(done) = timeout(KEEP_ALIVE_INTERVAL, &mut work).await {
            return done;
        }
        if enabled {
            // Stop sending keep-alives after a failed write, but finish the work.
            let sent =
                timeout(KEEP_ALIVE_INTERVAL, frame::write(to, FrameKind::KeepAlive, &[])).await;
            enabled = matches!(sent, Ok(Ok(())));
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_work_sends_keep_alives_and_completes_without_a_reader() {
        let (mut near, mut far) = tokio::io::duplex(1024);
        let work = async {
            sleep(KEEP_ALIVE_INTERVAL * 5 / 2).await;
            7
        };
        assert_eq!(with_keep_alive(&mut near, work).await, 7);
        for _ in 0..2 {
            assert_eq!(frame::read(&mut far, 0).await.unwrap(), (FrameKind::KeepAlive, Vec::new()));
        }
        drop(far);
        with_keep_alive(&mut near, sleep(KEEP_ALIVE_INTERVAL * 5)).await;
        assert_eq!(with_keep_alive(&mut near, async { 8 }).await, 8);
    }
}
