//! Tests of rules whose `validate` throws, or whose state has an object in two places.

use serverv2_machine::SAFEGUARDS_LEVEL;

use super::*;

const TYPO: &str = "state.wrods.no";

/// Starts battles in both modes whose `validate` evaluates this for a word that begins with `!`. It accepts `again` at any
/// time, and `first` and `second` once.
fn with_validate(body: &str, level: u32) -> [Pair; 2] {
    let is_new = "['first', 'second'].includes(word) && !state.words.includes(word)";
    let validate = format!(
        "validate(state, seat, word) {{ if (word[0] === '!') {body}; return word === 'again' || {is_new} }}, end:"
    );
    ["choices", "state"]
        .map(|mode| Pair::at_level(WORDS.replace("MODE", mode).replace("end:", &validate), level))
}

impl Pair {
    /// Submits a word that is refused, as the host does. Returns whether that has failed the battle.
    fn is_failed_by(&mut self, word: &str) -> bool {
        let (seat, text) = (self.owner.replica.progress().pending[0], json!(word).to_string());
        let choice = Choice { seat, selection: Selection::Own(text.clone().into()), prompt: None };
        let reason = match self.owner.replica.resolve(choice) {
            Err(InputResult::Refused(reason)) => reason.to_string(),
            _ => match self.prepare(self.word(word)) {
                Err(NoStep::Refused(reason)) => reason,
                _ => panic!("{word} is accepted"),
            },
        };
        if let Ok(step) = self.prepare(Intent::Refused(seat, text.into(), reason.into())) {
            self.commit(step);
        }
        self.follower.replica.error().is_some()
    }

    /// Lets this much time pass. Returns whether that has failed the battle.
    fn is_failed_after(&mut self, ms: u64) -> bool {
        self.owner.now += ms;
        self.play(Intent::Due);
        self.follower.replica.error().is_some()
    }

    fn fail_over(&mut self) {
        let next = on_new_node(&self.source, SAFEGUARDS_LEVEL);
        self.owner = TestBattle { now: self.owner.now, ..next };
        self.owner.replica.replay(&self.inputs).unwrap();
    }
}

#[test]
fn timeout_after_a_crash_of_validate_fails_the_battle() {
    // The turn time, and the total time.
    for (level, wait) in [(DEFAULTS_LEVEL, 30_000), (SAFEGUARDS_LEVEL, 200_000)] {
        for mut pair in with_validate(TYPO, level) {
            assert_eq!(["!a", "!b", "!c"].map(|word| pair.is_failed_by(word)), [false; 3]);
            assert!(pair.is_failed_after(wait));
            assert!(pair.follower.replica.error().unwrap().contains("validate() has crashed"));
        }
    }
    for mut pair in with_validate(TYPO, LENIENT_LEVEL) {
        assert!(!pair.is_failed_by("!a") && !pair.is_failed_after(30_000));
    }
}

#[test]
fn crash_of_validate_saves_nobody_who_has_a_known_move() {
    for mut pair in with_validate(TYPO, SAFEGUARDS_LEVEL) {
        pair.play(pair.word("again"));
        assert!(!pair.is_failed_by("!a") && !pair.is_failed_after(30_000));
    }
}

#[test]
fn other_exception_of_validate_saves_nobody_from_a_timeout() {
    for mut pair in with_validate("throw new Error('Illegal move')", SAFEGUARDS_LEVEL) {
        assert!(!pair.is_failed_by("!a") && !pair.is_failed_after(30_000));
        assert_eq!(pair.words(), json!(["pass"]));
    }
}

#[test]
fn crash_of_validate_outlasts_a_failover_but_not_the_prompt() {
    for mut pair in with_validate(TYPO, SAFEGUARDS_LEVEL) {
        assert!(!pair.is_failed_by("!a"));
        pair.play(pair.word("first"));
        pair.play(pair.word("second"));
        pair.fail_over();
        assert!(!pair.is_failed_after(30_000));
        assert_eq!(pair.words(), json!(["first", "second", "pass"]));
        assert!(!pair.is_failed_by("!b"));
        pair.fail_over();
        assert!(pair.is_failed_after(30_000));
    }
}

#[test]
fn third_crash_of_validate_fails_a_battle_without_clocks() {
    for Pair { source, .. } in with_validate(TYPO, SAFEGUARDS_LEVEL) {
        let nodes = [(); 2].map(|()| {
            let engine = ScriptedEngine::new(bundle(&source)).unwrap();
            TestBattle::with_clocks(&engine, SAFEGUARDS_LEVEL, Clocks::live(0, 0, 20_000))
        });
        let mut pair = Pair::started(source, nodes);
        assert_eq!(["!a", "!b", "!c"].map(|word| pair.is_failed_by(word)), [false, false, true]);
    }
}

#[test]
fn change_to_a_shared_object_fails_a_new_battle_also_after_a_failover() {
    let source = WORDS
        .replace("MODE", "state")
        .replace("({ words: [] })", "{ const words = []; return { words, same: words } }")
        .replace("'pass', { $form: { type: 'string' } }", "'pass'");
    let mut pair = Pair::at_level(source.clone(), SAFEGUARDS_LEVEL);
    pair.fail_over();
    pair.play(pair.word("pass"));
    assert!(pair.follower.replica.error().unwrap().contains("one object at .words and at .same"));

    let mut older = Pair::at_level(source, DEFAULTS_LEVEL);
    older.play(older.word("pass"));
    assert_eq!(older.words(), json!(["pass"]));
}
