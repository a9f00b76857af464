//! Handles the values of forms and optional choices (docs/rules), and their refusals.

use serverv2_machine::{RoomId, Seat};

use super::queries::worker_deadline;
use crate::socketio::Gateway;

use crate::sockets::wire::AckError;

/// Returns the error for a refused value. `reason` is meant for the player.
pub(super) fn refused(reason: impl Into<String>) -> AckError {
    AckError::new("CHOICE_REFUSED", reason)
}

impl Gateway {
    /// Whether this player may fill in a form now.
    pub(super) async fn has_form(&self, room: RoomId, seat: Seat) -> bool {
        let has_form = self.query_replica(room, worker_deadline(), move |replica| {
            replica.is_some_and(|it| it.battle().forms().is_some_and(|it| it.is_offered(seat)))
        });
        matches!(has_form.await, Ok(true))
    }
}
