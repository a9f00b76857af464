//! Tests that run battles with various rules in a runner.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

use std::sync::Arc;
use std::time::Duration;

use serde_json::value::to_raw_value;
use serde_json::{Value as Json, json};
use serverv2_rules::chance::seed_of;
use serverv2_rules::{Answer, Bundle, Desk, Fault, Launch, Limits, Moment, Order, Pool, Viewer};

const HARBOUR: &str = include_str!("../../examples/harbour/rules.js");
const HARBOUR_MAP: &str = include_str!("../../examples/harbour/rules.js.map");

fn bundle(source: &str) -> Arc<Bundle> {
    let map = (source == HARBOUR).then(|| HARBOUR_MAP.into());
    let (id, version, file) = ("test".into(), "1".into(), "rules.js".into());
    Arc::new(Bundle { id, version, file, source: source.into(), map, ..Bundle::default() })
}

fn pool(source: &str) -> Arc<Pool> {
    Pool::new(Launch::Thread, bundle(source), Limits::default()).unwrap()
}

/// A test battle that numbers its inputs.
struct Battle {
    desk: Desk,
    input: u32,
}

impl Battle {
    fn of(pool: &Arc<Pool>) -> Self {
        Self { desk: pool.desk(), input: 0 }
    }

    fn ask(&mut self, order: &Order<'_>) -> Result<Answer, Fault> {
        self.input += 1;
        let seed = seed_of(&[7; 16], self.input);
        let views = [Viewer::Seat(0), Viewer::Seat(1), Viewer::Report];
        let now = 1_000 * u64::from(self.input);
        self.desk.ask(
            order,
            &Moment { seed: &seed, now, views: &views, state: true, check: true, lazy: false },
        )
    }

    fn start(&mut self) -> Result<Answer, Fault> {
        let players = json!([{"id": "a", "name": "Ann", "team": null}, {"id": "b", "name": "Bob", "team": null}]);
        let rule_set = to_raw_value(&json!({"id": "casual", "settings": {}})).unwrap();
        self.ask(&Order::Start { players: &to_raw_value(&players).unwrap(), rule_set: &rule_set })
    }

    fn choose(&mut self, seat: usize, choice: &Json) -> Result<Answer, Fault> {
        self.ask(&Order::Choose { seat, choice: &to_raw_value(choice).unwrap() })
    }
}

