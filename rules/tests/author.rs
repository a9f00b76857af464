//! Tests of the author tools, on rules with each kind of problem and on recorded battles.
//!
//! The expected output is in `golden/`. `UPDATE_GOLDENFILES=1` regenerates it.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;

use goldenfile::Mint;
use serde_json::json;
use serverv2_rules::author::{
    Check, Checked, CreateError, FAILED, Recorded, Replay, Test, Tested, Wrong, check, create,
    replay, test, unloadable,
};
use serverv2_rules::record::{Deed, Moment, Played, Player, RECORD_FORMAT, Record, Step};
use serverv2_rules::{Bundle, Fault, Launch, Limits, Pool};

/// A game in which the player who takes the last of twelve coins wins. Each player has a secret word.
const COINS: &str = "\
// Rules.
const WORDS = ['amber', 'birch', 'cedar', 'delta'];
module.exports = {
  teams: ['calm', 'bold'],
  start(players, tell) {
    const state = { coins: 12, turn: 0, words: [WORDS[Math.floor(Math.random() * 2)], WORDS[2]] };
    tell('all', 'begun', { coins: state.coins });
    return state;
  },
  choices: (state, seat) => (state.turn === seat ? [1, 2, 3].filter((n) => n <= state.coins).map((take) => ({ take })) : []),
  choose(state, seat, { take }, tell) {
    state.coins -= take;
    state.turn = 1 - seat;
    tell('all', 'took', { seat, take });
  },
  end: ({ coins, turn }) => (coins === 0 ? { winner: 1 - turn, reason: 'last_coin' } : null),
  view: ({ coins, words }, viewer) => ({ coins, word: words[viewer] ?? null }),
  invariant: ({ coins }) => coins >= 0 || `there are ${coins} coins`,
  hidden: ({ words }, seat) => [words[1 - seat]],
};
";

fn pool(source: &str) -> Arc<Pool> {
    let (id, version, file) = ("coins".into(), "1.0.0".into(), "rules.js".into());
    let bundle = Bundle { id, version, file, source: source.into(), ..Bundle::default() };
    Pool::new(Launch::Thread, Arc::new(bundle), Limits::default()).unwrap()
}

/// Returns the game with one piece of its source replaced.
fn changed(from: &str, to: &str) -> Arc<Pool> {
    assert_eq!(COINS.matches(from).count(), 1, "{from}");
    pool(&COINS.replace(from, to))
}

/// Tests `battles` battles and returns the result and the output, with the directory replaced by `PACK`.
fn tested(pool: &Arc<Pool>, folder: &Path, battles: u64) -> (Tested, String) {
    let options = Test {
        battles: Some(battles),
        seconds: 0,
        seed: Some(1),
        folder: folder.to_owned(),
        colours: false,
    };
    let mut out = Vec::new();
    let tested = test(pool, &options, &mut out).unwrap();
    let out = String::from_utf8(out).unwrap();
    assert!(out.lines().all(|line| line.chars().count() <= 100), "{out}");
    (tested, out.replace(&*folder.to_string_lossy(), "PACK"))
}

fn replayed(pool: &Arc<Pool>, recorded: &Recorded, typed: Option<&str>) -> (Option<Wrong>, String) {
    let options = Replay { interactive: typed.is_some(), colours: false };
    let mut out = Vec::new();
    let replayed =
        replay(pool, recorded, &options, &mut typed.unwrap_or_default().as_bytes(), &mut out)
            .unwrap();
    (replayed.wrong, String::from_utf8(out).unwrap())
}

/// Records a battle in which both players take three coins each turn.
fn battle(pool: &Arc<Pool>) -> Recorded {
    let player = |id: &str, name: &str, team: &str| Player {
        id: id.into(),
        name: name.into(),
        team: team.into(),
    };
    let moment = |draw: u32| Moment { draw, at: 1_000 * u64::from(draw) };
    let step = |place: u32| Step {
        moment: moment(2 + place),
        seat: place as usize % 2,
        deed: Deed::Choose(json!({"take": 3})),
        reason: None,
    };
    let record = Record {
        format: RECORD_FORMAT,
        rules: Played::from(&**pool.bundle()),
        seed: "5".repeat(32),
        players: [player("1", "Ann", "calm"), player("2", "Bob", "bold")],
        rule_set: None,
        start: moment(1),
        steps: (0..4).map(step).collect(),
        fault: None,
    };
    Recorded::played(pool, record).unwrap()
}

