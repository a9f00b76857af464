//! What the end of a battle writes: ratings by sides, lists of reports, and nothing of an erased player.

use proptest::collection::vec;
use proptest::prelude::*;
use serverv2_generator::mentions;
use serverv2_machine::limits::LEFT_ROOM_LINGER_MS;
use serverv2_machine::*;

use crate::world::{DAYS, LIVE, World, assign, join, player, rule_set, session, sides};

pub(crate) fn erase(world: &mut World, player: PlayerId) {
    world.ok(AdvanceErasure { step: ErasureStep::Begin(player) });
    world.ok(ErasePlayer { player });
    world.ok(AdvanceErasure { step: ErasureStep::Deleted(player) });
    finish(world, player);
}

fn finish(world: &mut World, player: PlayerId) {
    world.wait(LEFT_ROOM_LINGER_MS);
    world.ok(AdvanceErasure { step: mentions(&world.records, player) });
    world.ok(AdvanceErasure { step: ErasureStep::Finish(player) });
}

#[test]
fn erasure_that_ends_the_delay_of_a_rematch_pairs_at_once() {
    let (mut world, erased) = (World::new(), player(0));
    world.ok(assign(&[0, 1, 2], LIVE));
    world.end(&[1, 2, 3], Sides::default());
    world.ok(AdvanceErasure { step: ErasureStep::Begin(erased) });
    world.ok(ErasePlayer { player: erased });
    world.ok(AdvanceErasure { step: ErasureStep::Deleted(erased) });
    world.wait(LEFT_ROOM_LINGER_MS);
    // A rematch is delayed only while a third player waits.
    for number in [1, 2] {
        world.ok(BlockPlayer { by: player(3), target: player(number), blocked: true });
    }
    for number in [3, 1, 2] {
        world.ok(join(session(number), rule_set(2), LIVE));
    }
    assert_eq!(world.machine.counts().tickets, 3);

    world.ok(AdvanceErasure { step: ErasureStep::Finish(erased) });
    assert_eq!(world.seating(), [1, 2]);
}

#[test]
fn others_finish_after_an_erasure_and_nothing_of_the_player_stays() {
    for (clocks, is_forced) in [(LIVE, false), (DAYS, false), (LIVE, true), (DAYS, true)] {
        let (mut world, erased) = (World::new(), player(0));
        world.ok(assign(&[0, 1, 2], clocks));
        if clocks == LIVE {
            world.all_ready();
        }
        erase(&mut world, erased);
        assert!(world.records.player(erased).is_none());
        assert!(*ErasuresView::new(&world.records).pending_of(erased).unwrap().waits_for_battles);
        if is_forced {
            world.ok(AdvanceErasure { step: ErasureStep::EndBattles(erased) });
        }
        let is_ended = world.battle().inputs.last().unwrap().input
            == Input::Leave(Seat::A, LeaveReason::Erased);
        assert_eq!(is_ended, is_forced);

        world.end(&[3, 1, 2], Sides::default());
        assert!(RatingsView::new(&world.records).for_player(erased).is_empty());
        finish(&mut world, erased);
        let stored = Snapshot::take(&world.machine, &world.records).encode();
        let stored = String::from_utf8_lossy(&stored);
        assert!(!stored.contains(erased.as_str()) && !stored.contains("Name 0"), "{clocks:?}");
        assert_eq!(ReportsView::new(&world.records).stats(player(1)).unwrap().wins, 1);
        assert_eq!(
            CorrespondenceView::new(&world.records).of_player(player(1)).len(),
            usize::from(clocks == DAYS)
        );
    }
}

#[test]
fn partner_who_stays_is_rated_with_the_best_place_of_the_side() {
    let mut world = World::new();
    world.ok(assign(&[0, 1, 2, 3], LIVE));
    world.all_ready();
    world.end(&[1, 2, 3, 4], sides(&[&[0, 3], &[1, 2]]));
    let rating = |it| RatingsView::new(&world.records).rating(player(it), &rule_set(4).rule_set);
    assert_eq!([0, 1, 2, 3].map(|it| rating(it).unwrap().value), [1216, 1184, 1184, 1216]);
}

