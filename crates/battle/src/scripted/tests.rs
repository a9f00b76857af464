//! Tests of scripted battles, run through replicas and observed by test clients.

use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};
use serverv2_machine::{
    Added, BattleSetup, Clocks, EndReason, Input, LeaveReason, LogTime, NumberedInput, Outcome,
    PlayerId, RoomId, Seat, Seats, SetupSeat, SocketId, WallTime,
};
use serverv2_rules::Bundle;

use super::{ScriptedEngine, pack, reference};
use crate::engine::message::WireMessage;
use crate::engine::view::View;
use crate::engine::{ChoiceResult, ClockSnapshot, Viewer};
use crate::patch::patch;
use crate::replica::{BattleSubscriber, InputResult, Recipient, Replica};
use crate::rulesets::RuleSets;

mod owned;
mod parity;
mod steps;

/// A feature level at which a battle began without an owner, so that plain inputs call its rules.
const OWNERLESS_LEVEL: u32 = 12;

const HARBOUR: &str = include_str!("../../../../examples/harbour/rules.js");

/// Rules in which the players take turns counting to four. Each number is sent only to the other player.
const COUNTING: &str = "module.exports = {
  start: () => ({ n: 0 }),
  choices: (state, seat) => (seat === state.n % 2 ? [{ add: 1, of: 'a' }, 'throw'] : []),
  choose(state, seat, choice, tell) {
    if (choice === 'throw') throw new Error('thrown on purpose');
    state.n += choice.add;
    tell(1 - seat, 'SECRET', { n: state.n });
  },
  end: (state) => (state.n === 4 ? { winner: 1, reason: 'counted' } : null),
};";

/// A test client that applies deltas to its copy of the state.
struct Client {
    id: SocketId,
    received: Mutex<Vec<Value>>,
    copy: Mutex<Value>,
}

impl Client {
    fn new(id: &str) -> Arc<Self> {
        let id = id.parse().unwrap();
        Arc::new(Self { id, received: Mutex::default(), copy: Mutex::new(json!({})) })
    }

    /// Returns the types of all messages received.
    fn types(&self) -> Vec<String> {
        self.received.lock().iter().map(|it| it["type"].as_str().unwrap().to_owned()).collect()
    }
}

impl BattleSubscriber for Client {
    fn id(&self) -> &SocketId {
        &self.id
    }

    fn battle_event(&self, message: &WireMessage<'_>) {
        let message = json!(message);
        let mut received = self.received.lock();
        assert_eq!(message["sequenceId"], received.len(), "no sequence id is missing");
        if let Some(delta) = message.get("stateDelta") {
            patch(&mut self.copy.lock(), delta);
        }
        received.push(message);
    }

    fn room_closed(&self, _: RoomId) {}

    fn result(&self, _: &Seats<PlayerId>, _: Outcome, _: Option<&str>, next: u64) {
        self.received.lock().push(json!({"type": "RESULT", "sequenceId": next}));
    }

    fn clocks(&self, _: &[ClockSnapshot]) {}

    fn state(&self, _: RoomId, state: &View) {
        *self.copy.lock() = json!(state);
    }

    fn rejoined(&self, room: RoomId, state: &View, _: &[ClockSnapshot]) {
        self.state(room, state);
    }
}

fn bundle(source: &str) -> Arc<Bundle> {
    Arc::new(Bundle {
        id: "test".into(),
        version: "1".into(),
        file: "rules.js".into(),
        source: source.into(),
        ..Bundle::default()
    })
}

struct TestBattle {
    replica: Replica,
    clients: [Arc<Client>; 2],
    now: u64,
}

impl TestBattle {
    fn started(source: &str) -> Self {
        let mut game = Self::unstarted(source);
        game.start();
        game
    }

    fn unstarted(source: &str) -> Self {
        Self::on(&ScriptedEngine::new(bundle(source)).unwrap(), OWNERLESS_LEVEL)
    }

    /// Creates a battle that began at this feature level. Battles on one engine share an interpreter.
    fn on(engine: &ScriptedEngine, level: u32) -> Self {
        Self::with_clocks(engine, level, Clocks::live(30, 100, 20_000))
    }

    fn with_clocks(engine: &ScriptedEngine, level: u32, clocks: Clocks) -> Self {
        let players = [Seat::A, Seat::B].map(|seat| SetupSeat {
            player: seat.to_string().repeat(21).parse().unwrap(),
            session: "session".parse().unwrap(),
            name: format!("Player {seat}").into(),
            team: "null".into(),
        });
        let setup = BattleSetup {
            pack: engine.reference().clone(),
            seed: [3; 16],
            players: players.into(),
            clocks,
            at: LogTime(0),
            wall: WallTime(1_000_000),
            level: Added(level),
            options: Default::default(),
        };
        let room = "r".repeat(21).parse().unwrap();
        let mut replica = Replica::new(room, Arc::new(setup), None, engine).unwrap();
        let clients = [Client::new("a"), Client::new("b")];
        for (seat, client) in [Seat::A, Seat::B].into_iter().zip(&clients) {
            replica.attach(seat, client.clone(), None);
        }
        Self { replica, clients, now: 0 }
    }

