//! Tests of steps that were stored before their battle had an owner. The rules keep a counter outside their state, so that
//! no two runs are alike.

use serverv2_machine::{Fingerprint, StepRecord};

use super::*;
use crate::engine::CallContext;
use crate::engine::owned::{Intent, NoStep, PreparedStep};

/// Rules whose cards are numbered by a counter. Only its owner sees a card, until they `show` it. `wait` does nothing.
const CARDS: &str = "let ids = 0;
module.exports = {
  start: () => ({ hands: [[], []], turn: 0 }),
  choices: (state, seat) => (seat === state.turn % 2 ? ['draw', 'show', 'wait', 'throw', { $form: { type: 'integer' } }] : []),
  validate: (state, seat, id) => state.hands[seat].includes(id) || 'You have no such card.',
  choose(state, seat, choice, tell) {
    if (choice === 'throw') throw new Error('thrown on purpose');
    if (choice === 'draw') state.hands[seat].push(ids += 1);
    if (choice === 'show') tell('all', 'shown', ids += 1);
    if (typeof choice === 'number') state.hands[seat] = state.hands[seat].filter((id) => id !== choice);
    state.turn += 1;
  },
  end: () => null,
  view: (state, viewer) => ({ hand: state.hands[viewer] ?? [] }),
};";

fn engine(members: &str) -> ScriptedEngine {
    ScriptedEngine::new(bundle(&CARDS.replace("  end:", &format!("{members} end:")))).unwrap()
}

impl TestBattle {
    pub(super) fn numbered(&mut self, input: Input, step: Option<StepRecord>) -> NumberedInput {
        self.now += 1_000;
        let number = self.replica.last_input() + 1;
        let input = NumberedInput::new(number, LogTime(self.now), WallTime(0), input);
        NumberedInput { step: Added(step.map(Arc::new)), ..input }
    }

    /// Plays these choices in turns, and returns all inputs with their fingerprints.
    fn confirmed(&mut self, choices: &[Value]) -> Vec<NumberedInput> {
        let seats = [Seat::A, Seat::B].into_iter().cycle();
        let moves = seats.zip(choices).map(|(seat, it)| Input::Select(seat, it.to_string().into()));
        let play = |input| {
            let mut input = self.numbered(input, None);
            self.replica.consume(&input).unwrap();
            let fingerprint = self.replica.fingerprint_of(input.number);
            *input.step = fingerprint.map(|it| Arc::new(StepRecord::Fingerprint(it)));
            input
        };
        [Seat::A, Seat::B].map(Input::Ready).into_iter().chain(moves).map(play).collect()
    }

    fn prepare(&mut self, intent: Intent) -> Result<PreparedStep, NoStep> {
        let input = self.replica.last_input() + 1;
        let call = CallContext { now: LogTime(self.now), wall: WallTime(0), input };
        self.replica.owned_mut().unwrap().prepare(intent, call, &[])
    }

    fn prepare_choice(&mut self, seat: Seat, choice: &Value) -> Result<PreparedStep, String> {
        match self.prepare(Intent::Choice(seat, choice.to_string().into(), Some(LogTime(self.now))))
        {
            Err(NoStep::Refused(reason)) => Err(reason),
            prepared => Ok(prepared.unwrap()),
        }
    }

    /// Consumes a step that is stored with only its result.
    fn commit(&mut self, PreparedStep { input, step, .. }: PreparedStep) -> NumberedInput {
        let input = self.numbered(input, Some(StepRecord::Result(step.result)));
        self.replica.consume(&input).unwrap();
        input
    }

    fn step(&mut self, seat: Seat, choice: &Value) -> NumberedInput {
        let step = self.prepare_choice(seat, choice).unwrap();
        self.commit(step)
    }

    fn deadline(&mut self) -> NumberedInput {
        self.now = self.now.max(self.replica.progress().wake_at.unwrap().0);
        let step = self.prepare(Intent::Due).unwrap();
        self.commit(step)
    }

