//! Tests of the limits on ratings, blocks and private rooms.

use serverv2_machine::limits::{
    BLOCKS_MAX, PARTIES_MAX, PARTIES_PER_PLAYER_MAX, PARTY_LIFE_MS, PARTY_LOCK_BYTES_MAX,
    PARTY_SPECTATORS_MAX, PARTY_TRANSPORT_LEN_MAX, RATED_GAMES_KEPT, RATINGS_KEPT_MAX,
    RULE_SET_ID_LEN_MAX, SESSIONS_PER_PLAYER_MAX, TEAM_BYTES_MAX,
};
use serverv2_machine::{
    BlockPlayer, BlocksView, ChangeParty, Clocks, CloseSession, CreatePlayer, Digest, EndBattle,
    EndReason, JoinParty, KeepRatings, LATEST_LEVEL, Line, OpenParty, OpenSession, Outcome,
    PartyChange, PartyCode, PartyConfig, PartyRefusal, RaiseLevel, Rating, RatingsView, Rejection,
    Reply, RuleSetId, Seat, SessionKey, StartParty, Tick, WallTime,
};

use super::{World, join, opened, session};

const FULL: Rejection = Rejection::Party(PartyRefusal::Full);
const TOO_MANY: Rejection = Rejection::Party(PartyRefusal::TooMany);

/// Creates a state machine at the latest feature level, and returns it with one connected session per player.
fn world_of(players: usize) -> (World, Vec<SessionKey>) {
    let mut world = World::new();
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
        chosen: true,
        authenticated: false,
    }
}

fn config() -> PartyConfig {
    PartyConfig {
        rule_set: Line::casual().rule_set,
        is_private: false,
        password: None,
        is_among_peers: false,
        transport: "auto".into(),
        pack_lock: None,
        asset_lock: None,
    }
}

fn open_party(host: &SessionKey) -> OpenParty {
    OpenParty { session: host.clone(), config: config() }
}

fn party_of(world: &mut World, host: &SessionKey) -> PartyCode {
    let Ok(Reply::InParty(party)) = world.ok(open_party(host)).outcome else {
        panic!("expected an InParty reply")
    };
    party.code
}

fn visit(session: &SessionKey, code: &PartyCode, watches: bool) -> JoinParty {
    let (session, code) = (session.clone(), code.clone());
    JoinParty { session, code, password: None, packs: None, assets: None, watches }
}

fn change(session: &SessionKey, change: PartyChange) -> ChangeParty {
    ChangeParty { session: session.clone(), change }
}

#[test]
fn a_player_may_not_want_to_meet_only_so_many() {
    let (mut world, keys) = world_of(BLOCKS_MAX + 2);
    let by = keys[0].player;
    let block = |which: usize, blocked| BlockPlayer { by, whom: keys[which].player, blocked };
    (1..=BLOCKS_MAX).for_each(|which| drop(world.ok(block(which, true))));
    world.refused(block(BLOCKS_MAX + 1, true), &Rejection::BlocksFull);
    world.ok(block(1, true));
    world.ok(block(1, false));
    world.ok(block(BLOCKS_MAX + 1, true));
    assert_eq!(BlocksView::of(&world.records).list(by).len(), BLOCKS_MAX);
}

#[test]
fn only_the_newest_rated_battles_of_a_player_are_kept() {
    let (mut world, keys) = world_of(2);
    let fights = RATED_GAMES_KEPT + 2;
    let mut rooms = Vec::new();
    for _ in 0..fights {
        world.ok(join(&keys[0]));
        let room = opened(&world.ok(join(&keys[1])))[0];
        let outcome = Outcome { winner: Some(Seat::A), reason: EndReason::Surrender };
        world.ok(EndBattle { room, after: 0, outcome, digest: Digest([3; 32]) });
        rooms.push(room);
    }
    let (view, rule_set) = (RatingsView::of(&world.records), Line::casual().rule_set);
    for key in &keys {
        let games = view.games(key.player, &rule_set, usize::MAX);
        let kept = rooms.iter().rev().take(RATED_GAMES_KEPT as usize);
        assert!(games.iter().map(|game| &game.room).eq(kept));
        assert_eq!(view.rating(key.player, &rule_set).unwrap().games(), fights);
    }
}

#[test]
fn one_command_says_only_of_so_many_ratings_that_they_are_known() {
    let (mut world, keys) = world_of(1);
    let (player, rule_set) = (keys[0].player, Line::casual().rule_set);
    let kept = vec![(player, rule_set.clone(), 1); RATINGS_KEPT_MAX + 1];
    let found = vec![(player, rule_set, Rating::new(WallTime(0))); RATINGS_KEPT_MAX + 1];
    world.ok(KeepRatings { kept: kept[1..].to_vec(), found: found[1..].to_vec() });
    let too_many =
        [KeepRatings { kept, found: Vec::new() }, KeepRatings { kept: Vec::new(), found }];
    for command in too_many {
        world.refused(command, &Rejection::InputInvalid);
    }
    assert!("x".repeat(RULE_SET_ID_LEN_MAX).parse::<RuleSetId>().is_ok());
    assert!("x".repeat(RULE_SET_ID_LEN_MAX + 1).parse::<RuleSetId>().is_err());
}

