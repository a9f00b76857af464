//! Benchmarks rebuilding a Showdown battle, and computing deltas for its messages, against Node. `recovery.mjs` picks
//! the battle.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use serde_json::value::{RawValue, to_raw_value};
use serverv2_rules::rng::{BattleSeed, input_seed};
use serverv2_rules::{BattleHandle, Pool, RulesCommand, RulesContext, RulesError, Viewer};

use super::{call, load_pool, run_node};

/// These three constants must match `recovery.mjs`.
const TURNS: u32 = 40;
const REPORTED_TURNS: u32 = 20;
const RUNS: usize = 3;
const PLAYERS: [Viewer; 2] = [Viewer::Seat(0), Viewer::Seat(1)];

#[derive(Deserialize)]
struct NodeRecoveryResult {
    /// The rules without deltas (`plain`), with a view for each message (`views`) and with `changes`.
    files: BTreeMap<String, String>,
    players: Box<RawValue>,
    battle: RecordedBattle,
    /// Milliseconds, by row.
    times: BTreeMap<String, f64>,
}

#[derive(Deserialize)]
struct RecordedBattle {
    seed: String,
    steps: Vec<Step>,
}

#[derive(Deserialize)]
struct Step {
    seat: usize,
    choice: Box<RawValue>,
    turn: u32,
}

/// Prints the rows. `rebuilt` battles are rebuilt beside a live one.
pub(super) fn run(rebuilt: usize) -> Result<(), Box<dyn Error>> {
    let dir = concat!(env!("CARGO_TARGET_TMPDIR"), "/recovery");
    let node: NodeRecoveryResult = run_node("recovery.mjs", &[dir, &rebuilt.to_string()])?;
    let print = |label: &str, row: &str, ours: Duration| {
        let (ours, node) = (ours.as_secs_f64() * 1_000.0, node.times[row]);
        println!("{:56}{ours:8.1}{node:8.1}{:8.2}", format!("showdown: {label}, ms"), ours / node);
    };
    let pool = |name: &str| load_pool(&node.files[name]);
    let (plain, views, changes) = (pool("plain")?, pool("views")?, pool("changes")?);
    let played = |pool, viewers, turns| best(|| Ok(node.play(pool, viewers, turns)?.cpu()));

    let wait = longest_wait(&node, &plain, rebuilt)?;
    print(&format!("longest wait beside {rebuilt} rebuilds"), "wait", wait);
    print("rebuild of 40 turns by replay", "replay", played(&plain, &[], TURNS)?);

    let seed = input_seed(&BattleSeed::new(node.seed()), 1);
    let context =
        RulesContext { seed: &seed, now: 0, views: &[], state: false, check: false, lazy: true };
    let mut battle_handle = node.play(&plain, &[], TURNS)?;
    let saved = battle_handle.save(&context)?.ok_or("the rules did not save")?;
    let load = best(|| {
        let mut battle_handle = plain.battle_handle();
        battle_handle.load(&saved, &context).map(|_| battle_handle.cpu())
    });
    print("rebuild of 40 turns from a checkpoint", "load", load?);
    let save = best(|| {
        let before = battle_handle.cpu();
        battle_handle.save(&context).map(|_| battle_handle.cpu() - before)
    });
    print("taking that checkpoint", "save", save?);

    print("turn without deltas", "turn_plain", played(&plain, &PLAYERS, TURNS)? / TURNS);
    print(
        "turn with a view for each message",
        "turn_views",
        played(&views, &PLAYERS, TURNS)? / TURNS,
    );
    print("turn with changes()", "turn_changes", played(&changes, &PLAYERS, TURNS)? / TURNS);
    let report = |pool| played(pool, &[Viewer::Report], REPORTED_TURNS);
    print("report of 20 turns by replay, views", "report_views", report(&views)?);
    print("report of 20 turns by replay, changes()", "report_changes", report(&changes)?);
    Ok(())
}

fn best(mut measure: impl FnMut() -> Result<Duration, RulesError>) -> Result<Duration, RulesError> {
    (0..=RUNS).try_fold(Duration::MAX, |best, _| Ok(best.min(measure()?)))
}

impl NodeRecoveryResult {
    fn seed(&self) -> [u8; 16] {
        u128::from_str_radix(&self.battle.seed, 16).expect("the seed is hexadecimal").to_be_bytes()
    }

    fn play(
        &self,
        pool: &Arc<Pool>,
        views: &[Viewer],
        turns: u32,
    ) -> Result<BattleHandle, RulesError> {
        let (mut battle_handle, seed) = (pool.battle_handle(), self.seed());
        let rule_set = to_raw_value(&pool.rule_sets()[0]).expect("serialises to JSON");
        call(
            &mut battle_handle,
            &seed,
            1,
            &RulesCommand::Start { players: &self.players, rule_set: &rule_set },
            views,
        )?;
        for (input, step) in (2..).zip(self.battle.steps.iter().filter(|step| step.turn <= turns)) {
            call(
                &mut battle_handle,
                &seed,
                input,
                &RulesCommand::Choose { seat: step.seat, choice: &step.choice },
                views,
            )?;
        }
        Ok(battle_handle)
    }
}

/// The longest wall-clock time of a live battle's call while another thread rebuilds battles in the same runner.
fn longest_wait(
    node: &NodeRecoveryResult,
    pool: &Arc<Pool>,
    rebuilt: usize,
) -> Result<Duration, Box<dyn Error>> {
    let mut live = node.play(pool, &[], 0)?;
    let mut lost =
        (0..rebuilt).map(|_| node.play(pool, &[], TURNS)).collect::<Result<Vec<_>, _>>()?;
    for id in pool.process_ids() {
        kill_process(Pid::from_raw(id.try_into()?).ok_or("invalid process id")?, Signal::KILL)?;
    }
    while !live.is_cold() {
        thread::yield_now();
    }
    live.warm_up()?;
    thread::scope(|scope| {
        let rebuilding = scope.spawn(|| lost.iter_mut().try_for_each(BattleHandle::warm_up));
        let mut longest = Duration::ZERO;
        while !rebuilding.is_finished() {
            let start = Instant::now();
            call(&mut live, &node.seed(), 1, &RulesCommand::View, &PLAYERS[..1])?;
            longest = longest.max(start.elapsed());
        }
        rebuilding.join().map_err(|_| "the rebuild panicked")??;
        Ok(longest)
    })
}
