//! Tests that a state is what the rules made it, and that no battle changes another.

use serverv2_rules::author::find_secret;

use super::*;

/// Plays timeouts as a cluster does with a replicated state, live or with a rebuild after each. Returns the last state, or
/// why a step has none.
fn stepped(members: &str, steps: usize, rebuilds: bool) -> Result<Json, String> {
    let mut battle = started(&format!("replicate: 'state', {members}"));
    let mut state = Json::Null;
    for _ in 0..steps {
        let ComputedStep { result, lost, .. } = compute(&mut battle, &[Viewer::Seat(0)]);
        let result = result.ok_or_else(|| lost.unwrap())?;
        let stored = (result.reply.get(), result.state.as_str());
        battle.with_context(|handle, context| handle.set_state(stored, context)).unwrap();
        if !rebuilds {
            battle.battle_handle.mark_restored();
        }
        state = serde_json::from_str(&result.state).unwrap();
    }
    Ok(state)
}

/// Runs `first` in one step, nothing in the next, and `last` in the third. Returns the state's `x`.
fn three_steps(first: &str, last: &str, members: &str) -> Result<Json, String> {
    let rules = format!(
        "end: () => null, timeout(it) {{ it.n += 1; if (it.n === 1) {{ {first} }} if (it.n === 3) {{ {last} }} }}, {members}"
    );
    let [live, rebuilt] = [false, true].map(|rebuilds| stepped(&rules, 3, rebuilds));
    assert_eq!(live, rebuilt, "{rules}");
    live.map(|mut state| state["x"].take())
}

const IDENTITY: &str = "save: (it) => it, load: (it) => it";

#[test]
fn concatenated_string_equals_a_parsed_one_in_the_next_step() {
    let first = "it.rope = ['x' + '.'.repeat(624)]";
    let last = "it.x = it.rope[0] == 'x'.padEnd(625, '.')";
    assert_eq!(three_steps(first, last, ""), Ok(json!(true)));

    // A battle that replicates its choices may go on from a checkpoint.
    let mut battle =
        started(&format!("choose(it) {{ if (it.rope) {last}; else {first}; }}, {IDENTITY}"));
    battle.choose("go").unwrap();
    assert_eq!(battle.choose("go").unwrap().views["0"].to_value()["x"], true);
}

#[test]
fn shared_object_keeps_its_identity_until_a_step_changes_it() {
    let first = "it.players = [{ score: 0 }, { score: 0 }]; it.current = it.players[1]";
    for members in ["", IDENTITY] {
        let found = three_steps(first, "it.x = it.players.indexOf(it.current)", members);
        assert_eq!(found, Ok(json!(1)));
        let lost = three_steps(first, "it.players[1].score = 9", members).unwrap_err();
        assert!(lost.contains("one object at .current and at .players.1"), "{lost}");
        let last = "it.current.score += 9; it.current = null; it.x = it.players[1].score";
        assert_eq!(three_steps(first, last, members), Ok(json!(9)));
    }
    let joins = "save: (it) => it, load: (it) => ({ ...it, current: it.players[1] })";
    let last = "it.current.score += 9; it.x = it.players[1].score";
    assert_eq!(three_steps(first, last, joins), Ok(json!(9)));
}

#[test]
fn step_has_no_result_if_json_would_hide_a_property() {
    for (value, loss) in [
        ("{ get size() { return it.n; } }", "the getter `size`"),
        ("Object.defineProperty({}, 'cards', { value: [] })", "non-enumerable property `cards`"),
        ("{ [Symbol('cards')]: [] }", "a symbol as a key"),
        ("{ toJSON: () => ({}) }", "a toJSON method"),
        ("new (class extends Array {})()", "a subclass of Array"),
    ] {
        for members in ["", IDENTITY] {
            let lost = three_steps(&format!("it.x = {value}"), "", members).unwrap_err();
            assert!(lost.contains(loss) && lost.contains("at .x"), "{lost}");
        }
    }
}

#[test]
fn object_without_a_prototype_takes_any_key_in_later_steps() {
    let last = "for (const key of ['__proto__', 'constructor', 'toJSON']) it.x[key] ??= 1";
    let state = three_steps("it.x = Object.create(null)", last, "");
    assert_eq!(state, Ok(json!({"__proto__": 1, "constructor": 1, "toJSON": 1})));
}

