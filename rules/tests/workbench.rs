//! Tests of the workbench, on which authors play a battle while they edit its rules.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

#[path = "support/engine.rs"]
mod engine;

use std::sync::Arc;

use serde_json::{Value as Json, json};
use serverv2_rules::workbench::{Scene, SceneError, Workbench};
use serverv2_rules::{Bundle, Launch, Limits};

const HARBOUR: &str = include_str!("../../examples/harbour/rules.js");
const HARBOUR_MAP: &str = include_str!("../../examples/harbour/rules.js.map");
const SEED: &str = "00112233445566778899aabbccddeeff";
/// The time used for every call.
const AT: u64 = 1_700_000_000_000;

/// The server shares the workbench between threads.
const _: () = {
    const fn assert_send<T: Send>() {}
    assert_send::<Workbench>();
    assert_send::<Scene>();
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

fn bundle(source: &str) -> Result<Arc<Bundle>, Box<SceneError>> {
    let map = source.ends_with(HARBOUR).then(|| HARBOUR_MAP.into());
    let (id, version, file) = ("test".into(), "1".into(), "rules.js".into());
    Ok(engine::in_engine(Bundle {
        id,
        version,
        file,
        source: source.into(),
        map,
        ..Bundle::default()
    }))
}

/// Returns the rules with one piece of their source replaced.
fn modified_game(source: &str, from: &str, to: &str) -> Result<Arc<Bundle>, Box<SceneError>> {
    assert_eq!(source.matches(from).count(), 1, "{from}");
    bundle(&source.replace(from, to))
}

fn bench(source: &str) -> Workbench {
    let mut bench = Workbench::new(Launch::Thread, bundle(source), Limits::default(), AT);
    bench.new_battle(Some(SEED), None, AT).unwrap();
    bench
}

/// Returns the scene as the page receives it.
fn to_json(scene: Scene) -> Json {
    serde_json::to_value(scene).unwrap()
}

/// Plays `times` steps, each with the last choice of the first player who has any.
fn play(bench: &mut Workbench, times: usize) -> Json {
    for _ in 0..times {
        let scene = to_json(bench.scene());
        let last_choice = |seat: &usize| scene["seats"][seat]["choices"].as_array().unwrap().last();
        let seat = [0, 1]
            .into_iter()
            .find(|seat| last_choice(seat).is_some())
            .expect("a player has a choice");
        bench.choose(seat, last_choice(&seat).unwrap(), AT).unwrap();
    }
    to_json(bench.scene())
}

/// Returns the seat and choice of each step so far.
fn chosen(scene: &Json) -> Vec<Json> {
    let steps = scene["steps"].as_array().unwrap();
    steps.iter().skip(1).map(|step| json!([step["seat"], step["choice"]])).collect()
}

#[test]
fn scene_has_all_fields_the_page_needs() {
    let mut bench = bench(COUNTING);
    let scene = play(&mut bench, 1);
    let pack = &scene["pack"];
    assert_eq!((&pack["id"], &pack["version"]), (&json!("test"), &json!("1")));
    assert_eq!(pack["digest"].as_str().unwrap().len(), 64);
    assert!(pack["loaded"].is_u64());
    assert_eq!(scene["number"], bench.revision());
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
    assert_eq!((&scene["spectator"], &scene["report"]), (&json!({"n": 3}), &json!({"n": 3})));
    assert_eq!(scene["problems"], json!([]));
    for nothing in ["end", "fault", "stopped", "replayed"] {
        assert_eq!(scene.get(nothing), Some(&Json::Null), "{nothing}");
    }
}

#[test]
fn running_battle_continues_with_new_rules() {
    let mut bench = bench(HARBOUR);
    let before = play(&mut bench, 5);
    let new =
        modified_game(HARBOUR, "coming: coming.length", "tide: 'high', coming: coming.length");
    let scene = to_json(bench.reload(new, AT));
    assert_eq!(scene["steps"], before["steps"]);
    assert_eq!((&scene["fault"], &scene["stopped"]), (&Json::Null, &Json::Null));
    assert_eq!(scene["seats"][0]["view"]["tide"], "high");
    assert_eq!(scene["seats"][0]["choices"], before["seats"][0]["choices"]);
    assert_eq!(scene["replayed"]["steps"], 6);
    assert_ne!(scene["pack"]["digest"], before["pack"]["digest"]);
    assert_eq!(play(&mut bench, 1)["replayed"], Json::Null);
}

#[test]
fn replay_stops_at_first_choice_no_longer_offered() {
    let mut bench = bench(COUNTING);
    bench.choose(0, &json!({"add": 1}), AT).unwrap();
    let before = play(&mut bench, 2);
    let scene = to_json(bench.reload(modified_game(COUNTING, "{ add: 3 }", "{ add: 5 }"), AT));
    assert_eq!(chosen(&scene), [json!([0, {"add": 1}])]);
    let why = "It is not among Bob’s current choices (2).";
    assert_eq!(scene["stopped"], json!({"step": 2, "seat": 1, "choice": {"add": 3}, "why": why}));
    assert_eq!(scene["seats"][1]["choices"], json!([{"add": 1}, {"add": 5}]));

    // The later steps are kept, and replayed once the rules offer them again.
    let scene = to_json(bench.reload(bundle(COUNTING), AT));
    assert_eq!((&scene["steps"], &scene["stopped"]), (&before["steps"], &Json::Null));

    // Playing a new step from where the replay stopped discards them.
    bench.reload(modified_game(COUNTING, "{ add: 3 }", "{ add: 5 }"), AT);
    let scene = to_json(bench.choose(1, &json!({"add": 5}), AT).unwrap());
    assert_eq!(scene["stopped"], Json::Null);
    let scene =
        to_json(bench.reload(modified_game(COUNTING, "{ add: 3 }", "{ add: 5 }, { add: 3 }"), AT));
    assert_eq!(chosen(&scene), [json!([0, {"add": 1}]), json!([1, {"add": 5}])]);
}

#[test]
fn error_is_reported_and_fixed_rules_resume_the_battle() {
    let mut bench = bench(HARBOUR);
    let before = play(&mut bench, 3);
    let broken = HARBOUR.replace("settle(state, tell);", "settle(state.nobody.there, tell);");
    assert_ne!(broken, HARBOUR);
    let scene = to_json(bench.reload(bundle(&broken), AT));
    let error = &scene["fault"];
    let message = engine::either(
        "TypeError: cannot read property 'there' of undefined",
        "TypeError: Cannot read properties of undefined (reading 'there')",
    );
    assert_eq!(error["message"], message);
    assert_eq!(error["step"], 2);
    // The battle stays at the last successful step, and can be played.
    assert_eq!(chosen(&scene), chosen(&before)[..1]);
    assert!(!scene["seats"][1]["choices"].as_array().unwrap().is_empty());
    assert_eq!(to_json(bench.reload(bundle(HARBOUR), AT))["steps"], before["steps"]);
}

#[test]
fn failed_choice_is_replayed_with_fixed_rules() {
    let broken = "module.exports = {\n  start: () => ({ n: 0 }),\n  choices: (state) => ['up'],
  choose(state) {\n    console.log('n is', state.n);\n    state.n.m.k += 1;\n  },\n  end: () => null,\n};";
    let mut bench = bench(broken);
    let scene = to_json(bench.choose(1, &json!("up"), AT).unwrap());
    let position = engine::either("rules.js:6:5", "rules.js:6:13");
    let stack = [format!("choose ({position})")];
    let excerpt = [
        (4, "  choose(state) {"),
        (5, "    console.log('n is', state.n);"),
        (6, "    state.n.m.k += 1;"),
        (7, "  },"),
        (8, "  end: () => null,"),
    ];
    let excerpt = excerpt.map(|(line, text)| json!({"line": line, "text": text}));
    assert_eq!(scene["fault"]["where"], position);
    assert_eq!(
        (&scene["fault"]["stack"], &scene["fault"]["excerpt"]),
        (&json!(stack), &json!(excerpt))
    );
    assert_eq!((&scene["fault"]["log"], &scene["fault"]["step"]), (&json!(["n is 0"]), &json!(1)));
    assert_eq!(chosen(&scene), [] as [Json; 0]);
    let scene = to_json(bench.reload(modified_game(broken, "n.m.k", "n"), AT));
    assert_eq!((&scene["fault"], chosen(&scene)), (&Json::Null, vec![json!([1, "up"])]));
}

