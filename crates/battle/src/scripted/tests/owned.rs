//! Tests of a battle on its owner and on a node that follows it, in both replication modes.

use serverv2_machine::{DEFAULTS_LEVEL, StepRecord};

use super::*;
use crate::engine::owned::{Intent, NoStep, PreparedStep};
use crate::engine::{CallContext, Selection};
use crate::replica::Choice;

mod checkpoints;
mod crashes;
mod delivery;
mod limits;
mod patches;
mod prompts;

/// The last feature level at which a battle goes on after a mistake in its rules.
const LENIENT_LEVEL: u32 = DEFAULTS_LEVEL - 1;

/// The players take turns to say a word. `blind` breaks the opponent's view, and `trap` does so one move later. `calls`
/// counts the steps that an interpreter has run, and `count` shows it.
const WORDS: &str = "let calls = 0;
module.exports = {
  replicate: 'MODE',
  start: () => ({ words: [] }),
  choices: ({ words }, seat) => (seat === words.length % 2 ? ['pass', { $form: { type: 'string' } }] : []),
  choose({ words }, seat, word, tell) {
    calls += 1;
    words.push(word === 'count' ? calls : word);
    tell(1 - seat, 'ROLL', Math.random());
  },
  timeout: ({ words }) => void (calls += 1, words.at(-1) === 'trap' ? words.pop() : words.push('pass')),
  leave: ({ words }) => void words.push(calls),
  end: () => null,
  view({ words }, seat) {
    if (seat === 1 && (words.at(-1) === 'blind' || words.at(-2) === 'trap')) throw new Error('no view');
    return { words, seat };
  },
};";

struct Pair {
    source: String,
    owner: TestBattle,
    follower: TestBattle,
    inputs: Vec<NumberedInput>,
}

fn on_new_node(source: &str, level: u32) -> TestBattle {
    TestBattle::on(&ScriptedEngine::new(bundle(source)).unwrap(), level)
}

impl Pair {
    fn in_both_modes() -> [Self; 2] {
        ["choices", "state"].map(|mode| Self::new(WORDS.replace("MODE", mode)))
    }

    fn new(source: String) -> Self {
        Self::at_level(source, DEFAULTS_LEVEL)
    }

    fn at_level(source: String, level: u32) -> Self {
        let nodes = [(); 2].map(|()| on_new_node(&source, level));
        Self::started(source, nodes)
    }

    fn started(source: String, [owner, follower]: [TestBattle; 2]) -> Self {
        let mut pair = Self { source, owner, follower, inputs: Vec::new() };
        pair.append(Input::Ready(Seat::A), None);
        pair.append(Input::Ready(Seat::B), None);
        pair.play(Intent::Due);
        pair
    }

    fn word(&self, word: &str) -> Intent {
        Intent::Choice(
            self.owner.replica.progress().pending[0],
            json!(word).to_string().into(),
            Some(LogTime(self.owner.now)),
        )
    }

    fn prepare(&mut self, intent: Intent) -> Result<PreparedStep, NoStep> {
        let call = CallContext {
            now: LogTime(self.owner.now),
            wall: WallTime(0),
            input: self.owner.replica.last_input() + 1,
        };
        self.owner.replica.owned_mut().unwrap().prepare(intent, call, &[])
    }

    fn commit(&mut self, PreparedStep { input, step, transcript }: PreparedStep) {
        assert!(self.follower.replica.owned_mut().unwrap().follow(&transcript));
        self.append(input, Some(StepRecord::Owned(step)));
    }

    fn play(&mut self, intent: Intent) {
        let step = self.prepare(intent).unwrap();
        self.commit(step);
    }

    fn append(&mut self, input: Input, step: Option<StepRecord>) {
        let input = self.owner.numbered(input, step);
        if self.owner.replica.transcript_for(&input).is_some() {
            self.owner.replica.owned_mut().unwrap().begin_transcript(&[]);
        }
        self.owner.replica.consume(&input).unwrap();
        if let Some(transcript) = self.owner.replica.owned_mut().unwrap().take_transcript() {
            assert!(self.follower.replica.owned_mut().unwrap().follow(&transcript));
        }
        self.follower.replica.consume(&input).unwrap();
        assert_eq!(received(&self.follower), received(&self.owner));
        self.inputs.push(input);
    }

    fn words(&self) -> Value {
        self.follower.clients[1].copy.lock()["words"].clone()
    }

    fn seconds_left(&self, seat: Seat) -> Value {
        json!(
            self.follower.replica.timers(LogTime(self.owner.now), WallTime(0))[seat]
                .remaining_total_time
        )
    }
}

fn received(game: &TestBattle) -> [Vec<Value>; 2] {
    game.clients.each_ref().map(|it| it.received.lock().clone())
}

