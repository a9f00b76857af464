//! Checks that a battle's result does not depend on other battles. On a server, many battles share one interpreter, and
//! each node runs a different set of them.

use std::sync::Arc;

use serde_json::{Value as Json, json};

use super::difference::changes;
use super::file::Heard;
use super::matchups::Matchups;
use super::play::{Dice, Failed, Whims, opening};
use super::screen::short_value;
use super::wrong::Wrong;
use crate::bundle::Bundle;
use crate::call::Answer;
use crate::pool::Pool;
use crate::record::Record;
use crate::table::{Refused, Table};

/// Maximum width of a differing value, in columns.
const WIDTH: usize = 70;

/// Plays a battle twice: on `alone`, and on `shared` with other battles interleaved between its steps. Returns `None`
/// if the two runs match for as long as both continue.
pub(super) fn unsteady(alone: &Arc<Pool>, shared: &Arc<Pool>, record: &Record) -> Option<Failed> {
    let mut others = Others::new(shared, record);
    // One other battle runs before this one starts. A second starts after it and advances between its steps.
    others.go_on();
    others.go_on();
    let opening = Record { steps: Vec::new(), ..record.clone() };
    let begin = |pool: &Arc<Pool>| Table::replay(pool.clone(), &opening).map(|(table, _)| table);
    let (alone, beside) = (begin(alone), begin(shared));
    let faults = [&alone, &beside].map(|table| table.as_ref().err().map(ToString::to_string));
    let failed = |record: &Record, wrong| Some(Failed { record: record.clone(), wrong });
    let (Ok(mut alone), Ok(mut beside)) = (alone, beside) else {
        return failed(&opening, fault_differs(faults)?);
    };
    if let Some(wrong) = differs(alone.last(), beside.last()) {
        return failed(&opening, wrong);
    }
    others.table = None;
    for (place, step) in record.steps.iter().enumerate() {
        (0..1 + place % 2).for_each(|_| others.go_on());
        let taken = [&mut alone, &mut beside].map(|table| table.take(step.clone()));
        let so_far = || Record { steps: record.steps[..=place].to_vec(), ..record.clone() };
        let wrong = match &taken {
            [Ok(()), Ok(())] => differs(alone.last(), beside.last()),
            // The step was legal when it was recorded, so only the removal of an earlier step can have made it illegal.
            [Err(Refused::NotOffered { .. }), Err(Refused::NotOffered { .. })] => None,
            _ => {
                let faults =
                    taken.each_ref().map(|taken| taken.as_ref().err().map(ToString::to_string));
                let wrong = fault_differs(faults);
                return wrong.and_then(|wrong| failed(&so_far(), wrong));
            }
        };
        if let Some(wrong) = wrong {
            return failed(&so_far(), wrong);
        }
        alone.forget();
        beside.forget();
    }
    None
}

fn fault_differs([alone, beside]: [Option<String>; 2]) -> Option<Wrong> {
    let said = |fault: Option<String>| fault.unwrap_or_else(|| "no error".into());
    let is_other = alone != beside;
    is_other.then(|| Wrong::Unsteady {
        place: "the result".into(),
        alone: said(alone),
        beside: said(beside),
    })
}

/// Returns the first difference between two replies.
fn differs(alone: &Answer, beside: &Answer) -> Option<Wrong> {
    let parsed = |text: &str| serde_json::from_str::<Json>(text).unwrap_or_default();
    let state = |answer: &Answer| answer.state.as_ref().map_or("", |state| state.get()).to_owned();
    let states = [state(alone), state(beside)];
    let (before, after) = if states[0] == states[1] {
        (visible(alone), visible(beside))
    } else {
        let [alone, beside] = states.map(|state| parsed(&state));
        (json!({ "state": alone }), json!({ "state": beside }))
    };
    let (place, alone, beside) = first_difference(&before, &after)?;
    Some(Wrong::Unsteady { place, alone, beside })
}

/// Returns the parts of a reply that reach clients.
pub(super) fn visible(answer: &Answer) -> Json {
    let choices = answer.choices.each_ref().map(|offers| {
        offers
            .iter()
            .map(|offer| serde_json::from_str(offer.get()).unwrap_or_default())
            .collect::<Vec<Json>>()
    });
    json!({
        "choices": choices,
        "end": answer.end,
        "messages": Heard::all(answer),
        "views": answer.views,
    })
}

/// Returns the path at which two values first differ, and the value of each at that path.
pub(super) fn first_difference(one: &Json, other: &Json) -> Option<(String, String, String)> {
    let change = changes(one, other).into_iter().next()?;
    let shown =
        |value: Option<Json>| value.map_or_else(|| "nothing".into(), |it| short_value(&it, WIDTH));
    Some((change.path, shown(change.before), shown(change.after)))
}

/// Background battles in the same interpreter. Their errors are ignored.
struct Others {
    pool: Arc<Pool>,
    seed: u64,
    begun: u64,
    whims: Whims,
    table: Option<Table>,
}

impl Others {
    fn new(pool: &Arc<Pool>, record: &Record) -> Self {
        let seed =
            u64::from_str_radix(record.seed.get(..16).unwrap_or_default(), 16).unwrap_or_default();
        Self {
            pool: pool.clone(),
            seed,
            begun: 0,
            whims: Whims::new(Dice::new(seed, 0)),
            table: None,
        }
    }

    /// Plays one step, or starts another battle.
    fn go_on(&mut self) {
        if let Some(table) = &mut self.table {
            let step = self.whims.step(table).filter(|_| table.end().is_none());
            if step.is_some_and(|step| table.take(step).is_ok()) {
                table.forget();
                return;
            }
        }
        self.begun += 1;
        let mut dice = Dice::new(self.seed, self.begun);
        let opening = opening(&self.pool, &Matchups::unchecked(&self.pool), &mut dice, self.begun);
        self.whims = Whims::new(dice);
        self.table = Table::replay(self.pool.clone(), &opening).ok().map(|(table, _)| table);
    }
}

/// Maximum number of suspect lines to report.
const OUTSIDE_MAX: usize = 5;

/// Returns the source lines that may keep data outside the battle state, each with its file and line number.
pub(super) fn kept_outside(bundle: &Bundle) -> Vec<(String, String)> {
    let keeps = |line: &str| {
        let line = line.strip_prefix("export ").unwrap_or(line);
        let is_empty = |value: &str| {
            ["new Map(", "new Set(", "new WeakMap(", "[]", "{}"]
                .iter()
                .any(|it| value.starts_with(it))
        };
        let value = line.strip_prefix("const ").and_then(|rest| rest.split_once("= "));
        line.starts_with("let ") || value.is_some_and(|(_, value)| is_empty(value))
    };
    let trace = bundle.trace();
    let lines = trace.sources().into_iter().flat_map(|(file, text)| {
        let numbered = (1..).zip(text.lines()).filter(|(_, line)| keeps(line));
        numbered.map(move |(number, line): (u32, _)| (format!("{file}:{number}"), line.to_owned()))
    });
    lines.take(OUTSIDE_MAX).collect()
}
