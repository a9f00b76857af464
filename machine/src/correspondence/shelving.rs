//! Turns a live battle without clocks into a correspondence battle, where another one would be aborted: once all its
//! players are away, or at its maximum age.
//!
//! Its room is stored at once, so every later replica begins as that of a correspondence battle.

use std::sync::Arc;

use super::CorrespondenceWriter;
use crate::battles::input::Clocks;
use crate::battles::rooms::Room;
use crate::due::Due;
use crate::effect::Effect;
use crate::erasures::ErasuresView;
use crate::ids::{PlayerId, RoomId};
use crate::limits::{CORRESPONDENCE_LINGER_MS, ROOM_AGE_MAX_MS};
use crate::records::Records;
use crate::scripted::checkpoints;
use crate::state::{ApplyContext, Machine};

impl Machine {
    fn can_shelve(&self, records: &dyn Records, room: &Room) -> bool {
        let can_return = |player: &PlayerId| {
            !player.is_bot()
                && !ErasuresView::new(records).contains(*player)
                && self.check_game_limit(records, *player).is_ok()
        };
        room.setup.waits()
            && !room.is_forfeited()
            && room.seats.seats().all(|seat| room.is_ready(seat))
            && room.setup.player_ids().iter().all(can_return)
    }

    /// Keeps a live battle as a correspondence battle. Returns whether that was possible.
    pub(crate) fn shelve(&mut self, ctx: &mut ApplyContext<'_>, id: RoomId) -> bool {
        if !self.rooms.get(id).is_some_and(|it| it.is_live() && self.can_shelve(ctx.records, it)) {
            return false;
        }
        let Some(mut row) = self.new_correspondence_row(ctx, id) else { return false };
        // Only a replica knows whose turn it is, and this deadline has one loaded.
        row.turn.deadline = Some(ctx.now.plus_ms(CORRESPONDENCE_LINGER_MS));
        CorrespondenceWriter(ctx.records).insert(id, &row);
        for seat in row.players.seats() {
            self.vacate(ctx, id, seat);
        }
        if let Some(room) = self.rooms.edit(id) {
            Arc::make_mut(&mut room.setup).clocks = Clocks::correspondence(0, 0);
            self.due.cancel(room.setup.at.plus_ms(ROOM_AGE_MAX_MS), Due::RoomAge(id));
            for seat in room.seats.seats() {
                if let Some(lost) = room.seat(seat).lost() {
                    self.due.cancel(lost.deadline, Due::Grace(id, seat));
                }
            }
        }
        // It has the clocks of a live battle.
        checkpoints::remove(ctx.records, id);
        self.remove_room(ctx, id);
        for &player in &row.players {
            self.renew_tickets_of(ctx.records, player);
        }
        ctx.emit(Effect::CorrespondenceChanged { players: row.players });
        true
    }
}
