//! Tests of the workbench, on which authors play a battle while they edit its rules.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

use std::sync::Arc;

use serde_json::{Value as Json, json};
use serverv2_rules::workbench::{Scene, Workbench};
use serverv2_rules::{Bundle, Launch, Limits};

const HARBOUR: &str = include_str!("../../examples/harbour/rules.js");
const HARBOUR_MAP: &str = include_str!("../../examples/harbour/rules.js.map");
const SEED: &str = "00112233445566778899aabbccddeeff";
/// The time used for every call.
const AT: u64 = 1_700_000_000_000;

/// The server shares the workbench between threads.
const _: () = {
    const fn is_sent_between_threads<T: Send>() {}
    is_sent_between_threads::<Workbench>();
    is_sent_between_threads::<Scene>();
};

/// A game in which the players take turns to add a number of their choice to a counter.
const COUNTING: &str = "
module.exports = {
  start: () => ({ n: 0 }),
  choices: (state, seat) => (state.n % 2 === seat ? [{ add: 1 }, { add: 3 }] : []),
  choose(state, seat, { add }, tell) {
    console.log('adds', add);
    state.n += add;
    tell('all', 'added', { seat, add });
  },
  end: (state) => (state.n > 20 ? { winner: null, reason: 'high' } : null),
};";

fn bundle(source: &str) -> Result<Arc<Bundle>, String> {
    let map = source.ends_with(HARBOUR).then(|| HARBOUR_MAP.into());
    let (id, version, file) = ("test".into(), "1".into(), "rules.js".into());
    Ok(Arc::new(Bundle { id, version, file, source: source.into(), map, ..Bundle::default() }))
}

/// Returns the rules with one piece of their source replaced.
fn changed(source: &str, from: &str, to: &str) -> Result<Arc<Bundle>, String> {
    assert_eq!(source.matches(from).count(), 1, "{from}");
    bundle(&source.replace(from, to))
}

fn bench(source: &str) -> Workbench {
    let mut bench = Workbench::new(Launch::Thread, bundle(source), Limits::default(), AT);
    bench.begin(Some(SEED), None, AT).unwrap();
    bench
}

/// Returns the scene as the page receives it.
fn sent(scene: Scene) -> Json {
    serde_json::to_value(scene).unwrap()
}

/// Plays `times` steps, each with the last choice of the first player who has any.
fn play(bench: &mut Workbench, times: usize) -> Json {
    for _ in 0..times {
        let scene = sent(bench.scene());
        let asked = |seat: &usize| scene["seats"][seat]["choices"].as_array().unwrap().last();
        let seat =
            [0, 1].into_iter().find(|seat| asked(seat).is_some()).expect("a player has a choice");
        bench.choose(seat, asked(&seat).unwrap(), AT).unwrap();
    }
    sent(bench.scene())
}

/// Returns the seat and choice of each step so far.
fn chosen(scene: &Json) -> Vec<Json> {
    let steps = scene["steps"].as_array().unwrap();
    steps.iter().skip(1).map(|step| json!([step["seat"], step["choice"]])).collect()
}

#[test]
fn a_scene_has_what_the_page_draws() {
    let mut bench = bench(COUNTING);
    let scene = play(&mut bench, 1);
    let pack = &scene["pack"];
    assert_eq!((&pack["id"], &pack["version"]), (&json!("test"), &json!("1")));
    assert_eq!(pack["digest"].as_str().unwrap().len(), 64);
    assert!(pack["loaded"].is_u64());
    assert_eq!(scene["number"], bench.number());
    assert_eq!(scene["players"][1], json!({"id": "bob", "name": "Bob", "team": null}));
    assert_eq!((&scene["teams"], &scene["seed"]), (&json!([null]), &json!(SEED)));
    assert_eq!(
        scene["steps"],
        json!([
            {"kind": "start", "seat": null, "choice": null, "messages": [], "log": []},
            {"kind": "choose", "seat": 0, "choice": {"add": 3}, "log": ["adds 3"],
             "messages": [{"to": "all", "type": "added", "data": {"seat": 0, "add": 3}}]},
        ])
    );
    assert_eq!(
        scene["seats"],
        json!([{"view": {"n": 3}, "choices": []}, {"view": {"n": 3}, "choices": [{"add": 1}, {"add": 3}]}])
    );
    assert_eq!(scene["report"], json!({"n": 3}));
    for nothing in ["end", "fault", "stopped", "replayed"] {
        assert_eq!(scene.get(nothing), Some(&Json::Null), "{nothing}");
    }
}

