//! Loading and validation of a pack's files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path};
use std::sync::Arc;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_saphyr::Spanned;
use serverv2_base::text;
use serverv2_machine::Digest;
use sha2::{Digest as _, Sha256};

use super::lenient::LenientValue;
use super::{
    ElementChart, FILES_MAX, ID_CHARS_MAX, IgnoredFeatures, Learnable, PACK_SKILLS_MAX, Pack,
    PackDigests, SPECIES_MAX, Skill, Species, chart,
};
use crate::arcadia::team::{Gender, StatPoints};
use crate::arcadia::view::{Category, Element, Multihit};
use crate::manifest::{self, ManifestText, PackError, ReadFile, pack_error, with_hint};
use crate::rulesets::{RuleSetFiles, RuleSets};
use crate::selection::Target;

/// Maximum base stat, which keeps damage within range.
const BASE_STAT_MAX: u32 = 10_000;
/// Maximum skill power, which keeps damage within range.
const POWER_MAX: u32 = 10_000;
/// Maximum rage cost and accuracy.
const PERCENT_MAX: u32 = 1_000;
/// Maximum absolute priority.
const PRIORITY_MAX: u32 = 1_000;
/// Maximum number of hits per skill use, which bounds the messages of one turn.
const HITS_MAX: u32 = 20;
/// Maximum level of a pet.
const LEVEL_MAX: f64 = 100.0;
/// Maximum number of YAML nodes in a file.
const NODES_MAX: usize = 2_000_000;

/// Reads a file of the embedded starter pack.
pub(super) fn read_embedded(path: &str) -> Result<String, String> {
    match path {
        "pack.json" => Ok(include_str!("../packs/starter/pack.json").to_owned()),
        "species.yaml" => Ok(include_str!("../packs/starter/species.yaml").to_owned()),
        "skills.yaml" => Ok(include_str!("../packs/starter/skills.yaml").to_owned()),
        "elements.yaml" => Ok(chart::STARTER.to_owned()),
        _ => Err("no such file in the starter pack".to_owned()),
    }
}

