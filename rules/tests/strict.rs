//! Tests that `rules test` fails on mistakes that a cluster tolerates, and reports its coverage.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

mod support;

use std::io::{self, Write};
use std::sync::Arc;

use serde_json::json;
use serverv2_rules::author::{BattleFile, ReplayOptions, TestOptions, TestResult, replay, test};
use serverv2_rules::workbench::Workbench;
use serverv2_rules::{Launch, Limits, Pool};

use support::{Battle, bundle, counting, pool};

fn run(pool: &Arc<Pool>, battles: u64, out: &mut dyn Write) -> (TestResult, Option<BattleFile>) {
    let directory = tempfile::tempdir().unwrap();
    let dir = directory.path().to_owned();
    let options =
        TestOptions { battles: Some(battles), seed: Some(1), dir, ..TestOptions::default() };
    let tested = test(pool, &options, out).unwrap();
    let recorded = tested.file.as_deref().map(|file| BattleFile::read(file).unwrap());
    (tested, recorded)
}

fn assert_passes(pool: &Arc<Pool>, battles: u64) -> String {
    let mut out = Vec::new();
    let (tested, _) = run(pool, battles, &mut out);
    let out = String::from_utf8(out).unwrap();
    assert_eq!(tested.problem, None, "{out}");
    out
}

#[test]
fn mistakes_tolerated_by_cluster_are_reported_and_replayable() {
    let secret = "start: () => ({ n: 0, word: 'amber' }), hidden: ({ word }) => [word]";
    let spectators = format!(
        "{secret}, spectators: true, view: ({{ n, word }}, viewer) => (viewer === 'spectator' ? word : n)"
    );
    let changes = format!("{secret}, view: () => ({{}}), changes: ({{ word }}) => [[['w'], word]]");
    for (members, expected) in [
        ("veiw: () => 1", "`veiw` but no `view`"),
        ("playerView: () => 1", "every viewer sees the whole state"),
        ("view: undefined", "`view` must be a function"),
        ("checkteam() {}", "no `checkTeam`"),
        ("turn: 'hidden'", "no `turns`"),
        ("continueTurn: () => true", "no `continuesTurn`"),
        ("Out: () => false", "no `out`"),
        ("team: [1]", "no `teams`"),
        ("wire: 'Battle'", "`wire` must be"),
        ("views: true", "`views` must be"),
        ("leave: 1", "`leave` must be a function"),
        ("save: (state) => state", "only one of save() and load()"),
        ("start: () => ({ n: 0, hands: [new Map()] })", "has a Map at .hands[0]"),
        ("start: () => ({ n: 0, seen: new Set() }), view: () => 1", "the state has a Set at .seen"),
        ("view: () => ({ hp: 0 / 0 })", "the result of view() for 0 has NaN at .hp"),
        ("view: () => [undefined]", "has undefined at [0]"),
        ("view: () => new (class Hand { get size() { return 1; } })()", "an instance of Hand"),
        ("choices: () => [{ at: new Date() }]", "a choice has an instance of Date"),
        (
            "choose(state, s, c, tell) { state.n += 1; tell(0, 'hit', [1 / 0]); }",
            "hit has Infinity",
        ),
        (
            "choose(state, s, c, tell) { state.n += 1; tell('all', 'TURN_ACTION'); }",
            "the server also sends",
        ),
        (
            "choose(state, s, c, tell) { state.n += 1; tell('all', 'BATTLE_END'); }",
            "but end() returns no result",
        ),
        ("choose: (state) => ({ ...state, n: state.n + 1 })", "choose() returns a new state"),
        ("end: ({ n }) => n > 1", "leaves the battle undecided"),
        ("end: ({ n }) => n > 1 && { winner: 0, raeson: 'x' }", "`raeson`"),
        ("teams: [1], checkTeam: () => ''", "checkTeam() must return nothing"),
        ("teams: [1], checkTeam: () => false", "checkTeam() rejects every team"),
        ("changes: () => [[['no', 'such'], 1]]", "has no such path"),
        ("save: () => ({}), load: () => ({ n: 0 })", "after save() and load()"),
        ("view(state) { state.n += 0.125; return 1; }", "when nobody looks"),
        (&spectators, "Spectators see"),
        (&changes, "the changes() for 'counted'"),
    ] {
        let pool = pool(&counting(members));
        Battle::started(&pool).choose("go").unwrap();
        let (tested, recorded) = run(&pool, 3, &mut io::sink());
        let problem = tested.problem.unwrap_or_else(|| panic!("{members} passes"));
        let text = problem.text(pool.bundle());
        assert!(text.contains(expected), "{members}: {text}");
        let Some(recorded) = recorded else { continue };
        let options = ReplayOptions { interactive: false, colours: false };
        let again = replay(&pool, &recorded, &options, &mut io::empty(), &mut io::sink()).unwrap();
        assert_eq!(
            again.problem.map(|problem| problem.title()),
            Some(problem.title()),
            "{members}"
        );
    }
}

