//! Team admission: decides whether a team may enter a battle. The queue, private rooms and the recheck after a pack
//! change all call [`admit`], for every engine.
//!
//! The checks run in this order: the format, the pack's data, the rule set's `[team]` table, and the rules'
//! `checkTeam`. A team is rejected if a check applies to it and it cannot be parsed for that check.

use std::sync::Arc;

use serde_json::{Value as Json, json};
use serverv2_base::text;
use serverv2_machine::limits::TEAM_BYTES_MAX;
use serverv2_machine::{NanoId, PlayerId, RuleSetChoice};

use crate::arcadia::team::{Team, TeamError, normalized};
use crate::engine::{BattleEngine, SampleFormat, TeamFormat, TeamRejection};
use crate::rulesets::RuleSet;

/// A team submitted by a player, before validation.
#[derive(Clone, Debug)]
pub struct SubmittedTeam {
    player: PlayerId,
    /// The `PlayerSchema` that contains the team, if the client sent anything.
    schema: Option<Json>,
    /// The team as submitted, including keys unknown to the server. `None` if that is too large or cannot be parsed.
    raw_team: Option<Json>,
    /// The options of its battle, as JSON.
    options: Option<Arc<str>>,
}

impl SubmittedTeam {
    /// Creates a submission from a wrapped or bare `joinMatchmaking` payload. Only scripted rules use `raw_team`.
    pub fn queued(player: PlayerId, payload: Option<Json>, raw_team: Option<Json>) -> Self {
        let unwrap =
            |mut payload: Json| payload.get_mut("playerSchema").map(Json::take).unwrap_or(payload);
        Self { player, schema: payload.map(unwrap), raw_team, options: None }
    }

    /// Creates a submission from a team without a `PlayerSchema`, as sent to private rooms.
    pub fn named(player: PlayerId, name: &str, team: Json) -> Self {
        let schema = json!({"name": name, "id": player, "team": team});
        Self { player, schema: Some(schema), raw_team: Some(team), options: None }
    }

    /// Has the team checked for a battle with these options instead of the defaults.
    #[must_use]
    pub fn with_options(self, options: Option<Arc<str>>) -> Self {
        Self { options, ..self }
    }

    /// Creates a submission from a team text in the Raft log, whichever engine admitted it.
    pub fn stored(player: PlayerId, name: &str, text: &str) -> Self {
        let builtin = builtin_team(text);
        Self::named(player, builtin.as_ref().map_or(name, |it| &it.name), stored_team(text))
    }
}

/// Extracts the team from its text in the Raft log. For the built-in engine, that text is a whole `PlayerSchema`.
pub fn stored_team(text: &str) -> Json {
    match builtin_team(text) {
        Some(builtin) => json!(builtin.team),
        None => serde_json::from_str(text).unwrap_or_default(),
    }
}

/// Parses a built-in team. Requires an object, because serde would also accept an array for the struct.
fn builtin_team(text: &str) -> Option<Team> {
    serde_json::from_str(text).ok().filter(|_| text.starts_with('{'))
}

/// Purpose of a team, which selects the checks to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TeamPurpose {
    /// A battle that the server runs: all checks.
    Battle,
    /// A battle that browsers run with their own data and rules: the format and the rule set.
    PeerBattle,
    /// A seat in a private room, before its player is ready: only the format.
    Seat,
}

/// A team that has passed the checks.
#[derive(Clone, Debug)]
pub struct AdmittedTeam {
    /// Team text for the Raft log.
    pub team: Arc<str>,
    /// The rule set against which the team was checked.
    pub rule_set: Arc<RuleSet>,
    /// Whether a legacy client is using the built-in casual rule set. It may use any valid pets, and gets the clocks
    /// from the server settings.
    pub is_legacy: bool,
}

