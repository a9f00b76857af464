//! Tests of the calls that a cluster makes: views and changes for messages, checkpoints, and rules that deviate from
//! `rules.d.ts`.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

#[path = "cluster_calls/safeguards.rs"]
mod safeguards;
mod support;

use serde_json::{Value as Json, json};
use serverv2_rules::{BattleHandle, ComputedStep, RulesCommand, RulesContext, ViewChange, Viewer};

use support::{Battle, counting, pool};

fn started(members: &str) -> Battle {
    Battle::started(&pool(&counting(members)))
}

#[test]
fn rules_get_the_rule_set_and_the_reason_for_leaving() {
    let mut battle = started(
        "start: (players, tell, ruleSet) => ({ n: 0, ruleSet }),
         leave(state, seat, tell, reason) { state.reason = reason; },
         checkTeam: (team, { id }) => `${team} in ${id}`",
    );
    let answer = battle.execute(&RulesCommand::Leave { seat: 1, reason: "disconnect" }).unwrap();
    let rule_set = json!({"id": "blitz", "settings": {"goal": 9}});
    assert_eq!(answer.views["0"], json!({"n": 0, "ruleSet": rule_set, "reason": "disconnect"}));
    assert_eq!(battle.team_rejection(&json!("owl")).unwrap(), "owl in blitz");
}

#[test]
fn changes_decides_what_each_recipient_gets_with_a_message() {
    let mut battle = started(
        "choose(state, seat, choice, tell) { state.n = 1; tell('all', 'a', 5); tell(1, 'b'); state.n = 2; },
         changes: (state, viewer, { data }) =>
           ({ 0: [[['n'], data], [['x'], undefined]], 1: true, report: true })[viewer]",
    );
    let answer = battle.choose("go").unwrap();
    let [open, secret] = &answer.messages[..] else { panic!("{answer:?}") };
    let change = |key: &str, value: Option<_>| ViewChange {
        path: vec![key.into()],
        value: value.as_ref().map(Into::into),
    };
    assert_eq!(open.changes["0"], [change("n", Some(json!(5))), change("x", None)]);
    assert_eq!(json!(open.views), json!({"1": {"n": 1}, "report": {"n": 1}}));
    assert_eq!((open.changes.len(), secret.changes.len(), &secret.views), (1, 0, &open.views));
    assert_eq!(answer.views["spectator"], json!({"n": 2}));
}

#[test]
fn views_changes_and_saves_do_not_advance_the_rng() {
    let pool = pool(&counting(
        "choose(state, seat, choice, tell) { tell('all', 'a'); tell('all', 'b', Math.random()); },
         choices: () => [Math.random()], view: () => Math.random(), changes: () => Math.random() < 2,
         save: (state) => ({ ...state, noise: Math.random() }), load: (saved) => saved",
    ));
    let played = |views: &[Viewer]| {
        let mut battle = Battle { views: views.to_vec(), ..Battle::started(&pool) };
        if !views.is_empty() {
            battle.with_context(BattleHandle::save).unwrap();
        }
        let answer = battle.choose("go").unwrap();
        format!("{} {:?}", answer.messages[1].data, answer.choices)
    };
    assert_eq!(played(&support::ALL_VIEWERS), played(&[]));
}

/// Returns the first bytes that `choose` and `view` draw with this seed.
fn draws(seed: &str) -> [Json; 2] {
    let mut battle = started(
        "choose(state, seat, choice, tell) { tell('all', 'drawn', [...crypto.getRandomValues(new Uint8Array(18))]); },
         view: () => [...crypto.getRandomValues(new Uint8Array(18))]",
    );
    let command = RulesCommand::Choose { seat: 0, choice: &support::raw(&"go".into()) };
    let reply =
        battle.with_context(|it, context| it.execute(&command, &RulesContext { seed, ..*context }));
    let reply = reply.unwrap();
    [serde_json::from_str(reply.messages[0].data.get()).unwrap(), reply.views["0"].to_value()]
}

#[test]
fn generator_is_chacha20_and_views_draw_from_another_stream() {
    let [chosen, viewed] = draws(&"0".repeat(64));
    // The high byte of each word of the first two blocks in RFC 8439, appendix A.1.
    let expected = [
        0xad, 0x90, 0xe5, 0x28, 0xb8, 0x1a, 0xcc, 0xc7, 0x7c, 0x8d, 0x3f, 0x37, 0xf4, 0x1c, 0x69,
        0x86, 0xbe, 0x7a,
    ];
    assert_eq!(chosen, json!(expected));
    assert_ne!(viewed, chosen);
}

