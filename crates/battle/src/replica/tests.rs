//! Tests for joining a battle midway and for replacing a replica. Each splits one complete battle at every input.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};
use serverv2_machine::{
    Added, BattleSetup, Clocks, Input, LogTime, NumberedInput, Reading, RoomId, Seat, SocketId,
    WallTime,
};

use super::{AfterReady, BattleSubscriber, Offer, Replica, SEAT_OPTIONAL_INPUTS_MAX};
use crate::Pack;
use crate::builtin::testing::sample_setup;
use crate::engine::message::WireMessage;
use crate::engine::view::View;
use crate::engine::{ClockSnapshot, Selection, TimerPhase, Viewer};
use crate::engines::Engines;
use crate::patch::patch;

/// A test client. It stores its copy of the state after each message, by sequence id.
struct Client {
    id: SocketId,
    copies: Mutex<Vec<(i64, Value)>>,
    /// Skill end messages received before the first full state.
    skill_ends: Mutex<Vec<Value>>,
    /// All messages received after that.
    messages: Mutex<Vec<Value>>,
    clocks: Mutex<Vec<ClockSnapshot>>,
    offer: Mutex<Option<Box<Offer>>>,
}

impl Client {
    fn new() -> Arc<Self> {
        Self::with_id("client")
    }

    fn with_id(id: &str) -> Arc<Self> {
        let (copies, skill_ends, messages, clocks, offer) = Default::default();
        Arc::new(Self { id: id.parse().unwrap(), copies, skill_ends, messages, clocks, offer })
    }

    fn copies(&self) -> Vec<(i64, Value)> {
        self.copies.lock().clone()
    }

    /// Returns the number of clock updates received, and the last one.
    fn clocks(&self) -> (usize, Option<ClockSnapshot>) {
        let clocks = self.clocks.lock();
        (clocks.len(), clocks.last().cloned())
    }
}

impl BattleSubscriber for Client {
    fn id(&self) -> &SocketId {
        &self.id
    }

    fn battle_event(&self, message: &WireMessage<'_>) {
        let message = json!(message);
        let number = message["sequenceId"].as_i64().unwrap();
        let mut copies = self.copies.lock();
        if copies.is_empty() && number > 0 {
            self.skill_ends.lock().push(message);
            return;
        }
        let (last, mut copy) = copies.last().cloned().unwrap_or_else(|| (-1, json!({})));
        assert_eq!(number, last + 1, "no message is missing or duplicated");
        // The first message contains the whole state.
        copy = if number == 0 { json!({}) } else { copy };
        if let Some(delta) = message.get("stateDelta") {
            patch(&mut copy, delta);
        }
        copies.push((number, copy));
        self.messages.lock().push(message);
    }

    fn room_closed(&self, _: RoomId) {}

    fn offered(&self, offer: Option<Box<Offer>>) {
        *self.offer.lock() = offer;
    }

    fn clocks(&self, clocks: &[ClockSnapshot]) {
        assert_eq!(clocks.len(), 1, "only the player's own clock");
        self.clocks.lock().extend_from_slice(clocks);
    }

    fn state(&self, _: RoomId, state: &View) {
        let mut state = json!(state);
        let number = state.as_object_mut().unwrap().remove("sequenceId");
        let number = number.map_or(-1, |number| number.as_i64().unwrap());
        self.copies.lock().push((number, state));
    }

    fn rejoined(&self, room: RoomId, state: &View, clocks: &[ClockSnapshot]) {
        self.clocks.lock().push(clocks[0].clone());
        self.state(room, state);
    }
}

fn replica(engines: &Engines) -> Replica {
    replica_of(engines, sample_setup())
}

fn replica_of(engines: &Engines, setup: BattleSetup) -> Replica {
    let engine = engines.get(&setup.pack).expect("the starter pack");
    Replica::new("r".repeat(21).parse().unwrap(), Arc::new(setup), None, engine.as_ref()).unwrap()
}

/// Returns the times of an input. Inputs are 300 ms apart.
fn input_time(number: u32) -> (LogTime, WallTime) {
    let ms = u64::from(number) * 300;
    (LogTime(ms), WallTime(1_000_000 + ms))
}

/// Returns all inputs of a battle in which each player always takes the first available choice.
fn whole_battle(engines: &Engines) -> Vec<NumberedInput> {
    play_to_end(replica(engines)).0
}

