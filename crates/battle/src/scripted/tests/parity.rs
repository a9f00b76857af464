//! Tests that scripted battles match built-in ones in views, spectators, end reasons, choices and rebuilds.

use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};
use serverv2_machine::{Checkpoint, EndReason, Input, LeaveReason, LogTime, Seat};

use super::{COUNTING, TestBattle, bundle};
use crate::engine::{ChoiceResult, Selection, Viewer};
use crate::replica::Replica;
use crate::scripted::ScriptedEngine;

/// Rules with 9 HP. Each hit takes 1 HP in each of two steps, and a third that only the last message shows.
const HITTING: &str = "module.exports = {
  wire: 'battle',
  start(players, tell, ruleSet) {
    tell('all', 'BATTLE_START', {});
    return { ids: players.map((it) => it.id), hp: 9, ruleSet: ruleSet.id };
  },
  choices: (state, seat) => [{ type: 'use-skill', player: state.ids[seat], skill: 'hit', target: 'opponent' }],
  choose(state, seat, choice, tell) {
    for (const type of ['DAMAGE', 'NOISE', 'DAMAGE']) {
      state.hp -= type === 'DAMAGE' ? 1 : 0;
      tell('all', type, { roll: Math.random() });
    }
    tell(seat, 'SECRET', {});
    tell('all', 'SKILL_USE_END', {});
    state.hp -= 1;
  },
  leave(state, seat, tell, reason) {
    tell('all', 'LEFT', { reason });
  },
  changes: (state, viewer, { type }) => type === 'DAMAGE' && [[['hp'], state.hp]],
  view: ({ ids, hp, ruleSet }, viewer) =>
    ({ status: 'OnBattle', viewer, hp, ruleSet, players: ids.map((id) => ({ id, team: [{ id, skills: [{ id: 'hit' }] }] })) }),
  save: (state) => state,
  load: (saved) => saved,
  end: (state) => state.hp <= 0 && { winner: 0, reason: 'all_pet_fainted' },
};";

fn hit(seat: Seat) -> Value {
    let player = seat.to_string().repeat(21);
    json!({"type": "use-skill", "player": player, "skill": "hit", "target": "opponent"})
}

fn last_message(table: &TestBattle) -> Value {
    table.clients[0].received.lock().last().unwrap().clone()
}

#[test]
fn legacy_clients_find_themselves_in_the_view_before_ready() {
    let mut table = TestBattle::unstarted(HITTING);
    let view = json!(table.replica.battle().view(Viewer::Player(Seat::B)));
    assert_eq!((&view["status"], &view["viewer"]), (&json!("Unstarted"), &json!(1)));
    assert_eq!(view["players"][1]["id"], "B".repeat(21));
    assert_eq!(view["ruleSet"], "casual_standard_ruleset");
    assert_eq!(view.get("sequenceId"), None);
    table.start();
    table.check_copies();
    assert_eq!(table.replica.digest(), TestBattle::started(HITTING).replica.digest());
    let plain = TestBattle::unstarted(COUNTING);
    assert_eq!(json!(plain.replica.battle().view(Viewer::Player(Seat::A))), json!({}));
}

#[test]
fn each_message_carries_its_delta_and_the_last_one_the_rest() {
    let mut table = TestBattle::started(HITTING);
    table.choose(Seat::A, &hit(Seat::A));
    let deltas = |seat: usize| {
        let received = table.clients[seat].received.lock();
        json!(received[1..].iter().map(|it| &it["stateDelta"]["hp"]).collect::<Vec<_>>())
    };
    assert_eq!(deltas(0), json!([[9, 8], null, [8, 7], null, [7, 6]]));
    assert_eq!(deltas(1), json!([[9, 8], null, [8, 7], [7, 6]]));
    table.check_copies();
}

#[test]
fn spectators_get_their_own_view_and_no_private_messages() {
    let mut table = TestBattle::started(HITTING);
    table.choose(Seat::A, &hit(Seat::A));
    let received = Arc::new(Mutex::new(Vec::new()));
    let shared = received.clone();
    table.replica.observe_as(Viewer::Spectator, Box::new(move |it| shared.lock().push(json!(it))));
    let view = json!(table.replica.battle().view(Viewer::Spectator));
    assert_eq!((&view["viewer"], &view["sequenceId"]), (&json!("spectator"), &json!(4)));
    table.choose(Seat::B, &hit(Seat::B));
    let received = received.lock();
    let numbered: Vec<_> =
        received.iter().map(|it| json!([it["sequenceId"], it["type"]])).collect();
    let expected = json!([[5, "DAMAGE"], [6, "NOISE"], [7, "DAMAGE"], [8, "SKILL_USE_END"]]);
    assert_eq!(json!(numbered), expected);
    assert_eq!(received[0]["stateDelta"], json!({"hp": [6, 5]}));
}

#[test]
fn disconnect_reason_is_added_to_or_replaces_surrender() {
    let leave = Input::Leave(Seat::B, LeaveReason::GraceExpired);
    let mut fixed = TestBattle::started(HITTING);
    fixed.input(leave.clone());
    assert_eq!(fixed.clients[0].received.lock()[1]["data"], json!({"reason": "disconnect"}));
    let end = last_message(&fixed);
    assert_eq!([&end["data"]["reason"], &end["endReason"]], ["surrender", "disconnect"]);
    let record: Value = serde_json::from_str(&fixed.replica.battle().record().unwrap()).unwrap();
    assert_eq!(record["end"], json!({"winner": 0, "reason": "disconnect"}));

    let (mut plain, mut surrendered) =
        (TestBattle::started(COUNTING), TestBattle::started(COUNTING));
    plain.input(leave);
    surrendered.choose(Seat::B, &json!({"type": "surrender"}));
    assert_eq!(last_message(&plain)["data"]["reason"], "disconnect");
    assert_eq!(last_message(&surrendered)["data"]["reason"], "surrender");
    // Released builds send `surrender` in both cases, and the digests of all builds must agree.
    assert_eq!(plain.replica.digest(), surrendered.replica.digest());
}

