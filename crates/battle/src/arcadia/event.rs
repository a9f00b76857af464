//! The events of the built-in game (docs/protocol §5.6). They contain only ids, and are the same for every viewer.

use std::sync::Arc;

use serde::Serialize;
use serverv2_machine::{NanoId, PlayerId};
use utoipa::ToSchema;

use super::view::Number;
use crate::schema::NanoIdText;
use crate::selection::Target;

/// An event of the built-in rules, sent as a message's `data`. Each variant's title is the message's `type`.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
#[serde(untagged)]
pub enum Event {
    /// The battle starts.
    #[schema(title = "BATTLE_START")]
    BattleStart {},
    /// Execution of a turn starts.
    #[schema(title = "TURN_START")]
    TurnStart {
        /// Turn number, starting at 1.
        turn: u32,
    },
    /// A turn has ended.
    #[schema(title = "TURN_END")]
    TurnEnd {
        /// Turn number, starting at 1.
        turn: u32,
    },
    /// The battle has ended.
    #[schema(title = "BATTLE_END")]
    BattleEnd {
        /// The winner; null for a draw.
        #[schema(value_type = Option<NanoIdText>)]
        winner: Option<PlayerId>,
        /// `all_pet_fainted`, `surrender` or `total_time_timeout`.
        reason: &'static str,
    },
    /// Both players must choose an action.
    #[schema(title = "TURN_ACTION")]
    TurnAction {
        /// A, then B.
        #[schema(value_type = [NanoIdText; 2])]
        player: [PlayerId; 2],
    },
    /// These players must replace their fainted pet.
    #[schema(title = "FORCED_SWITCH")]
    ForcedSwitch {
        /// In the order A, B.
        #[schema(value_type = Vec<NanoIdText>)]
        player: Vec<PlayerId>,
    },
    /// This player may switch pets after knocking out an opposing pet.
    #[schema(title = "FAINT_SWITCH")]
    FaintSwitch {
        /// A single player, not a list.
        #[schema(value_type = NanoIdText)]
        player: PlayerId,
    },
    /// A pet was switched in.
    #[serde(rename_all = "camelCase")]
    #[schema(title = "PET_SWITCH")]
    PetSwitch {
        /// The pet's owner.
        #[schema(value_type = NanoIdText)]
        player: PlayerId,
        /// The outgoing pet.
        #[schema(value_type = NanoIdText)]
        from_pet: NanoId,
        /// The incoming pet.
        #[schema(value_type = NanoIdText)]
        to_pet: NanoId,
        /// HP of the incoming pet.
        current_hp: u32,
    },
    /// A pet fainted.
    #[schema(title = "PET_DEFEATED")]
    PetDefeated {
        /// The pet that fainted.
        #[schema(value_type = NanoIdText)]
        pet: NanoId,
        /// The pet that knocked it out.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[schema(value_type = Option<NanoIdText>, nullable = false)]
        killer: Option<NanoId>,
    },
    /// A skill is used.
    #[serde(rename_all = "camelCase")]
    #[schema(title = "SKILL_USE")]
    SkillUse {
        /// The pet that uses the skill.
        #[schema(value_type = NanoIdText)]
        user: NanoId,
        /// The skill's own target.
        target: Target,
        /// Instance id.
        #[schema(value_type = NanoIdText)]
        skill: NanoId,
        /// Data id, which reveals the skill to the opponent.
        #[schema(value_type = String)]
        base_skill: Arc<str>,
        /// Rage cost.
        rage: u32,
    },
    /// A chosen skill could not be used.
    #[schema(title = "SKILL_USE_FAIL")]
    SkillUseFail {
        /// The pet that tried to use the skill.
        #[schema(value_type = NanoIdText)]
        user: NanoId,
        /// Instance id.
        #[schema(value_type = NanoIdText)]
        skill: NanoId,
        /// Reason for the failure.
        reason: SkillFailure,
    },
    /// A skill missed.
    #[schema(title = "SKILL_MISS")]
    SkillMiss {
        /// The pet that used it.
        #[schema(value_type = NanoIdText)]
        user: NanoId,
        /// The pet that was missed.
        #[schema(value_type = NanoIdText)]
        target: NanoId,
        /// Instance id.
        #[schema(value_type = NanoIdText)]
        skill: NanoId,
        /// Always `accuracy` under the built-in rules.
        reason: &'static str,
    },
    /// A skill has finished executing.
    #[schema(title = "SKILL_USE_END")]
    SkillUseEnd {
        /// The pet that used the skill.
        #[schema(value_type = NanoIdText)]
        user: NanoId,
    },
    /// A pet lost HP.
    #[serde(rename_all = "camelCase")]
    #[schema(title = "DAMAGE")]
    Damage {
        /// The target's HP after the damage.
        current_hp: u32,
        /// The target's maximum HP.
        max_hp: u32,
        /// The attacking pet.
        #[schema(value_type = NanoIdText)]
        source: NanoId,
        /// The pet that was hit.
        #[schema(value_type = NanoIdText)]
        target: NanoId,
        /// Damage dealt, not capped by the remaining HP.
        damage: u32,
        /// Whether the hit was critical.
        is_crit: bool,
        /// Multiplier from the element chart.
        effectiveness: Number,
        /// Whether the damage is physical or special.
        damage_type: DamageType,
    },
    /// A player's rage was updated. Sent even if the value is unchanged.
    #[schema(title = "RAGE_CHANGE")]
    RageChange {
        /// The player whose rage changed.
        #[schema(value_type = NanoIdText)]
        player: PlayerId,
        /// The pet that caused the change.
        #[schema(value_type = NanoIdText)]
        pet: NanoId,
        /// Rage before the change.
        before: u32,
        /// Rage after the change.
        after: u32,
        /// Reason for the change.
        reason: RageReason,
    },
}

