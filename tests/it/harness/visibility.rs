//! Checks everything that a viewer received against the visibility rules (docs/protocol §5.5).
//!
//! The check tracks independently what has been revealed: the first pet from the start, other pets when they are
//! switched in, and skills when they are used. An item must be hidden before the message that reveals it and visible
//! after it. In that message itself, either is allowed.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::battle::Message;
use super::team::secret_name;

/// Asserts that sequence numbers start at 0 without gaps or repeats, and that both viewers received the same messages
/// (row 15).
pub(crate) fn assert_same_messages(a: &[Message], b: &[Message]) {
    assert_eq!(a.len(), b.len(), "both viewers get every message");
    for (number, (a, b)) in a.iter().zip(b).enumerate() {
        assert_eq!(
            i64::try_from(number),
            Ok(a.sequence),
            "sequence numbers are contiguous: {}",
            a.raw
        );
        assert_eq!(
            (a.sequence, &a.kind, &a.data, &a.battle),
            (b.sequence, &b.kind, &b.data, &b.battle)
        );
    }
}

/// Asserts that no message showed `viewer` anything that `opponent` had not revealed (row 17).
pub(crate) fn assert_no_hidden_data_leaked(viewer: &str, opponent: &str, messages: &[Message]) {
    let mut revealed = Revealed::default();
    for message in messages {
        let newly_revealed = revealed.reveals(opponent, message);
        let own = player(&message.state, viewer);
        let theirs = player(&message.state, opponent);
        let case =
            VisibilityCheck { revealed: &revealed, newly_revealed: &newly_revealed, message };
        case.check_own_side(own);
        case.check_opponent_side(theirs, opponent);
        revealed.record(message, newly_revealed);
    }
}

fn player<'a>(state: &'a Value, id: &str) -> &'a Value {
    let mut players = state["players"].as_array().into_iter().flatten();
    players.find(|player| player["id"] == id).unwrap_or_else(|| panic!("no player {id} in {state}"))
}

#[derive(Default)]
struct Revealed {
    /// Pets that have been in battle.
    pets: BTreeSet<String>,
    /// Skills that have been used.
    skills: BTreeSet<String>,
    /// Skills whose use failed. It is unspecified whether that reveals them.
    tried: BTreeSet<String>,
}

impl Revealed {
    /// Returns the ids of the opponent's pets or skills that this message reveals.
    fn reveals(&mut self, opponent: &str, message: &Message) -> BTreeSet<String> {
        let text = |key: &str| message.data[key].as_str().map(str::to_owned);
        if self.pets.is_empty() {
            self.pets
                .extend(player(&message.state, opponent)["activePet"].as_str().map(str::to_owned));
        }
        match message.kind.as_str() {
            "PET_SWITCH" => text("toPet").into_iter().collect(),
            "SKILL_USE" => text("skill").into_iter().collect(),
            "SKILL_USE_FAIL" => {
                self.tried.extend(text("skill"));
                BTreeSet::new()
            }
            _ => BTreeSet::new(),
        }
    }

    fn record(&mut self, message: &Message, newly_revealed: BTreeSet<String>) {
        if message.kind == "PET_SWITCH" {
            self.pets.extend(newly_revealed);
        } else {
            self.skills.extend(newly_revealed);
        }
    }
}

struct VisibilityCheck<'a> {
    revealed: &'a Revealed,
    newly_revealed: &'a BTreeSet<String>,
    message: &'a Message,
}

impl VisibilityCheck<'_> {
    fn check_own_side(&self, own: &Value) {
        assert!(
            own["modifierState"].is_object(),
            "{}",
            self.describe("the viewer's modifierState is missing", own)
        );
        for pet in list(own, "team") {
            assert!(
                pet["isUnknown"] == false && pet["stats"].is_object(),
                "{}",
                self.describe("one of the viewer's pets is hidden", pet)
            );
            for skill in list(pet, "skills") {
                assert!(
                    skill["isUnknown"] == false,
                    "{}",
                    self.describe("one of the viewer's skills is hidden", skill)
                );
            }
        }
    }

    fn check_opponent_side(&self, theirs: &Value, opponent: &str) {
        assert!(
            theirs.get("modifierState").is_none(),
            "{}",
            self.describe("the opponent's modifierState is visible", theirs)
        );
        for (slot, pet) in list(theirs, "team").iter().enumerate() {
            let id = pet["id"]
                .as_str()
                .unwrap_or_else(|| panic!("{}", self.describe("a pet has no id", pet)));
            if self.revealed.pets.contains(id)
                || (self.newly_revealed.contains(id) && pet["isUnknown"] == false)
            {
                self.check_revealed_pet(pet);
            } else {
                assert_eq!(
                    *pet,
                    unknown_pet(id),
                    "{}",
                    self.describe("a pet is visible before it appeared", pet)
                );
                let name = secret_name(slot, opponent);
                let leaked = self.message.raw.contains(&name) && !self.newly_revealed.contains(id);
                assert!(!leaked, "{}", self.describe("the name of a hidden pet was leaked", pet));
            }
        }
    }

    fn check_revealed_pet(&self, pet: &Value) {
        assert_eq!(
            pet["isUnknown"],
            false,
            "{}",
            self.describe("a pet is still hidden after it appeared", pet)
        );
        for key in ["stats", "modifierState"] {
            assert!(
                pet.get(key).is_none(),
                "{}",
                self.describe("an owner-only field is visible", pet)
            );
        }
        for skill in list(pet, "skills") {
            let id = skill["id"]
                .as_str()
                .unwrap_or_else(|| panic!("{}", self.describe("a skill has no id", skill)));
            assert!(
                skill.get("modifierState").is_none(),
                "{}",
                self.describe("a skill's modifierState is visible", skill)
            );
            if self.revealed.skills.contains(id) {
                assert_eq!(
                    skill["isUnknown"],
                    false,
                    "{}",
                    self.describe("a skill is still hidden after its use", skill)
                );
            } else if !(self.newly_revealed.contains(id) || self.revealed.tried.contains(id)) {
                assert_eq!(
                    *skill,
                    unknown_skill(id),
                    "{}",
                    self.describe("a skill is visible before its use", skill)
                );
            }
        }
    }

    fn describe(&self, what: &str, value: &Value) -> String {
        format!("{what} in message {} {}: {value}", self.message.sequence, self.message.kind)
    }
}

fn list<'a>(value: &'a Value, key: &str) -> &'a [Value] {
    value[key].as_array().map_or(&[], Vec::as_slice)
}

/// Returns the placeholder for a pet that has not appeared (docs/protocol §5.5).
pub(crate) fn unknown_pet(id: &str) -> Value {
    json!({
        "isUnknown": true, "id": id, "name": "", "speciesID": "", "element": "Normal",
        "level": 0, "currentHp": 0, "maxHp": 0, "marks": [],
    })
}

fn unknown_skill(id: &str) -> Value {
    json!({
        "isUnknown": true, "id": id, "baseId": "", "category": "Physical", "element": "Normal",
        "power": 0, "rage": 0, "accuracy": 0, "priority": 0, "target": "opponent", "multihit": 1,
        "sureHit": false, "tag": [],
    })
}
