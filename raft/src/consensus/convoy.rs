//! Throttles entries that only open or close sessions. During a burst, these commands are batched with the next entry.
//!
//! Every entry costs each node a sync, however small it is. Without a rate limit, clients that only connect would keep
//! all disks busy and delay the inputs of running battles.

use std::time::Duration;

use serverv2_machine::Command;
use tokio::time::Instant;

/// Burst size: the number of such entries that may be sent at once. The allowance refills by one per [`PERIOD`].
pub(super) const ALONE_MAX: u32 = 200;
/// Refill period, and the longest time that a session command waits to be batched.
pub(super) const PERIOD: Duration = Duration::from_millis(100);

/// Returns whether a command only opens or closes a session.
pub(super) fn can_wait(command: &Command) -> bool {
    matches!(
        command,
        Command::OpenSession(_) | Command::OpenSessionOutside(_) | Command::CloseSession(_)
    )
}

/// Rate limiter for session-only entries.
pub(super) struct Convoys {
    /// Time at which the allowance is fully refilled.
    rested: Instant,
}

impl Convoys {
    pub(super) fn new() -> Self {
        Self { rested: Instant::now() }
    }

    /// Takes a permit for one entry, or returns how long to wait for one.
    pub(super) fn leave(&mut self) -> Result<(), Duration> {
        let now = Instant::now();
        let rested = self.rested.max(now) + PERIOD;
        let early = (rested - now).saturating_sub(PERIOD * ALONE_MAX);
        if !early.is_zero() {
            return Err(early);
        }
        self.rested = rested;
        Ok(())
    }
}
