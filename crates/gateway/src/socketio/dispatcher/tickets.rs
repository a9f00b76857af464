//! Notifies a player that their ticket was dropped: it is not valid with a newly activated pack, or they were away for
//! too long.

use std::collections::{HashSet, VecDeque};

use parking_lot::Mutex;
use serverv2_battle::host::is_busy;
use serverv2_machine::SessionKey;
use serverv2_machine::limits::TICKETS_MAX;

use super::Dispatcher;
use crate::socketio::recheck;
use crate::sockets::socket::LocalSocket;

/// The sessions whose ticket was removed while they were disconnected, and the same in order of removal. Every node
/// records the latest [`TICKETS_MAX`], from its last start on.
#[derive(Default)]
pub(crate) struct ExpiredTickets(Mutex<(HashSet<SessionKey>, VecDeque<SessionKey>)>);

impl Dispatcher {
    pub(super) fn notify_ticket_rejected(&self, session: &SessionKey, reason: &str) {
        let Some(local) = self.sessions.current(session) else { return };
        recheck::notify_rejected(&local, reason);
        // During a battle, the client would take this as the end of the battle, whose own `roomClosed` stops the search
        // anyway.
        if self.cluster.read(|machine, _| machine.live_seat_of(session).is_none()).value {
            local.stop_search();
        }
    }

    /// Remembers the removal of a ticket if its session cannot know about it.
    pub(super) fn ticket_removed(&self, session: &SessionKey) {
        if self.cluster.read(|machine, _| machine.session(session).is_some()).value {
            return;
        }
        let (sessions, order) = &mut *self.expired_tickets.0.lock();
        sessions.insert(session.clone());
        order.push_back(session.clone());
        if order.len() > TICKETS_MAX
            && let Some(oldest) = order.pop_front()
        {
            sessions.remove(&oldest);
        }
    }

    /// Stops the search of a client whose ticket was removed while it was disconnected.
    pub(super) fn notify_ticket_expired(&self, local: &LocalSocket) {
        let has_expired = self.expired_tickets.0.lock().0.remove(&local.session);
        if has_expired && !self.cluster.read(|machine, _| is_busy(machine, &local.session)).value {
            local.stop_search();
        }
    }
}