fn golden(name: &str, text: &str) {
    Mint::new("tests/golden").new_goldenfile(name).unwrap().write_all(text.as_bytes()).unwrap();
}

/// Asserts that the test finds the problem, and returns the number of steps in the shrunk battle.
fn found(name: &str, pool: &Arc<Pool>, is: impl Fn(&Wrong) -> bool) -> usize {
    let folder = tempfile::tempdir().unwrap();
    let (tested, out) = tested(pool, folder.path(), 200);
    let wrong = tested.wrong.unwrap_or_else(|| panic!("{name} was not found: {out}"));
    assert!(is(&wrong), "{name}: {wrong:?}");
    let recorded = Recorded::read(tested.file.as_deref().unwrap()).unwrap();
    assert_eq!(Some(&recorded.record), tested.record.as_ref(), "{name}");
    assert_eq!(recorded.record.fault, Some(wrong.text(pool.bundle())), "{name}");
    // Replaying the file shows the same problem. Compare titles only, because a loop is interrupted at a different
    // position each time.
    let (again, _) = replayed(&pool.afresh().unwrap(), &recorded, None);
    assert_eq!(again.map(|wrong| wrong.title()), Some(wrong.title()), "{name}");
    recorded.record.steps.len()
}

#[test]
fn each_kind_of_fault_is_found_and_shown_by_a_battle_of_a_few_steps() {
    type Is = fn(&Wrong) -> bool;
    let faults: [(&str, &str, Is, usize); 7] = [
        (
            "state.turn = 1",
            "if (state.coins === 5) state.gone.x = 1; state.turn = 1",
            |wrong| matches!(wrong, Wrong::Fault(Fault::Thrown { message, .. }) if message.starts_with("TypeError")),
            3,
        ),
        (
            "return state;",
            "return state.gone.x;",
            |wrong| matches!(wrong, Wrong::Fault(Fault::Thrown { .. })),
            0,
        ),
        (
            "n <= state.coins",
            "n <= state.coins + 1",
            |wrong| matches!(wrong, Wrong::Invariant(said) if said == "there are -1 coins"),
            5,
        ),
        (
            "words[viewer] ?? null",
            "coins < 6 ? words.join('-') : null",
            |wrong| matches!(wrong, Wrong::Shown { place, .. } if place == "their view at word"),
            3,
        ),
        (
            "{ seat, take }",
            "{ seat, all: [{ [state.words[take - 1]]: 1 }] }",
            |wrong| matches!(wrong, Wrong::Shown { place, .. } if place.starts_with("the message 'took' at all[0].")),
            1,
        ),
        (
            "state.turn = 1 - seat",
            "state.turn = state.coins === 4 ? 2 : 1 - seat",
            |wrong| *wrong == Wrong::Stuck,
            3,
        ),
        (
            "({ take })",
            "({ take, why: 'x'.repeat(state.coins < 9 ? 2000 : 0) })",
            |wrong| matches!(wrong, Wrong::LongChoice { bytes: 2_019, .. }),
            2,
        ),
    ];
    for (from, to, is, steps) in faults {
        assert!(found(to, &changed(from, to), is) <= steps, "{to}");
    }
}

#[test]
fn a_battle_without_an_end_is_found() {
    let endless = changed("state.coins -= take", "state.coins += 0");
    assert_eq!(found("no end", &endless, |wrong| *wrong == Wrong::Endless), 5_000);
}

#[test]
fn a_call_without_an_end_is_found() {
    let hangs =
        changed("state.turn = 1", "while (state.coins === 9) state.turn = 1; state.turn = 1");
    assert_eq!(
        found("a loop", &hangs, |wrong| matches!(wrong, Wrong::Fault(Fault::TooLong(_)))),
        1
    );
}

