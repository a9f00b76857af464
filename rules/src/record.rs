//! A battle as a file: what it began with, and what happened to it. Whoever has the rules can play it again.

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::ENGINE;
use crate::bundle::Bundle;

/// Names the format of these files.
pub const RECORD_FORMAT: u32 = 1;

/// The inputs of a battle.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Record {
    /// [`RECORD_FORMAT`].
    pub format: u32,
    /// With which rules it was played.
    pub rules: Played,
    /// The battle's seed: 32 hexadecimal digits.
    pub seed: String,
    /// Who played.
    pub players: [Player; 2],
    /// The rule set as the rules got it. Older files have none, and are played in the default one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule_set: Option<Json>,
    /// When it began.
    pub start: Moment,
    /// What happened then, in order.
    pub steps: Vec<Step>,
    /// How it failed, if it did: the last step is to blame.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<String>,
}

/// Rules by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Played {
    /// The pack's id.
    pub id: String,
    /// The pack's version.
    pub version: String,
    /// Of the JavaScript: 64 hexadecimal digits.
    pub digest: String,
    /// The interpreter.
    pub engine: String,
}

impl From<&Bundle> for Played {
    fn from(bundle: &Bundle) -> Self {
        let digest = bundle.digest().iter().map(|byte| format!("{byte:02x}")).collect();
        let (id, version) = (bundle.id.clone(), bundle.version.clone());
        Self { id, version, digest, engine: ENGINE.to_owned() }
    }
}

/// A player, as the rules get one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Player {
    /// The account's id.
    pub id: String,
    /// The account's name.
    pub name: String,
    /// What was queued with.
    pub team: Json,
}

/// When something happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moment {
    /// From which number of [`crate::chance::seed_of`] chance was drawn.
    pub draw: u32,
    /// Milliseconds since 1970.
    pub at: u64,
}

/// One thing that happened.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Step {
    /// When.
    #[serde(flatten)]
    pub moment: Moment,
    /// To or by whom: 0 or 1.
    pub seat: usize,
    /// What.
    #[serde(flatten)]
    pub deed: Deed,
    /// Why a player left. Older files have none, which stands for `surrender`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// What can happen to a battle.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Deed {
    /// A choice, as it was offered.
    Choose(Json),
    /// His time was up.
    Timeout(bool),
    /// He was gone for good.
    Leave(bool),
}