/// Plays such a battle on `replica`, and returns the inputs and the finished replica.
fn play_to_end(mut replica: Replica) -> (Vec<NumberedInput>, Replica) {
    let mut inputs: Vec<NumberedInput> = Vec::new();
    let mut add = |replica: &mut Replica, input: Input| {
        let number = replica.last_input() + 1;
        let (at, wall) = input_time(number);
        let input = NumberedInput::new(number, at, wall, input);
        replica.consume(&input).unwrap();
        inputs.push(input);
    };
    for seat in [Seat::A, Seat::B] {
        add(&mut replica, Input::Ready(seat));
    }
    while let Some(seat) = replica.progress().pending.first().copied() {
        let choice = replica.available(seat)[0].to_log().into();
        add(&mut replica, Input::Select(seat, choice));
    }
    assert!(replica.end().is_some() && inputs.len() > 20, "{} inputs", inputs.len());
    (inputs, replica)
}

/// Returns a client that was attached for all of `inputs`, and its replica.
fn reference(engines: &Engines, inputs: &[NumberedInput]) -> (Arc<Client>, Replica) {
    let (mut replica, client) = (replica(engines), Client::new());
    replica.attach(Seat::A, client.clone(), None);
    inputs.iter().for_each(|input| replica.consume(input).unwrap());
    (client, replica)
}

#[test]
fn offer_holds_only_what_the_replica_accepts_until_the_next_input() {
    let engines = Engines::load(None).unwrap();
    let (mut replica, client) = (replica(&engines), Client::new());
    replica.attach(Seat::A, client.clone(), None);
    let room = replica.room();
    let is_offered = |seat: Seat, last_input: u32, choice: &Selection| {
        client
            .offer
            .lock()
            .as_ref()
            .is_some_and(|it| it.contains((room, seat), last_input, (choice, None)))
    };
    let mut seen = vec![Selection::DoNothing, Selection::Surrender];
    for input in whole_battle(&engines) {
        replica.consume(&input).unwrap();
        let available = replica.available(Seat::A);
        let is_pending = replica.progress().pending.contains(&Seat::A);
        seen.extend([Seat::A, Seat::B].into_iter().flat_map(|seat| replica.available(seat)));
        for choice in &seen {
            let expected =
                is_pending && available.contains(choice) && *choice != Selection::Surrender;
            assert_eq!(is_offered(Seat::A, input.number, choice), expected, "{choice:?}");
            assert!(!is_offered(Seat::A, input.number + 1, choice));
            assert!(!is_offered(Seat::B, input.number, choice));
        }
    }
}

/// Returns a started battle with this total time, and a function that feeds it an input at a time.
fn timed_battle(total_s: u32) -> (Replica, impl Fn(&mut Replica, u64, Input, Option<Reading>)) {
    let setup =
        BattleSetup { clocks: Clocks::live(30, total_s, 0), at: LogTime(0), ..sample_setup() };
    let mut replica = replica_of(&Engines::load(None).unwrap(), setup);
    let feed = |replica: &mut Replica, at, input, reading| {
        let input = NumberedInput::new(replica.last_input() + 1, LogTime(at), WallTime(at), input);
        replica.consume(&NumberedInput { reading: Added(reading), ..input }).unwrap();
    };
    feed(&mut replica, 0, Input::Ready(Seat::A), None);
    feed(&mut replica, 0, Input::Ready(Seat::B), None);
    (replica, feed)
}

#[test]
fn choice_that_a_timeout_has_overtaken_is_not_played_in_the_next_turn() {
    let (mut replica, feed) = timed_battle(900);
    feed(&mut replica, 30_000, Input::Tick, Some(Reading::Exhausted));
    let choice = Input::Select(Seat::A, replica.available(Seat::A)[0].to_log().into());
    for (after, pending) in [(2, &[Seat::A, Seat::B][..]), (3, &[Seat::B])] {
        let reading = Reading::Choice { used_ms: 30_005, allowance_ms: 0, after };
        feed(&mut replica, 30_010, choice.clone(), Some(reading));
        assert_eq!(replica.progress().pending, pending);
    }
}

#[test]
fn equally_idle_players_of_the_builtin_game_get_no_result() {
    let (mut replica, feed) = timed_battle(40);
    feed(&mut replica, 30_700, Input::Tick, Some(Reading::Exhausted));
    assert_eq!(replica.progress().wake_at, Some(LogTime(40_700)));
    feed(&mut replica, 41_000, Input::Tick, Some(Reading::Exhausted));
    assert!(replica.is_over() && replica.end().is_none());
    assert!(replica.timed_out[Seat::A] && replica.timed_out[Seat::B]);
}

