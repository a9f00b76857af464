//! A local battle that can be played step by step, rewound, and replayed with other rules. The author tools are built
//! on it.

use std::sync::Arc;

use serde_json::Value as Json;
use serde_json::value::{RawValue, to_raw_value};

use crate::call::{Answer, End, Fault, Offers, Order, Viewer};
use crate::chance::seed_of;
use crate::desk::{Desk, Moment as Wanted};
use crate::pool::Pool;
use crate::record::{Deed, Moment, Played, Player, RECORD_FORMAT, Record, Step};

/// Every viewer.
const ALL: [Viewer; 4] = [Viewer::Seat(0), Viewer::Seat(1), Viewer::Spectator, Viewer::Report];

/// A battle with its record and the replies so far.
pub struct Table {
    pool: Arc<Pool>,
    desk: Desk,
    seed: [u8; 16],
    record: Record,
    /// The replies to the start and to each step.
    answers: Vec<Answer>,
    /// Whether views and checks are requested with each step.
    is_observed: bool,
}

/// Error returned when a step cannot be played.
#[derive(Debug, thiserror::Error)]
pub enum Refused {
    /// The choice is not currently offered to this player.
    #[error("player {seat} may not choose {choice} now")]
    NotOffered {
        /// The player's seat.
        seat: usize,
        /// The rejected choice.
        choice: Json,
    },
    /// The rules failed. The battle cannot continue, but can be rewound.
    #[error(transparent)]
    Fault(#[from] Fault),
}

/// The reason why a recorded battle could not be replayed to its last step.
#[derive(Debug)]
pub struct Stopped {
    /// Index in the record of the step that could not be played.
    pub step: usize,
    /// The error of that step.
    pub why: Refused,
}

impl Table {
    /// Starts a battle at time `at`.
    pub fn begin(
        pool: Arc<Pool>,
        players: [Player; 2],
        seed: [u8; 16],
        at: u64,
    ) -> Result<Self, Fault> {
        let record = Record {
            format: RECORD_FORMAT,
            rules: Played::from(&**pool.bundle()),
            seed: seed.iter().map(|byte| format!("{byte:02x}")).collect(),
            players,
            rule_set: pool.rule_sets().first().cloned(),
            start: Moment { draw: 1, at },
            steps: Vec::new(),
            fault: None,
        };
        Self::open(pool, record, true)
    }

    /// Starts the battle of a record that has no steps, without views or checks, as on a node with no viewers.
    pub(crate) fn unobserved(pool: Arc<Pool>, opening: &Record) -> Result<Self, Fault> {
        Self::open(pool, opening.clone(), false)
    }

    /// Saves the battle and continues with a loaded copy, whose reply has all views. Returns false if the rules did not
    /// save.
    pub(crate) fn restore(&mut self) -> Result<bool, Fault> {
        let last = self.record.steps.last().map_or(self.record.start, |step| step.moment);
        let seed = seed_of(&self.seed, last.draw);
        let wanted = Wanted {
            seed: &seed,
            now: last.at,
            views: &ALL,
            state: false,
            check: false,
            lazy: false,
        };
        let Some(saved) = self.desk.save(&wanted)? else { return Ok(false) };
        let mut desk = self.pool.desk();
        self.answers = vec![desk.load(&saved, &wanted)?];
        self.desk = desk;
        Ok(true)
    }

    /// Replays a record as far as these rules allow.
    pub fn replay(pool: Arc<Pool>, record: &Record) -> Result<(Self, Option<Stopped>), Fault> {
        let begun = Record {
            rules: Played::from(&**pool.bundle()),
            steps: Vec::new(),
            fault: None,
            ..record.clone()
        };
        let mut table = Self::open(pool, begun, true)?;
        for (place, step) in record.steps.iter().enumerate() {
            if let Err(why) = table.take(step.clone()) {
                return Ok((table, Some(Stopped { step: place, why })));
            }
        }
        Ok((table, None))
    }

