//! Tests for joining a battle midway and for replacing a replica. Each splits one complete battle at every input.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};
use serverv2_machine::{
    BattleSetup, Input, LogTime, NumberedInput, RoomId, Seat, SocketId, WallTime,
};

use super::{Audience, Replica, SEAT_OPTIONAL_INPUTS_MAX};
use crate::Pack;
use crate::builtin::testing::sample_setup;
use crate::engine::{ClockSnapshot, TimerPhase, Viewer};
use crate::engines::Engines;
use crate::message::OnWire;
use crate::patch::patch;
use crate::view::View;

/// A test client. It stores its copy of the state after each message, by sequence id.
struct Client {
    id: SocketId,
    copies: Mutex<Vec<(i64, Value)>>,
    /// Skill end messages received before the first full state.
    old: Mutex<Vec<Value>>,
    /// All messages received after that.
    story: Mutex<Vec<Value>>,
    clocks: Mutex<Vec<ClockSnapshot>>,
}

impl Client {
    fn new() -> Arc<Self> {
        Self::called("client")
    }

    fn called(id: &str) -> Arc<Self> {
        let (copies, old, story, clocks) = Default::default();
        Arc::new(Self { id: id.parse().unwrap(), copies, old, story, clocks })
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

impl Audience for Client {
    fn id(&self) -> &SocketId {
        &self.id
    }

    fn battle_event(&self, message: &OnWire<'_>) {
        let message = json!(message);
        let number = message["sequenceId"].as_i64().unwrap();
        let mut copies = self.copies.lock();
        if copies.is_empty() && number > 0 {
            self.old.lock().push(message);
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
        self.story.lock().push(message);
    }

    fn room_closed(&self, _: RoomId) {}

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

    fn returned(&self, room: RoomId, state: &View, clocks: &[ClockSnapshot; 2]) {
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
fn moment(number: u32) -> (LogTime, WallTime) {
    let ms = u64::from(number) * 300;
    (LogTime(ms), WallTime(1_000_000 + ms))
}

/// Returns all inputs of a battle in which each player always takes the first available choice.
fn whole_battle(engines: &Engines) -> Vec<NumberedInput> {
    played(replica(engines)).0
}

/// Plays such a battle on `replica`, and returns the inputs and the finished replica.
fn played(mut replica: Replica) -> (Vec<NumberedInput>, Replica) {
    let mut inputs: Vec<NumberedInput> = Vec::new();
    let mut add = |replica: &mut Replica, input: Input| {
        let number = replica.last_input() + 1;
        let (at, wall) = moment(number);
        let input = NumberedInput { number, at, wall, input };
        replica.consume(&input).unwrap();
        inputs.push(input);
    };
    for seat in Seat::BOTH {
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
fn a_player_may_repeat_himself_only_so_often() {
    let mut replica = replica(&Engines::load(None).unwrap());
    let mut ready = || {
        let number = replica.last_input() + 1;
        let (at, wall) = moment(number);
        let input = Input::Ready(Seat::A);
        replica.consume(&NumberedInput { number, at, wall, input }).unwrap();
        Seat::BOTH.map(|seat| replica.admits_optional(seat))
    };
    for _ in 0..SEAT_OPTIONAL_INPUTS_MAX {
        assert_eq!(ready(), [true; 2]);
    }
    assert_eq!(ready(), [false, true], "the first ready input does not count towards the limit");
}

#[test]
fn who_returns_at_any_input_goes_on_to_the_same_states_message_by_message() {
    let engines = Engines::load(None).unwrap();
    let inputs = whole_battle(&engines);
    let known = reference(&engines, &inputs).0.copies();
    for at in 0..=inputs.len() {
        let (mut replica, client) = (replica(&engines), Client::new());
        let (before, after) = inputs.split_at(at);
        before.iter().for_each(|input| replica.consume(input).unwrap());
        let now = moment(u32::try_from(at).unwrap());
        replica.attach(Seat::A, client.clone(), Some(now));
        // Attaching the same socket again sends nothing.
        replica.attach(Seat::A, client.clone(), Some(now));
        after.iter().for_each(|input| replica.consume(input).unwrap());
        let copies = client.copies();
        assert_eq!(copies.last(), known.last(), "after a reconnect at input {at}");
        for (number, copy) in copies.iter().filter(|(number, _)| *number >= 0) {
            let place = usize::try_from(*number).unwrap();
            assert_eq!(*copy, known[place].1, "message {number} after a reconnect at input {at}");
        }
    }
}

#[test]
fn a_replica_that_stands_in_for_another_at_any_input_tells_nothing_twice_and_leaves_nothing_out() {
    let engines = Engines::load(None).unwrap();
    let inputs = whole_battle(&engines);
    let (known, first) = reference(&engines, &inputs);
    for at in 0..=inputs.len() {
        let (mut failing, client) = (replica(&engines), Client::new());
        failing.attach(Seat::A, client.clone(), None);
        inputs[..at].iter().for_each(|input| failing.consume(input).unwrap());
        let mut fresh = replica(&engines);
        fresh.stand_in_for(&mut failing);
        inputs.iter().for_each(|input| fresh.consume(input).unwrap());
        assert_eq!(client.copies(), known.copies(), "replacing a replica that failed after input {at}");
        assert_eq!(client.clocks(), known.clocks(), "replacing a replica that failed after input {at}");
        assert_eq!(fresh.digest(), first.digest());
        assert_eq!(fresh.last_digest(), first.last_digest());
    }
}

#[test]
fn a_battle_that_is_pinned_to_the_former_chart_is_played_as_it_was() {
    let engines = Engines::load(None).unwrap();
    let pack = Pack::starter().former().unwrap().reference();
    let (_, former) = played(replica_of(&engines, BattleSetup { pack, ..sample_setup() }));
    let (outcome, digest) = former.end().unwrap();
    assert_eq!((outcome.winner, digest.to_string().as_str()), (Some(Seat::A), "80e8c1126670"));
    let (_, today) = played(replica(&engines));
    assert_ne!(today.end().unwrap().1, digest);
}

#[test]
fn who_returns_hears_first_how_the_last_skill_of_each_pet_ended_with_its_old_number() {
    let engines = Engines::load(None).unwrap();
    let inputs = whole_battle(&engines);
    let mut most = 0;
    for at in 0..inputs.len() {
        let (known, mut replica) = reference(&engines, &inputs[..at]);
        let client = Client::called("back");
        replica.attach(Seat::A, client.clone(), Some(moment(u32::try_from(at).unwrap())));
        let mut last = BTreeMap::new();
        for message in known.story.lock().iter().filter(|it| it["type"] == "SKILL_USE_END") {
            last.insert(message["data"]["user"].to_string(), message.clone());
        }
        let mut last: Vec<_> = last.into_values().collect();
        last.sort_by_key(|message| message["sequenceId"].as_i64());
        assert!(last.iter().all(|message| message.get("stateDelta").is_none()));
        assert_eq!(*client.old.lock(), last, "after a reconnect at input {at}");
        most = most.max(last.len());
    }
    assert!(most > 2, "more than one pet of a side used a skill");
}

#[test]
fn a_client_that_counts_by_itself_shows_its_players_clocks_all_the_time() {
    let engines = Engines::load(None).unwrap();
    let inputs = whole_battle(&engines);
    let (mut replica, client) = (replica(&engines), Client::new());
    // A chooses first.
    replica.attach(Seat::B, client.clone(), None);
    let mut unchanged = 0;
    for input in &inputs {
        let (before, _) = client.clocks();
        replica.consume(input).unwrap();
        let (after, told) = client.clocks();
        let [_, own] = replica.battle().clocks(input.at, input.wall);
        match told {
            Some(told) => assert!(told.leads_to(&own), "{told:?} {own:?}"),
            None => assert_eq!(own.state, TimerPhase::Stopped),
        }
        unchanged += usize::from(before == after);
    }
    assert!(unchanged > 5, "the opponent's choices cause no clock updates");
}

#[test]
fn who_has_not_said_to_be_ready_since_he_came_back_is_shown_the_state_whenever_somebody_may_choose()
{
    let engines = Engines::load(None).unwrap();
    let inputs = whole_battle(&engines);
    let (mut replica, client) = (replica(&engines), Client::new());
    let (before, after) = inputs.split_at(4);
    before.iter().for_each(|input| replica.consume(input).unwrap());
    replica.attach(Seat::A, client.clone(), Some(moment(4)));
    // A full state adds a copy without a message.
    let states = |client: &Client| client.copies().len() - client.story.lock().len();
    let mut shown = vec![moment(4).0];
    for input in after {
        replica.consume(input).unwrap();
        let before = states(&client);
        replica.show_again(input.at);
        if states(&client) > before {
            shown.push(input.at);
            let state = json!(replica.battle().look(Viewer::Player(Seat::A)));
            let (number, copy) = client.copies().pop().unwrap();
            assert_eq!(json!(number), state["sequenceId"]);
            assert_eq!(copy["currentTurn"], state["currentTurn"]);
        }
        if shown.len() == 4 {
            break;
        }
    }
    assert_eq!(shown.len(), 4);
    assert!(shown.windows(2).all(|two| two[1].ms_since(two[0]) >= 1_500), "{shown:?}");
    assert_eq!(replica.frozen().count(), 1);

    let (now, wall) = moment(replica.last_input());
    let (told, _) = client.clocks();
    replica.loaded(Seat::A, client.as_ref(), now, wall);
    assert_eq!(client.clocks().0, told + 1, "a reloaded client is sent its clock");
    let states_before = states(&client);
    for input in after {
        replica.consume(input).unwrap();
        replica.show_again(input.at);
    }
    assert!(replica.end().is_some());
    assert_eq!((states(&client), replica.frozen().count()), (states_before, 0));
}