#[test]
fn too_many_parties_are_refused_until_some_have_ended() {
    let (mut world, _) = world_of(0);
    let hosts = world.connect(PARTIES_MAX + 1);
    let (last, hosts) = hosts.split_last().unwrap();
    hosts.iter().for_each(|host| drop(world.ok(open_party(host))));
    world.refused(open_party(last), &TOO_MANY);
    world.ok(change(&hosts[0], PartyChange::Leave));
    world.ok(open_party(last));
    world.refused(open_party(&hosts[0]), &TOO_MANY);

    // The private rooms expire after a day without changes.
    world.now += PARTY_LIFE_MS - 1;
    world.ok(Tick);
    assert_eq!(world.machine.parties().count(), PARTIES_MAX);
    world.now += 1;
    world.ok(Tick);
    assert_eq!(world.machine.parties().count(), 0);
    world.ok(open_party(&hosts[0]));
}

#[test]
fn sessions_that_are_gone_count_among_the_parties_of_a_player() {
    let (mut world, _) = world_of(0);
    let keys = world.connect(PARTIES_PER_PLAYER_MAX);
    keys.iter().for_each(|key| drop(world.ok(open_party(key))));
    let (session, socket) = (keys[0].clone(), "k".parse().unwrap());
    world.ok(CloseSession { session, socket, grace_ms: 0 });
    let next = SessionKey { session: "next".parse().unwrap(), ..keys[0].clone() };
    world.ok(open(&next));
    world.refused(open_party(&next), &TOO_MANY);
    world.ok(change(&keys[1], PartyChange::Leave));
    world.ok(open_party(&next));
}

#[test]
fn a_party_has_only_so_many_spectators_whichever_way_they_become_some() {
    let (mut world, keys) = world_of(PARTY_SPECTATORS_MAX + 3);
    let code = party_of(&mut world, &keys[0]);
    world.ok(visit(&keys[1], &code, false));
    let (last, spectators) = keys[2..].split_last().unwrap();
    spectators.iter().for_each(|key| drop(world.ok(visit(key, &code, true))));
    world.refused(visit(last, &code, true), &FULL);
    world.refused(change(&keys[1], PartyChange::Watch), &FULL);
    world.ok(change(&spectators[0], PartyChange::Leave));
    world.ok(change(&keys[1], PartyChange::Watch));
    assert_eq!(world.machine.party(&code).unwrap().spectators.len(), PARTY_SPECTATORS_MAX);
    world.refused(visit(last, &code, true), &FULL);
    world.ok(visit(last, &code, false));
}

#[test]
fn what_members_bring_into_a_party_is_bounded() {
    let (mut world, keys) = world_of(2);
    let text = |length| Some("x".repeat(length).into());
    let too_large = [
        PartyConfig { pack_lock: text(PARTY_LOCK_BYTES_MAX + 1), ..config() },
        PartyConfig { asset_lock: text(PARTY_LOCK_BYTES_MAX + 1), ..config() },
        PartyConfig { transport: text(PARTY_TRANSPORT_LEN_MAX + 1).unwrap(), ..config() },
    ];
    let largest = PartyConfig {
        pack_lock: text(PARTY_LOCK_BYTES_MAX),
        asset_lock: text(PARTY_LOCK_BYTES_MAX),
        transport: text(PARTY_TRANSPORT_LEN_MAX).unwrap(),
        ..config()
    };
    let host = &keys[0];
    for config in &too_large {
        let config = config.clone();
        world.refused(OpenParty { session: host.clone(), config }, &Rejection::InputInvalid);
    }
    let code = party_of(&mut world, host);
    for config in too_large {
        let configure = PartyChange::Configure { config, anew: true };
        world.refused(change(host, configure), &Rejection::InputInvalid);
    }
    world.ok(visit(&keys[1], &code, false));
    world.ok(change(host, PartyChange::Configure { config: largest, anew: true }));

    let rule_set = config().rule_set;
    let ready = |length| PartyChange::GetReady { team: text(length), rule_set: rule_set.clone() };
    world.refused(change(&keys[1], ready(TEAM_BYTES_MAX + 1)), &Rejection::TeamTooLarge);
    world.ok(change(&keys[1], ready(TEAM_BYTES_MAX)));
    let clocks = Clocks { turn_s: 30, total_s: 900, animation_max_ms: 20_000 };
    let start = |length| StartParty {
        session: host.clone(),
        team: text(length),
        rule_set: rule_set.clone(),
        clocks,
    };
    world.refused(start(TEAM_BYTES_MAX + 1), &Rejection::TeamTooLarge);
    assert_eq!(opened(&world.ok(start(TEAM_BYTES_MAX))).len(), 1);
}
