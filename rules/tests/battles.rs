//! Tests that run battles with various rules in a runner.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

#[path = "support/engine.rs"]
mod engine;

use std::sync::Arc;
use std::time::Duration;

use serde_json::value::to_raw_value;
use serde_json::{Value as Json, json};
use serverv2_rules::rng::{BattleSeed, input_seed};
use serverv2_rules::{
    BattleHandle, Bundle, Launch, Limits, Pool, RulesCommand, RulesContext, RulesError, RulesReply,
    Viewer,
};

const HARBOUR: &str = include_str!("../../examples/harbour/rules.js");
const HARBOUR_MAP: &str = include_str!("../../examples/harbour/rules.js.map");

fn bundle(source: &str) -> Arc<Bundle> {
    let map = (source == HARBOUR).then(|| HARBOUR_MAP.into());
    let (id, version, file) = ("test".into(), "1".into(), "rules.js".into());
    engine::in_engine(Bundle { id, version, file, source: source.into(), map, ..Bundle::default() })
}

fn pool(source: &str) -> Arc<Pool> {
    Pool::new(Launch::Thread, bundle(source), Limits::default()).unwrap()
}

/// A test battle that numbers its inputs.
struct Battle {
    battle_handle: BattleHandle,
    input: u32,
}

impl Battle {
    fn new(pool: &Arc<Pool>) -> Self {
        Self { battle_handle: pool.battle_handle(), input: 0 }
    }

    fn execute(&mut self, command: &RulesCommand<'_>) -> Result<RulesReply, RulesError> {
        self.input += 1;
        let seed = input_seed(&BattleSeed::new([7; 16]), self.input);
        let views = [Viewer::Seat(0), Viewer::Seat(1), Viewer::Report];
        let now = 1_000 * u64::from(self.input);
        self.battle_handle.execute(
            command,
            &RulesContext {
                seed: &seed,
                now,
                views: &views,
                state: true,
                check: true,
                lazy: false,
            },
        )
    }

    fn start(&mut self) -> Result<RulesReply, RulesError> {
        let players = json!([{"id": "a", "name": "Ann", "team": null}, {"id": "b", "name": "Bob", "team": null}]);
        let rule_set = to_raw_value(&json!({"id": "casual", "settings": {}})).unwrap();
        self.execute(&RulesCommand::Start {
            players: &to_raw_value(&players).unwrap(),
            rule_set: &rule_set,
        })
    }

    fn choose(&mut self, seat: usize, choice: &Json) -> Result<RulesReply, RulesError> {
        self.execute(&RulesCommand::Choose { seat, choice: &to_raw_value(choice).unwrap() })
    }
}

/// Plays a battle by always picking the last offered choice, and returns a transcript.
fn play_transcript(pool: &Arc<Pool>) -> Vec<String> {
    let mut battle = Battle::new(pool);
    let mut answer = battle.start().unwrap();
    let mut output = Vec::new();
    while answer.end.is_none() {
        output.extend(answer.messages.iter().map(|it| format!("{} {}", it.kind, it.data)));
        output.push(format!("{:?}", answer.views));
        let seat = usize::from(answer.choices[0].is_empty());
        let choice = answer.choices[seat].last().expect("a player has a choice");
        answer = battle.execute(&RulesCommand::Choose { seat, choice }).unwrap();
    }
    output.push(format!("{:?}", answer.end));
    output
}

const COUNTING: &str = "
module.exports = {
  start: (players, tell) => ({ n: 0, at: Date.now(), zone: new Date(2020, 0, 1).getTime() }),
  choices: (state, seat) => (seat === state.n % 2 ? ['one', 'hang', 'throw', 'late', 'never', 'huge', 'jobs'] : []),
  choose(state, seat, choice, tell) {
    state.n += 1;
    if (choice === 'hang') for (;;) state.n += 1;
    if (choice === 'throw') return state.missing.thing;
    if (choice === 'late') Promise.resolve().then(() => { throw new Error('nobody waits for this'); });
    if (choice === 'never') return new Promise(() => {});
    if (choice === 'huge') { const all = []; for (;;) all.push(new Uint8Array(1e7).fill(1)); }
    if (choice === 'jobs') {
      queueMicrotask(() => { for (;;) state.n += 1; });
      queueMicrotask(() => tell('all', 'STRAY'));
    }
    tell(seat, 'COUNTED', { n: state.n, at: new Date().toISOString() });
  },
  end: (state) => (state.n > 5 ? { winner: 0 } : null),
};";