    fn start(&mut self) {
        self.input(Input::Ready(Seat::A));
        self.input(Input::Ready(Seat::B));
    }

    fn input(&mut self, input: Input) -> InputResult {
        self.now += 1_000;
        let number = self.replica.last_input() + 1;
        let input = NumberedInput::new(number, LogTime(self.now), WallTime(0), input);
        self.replica.consume(&input).unwrap();
        let outcome = Arc::new(Mutex::new(None));
        let listener = outcome.clone();
        self.replica.on_input(number, Box::new(move |result| *listener.lock() = result.cloned()));
        let outcome = outcome.lock().take();
        outcome.expect("the input was consumed")
    }

    fn choose(&mut self, seat: Seat, choice: &Value) -> ChoiceResult {
        match self.input(Input::Select(seat, choice.to_string().into())) {
            InputResult::Choice(result) => result,
            other => panic!("{other:?}"),
        }
    }

    /// Asserts that each client's copy equals its player's view.
    fn check_copies(&self) {
        for (seat, client) in [Seat::A, Seat::B].into_iter().zip(&self.clients) {
            let mut view = json!(self.replica.battle().view(Viewer::Player(seat)));
            view.as_object_mut().unwrap().remove("sequenceId");
            assert_eq!(*client.copy.lock(), view);
        }
    }
}

#[test]
fn rule_sets_are_part_of_the_bundle_and_its_digest() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    write("pack.json", r#"{"id": "p", "rules": "rules.js"}"#);
    write("rules.js", "module.exports = {};");
    let without_rule_sets = pack::read(dir.path()).unwrap().unwrap();
    // Clusters refer to rules by this digest, so it must not change.
    assert_eq!(reference(&without_rule_sets).digest.to_string(), "c03dce1942e2");

    std::fs::create_dir(dir.path().join("rulesets")).unwrap();
    write("rulesets/cup.toml", "id = \"cup\"");
    assert!(pack::files(dir.path()).contains(&dir.path().join("rulesets/cup.toml")));
    let bundle = pack::read(dir.path()).unwrap().unwrap();
    assert_ne!(reference(&bundle), reference(&without_rule_sets));
    let mut bytes = Vec::new();
    pack::stored::encode(&bundle, &mut bytes).unwrap();
    let stored = pack::stored::decode(|part| (part == 0).then(|| bytes.clone())).unwrap();
    assert_eq!(reference(&stored), reference(&bundle));
    assert!(RuleSets::from_files(&stored.rule_sets).unwrap().get("cup").is_some());

    write("rulesets/cup.toml", "id = \"cup\"\nturn = 3");
    let error = pack::read(dir.path()).unwrap_err().to_string();
    assert!(error.starts_with("rulesets/cup.toml:2: "), "{error}");
}

#[test]
fn watched_files_are_found_for_any_manifest_encoding() {
    let dir = tempfile::tempdir().unwrap();
    let text = "\u{feff}{\"id\": \"p\", \"rules\": \"rules.js\"}\r\n";
    let utf_16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for saved in [text.as_bytes(), &utf_16] {
        std::fs::write(dir.path().join("pack.json"), saved).unwrap();
        assert!(pack::files(dir.path()).contains(&dir.path().join("rules.js")));
    }
}

#[test]
fn complete_battle_reaches_clients_like_a_builtin_one() {
    let play = || {
        let mut game = TestBattle::started(&format!("{HARBOUR}\nrules.replicate = 'choices';"));
        game.check_copies();
        while game.replica.end().is_none() {
            let pending = game.replica.progress().pending.clone();
            let choice = game.replica.available(pending[0]).pop().expect("the player has a choice");
            let text = choice.to_log().into();
            let outcome = game.input(Input::Select(pending[0], text));
            assert_eq!(outcome, InputResult::Choice(ChoiceResult::Accepted));
            game.check_copies();
        }
        game
    };
    let game = play();
    let types = game.clients[0].types();
    assert_eq!((types[0].as_str(), types.last().unwrap().as_str()), ("BATTLE_START", "BATTLE_END"));
    assert!(types.iter().any(|kind| kind == "TURN_ACTION"));
    assert_eq!(game.replica.end().unwrap().0.reason, EndReason::Rules);
    assert_eq!(play().replica.digest(), game.replica.digest());
}

