//! Tests for rule set files, their error messages, and team validation.

use proptest::prelude::*;
use serde_json::{Value, json};
use serverv2_machine::{NanoId, PlayerId, RatingSystem};
use serverv2_testkit::fuzz::{slipped, slips};

use super::*;
use crate::starter::sample_team_from;
use crate::team;

fn files(texts: &[(&str, &str)]) -> Files {
    texts.iter().map(|(name, text)| ((*name).to_owned(), (*text).into())).collect()
}

fn refused(texts: &[(&str, &str)]) -> String {
    RuleSets::of_pack(&files(texts)).unwrap_err().to_string()
}

fn ids(rule_sets: &RuleSets) -> Vec<&str> {
    rule_sets.iter().map(RuleSet::id).collect()
}

#[test]
fn the_two_that_clients_know_are_built_in() {
    let built_in = RuleSets::default();
    assert_eq!(ids(&built_in), ["casual_standard_ruleset", "competitive_ruleset"]);
    let casual = built_in.get("casual_standard_ruleset").unwrap();
    assert_eq!((casual.name.as_str(), casual.described().len()), ("休闲规则集", 6));
    assert_eq!(casual.line(), Line::casual());
    let clocks = Clocks { turn_s: 60, total_s: 1_800, animation_max_ms: 20_000 };
    assert_eq!(casual.clocks(), clocks);

    let competitive = built_in.get("competitive_ruleset").unwrap();
    assert_eq!((competitive.name.as_str(), competitive.described().len()), ("竞技规则集", 8));
    let window = Window { initial: 100, per_second: 15, max: 400, patience_s: 180 };
    let line = Line {
        rule_set: "competitive_ruleset".parse().unwrap(),
        pairing: Pairing::ByRating(window),
        rating: Some(RatingSystem::Elo),
        battles_at_once: 1,
    };
    assert_eq!((competitive.line(), competitive.window()), (line, Some(window)));
    let clocks = Clocks { turn_s: 30, total_s: 900, animation_max_ms: 10_000 };
    assert_eq!(competitive.clocks(), clocks);
}

#[test]
fn whoever_names_no_rule_set_that_is_there_gets_the_default() {
    let named = |rule_sets: &RuleSets, id| rule_sets.of(id).name.clone();
    let own = RuleSets::of_pack(&files(&[
        ("a.toml", "id = \"cup\"\nname = \"Cup\"\ndefault = true"),
        ("b.toml", "id = \"casual_standard_ruleset\"\nname = \"For everybody\""),
    ]));
    let replaced = RuleSets::of_pack(&files(&[(
        "b.toml",
        "id = \"casual_standard_ruleset\"\nname = \"For everybody\"",
    )]));
    for (rule_sets, default) in [
        (RuleSets::default(), "休闲规则集"),
        (own.unwrap(), "Cup"),
        (replaced.unwrap(), "For everybody"),
    ] {
        for id in [None, Some("standard"), Some("nothing"), Some("")] {
            assert_eq!(named(&rule_sets, id), default, "{id:?}");
        }
        assert_eq!(named(&rule_sets, Some("competitive_ruleset")), "竞技规则集");
    }
}

#[test]
fn the_example_on_the_page_is_a_rule_set() {
    let page = include_str!("../../../../docs/battles.md");
    let example = page.split("```toml\n").nth(1).and_then(|rest| rest.split("```").next());
    let own = RuleSets::of_pack(&files(&[("cup.toml", example.unwrap())])).unwrap();
    assert_eq!(ids(&own), ["casual_standard_ruleset", "competitive_ruleset", "weekend_cup"]);
    let cup = own.get("weekend_cup").unwrap();
    let window = Window { initial: 100, per_second: 15, max: 400, patience_s: 180 };
    assert_eq!(cup.window(), Some(window));
    assert_eq!((cup.line().rating, cup.line().battles_at_once), (Some(RatingSystem::Glicko2), 1));
    assert_eq!(cup.described()[..2], ["Pets: 3", "Levels: 1 to 50"]);
}

