//! Tests for valid packs and for the error messages of invalid ones.

use std::collections::BTreeSet;

use sha2::{Digest as _, Sha256};

use super::*;
use crate::manifest::FILE_BYTES_MAX;

const PACK: &str = r#"{"id": "p", "version": "2", "more": 1, "paths": {"dataDir": "d"},
    "data": {"species": ["species.yaml"], "skills": ["skill.yaml"], "marks": ["unread.yaml"]}}"#;

const SPECIES: &str = "
- id: pet_a
  num: 1
  element: Fire
  baseStats: &stats {hp: 1, atk: 2, def: 3, spa: 4, spd: 5, spe: 6}
  genderRatio: [50, 50]
  heightRange: [0.5, 1]
  weightRange: [2, 3.5]
  learnable_skills: [{skill_id: skill_nowhere, level: 1, hidden: true}]
  ability: [mark_one]
  emblem: [mark_two, mark_one]
- id: pet_b
  element: ElfKing
  baseStats: {<<: *stats, spe: 60}
";

const SKILLS: &str = "
- &base
  id: skill_a
  element: Water
  category: Physical
  target: opponent
  power: 40
  rage: 10
  accuracy: 100
  effect: [effect_x, effect_y]
- <<: *base
  id: skill_b
  multihit: [2, 5]
  priority: -1
  sureHit: true
  ignoreShield: true
  tags: [fast, loud]
- <<: *base
  id: skill_c
  target: self
  multihit: 3
  effect: []
";

/// Writes these texts to a temporary directory and loads them as a pack.
fn load(pack: &str, species: &str, skills: &str) -> Result<Pack, PackError> {
    load_bytes(pack.as_bytes(), species.as_bytes(), skills.as_bytes())
}

fn load_bytes(pack: &[u8], species: &[u8], skills: &[u8]) -> Result<Pack, PackError> {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("d");
    std::fs::create_dir(&data).unwrap();
    std::fs::write(dir.path().join("pack.json"), pack).unwrap();
    std::fs::write(data.join("species.yaml"), species).unwrap();
    std::fs::write(data.join("skill.yaml"), skills).unwrap();
    std::fs::write(data.join("elements.yaml"), "Fire: {Fire: 3}").unwrap();
    Pack::from_dir(dir.path())
}

#[test]
fn empty_data_files_of_every_kind_are_reported() {
    assert_eq!(Pack::starter().empty_files(), [""; 0]);
    let manifest = r#"{"id": "p", "version": "1", "data": {
        "species": ["species.yaml", "a.yaml"], "skills": ["skills.yaml", "b.yaml"], "elements": ["c.yaml"]}}"#;
    for empty in ["", "\u{feff}\r\n", "# to be written\n"] {
        let read = |name: &str| match name {
            "pack.json" => Ok(manifest.to_owned()),
            _ => files::read_embedded(name).or_else(|_| Ok(empty.to_owned())),
        };
        let pack = files::load(&read, &rulesets::RuleSetFiles::new()).unwrap();
        assert_eq!(pack.empty_files(), ["a.yaml", "b.yaml", "c.yaml"]);
    }
}

#[test]
fn anchors_and_merge_keys_are_resolved() {
    let pack = load(PACK, SPECIES, SKILLS).unwrap();
    let skill = pack.skill("skill_b").unwrap();
    assert_eq!((skill.power, skill.element, skill.priority), (40, Element::Water, -1));
    assert_eq!((skill.multihit, skill.sure_hit), (Multihit::Range([2, 5]), true));
    assert_eq!(skill.tags.iter().map(|tag| &**tag).collect::<Vec<_>>(), ["fast", "loud"]);
    let skill = pack.skill("skill_c").unwrap();
    assert_eq!((skill.multihit, skill.target), (Multihit::Fixed(3), Target::Own));
    assert_eq!(pack.skill("skill_a").unwrap().multihit, Multihit::Fixed(1));

    let b = pack.species("pet_b").unwrap();
    assert_eq!((b.base_stats.hp, b.base_stats.spe, b.height_min), (1, 60, 0.0));
    let a = pack.species("pet_a").unwrap();
    assert_eq!((a.height_min, a.weight_min), (0.5, 2.0));
}

