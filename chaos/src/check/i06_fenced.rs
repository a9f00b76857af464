//! I6: no input follows the end of a battle, and no input number is assigned twice. A leader or coordinator that was
//! paused, partitioned or deposed cannot add to a battle that has continued without it.

use super::Examined;
use crate::evidence::Evidence;
use crate::evidence::model::Rule;

pub(super) fn examine(evidence: &Evidence) -> Examined {
    let inputs = evidence.replay.rooms.values().map(|room| room.inputs.len()).sum();
    let mut examined = Examined { items: inputs, ..Examined::default() };
    examined.breaches(evidence, &[Rule::InputsDense, Rule::EndsOnce, Rule::Understood]);
    examined
}
