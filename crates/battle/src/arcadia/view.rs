//! Typed form of the protocol's `BattleState` (docs/protocol §5.4): one viewer's view of a battle.
//!
//! Engines build views with hidden information already removed (§5.5), so a view is safe to send to the viewer it was
//! built for. Views are cheap to build, store and compare, because strings and rarely changing parts are shared with
//! the engine's state.
//!
//! A serialised view is exactly the reply to `getState`. [`crate::engine::delta`] compares two views.

use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Map, Value};
use serverv2_machine::{NanoId, PlayerId};
use utoipa::ToSchema;

use crate::schema::NanoIdText;

/// The state of a battle as one viewer may see it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BattleView {
    /// Whether the battle has started or ended.
    pub status: Status,
    /// Current phase.
    pub current_phase: Phase,
    /// Current turn number; 0 before the first turn.
    pub current_turn: u32,
    /// Marks on the battlefield.
    #[schema(value_type = Vec<MarkView>)]
    pub marks: Arc<[MarkView]>,
    /// Player A, then player B, in the same order for every viewer.
    #[schema(min_items = 2, max_items = 2)]
    pub players: [PlayerView; 2],
    /// Sequence id of the last message reflected in this state; absent before the first message. Never part of a delta.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sequence_id: Option<u64>,
}

/// Whether a battle has started or ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BattleStatus)]
pub enum Status {
    /// A player is not ready yet.
    Unstarted,
    /// The battle is in progress.
    On,
    /// The battle has ended.
    Ended,
}

/// Phase of a battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BattlePhase)]
pub enum Phase {
    /// Fainted pets are being replaced.
    #[serde(rename = "SWITCH_PHASE")]
    Switch,
    /// Both players are choosing. This is also the phase before the start.
    #[serde(rename = "SELECTION_PHASE")]
    Selection,
    /// The turn is being executed.
    #[serde(rename = "EXECUTION_PHASE")]
    Execution,
    /// The battle has ended.
    #[serde(rename = "ENDED")]
    Ended,
}

/// One player's side of a battle.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlayerView {
    /// The name sent with the team.
    #[schema(value_type = String)]
    pub name: Arc<str>,
    /// The player's id.
    #[schema(value_type = NanoIdText)]
    pub id: PlayerId,
    /// Current rage, which is spent on skills.
    pub rage: u32,
    /// Upper bound of `rage`.
    pub max_rage: u32,
    /// Id of the active pet.
    #[schema(value_type = NanoIdText)]
    pub active_pet: NanoId,
    /// Number of pets that have not fainted.
    pub team_alives: u32,
    /// The pets, in team order.
    pub team: Vec<PetView>,
    /// Only present for the viewer's own side.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<ModifierState>, nullable = false)]
    pub modifier_state: Option<Arc<ModifierState>>,
}

/// A pet, or a placeholder for one that has not appeared yet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PetView {
    /// Whether this is a placeholder.
    pub is_unknown: bool,
    /// Name given by the pet's owner.
    #[schema(value_type = String)]
    pub name: Arc<str>,
    /// Pet id; also present in a placeholder.
    #[schema(value_type = NanoIdText)]
    pub id: NanoId,
    /// Data id of the species.
    #[serde(rename = "speciesID")]
    #[schema(value_type = String)]
    pub species_id: Arc<str>,
    /// Element of the pet.
    pub element: Element,
    /// Level, 1 to 100; 0 in a placeholder.
    pub level: u32,
    /// Current HP; 0 if the pet has fainted.
    pub current_hp: u32,
    /// Upper bound of `currentHp`.
    pub max_hp: u32,
    /// Marks on the pet, including its ability and emblem.
    #[schema(value_type = Vec<MarkView>)]
    pub marks: Arc<[MarkView]>,
    /// Absent in a placeholder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<SkillView>>, nullable = false)]
    pub skills: Option<Arc<[SkillView]>>,
    /// Only present for the viewer's own side.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<StatsView>, nullable = false)]
    pub stats: Option<Arc<StatsView>>,
    /// Only present for the viewer's own side.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<ModifierState>, nullable = false)]
    pub modifier_state: Option<Arc<ModifierState>>,
}

/// Current stats of a pet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the names are defined by the protocol and are self-explanatory")]
pub struct StatsView {
    pub max_hp: Number,
    pub atk: Number,
    pub def: Number,
    pub spa: Number,
    pub spd: Number,
    pub spe: Number,
    pub accuracy: Number,
    pub evasion: Number,
    pub crit_rate: Number,
    pub rage_per_turn: Number,
    pub weight: Number,
    pub height: Number,
}

