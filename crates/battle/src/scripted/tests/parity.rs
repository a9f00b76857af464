//! Tests that scripted battles match built-in ones in views, spectators, end reasons, choices and rebuilds.

use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};
use serverv2_machine::{Checkpoint, EndReason, Input, LeaveReason, LogTime, Seat};

use super::{COUNTING, OWNERLESS_LEVEL, TestBattle, bundle};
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

fn last_message(game: &TestBattle) -> Value {
    game.clients[0].received.lock().last().unwrap().clone()
}

#[test]
fn legacy_clients_find_themselves_in_the_view_before_ready() {
    let mut game = TestBattle::unstarted(HITTING);
    let view = json!(game.replica.battle().view(Viewer::Player(Seat::B)));
    assert_eq!((&view["status"], &view["viewer"]), (&json!("Unstarted"), &json!(1)));
    assert_eq!(view["players"][1]["id"], "B".repeat(21));
    assert_eq!(view["ruleSet"], "casual_standard_ruleset");
    assert_eq!(view.get("sequenceId"), None);
    game.start();
    game.check_copies();
    assert_eq!(game.replica.digest(), TestBattle::started(HITTING).replica.digest());
    let custom_wire = TestBattle::unstarted(COUNTING);
    assert_eq!(json!(custom_wire.replica.battle().view(Viewer::Player(Seat::A))), json!({}));
}

#[test]
fn each_message_carries_its_delta_and_the_last_one_the_rest() {
    let mut game = TestBattle::started(HITTING);
    game.choose(Seat::A, &hit(Seat::A));
    let deltas = |seat: usize| {
        let received = game.clients[seat].received.lock();
        json!(received[1..].iter().map(|it| &it["stateDelta"]["hp"]).collect::<Vec<_>>())
    };
    assert_eq!(deltas(0), json!([[9, 8], null, [8, 7], null, [7, 6]]));
    assert_eq!(deltas(1), json!([[9, 8], null, [8, 7], [7, 6]]));
    game.check_copies();
}

#[test]
fn spectators_get_their_own_view_and_no_private_messages() {
    let mut game = TestBattle::started(HITTING);
    game.choose(Seat::A, &hit(Seat::A));
    let received = Arc::new(Mutex::new(Vec::new()));
    let shared = received.clone();
    game.replica.observe_as(Viewer::Spectator, Box::new(move |it| shared.lock().push(json!(it))));
    let view = json!(game.replica.battle().view(Viewer::Spectator));
    assert_eq!((&view["viewer"], &view["sequenceId"]), (&json!("spectator"), &json!(4)));
    game.choose(Seat::B, &hit(Seat::B));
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
    let mut battle_wire = TestBattle::started(HITTING);
    battle_wire.input(leave.clone());
    assert_eq!(battle_wire.clients[0].received.lock()[1]["data"], json!({"reason": "disconnect"}));
    let end = last_message(&battle_wire);
    assert_eq!([&end["data"]["reason"], &end["endReason"]], ["surrender", "disconnect"]);
    let record: Value =
        serde_json::from_str(&battle_wire.replica.battle().record().unwrap()).unwrap();
    assert_eq!(record["end"], json!({"winner": 0, "reason": "disconnect"}));

    let (mut custom_wire, mut surrendered) =
        (TestBattle::started(COUNTING), TestBattle::started(COUNTING));
    custom_wire.input(leave);
    surrendered.choose(Seat::B, &json!({"type": "surrender"}));
    assert_eq!(last_message(&custom_wire)["data"]["reason"], "disconnect");
    assert_eq!(last_message(&surrendered)["data"]["reason"], "surrender");
    // Released builds send `surrender` in both cases, and the digests of all builds must agree.
    assert_eq!(custom_wire.replica.digest(), surrendered.replica.digest());
}

#[test]
fn timeout_replaces_the_surrender_that_leave_sends() {
    let rules = HITTING.replace(
        "tell('all', 'LEFT', { reason });",
        "state.hp = 0; tell('all', 'BATTLE_END', { reason: 'surrender' });",
    );
    let mut game = TestBattle::started(&rules.replace("save:", "timeout() {}, save:"));
    while let Some(LogTime(at)) = game.replica.progress().wake_at {
        game.now = at;
        game.input(Input::Tick);
    }
    assert_eq!(last_message(&game)["data"]["reason"], "total_time_timeout");
}

#[test]
fn known_end_reason_from_rules_becomes_the_outcome() {
    let mut game = TestBattle::started(HITTING);
    for _ in 0..3 {
        game.choose(Seat::A, &hit(Seat::A));
    }
    assert_eq!(game.replica.end().unwrap().0.reason, EndReason::AllPetFainted);
    assert_eq!(game.replica.battle().scripted_end_reason(), None);
}

