//! The record of a battle: its initial conditions and its steps. Together with the rules, it is enough to replay the
//! battle.

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::bundle::Bundle;
use crate::ordered_json::OrderedJson;
use crate::rng::{BattleSeed, Generator};

/// Version of the record format. It differs from format 1 only in the battle's random generator.
pub const RECORD_FORMAT: u32 = 2;

/// The inputs of a battle.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Record {
    /// [`RECORD_FORMAT`], or an earlier one.
    pub format: u32,
    /// The rules that the battle was played with.
    pub rules: RulesVersion,
    /// The battle's seed: 32 hexadecimal digits.
    pub seed: String,
    /// The players, by seat.
    pub players: Vec<Player>,
    /// The rule set, as passed to the rules. Older files have none, and are replayed with the default one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<OrderedJson>,
    /// The time and RNG draw of the start.
    pub start: StepTime,
    /// The steps, in order.
    pub steps: Vec<Step>,
    /// Description of the failure, if the battle failed at its last step.
    #[serde(rename = "fault", default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl Record {
    /// Returns the format for a battle with this generator.
    pub fn format_for(generator: Generator) -> u32 {
        if generator == Generator::Xoshiro { 1 } else { RECORD_FORMAT }
    }

    /// Returns the seats that have left in the first `steps` steps, in order.
    pub(crate) fn leavers(&self, steps: usize) -> Vec<usize> {
        let left =
            self.steps.iter().take(steps).filter(|it| matches!(it.action, StepAction::Leave(_)));
        left.map(|step| step.seat).collect()
    }

    /// Returns the players who remain after that many steps, if they are too few to go on.
    pub(crate) fn remaining(&self, steps: usize) -> Option<Vec<usize>> {
        let leavers = self.leavers(steps);
        let remaining: Vec<usize> =
            (0..self.players.len()).filter(|it| !leavers.contains(it)).collect();
        let is_cooperative = self
            .rule_set
            .as_ref()
            .and_then(|it| it["sides"].as_array())
            .is_some_and(|it| it.len() == 1);
        let needed = if is_cooperative && self.players.len() > 2 { 1 } else { 2 };
        (!leavers.is_empty() && remaining.len() < needed).then_some(remaining)
    }

    /// Returns the battle's seed. Invalid digits count as zero.
    pub(crate) fn battle_seed(&self) -> BattleSeed {
        let bytes = std::array::from_fn(|index| {
            let digits = self.seed.get(2 * index..2 * index + 2);
            digits.and_then(|it| u8::from_str_radix(it, 16).ok()).unwrap_or_default()
        });
        let generator = if self.format <= 1 { Generator::Xoshiro } else { Generator::ChaCha };
        BattleSeed { bytes, generator }
    }
}

/// Identifies a version of the rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RulesVersion {
    /// The pack's id.
    pub id: String,
    /// The pack's version.
    pub version: String,
    /// The bundle's digest: 64 hexadecimal digits.
    pub digest: String,
    /// The interpreter's name and version.
    pub engine: String,
}

impl From<&Bundle> for RulesVersion {
    fn from(bundle: &Bundle) -> Self {
        let digest = bundle.digest().iter().map(|byte| format!("{byte:02x}")).collect();
        let (id, version) = (bundle.id.clone(), bundle.version.clone());
        Self { id, version, digest, engine: bundle.engine().to_owned() }
    }
}

/// A player, as passed to the rules.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Player {
    /// The account's id.
    pub id: String,
    /// The account's name.
    pub name: String,
    /// The team that the player queued with.
    pub team: Json,
}

impl Player {
    /// Returns the player whom the author's tools put into a seat.
    pub(crate) fn sample(seat: usize, team: Json) -> Self {
        const NAMES: [&str; crate::SEATS_MAX] =
            ["Ann", "Bob", "Cy", "Di", "Eve", "Flo", "Gus", "Hal"];
        let name = NAMES[seat % NAMES.len()];
        Self { id: name.to_lowercase(), name: name.into(), team }
    }
}

/// The time of a step, and the number from which its random seed is derived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepTime {
    /// The input number passed to [`crate::rng::input_seed`].
    pub draw: u32,
    /// Milliseconds since the Unix epoch.
    pub at: u64,
}

/// One step of a battle.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Step {
    /// The time and RNG draw.
    #[serde(flatten)]
    pub moment: StepTime,
    /// The player's seat, from 0.
    pub seat: usize,
    /// The action.
    #[serde(flatten)]
    pub action: StepAction,
    /// The reason why a player left. Older files have none, which means `surrender`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// A player's action in a battle.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StepAction {
    /// A choice, exactly as it was offered.
    Choose(Json),
    /// The player ran out of time.
    Timeout(bool),
    /// The player left permanently.
    Leave(bool),
}
