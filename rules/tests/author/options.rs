//! Tests of `rules test` beyond a single failure.

use serverv2_rules::author::{TestOptions, test};

use super::{modified_game, tested};

#[test]
fn keep_going_reports_each_problem_once_with_any_number_of_jobs() {
    let bugs = "if (take === 1) throw new Error('one');\nif (take === 2) throw new Error('two');\nstate.coins -= take;";
    let (pool, dir) = (modified_game("state.coins -= take;", bugs), tempfile::tempdir().unwrap());
    let [serial, parallel] = [1, 3].map(|jobs| {
        let (dir, mut out) = (dir.path().to_owned(), Vec::new());
        let options = TestOptions {
            battles: Some(20),
            seed: Some(1),
            dir,
            jobs,
            keep_going: true,
            ..TestOptions::default()
        };
        assert!(test(&pool, &options, &mut out).unwrap().problem.is_some());
        String::from_utf8(out).unwrap()
    });
    assert!(serial.ends_with(" battles failed, with 2 problems\n"), "{serial}");
    assert_eq!(serial.lines().last(), parallel.lines().last());
    assert!(dir.path().join("failed-battle-2.json").is_file());
}

#[test]
fn locale_function_is_reported_without_failing() {
    let pool = modified_game("// Rules.", "\nconst order = (a, b) => a.localeCompare(b);");
    let (result, out) = tested(&pool, tempfile::tempdir().unwrap().path(), 1);
    assert!(result.problem.is_none());
    assert!(out.contains("localeCompare ignores") && out.contains("(rules.js:2:26)"), "{out}");
}
