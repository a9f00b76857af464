//! Handles the values of forms and optional choices (docs/rules), and their refusals.

use serde_json::Value as Json;
use serverv2_base::events::Event;
use serverv2_battle::engine::Selection;
use serverv2_battle::engine::forms::too_long;
use serverv2_machine::{RoomId, Seat};

use super::queries::worker_deadline;
use crate::socketio::Gateway;
use crate::sockets::wire::{AckError, unavailable_error};

/// Returns the error for a refused value. `reason` is meant for the player.
pub(super) fn refused(reason: impl Into<String>) -> AckError {
    AckError::new("CHOICE_REFUSED", reason)
}

impl Gateway {
    /// Admits a choice above the usual limit, if the rules allow its size.
    pub(super) async fn long_value(
        &self,
        room: RoomId,
        seat: Seat,
        payload: &Json,
    ) -> Result<Selection, AckError> {
        let (event, text) = (Event::SubmitPlayerSelection, payload.to_string());
        let forms = self.query_replica(room, worker_deadline(), move |replica| {
            replica?.battle().forms().map(|it| (it.value_bytes_max(), it.is_offered(seat)))
        });
        let (bytes_max, has_form) =
            forms.await.map_err(|_| unavailable_error(event))?.unwrap_or_default();
        if text.len() <= bytes_max {
            Ok(Selection::Own(text.into()))
        } else if has_form {
            Err(refused(too_long(bytes_max)))
        } else {
            Err(AckError::new(event.error_code(), "INVALID_SELECTION_DATA"))
        }
    }
}
