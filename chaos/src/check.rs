//! Invariant checks, one file each, and their results for a run.
//!
//! A check reads only the evidence. It reports how many items it examined, because an invariant that was never
//! exercised is unknown rather than satisfied. Uncertain cases, such as a missing response or a gap in the node logs,
//! never count as violations.

mod clocks;
mod games;
mod i01_one_room;
mod i02_ticket_once;
mod i03_room_ids;
mod i04_nothing_lost;
mod i05_match_whole;
mod i06_fenced;
mod i07_inputs;
mod i08_revocation;
mod i09_mirror;
mod i10_fresh_reads;
mod i11_one_story;
mod i12_raft;
mod i13_same_answer;
mod i14_alive;
mod i15_deterministic;
mod i16_alone;
mod i17_ratings;
mod i18_parties;
mod i19_hidden;
mod linear;
mod paired;
mod reported;
mod sessions;
mod verdict;
mod votes;
mod witness;

use serde::Serialize;

pub(crate) use self::verdict::{Judgement, Verdict, judge};
use crate::evidence::model::Rule;
use crate::evidence::{Evidence, seconds};
use crate::record::{Call, Nanos, Outcome};

/// Findings of a check.
#[derive(Debug, Default)]
pub(crate) struct Examined {
    /// Number of items examined.
    pub(crate) items: usize,
    pub(crate) violations: Vec<Violation>,
    /// Cases that could not be decided.
    pub(crate) undecided: Vec<String>,
}

/// A violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Violation {
    /// Time since the start of the run in nanoseconds, if known.
    pub(crate) at: Option<Nanos>,
    pub(crate) what: String,
}

impl Examined {
    /// Counts one more examined item.
    fn item(&mut self) {
        self.items += 1;
    }

    fn violation(&mut self, at: impl Into<Option<Nanos>>, what: impl Into<String>) {
        self.violations.push(Violation { at: at.into(), what: what.into() });
    }

    /// Adds the violations of the given rules that the independent log replay found.
    fn breaches(&mut self, evidence: &Evidence, rules: &[Rule]) {
        for rule in rules {
            for breach in evidence.replay.of_rule(*rule) {
                let at = evidence.ledger.first_told.get(&breach.index).copied();
                self.violation(at, format!("at log index {}: {}", breach.index, breach.what));
            }
        }
    }
}

/// An invariant and its check.
pub(crate) struct Check {
    pub(crate) id: &'static str,
    pub(crate) promise: &'static str,
    /// The source file of the check.
    pub(crate) file: &'static str,
    /// Faults that are designed to violate it.
    pub(crate) provoked_by: &'static [&'static str],
    /// Whether the run is expected to exercise the invariant, so that having no items to examine weakens its result.
    pub(crate) wanted: fn(&Evidence) -> bool,
    pub(crate) examine: fn(&Evidence) -> Examined,
}

fn always(_: &Evidence) -> bool {
    true
}

fn with_redis(evidence: &Evidence) -> bool {
    evidence.head.redis
}

fn of_a_group(evidence: &Evidence) -> bool {
    evidence.head.nodes > 1
}

fn alone(evidence: &Evidence) -> bool {
    evidence.head.nodes == 1
}

fn by_built_in_rules(evidence: &Evidence) -> bool {
    evidence.head.games.is_empty()
}

fn with_parties(evidence: &Evidence) -> bool {
    evidence.ops.iter().any(|op| matches!(op.call, Call::Party { .. }))
}

macro_rules! checks {
    ($($id:literal $module:ident $wanted:ident $promise:literal [$($fault:literal),*];)*) => {
        /// All checks.
        pub(crate) const ALL: &[Check] = &[$(Check {
            id: $id,
            promise: $promise,
            file: concat!("src/check/", stringify!($module), ".rs"),
            provoked_by: &[$($fault),*],
            wanted: $wanted,
            examine: $module::examine,
        },)*];
    };
}

