//! Fuzz tests: a corrupted pack must either load or be rejected with a file name, in bounded time and memory.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::TestCaseError;
use serverv2_testkit::fuzz::{TextMutation, mutate_text, text_mutations};

use super::files::{load, read_embedded};
use super::*;

/// A pack's files, by name.
type Files = BTreeMap<&'static str, String>;

const NAMES: &[&str] = &["pack.json", "species.yaml", "skills.yaml", "elements.yaml"];

/// Fragments to insert into files: characters and words that are special in YAML and JSON.
const FRAGMENTS: &[&str] = &[
    "- ",
    ": ",
    "\n",
    "\n  ",
    "{",
    "}",
    "[",
    "]",
    "&a ",
    "*a",
    "<<: *a",
    "<<: ",
    "!!binary ",
    "!x ",
    "|",
    ">",
    "---\n",
    "...\n",
    "%YAML 1.2\n",
    "\t",
    "'",
    "\"",
    "#",
    "? ",
    "~",
    "null",
    ".inf",
    ".nan",
    "-1",
    "1e400",
    "0x7fffffffffffffff",
    "99999999999999999999",
    "\u{0}",
    "\u{feff}",
    "\u{2028}",
    "true",
    "Fire",
    "pet_dilan",
    "multihit: [0, 99]",
    "id: ",
    "[[[[[[[[[[[[[[[[",
];

fn starter() -> Files {
    NAMES.iter().map(|name| (*name, read_embedded(name).unwrap())).collect()
}

/// Generates a small pack that uses every kind of entry.
fn generated(species: usize, skills: usize) -> Files {
    let pack = "{\"id\": \"g\", \"version\": \"1\",\n \"data\": {\"species\": [\"species.yaml\"],\n \
                \"skills\": [\"skills.yaml\"], \"elements\": [\"elements.yaml\"]}}";
    let species = (0..species).map(|number| {
        format!(
            "- id: pet_{number}\n  element: Fire\n  baseStats: &s{number} {{hp: 1, atk: 2, def: 3, \
             spa: 4, spd: 5, spe: {number}}}\n  heightRange: [0.5, 1]\n  learnable_skills: \
             [{{skill_id: skill_0}}]\n  ability: [mark_{number}]\n"
        )
    });
    let skills = (0..skills).map(|number| {
        format!(
            "- &k{number}\n  id: skill_{number}\n  element: Water\n  category: Physical\n  target: \
             opponent\n  power: 40\n  rage: 10\n  accuracy: 100\n  multihit: [2, 5]\n"
        )
    });
    BTreeMap::from([
        ("pack.json", pack.to_owned()),
        ("species.yaml", species.collect()),
        ("skills.yaml", skills.collect()),
        ("elements.yaml", "Fire: {Water: 0.5}\nWater:\n  Fire: 2\n".to_owned()),
    ])
}

fn loaded(files: &Files) -> Result<Pack, PackError> {
    let read = |name: &str| files.get(name).cloned().ok_or_else(|| "no such file".to_owned());
    load(&read, &rulesets::RuleSetFiles::new())
}

/// Asserts that the pack loads, or that the error names one of its files and, if it has one, an existing line.
fn assert_loads_or_names_file(files: &Files, corrupted: &str) -> Result<(), TestCaseError> {
    match loaded(files) {
        Ok(pack) => prop_assert!(pack.all_species().count() > 0 && pack.all_skills().count() > 0),
        Err(error) => {
            let from_manifest = corrupted == "pack.json";
            prop_assert!(
                from_manifest || error.file == corrupted || error.file == "pack.json",
                "{error}"
            );
            prop_assert!(!error.reason.is_empty() && !error.reason.contains('\n'), "{error}");
            if let (Some(line), Some(text)) = (error.line, files.get(error.file.as_str())) {
                // Some parsers count the end of the file as a line, and treat other Unicode line breaks as newlines.
                let lines = text.split(['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}']).count();
                prop_assert!(line <= lines as u64 + 1, "{error}: the file has {lines} lines");
            }
        }
    }
    Ok(())
}