#[test]
fn levels_and_gender_ratios_are_parsed_leniently() {
    let load_replacing = |from: &str, to: &str| {
        let pack = load(PACK, &SPECIES.replace(from, to), SKILLS).unwrap();
        let species = pack.species("pet_a").unwrap();
        (species.learnable[0].level, species.genders)
    };
    let both: &[Gender] = &[Gender::Female, Gender::Male];
    assert_eq!(load_replacing("level: 1", "level: 12"), (12, Some(both)));
    for invalid_level in
        ["more: 1", "level: 2011", "level: ten", "level: [1, 2]", "level: {a: 1}", "level:"]
    {
        assert_eq!(load_replacing("level: 1", invalid_level), (0, Some(both)), "{invalid_level}");
    }
    for (ratio, genders) in [
        ("[1, 0]", Some(&[Gender::Female] as &[Gender])),
        ("[0, 0.5]", Some(&[Gender::Male])),
        ("null", Some(&[Gender::NoGender])),
        ("[0, 0]", None),
        ("[1, 2, 3]", None),
        ("half: half", None),
        ("99999999999999999999999", None),
    ] {
        let ratio = if ratio.contains(": ") { format!("{{{ratio}}}") } else { ratio.to_owned() };
        assert_eq!(load_replacing("[50, 50]", &ratio).1, genders, "{ratio}");
    }
    assert_eq!(load_replacing("genderRatio", "more").1, None);
}

#[test]
fn ignored_features_are_counted_and_mark_ids_are_kept() {
    let pack = load(PACK, SPECIES, SKILLS).unwrap();
    assert_eq!(pack.ignored(), IgnoredFeatures { effects: 2, marks: 2 });
    assert!(pack.mark("mark_two").is_some() && pack.mark("mark_three").is_none());
}

#[test]
fn pack_without_chart_uses_starter_chart() {
    let pack = load(PACK, SPECIES, SKILLS).unwrap();
    assert_eq!(pack.chart().factor(Element::Water, Element::Fire), 2.0);
    assert_eq!(pack.chart().factor(Element::Fire, Element::Water), 0.5);
    assert_eq!(pack.chart().factor(Element::Ground, Element::Flying), 0.0);
    let legacy = pack.legacy().unwrap();
    assert_eq!(legacy.chart().factor(Element::Ground, Element::Flying), 0.5);
    assert_eq!((legacy.skills.len(), legacy.legacy().is_none()), (pack.skills.len(), true));
}

#[test]
fn invalid_pack_is_rejected_with_file_line_and_reason() {
    let table: &[(&str, &str, &str, &str)] = &[
        ("{\n\"id\": 1}", SPECIES, SKILLS, "pack.json:2: invalid type"),
        ("{}", SPECIES, SKILLS, "pack.json:1: missing field `id`"),
        (&PACK.replace("species.yaml", "none.yaml"), SPECIES, SKILLS, "d/none.yaml: No such file"),
        (
            &PACK.replace("species.yaml", "../x.yaml"),
            SPECIES,
            SKILLS,
            "pack.json: `d/../x.yaml` is",
        ),
        (&PACK.replace("\"d\"", "\"/etc\""), SPECIES, SKILLS, "pack.json: `/etc/species.yaml` is"),
        (PACK, "[]", SKILLS, "pack.json: the listed files must contain at least one species"),
        (PACK, &SPECIES.replace("Fire", "Lava"), SKILLS, "d/species.yaml:4: unknown variant"),
        (
            PACK,
            &SPECIES.replace("pet_b", "pet_a"),
            SKILLS,
            "d/species.yaml:12: `pet_a` is defined twice",
        ),
        (
            PACK,
            &SPECIES.replace("pet_b", "b"),
            SKILLS,
            "d/species.yaml:12: `b` must start with `pet_`",
        ),
        (PACK, &SPECIES.replace("hp: 1", "hp: -1"), SKILLS, "d/species.yaml:5: "),
        (PACK, &SPECIES.replace("hp: 1", "hp: 10001"), SKILLS, "d/species.yaml:2: a base stat"),
        (
            PACK,
            &SPECIES.replace("[2, 3.5]", "[4, 3.5]"),
            SKILLS,
            "d/species.yaml:2: `pet_a` has an invalid height or weight range",
        ),
        (PACK, SPECIES, &SKILLS.replace("power: 40", "power: 99999"), "d/skill.yaml:3: power of"),
        (PACK, SPECIES, &SKILLS.replace("[2, 5]", "[5, 2]"), "d/skill.yaml:12: `skill_b` must hit"),
        (
            PACK,
            SPECIES,
            &SKILLS.replace("multihit: 3", "multihit: 0"),
            "d/skill.yaml:19: `skill_c` must hit",
        ),
        (
            PACK,
            SPECIES,
            &SKILLS.replace("  element: Water\n", ""),
            "d/skill.yaml:3: missing field `element`",
        ),
        (PACK, SPECIES, "- [", "d/skill.yaml:"),
        (
            &PACK.replace("\"marks\": [\"unread.yaml\"]", "\"elements\": [\"elements.yaml\"]"),
            SPECIES,
            SKILLS,
            "d/elements.yaml:1: a factor must be 0, ",
        ),
    ];
    for (pack, species, skills, expected) in table {
        let error = load(pack, species, skills).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{expected} :: {error}");
        assert!(!error.contains('\n'), "the error fits on one log line: {error}");
    }
}