#[test]
fn choice_is_logged_as_offered_or_rejected_like_builtin() {
    let resolve = |game: &TestBattle, text: &str| {
        let resolved = game.replica.battle().resolve(Seat::A, Selection::Own(text.into()));
        resolved.map(|selection| serde_json::from_str::<Value>(&selection.to_log()).unwrap())
    };
    let custom_wire = TestBattle::started(COUNTING);
    assert_eq!(resolve(&custom_wire, r#"{"of":"a","add":1.0}"#), Ok(json!({"add": 1, "of": "a"})));
    assert_eq!(resolve(&custom_wire, r#"{"of":"a","add":1.5}"#), Err(ChoiceResult::NotLegal));
    let game = TestBattle::started(HITTING);
    let with = |key: &str, value: &str| {
        let mut choice = hit(Seat::A);
        choice[key] = value.into();
        resolve(&game, &choice.to_string())
    };
    assert_eq!(with("target", "self"), Ok(hit(Seat::A)));
    assert_eq!(with("skill", "other"), Err(ChoiceResult::UnknownSkill));
    assert_eq!(with("player", &"B".repeat(21)), Err(ChoiceResult::Malformed));
    assert!(resolve(&game, r#"{"type":"surrender"}"#).is_ok());
}

#[test]
fn pause_uses_no_clock_time_and_expires() {
    let mut game = TestBattle::started(COUNTING);
    let deadline = game.replica.progress().wake_at.unwrap();
    game.input(Input::Pause { seat: Seat::A, ms: 90_000 });
    game.now += 70_000;
    game.input(Input::Pause { seat: Seat::A, ms: 0 });
    assert_eq!(game.replica.progress().wake_at, Some(deadline.plus_ms(71_000)));
    game.input(Input::Pause { seat: Seat::B, ms: 5_000 });
    assert_eq!(game.replica.progress().wake_at, Some(LogTime(game.now + 5_000)));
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
        let mut game = TestBattle::started(&source);
        game.choose(Seat::A, &hit(Seat::A));
        let checkpoint = game.replica.checkpoint_if_due()?;
        Some((game, checkpoint, ScriptedEngine::new(bundle(&source)).unwrap()))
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
    for seat in [Seat::A, Seat::B] {
        assert_eq!(resumed.replica.progress(), original.replica.progress());
        original.choose(seat, &hit(seat));
        resumed.choose(seat, &hit(seat));
    }
    assert!(original.replica.end().is_some());
    assert_eq!(resumed.replica.end(), original.replica.end());
    let observable = |game: &TestBattle| {
        let battle = game.replica.battle();
        (battle.record(), battle.view(Viewer::Player(Seat::B)))
    };
    assert_eq!(observable(&resumed), observable(&original));
}

#[test]
fn first_checkpoint_waits_if_another_battle_was_slow_to_save() {
    let second_is_saved = (18..32).find_map(|power| {
        let work = format!("for (let at = 0; at < {}; at += 1);", 1_u64 << power);
        let source = HITTING
            .replace("tell('all', 'BATTLE_START'", &format!("{work} tell('all', 'BATTLE_START'"))
            .replace("save: (state) => state", &format!("save(state) {{ {work} return state; }}"));
        let engine = ScriptedEngine::new(bundle(&source)).unwrap();
        let is_saved = || {
            let mut game = TestBattle::on(&engine, OWNERLESS_LEVEL);
            game.start();
            game.replica.checkpoint_if_due().is_some()
        };
        is_saved().then(is_saved)
    });
    assert_eq!(second_is_saved, Some(false));
}

#[test]
fn corrupt_or_inconsistent_checkpoint_is_ignored() {
    let resumed_at = |game: &TestBattle, engine: &ScriptedEngine, checkpoint: &Checkpoint| {
        let (room, setup) = (game.replica.room(), game.replica.setup());
        Replica::resume(room, setup, None, engine, Some(checkpoint)).unwrap().last_input()
    };
    let (game, intact, engine) = checkpointed(HITTING);
    for length in [0, 1, intact.bytes.len() / 2] {
        let truncated = Checkpoint { bytes: intact.bytes[..length].to_vec(), ..intact };
        assert_eq!(resumed_at(&game, &engine, &truncated), 0);
    }
    let wrong = HITTING.replace("(saved) => saved", "(saved) => ({ ...saved, ids: [] })");
    let (game, checkpoint, engine) = checkpointed(&wrong);
    assert_eq!(resumed_at(&game, &engine, &checkpoint), 0);
}
