//! A running battle and the results of its steps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value as Json;
use serde_json::value::{RawValue, to_raw_value};

use super::scene::{Kind, Message, Seen, Sight, Step as Shown};
use crate::call::{End, Fault, Offers, Order, Viewer};
use crate::chance::seed_of;
use crate::desk::{Desk, Moment as Wanted};
use crate::pool::Pool;
use crate::record::{Moment, Player};

/// The players' ids and names.
const PLAYERS: [(&str, &str); 2] = [("ann", "Ann"), ("bob", "Bob")];
/// CPU time limit for each call.
const CALL_MAX: Duration = Duration::from_secs(1);
/// Maximum number of steps in a battle. The server ends a battle that exceeds it.
const STEPS_MAX: usize = 5_000;
/// Maximum total size of a battle's messages and console output, in bytes. Every scene includes all of them.
const TOLD_MAX: usize = 32 * 1024 * 1024;

/// Error message for a move after the end of the battle.
pub(super) const OVER: &str = "The battle is over.";

/// The initial conditions of a battle.
#[derive(Clone)]
pub(super) struct Setup {
    pub(super) seed: [u8; 16],
    pub(super) players: [Player; 2],
    /// Indexes of the players' teams in the rules' teams.
    pub(super) teams: [usize; 2],
    pub(super) start: Moment,
}

impl Setup {
    /// Creates a setup with these teams. An index that is out of range selects the last team.
    pub(super) fn new(pool: &Pool, seed: [u8; 16], teams: [usize; 2], at: u64) -> Self {
        let known = &pool.about().teams;
        let teams = teams.map(|team| team.min(known.len().saturating_sub(1)));
        let player = |seat: usize| {
            let (id, name) = PLAYERS[seat];
            let team = known.get(teams[seat]).cloned().unwrap_or_default();
            Player { id: id.into(), name: name.into(), team }
        };
        Self { seed, players: [player(0), player(1)], teams, start: Moment { draw: 1, at } }
    }

    /// Adapts the setup to other rules. Each player keeps their team if it still exists, and otherwise gets the team
    /// now at its index.
    pub(super) fn by(&self, pool: &Pool) -> Self {
        let teams = [0, 1].map(|seat| {
            let is_his = |team: &Json| *team == self.players[seat].team;
            pool.about().teams.iter().position(is_his).unwrap_or(self.teams[seat])
        });
        Self::new(pool, self.seed, teams, self.start.at)
    }
}

/// A player's choice or timeout.
#[derive(Clone)]
pub(super) struct Move {
    pub(super) moment: Moment,
    pub(super) seat: usize,
    /// `None` for a timeout.
    pub(super) choice: Option<Json>,
}

/// A battle in a runner, with the steps played so far.
pub(super) struct Live {
    desk: Desk,
    seed: [u8; 16],
    /// The RNG draw and time of the last step. Computing views changes neither.
    last: Moment,
    pub(super) steps: Vec<Arc<Shown>>,
    told: usize,
    pub(super) offers: Offers,
    pub(super) end: Option<End>,
}

/// A reply from the rules. Views are kept as raw JSON, to preserve the author's key order.
#[derive(Deserialize)]
struct Said {
    messages: Vec<Message>,
    choices: Offers,
    end: Option<End>,
    views: BTreeMap<String, Box<RawValue>>,
    log: Vec<String>,
    warnings: Vec<String>,
}

/// Turns warnings into an error: the workbench stops at mistakes that a cluster would tolerate.
fn refuse_warnings(warnings: &[String], log: &[String]) -> Result<(), Fault> {
    if warnings.is_empty() {
        return Ok(());
    }
    Err(Fault::Thrown { message: warnings.join("\n"), stack: String::new(), log: log.to_vec() })
}

