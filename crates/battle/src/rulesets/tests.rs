//! Tests for rule set files, their error messages, and team validation.

use proptest::prelude::*;
use serde_json::{Value, json};
use serverv2_machine::{NanoId, PlayerId, RatingSystem};
use serverv2_testkit::fuzz::{mutate_text, text_mutations};

use super::*;
use crate::Pack;
use crate::arcadia::starter::sample_team_from;
use crate::arcadia::team;

fn files(texts: &[(&str, &str)]) -> RuleSetFiles {
    texts.iter().map(|(name, text)| ((*name).to_owned(), (*text).into())).collect()
}

fn error_for(texts: &[(&str, &str)]) -> String {
    RuleSets::from_files(&files(texts)).unwrap_err().to_string()
}

fn ids(rule_sets: &RuleSets) -> Vec<&str> {
    rule_sets.iter().map(RuleSet::id).collect()
}

#[test]
fn casual_and_competitive_rule_sets_are_built_in() {
    let built_in = RuleSets::default();
    assert_eq!(ids(&built_in), ["casual_standard_ruleset", "competitive_ruleset"]);
    let casual = built_in.get("casual_standard_ruleset").unwrap();
    assert_eq!((casual.name.as_str(), casual.describe(true).len()), ("休闲规则集", 6));
    assert_eq!(casual.queue(), QueueConfig::casual());
    let clocks = Clocks::live(60, 1_800, 20_000);
    assert_eq!(casual.clocks(), clocks);

    let competitive = built_in.get("competitive_ruleset").unwrap();
    assert_eq!((competitive.name.as_str(), competitive.describe(true).len()), ("竞技规则集", 8));
    let window = RatingWindow { initial: 100, per_second: 15, max: 400, timeout_s: 180 };
    let queue = QueueConfig {
        rule_set: "competitive_ruleset".parse().unwrap(),
        pairing: Pairing::ByRating(window),
        rating: Some(RatingSystem::Elo),
        battles_at_once: 1,
        seating: Default::default(),
    };
    assert_eq!((competitive.queue(), competitive.window()), (queue, Some(window)));
    let clocks = Clocks::live(30, 900, 10_000);
    assert_eq!(competitive.clocks(), clocks);
}