#[test]
fn load_error_leaves_battle_unchanged() {
    let mut bench = bench(COUNTING);
    let before = play(&mut bench, 2);
    let broken = bundle("const x = 1;\nthis is no JavaScript");
    for (next, location) in
        [(broken, json!("rules.js:2:6")), (Err(Box::new("rules.js is gone.".into())), Json::Null)]
    {
        let scene = to_json(bench.reload(next, AT));
        assert_eq!((&scene["fault"]["step"], &scene["fault"]["where"]), (&Json::Null, &location));
        assert_eq!((&scene["steps"], &scene["seats"]), (&before["steps"], &before["seats"]));
        assert_eq!(scene["pack"], before["pack"]);
    }
    // The battle can still be played, with the last rules that loaded.
    let scene = play(&mut bench, 1);
    assert_eq!(
        (&scene["fault"]["message"], chosen(&scene).len()),
        (&json!("rules.js is gone."), 3)
    );
    let after = to_json(bench.reload(bundle(COUNTING), AT));
    assert_eq!((&after["fault"], &after["steps"]), (&Json::Null, &scene["steps"]));
}

#[test]
fn battle_starts_only_once_working_rules_load() {
    let missing = Err(Box::new("rules.js is not there.".into()));
    let mut bench = Workbench::new(Launch::Thread, missing, Limits::default(), AT);
    let scene = to_json(bench.scene());
    assert_eq!(scene["fault"]["message"], "rules.js is not there.");
    assert_eq!(
        (&scene["pack"], &scene["steps"], &scene["seats"]),
        (&Json::Null, &json!([]), &json!([]))
    );
    let error = bench.new_battle(None, None, AT).unwrap_err().to_string();
    assert_eq!(error, "No rules have been loaded yet.");
    assert!(bench.views_at(0).is_err());

    // The rules load, but fail to start a battle.
    let scene = to_json(bench.reload(modified_game(COUNTING, "({ n: 0 })", "null.n"), AT));
    assert_eq!((&scene["fault"]["step"], &scene["steps"]), (&json!(0), &json!([])));
    let error = bench.choose(0, &json!({"add": 1}), AT).unwrap_err().to_string();
    assert_eq!(error, "There is no battle: it failed to start.");

    let scene = to_json(bench.reload(bundle(COUNTING), AT));
    assert_eq!((&scene["fault"], scene["steps"].as_array().unwrap().len()), (&Json::Null, 1));
}

