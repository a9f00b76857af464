//! The tools with rules that set `replicate: 'state'`, whose steps they take as a cluster does.

use std::hash::{DefaultHasher, Hasher};

use super::*;

fn report(members: &str) -> String {
    let source =
        COINS.replace("\n};", &format!("\n  replicate: 'state', ...{{ {members} }},\n}};"));
    let dir = tempfile::tempdir().unwrap();
    tested(&pool(&format!("let ids = 0;\nconst work = new WeakMap();\n{source}")), dir.path(), 20).1
}

#[test]
fn counter_in_a_move_gets_a_warning_and_one_in_the_start_does_not() {
    let out = report("choose(state) { state.coins -= 1; state.id = ids += 1; }");
    assert!(out.contains("No problems found") && out.contains("rules.js:1: let ids = 0;"), "{out}");
    let out = report("start: () => ({ coins: 12, turn: 0, words: ['a' + ++ids, 'b' + ids] })");
    assert!(out.contains("No problems found") && !out.contains("outside the state"), "{out}");
}

#[test]
fn data_of_a_battle_outside_the_state_is_a_problem() {
    for members in [
        "start() { ids = Math.random(); return { coins: 12, turn: 0, words: [] }; },
         choose(state) { state.coins -= 1; state.drawn = ids; }",
        "start() { const id = Math.random(); work[id] = 1; return { coins: 12, turn: 0, words: [], id }; },
         choose(state) { state.coins -= work[state.id] ?? 2; }",
    ] {
        let out = report(members);
        assert!(out.contains("depends on other battles"), "{out}");
    }
}

#[test]
fn validate_can_leave_its_work_for_choose_also_on_a_timeout() {
    let out = report(
        "choices: (state, seat) => (seat ? [] : [{ $form: { type: 'object', properties: { n: { enum: [1] } } } }]),
         validate: (state, seat, value) => void work.set(value, { coins: state.coins - 1 }),
         choose(state, seat, value) { state.coins = work.get(value).coins; }",
    );
    assert!(out.contains("No problems found") && !out.contains("no player ran out"), "{out}");
}

#[test]
fn first_state_that_a_cluster_cannot_store_is_a_problem() {
    // One string that does not compress. Making it in the rules would use up much of the call's time limit.
    let noise = (0..200_000_u64).map(|n| {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(n);
        char::from_u32(0x4e00 + u32::try_from(hasher.finish() % 0x4000).unwrap()).unwrap()
    });
    let map: String = noise.collect();
    let out = report(&format!("start: () => ({{ coins: 12, turn: 0, words: [], map: '{map}' }})"));
    assert!(out.contains("This step is too large to store"), "{out}");
}
