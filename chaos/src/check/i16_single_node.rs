//! I16: a single node loses no acknowledged writes. Runs the checks of I4 on a single-node cluster.

use super::{Findings, i04_nothing_lost};
use crate::evidence::Evidence;

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    if evidence.header.nodes == 1 {
        i04_nothing_lost::check_guests(evidence, &mut findings);
    }
    findings
}