#[test]
fn hanging_call_is_an_error_and_battle_stays_at_previous_step() {
    let mut bench = bench(COUNTING);
    play(&mut bench, 1);
    bench.reload(
        modified_game(COUNTING, "state.n += add;", "state.n += add; while (state.n > 5);"),
        AT,
    );
    let scene = play(&mut bench, 1);
    assert_eq!(scene["fault"]["message"], "The rules ran for more than 1000 ms");
    assert_eq!((&scene["fault"]["step"], chosen(&scene).len()), (&json!(2), 1));
    let has_line = scene["fault"]["where"].as_str().is_some_and(|it| it.starts_with("rules.js:7:"));
    assert_eq!(has_line, engine::either(true, false));
    let scene = to_json(bench.choose(1, &json!({"add": 1}), AT).unwrap());
    assert_eq!((&scene["fault"], chosen(&scene).len()), (&Json::Null, 2));
}

#[test]
fn stuck_battle_is_reported() {
    let mut bench = bench(COUNTING);
    let scene = to_json(bench.reload(modified_game(COUNTING, "=== seat", "=== 2"), AT));
    assert_eq!(
        scene["problems"][0]["message"],
        "Neither player has a choice, but the battle has not ended"
    );
    assert_eq!(bench.random(1, AT).unwrap_err().to_string(), "Neither player has a choice now.");
}

