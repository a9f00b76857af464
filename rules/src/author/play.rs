//! Plays battles automatically, from a record or randomly, up to the first problem.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value as Json;
use serde_json::value::RawValue;

use super::matchups::Matchups;
use super::problem::BattleProblem;
use super::strict::step_problems;
use crate::ABSENT_STEPS_MAX;
use crate::call::{BundleInfo, Offers, Views};
use crate::form::{OPTIONAL, is_optional, is_prompted};
use crate::local_battle::{LocalBattle, StepRejection};
use crate::pool::Pool;
use crate::record::{Player, RECORD_FORMAT, Record, Step, StepAction, StepTime};

/// 2026-01-01. Random battles start within the four years after it.
const EARLIEST_START_MS: u64 = 1_767_225_600_000;
const FOUR_YEARS: u64 = 4 * 365 * 86_400_000;

/// Number of steps after which random players choose uniformly. With biased choices alone, some games would never end.
const BIASED_STEPS_MAX: usize = 100;

/// A random player leaves at one step in this many, and picks a choice that gives up with the same odds.
const GIVE_UP_ODDS: u64 = 2_000;
/// Replaces that for leaving a battle that goes on, which rules often mishandle.
const LEAVE_ODDS: u64 = 150;
/// Number of times that a patient player looks for a move.
const PATIENT_TRIES: usize = 4;
/// A random player makes an optional choice at one step in this many.
const OPTIONAL_ODDS: u64 = 30;
/// Words that identify a choice that gives up. Case and separators are ignored.
const GIVE_UP_WORDS: [&str; 8] =
    ["surrender", "forfeit", "resign", "concede", "giveup", "quit", "flee", "abandon"];
const LEAVE_REASONS: [&str; 3] = ["surrender", "total_time_timeout", "disconnect"];

/// A seeded RNG that produces the same sequence on every platform.
pub(super) struct SeededRng(u64);

impl SeededRng {
    pub(super) fn new(seed: u64, number: u64) -> Self {
        let mut rng = Self(seed);
        let initial = rng.next_u64();
        Self(initial ^ number.wrapping_mul(0xD134_2543_DE82_EF95))
    }

    fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// Returns a random number below `bound`, or 0 if `bound` is 0.
    fn below(&mut self, bound: u64) -> u64 {
        self.next_u64() % bound.max(1)
    }
}

/// Returns the record of a random battle, without steps. Across battles, every preset team plays every other.
pub(super) fn opening(
    pool: &Pool,
    matchups: &Matchups,
    rng: &mut SeededRng,
    number: u64,
) -> Record {
    let (rule_set, teams) = matchups.for_battle(number);
    Record {
        format: RECORD_FORMAT,
        rules: pool.version(),
        seed: format!("{:016x}{:016x}", rng.next_u64(), rng.next_u64()),
        players: (0..).zip(teams).map(|(seat, team)| Player::sample(seat, team.clone())).collect(),
        rule_set: Some(rule_set.clone()),
        start: StepTime { draw: 1, at: EARLIEST_START_MS + rng.below(FOUR_YEARS) },
        steps: Vec::new(),
        error: None,
    }
}

