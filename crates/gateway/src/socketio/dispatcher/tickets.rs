//! Notifies a player that their ticket was dropped because it is not valid with a newly activated pack.

use serverv2_base::events::Push;
use serverv2_base::system::random;
use serverv2_machine::{RoomId, SessionKey};

use super::Dispatcher;
use crate::socketio::recheck;
use crate::sockets::wire::RoomClosed;

impl Dispatcher {
    pub(super) fn notify_ticket_rejected(&self, session: &SessionKey, reason: &str) {
        let Some(local) = self.sessions.current(session) else { return };
        recheck::notify_rejected(&local, reason);
        // The legacy web client ignores the error, and only stops searching on `roomClosed`. Skip that during a battle:
        // the client would take it as the end of the battle, whose own `roomClosed` stops the search anyway.
        if self.cluster.read(|machine, _| machine.live_seat_of(session).is_none()).value {
            local.push(Push::RoomClosed, &RoomClosed { room_id: RoomId(random::nano_id()) });
        }
    }
}
