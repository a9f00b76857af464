//! Tests of scripted battles, run through replicas and observed by test clients.

use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};
use serverv2_machine::{
    BattleSetup, Clocks, EndReason, Input, LeaveReason, LogTime, NumberedInput, RoomId, Seat,
    SetupSeat, SocketId, WallTime,
};
use serverv2_rules::Bundle;

use super::{StudioEngine, pack, reference};
use crate::engine::{ClockSnapshot, Verdict, Viewer};
use crate::message::OnWire;
use crate::patch::patch;
use crate::replica::{Audience, InputResult, Replica};
use crate::rulesets::RuleSets;
use crate::view::View;

mod parity;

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
    heard: Mutex<Vec<Value>>,
    copy: Mutex<Value>,
}

impl Client {
    fn new(id: &str) -> Arc<Self> {
        let id = id.parse().unwrap();
        Arc::new(Self { id, heard: Mutex::default(), copy: Mutex::new(json!({})) })
    }

    /// Returns the types of all messages received.
    fn types(&self) -> Vec<String> {
        self.heard.lock().iter().map(|it| it["type"].as_str().unwrap().to_owned()).collect()
    }
}

impl Audience for Client {
    fn id(&self) -> &SocketId {
        &self.id
    }

    fn battle_event(&self, message: &OnWire<'_>) {
        let message = json!(message);
        let mut heard = self.heard.lock();
        assert_eq!(message["sequenceId"], heard.len(), "no sequence id is missing");
        if let Some(delta) = message.get("stateDelta") {
            patch(&mut self.copy.lock(), delta);
        }
        heard.push(message);
    }

    fn room_closed(&self, _: RoomId) {}

    fn clocks(&self, _: &[ClockSnapshot]) {}

    fn state(&self, _: RoomId, state: &View) {
        *self.copy.lock() = json!(state);
    }