#[test]
fn an_open_battle_goes_on_by_new_rules() {
    let mut bench = bench(HARBOUR);
    let before = play(&mut bench, 5);
    let new = changed(HARBOUR, "coming: coming.length", "tide: 'high', coming: coming.length");
    let scene = sent(bench.reload(new, AT));
    assert_eq!(scene["steps"], before["steps"]);
    assert_eq!((&scene["fault"], &scene["stopped"]), (&Json::Null, &Json::Null));
    assert_eq!(scene["seats"][0]["view"]["tide"], "high");
    assert_eq!(scene["seats"][0]["choices"], before["seats"][0]["choices"]);
    assert_eq!(scene["replayed"]["steps"], 6);
    assert_ne!(scene["pack"]["digest"], before["pack"]["digest"]);
    assert_eq!(play(&mut bench, 1)["replayed"], Json::Null);
}

#[test]
fn a_battle_stops_before_the_first_choice_that_is_no_longer_offered_and_says_so() {
    let mut bench = bench(COUNTING);
    bench.choose(0, &json!({"add": 1}), AT).unwrap();
    let before = play(&mut bench, 2);
    let scene = sent(bench.reload(changed(COUNTING, "{ add: 3 }", "{ add: 5 }"), AT));
    assert_eq!(chosen(&scene), [json!([0, {"add": 1}])]);
    let why = "It is not among Bob’s current choices (2).";
    assert_eq!(scene["stopped"], json!({"step": 2, "seat": 1, "choice": {"add": 3}, "why": why}));
    assert_eq!(scene["seats"][1]["choices"], json!([{"add": 1}, {"add": 5}]));

    // The later steps are kept, and replayed once the rules offer them again.
    let scene = sent(bench.reload(bundle(COUNTING), AT));
    assert_eq!((&scene["steps"], &scene["stopped"]), (&before["steps"], &Json::Null));

    // Playing a new step from where the replay stopped discards them.
    bench.reload(changed(COUNTING, "{ add: 3 }", "{ add: 5 }"), AT);
    let scene = sent(bench.choose(1, &json!({"add": 5}), AT).unwrap());
    assert_eq!(scene["stopped"], Json::Null);
    let scene = sent(bench.reload(changed(COUNTING, "{ add: 3 }", "{ add: 5 }, { add: 3 }"), AT));
    assert_eq!(chosen(&scene), [json!([0, {"add": 1}]), json!([1, {"add": 5}])]);
}

#[test]
fn a_mistake_is_shown_with_its_line_and_the_mended_file_plays_on() {
    let mut bench = bench(HARBOUR);
    let before = play(&mut bench, 3);
    let broken = HARBOUR.replace("settle(state, tell);", "settle(state.nobody.there, tell);");
    assert_ne!(broken, HARBOUR);
    let scene = sent(bench.reload(bundle(&broken), AT));
    let fault = &scene["fault"];
    assert_eq!(fault["message"], "TypeError: cannot read property 'there' of undefined");
    assert_eq!(fault["step"], 2);
    // The battle stays at the last successful step, and can be played.
    assert_eq!(chosen(&scene), chosen(&before)[..1]);
    assert!(!scene["seats"][1]["choices"].as_array().unwrap().is_empty());
    assert_eq!(sent(bench.reload(bundle(HARBOUR), AT))["steps"], before["steps"]);
}