#[test]
fn streams_of_a_key_never_change() {
    let [chosen, viewed] =
        draws("7d3b439c171fe715d84174f3e778d2561a964efa9a7834b59be1b990dbd0b76c");
    assert_eq!(
        chosen,
        json!([
            165, 178, 19, 129, 154, 150, 158, 35, 224, 237, 122, 147, 160, 104, 43, 90, 150, 151
        ])
    );
    assert_eq!(
        viewed,
        json!([94, 131, 209, 45, 199, 189, 239, 80, 243, 22, 178, 163, 181, 133, 49, 208, 160, 80])
    );
}

#[test]
fn older_battles_keep_their_generator() {
    let [chosen, viewed] = draws("af19dffb4166f92db530c232cba6aecb");
    assert_eq!(
        chosen,
        json!([140, 133, 72, 107, 7, 115, 6, 134, 187, 247, 181, 207, 176, 23, 99, 219, 114, 56])
    );
    assert_eq!(viewed, chosen);
}

#[test]
fn failing_view_fails_only_explicit_view_requests() {
    let deep = "Array.from({ length: 200 }).reduce((inner) => [inner], 0)";
    for failing in ["state.no.such", "1n", "undefined", "Promise.reject(new Error('no'))", deep] {
        let mut battle = started(&format!(
            "views: 'message', spectators: true, view: (state, viewer) => (viewer === 1 ? {failing} : state)"
        ));
        let answer = battle.choose("go").unwrap();
        for views in [&answer.views, &answer.messages[0].views] {
            assert_eq!(views.keys().collect::<Vec<_>>(), ["0", "report", "spectator"], "{failing}");
        }
        let error = battle.execute(&RulesCommand::View).unwrap_err().to_string();
        assert_eq!(error.ends_with("the limit is 127 levels"), failing == deep, "{error}");
        battle.choose("go").unwrap();
    }
    let answer = started("changes() { throw new Error('no'); }").choose("go").unwrap();
    assert!(answer.messages[0].views.is_empty() && answer.warnings[0].contains("changes()"));
}

#[test]
fn lazy_calls_skip_unneeded_views_and_choices() {
    let mut battle = started("wire: 'battle', choose(state) { state.n += 1; }");
    assert!(battle.choose("go").unwrap().views.is_empty());
    let viewed = battle.execute(&RulesCommand::View).unwrap();
    assert!(viewed.choices.is_empty() && viewed.views["0"].to_value()["n"] == 1);
    battle.choose("go").unwrap();
    assert_eq!(battle.choose("go").unwrap().views["0"].to_value()["n"], 3);
}

#[test]
fn battle_continues_from_checkpoint() {
    let pool = pool(&counting(
        r"save({ n }) { if (n === 1) throw new Error('not this one'); return n === 2 ? { n, text: '\ud83d' } : null; },
          load({ n, text }, tell) { tell('all', 'loaded'); return { n, code: text.charCodeAt(0) }; }",
    ));
    assert!(pool.info().saves);
    let mut battle = Battle::started(&pool);
    assert!(battle.with_context(BattleHandle::save).unwrap().is_none());
    battle.choose("go").unwrap();
    battle.with_context(BattleHandle::save).unwrap_err();
    battle.choose("go").unwrap();
    let saved = battle.with_context(BattleHandle::save).unwrap().unwrap();

    let mut copy = Battle::new(&pool);
    let loaded =
        copy.with_context(|battle_handle, context| battle_handle.load(&saved, context)).unwrap();
    assert!(loaded.messages.is_empty() && loaded.choices[0].len() == 1);
    assert_eq!(loaded.views["0"], json!({"n": 2, "code": 0xd83d}));
    assert!(copy.choose("go").unwrap().end.is_some());
}

#[test]
fn checkpoint_is_refused_if_json_loses_some_of_its_data() {
    let save = |value: &str| {
        let start = format!("start: (players, tell) => ({{ n: 0, x: {value} }})");
        started(&format!("{start}, save: (it) => it, load: (it) => it"))
            .with_context(BattleHandle::save)
    };
    for (value, loss) in [
        ("new Map([[1, 2]])", "a Map at .x,"),
        ("[1, new (class { seen = new Set() })()]", "a Set at .x[1].seen"),
        ("{ toJSON: () => [NaN] }", "NaN at .x[0]"),
        ("-1 / 0", "-Infinity at .x"),
        ("Array(1)", "undefined at .x[0]"),
        ("() => 1", "a function at .x"),
        ("new (class Hand { #cards = [] })()", "an instance of Hand at .x"),
    ] {
        let error = save(value).unwrap_err().to_string();
        assert!(error.contains(&format!("the result of save() has {loss}")), "{error}");
    }
    let error = save("Array(2).fill({})").unwrap_err().to_string();
    assert!(error.contains("the same object at .x.0 and .x.1"), "{error}");
    assert!(save("Array(2).fill(Object.freeze({}))").unwrap().is_some());
    let revivable = "[tell, new Date(), new Uint8Array(1), {}, [], { no: undefined },
        new (class { n = 1; get = () => this.n })(), Object.assign(new Set(), { toJSON: () => [] })]";
    assert!(save(revivable).unwrap().is_some());
}

