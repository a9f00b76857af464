//! The time that each player has to get ready.

use serverv2_machine::limits::ALLOWANCE_MS;
use serverv2_machine::{LogTime, Seat};

use super::Replica;
use crate::clocks::Charge;

/// One seat's time to get ready.
#[derive(Clone, Copy)]
pub(super) struct ReadyClock {
    limit_ms: u64,
    charge: Charge,
}

impl ReadyClock {
    pub(super) fn new(at: LogTime, limit_ms: u64) -> Self {
        let charge =
            Charge { at, runs_from: Some(at), due_ms: Some(limit_ms), ..Charge::default() };
        Self { limit_ms, charge }
    }

    fn deadline(&self) -> LogTime {
        let Charge { at, used_ms, runs_from, .. } = self.charge;
        runs_from.unwrap_or(at).plus_ms(self.limit_ms.saturating_sub(used_ms))
    }

    /// Applies an [`Input::Excuse`](serverv2_machine::Input::Excuse).
    pub(super) fn excuse(&mut self, at: LogTime, back_ms: u32, hold_ms: u32, is_provoked: bool) {
        let Charge { allowance_ms, due_ms, .. } = self.charge;
        let spent_ms = if is_provoked { back_ms.min(ALLOWANCE_MS - allowance_ms) } else { 0 };
        let back_ms = if is_provoked { spent_ms } else { back_ms };
        self.charge = Charge {
            at,
            used_ms: self.charge.used_at(at).saturating_sub(back_ms.into()),
            runs_from: Some(at.plus_ms(hold_ms.into())),
            changed_at: at,
            confirmed_ms: 0,
            allowance_ms: allowance_ms + spent_ms,
            due_ms,
        };
    }
}

impl Replica {
    /// Whether this player has reported that they are ready.
    pub fn is_ready(&self, seat: Seat) -> bool {
        self.ready[seat]
    }

    pub(super) fn are_all_ready(&self) -> bool {
        self.ready.iter().all(|is_ready| *is_ready)
    }

    /// Returns the time at which the battle is aborted, while a player is not ready. Each of them gets their whole time.
    pub fn ready_deadline(&self) -> Option<LogTime> {
        let awaited = self.ready.seats().filter(|seat| !self.ready[*seat]);
        awaited.map(|seat| self.ready_clocks[seat].deadline()).max()
    }

    /// Returns what the log has charged each seat: for getting ready, and from the start on for its choices.
    pub(crate) fn charges(&self) -> Vec<Charge> {
        if self.are_all_ready() {
            return self.battle.clock_state().charges().collect();
        }
        let charge = |seat| {
            if self.ready[seat] { Charge::default() } else { self.ready_clocks[seat].charge }
        };
        self.ready.seats().map(charge).collect()
    }
}
