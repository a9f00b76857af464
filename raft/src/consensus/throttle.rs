//! Throttles entries that only open or close sessions. During a burst, these commands are batched with the next entry.
//!
//! Every entry costs each node a sync, however small it is. Without a rate limit, clients that only connect would keep
//! all disks busy and delay the inputs of running battles.

use std::time::Duration;

use serverv2_machine::Command;
use tokio::time::Instant;

/// Burst size: the number of such entries that may be sent at once. The allowance refills by one per [`PERIOD`].
pub(super) const BURST_MAX: u32 = 200;
/// Refill period, and the longest time that a session command waits to be batched.
pub(super) const PERIOD: Duration = Duration::from_millis(100);

/// Returns whether a command only opens or closes a session.
pub(super) fn can_wait(command: &Command) -> bool {
    matches!(
        command,
        Command::OpenSession(_) | Command::OpenExternalSession(_) | Command::CloseSession(_)
    )
}

/// Rate limiter for session-only entries.
pub(super) struct BatchThrottle {
    /// Time at which the allowance is fully refilled.
    refilled_at: Instant,
}

impl BatchThrottle {
    pub(super) fn new() -> Self {
        Self { refilled_at: Instant::now() }
    }

    /// Takes a permit for one entry, or returns how long to wait for one.
    pub(super) fn try_acquire(&mut self) -> Result<(), Duration> {
        let now = Instant::now();
        let refilled_at = self.refilled_at.max(now) + PERIOD;
        let delay = (refilled_at - now).saturating_sub(PERIOD * BURST_MAX);
        if !delay.is_zero() {
            return Err(delay);
        }
        self.refilled_at = refilled_at;
        Ok(())
    }
}
