//! Tests of opponent selection and retry times.

use super::*;
use crate::ids::NanoId;

const WINDOW: Window = Window { initial: 100, per_second: 15, max: 400, patience_s: 180 };

fn player(number: u8) -> PlayerId {
    PlayerId(NanoId::from_entropy(&[number; 32]))
}

/// Builds a queue with positions from 1 on, from (rating, arrival time in seconds) pairs.
fn line(waiters: &[(u32, u64)]) -> Waiting {
    let mut waiting = Waiting::default();
    for (place, (rating, since_s)) in (1..).zip(waiters) {
        let since = LogTime(since_s * 1_000);
        waiting.add(place, Waiter { player: player(place as u8), rating: *rating, since });
    }
    waiting
}

fn look(waiting: &Waiting, place: u64, now_s: u64) -> Found {
    waiting.partner_of(place, Pairing::ByRating(WINDOW), LogTime(now_s * 1_000), |_, _| May::Now)
}

#[test]
fn the_nearest_rating_is_the_partner_of_a_newcomer() {
    let waiting = line(&[(1000, 0), (1290, 0), (1200, 0)]);
    assert_eq!(look(&waiting, 3, 0), Found::Partner(2));
}

#[test]
fn who_is_too_far_away_is_accepted_once_both_have_waited_for_it() {
    // The difference of 250 exceeds the initial width by 150, which takes ten seconds from the later arrival.
    let waiting = line(&[(1000, 0), (1250, 60)]);
    assert_eq!(look(&waiting, 2, 60), Found::Later(LogTime(70_000)));
    assert_eq!(look(&waiting, 1, 69), Found::Later(LogTime(70_000)));
    assert_eq!(look(&waiting, 1, 70), Found::Partner(2));
}

#[test]
fn after_three_minutes_anybody_will_do_if_he_has_waited_as_long() {
    let waiting = line(&[(100, 0), (3000, 30)]);
    assert_eq!(look(&waiting, 1, 180), Found::Later(LogTime(210_000)));
    assert_eq!(look(&waiting, 1, 210), Found::Partner(2));
}

#[test]
fn of_two_as_near_who_has_waited_longer_is_the_partner() {
    let waiting = line(&[(1250, 90), (1150, 0), (1200, 100)]);
    assert_eq!(look(&waiting, 3, 100), Found::Partner(2));
}

#[test]
fn a_line_of_one_looks_no_more_until_somebody_comes() {
    assert_eq!(look(&line(&[(1200, 0)]), 1, 500), Found::Nobody);
}

#[test]
fn widths_and_waiting_times_say_the_same() {
    for difference in 0..1_000 {
        let ms = WINDOW.accepts_after_ms(difference);
        let accepts = |ms| WINDOW.width_after_ms(ms).is_none_or(|width| width >= difference);
        assert!(accepts(ms), "{difference} after {ms} ms");
        assert!(ms == 0 || !accepts(ms - 1), "{difference} only after {ms} ms");
    }
}

#[test]
fn a_first_come_line_pairs_the_oldest_whom_one_may_meet() {
    let waiting = line(&[(1, 0), (1, 0), (1, 0)]);
    let may = |_: &Waiter, other: &Waiter| match other.player == player(1) {
        true => May::From(LogTime(9)),
        false => May::Now,
    };
    let found = waiting.partner_of(3, Pairing::FirstCome, LogTime(0), may);
    assert_eq!(found, Found::Partner(2));
}

#[test]
fn a_look_goes_past_each_player_once_and_past_nobody_out_of_reach() {
    let mut waiting = line(&[(1200, 0)]);
    let mut add = |place, number, rating| {
        waiting.add(place, Waiter { player: player(number), rating, since: LogTime(0) });
    };
    (2..100).for_each(|place| add(place, 2, 1200));
    (3..60).for_each(|number| add(100 + u64::from(number), number, 1600 + u32::from(number)));
    let look = |pairing| {
        let mut asked = 0;
        let found = waiting.partner_of(1, pairing, LogTime(0), |_, other| {
            asked += 1;
            if other.player == player(2) { May::Never } else { May::Now }
        });
        (found, asked)
    };
    assert_eq!(look(Pairing::FirstCome), (Found::Partner(103), 2));
    // The nearest is 403 away. Both sides accept that only after three minutes, when they accept any opponent.
    assert_eq!(look(Pairing::ByRating(WINDOW)), (Found::Later(LogTime(180_000)), 2));
}

#[test]
fn the_next_place_of_a_player_counts_once_the_first_is_gone() {
    let mut waiting = line(&[(1200, 0), (1300, 0)]);
    waiting.add(3, Waiter { player: player(1), rating: 1200, since: LogTime(0) });
    assert_eq!(look(&waiting, 2, 0), Found::Partner(1));
    assert_eq!(look(&waiting, 3, 0), Found::Partner(2));
    assert!(waiting.remove(1) && !waiting.remove(1));
    assert_eq!(look(&waiting, 2, 0), Found::Partner(3));
    assert_eq!((waiting.len(), waiting.players().len()), (2, 2));
}
