//! How a lower feature level keeps the server's trouble off the clocks: with pauses and credits, instead of the witnesses
//! of `battles/witnesses.rs`.

use std::collections::BTreeSet;

use crate::battles::input::Input;
use crate::ids::{NodeId, RoomId, SessionKey};
use crate::levels::{DEFAULTS_LEVEL, RESULTS_LEVEL};
use crate::limits::{OUTAGE_CREDIT_MAX_MS, PAUSES_MAX};
use crate::rejection::Rejection;
use crate::seats::Seat;
use crate::state::{ApplyContext, Machine};

impl Machine {
    /// Returns whether the entries that are being replayed predate readings and excuses.
    pub(crate) fn replays_pauses(&self) -> bool {
        self.level < DEFAULTS_LEVEL
    }

    /// Returns how much of a suspension's credit counts.
    pub(crate) fn credit(&self, ms: u32) -> u32 {
        if self.replays_pauses() { ms.min(OUTAGE_CREDIT_MAX_MS) } else { 0 }
    }

    /// Suspends the battles whose owner, or one of whose players, is on a node that has stopped at an unknown time.
    pub(crate) fn suspend_battles_of(&mut self, ctx: &mut ApplyContext<'_>, node: NodeId) {
        let sessions = self.sessions.at_node(node).filter(|_| self.replays_pauses());
        let played = sessions.filter_map(|key| Some(self.rooms.live_seat(key)?.0));
        for id in self.battles_owned_by(node).chain(played).collect::<BTreeSet<_>>() {
            self.suspend(ctx, id, OUTAGE_CREDIT_MAX_MS);
        }
    }

    /// Appends an [`Input::Pause`] for a seat of a live scripted battle.
    pub(crate) fn append_pause(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        (id, seat): (RoomId, Seat),
        ms: u32,
    ) -> Result<(), Rejection> {
        let room = self.rooms.get(id).ok_or(Rejection::RoomUnknown)?;
        if !room.is_live() || room.is_forfeited() {
            return Err(Rejection::BattleOver);
        }
        let pause_of_seat = |input: &Input| match *input {
            Input::Pause { seat: paused_seat, ms } if paused_seat == seat => Some(ms),
            _ => None,
        };
        let earlier: Vec<u32> =
            room.inputs.iter().filter_map(|it| pause_of_seat(&it.input)).collect();
        // A pause that has started can always be ended, but only once.
        let is_allowed = match ms {
            0 => earlier.last().is_some_and(|last| *last > 0),
            _ => earlier.len() < PAUSES_MAX && self.replays_pauses(),
        };
        let can_pause = room.setup.pack.is_scripted() && !room.is_correspondence();
        if !is_allowed || !can_pause || room.seats.get(seat).is_none() {
            return Err(Rejection::InputInvalid);
        }
        self.append(ctx, id, Input::Pause { seat, ms }).map(drop)
    }

    /// Pauses all clocks of a scripted battle for a session that was lost with its node.
    pub(crate) fn pause_for(&mut self, ctx: &mut ApplyContext<'_>, key: &SessionKey, ms: u64) {
        if (RESULTS_LEVEL..DEFAULTS_LEVEL).contains(&self.level)
            && let Some(seat) = self.live_seat_of(key)
            && self.room(seat.0).is_some_and(|room| room.has_started())
        {
            // Not every battle can be paused.
            let _ = self.append_pause(ctx, seat, u32::try_from(ms).unwrap_or(u32::MAX));
        }
    }

    /// Ends that pause, if there is one. It may have begun before the level was raised.
    pub(crate) fn end_pause(&mut self, ctx: &mut ApplyContext<'_>, seat: (RoomId, Seat)) {
        if self.level >= RESULTS_LEVEL {
            let _ = self.append_pause(ctx, seat, 0);
        }
    }
}