#[test]
fn a_choice_that_fails_is_made_again_by_the_mended_file() {
    let broken = "module.exports = {\n  start: () => ({ n: 0 }),\n  choices: (state) => ['up'],
  choose(state) {\n    console.log('n is', state.n);\n    state.n.m.k += 1;\n  },\n  end: () => null,\n};";
    let mut bench = bench(broken);
    let scene = sent(bench.choose(1, &json!("up"), AT).unwrap());
    let stack = ["choose (rules.js:6:5)"];
    let excerpt = [
        (4, "  choose(state) {"),
        (5, "    console.log('n is', state.n);"),
        (6, "    state.n.m.k += 1;"),
        (7, "  },"),
        (8, "  end: () => null,"),
    ];
    let excerpt = excerpt.map(|(line, text)| json!({"line": line, "text": text}));
    assert_eq!(scene["fault"]["where"], "rules.js:6:5");
    assert_eq!(
        (&scene["fault"]["stack"], &scene["fault"]["excerpt"]),
        (&json!(stack), &json!(excerpt))
    );
    assert_eq!((&scene["fault"]["log"], &scene["fault"]["step"]), (&json!(["n is 0"]), &json!(1)));
    assert_eq!(chosen(&scene), [] as [Json; 0]);
    let scene = sent(bench.reload(changed(broken, "n.m.k", "n"), AT));
    assert_eq!((&scene["fault"], chosen(&scene)), (&Json::Null, vec![json!([1, "up"])]));
}

#[test]
fn a_file_that_cannot_be_loaded_leaves_the_battle_as_it_is() {
    let mut bench = bench(COUNTING);
    let before = play(&mut bench, 2);
    let broken = bundle("const x = 1;\nthis is no JavaScript");
    for (next, place) in
        [(broken, json!("rules.js:2:6")), (Err("rules.js is gone.".into()), Json::Null)]
    {
        let scene = sent(bench.reload(next, AT));
        assert_eq!((&scene["fault"]["step"], &scene["fault"]["where"]), (&Json::Null, &place));
        assert_eq!((&scene["steps"], &scene["seats"]), (&before["steps"], &before["seats"]));
        assert_eq!(scene["pack"], before["pack"]);
    }
    // The battle can still be played, with the last rules that loaded.
    let scene = play(&mut bench, 1);
    assert_eq!(
        (&scene["fault"]["message"], chosen(&scene).len()),
        (&json!("rules.js is gone."), 3)
    );
    let after = sent(bench.reload(bundle(COUNTING), AT));
    assert_eq!((&after["fault"], &after["steps"]), (&Json::Null, &scene["steps"]));
}

#[test]
fn without_rules_there_is_no_battle_until_they_come() {
    let missing = Err("rules.js is not there.".into());
    let mut bench = Workbench::new(Launch::Thread, missing, Limits::default(), AT);
    let scene = sent(bench.scene());
    assert_eq!(scene["fault"]["message"], "rules.js is not there.");
    assert_eq!(
        (&scene["pack"], &scene["steps"], &scene["seats"]),
        (&Json::Null, &json!([]), &json!([]))
    );
    let refused = bench.begin(None, None, AT).unwrap_err().to_string();
    assert_eq!(refused, "No rules have been loaded yet.");
    assert!(bench.moment(0).is_err());

    // The rules load, but fail to start a battle.
    let scene = sent(bench.reload(changed(COUNTING, "({ n: 0 })", "null.n"), AT));
    assert_eq!((&scene["fault"]["step"], &scene["steps"]), (&json!(0), &json!([])));
    let refused = bench.choose(0, &json!({"add": 1}), AT).unwrap_err().to_string();
    assert_eq!(refused, "There is no battle: it failed to start.");

    let scene = sent(bench.reload(bundle(COUNTING), AT));
    assert_eq!((&scene["fault"], scene["steps"].as_array().unwrap().len()), (&Json::Null, 1));
}

#[test]
fn a_call_that_hangs_ends_as_a_fault_and_the_battle_stands_before_it() {
    let mut bench = bench(COUNTING);
    play(&mut bench, 1);
    bench.reload(changed(COUNTING, "state.n += add;", "state.n += add; while (state.n > 5);"), AT);
    let scene = play(&mut bench, 1);
    assert_eq!(scene["fault"]["message"], "The rules ran for more than 1000 ms");
    assert_eq!((&scene["fault"]["step"], chosen(&scene).len()), (&json!(2), 1));
    assert!(scene["fault"]["where"].as_str().unwrap().starts_with("rules.js:7:"));
    let scene = sent(bench.choose(1, &json!({"add": 1}), AT).unwrap());
    assert_eq!((&scene["fault"], chosen(&scene).len()), (&Json::Null, 2));
}

