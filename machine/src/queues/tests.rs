//! Tests of opponent selection and retry times.

use super::*;
use crate::ids::NanoId;

const WINDOW: RatingWindow =
    RatingWindow { initial: 100, per_second: 15, max: 400, timeout_s: 180 };

fn player(number: u8) -> PlayerId {
    PlayerId(NanoId::from_entropy(&[number; 32]))
}

/// Builds a queue with positions from 1 on, from (rating, arrival time in seconds) pairs.
fn queue(arrivals: &[(u32, u64)]) -> CandidatePool {
    let mut pool = CandidatePool::default();
    for (position, (rating, since_s)) in (1..).zip(arrivals) {
        let since = LogTime(since_s * 1_000);
        pool.add(position, Candidate { player: player(position as u8), rating: *rating, since });
    }
    pool
}

fn search(pool: &CandidatePool, position: u64, now_s: u64) -> SearchResult {
    pool.find_opponent(position, Pairing::ByRating(WINDOW), LogTime(now_s * 1_000), |_, _| {
        Eligibility::Now
    })
}

#[test]
fn new_player_is_paired_with_nearest_rating() {
    let pool = queue(&[(1000, 0), (1290, 0), (1200, 0)]);
    assert_eq!(search(&pool, 3, 0), SearchResult::Opponent(2));
}

#[test]
fn distant_rating_is_accepted_once_both_windows_are_wide_enough() {
    // The difference of 250 exceeds the initial width by 150, which takes ten seconds from the later arrival.
    let pool = queue(&[(1000, 0), (1250, 60)]);
    assert_eq!(search(&pool, 2, 60), SearchResult::RetryAt(LogTime(70_000)));
    assert_eq!(search(&pool, 1, 69), SearchResult::RetryAt(LogTime(70_000)));
    assert_eq!(search(&pool, 1, 70), SearchResult::Opponent(2));
}

#[test]
fn any_rating_is_accepted_after_both_waited_three_minutes() {
    let pool = queue(&[(100, 0), (3000, 30)]);
    assert_eq!(search(&pool, 1, 180), SearchResult::RetryAt(LogTime(210_000)));
    assert_eq!(search(&pool, 1, 210), SearchResult::Opponent(2));
}

#[test]
fn longer_wait_breaks_tie_between_equally_near_ratings() {
    let pool = queue(&[(1250, 90), (1150, 0), (1200, 100)]);
    assert_eq!(search(&pool, 3, 100), SearchResult::Opponent(2));
}

#[test]
fn single_player_schedules_no_retry() {
    assert_eq!(search(&queue(&[(1200, 0)]), 1, 500), SearchResult::NoOpponent);
}

#[test]
fn window_width_and_wait_time_are_consistent() {
    for difference in 0..1_000 {
        let ms = WINDOW.accepts_after_ms(difference);
        let accepts = |ms| WINDOW.width_after_ms(ms).is_none_or(|width| width >= difference);
        assert!(accepts(ms), "{difference} after {ms} ms");
        assert!(ms == 0 || !accepts(ms - 1), "{difference} only after {ms} ms");
    }
}

#[test]
fn first_come_queue_pairs_oldest_eligible_player() {
    let pool = queue(&[(1, 0), (1, 0), (1, 0)]);
    let eligibility = |_: &Candidate, other: &Candidate| match other.player == player(1) {
        true => Eligibility::From(LogTime(9)),
        false => Eligibility::Now,
    };
    let found = pool.find_opponent(3, Pairing::FirstCome, LogTime(0), eligibility);
    assert_eq!(found, SearchResult::Opponent(2));
}

#[test]
fn search_visits_each_player_once_and_stops_when_out_of_range() {
    let mut pool = queue(&[(1200, 0)]);
    let mut add = |position, number, rating| {
        pool.add(position, Candidate { player: player(number), rating, since: LogTime(0) });
    };
    (2..100).for_each(|position| add(position, 2, 1200));
    (3..60).for_each(|number| add(100 + u64::from(number), number, 1600 + u32::from(number)));
    let search = |pairing| {
        let mut checks = 0;
        let found = pool.find_opponent(1, pairing, LogTime(0), |_, other| {
            checks += 1;
            if other.player == player(2) { Eligibility::Never } else { Eligibility::Now }
        });
        (found, checks)
    };
    assert_eq!(search(Pairing::FirstCome), (SearchResult::Opponent(103), 2));
    // The nearest is 403 away. Both sides accept that only after three minutes, when they accept any opponent.
    assert_eq!(search(Pairing::ByRating(WINDOW)), (SearchResult::RetryAt(LogTime(180_000)), 2));
}

#[test]
fn next_position_of_player_is_used_once_first_is_removed() {
    let mut pool = queue(&[(1200, 0), (1300, 0)]);
    pool.add(3, Candidate { player: player(1), rating: 1200, since: LogTime(0) });
    assert_eq!(search(&pool, 2, 0), SearchResult::Opponent(1));
    assert_eq!(search(&pool, 3, 0), SearchResult::Opponent(2));
    assert!(pool.remove(1) && !pool.remove(1));
    assert_eq!(search(&pool, 2, 0), SearchResult::Opponent(3));
    assert_eq!((pool.len(), pool.players().len()), (2, 2));
}
