//! Tests of guest expiry.

use super::*;
use crate::limits::RESULT_MS;
use crate::{AccessChange, ChangeAccess};
use crate::{
    AccountsLocation, ActivatePack, Clocks, CloseSession, Command, CreateGuestWithTokens,
    CreatePlayer, Digest, Incarnation, JoinQueue, LATEST_LEVEL, MemoryRecords, NodeId, NodeUp,
    OpenExternalSession, OpenSession, PackRef, Player, Position, Proposal, ProtectGuest, PutBan,
    RaiseLevel, Reply, RequestId, SessionKey, SetAccountsLocation, SetReports, TokenLifetimes,
};

const PERIOD: u64 = 3_200;

/// The shortest time after a visit at which a guest has certainly expired.
const EXPIRED: u64 = PERIOD + PERIOD / 32 + 1;

struct World {
    machine: Machine,
    records: MemoryRecords,
    now: u64,
    sequence: u64,
}

impl World {
    /// Returns a cluster at the latest level, with expiry disabled.
    fn new() -> Self {
        let (machine, records) = (Machine::new(), MemoryRecords::default());
        let mut world = Self { machine, records, now: 0, sequence: 0 };
        let pack = PackRef { engine: "builtin/1".into(), digest: Digest([2; 32]) };
        world.ok(NodeUp { packs: vec![pack.clone()], level: LATEST_LEVEL, grace_ms: 0 });
        world.ok(RaiseLevel { level: LATEST_LEVEL });
        world.ok(ActivatePack { pack });
        world
    }

    /// Returns a cluster with expiry enabled and these guests.
    fn with_guests(names: &[&str]) -> Self {
        let mut world = Self::new();
        world.ok(SetGuestExpiry { period_ms: PERIOD });
        for name in names {
            world.ok(create(name));
        }
        world
    }

    fn apply(&mut self, command: impl Into<Command>) -> Result<Reply, Rejection> {
        self.sequence += 1;
        let sequence = self.sequence;
        let proposal = Proposal {
            request: RequestId { node: NodeId(1), incarnation: Incarnation(1), sequence },
            client_key: None,
            at: LogTime(self.now),
            wall: WallTime(self.now),
            seed: [5; 16],
            command: command.into(),
        };
        let position = Position { index: sequence, offset: 0 };
        self.machine.apply(&mut self.records, position, &proposal).outcome
    }

    fn ok(&mut self, command: impl Into<Command>) -> Reply {
        self.apply(command).unwrap()
    }

    /// Returns the number of guests to whom the step applied.
    fn step(&mut self, step: ExpiryStep, names: &[&str]) -> u32 {
        let players = names.iter().map(|name| player(name)).collect();
        Swept::try_from(self.ok(ExpireGuests { step, players })).unwrap().affected
    }

    fn expire(&mut self, names: &[&str]) -> u32 {
        self.step(ExpiryStep::Begin, names)
    }

    fn has_record_of(&self, name: &str) -> bool {
        let id = player(name);
        let id = id.as_str().as_bytes();
        self.records.all().any(|(key, _)| key.windows(id.len()).any(|part| part == id))
    }
}

fn player(name: &str) -> PlayerId {
    format!("{name:_<21}").parse().unwrap()
}

fn create(name: &str) -> CreatePlayer {
    CreatePlayer { player: player(name), name: name.into() }
}

fn open(name: &str) -> OpenSession {
    OpenSession {
        session: SessionKey { player: player(name), session: "1".parse().unwrap() },
        socket: name.parse().unwrap(),
        address: "192.0.2.7".into(),
        client_chose_id: true,
        authenticated: true,
        token_expires: Default::default(),
        replaces: Default::default(),
    }
}

fn join(name: &str) -> JoinQueue {
    let OpenSession { session, socket, .. } = open(name);
    let clocks = Clocks::live(30, 900, 1);
    JoinQueue { session, socket, team: "[]".into(), clocks }
}

fn close(name: &str) -> CloseSession {
    let OpenSession { session, socket, .. } = open(name);
    CloseSession {
        session,
        socket,
        grace_ms: 60_000,
        was_isolated: crate::Added::default(),
        lag_ms: crate::Added::default(),
    }
}

#[test]
fn inactive_guest_leaves_no_record_and_no_login() {
    let mut world = World::with_guests(&[]);
    world.now = 500;
    let lifetimes = TokenLifetimes { access_ms: 100_000, refresh_ms: 100_000 };
    world.ok(CreateGuestWithTokens { guest: create("ann"), lifetimes });
    world.ok(ProtectGuest { player: player("ann") });
    world.now += EXPIRED - 1;
    assert_eq!(world.expire(&["ann"]), 0);
    world.now += 1;
    assert_eq!(world.expire(&["ann", "ann", "nobody"]), 1);
    assert!(!world.has_record_of("ann"));
    assert_eq!(
        (world.records.player_count(), world.machine.token_counts(&world.records)),
        (0, (0, 0))
    );
    let visit = RecordVisit { player: player("ann") };
    assert_eq!(world.apply(visit), Err(Rejection::PlayerUnknown));
}

