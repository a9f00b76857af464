//! Legal choices of a player (docs/protocol §5.3).
//!
//! Every legal choice is listed, and only listed choices are accepted. This is stricter than the Node server. Whenever
//! a player is prompted, `surrender` is listed last.

use serverv2_machine::{NanoId, Seat};

use super::BuiltinBattle;
use crate::engine::{ChoiceResult, Selection};

/// Kind of choice that a player is prompted for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Prompt {
    /// The turn's action.
    Action,
    /// A living pet to replace a fainted one.
    Replacement,
    /// An optional switch, offered after knocking out an opposing pet.
    FollowUp,
}

/// A choice that was legal when it was made. It refers to skills and pets by index instead of by id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Choice {
    /// Use this skill of the active pet.
    Skill(usize),
    /// Switch to this pet of the team.
    Switch(usize),
    /// Pass.
    Nothing,
    /// Give up.
    Surrender,
}

impl BuiltinBattle {
    /// Returns the player's legal choices in the protocol's order. Empty if the player is not prompted.
    pub(super) fn choices(&self, seat: Seat) -> Vec<Choice> {
        let Some(prompt) = self.prompts[seat.index()] else { return Vec::new() };
        let side = &self.sides[seat.index()];
        let switches = side.bench().map(Choice::Switch);
        let mut choices = Vec::new();
        match prompt {
            Prompt::Action => {
                let skills = side.active().skills.iter().enumerate();
                let affordable = skills.filter(|(_, skill)| skill.data.rage <= side.rage);
                choices.extend(affordable.map(|(index, _)| Choice::Skill(index)));
                let can_act = !choices.is_empty();
                choices.extend(switches);
                if !can_act {
                    choices.push(Choice::Nothing);
                }
            }
            Prompt::Replacement => choices.extend(switches),
            Prompt::FollowUp => {
                choices.push(Choice::Nothing);
                choices.extend(switches);
            }
        }
        choices.push(Choice::Surrender);
        choices
    }

    /// Converts a choice to its wire form.
    pub(super) fn selection(&self, seat: Seat, choice: Choice) -> Selection {
        let side = &self.sides[seat.index()];
        match choice {
            Choice::Skill(index) => {
                let skill = &side.active().skills[index];
                Selection::UseSkill { skill: skill.id.to_string(), target: skill.data.target }
            }
            Choice::Switch(index) => Selection::SwitchPet { pet: side.team[index].id.to_string() },
            Choice::Nothing => Selection::DoNothing,
            Choice::Surrender => Selection::Surrender,
        }
    }

    /// Matches a client's selection against the legal choices. The submitted target is ignored in favour of the skill's
    /// own.
    pub(super) fn find_choice(
        &self,
        seat: Seat,
        selection: &Selection,
    ) -> Result<Choice, ChoiceResult> {
        let side = &self.sides[seat.index()];
        let wanted = match selection {
            Selection::UseSkill { skill, .. } => {
                let id: NanoId = skill.parse().map_err(|_| ChoiceResult::UnknownSkill)?;
                let mut pets = self.sides.iter().flat_map(|side| &side.team);
                if !pets.any(|pet| pet.skills.iter().any(|skill| skill.id == id)) {
                    return Err(ChoiceResult::UnknownSkill);
                }
                side.active().skills.iter().position(|skill| skill.id == id).map(Choice::Skill)
            }
            Selection::SwitchPet { pet } => {
                let id: NanoId = pet.parse().map_err(|_| ChoiceResult::UnknownPet)?;
                if !self.sides.iter().flat_map(|side| &side.team).any(|pet| pet.id == id) {
                    return Err(ChoiceResult::UnknownPet);
                }
                side.team.iter().position(|pet| pet.id == id).map(Choice::Switch)
            }
            Selection::DoNothing => Some(Choice::Nothing),
            Selection::Surrender => Some(Choice::Surrender),
            Selection::Own(_) => None,
        };
        wanted.filter(|choice| self.choices(seat).contains(choice)).ok_or(ChoiceResult::NotLegal)
    }
}
