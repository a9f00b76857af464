//! Plays battles automatically, from a record or randomly, up to the first problem.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value as Json;

use super::STEPS_MAX;
use super::matchups::Matchups;
use super::strict::mistake;
use super::wrong::{Wrong, judged};
use crate::call::{About, Offers};
use crate::pool::Pool;
use crate::record::{Deed, Moment, Played, Player, RECORD_FORMAT, Record, Step};
use crate::table::{Refused, Table};

/// 2026-01-01. Random battles start within the four years after it.
const BEGIN: u64 = 1_767_225_600_000;
const FOUR_YEARS: u64 = 4 * 365 * 86_400_000;

/// Number of steps after which random players choose uniformly. With biased choices alone, some games would never end.
const PATIENCE: usize = 100;

/// A random player leaves at one step in this many, and picks a choice that gives up with the same odds.
const GIVE_UP_ODDS: u64 = 2_000;
/// Words that identify a choice that gives up. Case and separators are ignored.
const GIVING_UP: [&str; 8] =
    ["surrender", "forfeit", "resign", "concede", "giveup", "quit", "flee", "abandon"];
const LEAVE_REASONS: [&str; 3] = ["surrender", "total_time_timeout", "disconnect"];

/// A seeded RNG that produces the same sequence on every platform.
pub(super) struct Dice(u64);

impl Dice {
    pub(super) fn new(seed: u64, number: u64) -> Self {
        let mut dice = Self(seed);
        let begin = dice.roll();
        Self(begin ^ number.wrapping_mul(0xD134_2543_DE82_EF95))
    }

    fn roll(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// Returns a random number below `bound`, or 0 if `bound` is 0.
    fn below(&mut self, bound: u64) -> u64 {
        self.roll() % bound.max(1)
    }
}

/// Returns the record of a random battle, without steps. Across battles, every preset team plays every other.
pub(super) fn opening(pool: &Pool, matchups: &Matchups, dice: &mut Dice, number: u64) -> Record {
    let (rule_set, [first, second]) = matchups.of(number);
    let player =
        |id: &str, name: &str, team: Json| Player { id: id.into(), name: name.into(), team };
    Record {
        format: RECORD_FORMAT,
        rules: Played::from(&**pool.bundle()),
        seed: format!("{:016x}{:016x}", dice.roll(), dice.roll()),
        players: [player("ann", "Ann", first.clone()), player("bob", "Bob", second.clone())],
        rule_set: Some(rule_set.clone()),
        start: Moment { draw: 1, at: BEGIN + dice.below(FOUR_YEARS) },
        steps: Vec::new(),
        fault: None,
    }
}

/// Picks a seat and a random action, without any knowledge of the game.
///
/// `taste` biases the player towards some kinds of choice and excludes others. A uniformly random player would rarely
/// reach states that need a sustained strategy, and would give up early if that is a choice.
fn deed(
    offers: &Offers,
    about: &About,
    taste: Option<u64>,
    dice: &mut Dice,
) -> Option<(usize, Deed)> {
    let mut offers: [Vec<Json>; 2] = offers.each_ref().map(|offers| {
        offers.iter().filter_map(|offer| serde_json::from_str(offer.get()).ok()).collect()
    });
    let can_go_on = offers.iter().flatten().any(|offer| !gives_up(offer));
    let can_give_up = offers.iter().flatten().any(gives_up);
    let is_giving_up = !can_go_on || can_give_up && dice.below(GIVE_UP_ODDS) == 0;
    offers.iter_mut().for_each(|offers| offers.retain(|offer| gives_up(offer) == is_giving_up));
    let asked: Vec<usize> = (0..2).filter(|seat| !offers[*seat].is_empty()).collect();
    let seat = *asked.get(usize::try_from(dice.below(asked.len() as u64)).ok()?)?;
    if dice.below(60) == 0 {
        return Some((seat, Deed::Timeout(true)));
    }
    if about.leave && dice.below(GIVE_UP_ODDS) == 0 {
        return Some((seat, Deed::Leave(true)));
    }
    let offers = std::mem::take(&mut offers[seat]);
    let weight = |offer| taste.map_or(1, |taste| weight(offer, taste));
    let mut weights: Vec<u64> = offers.iter().map(weight).collect();
    if weights.iter().all(|weight| *weight == 0) {
        weights.fill(1);
    }
    let mut drawn = dice.below(weights.iter().sum());
    let place = weights.iter().position(|weight| {
        let is_it = drawn < *weight;
        drawn = drawn.saturating_sub(*weight);
        is_it
    });
    Some((seat, Deed::Choose(offers.into_iter().nth(place?)?)))
}

/// Returns whether a choice looks like giving up: `'resign'`, `{type: 'surrender'}` or `{forfeit: true}`.
pub(super) fn gives_up(choice: &Json) -> bool {
    let is_word =
        |text: &str| GIVING_UP.contains(&&*text.replace(['-', '_', ' '], "").to_lowercase());
    match choice {
        Json::String(text) => is_word(text),
        Json::Object(members) => members.iter().any(|(key, value)| match value {
            Json::Bool(is_set) => *is_set && is_word(key),
            value => value.as_str().is_some_and(is_word),
        }),
        _ => false,
    }
}

/// Returns the weight of this kind of choice. Half of all kinds have weight 0. The kind is the choice's `type` or,
/// without one, its member names and the first word of each string.
fn weight(choice: &Json, taste: u64) -> u64 {
    let mut kind = taste;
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
    [0, 0, 1, 4][usize::try_from(Dice(kind).below(4)).unwrap_or_default()]
}

/// Chooses the steps of one random battle.
pub(super) struct Whims {
    dice: Dice,
    taste: u64,
}

impl Whims {
    pub(super) fn new(mut dice: Dice) -> Self {
        Self { taste: dice.roll(), dice }
    }

