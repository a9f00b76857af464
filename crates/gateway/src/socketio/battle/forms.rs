//! Handles the values of forms and optional choices (docs/rules), and their refusals.

use serverv2_battle::engine::{Battle, Selection};
use serverv2_machine::{CORRESPONDENCE_LEVEL, FORMS_LEVEL, RoomId, Seat};

use super::queries::worker_deadline;
use crate::socketio::Gateway;
use crate::socketio::teams::NEEDS_UPGRADE;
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
    // An older node would ignore the value, and its replica would diverge.
    Some(if level < FORMS_LEVEL { Err(refused(NEEDS_UPGRADE)) } else { checked.map_err(refused) })
}

/// Checks an optional choice, and returns it in the form for the Raft log. Returns `None` for any other choice.
pub(super) fn check_optional(
    battle: &dyn Battle,
    seat: Seat,
    selection: &Selection,
    level: u32,
) -> Option<Result<Selection, AckError>> {
    let checked = battle.forms()?.check_optional(seat, selection)?;
    Some(if level < CORRESPONDENCE_LEVEL {
        Err(refused(NEEDS_UPGRADE))
    } else {
        checked.map_err(refused)
    })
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
