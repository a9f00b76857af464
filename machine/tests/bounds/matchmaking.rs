//! Tests of the limits on ratings, blocks and private rooms.

use serverv2_machine::limits::{
    BLOCKS_MAX, PRIVATE_ROOM_LOCK_BYTES_MAX, PRIVATE_ROOM_SPECTATORS_MAX,
    PRIVATE_ROOM_TRANSPORT_LEN_MAX, PRIVATE_ROOM_TTL_MS, PRIVATE_ROOMS_MAX,
    PRIVATE_ROOMS_PER_PLAYER_MAX, RATING_HISTORY_MAX, RATINGS_SYNCED_MAX, RULE_SET_ID_LEN_MAX,
    SESSIONS_PER_PLAYER_MAX, TEAM_BYTES_MAX,
};
use serverv2_machine::{
    Added, BlockPlayer, BlocksView, ChangePrivateRoom, Clocks, CloseSession, CreatePlayer, Digest,
    EndBattle, EndReason, JoinPrivateRoom, LATEST_LEVEL, MarkRatingsStored, OpenPrivateRoom,
    OpenSession, Outcome, PrivateRoomChange, PrivateRoomCode, PrivateRoomConfig,
    PrivateRoomRejection, QueueConfig, RaiseLevel, Rating, RatingsView, Rejection, Reply,
    RuleSetId, Seat, SessionKey, StartPrivateRoom, Tick, WallTime,
};

use super::{Fixture, join, opened, session};

const FULL: Rejection = Rejection::PrivateRoom(PrivateRoomRejection::Full);
const TOO_MANY: Rejection = Rejection::PrivateRoom(PrivateRoomRejection::TooManyRooms);

/// Creates a state machine at the latest feature level, and returns it with one connected session per player.
fn world_with_players(players: usize) -> (Fixture, Vec<SessionKey>) {
    let mut world = Fixture::new();
    world.ok(RaiseLevel { level: LATEST_LEVEL });
    let keys: Vec<_> = (0..players).map(|it| session(it * SESSIONS_PER_PLAYER_MAX)).collect();
    for key in &keys {
        world.ok(CreatePlayer { player: key.player, name: "p".into() });
        world.ok(open(key));
    }
    (world, keys)
}

fn open(key: &SessionKey) -> OpenSession {
    OpenSession {
        session: key.clone(),
        socket: "k".parse().unwrap(),
        address: "home".into(),
        client_chose_id: true,
        authenticated: false,
        token_expires: Default::default(),
        replaces: Default::default(),
    }
}

fn config() -> PrivateRoomConfig {
    PrivateRoomConfig {
        auto_start: Default::default(),
        rule_set: QueueConfig::casual().rule_set,
        is_private: false,
        password: None,
        is_among_peers: false,
        transport: "auto".into(),
        pack_lock: None,
        asset_lock: None,
        terms: Default::default(),
    }
}

fn open_private_room(host: &SessionKey) -> OpenPrivateRoom {
    OpenPrivateRoom { session: host.clone(), config: config() }
}

fn create_private_room(world: &mut Fixture, host: &SessionKey) -> PrivateRoomCode {
    let Ok(Reply::InPrivateRoom(private_room)) = world.ok(open_private_room(host)).outcome else {
        panic!("expected an InPrivateRoom reply")
    };
    private_room.code
}

fn join_command(session: &SessionKey, code: &PrivateRoomCode, watches: bool) -> JoinPrivateRoom {
    let (session, code) = (session.clone(), code.clone());
    JoinPrivateRoom { session, code, password: None, packs: None, assets: None, watches }
}

fn change(session: &SessionKey, change: PrivateRoomChange) -> ChangePrivateRoom {
    ChangePrivateRoom { session: session.clone(), change }
}

