//! I8: a revoked token is invalid on every node from the moment that the logout is acknowledged.
//!
//! Nodes may learn of a logout at different times, but all before it is acknowledged. Each pair of token and node is
//! therefore modelled as a register that goes from valid to permanently revoked, and its history must be linearizable.
//! This also forbids a node from forgetting a revocation.

use std::collections::{BTreeMap, BTreeSet};

use porcupine_rs::{Model, Operation};

use super::Findings;
use super::linear::{check, operation};
use crate::evidence::{Evidence, Op};
use crate::record::{Call, OutcomeClass};

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    let mut families: BTreeMap<&str, Vec<&Op>> = BTreeMap::new();
    for op in &evidence.ops {
        if let Call::Verify { family }
        | Call::ConnectWithToken { family }
        | Call::Logout { family, .. } = &op.call
        {
            families.entry(family).or_default().push(op);
        }
    }
    for (family, mut ops) in families {
        keep_first_unknown_logout(&mut ops);
        let nodes: BTreeSet<usize> = ops.iter().map(|op| op.node).collect();
        for node in nodes {
            let history: Vec<_> = ops.iter().filter_map(|op| operation_on_node(node, op)).collect();
            let key = format!("token of {family} on node {}", node + 1);
            check::<TokenModel>(&key, &history, &mut findings);
        }
    }
    findings
}

/// Keeps only the first of the logouts with an unknown outcome. It can be linearized wherever any of the others could,
/// and they can be ordered last. Otherwise the search would try all their permutations.
fn keep_first_unknown_logout(ops: &mut Vec<&Op>) {
    let is_unknown =
        |op: &Op| matches!(op.call, Call::Logout { .. }) && op.class == OutcomeClass::Unknown;
    let first = ops.iter().filter(|op| is_unknown(op)).min_by_key(|op| op.invoked).map(|op| op.id);
    ops.retain(|op| !is_unknown(op) || Some(op.id) == first);
}

#[derive(Clone, Copy, Debug)]
enum TokenOp {
    Revoke,
    /// A revocation with an unknown outcome.
    MaybeRevoke,
    IsValid(bool),
}

#[derive(Clone, Debug)]
struct TokenModel;

impl Model for TokenModel {
    /// Whether the token is revoked.
    type State = bool;
    type Op = TokenOp;
    type Metadata = ();

    fn init() -> bool {
        false
    }

    fn step(revoked: &bool, op: &TokenOp) -> (bool, bool) {
        match op {
            TokenOp::Revoke | TokenOp::MaybeRevoke => (true, true),
            TokenOp::IsValid(valid) => (*valid != *revoked, *revoked),
        }
    }
}

/// Converts an operation for the given node's history. A logout belongs to every node's history.
fn operation_on_node(node: usize, op: &Op) -> Option<Operation<TokenModel>> {
    match (&op.call, op.class) {
        (Call::Logout { .. }, OutcomeClass::Ok) => Some(operation(op, TokenOp::Revoke, true)),
        (Call::Logout { .. }, OutcomeClass::Unknown) => {
            Some(operation(op, TokenOp::MaybeRevoke, false))
        }
        // Connecting with a token succeeds only if the token is valid.
        (Call::Verify { .. } | Call::ConnectWithToken { .. }, OutcomeClass::Ok)
            if op.node == node =>
        {
            // The history records a token's validity under the key `counts`.
            let valid = op.out["counts"].as_bool().unwrap_or(true);
            Some(operation(op, TokenOp::IsValid(valid), true))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::tests::violations_of;
    use super::*;

    fn op(id: u64, node: usize, f: &str, class: &str, from: u64, out: &Value) -> [Value; 2] {
        [
            json!({"ev": "invoke", "t": from, "op": id, "actor": id, "node": node, "f": f,
                   "family": "p", "request": "r"}),
            json!({"ev": "return", "t": from + 10, "op": id, "class": class, "out": out}),
        ]
    }

    fn verify(id: u64, node: usize, from: u64, valid: bool) -> [Value; 2] {
        op(id, node, "verify", "ok", from, &json!({ "counts": valid }))
    }

    fn count_violations(parts: &[[Value; 2]]) -> usize {
        violations_of(examine, &parts.concat()).len()
    }

    #[test]
    fn detects_a_token_valid_on_any_node_after_acknowledged_logout() {
        let logout = op(1, 0, "logout", "ok", 100, &Value::Null);
        for node in 0..3 {
            assert_eq!(
                count_violations(&[logout.clone(), verify(2, node, 105, true)]),
                0,
                "concurrent with the logout"
            );
            assert_eq!(count_violations(&[logout.clone(), verify(2, node, 200, false)]), 0);
            assert_eq!(count_violations(&[logout.clone(), verify(2, node, 200, true)]), 1);
        }
    }

    #[test]
    fn unacknowledged_logout_is_permanent_once_a_node_observes_it() {
        let logout = op(1, 0, "logout", "info", 100, &Value::Null);
        assert_eq!(
            count_violations(&[logout.clone(), verify(2, 0, 200, true), verify(3, 1, 200, false)]),
            0
        );
        let forgets = [logout, verify(2, 1, 200, false), verify(3, 1, 300, true)];
        assert_eq!(count_violations(&forgets), 1);
    }

    #[test]
    fn many_unacknowledged_logouts_are_checked_like_one() {
        let unknown_logout = |id| op(id, 0, "logout", "info", 100 + id, &Value::Null);
        let logouts: Vec<_> = (1..=30).map(unknown_logout).collect();
        let reads = |first: bool, then: bool| {
            let verifications = |from: u64, valid| {
                (0..20).map(move |id| verify(from + id, 1, from + id * 20, valid))
            };
            verifications(1_000, first).chain(verifications(2_000, then)).collect::<Vec<_>>()
        };
        assert_eq!(count_violations(&[logouts.clone(), reads(true, false)].concat()), 0);
        assert_eq!(count_violations(&[logouts, reads(false, true)].concat()), 1);
    }

    #[test]
    fn token_that_was_never_revoked_must_be_valid() {
        assert_eq!(count_violations(&[verify(1, 0, 100, false)]), 1);
    }
}