#[test]
fn hold_gives_a_player_the_rest_of_their_time_to_get_ready() {
    let setup = BattleSetup { at: LogTime(0), ..sample_setup() };
    let mut replica = replica_of(&Engines::load(None).unwrap(), setup);
    let excuse =
        |back_ms, hold_ms| Input::Excuse { seat: Seat::B, back_ms, hold_ms, is_provoked: false };
    for (number, at, input, deadline) in [
        (1, 1_000, Input::Ready(Seat::A), 90_000),
        (2, 10_000, excuse(3_000, 60_000), 153_000),
        (3, 30_000, excuse(0, 0), 113_000),
    ] {
        replica.consume(&NumberedInput::new(number, LogTime(at), WallTime(at), input)).unwrap();
        assert_eq!(replica.ready_deadline(), Some(LogTime(deadline)));
    }
}

#[test]
fn repeatable_inputs_are_limited_per_seat() {
    let mut replica = replica(&Engines::load(None).unwrap());
    let mut ready = || {
        let number = replica.last_input() + 1;
        let (at, wall) = input_time(number);
        let input = Input::Ready(Seat::A);
        replica.consume(&NumberedInput::new(number, at, wall, input)).unwrap();
        [Seat::A, Seat::B].map(|seat| replica.admits_optional(seat))
    };
    for _ in 0..SEAT_OPTIONAL_INPUTS_MAX {
        assert_eq!(ready(), [true; 2]);
    }
    assert_eq!(ready(), [false, true], "the first ready input does not count towards the limit");
}

#[test]
fn client_reconnecting_at_any_input_reaches_same_states() {
    let engines = Engines::load(None).unwrap();
    let inputs = whole_battle(&engines);
    let expected = reference(&engines, &inputs).0.copies();
    // After the last input, a client gets the end instead of a state.
    for at in 0..inputs.len() {
        let (mut replica, client) = (replica(&engines), Client::new());
        let (before, after) = inputs.split_at(at);
        before.iter().for_each(|input| replica.consume(input).unwrap());
        let now = input_time(u32::try_from(at).unwrap());
        replica.attach(Seat::A, client.clone(), Some(now));
        // Attaching the same socket again sends nothing.
        replica.attach(Seat::A, client.clone(), Some(now));
        after.iter().for_each(|input| replica.consume(input).unwrap());
        let copies = client.copies();
        assert_eq!(copies.last(), expected.last(), "after a reconnect at input {at}");
        for (number, copy) in copies.iter().filter(|(number, _)| *number >= 0) {
            let index = usize::try_from(*number).unwrap();
            assert_eq!(
                *copy, expected[index].1,
                "message {number} after a reconnect at input {at}"
            );
        }
    }
}

#[test]
fn replacement_replica_neither_repeats_nor_skips_messages() {
    let engines = Engines::load(None).unwrap();
    let inputs = whole_battle(&engines);
    let (expected, first) = reference(&engines, &inputs);
    for at in 0..=inputs.len() {
        let (mut failing, client) = (replica(&engines), Client::new());
        failing.attach(Seat::A, client.clone(), None);
        inputs[..at].iter().for_each(|input| failing.consume(input).unwrap());
        let mut fresh = replica(&engines);
        fresh.take_over_from(&mut failing);
        inputs.iter().for_each(|input| fresh.consume(input).unwrap());
        assert_eq!(
            client.copies(),
            expected.copies(),
            "replacing a replica that failed after input {at}"
        );
        assert_eq!(
            client.clocks(),
            expected.clocks(),
            "replacing a replica that failed after input {at}"
        );
        assert_eq!(fresh.digest(), first.digest());
        assert_eq!(fresh.last_digest(), first.last_digest());
    }
}

#[test]
fn battle_pinned_to_legacy_chart_keeps_its_outcome() {
    let engines = Engines::load(None).unwrap();
    let pack = Pack::starter().legacy().unwrap().reference();
    let (_, legacy) = play_to_end(replica_of(&engines, BattleSetup { pack, ..sample_setup() }));
    let (outcome, digest) = legacy.end().unwrap();
    assert_eq!(
        (outcome.sole_winner(), digest.to_string().as_str()),
        (Some(Seat::A), "80e8c1126670")
    );
    let (_, current) = play_to_end(replica(&engines));
    assert_ne!(current.end().unwrap().1, digest);
}