#[test]
fn any_text_stays_a_key_of_a_copied_state() {
    let keys = json!({"__proto__": {"a": 1}, "constructor": [1], "toJSON": 1, "then": 1});
    let first = format!("it.y = structuredClone(JSON.parse('{keys}')); it.z = it.y.__proto__");
    let last = "it.x = [it.y, it.z === it.y.__proto__]";
    for members in ["", IDENTITY] {
        assert_eq!(three_steps(&first, last, members), Ok(json!([keys, true])));
    }
}

#[test]
fn key_leads_to_nothing_that_another_battle_uses() {
    let rules = counting(
        "start: () => ({ board: [], cell: {}, piece: new Piece(), seen: new Map() }),
         choose(state, seat, path) {
           const keys = path.split('.'), last = keys.pop();
           try { keys.reduce((it, key) => it[key], state)[last] = 'mark'; } catch {}
         },
         view: ({ piece }) => [Array.isArray([]), [1].map(String), ({}).size ?? 0, [].push.call([], 1), piece.move(), new Map().has(1)]",
    );
    let pool = pool(&format!("class Piece {{ move() {{ return 2; }} }} {rules}"));
    let (mut theirs, mut hers) = (Battle::started(&pool), Battle::started(&pool));
    for path in [
        "board.constructor.isArray",
        "board.__proto__.map",
        "board.__proto__.constructor",
        "board.push.call",
        "cell.constructor.prototype.size",
        "piece.__proto__.move",
        "seen.__proto__.has",
    ] {
        hers.choose(path).unwrap();
        let views = theirs.execute(&RulesCommand::View).unwrap().views;
        assert_eq!(views["0"], json!([true, ["1"], 0, 1, 2, false]), "{path}");
    }
}

#[test]
fn objects_can_still_override_what_they_inherit() {
    let battle = Battle::new(&pool(&counting(
        "start() {
           'use strict';
           const [words, error, set, list, act] = [{}, new Error(), new Set(), [], () => {}];
           for (const key of ['toString', 'constructor', 'valueOf', 'hasOwnProperty', 'name']) words[key] = 1;
           error.name = error.message = set.add = list.toString = act.toString = 'own';
           Math.random = () => 7;
           return { words, all: [error.name, error.message, set.add, list.toString, act.toString], drawn: Math.random() };
         }",
    )))
    .start();
    let words =
        json!({"toString": 1, "constructor": 1, "valueOf": 1, "hasOwnProperty": 1, "name": 1});
    let expected = json!({"words": words, "all": vec!["own"; 5], "drawn": 7});
    assert_eq!(battle.unwrap().views["0"], expected);
}

#[test]
fn battle_of_an_earlier_release_can_extend_the_built_ins_beside_a_new_one() {
    let pool = pool(&counting("start() { Array.prototype.last = 1; return { n: [].last ?? 0 }; }"));
    let mut started = Vec::new();
    for (is_legacy, n) in [(false, 0), (true, 1), (false, 0)] {
        let battle_handle = pool.battle_handle().legacy(is_legacy);
        let battle = started.push_mut(Battle { battle_handle, ..Battle::new(&pool) });
        assert_eq!(battle.start().unwrap().views["0"], json!({"n": n}));
    }
}

#[test]
fn spectators_get_no_view_even_while_the_secret_equals_its_mask() {
    let view = |hides: &str| {
        format!(
            "view: ({{ coins }}, seat) => ({{ coins: (coins ?? []).map((it, at) => ({hides} ? false : it)) }})"
        )
    };
    // Random players do not reach the first secret, and no start has the second.
    for members in [
        "start: () => ({ n: 0, coins: [false, false] })",
        "choose(it) { it.n += 1; it.coins = [true, false]; }",
    ] {
        for (hides, is_hidden) in [("at === 1 - seat", true), ("at !== seat", false)] {
            let pool = pool(&counting(&format!("{members}, {}", view(hides))));
            let battle_handle = pool.battle_handle().guarded_by(find_secret);
            let views = Battle { battle_handle, ..Battle::new(&pool) }.start().unwrap().views;
            assert_eq!(views["spectator"] == json!({"isHidden": true}), is_hidden, "{members}");
        }
    }
}
