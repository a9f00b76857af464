//! Decides whether a team may enter a battle. The queue, private rooms and the recheck after a change of pack all call
//! [`admit`], for every engine.
//!
//! The checks run in this order: the format, the pack's data, the rule set's `[team]`, the rules' `checkTeam`. A team
//! that a check applies to and that can't be parsed is refused.

use std::sync::Arc;

use serde_json::{Value as Json, json};
use serverv2_base::text;
use serverv2_machine::limits::TEAM_BYTES_MAX;
use serverv2_machine::{NanoId, PlayerId, RuleSetChoice, RuleSetId};

use super::{Team, TeamError, UNKNOWN_DATA, normalized};
use crate::engine::BattleEngine;
use crate::pack::Pack;
use crate::rulesets::{Complaint, RuleSet};

/// What an engine's teams look like.
#[derive(Clone, Copy)]
pub enum TeamFormat<'a> {
    /// A `PlayerSchema` with pets of this pack.
    Builtin(&'a Pack),
    /// Whatever a studio's rules take.
    Studio {
        /// The rules have `wire: 'battle'`: their clients are those of the built-in game.
        has_battle_wire: bool,
        /// What the rules' own `teams` look like.
        samples: Samples,
    },
}

/// What the ready-made `teams` of a studio's rules say about the format of all its teams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Samples {
    /// There are none.
    Absent,
    /// Each is a list of `PetSchema`, so every team must be.
    Pets,
    /// The game has a format of its own.
    Other,
}

impl Samples {
    /// Classifies the rules' `teams`.
    pub fn of(teams: &[Json]) -> Self {
        match teams {
            // Rules that export none are reported with the one team `null`.
            [] | [Json::Null] => Self::Absent,
            _ if teams.iter().all(super::is_pet_list) => Self::Pets,
            _ => Self::Other,
        }
    }
}

/// A team as a player presents it.
#[derive(Clone, Debug)]
pub struct Candidate {
    player: PlayerId,
    /// The `PlayerSchema` around the team, if the client sent anything.
    schema: Option<Json>,
    /// The team with the keys that the server doesn't know. `None`: it is too large or unreadable with them.
    whole: Option<Json>,
}

impl Candidate {
    /// From the payload of `joinMatchmaking`, wrapped or bare.
    pub fn queued(player: PlayerId, payload: Option<&Json>, whole: Option<Json>) -> Self {
        let schema = payload.map(|payload| payload.get("playerSchema").unwrap_or(payload));
        Self { player, schema: schema.cloned(), whole }
    }

    /// From a team without a `PlayerSchema`, as private rooms get it.
    pub fn named(player: PlayerId, name: &str, team: Json) -> Self {
        let schema = json!({"name": name, "id": player, "team": team});
        Self { player, schema: Some(schema), whole: Some(team) }
    }

    /// From the text that the log keeps, whichever engine it was admitted for.
    pub fn stored(player: PlayerId, name: &str, text: &str) -> Self {
        let builtin = builtin_team(text);
        Self::named(player, builtin.as_ref().map_or(name, |it| &it.name), stored_team(text))
    }
}

/// The team in a text of the log: for the built-in engine it stands in a `PlayerSchema` there.
pub fn stored_team(text: &str) -> Json {
    match builtin_team(text) {
        Some(builtin) => json!(builtin.team),
        None => serde_json::from_str(text).unwrap_or_default(),
    }
}

/// Only an object counts: serde would also read a list as the struct.
fn builtin_team(text: &str) -> Option<Team> {
    serde_json::from_str(text).ok().filter(|_| text.starts_with('{'))
}

/// Which checks apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A battle that the server plays: all of them.
    Battle,
    /// A battle that browsers play with their own data and rules: the format and the rule set.
    PeerBattle,
    /// A seat in a private room, before its player is ready: the format.
    Seat,
}

/// A team that has passed.
#[derive(Clone, Debug)]
pub struct Admitted {
    /// The text for the log.
    pub team: Arc<str>,
    /// The rule set that it was checked by.
    pub rule_set: Arc<RuleSet>,
    /// A client without rule sets plays the built-in casual one: with any valid pets, and with the clocks of the settings.
    pub is_legacy: bool,
}

/// Why a team is refused. The text is for players.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// It doesn't have the format.
    #[error(transparent)]
    Format(#[from] TeamError),
    /// It names something that the pack lacks.
    #[error("{UNKNOWN_DATA}")]
    UnknownData,
    /// Everything that the rule set objects to; never empty. The text has the first.
    #[error("TEAM_VALIDATION_FAILED: {}", .0.first().map_or("", |first| &first.message))]
    RuleSet(Vec<Complaint>),
    /// The text of `checkTeam`.
    #[error("{0}")]
    Rules(String),
    /// The rule set was chosen under another pack.
    #[error("The rule set {0} no longer exists")]
    RuleSetGone(RuleSetId),
}