#[test]
fn rules_that_save_may_keep_anything_in_their_state() {
    let members = "start: () => ({ n: 0, seen: new Set([1]) }), view: ({ n, seen }) => ({ n, seen: [...seen], no: undefined }),
        save: ({ n, seen }) => [n, ...seen], load: ([n, ...seen]) => ({ n, seen: new Set(seen) }),
        changes: ({ n }) => [[['n'], n]]";
    assert_passes(&pool(&counting(members)), 10);
}

#[test]
fn spectators_without_a_view_are_reported() {
    let view = "view: ({ n }, seat) => ({ n: seat === 1 ? null : n })";
    let out = assert_passes(&pool(&counting(view)), 2);
    assert!(out.contains("Spectators get no view") && out.contains("view.n\n"), "{out}");
    let out = assert_passes(&pool(&counting(&format!("{view}, spectators: true"))), 2);
    assert!(!out.contains("Spectators"), "{out}");
}

#[test]
fn members_that_only_resemble_an_export_are_no_mistake() {
    assert_passes(&pool(&counting("put() {}, turn: 3, suggests: 'tea'")), 2);
}

#[test]
fn workbench_shows_mistakes_tolerated_by_cluster() {
    for members in ["veiw: () => 1", "view: () => new Map()"] {
        let bench =
            Workbench::new(Launch::Thread, Ok(bundle(&counting(members))), Limits::default(), 0);
        assert!(!bench.scene().problems.is_empty(), "{members}");
    }
}

#[test]
fn distinct_teams_are_paired_first_in_each_accepting_rule_set() {
    let rules = counting(
        "teams: [1, 2, 3, 4], checkTeam: (team, { settings }) => (team > settings.most ? 'too large' : null),
         start([a, b], tell, { settings }) {
           if (a.team === b.team || Math.max(a.team, b.team) > settings.most) throw new Error('wrong teams');
           return { n: 0 };
         }",
    );
    let sets =
        [3, 2, 0].map(|most| json!({"id": format!("up_to_{most}"), "settings": {"most": most}}));
    let pool = Pool::with_rule_sets(
        Launch::Thread,
        bundle(&rules),
        Limits::default(),
        sets.iter().map(serverv2_rules::OrderedJson::of).collect(),
    );
    let out = assert_passes(&pool.unwrap(), 4);
    for gap in
        ["only 4 battles", "only 4 of 13 pairings", "no team for up_to_0", "checkTeam() rejects 4"]
    {
        assert!(out.contains(gap), "{out}");
    }
}

#[test]
fn giving_up_is_rare() {
    let rules = counting(
        "choices: (state, seat) => (seat === 0 ? ['go', { type: 'surrender' }] : ['resign']),
         choose(state, seat, choice) { state.n += choice === 'go' ? 1 : 100; },
         end: ({ n }) => n >= 10 && { winner: 0, reason: n > 99 ? 'gave_up' : 'played' }",
    );
    let (tested, _) = run(&pool(&rules), 50, &mut io::sink());
    assert!(tested.steps > 450, "{tested:?}");
}

#[test]
fn a_closed_pipe_does_not_hide_a_failure() {
    let (reader, mut writer) = io::pipe().unwrap();
    drop(reader);
    let (tested, _) = run(&pool(&counting("invariant: () => false")), 1, &mut writer);
    assert!(tested.problem.is_some());
}