/// A pet's skill, or a placeholder for one that has not been used yet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SkillView {
    /// Whether this is a placeholder.
    pub is_unknown: bool,
    /// Instance id; also present in a placeholder.
    #[schema(value_type = NanoIdText)]
    pub id: NanoId,
    /// Data id.
    #[schema(value_type = String)]
    pub base_id: Arc<str>,
    /// Category of the skill.
    pub category: Category,
    /// Element of the skill.
    pub element: Element,
    /// Power, which scales the damage.
    pub power: u32,
    /// Rage cost.
    pub rage: u32,
    /// Accuracy, in percent.
    pub accuracy: u32,
    /// Priority. Higher values go first.
    pub priority: i32,
    /// Target of the skill.
    pub target: crate::selection::Target,
    /// Hits per use.
    pub multihit: Multihit,
    /// Whether the skill never misses.
    pub sure_hit: bool,
    /// Free-form tags from the pack.
    #[schema(value_type = Vec<String>)]
    pub tag: Arc<[Arc<str>]>,
    /// Only present for the viewer's own side.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<ModifierState>, nullable = false)]
    pub modifier_state: Option<Arc<ModifierState>>,
}

/// Hits per use of a skill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum Multihit {
    /// A fixed number of hits.
    Fixed(u32),
    /// A random number of hits in this inclusive range.
    Range([u32; 2]),
}

/// A mark on a pet or on the battlefield.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MarkView {
    /// Instance id.
    #[schema(value_type = NanoIdText)]
    pub id: NanoId,
    /// Data id.
    #[schema(value_type = String)]
    pub base_id: Arc<str>,
    /// Number of stacks.
    pub stack: u32,
    /// Remaining turns; -1 means unlimited.
    pub duration: i32,
    /// Whether the mark is in effect.
    pub is_active: bool,
    /// Configuration of the mark, with keys defined by the pack.
    // docs/protocol §5.4 lists the keys that clients know.
    #[schema(value_type = Object)]
    pub config: Arc<Map<String, Value>>,
}

/// Modifiers currently applied to a player, pet or skill.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ModifierState {
    /// The modified attributes, each with its modifiers.
    // docs/protocol §5.4 defines their format.
    #[schema(value_type = Vec<Object>)]
    pub attributes: Vec<Value>,
    /// Whether any modifier is applied.
    pub has_modifiers: bool,
}

/// A number. As in JavaScript, whole numbers are written without a fractional part.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, ToSchema)]
#[serde(transparent)]
pub struct Number(pub f64);

/// Largest integer up to which an `f64` represents all integers exactly.
const SAFE_INTEGER_MAX: f64 = 9_007_199_254_740_991.0;

impl Serialize for Number {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.0.trunc() == self.0 && self.0.abs() <= SAFE_INTEGER_MAX {
            serializer.serialize_i64(self.0 as i64)
        } else {
            serializer.serialize_f64(self.0)
        }
    }
}

/// Category of a skill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum Category {
    /// Uses attack against defence.
    Physical,
    /// Uses special attack against special defence.
    Special,
    /// Deals no damage.
    Status,
    /// A powerful skill, listed last. Uses the higher of the two attack stats.
    Climax,
}

macro_rules! elements {
    ($($name:ident),* $(,)?) => {
        /// Element of a pet or skill.
        // docs/protocol §5.4 lists the elements that clients know.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
        #[expect(missing_docs, reason = "the names are defined by the protocol")]
        pub enum Element { $($name),* }

        impl Element {
            /// All elements, in the protocol's order.
            pub const ALL: &'static [Self] = &[$(Self::$name),*];
        }
    };
}

elements!(
    Normal, Grass, Water, Fire, Wind, Bug, Flying, Electric, Ground, Ice, Psychic, Fighting, Trait,
    Light, Mystery, Shadow, Dragon, Desert, Ancient, Divine, Miracle, Holy, ElfKing,
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_numbers_serialise_without_fraction() {
        let text = serde_json::to_string(&[Number(100.0), Number(123.2), Number(-0.5)]);
        assert_eq!(text.unwrap(), "[100,123.2,-0.5]");
    }

    #[test]
    fn sequence_id_is_serialised_only_if_present() {
        let player = |id: &str| PlayerView {
            name: "n".into(),
            id: id.parse().unwrap(),
            rage: 20,
            max_rage: 100,
            active_pet: NanoId::from_entropy(&[0; 32]),
            team_alives: 1,
            team: vec![],
            modifier_state: None,
        };
        let mut view = BattleView {
            status: Status::Unstarted,
            current_phase: Phase::Selection,
            current_turn: 0,
            marks: Arc::default(),
            players: [player("aaaaaaaaaaaaaaaaaaaaa"), player("bbbbbbbbbbbbbbbbbbbbb")],
            sequence_id: None,
        };
        let value = serde_json::to_value(&view).unwrap();
        assert_eq!(value["currentPhase"], "SELECTION_PHASE");
        assert!(value.get("sequenceId").is_none());
        assert!(value["players"][0].get("modifierState").is_none());
        view.sequence_id = Some(7);
        assert_eq!(serde_json::to_value(&view).unwrap()["sequenceId"], 7);
    }
}
