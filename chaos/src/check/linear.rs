//! Per-key linearizability checking with `porcupine-rs`: searches for an order of the operations on a key that is
//! consistent with real time and with their results.
//!
//! An operation with an unknown outcome is treated as never returning, so it may or may not have taken effect. The
//! workload keeps each key's history small, because the search is exponential in the number of concurrent operations.

use std::time::Duration;

use porcupine_rs::{CheckResult, Model, Operation};

use super::Examined;
use crate::evidence::Op;

/// Timeout for the search on one key.
const PATIENCE: Duration = Duration::from_secs(10);
/// Return time of an operation that never returned, later than all others.
const NEVER: i64 = i64::MAX / 2;

/// Converts an operation for the checker. If `is_sure` is false, its outcome is unknown and it never returns.
pub(super) fn operation<M: Model>(op: &Op, what: M::Op, is_sure: bool) -> Operation<M> {
    let returned = if is_sure { i64::try_from(op.returned).unwrap_or(NEVER) } else { NEVER };
    between(op.actor, op.invoked, returned, what)
}

/// Creates an operation that spans the given interval.
pub(super) fn between<M: Model>(actor: u32, from: u64, to: i64, what: M::Op) -> Operation<M> {
    Operation {
        client_id: Some(actor),
        call_time: i64::try_from(from).unwrap_or(NEVER),
        return_time: to.min(NEVER),
        op: what,
        metadata: None,
    }
}

/// Checks the history of one key. `key` names it in messages.
pub(super) fn check<M: Model + 'static>(
    key: &str,
    history: &[Operation<M>],
    examined: &mut Examined,
) {
    if history.is_empty() {
        return;
    }
    examined.item();
    match porcupine_rs::check_operations_timeout::<M>(history, PATIENCE) {
        CheckResult::Ok => {}
        CheckResult::Unknown => examined
            .undecided
            .push(format!("{key}: the linearizability check timed out after {PATIENCE:?}")),
        CheckResult::Illegal => {
            let first =
                history.iter().map(|op| op.call_time).min().and_then(|at| u64::try_from(at).ok());
            let mut told: Vec<_> = history.iter().collect();
            told.sort_by_key(|op| op.call_time);
            let told: Vec<String> = told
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
            let what = format!("{key}: the history is not linearizable: {}", told.join(" "));
            examined.violation(first, what);
        }
    }
}
