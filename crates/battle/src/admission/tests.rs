//! Tests for team admission, for each kind of engine and rule set.

use serverv2_rules::Bundle;

use super::*;
use crate::Pack;
use crate::arcadia::starter::sample_team;
use crate::builtin::BuiltinEngine;
use crate::scripted::ScriptedEngine;

const CASUAL: &str = "casual_standard_ruleset";
const COMPETITIVE: &str = "competitive_ruleset";

fn ann() -> PlayerId {
    "a".repeat(21).parse().unwrap()
}

/// Returns valid level 100 pets from the starter pack, without ids.
fn pets() -> Json {
    let mut pets = sample_team(ann(), "Ann", 0)["team"].take();
    for pet in pets.as_array_mut().unwrap() {
        pet.as_object_mut().unwrap().remove("id");
    }
    pets
}

fn pets_with(key: &str, value: Json) -> Json {
    let mut pets = pets();
    pets[0][key] = value;
    pets
}

fn builtin() -> BuiltinEngine {
    BuiltinEngine::new(Pack::starter().into())
}

/// Returns an engine whose rules have these extra properties. Its rule set `cup` allows levels up to 50, and `open` has
/// no team restrictions.
fn scripted(more: &str) -> ScriptedEngine {
    let source = format!(
        "module.exports = {{ start: () => ({{}}), choices: () => [1], choose() {{}}, end() {{}}, {more} }}"
    );
    let files =
        [("cup.toml", "id = 'cup'\n[team]\nlevels = [1, 50]"), ("open.toml", "id = 'open'")];
    let bundle = Bundle {
        id: "test".into(),
        version: "1".into(),
        file: "rules.js".into(),
        source: source.into(),
        map: None,
        look: None,
        rule_sets: files.map(|(name, text)| (name.to_owned(), text.into())).into(),
        seats: Default::default(),
        nodejs: None,
        boardgame: None,
    };
    ScriptedEngine::new(bundle.into()).unwrap()
}

fn admit_for(
    engine: &dyn BattleEngine,
    candidate: &SubmittedTeam,
    choice: &RuleSetChoice,
    purpose: TeamPurpose,
) -> Result<Json, String> {
    let mut count = 0;
    let mut new_id = || {
        count += 1;
        format!("{count:021}").parse().unwrap()
    };
    let admitted = admit(engine, candidate, choice, purpose, &mut new_id);
    admitted.map(|it| stored_team(&it.team)).map_err(|rejection| rejection.to_string())
}

fn named(id: &str) -> RuleSetChoice {
    RuleSetChoice::Named(id.parse().unwrap())
}

fn check(engine: &dyn BattleEngine, rule_set: &str, team: Json) -> Result<Json, String> {
    admit_for(
        engine,
        &SubmittedTeam::named(ann(), "Ann", team),
        &named(rule_set),
        TeamPurpose::Battle,
    )
}

#[test]
fn both_engines_reject_invalid_pets_with_same_messages() {
    let (builtin, studio) = (builtin(), scripted("wire: 'battle'"));
    let evs = json!({"hp": 253, "atk": 0, "def": 0, "spa": 0, "spd": 0, "spe": 0});
    for (rule_set, team) in [
        (CASUAL, pets_with("level", json!(9_999))),
        (CASUAL, pets_with("nature", Json::Null)),
        (CASUAL, pets_with("name", json!("n".repeat(65)))),
        (CASUAL, pets_with("name", json!("A\u{0}"))),
        (CASUAL, pets_with("evs", evs)),
        (COMPETITIVE, pets()),
        (COMPETITIVE, json!(["one"])),
        (COMPETITIVE, json!([])),
        ("gone", pets()),
    ] {
        let message = check(&builtin, rule_set, team.clone()).unwrap_err();
        assert_eq!(check(&studio, rule_set, team), Err(message));
    }
}

#[test]
fn battle_wire_rules_get_pet_ids_and_unknown_keys() {
    let sent = pets_with("item", json!({"uses": 2}));
    let admitted = check(&scripted("wire: 'battle'"), CASUAL, sent.clone()).unwrap();
    assert_eq!(
        (&admitted[0]["item"], &admitted[0]["id"]),
        (&sent[0]["item"], &json!(format!("{:021}", 1)))
    );
    assert_eq!(check(&scripted(""), CASUAL, sent.clone()), Ok(sent.clone()));
    assert_eq!(check(&builtin(), CASUAL, sent).unwrap()[0]["item"], Json::Null);

    let large = pets_with("notes", json!("x".repeat(TEAM_BYTES_MAX)));
    assert_eq!(check(&scripted("wire: 'battle'"), CASUAL, large).unwrap()[0]["notes"], Json::Null);
}

