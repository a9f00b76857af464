//! I16: a single node loses no acknowledged writes. Runs the checks of I4 on a single-node cluster.

use super::{Examined, i04_nothing_lost};
use crate::evidence::Evidence;

pub(super) fn examine(evidence: &Evidence) -> Examined {
    let mut examined = Examined::default();
    if evidence.head.nodes == 1 {
        i04_nothing_lost::guests(evidence, &mut examined);
    }
    examined
}
