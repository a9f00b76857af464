//! Tests of rules that keep a counter outside their state, so that no two runs are alike.

use serverv2_machine::{Command, Fingerprint, SessionKey, StepRecord};

use super::*;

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
            let (mut input, sent) = (self.numbered(input, None), self.clients[0].types());
            self.replica.compute(&input).unwrap();
            assert_eq!(self.clients[0].types(), sent, "nothing is sent before the confirmation");
            let fingerprint = self.replica.unsettled().map(|(_, fingerprint)| fingerprint);
            self.replica.settle(fingerprint);
            *input.step = fingerprint.map(|it| Arc::new(StepRecord::Fingerprint(it)));
            input
        };
        [Seat::A, Seat::B].map(Input::Ready).into_iter().chain(moves).map(play).collect()
    }

    /// Consumes the input that a command would append.
    fn commit(&mut self, command: Command) -> NumberedInput {
        let input = match command {
            Command::AppendStep(it) => self.numbered(it.input, Some(StepRecord::Result(it.result))),
            Command::AppendInput(it) => self.numbered(it.input, None),
            _ => self.numbered(Input::Tick, None),
        };
        self.replica.consume(&input).unwrap();
        input
    }

    fn command(&mut self, seat: Seat, choice: &Value) -> Result<Command, String> {
        let player = self.replica.setup().players[seat].player;
        let session = SessionKey { player, session: "session".parse().unwrap() };
        let input = Input::Select(seat, choice.to_string().into());
        self.replica.command_for(session, input, (LogTime(self.now), WallTime(0)))
    }

    fn step(&mut self, seat: Seat, choice: &Value) -> NumberedInput {
        let command = self.command(seat, choice).unwrap();
        self.commit(command)
    }

    fn deadline(&mut self) -> NumberedInput {
        self.now = self.now.max(self.replica.progress().wake_at.unwrap().0);
        let command = self.replica.command_for_deadline(LogTime(self.now), WallTime(0));
        self.commit(command)
    }

    /// Starts a battle that stores results, and returns its inputs.
    fn with_results(engine: &ScriptedEngine) -> (Self, Vec<NumberedInput>) {
        let mut game = Self::on(engine, STEPS_LEVEL);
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
        let inputs = TestBattle::on(&engine, STEPS_LEVEL).confirmed(&[json!(choice)]);
        let mut other = TestBattle::on(&engine, STEPS_LEVEL);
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
    let inputs = TestBattle::on(&first, STEPS_LEVEL).confirmed(&choices);
    for (engine, has_diverged) in [(first, true), (engine(), false)] {
        let mut other = TestBattle::on(&engine, STEPS_LEVEL);
        other.replica.detach(Seat::A, other.clients[0].id());
        other.replica.replay(&inputs).unwrap();
        assert_eq!(other.replica.has_diverged(), has_diverged);
    }
}

#[test]
fn replay_notices_an_acknowledged_value_that_it_refuses() {
    let (engine, choices) = (engine(""), [json!("draw"), json!("wait"), json!(1)]);
    let mut inputs = TestBattle::on(&engine, STEPS_LEVEL).confirmed(&choices);
    for input in &mut inputs {
        let events = Fingerprint { views: [None; 2].into(), ..input.fingerprint() };
        *input.step = Some(Arc::new(StepRecord::Fingerprint(events)));
    }
    let mut other = TestBattle::on(&engine, STEPS_LEVEL);
    other.replica.replay(&inputs).unwrap();
    assert!(other.replica.error().unwrap().ends_with("at input 5"));
}

#[test]
fn stored_results_give_every_replica_the_same_battle() {
    let engine = engine("replicate: 'state', views: 'message',");
    let (mut game, mut inputs) = TestBattle::with_results(&engine);
    game.command(Seat::A, &json!("draw")).unwrap();
    assert_eq!(game.hand(Seat::A), json!([]), "a step that is never committed changes nothing");
    inputs.push(game.step(Seat::A, &json!("draw")));
    inputs.push(game.deadline());
    assert_eq!(game.command(Seat::A, &json!(1)).unwrap_err(), "You have no such card.");
    inputs.extend([game.step(Seat::A, &json!(2)), game.step(Seat::B, &json!("show"))]);
    assert_eq!([Seat::A, Seat::B].map(|seat| game.hand(seat)), [json!([]), json!([3])]);

    let mut other = TestBattle::on(&engine, STEPS_LEVEL);
    other.replica.replay(&inputs).unwrap();
    other.check_copies();
    assert_eq!(*other.clients[1].received.lock(), *game.clients[1].received.lock());
    assert_eq!(other.replica.battle().record(), game.replica.battle().record());
}

#[test]
fn battle_from_before_the_feature_level_runs_its_choices() {
    let mut game = TestBattle::on(&engine("replicate: 'state',"), 0);
    game.start();
    assert!(matches!(game.command(Seat::A, &json!("draw")), Ok(Command::AppendInput(_))));
    assert!(game.replica.battle().record().unwrap().contains(r#""format":1"#));
}

#[test]
fn timeout_that_was_computed_too_early_is_ignored() {
    let (mut game, _) = TestBattle::with_results(&engine("replicate: 'state',"));
    let early = game.replica.command_for_deadline(LogTime(game.now + 30_000), WallTime(0));
    assert!(game.commit(early).result().is_some());
    assert_eq!(game.replica.progress().pending, [Seat::A]);
    game.step(Seat::A, &json!("draw"));
    assert_eq!(game.hand(Seat::A), json!([2]));
}

#[test]
fn exception_in_a_computed_step_fails_the_battle_unless_it_is_in_validate() {
    let engine = engine("replicate: 'state', validate() { throw new Error('a secret'); },");
    let (mut game, _) = TestBattle::with_results(&engine);
    assert!(game.command(Seat::A, &json!(1)).unwrap_err().starts_with("The rules cannot check"));
    game.step(Seat::A, &json!("throw"));
    let error = game.replica.error().unwrap();
    assert!(error.starts_with("Error: thrown on purpose\n    at choose (rules.js:7:"), "{error}");
    assert!(game.replica.battle().record().unwrap().contains(r#""choose":"throw""#));
}

#[test]
fn player_who_uses_up_their_share_of_the_results_loses_on_time() {
    let engine = engine(
        "replicate: 'state', validate: () => true, choices: (state, seat) => (seat ? [] : [{ $form: { type: 'integer' } }]),
         choose(state, seat, length) {
           let word = ids += 1;
           state.noise = Array.from({ length }, () => (word = Math.imul(word, word + 0x9e3779b1) + ids + 1 ^ word >>> 15));
         },",
    );
    let (mut game, _) = TestBattle::with_results(&engine);
    assert!(game.command(Seat::A, &json!(70_000)).unwrap_err().contains("too large to store"));
    let (mut bytes, length) = (0, json!(10_000));
    while game.replica.battle().forms().unwrap().is_offered(Seat::A) {
        bytes += game.step(Seat::A, &length).result().unwrap().len();
    }
    assert_eq!(bytes >> 20, 2);
    game.deadline();
    let (outcome, _) = game.replica.end().unwrap();
    assert_eq!(
        (outcome.sole_winner(), outcome.reason),
        (Some(Seat::B), EndReason::TotalTimeTimeout)
    );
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