#[test]
fn step_runs_once_and_a_replay_shows_the_same() {
    for mut pair in Pair::in_both_modes() {
        pair.play(pair.word("count"));
        pair.owner.now += 30_000;
        pair.play(Intent::Due);
        pair.play(pair.word("count"));
        let mut rebuilt = on_new_node(&pair.source, DEFAULTS_LEVEL);
        rebuilt.replica.replay(&pair.inputs).unwrap();
        assert_eq!(received(&rebuilt), received(&pair.owner));
        pair.append(Input::Surrender(Seat::A), None);
        assert_eq!(pair.words(), json!([1, "pass", 3, 3]));
        assert_eq!(pair.follower.replica.end().unwrap(), pair.owner.replica.end().unwrap());
    }
}

#[test]
fn step_is_invisible_until_it_is_committed_and_can_be_discarded() {
    for mut pair in Pair::in_both_modes() {
        let before = received(&pair.owner);
        pair.prepare(pair.word("secret")).unwrap();
        for viewer in [Viewer::Player(Seat::B), Viewer::Spectator] {
            assert!(
                !json!(pair.owner.replica.battle().view(viewer)).to_string().contains("secret")
            );
        }
        assert_eq!(received(&pair.owner), before);
        pair.owner.replica.discard();
        let step = pair.prepare(pair.word("kept")).unwrap();
        pair.append(Input::RoundTrip { seat: Seat::B, ms: 9 }, None);
        pair.commit(step);
        assert_eq!(pair.words(), json!(["kept"]));
    }
}

#[test]
fn value_that_breaks_a_view_is_refused_and_a_state_that_does_fails_the_battle() {
    for mut pair in Pair::in_both_modes() {
        assert!(matches!(pair.prepare(pair.word("blind")), Err(NoStep::Refused(_))));
        pair.play(pair.word("trap"));
        assert_eq!(pair.words(), json!(["trap"]));
        pair.play(pair.word("innocent"));
        assert!(pair.follower.replica.error().unwrap().contains("no view"));
        assert_eq!(pair.follower.replica.progress().wake_at, None);
    }
}

#[test]
fn neither_a_suspension_nor_the_wait_for_a_commit_is_charged() {
    for mut pair in Pair::in_both_modes() {
        pair.owner.now += 9_000;
        pair.append(Input::Suspend { credit_ms: 3_000, failed_on: None }, None);
        let early = pair.word("early");
        pair.owner.now += 500_000;
        pair.append(Input::Resume, None);
        pair.play(early);
        assert_eq!(pair.seconds_left(Seat::A), 93.0);
        pair.owner.now += 2_000;
        let delayed = pair.word("delayed");
        pair.owner.now += 200_000;
        pair.play(delayed);
        assert_eq!(pair.seconds_left(Seat::B), 98.0);
    }
}

#[test]
fn choices_that_cannot_be_submitted_fail_the_battle() {
    let deep = "words.length ? [JSON.parse('['.repeat(130) + ']'.repeat(130))] : ['pass', ";
    let mut pair = Pair::new(WORDS.replace("MODE", "choices").replace("['pass', ", deep));
    pair.play(pair.word("pass"));
    assert!(pair.follower.replica.error().unwrap().contains("nested too deeply"));
}

#[test]
fn state_in_which_every_value_exceeds_the_limit_fails_the_battle() {
    let mut pair =
        Pair::new(WORDS.replace("MODE", "state").replace("calls += 1;", "while (words.length);"));
    pair.play(pair.word("first"));
    pair.play(pair.word("innocent"));
    assert!(pair.follower.replica.error().is_some());
}

#[test]
fn value_that_loses_data_is_refused_and_a_move_that_always_does_fails_the_battle() {
    let source = |lossy: &str| {
        let word = format!("{lossy} ? NaN : word");
        WORDS.replace("MODE", "state").replace("word === 'count' ? calls : word", &word)
    };
    let mut pair = Pair::new(source("word === '!'"));
    assert!(matches!(pair.prepare(pair.word("!")), Err(NoStep::Refused(_))));
    // No random value passes this `validate`, but an earlier choice does.
    let strict = "validate: (_, seat, word) => /^(sesame|!)$/.test(word) ? null : 'no', end:";
    let mut pair =
        Pair::new(source("word === '!'").replace("'pass', {", "{").replace("end:", strict));
    pair.play(pair.word("sesame"));
    assert!(matches!(pair.prepare(pair.word("!")), Err(NoStep::Refused(_))));
    let mut pair = Pair::new(source("true"));
    pair.play(pair.word("innocent"));
    assert!(pair.follower.replica.error().unwrap().contains("NaN at .words[0]"));

    let mut older = Pair::at_level(source("true"), LENIENT_LEVEL);
    older.play(older.word("innocent"));
    assert_eq!(older.words(), json!([null]));
}

#[test]
fn end_that_names_nobody_is_a_draw_only_in_an_older_battle() {
    for (level, is_decided) in [(LENIENT_LEVEL, true), (DEFAULTS_LEVEL, false)] {
        let source = WORDS.replace("MODE", "choices");
        let mut pair =
            Pair::at_level(source.replace("() => null", "(it) => it.words.length > 0"), level);
        pair.play(pair.word("last"));
        let mut rebuilt = on_new_node(&pair.source, level);
        rebuilt.replica.replay(&pair.inputs).unwrap();
        assert_eq!(rebuilt.replica.progress().result.unwrap().is_decided(), is_decided);
    }
}