#[test]
fn only_offered_choices_are_accepted_in_any_key_order() {
    let mut game = TestBattle::started(COUNTING);
    assert_eq!(game.choose(Seat::B, &json!({"add": 1, "of": "a"})), ChoiceResult::NotLegal);
    assert_eq!(game.choose(Seat::A, &json!({"add": 2, "of": "a"})), ChoiceResult::NotLegal);
    assert_eq!(
        game.input(Input::Select(Seat::A, r#"{"of":"a","add":1}"#.into())),
        InputResult::Choice(ChoiceResult::Accepted)
    );
    assert_eq!(game.choose(Seat::B, &json!({"add": 1, "of": "a"})), ChoiceResult::Accepted);
}

#[test]
fn private_message_leaves_no_gap_for_the_other_player() {
    let mut game = TestBattle::started(COUNTING);
    for seat in [Seat::A, Seat::B, Seat::A, Seat::B] {
        game.choose(seat, &json!({"add": 1, "of": "a"}));
    }
    let secrets = |client: &Client| {
        let received = client.received.lock();
        let is_secret = |it: &&Value| it["type"] == "SECRET";
        received
            .iter()
            .filter(is_secret)
            .map(|it| it["data"]["n"].as_u64().unwrap())
            .collect::<Vec<_>>()
    };
    assert_eq!(secrets(&game.clients[0]), [2, 4]);
    assert_eq!(secrets(&game.clients[1]), [1, 3]);
    let end = game.clients[0].received.lock().last().unwrap()["data"].clone();
    assert_eq!(end, json!({"winner": "B".repeat(21), "reason": "counted"}));
}

#[test]
fn failing_rules_stop_the_battle_and_report_the_location() {
    let mut game = TestBattle::started(COUNTING);
    game.choose(Seat::A, &json!("throw"));
    let error = game.replica.error().expect("the rules have failed").to_owned();
    assert!(error.starts_with("Error: thrown on purpose\n    at choose (rules.js:5:"), "{error}");
    assert!(error.ends_with("when player 0 chose \"throw\" (input 3)"), "{error}");
    assert!(game.replica.progress().pending.is_empty());
    assert_eq!(game.replica.end(), None);
}

#[test]
fn turn_timeout_picks_first_choice_and_total_timeout_loses() {
    let mut game = TestBattle::started(COUNTING);
    let wake_at = game.replica.progress().wake_at.unwrap();
    assert_eq!(wake_at, LogTime(2_000 + 30_000));
    game.now = wake_at.0;
    game.input(Input::Tick);
    assert_eq!(game.replica.progress().pending, [Seat::B]);
    game.now += 200_000;
    game.input(Input::Tick);
    let (outcome, _) = game.replica.end().unwrap();
    assert_eq!(
        (outcome.sole_winner(), outcome.reason),
        (Some(Seat::A), EndReason::TotalTimeTimeout)
    );
}

#[test]
fn result_without_the_last_messages_is_numbered_above_all_that_were_sent() {
    let mut game = TestBattle::started(COUNTING);
    let outcome = Outcome::lost_by(2, Seat::B, EndReason::Surrender);
    game.choose(Seat::A, &json!({"add": 1, "of": "a"}));
    let attached = game.replica.take_recipients();
    let returned = Recipient::entering(game.replica.room(), Seat::A, game.clients[0].clone());
    assert_eq!(attached.len(), 2);
    for recipient in attached.iter().chain([&returned]) {
        recipient.send_result(game.replica.setup(), outcome, None);
        let mut received = game.clients[recipient.seat.index()].received.lock();
        let result = received.pop().unwrap();
        assert_eq!(result["type"], "RESULT");
        assert!(
            received.iter().all(|it| it["sequenceId"].as_u64() < result["sequenceId"].as_u64())
        );
    }
}

#[test]
fn replica_that_has_reached_the_end_keeps_its_sockets() {
    let mut game = TestBattle::started(COUNTING);
    game.input(Input::Surrender(Seat::B));
    assert!(game.replica.take_recipients().is_empty());
}

#[test]
fn player_loses_by_surrendering_or_leaving_in_any_game() {
    let mut game = TestBattle::started(COUNTING);
    assert_eq!(game.choose(Seat::B, &json!({"type": "surrender"})), ChoiceResult::Accepted);
    let (outcome, _) = game.replica.end().unwrap();
    assert_eq!((outcome.sole_winner(), outcome.reason), (Some(Seat::A), EndReason::Surrender));
    let mut game = TestBattle::started(COUNTING);
    game.input(Input::Leave(Seat::A, LeaveReason::GraceExpired));
    assert_eq!(game.replica.end().unwrap().0.sole_winner(), Some(Seat::B));
}

#[test]
fn optional_choices_past_their_limit_are_refused_and_moves_are_not() {
    let rules = COUNTING.replace("start:", "optional: () => [{ add: 0 }], start:");
    let (mut game, wave) = (TestBattle::started(&rules), json!({"$optional": {"add": 0}}));
    let mut choose = |seat, choice: &Value| {
        // No time passes, so no turn times out.
        game.now -= 1_000;
        game.choose(seat, choice)
    };
    assert!((0..400).all(|_| choose(Seat::A, &wave) == ChoiceResult::Accepted));
    assert_eq!(choose(Seat::A, &wave), ChoiceResult::NotLegal);
    assert_eq!(choose(Seat::B, &wave), ChoiceResult::Accepted);
    assert_eq!(choose(Seat::A, &json!({"add": 1, "of": "a"})), ChoiceResult::Accepted);
}