fn corrupted(mut files: Files, name: &'static str, mutations: &[TextMutation]) -> Files {
    let text = files.get_mut(name).unwrap();
    *text = mutate_text(text, mutations);
    files
}

proptest! {
    #[test]
    fn mutated_starter_pack_loads_or_error_names_file(
        name in prop::sample::select(NAMES),
        mutations in text_mutations(FRAGMENTS),
    ) {
        assert_loads_or_names_file(&corrupted(starter(), name, &mutations), name)?;
    }

    #[test]
    fn mutated_generated_pack_loads_or_error_names_file(
        species in 1..5usize,
        skills in 1..5usize,
        name in prop::sample::select(NAMES),
        mutations in text_mutations(FRAGMENTS),
    ) {
        assert_loads_or_names_file(&corrupted(generated(species, skills), name, &mutations), name)?;
    }

    #[test]
    fn random_file_content_loads_or_error_names_file(name in prop::sample::select(NAMES), text in "(?s).{0,300}") {
        let mut files = generated(2, 2);
        files.insert(name, text);
        assert_loads_or_names_file(&files, name)?;
    }
}

/// Asserts that a pack with this file content is rejected and that the error names the file.
fn assert_rejected(name: &'static str, text: String) -> PackError {
    let mut files = generated(2, 2);
    files.insert(name, text);
    let error = loaded(&files).expect_err("refused");
    assert_eq!(error.file, name, "{error}");
    error
}

#[test]
fn alias_bomb_is_rejected() {
    for nodes in ["lol", "[lol]", "{lol: lol}"] {
        let mut text = format!("- &a0 {nodes}\n");
        for level in 1..40 {
            let below = format!("*a{}", level - 1);
            text += &format!("- &a{level} [{}]\n", vec![below; 10].join(", "));
        }
        assert_rejected("species.yaml", text.clone());
        // The same, under a key that is ignored.
        let hidden = text.replace('\n', "\n    ");
        assert_rejected("skills.yaml", format!("- id: skill_0\n  unread:\n    {hidden}\n"));
    }
}

#[test]
fn merge_key_bomb_is_rejected() {
    let mut text = "- &a0 {k0: 1}\n".to_owned();
    for level in 1..60 {
        let below = format!("*a{}", level - 1);
        text += &format!("- &a{level} {{<<: [{below}, {below}, {below}], k{level}: 1}}\n");
    }
    assert_rejected("skills.yaml", text);
}

#[test]
fn long_string_repeated_by_alias_is_rejected() {
    let tags = vec!["*long"; 100_000].join(", ");
    let long = "x".repeat(1024 * 1024);
    let skill = &generated(1, 1)["skills.yaml"];
    let text = format!("{skill}  more: &long {long}\n  tags: [{tags}]\n");
    assert_rejected("skills.yaml", text);
}

#[test]
fn recursive_alias_is_rejected() {
    assert_rejected("species.yaml", "&a [*a]".to_owned());
    assert_rejected("species.yaml", "- &a {id: pet_a, more: *a}".to_owned());
    assert_rejected("skills.yaml", "- &a\n  <<: *a\n  id: skill_a".to_owned());
}

#[test]
fn deep_nesting_is_rejected_without_stack_overflow() {
    for depth in [1_000, 100_000, 1_000_000] {
        for open in ["[", "{a: ", "- ", "? ", "&a [", "!x ["] {
            assert_rejected("species.yaml", open.repeat(depth));
            let skill = format!("- id: skill_0\n  unread: {}\n", open.repeat(depth));
            assert_rejected("skills.yaml", skill);
        }
        assert_rejected("pack.json", "[".repeat(depth));
        assert_rejected("pack.json", "{\"data\":".repeat(depth));
        assert_rejected("pack.json", format!("{{\"unread\":{}", "[".repeat(depth)));
    }
}
