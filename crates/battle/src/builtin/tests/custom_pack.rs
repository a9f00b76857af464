//! Tests that need skills which knock out their own user. The starter pack has none, so these tests use a custom pack.

use std::sync::Arc;

use serde_json::json;
use serverv2_machine::{EndReason, Outcome, Seat};

use super::client::{CheckLevel, Clients};
use super::{CLOCKS, call, player, setup};
use crate::arcadia::event::Event;
use crate::engine::message::AnyEvent;
use crate::engine::{BattleEngine, Progress, Selection};
use crate::{BuiltinEngine, Pack};

const MANIFEST: &str =
    r#"{"id": "p", "version": "1", "data": {"species": ["p.yaml"], "skills": ["s.yaml"]}}"#;

const SPECIES: &str = "
- {id: pet_x, element: Fire, baseStats: {hp: 9, atk: 90, def: 90, spa: 80, spd: 70, spe: 70}}
- {id: pet_y, element: Fire, baseStats: {hp: 9, atk: 70, def: 90, spa: 80, spd: 70, spe: 60}}
";

const SKILLS: &str = "
- {id: skill_burst, element: Fire, category: Climax, target: self, power: 100, rage: 0, accuracy: 0}
- {id: skill_aim, element: Fire, category: Climax, target: opponent, power: 9, rage: 0, accuracy: 100}
";

/// Plays one turn between two teams of `pet_x` and `pet_y` with 1 HP each. Returns the emitted events and the progress.
fn one_turn(pets: usize, skills: [&str; 2]) -> (Vec<Event>, Progress) {
    let dir = tempfile::tempdir().unwrap();
    for (file, text) in [("pack.json", MANIFEST), ("p.yaml", SPECIES), ("s.yaml", SKILLS)] {
        std::fs::write(dir.path().join(file), text).unwrap();
    }
    let engine = BuiltinEngine::new(Arc::new(Pack::from_dir(dir.path()).unwrap()));
    let points = json!({"hp": 0, "atk": 0, "def": 0, "spa": 0, "spd": 0, "spe": 0});
    let teams = [Seat::A, Seat::B].map(|seat| {
        let pets: Vec<_> = ["pet_x", "pet_y"][..pets]
            .iter()
            .map(|species| {
                json!({"name": "n", "species": species, "level": 100, "evs": points,
                    "ivs": points, "nature": "Hardy", "skills": [skills[seat.index()]], "maxHp": 1})
            })
            .collect();
        json!({"name": "n", "id": player(seat), "team": pets})
    });
    let mut battle = engine.init(&setup(&engine, &teams, 1, CLOCKS)).unwrap();
    let mut clients = Clients::new(CheckLevel::Patch);
    clients.check_initial_state(&*battle);
    let mut progress = battle.start(call(0, 1), &mut clients);
    for (input, seat) in (2..).zip([Seat::A, Seat::B]) {
        let choice = battle.available(seat).swap_remove(0);
        assert!(matches!(choice, Selection::UseSkill { .. }));
        (_, progress) = battle.submit(seat, &choice, call(0, input), &mut clients);
    }
    (
        clients
            .take()
            .into_iter()
            .filter_map(|(message, _)| match message.event {
                AnyEvent::Pets(event) => Some(event),
                AnyEvent::Scripted { .. } => None,
            })
            .collect(),
        progress,
    )
}

fn names(events: &[Event]) -> Vec<&str> {
    events.iter().map(Event::name).collect()
}

#[test]
fn battle_is_a_draw_if_both_last_pets_faint() {
    let (events, progress) = one_turn(1, ["skill_burst"; 2]);
    let draw = Outcome::new(2, None, EndReason::AllPetFainted);
    assert_eq!(progress.result, Some(draw));
    let end = Event::BattleEnd { winner: None, reason: "all_pet_fainted" };
    assert_eq!(events.last(), Some(&end));
    // A self-targeted skill hits even at 0 % accuracy. The higher attack stat decides the damage type.
    let hits = events.iter().filter(|event| matches!(event, Event::Damage { .. })).count();
    assert_eq!(hits, 2);
}

#[test]
fn double_faint_forces_both_to_switch_without_follow_up() {
    let (events, progress) = one_turn(2, ["skill_burst"; 2]);
    assert_eq!(progress.pending, [Seat::A, Seat::B]);
    let forced = Event::ForcedSwitch { player: [Seat::A, Seat::B].map(player).to_vec() };
    assert_eq!(events.last(), Some(&forced));
}

#[test]
fn self_knockout_grants_no_follow_up() {
    let (events, progress) = one_turn(2, ["skill_burst", "skill_aim"]);
    assert_eq!(progress.pending, [Seat::A]);
    // B's target has fainted by the time B acts, so the skill fails and costs nothing.
    let expected = ["SKILL_USE_FAIL", "RAGE_CHANGE", "RAGE_CHANGE", "TURN_END", "FORCED_SWITCH"];
    assert_eq!(names(&events)[events.len() - 5..], expected);
}

#[test]
fn self_knockout_emits_the_usual_events() {
    let (events, _) = one_turn(1, ["skill_burst", "skill_aim"]);
    let expected = [
        "BATTLE_START",
        "TURN_ACTION",
        "TURN_START",
        "SKILL_USE",
        "RAGE_CHANGE",
        "DAMAGE",
        "RAGE_CHANGE",
        "RAGE_CHANGE",
        "PET_DEFEATED",
        "SKILL_USE_END",
        "SKILL_USE_FAIL",
        "RAGE_CHANGE",
        "RAGE_CHANGE",
        "TURN_END",
        "BATTLE_END",
    ];
    assert_eq!(names(&events), expected);
}