impl Event {
    /// Returns the message's `type` in the protocol.
    pub fn name(&self) -> &'static str {
        match self {
            Self::BattleStart {} => "BATTLE_START",
            Self::TurnStart { .. } => "TURN_START",
            Self::TurnEnd { .. } => "TURN_END",
            Self::BattleEnd { .. } => "BATTLE_END",
            Self::TurnAction { .. } => "TURN_ACTION",
            Self::ForcedSwitch { .. } => "FORCED_SWITCH",
            Self::FaintSwitch { .. } => "FAINT_SWITCH",
            Self::PetSwitch { .. } => "PET_SWITCH",
            Self::PetDefeated { .. } => "PET_DEFEATED",
            Self::SkillUse { .. } => "SKILL_USE",
            Self::SkillUseFail { .. } => "SKILL_USE_FAIL",
            Self::SkillMiss { .. } => "SKILL_MISS",
            Self::SkillUseEnd { .. } => "SKILL_USE_END",
            Self::Damage { .. } => "DAMAGE",
            Self::RageChange { .. } => "RAGE_CHANGE",
        }
    }
}

/// Reason why a chosen skill could not be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SkillFailure {
    /// The player no longer has enough rage.
    NoRage,
    /// The target fainted this turn.
    InvalidTarget,
    /// The user fainted this turn.
    Faint,
}

/// Type of damage, which selects the stats used to calculate it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub enum DamageType {
    /// `atk` against `def`.
    Physical,
    /// `spa` against `spd`.
    Special,
}

