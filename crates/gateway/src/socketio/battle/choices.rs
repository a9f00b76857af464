//! Checks a player's choice against the replica of their battle.

use serverv2_base::events::Event;
use serverv2_battle::engine::{ChoiceResult, Selection};
use serverv2_battle::replica::Replica;
use serverv2_machine::{Input, PRESENCE_LEVEL, Seat};

use super::{TOO_LATE, choice_error_details, forms};
use crate::sockets::wire::AckError;

/// A choice as a client has sent it.
pub(super) struct Choice {
    pub(super) seat: Seat,
    pub(super) selection: Selection,
    /// The prompt that it answers, if the client has named it.
    pub(super) prompt: Option<u64>,
}

impl Choice {
    /// Returns the input to propose at this feature level.
    pub(super) fn resolve(self, replica: &Replica, level: u32) -> Result<Input, AckError> {
        let Self { seat, selection, prompt } = self;
        let (battle, progress) = (replica.battle(), replica.progress());
        let select = |selection: Selection| Input::Select(seat, selection.to_log().into());
        let error = |details| AckError::new(Event::SubmitPlayerSelection.error_code(), details);
        let can_surrender = level >= PRESENCE_LEVEL && progress.result.is_none();
        if can_surrender && battle.is_surrender(seat, &selection) {
            return Ok(Input::Surrender(seat));
        }
        if let Some(checked) = forms::check_optional(battle, seat, &selection, level) {
            return checked.map(select);
        }
        if prompt.is_some_and(|prompt| prompt < u64::from(replica.prompt(seat))) {
            return Err(error(TOO_LATE));
        }
        if let Some(checked) = forms::check(battle, seat, &selection, level) {
            return checked.map(|()| select(selection));
        }
        // Replacing an earlier choice is an optional input, which the replica may decline.
        let resolved = match progress.pending.contains(&seat) || replica.admits_optional(seat) {
            true => battle.resolve(seat, selection),
            false => Err(ChoiceResult::NotLegal),
        };
        resolved.map(select).map_err(|result| error(choice_error_details(result)))
    }
}
