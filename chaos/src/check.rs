//! Invariant checks, one file each, and their results for a run.
//!
//! A check reads only the evidence. It reports how many items it examined, because an invariant that was never
//! exercised is unknown rather than satisfied. Uncertain cases, such as a missing response or a gap in the node logs,
//! never count as violations.

mod elections;
mod games;
mod i01_one_room;
mod i02_ticket_once;
mod i03_room_ids;
mod i04_nothing_lost;
mod i05_match_atomic;
mod i06_fenced;
mod i07_inputs;
mod i08_revocation;
mod i09_mirror;
mod i10_fresh_reads;
mod i11_same_messages;
mod i12_raft;
mod i13_idempotent;
mod i14_alive;
mod i15_deterministic;
mod i16_single_node;
mod i17_ratings;
mod i18_private_rooms;
mod i19_hidden;
mod i20_webhooks;
mod i21_prompts;
mod i22_ledger;
mod i23_complete_messages;
mod i24_sound_battles;
mod linear;
mod paired;
mod reported;
mod sessions;
mod verdict;
mod votes;
mod witness;

use serde::Serialize;

pub(crate) use self::verdict::{Judgement, Verdict, judge};
use crate::cluster::Game;
use crate::evidence::model::ModelRule;
use crate::evidence::{Evidence, seconds};
use crate::record::{Call, FaultOutcome, Nanos};

/// Findings of a check.
#[derive(Debug, Default)]
pub(crate) struct Findings {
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

impl Findings {
    /// Counts one more examined item.
    fn count_item(&mut self) {
        self.items += 1;
    }

    fn add_violation(&mut self, at: impl Into<Option<Nanos>>, what: impl Into<String>) {
        self.violations.push(Violation { at: at.into(), what: what.into() });
    }

    /// Adds the violations of the given rules that the independent log replay found.
    fn add_replay_violations(&mut self, evidence: &Evidence, rules: &[ModelRule]) {
        for rule in rules {
            for violation in evidence.replay.of_rule(*rule) {
                let at = evidence.applied_log.first_logged_at.get(&violation.index).copied();
                self.add_violation(
                    at,
                    format!("at log index {}: {}", violation.index, violation.what),
                );
            }
        }
    }
}

/// An invariant and its check.
pub(crate) struct InvariantCheck {
    pub(crate) id: &'static str,
    pub(crate) invariant: &'static str,
    /// The source file of the check.
    pub(crate) file: &'static str,
    /// Faults that are designed to violate it.
    pub(crate) provoked_by: &'static [&'static str],
    /// Whether the run is expected to exercise the invariant, so that having no items to examine weakens its result.
    pub(crate) is_expected: fn(&Evidence) -> bool,
    pub(crate) examine: fn(&Evidence) -> Findings,
}

fn always(_: &Evidence) -> bool {
    true
}

fn with_redis(evidence: &Evidence) -> bool {
    evidence.header.redis
}

fn multi_node(evidence: &Evidence) -> bool {
    evidence.header.nodes > 1
}

fn single_node(evidence: &Evidence) -> bool {
    evidence.header.nodes == 1
}

fn with_tokens(evidence: &Evidence) -> bool {
    !evidence.header.tight_clocks
}

fn with_games(evidence: &Evidence) -> bool {
    !evidence.header.games.is_empty()
}

fn with_rounds(evidence: &Evidence) -> bool {
    evidence.header.games.iter().any(|name| Game::ROUNDS.iter().any(|game| game.name() == name))
}

fn with_known_secrets(evidence: &Evidence) -> bool {
    !with_games(evidence) || with_rounds(evidence)
}

fn with_private_rooms(evidence: &Evidence) -> bool {
    evidence.ops.iter().any(|op| matches!(op.call, Call::PrivateRoom { .. }))
}

fn with_webhooks(evidence: &Evidence) -> bool {
    evidence.observations.iter().any(|found| found.kind.starts_with("webhooks-"))
}

macro_rules! checks {
    ($($id:literal $module:ident $is_expected:ident $invariant:literal [$($fault:literal),*];)*) => {
        /// All checks.
        pub(crate) const ALL: &[InvariantCheck] = &[$(InvariantCheck {
            id: $id,
            invariant: $invariant,
            file: concat!("src/check/", stringify!($module), ".rs"),
            provoked_by: &[$($fault),*],
            is_expected: $is_expected,
            examine: $module::examine,
        },)*];
    };
}