#[test]
fn reconnected_client_first_gets_last_skill_end_of_each_pet() {
    let engines = Engines::load(None).unwrap();
    let inputs = whole_battle(&engines);
    let mut max_skill_ends = 0;
    for at in 0..inputs.len() {
        let (expected, mut replica) = reference(&engines, &inputs[..at]);
        let client = Client::with_id("back");
        replica.attach(Seat::A, client.clone(), Some(input_time(u32::try_from(at).unwrap())));
        let mut last = BTreeMap::new();
        for message in expected.messages.lock().iter().filter(|it| it["type"] == "SKILL_USE_END") {
            last.insert(message["data"]["user"].to_string(), message.clone());
        }
        let mut last: Vec<_> = last.into_values().collect();
        last.sort_by_key(|message| message["sequenceId"].as_i64());
        assert!(last.iter().all(|message| message.get("stateDelta").is_none()));
        assert_eq!(*client.skill_ends.lock(), last, "after a reconnect at input {at}");
        max_skill_ends = max_skill_ends.max(last.len());
    }
    assert!(max_skill_ends > 2, "more than one pet of a side used a skill");
}

#[test]
fn client_countdown_always_matches_player_clock() {
    let engines = Engines::load(None).unwrap();
    let inputs = whole_battle(&engines);
    let (mut replica, client) = (replica(&engines), Client::new());
    // A chooses first.
    replica.attach(Seat::B, client.clone(), None);
    let mut unchanged = 0;
    for input in &inputs {
        let (before, _) = client.clocks();
        replica.consume(input).unwrap();
        let (after, sent) = client.clocks();
        let own = replica.battle().clocks(input.at, input.wall)[Seat::B].clone();
        match sent {
            Some(sent) => assert!(sent.predicts(&own), "{sent:?} {own:?}"),
            None => assert_eq!(own.state, TimerPhase::Stopped),
        }
        unchanged += usize::from(before == after);
    }
    assert!(unchanged > 5, "the opponent's choices cause no clock updates");
}

#[test]
fn surrender_ends_the_battle_at_any_input() {
    let engines = Engines::load(None).unwrap();
    let inputs = whole_battle(&engines);
    for at in 0..12 {
        let (mut replica, client) = (replica(&engines), Client::new());
        inputs[..at].iter().for_each(|input| replica.consume(input).unwrap());
        assert_eq!(replica.ready_deadline().is_some(), at < 2);
        let surrender = NumberedInput { input: Input::Surrender(Seat::B), ..inputs[at].clone() };
        replica.consume(&surrender).unwrap();
        assert_eq!(replica.end().unwrap().0.sole_winner(), Some(Seat::A), "after {at} inputs");
        // A player who returns before the room has ended gets the end, and not the state.
        replica.attach(Seat::A, client.clone(), Some((surrender.at, surrender.wall)));
        let end = client.messages.lock().pop().or_else(|| client.skill_ends.lock().pop()).unwrap();
        assert_eq!(end["stateDelta"]["status"], json!(["Ended"]));
    }
}

#[test]
fn reconnected_player_gets_state_each_turn_until_ready() {
    let engines = Engines::load(None).unwrap();
    let inputs = whole_battle(&engines);
    let (mut replica, client) = (replica(&engines), Client::new());
    let (before, after) = inputs.split_at(4);
    before.iter().for_each(|input| replica.consume(input).unwrap());
    replica.attach(Seat::A, client.clone(), Some(input_time(4)));
    // A full state adds a copy without a message.
    let states = |client: &Client| client.copies().len() - client.messages.lock().len();
    let mut state_times = vec![input_time(4).0];
    for input in after {
        replica.consume(input).unwrap();
        let before = states(&client);
        replica.resend_state(input.at);
        if states(&client) > before {
            state_times.push(input.at);
            let state = json!(replica.battle().view(Viewer::Player(Seat::A)));
            let (number, copy) = client.copies().pop().unwrap();
            assert_eq!(json!(number), state["sequenceId"]);
            assert_eq!(copy["currentTurn"], state["currentTurn"]);
        }
        if state_times.len() == 4 {
            break;
        }
    }
    assert_eq!(state_times.len(), 4);
    assert!(
        state_times.windows(2).all(|pair| pair[1].ms_since(pair[0]) >= 1_500),
        "{state_times:?}"
    );
    assert_eq!(replica.frozen().count(), 1);

    let (now, wall) = input_time(replica.last_input());
    let (sent, _) = client.clocks();
    replica.loaded(Seat::A, client.as_ref(), AfterReady::Recovers, (now, wall));
    assert_eq!(client.clocks().0, sent + 1, "a reloaded client is sent its clock");
    let states_before = states(&client);
    for input in after {
        replica.consume(input).unwrap();
        replica.resend_state(input.at);
    }
    assert!(replica.end().is_some());
    assert_eq!(
        (states(&client), replica.frozen().count()),
        (states_before + 1, 0),
        "one last state replaces the messages that the page lost while loading"
    );
}