/// Picks a seat and a random action, without any knowledge of the game.
///
/// `bias` biases the player towards some kinds of choice and excludes others. A uniformly random player would rarely
/// reach states that need a sustained strategy, and would give up early if that is a choice.
fn action(
    (offers, leavers): (&Offers, &[usize]),
    about: &BundleInfo,
    (bias, optional): (Option<u64>, bool),
    rng: &mut SeededRng,
) -> Option<(usize, StepAction)> {
    // The server plays for one who has left at once.
    if let Some(seat) = leavers.iter().find(|seat| is_prompted(&offers[**seat])) {
        return Some((*seat, StepAction::Timeout(true)));
    }
    let of_seat = |(seat, offers): (usize, &Vec<Box<RawValue>>)| {
        let wanted = offers
            .iter()
            .filter(|it| is_optional(it.get()) == optional && !leavers.contains(&seat));
        wanted.filter_map(|offer| serde_json::from_str(offer.get()).ok()).collect()
    };
    let mut offers: Vec<Vec<Json>> = offers.iter().enumerate().map(of_seat).collect();
    let can_continue = offers.iter().flatten().any(|offer| !gives_up(offer));
    let can_give_up = offers.iter().flatten().any(gives_up);
    let is_giving_up = !can_continue || can_give_up && rng.below(GIVE_UP_ODDS) == 0;
    offers.iter_mut().for_each(|offers| offers.retain(|offer| gives_up(offer) == is_giving_up));
    let active_seats: Vec<usize> =
        (0..offers.len()).filter(|seat| !offers[*seat].is_empty()).collect();
    let seat = *active_seats.get(usize::try_from(rng.below(active_seats.len() as u64)).ok()?)?;
    if rng.below(60) == 0 {
        return Some((seat, StepAction::Timeout(true)));
    }
    if about.leave && rng.below(GIVE_UP_ODDS) == 0 {
        return Some((seat, StepAction::Leave(true)));
    }
    if offers.len() > leavers.len() + 2 && rng.below(LEAVE_ODDS) == 0 {
        let present: Vec<usize> = (0..offers.len()).filter(|it| !leavers.contains(it)).collect();
        let leaver = present.get(usize::try_from(rng.below(present.len() as u64)).ok()?)?;
        return Some((*leaver, StepAction::Leave(true)));
    }
    let offers = std::mem::take(&mut offers[seat]);
    let weight = |offer| bias.map_or(1, |bias| weight(offer, bias));
    let mut weights: Vec<u64> = offers.iter().map(weight).collect();
    if weights.iter().all(|weight| *weight == 0) {
        weights.fill(1);
    }
    let mut drawn = rng.below(weights.iter().sum());
    let index = weights.iter().position(|weight| {
        let is_picked = drawn < *weight;
        drawn = drawn.saturating_sub(*weight);
        is_picked
    });
    Some((seat, StepAction::Choose(offers.into_iter().nth(index?)?)))
}

/// Returns whether a choice looks like giving up: `'resign'`, `{type: 'surrender'}` or `{forfeit: true}`.
pub(super) fn gives_up(choice: &Json) -> bool {
    let is_word =
        |text: &str| GIVE_UP_WORDS.contains(&&*text.replace(['-', '_', ' '], "").to_lowercase());
    match choice {
        Json::String(text) => is_word(text),
        Json::Object(members) if members.contains_key(OPTIONAL) => gives_up(&members[OPTIONAL]),
        Json::Object(members) => members.iter().any(|(key, value)| match value {
            Json::Bool(is_set) => *is_set && is_word(key),
            value => value.as_str().is_some_and(is_word),
        }),
        _ => false,
    }
}

/// Returns the weight of this kind of choice. Half of all kinds have weight 0. The kind is the choice's `type` or,
/// without one, its member names and the first word of each string.
fn weight(choice: &Json, bias: u64) -> u64 {
    let mut kind = bias;
    let mut add = |text: &str| {
        let word = text.split_whitespace().next().unwrap_or_default();
        kind = word
            .bytes()
            .fold(kind, |kind, byte| (kind ^ u64::from(byte)).wrapping_mul(0x0100_0000_01B3));
    };
    match (choice, choice.as_str().or_else(|| choice["type"].as_str())) {
        (_, Some(text)) => add(text),
        (Json::Object(members), None) => members.iter().for_each(|(key, value)| {
            add(key);
            value.as_str().into_iter().for_each(&mut add);
        }),
        _ => {}
    }
    [0, 0, 1, 4][usize::try_from(SeededRng(kind).below(4)).unwrap_or_default()]
}

/// Chooses the steps of one random battle.
pub(super) struct FuzzPolicy {
    rng: SeededRng,
    bias: u64,
    /// Number of times that a valid value for a form was found, and was not.
    pub(super) searches: [u64; 2],
}

impl FuzzPolicy {
    pub(super) fn new(mut rng: SeededRng) -> Self {
        Self { bias: rng.next_u64(), rng, searches: [0; 2] }
    }

    /// Returns the next step of the battle, or `None` if no player has a choice.
    pub(super) fn step(&mut self, battle: &mut LocalBattle) -> Option<Step> {
        let tries_optional = battle.pool().info().optional && self.rng.below(OPTIONAL_ODDS) == 0;
        let optional = tries_optional.then(|| self.step_among(battle, true)).flatten();
        let optional = optional.filter(|step| matches!(step.action, StepAction::Choose(_)));
        optional.or_else(|| self.step_among(battle, false))
    }

