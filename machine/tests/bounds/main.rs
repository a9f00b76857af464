//! Tests of every limit that a test can reach: what is rejected at the limit, and that capacity is freed again.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

mod assets;
mod games;
mod logins;
mod matchmaking;
mod sessions;

use std::sync::Arc;

use serverv2_machine::limits::{
    CODE_RESEND_MS, CODE_TTL_MS, CODE_WINDOW_MS, CODE_WINDOWS_MAX, CODES_MAX, ENDED_ROOM_LINGER_MS,
    FAILURE_BYTES_MAX, INPUTS_MAX, NODES_MAX, PACK_BYTES_MAX, PACK_PART_BYTES_MAX,
    PACKS_PER_NODE_MAX, PACKS_RETAINED_MAX, PACKS_STORED_MAX, PENDING_REPORTS_MAX,
    REPLIES_PER_NODE_MAX, ROOMS_MAX, SESSIONS_PER_PLAYER_MAX, TICKETS_MAX,
};
use serverv2_machine::{
    ActivatePack, Added, AppendInput, Applied, Blob, Clocks, CodeHash, CodeLimits, Command,
    CreateCode, CreatePlayer, DedupFloor, Digest, Effect, EndBattle, EndReason, Entry,
    ExpireReports, FailBattle, Incarnation, Input, JoinQueue, LATEST_LEVEL, LogTime, Machine,
    MemoryRecords, MissingReason, NodeId, NodeUp, OpenSession, Outcome, PackRef, PacksView,
    PlayerId, Proposal, Purpose, RaiseLevel, Rejection, Rendered, ReportId, ReportMessages,
    ReportsView, RequestId, RoomId, Seat, SessionKey, SetReports, Snapshot, StorePack, StoreReport,
    Tick, TickBattle, WallTime,
};

/// A state machine whose deduplication floor advances with each request, as it does for a well-behaved node.
struct Fixture {
    machine: Machine,
    records: MemoryRecords,
    index: u64,
    now: u64,
}

impl Fixture {
    fn new() -> Self {
        let (machine, records) = (Machine::new(), MemoryRecords::default());
        let mut world = Self { machine, records, index: 0, now: 0 };
        world.ok(NodeUp { packs: vec![pack(0)], level: LATEST_LEVEL, grace_ms: 0 });
        world.ok(ActivatePack { pack: pack(0) });
        world
    }

    fn apply_with_floor(&mut self, command: impl Into<Command>, floor: u64) -> Applied {
        self.index += 1;
        let (node, incarnation) = (NodeId(1), Incarnation(1));
        let proposal = Proposal {
            request: RequestId { node, incarnation, sequence: self.index },
            client_key: None,
            at: LogTime(self.now),
            wall: WallTime(self.now),
            seed: [1; 16],
            command: command.into(),
        };
        let floors = vec![DedupFloor { node, incarnation, lowest_open: floor }];
        let entry = Entry { floors, proposals: vec![proposal] };
        self.machine.apply_entry(&mut self.records, self.index, &entry).remove(0)
    }

    fn apply(&mut self, command: impl Into<Command>) -> Applied {
        self.apply_with_floor(command, self.index)
    }

    fn ok(&mut self, command: impl Into<Command>) -> Applied {
        let applied = self.apply(command);
        assert!(applied.outcome.is_ok(), "{applied}");
        applied
    }

    fn assert_rejected(&mut self, command: impl Into<Command>, expected: &Rejection) -> Applied {
        let applied = self.apply(command);
        assert_eq!(applied.outcome.as_ref(), Err(expected), "{applied}");
        applied
    }

    /// Opens this many sessions in total, giving each player the maximum number.
    fn connect(&mut self, sessions: usize) -> Vec<SessionKey> {
        let keys: Vec<_> = (0..sessions).map(session).collect();
        for (number, key) in keys.iter().enumerate() {
            if number % SESSIONS_PER_PLAYER_MAX == 0 {
                self.ok(CreatePlayer { player: key.player, name: "p".into() });
            }
            self.ok(OpenSession {
                session: key.clone(),
                socket: "k".parse().unwrap(),
                address: "home".into(),
                client_chose_id: true,
                authenticated: false,
                token_expires: Default::default(),
                replaces: Default::default(),
            });
        }
        keys
    }
}