impl Live {
    /// Starts a battle.
    pub(super) fn begin(pool: &Arc<Pool>, setup: &Setup) -> Result<Self, Fault> {
        refuse_warnings(&pool.about().warnings, &pool.about().log)?;
        let unwritable = |error: serde_json::Error| Fault::Gone(error.to_string());
        let players = to_raw_value(&setup.players).map_err(unwritable)?;
        let rule_set = to_raw_value(&pool.rule_sets().first()).map_err(unwritable)?;
        let mut desk = pool.desk();
        desk.allow(CALL_MAX);
        let mut live = Self {
            desk,
            seed: setup.seed,
            last: setup.start,
            steps: Vec::new(),
            told: 0,
            offers: Offers::default(),
            end: None,
        };
        let mut said =
            live.ask(&Order::Start { players: &players, rule_set: &rule_set }, setup.start, &[])?;
        said.log = [&pool.about().log[..], &said.log].concat();
        live.keep(Kind::Start, None, None, said);
        Ok(live)
    }

    fn ask(&mut self, order: &Order<'_>, at: Moment, views: &[Viewer]) -> Result<Said, Fault> {
        let seed = seed_of(&self.seed, at.draw);
        let wanted =
            Wanted { seed: &seed, now: at.at, views, state: false, check: false, lazy: false };
        let said: Said = self.desk.ask_for(order, &wanted)?;
        refuse_warnings(&said.warnings, &said.log)?;
        Ok(said)
    }

    fn keep(&mut self, kind: Kind, seat: Option<usize>, choice: Option<Box<RawValue>>, said: Said) {
        let Said { messages, choices, end, log, .. } = said;
        self.told += messages.iter().map(|it| it.kind.len() + it.data.get().len()).sum::<usize>()
            + log.iter().map(String::len).sum::<usize>();
        (self.offers, self.end) = (choices, end);
        self.steps.push(Arc::new(Shown { kind, seat, choice, messages, log }));
    }

    /// Checks that a move is allowed now, and returns its choice exactly as it was offered.
    pub(super) fn allows(&self, step: &Move) -> Result<Option<Box<RawValue>>, String> {
        let (Some((_, name)), Some(offers)) = (PLAYERS.get(step.seat), self.offers.get(step.seat))
        else {
            return Err("The player must be 0 or 1.".into());
        };
        let choices = offers.len();
        if self.end.is_some() {
            Err(OVER.into())
        } else if self.steps.len() > STEPS_MAX {
            Err(format!("A battle has at most {STEPS_MAX} steps."))
        } else if self.told > TOLD_MAX {
            Err(format!(
                "The rules have produced more than {} MiB of output in this battle.",
                TOLD_MAX / 1024 / 1024
            ))
        } else if choices == 0 {
            Err(format!("{name} has no choices now."))
        } else if let Some(choice) = &step.choice {
            let read = |offer: &RawValue| serde_json::from_str::<Json>(offer.get());
            let found = offers.iter().find(|offer| read(offer).is_ok_and(|it| it == *choice));
            let why = || format!("It is not among {name}’s current choices ({choices}).");
            found.cloned().map(Some).ok_or_else(why)
        } else {
            Ok(None)
        }
    }

    /// Plays a move that is [allowed](Self::allows). After an error, the battle cannot continue.
    pub(super) fn take(&mut self, step: &Move, choice: Option<Box<RawValue>>) -> Result<(), Fault> {
        let seat = step.seat;
        let (kind, order) = match &choice {
            Some(choice) => (Kind::Choose, Order::Choose { seat, choice }),
            None => (Kind::Timeout, Order::Timeout { seat }),
        };
        let said = self.ask(&order, step.moment, &[])?;
        self.last = step.moment;
        self.keep(kind, Some(seat), choice, said);
        Ok(())
    }

    /// Computes the current views. An error does not affect the battle.
    pub(super) fn look(&mut self) -> Result<Sight, Fault> {
        let viewers = [Viewer::Seat(0), Viewer::Seat(1), Viewer::Report];
        let Said { choices, end, mut views, .. } = self.ask(&Order::Look, self.last, &viewers)?;
        let [first, second, report] = viewers.map(|viewer| views.remove(viewer.name()));
        let seats = [first, second].into_iter().zip(choices);
        let seats = seats.filter_map(|(view, choices)| Some(Seen { view: view?, choices }));
        Ok(Sight { seats: seats.collect(), report, end })
    }
}
