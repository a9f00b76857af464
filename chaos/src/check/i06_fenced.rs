//! I6: no input follows the end of a battle, and no input number is assigned twice. A leader or coordinator that was
//! paused, partitioned or deposed cannot add to a battle that has continued without it.

use super::Findings;
use crate::evidence::Evidence;
use crate::evidence::model::ModelRule;

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let inputs = evidence.replay.rooms.values().map(|room| room.inputs.len()).sum();
    let mut findings = Findings { items: inputs, ..Findings::default() };
    findings.add_replay_violations(
        evidence,
        &[ModelRule::InputsContiguous, ModelRule::EndsOnce, ModelRule::KnownEffect],
    );
    findings
}
