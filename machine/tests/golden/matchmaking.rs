//! Fixtures for feature level 5: per-rule-set queues, ratings, blocks and private rooms.
//!
//! The names in the golden file never change. In them, `party` is a private room and `line` is a queue.

use serverv2_machine::{
    ActivatePack, Added, Applied, BlockPlayer, ChangePrivateRoom, Clocks, CloseSession, Command,
    CreatePlayer, Digest, Effect, EndBattle, EndReason, Entry, GlickoState, HashedPassword,
    JoinPrivateRoom, JoinQueue, JoinRuleSetQueue, Machine, MarkRatingsStored, MemoryRecords,
    NodeUp, OpenPrivateRoom, OpenSession, Outcome, Pairing, PrivateRoomChange, PrivateRoomCode,
    PrivateRoomConfig, QueueConfig, RaiseLevel, Rating, RatingSystem, RatingWindow, Reply, RoomId,
    Seat, StartPrivateRoom, WallTime,
};

use crate::{HASH, pack, player, proposal, session};

const CLOCKS: Clocks = Clocks::live(30, 900, 10_000);

/// Returns an entry for every command and every variant of its fields.
pub(crate) fn entries_of_level_5() -> Vec<(&'static str, Entry)> {
    let code: PrivateRoomCode = "AB23CD".parse().unwrap();
    let change = |change| ChangePrivateRoom { session: session("ann", "1"), change }.into();
    let ready = |team: Option<&str>| {
        let team = team.map(Into::into);
        change(PrivateRoomChange::GetReady { team, rule_set: "ranked".parse().unwrap() })
    };
    let commands: Vec<(&'static str, Command)> = vec![
        ("join-line-first-come", join("ann", "casual", None).into()),
        ("join-line-by-rating", join("ann", "ranked", Some(database_rating(None))).into()),
        (
            "join-line-glicko-2",
            join("ann", "steady", Some(database_rating(Some(GLICKO_STATE)))).into(),
        ),
        ("join-line-unrated", join("ann", "unrated", None).into()),
        ("block-player", block(true).into()),
        ("unblock-player", block(false).into()),
        (
            "keep-ratings",
            MarkRatingsStored {
                stored: vec![(player("ann"), "ranked".parse().unwrap(), 300)],
                found: vec![(player("bob"), "ranked".parse().unwrap(), database_rating(None))],
            }
            .into(),
        ),
        ("open-party", open_private_room("ann", config("ranked")).into()),
        ("open-party-with-locks", open_private_room("ann", restricted_config()).into()),
        (
            "join-party",
            JoinPrivateRoom {
                session: session("bob", "1"),
                code,
                password: Some(HASH),
                packs: Some(r#"["p"]"#.into()),
                assets: Some(r#"["a"]"#.into()),
                watches: true,
            }
            .into(),
        ),
        ("party-leave", change(PrivateRoomChange::Leave)),
        ("party-get-ready", ready(Some("[1]"))),
        ("party-not-ready", ready(None)),
        ("party-watch", change(PrivateRoomChange::Watch)),
        ("party-play", change(PrivateRoomChange::Play { team: "[2]".into() })),
        (
            "party-configure",
            change(PrivateRoomChange::Configure { config: restricted_config(), again: true }),
        ),
        ("party-hand-over", change(PrivateRoomChange::TransferHost { to: player("bob") })),
        ("party-kick", change(PrivateRoomChange::Kick { player: player("bob") })),
        ("party-return", change(PrivateRoomChange::Return)),
        (
            "party-rules",
            change(PrivateRoomChange::SetRules {
                rule_set: "casual".parse().unwrap(),
                terms: Default::default(),
            }),
        ),
        ("start-party", start("ann", "ranked").into()),
    ];
    let to_named_entry = |(number, (name, command))| {
        let proposals = vec![proposal(number, None, command)];
        (name, Entry { floors: Vec::new(), proposals })
    };
    (500..).zip(commands).map(to_named_entry).collect()
}

/// Returns a state machine with data in every part that this level added.
pub(crate) fn state_with_matchmaking() -> (Machine, MemoryRecords) {
    let mut world = World::default();
    world.apply(NodeUp { packs: vec![pack()], level: 5, grace_ms: 0 });
    world.apply(RaiseLevel { level: 5 });
    world.apply(ActivatePack { pack: pack() });
    let names = ["ann", "bob", "cat", "dan", "eve", "fay", "gus", "hal", "ida", "jon", "kim"];
    for name in names {
        world.apply(CreatePlayer { player: player(name), name: name.into() });
        world.open(name, name);
    }
    world.open("ann", "newer");
    world.apply(block(true));

    // A private room that has finished a battle, after which one of its players disconnected.
    let code = world.private_room(["ann", "bob"], config("ranked"));
    world.apply(JoinPrivateRoom { watches: true, ..join_command("cat", &code) });
    let room = world.start_battle("ann");
    world.end(room.unwrap());
    let close = CloseSession {
        session: session("bob", "1"),
        socket: "bob".parse().unwrap(),
        grace_ms: 60_000,
        was_isolated: Added::default(),
        lag_ms: Added::default(),
    };
    world.apply(close);

    // One private room in a battle, and one in a peer-to-peer battle.
    world.private_room(["dan", "eve"], restricted_config());
    world.start_battle("dan");
    world.private_room(
        ["fay", "gus"],
        PrivateRoomConfig { is_among_peers: true, ..config("casual") },
    );
    assert_eq!(world.start_battle("fay"), None);

    // Rated battles. One has ended, and its players are queued until they accept each other's new ratings.
    world.apply(join("hal", "ranked", None));
    let room = opened(&world.apply(join("ida", "ranked", None)));
    world.end(room.unwrap());
    world.apply(join("jon", "steady", None));
    world.apply(join("kim", "steady", None));
    world.apply(join("hal", "ranked", None));
    world.apply(join("ida", "ranked", None));
    (world.machine, world.records)
}

#[derive(Default)]
struct World {
    machine: Machine,
    records: MemoryRecords,
    sequence: u64,
}

impl World {
    fn apply(&mut self, command: impl Into<Command>) -> Applied {
        self.sequence += 1;
        let proposals = vec![proposal(self.sequence, None, command.into())];
        let entry = Entry { floors: Vec::new(), proposals };
        let applied = self.machine.apply_entry(&mut self.records, self.sequence, &entry).remove(0);
        assert!(applied.outcome.is_ok(), "{applied}");
        applied
    }

    fn open(&mut self, name: &str, socket: &str) {
        self.apply(OpenSession {
            session: session(name, "1"),
            socket: socket.parse().unwrap(),
            address: "192.0.2.7".into(),
            client_chose_id: true,
            authenticated: false,
            token_expires: Default::default(),
            replaces: Default::default(),
        });
    }

    /// Creates a private room with two players, of whom the one who is not the host is ready.
    fn private_room(
        &mut self,
        [host, guest]: [&str; 2],
        config: PrivateRoomConfig,
    ) -> PrivateRoomCode {
        let rule_set = config.rule_set.clone();
        let Ok(Reply::InPrivateRoom(private_room)) =
            self.apply(open_private_room(host, config)).outcome
        else {
            panic!("expected an InPrivateRoom reply")
        };
        self.apply(join_command(guest, &private_room.code));
        let change = PrivateRoomChange::GetReady { team: Some("[1]".into()), rule_set };
        self.apply(ChangePrivateRoom { session: session(guest, "1"), change });
        private_room.code
    }

    fn start_battle(&mut self, host: &str) -> Option<RoomId> {
        let private_room = self.machine.private_room_of(&session(host, "1")).unwrap();
        let rule_set = private_room.config.rule_set.to_string();
        opened(&self.apply(start(host, &rule_set)))
    }

    fn end(&mut self, room: RoomId) {
        let outcome = Outcome::new(2, Some(Seat::A), EndReason::Surrender);
        self.apply(EndBattle { room, after: 0, outcome, digest: Digest([6; 32]) });
    }
}

fn opened(applied: &Applied) -> Option<RoomId> {
    applied.effects.iter().find_map(|effect| match effect {
        Effect::RoomOpened { room, .. } => Some(*room),
        _ => None,
    })
}

fn join(name: &str, rule_set: &str, known: Option<Rating>) -> JoinRuleSetQueue {
    let window = RatingWindow { initial: 10, per_second: 1, max: 400, timeout_s: 180 };
    let (pairing, rating, battles_at_once) = match rule_set {
        "ranked" => (Pairing::ByRating(window), Some(RatingSystem::Elo), 1),
        "steady" => (Pairing::ByRating(window), Some(RatingSystem::Glicko2), 1),
        "casual" => (Pairing::FirstCome, Some(RatingSystem::Elo), 0),
        _ => (Pairing::FirstCome, None, 0),
    };
    let (session, socket) = (session(name, "1"), name.parse().unwrap());
    let join = JoinQueue { session, socket, team: "[1]".into(), clocks: CLOCKS };
    let rule_set = rule_set.parse().unwrap();
    JoinRuleSetQueue {
        join,
        queue: QueueConfig {
            rule_set,
            pairing,
            rating,
            battles_at_once,
            seating: Default::default(),
        },
        known,
    }
}

const GLICKO_STATE: GlickoState =
    GlickoState { exact: 1_250_400, deviation: 80_000, volatility: 60_000 };

fn database_rating(spread: Option<GlickoState>) -> Rating {
    Rating {
        value: 1_250,
        highest: 1_300,
        wins: 30,
        losses: 20,
        draws: 10,
        created: WallTime(1_750_406_400_000),
        updated: WallTime(1_750_406_400_001),
        spread,
    }
}

fn block(blocked: bool) -> BlockPlayer {
    BlockPlayer { by: player("ann"), target: player("kim"), blocked }
}

pub(crate) fn config(rule_set: &str) -> PrivateRoomConfig {
    PrivateRoomConfig {
        auto_start: Default::default(),
        rule_set: rule_set.parse().unwrap(),
        is_private: false,
        password: None,
        is_among_peers: false,
        transport: "auto".into(),
        pack_lock: None,
        asset_lock: None,
        terms: Default::default(),
    }
}

/// Returns a configuration that requires a password, packs and assets.
fn restricted_config() -> PrivateRoomConfig {
    PrivateRoomConfig {
        is_private: true,
        password: Some(HashedPassword { salt: [7; 16], hash: HASH }),
        pack_lock: Some(r#"["p"]"#.into()),
        asset_lock: Some(r#"["a"]"#.into()),
        ..config("ranked")
    }
}

fn open_private_room(name: &str, config: PrivateRoomConfig) -> OpenPrivateRoom {
    OpenPrivateRoom { session: session(name, "1"), config }
}

fn join_command(name: &str, code: &PrivateRoomCode) -> JoinPrivateRoom {
    let PrivateRoomConfig { password, pack_lock: packs, asset_lock: assets, .. } =
        restricted_config();
    let (session, code) = (session(name, "1"), code.clone());
    let password = password.map(|password| password.hash);
    JoinPrivateRoom { session, code, password, packs, assets, watches: false }
}

fn start(name: &str, rule_set: &str) -> StartPrivateRoom {
    let (session, rule_set) = (session(name, "1"), rule_set.parse().unwrap());
    StartPrivateRoom {
        rules: Default::default(),
        session,
        team: Some("[3]".into()),
        rule_set,
        clocks: CLOCKS,
        terms: Default::default(),
    }
}
