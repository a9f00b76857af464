//! The verdict of a run: valid, invalid or unknown. It is unknown if a planned fault was not injected or an invariant
//! was not exercised, because the absence of violations then proves nothing.

use std::fmt;

use serde::Serialize;

use super::{CheckResult, games};
use crate::evidence::Evidence;
use crate::record::FaultOutcome;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Verdict {
    Valid,
    Invalid,
    Unknown,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Valid => "valid",
            Self::Invalid => "INVALID",
            Self::Unknown => "unknown",
        })
    }
}

/// A verdict with its reasons.
#[derive(Debug, Serialize)]
pub(crate) struct Judgement {
    pub(crate) verdict: Verdict,
    /// Reasons why the run is not valid, most important first.
    pub(crate) reasons: Vec<String>,
}

/// Maximum number of violations listed.
const REASONS_MAX: usize = 20;
/// Maximum number of undecided cases listed per invariant.
const UNDECIDED_MAX: usize = 3;

pub(crate) fn judge(evidence: &Evidence, result: &[CheckResult]) -> Judgement {
    let violations = result.iter().flat_map(|result| {
        result
            .violations
            .iter()
            .map(move |violation| format!("{} violated: {violation}", result.id))
    });
    let violations: Vec<String> = violations.collect();
    let mut unknown = Vec::new();
    if evidence.phase("end").is_none() {
        unknown.push("the run did not finish".to_owned());
    }
    for (number, kind) in (1..).zip(&evidence.header.plan) {
        let outcome = evidence.faults.iter().find(|fault| fault.number == number);
        match outcome.map(|fault| &fault.outcome) {
            Some(FaultOutcome::Installed) => {}
            Some(FaultOutcome::Skipped { reason }) => {
                unknown.push(format!("fault {number} ({kind}) was skipped: {reason}"));
            }
            Some(FaultOutcome::Indeterminate { reason }) => {
                unknown
                    .push(format!("fault {number} ({kind}) may not have been injected: {reason}"));
            }
            None => unknown.push(format!("fault {number} ({kind}) was never attempted")),
        }
    }
    let untested = games::untested_games(evidence).into_iter();
    unknown.extend(
        untested.map(|game| format!("no node fault was injected during a battle of {game}")),
    );
    for result in result.iter().filter(|result| result.is_expected) {
        if result.items == 0 {
            unknown.push(format!("{} was not exercised", result.id));
        }
        let undecided = result.undecided.iter().take(UNDECIDED_MAX);
        unknown.extend(undecided.map(|why| format!("{} undecided: {why}", result.id)));
    }
    let verdict = match (violations.is_empty(), unknown.is_empty()) {
        (false, _) => Verdict::Invalid,
        (true, false) => Verdict::Unknown,
        (true, true) => Verdict::Valid,
    };
    let more = violations.len().saturating_sub(REASONS_MAX);
    let mut reasons: Vec<String> = violations.into_iter().take(REASONS_MAX).collect();
    if more > 0 {
        reasons.push(format!("and {more} more"));
    }
    reasons.extend(unknown);
    Judgement { verdict, reasons }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::check::Violation;

    fn result(items: usize, violations: usize) -> CheckResult {
        let violation = Violation { at: None, what: "x".to_owned() };
        let violations = vec![violation; violations];
        CheckResult {
            id: "I0",
            invariant: "",
            file: "",
            injected_faults: Vec::new(),
            items,
            violations,
            undecided: Vec::new(),
            is_expected: true,
        }
    }

    fn evidence(outcome: &Value) -> Evidence {
        let lines = [
            json!({"ev": "run", "seed": 1, "nodes": 3, "seconds": 1.0, "version": "", "plan": ["kill-any"], "redis": false}),
            json!({"ev": "fault-begins", "t": 1, "fault": 1, "kind": "kill-any", "lane": "nodes", "nodes": ["1"]}),
            outcome.clone(),
            json!({"ev": "phase", "t": 9, "phase": "end"}),
        ];
        Evidence::from_lines(
            lines
                .into_iter()
                .map(|it| serde_json::from_value(it).expect("a valid history line"))
                .collect(),
        )
    }

    #[test]
    fn run_is_valid_only_if_all_faults_and_invariants_were_exercised() {
        let installed = json!({"ev": "fault-ends", "t": 2, "fault": 1, "outcome": "installed"});
        let skipped =
            json!({"ev": "fault-ends", "t": 2, "fault": 1, "outcome": "skipped", "reason": "r"});
        let verdict =
            |outcome: &Value, result: CheckResult| judge(&evidence(outcome), &[result]).verdict;
        assert_eq!(verdict(&installed, result(1, 0)), Verdict::Valid);
        assert_eq!(verdict(&installed, result(0, 0)), Verdict::Unknown, "nothing was examined");
        assert_eq!(verdict(&skipped, result(1, 0)), Verdict::Unknown, "no fault was injected");
        assert_eq!(
            verdict(&skipped, result(1, 1)),
            Verdict::Invalid,
            "a violation always makes a run invalid"
        );
        assert_eq!(
            judge(&Evidence::default(), &[result(1, 0)]).verdict,
            Verdict::Unknown,
            "the run did not finish"
        );
    }
}