#[test]
fn missing_or_unknown_id_selects_default_rule_set() {
    let named = |rule_sets: &RuleSets, id| rule_sets.get_or_default(id).name.clone();
    let own = RuleSets::from_files(&files(&[
        ("a.toml", "id = \"cup\"\nname = \"Cup\"\ndefault = true"),
        ("b.toml", "id = \"casual_standard_ruleset\"\nname = \"For everybody\""),
    ]));
    let replaced = RuleSets::from_files(&files(&[(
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
fn documented_example_is_a_valid_rule_set() {
    let page = include_str!("../../../../docs/battles.md");
    let example = page.split("```toml\n").nth(1).and_then(|rest| rest.split("```").next());
    let own = RuleSets::from_files(&files(&[("cup.toml", example.unwrap())])).unwrap();
    assert_eq!(ids(&own), ["casual_standard_ruleset", "competitive_ruleset", "weekend_cup"]);
    let cup = own.get("weekend_cup").unwrap();
    let window = RatingWindow { initial: 100, per_second: 15, max: 400, timeout_s: 180 };
    assert_eq!(cup.window(), Some(window));
    assert_eq!((cup.queue().rating, cup.queue().battles_at_once), (Some(RatingSystem::Glicko2), 1));
    assert_eq!(cup.describe(true)[..2], ["Pets: 3", "Levels: 1 to 50"]);
}

#[test]
fn rules_receive_id_and_settings() {
    let text =
        "id = \"cup\"\n[settings]\nrounds = 3\nends = 2027-01-31\nbans = [\"a\"]\nfog.share = 0.5";
    let own = RuleSets::from_files(&files(&[("cup.toml", text)])).unwrap();
    let settings = json!({"rounds": 3, "ends": "2027-01-31", "bans": ["a"], "fog": {"share": 0.5}});
    assert_eq!(
        *own.get_or_default(Some("cup")).for_rules(),
        json!({"id": "cup", "settings": settings})
    );
    assert_eq!(
        *own.get_or_default(None).for_rules(),
        json!({"id": "casual_standard_ruleset", "settings": {}})
    );
    for number in ["nan", "[inf]", "9007199254740992"] {
        let error = error_for(&[("cup.toml", &format!("id = \"x\"\n[settings]\nn = {number}"))]);
        assert!(error.contains("the setting `n`"), "{error}");
    }
}

#[test]
fn invalid_file_is_rejected_with_line_reason_and_suggestion() {
    for (text, expected) in [
        ("", "1: missing field `id`"),
        ("id = \"x\"\n\n[clocks]\nturns = 3", "4: unknown word `turns`: did you mean `turn`?"),
        (
            "id = \"x\"\nbattles-at-once = 1",
            "2: unknown word `battles-at-once`: did you mean `battles_at_once`?",
        ),
        ("id = \"x\"\nrating = \"glicko2\"", "2: unknown word `glicko2`: did you mean `glicko-2`?"),
        ("id = \"x\"\nzzzzzzzzz = 1", "2: unknown field `zzzzzzzzz`, expected one of `id`, "),
        (
            "id = \"x\"\n[clocks]\nturn = \"60\"",
            "3: invalid value: string \"60\", expected a whole number from 1 to 1209600 seconds",
        ),
        (
            "id = \"x\"\n[clocks]\nturn = 0",
            "3: invalid value: integer `0`, expected a whole number from 1 to 1209600",
        ),
        ("id = \"x\"\n[clocks]\ntotal = \"3M\"", "3: in `total`, "),
        ("id = \"x\"\n[clocks]\nfirst_move = 9", "2: `first_move` needs `abort_unplayed = true`"),
        ("id = \"x\"\n[clocks]\nturn = 60\ntotal = 30", "2: `turn` must be at most `total`"),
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
        let error = error_for(&[("cup.toml", text)]);
        assert!(error.starts_with(&format!("rulesets/cup.toml:{expected}")), "{error}");
        assert!(!error.contains('\n'), "the error fits on one log line: {error}");
    }
    assert!(error_for(&[("a.toml", "id = “x”")]).ends_with("which looks like `\"`"));
    let same = error_for(&[("a.toml", "id = \"x\""), ("b.toml", "id = \"x\"")]);
    assert_eq!(same, "rulesets/b.toml: a.toml also has the id `x`");
    let default = |id| format!("id = \"{id}\"\ndefault = true");
    let both = error_for(&[("a.toml", &default("x")), ("b.toml", &default("y"))]);
    assert_eq!(both, "rulesets/b.toml: a.toml is also marked as the default");
}

#[test]
fn files_in_any_encoding_are_read_and_other_files_ignored() {
    let pack = tempfile::tempdir().unwrap();
    assert_eq!(read(pack.path()), Ok(RuleSetFiles::new()));
    let dir = pack.path().join("rulesets");
    std::fs::create_dir(&dir).unwrap();
    let utf_16 = "\u{feff}id = \"one\"\r\nname = \"赛\"".encode_utf16();
    let utf_16: Vec<u8> = utf_16.flat_map(u16::to_le_bytes).collect();
    std::fs::write(dir.join("One.TOML"), utf_16).unwrap();
    std::fs::write(dir.join("two.toml.txt"), "id = \"two\"").unwrap();
    for other in ["notes.txt", "._One.toml", "One.toml~"] {
        std::fs::write(dir.join(other), "no rule set").unwrap();
    }
    let found = RuleSets::from_files(&read(pack.path()).unwrap()).unwrap();
    assert_eq!(ids(&found), ["casual_standard_ruleset", "competitive_ruleset", "one", "two"]);
    assert_eq!(found.get("one").unwrap().name, "赛");
    for number in 0..RULE_SETS_MAX {
        std::fs::write(dir.join(format!("{number}.toml")), "").unwrap();
    }
    let error = read(pack.path()).unwrap_err().to_string();
    assert_eq!(error, "rulesets: more than 16 rule sets");
}

proptest! {
    #[test]
    fn mutated_file_loads_or_error_names_file(
        mutations in text_mutations(&["[", "]", "=", "\"", "\n", "[team]\n", "99999999999999999999", "-1", "1e9", "`", "\u{0}"]),
    ) {
        let text = mutate_text(include_str!("competitive.toml"), &mutations);
        match RuleSets::from_files(&files(&[("a.toml", &text)])) {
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
    let mut new_id = || NanoId::from_entropy(&[1; 32]);
    let team = team::read(Some(&payload), &mut new_id).unwrap();
    let rule_sets = RuleSets::default();
    let violations = rule_sets.get(rule_set).unwrap().violations(&team, Some(&pack));
    violations.into_iter().map(|violation| violation.code).collect()
}

#[test]
fn team_violations_use_client_order_and_codes() {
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
fn violation_names_pet_problem_and_allowed_values() {
    let pack = Pack::starter();
    let mut payload = sample_team_from(&pack, player(), "Ann", 0, 6);
    payload["team"][2]["name"] = json!("Rex");
    payload["team"][2]["level"] = json!(99);
    let team = team::read(Some(&payload), &mut || NanoId::from_entropy(&[1; 32])).unwrap();
    let rule_sets = RuleSets::default();
    let violations = rule_sets.get("competitive_ruleset").unwrap().violations(&team, None);
    let messages: Vec<_> = violations.iter().map(|violation| violation.message.as_str()).collect();
    assert_eq!(messages, ["Rex has level 99. Allowed: 100"]);
}

#[test]
fn built_in_default_gets_the_options_that_all_own_rule_sets_have() {
    let option = |name| format!("{name} = {{ type = \"integer\", default = 3 }}\n");
    let one = format!("id = \"one\"\n[options]\n{}{}", option("size"), option("jokers"));
    let two = format!("id = \"two\"\n[options]\n{}", option("size"));
    let found = RuleSets::from_files(&files(&[("a.toml", &one), ("b.toml", &two)])).unwrap();
    let default = found.get_or_default(None);
    assert_eq!(json!(default.settings.0), json!({"size": 3}));
    assert!(default.is_built_in() && default.plain.as_ref().unwrap().settings.0.is_empty());
}

#[test]
fn unit_that_could_mean_months_is_read_only_in_a_stored_rule_set() {
    let rule_sets = files(&[("a.toml", "id = \"a\"\n[clocks]\nturn = \"5M\"")]);
    let bundle = Bundle { rule_sets, ..Bundle::default() };
    let error = RuleSets::from_bundle(&bundle).unwrap_err().to_string();
    assert!(error.starts_with("rulesets/a.toml:3: in `turn`"), "{error}");
    assert_eq!(RuleSets::from_stored(&bundle).unwrap().get("a").unwrap().clocks().turn_s, 300);
}