// Columns: id, module, the runs to which the check applies, the invariant, and the faults that target it.
checks! {
    "I1" i01_one_room always "a session has at most one live room"
        ["leader-in-minority", "kill-leader", "pause-leader-ten"];
    "I2" i02_ticket_once always "a ticket leads to at most one match, and to none after it is cancelled"
        ["kill-leader", "pause-leader-double", "leader-in-minority"];
    "I3" i03_room_ids always "a room id is never reused"
        ["kill-all", "power-cut-all", "redis-flush", "clock-back"];
    "I4" i04_nothing_lost always "acknowledged writes are present on every node, even after all nodes are killed"
        ["kill-all", "power-cut-one", "power-cut-two", "power-cut-all", "torn-record", "disk-full", "fsync-error", "bit-flip"];
    "I5" i05_match_atomic multi_node "a match is created for all its players or none, and connected players are notified"
        ["kill-leader", "kill-any", "isolate", "bridge"];
    "I6" i06_fenced always "no input follows the end of a battle, and no input number is assigned twice"
        ["pause-leader-ten", "one-way-out", "leader-in-minority"];
    "I7" i07_inputs always "an acknowledged choice is in the Raft log exactly once"
        ["kill-any", "kill-all", "power-cut-all", "slow-fsync"];
    "I8" i08_revocation with_tokens "a revoked token is invalid on every node"
        ["redis-kill", "redis-flush", "redis-pause", "isolate", "one-way-in", "pause-any", "clock-back", "clock-ahead",
         "clock-fast", "membership"];
    "I9" i09_mirror with_redis "the Redis mirror never regresses, and is rebuilt promptly"
        ["redis-flush", "redis-kill", "redis-cut", "redis-maxmemory", "pause-leader-double"];
    "I10" i10_fresh_reads always "reads reflect all previously acknowledged writes"
        ["pause-leader-double", "leader-in-minority", "bridge", "leader-transfer"];
    "I11" i11_same_messages always "all clients receive the same battle message for a sequence number, with no gaps"
        ["bridge", "flapping", "kill-any", "pause-any"];
    "I12" i12_raft always "within a term, leadership only moves to higher ids; each index has one entry; terms and votes never regress"
        ["power-cut-one", "power-cut-two", "fsync-error", "flapping", "clock-ahead", "clock-fast",
         "membership", "slow-read"];
    "I13" i13_idempotent always "a repeated request gets the original reply and is applied once"
        ["kill-leader", "kill-all", "rolling-restart"];
    "I14" i14_alive always "a healed cluster serves promptly; no request hangs; nothing panics or grows without bound"
        ["slow-link", "narrow-link", "slow-fsync", "rolling-restart", "flapping", "membership", "no-calls-out", "failed-transfer"];
    "I15" i15_deterministic multi_node "all nodes produce the same result for each entry"
        ["kill-any", "power-cut-one", "torn-record", "rolling-restart", "bit-flip"];
    "I16" i16_single_node single_node "a single node loses no acknowledged writes"
        ["kill-any", "power-cut-one", "torn-record", "fsync-error", "disk-full"];
    "I17" i17_ratings always "each battle affects its players' ratings exactly once, on every node"
        ["kill-leader", "kill-all", "power-cut-all", "rolling-restart", "bit-flip"];
    "I18" i18_private_rooms with_private_rooms "a private room has one host, and its acknowledged operations are in the Raft log"
        ["kill-leader", "leader-in-minority", "pause-leader-ten", "kill-all"];
    "I19" i19_hidden with_known_secrets "no client receives battle information that is hidden from it"
        ["kill-any", "rolling-restart", "isolate"];
    "I20" i20_webhooks with_webhooks "each battle's webhooks arrive, in order and with stable ids; they and the players have the result in the Raft log"
        ["kill-leader", "kill-all", "power-cut-all", "leader-in-minority"];
    "I21" i21_prompts with_rounds "a choice counts only for its prompt"
        ["slow-node", "broken-relay", "old-owner"];
    "I22" i22_ledger always "a player loses only time that was their own"
        ["pause-any", "isolate", "no-calls-out", "lost-majority", "drain", "slow-runners", "slow-drain", "dying-runners"];
    "I23" i23_complete_messages with_rounds "every viewer who resumes gets every message, in order"
        ["kill-any", "kill-all", "rolling-restart", "broken-relay", "old-owner"];
    "I24" i24_sound_battles with_games "a sound battle never fails"
        ["dying-runners", "kill-runners", "old-owner"];
    "W" witness always "acknowledged operations appear in the Raft log in an order consistent with real time"
        ["kill-leader", "leader-in-minority", "pause-leader-ten"];
}

