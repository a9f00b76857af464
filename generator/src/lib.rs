//! Draws random commands of the state machine, for the property tests and the simulation.
//!
//! The generator reads the state, and mostly draws commands that fit it, among so few players that they interact. Some
//! commands are *hostile*: they name what does not exist, belong to another session, or reach or exceed a limit.
//!
//! `table.rs` has a row for every command. The other modules draw the values of its fields.

mod accounts;
mod battles;
mod cluster;
mod games;
pub mod levels;
mod matches;
mod matchmaking;
mod random;
mod table;

use std::cell::{Cell, RefCell};
use std::str::FromStr;
use std::sync::Arc;

use serverv2_machine::limits::SEATS_MAX;
use serverv2_machine::{
    CheckCode, Command, DEFAULTS_LEVEL, LATEST_LEVEL, LeaveCorrespondence, Machine, PlayerId,
    Records, SERVED_LEVEL_MIN, TokenId,
};

pub use crate::accounts::{emails, mentions};
pub use crate::battles::usual_sender;
pub use crate::cluster::{builtin_pack, engine};
pub use crate::random::Random;
use crate::table::{Area, ROWS};
pub use crate::table::{name_of, names};

/// One day in milliseconds.
pub const DAY_MS: u64 = 24 * 3_600_000;

/// Factor on the weights of the area on which a log concentrates.
const FOCUS_FACTOR: usize = 6;

/// The generator of one Raft log. Its seed selects the kind of cluster and game.
#[derive(Debug)]
pub struct Generator {
    focus: Area,
    first_level: u32,
    has_database: bool,
    is_scripted: bool,
    /// The largest battle of the rule set `table`.
    seats: usize,
    has_sides: bool,
    /// Whether the cluster gets several games.
    has_games: bool,
    selections: Cell<u64>,
    /// The token that was presented last. The state does not show a token once it is used.
    last_token: Cell<Option<(PlayerId, TokenId)>>,
    /// The verification codes that were requested and not yet presented. The state shows none.
    codes: RefCell<Vec<CheckCode>>,
}

impl Generator {
    /// Creates a generator. Of every ten seeds, seven start at the latest feature level, two at the lowest that is served,
    /// and one at each replayed level in turn.
    pub fn new(seed: u64) -> Self {
        let (random, turn) = (Random::new(seed), seed / 2);
        let focus = Area::FOCUSED[(seed % Area::FOCUSED.len() as u64) as usize];
        let replayed = SERVED_LEVEL_MIN - 1;
        // The position among the ten rotates, so that it is independent of the seed's other uses.
        let first_level = match (seed % 10 + seed / 10) % 10 {
            1 => replayed - (seed / 10 % u64::from(replayed)) as u32,
            4 | 7 => SERVED_LEVEL_MIN,
            _ => LATEST_LEVEL,
        };
        let seats = 1 + (turn % SEATS_MAX as u64) as usize;
        Self {
            focus,
            first_level,
            has_database: seed % 5 == 4,
            is_scripted: focus == Area::Correspondence || !random.one_in(4),
            seats,
            has_sides: seats > 2 && random.one_in(2),
            has_games: random.one_in(2),
            selections: Cell::new(0),
            last_token: Cell::new(None),
            codes: RefCell::default(),
        }
    }

    /// Returns whether the log starts at a feature level that is only replayed.
    pub fn is_replayed(&self) -> bool {
        self.first_level < SERVED_LEVEL_MIN
    }

    /// Returns whether the log concentrates on correspondence battles, so that days should pass in it.
    pub fn takes_days(&self) -> bool {
        self.focus == Area::Correspondence
    }

    /// Draws a command that advances a running battle, if there is one.
    pub fn draw_play(
        &self,
        random: &Random,
        machine: &Machine,
        records: &dyn Records,
    ) -> Option<Command> {
        let draw = Draw { log: self, random, machine, records, is_hostile: false };
        Some(match self.takes_days().then(|| random.below(5)) {
            Some(0) => draw.open_correspondence()?.into(),
            Some(1) => draw.record_turn()?.into(),
            Some(2) => LeaveCorrespondence { session: draw.seat()?.2 }.into(),
            _ => draw.append_input()?.into(),
        })
    }

    /// Draws the next command for this state. Every selection in a battle has a text of its own.
    pub fn draw(&self, random: &Random, machine: &Machine, records: &dyn Records) -> Command {
        let mut draw = Draw { log: self, random, machine, records, is_hostile: false };
        if let Some(command) = draw.set_up() {
            return command;
        }
        draw.is_hostile = random.one_in(8);
        let weight = |area, weight| if area == self.focus { FOCUS_FACTOR * weight } else { weight };
        let mut total = 0;
        let mut ends = Vec::new();
        for row in ROWS {
            total += weight(row.area, row.weight);
            ends.push(total);
        }
        loop {
            let at = random.below(total);
            let drawn = (ROWS[ends.partition_point(|end| *end <= at)].draw)(&draw);
            if let Some(command) =
                drawn.filter(|it| it.since_level() <= machine.level() || draw.errs())
            {
                return command;
            }
        }
    }
}

/// The context of drawing one command. A method returns `None` if the state has nothing to which it applies.
struct Draw<'a> {
    log: &'a Generator,
    random: &'a Random,
    machine: &'a Machine,
    records: &'a dyn Records,
    is_hostile: bool,
}

impl std::ops::Deref for Draw<'_> {
    type Target = Random;

    fn deref(&self) -> &Random {
        self.random
    }
}

impl Draw<'_> {
    /// Returns whether to get the next value wrong. A hostile command has valid values too, to pass the first checks.
    fn errs(&self) -> bool {
        self.is_hostile && self.one_in(3)
    }

    /// Returns whether the log has reached the level of witnesses and secret ids.
    fn has_defaults(&self) -> bool {
        self.machine.level() >= DEFAULTS_LEVEL
    }

    fn or_wrong<T>(&self, valid: T, wrong: T) -> T {
        if self.errs() { wrong } else { valid }
    }

    fn when(&self, applies: bool) -> Option<&Self> {
        (applies || self.errs()).then_some(self)
    }

    fn size(&self, usual: usize, limit: usize) -> usize {
        self.or_wrong(usual, self.of([0, limit, limit + 1, limit + 1]))
    }

    fn text(&self, limit: usize) -> Arc<str> {
        "x".repeat(self.size(2, limit)).into()
    }

    fn ms(&self) -> u64 {
        self.or_wrong(self.of([0, 700, 5_000, 5_000, 200_000]), u64::MAX)
    }
}

fn id<T: FromStr>(text: &str) -> T {
    text.parse().unwrap_or_else(|_| panic!("{text} is not a valid id"))
}
