//! Per-key linearizability checking with `porcupine-rs`: searches for an order of the operations on a key that is
//! consistent with real time and with their results.
//!
//! An operation with an unknown outcome is treated as never returning, so it may or may not have taken effect. The
//! workload keeps each key's history small, because the search is exponential in the number of concurrent operations.

use std::time::Duration;

use porcupine_rs::{CheckResult, Model, Operation};

use super::Findings;
use crate::evidence::Op;

/// Timeout for the search on one key.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Return time of an operation that never returned, later than all others.
const NEVER: i64 = i64::MAX / 2;

/// Converts an operation for the checker. If `is_outcome_known` is false, its outcome is unknown and it never returns.
pub(super) fn operation<M: Model>(
    op: &Op,
    model_op: M::Op,
    is_outcome_known: bool,
) -> Operation<M> {
    let returned =
        if is_outcome_known { i64::try_from(op.returned).unwrap_or(NEVER) } else { NEVER };
    between(op.actor, op.invoked, returned, model_op)
}

/// Creates an operation that spans the given interval.
pub(super) fn between<M: Model>(actor: u32, from: u64, to: i64, model_op: M::Op) -> Operation<M> {
    Operation {
        client_id: Some(actor),
        call_time: i64::try_from(from).unwrap_or(NEVER),
        return_time: to.min(NEVER),
        op: model_op,
        metadata: None,
    }
}

/// Checks the history of one key. `key` names it in messages.
pub(super) fn check<M: Model + 'static>(
    key: &str,
    history: &[Operation<M>],
    findings: &mut Findings,
) {
    if history.is_empty() {
        return;
    }
    findings.count_item();
    match porcupine_rs::check_operations_timeout::<M>(history, TIMEOUT) {
        CheckResult::Ok => {}
        CheckResult::Unknown => findings
            .undecided
            .push(format!("{key}: the linearizability check timed out after {TIMEOUT:?}")),
        CheckResult::Illegal => {
            let first =
                history.iter().map(|op| op.call_time).min().and_then(|at| u64::try_from(at).ok());
            let mut ops: Vec<_> = history.iter().collect();
            ops.sort_by_key(|op| op.call_time);
            let ops: Vec<String> = ops
                .iter()
                .map(|op| {
                    let end = if op.return_time >= NEVER {
                        "…".to_owned()
                    } else {
                        format!("{:.3}", op.return_time as f64 / 1e9)
                    };
                    format!("[{:.3}-{end} {:?}]", op.call_time as f64 / 1e9, op.op)
                })
                .collect();
            let message = format!("{key}: the history is not linearizable: {}", ops.join(" "));
            findings.add_violation(first, message);
        }
    }
}
