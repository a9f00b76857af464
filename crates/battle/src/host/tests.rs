//! Tests that any amount of work sent to a blocked worker is processed correctly once it resumes.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use serde_json::json;
use serverv2_machine::{
    Added, AppendInput, BattleSetup, CreatePlayer, Incarnation, Input, JoinQueue, LogTime, NodeId,
    NumberedInput, OpenSession, PackRef, PlayerId, RequestId, RoomId, Seat, SessionKey, SetupSeat,
    SocketId, WallTime,
};
use serverv2_testkit::SingleNode;
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::timeout;

use super::mailbox::Mailbox;
use super::work::{QUERIES_MAX, RoomWork};
use super::{
    BattleHost, BattleSubscriber, CommittedEnd, EmitBatcher, InputCause, OpenReplica, SeatSocket,
};
use crate::builtin::testing::sample_setup;
use crate::engine::message::WireMessage;
use crate::engine::view::View;
use crate::engine::{ChoiceResult, ClockSnapshot};
use crate::engines::Engines;
use crate::replica::InputResult;

mod aborts;
mod inline;
mod memory;
mod offload;
mod repeat_close;
mod seats;

/// Timeout for expected events.
const DEADLINE: Duration = Duration::from_secs(20);
/// Number of other rooms that receive work while the worker is blocked.
const OTHER_ROOMS: usize = 40_000;
const COORDINATOR: NodeId = NodeId(1);
const CAUSE: InputCause = InputCause {
    request: RequestId { node: COORDINATOR, incarnation: Incarnation(1), sequence: 1 },
    index: 1,
    term: 1,
};

fn room(name: char) -> RoomId {
    name.to_string().repeat(21).parse().unwrap()
}

