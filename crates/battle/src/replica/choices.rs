//! Lists a player's choices, and checks one before it is proposed: on the replica, or on another thread against an [`Offer`].

use serde_json::Value as Json;
use serverv2_machine::{BattleVersion, Input, RoomId, Seat};

use super::{InputResult, Replica, STEP_CHOICES_BYTES_MAX};
use crate::engine::{ChoiceResult, Selection};

/// A choice as a client has sent it.
pub struct Choice {
    /// The player's seat.
    pub seat: Seat,
    /// What they have chosen.
    pub selection: Selection,
    /// The prompt that it answers, if the client has named it.
    pub prompt: Option<u64>,
}

/// All that a player may choose now, as their client is told.
#[derive(Debug)]
pub struct SeatChoices {
    /// The choices and forms for their move.
    pub listed: Vec<Selection>,
    /// The number of their prompt, if they have to choose.
    pub prompt: Option<u32>,
    /// Their optional choices and forms, or `None` if the rules never offer any.
    pub optional: Option<Vec<Json>>,
}

/// The choices of a player who has yet to choose, except surrendering.
#[derive(Debug)]
pub struct Offer {
    room: RoomId,
    seat: Seat,
    /// Number of the last input. Any later one may change the choices.
    after: u32,
    prompt: u32,
    choices: Vec<Selection>,
}

impl Offer {
    /// Whether the replica accepts this choice for this prompt, given the number of the room's last input. `false` means that only the
    /// replica can tell.
    pub fn contains(
        &self,
        (room, seat): (RoomId, Seat),
        last_input: u32,
        (choice, prompt): (&Selection, Option<u64>),
    ) -> bool {
        (self.room, self.seat, self.after) == (room, seat, last_input)
            && prompt.is_none_or(|prompt| prompt >= self.prompt.into())
            && self.choices.contains(choice)
    }
}

impl Replica {
    /// Returns a player's choices.
    pub fn choices_of(&self, seat: Seat) -> SeatChoices {
        SeatChoices {
            listed: self.available(seat),
            prompt: self.progress.pending.contains(&seat).then(|| self.prompt(seat)),
            optional: self.battle.forms().and_then(|it| it.optional(seat)),
        }
    }

    /// Returns the choices to send with a step, unless they are too large, or a step that is due may still change them.
    pub(super) fn choices_for_step(&self, seat: Seat) -> Option<SeatChoices> {
        let fits = self.battle.forms()?.offered_bytes(seat) <= STEP_CHOICES_BYTES_MAX;
        (fits && !self.owes_step() && !self.is_over()).then(|| self.choices_of(seat))
    }

    /// Returns the input for a choice, or the result with which it is refused.
    pub fn resolve(&self, choice: Choice) -> Result<Input, InputResult> {
        let Choice { seat, selection, prompt } = choice;
        let (battle, progress) = (self.battle(), self.progress());
        let select = |selection: Selection| Input::Select(seat, selection.to_log().into());
        let refused = |reason: String| InputResult::Refused(reason.into());
        if self.is_surrender(seat, &selection) {
            return Ok(Input::Surrender(seat));
        }
        if let Some(checked) = battle.forms().and_then(|it| it.check_optional(seat, &selection)) {
            return checked.map(select).map_err(refused);
        }
        if prompt.is_some_and(|prompt| prompt < u64::from(self.prompt(seat))) {
            return Err(InputResult::Choice(ChoiceResult::NotLegal));
        }
        if let Some(checked) = battle.forms().and_then(|it| it.check_value(seat, &selection)) {
            return checked.map(|()| select(selection)).map_err(refused);
        }
        // Replacing an earlier choice is an optional input, which the replica may decline.
        let resolved = match progress.pending.contains(&seat) || self.admits_optional(seat) {
            true => battle.resolve(seat, selection),
            false => Err(ChoiceResult::NotLegal),
        };
        resolved.map(select).map_err(InputResult::Choice)
    }

    /// Returns the choices of the players who have to choose, if this input can renew their prompts.
    pub(super) fn open_choices(&self, input: &Input) -> Vec<(Seat, Vec<Selection>)> {
        if !input.can_advance_rules() || !BattleVersion::of(&self.setup).renews_prompts() {
            return Vec::new();
        }
        self.progress.pending.iter().map(|seat| (*seat, self.available(*seat))).collect()
    }

    /// Renews the prompts whose choices an input has changed. An answer that is under way was given for another question.
    pub(super) fn renew_prompts(&mut self, before: Vec<(Seat, Vec<Selection>)>, input: u32) {
        for (seat, choices) in before {
            if self.available(seat) != choices {
                self.renewals[seat] = input;
            }
        }
    }

    /// Whether a choice gives up a battle that has no result yet.
    pub fn is_surrender(&self, seat: Seat, selection: &Selection) -> bool {
        self.progress.result.is_none() && self.battle.is_surrender(seat, selection)
    }

    /// Passes each attached socket its current offer. Scripted rules have none, because they may reject a choice that
    /// they list.
    pub(super) fn publish_offers(&self) {
        if self.setup.pack.is_scripted() {
            return;
        }
        for (seat, subscriber) in self.fanout.subscribers() {
            subscriber.offered(self.progress.pending.contains(&seat).then(|| {
                let mut choices = self.battle.available(seat);
                choices.retain(|choice| !self.battle.is_surrender(seat, choice));
                let (after, prompt) = (self.last_input(), self.prompt(seat));
                Box::new(Offer { room: self.room, seat, after, prompt, choices })
            }));
        }
    }
}
