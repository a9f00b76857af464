//! Checks that a battle's result does not depend on other battles. On a server, many battles share one interpreter, and
//! a battle is rebuilt among different ones.

use std::sync::Arc;

use serde_json::value::RawValue;
use serde_json::{Value as Json, json};

use super::diff::{changes, contrast};
use super::file::RecordedMessage;
use super::matchups::Matchups;
use super::play::{FailedBattle, FuzzPolicy, SeededRng, opening};
use super::problem::BattleProblem;
use super::terminal::abbreviate_value;
use crate::bundle::Bundle;
use crate::call::RulesReply;
use crate::local_battle::{LocalBattle, StepRejection};
use crate::pool::Pool;
use crate::record::Record;

/// Maximum width of a differing value, in columns.
const WIDTH: usize = 70;

/// Plays a battle twice: on `alone`, and on `shared` with other battles interleaved between its steps. Returns `None`
/// if the two runs match for as long as both continue.
///
/// A replicated state also moves to another interpreter at every step of the second run. No step of such rules is ever
/// repeated, so they pass if even a battle that follows itself differs, as it does with a counter for ids.
pub(super) fn check_isolation(
    alone: &Arc<Pool>,
    shared: &Arc<Pool>,
    record: &Record,
    on_step: impl Fn(usize),
) -> Option<FailedBattle> {
    let replicates_state = shared.info().replicates_state;
    let second = if replicates_state { Some(alone.fresh_copy().ok()?) } else { None };
    let mut others = BackgroundBattles::new(shared, record);
    // One other battle runs before this one starts. A second starts after it and advances between its steps.
    others.advance();
    others.advance();
    let between = |index: usize, battle: &mut LocalBattle| {
        on_step(index);
        if let Some(second) = &second {
            // A failure shows in the step.
            _ = battle.move_to([second, shared][index % 2]);
        }
        if index == 0 {
            others.battle = None;
        }
        (0..=index % 2).for_each(|_| others.advance());
    };
    let (record, difference) = play_twice([alone, shared], record, between)?;
    // `alone` has played just this battle.
    if replicates_state
        && play_twice([&alone.fresh_copy().ok()?, alone], &record, |_, _| {}).is_some()
    {
        return None;
    }
    let (location, alone, shared) = difference;
    Some(FailedBattle { record, problem: BattleProblem::NotIsolated { location, alone, shared } })
}

/// The path at which two runs differ, and the value of each there.
type Difference = (String, String, String);

/// Plays a battle on two pools. Returns the first difference, with the battle up to it. `before_step` gets the second run.
pub(super) fn play_twice(
    [alone, shared]: [&Arc<Pool>; 2],
    record: &Record,
    mut before_step: impl FnMut(usize, &mut LocalBattle),
) -> Option<(Record, Difference)> {
    let opening = Record { steps: Vec::new(), ..record.clone() };
    let start =
        |pool: &Arc<Pool>| LocalBattle::replay(pool.clone(), &opening).map(|(battle, _)| battle);
    let (alone, interleaved) = (start(alone), start(shared));
    let faults =
        [&alone, &interleaved].map(|battle| battle.as_ref().err().map(ToString::to_string));
    let failed = |record: &Record, difference| Some((record.clone(), difference));
    let (Ok(mut alone), Ok(mut interleaved)) = (alone, interleaved) else {
        return failed(&opening, compare_errors(faults)?);
    };
    if let Some(problem) = compare_replies(alone.last(), interleaved.last()) {
        return failed(&opening, problem);
    }
    for (index, step) in record.steps.iter().enumerate() {
        before_step(index, &mut interleaved);
        let taken = [&mut alone, &mut interleaved].map(|battle| battle.apply(step.clone()));
        let record_so_far = || Record { steps: record.steps[..=index].to_vec(), ..record.clone() };
        let problem = match &taken {
            [Ok(()), Ok(())] => compare_replies(alone.last(), interleaved.last()),
            // The step was legal when it was recorded, so only the removal of an earlier step can have made it illegal.
            [Err(StepRejection::NotOffered { .. }), Err(StepRejection::NotOffered { .. })]
            | [Err(StepRejection::Refused(_)), Err(StepRejection::Refused(_))] => None,
            _ => {
                let faults =
                    taken.each_ref().map(|taken| taken.as_ref().err().map(ToString::to_string));
                let problem = compare_errors(faults);
                return problem.and_then(|problem| failed(&record_so_far(), problem));
            }
        };
        if let Some(problem) = problem {
            return failed(&record_so_far(), problem);
        }
        alone.drop_history();
        interleaved.drop_history();
    }
    None
}