    /// Starts a battle that stores results, and returns its inputs.
    fn with_results(engine: &ScriptedEngine) -> (Self, Vec<NumberedInput>) {
        let mut game = Self::on(engine, OWNERLESS_LEVEL);
        let mut inputs = game.confirmed(&[]);
        inputs.push(game.deadline());
        (game, inputs)
    }

    fn hand(&self, seat: Seat) -> Value {
        json!(self.replica.battle().view(Viewer::Player(seat)))["hand"].take()
    }
}

#[test]
fn replica_that_shows_something_else_fails_and_sends_nothing_of_it() {
    for (choice, part) in [("draw", "a player's view"), ("show", "the messages")] {
        let engine = engine("");
        let inputs = TestBattle::on(&engine, OWNERLESS_LEVEL).confirmed(&[json!(choice)]);
        let mut other = TestBattle::on(&engine, OWNERLESS_LEVEL);
        other.replica.replay(&inputs).unwrap();
        let error = other.replica.error().unwrap();
        assert!(error.contains(part) && error.ends_with("at input 3"), "{error}");
        assert_eq!(other.clients[0].types(), ["BATTLE_START", "TURN_ACTION"]);
        assert_eq!((other.hand(Seat::A), other.replica.end()), (Value::Null, None));
    }
}

#[test]
fn replay_compares_a_view_that_an_absent_player_has_seen_only_once() {
    let peek =
        "...{ view: (state, viewer) => ({ hand: state.turn === 1 && state.hands[viewer] }) },";
    let engine = || {
        let source = CARDS.replace("\n};", &format!("\n  {peek}\n}};"));
        ScriptedEngine::new(bundle(&source)).unwrap()
    };
    let (first, choices) = (engine(), [json!("draw"), json!("wait"), json!("wait")]);
    let inputs = TestBattle::on(&first, OWNERLESS_LEVEL).confirmed(&choices);
    for (engine, has_diverged) in [(first, true), (engine(), false)] {
        let mut other = TestBattle::on(&engine, OWNERLESS_LEVEL);
        other.replica.detach(Seat::A, other.clients[0].id());
        other.replica.replay(&inputs).unwrap();
        assert_eq!(other.replica.has_diverged(), has_diverged);
    }
}

#[test]
fn replay_notices_an_acknowledged_value_that_it_refuses() {
    let (engine, choices) = (engine(""), [json!("draw"), json!("wait"), json!(1)]);
    let mut inputs = TestBattle::on(&engine, OWNERLESS_LEVEL).confirmed(&choices);
    for input in &mut inputs {
        let events = Fingerprint { views: [None; 2].into(), ..input.fingerprint() };
        *input.step = Some(Arc::new(StepRecord::Fingerprint(events)));
    }
    let mut other = TestBattle::on(&engine, OWNERLESS_LEVEL);
    other.replica.replay(&inputs).unwrap();
    assert!(other.replica.error().unwrap().ends_with("at input 5"));
}

#[test]
fn stored_results_give_every_replica_the_same_battle() {
    let engine = engine("replicate: 'state', views: 'message',");
    let (mut game, mut inputs) = TestBattle::with_results(&engine);
    game.prepare_choice(Seat::A, &json!("draw")).unwrap();
    game.replica.discard();
    assert_eq!(game.hand(Seat::A), json!([]), "a step that is never committed changes nothing");
    inputs.push(game.step(Seat::A, &json!("draw")));
    inputs.push(game.deadline());
    assert_eq!(game.prepare_choice(Seat::A, &json!(1)).err().unwrap(), "You have no such card.");
    inputs.extend([game.step(Seat::A, &json!(2)), game.step(Seat::B, &json!("show"))]);
    assert_eq!([Seat::A, Seat::B].map(|seat| game.hand(seat)), [json!([]), json!([3])]);

    let mut other = TestBattle::on(&engine, OWNERLESS_LEVEL);
    other.replica.replay(&inputs).unwrap();
    other.check_copies();
    assert_eq!(*other.clients[1].received.lock(), *game.clients[1].received.lock());
    assert_eq!(other.replica.battle().record(), game.replica.battle().record());
}

