//! Tests for clock behaviour that the battle scripts do not cover.

use super::*;

const LIMITS: Limits = Limits { turn_s: 30, total_s: 100, animation_max_ms: 20_000 };

fn id(number: u8) -> NanoId {
    NanoId::from_entropy(&[number; 32])
}

fn at(ms: u64) -> LogTime {
    LogTime(ms)
}

fn running() -> Clocks {
    let mut clocks = Clocks::new(LIMITS, at(0));
    clocks.new_turn();
    clocks.reset([true; 2]);
    clocks
}

/// Returns both players' clock snapshots at `ms`, with wall time equal to log time.
fn told(clocks: &Clocks, ms: u64) -> [ClockSnapshot; 2] {
    let players = ["A", "B"].map(|player| PlayerId(player.repeat(21).parse().unwrap()));
    clocks.snapshots(players, at(ms), WallTime(ms))
}

/// Returns the remaining turn time and total time, in seconds.
fn left(clock: &ClockSnapshot) -> (f64, f64) {
    (clock.remaining_turn_time, clock.remaining_total_time)
}

fn phases(clocks: &Clocks) -> [TimerPhase; 2] {
    clocks.seats.map(|seat| seat.phase)
}

#[test]
fn before_the_first_turn_clocks_are_stopped_and_full() {
    let clocks = Clocks::new(LIMITS, at(7));
    assert_eq!(clocks.wake_at(), None);
    for clock in told(&clocks, 99_999) {
        assert_eq!((clock.state, left(&clock)), (TimerPhase::Stopped, (30.0, 100.0)));
    }
}

#[test]
fn it_does_not_matter_how_often_clocks_are_looked_at() {
    // Two overlapping animations and a deferred reset, followed by a long idle period.
    let play = |looks: &[u64]| {
        let mut clocks = running();
        let mut looks = looks.iter().copied().peekable();
        let mut settle = |clocks: &mut Clocks, ms: u64| {
            while let Some(look) = looks.next_if(|look| *look < ms) {
                clocks.settle(at(look));
            }
            clocks.settle(at(ms));
        };
        settle(&mut clocks, 1_000);
        assert!(clocks.begin_animation(id(1), Seat::A, 3_000));
        settle(&mut clocks, 2_000);
        assert!(clocks.begin_animation(id(2), Seat::B, 9_000));
        clocks.chosen(Seat::A, false);
        clocks.chosen(Seat::B, false);
        clocks.new_turn();
        clocks.reset([true, false]);
        settle(&mut clocks, 60_000);
        clocks
    };
    let expected = format!("{:?}", play(&[]));
    for looks in [vec![500, 5_000, 12_000], (0..60).map(|s| s * 1_000 + 1).collect()] {
        assert_eq!(format!("{:?}", play(&looks)), expected);
    }
    // The second animation ended at 2000 + 9000 + 1000, and A's clock ran from then on.
    let [a, b] = told(&play(&[]), 60_000);
    assert_eq!(left(&a), (0.0, 100.0 - 1.0 - 48.0));
    assert_eq!((b.state, b.remaining_total_time), (TimerPhase::Paused, 99.0));
}

#[test]
fn the_wake_is_the_very_moment_something_happens() {
    let mut clocks = running();
    assert_eq!(clocks.wake_at(), Some(at(30_000)));
    clocks.settle(at(29_999));
    assert!(!clocks.is_turn_over(Seat::A));
    clocks.settle(at(30_000));
    assert!(clocks.is_turn_over(Seat::A) && clocks.is_turn_over(Seat::B));

    let mut clocks = running();
    clocks.settle(at(10_000));
    assert!(clocks.begin_animation(id(1), Seat::A, 500));
    assert!(clocks.begin_animation(id(2), Seat::A, 2_500));
    assert_eq!(clocks.wake_at(), Some(at(13_500)));
    clocks.end_animation(id(2));
    assert_eq!(clocks.wake_at(), Some(at(11_500)));
    clocks.end_animation(id(1));
    assert_eq!(clocks.wake_at(), Some(at(30_000)));
}

#[test]
fn one_who_has_chosen_is_paused_and_one_for_whom_it_was_done_is_timed_out() {
    let mut clocks = running();
    clocks.chosen(Seat::A, false);
    assert_eq!(phases(&clocks), [TimerPhase::Paused, TimerPhase::Running]);
    clocks.chosen(Seat::B, true);
    assert_eq!(phases(&clocks), [TimerPhase::Paused, TimerPhase::Timeout]);
    assert_eq!(clocks.wake_at(), None);
    clocks.reset([false, true]);
    assert_eq!(phases(&clocks), [TimerPhase::Paused, TimerPhase::Running]);
}