#[test]
fn view_that_fails_only_at_the_start_is_an_error_and_loses_no_steps() {
    let mut bench = bench(COUNTING);
    let before = play(&mut bench, 2);
    let blind = with_members("view: (state) => (state.n > 0 ? state : state.eyes.left)");
    let scene = to_json(bench.reload(blind, AT));
    assert_eq!((&scene["fault"]["step"], &scene["problems"]), (&json!(0), &json!([])));
    assert_eq!(marked_line(&scene["fault"]), 10);
    assert_eq!(to_json(bench.reload(bundle(COUNTING), AT))["steps"], before["steps"]);
}

/// Returns the counting game with more members, in line 10.
fn with_members(members: &str) -> Result<Arc<Bundle>, Box<SceneError>> {
    modified_game(COUNTING, "  end: (state)", &format!("  {members},\n  end: (state)"))
}

/// Returns the line of an error, which its excerpt must include.
fn marked_line(error: &Json) -> u64 {
    let place = error["where"].as_str().unwrap_or_else(|| panic!("{error}"));
    let line = place.split(':').nth(1).unwrap().parse().unwrap();
    assert!(error["excerpt"].as_array().unwrap().iter().any(|it| it["line"] == line), "{error}");
    line
}

#[test]
fn problems_of_rules_test_are_shown_once_and_prevent_saving() {
    let hides =
        |secret| format!("hidden: (state, seat) => (seat === 1 && state.n > 0 ? [{secret}] : [])");
    let tells_spectators =
        "view: (_, viewer) => (viewer === 'spectator' ? 'gold' : ''), spectators: true";
    for (members, step, title, detail, line) in [
        (
            "invariant: ({ n }) => n !== 3 || 'three'".into(),
            json!(1),
            "violates an invariant",
            "three",
            10,
        ),
        (
            format!("view: () => ({{ chest: ['gold'] }}), {}", hides("'gold'")),
            json!(1),
            "Player 1 sees",
            "at chest[0]",
            10,
        ),
        (
            format!("{tells_spectators}, {}", hides("'gold'")),
            json!(1),
            "Spectators see",
            "gold",
            10,
        ),
        (hides("{ seat: 1, add: 3 }"), json!(2), "Player 1 sees", "the message 'added'", 8),
        ("view: ({ n }) => (n === 3 ? new Map() : n)".into(), json!(1), "rules.d.ts", "a Map", 10),
        ("veiw: () => 1".into(), Json::Null, "rules.d.ts", "misspelt", 10),
        ("checkTeam: () => 'never', teams: [1]".into(), Json::Null, "rules.d.ts", "every team", 10),
    ] {
        let mut bench = bench(COUNTING);
        play(&mut bench, 3);
        let scene = to_json(bench.reload(with_members(&members), AT));
        assert_eq!((&scene["fault"], chosen(&scene).len()), (&Json::Null, 3), "{members}");
        let [problem] = &scene["problems"].as_array().unwrap()[..] else { panic!("{scene}") };
        assert!(problem["message"].as_str().unwrap().contains(title), "{problem}");
        assert!(problem["details"][0].as_str().unwrap().contains(detail), "{problem}");
        assert_eq!((&problem["step"], marked_line(problem)), (&step, line), "{problem}");
        assert!(bench.recording().unwrap_err().to_string().contains(title));
        assert!(bench.reload(bundle(COUNTING), AT).problems.is_empty());
        bench.recording().unwrap();
    }
}

#[test]
fn undo_removes_the_problem_of_a_step() {
    let mut bench = bench(COUNTING);
    bench.reload(with_members("invariant: ({ n }) => n !== 6"), AT);
    assert_eq!(play(&mut bench, 3)["problems"][0]["step"], 2);
    assert!(bench.undo(2).unwrap().problems.is_empty());
}