#[test]
fn rules_receive_the_id_and_the_free_settings() {
    let text =
        "id = \"cup\"\n[settings]\nrounds = 3\nends = 2027-01-31\nbans = [\"a\"]\nfog.share = 0.5";
    let own = RuleSets::of_pack(&files(&[("cup.toml", text)])).unwrap();
    let settings = json!({"rounds": 3, "ends": "2027-01-31", "bans": ["a"], "fog": {"share": 0.5}});
    assert_eq!(own.of(Some("cup")).for_rules(), json!({"id": "cup", "settings": settings}));
    assert_eq!(own.of(None).for_rules(), json!({"id": "casual_standard_ruleset", "settings": {}}));
    for number in ["nan", "[inf]", "9007199254740992"] {
        let error = refused(&[("cup.toml", &format!("id = \"x\"\n[settings]\nn = {number}"))]);
        assert!(error.contains("the setting `n`"), "{error}");
    }
}

#[test]
fn a_wrong_file_is_refused_with_line_reason_and_the_word_that_was_meant() {
    for (text, expected) in [
        ("", "1: missing field `id`"),
        ("id = \"x\"\n\n[clocks]\nturns = 3", "4: unknown word `turns`: did you mean `turn`?"),
        (
            "id = \"x\"\nbattles-at-once = 1",
            "2: unknown word `battles-at-once`: did you mean `battles_at_once`?",
        ),
        (
            "id = \"x\"\nrating = \"glicko2\"",
            "2: unknown word `glicko2`: did you mean `glicko-2`?",
        ),
        ("id = \"x\"\nzzzzzzzzz = 1", "2: unknown field `zzzzzzzzz`, expected one of `id`, "),
        (
            "id = \"x\"\n[clocks]\nturn = \"60\"",
            "3: invalid type: string \"60\", expected a whole number from 1 to 3600",
        ),
        (
            "id = \"x\"\n[clocks]\nturn = 0",
            "3: invalid value: integer `0`, expected a whole number from 1 to 3600",
        ),
        ("id = \"x\"\n[clocks]\ntotal = 30", "2: `turn` must be at most `total`"),
        (
            "id = \"x\"\n[team]\npets = 7",
            "3: invalid value: integer `7`, expected a whole number from 1 to 6, or a range as [min, max]",
        ),
        (
            "id = \"x\"\n[team]\npets = [4, 3]",
            "3: invalid value: sequence, expected a whole number",
        ),
        ("id = \"x\"\n[pairing]\nmost = 3", "2: keys other than `by` require `by = \"rating\"`"),
        (
            "id = \"x\"\nrating = \"none\"\npairing.by = \"rating\"",
            " players cannot be paired by rating",
        ),
        ("id = \"standard\"", "1: `standard` is reserved for the default rule set"),
        ("id = \"my cup\"", "1: an id must have 1 to 64 letters"),
        ("id = “x”", "1: "),
    ] {
        let error = refused(&[("cup.toml", text)]);
        assert!(error.starts_with(&format!("rulesets/cup.toml:{expected}")), "{error}");
        assert!(!error.contains('\n'), "the error fits on one log line: {error}");
    }
    assert!(refused(&[("a.toml", "id = “x”")]).ends_with("which looks like `\"`"));
    let same = refused(&[("a.toml", "id = \"x\""), ("b.toml", "id = \"x\"")]);
    assert_eq!(same, "rulesets/b.toml: a.toml also has the id `x`");
    let default = |id| format!("id = \"{id}\"\ndefault = true");
    let both = refused(&[("a.toml", &default("x")), ("b.toml", &default("y"))]);
    assert_eq!(both, "rulesets/b.toml: a.toml is also marked as the default");
}

#[test]
fn files_are_read_as_people_save_them_and_other_files_are_left_alone() {
    let pack = tempfile::tempdir().unwrap();
    assert_eq!(read(pack.path()), Ok(Files::new()));
    let folder = pack.path().join("rulesets");
    std::fs::create_dir(&folder).unwrap();
    let utf_16 = "\u{feff}id = \"one\"\r\nname = \"赛\"".encode_utf16();
    let utf_16: Vec<u8> = utf_16.flat_map(u16::to_le_bytes).collect();
    std::fs::write(folder.join("One.TOML"), utf_16).unwrap();
    std::fs::write(folder.join("two.toml.txt"), "id = \"two\"").unwrap();
    for other in ["notes.txt", "._One.toml", "One.toml~"] {
        std::fs::write(folder.join(other), "no rule set").unwrap();
    }
    let found = RuleSets::of_pack(&read(pack.path()).unwrap()).unwrap();
    assert_eq!(ids(&found), ["casual_standard_ruleset", "competitive_ruleset", "one", "two"]);
    assert_eq!(found.get("one").unwrap().name, "赛");
    for number in 0..RULE_SETS_MAX {
        std::fs::write(folder.join(format!("{number}.toml")), "").unwrap();
    }
    let error = read(pack.path()).unwrap_err().to_string();
    assert_eq!(error, "rulesets: more than 16 rule sets");
}