fn surrender(seat: Seat) -> Input {
    Input::Select(seat, r#"{"type":"surrender"}"#.into())
}

/// Numbers inputs as the state machine does.
fn numbered(inputs: impl IntoIterator<Item = Input>) -> Vec<NumberedInput> {
    let numbered = |(number, input)| NumberedInput::new(number, LogTime(0), WallTime(0), input);
    (1..).zip(inputs).map(numbered).collect()
}

/// Inputs of a complete battle: both players are ready, then both surrender.
fn battle() -> Vec<NumberedInput> {
    let [a, b] = [Seat::A, Seat::B];
    numbered([Input::Ready(a), Input::Ready(b), surrender(a), surrender(b)])
}

/// A message received by a test socket.
#[derive(Debug, PartialEq)]
enum Received {
    Event(i64, String),
    /// The current state, sent to a socket that rejoins an existing battle.
    State,
    Closed,
    /// Marker from a callback that runs after the room's last message.
    Marker,
}

struct Socket {
    id: SocketId,
    received: Sender<Received>,
}

impl Socket {
    fn new(id: &str) -> (Arc<Self>, Receiver<Received>) {
        let (received, receiver) = channel();
        (Arc::new(Self { id: id.parse().unwrap(), received }), receiver)
    }
}

impl BattleSubscriber for Socket {
    fn id(&self) -> &SocketId {
        &self.id
    }

    fn battle_event(&self, message: &WireMessage<'_>) {
        let message = json!(message);
        let kind = message["type"].as_str().unwrap().to_owned();
        self.received.send(Received::Event(message["sequenceId"].as_i64().unwrap(), kind)).unwrap();
    }

    fn room_closed(&self, _: RoomId) {
        self.received.send(Received::Closed).unwrap();
    }

    fn clocks(&self, _: &[ClockSnapshot]) {}

    fn state(&self, _: RoomId, _: &View) {
        self.received.send(Received::State).unwrap();
    }

    fn rejoined(&self, room: RoomId, state: &View, _: &[ClockSnapshot]) {
        self.state(room, state);
    }
}

fn seat_socket(socket: Arc<Socket>) -> SeatSocket {
    SeatSocket { subscriber: socket, returned: false }
}

/// Collects all messages up to the marker.
fn receive_until_marker(receiver: &Receiver<Received>) -> Vec<Received> {
    let next = || receiver.recv_timeout(DEADLINE).expect("the work is processed");
    std::iter::repeat_with(next).take_while(|received| *received != Received::Marker).collect()
}

/// Asserts that a socket received consecutive messages from `first` on, then the battle's end, then exactly one close.
fn assert_complete_sequence(received: &[Received], first: i64) {
    let numbers: Vec<i64> = received
        .iter()
        .filter_map(|received| match received {
            Received::Event(number, _) => Some(*number),
            _ => None,
        })
        .collect();
    let last = first + i64::try_from(numbers.len()).unwrap();
    assert_eq!(numbers, (first..last).collect::<Vec<_>>(), "no gap: {received:?}");
    let end = Received::Event(last - 1, "BATTLE_END".into());
    assert!(received.ends_with(&[end, Received::Closed]), "{received:?}");
    assert_eq!(received.iter().filter(|received| **received == Received::Closed).count(), 1);
}

/// A battle host on a real node.
struct HostFixture {
    host: BattleHost,
    node: SingleNode,
}

impl HostFixture {
    async fn new() -> Self {
        Self::with_engines(&Engines::load(None).unwrap()).await
    }

    async fn with_engines(engines: &Engines) -> Self {
        Self::with_batcher(engines, Arc::new(|emit| emit())).await
    }

    async fn with_batcher(engines: &Engines, batcher: EmitBatcher) -> Self {
        let node = SingleNode::start(engines.packs()).await;
        let host = BattleHost::start(&node.cluster, engines, &Arc::default(), &batcher).unwrap();
        Self { host, node }
    }

    fn open(&self, inputs: &[NumberedInput], audience: [Option<&Arc<Socket>>; 2]) {
        let audience = audience.map(|socket| Some(seat_socket(socket?.clone()))).into();
        let (setup, inputs) = (Arc::new(sample_setup()), inputs.to_vec());
        self.host
            .open(room('r'), OpenReplica { setup, inputs, coordinator: COORDINATOR, audience });
    }

    fn inputs(&self, inputs: &[NumberedInput]) {
        inputs.iter().for_each(|input| self.host.input(room('r'), input.clone(), CAUSE));
    }

    fn ended(&self, audience: &[&Arc<Socket>]) {
        let as_audience = |socket: &&Arc<Socket>| (*socket).clone() as Arc<dyn BattleSubscriber>;
        let audience = Seat::ALL.into_iter().zip(audience.iter().map(as_audience)).collect();
        self.host.ended(room('r'), CommittedEnd { audience, ..CommittedEnd::default() });
    }

    fn send_marker(&self, sockets: &[&Arc<Socket>]) {
        for socket in sockets {
            let socket = (*socket).clone();
            self.host.after(room('r'), move || socket.received.send(Received::Marker).unwrap());
        }
    }

    /// Blocks the room's worker until the returned sender is dropped.
    fn block_worker(&self) -> Sender<()> {
        let ((release, released), (entered, has_entered)) = (channel::<()>(), channel());
        self.host.with_replica(room('r'), move |_| {
            entered.send(()).unwrap();
            // Returns an error when the sender is dropped.
            let _ = released.recv();
        });
        has_entered.recv_timeout(DEADLINE).unwrap();
        release
    }
}

#[tokio::test]
async fn work_sent_to_blocked_worker_is_processed_once_in_order() {
    let fixture = HostFixture::new().await;
    let (a, a_rx) = Socket::new("a");
    let (b, b_rx) = Socket::new("b");
    let release = fixture.block_worker();
    for other in 0..OTHER_ROOMS {
        fixture.host.coordinator_moved(format!("{other:021}").parse().unwrap(), COORDINATOR);
    }
    // Open first from the state machine, which may be ahead of the effect feed, then from the feed.
    fixture.open(&battle()[..2], [None, None]);
    fixture.open(&[], [Some(&a), Some(&b)]);
    let (answer, answers) = channel();
    for input in battle() {
        let answer = answer.clone();
        let waiter = move |result: Option<&InputResult>| answer.send(result.cloned()).unwrap();
        fixture.host.on_input(room('r'), input.number, Box::new(waiter));
        fixture.host.input(room('r'), input, CAUSE);
    }
    fixture.ended(&[&a, &b]);
    fixture.send_marker(&[&a, &b]);
    fixture.host.removed(room('r'));
    drop(release);

    assert_complete_sequence(&receive_until_marker(&a_rx), 0);
    assert_complete_sequence(&receive_until_marker(&b_rx), 0);
    let answers: Vec<_> = answers.try_iter().flatten().collect();
    let accepted = InputResult::Choice(ChoiceResult::Accepted);
    assert_eq!(answers, [InputResult::Ready, InputResult::Ready, accepted.clone(), accepted]);
}

#[tokio::test]
async fn only_queries_beyond_the_limit_are_rejected_immediately() {
    let fixture = HostFixture::new().await;
    let (a, a_rx) = Socket::new("a");
    fixture.open(&battle()[..1], [Some(&a), None]);
    let release = fixture.block_worker();
    let query = |_| {
        let (reply_tx, reply_rx) = oneshot::channel();
        fixture
            .host
            .with_replica(room('r'), move |replica| reply_tx.send(replica.is_some()).unwrap());
        reply_rx
    };
    let wait = |_| {
        let (reply_tx, reply_rx) = oneshot::channel();
        let waiter = move |result: Option<&InputResult>| reply_tx.send(result.is_some()).unwrap();
        fixture.host.on_input(room('r'), 1, Box::new(waiter));
        reply_rx
    };
    let mut queries: Vec<_> = (0..QUERIES_MAX + 2).map(query).collect();
    let mut waiters: Vec<_> = (0..QUERIES_MAX + 2).map(wait).collect();
    fixture.inputs(&battle()[1..]);
    fixture.ended(&[&a]);
    fixture.send_marker(&[&a]);
    for receivers in [&mut queries, &mut waiters] {
        for rejected in receivers.split_off(QUERIES_MAX) {
            let rejected = timeout(DEADLINE, rejected)
                .await
                .expect("rejected while the worker is still blocked");
            assert!(rejected.is_err());
        }
        assert!(receivers.iter_mut().all(|one| one.try_recv() == Err(TryRecvError::Empty)));
    }
    drop(release);
    assert_complete_sequence(&receive_until_marker(&a_rx), 0);
    for reply_rx in queries.into_iter().chain(waiters) {
        assert_eq!(reply_rx.await, Ok(true));
    }
}

// The recovery of a scripted battle runs on the runtime, while this thread blocks.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn sockets_of_unplayable_battle_get_room_closed_once() {
    let fixture = HostFixture::new().await;
    let (a, a_rx) = Socket::new("a");
    let release = fixture.block_worker();
    let setup = sample_setup();
    let pack = PackRef { engine: "unknown/1".into(), ..setup.pack };
    let setup = Arc::new(BattleSetup { pack, ..setup });
    let audience = [Some(seat_socket(a.clone())), None].into();
    fixture.host.open(
        room('r'),
        OpenReplica { setup, inputs: Vec::new(), coordinator: COORDINATOR, audience },
    );
    fixture.inputs(&battle());
    // End first from the state machine, then from the effect feed.
    fixture.ended(&[]);
    fixture.ended(&[&a]);
    fixture.host.removed(room('r'));
    fixture.send_marker(&[&a]);
    drop(release);
    assert_eq!(receive_until_marker(&a_rx), [Received::Closed]);
}

