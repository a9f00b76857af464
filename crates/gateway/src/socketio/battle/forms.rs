//! Handles the values of forms (docs/rules) and their refusals.

use serverv2_battle::engine::{Battle, Selection};
use serverv2_machine::{FORMS_LEVEL, RoomId, Seat};

use super::queries::worker_deadline;
use crate::socketio::Gateway;
use crate::sockets::wire::AckError;

/// Returns the error for a refused value. `reason` is meant for the player.
pub(super) fn refused(reason: impl Into<String>) -> AckError {
    AckError::new("CHOICE_REFUSED", reason)
}

/// Checks a choice that is meant for a form. Returns `None` for any other choice.
pub(super) fn check(
    battle: &dyn Battle,
    seat: Seat,
    selection: &Selection,
    level: u32,
) -> Option<Result<(), AckError>> {
    let checked = battle.forms()?.check_value(seat, selection)?;
    if level < FORMS_LEVEL {
        // An older node would ignore the value, and its replica would diverge.
        let reason = "The operator has to finish the upgrade with `serverv2 cluster upgrade`.";
        return Some(Err(refused(reason)));
    }
    Some(checked.map_err(refused))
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