#[test]
fn non_pet_team_passes_only_if_pets_are_not_required() {
    let own_pets = json!([{"species": "pet_own", "level": 500}]);
    let with_samples = |team: &Json| scripted(&format!("wire: 'battle', teams: [{team}]"));
    let passes = |engine: &ScriptedEngine, team: &Json| {
        [CASUAL, "open", COMPETITIVE, "cup"].map(|id| check(engine, id, team.clone()).is_ok())
    };
    let (cards, battle, plain) = (json!(["one"]), scripted("wire: 'battle'"), scripted(""));
    assert_eq!(passes(&plain, &cards), [true, true, true, false]);
    assert_eq!(passes(&plain, &own_pets), [false; 4]);
    assert_eq!(passes(&battle, &cards), [true, true, false, false]);
    assert_eq!(passes(&battle, &own_pets), [false; 4]);
    assert_eq!(passes(&with_samples(&own_pets), &own_pets), [true, true, false, false]);
    assert_eq!(passes(&with_samples(&pets()), &cards), [false; 4]);
}

#[test]
fn oversized_custom_team_is_rejected_not_truncated() {
    let engine = scripted("");
    let too_large = Err(too_large().to_string());
    assert_eq!(check(&engine, CASUAL, json!({"deck": "x".repeat(TEAM_BYTES_MAX)})), too_large);
    let unread = SubmittedTeam::queued(ann(), Some(json!({"team": {}})), None);
    assert_eq!(admit_for(&engine, &unread, &RuleSetChoice::Legacy, TeamPurpose::Battle), too_large);
}

#[test]
fn only_builtin_casual_rule_set_is_lenient_with_legacy_clients() {
    let genderless = SubmittedTeam::named(ann(), "Ann", pets_with("gender", json!("NoGender")));
    let passes = |choice| admit_for(&builtin(), &genderless, &choice, TeamPurpose::Battle).is_ok();
    let choices = [RuleSetChoice::Legacy, RuleSetChoice::Default, named(CASUAL)];
    assert_eq!(choices.map(passes), [true, false, false]);
}

#[test]
fn pack_and_rules_checks_apply_only_to_server_battles() {
    let passes = |engine: &dyn BattleEngine, rule_set, team: Json| {
        let candidate = SubmittedTeam::named(ann(), "Ann", team);
        [TeamPurpose::Battle, TeamPurpose::PeerBattle, TeamPurpose::Seat]
            .map(|purpose| admit_for(engine, &candidate, &named(rule_set), purpose).is_ok())
    };
    let unknown = pets_with("species", json!("pet_unknown"));
    assert_eq!(passes(&builtin(), CASUAL, unknown), [false, true, true]);
    assert_eq!(passes(&scripted("checkTeam: () => 'no'"), CASUAL, pets()), [false, true, true]);
    assert_eq!(passes(&builtin(), COMPETITIVE, pets()), [false, false, true]);
}

#[test]
fn stored_team_is_readmitted_unchanged_by_either_engine() {
    let (builtin, studio) = (builtin(), scripted("wire: 'battle'"));
    let engines: [&dyn BattleEngine; 2] = [&builtin, &studio];
    for first in engines {
        let candidate = SubmittedTeam::named(ann(), "Ann", pets());
        let mut new_id = serverv2_base::system::random::nano_id;
        let text = admit(first, &candidate, &named(CASUAL), TeamPurpose::Battle, &mut new_id)
            .unwrap()
            .team;
        for second in engines {
            let stored = SubmittedTeam::stored(ann(), "Ann", &text);
            let again = admit_for(second, &stored, &named(CASUAL), TeamPurpose::Battle);
            assert_eq!(again, Ok(stored_team(&text)));
        }
    }
}

#[test]
fn restrictions_on_pets_are_listed_only_where_teams_are_pets() {
    let lists_pets = |more: &str| {
        let engine = scripted(more);
        [CASUAL, COMPETITIVE, "open", "cup"].map(|id| {
            let rules =
                engine.rule_sets().get(id).unwrap().describe(engine.team_format().has_pets());
            rules.iter().any(|rule| rule.starts_with("Pets: "))
        })
    };
    assert_eq!(lists_pets(""), [false, false, false, true]);
    assert_eq!(lists_pets("wire: 'battle'"), [true; 4]);
    assert_eq!(lists_pets(&format!("teams: [{}]", pets())), [true; 4]);
}