fn compute(battle: &mut Battle, viewers: &[Viewer]) -> ComputedStep {
    let command = RulesCommand::Timeout { seat: 0 };
    battle.with_context(|handle, context| handle.compute(&command, None, viewers, context)).unwrap()
}

#[test]
fn step_that_loses_data_has_no_result() {
    let loads = "save: (it) => it, load: (it) => it";
    for (value, members, loss) in [
        ("new Map()", "", Some("the state has a Map at .x,")),
        ("[{ low: 1 / 0 }]", loads, Some("the result of save() has Infinity at .x[0].low,")),
        ("new Date()", "", Some("an instance of Date at .x,")),
        ("new (class Hand { n = 1 })()", "", Some("an instance of Hand at .x,")),
        ("new Date()", loads, Some("a Date at .x,")),
        ("new (class { n = 1 })()", loads, None),
        ("[{}, [], null, { no: undefined }, Object.create(null)]", "", None),
        ("NaN", "end: (it) => 'x' in it && { winner: 0 }", None),
        ("1", "choices: ({ x }) => [0, { bid: x ? NaN : 1 }]", Some("has NaN at [1].bid,")),
    ] {
        let rules = format!("replicate: 'state', choose(it) {{ it.x = {value}; }}, {members}");
        let ComputedStep { result, lost, .. } = compute(&mut started(&rules), &[]);
        assert_eq!((result.is_some(), lost.is_some()), (loss.is_none(), loss.is_some()), "{value}");
        assert!(lost.unwrap_or_default().contains(loss.unwrap_or_default()), "{value}");
    }
    let error = Battle::new(&pool(&counting("choices: () => [1 / 0]"))).start().unwrap_err();
    assert!(error.to_string().contains("choices() for player 0 has Infinity at [0]"), "{error}");
}

#[test]
fn step_gives_the_views_of_separate_calls_and_omits_one_that_fails() {
    let mut battle = started(
        "replicate: 'state', choose(state) { state.n = Math.random(); state.at = new (class { n = 1 })(); },
         save: (state) => state, load: async (saved) => ({ ...saved, drawn: Math.random() }),
         view: (state, viewer) => (viewer === 1 ? null.x : [state, state.at?.constructor.name, Math.random()])",
    );
    let step = compute(&mut battle, &[Viewer::Seat(1), Viewer::Seat(0)]);
    let state = step.result.unwrap().state;
    battle.with_context(|handle, context| handle.set_state(("{}", &state), context)).unwrap();
    battle.views = vec![Viewer::Seat(0)];
    assert_eq!(step.restored.unwrap().views, battle.execute(&RulesCommand::View).unwrap().views);
}

#[test]
fn every_function_may_be_async() {
    let later = |body: &str| format!("{{ await null; await null; {body} }}");
    let members = [
        ("start()", "return { n: 0 };"),
        ("choices(state, seat)", "return seat === 0 ? new Set(['go']) : false;"),
        ("choose(state, seat, choice, tell)", "state.n += 1; tell('all', 'counted');"),
        ("end({ n })", "return n > 1 && { winner: 1 };"),
        ("view({ n })", "return [n];"),
        ("changes({ n }, viewer)", "return viewer === 0 || [[[0], n]];"),
        ("checkTeam(team)", "return team ? null : 'none';"),
        ("save(state)", "return state;"),
        ("load(saved)", "return saved;"),
    ];
    let members = members.map(|(head, body)| format!("async {head} {}", later(body)));
    let mut battle = started(&members.join(","));
    let answer = battle.execute(&RulesCommand::Timeout { seat: 0 }).unwrap();
    assert_eq!((answer.choices[0][0].get(), &answer.end), ("\"go\"", &None));
    assert_eq!(answer.messages[0].views["0"], json!([1]));
    assert_eq!(answer.messages[0].changes["1"][0].value, Some((&json!(1)).into()));
    let saved = battle.with_context(BattleHandle::save).unwrap().unwrap();
    battle.with_context(|battle_handle, context| battle_handle.load(&saved, context)).unwrap();
    assert_eq!(battle.choose("go").unwrap().end.unwrap().winner, Some(1));
    assert_eq!(
        (battle.team_rejection(&json!(1)), battle.team_rejection(&json!(0))),
        (None, Some("none".into()))
    );

    let error =
        Battle::new(&pool(&counting("end: () => new Promise(() => {})"))).start().unwrap_err();
    assert!(error.to_string().contains("end() returned a promise that never settles"), "{error}");
}

