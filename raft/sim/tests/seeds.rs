//! Tests of the simulation itself: it is deterministic, detects planted defects, and reports no false violations.

use std::collections::BTreeSet;
use std::process::{Command, Output};

fn simulate(arguments: &[&str]) -> Output {
    let mut simulation = Command::new(env!("CARGO_BIN_EXE_sim"));
    simulation.args(arguments).output().expect("the simulation starts")
}

/// Returns the output lines of all seeds, sorted.
fn runs(output: &Output) -> Vec<String> {
    let text = String::from_utf8_lossy(&output.stdout);
    let mut runs: Vec<String> =
        text.lines().filter(|line| line.starts_with("seed ")).map(str::to_owned).collect();
    runs.sort();
    runs
}

#[test]
fn same_seed_gives_same_run_despite_crashes_and_partitions() {
    let [one, other] = [(); 2].map(|()| simulate(&["--seeds", "20..24"]));
    let is_valid = [&one, &other].iter().all(|output| output.status.success());
    let (one, other) = (runs(&one), runs(&other));
    assert!(is_valid && one.len() == 4, "{one:#?} {other:#?}");
    assert_eq!(one, other);
    let digests: BTreeSet<&str> =
        one.iter().filter_map(|run| run.split([' ', ',']).nth(2)).collect();
    assert_eq!(digests.len(), 4, "different seeds must give different runs: {digests:?}");
    let zero_counts = [" 0 kills", " 0 power cuts", " 0 lost writes", " 0 partitions"];
    for zero_count in zero_counts {
        assert!(!one.iter().all(|run| run.contains(zero_count)), "every run reported{zero_count}");
    }
}

#[test]
fn standard_seeds_accept_every_command() {
    // No node leaves a simulated cluster, and none is restored from a backup. The others need a replayed level.
    let exceptions = ["ForgetNode", "AdvanceRestore", "ConfirmStep", "AppendStep", "PauseClocks"];
    let output = simulate(&["--seeds", "26"]);
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{text}");
    let missing = text.lines().find_map(|line| line.strip_prefix("never accepted: "));
    let missing = missing.expect("the summary lists the commands");
    assert!(
        missing.split_whitespace().all(|it| exceptions.contains(&it)),
        "never accepted: {missing}"
    );
}

#[test]
fn rejection_that_is_repeated_after_another_nodes_success_is_valid() {
    let output = simulate(&["--seed", "942548"]);
    assert!(output.status.success(), "{:#?}", runs(&output));
}

#[test]
fn invalid_seed_ranges_exit_with_code_2() {
    for seeds in ["5..5", "all", "3..x"] {
        assert_eq!(simulate(&["--seeds", seeds]).status.code(), Some(2), "{seeds}");
    }
}

fn assert_defect_is_found(defect: &str) {
    let output = simulate(&["--planted", defect, "--seeds", "100"]);
    assert!(output.status.success(), "{:#?}", runs(&output));
    let repro_suffix = format!(" PLANTED={defect}");
    let has_repro_command =
        |line: &String| line.contains("make sim SEED=") && line.ends_with(&repro_suffix);
    assert!(
        runs(&output).iter().any(has_repro_command),
        "the output must include the command to reproduce the failure"
    );
}

#[test]
fn unsynced_append_defect_is_detected() {
    assert_defect_is_found("append-unsynced");
}

#[test]
fn unsynced_vote_defect_is_detected() {
    assert_defect_is_found("vote-unsynced");
}

#[test]
fn duplicate_command_defect_is_detected() {
    assert_defect_is_found("repeated-as-new");
}