#[test]
fn error_points_out_lookalike_characters_and_tabs() {
    for (wrong, hint) in [
        ("  element:\u{a0}Fire", "the line contains U+00A0, which looks like a space"),
        ("  element：Fire", "the line contains U+FF1A, which looks like `:`"),
        ("\telement: Fire", "line 4 is indented with a tab, but YAML requires spaces"),
    ] {
        let species = SPECIES.replacen("  element: Fire", wrong, 1);
        let error = load(PACK, &species, SKILLS).unwrap_err();
        assert!(error.reason.ends_with(hint), "{error}");
    }
    let error = load(&PACK.replacen(',', "，", 1), SPECIES, SKILLS).unwrap_err().to_string();
    assert!(error.starts_with("pack.json:1: ") && error.contains("U+FF0C"), "{error}");
}

#[test]
fn digest_depends_on_data_not_directory() {
    let digest = |species: &str, skills: &str| load(PACK, species, skills).unwrap().reference();
    assert_eq!(digest(SPECIES, SKILLS), digest(SPECIES, SKILLS));
    assert_ne!(digest(SPECIES, SKILLS), digest(SPECIES, &SKILLS.replace("40", "41")));
    assert_eq!(&*digest(SPECIES, SKILLS).engine, "builtin/1");
}

#[test]
fn digest_depends_on_rule_set_contents_not_file_names() {
    let read = files::read_embedded;
    let digest = |rule_sets: &[(&str, &str)]| {
        let files = rule_sets.iter().map(|(name, text)| ((*name).to_owned(), (*text).into()));
        let pack = files::load(&read, &files.collect()).unwrap();
        pack.reference().digest.to_string()
    };
    assert_eq!(digest(&[]), "6c9bffb0262a");
    let (one, other) = ("id = \"one\"", "id = \"other\"");
    let both = digest(&[("a.toml", one), ("b.toml", other)]);
    assert_ne!(both, digest(&[]));
    assert_ne!(both, digest(&[("a.toml", one)]));
    assert_eq!(both, digest(&[("a.toml", other), ("c.toml", one)]));
}

#[test]
fn digest_ignores_encoding_and_line_endings() {
    let clean = load(PACK, SPECIES, SKILLS).unwrap();
    // Clusters refer to packs by these digests, so the digest of a normalised file must never change.
    let known = [clean.reference(), clean.legacy().unwrap().reference()];
    assert_eq!(known.map(|pack| pack.digest.to_string()), ["a1f899013c3b", "26ee9ecfe7ae"]);
    let with_crlf = |text: &str| text.replace('\n', "\r\n");
    let with_bom = |text: &str| format!("\u{feff}{text}");
    let copies = [
        load(&with_crlf(PACK), &with_crlf(SPECIES), &with_crlf(SKILLS)),
        load(&with_bom(PACK), &with_bom(SPECIES), &with_bom(&with_crlf(SKILLS))),
        load(PACK, &SPECIES.replace('\n', "\r"), SKILLS),
    ];
    for copy in copies {
        assert_eq!(copy.unwrap().reference(), clean.reference());
    }
    let to_utf_16 =
        |text: &str| with_bom(text).encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
    let utf_16 = load_bytes(&to_utf_16(PACK), &to_utf_16(SPECIES), &to_utf_16(SKILLS)).unwrap();
    assert_eq!(utf_16.reference(), clean.reference());
    let error = load_bytes(
        PACK.as_bytes(),
        &[SPECIES.as_bytes(), b"# M\xFCnchen"].concat(),
        SKILLS.as_bytes(),
    );
    let error = error.unwrap_err().to_string();
    assert!(error.starts_with("d/species.yaml: line 15 is not valid UTF-8"), "{error}");
}

#[test]
fn legacy_digests_of_crlf_copies_are_recognised() {
    let with_crlf = |text: &str| text.replace('\n', "\r\n");
    // The digest as computed by servers up to 0.1, over the files as saved.
    let legacy_reference = |species: &str, skills: &str| {
        let mut hash = Sha256::default();
        for part in ["species", species, "skills", skills, "elements", chart::LEGACY] {
            hash.update((part.len() as u64).to_le_bytes());
            hash.update(part);
        }
        PackRef { engine: ENGINE.into(), digest: Digest(hash.finalize().into()) }
    };
    let clean = load(PACK, SPECIES, SKILLS).unwrap().legacy().unwrap();
    assert_eq!(clean.reference(), legacy_reference(SPECIES, SKILLS));
    let crlf_reference = legacy_reference(&with_crlf(SPECIES), &with_crlf(SKILLS));
    assert!(clean.other_references().any(|other| other == crlf_reference));
    let mixed = load(PACK, &with_crlf(SPECIES), SKILLS).unwrap().legacy().unwrap();
    let others: Vec<PackRef> = mixed.other_references().collect();
    assert_eq!(others, [legacy_reference(&with_crlf(SPECIES), SKILLS), crlf_reference]);
}