    fn open(pool: Arc<Pool>, record: Record, is_observed: bool) -> Result<Self, Fault> {
        let mut seed = [0; 16];
        for (place, byte) in seed.iter_mut().enumerate() {
            let digits = record.seed.get(2 * place..2 * place + 2);
            *byte = digits.and_then(|it| u8::from_str_radix(it, 16).ok()).unwrap_or_default();
        }
        let unwritable = |error: serde_json::Error| Fault::Gone(error.to_string());
        let players = to_raw_value(&record.players).map_err(unwritable)?;
        let rule_set = record.rule_set.as_ref().or_else(|| pool.rule_sets().first());
        let rule_set = to_raw_value(&rule_set).map_err(unwritable)?;
        let start = record.start;
        let desk = pool.desk();
        let mut table = Self { pool, desk, seed, record, answers: Vec::new(), is_observed };
        let answer = table.ask(&Order::Start { players: &players, rule_set: &rule_set }, start)?;
        table.answers.push(answer);
        Ok(table)
    }

    fn ask(&mut self, order: &Order<'_>, Moment { draw, at }: Moment) -> Result<Answer, Fault> {
        let seed = seed_of(&self.seed, draw);
        let wanted =
            Wanted { seed: &seed, now: at, views: &ALL, state: true, check: true, lazy: false };
        let unobserved = Wanted { views: &[], state: false, check: false, lazy: true, ..wanted };
        self.desk.ask(order, if self.is_observed { &wanted } else { &unobserved })
    }

    /// Plays a recorded step. After an error in the rules, the record is unchanged, but the battle can only be rewound.
    pub fn take(&mut self, step: Step) -> Result<(), Refused> {
        let seat = step.seat;
        let answer = match &step.deed {
            Deed::Choose(choice) => {
                let offered = self.offered(seat, choice);
                let offered =
                    offered.ok_or_else(|| Refused::NotOffered { seat, choice: choice.clone() })?;
                self.ask(&Order::Choose { seat, choice: &offered }, step.moment)?
            }
            Deed::Timeout(_) => self.ask(&Order::Timeout { seat }, step.moment)?,
            Deed::Leave(_) => {
                let reason = step.reason.as_deref().unwrap_or("surrender");
                self.ask(&Order::Leave { seat, reason }, step.moment)?
            }
        };
        self.answers.push(answer);
        self.record.steps.push(step);
        Ok(())
    }

    /// Plays a new step at time `at`.
    pub fn play(&mut self, seat: usize, deed: Deed, at: u64) -> Result<(), Refused> {
        let last = self.record.steps.last().map_or(self.record.start, |step| step.moment);
        let moment = Moment { draw: last.draw.wrapping_add(1), at: at.max(last.at) };
        self.take(Step { moment, seat, deed, reason: None })
    }

    /// Returns the offered choice that equals `choice`, if any.
    fn offered(&self, seat: usize, choice: &Json) -> Option<Box<RawValue>> {
        let offers = self.offers().get(seat)?;
        let read = |offer: &RawValue| serde_json::from_str::<Json>(offer.get());
        offers.iter().find(|offer| read(offer).is_ok_and(|offer| offer == *choice)).cloned()
    }

    /// Rewinds the battle to its first `steps` steps.
    pub fn back(self, steps: usize) -> Result<Self, Fault> {
        let Self { pool, mut record, .. } = self;
        record.steps.truncate(steps);
        Self::replay(pool, &record).map(|(table, _)| table)
    }

    /// Returns the record so far.
    pub fn record(&self) -> &Record {
        &self.record
    }

    /// Returns the pool that runs the battle's rules.
    pub fn pool(&self) -> &Arc<Pool> {
        &self.pool
    }

    /// Drops all replies but the last, for callers that do not need the history.
    pub fn forget(&mut self) {
        self.answers.drain(..self.answers.len() - 1);
    }

    /// Returns the replies to the start and to each step, except those that were [dropped](Self::forget).
    pub fn answers(&self) -> &[Answer] {
        &self.answers
    }

    /// Returns the latest reply.
    pub fn last(&self) -> &Answer {
        // There is always at least one reply.
        &self.answers[self.answers.len() - 1]
    }

    /// Returns the choices now offered to each player.
    pub fn offers(&self) -> &Offers {
        &self.last().choices
    }

    /// Returns the result, if the battle has ended.
    pub fn end(&self) -> Option<&End> {
        self.last().end.as_ref()
    }
}
