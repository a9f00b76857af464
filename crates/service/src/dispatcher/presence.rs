//! Tells players that an opponent has disconnected or returned.

use serverv2_machine::{PlayerId, RoomId, Seat, SessionKey};

use super::Dispatcher;
use crate::sockets::Notice;

impl Dispatcher {
    /// Notifies a session that its opponent has disconnected, with the remaining grace period, or has reconnected. Each
    /// change is sent once.
    pub(super) fn notify_presence(
        &self,
        session: &SessionKey,
        seat: (RoomId, Seat),
        opponent: PlayerId,
        grace_left_ms: Option<u64>,
    ) {
        if let Some(local) =
            self.sessions.set_opponent_disconnected(session, seat, grace_left_ms.is_some())
        {
            local.notify(Notice::Presence(opponent, grace_left_ms));
        }
    }

    /// Like `notify_presence`, but ordered after the work already queued on the room's worker.
    pub(super) fn notify_presence_in_order(
        &self,
        session: &SessionKey,
        seat: (RoomId, Seat),
        opponent: PlayerId,
        grace_left_ms: Option<u64>,
    ) {
        if let Some(local) =
            self.sessions.set_opponent_disconnected(session, seat, grace_left_ms.is_some())
        {
            self.host
                .after(seat.0, move || local.notify(Notice::Presence(opponent, grace_left_ms)));
        }
    }
}
