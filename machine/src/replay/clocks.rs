//! How a lower feature level keeps the server's trouble off the clocks: with pauses and credits, instead of the witnesses
//! of `battles/witnesses.rs`.

use std::collections::BTreeSet;

use crate::ids::{NodeId, RoomId, SessionKey};
use crate::levels::{DEFAULTS_LEVEL, RESULTS_LEVEL};
use crate::limits::OUTAGE_CREDIT_MAX_MS;
use crate::seats::Seat;
use crate::state::{ApplyContext, Machine};

impl Machine {
    /// Returns whether the cluster's feature level has readings and excuses.
    pub fn has_witnesses(&self) -> bool {
        self.level >= DEFAULTS_LEVEL
    }

    /// Returns how much of a suspension's credit counts.
    pub(crate) fn credit(&self, ms: u32) -> u32 {
        if self.has_witnesses() { 0 } else { ms.min(OUTAGE_CREDIT_MAX_MS) }
    }

    /// Suspends the battles whose owner, or one of whose players, is on a node that has stopped at an unknown time.
    pub(crate) fn suspend_battles_of(&mut self, ctx: &mut ApplyContext<'_>, node: NodeId) {
        let sessions = self.sessions.at_node(node).filter(|_| !self.has_witnesses());
        let played = sessions.filter_map(|key| Some(self.rooms.live_seat(key)?.0));
        for id in self.battles_owned_by(node).chain(played).collect::<BTreeSet<_>>() {
            self.suspend(ctx, id, OUTAGE_CREDIT_MAX_MS);
        }
    }

    /// Pauses all clocks of a scripted battle for a session that was lost with its node.
    pub(crate) fn pause_for(&mut self, ctx: &mut ApplyContext<'_>, key: &SessionKey, ms: u64) {
        if (RESULTS_LEVEL..DEFAULTS_LEVEL).contains(&self.level)
            && let Some(seat) = self.live_seat_of(key)
            && self.room(seat.0).is_some_and(|room| room.has_started())
        {
            // Not every battle can be paused.
            let _ = self.pause_clocks(ctx, seat, u32::try_from(ms).unwrap_or(u32::MAX));
        }
    }

    /// Ends that pause, if there is one. It may have begun before the level was raised.
    pub(crate) fn end_pause(&mut self, ctx: &mut ApplyContext<'_>, seat: (RoomId, Seat)) {
        if self.level >= RESULTS_LEVEL {
            let _ = self.pause_clocks(ctx, seat, 0);
        }
    }
}