/// Plays a battle by always picking the last offered choice, and returns a transcript.
fn played(pool: &Arc<Pool>) -> Vec<String> {
    let mut battle = Battle::of(pool);
    let mut answer = battle.start().unwrap();
    let mut told = Vec::new();
    while answer.end.is_none() {
        told.extend(answer.messages.iter().map(|it| format!("{} {}", it.kind, it.data)));
        told.push(format!("{:?}", answer.views));
        let seat = usize::from(answer.choices[0].is_empty());
        let choice = answer.choices[seat].last().expect("a player has a choice");
        answer = battle.ask(&Order::Choose { seat, choice }).unwrap();
    }
    told.push(format!("{:?}", answer.end));
    told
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
fn a_whole_battle_comes_out_the_same_in_a_used_and_in_a_fresh_interpreter() {
    let pool = pool(HARBOUR);
    let first = played(&pool);
    assert!(first.len() > 10, "{first:?}");
    assert_eq!(played(&pool), first);
    assert_eq!(played(&self::pool(HARBOUR)), first);
}

#[test]
fn the_clock_shows_what_each_call_brings() {
    let pool = pool(COUNTING);
    let mut battle = Battle::of(&pool);
    assert_eq!(battle.start().unwrap().views["0"]["at"], 1_000);
    let answer = battle.choose(0, &json!("one")).unwrap();
    assert_eq!(answer.messages[0].data.get(), r#"{"n":1,"at":"1970-01-01T00:00:02.000Z"}"#);
    assert_eq!(answer.messages[0].only_for(), Some(0));
}

#[test]
fn an_exception_names_the_place_and_other_battles_go_on() {
    let pool = pool(COUNTING);
    let (mut other, mut battle) = (Battle::of(&pool), Battle::of(&pool));
    other.start().unwrap();
    battle.start().unwrap();
    let fault = battle.choose(0, &json!("throw")).unwrap_err();
    let Fault::Thrown { message, stack, .. } = fault else { panic!("{fault:?}") };
    assert!(message.starts_with("TypeError: cannot read property 'thing'"), "{message}");
    let places = pool.bundle().trace().places(&stack);
    assert_eq!((places[0].line, places[0].function.as_deref()), (8, Some("choose")), "{stack}");
    other.choose(0, &json!("one")).unwrap();
}

#[test]
fn what_promises_do_wrong_is_noticed() {
    let pool = pool(COUNTING);
    for (choice, expected) in [
        ("late", "Error: nobody waits for this"),
        ("never", "rules have no timers, files or network"),
    ] {
        let mut battle = Battle::of(&pool);
        battle.start().unwrap();
        let fault = battle.choose(0, &json!(choice)).unwrap_err().to_string();
        assert!(fault.contains(expected), "{fault}");
    }
}

#[test]
fn a_call_that_computes_for_too_long_is_stopped_and_other_battles_go_on() {
    let pool = pool(COUNTING);
    let (mut other, mut battle) = (Battle::of(&pool), Battle::of(&pool));
    other.start().unwrap();
    battle.start().unwrap();
    battle.desk.allow(Duration::from_millis(50));
    let fault = battle.choose(0, &json!("hang")).unwrap_err();
    let Fault::TooLong(hang) = fault else { panic!("{fault:?}") };
    let places = pool.bundle().trace().places(&hang.stack);
    assert_eq!((hang.ms, places[0].line), (50, 7), "{}", hang.stack);
    other.choose(0, &json!("one")).unwrap();
}

#[test]
fn what_a_stopped_call_left_to_be_done_disturbs_no_other_battle() {
    let pool = pool(COUNTING);
    let (mut other, mut battle) = (Battle::of(&pool), Battle::of(&pool));
    other.start().unwrap();
    battle.start().unwrap();
    battle.desk.allow(Duration::from_millis(50));
    assert!(matches!(battle.choose(0, &json!("jobs")), Err(Fault::TooLong(_))));
    let told = other.choose(0, &json!("one")).unwrap().messages;
    assert_eq!(told.iter().map(|it| &*it.kind).collect::<Vec<_>>(), ["COUNTED"]);
}

#[test]
fn too_much_memory_is_refused() {
    let limits = Limits { memory: 64 * 1024 * 1024, ..Limits::default() };
    let pool = Pool::new(Launch::Thread, bundle(COUNTING), limits).unwrap();
    let mut battle = Battle::of(&pool);
    battle.start().unwrap();
    let fault = battle.choose(0, &json!("huge")).unwrap_err().to_string();
    assert!(fault.contains("out of memory"), "{fault}");
}

#[test]
fn bundles_of_each_kind_are_read() {
    let rules = "{ start: () => ({}), choices: () => [1], choose() {}, end: () => null }";
    for source in [
        format!("module.exports = {rules};"),
        format!("exports.default = {rules};"),
        format!("export default {rules};"),
        format!("const rules = {rules};\nexport {{ rules }};"),
        format!("var rules = (() => {{ return {{ default: {rules} }}; }})();"),
    ] {
        let pool = pool(&source);
        assert_eq!(pool.about().wire, "plain", "{source}");
    }
}

#[test]
fn a_bundle_that_is_none_is_refused_with_its_place() {
    let refused = |source: &str| match Pool::new(Launch::Thread, bundle(source), Limits::default())
    {
        Ok(_) => panic!("{source} was accepted"),
        Err(fault) => fault.to_string(),
    };
    assert!(refused("let x = ;").starts_with("SyntaxError: "));
    assert!(refused("import x from 'y'; export default x;").contains("y"));
    assert_eq!(refused("setTimeout(() => {}, 1)"), "ReferenceError: setTimeout is not defined");
    assert!(refused("module.exports = {}").contains("the bundle exports no rules"));
    assert!(
        refused("module.exports = { start() {} }").contains("missing required functions: choices, choose, end")
    );
}

#[test]
fn a_bundle_that_fails_while_it_is_loaded_names_the_place() {
    let limits = Limits { load: Duration::from_millis(50), ..Limits::default() };
    for (source, expected, place) in [
        ("'use strict'; x = 1", "ReferenceError: x is not defined", "rules.js:1:15"),
        (
            "function up(n) {\n  while (n) n += 1;\n}\nup(1);",
            "Loading the rules took more than 50 ms",
            "up (rules.js:2:10)",
        ),
    ] {
        let fault = Pool::new(Launch::Thread, bundle(source), limits).err();
        let Some(Fault::Thrown { message, stack, .. }) = fault else { panic!("{fault:?}") };
        assert_eq!(message, expected);
        assert_eq!(bundle(source).trace().places(&stack)[0].to_string(), place);
    }
}

#[test]
fn functions_that_c_libraries_round_in_their_own_ways_are_the_same_everywhere() {
    let rules = "const of = (f) => Array.from({ length: 5000 }, (_, n) => f((n + 1) / 37));
        module.exports = { teams: [of(Math.sin), of(Math.exp), of((x) => x ** 1.7)],
          start: () => ({}), choices: () => [], choose() {}, end: () => null }";
    let teams = pool(rules).about().teams.clone();
    let ours: [fn(f64) -> f64; 3] = [libm::sin, libm::exp, |x| libm::pow(x, 1.7)];
    for (ours, theirs) in ours.iter().zip(&teams) {
        // The system C library differs from ours in the last digit for several hundred of these values.
        for (n, theirs) in (1_u32..).zip(theirs.as_array().unwrap()) {
            assert_eq!(theirs.as_f64().unwrap().to_bits(), ours(f64::from(n) / 37.0).to_bits());
        }
    }
}
