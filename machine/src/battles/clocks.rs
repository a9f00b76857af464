//! Commands that change a player's clocks from outside the game.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::commands::live_battle;
use super::input::Input;
use crate::applied::{Done, Swept};
use crate::commands::CommandHandler;
use crate::correspondence::{CorrespondenceView, CorrespondenceWriter};
use crate::erasures::state::check_not_erased;
use crate::ids::{PlayerId, RoomId};
use crate::levels::{BACKEND_LEVEL, RESULTS_LEVEL};
use crate::limits::{
    ADDED_TIME_MAX_MS, ADJUSTMENTS_MAX, HOLIDAY_MAX_MS, ROOMS_MAX, ROUND_TRIPS_MAX,
};
use crate::private_rooms::PrivateRoomRejection;
use crate::rejection::Rejection;
use crate::seats::Seat;
use crate::state::{ApplyContext, Machine};

/// Checks that a battle runs, and can take another input of a kind of which it may have `limit`. One for each seat never
/// aborts it.
fn check_room(
    machine: &Machine,
    id: RoomId,
    limit: usize,
    is_counted: impl Fn(&Input) -> bool,
) -> Result<(), Rejection> {
    let room = live_battle(machine, id)?;
    let count = room.inputs.iter().filter(|it| is_counted(&it.input)).count();
    if room.is_forfeited() {
        Err(Rejection::BattleOver)
    } else if count >= limit || room.inputs.len() + room.seats.count() > room.inputs_max() {
        Err(Rejection::InputsFull)
    } else {
        Ok(())
    }
}

/// Adds time to players' clocks in a battle that is in memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddTime {
    /// The battle's room.
    pub room: RoomId,
    /// The players.
    pub players: Vec<PlayerId>,
    /// The time in milliseconds, at most [`ADDED_TIME_MAX_MS`].
    pub ms: u32,
}

impl CommandHandler for AddTime {
    const POSITION: u32 = 78;
    const KIND: u8 = 91;
    const LEVEL: u32 = BACKEND_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let Self { room, ref players, ms } = *self;
        let seated = live_battle(machine, room)?.setup.player_ids();
        if players.iter().any(|player| !seated.as_slice().contains(player)) {
            return Err(Rejection::NotSeated);
        }
        if ms > ADDED_TIME_MAX_MS {
            return Err(Rejection::InputInvalid);
        }
        let seats: Vec<Seat> = seated.seats().filter(|it| players.contains(&seated[*it])).collect();
        for &seat in &seats {
            let is_own = |it: &Input| matches!(it, Input::AddTime { seat: of, .. } if *of == seat);
            check_room(machine, room, ADJUSTMENTS_MAX, is_own)?;
        }
        for seat in seats {
            machine.append(ctx, room, Input::AddTime { seat, ms })?;
        }
        Ok(Done)
    }
}

impl fmt::Display for AddTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "add-time {} {}ms", self.room, self.ms)?;
        self.players.iter().try_for_each(|player| write!(f, " {player}"))
    }
}

/// Begins, changes or ends a player's holiday. It also covers the battles that start meanwhile. The reply counts the
/// running battles whose clocks were changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetHoliday {
    /// The player.
    pub player: PlayerId,
    /// Its length from now in milliseconds, at most [`HOLIDAY_MAX_MS`]. 0 ends it.
    pub ms: u64,
}

impl CommandHandler for SetHoliday {
    const POSITION: u32 = 79;
    const KIND: u8 = 92;
    const LEVEL: u32 = BACKEND_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Swept, Rejection> {
        let Self { player, ms } = *self;
        check_not_erased(ctx, player)?;
        if ms > HOLIDAY_MAX_MS {
            return Err(Rejection::InputInvalid);
        }
        let running = CorrespondenceView::new(ctx.records).running_of(player);
        if machine.rooms.len() + running.len() > ROOMS_MAX {
            return Err(PrivateRoomRejection::TooManyRooms.into());
        }
        let (until, mut battles) = (ctx.now.plus_ms(ms), 0);
        CorrespondenceWriter(ctx.records).set_holiday(player, (ms > 0).then_some(until));
        for id in running {
            let Some(battle) = CorrespondenceView::new(ctx.records).get(id) else { continue };
            let Some(seat) = battle.players.find(|it| *it == player) else { continue };
            if ms == 0 && battle.holidays[seat] <= ctx.now {
                continue;
            }
            machine.open_correspondence(ctx, id, None);
            // A holiday that has begun can always be ended.
            let limit = if ms == 0 { usize::MAX } else { ADJUSTMENTS_MAX };
            let is_own =
                |it: &Input| matches!(it, Input::Holiday { seat: of, ms: 1.. } if *of == seat);
            if check_room(machine, id, limit, is_own).is_ok() {
                machine.apply_holiday(ctx, (id, seat), until);
                battles += 1;
            }
        }
        Ok(Swept { affected: battles, next: None })
    }
}

impl fmt::Display for SetHoliday {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "set-holiday {} {}ms", self.player, self.ms)
    }
}

/// Appends the round trip time that a player's node has measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordRoundTrip {
    /// The battle's room.
    pub room: RoomId,
    /// The player's seat.
    pub seat: Seat,
    /// The time in milliseconds.
    pub ms: u16,
}

impl CommandHandler for RecordRoundTrip {
    const POSITION: u32 = 80;
    const KIND: u8 = 93;
    const LEVEL: u32 = RESULTS_LEVEL;

    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        let Self { room, seat, ms } = *self;
        live_battle(machine, room)?.seats.get(seat).ok_or(Rejection::NotSeated)?;
        let is_own =
            |input: &Input| matches!(input, Input::RoundTrip { seat: of, .. } if *of == seat);
        check_room(machine, room, ROUND_TRIPS_MAX, is_own)?;
        machine.append(ctx, room, Input::RoundTrip { seat, ms }).map(|_| Done)
    }
}

impl fmt::Display for RecordRoundTrip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "record-round-trip {} {} {}ms", self.room, self.seat, self.ms)
    }
}
