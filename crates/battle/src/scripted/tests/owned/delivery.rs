//! Tests of what a client that takes steps is sent, on a node that follows the battle's owner.

use super::*;
use crate::replica::{STEP_CHOICES_BYTES_MAX, STEP_MESSAGES_MAX, Step};

/// Both players are asked, each with choices of their own. `flood` sends many messages, and `grow` gives the second
/// player many choices.
const HANDS: &str = "module.exports = {
  replicate: 'MODE',
  start: () => ({ done: [false, false], more: 0, moves: 0 }),
  choices: ({ done, more }, seat) => done[seat] ? [] :
    ['flood', 'grow', `card ${seat}`, ...Array.from({ length: seat * more }, (_, at) => `${at}`.padEnd(100))],
  optional: (_, seat) => [`wave ${seat}`],
  choose(state, seat, choice, tell) {
    state.moves += 1;
    if (choice === 'grow') state.more = CHOICES;
    for (let at = 0; at < (choice === 'flood' ? MESSAGES : 1); at += 1) tell(1 - seat, 'PLAYED', at);
    state.done[seat] = true;
    if (!state.done.includes(false)) state.done.fill(false);
  },
  end: () => null,
};";

/// A client that records its steps. It expects no other event.
struct StepClient {
    id: SocketId,
    steps: Mutex<Vec<Value>>,
}

impl BattleSubscriber for StepClient {
    fn id(&self) -> &SocketId {
        &self.id
    }

    fn is_extended(&self) -> bool {
        true
    }

    fn takes_steps(&self) -> bool {
        true
    }

    fn step(&self, Step { messages, choices, clocks }: Step<'_>) {
        let choices = choices.map(|it| {
            let listed: Vec<_> = it.listed.iter().map(Selection::to_log).collect();
            json!([listed.last(), it.prompt, it.optional])
        });
        let clocks = clocks.map(|all| all.iter().map(|it| it.state).collect::<Vec<_>>());
        self.steps.lock().push(json!({"messages": messages, "choices": choices, "clocks": clocks}));
    }

    fn battle_event(&self, _: &WireMessage<'_>) {
        panic!("a message outside a step");
    }

    fn clocks(&self, _: &[ClockSnapshot]) {
        panic!("clocks outside a step");
    }

    fn room_closed(&self, _: RoomId) {}

    fn state(&self, _: RoomId, _: &View) {}

    fn rejoined(&self, _: RoomId, _: &View, _: &[ClockSnapshot]) {}
}

/// Plays a choice, and returns each seat's steps. Their messages have to be those that the owner's clients get singly.
fn steps_of(pair: &mut Pair, seat: Seat, choice: &str) -> [Vec<Value>; 2] {
    let clients = [Seat::A, Seat::B].map(|seat| {
        let id = format!("{seat}-{}", pair.owner.replica.last_input()).parse().unwrap();
        let client = Arc::new(StepClient { id, steps: Mutex::default() });
        pair.follower.replica.attach(seat, client.clone(), None);
        client
    });
    let before = received(&pair.owner).map(|it| it.len());
    let intent = Intent::Choice(seat, json!(choice).to_string().into(), None);
    let PreparedStep { input, step, transcript } = pair.prepare(intent).unwrap();
    let input = pair.owner.numbered(input, Some(StepRecord::Owned(step)));
    assert!(pair.follower.replica.owned_mut().unwrap().follow(&transcript));
    for node in [&mut pair.owner, &mut pair.follower] {
        node.replica.consume(&input).unwrap();
    }
    let steps = clients.map(|it| it.steps.lock().clone());
    for ((steps, single), before) in steps.iter().zip(received(&pair.owner)).zip(before) {
        let messages = steps.iter().flat_map(|it| it["messages"].as_array().unwrap());
        assert_eq!(json!(messages.collect::<Vec<_>>()), json!(single[before..]));
    }
    steps
}

fn hands(mode: &str) -> Pair {
    let source = HANDS.replace("MODE", mode).replace("MESSAGES", &STEP_MESSAGES_MAX.to_string());
    Pair::new(source.replace("CHOICES", &(STEP_CHOICES_BYTES_MAX / 100).to_string()))
}

#[test]
fn step_has_the_messages_the_clocks_and_only_the_seats_own_choices() {
    for mut pair in ["choices", "state"].map(hands) {
        let open = pair.owner.replica.prompt(Seat::B);
        let [a, b] = steps_of(&mut pair, Seat::A, "card 0");
        assert_eq!((a.len(), b.len()), (1, 1));
        assert_eq!(a[0]["choices"], json!([null, null, ["wave 0"]]));
        assert_eq!(b[0]["choices"], json!([r#""card 1""#, open, ["wave 1"]]));
        assert_eq!(b[0]["clocks"], json!(["paused", "running"]));

        let [a, b] = steps_of(&mut pair, Seat::B, "card 1");
        let prompts = [Seat::A, Seat::B].map(|seat| pair.owner.replica.prompt(seat));
        assert_eq!(a[0]["choices"], json!([r#""card 0""#, prompts[0], ["wave 0"]]));
        assert_eq!(b[0]["choices"], json!([r#""card 1""#, prompts[1], ["wave 1"]]));
        assert!(prompts[1] > open);
    }
}

#[test]
fn long_step_is_split_and_its_last_part_has_the_choices_and_clocks() {
    let [a, b] = steps_of(&mut hands("choices"), Seat::A, "flood");
    let shape = |it: &Value| {
        let messages = it["messages"].as_array().unwrap().len();
        (messages, it["choices"].is_array(), it["clocks"].is_array())
    };
    assert_eq!(a.iter().map(shape).collect::<Vec<_>>(), [(1, true, true)]);
    let expected = [(STEP_MESSAGES_MAX, false, false), (1, true, true)];
    assert_eq!(b.iter().map(shape).collect::<Vec<_>>(), expected);
}

#[test]
fn choices_above_the_limit_are_left_out_for_their_seat() {
    let [a, b] = steps_of(&mut hands("choices"), Seat::A, "grow");
    assert_eq!((a[0]["choices"].is_null(), b[0]["choices"].is_null()), (false, true));
}
