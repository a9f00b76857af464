//! Selects the teams and the rule set of each random battle.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value as Json;
use serde_json::value::to_raw_value;

use super::problem::BattleProblem;
use super::terminal::abbreviate_value;
use crate::battle_handle::RulesContext;
use crate::bundle::SeatCounts;
use crate::call::{RulesCommand, RulesError};
use crate::ordered_json::OrderedJson;
use crate::pool::Pool;
use crate::record::Record;

/// Rule sets, each with the teams that may play in it. Neither list is empty.
pub(super) struct Matchups {
    sets: Vec<(OrderedJson, Vec<Json>)>,
    /// Rotates the team lists, so that short tests with different seeds play different teams.
    offset: u64,
    /// Descriptions of the rule sets and teams that cannot be played, with the reasons.
    pub(super) skipped: Vec<String>,
}

impl Matchups {
    /// Pairs each of the pool's rule sets with the preset teams that `checkTeam` accepts for it.
    pub(super) fn checked(pool: &Arc<Pool>, seed: u64) -> Result<Self, BattleProblem> {
        let teams = teams_of(pool);
        let (mut sets, mut skipped, mut first_rejection) = (Vec::new(), Vec::new(), None);
        for rule_set in pool.rule_sets() {
            let mut accepted = Vec::new();
            for team in &teams {
                match rejection(pool, team, rule_set) {
                    Ok(None) => accepted.push(team.clone()),
                    Ok(Some(rejection)) => _ = first_rejection.get_or_insert(rejection),
                    // The rules define no teams, so `checkTeam` is allowed to throw on the `null` placeholder.
                    Err(BattleProblem::RulesFailed(RulesError::Thrown { .. }))
                        if teams == [Json::Null] => {}
                    Err(problem) => return Err(problem),
                }
            }
            match accepted.is_empty() {
                true => {
                    skipped.push(format!("checkTeam() accepts no team for {}", id_of(rule_set)));
                }
                false => sets.push((rule_set.clone(), accepted)),
            }
        }
        if sets.is_empty() && teams == [Json::Null] {
            let skipped =
                vec!["the rules have no `teams`, so both players' teams were null".into()];
            return Ok(Self { skipped, ..Self::unchecked(pool) });
        }
        if sets.is_empty() {
            let rejection = first_rejection.unwrap_or_default();
            return Err(BattleProblem::ApiMisuse(format!(
                "checkTeam() rejects every team in `teams`: {rejection}"
            )));
        }
        let is_rejected = |team: &&Json| sets.iter().all(|(_, accepted)| !accepted.contains(team));
        let rejected = teams.iter().filter(is_rejected);
        skipped.extend(
            rejected.map(|team| format!("checkTeam() rejects {}", abbreviate_value(team, 50))),
        );
        Ok(Self { sets, offset: seed % teams.len() as u64, skipped })
    }

    /// Pairs all preset teams with all rule sets, for battles whose outcome does not matter.
    pub(super) fn unchecked(pool: &Pool) -> Self {
        let sets = pool.rule_sets().iter().map(|rule_set| (rule_set.clone(), teams_of(pool)));
        Self { sets: sets.collect(), offset: 0, skipped: Vec::new() }
    }

    /// Uses only the teams and the rule set of `record`.
    pub(super) fn from_record(pool: &Pool, record: &Record) -> Self {
        let rule_set = record.rule_set.as_ref().unwrap_or_else(|| &pool.rule_sets()[0]).clone();
        let teams = record.players.iter().map(|player| player.team.clone()).collect();
        Self { sets: vec![(rule_set, teams)], offset: 0, skipped: Vec::new() }
    }

    /// Returns the rule set and teams of battle `number`. Rule sets rotate, and a team plays all others before it plays
    /// itself. The number of seats rotates too, from the largest down.
    pub(super) fn for_battle(&self, number: u64) -> (&OrderedJson, Vec<&Json>) {
        let (rule_set, teams) = nth(&self.sets, number);
        let turn = number / self.sets.len() as u64;
        let (first, distance) = (turn + self.offset, 1 + turn / teams.len() as u64);
        let SeatCounts { min, max } = SeatCounts::of_rule_set(rule_set);
        let counts: Vec<u64> = (min as u64..=max as u64).rev().collect();
        // The second term keeps the number of seats from following the teams.
        let seats = *nth(&counts, turn + turn / (counts.len() * teams.len()) as u64);
        (rule_set, (0..seats).map(|seat| nth(teams, first + seat * distance)).collect())
    }

    /// Returns the number of distinct pairings that `battles` battles cover, and the total number of pairings.
    pub(super) fn covered(&self, battles: u64) -> (u64, u64) {
        let count = self.sets.len() as u64;
        (0..).zip(&self.sets).fold((0, 0), |(played, all), (index, (_, teams))| {
            let pairings = (teams.len() as u64).pow(2);
            (played + battles.saturating_sub(index).div_ceil(count).min(pairings), all + pairings)
        })
    }

    /// Returns the numbers of seats that no battle among the first `battles` has.
    pub(super) fn unplayed_seats(&self, battles: u64) -> Vec<usize> {
        let ranges = self.sets.iter().map(|(rule_set, _)| SeatCounts::of_rule_set(rule_set));
        let mut missing: BTreeSet<usize> = ranges.flat_map(|it| it.min..=it.max).collect();
        let enough = (self.sets.len() * crate::SEATS_MAX) as u64;
        (0..battles.min(enough))
            .for_each(|number| _ = missing.remove(&self.for_battle(number).1.len()));
        missing.into_iter().collect()
    }

    /// Returns the ids of the rule sets that `battles` battles do not reach.
    pub(super) fn unplayed_rule_sets(&self, battles: u64) -> impl Iterator<Item = &str> {
        let played = usize::try_from(battles).unwrap_or(usize::MAX);
        self.sets.iter().skip(played).map(|(rule_set, _)| id_of(rule_set))
    }
}

/// Indexes a non-empty list, wrapping around at its end.
fn nth<T>(items: &[T], number: u64) -> &T {
    &items[usize::try_from(number % items.len() as u64).unwrap_or_default()]
}

fn id_of(rule_set: &Json) -> &str {
    rule_set["id"].as_str().unwrap_or_default()
}

fn teams_of(pool: &Pool) -> Vec<Json> {
    let teams = &pool.info().teams;
    if teams.is_empty() { vec![Json::Null] } else { teams.clone() }
}

fn rejection(
    pool: &Arc<Pool>,
    team: &Json,
    rule_set: &OrderedJson,
) -> Result<Option<String>, BattleProblem> {
    let unwritable = |error: serde_json::Error| {
        BattleProblem::RulesFailed(RulesError::RunnerLost(error.to_string()))
    };
    let (team, rule_set) =
        (to_raw_value(team).map_err(unwritable)?, to_raw_value(rule_set).map_err(unwritable)?);
    let command = RulesCommand::Team { team: &team, rule_set: &rule_set };
    let seed = "0".repeat(32);
    let context =
        RulesContext { seed: &seed, now: 0, views: &[], state: false, check: false, lazy: false };
    let reply =
        pool.battle_handle().execute(&command, &context).map_err(BattleProblem::RulesFailed)?;
    match reply.warnings.is_empty() {
        true => Ok(reply.refused),
        false => Err(BattleProblem::ApiMisuse(reply.warnings.join("\n"))),
    }
}
