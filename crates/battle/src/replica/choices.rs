//! Checks a player's choice before it is proposed.

use serverv2_machine::{CORRESPONDENCE_LEVEL, FORMS_LEVEL, Input, PRESENCE_LEVEL, Seat};

use super::{InputResult, Replica};
use crate::engine::{ChoiceResult, Selection};

/// The explanation for a feature that a node of an older build would not know.
pub const NEEDS_UPGRADE: &str =
    "The operator has to finish the upgrade with `serverv2 cluster upgrade`.";

/// A choice as a client has sent it.
pub struct Choice {
    /// The player's seat.
    pub seat: Seat,
    /// What they have chosen.
    pub selection: Selection,
    /// The prompt that it answers, if the client has named it.
    pub prompt: Option<u64>,
}

impl Replica {
    /// Returns the input for a choice at this feature level, or the result with which it is refused.
    pub fn resolve(&self, choice: Choice, level: u32) -> Result<Input, InputResult> {
        let Choice { seat, selection, prompt } = choice;
        let (battle, progress) = (self.battle(), self.progress());
        let select = |selection: Selection| Input::Select(seat, selection.to_log().into());
        // An older node would ignore such a choice, and its replica would diverge.
        let since = |first_level, checked: Result<Selection, String>| match checked {
            _ if level < first_level => Err(InputResult::Refused(NEEDS_UPGRADE.into())),
            Ok(selection) => Ok(select(selection)),
            Err(reason) => Err(InputResult::Refused(reason.into())),
        };
        if level >= PRESENCE_LEVEL && self.is_surrender(seat, &selection) {
            return Ok(Input::Surrender(seat));
        }
        if let Some(checked) = battle.forms().and_then(|it| it.check_optional(seat, &selection)) {
            return since(CORRESPONDENCE_LEVEL, checked);
        }
        if prompt.is_some_and(|prompt| prompt < u64::from(self.prompt(seat))) {
            return Err(InputResult::Choice(ChoiceResult::NotLegal));
        }
        if let Some(checked) = battle.forms().and_then(|it| it.check_value(seat, &selection)) {
            return since(FORMS_LEVEL, checked.map(|()| selection));
        }
        // Replacing an earlier choice is an optional input, which the replica may decline.
        let resolved = match progress.pending.contains(&seat) || self.admits_optional(seat) {
            true => battle.resolve(seat, selection),
            false => Err(ChoiceResult::NotLegal),
        };
        resolved.map(select).map_err(InputResult::Choice)
    }

    /// Whether a choice gives up a battle that has no result yet.
    pub fn is_surrender(&self, seat: Seat, selection: &Selection) -> bool {
        self.progress.result.is_none() && self.battle.is_surrender(seat, selection)
    }
}