fn compare_errors([alone, interleaved]: [Option<String>; 2]) -> Option<Difference> {
    let describe = |error: Option<String>| error.unwrap_or_else(|| "no error".into());
    let is_different = alone != interleaved;
    is_different.then(|| ("the result".into(), describe(alone), describe(interleaved)))
}

/// Returns the first difference between two replies.
fn compare_replies(alone: &RulesReply, shared: &RulesReply) -> Option<Difference> {
    let parsed = |text: &str| serde_json::from_str::<Json>(text).unwrap_or_default();
    let state =
        |reply: &RulesReply| reply.state.as_ref().map_or("", |state| state.get()).to_owned();
    let states = [state(alone), state(shared)];
    let (before, after) = if states[0] == states[1] {
        (visible(alone), visible(shared))
    } else {
        let [alone, shared] = states.map(|state| parsed(&state));
        (json!({ "state": alone }), json!({ "state": shared }))
    };
    first_difference(&before, &after)
}

/// Returns the parts of a reply that reach clients.
pub(super) fn visible(reply: &RulesReply) -> Json {
    let parsed = |offers: &Vec<Box<RawValue>>| -> Vec<Json> {
        offers.iter().map(|offer| serde_json::from_str(offer.get()).unwrap_or_default()).collect()
    };
    let choices: Vec<_> = reply.choices.iter().map(parsed).collect();
    json!({
        "choices": choices,
        "end": reply.end,
        "messages": RecordedMessage::all(reply),
        "views": reply.views,
    })
}

/// Returns the path at which two values first differ, and the value of each at that path.
pub(super) fn first_difference(left: &Json, right: &Json) -> Option<Difference> {
    let change = changes(left, right).into_iter().next()?;
    if let (Some(before), Some(after)) = (&change.before, &change.after) {
        let [before, after] = contrast(before, after, WIDTH);
        return Some((change.path, before, after));
    }
    let shown = |value: Option<Json>| {
        value.map_or_else(|| "nothing".into(), |it| abbreviate_value(&it, WIDTH))
    };
    Some((change.path, shown(change.before), shown(change.after)))
}

/// Background battles in the same interpreter. Their errors are ignored.
struct BackgroundBattles {
    pool: Arc<Pool>,
    seed: u64,
    started: u64,
    policy: FuzzPolicy,
    battle: Option<LocalBattle>,
}

impl BackgroundBattles {
    fn new(pool: &Arc<Pool>, record: &Record) -> Self {
        let seed =
            u64::from_str_radix(record.seed.get(..16).unwrap_or_default(), 16).unwrap_or_default();
        Self {
            pool: pool.clone(),
            seed,
            started: 0,
            policy: FuzzPolicy::new(SeededRng::new(seed, 0)),
            battle: None,
        }
    }

    /// Plays one step, or starts another battle.
    fn advance(&mut self) {
        if let Some(battle) = &mut self.battle {
            let step = self.policy.step(battle).filter(|_| battle.end().is_none());
            if step.is_some_and(|step| battle.apply(step).is_ok()) {
                battle.drop_history();
                return;
            }
        }
        self.started += 1;
        let mut rng = SeededRng::new(self.seed, self.started);
        let opening = opening(&self.pool, &Matchups::unchecked(&self.pool), &mut rng, self.started);
        self.policy = FuzzPolicy::new(rng);
        self.battle =
            LocalBattle::replay(self.pool.clone(), &opening).ok().map(|(battle, _)| battle);
    }
}

/// Maximum number of suspect lines to report.
const GLOBAL_STATE_LINES_MAX: usize = 5;

/// Returns the source lines that may keep data outside the battle state, each with its file and line number.
pub(crate) fn global_state_lines(bundle: &Bundle) -> Vec<(String, String)> {
    let declares_global = |line: &str| {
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
        let numbered = (1..).zip(text.lines()).filter(|(_, line)| declares_global(line));
        numbered.map(move |(number, line): (u32, _)| (format!("{file}:{number}"), line.to_owned()))
    });
    lines.take(GLOBAL_STATE_LINES_MAX).collect()
}