    /// Like [`Self::step`], for a player who gives up or runs out of time only if they find no move. The first move is
    /// not an optional one if that can be avoided, because it might end the battle.
    pub(super) fn patient_step(&mut self, battle: &mut LocalBattle) -> Option<Step> {
        let is_move = |step: &Step| matches!(&step.action, StepAction::Choose(it) if !gives_up(it));
        let required_tries = if battle.record().steps.is_empty() { PATIENT_TRIES } else { 0 };
        let found =
            (0..required_tries).filter_map(|_| self.step_among(battle, false)).find(is_move);
        let found =
            found.or_else(|| (0..PATIENT_TRIES).filter_map(|_| self.step(battle)).find(is_move));
        found.or_else(|| self.step_among(battle, false))
    }

    /// Picks among the optional choices or among the others. A player who finds no valid value for a form runs out of
    /// time.
    fn step_among(&mut self, battle: &mut LocalBattle, optional: bool) -> Option<Step> {
        let bias = (battle.record().steps.len() < BIASED_STEPS_MAX).then_some(self.bias);
        let leavers = battle.record().leavers(usize::MAX);
        let (seat, mut action) = action(
            (battle.offers(), &leavers),
            battle.pool().info(),
            (bias, optional),
            &mut self.rng,
        )?;
        if matches!(&action, StepAction::Choose(offer) if offer.get("$form").is_some()) {
            let draw = u32::try_from(self.rng.next_u64() >> 32).unwrap_or_default();
            // A `suggest` that fails has already failed the checks of the previous step.
            let value = battle.random_value((seat, optional), draw).ok().flatten();
            self.searches[usize::from(value.is_none())] += 1;
            action = value.map_or(StepAction::Timeout(true), StepAction::Choose);
        }
        let record = battle.record();
        let last = record.steps.last().map_or(record.start, |step| step.moment);
        let waited = match action {
            StepAction::Timeout(_) => 30_000,
            _ => 500 + self.rng.below(5_000),
        };
        let moment =
            StepTime { draw: last.draw.wrapping_add(1), at: last.at.saturating_add(waited) };
        let reason = matches!(action, StepAction::Leave(_)).then(|| {
            LEAVE_REASONS[usize::try_from(self.rng.below(3)).unwrap_or_default()].to_owned()
        });
        Some(Step { moment, seat, action, reason })
    }
}

/// A battle that fails at its last step.
#[derive(Clone, Debug)]
pub(super) struct FailedBattle {
    pub(super) record: Record,
    pub(super) problem: BattleProblem,
}

/// Which problems fail a battle.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Strictness {
    /// Those that a cluster would not tolerate, and those that the author's own checks find.
    Lenient,
    /// All of them.
    Strict,
    /// All but a misuse, which is only noted, so that it hides nothing for which a pack is refused.
    Trial,
}

/// A battle that is checked after every step.
pub(super) struct CheckedBattle {
    local: LocalBattle,
    /// Whether too few players are left.
    has_left: bool,
    /// Number of successive timeouts of players who have left.
    absent_steps: u32,
    strictness: Strictness,
    /// The first misuse that has not failed the battle.
    pub(super) misuse: Option<BattleProblem>,
    /// Duration of the last call.
    pub(super) call_duration: Duration,
}

/// Error returned when a step of a checked battle is illegal or fails.
pub(super) enum StepError {
    /// The action is not offered, or the battle is over.
    NotOffered,
    /// The step was played and revealed a problem.
    FailedBattle(Box<FailedBattle>),
}

impl CheckedBattle {
    /// Starts the battle of this record, without playing its steps.
    pub(super) fn start(pool: &Arc<Pool>, record: &Record) -> Result<Self, Box<FailedBattle>> {
        Self::open(pool, record, Strictness::Lenient)
    }

    /// Starts a battle that also fails on mistakes that a cluster would tolerate.
    pub(super) fn start_strict(
        pool: &Arc<Pool>,
        record: &Record,
    ) -> Result<Self, Box<FailedBattle>> {
        Self::open(pool, record, Strictness::Strict)
    }