#[test]
fn whole_battle_is_checked_at_its_end_and_when_it_is_saved() {
    let forgets = "save: () => ({}), load: () => ({ n: 0 })";
    let title = "The battle's result changes after save() and load()";
    let mut bench = bench(COUNTING);
    bench.reload(with_members(forgets), AT);
    assert_eq!(play(&mut bench, 1)["problems"], json!([]));
    assert!(bench.recording().unwrap_err().to_string().ends_with(title));
    bench.new_battle(None, None, AT).unwrap();
    assert_eq!(play(&mut bench, 7)["problems"][0]["message"], title);
}

#[test]
fn start_that_fails_only_with_another_team_is_reported() {
    let start = "teams: [{ n: 0 }, { n: 0 }, null],\n start: ([{ team }]) => ({ n: team.n })";
    let rules = modified_game(COUNTING, "start: () => ({ n: 0 })", start);
    let scene = to_json(Workbench::new(Launch::Thread, rules, Limits::default(), AT).scene());
    let problem = &scene["problems"][0];
    assert_eq!(
        (&scene["fault"], &problem["step"], marked_line(problem)),
        (&Json::Null, &Json::Null, 4)
    );
    assert!(problem["details"][0].as_str().unwrap().contains("the teams null, "), "{problem}");
}

#[test]
fn failing_validate_has_its_line_and_its_move_is_played_once_it_is_fixed() {
    let form = COUNTING
        .replace("{ add: 3 }", "{ $form: { type: 'integer' } }")
        .replace("{ add }, tell", "add, tell");
    let with = |test| {
        modified_game(
            &form,
            "end: (state)",
            &format!("validate: (_, seat, add) => {test},\nend: (state)"),
        )
    };
    let mut bench = bench(COUNTING);
    bench.reload(with("ad > 0"), AT);
    let scene = to_json(bench.choose(0, &json!(5), AT).unwrap());
    assert!(scene["fault"]["message"].as_str().unwrap().contains("ReferenceError"), "{scene}");
    assert_eq!((&scene["fault"]["step"], marked_line(&scene["fault"])), (&json!(1), 10));
    assert_eq!(chosen(&to_json(bench.reload(with("add > 0"), AT))), [json!([0, 5])]);
}

#[test]
fn steps_can_be_undone_and_played_differently() {
    let mut bench = bench(COUNTING);
    let before = play(&mut bench, 4);
    let scene = to_json(bench.undo(3).unwrap());
    assert_eq!(chosen(&scene), chosen(&before)[..2]);
    assert_eq!(scene["report"], json!({"n": 6}));
    let scene = to_json(bench.choose(0, &json!({"add": 1}), AT).unwrap());
    assert_eq!(scene["report"], json!({"n": 7}));
    assert_eq!(
        chosen(&to_json(bench.undo(9).unwrap())),
        chosen(&scene),
        "there is nothing to undo"
    );
    assert!(bench.undo(0).unwrap_err().to_string().starts_with("The start cannot be undone"));
}

#[test]
fn the_same_seed_and_choices_give_the_same_battle() {
    let mut bench = bench(HARBOUR);
    let first = to_json(bench.random(1_000, AT).unwrap());
    assert!(first["end"]["reason"].is_string(), "{}", first["end"]);
    assert_eq!(bench.random(1, AT).unwrap_err().to_string(), "The battle is over.");
    let other = to_json(bench.new_battle(None, None, AT).unwrap());
    assert_ne!(
        (&other["seed"], &other["report"]),
        (&first["seed"], &json!(bench.views_at(0).unwrap().report))
    );

    bench.new_battle(Some(&SEED.to_uppercase()), None, AT).unwrap();
    for step in chosen(&first) {
        bench.choose(usize::from(step[0] == 1), &step[1], AT).unwrap();
    }
    let again = to_json(bench.scene());
    for same in ["seed", "players", "steps", "seats", "report", "end"] {
        assert_eq!(again[same], first[same], "{same}");
    }
}

