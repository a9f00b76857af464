//! A table of friends: its seats, its bots, and the players who are away.

use serverv2_machine::limits::{TABLE_ABSENCE_MS, TABLE_REMOVAL_MS};
use serverv2_machine::*;

use crate::world::{DAYS, LIVE, World, player, session, sides};

pub(crate) const BY_CLOCK: Clocks = Clocks { grace: Added(Grace::Clock), ..LIVE };

pub(crate) fn table(seats: usize, sides: Sides) -> World {
    table_in(World::new(), seats, sides)
}

pub(crate) fn table_in(mut world: World, seats: usize, sides: Sides) -> World {
    world.open_room(seats, sides, true).unwrap();
    for number in 1..seats {
        world.enter(session(number)).unwrap();
    }
    world
}

pub(crate) fn play(world: &mut World, clocks: Clocks) {
    for member in world.room().players.clone().into_iter().filter(|it| !it.is_bot()) {
        assert!(!world.room().is_due());
        world.get_ready(member.session).unwrap();
    }
    assert_eq!(world.room().is_due(), *world.room().config.auto_start);
    world.start_room(clocks).unwrap();
    world.all_ready();
}

#[test]
fn chosen_seats_stay_when_a_player_is_replaced() {
    let mut world = table(4, sides(&[&[0, 1], &[2, 3]]));
    play(&mut world, LIVE);
    world.end(&[1, 1, 3, 3], Sides::default());
    assert_eq!(world.room().seats(), [Seat::D, Seat::C, Seat::A, Seat::B]);

    let sit = |number, seat| PrivateRoomChange::Sit { player: player(number), seat };
    world.get_ready(session(2)).unwrap();
    assert_eq!(world.change(1, sit(1, Seat::A)), Err(PrivateRoomRejection::SeatTaken.into()));
    assert_eq!(world.change(1, sit(3, Seat::C)), Err(PrivateRoomRejection::NotHost.into()));
    world.change(0, sit(1, Seat::A)).unwrap();
    assert!(world.room().players.iter().all(|it| !it.is_ready));
    play(&mut world, LIVE);
    assert_eq!(world.seating(), [1, 3, 2, 0]);

    world.end(&[1, 1, 3, 3], Sides::default());
    world.change(3, PrivateRoomChange::Leave).unwrap();
    world.enter(session(4)).unwrap();
    play(&mut world, LIVE);
    assert_eq!(world.seating(), [1, 4, 2, 0]);
}

#[test]
fn bot_stays_for_the_next_battle_and_never_becomes_the_host() {
    for auto_start in [true, false] {
        let (mut world, bot) =
            (World::new(), SessionKey { player: PlayerId::bot(0), ..session(0) });
        world.ok(CreatePlayer { player: bot.player, name: "Bot".into() });
        world.connect(bot.clone()).unwrap();
        world.open_room(2, Sides::default(), auto_start).unwrap();
        world.enter(bot.clone()).and_then(|_| world.get_ready(bot)).unwrap();
        for _ in 0..2 {
            play(&mut world, LIVE);
            world.end(&[1, 2], Sides::default());
        }
        // Released programs expect the seat to be free again.
        assert_eq!(world.enter(session(1)).is_ok(), !auto_start);
        world.change(0, PrivateRoomChange::Leave).unwrap();
        assert_eq!(world.machine.private_room_count(), usize::from(!auto_start));
    }
}

#[test]
fn seat_outlives_its_connection_until_everybody_has_left() {
    let mut world = table(3, Sides::default());
    play(&mut world, BY_CLOCK);
    world.disconnect(1);
    (0..3).for_each(|_| world.wait(TABLE_ABSENCE_MS));
    assert!(!world.battle().seat(Seat::B).gone && world.room().players.len() == 3);

    world.wait(1_000);
    [0, 2].into_iter().for_each(|it| world.disconnect(it));
    world.wait(TABLE_ABSENCE_MS - 1);
    assert!(world.battle().is_live());
    world.wait(1);
    assert_eq!(world.battle().end.map(|it| it.result), Some(None));
}

#[test]
fn seat_is_lost_after_the_rule_sets_own_period_or_without_clocks_at_level_14() {
    let own = Clocks { grace: Added(Grace::Seconds(300)), ..LIVE };
    let none = Clocks { turn_s: 0, ..BY_CLOCK };
    for (level, clocks, ms) in [(LATEST_LEVEL, own, 300_000), (14, none, TABLE_ABSENCE_MS)] {
        let mut world = table_in(World::at_level(level), 3, Sides::default());
        play(&mut world, clocks);
        world.disconnect(1);
        world.wait(ms - 1);
        assert!(!world.battle().seat(Seat::B).gone);
        world.wait(1);
        assert!(world.battle().seat(Seat::B).gone);
    }
}

