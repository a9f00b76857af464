//! I13: a request that is repeated through any node gets the original reply and is applied once: at most one log entry
//! has its effects.

use std::collections::BTreeMap;

use super::Findings;
use super::witness::LogPositions;
use crate::evidence::model::Choice;
use crate::evidence::{Evidence, Op};
use crate::record::{Call, Nanos, OutcomeClass};

/// How long the cluster remembers a request id. A later repetition is a new request.
const REQUEST_ID_LIFETIME: Nanos = 600_000_000_000;

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    let positions = LogPositions::from_evidence(evidence);
    let choices = evidence.replay.choices();
    let mut requests: BTreeMap<(&str, String, &str), Vec<&Op>> = BTreeMap::new();
    for op in &evidence.ops {
        if let Some(request) = op.call.request() {
            requests.entry((op.call.name(), scope(&op.call), request)).or_default().push(op);
        }
    }
    for attempts in requests.into_values().filter(|attempts| attempts.len() > 1) {
        let succeeded: Vec<_> = attempts.iter().filter(|op| op.is_ok()).collect();
        if succeeded.len() > 1 {
            findings.count_item();
        }
        if let [first, rest @ ..] = succeeded.as_slice() {
            let forgotten_at = first.invoked + REQUEST_ID_LIFETIME;
            for other in rest.iter().filter(|it| it.returned < forgotten_at && it.out != first.out)
            {
                let what = format!(
                    "{} returned {}, but {} returned {}",
                    first.describe(),
                    first.out,
                    other.describe(),
                    other.out
                );
                findings.add_violation(other.returned, what);
            }
        }
        check_applied_once(&choices, &positions, &attempts, &mut findings);
    }
    findings
}

/// Checks that a request was applied at most once. Only choices are counted, because a join may be applied again after
/// a lost connection has undone it.
fn check_applied_once(
    choices: &BTreeMap<&str, Vec<Choice<'_>>>,
    positions: &LogPositions<'_>,
    attempts: &[&Op],
    findings: &mut Findings,
) {
    if !attempts
        .iter()
        .any(|op| matches!(op.call, Call::Submit { .. }) && op.class != OutcomeClass::Fail)
    {
        return;
    }
    // An entry with a duplicate choice logs no choice, though it may log deadlines that expired in it.
    let indexes_of_request =
        |request| choices.get(request).into_iter().flatten().map(|choice| choice.index);
    let requests = attempts.iter().filter_map(|op| positions.request(op));
    let mut entries: Vec<u64> = requests.flat_map(indexes_of_request).collect();
    entries.sort_unstable();
    entries.dedup();
    if entries.len() > 1 {
        let what = format!("{} is in the Raft log at {entries:?}", attempts[0].describe());
        findings.add_violation(attempts[0].invoked, what);
    }
}

/// Returns the scope within which a request id is unique.
fn scope(call: &Call) -> String {
    match call {
        Call::Rename { player, .. }
        | Call::Join { player, .. }
        | Call::Cancel { player, .. }
        | Call::Ready { player, .. }
        | Call::Submit { player, .. }
        | Call::PrivateRoom { player, .. } => player.clone(),
        Call::Logout { family, .. } | Call::Refresh { family, .. } => family.clone(),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::i07_inputs::tests::violations;
    use super::super::tests::violations_of;
    use super::*;

    #[test]
    fn repeated_choice_is_counted_by_its_own_entries() {
        let (choice, deadline) = ("input r #1 select A {}", "input q #9 leave B grace-expired");
        assert_eq!(violations(examine, [&[choice], &[deadline]]), [""; 0]);
        assert_eq!(violations(examine, [&[choice], &["input r #2 select A {}"]]).len(), 1);
    }

    fn guest(id: u64, request: &str, player: &str) -> [Value; 2] {
        [
            json!({"ev": "invoke", "t": id, "op": id, "actor": 1, "node": 0, "f": "guest", "request": request}),
            json!({"ev": "return", "t": id, "op": id, "class": "ok", "out": {"player": player}}),
        ]
    }

    #[test]
    fn detects_different_replies_to_one_request() {
        let count_violations = |parts: &[[Value; 2]]| violations_of(examine, &parts.concat()).len();
        assert_eq!(count_violations(&[guest(1, "r", "p"), guest(2, "r", "p")]), 0);
        assert_eq!(count_violations(&[guest(1, "r", "p"), guest(2, "s", "q")]), 0);
        assert_eq!(count_violations(&[guest(1, "r", "p"), guest(2, "r", "q")]), 1);
        let after = |time| count_violations(&[guest(0, "r", "p"), guest(time, "r", "q")]);
        assert_eq!([REQUEST_ID_LIFETIME - 1, REQUEST_ID_LIFETIME].map(after), [1, 0]);
    }
}