#[test]
fn period_starts_when_expiry_is_enabled_or_shortened() {
    let mut world = World::new();
    world.ok(create("ann"));
    for period_ms in [2 * PERIOD, 0, 2 * PERIOD, PERIOD] {
        world.now += 2 * PERIOD;
        assert_eq!(world.expire(&["ann"]), 0);
        world.ok(SetGuestExpiry { period_ms });
        assert_eq!(world.expire(&["ann"]), 0);
    }
    world.now += EXPIRED;
    world.ok(SetGuestExpiry { period_ms: PERIOD });
    assert_eq!(world.expire(&["ann"]), 1);
}

#[test]
fn every_visit_keeps_guest_for_whole_period() {
    for delay in [1, PERIOD / 32, PERIOD / 32 + 1, 2 * PERIOD] {
        let mut world = World::with_guests(&["ann", "bob"]);
        world.ok(open("bob"));
        world.now += delay;
        world.ok(RecordVisit { player: player("ann") });
        world.ok(close("bob"));
        world.now += PERIOD;
        assert_eq!(world.expire(&["ann", "bob"]), 0, "{delay}");
        world.now += EXPIRED - PERIOD;
        assert_eq!(world.expire(&["ann", "bob"]), 2, "{delay}");
    }
}

#[test]
fn player_who_is_in_use_never_expires() {
    let names = ["seatA", "seatB", "queued", "connected", "banned", "registered"];
    let mut world = World::with_guests(&names);
    world.ok(SetReports { enabled: true });
    for name in ["seatA", "seatB", "queued"] {
        world.ok(open(name));
        world.ok(join(name));
    }
    for name in ["seatA", "seatB", "queued"] {
        world.ok(close(name));
    }
    world.ok(open("connected"));
    let target = BanTarget::Player(player("banned"));
    world.ok(PutBan { target, until: None, reason: "x".into(), by: "y".into() });
    let guest = world.records.player(player("registered")).unwrap();
    world.records.put_player(&Player { email: Some("a@b.example".into()), ..guest });
    world.now += EXPIRED;
    assert_eq!(world.expire(&names), 0);
    // The ticket and the room are gone after this, but the report is not.
    world.now += 100_000_000;
    world.expire(&[]);
    world.now += 100_000_000;
    assert_eq!(world.expire(&names), 1);
    assert!(!world.has_record_of("queued"));
}

#[test]
fn external_guest_is_locked_out_until_the_database_has_decided() {
    let mut world = World::with_guests(&[]);
    world.ok(SetAccountsLocation { location: AccountsLocation::Database([1; 16]) });
    for name in ["ann", "bob"] {
        world.ok(ProtectGuest { player: player(name) });
    }
    world.now += EXPIRED;
    assert_eq!(world.step(ExpiryStep::Finish, &["ann"]), 0);
    assert_eq!(world.expire(&["ann", "bob"]), 2);
    let connect = || OpenExternalSession { open: open("bob"), name: "Bob".into() };
    assert_eq!(world.apply(connect()), Err(Rejection::PlayerUnknown));
    assert_eq!(world.step(ExpiryStep::Finish, &["ann"]), 1);
    assert_eq!(world.step(ExpiryStep::Cancel, &["ann", "bob"]), 1);
    assert!(!world.has_record_of("ann") && guests::is_protected(&world.records, player("bob")));
    assert_eq!(world.expire(&["bob"]), 0);
    world.ok(connect());
}

#[test]
fn retired_guest_is_locked_out_until_another_retires_a_month_later() {
    let mut world = World::with_guests(&[]);
    world.ok(SetAccountsLocation { location: AccountsLocation::Database([1; 16]) });
    let change = AccessChange::Binding(Binding { at: WallTime(7), is_undone: true });
    world.ok(ChangeAccess { player: player("ann"), change });
    let retire = |world: &mut World, name: &str, delay: u64| {
        world.now += delay;
        assert_eq!((world.expire(&[name]), world.step(ExpiryStep::Retire, &[name])), (1, 1));
    };
    retire(&mut world, "ann", EXPIRED);
    // Her row was back.
    retire(&mut world, "ann", 1);
    retire(&mut world, "bob", RESULT_MS);
    let connect = OpenExternalSession { open: open("ann"), name: "Ann".into() };
    assert_eq!(world.apply(connect), Err(Rejection::PlayerUnknown));
    retire(&mut world, "cat", 1);
    assert!(!world.has_record_of("ann") && world.has_record_of("bob"));
}

#[test]
fn work_of_one_command_is_bounded() {
    let names: Vec<_> = (0..=EXPIRY_WORK_MAX).map(|number| format!("g{number}")).collect();
    let mut world = World::with_guests(&names.iter().map(String::as_str).collect::<Vec<_>>());
    world.now += EXPIRED;
    let players = names.iter().map(|name| player(name)).collect();
    let reply = world.ok(ExpireGuests { step: ExpiryStep::Begin, players });
    let swept = Swept { affected: EXPIRY_WORK_MAX, next: Some(EXPIRY_WORK_MAX.into()) };
    assert_eq!((reply, world.records.player_count()), (Reply::Swept(swept), 1));
}