#[derive(Deserialize)]
struct Manifest {
    id: String,
    version: String,
    #[serde(default)]
    paths: ManifestPaths,
    data: ManifestData,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ManifestPaths {
    #[serde(default)]
    data_dir: String,
}

#[derive(Deserialize)]
struct ManifestData {
    species: Vec<String>,
    skills: Vec<String>,
    #[serde(default)]
    elements: Vec<String>,
}

#[derive(Deserialize)]
struct SpeciesEntry {
    id: Spanned<String>,
    element: Element,
    #[serde(rename = "baseStats")]
    base_stats: StatPoints,
    #[serde(default, rename = "genderRatio")]
    gender_ratio: LenientValue,
    #[serde(default, rename = "heightRange")]
    height_range: Option<[f64; 2]>,
    #[serde(default, rename = "weightRange")]
    weight_range: Option<[f64; 2]>,
    #[serde(default)]
    learnable_skills: Vec<LearnableEntry>,
    #[serde(default)]
    ability: Vec<String>,
    #[serde(default)]
    emblem: Vec<String>,
}

#[derive(Deserialize)]
struct LearnableEntry {
    skill_id: String,
    #[serde(default)]
    level: LenientValue,
}

impl LearnableEntry {
    fn read(self) -> Learnable {
        let level = match self.level {
            // Some packs use unreachable levels for skills that are learned in other ways.
            LenientValue::Number(level) if level <= LEVEL_MAX => level as u32,
            _ => 0,
        };
        Learnable { skill: self.skill_id.into(), level }
    }
}

/// Returns the possible genders for a ratio of females to males.
fn genders(ratio: LenientValue) -> Option<&'static [Gender]> {
    match ratio {
        LenientValue::Null => Some(&[Gender::NoGender]),
        LenientValue::Pair(female, male) => match (female > 0.0, male > 0.0) {
            (true, true) => Some(&[Gender::Female, Gender::Male]),
            (true, false) => Some(&[Gender::Female]),
            (false, true) => Some(&[Gender::Male]),
            (false, false) => None,
        },
        LenientValue::Number(_) | LenientValue::Other => None,
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SkillEntry {
    id: Spanned<String>,
    element: Element,
    category: Category,
    target: Target,
    power: u32,
    rage: u32,
    accuracy: u32,
    #[serde(default)]
    priority: i32,
    #[serde(default)]
    multihit: Option<Multihit>,
    #[serde(default)]
    sure_hit: bool,
    #[serde(default)]
    tags: Vec<String>,
    #[serde(default)]
    effect: Vec<String>,
}

/// Loads `pack.json` and all files that it lists. `rule_sets` holds the pack's rule set files.
pub(super) fn load(read: ReadFile<'_>, rule_sets: &RuleSetFiles) -> Result<Pack, PackError> {
    let manifest_file = manifest::FILE;
    let manifest: Manifest = ManifestText::read(read)?.parse()?;
    let data = &manifest.data;
    if data.species.len() + data.skills.len() + data.elements.len() > FILES_MAX {
        return Err(pack_error(
            manifest_file,
            None,
            format!("lists more than {FILES_MAX} data files"),
        ));
    }
    let mut hashes = PackHashers::default();
    let read_data = |hashes: &mut PackHashers, kind: &str, name: &str| {
        let path = data_path(&manifest.paths.data_dir, name)?;
        let verbatim = read(&path).map_err(|reason| pack_error(&path, None, reason))?;
        let text = text::file::normalise(&verbatim);
        hashes.add(kind, &text, &verbatim);
        Ok((path, text))
    };

    let mut pack = Pack {
        id: manifest.id.clone(),
        version: manifest.version.clone(),
        digests: PackDigests { digest: Digest([0; 32]), others: Vec::new() },
        legacy_digests: None,
        species: BTreeMap::new(),
        skills: BTreeMap::new(),
        marks: BTreeSet::new(),
        chart: ElementChart::default(),
        rule_sets: RuleSets::from_files(rule_sets)?,
        ignored: IgnoredFeatures::default(),
        empty_files: Vec::new(),
    };
    for name in &data.species {
        let (path, text) = read_data(&mut hashes, "species", name)?;
        let entries: Vec<_> = parse(&path, &text)?;
        pack.empty_files.extend(entries.is_empty().then(|| path.clone()));
        add_species(&mut pack, &path, entries)?;
    }
    let mut effects = BTreeSet::new();
    for name in &data.skills {
        let (path, text) = read_data(&mut hashes, "skills", name)?;
        let entries: Vec<_> = parse(&path, &text)?;
        pack.empty_files.extend(entries.is_empty().then(|| path.clone()));
        add_skills(&mut pack, &mut effects, &path, entries)?;
    }
    let mut legacy = hashes.clone();
    legacy.add_verbatim("elements", chart::LEGACY);
    let mut uses_starter_chart = data.elements.len() <= 1;
    for name in &data.elements {
        let (path, text) = read_data(&mut hashes, "elements", name)?;
        let factors = pack.chart.add(&path, &text)?;
        pack.empty_files.extend((factors == 0).then_some(path));
        uses_starter_chart &= text == chart::STARTER;
    }
    if data.elements.is_empty() {
        hashes.add_verbatim("elements", chart::STARTER);
        pack.chart.add("elements.yaml of the starter pack", chart::STARTER)?;
    }
    if pack.species.is_empty() || pack.skills.is_empty() {
        return Err(pack_error(
            manifest_file,
            None,
            "the listed files must contain at least one species and one skill",
        ));
    }
    pack.ignored = IgnoredFeatures { effects: effects.len(), marks: pack.marks.len() };
    // Sort by content, because file names must not affect the digest.
    let mut texts: Vec<_> = rule_sets.values().collect();
    texts.sort();
    texts.into_iter().for_each(|text| hashes.add_verbatim("rulesets", text));
    pack.digests = hashes.finish();
    // Servers whose digests depended on line endings had neither this chart nor rule sets.
    if uses_starter_chart || !rule_sets.is_empty() {
        pack.digests.others.clear();
    }
    if uses_starter_chart && rule_sets.is_empty() {
        pack.legacy_digests = Some(legacy.finish());
    }
    Ok(pack)
}

/// Hashers for a pack's digests. The main digest covers the normalised text. Servers up to 0.1 hashed the files as
/// saved, so a cluster may refer to a pack by the digest of a copy with other line endings.
#[derive(Clone, Default)]
struct PackHashers {
    normalised: Sha256,
    verbatim: Sha256,
    crlf: Sha256,
}

impl PackHashers {
    fn add(&mut self, kind: &str, normalised: &str, verbatim: &str) {
        add_to_digest(&mut self.normalised, kind, normalised);
        add_to_digest(&mut self.verbatim, kind, verbatim);
        add_to_digest(&mut self.crlf, kind, &normalised.replace('\n', "\r\n"));
    }

    /// Adds text that is hashed identically for all digests, such as an embedded file.
    fn add_verbatim(&mut self, kind: &str, text: &str) {
        for hash in [&mut self.normalised, &mut self.verbatim, &mut self.crlf] {
            add_to_digest(hash, kind, text);
        }
    }

    fn finish(self) -> PackDigests {
        let [digest, verbatim, crlf] =
            [self.normalised, self.verbatim, self.crlf].map(|hash| Digest(hash.finalize().into()));
        let others =
            if verbatim == digest || verbatim == crlf { vec![crlf] } else { vec![verbatim, crlf] };
        PackDigests { digest, others }
    }
}

/// Prefixes each part with its length, so that different packs never produce the same bytes.
fn add_to_digest(hash: &mut Sha256, kind: &str, text: &str) {
    for part in [kind, text] {
        hash.update((part.len() as u64).to_le_bytes());
        hash.update(part.as_bytes());
    }
}

/// Returns the path of a data file within the pack. Paths outside the pack are rejected.
fn data_path(data_dir: &str, name: &str) -> Result<String, PackError> {
    let path = Path::new(data_dir).join(name);
    let inside = |part| matches!(part, Component::Normal(_) | Component::CurDir);
    if !path.components().all(inside) {
        let reason = format!("`{}` is not inside the pack", path.display());
        return Err(pack_error("pack.json", None, reason));
    }
    let parts: Vec<_> = path
        .components()
        .filter(|part| *part != Component::CurDir)
        .map(|part| part.as_os_str().to_string_lossy())
        .collect();
    Ok(parts.join("/"))
}

pub(super) fn parse<T: DeserializeOwned>(path: &str, text: &str) -> Result<T, PackError> {
    let options = serde_saphyr::options! {
        with_snippet: false,
        budget: serde_saphyr::budget! {
            max_nodes: NODES_MAX,
            max_events: 2 * NODES_MAX,
            // Hundreds of skills may share one anchor. The limits on file size and nodes bound the cost.
            enforce_alias_anchor_ratio: false,
        },
    };
    serde_saphyr::from_str_with_options(text, options).map_err(|error| {
        let line = error.location().map(|location| location.line());
        let mut reason = with_hint(text, line, error.without_snippet().to_string());
        if let Some(tabbed) = line.and_then(|line| tab_indented_line(text, line)) {
            reason += &format!("; line {tabbed} is indented with a tab, but YAML requires spaces");
        }
        pack_error(path, line, reason)
    })
}

/// Finds a tab-indented line among `line` and its neighbours, because the YAML parser may report any of them.
fn tab_indented_line(text: &str, line: u64) -> Option<u64> {
    let near = (1..).zip(text.lines()).filter(|(number, _)| line.abs_diff(*number) <= 1);
    let mut tabbed = near.filter(|(_, text)| text.trim_start_matches(' ').starts_with('\t'));
    tabbed.next().map(|(number, _)| number)
}

/// Validates that an id has the right prefix and length, and is unique.
fn checked_id(id: &Spanned<String>, prefix: &str, is_duplicate: bool) -> Result<Arc<str>, String> {
    let text = id.value.as_str();
    if !text.starts_with(prefix) {
        return Err(format!("`{text}` must start with `{prefix}`"));
    }
    if text.chars().count() > ID_CHARS_MAX {
        return Err(format!("an id must have at most {ID_CHARS_MAX} characters"));
    }
    if is_duplicate {
        return Err(format!("`{text}` is defined twice"));
    }
    Ok(text.into())
}

fn add_species(pack: &mut Pack, path: &str, entries: Vec<SpeciesEntry>) -> Result<(), PackError> {
    for entry in entries {
        let line = Some(entry.id.defined.line());
        let pack_error = |reason: String| pack_error(path, line, reason);
        let is_duplicate = pack.species.contains_key(entry.id.value.as_str());
        let id = checked_id(&entry.id, "pet_", is_duplicate).map_err(pack_error)?;
        if pack.species.len() >= SPECIES_MAX {
            return Err(pack_error(format!("more than {SPECIES_MAX} species")));
        }
        let StatPoints { hp, atk, def, spa, spd, spe } = entry.base_stats;
        if [hp, atk, def, spa, spd, spe].iter().any(|stat| *stat > BASE_STAT_MAX) {
            return Err(pack_error(format!("a base stat of `{id}` is above {BASE_STAT_MAX}")));
        }
        let lower_bound = |range: Option<[f64; 2]>| match range {
            None => Ok(0.0),
            Some([min, max]) if min.is_finite() && max.is_finite() && min <= max => Ok(min),
            Some(_) => Err(pack_error(format!("`{id}` has an invalid height or weight range"))),
        };
        let height_min = lower_bound(entry.height_range)?;
        let weight_min = lower_bound(entry.weight_range)?;
        let mut marks = |ids: Vec<String>| -> Vec<Arc<str>> {
            let ids: Vec<Arc<str>> = ids.into_iter().map(Arc::from).collect();
            pack.marks.extend(ids.iter().cloned());
            ids
        };
        let (abilities, emblems) = (marks(entry.ability), marks(entry.emblem));
        let learnable = entry.learnable_skills.into_iter().map(LearnableEntry::read).collect();
        let species = Species {
            id: id.clone(),
            element: entry.element,
            base_stats: entry.base_stats,
            height_min,
            weight_min,
            learnable,
            genders: genders(entry.gender_ratio),
            abilities,
            emblems,
        };
        pack.species.insert(id, species);
    }
    Ok(())
}

fn add_skills(
    pack: &mut Pack,
    effects: &mut BTreeSet<String>,
    path: &str,
    entries: Vec<SkillEntry>,
) -> Result<(), PackError> {
    for entry in entries {
        let line = Some(entry.id.defined.line());
        let pack_error = |reason: String| pack_error(path, line, reason);
        let is_duplicate = pack.skills.contains_key(entry.id.value.as_str());
        let id = checked_id(&entry.id, "skill_", is_duplicate).map_err(pack_error)?;
        if pack.skills.len() >= PACK_SKILLS_MAX {
            return Err(pack_error(format!("more than {PACK_SKILLS_MAX} skills")));
        }
        let limits = [
            ("power", entry.power, POWER_MAX),
            ("rage", entry.rage, PERCENT_MAX),
            ("accuracy", entry.accuracy, PERCENT_MAX),
            ("priority", entry.priority.unsigned_abs(), PRIORITY_MAX),
        ];
        if let Some((what, _, max)) = limits.iter().find(|(_, value, max)| value > max) {
            return Err(pack_error(format!("{what} of `{id}` exceeds {max}")));
        }
        let multihit = entry.multihit.unwrap_or(Multihit::Fixed(1));
        let (min_hits, max_hits) = match multihit {
            Multihit::Fixed(hits) => (hits, hits),
            Multihit::Range([min_hits, max_hits]) => (min_hits, max_hits),
        };
        if min_hits == 0 || min_hits > max_hits || max_hits > HITS_MAX {
            return Err(pack_error(format!("`{id}` must hit 1 to {HITS_MAX} times")));
        }
        effects.extend(entry.effect);
        let skill = Skill {
            id: id.clone(),
            element: entry.element,
            category: entry.category,
            target: entry.target,
            power: entry.power,
            rage: entry.rage,
            accuracy: entry.accuracy,
            priority: entry.priority,
            multihit,
            sure_hit: entry.sure_hit,
            tags: entry.tags.into_iter().map(Arc::from).collect(),
        };
        pack.skills.insert(id, skill);
    }
    Ok(())
}