/// A node takes a snapshot under the state's lock, so its cost must not depend on the load.
fn assert_snapshot_copies_little(machine: &Machine) {
    let allocated = allocation_counter::measure(|| drop(Snapshot::without_records(machine)));
    assert!(allocated.bytes_total < 16 * 1024, "{allocated:?}");
}

#[test]
fn room_and_ticket_limits_apply_until_capacity_is_freed() {
    let mut world = Fixture::new();
    // Two sessions per room, plus some spare. Sessions with distant numbers belong to different players, so every
    // second join creates a pair.
    let keys = world.connect(2 * ROOMS_MAX + 128);
    let (seated, spare) = keys.split_at(2 * ROOMS_MAX);
    let (first, second) = seated.split_at(ROOMS_MAX);
    let mut rooms = Vec::new();
    for (a, b) in first.iter().zip(second) {
        world.ok(join(a));
        rooms.extend(opened(&world.ok(join(b))));
    }
    assert_eq!(rooms.len(), ROOMS_MAX);

    // At the room limit, tickets wait, up to their own limit.
    let (last, spare) = spare.split_last().unwrap();
    for key in spare.iter().chain(seated).take(TICKETS_MAX) {
        assert_eq!(opened(&world.ok(join(key))), []);
    }
    assert_eq!(world.machine.counts().tickets, TICKETS_MAX);
    world.assert_rejected(join(last), &Rejection::QueueFull);
    assert_snapshot_copies_little(&world.machine);

    // An ended room still counts. Removing it frees a slot for the oldest pair of distinct players.
    world.now = 1_000;
    let draw = Outcome::new(2, None, EndReason::AllPetFainted);
    let digest = Digest([3; 32]);
    assert_eq!(
        opened(&world.ok(EndBattle { room: rooms[0], after: 0, outcome: draw, digest })),
        []
    );
    world.now = 6_000;
    let applied = world.ok(Tick);
    let [room] = opened(&applied)[..] else {
        panic!("expected one new room for the one free slot: {applied}")
    };
    let setup = world.machine.room(room).unwrap().setup;
    assert_eq!(setup.players[Seat::A].player, spare[0].player);
    assert_eq!(setup.players[Seat::B].player, spare[SESSIONS_PER_PLAYER_MAX].player);
    world.ok(join(last));
}

#[test]
fn exceeding_input_limit_aborts_battle() {
    let mut world = Fixture::new();
    let keys = world.connect(SESSIONS_PER_PLAYER_MAX + 1);
    let (a, b) = (&keys[0], &keys[SESSIONS_PER_PLAYER_MAX]);
    world.ok(join(a));
    let room = opened(&world.ok(join(b)))[0];
    let ready = || AppendInput {
        session: a.clone(),
        room,
        input: Input::Ready(Seat::A),
        reading: Added::default(),
    };
    for _ in 0..INPUTS_MAX {
        world.ok(ready());
    }
    let applied = world.assert_rejected(ready(), &Rejection::InputsFull);
    assert!(matches!(applied.effects[..], [Effect::BattleEnded { outcome: None, .. }]));
    world.assert_rejected(ready(), &Rejection::BattleOver);
    world.assert_rejected(
        TickBattle { room, after: INPUTS_MAX, reading: Added::default() },
        &Rejection::BattleOver,
    );
}

#[test]
fn node_with_full_dedup_window_is_rejected() {
    let mut world = Fixture::new();
    let floor = world.index + 1;
    for _ in 0..REPLIES_PER_NODE_MAX {
        let applied = world.apply_with_floor(Tick, floor);
        assert!(applied.outcome.is_ok());
    }
    let applied = world.apply_with_floor(Tick, floor);
    assert_eq!(applied.outcome, Err(Rejection::WindowFull));
    world.ok(Tick);
}