#[test]
fn end_result_follows_javascript_truthiness() {
    let start = |end: &str| Battle::new(&pool(&counting(&format!("end: () => {end}")))).start();
    for falsy in ["false", "0", "''", "undefined"] {
        assert_eq!(start(falsy).unwrap().end, None, "{falsy}");
    }
    for nameless in ["true", "'draw'", "({})", "({ winner: undefined })", "({ winners: [0] })"] {
        let answer = start(nameless).unwrap();
        assert!(answer.end.unwrap().undecided && answer.warnings[0].contains("end()"));
    }
    for wrong in ["1", "({ winner: 'a' })"] {
        assert!(start(wrong).unwrap_err().to_string().contains("end()"), "{wrong}");
    }
}

#[test]
fn ambiguous_check_team_result_rejects_the_team() {
    let mut battle = Battle::new(&pool(&counting("checkTeam: (team) => team")));
    for accepted in [Json::Null, json!(true), json!([])] {
        assert_eq!(battle.team_rejection(&accepted), None);
    }
    assert_eq!(battle.team_rejection(&json!(["a", "b"])).unwrap(), "a,b");
    assert!(battle.team_rejection(&json!(false)).is_some());
    for unclear in [json!(""), json!(0), json!({"ok": true})] {
        assert!(battle.team_rejection(&unclear).unwrap().contains("checkTeam()"), "{unclear}");
    }
}

#[test]
fn a_misspelt_view_does_not_reveal_the_state() {
    for name in ["veiw", "View", "views", "vew"] {
        let pool = pool(&counting(&format!("{name}: () => 'masked'")));
        assert!(pool.info().warnings[0].contains(name), "{name}");
        assert_eq!(Battle::new(&pool).start().unwrap().views["spectator"], json!("masked"));
    }
    assert!(
        pool(&counting("round() {}, preview() {}, name: 'x', turns: 3")).info().warnings.is_empty()
    );
}

#[test]
fn unpaired_surrogates_are_replaced_wherever_they_are() {
    let pool = pool(&counting(
        r"start(players, tell) { tell('all', '\ud83d', '\udc00'); console.log('\ud83d'); return { '\ud83d': '\\ud83d😀' }; },
          choose() { throw new Error('\ud83d'); }, end: () => ({ winner: 0, reason: '\ud83d' }),
          teams: ['\ud83d'], checkTeam: () => '\ud83d'",
    ));
    let mut battle = Battle::new(&pool);
    let answer = battle.start().unwrap();
    assert_eq!(answer.views["0"], json!({"\u{fffd}": "\\ud83d😀"}));
    let refusal = battle.team_rejection(&Json::Null).unwrap();
    for text in [&answer.messages[0].kind, &answer.log[0], &answer.end.unwrap().reason, &refusal] {
        assert_eq!(text, "\u{fffd}");
    }
    assert_eq!(battle.choose("go").unwrap_err().to_string(), "Error: \u{fffd}");
}

#[test]
fn rules_may_be_declared_in_any_way() {
    let object = "{ start: () => ({}), choices: () => [1], choose() {}, end: () => null }";
    let methods = "start() { return {}; } choices() { return [1]; } choose() {} end() {}";
    for source in [
        format!("const rules = {object};"),
        format!("'use strict'; let rules = {object};"),
        format!("class rules {{ {methods} }}"),
        format!("export default class {{ {methods} }}"),
        format!("export default new (class {{ {methods} }})();"),
    ] {
        let pool = pool(&source);
        assert!(pool.info().warnings.is_empty(), "{source}");
        Battle::started(&pool);
    }
}

#[test]
fn all_console_methods_exist() {
    let names = "assert clear count countReset debug dir dirxml error group groupCollapsed groupEnd info log table \
        time timeEnd timeLog timeStamp profile profileEnd trace warn";
    let start = format!(
        "start() {{ for (const name of '{names}'.split(' ')) for (const it of [0, 1n, Symbol(), Object.create(null)]) console[name](it); return {{}}; }}"
    );
    assert_eq!(Battle::new(&pool(&counting(&start))).start().unwrap().log[0], "Assertion failed");
}

#[test]
fn recursion_goes_as_deep_as_in_node() {
    let rules = counting(
        "start() { const depth = n => n && 1 + depth(n - 1); return { depth: depth(14000) } }",
    );
    assert_eq!(Battle::new(&pool(&rules)).start().unwrap().views["0"].to_value()["depth"], 14_000);
}