#[test]
fn partner_who_leaves_is_rated_with_the_side_only_if_excused() {
    for (excused, value) in [(vec![Seat::D], 1216), (vec![], 1184)] {
        let mut world = World::new();
        world.ok(assign(&[0, 1, 2, 3], LIVE));
        world.all_ready();
        let (room, drawn) = (world.battle().id, sides(&[&[0, 3], &[1, 2]]));
        world.ok(AppendInput {
            session: session(3),
            room,
            input: Input::Surrender(Seat::D),
            reading: Added::default(),
        });
        world.end(&[1, 2, 3, 4], EndSides { excused, ..drawn.clone().into() });
        let result = ResultsView::new(&world.records).get(room).unwrap();
        assert_eq!(result.seats[Seat::D].rating.as_ref().unwrap().1.value, value);
        assert_eq!(result.sides, drawn);
    }
}

#[test]
fn player_who_gives_up_before_the_start_has_not_played() {
    let mut world = World::new();
    world.ok(assign(&[0, 1], LIVE));
    let room = world.battle().id;
    for input in [Input::Ready(Seat::A), Input::Surrender(Seat::A)] {
        world.ok(AppendInput { session: session(0), room, input, reading: Added::default() });
    }
    let result = ResultsView::new(&world.records).get(room).unwrap();
    assert_eq!(
        (result.outcome, result.seats[Seat::A].status),
        (None, Some(SeatStatus::Surrendered))
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, failure_persistence: None, ..ProptestConfig::default() })]

    /// Each player has the rank of their side, and the time at which they leave, if they do.
    #[test]
    fn winning_side_loses_no_rating_and_last_side_gains_none(
        is_elo: bool,
        battles in vec(vec((0..3_usize, proptest::option::weighted(0.2, 0..99_usize)), 6), 20),
    ) {
        let mut world = World::new();
        let rating = |world: &World, it| RatingsView::new(&world.records).rating(player(it), &rule_set(6).rule_set).map_or(RATING_START, |it| it.value);
        for seats in battles {
            let mut start = assign(&[0, 1, 2, 3, 4, 5], LIVE);
            start.queue.rating = Some(if is_elo { RatingSystem::Elo } else { RatingSystem::Glicko2 });
            world.ok(start);
            let key = |(rank, left): &(usize, Option<usize>)| left.map_or(*rank, |at| 200 - at);
            let places: Vec<_> = seats.iter().map(|own| 1 + seats.iter().filter(|it| key(it) < key(own)).count() as u8).collect();
            let side = |rank| (0..6).filter(|it| seats[*it].0 == rank).map(|it| Seat::ALL[it]).collect();
            let sides = Sides((0..3).map(side).collect());
            let best: Vec<_> = sides.0.iter().map(|side| side.iter().map(|it| places[it.index()]).min()).collect();
            let before: Vec<_> = (0..6).map(|it| rating(&world, it)).collect();
            world.end(&places, sides);
            for (number, (rank, left)) in seats.into_iter().enumerate() {
                let others = || (0..3).filter(|it| *it != rank).filter_map(|it| best[it]);
                let change = rating(&world, number).cmp(&before[number]);
                prop_assert!(change.is_ge() || left.is_some() || places[number] > 1);
                prop_assert!(change.is_le() || others().any(|it| Some(it) >= best[rank]));
            }
        }
    }

    #[test]
    fn public_lists_page_through_the_listed_reports(battles in vec((any::<bool>(), 0..3_usize), 0..24), limit in 1..6_usize) {
        let mut world = World::new();
        for (is_listed, first) in &battles {
            let mut start = assign(&[*first, (first + 1) % 3], LIVE);
            start.assignment.is_listed = *is_listed;
            world.ok(start);
            world.end(&[1, 2], Sides::default());
        }
        erase(&mut world, player(1));
        for of in [None, Some(player(0))] {
            let wanted = battles.iter().zip(&world.rooms).filter(|((is_listed, first), _)| *is_listed && (of.is_none() || *first != 1));
            let wanted: Vec<_> = wanted.map(|(_, room)| *room).rev().collect();
            for offset in 0..wanted.len() + 2 {
                let (rows, total) = ReportsView::new(&world.records).listed(of, offset as u64, limit);
                prop_assert_eq!(total, wanted.len() as u64);
                prop_assert!(rows.iter().map(|it| &it.room).eq(wanted.iter().skip(offset).take(limit)));
            }
        }
    }
}
