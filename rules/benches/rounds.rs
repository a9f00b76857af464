//! Benchmarks battles with scripted rules against the same battles in Node.
//!
//! Run `cargo bench -p serverv2-rules --bench rounds`, and add `-- harbour` for a single example. `-- recovery` runs
//! only the rows on rebuilds and deltas, and `brief` with it rebuilds fewer battles. Requires Node and the packages of
//! `tests/js`.
//!
//! The benchmark measures CPU time. Other load on the host inflates it, so the two sides run alternately and the best
//! run of each is reported.

#[path = "rounds/recovery.rs"]
mod recovery;

use std::error::Error;
use std::io;
use std::process::{Command, Stdio};
use std::sync::Arc;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use serde_json::value::to_raw_value;
use serverv2_rules::rng::{BattleSeed, input_seed};
use serverv2_rules::{
    BattleHandle, Bundle, Launch, Limits, Pool, RulesCommand, RulesContext, RulesError, RulesReply,
    Viewer,
};

/// Number of concurrent battles. With more, the pool would start a spare interpreter. Must match `rounds.mjs`.
const BATTLES: u32 = 24;
/// Each example, with the number of sets of battles that makes a few seconds of work.
const EXAMPLES: [(&str, u32); 2] = [("harbour", 40), ("showdown", 1)];
const RUNS: usize = 3;
/// Argument that makes this program run as an interpreter.
const RUNNER: &str = "runner";

/// Summary of the battles, used to check that both sides played the same ones.
#[derive(Debug, Default, PartialEq, Deserialize)]
struct BattleSummary {
    choices: u32,
    /// Wins of the first player, wins of the second player, and draws.
    wins: [u32; 3],
}

#[derive(Deserialize)]
struct Measurement {
    #[serde(rename = "course")]
    summary: BattleSummary,
    /// CPU time.
    seconds: f64,
    /// Peak memory of the process that ran the rules, in bytes.
    memory: u64,
}

#[derive(Deserialize)]
struct NodeResult {
    file: String,
    #[serde(flatten)]
    played: Measurement,
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> =
        std::env::args().skip(1).filter(|it| !it.starts_with('-')).collect();
    if arguments.iter().any(|it| it == RUNNER) {
        return Ok(serverv2_rules::serve(io::stdin(), io::stdout(), true)?);
    }
    println!("{:56}{:>8}{:>8}{:>8}", "", "ours", "Node", "ratio");
    for (example, sets) in EXAMPLES {
        if !arguments.is_empty() && !arguments.iter().any(|it| it == example) {
            continue;
        }
        let mut runs = Vec::new();
        for _ in 0..RUNS {
            let NodeResult { file, played } = measure_node(example, sets)?;
            let ours = measure_ours(&file, sets)?;
            assert_eq!(ours.summary, played.summary, "both play the same battles");
            runs.push([ours, played]);
        }
        let best = |side: usize| {
            let played = runs.iter().map(|turn| &turn[side]);
            played
                .min_by(|a, b| a.seconds.total_cmp(&b.seconds))
                .expect("there is at least one run")
        };
        let print = |label: &str, metric: &dyn Fn(&Measurement) -> f64| {
            let (ours, node) = (metric(best(0)), metric(best(1)));
            println!("{:56}{ours:8.0}{node:8.0}{:8.2}", format!("{example}: {label}"), ours / node);
        };
        // In each round, both players choose.
        let rounds = |it: &Measurement| f64::from(it.summary.choices) / 2.0 / it.seconds;
        print("rounds per second per core", &rounds);
        print("battles per core at one round per 10 s", &|it| 10.0 * rounds(it));
        print("memory per battle, KiB", &|it| it.memory as f64 / 1024.0 / f64::from(BATTLES));
    }
    if arguments.is_empty() || arguments.iter().any(|it| it == "recovery") {
        recovery::run(if arguments.iter().any(|it| it == "brief") { 2 } else { 20 })?;
    }
    Ok(())
}

fn measure_node(example: &str, sets: u32) -> Result<NodeResult, Box<dyn Error>> {
    let dir = format!("{}/{example}", env!("CARGO_TARGET_TMPDIR"));
    run_node("rounds.mjs", &[example, &sets.to_string(), &dir])
}

/// Runs a script of this directory and parses what it prints.
fn run_node<T: DeserializeOwned>(script: &str, arguments: &[&str]) -> Result<T, Box<dyn Error>> {
    let node = Command::new("node")
        .arg(format!("{}/benches/{script}", env!("CARGO_MANIFEST_DIR")))
        .args(arguments)
        .env("TZ", "UTC")
        .stderr(Stdio::inherit())
        .output()?;
    Ok(serde_json::from_slice(&node.stdout)?)
}