/// Checks a team and gives its text for the log. `fresh` draws ids for pets without one.
///
/// With a studio's rules this blocks until they have answered.
pub fn admit(
    engine: &dyn BattleEngine,
    candidate: &Candidate,
    choice: &RuleSetChoice,
    purpose: Purpose,
    fresh: &mut dyn FnMut() -> NanoId,
) -> Result<Admitted, Refused> {
    let rule_set = engine.rule_sets().chosen(choice).map_err(Refused::RuleSetGone)?.clone();
    let is_legacy = *choice == RuleSetChoice::Legacy && rule_set.is_built_in();
    let check_rule_set = |pets: &Team, pack| {
        let applies = purpose != Purpose::Seat && !is_legacy;
        let complaints = if applies { rule_set.complaints(pets, pack) } else { Vec::new() };
        if complaints.is_empty() { Ok(()) } else { Err(Refused::RuleSet(complaints)) }
    };
    let (text, team) = match engine.team_format() {
        TeamFormat::Builtin(pack) => {
            let (pets, text) = normalized(candidate.schema.as_ref(), candidate.player, fresh)?;
            if purpose == Purpose::Battle && !pack.knows(&pets) {
                return Err(Refused::UnknownData);
            }
            check_rule_set(&pets, Some(pack))?;
            let team = json!(pets.team);
            check_texts(&team)?;
            (text, team)
        }
        TeamFormat::Studio { has_battle_wire, samples } => {
            let schema = studio_schema(candidate);
            let team = match normalized(Some(&schema), candidate.player, fresh) {
                Ok((pets, _)) => {
                    check_rule_set(&pets, None)?;
                    let with_ids = |team: &Json| match has_battle_wire {
                        true => with_ids(team, &pets),
                        false => team.clone(),
                    };
                    // Where the unknown keys can't be stored, they are dropped as for the built-in engine.
                    let whole = candidate.whole.as_ref().map(with_ids);
                    let whole = whole.filter(|team| storable(team).is_ok());
                    whole.unwrap_or_else(|| json!(pets.team))
                }
                Err(error) if needs_pets(has_battle_wire, samples, &rule_set, &schema["team"]) => {
                    return Err(error.into());
                }
                Err(_) => candidate.whole.clone().ok_or_else(too_large)?,
            };
            (storable(&team)?, team)
        }
    };
    if purpose == Purpose::Battle {
        engine.check_own_team(&team, &rule_set).map_err(Refused::Rules)?;
    }
    Ok(Admitted { team: text.into(), rule_set, is_legacy })
}

/// A studio's clients may leave out the player's name and id, or send the team alone.
fn studio_schema(candidate: &Candidate) -> Json {
    let mut schema = match candidate.schema.clone() {
        Some(Json::Object(schema)) => schema,
        other => [("team".to_owned(), other.unwrap_or_default())].into_iter().collect(),
    };
    schema.entry("name").or_insert_with(|| json!("?"));
    schema.entry("id").or_insert_with(|| json!(candidate.player));
    schema.into()
}

/// Whether a team that is no list of valid pets is refused. Otherwise it is up to `checkTeam`.
fn needs_pets(has_battle_wire: bool, samples: Samples, rule_set: &RuleSet, team: &Json) -> bool {
    let is_pet =
        |member: &Json| member["species"].as_str().is_some_and(|id| id.starts_with("pet_"));
    let has_pets = team.as_array().is_some_and(|members| members.iter().any(is_pet));
    let by_game = match samples {
        Samples::Absent => has_pets,
        Samples::Pets => true,
        Samples::Other => false,
    };
    // Every pack has the built-in rule sets, also a game without pets, to which their `[team]` means nothing.
    let is_meant = has_battle_wire || has_pets || !rule_set.is_built_in();
    by_game || rule_set.has_team_rules() && is_meant
}

fn with_ids(team: &Json, pets: &Team) -> Json {
    let mut team = team.clone();
    let sent = team.as_array_mut().into_iter().flatten().filter_map(Json::as_object_mut);
    for (sent, pet) in sent.zip(&pets.team) {
        sent.insert("id".to_owned(), json!(pet.id));
    }
    team
}

/// The text of a studio's team, if the log and every database can keep it.
fn storable(team: &Json) -> Result<String, TeamError> {
    check_texts(team)?;
    Some(team.to_string()).filter(|text| text.len() <= TEAM_BYTES_MAX).ok_or_else(too_large)
}

fn check_texts(team: &Json) -> Result<(), TeamError> {
    let has_nul = || invalid("a text holds a NUL character (U+0000)".to_owned());
    text::is_all_lasting(team).then_some(()).ok_or_else(has_nul)
}

fn too_large() -> TeamError {
    invalid(format!("a team has at most {TEAM_BYTES_MAX} bytes"))
}

fn invalid(message: String) -> TeamError {
    TeamError::Invalid(vec![message])
}

#[cfg(test)]
mod tests;