#[test]
fn oversized_file_is_rejected() {
    let skills = format!("{SKILLS}#{}", " ".repeat(FILE_BYTES_MAX as usize));
    let error = load(PACK, SPECIES, &skills).unwrap_err();
    assert!(error.reason.starts_with("larger than"), "{error}");
}

#[test]
fn pack_limits_are_enforced() {
    let species = |count| {
        let entry = |number| format!("- {{id: pet_{number}, element: Fire, baseStats: *stats}}\n");
        SPECIES.to_owned() + &(2..count).map(entry).collect::<String>()
    };
    let skills = |count| {
        let rest =
            "element: Water, category: Physical, target: self, power: 1, rage: 1, accuracy: 1";
        let entry = |number| format!("- {{id: skill_{number}, {rest}}}\n");
        SKILLS.to_owned() + &(3..count).map(entry).collect::<String>()
    };
    let files = |count: usize| PACK.replace("\"species.yaml\"", &"\"a.yaml\",".repeat(count - 1));
    let id = |length: usize| SPECIES.replace("pet_a", &format!("pet_{}", "a".repeat(length - 4)));
    let full = load(PACK, &species(SPECIES_MAX), &skills(PACK_SKILLS_MAX)).unwrap();
    assert_eq!((full.species.len(), full.skills.len()), (SPECIES_MAX, PACK_SKILLS_MAX));
    assert!(load(PACK, &id(ID_CHARS_MAX), SKILLS).is_ok());
    let reason = |loaded: Result<Pack, PackError>| loaded.unwrap_err().reason;
    assert_eq!(reason(load(PACK, &species(SPECIES_MAX + 1), SKILLS)), "more than 5000 species");
    let too_many = load(PACK, SPECIES, &skills(PACK_SKILLS_MAX + 1));
    assert_eq!(reason(too_many), "more than 20000 skills");
    assert_eq!(
        reason(load(PACK, &id(ID_CHARS_MAX + 1), SKILLS)),
        "an id must have at most 64 characters"
    );
    let lists = |count| load(&files(count).replace(",]", "]"), SPECIES, SKILLS);
    assert!(!reason(lists(FILES_MAX)).contains("more than"), "the error is about a missing file");
    assert_eq!(reason(lists(FILES_MAX + 1)), "lists more than 64 data files");
}

#[test]
fn pack_with_own_chart_keeps_its_digest() {
    // Use the chart that an old copy of the starter pack has.
    let read = |name: &str| match name {
        "elements.yaml" => Ok(chart::LEGACY.to_owned()),
        _ => files::read_embedded(name),
    };
    let copy = files::load(&read, &rulesets::RuleSetFiles::new()).unwrap();
    assert_eq!(copy.reference(), Pack::starter().legacy().unwrap().reference());
    assert_eq!(
        (copy.reference().digest.to_string(), copy.legacy().is_none()),
        ("554e3ddbead6".into(), true)
    );
}

#[test]
fn starter_pack_is_complete() {
    let pack = Pack::starter();
    let elements: BTreeSet<_> = pack.all_species().map(|species| species.element).collect();
    assert!(pack.all_species().count() >= 12 && elements.len() >= 8);
    assert!(pack.all_skills().count() >= 60);
    let any = |what: fn(&Skill) -> bool| pack.all_skills().any(what);
    assert!(any(|skill| skill.category == Category::Climax));
    assert!(any(|skill| skill.category == Category::Status && skill.target == Target::Own));
    assert!(any(|skill| skill.category == Category::Status && skill.target == Target::Opponent));
    assert!(any(|skill| skill.priority > 0));
    assert!(any(|skill| skill.sure_hit));
    assert!(any(|skill| matches!(skill.multihit, Multihit::Range(_))));
    assert!(any(|skill| matches!(skill.multihit, Multihit::Fixed(2..))));
    for species in pack.all_species() {
        assert!(!species.abilities.is_empty() && !species.emblems.is_empty());
        for Learnable { skill, .. } in &species.learnable {
            assert!(pack.skill(skill).is_some(), "{skill} of {}", species.id);
        }
    }
}