#[test]
fn rules_that_ask_nobody_are_told_so() {
    let mut bench = bench(COUNTING);
    let scene = sent(bench.reload(changed(COUNTING, "=== seat", "=== 2"), AT));
    assert_eq!(scene["fault"]["message"], "Neither player has a choice, but the battle has not ended");
    assert_eq!(bench.random(1, AT).unwrap_err().to_string(), "Neither player has a choice now.");
}

#[test]
fn a_view_that_fails_takes_no_step_with_it() {
    let mut bench = bench(COUNTING);
    let before = play(&mut bench, 2);
    let blind = "view: (state) => state.eyes.left, end: (state)";
    let scene = sent(bench.reload(changed(COUNTING, "end: (state)", blind), AT));
    assert_eq!((&scene["steps"], &scene["seats"]), (&before["steps"], &json!([])));
    assert_eq!(scene["fault"]["step"], 2);
    let refused = bench.moment(1).unwrap_err().to_string();
    assert!(refused.starts_with("Step 1 cannot be shown. TypeError: "), "{refused}");
}

#[test]
fn steps_are_taken_back_and_other_choices_made() {
    let mut bench = bench(COUNTING);
    let before = play(&mut bench, 4);
    let scene = sent(bench.back(3).unwrap());
    assert_eq!(chosen(&scene), chosen(&before)[..2]);
    assert_eq!(scene["report"], json!({"n": 6}));
    let scene = sent(bench.choose(0, &json!({"add": 1}), AT).unwrap());
    assert_eq!(scene["report"], json!({"n": 7}));
    assert_eq!(
        chosen(&sent(bench.back(9).unwrap())),
        chosen(&scene),
        "there is nothing to undo"
    );
    assert!(bench.back(0).unwrap_err().to_string().starts_with("The start cannot be undone"));
}

#[test]
fn the_same_seed_and_choices_give_the_same_battle() {
    let mut bench = bench(HARBOUR);
    let first = sent(bench.random(1_000, AT).unwrap());
    assert!(first["end"]["reason"].is_string(), "{}", first["end"]);
    assert_eq!(bench.random(1, AT).unwrap_err().to_string(), "The battle is over.");
    let other = sent(bench.begin(None, None, AT).unwrap());
    assert_ne!(
        (&other["seed"], &other["report"]),
        (&first["seed"], &json!(bench.moment(0).unwrap().report))
    );

    bench.begin(Some(&SEED.to_uppercase()), None, AT).unwrap();
    for step in chosen(&first) {
        bench.choose(usize::from(step[0] == 1), &step[1], AT).unwrap();
    }
    let again = sent(bench.scene());
    for same in ["seed", "players", "steps", "seats", "report", "end"] {
        assert_eq!(again[same], first[same], "{same}");
    }
}