#[test]
fn known_end_reason_from_rules_becomes_the_outcome() {
    let mut table = TestBattle::started(HITTING);
    for _ in 0..3 {
        table.choose(Seat::A, &hit(Seat::A));
    }
    assert_eq!(table.replica.end().unwrap().0.reason, EndReason::AllPetFainted);
    assert_eq!(table.replica.battle().scripted_end_reason(), None);
}

#[test]
fn choice_is_logged_as_offered_or_rejected_like_builtin() {
    let resolve = |table: &TestBattle, text: &str| {
        let resolved = table.replica.battle().resolve(Seat::A, Selection::Own(text.into()));
        resolved.map(|selection| serde_json::from_str::<Value>(&selection.to_log()).unwrap())
    };
    let plain = TestBattle::started(COUNTING);
    assert_eq!(resolve(&plain, r#"{"of":"a","add":1.0}"#), Ok(json!({"add": 1, "of": "a"})));
    assert_eq!(resolve(&plain, r#"{"of":"a","add":1.5}"#), Err(ChoiceResult::NotLegal));
    let table = TestBattle::started(HITTING);
    let with = |key: &str, value: &str| {
        let mut choice = hit(Seat::A);
        choice[key] = value.into();
        resolve(&table, &choice.to_string())
    };
    assert_eq!(with("target", "self"), Ok(hit(Seat::A)));
    assert_eq!(with("skill", "other"), Err(ChoiceResult::UnknownSkill));
    assert_eq!(with("player", &"B".repeat(21)), Err(ChoiceResult::Malformed));
    assert!(resolve(&table, r#"{"type":"surrender"}"#).is_ok());
}

#[test]
fn pause_uses_no_clock_time_and_expires() {
    let mut table = TestBattle::started(COUNTING);
    let deadline = table.replica.progress().wake_at.unwrap();
    table.input(Input::Pause { seat: Seat::A, ms: 90_000 });
    table.now += 70_000;
    table.input(Input::Pause { seat: Seat::A, ms: 0 });
    assert_eq!(table.replica.progress().wake_at, Some(deadline.plus_ms(71_000)));
    table.input(Input::Pause { seat: Seat::B, ms: 5_000 });
    assert_eq!(table.replica.progress().wake_at, Some(LogTime(table.now + 5_000)));
}

/// Returns the battle after one hit, and a checkpoint of it. `start` is given enough busy work to make a checkpoint
/// due.
fn checkpointed(source: &str) -> (TestBattle, Checkpoint, ScriptedEngine) {
    let busy = |rounds: u64| {
        let work = format!("for (let at = 0; at < {rounds}; at += 1); tell('all', 'BATTLE_START'");
        source.replace("tell('all', 'BATTLE_START'", &work)
    };
    let mut sources = (18..32).map(|power| busy(1 << power));
    let found = sources.find_map(|source| {
        let mut table = TestBattle::started(&source);
        table.choose(Seat::A, &hit(Seat::A));
        let checkpoint = table.replica.checkpoint_if_due()?;
        Some((table, checkpoint, ScriptedEngine::new(bundle(&source)).unwrap()))
    });
    found.expect("enough work makes a checkpoint due")
}

#[test]
fn battle_resumed_from_checkpoint_matches_the_original() {
    let (mut original, checkpoint, engine) = checkpointed(HITTING);
    assert_eq!(original.replica.checkpoint_if_due(), None);
    let (room, setup) = (original.replica.room(), original.replica.setup());
    let replica = Replica::resume(room, setup, None, &engine, Some(&checkpoint)).unwrap();
    assert_eq!(replica.last_input(), 3);
    let mut resumed = TestBattle { replica, clients: original.clients.clone(), now: original.now };
    for seat in Seat::BOTH {
        assert_eq!(resumed.replica.progress(), original.replica.progress());
        original.choose(seat, &hit(seat));
        resumed.choose(seat, &hit(seat));
    }
    assert!(original.replica.end().is_some());
    assert_eq!(resumed.replica.end(), original.replica.end());
    let observable = |table: &TestBattle| {
        let battle = table.replica.battle();
        (battle.record(), battle.view(Viewer::Player(Seat::B)))
    };
    assert_eq!(observable(&resumed), observable(&original));
}

#[test]
fn corrupt_or_inconsistent_checkpoint_is_ignored() {
    let start_of = |table: &TestBattle, engine: &ScriptedEngine, checkpoint: &Checkpoint| {
        let (room, setup) = (table.replica.room(), table.replica.setup());
        Replica::resume(room, setup, None, engine, Some(checkpoint)).unwrap().last_input()
    };
    let (table, whole, engine) = checkpointed(HITTING);
    for length in [0, 1, whole.bytes.len() / 2] {
        let truncated = Checkpoint { bytes: whole.bytes[..length].to_vec(), ..whole };
        assert_eq!(start_of(&table, &engine, &truncated), 0);
    }
    let wrong = HITTING.replace("(saved) => saved", "(saved) => ({ ...saved, ids: [] })");
    let (table, checkpoint, engine) = checkpointed(&wrong);
    assert_eq!(start_of(&table, &engine, &checkpoint), 0);
}
