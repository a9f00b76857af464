//! Teams as clients send them (contract 5.1), checked and normalized at the edge.
//!
//! A team is read once, before it is proposed. What passes has only known keys, ids for every pet,
//! and fits the log; queue, room and battle share that one text. What fails gives the messages that
//! clients show, all of them, in the order of the schema's fields. Whether the named species, skills
//! and marks exist is a question to the pack, which [`gate`] asks with all other checks.
//!
//! Beyond the contract, names have at most 64 characters, `maxHp` has an upper bound, and the whole
//! text must fit its place in the log; each is a validation message like the others.

pub mod gate;
mod reader;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serverv2_machine::limits::TEAM_BYTES_MAX;
use serverv2_machine::{NanoId, PlayerId};
use utoipa::ToSchema;

use self::reader::Reader;
use super::view::Number;

/// Every key that a `joinMatchmaking` payload may have at any depth; others are dropped (contract 5.1).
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
/// Pets in a team.
pub const PETS_MAX: usize = 6;
/// Skills of a pet.
pub const SKILLS_MAX: usize = 5;
/// Characters of a player's or pet's name in a team.
pub const NAME_CHARS_MAX: usize = 64;
/// Largest `maxHp` a team may ask for: keeps all arithmetic on life in range.
pub const MAX_HP_MAX: u32 = 1_000_000_000;

/// The details of a refusal because the pack lacks something a team names.
pub const UNKNOWN_DATA: &str = "Failed to validate player data";

/// Why a team is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TeamError {
    /// The payload is no team: what is wrong, in the order of the schema.
    #[error("Invalid player data: {}", .0.join(", "))]
    Invalid(Vec<String>),
    /// A team, but of another player.
    #[error("PLAYER_ID_MISMATCH")]
    PlayerIdMismatch,
}

/// A checked team; serialized, it is the text that the log keeps.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Team {
    /// Shown to the opponent.
    pub name: String,
    /// Whose.
    pub id: PlayerId,
    /// The first one starts the battle.
    pub team: Vec<Pet>,
}

/// One pet of a team.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names are the contract's; contract 5.1 says what they are")]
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
#[expect(missing_docs, reason = "names of the contract")]
pub struct StatPoints {
    pub hp: u32,
    pub atk: u32,
    pub def: u32,
    pub spa: u32,
    pub spd: u32,
    pub spe: u32,
}

impl StatPoints {
    /// Each value with its name.
    pub fn named(&self) -> [(&'static str, u32); 6] {
        let Self { hp, atk, def, spa, spd, spe } = *self;
        [("hp", hp), ("atk", atk), ("def", def), ("spa", spa), ("spd", spd), ("spe", spe)]
    }
}

/// What a pet is; the built-in rules ignore it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "names of the contract")]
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
        /// Raises one stat and lowers another, or does nothing.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        #[expect(missing_docs, reason = "names of the contract")]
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

/// Reads a `joinMatchmaking` payload, bare or wrapped as `{playerSchema, ruleSetId}` (contract 3.9),
/// of the connected `player`, and gives the text for the log. `fresh` draws ids for pets without one.
pub fn normalize(
    payload: Option<&Value>,
    player: PlayerId,
    fresh: &mut dyn FnMut() -> NanoId,
) -> Result<String, TeamError> {
    let payload = payload.map(|payload| payload.get("playerSchema").unwrap_or(payload));
    normalized(payload, player, fresh).map(|(_, text)| text)
}

/// A `PlayerSchema` of this player, and its text for the log.
fn normalized(
    schema: Option<&Value>,
    player: PlayerId,
    fresh: &mut dyn FnMut() -> NanoId,
) -> Result<(Team, String), TeamError> {
    let team = read(schema, fresh)?;
    if team.id != player {
        return Err(TeamError::PlayerIdMismatch);
    }
    let text = serde_json::to_string(&team).expect("a team has only texts and numbers");
    if text.len() > TEAM_BYTES_MAX {
        let message = format!("Team must contain at most {TEAM_BYTES_MAX} byte(s)");
        return Err(TeamError::Invalid(vec![message]));
    }
    Ok((team, text))
}

/// Whether this is a valid list of pets.
pub fn is_pet_list(pets: &Value) -> bool {
    let schema = serde_json::json!({"name": "?", "team": pets});
    read(Some(&schema), &mut || NanoId::from_entropy(&[0; 32])).is_ok()
}

/// Reads a `PlayerSchema`, drops what it doesn't know and gives every pet an id of its own.
pub fn read(payload: Option<&Value>, fresh: &mut dyn FnMut() -> NanoId) -> Result<Team, TeamError> {
    let mut reader = Reader { messages: Vec::new() };
    let draft = reader.team(payload);
    match draft {
        Some((name, id, drafts)) if reader.messages.is_empty() => {
            let mut taken = BTreeSet::new();
            let pets = drafts.into_iter().map(|(id, mut pet)| {
                pet.id = id.filter(|id| !taken.contains(id)).unwrap_or_else(&mut *fresh);
                taken.insert(pet.id);
                pet
            });
            let team = pets.collect();
            Ok(Team { name, id: id.unwrap_or_else(|| PlayerId(fresh())), team })
        }
        _ => Err(TeamError::Invalid(reader.messages)),
    }
}

#[cfg(test)]
mod tests;