    fn returned(&self, room: RoomId, state: &View, _: &[ClockSnapshot; 2]) {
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

struct Table {
    replica: Replica,
    clients: [Arc<Client>; 2],
    now: u64,
}

impl Table {
    fn of(source: &str) -> Self {
        let mut table = Self::unstarted(source);
        table.start();
        table
    }

    fn unstarted(source: &str) -> Self {
        let bundle = bundle(source);
        let engine = StudioEngine::new(bundle.clone()).unwrap();
        let players = Seat::BOTH.map(|seat| SetupSeat {
            player: seat.to_string().repeat(21).parse().unwrap(),
            session: "session".parse().unwrap(),
            name: format!("Player {seat}").into(),
            team: "null".into(),
        });
        let setup = BattleSetup {
            pack: reference(&bundle),
            seed: [3; 16],
            players,
            clocks: Clocks { turn_s: 30, total_s: 100, animation_max_ms: 20_000 },
            at: LogTime(0),
            wall: WallTime(1_000_000),
        };
        let room = "r".repeat(21).parse().unwrap();
        let mut replica = Replica::new(room, Arc::new(setup), None, &engine).unwrap();
        let clients = [Client::new("a"), Client::new("b")];
        for (seat, client) in Seat::BOTH.into_iter().zip(&clients) {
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
        let input = NumberedInput { number, at: LogTime(self.now), wall: WallTime(0), input };
        self.replica.consume(&input).unwrap();
        let said = Arc::new(Mutex::new(None));
        let listener = said.clone();
        self.replica.on_input(number, Box::new(move |result| *listener.lock() = result.cloned()));
        let said = said.lock().take();
        said.expect("the input was consumed")
    }

    fn choose(&mut self, seat: Seat, choice: &Value) -> Verdict {
        match self.input(Input::Select(seat, choice.to_string().into())) {
            InputResult::Choice(verdict) => verdict,
            other => panic!("{other:?}"),
        }
    }

    /// Asserts that each client's copy equals its player's view.
    fn check_copies(&self) {
        for (seat, client) in Seat::BOTH.into_iter().zip(&self.clients) {
            let mut view = json!(self.replica.battle().look(Viewer::Player(seat)));
            view.as_object_mut().unwrap().remove("sequenceId");
            assert_eq!(*client.copy.lock(), view);
        }
    }
}

#[test]
fn rule_sets_travel_with_the_rules_and_make_another_pack() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
    write("pack.json", r#"{"id": "p", "rules": "rules.js"}"#);
    write("rules.js", "module.exports = {};");
    let bare = pack::read(folder.path()).unwrap().unwrap();
    // Clusters refer to rules by this digest, so it must not change.
    assert_eq!(reference(&bare).digest.to_string(), "c03dce1942e2");

    std::fs::create_dir(folder.path().join("rulesets")).unwrap();
    write("rulesets/cup.toml", "id = \"cup\"");
    assert!(pack::files(folder.path()).contains(&folder.path().join("rulesets/cup.toml")));
    let bundle = pack::read(folder.path()).unwrap().unwrap();
    assert_ne!(reference(&bundle), reference(&bare));
    let stored = pack::inflate(&pack::deflate(&bundle).unwrap()).unwrap();
    assert_eq!(reference(&stored), reference(&bundle));
    assert!(RuleSets::of_pack(&stored.rule_sets).unwrap().get("cup").is_some());

    write("rulesets/cup.toml", "id = \"cup\"\nturn = 3");
    let error = pack::read(folder.path()).unwrap_err().to_string();
    assert!(error.starts_with("rulesets/cup.toml:2: "), "{error}");
}

#[test]
fn the_files_to_watch_are_found_however_the_manifest_was_saved() {
    let folder = tempfile::tempdir().unwrap();
    let text = "\u{feff}{\"id\": \"p\", \"rules\": \"rules.js\"}\r\n";
    let utf_16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for saved in [text.as_bytes(), &utf_16] {
        std::fs::write(folder.path().join("pack.json"), saved).unwrap();
        assert!(pack::files(folder.path()).contains(&folder.path().join("rules.js")));
    }
}

#[test]
fn a_whole_battle_reaches_clients_as_the_built_in_ones_do() {
    let play = || {
        let mut table = Table::of(HARBOUR);
        table.check_copies();
        while table.replica.end().is_none() {
            let asked = table.replica.progress().pending.clone();
            let choice = table.replica.available(asked[0]).pop().expect("the player has a choice");
            let text = choice.to_log().into();
            let said = table.input(Input::Select(asked[0], text));
            assert_eq!(said, InputResult::Choice(Verdict::Accepted));
            table.check_copies();
        }
        table
    };
    let table = play();
    let types = table.clients[0].types();
    assert_eq!((types[0].as_str(), types.last().unwrap().as_str()), ("BATTLE_START", "BATTLE_END"));
    assert!(types.iter().any(|kind| kind == "TURN_ACTION"));
    assert_eq!(table.replica.end().unwrap().0.reason, EndReason::Rules);
    assert_eq!(play().replica.digest(), table.replica.digest());
}

#[test]
fn only_what_is_offered_is_taken_in_whichever_order_its_keys_come() {
    let mut table = Table::of(COUNTING);
    assert_eq!(table.choose(Seat::B, &json!({"add": 1, "of": "a"})), Verdict::NotLegal);
    assert_eq!(table.choose(Seat::A, &json!({"add": 2, "of": "a"})), Verdict::NotLegal);
    assert_eq!(
        table.input(Input::Select(Seat::A, r#"{"of":"a","add":1}"#.into())),
        InputResult::Choice(Verdict::Accepted)
    );
    assert_eq!(table.choose(Seat::B, &json!({"add": 1, "of": "a"})), Verdict::Accepted);
}

#[test]
fn nobody_hears_that_there_is_a_message_for_the_other() {
    let mut table = Table::of(COUNTING);
    for seat in [Seat::A, Seat::B, Seat::A, Seat::B] {
        table.choose(seat, &json!({"add": 1, "of": "a"}));
    }
    let secrets = |client: &Client| {
        let heard = client.heard.lock();
        let of = |it: &&Value| it["type"] == "SECRET";
        heard.iter().filter(of).map(|it| it["data"]["n"].as_u64().unwrap()).collect::<Vec<_>>()
    };
    assert_eq!(secrets(&table.clients[0]), [2, 4]);
    assert_eq!(secrets(&table.clients[1]), [1, 3]);
    let end = table.clients[0].heard.lock().last().unwrap()["data"].clone();
    assert_eq!(end, json!({"winner": "B".repeat(21), "reason": "counted"}));
}

#[test]
fn rules_that_fail_stop_the_battle_and_say_where() {
    let mut table = Table::of(COUNTING);
    table.choose(Seat::A, &json!("throw"));
    let fault = table.replica.fault().expect("the rules have failed").to_owned();
    assert!(fault.starts_with("Error: thrown on purpose\n    at choose (rules.js:5:"), "{fault}");
    assert!(fault.ends_with("when player 0 chose \"throw\" (input 3)"), "{fault}");
    assert!(table.replica.progress().pending.is_empty());
    assert_eq!(table.replica.end(), None);
}

#[test]
fn whoever_lets_his_time_pass_has_the_first_choice_made_for_him_and_loses_in_the_end() {
    let mut table = Table::of(COUNTING);
    let wake_at = table.replica.progress().wake_at.unwrap();
    assert_eq!(wake_at, LogTime(2_000 + 30_000));
    table.now = wake_at.0;
    table.input(Input::Tick);
    assert_eq!(table.replica.progress().pending, [Seat::B]);
    table.now += 200_000;
    table.input(Input::Tick);
    let (outcome, _) = table.replica.end().unwrap();
    assert_eq!((outcome.winner, outcome.reason), (Some(Seat::A), EndReason::TotalTimeTimeout));
}

#[test]
fn a_player_gives_up_in_any_game_and_loses_by_leaving() {
    let mut table = Table::of(COUNTING);
    assert_eq!(table.choose(Seat::B, &json!({"type": "surrender"})), Verdict::Accepted);
    let (outcome, _) = table.replica.end().unwrap();
    assert_eq!((outcome.winner, outcome.reason), (Some(Seat::A), EndReason::Surrender));
    let mut table = Table::of(COUNTING);
    table.input(Input::Leave(Seat::A, LeaveReason::GraceExpired));
    assert_eq!(table.replica.end().unwrap().0.winner, Some(Seat::B));
}
