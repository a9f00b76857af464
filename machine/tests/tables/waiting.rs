//! A live battle without clocks, which waits for its players.

use serverv2_machine::limits::{
    CORRESPONDENCE_IDLE_MAX_MS, CORRESPONDENCE_LINGER_MS, ROOM_AGE_MAX_MS, TABLE_ABSENCE_MS,
};
use serverv2_machine::*;

use crate::rooms::{BY_CLOCK, play, table};
use crate::world::{World, player, session};

const NO_CLOCKS: Clocks = Clocks { turn_s: 0, ..BY_CLOCK };

fn playing(seats: usize) -> (World, RoomId) {
    let mut world = table(seats, Sides::default());
    play(&mut world, NO_CLOCKS);
    let room = world.battle().id;
    (world, room)
}

fn row(world: &World, room: RoomId) -> Option<CorrespondenceRow> {
    CorrespondenceView::new(&world.records).get(room)
}

#[test]
fn nobody_loses_by_being_away() {
    let (mut world, _) = playing(2);
    world.disconnect(1);
    (0..4).for_each(|_| world.wait(TABLE_ABSENCE_MS));
    world.connect(session(1)).unwrap();
    assert!(world.battle().is_live() && world.room().players.len() == 2);
    assert!(world.battle().seats.iter().all(|it| !it.gone && it.lost_until.is_none()));
}

#[test]
fn battle_leaves_memory_when_all_are_away_and_is_finished_later_with_one_report() {
    for seats in 1..=3 {
        let (mut world, room) = playing(seats);
        (0..seats).for_each(|it| world.disconnect(it));
        world.wait(TABLE_ABSENCE_MS);
        assert!(world.machine.room(room).is_none());
        assert_eq!(CorrespondenceView::new(&world.records).of_player(player(0)).len(), 1);

        world.connect(session(0)).unwrap();
        world.ok(OpenCorrespondence { room, session: Some(session(0)) });
        assert!(world.battle().setup.clocks.is_correspondence());
        assert_eq!(world.battle().inputs.len(), seats);
        world.end(&[1, 2, 2][..seats], Sides::default());
        assert!(row(&world, room).unwrap().end.unwrap().0.outcome.is_some());
        assert_eq!(ReportsView::new(&world.records).count(), 1);
    }
}

#[test]
fn battle_outlasts_its_maximum_age_but_not_a_month_without_a_move() {
    let (mut world, room) = playing(2);
    world.wait(ROOM_AGE_MAX_MS);
    assert!(world.machine.room(room).is_none());
    // It is loaded once, so that a replica records its turn.
    world.wait(CORRESPONDENCE_LINGER_MS);
    let turn = Turn { after: world.battle().last_number(), ..Turn::default() };
    world.ok(RecordTurn { room, turn, news: Added::default() });
    world.wait(CORRESPONDENCE_LINGER_MS);
    assert!(world.machine.room(room).is_none() && row(&world, room).unwrap().end.is_none());

    world.wait(CORRESPONDENCE_IDLE_MAX_MS);
    assert_eq!(row(&world, room).unwrap().end.unwrap().0.reason.as_deref(), Some("expired"));
}

#[test]
fn battle_with_a_bot_is_aborted_instead() {
    let (mut world, bot) = (World::new(), SessionKey { player: PlayerId::bot(0), ..session(0) });
    world.ok(CreatePlayer { player: bot.player, name: "Bot".into() });
    world.connect(bot.clone()).unwrap();
    world.open_room(2, Sides::default(), true).unwrap();
    world.enter(bot.clone()).and_then(|_| world.get_ready(bot)).unwrap();
    play(&mut world, NO_CLOCKS);
    world.disconnect(0);
    world.wait(TABLE_ABSENCE_MS);
    assert_eq!(world.battle().end.map(|it| it.result), Some(None));
}
