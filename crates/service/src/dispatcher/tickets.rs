//! Notifies a player that their ticket was dropped: it is not valid with a newly activated pack, or they were away for
//! too long.

use std::sync::Arc;

use serverv2_battle::host::is_queued_or_in_battle;
use serverv2_machine::{Departure, SessionKey};

use super::Dispatcher;
use crate::sockets::{Notice, Socket};

impl Dispatcher {
    pub(super) fn notify_ticket_rejected(&self, session: &SessionKey, reason: &str) {
        let Some(local) = self.sessions.current(session) else { return };
        local.notify(Notice::Refused(reason));
        // During a battle, the client would take this as the end of the battle, whose own `roomClosed` stops the search
        // anyway.
        if self.cluster.read(|machine, _| machine.live_seat_of(session).is_none()).value {
            local.notify(Notice::SearchStopped);
        }
    }

    /// Stops the search of a client whose ticket was removed while it was disconnected.
    pub(super) fn notify_ticket_expired(&self, local: &Arc<dyn Socket>) {
        let has_expired = self.cluster.read(|machine, _| {
            machine.departure_of(&local.session) == Some(&Departure::Queue)
                && !is_queued_or_in_battle(machine, &local.session)
        });
        if has_expired.value && !local.record_departure_notice() {
            local.notify(Notice::SearchStopped);
        }
    }
}