/// Validates a team and returns its text for the Raft log. `new_id` generates ids for pets without one.
///
/// With scripted rules, this blocks until they reply.
pub fn admit(
    engine: &dyn BattleEngine,
    submitted: &SubmittedTeam,
    choice: &RuleSetChoice,
    purpose: TeamPurpose,
    new_id: &mut dyn FnMut() -> NanoId,
) -> Result<AdmittedTeam, TeamRejection> {
    let rule_set = engine.rule_sets().resolve(choice).map_err(TeamRejection::RuleSetGone)?.clone();
    let is_legacy = rule_set.is_legacy(choice);
    let check_rule_set = |pets: &Team, pack| {
        let applies = purpose != TeamPurpose::Seat && !is_legacy;
        let violations = if applies { rule_set.violations(pets, pack) } else { Vec::new() };
        if violations.is_empty() { Ok(()) } else { Err(TeamRejection::RuleSet(violations)) }
    };
    let text = match engine.team_format() {
        TeamFormat::Builtin(pack) => {
            let (pets, text) = normalized(submitted.schema.as_ref(), submitted.player, new_id)?;
            if purpose == TeamPurpose::Battle && !pack.contains_team(&pets) {
                return Err(TeamRejection::UnknownData);
            }
            check_rule_set(&pets, Some(pack))?;
            // JSON can write a NUL only with this escape.
            if text.contains("\\u0000") {
                check_strings(&json!(pets.team))?;
            }
            text
        }
        TeamFormat::Scripted { has_battle_wire, samples } => {
            let schema = scripted_schema(submitted);
            let team = match normalized(Some(&schema), submitted.player, new_id) {
                Ok((pets, _)) => {
                    check_rule_set(&pets, None)?;
                    let with_ids = |team: &Json| match has_battle_wire {
                        true => with_ids(team, &pets),
                        false => team.clone(),
                    };
                    // If the team cannot be stored with its unknown keys, drop them as the built-in engine does.
                    let raw_team = submitted.raw_team.as_ref().map(with_ids);
                    let raw_team = raw_team.filter(|team| storable(team).is_ok());
                    raw_team.unwrap_or_else(|| json!(pets.team))
                }
                Err(error) if needs_pets(has_battle_wire, samples, &rule_set, &schema["team"]) => {
                    return Err(error.into());
                }
                Err(_) => submitted.raw_team.clone().ok_or_else(too_large)?,
            };
            let text = storable(&team)?;
            if purpose == TeamPurpose::Battle {
                engine.check_scripted_team(
                    &team,
                    &rule_set.for_rules_with(submitted.options.as_deref()),
                )?;
            }
            text
        }
    };
    Ok(AdmittedTeam { team: text.into(), rule_set, is_legacy })
}

/// Builds a complete `PlayerSchema`. Clients of scripted games may omit the player's name and id, or send only the
/// team.
fn scripted_schema(submitted: &SubmittedTeam) -> Json {
    let mut schema = match submitted.schema.clone() {
        Some(Json::Object(schema)) => schema,
        other => [("team".to_owned(), other.unwrap_or_default())].into_iter().collect(),
    };
    schema.entry("name").or_insert_with(|| json!("?"));
    schema.entry("id").or_insert_with(|| json!(submitted.player));
    schema.into()
}

/// Whether a team must be a list of valid pets. Otherwise, validation is left to `checkTeam`.
fn needs_pets(
    has_battle_wire: bool,
    samples: SampleFormat,
    rule_set: &RuleSet,
    team: &Json,
) -> bool {
    let is_pet =
        |member: &Json| member["species"].as_str().is_some_and(|id| id.starts_with("pet_"));
    let has_pets = team.as_array().is_some_and(|members| members.iter().any(is_pet));
    let required_by_game = match samples {
        SampleFormat::Absent => has_pets,
        SampleFormat::Pets => true,
        SampleFormat::Other => false,
    };
    // Every pack has the built-in rule sets, including games without pets, to which their `[team]` table does not
    // apply.
    let team_rules_apply = has_battle_wire || has_pets || !rule_set.is_built_in();
    required_by_game || rule_set.has_team_rules() && team_rules_apply
}

fn with_ids(team: &Json, pets: &Team) -> Json {
    let mut team = team.clone();
    let sent = team.as_array_mut().into_iter().flatten().filter_map(Json::as_object_mut);
    for (sent, pet) in sent.zip(&pets.team) {
        sent.insert("id".to_owned(), json!(pet.id));
    }
    team
}

/// Serialises a team for scripted rules, checking that the Raft log and every database can store it.
fn storable(team: &Json) -> Result<String, TeamError> {
    check_strings(team)?;
    Some(team.to_string()).filter(|text| text.len() <= TEAM_BYTES_MAX).ok_or_else(too_large)
}

fn check_strings(team: &Json) -> Result<(), TeamError> {
    let has_nul = || invalid("a string contains a NUL character (U+0000)".to_owned());
    text::is_json_storable(team).then_some(()).ok_or_else(has_nul)
}

fn too_large() -> TeamError {
    invalid(format!("a team must be at most {TEAM_BYTES_MAX} bytes"))
}

fn invalid(message: String) -> TeamError {
    TeamError::Invalid(vec![message])
}

#[cfg(test)]
mod tests;