#[test]
fn a_player_may_begin_only_so_many_animations_in_a_turn() {
    let mut clocks = running();
    for number in 0..ANIMATIONS_PER_TURN_MAX {
        assert!(clocks.begin_animation(id(0), Seat::A, 1), "{number}");
        clocks.end_animation(id(0));
    }
    assert!(!clocks.begin_animation(id(0), Seat::A, 1));
    assert!(clocks.begin_animation(id(0), Seat::B, 1));
    clocks.new_turn();
    assert!(clocks.begin_animation(id(1), Seat::A, 1));
}

#[test]
fn clocks_stand_still_for_only_so_long_in_a_turn() {
    let mut clocks = running();
    let (mut ms, mut begun) = (0, 0);
    while clocks.begin_animation(id(begun), Seat::A, LIMITS.animation_max_ms) {
        // The animation is never ended explicitly, so it runs until its deadline.
        ms = clocks.wake_at().unwrap().0;
        clocks.settle(at(ms));
        begun += 1;
    }
    assert_eq!((ms, begun), (PAUSE_PER_TURN_MAX_MS, 3));
    assert_eq!(phases(&clocks), [TimerPhase::Running; 2]);
    clocks.new_turn();
    assert!(clocks.begin_animation(id(9), Seat::A, 1));
}

#[test]
fn a_limit_of_zero_never_runs_out() {
    let limits = Limits { turn_s: 0, total_s: 0, ..LIMITS };
    let mut clocks = Clocks::new(limits, at(0));
    clocks.reset([true; 2]);
    clocks.settle(at(u64::from(u32::MAX)));
    assert!(clocks.loser().is_none() && !clocks.is_turn_over(Seat::A));
}

#[test]
fn times_at_the_end_of_time_do_not_overflow() {
    let mut clocks = running();
    assert!(clocks.begin_animation(id(1), Seat::A, u32::MAX));
    clocks.settle(at(u64::MAX));
    assert_eq!(told(&clocks, u64::MAX)[0].remaining_turn_time, 0.0);
    assert_eq!(clocks.loser(), Some(Seat::A));
}

#[test]
fn a_client_counts_on_by_itself_until_something_jumps() {
    let mut clocks = running();
    let [first, _] = told(&clocks, 0);
    let shows = |first: &ClockSnapshot, clocks: &Clocks, ms| first.leads_to(&told(clocks, ms)[0]);
    assert!(shows(&first, &clocks, 7_000) && shows(&first, &clocks, 45_000), "the client counts down to zero");
    // The opponent's choice does not affect this player's clock.
    clocks.settle(at(8_000));
    clocks.chosen(Seat::B, false);
    assert!(shows(&first, &clocks, 9_000));

    assert!(clocks.begin_animation(id(1), Seat::B, 2_000));
    let [during, _] = told(&clocks, 8_000);
    assert!(!first.leads_to(&during) && during.has_active_animations);
    assert!(shows(&during, &clocks, 10_500), "the clock is paused");
    assert!(!shows(&during, &clocks, 11_500), "the clock resumed when the animation expired");

    clocks.settle(at(12_000));
    let [before, _] = told(&clocks, 12_000);
    clocks.chosen(Seat::A, false);
    let [chosen, _] = told(&clocks, 12_000);
    assert!(!before.leads_to(&chosen));
    assert_eq!(chosen.pause_reason, Some(PauseReason::System));
    clocks.reset([true; 2]);
    assert!(!before.leads_to(&told(&clocks, 12_000)[0]), "a new choice gets the full turn time");
}

#[test]
fn whose_time_begins_behind_an_animation_is_told_so() {
    let mut clocks = running();
    assert!(clocks.begin_animation(id(1), Seat::A, 5_000));
    clocks.reset([true, false]);
    let reasons = told(&clocks, 1_000).map(|clock| clock.pause_reason);
    assert_eq!(reasons, [Some(PauseReason::Animation), Some(PauseReason::System)]);
}

#[test]
fn a_limit_that_is_none_is_not_in_the_config() {
    let clocks = Clocks::new(Limits { total_s: 0, ..LIMITS }, at(0));
    let config = serde_json::to_value(told(&clocks, 0)[0].config).unwrap();
    assert_eq!(config["turnTimeLimit"], 30);
    assert!(config.get("totalTimeLimit").is_none(), "{config}");
}