checks! {
    "I1" i01_one_room always "a session has at most one live room"
        ["leader-in-minority", "kill-leader", "pause-leader-ten"];
    "I2" i02_ticket_once always "a ticket leads to at most one match, and to none after it is cancelled"
        ["kill-leader", "pause-leader-double", "leader-in-minority"];
    "I3" i03_room_ids always "a room id is never reused"
        ["kill-all", "power-cut-all", "redis-flush", "clock-back"];
    "I4" i04_nothing_lost always "acknowledged writes are present on every node, even after all nodes are killed"
        ["kill-all", "power-cut-one", "power-cut-two", "power-cut-all", "torn-record", "disk-full", "fsync-error", "bit-flip"];
    "I5" i05_match_whole of_a_group "a match is created for both players or neither, and connected players are notified"
        ["kill-leader", "kill-any", "isolate", "bridge"];
    "I6" i06_fenced always "no input follows the end of a battle, and no input number is assigned twice"
        ["pause-leader-ten", "one-way-out", "leader-in-minority"];
    "I7" i07_inputs always "an acknowledged choice is in the Raft log exactly once"
        ["kill-any", "kill-all", "power-cut-all", "slow-fsync"];
    "I8" i08_revocation always "a revoked token is invalid on every node"
        ["redis-kill", "redis-flush", "redis-pause", "isolate", "one-way-in", "pause-any", "clock-back", "clock-ahead",
         "clock-fast", "membership"];
    "I9" i09_mirror with_redis "the Redis mirror never regresses, and is rebuilt promptly"
        ["redis-flush", "redis-kill", "redis-cut", "redis-maxmemory", "pause-leader-double"];
    "I10" i10_fresh_reads always "reads reflect all previously acknowledged writes"
        ["pause-leader-double", "leader-in-minority", "bridge", "leader-transfer"];
    "I11" i11_one_story always "all clients receive the same battle message for a sequence number, with no gaps"
        ["bridge", "flapping", "kill-any", "pause-any"];
    "I12" i12_raft always "within a term, leadership only moves to higher ids; each index has one entry; terms and votes never regress"
        ["power-cut-one", "power-cut-two", "fsync-error", "flapping", "clock-ahead", "clock-fast",
         "membership"];
    "I13" i13_same_answer always "a repeated request gets the original reply and is applied once"
        ["kill-leader", "kill-all", "rolling-restart"];
    "I14" i14_alive always "a healed cluster serves promptly; no request hangs; nothing panics or grows without bound"
        ["slow-link", "narrow-link", "slow-fsync", "rolling-restart", "flapping", "membership"];
    "I15" i15_deterministic of_a_group "all nodes produce the same result for each entry"
        ["kill-any", "power-cut-one", "torn-record", "rolling-restart", "bit-flip"];
    "I16" i16_alone alone "a single node loses no acknowledged writes"
        ["kill-any", "power-cut-one", "torn-record", "fsync-error", "disk-full"];
    "I17" i17_ratings by_built_in_rules "each battle affects its players' ratings exactly once, on every node"
        ["kill-leader", "kill-all", "power-cut-all", "rolling-restart", "bit-flip"];
    "I18" i18_parties with_parties "a private room has one host, and its acknowledged operations are in the Raft log"
        ["kill-leader", "leader-in-minority", "pause-leader-ten", "kill-all"];
    "I19" i19_hidden by_built_in_rules "no client receives battle information that is hidden from it"
        ["kill-any", "rolling-restart", "isolate"];
    "W" witness always "acknowledged operations appear in the Raft log in an order consistent with real time"
        ["kill-leader", "leader-in-minority", "pause-leader-ten"];
}

/// Result of one invariant check for a run.
#[derive(Debug, Serialize)]
pub(crate) struct Said {
    pub(crate) id: &'static str,
    pub(crate) promise: &'static str,
    pub(crate) file: &'static str,
    /// The faults that are designed to violate it, and how often each was injected.
    pub(crate) provoked: Vec<(&'static str, usize)>,
    pub(crate) items: usize,
    pub(crate) violations: Vec<Violation>,
    pub(crate) undecided: Vec<String>,
    pub(crate) wanted: bool,
}

/// Runs all checks.
pub(crate) fn all(evidence: &Evidence) -> Vec<Said> {
    let say = |check: &Check| {
        let Examined { items, mut violations, undecided } = (check.examine)(evidence);
        violations.sort_by_key(|violation| violation.at);
        let Check { id, promise, file, .. } = *check;
        let happened = |kind: &str| {
            let of_kind = evidence.faults.iter().filter(|fault| fault.kind == kind);
            of_kind.filter(|fault| fault.outcome == Outcome::Installed).count()
        };
        let provoked = check.provoked_by.iter().map(|kind| (*kind, happened(kind))).collect();
        let wanted = (check.wanted)(evidence);
        Said { id, promise, file, provoked, items, violations, undecided, wanted }
    };
    ALL.iter().map(say).collect()
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.at {
            Some(at) => write!(f, "{:.3} s: {}", seconds(at), self.what),
            None => f.write_str(&self.what),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::path::Path;

    use super::*;
    use crate::faults::Kind;
    use crate::record::Line;

    /// Runs a check on the given history lines and returns its violations.
    pub(crate) fn examined(
        examine: fn(&Evidence) -> Examined,
        lines: &[serde_json::Value],
    ) -> Vec<String> {
        let lines = lines.iter().map(|line| serde_json::from_value(line.clone()).expect("a valid history line"));
        let mut evidence = Evidence::of_lines(lines.collect::<Vec<Line>>());
        evidence.understand();
        examine(&evidence).violations.into_iter().map(|violation| violation.what).collect()
    }

    #[test]
    fn every_promise_names_its_file_and_faults_that_exist() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        for check in ALL {
            assert!(root.join(check.file).is_file(), "{}", check.file);
            assert!(!check.provoked_by.is_empty(), "{}", check.id);
            for fault in check.provoked_by {
                assert!(Kind::from_name(fault).is_some(), "{}: {fault}", check.id);
            }
        }
    }

    #[test]
    fn the_page_lists_every_promise_as_it_is() {
        let page = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("README.md"));
        let page = page.expect("the crate has a README");
        for check in ALL {
            let faults: Vec<String> =
                check.provoked_by.iter().map(|it| format!("`{it}`")).collect();
            let file = check.file.rsplit('/').next().unwrap_or_default();
            let row =
                format!("| {} | {} | `{file}` | {} |", check.id, check.promise, faults.join(", "));
            assert!(page.contains(&row), "the README lacks the row\n{row}");
        }
    }
}