/// Creates a battle with these inputs in the replicated state.
async fn create_replicated_battle(
    fixture: &HostFixture,
    inputs: &[NumberedInput],
) -> (RoomId, Arc<BattleSetup>) {
    let cluster = &fixture.node.cluster;
    let BattleSetup { players, clocks, .. } = sample_setup();
    for SetupSeat { player, session, name, team } in players {
        cluster.propose(CreatePlayer { player, name }, None).await.unwrap();
        let (session, socket) = (SessionKey { player, session }, socket_of(player));
        let open = OpenSession {
            session: session.clone(),
            socket: socket.clone(),
            address: "::1".into(),
            client_chose_id: true,
            authenticated: false,
            token_expires: Default::default(),
            replaces: Default::default(),
        };
        cluster.propose(open, None).await.unwrap();
        cluster.propose(JoinQueue { session, socket, team, clocks }, None).await.unwrap();
    }
    let found =
        cluster.read(|machine, _| machine.rooms().next().map(|room| (room.id, room.setup.clone())));
    let (room, setup) = found.value.unwrap();
    append(fixture, room, &setup, inputs).await;
    (room, setup)
}

/// Appends further inputs to a battle in the replicated state.
async fn append(
    fixture: &HostFixture,
    room: RoomId,
    setup: &BattleSetup,
    inputs: &[NumberedInput],
) {
    for NumberedInput { input, .. } in inputs {
        let (Input::Ready(seat) | Input::Select(seat, _)) = input else { unreachable!() };
        let session = session_of(setup, *seat);
        let append = AppendInput { session, room, input: input.clone(), reading: Added::default() };
        fixture.node.cluster.propose(append, None).await.unwrap();
    }
}

fn session_of(setup: &BattleSetup, seat: Seat) -> SessionKey {
    let SetupSeat { player, session, .. } = &setup.players[seat];
    SessionKey { player: *player, session: session.clone() }
}

#[tokio::test]
async fn replica_fetches_missed_inputs_from_state_machine() {
    let fixture = HostFixture::new().await;
    let inputs = &battle()[..2];
    let (room, setup) = create_replicated_battle(&fixture, inputs).await;
    let (a, a_rx) = Socket::new("a");
    let audience = [Some(seat_socket(a)), None].into();
    fixture
        .host
        .open(room, OpenReplica { setup, inputs: Vec::new(), coordinator: COORDINATOR, audience });
    fixture.host.input(room, inputs[1].clone(), CAUSE);
    let first = a_rx.recv_timeout(DEADLINE).unwrap();
    assert_eq!(first, Received::Event(0, "BATTLE_START".into()));
}