#[test]
fn what_is_kept_outside_the_state_is_found_whatever_it_does() {
    let is_unsteady = |wrong: &Wrong| matches!(wrong, Wrong::Unsteady { .. });
    let outside =
        |from: &str, to: &str| pool(&format!("let kept = 0;\n{}", COINS.replace(from, to)));
    // Three globals: one that keeps counting, one that each battle resets, and one that only carries a value between
    // two choices.
    let counts = outside("{ coins: 12,", "{ coins: 12, number: (kept += 1),");
    assert_eq!(found("a number", &counts, is_unsteady), 0);
    let begins = COINS.replace("const state =", "kept = 0; const state =");
    let begins = pool(&format!(
        "let kept = 0;\n{}",
        begins.replace("state.coins -= take;", "state.sum = kept += take; state.coins -= take;")
    ));
    assert!(found("a sum", &begins, is_unsteady) <= 2);
    let passes =
        outside("state.coins -= take;", "state.coins -= take; state.last = kept; kept = take;");
    assert!(found("the last choice", &passes, is_unsteady) <= 1);
}

#[test]
fn what_is_left_over_from_many_battles_is_said_to_be() {
    let folder = tempfile::tempdir().unwrap();
    let pool = pool(&format!(
        "let kept = 0;\n{}",
        COINS.replace("const state =", "if ((kept += 1) > 90) throw 'full'; const state =")
    ));
    let (tested, out) = tested(&pool, folder.path(), 200);
    assert!(matches!(tested.wrong, Some(Wrong::Fault(_))), "{out}");
    assert!(out.contains("not when the battle is played alone"), "{out}");
    let recorded = Recorded::read(&folder.path().join(FAILED)).unwrap();
    let (wrong, out) = replayed(&pool.afresh().unwrap(), &recorded, None);
    assert_eq!(wrong, None);
    assert!(
        out.contains("No problem found in this replay. The recorded problem was: The rules throw an exception"),
        "{out}"
    );
}

#[test]
fn the_same_seed_finds_the_same_and_says_it_in_the_same_words() {
    let pool = changed("words[viewer] ?? null", "coins < 6 ? words.join('-') : null");
    let folder = tempfile::tempdir().unwrap();
    let (first, out) = tested(&pool, folder.path(), 200);
    golden("test.txt", &out);
    let (second, again) = tested(&pool.afresh().unwrap(), folder.path(), 200);
    assert_eq!((first.record, out), (second.record, again));
}

#[test]
fn what_both_players_brought_is_no_secret() {
    let both = COINS.replace("['calm', 'bold']", "[['amber', 'birch'], ['cedar']]");
    let both = both.replace("words[viewer] ?? null", "words.slice(0, 1)");
    let folder = tempfile::tempdir().unwrap();
    let (tested, out) = tested(&pool(&both), folder.path(), 50);
    let Some(Wrong::Shown { seat: 1, .. }) = tested.wrong else { panic!("{out}") };
    assert_eq!(tested.record.unwrap().players[1].team, json!(["cedar"]), "{out}");
}