#[test]
fn battle_is_identical_in_used_and_fresh_interpreter() {
    let pool = pool(HARBOUR);
    let first = play_transcript(&pool);
    assert!(first.len() > 10, "{first:?}");
    assert_eq!(play_transcript(&pool), first);
    assert_eq!(play_transcript(&self::pool(HARBOUR)), first);
}

#[test]
fn clock_shows_time_of_each_call() {
    let pool = pool(COUNTING);
    let mut battle = Battle::new(&pool);
    assert_eq!(battle.start().unwrap().views["0"].to_value()["at"], 1_000);
    let answer = battle.choose(0, &json!("one")).unwrap();
    assert_eq!(answer.messages[0].data.get(), r#"{"n":1,"at":"1970-01-01T00:00:02.000Z"}"#);
    assert_eq!(answer.messages[0].recipient(), Some(0));
}

#[test]
fn exception_has_source_position_and_other_battles_continue() {
    let pool = pool(COUNTING);
    let (mut other, mut battle) = (Battle::new(&pool), Battle::new(&pool));
    other.start().unwrap();
    battle.start().unwrap();
    let error = battle.choose(0, &json!("throw")).unwrap_err();
    let RulesError::Thrown { message, stack, .. } = error else { panic!("{error:?}") };
    assert!(message.starts_with("TypeError: ") && message.contains("'thing'"), "{message}");
    let frames = pool.bundle().trace().frames(&stack);
    assert_eq!((frames[0].line, frames[0].function.as_deref()), (8, Some("choose")), "{stack}");
    other.choose(0, &json!("one")).unwrap();
}

#[test]
fn rejected_and_unresolved_promises_are_errors() {
    let pool = pool(COUNTING);
    for (choice, expected) in [
        ("late", "Error: nobody waits for this"),
        ("never", "rules have no timers, files or network"),
    ] {
        let mut battle = Battle::new(&pool);
        battle.start().unwrap();
        let error = battle.choose(0, &json!(choice)).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn timed_out_call_is_interrupted_and_other_battles_continue() {
    let pool = pool(COUNTING);
    let (mut other, mut battle) = (Battle::new(&pool), Battle::new(&pool));
    other.start().unwrap();
    battle.start().unwrap();
    battle.battle_handle.set_time_limit(Duration::from_millis(50));
    let error = battle.choose(0, &json!("hang")).unwrap_err();
    let RulesError::TimedOut(hang) = error else { panic!("{error:?}") };
    let frames = pool.bundle().trace().frames(&hang.stack);
    assert_eq!(
        (hang.ms, frames.first().map(|it| it.line)),
        (50, engine::either(Some(7), None)),
        "{}",
        hang.stack
    );
    other.choose(0, &json!("one")).unwrap();
}

#[test]
fn pending_jobs_of_timed_out_call_do_not_affect_other_battles() {
    let pool = pool(COUNTING);
    let (mut other, mut battle) = (Battle::new(&pool), Battle::new(&pool));
    other.start().unwrap();
    battle.start().unwrap();
    battle.battle_handle.set_time_limit(Duration::from_millis(50));
    assert!(matches!(battle.choose(0, &json!("jobs")), Err(RulesError::TimedOut(_))));
    let output = other.choose(0, &json!("one")).unwrap().messages;
    assert_eq!(output.iter().map(|it| &*it.kind).collect::<Vec<_>>(), ["COUNTED"]);
}

#[test]
fn exceeding_memory_limit_is_an_error() {
    let limits = Limits { memory: 64 * 1024 * 1024, ..Limits::default() };
    let pool = Pool::new(Launch::Thread, bundle(COUNTING), limits).unwrap();
    let mut battle = Battle::new(&pool);
    battle.start().unwrap();
    let error = battle.choose(0, &json!("huge")).unwrap_err().to_string();
    assert!(error.contains("out of memory"), "{error}");
}

#[test]
fn every_bundle_format_loads() {
    let rules = "{ start: () => ({}), choices: () => [1], choose() {}, end: () => null }";
    for source in [
        format!("module.exports = {rules};"),
        format!("exports.default = {rules};"),
        format!("export default {rules};"),
        format!("const rules = {rules};\nexport {{ rules }};"),
        format!("var rules = (() => {{ return {{ default: {rules} }}; }})();"),
    ] {
        let pool = pool(&source);
        assert_eq!(pool.info().wire, "plain", "{source}");
    }
}

#[test]
fn invalid_bundle_is_rejected_with_reason() {
    let load_error =
        |source: &str| match Pool::new(Launch::Thread, bundle(source), Limits::default()) {
            Ok(_) => panic!("{source} was accepted"),
            Err(error) => error.to_string(),
        };
    assert!(load_error("let x = ;").starts_with("SyntaxError: "));
    assert!(load_error("import x from 'y'; export default x;").contains("y"));
    assert_eq!(load_error("setTimeout(() => {}, 1)"), "ReferenceError: setTimeout is not defined");
    assert!(load_error("module.exports = {}").contains("the bundle exports no rules"));
    assert!(
        load_error("module.exports = { start() {} }")
            .contains("missing required functions: choices, choose, end")
    );
}

#[test]
fn load_error_has_source_position() {
    let limits = Limits { load: Duration::from_millis(50), ..Limits::default() };
    for (source, expected, location) in [
        (
            "'use strict'; x = 1",
            "ReferenceError: x is not defined",
            engine::either("rules.js:1:15", "rules.js:1:17"),
        ),
        (
            "function up(n) {\n  while (n) n += 1;\n}\nup(1);",
            "Loading the rules took more than 50 ms",
            // The column is wherever in the loop the interpreter looks at the time.
            engine::either("up (rules.js:2:", ""),
        ),
    ] {
        let error = Pool::new(Launch::Thread, bundle(source), limits).err();
        let Some(RulesError::Thrown { message, stack, .. }) = error else { panic!("{error:?}") };
        assert_eq!(message, expected);
        let frames = bundle(source).trace().frames(&stack);
        let first = frames.first().map(ToString::to_string).unwrap_or_default();
        assert!(first.starts_with(location) && first.is_empty() == location.is_empty(), "{first}");
    }
}

#[test]
fn maths_functions_use_the_bundled_libm() {
    let rules = "const of = (f) => Array.from({ length: 5000 }, (_, n) => f((n + 1) / 37));
        module.exports = { teams: [of(Math.sin), of(Math.exp), of((x) => x ** 1.7)],
          start: () => ({}), choices: () => [], choose() {}, end: () => null }";
    let in_quickjs = Arc::new(Bundle { nodejs: None, ..Bundle::clone(&bundle(rules)) });
    let teams =
        Pool::new(Launch::Thread, in_quickjs, Limits::default()).unwrap().info().teams.clone();
    let ours: [fn(f64) -> f64; 3] = [libm::sin, libm::exp, |x| libm::pow(x, 1.7)];
    for (ours, theirs) in ours.iter().zip(&teams) {
        // The system C library differs from ours in the last digit for several hundred of these values.
        for (n, theirs) in (1_u32..).zip(theirs.as_array().unwrap()) {
            assert_eq!(theirs.as_f64().unwrap().to_bits(), ours(f64::from(n) / 37.0).to_bits());
        }
    }
}

#[test]
fn oversized_reply_is_a_failure_of_the_rules_that_names_the_limit() {
    let huge = "if (choice === 'huge') return tell(seat, 'HUGE', 'z'.repeat(2 ** 26)); if (false)";
    let pool = pool(&COUNTING.replace("if (choice === 'huge')", huge));
    let mut battle = Battle::new(&pool);
    battle.battle_handle.set_time_limit(Duration::from_secs(60));
    battle.start().unwrap();
    let error = battle.choose(0, &json!("huge")).unwrap_err();
    assert!(matches!(error, RulesError::Thrown { .. }), "{error}");
    assert!(error.to_string().contains("the limit is 64 MiB"), "{error}");
    Battle::new(&pool).start().unwrap();
}