#[tokio::test]
async fn end_after_feed_gap_follows_the_missed_messages() {
    let fixture = HostFixture::new().await;
    let inputs = battle();
    let (room, setup) = create_replicated_battle(&fixture, &inputs).await;
    let (a, a_rx) = Socket::new("a");
    let release = fixture.block_worker();
    let audience = [Some(seat_socket(a.clone())), None].into();
    fixture
        .host
        .open(room, OpenReplica { setup, inputs: Vec::new(), coordinator: COORDINATOR, audience });
    fixture.host.input(room, inputs[0].clone(), CAUSE);
    fixture.host.reconcile_all();
    fixture.host.ended(room, CommittedEnd::default());
    fixture.host.after(room, move || a.received.send(Received::Marker).unwrap());
    drop(release);
    assert_complete_sequence(&receive_until_marker(&a_rx), 0);
}

#[tokio::test]
async fn callback_after_feed_gap_follows_the_missed_messages() {
    let fixture = HostFixture::new().await;
    let inputs = battle();
    let (room, setup) = create_replicated_battle(&fixture, &inputs).await;
    let (a, a_rx) = Socket::new("a");
    let release = fixture.block_worker();
    let audience = [Some(seat_socket(a.clone())), None].into();
    fixture
        .host
        .open(room, OpenReplica { setup, inputs: Vec::new(), coordinator: COORDINATOR, audience });
    fixture.host.reconcile_all();
    fixture.host.after(room, move || a.received.send(Received::Marker).unwrap());
    drop(release);
    let received = receive_until_marker(&a_rx);
    assert!(
        received.iter().any(|it| matches!(it, Received::Event(_, kind) if kind == "BATTLE_END")),
        "{received:?}"
    );
}

#[tokio::test]
async fn socket_attached_to_closed_room_gets_room_closed_once() {
    let fixture = HostFixture::new().await;
    let (a, a_rx) = Socket::new("a");
    let (late, late_rx) = Socket::new("late");
    fixture.open(&battle(), [Some(&a), None]);
    fixture.ended(&[]);
    fixture.send_marker(&[&a]);
    assert!(receive_until_marker(&a_rx).contains(&Received::Closed));
    for _ in 0..2 {
        fixture.open(&battle(), [Some(&a), Some(&late)]);
        fixture.send_marker(&[&a, &late]);
        assert!(
            !receive_until_marker(&a_rx).contains(&Received::Closed),
            "the socket was already notified"
        );
    }
    fixture.host.removed(room('r'));
    fixture.send_marker(&[&a, &late]);
    assert_eq!(receive_until_marker(&a_rx), []);
    let closed = (0..3)
        .flat_map(|_| receive_until_marker(&late_rx))
        .filter(|it| *it == Received::Closed)
        .count();
    assert_eq!(closed, 1);
}

fn socket_of(player: PlayerId) -> SocketId {
    player.to_string().parse().unwrap()
}

#[test]
fn open_keeps_newer_pending_inputs() {
    let mut work = RoomWork::default();
    battle().into_iter().skip(1).for_each(|input| work.input(input));
    let (setup, inputs) = (Arc::new(sample_setup()), battle()[..2].to_vec());
    let audience = Default::default();
    work.open(OpenReplica { setup, inputs, coordinator: COORDINATOR, audience });
    assert_eq!(work.inputs, battle());
}

#[test]
fn mailbox_holds_one_item_per_room_up_to_its_capacity() {
    let mailbox = Mailbox::new(2);
    for (name, is_accepted) in [('a', true), ('b', true), ('a', true), ('c', false), ('b', true)] {
        let written = mailbox.write(room(name), |work| work.removed = true);
        assert_eq!(written.is_some(), is_accepted, "{name}");
    }
    let rooms = |mailbox: &Mailbox| {
        let delivery = mailbox.take()?;
        Some(delivery.work_items.into_iter().map(|(room, _)| room).collect::<Vec<_>>())
    };
    assert_eq!(rooms(&mailbox), Some(vec![room('a'), room('b')]));
    assert_eq!(rooms(&mailbox), Some(vec![]), "the mailbox is empty");
    mailbox.write(room('c'), |work| work.removed = true).expect("the mailbox has capacity again");
    mailbox.close();
    assert_eq!(rooms(&mailbox), Some(vec![room('c')]), "pending work is delivered after closing");
    assert_eq!(rooms(&mailbox), None);
}