#[test]
fn blocks_per_player_are_limited() {
    let (mut world, keys) = world_with_players(BLOCKS_MAX + 2);
    let by = keys[0].player;
    let block = |index: usize, blocked| BlockPlayer { by, target: keys[index].player, blocked };
    (1..=BLOCKS_MAX).for_each(|index| drop(world.ok(block(index, true))));
    world.assert_rejected(block(BLOCKS_MAX + 1, true), &Rejection::BlocksFull);
    world.ok(block(1, true));
    world.ok(block(1, false));
    world.ok(block(BLOCKS_MAX + 1, true));
    assert_eq!(BlocksView::new(&world.records).list(by).len(), BLOCKS_MAX);
}

#[test]
fn rating_history_keeps_only_newest_battles() {
    let (mut world, keys) = world_with_players(2);
    let battles = RATING_HISTORY_MAX + 2;
    let mut rooms = Vec::new();
    for _ in 0..battles {
        world.ok(join(&keys[0]));
        let room = opened(&world.ok(join(&keys[1])))[0];
        let outcome = Outcome::new(2, Some(Seat::A), EndReason::Surrender);
        world.ok(EndBattle { room, after: 0, outcome, digest: Digest([3; 32]) });
        rooms.push(room);
    }
    let (view, rule_set) = (RatingsView::new(&world.records), QueueConfig::casual().rule_set);
    for key in &keys {
        let games = view.games(key.player, &rule_set, usize::MAX);
        let stored = rooms.iter().rev().take(RATING_HISTORY_MAX as usize);
        assert!(games.iter().map(|game| &game.room).eq(stored));
        assert_eq!(view.rating(key.player, &rule_set).unwrap().games(), battles);
    }
}

#[test]
fn synced_ratings_per_command_are_limited() {
    let (mut world, keys) = world_with_players(1);
    let (player, rule_set) = (keys[0].player, QueueConfig::casual().rule_set);
    let stored = vec![(player, rule_set.clone(), 1); RATINGS_SYNCED_MAX + 1];
    let found = vec![(player, rule_set, Rating::new(WallTime(0))); RATINGS_SYNCED_MAX + 1];
    world.ok(MarkRatingsStored { stored: stored[1..].to_vec(), found: found[1..].to_vec() });
    let too_many = [
        MarkRatingsStored { stored, found: Vec::new() },
        MarkRatingsStored { stored: Vec::new(), found },
    ];
    for command in too_many {
        world.assert_rejected(command, &Rejection::InputInvalid);
    }
    assert!("x".repeat(RULE_SET_ID_LEN_MAX).parse::<RuleSetId>().is_ok());
    assert!("x".repeat(RULE_SET_ID_LEN_MAX + 1).parse::<RuleSetId>().is_err());
}

#[test]
fn private_rooms_over_limit_are_rejected_until_some_close() {
    let (mut world, _) = world_with_players(0);
    let hosts = world.connect(PRIVATE_ROOMS_MAX + 1);
    let (last, hosts) = hosts.split_last().unwrap();
    hosts.iter().for_each(|host| drop(world.ok(open_private_room(host))));
    world.assert_rejected(open_private_room(last), &TOO_MANY);
    world.ok(change(&hosts[0], PrivateRoomChange::Leave));
    world.ok(open_private_room(last));
    world.assert_rejected(open_private_room(&hosts[0]), &TOO_MANY);

    // The private rooms expire after a day without changes.
    world.now += PRIVATE_ROOM_TTL_MS - 1;
    world.ok(Tick);
    assert_eq!(world.machine.private_rooms().count(), PRIVATE_ROOMS_MAX);
    world.now += 1;
    world.ok(Tick);
    assert_eq!(world.machine.private_rooms().count(), 0);
    world.ok(open_private_room(&hosts[0]));
}