#[test]
fn codes_over_limit_are_rejected_until_old_ones_expire() {
    let mut world = Fixture::new();
    let player: PlayerId = format!("{:_<21}", "ann").parse().unwrap();
    world.ok(CreatePlayer { player, name: "Ann".into() });
    let create = |number: usize| CreateCode {
        email: format!("a{number}@x.co").parse().unwrap(),
        purpose: Purpose::Bind,
        player: Some(player),
        source: "192.0.2.7".into(),
        hash: CodeHash([1; 32]),
        limits: CodeLimits { per_address: 0, per_source: 0 },
    };
    let mut numbers = 0..;
    let mut next = || create(numbers.next().unwrap());
    for _ in 0..CODES_MAX {
        world.ok(next());
    }
    world.assert_rejected(next(), &Rejection::CodesFull);
    // A code that replaces another needs no free slot.
    world.now = CODE_RESEND_MS;
    world.ok(create(0));
    // Codes expire long before their rate limit windows, so the window table fills up too.
    while world.machine.code_counts().1 < CODE_WINDOWS_MAX {
        if world.machine.code_counts().0 == CODES_MAX {
            world.now += CODE_TTL_MS;
        }
        world.ok(next());
    }
    world.now += CODE_RESEND_MS;
    world.assert_rejected(next(), &Rejection::CodesFull);
    world.now += CODE_WINDOW_MS;
    world.ok(next());
    assert_eq!(world.machine.code_counts(), (1, 2));
}

#[test]
fn nodes_and_packs_are_bounded() {
    let mut world = Fixture::new();
    let up = |packs: usize| NodeUp { packs: (0..packs).map(pack).collect(), level: 1, grace_ms: 0 };
    let mut start = |node: usize, command: NodeUp| {
        let incarnation = Incarnation(1);
        let proposal = Proposal {
            request: RequestId { node: NodeId(node as u64), incarnation, sequence: 1 },
            client_key: None,
            at: LogTime(0),
            wall: WallTime(0),
            seed: [1; 16],
            command: command.into(),
        };
        let entry = Entry { floors: Vec::new(), proposals: vec![proposal] };
        world.machine.apply_entry(&mut world.records, 1_000, &entry).remove(0).outcome
    };
    assert_eq!(start(2, up(PACKS_PER_NODE_MAX + 1)), Err(Rejection::NodesFull));
    let long = PackRef { engine: "e".repeat(65).as_str().into(), digest: Digest([0; 32]) };
    let packs = vec![pack(0), long];
    let rejected = start(2, NodeUp { packs, level: 1, grace_ms: 0 });
    assert_eq!(rejected, Err(Rejection::InputInvalid));
    for node in 2..=NODES_MAX {
        assert!(start(node, up(PACKS_PER_NODE_MAX)).is_ok());
    }
    assert_eq!(start(NODES_MAX + 1, up(1)), Err(Rejection::NodesFull));
}

fn join(key: &SessionKey) -> JoinQueue {
    JoinQueue {
        session: key.clone(),
        socket: "k".parse().unwrap(),
        team: Arc::from("[]"),
        clocks: Clocks::live(30, 900, 20_000),
    }
}

fn opened(applied: &Applied) -> Vec<RoomId> {
    let opened = |effect: &Effect| match effect {
        Effect::RoomOpened { room, .. } => Some(*room),
        _ => None,
    };
    applied.effects.iter().filter_map(opened).collect()
}

fn session(number: usize) -> SessionKey {
    let player: PlayerId = format!("{:_<21}", number / SESSIONS_PER_PLAYER_MAX).parse().unwrap();
    SessionKey { player, session: format!("{number}").parse().unwrap() }
}

fn pack(number: usize) -> PackRef {
    PackRef { engine: format!("builtin/{number}").as_str().into(), digest: Digest([0; 32]) }
}