#[test]
fn battle_from_before_the_feature_level_runs_its_choices() {
    let mut game = TestBattle::on(&engine("replicate: 'state',"), 0);
    game.start();
    assert_eq!(game.choose(Seat::A, &json!("draw")), ChoiceResult::Accepted);
    assert!(game.replica.battle().record().unwrap().contains(r#""format":1"#));
}

#[test]
fn stored_battle_continues_with_an_owner_and_replays_to_the_same_end() {
    for (level, mode) in [(0, "choices"), (0, "state"), (12, "choices"), (13, "state")] {
        let on_new_node = || TestBattle::on(&engine(&format!("replicate: '{mode}',")), level);
        let mut game = on_new_node();
        let mut inputs = game.confirmed(&[]);
        if game.replica.progress().pending.is_empty() {
            inputs.extend([game.deadline(), game.step(Seat::A, &json!("draw"))]);
        } else {
            inputs.push(game.numbered(Input::Select(Seat::A, r#""draw""#.into()), None));
            game.replica.consume(&inputs[2]).unwrap();
        }
        let PreparedStep { input, step, .. } =
            game.prepare_choice(Seat::B, &json!("draw")).unwrap();
        for (input, record) in
            [(input, StepRecord::Owned(step)), (Input::Surrender(Seat::A), StepRecord::NoStep)]
        {
            inputs.push(game.numbered(input, Some(record)));
            game.replica.consume(inputs.last().unwrap()).unwrap();
        }
        assert_eq!([Seat::A, Seat::B].map(|seat| game.hand(seat)), [json!([1]), json!([2])]);

        let mut other = on_new_node();
        other.replica.replay(&inputs).unwrap();
        assert_eq!(other.replica.end().unwrap(), game.replica.end().unwrap());
        assert_eq!(*other.clients[1].received.lock(), *game.clients[1].received.lock());
    }
}

#[test]
fn timeout_that_was_computed_too_early_is_ignored() {
    let (mut game, _) = TestBattle::with_results(&engine("replicate: 'state',"));
    game.now += 30_000;
    let early = game.prepare(Intent::Due).unwrap();
    game.now -= 30_000;
    game.commit(early);
    assert_eq!(game.replica.progress().pending, [Seat::A]);
    game.step(Seat::A, &json!("draw"));
    assert_eq!(game.hand(Seat::A), json!([2]));
}

#[test]
fn exception_in_a_computed_step_fails_the_battle_unless_it_is_in_validate() {
    let engine = engine("replicate: 'state', validate() { throw new TypeError('a secret'); },");
    let (mut game, _) = TestBattle::with_results(&engine);
    assert!(
        game.prepare_choice(Seat::A, &json!(1))
            .err()
            .unwrap()
            .starts_with("The rules cannot check")
    );
    game.step(Seat::A, &json!("throw"));
    let error = game.replica.error().unwrap();
    assert!(error.starts_with("Error: thrown on purpose\n    at choose (rules.js:7:"), "{error}");
    assert!(game.replica.battle().record().unwrap().contains(r#""choose":"throw""#));
}

#[test]
fn validate_does_not_draw_from_the_stream_of_a_computed_step() {
    let hands = ["true", "Math.random() < 2"].map(|check| {
        let engine = engine(&format!(
            "replicate: 'state', validate: () => {check},
             choose(state, seat) {{ state.hands[seat].push(Math.random()); }},"
        ));
        let (mut game, _) = TestBattle::with_results(&engine);
        game.step(Seat::A, &json!(1));
        game.hand(Seat::A)
    });
    assert_eq!(hands[0], hands[1]);
}