#[test]
fn disconnected_sessions_count_towards_private_room_limit() {
    let (mut world, _) = world_with_players(0);
    let keys = world.connect(PRIVATE_ROOMS_PER_PLAYER_MAX);
    keys.iter().for_each(|key| drop(world.ok(open_private_room(key))));
    let (session, socket) = (keys[0].clone(), "k".parse().unwrap());
    world.ok(CloseSession {
        session,
        socket,
        grace_ms: 0,
        was_isolated: Added::default(),
        lag_ms: Added::default(),
    });
    let next = SessionKey { session: "next".parse().unwrap(), ..keys[0].clone() };
    world.ok(open(&next));
    world.assert_rejected(open_private_room(&next), &TOO_MANY);
    world.ok(change(&keys[1], PrivateRoomChange::Leave));
    world.ok(open_private_room(&next));
}

#[test]
fn spectator_limit_applies_to_joining_and_switching() {
    let (mut world, keys) = world_with_players(PRIVATE_ROOM_SPECTATORS_MAX + 3);
    let code = create_private_room(&mut world, &keys[0]);
    world.ok(join_command(&keys[1], &code, false));
    let (last, spectators) = keys[2..].split_last().unwrap();
    spectators.iter().for_each(|key| drop(world.ok(join_command(key, &code, true))));
    world.assert_rejected(join_command(last, &code, true), &FULL);
    world.assert_rejected(change(&keys[1], PrivateRoomChange::Watch), &FULL);
    world.ok(change(&spectators[0], PrivateRoomChange::Leave));
    world.ok(change(&keys[1], PrivateRoomChange::Watch));
    assert_eq!(
        world.machine.private_room(&code).unwrap().spectators.len(),
        PRIVATE_ROOM_SPECTATORS_MAX
    );
    world.assert_rejected(join_command(last, &code, true), &FULL);
    world.ok(join_command(last, &code, false));
}

#[test]
fn private_room_settings_and_teams_are_size_limited() {
    let (mut world, keys) = world_with_players(2);
    let text = |length| Some("x".repeat(length).into());
    let too_large = [
        PrivateRoomConfig { pack_lock: text(PRIVATE_ROOM_LOCK_BYTES_MAX + 1), ..config() },
        PrivateRoomConfig { asset_lock: text(PRIVATE_ROOM_LOCK_BYTES_MAX + 1), ..config() },
        PrivateRoomConfig {
            transport: text(PRIVATE_ROOM_TRANSPORT_LEN_MAX + 1).unwrap(),
            ..config()
        },
    ];
    let largest = PrivateRoomConfig {
        pack_lock: text(PRIVATE_ROOM_LOCK_BYTES_MAX),
        asset_lock: text(PRIVATE_ROOM_LOCK_BYTES_MAX),
        transport: text(PRIVATE_ROOM_TRANSPORT_LEN_MAX).unwrap(),
        ..config()
    };
    let host = &keys[0];
    for config in &too_large {
        let config = config.clone();
        world.assert_rejected(
            OpenPrivateRoom { session: host.clone(), config },
            &Rejection::InputInvalid,
        );
    }
    let code = create_private_room(&mut world, host);
    for config in too_large {
        let configure = PrivateRoomChange::Configure { config, again: true };
        world.assert_rejected(change(host, configure), &Rejection::InputInvalid);
    }
    world.ok(join_command(&keys[1], &code, false));
    world.ok(change(host, PrivateRoomChange::Configure { config: largest, again: true }));

    let rule_set = config().rule_set;
    let ready =
        |length| PrivateRoomChange::GetReady { team: text(length), rule_set: rule_set.clone() };
    world.assert_rejected(change(&keys[1], ready(TEAM_BYTES_MAX + 1)), &Rejection::TeamTooLarge);
    world.ok(change(&keys[1], ready(TEAM_BYTES_MAX)));
    let clocks = Clocks::live(30, 900, 20_000);
    let start = |length| StartPrivateRoom {
        rules: Default::default(),
        session: host.clone(),
        team: text(length),
        rule_set: rule_set.clone(),
        clocks,
        terms: Default::default(),
    };
    world.assert_rejected(start(TEAM_BYTES_MAX + 1), &Rejection::TeamTooLarge);
    assert_eq!(opened(&world.ok(start(TEAM_BYTES_MAX))).len(), 1);
}