#[test]
fn each_player_sees_only_their_own_sailors() {
    let mut bench = bench(HARBOUR);
    let scene = bench.new_battle(Some(SEED), Some(&[0, 1]), AT).unwrap();
    // The author's key order is preserved.
    assert!(scene.views.seats[0].view.get().starts_with(r#"{"you":0,"ship":{"name":"#));
    let scene = to_json(scene);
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
fn viewing_earlier_step_leaves_battle_unchanged() {
    let mut bench = bench(HARBOUR);
    let mut seen = vec![to_json(bench.scene())];
    for _ in 0..12 {
        seen.push(play(&mut bench, 1));
    }
    // Reload with a different bundle, so that no earlier views are cached.
    let other = format!("// The same once more.\n{HARBOUR}");
    let now = to_json(bench.reload(bundle(&other), AT));
    for step in [3, 0, 12, 7] {
        let views = serde_json::to_value(bench.views_at(step).unwrap()).unwrap();
        for part in ["seats", "report", "end"] {
            assert_eq!(views[part], seen[step][part], "{part} of step {step}");
        }
    }
    assert_eq!(bench.views_at(13).unwrap_err().to_string(), "There is no step 13.");
    assert_eq!(to_json(bench.scene()), now);
}

#[test]
fn timeout_plays_a_choice() {
    let mut bench = bench(COUNTING);
    let error = bench.timeout(1, AT).unwrap_err().to_string();
    assert_eq!(error, "Bob has no choices now.");
    let scene = to_json(bench.timeout(0, AT).unwrap());
    assert_eq!(scene["steps"][1]["kind"], "timeout");
    assert_eq!(scene["report"], json!({"n": 1}));
}

#[test]
fn invalid_actions_are_rejected_and_change_nothing() {
    let mut bench = bench(COUNTING);
    let before = to_json(bench.scene());
    let errors = [
        bench.choose(0, &json!({"add": 2}), AT),
        bench.choose(1, &json!({"add": 1}), AT),
        bench.choose(2, &json!({"add": 1}), AT),
        bench.new_battle(Some("seed"), None, AT),
        bench.new_battle(None, Some(&[0, 1]), AT),
    ]
    .map(|error| error.unwrap_err().to_string());
    assert_eq!(
        errors,
        [
            "It is not among Ann’s current choices (2).",
            "Bob has no choices now.",
            "The player must be 0 or 1.",
            "A seed must be 32 hexadecimal digits.",
            "There is no team 1: the rules define 1.",
        ]
    );
    assert_eq!(to_json(bench.scene()), before);
}

#[test]
fn players_keep_their_teams_when_the_team_list_changes() {
    let with = |teams: &str| {
        modified_game(COUNTING, "end: (state)", &format!("teams: {teams}, end: (state)"))
    };
    let mut bench = bench(COUNTING);
    bench.reload(with("['red', 'blue', 'green']"), AT);
    bench.new_battle(None, Some(&[2, 1]), AT).unwrap();
    let teams =
        |scene: Scene| scene.players.into_iter().map(|player| player.team).collect::<Vec<_>>();
    assert_eq!(
        teams(bench.reload(with("['black', 'red', 'green', 'blue']"), AT)),
        ["green", "blue"]
    );
    assert_eq!(teams(bench.reload(with("['green', 'white']"), AT)), ["green", "white"]);
}

#[test]
fn long_battle_sends_only_current_views_and_any_step_is_viewable() {
    let long = "module.exports = {
      start: () => ({ n: 0, board: Array.from({ length: 3000 }, (_, n) => n + 1000) }),
      choices: () => ['on'],
      choose(state) { state.board[state.n] = 0; state.n += 1; },
      end: ({ n }) => (n === 100 ? { winner: 1 } : null),
    };";
    let mut bench = bench(long);
    while bench.scene().views.end.is_none() {
        bench.random(500, AT).unwrap();
    }
    let report_bytes = bench.scene().views.report.as_ref().unwrap().get().len();
    assert!(report_bytes > 14_000);
    assert!(serde_json::to_string(&bench.scene()).unwrap().len() < 6 * report_bytes);
    for step in [50, 51, 10, 99] {
        let views = serde_json::to_value(bench.views_at(step).unwrap()).unwrap();
        assert_eq!(views["report"]["n"], step);
    }
}