    pub(super) fn open(
        pool: &Arc<Pool>,
        record: &Record,
        strictness: Strictness,
    ) -> Result<Self, Box<FailedBattle>> {
        let rules = pool.version();
        let players = record.players.clone();
        let opening = Record {
            rules,
            players,
            rule_set: record.rule_set.clone(),
            seed: record.seed.clone(),
            steps: Vec::new(),
            error: None,
            ..*record
        };
        let started = Instant::now();
        let failed = |problem| Box::new(FailedBattle { record: opening.clone(), problem });
        if strictness == Strictness::Strict && !pool.info().warnings.is_empty() {
            return Err(failed(BattleProblem::ApiMisuse(pool.info().warnings.join("\n"))));
        }
        let (local, _) = LocalBattle::replay(pool.clone(), &opening)
            .map_err(|error| failed(BattleProblem::RulesFailed(error)))?;
        let call_duration = started.elapsed();
        let mut battle = Self {
            local,
            has_left: false,
            absent_steps: 0,
            strictness,
            misuse: None,
            call_duration,
        };
        match battle.check(Views::new()) {
            Some(problem) => Err(failed(problem)),
            None => Ok(battle),
        }
    }

    /// Returns the problem that fails the latest step, which began with these views.
    fn check(&mut self, before: Views) -> Option<BattleProblem> {
        let before = (self.strictness != Strictness::Lenient).then_some(before);
        let mut problems = step_problems(&self.local, before);
        if self.strictness == Strictness::Trial {
            for misuse in problems.extract_if(.., |it| matches!(it, BattleProblem::ApiMisuse(_))) {
                self.misuse.get_or_insert(misuse);
            }
            problems.sort_by_key(|it| !it.is_refused());
        }
        problems.into_iter().next()
    }

    pub(super) fn apply(&mut self, step: Step) -> Result<(), StepError> {
        if self.is_over() {
            return Err(StepError::NotOffered);
        }
        let (seat, is_absent) =
            (step.seat, self.local.record().leavers(usize::MAX).contains(&step.seat));
        if is_absent && !matches!(step.action, StepAction::Timeout(_)) {
            return Err(StepError::NotOffered);
        }
        let before = self.local.last().views.clone();
        let started = Instant::now();
        let taken = self.local.apply(step.clone());
        self.call_duration = started.elapsed();
        let record = || self.local.record().clone();
        let failed = |record, problem| {
            Err(StepError::FailedBattle(Box::new(FailedBattle { record, problem })))
        };
        match taken {
            Err(StepRejection::NotOffered { .. } | StepRejection::Refused(_)) => {
                return Err(StepError::NotOffered);
            }
            Err(StepRejection::RulesFailed(error)) => {
                let mut record = record();
                record.steps.push(step);
                return failed(record, BattleProblem::RulesFailed(error));
            }
            Ok(()) => {}
        }
        self.local.drop_history();
        self.has_left = self.remaining().is_some();
        self.absent_steps = if is_absent { self.absent_steps + 1 } else { 0 };
        if let Some(problem) = self.check(before) {
            return failed(self.local.record().clone(), problem);
        }
        if !self.is_over() && self.absent_steps >= ABSENT_STEPS_MAX {
            return failed(self.local.record().clone(), BattleProblem::EndlessAbsence(seat));
        }
        Ok(())
    }

    pub(super) fn local(&self) -> &LocalBattle {
        &self.local
    }

    pub(super) fn local_mut(&mut self) -> &mut LocalBattle {
        &mut self.local
    }

    /// Returns the players who remain, if too few are left.
    pub(super) fn remaining(&self) -> Option<Vec<usize>> {
        self.local.record().remaining(usize::MAX)
    }

    pub(super) fn is_over(&self) -> bool {
        self.has_left || self.local.end().is_some()
    }
}

/// Replays a battle with strict checks and returns its first failure. Skips steps that are not offered.
pub(super) fn first_failure(pool: &Arc<Pool>, record: &Record) -> Option<FailedBattle> {
    let mut battle = match CheckedBattle::start_strict(pool, record) {
        Ok(battle) => battle,
        Err(failed) => return Some(*failed),
    };
    for step in &record.steps {
        if let Err(StepError::FailedBattle(failed)) = battle.apply(step.clone()) {
            return Some(*failed);
        }
    }
    None
}
