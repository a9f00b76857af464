//! Teams of 13 KiB, using a test pack in which all ids have the maximum length.

use std::path::Path;

use serde_json::{Value, json};

use crate::harness::team::secret_name;

/// Length of an id in characters. All but those of its prefix take four bytes.
const ID_CHARS: usize = 64;
/// Number of pets per team.
pub(super) const PETS: usize = 6;

const MANIFEST: &str =
    r#"{"id": "long", "version": "1", "data": {"species": ["p.yaml"], "skills": ["s.yaml"]}}"#;

/// A packs directory that contains only this pack. It must exist whenever a node starts.
pub(super) struct LongPack(tempfile::TempDir);

impl LongPack {
    pub(super) fn new() -> Self {
        let dir = tempfile::tempdir().expect("create the packs directory");
        let pack = dir.path().join("long");
        let species = format!(
            "- {{id: {}, element: Fire, ability: [{}], emblem: [{}],\n   \
             baseStats: {{hp: 90, atk: 90, def: 90, spa: 80, spd: 70, spe: 70}}}}\n",
            long_id("pet_"),
            long_id("mark_ability_"),
            long_id("mark_emblem_"),
        );
        let skill = format!(
            "- {{id: {}, element: Fire, category: Physical, target: opponent, power: 9, rage: 0, \
             accuracy: 100}}\n",
            long_id("skill_"),
        );
        std::fs::create_dir(&pack).expect("create the pack's directory");
        for (file, text) in [("pack.json", MANIFEST), ("p.yaml", &species), ("s.yaml", &skill)] {
            std::fs::write(pack.join(file), text).expect("write a file of the pack");
        }
        Self(dir)
    }

    /// Returns the path to use for `PACKS_DIR`.
    pub(super) fn dir(&self) -> &Path {
        self.0.path()
    }
}

fn long_id(prefix: &str) -> String {
    prefix.chars().chain(std::iter::repeat('🐉')).take(ID_CHARS).collect()
}

/// Returns a `PlayerSchema` that uses this pack.
pub(super) fn team(owner: &str) -> Value {
    let all = |value: u32| json!({"hp": value, "atk": value, "def": value, "spa": value, "spd": value, "spe": value});
    let pet = |slot| {
        json!({
            "name": secret_name(slot, owner), "species": long_id("pet_"), "level": 100, "evs": all(85),
            "ivs": all(31), "nature": "Hardy", "skills": vec![long_id("skill_"); 5],
            "ability": long_id("mark_ability_"), "emblem": long_id("mark_emblem_"),
        })
    };
    let pets: Vec<Value> = (0..PETS).map(pet).collect();
    json!({"name": "Tester", "id": owner, "team": pets})
}