    /// Returns the next step of the battle, or `None` if neither player has a choice.
    pub(super) fn step(&mut self, table: &Table) -> Option<Step> {
        let record = table.record();
        let taste = Some(self.taste).filter(|_| record.steps.len() < PATIENCE);
        let (seat, deed) = deed(table.offers(), table.pool().about(), taste, &mut self.dice)?;
        let last = record.steps.last().map_or(record.start, |step| step.moment);
        let waited = match deed {
            Deed::Timeout(_) => 30_000,
            _ => 500 + self.dice.below(5_000),
        };
        let moment = Moment { draw: last.draw.wrapping_add(1), at: last.at.saturating_add(waited) };
        let reason = matches!(deed, Deed::Leave(_)).then(|| {
            LEAVE_REASONS[usize::try_from(self.dice.below(3)).unwrap_or_default()].to_owned()
        });
        Some(Step { moment, seat, deed, reason })
    }
}

/// A battle that fails at its last step.
#[derive(Clone, Debug)]
pub(super) struct Failed {
    pub(super) record: Record,
    pub(super) wrong: Wrong,
}

/// A battle that is checked after every step.
pub(super) struct Watched {
    table: Table,
    has_left: bool,
    /// Whether the checks in `strict` also apply.
    is_strict: bool,
    /// Duration of the last call.
    pub(super) took: Duration,
}

/// Error returned when a step of a checked battle is illegal or fails.
pub(super) enum Halt {
    /// The action is not offered, or the battle is over.
    NotOffered,
    /// The step was played and revealed a problem.
    Failed(Box<Failed>),
}

impl Watched {
    /// Starts the battle of this record, without playing its steps.
    pub(super) fn begin(pool: &Arc<Pool>, record: &Record) -> Result<Self, Box<Failed>> {
        let rules = Played::from(&**pool.bundle());
        let players = record.players.clone();
        let opening = Record {
            rules,
            players,
            rule_set: record.rule_set.clone(),
            seed: record.seed.clone(),
            steps: Vec::new(),
            fault: None,
            ..*record
        };
        let begun = Instant::now();
        let failed = |wrong| Box::new(Failed { record: opening.clone(), wrong });
        let (table, _) =
            Table::replay(pool.clone(), &opening).map_err(|fault| failed(Wrong::Fault(fault)))?;
        match judged(table.last(), &record.players, false) {
            Some(wrong) => Err(failed(wrong)),
            None => Ok(Self { table, has_left: false, is_strict: false, took: begun.elapsed() }),
        }
    }

    /// Starts a battle that also fails on mistakes that a cluster would tolerate.
    pub(super) fn begin_strictly(pool: &Arc<Pool>, record: &Record) -> Result<Self, Box<Failed>> {
        let failed = |wrong| {
            let record = Record { steps: Vec::new(), fault: None, ..record.clone() };
            Box::new(Failed { record, wrong })
        };
        if !pool.about().warnings.is_empty() {
            return Err(failed(Wrong::Misuse(pool.about().warnings.join("\n"))));
        }
        let battle = Self::begin(pool, record)?;
        match mistake(battle.table.last(), BTreeMap::new(), &record.players) {
            Some(wrong) => Err(failed(wrong)),
            None => Ok(Self { is_strict: true, ..battle }),
        }
    }

    pub(super) fn take(&mut self, step: Step) -> Result<(), Halt> {
        if self.is_over() {
            return Err(Halt::NotOffered);
        }
        let leaves = matches!(step.deed, Deed::Leave(_));
        let before = self.is_strict.then(|| self.table.last().views.clone());
        let begun = Instant::now();
        let taken = self.table.take(step.clone());
        self.took = begun.elapsed();
        let record = || self.table.record().clone();
        let failed = |record, wrong| Err(Halt::Failed(Box::new(Failed { record, wrong })));
        match taken {
            Err(Refused::NotOffered { .. }) => return Err(Halt::NotOffered),
            Err(Refused::Fault(fault)) => {
                let mut record = record();
                record.steps.push(step);
                return failed(record, Wrong::Fault(fault));
            }
            Ok(()) => {}
        }
        self.table.forget();
        self.has_left = leaves;
        let (answer, players) = (self.table.last(), &self.table.record().players);
        let mistake = before.and_then(|before| mistake(answer, before, players));
        // Report a misuse first, because it often causes the other problems.
        let wrong = match mistake {
            Some(Wrong::Misuse(_)) => mistake,
            _ => judged(answer, players, leaves).or(mistake),
        };
        if let Some(wrong) = wrong {
            return failed(self.table.record().clone(), wrong);
        }
        if !self.is_over() && self.table.record().steps.len() >= STEPS_MAX {
            return failed(self.table.record().clone(), Wrong::Endless);
        }
        Ok(())
    }

    pub(super) fn table(&self) -> &Table {
        &self.table
    }

    /// Returns the seat of the player who left, if any.
    pub(super) fn left(&self) -> Option<usize> {
        self.table.record().steps.last().filter(|_| self.has_left).map(|step| step.seat)
    }

    pub(super) fn is_over(&self) -> bool {
        self.has_left || self.table.end().is_some()
    }
}

/// Replays a battle with strict checks and returns its first failure. Skips steps that are not offered.
pub(super) fn failure(pool: &Arc<Pool>, record: &Record) -> Option<Failed> {
    let mut battle = match Watched::begin_strictly(pool, record) {
        Ok(battle) => battle,
        Err(failed) => return Some(*failed),
    };
    for step in &record.steps {
        if let Err(Halt::Failed(failed)) = battle.take(step.clone()) {
            return Some(*failed);
        }
    }
    None
}
