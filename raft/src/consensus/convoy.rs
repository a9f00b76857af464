//! Where many come and go, their sessions go to the log with whatever goes next.
//!
//! An entry costs each node a sync, however little it holds. So clients that do nothing but connect would keep all disks busy,
//! and the choices of those who play would wait behind them. Entries that hold nothing but sessions are therefore rationed.

use std::time::Duration;

use serverv2_machine::Command;
use tokio::time::Instant;

/// So many such entries may leave at once, and one more for each [`PERIOD`] that passes.
pub(super) const ALONE_MAX: u32 = 200;
/// The longest that a session waits for company.
pub(super) const PERIOD: Duration = Duration::from_millis(100);

/// Whether a command only opens or closes a session.
pub(super) fn can_wait(command: &Command) -> bool {
    matches!(
        command,
        Command::OpenSession(_) | Command::OpenSessionOutside(_) | Command::CloseSession(_)
    )
}

/// The ration.
pub(super) struct Convoys {
    /// When all that have left are made up for.
    rested: Instant,
}

impl Convoys {
    pub(super) fn new() -> Self {
        Self { rested: Instant::now() }
    }

    /// Lets one leave, or says how long it has to wait.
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
