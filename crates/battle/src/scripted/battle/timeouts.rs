//! Pauses the clocks, and says whose time has run out.

use serverv2_machine::{Input, LogTime, NanoId, Seat, Seats, WallTime};
use sha2::{Digest as _, Sha256};

use super::{Lifecycle, ScriptedBattle};
use crate::clocks::Clocks;
use crate::engine::{AnimationRequest, AnimationStart, CallContext, ClockSnapshot};

impl ScriptedBattle {
    pub(super) fn hides_turns(&self) -> bool {
        self.version.can_hide_turns() && self.pool.info().hides_turns == Some(true)
    }

    /// Returns the true clocks, with those marked that [`ClockSnapshot::conceal`] has to blank for a viewer.
    pub(super) fn clock_snapshots(&self, now: LogTime, wall: WallTime) -> Seats<ClockSnapshot> {
        let mut clocks = self.clocks.snapshots(&self.players, now, wall);
        for (seat, clock) in self.players.seats().zip(clocks.iter_mut()) {
            (clock.is_out, clock.is_hidden) =
                (self.departures.out.contains(&seat), self.hides_turns());
        }
        clocks
    }

    pub(super) fn begin_animation(
        &mut self,
        animation: &AnimationRequest<'_>,
        call: CallContext,
    ) -> AnimationStart {
        self.clocks.settle(call.now);
        let hash =
            Sha256::new().chain_update(self.seed.bytes).chain_update(call.input.to_le_bytes());
        let id = NanoId::from_entropy(&hash.finalize().into());
        let AnimationRequest { by, expected_ms, .. } = *animation;
        let started =
            self.status == Lifecycle::On && self.clocks.start_animation(id, by, expected_ms);
        match started {
            true => AnimationStart::Started { id: id.to_string() },
            false => AnimationStart::Disabled,
        }
    }

    /// Starts the pause with this name, or ends it if `ms` is 0.
    pub(super) fn pause_clocks(&mut self, name: &str, ms: u32, now: LogTime) {
        self.clocks.settle(now);
        // The id is derived from the secret seed, so that no client can end the pause with `endAnimation`.
        let hash = Sha256::new().chain_update(self.seed.bytes).chain_update(name);
        if self.status == Lifecycle::On {
            self.clocks.pause(NanoId::from_entropy(&hash.finalize().into()), ms);
        }
    }

    pub(super) fn apply_clock_input(&mut self, input: &Input, now: LogTime) {
        let (ms, credit_ms) = match *input {
            Input::Suspend { credit_ms, .. } => (u32::MAX, credit_ms),
            Input::Resume => (0, 0),
            _ => return self.clocks.adjust(input, now),
        };
        self.ownership.is_suspended = ms > 0;
        self.pause_clocks("suspension", ms, LogTime(now.0.saturating_sub(credit_ms.into())));
    }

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
