//! Keeps a restore from deciding a battle against a player who does not know that it is running again.
//!
//! A player has *returned* to a battle once they have made a choice in it since the restore. A connection proves nothing,
//! because a page that was left open reconnects by itself. Until then, a timeout or a disconnect aborts the battle.

use crate::battles::input::Input;
use crate::battles::rooms::Room;
use crate::clock::LogTime;
use crate::ids::RoomId;
use crate::seats::Seat;
use crate::state::Machine;

impl Machine {
    /// Returns whether a restore has taken this battle back, and this player is in it but has not returned.
    pub(crate) fn awaits_return(&self, room: &Room, seat: Seat) -> bool {
        // Log time stands during a restore, so the last inputs of the backup can have the same time.
        let Some(at) = self.restored_at.filter(|at| room.setup.at <= *at) else { return false };
        let mut since = room.inputs.iter().rev().take_while(|it| it.at > at);
        !since.any(|it| matches!(it.input, Input::Select(by, _) if by == seat))
            && !room.has_left(seat)
    }

    /// Returns whether a timeout of this seat has to abort its battle instead. Only a replica knows whose time is over.
    pub fn is_aborted_by_timeout(&self, id: RoomId, seat: Seat, now: LogTime) -> bool {
        self.rooms.get(id).is_some_and(|room| {
            let is_extended =
                room.is_correspondence() && self.restored_until.is_some_and(|until| until > now);
            !is_extended && self.awaits_return(room, seat)
        })
    }
}