#[test]
fn each_player_sees_only_his_own_sailors() {
    let mut bench = bench(HARBOUR);
    let scene = bench.begin(Some(SEED), Some([0, 1]), AT).unwrap();
    // The author's key order is preserved.
    assert!(scene.sight.seats[0].view.get().starts_with(r#"{"you":0,"ship":{"name":"#));
    let scene = sent(scene);
    for seat in [0, 1] {
        let view = &scene["seats"][seat]["view"];
        assert_eq!(view["you"], seat);
        let own = view["sides"][seat]["crew"].as_array().unwrap();
        assert!(own.iter().all(|sailor| sailor["name"].is_string()), "{own:?}");
        let others = view["sides"][1 - seat]["crew"].as_array().unwrap();
        assert!(others.iter().all(Json::is_null), "{others:?}");
    }
    // The second captain is a lookout.
    assert_eq!(scene["seats"][0]["view"]["next"], Json::Null);
    assert_eq!(scene["seats"][1]["view"]["next"], scene["report"]["next"]);
    assert!(scene["report"]["next"].is_object());
}

#[test]
fn an_earlier_moment_is_shown_as_it_was_and_the_battle_stays() {
    let mut bench = bench(HARBOUR);
    let mut seen = vec![sent(bench.scene())];
    for _ in 0..12 {
        seen.push(play(&mut bench, 1));
    }
    // Reload with a different bundle, so that no earlier views are cached.
    let other = format!("// The same once more.\n{HARBOUR}");
    let now = sent(bench.reload(bundle(&other), AT));
    for step in [3, 0, 12, 7] {
        let sight = serde_json::to_value(bench.moment(step).unwrap()).unwrap();
        for part in ["seats", "report", "end"] {
            assert_eq!(sight[part], seen[step][part], "{part} of step {step}");
        }
    }
    assert_eq!(bench.moment(13).unwrap_err().to_string(), "There is no step 13.");
    assert_eq!(sent(bench.scene()), now);
}

#[test]
fn time_that_runs_out_chooses() {
    let mut bench = bench(COUNTING);
    let refused = bench.timeout(1, AT).unwrap_err().to_string();
    assert_eq!(refused, "Bob has no choices now.");
    let scene = sent(bench.timeout(0, AT).unwrap());
    assert_eq!(scene["steps"][1]["kind"], "timeout");
    assert_eq!(scene["report"], json!({"n": 1}));
}

#[test]
fn what_nobody_offers_is_refused_and_changes_nothing() {
    let mut bench = bench(COUNTING);
    let before = sent(bench.scene());
    let refusals = [
        bench.choose(0, &json!({"add": 2}), AT),
        bench.choose(1, &json!({"add": 1}), AT),
        bench.choose(2, &json!({"add": 1}), AT),
        bench.begin(Some("seed"), None, AT),
        bench.begin(None, Some([0, 1]), AT),
    ]
    .map(|refused| refused.unwrap_err().to_string());
    assert_eq!(
        refusals,
        [
            "It is not among Ann’s current choices (2).",
            "Bob has no choices now.",
            "The player must be 0 or 1.",
            "A seed must be 32 hexadecimal digits.",
            "There is no team 1: the rules define 1.",
        ]
    );
    assert_eq!(sent(bench.scene()), before);
}

#[test]
fn players_keep_their_teams_when_the_rules_bring_others() {
    let with =
        |teams: &str| changed(COUNTING, "end: (state)", &format!("teams: {teams}, end: (state)"));
    let mut bench = bench(COUNTING);
    bench.reload(with("['red', 'blue', 'green']"), AT);
    bench.begin(None, Some([2, 1]), AT).unwrap();
    let teams =
        |scene: Scene| scene.players.into_iter().map(|player| player.team).collect::<Vec<_>>();
    assert_eq!(
        teams(bench.reload(with("['black', 'red', 'green', 'blue']"), AT)),
        ["green", "blue"]
    );
    assert_eq!(teams(bench.reload(with("['green', 'white']"), AT)), ["green", "white"]);
}

#[test]
fn a_long_battle_sends_one_moment_and_can_be_looked_at_anywhere() {
    let long = "module.exports = {
      start: () => ({ n: 0, board: Array.from({ length: 9000 }, (_, n) => n + 1000) }),
      choices: () => ['on'],
      choose(state) { state.board[state.n] = 0; state.n += 1; },
      end: ({ n }) => (n === 500 ? { winner: 1 } : null),
    };";
    let mut bench = bench(long);
    while bench.scene().sight.end.is_none() {
        bench.random(500, AT).unwrap();
    }
    let one = bench.scene().sight.report.as_ref().unwrap().get().len();
    assert!(one > 40_000);
    assert!(serde_json::to_string(&bench.scene()).unwrap().len() < 5 * one);
    for step in [250, 251, 10, 499] {
        let sight = serde_json::to_value(bench.moment(step).unwrap()).unwrap();
        assert_eq!(sight["report"]["n"], step);
    }
}