#[test]
fn good_rules_pass_and_what_happened_is_counted() {
    let folder = tempfile::tempdir().unwrap();
    let (tested, out) = tested(&pool(COINS), folder.path(), 50);
    assert_eq!((tested.wrong, tested.battles, tested.file), (None, 50, None), "{out}");
    assert!(tested.steps > 200, "{out}");
    for part in [
        "✓ No problems found in 50 battles with ",
        "  winners   player 0 ",
        "  ends      last_coin 100 %",
    ] {
        assert!(out.contains(part), "{out}");
    }
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[test]
fn rules_that_cannot_be_loaded_name_the_line() {
    let source = COINS.replace("const state = {", "const state = {{");
    let (id, version, file) = ("coins".into(), "1.0.0".into(), "rules.js".into());
    let bundle = Bundle { id, version, file, source: source.into(), ..Bundle::default() };
    let launched = Pool::new(Launch::Thread, Arc::new(bundle.clone()), Limits::default());
    let fault = launched.err().unwrap();
    let mut out = Vec::new();
    unloadable(&bundle, &fault, false, &mut out).unwrap();
    let out = String::from_utf8(out).unwrap();
    assert!(out.starts_with("✗ coins 1.0.0 failed to load\n\n  SyntaxError: "), "{out}");
    assert!(out.contains("▸     6 │     const state = {{ coins: 12"), "{out}");
}

#[test]
fn a_replay_tells_all_steps_with_what_changed() {
    let pool = pool(COINS);
    let recorded = battle(&pool);
    let (wrong, out) = replayed(&pool, &recorded, None);
    assert_eq!(wrong, None);
    golden("replay.txt", &out);
}

#[test]
fn who_steps_through_a_battle_may_look_at_all_and_play_on_from_anywhere() {
    let pool = changed("state.turn = 1", "if (take === 1) state.gone.x = 1; state.turn = 1");
    let folder = tempfile::tempdir().unwrap();
    let [file, other] = ["mine.json", "other.txt"].map(|name| folder.path().join(name));
    fs::write(&other, "somebody's").unwrap();
    let typed = format!(
        "\n2\nb\n9\nv 1\nv state\nv 7\nc\nc 0 1\nc 1 2\nc 0 1\nc\nw {}\nw {}\nw\n\nwhat\nq\nnot read",
        file.display(),
        other.display()
    );
    let (wrong, out) = replayed(&pool, &battle(&pool), Some(&typed));
    assert_eq!(wrong, None, "the recorded battle has no problem");
    golden("steps.txt", &out.replace(&*folder.path().to_string_lossy(), "PACK"));
    assert_eq!(fs::read_to_string(&other).unwrap(), "somebody's");
    let recorded = Recorded::read(&file).unwrap();
    assert_eq!(recorded.record.steps.len(), 3);
    let (wrong, _) = replayed(&pool, &recorded, Some(""));
    assert!(matches!(wrong, Some(Wrong::Fault(Fault::Thrown { .. }))), "{wrong:?}");
}

#[test]
fn new_rules_are_tried_on_the_battles_of_a_folder() {
    let old = pool(COINS);
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, bytes: &[u8]| fs::write(folder.path().join(name), bytes).unwrap();
    let whole = battle(&old);
    let text = whole.text().unwrap();
    write("1.json", text.as_bytes());
    // Encodings used by Windows editors and by PowerShell.
    write("2 crlf.json", format!("\u{feff}{}", text.replace('\n', "\r\n")).as_bytes());
    let wide: Vec<u8> =
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    write("3 utf-16.json", &wide);
    let mut known = whole;
    known.outcome = None;
    write("4 without outcome.json", known.text().unwrap().as_bytes());
    known.record.fault = Some("It was wrong.".into());
    write("5 with a fault.json", known.text().unwrap().as_bytes());
    write("6 newer.json", text.replace("\"format\": 1", "\"format\": 2").as_bytes());
    write("7 cut.json", &text.as_bytes()[..300]);
    write("8 seat.json", text.replace("\"seat\":1", "\"seat\":7").as_bytes());
    write("9 other.json", b"[1, 2]");
    write("notes.txt", b"nobody reads this");

    let mut all = String::new();
    let mut tried = |name: &str, file: &str, pool: &Arc<Pool>, before: Option<&Arc<Pool>>| {
        let mut out = Vec::new();
        let options = Check { against: folder.path().join(file), colours: false };
        let checked = check(pool, before, &options, &mut out).unwrap();
        all += &format!("== {name}\n{}\n", String::from_utf8(out).unwrap());
        checked
    };
    let counted =
        |fine, different, failing, unreadable| Checked { fine, different, failing, unreadable };
    assert_eq!(tried("the same rules", "", &old, None), counted(5, 0, 0, 4));
    for (name, from, to, expected) in [
        ("other messages", "{ seat, take }", "{ seat, took: take }", counted(0, 1, 0, 0)),
        ("another winner", "winner: 1 - turn", "winner: turn", counted(0, 1, 0, 0)),
        ("an earlier end", "coins === 0 ?", "coins < 6 ?", counted(0, 1, 0, 0)),
        ("other choices", "[1, 2, 3]", "[1, 2]", counted(0, 1, 0, 0)),
        ("a fault", "coins >= 0 ||", "coins > 4 ||", counted(0, 0, 1, 0)),
    ] {
        assert_eq!(tried(name, "1.json", &changed(from, to), None), expected, "{name}");
    }
    // A battle exported from a server has no outcome, but the original rules can compute it.
    let other = changed("winner: 1 - turn", "winner: turn");
    let file = "4 without outcome.json";
    let checked = tried("another winner, with the rules of before", file, &other, Some(&old));
    assert_eq!(checked, counted(0, 1, 0, 0));
    assert_eq!(tried("with others", file, &other, Some(&other)), counted(1, 0, 0, 0));
    golden("check.txt", &all);
}

#[test]
fn a_replay_by_other_rules_says_where_they_part() {
    let recorded = battle(&pool(COINS));
    let (_, out) = replayed(&changed("{ seat, take }", "{ seat, take: -take }"), &recorded, None);
    assert!(out.contains("It was recorded with different rules"), "{out}");
    assert!(out.contains("The replay diverges at step 1: took.take: 3 → -3"), "{out}");
    let (_, out) = replayed(&changed("[1, 2, 3]", "[1, 2]"), &recorded, Some("1\n\n"));
    assert!(
        out.contains("The replay diverges at step 1, which is not offered: player 0 chooses {take: 3}"),
        "{out}"
    );
    assert!(out.contains("the battle cannot continue as recorded"), "{out}");
}

#[test]
fn a_new_game_is_named_after_its_folder_and_plays() {
    let folder = tempfile::tempdir().unwrap();
    let game = folder.path().join("games/Tide Pool");
    let mut out = Vec::new();
    create(&game, false, &mut out).unwrap();
    let read = |name: &str| fs::read_to_string(game.join(name)).unwrap();
    assert!(read("pack.json").contains("\"id\": \"tide-pool\""));
    assert!(read("package.json").contains("\"name\": \"tide-pool\""));
    assert!(read("README.md").starts_with("# Tide Pool\n"));
    let out = String::from_utf8(out).unwrap();
    assert!(out.contains(&format!("serverv2 rules test '{}'", game.display())), "{out}");
    let (tested, out) = tested(&pool(&read("rules.js")), folder.path(), 20);
    assert_eq!((tested.wrong, tested.battles), (None, 20), "{out}");

    let refused = create(&game, false, &mut Vec::new()).unwrap_err();
    assert!(matches!(refused, CreateError::NotEmpty(..)), "{refused}");
    assert!(refused.to_string().contains("Tide Pool is not empty: it contains "), "{refused}");
}

#[test]
fn a_game_that_cannot_be_written_leaves_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file");
    fs::write(&file, "").unwrap();
    for place in [file.join("game"), folder.path().join("a/b").join("x".repeat(300))] {
        let refused = create(&place, false, &mut Vec::new()).unwrap_err();
        assert!(matches!(refused, CreateError::Unwritable(..)), "{refused}");
    }
    let left: Vec<_> =
        fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left, ["file"]);
}

#[test]
fn colours_come_only_when_they_are_wanted_and_never_from_players() {
    let pool = pool(COINS);
    let mut recorded = battle(&pool);
    recorded.record.players[0].name = "\u{1b}[31mAnn\u{202e}".into();
    let told = |colours| {
        let mut out = Vec::new();
        let options = Replay { interactive: false, colours };
        replay(&pool, &recorded, &options, &mut &b""[..], &mut out).unwrap();
        String::from_utf8(out).unwrap()
    };
    assert!(told(true).contains("\u{1b}[36mplayer 0\u{1b}[0m"));
    assert!(!told(false).contains(['\u{1b}', '\u{202e}']));
    assert!(!told(true).contains("\u{1b}[31mAnn"));
}