#[test]
fn reports_get_no_messages_when_backlog_is_full() {
    let mut world = Fixture::new();
    world.ok(SetReports { enabled: true });
    let keys = world.connect(SESSIONS_PER_PLAYER_MAX + 1);
    let (a, b) = (&keys[0], &keys[SESSIONS_PER_PLAYER_MAX]);
    let play_battle = |world: &mut Fixture| {
        world.ok(join(a));
        let room = opened(&world.ok(join(b))).remove(0);
        let outcome = Outcome::new(2, Some(Seat::A), EndReason::Surrender);
        let applied = world.ok(EndBattle { room, after: 0, outcome, digest: Digest([3; 32]) });
        world.now += 10_000;
        let closed = applied.effects.iter().find_map(|effect| match effect {
            Effect::ReportClosed { messages, .. } => Some(*messages),
            _ => None,
        });
        (room, closed.unwrap())
    };
    for _ in 0..PENDING_REPORTS_MAX {
        assert_eq!(play_battle(&mut world).1, ReportMessages::Pending);
    }
    let full = ReportMessages::Missing(MissingReason::TooManyPending);
    let (first, one_too_many) = play_battle(&mut world);
    assert_eq!(one_too_many, full);
    let view = ReportsView::new(&world.records);
    assert_eq!(view.pending_count().0, PENDING_REPORTS_MAX);
    assert_eq!(view.find(ReportId::for_room(first)).unwrap().messages, full);
    let battles = PENDING_REPORTS_MAX + 1;
    assert_eq!(
        view.stats(a.player).unwrap().wins,
        battles,
        "the battle must still count in the statistics"
    );

    // Rendering a report frees a slot.
    let room = ReportsView::new(&world.records).pending(1)[0].room;
    world.ok(StoreReport { room, rendered: Rendered::Messages(Blob([1].into())) });
    assert_eq!(play_battle(&mut world).1, ReportMessages::Pending);
    assert_eq!(play_battle(&mut world).1, full);

    // From feature level 4 on, the backlog is larger.
    world.ok(RaiseLevel { level: 4 });
    assert_eq!(play_battle(&mut world).1, ReportMessages::Pending);
}

fn scripted_pack(number: usize) -> PackRef {
    PackRef { engine: "js/1".into(), digest: Digest([u8::try_from(number).unwrap(); 32]) }
}

fn part(number: usize, part: u16, parts: u16) -> StorePack {
    StorePack { pack: scripted_pack(number), part, parts, bytes: Blob([7].into()) }
}

/// Returns the numbers of the stored packs, oldest first.
fn stored(world: &Fixture) -> Vec<usize> {
    let packs = PacksView::new(&world.records).list();
    packs.iter().map(|stored| usize::from(stored.pack.digest.0[0])).collect()
}

#[test]
fn pack_over_limit_evicts_oldest_unused_pack() {
    let mut world = Fixture::new();
    world.ok(RaiseLevel { level: LATEST_LEVEL });
    world.ok(SetReports { enabled: true });
    let keys = world.connect(SESSIONS_PER_PLAYER_MAX + 1);
    let (a, b) = (&keys[0], &keys[SESSIONS_PER_PLAYER_MAX]);
    (0..PACKS_STORED_MAX).for_each(|number| drop(world.ok(part(number, 0, 1))));

    // Pack 0 is active.
    world.ok(ActivatePack { pack: scripted_pack(0) });
    world.ok(part(16, 0, 1));
    assert_eq!(stored(&world)[..2], [0, 2]);

    // Now pack 2 is active, and a battle uses pack 0.
    world.ok(join(a));
    let room = opened(&world.ok(join(b))).remove(0);
    world.ok(ActivatePack { pack: scripted_pack(2) });
    world.ok(part(17, 0, 1));
    assert_eq!(stored(&world)[..3], [0, 2, 4]);

    // The pending report needs pack 0, also after its room is removed.
    let outcome = Outcome::new(2, Some(Seat::A), EndReason::Rules);
    world.ok(EndBattle { room, after: 0, outcome, digest: Digest([3; 32]) });
    world.now += ENDED_ROOM_LINGER_MS;
    world.ok(part(18, 0, 1));
    assert_eq!(stored(&world)[..3], [0, 2, 5]);
    world.ok(StoreReport { room, rendered: Rendered::Messages(Blob([1].into())) });
    world.ok(part(19, 0, 2));
    assert_eq!(stored(&world)[..2], [2, 5]);

    // Pack 19 is incomplete, so it is evicted first.
    world.ok(part(20, 0, 1));
    let left = stored(&world);
    assert_eq!((left.len(), left[1], left[14], left[15]), (PACKS_STORED_MAX, 5, 18, 20));
    world.assert_rejected(part(19, 1, 2), &Rejection::InputInvalid);
}

