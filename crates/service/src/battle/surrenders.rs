//! Keeps a surrender that was meant for one battle out of the next.
//!
//! A choice does not name its battle, and a waiting ticket or the backend can seat a player as soon as their battle ends.
//! Every other choice needs `ready` first, which shows that the client knows of the new battle.

use serverv2_machine::{Input, RoomId, Seat};

use crate::Service;
use crate::sockets::Client;

/// Time after `matchSuccess` for which a surrender that was sent before it may still arrive, in milliseconds.
const IN_FLIGHT_MS: u64 = 2_000;

impl Service {
    /// Notes that a client asks for a battle. If it has none, its earlier requests have all been handled.
    pub fn note_request_for_battle(&self, socket: &Client) {
        if self.cluster.read(|it, _| it.live_seat_of(&socket.session)).value.is_none() {
            socket.state.battles.lock().has_earlier = false;
        }
    }

    /// Returns whether a surrender counts for the battle in which the session has this seat.
    pub(super) fn admits_surrender(&self, socket: &Client, (id, seat): (RoomId, Seat)) -> bool {
        let known = *socket.state.battles.lock();
        socket.record_battle();
        let now = self.cluster.log_time();
        let is_meant = self.cluster.read(|machine, _| {
            let room = machine.room(id)?;
            let told = match room.is_private() {
                true => Some(room.setup.at),
                false => known.matched.filter(|(of, _)| *of == id).map(|(_, at)| at),
            };
            Some(
                room.setup.clocks.is_correspondence()
                    || room.inputs.iter().any(|it| it.input == Input::Ready(seat))
                    || told.is_some_and(|at| now.ms_since(at) >= IN_FLIGHT_MS),
            )
        });
        !known.has_earlier || is_meant.value.unwrap_or(true)
    }
}