proptest! {
    #[test]
    fn a_slip_in_a_file_is_refused_by_name_or_harmless(
        slips in slips(&["[", "]", "=", "\"", "\n", "[team]\n", "99999999999999999999", "-1", "1e9", "`", "\u{0}"]),
    ) {
        let text = slipped(include_str!("competitive.toml"), &slips);
        match RuleSets::of_pack(&files(&[("a.toml", &text)])) {
            Ok(rule_sets) => prop_assert!(rule_sets.iter().count() >= 2),
            Err(error) => prop_assert!(error.file == "rulesets/a.toml" && !error.reason.is_empty()),
        }
    }
}

fn player() -> PlayerId {
    "p".repeat(21).parse().unwrap()
}

/// Returns the violation codes of a rule set for the starter pack's sample team, after applying `change`.
fn codes(rule_set: &str, pets: usize, change: impl Fn(&mut Value)) -> Vec<&'static str> {
    let pack = Pack::starter();
    let mut payload = sample_team_from(&pack, player(), "Ann", 0, pets);
    change(&mut payload["team"]);
    let mut fresh = || NanoId::from_entropy(&[1; 32]);
    let team = team::read(Some(&payload), &mut fresh).unwrap();
    let rule_sets = RuleSets::default();
    let complaints = rule_sets.get(rule_set).unwrap().complaints(&team, Some(&pack));
    complaints.into_iter().map(|complaint| complaint.code).collect()
}

#[test]
fn a_team_is_checked_in_the_order_of_clients_and_by_their_codes() {
    let casual = |change: fn(&mut Value)| codes("casual_standard_ruleset", 3, change);
    assert_eq!(casual(|_| ()), [""; 0]);
    assert_eq!(casual(|team| team[1]["skills"] = json!([])), [""; 0]);
    assert_eq!(
        casual(|team| team[1]["species"] = team[0]["species"].clone()),
        ["SKILL_NOT_AVAILABLE"; 5]
    );
    assert_eq!(casual(|team| team[0]["level"] = json!(20)), ["SKILL_LEVEL_TOO_LOW"; 2]);
    let one_stat = |team: &mut Value| {
        team[0]["evs"] = json!({"hp": 0, "atk": 0, "def": 0, "spa": 0, "spd": 0, "spe": 253});
    };
    assert_eq!(casual(one_stat), ["EV_SINGLE_EXCEEDED"]);
    assert_eq!(casual(|team| team[0]["gender"] = json!("NoGender")), ["INVALID_GENDER"]);
    assert_eq!(
        casual(|team| drop(team[0].as_object_mut().unwrap().remove("gender"))),
        ["GENDER_REQUIRED"]
    );

    assert_eq!(codes("competitive_ruleset", 6, |_| ()), [""; 0]);
    let wrong = codes("competitive_ruleset", 2, |team| {
        team[1] = team[0].clone();
        team[1]["level"] = json!(1);
        team[1]["evs"]["spe"] = json!(0);
        team[1]["evs"]["hp"] = json!(255);
        team[1]["gender"] = json!("NoGender");
        team[1]["skills"] = json!(["skill_hearth_unbound", "skill_twig_rap"]);
    });
    assert_eq!(
        wrong,
        [
            "TEAM_TOO_SMALL",
            "LEVEL_TOO_LOW",
            "EV_SINGLE_EXCEEDED",
            "SKILL_LEVEL_TOO_LOW",
            "SKILL_NOT_AVAILABLE",
            "INVALID_GENDER",
            "DUPLICATE_PET_SPECIES",
        ]
    );
}

#[test]
fn a_complaint_names_the_pet_what_is_wrong_and_what_is_allowed() {
    let pack = Pack::starter();
    let mut payload = sample_team_from(&pack, player(), "Ann", 0, 6);
    payload["team"][2]["name"] = json!("Rex");
    payload["team"][2]["level"] = json!(99);
    let team = team::read(Some(&payload), &mut || NanoId::from_entropy(&[1; 32])).unwrap();
    let rule_sets = RuleSets::default();
    let complaints = rule_sets.get("competitive_ruleset").unwrap().complaints(&team, None);
    let messages: Vec<_> = complaints.iter().map(|complaint| complaint.message.as_str()).collect();
    assert_eq!(messages, ["Rex has level 99. Allowed: 100"]);
}
