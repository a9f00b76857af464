//! Says whose time has run out.

use serverv2_machine::Seat;

use super::ScriptedBattle;
use crate::clocks::Clocks;

impl ScriptedBattle {
    /// Whether this player has to choose, and their turn is over by these clocks.
    pub(super) fn has_timed_out(&self, seat: Seat, clocks: &Clocks) -> bool {
        clocks.is_turn_over(seat) && self.pending().any(|pending| pending == seat)
    }

    /// Returns the player who has lost on time by these clocks. No timeout plays for one who is out of results.
    pub(super) fn loser(&self, clocks: &Clocks) -> Option<Seat> {
        let is_stuck = |seat: &Seat| self.is_out_of_results(*seat) && clocks.is_turn_over(*seat);
        clocks.loser().or_else(|| self.pending().find(is_stuck))
    }
}