fn load_pool(path: &str) -> Result<Arc<Pool>, Box<dyn Error>> {
    let (id, version, file) = ("bench".into(), "1".into(), "rules.js".into());
    let source = std::fs::read_to_string(path)?.into();
    let bundle = Arc::new(Bundle { id, version, file, source, ..Bundle::default() });
    let launch = Launch::Process(std::env::current_exe()?, vec![RUNNER.to_owned()]);
    Ok(Pool::new(launch, bundle, Limits::default())?)
}

fn measure_ours(path: &str, sets: u32) -> Result<Measurement, Box<dyn Error>> {
    let pool = load_pool(path)?;
    let start = cpu_seconds(&pool)?;
    let mut summary = BattleSummary::default();
    for set in 0..sets {
        play(&pool, set, &mut summary)?;
    }
    let memory = pool.memory().ok_or("the pool's memory usage is unknown")?;
    Ok(Measurement { summary, seconds: cpu_seconds(&pool)? - start, memory })
}

/// Returns the CPU time of this process and the pool's interpreters.
fn cpu_seconds(pool: &Pool) -> Result<f64, Box<dyn Error>> {
    let mut seconds = 0.0;
    for id in pool.process_ids().into_iter().chain([std::process::id()]) {
        let stat = std::fs::read_to_string(format!("/proc/{id}/stat"))?;
        // Skip the command name, which may contain any character.
        let (_, fields) = stat.rsplit_once(')').ok_or("no command name in the stat file")?;
        let ticks = fields.split_whitespace().skip(11).take(2).map(str::parse::<f64>);
        seconds += ticks.sum::<Result<f64, _>>()? / 100.0;
    }
    Ok(seconds)
}

fn play(pool: &Arc<Pool>, set: u32, summary: &mut BattleSummary) -> Result<(), RulesError> {
    let numbers = set * BATTLES..(set + 1) * BATTLES;
    let mut open = numbers.map(|it| Battle::start(pool, it)).collect::<Result<Vec<_>, _>>()?;
    while !open.is_empty() {
        for battle in &mut open {
            battle.step()?;
            summary.choices += 1;
            if let Some(end) = &battle.answer.end {
                summary.wins[end.winner.unwrap_or(2)] += 1;
            }
        }
        open.retain(|battle| battle.answer.end.is_none());
    }
    Ok(())
}

/// A battle whose choices depend only on its number.
struct Battle {
    battle_handle: BattleHandle,
    input: u32,
    seed: [u8; 16],
    rng_state: u32,
    answer: RulesReply,
}

impl Battle {
    fn start(pool: &Arc<Pool>, number: u32) -> Result<Self, RulesError> {
        let teams = &pool.info().teams;
        let player = |seat: usize| {
            let id = ["a", "b"][seat];
            json!({"id": id, "name": id, "team": teams[(number as usize + seat) % teams.len()]})
        };
        let players = to_raw_value(&[player(0), player(1)]).expect("serialises to JSON");
        let seed = [number.to_le_bytes()[0]; 16];
        let mut battle_handle = pool.battle_handle();
        let rule_set = to_raw_value(&pool.rule_sets()[0]).expect("serialises to JSON");
        let answer = call(
            &mut battle_handle,
            &seed,
            1,
            &RulesCommand::Start { players: &players, rule_set: &rule_set },
            &[],
        )?;
        Ok(Self { battle_handle, input: 1, seed, rng_state: number, answer })
    }

    /// Makes one choice and fetches both players' views, as the server does.
    fn step(&mut self) -> Result<(), RulesError> {
        let seat = usize::from(self.answer.choices[0].is_empty());
        let choices = &self.answer.choices[seat];
        self.rng_state =
            self.rng_state.wrapping_mul(1_103_515_245).wrapping_add(12_345) & 0x7fff_ffff;
        let choice = &choices[(self.rng_state >> 8) as usize % choices.len()];
        self.input += 1;
        let command = RulesCommand::Choose { seat, choice };
        let answer = call(&mut self.battle_handle, &self.seed, self.input, &command, &[])?;
        self.answer = answer;
        for seat in [0, 1] {
            call(
                &mut self.battle_handle,
                &self.seed,
                self.input,
                &RulesCommand::View,
                &[Viewer::Seat(seat)],
            )?;
        }
        Ok(())
    }
}

fn call(
    battle_handle: &mut BattleHandle,
    seed: &[u8; 16],
    input: u32,
    command: &RulesCommand<'_>,
    views: &[Viewer],
) -> Result<RulesReply, RulesError> {
    let seed = input_seed(&BattleSeed::new(*seed), input);
    battle_handle.execute(
        command,
        &RulesContext { seed: &seed, now: 0, views, state: false, check: false, lazy: true },
    )
}