/// Result of one invariant check for a run.
#[derive(Debug, Serialize)]
pub(crate) struct CheckResult {
    pub(crate) id: &'static str,
    #[serde(rename = "promise")]
    pub(crate) invariant: &'static str,
    pub(crate) file: &'static str,
    /// The faults that are designed to violate it, and how often each was injected.
    #[serde(rename = "provoked")]
    pub(crate) injected_faults: Vec<(&'static str, usize)>,
    pub(crate) items: usize,
    pub(crate) violations: Vec<Violation>,
    pub(crate) undecided: Vec<String>,
    /// Whether the invariant applies to this run.
    #[serde(rename = "wanted")]
    pub(crate) is_expected: bool,
}

/// Runs all checks.
pub(crate) fn all(evidence: &Evidence) -> Vec<CheckResult> {
    let run_check = |check: &InvariantCheck| {
        let Findings { items, mut violations, undecided } = (check.examine)(evidence);
        violations.sort_by_key(|violation| violation.at);
        let InvariantCheck { id, invariant, file, .. } = *check;
        let times_injected = |kind: &str| {
            let faults_of_kind = evidence.faults.iter().filter(|fault| fault.kind == kind);
            faults_of_kind.filter(|fault| fault.outcome == FaultOutcome::Installed).count()
        };
        let injected_faults =
            check.provoked_by.iter().map(|kind| (*kind, times_injected(kind))).collect();
        let is_expected = (check.is_expected)(evidence);
        CheckResult {
            id,
            invariant,
            file,
            injected_faults,
            items,
            violations,
            undecided,
            is_expected,
        }
    };
    ALL.iter().map(run_check).collect()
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
    use crate::evidence::applied_log::tests::line;
    use crate::faults::Kind;
    use crate::record::HistoryLine;

    /// Runs a check on the given history lines and returns its violations.
    pub(crate) fn violations_of(
        examine: fn(&Evidence) -> Findings,
        lines: &[serde_json::Value],
    ) -> Vec<String> {
        let lines = lines
            .iter()
            .map(|line| serde_json::from_value(line.clone()).expect("a valid history line"));
        let mut evidence = Evidence::from_lines(lines.collect::<Vec<HistoryLine>>());
        evidence.analyse_logs();
        examine(&evidence).violations.into_iter().map(|violation| violation.what).collect()
    }

    /// Returns the evidence of a battle in room `r`, which Ann wins against Bob for this reason, 3 s after its inputs.
    pub(crate) fn battle(lines: &[serde_json::Value], inputs: &[&str], reason: &str) -> Evidence {
        let lines = lines
            .iter()
            .map(|line| serde_json::from_value(line.clone()).expect("a valid history line"));
        let mut evidence = Evidence::from_lines(lines.collect());
        let mut log = vec![line(1, 1, "room-opened r A=ann B=bob coordinator=n1")];
        log.extend(
            (1..).zip(inputs).map(|(number, it)| line(1, 2, &format!("input r #{number} {it}"))),
        );
        log.push(line(1, 3_000_000_000, &format!("battle-ended r A wins: {reason}")));
        evidence.logs = vec![log];
        evidence.analyse_logs();
        evidence
    }

    #[test]
    fn every_invariant_names_an_existing_file_and_faults() {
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
    fn readme_lists_every_invariant() {
        let page = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("README.md"));
        let page = page.expect("the crate has a README");
        for check in ALL {
            let faults: Vec<String> =
                check.provoked_by.iter().map(|it| format!("`{it}`")).collect();
            let file = check.file.rsplit('/').next().unwrap_or_default();
            let row = format!(
                "| {} | {} | `{file}` | {} |",
                check.id,
                check.invariant,
                faults.join(", ")
            );
            assert!(page.contains(&row), "the README lacks the row\n{row}");
        }
    }
}
