//! The teams that an engine accepts, and the reasons for rejecting one.

use serde_json::Value as Json;
use serverv2_machine::RuleSetId;

use crate::arcadia::pack::Pack;
use crate::arcadia::team::{TeamError, UNKNOWN_DATA, is_pet_list};
use crate::arcadia::team_rules::TeamViolation;

/// Team format of an engine.
#[derive(Clone, Copy)]
pub enum TeamFormat<'a> {
    /// A `PlayerSchema` with pets from this pack.
    Builtin(&'a Pack),
    /// Any format that the scripted rules accept.
    Scripted {
        /// Whether the rules have `wire: 'battle'`, which means that they use the built-in game's clients.
        has_battle_wire: bool,
        /// Format of the rules' sample `teams`.
        samples: SampleFormat,
    },
}

impl TeamFormat<'_> {
    /// Whether the game serves Arcadia Eternity's clients.
    pub fn has_battle_wire(self) -> bool {
        !matches!(self, Self::Scripted { has_battle_wire: false, .. })
    }

    /// Whether the game is known to be played with pets.
    pub fn has_pets(self) -> bool {
        match self {
            Self::Builtin(_) => true,
            Self::Scripted { has_battle_wire, samples } => {
                has_battle_wire || samples == SampleFormat::Pets
            }
        }
    }
}

/// Format of the sample `teams` that scripted rules export, which implies the format of all their teams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SampleFormat {
    /// The rules export no sample teams.
    Absent,
    /// Each sample is a list of `PetSchema`, so every team must be.
    Pets,
    /// The game has its own format.
    Other,
}

impl SampleFormat {
    /// Classifies the rules' `teams`.
    pub fn classify(teams: &[Json]) -> Self {
        match teams {
            // Rules that export no teams are reported as having the single team `null`.
            [] | [Json::Null] => Self::Absent,
            _ if teams.iter().all(is_pet_list) => Self::Pets,
            _ => Self::Other,
        }
    }
}

/// Reason for rejecting a team. The message is shown to players.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TeamRejection {
    /// The team has an invalid format.
    #[error(transparent)]
    Format(#[from] TeamError),
    /// The team refers to something missing from the pack.
    #[error("{UNKNOWN_DATA}")]
    UnknownData,
    /// All violations of the rule set, never empty. The message shows the first.
    #[error("TEAM_VALIDATION_FAILED: {}", .0.first().map_or("", |first| &first.message))]
    RuleSet(Vec<TeamViolation>),
    /// The message returned by `checkTeam`.
    #[error("{0}")]
    Rules(String),
    /// This node could not run `checkTeam`.
    #[error("The server cannot check the team now. Try again.")]
    Unchecked,
    /// The rule set was chosen under another pack and does not exist in this one.
    #[error("The rule set {} no longer exists", .0.name())]
    RuleSetGone(RuleSetId),
}
