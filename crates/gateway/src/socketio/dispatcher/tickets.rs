//! Tells a player that their ticket was dropped because it does not fit a newly activated pack.

use serverv2_base::events::Push;
use serverv2_base::system::random;
use serverv2_machine::{RoomId, SessionKey};

use super::Dispatcher;
use crate::socketio::recheck;
use crate::sockets::wire::RoomClosed;

impl Dispatcher {
    pub(super) fn tell_refused(&self, session: &SessionKey, reason: &str) {
        let Some(local) = self.sessions.current(session) else { return };
        recheck::tell_refused(&local, reason);
        // The existing web client doesn't listen to the error: only a closed room ends its search. That would also end a
        // running battle in its eyes, whose own closing ends the search anyway.
        if self.cluster.read(|machine, _| machine.live_seat_of(session).is_none()).value {
            local.push(Push::RoomClosed, &RoomClosed { room_id: RoomId(random::nano_id()) });
        }
    }
}