#[test]
fn host_undoes_a_removal() {
    let mut world = table(3, Sides::default());
    let readmit = || PrivateRoomChange::Readmit { player: player(1) };
    world.change(0, PrivateRoomChange::Kick { player: player(1) }).unwrap();
    assert_eq!(world.change(2, readmit()), Err(PrivateRoomRejection::NotHost.into()));
    assert_eq!(world.enter(session(1)).err(), Some(PrivateRoomRejection::Kicked.into()));
    world.change(0, readmit()).unwrap();
    world.enter(session(1)).unwrap();
}

#[test]
fn absent_host_is_dropped_once_all_others_have_been_ready_for_long_enough() {
    let mut world = World::new();
    world.open_room(3, Sides::default(), false).unwrap();
    for number in 1..3 {
        world.enter(session(number)).unwrap();
    }
    play(&mut world, LIVE);
    world.end(&[1, 2, 3], Sides::default());
    let is_dropped = |world: &mut World, ms| {
        world.wait(ms);
        world.change(1, PrivateRoomChange::DropHost { wait_ms: 5_000 }).is_ok()
    };
    world.disconnect(0);
    world.get_ready(session(1)).unwrap();
    assert!(!is_dropped(&mut world, 5_000), "one player is not ready");
    world.get_ready(session(2)).unwrap();
    world.connect(session(0)).unwrap();
    assert!(!is_dropped(&mut world, 5_000), "the host is back");
    world.disconnect(0);
    assert!(!is_dropped(&mut world, 4_999));
    assert!(is_dropped(&mut world, 1));
    assert_eq!(world.room().host, player(1));
    world.connect(session(0)).unwrap();
    world.enter(session(0)).unwrap();
}

#[test]
fn any_player_removes_an_absent_host_who_may_come_back() {
    let mut world = table(3, Sides::default());
    let kick = || PrivateRoomChange::Kick { player: player(0) };
    world.disconnect(0);
    assert_eq!(
        world.change(2, kick()),
        Err(PrivateRoomRejection::NotHost.into()),
        "she may be sending the link"
    );
    world.connect(session(0)).unwrap();
    play(&mut world, BY_CLOCK);
    assert_eq!(world.change(2, kick()), Err(PrivateRoomRejection::NotHost.into()));
    let by_host = world.change(0, PrivateRoomChange::Kick { player: player(1) });
    assert_eq!(by_host, Err(PrivateRoomRejection::NotWaiting.into()));
    world.wait(1_000);
    world.disconnect(0);
    world.wait(TABLE_REMOVAL_MS - 1);
    assert_eq!(world.change(2, kick()), Err(PrivateRoomRejection::TargetReconnecting.into()));
    world.wait(1);
    world.change(2, kick()).unwrap();
    assert!(world.battle().seat(Seat::A).gone && world.room().host == player(1));
    world.end(&[3, 1, 2], Sides::default());
    world.connect(session(0)).and_then(|_| world.enter(session(0))).unwrap();
}

#[test]
fn enough_friends_begin_without_their_host() {
    let mut world = table(5, Sides::default());
    let PrivateRoomConfig { rule_set, mut terms, .. } = world.room().config.clone();
    terms.seats = SeatRange::new(3, 8).unwrap();
    world.change(0, PrivateRoomChange::SetRules { rule_set, terms }).unwrap();
    world.disconnect(0);
    world.disconnect(1);
    world.wait(TABLE_REMOVAL_MS);
    world.change(3, PrivateRoomChange::Kick { player: player(0) }).unwrap();
    assert_eq!(world.room().host, player(2), "the first who is connected");
}

#[test]
fn player_who_leaves_the_room_leaves_its_battle() {
    let mut world = table(3, Sides::default());
    play(&mut world, BY_CLOCK);
    world.change(1, PrivateRoomChange::Leave).unwrap();
    assert!(world.battle().seat(Seat::B).gone && world.battle().is_live());
}

#[test]
fn player_who_leaves_the_room_keeps_a_correspondence_battle() {
    let mut world = table(3, Sides::default());
    for number in 0..3 {
        world.get_ready(session(number)).unwrap();
    }
    world.start_room(DAYS).unwrap();
    world.change(1, PrivateRoomChange::Leave).unwrap();
    assert!(!world.battle().inputs.iter().any(|it| matches!(it.input, Input::Leave(..))));
}

#[test]
fn removal_of_the_only_opponent_is_no_win() {
    let mut world = table(3, Sides::default());
    play(&mut world, BY_CLOCK);
    world.change(2, PrivateRoomChange::Leave).unwrap();
    world.disconnect(1);
    world.wait(TABLE_REMOVAL_MS);
    world.change(0, PrivateRoomChange::Kick { player: player(1) }).unwrap();
    assert_eq!(
        (world.battle().end.map(|it| it.result), world.room().players.len()),
        (Some(None), 1)
    );
}

#[test]
fn room_is_hidden_from_a_blocked_player_who_is_no_member() {
    let mut world = table(2, Sides::default());
    for target in [player(1), player(2)] {
        world.ok(BlockPlayer { by: player(0), target, blocked: true });
    }
    let is_hidden =
        |it| world.machine.hides_private_room(&world.records, world.room(), &session(it));
    assert_eq!([1, 2, 3].map(is_hidden), [false, true, false]);
}