/// Reason for a change in rage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum RageReason {
    /// A turn ended.
    Turn,
    /// The pet was hit.
    Damage,
    /// The cost of a skill.
    Skill,
    /// The pet's skill hit.
    SkillHit,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::message::Message;

    fn json(event: Event) -> String {
        let message = Message::to_all(3, id('b'), event);
        serde_json::to_string(&message.on_wire(None)).unwrap()
    }

    fn id(c: char) -> NanoId {
        c.to_string().repeat(21).parse().unwrap()
    }

    fn player(c: char) -> PlayerId {
        PlayerId(id(c))
    }

    /// Shortens each id to one letter, to keep the table below readable.
    fn short(text: &str) -> String {
        ('a'..='z').fold(text.to_owned(), |text, c| {
            text.replace(&c.to_string().repeat(21), &c.to_string())
        })
    }

    #[test]
    fn every_event_type_serialises_as_in_protocol() {
        let table = [
            (Event::BattleStart {}, r#""BATTLE_START" {}"#),
            (Event::TurnStart { turn: 1 }, r#""TURN_START" {"turn":1}"#),
            (Event::TurnEnd { turn: 9 }, r#""TURN_END" {"turn":9}"#),
            (
                Event::BattleEnd { winner: None, reason: "all_pet_fainted" },
                r#""BATTLE_END" {"winner":null,"reason":"all_pet_fainted"}"#,
            ),
            (
                Event::BattleEnd { winner: Some(player('x')), reason: "surrender" },
                r#""BATTLE_END" {"winner":"x","reason":"surrender"}"#,
            ),
            (
                Event::TurnAction { player: [player('x'), player('y')] },
                r#""TURN_ACTION" {"player":["x","y"]}"#,
            ),
            (
                Event::ForcedSwitch { player: vec![player('y')] },
                r#""FORCED_SWITCH" {"player":["y"]}"#,
            ),
            (Event::FaintSwitch { player: player('x') }, r#""FAINT_SWITCH" {"player":"x"}"#),
            (
                Event::PetSwitch {
                    player: player('x'),
                    from_pet: id('p'),
                    to_pet: id('q'),
                    current_hp: 341,
                },
                r#""PET_SWITCH" {"player":"x","fromPet":"p","toPet":"q","currentHp":341}"#,
            ),
            (
                Event::PetDefeated { pet: id('p'), killer: Some(id('q')) },
                r#""PET_DEFEATED" {"pet":"p","killer":"q"}"#,
            ),
            (Event::PetDefeated { pet: id('p'), killer: None }, r#""PET_DEFEATED" {"pet":"p"}"#),
            (
                Event::SkillUse {
                    user: id('p'),
                    target: Target::Own,
                    skill: id('s'),
                    base_skill: "skill_nap".into(),
                    rage: 10,
                },
                r#""SKILL_USE" {"user":"p","target":"self","skill":"s","baseSkill":"skill_nap","rage":10}"#,
            ),
            (
                Event::SkillUseFail {
                    user: id('p'),
                    skill: id('s'),
                    reason: SkillFailure::InvalidTarget,
                },
                r#""SKILL_USE_FAIL" {"user":"p","skill":"s","reason":"invalid_target"}"#,
            ),
            (
                Event::SkillMiss {
                    user: id('p'),
                    target: id('q'),
                    skill: id('s'),
                    reason: "accuracy",
                },
                r#""SKILL_MISS" {"user":"p","target":"q","skill":"s","reason":"accuracy"}"#,
            ),
            (Event::SkillUseEnd { user: id('p') }, r#""SKILL_USE_END" {"user":"p"}"#),
            (
                Event::Damage {
                    current_hp: 287,
                    max_hp: 341,
                    source: id('p'),
                    target: id('q'),
                    damage: 54,
                    is_crit: false,
                    effectiveness: Number(0.5),
                    damage_type: DamageType::Physical,
                },
                r#""DAMAGE" {"currentHp":287,"maxHp":341,"source":"p","target":"q","damage":54,"isCrit":false,"effectiveness":0.5,"damageType":"Physical"}"#,
            ),
            (
                Event::RageChange {
                    player: player('x'),
                    pet: id('p'),
                    before: 20,
                    after: 35,
                    reason: RageReason::SkillHit,
                },
                r#""RAGE_CHANGE" {"player":"x","pet":"p","before":20,"after":35,"reason":"skillHit"}"#,
            ),
        ];
        for (event, expected) in table {
            let (name, data) = expected.split_once(' ').unwrap();
            assert_eq!(
                short(&json(event)),
                format!(r#"{{"type":{name},"sequenceId":3,"battleId":"b","data":{data}}}"#)
            );
        }
    }
}