#[test]
fn deferred_reports_retain_their_packs_up_to_the_limit() {
    let mut world = Fixture::new();
    world.ok(RaiseLevel { level: LATEST_LEVEL });
    world.ok(SetReports { enabled: true });
    let keys = world.connect(SESSIONS_PER_PLAYER_MAX + 1);
    for number in 0..=PACKS_RETAINED_MAX {
        world.now += ENDED_ROOM_LINGER_MS;
        world.ok(part(number, 0, 1));
        world.ok(ActivatePack { pack: scripted_pack(number) });
        world.ok(join(&keys[0]));
        let room = opened(&world.ok(join(&keys[SESSIONS_PER_PLAYER_MAX]))).remove(0);
        let outcome = Outcome::new(2, Some(Seat::A), EndReason::Rules);
        world.ok(EndBattle { room, after: 0, outcome, digest: Digest([3; 32]) });
        let defer = StoreReport { room, rendered: Rendered::Deferred };
        if number < PACKS_RETAINED_MAX {
            world.ok(defer);
        } else {
            world.assert_rejected(defer, &Rejection::PacksFull);
            world.ok(StoreReport { room, rendered: Rendered::Messages(Blob([1].into())) });
        }
    }
    assert_eq!(stored(&world), Vec::from_iter(0..=PACKS_RETAINED_MAX));

    // Once their reports are deleted, each new pack evicts two.
    world.ok(ExpireReports { before: WallTime(u64::MAX), older_than_ms: 0, at_most: 20 });
    world.ok(part(200, 0, 1));
    assert_eq!(stored(&world)[..2], [2, 3]);
}

#[test]
fn pack_size_is_limited() {
    let mut world = Fixture::new();
    world.ok(RaiseLevel { level: 10 });
    let parts = u16::try_from(PACK_BYTES_MAX.div_ceil(PACK_PART_BYTES_MAX)).unwrap();
    let part = |part: u16, bytes: usize| {
        let bytes = Blob(vec![u8::try_from(part).unwrap(); bytes].into());
        StorePack { pack: scripted_pack(1), part, parts, bytes }
    };
    let last = parts - 1;
    (0..last).for_each(|number| drop(world.ok(part(number, PACK_PART_BYTES_MAX))));
    let left = PACK_BYTES_MAX - usize::from(last) * PACK_PART_BYTES_MAX;
    world.assert_rejected(part(last, left + 1), &Rejection::InputInvalid);
    assert_eq!(PacksView::new(&world.records).bytes(&scripted_pack(1)), None);
    world.ok(part(last, left));
    let bytes = PacksView::new(&world.records).bytes(&scripted_pack(1)).unwrap();
    assert_eq!(bytes.len(), PACK_BYTES_MAX);
    let in_order = |(at, byte): (usize, &u8)| usize::from(*byte) == at / PACK_PART_BYTES_MAX;
    assert!(bytes.iter().enumerate().all(in_order));
}

#[test]
fn same_data_with_different_engine_is_different_pack() {
    let mut world = Fixture::new();
    world.ok(RaiseLevel { level: LATEST_LEVEL });
    let newer = PackRef { engine: "js/2".into(), ..scripted_pack(1) };
    world.ok(part(1, 0, 1));
    assert!(!PacksView::new(&world.records).is_complete(&newer));
    world.ok(StorePack { pack: newer.clone(), part: 0, parts: 1, bytes: Blob([8].into()) });
    let view = PacksView::new(&world.records);
    assert_eq!((view.bytes(&scripted_pack(1)), view.bytes(&newer)), (Some(vec![7]), Some(vec![8])));
}

#[test]
fn failure_message_is_truncated_at_char_boundary() {
    let mut world = Fixture::new();
    world.ok(RaiseLevel { level: LATEST_LEVEL });
    world.ok(SetReports { enabled: true });
    let keys = world.connect(SESSIONS_PER_PLAYER_MAX + 1);
    world.ok(join(&keys[0]));
    let room = opened(&world.ok(join(&keys[SESSIONS_PER_PLAYER_MAX]))).remove(0);
    let why = format!("x{}", "\u{e9}".repeat(FAILURE_BYTES_MAX));
    world.ok(FailBattle { room, after: 0, why: why.as_str().into() });
    let stored_message =
        ReportsView::new(&world.records).failure(ReportId::for_room(room)).unwrap();
    assert_eq!(
        (stored_message.len(), stored_message.as_str()),
        (FAILURE_BYTES_MAX - 1, &why[..FAILURE_BYTES_MAX - 1])
    );
}
