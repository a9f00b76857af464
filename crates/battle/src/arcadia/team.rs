//! Validation and normalisation of the teams that clients send (docs/protocol §5.1).
//!
//! A team is parsed once, before it is proposed. A valid team has only known keys and an id for every pet, and fits in
//! the Raft log. The queue, room and battle all share that one text. An invalid team yields all the messages that
//! clients show, in the order of the schema's fields. [`crate::admission`] runs the remaining checks, including whether
//! the species, skills and marks exist in the pack.
//!
//! In addition to the protocol, names are limited to 64 characters, `maxHp` has an upper bound, and the whole text has
//! a size limit. These are reported like any other validation error.

mod reader;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serverv2_machine::limits::TEAM_BYTES_MAX;
use serverv2_machine::{NanoId, PlayerId};
use utoipa::ToSchema;

use self::reader::TeamParser;
use crate::arcadia::view::Number;
pub use crate::rulesets::team::PETS_MAX;

/// All keys that a `joinMatchmaking` payload may have, at any depth. Others are dropped (docs/protocol §5.1).
pub const KEYS: &[&str] = &[
    "playerSchema",
    "ruleSetId",
    "name",
    "id",
    "team",
    "species",
    "level",
    "evs",
    "ivs",
    "nature",
    "skills",
    "gender",
    "height",
    "weight",
    "maxHp",
    "ability",
    "emblem",
    "hp",
    "atk",
    "def",
    "spa",
    "spd",
    "spe",
];
/// Maximum number of skills per pet.
pub const SKILLS_MAX: usize = 5;
/// Maximum length of a player's or pet's name in a team, in characters.
pub const NAME_CHARS_MAX: usize = 64;
/// Maximum `maxHp` in a team, which keeps all HP arithmetic in range.
pub const MAX_HP_MAX: u32 = 1_000_000_000;

/// Error details for a team that refers to something missing from the pack.
pub const UNKNOWN_DATA: &str = "Failed to validate player data";

/// Error returned for an invalid team.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TeamError {
    /// The payload does not match the schema. The messages are in the order of its fields.
    #[error("Invalid player data: {}", .0.join(", "))]
    Invalid(Vec<String>),
    /// The team belongs to another player.
    #[error("PLAYER_ID_MISMATCH")]
    PlayerIdMismatch,
}

/// A validated team. Its serialised form is stored in the Raft log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Team {
    /// Name shown to the opponent.
    pub name: String,
    /// The team's owner.
    pub id: PlayerId,
    /// The pets. The first one starts the battle.
    pub team: Vec<Pet>,
}

/// A pet in a team.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the fields are defined in docs/protocol §5.1")]
pub struct Pet {
    pub name: String,
    pub id: NanoId,
    pub species: String,
    pub level: u32,
    pub evs: StatPoints,
    pub ivs: StatPoints,
    pub nature: Nature,
    pub skills: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gender: Option<Gender>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub height: Option<Number>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<Number>,
    #[serde(default, rename = "maxHp", skip_serializing_if = "Option::is_none")]
    pub max_hp: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ability: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub emblem: Option<String>,
}

/// One value for each of the six stats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names are defined by the protocol")]
pub struct StatPoints {
    pub hp: u32,
    pub atk: u32,
    pub def: u32,
    pub spa: u32,
    pub spd: u32,
    pub spe: u32,
}

impl StatPoints {
    /// Returns each value with the name of its stat.
    pub fn named(&self) -> [(&'static str, u32); 6] {
        let Self { hp, atk, def, spa, spd, spe } = *self;
        [("hp", hp), ("atk", atk), ("def", def), ("spa", spa), ("spd", spd), ("spe", spe)]
    }
}

/// Gender of a pet. The built-in rules ignore it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "the names are defined by the protocol")]
pub enum Gender {
    NoGender,
    Male,
    Female,
}

impl Gender {
    const NAMES: &'static [(&'static str, Self)] =
        &[("NoGender", Self::NoGender), ("Male", Self::Male), ("Female", Self::Female)];
}

macro_rules! natures {
    ($($name:ident),* $(,)?) => {
        /// Nature of a pet. It raises one stat and lowers another, or has no effect.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        #[expect(missing_docs, reason = "the names are defined by the protocol")]
        pub enum Nature { $($name),* }

        impl Nature {
            const NAMES: &'static [(&'static str, Self)] = &[$((stringify!($name), Self::$name)),*];
        }
    };
}

natures!(
    Hardy, Lonely, Brave, Adamant, Naughty, Bold, Docile, Relaxed, Impish, Lax, Timid, Hasty,
    Serious, Jolly, Naive, Modest, Mild, Quiet, Bashful, Rash, Calm, Gentle, Sassy, Careful,
    Quirky,
);

/// Parses `player`'s `joinMatchmaking` payload, bare or wrapped as `{playerSchema, ruleSetId}` (docs/protocol §3.9),
/// and returns the text for the Raft log. `new_id` generates ids for pets without one.
pub fn normalize(
    payload: Option<&Value>,
    player: PlayerId,
    new_id: &mut dyn FnMut() -> NanoId,
) -> Result<String, TeamError> {
    let payload = payload.map(|payload| payload.get("playerSchema").unwrap_or(payload));
    normalized(payload, player, new_id).map(|(_, text)| text)
}

/// Parses `player`'s `PlayerSchema`, and returns the team and its text for the Raft log.
pub(crate) fn normalized(
    schema: Option<&Value>,
    player: PlayerId,
    new_id: &mut dyn FnMut() -> NanoId,
) -> Result<(Team, String), TeamError> {
    let team = read(schema, new_id)?;
    if team.id != player {
        return Err(TeamError::PlayerIdMismatch);
    }
    let text = serde_json::to_string(&team).expect("a team contains only strings and numbers");
    if text.len() > TEAM_BYTES_MAX {
        let message = format!("Team must contain at most {TEAM_BYTES_MAX} byte(s)");
        return Err(TeamError::Invalid(vec![message]));
    }
    Ok((team, text))
}

/// Whether `pets` is a valid list of pets.
pub fn is_pet_list(pets: &Value) -> bool {
    let schema = serde_json::json!({"name": "?", "team": pets});
    read(Some(&schema), &mut || NanoId::from_entropy(&[0; 32])).is_ok()
}

/// Parses a `PlayerSchema`, dropping unknown keys and giving every pet a unique id.
pub fn read(
    payload: Option<&Value>,
    new_id: &mut dyn FnMut() -> NanoId,
) -> Result<Team, TeamError> {
    let mut reader = TeamParser { messages: Vec::new() };
    let draft = reader.team(payload);
    match draft {
        Some((name, id, drafts)) if reader.messages.is_empty() => {
            let mut used_ids = BTreeSet::new();
            let pets = drafts.into_iter().map(|(id, mut pet)| {
                pet.id = id.filter(|id| !used_ids.contains(id)).unwrap_or_else(&mut *new_id);
                used_ids.insert(pet.id);
                pet
            });
            let team = pets.collect();
            Ok(Team { name, id: id.unwrap_or_else(|| PlayerId(new_id())), team })
        }
        _ => Err(TeamError::Invalid(reader.messages)),
    }
}

#[cfg(test)]
mod tests;
