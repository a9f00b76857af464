//! Tests for clock behaviour that the battle scripts do not cover.

use serverv2_machine::{PlayerId, WallTime};

use super::snapshots::{ClockSnapshot, PauseReason};
use super::*;

const LIMITS: Limits = Limits::live(30, 100, 20_000);

fn id(number: u8) -> NanoId {
    NanoId::from_entropy(&[number; 32])
}

fn at(ms: u64) -> LogTime {
    LogTime(ms)
}

fn players() -> Seats<PlayerId> {
    ["A", "B"].map(|player| PlayerId(player.repeat(21).parse().unwrap())).into()
}

fn running() -> Clocks {
    let mut clocks = Clocks::new(LIMITS, &players(), at(0));
    clocks.new_turn();
    clocks.reset([true; 2]);
    clocks
}

/// Returns both players' clock snapshots at `ms`, with wall time equal to log time.
fn snapshots(clocks: &Clocks, ms: u64) -> [ClockSnapshot; 2] {
    let snapshots = clocks.snapshots(&players(), at(ms), WallTime(ms));
    [Seat::A, Seat::B].map(|seat| snapshots[seat].clone())
}

/// Returns the remaining turn time and total time, in seconds.
fn left(clock: &ClockSnapshot) -> (f64, f64) {
    (clock.remaining_turn_time, clock.remaining_total_time)
}

fn phases(clocks: &Clocks) -> [TimerPhase; 2] {
    [Seat::A, Seat::B].map(|seat| clocks.seats[seat].phase)
}

#[test]
fn clocks_are_stopped_and_full_before_first_turn() {
    let clocks = Clocks::new(LIMITS, &players(), at(7));
    assert_eq!(clocks.wake_at(), None);
    for clock in snapshots(&clocks, 99_999) {
        assert_eq!((clock.state, left(&clock)), (TimerPhase::Stopped, (30.0, 100.0)));
    }
}

#[test]
fn result_is_independent_of_settle_frequency() {
    // Two overlapping animations and a deferred reset, followed by a long idle period.
    let play = |settle_times: &[u64]| {
        let mut clocks = running();
        let mut settle_times = settle_times.iter().copied().peekable();
        let mut settle = |clocks: &mut Clocks, ms: u64| {
            while let Some(time) = settle_times.next_if(|time| *time < ms) {
                clocks.settle(at(time));
            }
            clocks.settle(at(ms));
        };
        settle(&mut clocks, 1_000);
        assert!(clocks.start_animation(id(1), Seat::A, 3_000));
        settle(&mut clocks, 2_000);
        assert!(clocks.start_animation(id(2), Seat::B, 9_000));
        clocks.chosen(Seat::A, false);
        clocks.chosen(Seat::B, false);
        clocks.new_turn();
        clocks.reset([true, false]);
        settle(&mut clocks, 60_000);
        clocks
    };
    let expected = format!("{:?}", play(&[]));
    for settle_times in [vec![500, 5_000, 12_000], (0..60).map(|s| s * 1_000 + 1).collect()] {
        assert_eq!(format!("{:?}", play(&settle_times)), expected);
    }
    // The second animation ended at 2000 + 9000 + 1000, and A's clock ran from then on.
    let [a, b] = snapshots(&play(&[]), 60_000);
    assert_eq!(left(&a), (0.0, 100.0 - 1.0 - 48.0));
    assert_eq!((b.state, b.remaining_total_time), (TimerPhase::Paused, 99.0));
}

#[test]
fn wake_at_is_the_exact_next_deadline() {
    let mut clocks = running();
    assert_eq!(clocks.wake_at(), Some(at(30_000)));
    clocks.settle(at(29_999));
    assert!(!clocks.is_turn_over(Seat::A));
    clocks.settle(at(30_000));
    assert!(clocks.is_turn_over(Seat::A) && clocks.is_turn_over(Seat::B));

    let mut clocks = running();
    clocks.settle(at(10_000));
    assert!(clocks.start_animation(id(1), Seat::A, 500));
    assert!(clocks.start_animation(id(2), Seat::A, 2_500));
    assert_eq!(clocks.wake_at(), Some(at(13_500)));
    clocks.end_animation(id(2));
    assert_eq!(clocks.wake_at(), Some(at(11_500)));
    clocks.end_animation(id(1));
    assert_eq!(clocks.wake_at(), Some(at(30_000)));
}

#[test]
fn choice_pauses_clock_and_forced_choice_marks_timeout() {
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
fn animations_per_player_and_turn_are_limited() {
    let mut clocks = running();
    for number in 0..ANIMATIONS_PER_TURN_MAX {
        assert!(clocks.start_animation(id(0), Seat::A, 1), "{number}");
        clocks.end_animation(id(0));
    }
    assert!(!clocks.start_animation(id(0), Seat::A, 1));
    assert!(clocks.start_animation(id(0), Seat::B, 1));
    clocks.new_turn();
    assert!(clocks.start_animation(id(1), Seat::A, 1));
}

#[test]
fn paused_time_per_turn_is_limited() {
    let mut clocks = running();
    let (mut ms, mut started) = (0, 0);
    while clocks.start_animation(id(started), Seat::A, LIMITS.animation_max_ms().unwrap()) {
        // The animation is never ended explicitly, so it runs until its deadline.
        ms = clocks.wake_at().unwrap().0;
        clocks.settle(at(ms));
        started += 1;
    }
    assert_eq!((ms, started), (PAUSE_PER_TURN_MAX_MS, 3));
    assert_eq!(phases(&clocks), [TimerPhase::Running; 2]);
    clocks.new_turn();
    assert!(clocks.start_animation(id(9), Seat::A, 1));
}

#[test]
fn zero_limit_never_expires() {
    let limits = Limits { turn_s: 0, total_s: 0, ..LIMITS };
    let mut clocks = Clocks::new(limits, &players(), at(0));
    clocks.reset([true; 2]);
    clocks.settle(at(u64::from(u32::MAX)));
    assert!(clocks.loser().is_none() && !clocks.is_turn_over(Seat::A));
}

#[test]
fn maximum_time_does_not_overflow() {
    let mut clocks = running();
    assert!(clocks.start_animation(id(1), Seat::A, u32::MAX));
    clocks.settle(at(u64::MAX));
    assert_eq!(snapshots(&clocks, u64::MAX)[0].remaining_turn_time, 0.0);
    assert_eq!(clocks.loser(), Some(Seat::A));
}

#[test]
fn snapshot_predicts_clock_until_its_state_changes() {
    let mut clocks = running();
    let [first, _] = snapshots(&clocks, 0);
    let predicts =
        |first: &ClockSnapshot, clocks: &Clocks, ms| first.predicts(&snapshots(clocks, ms)[0]);
    assert!(
        predicts(&first, &clocks, 7_000) && predicts(&first, &clocks, 45_000),
        "the client counts down to zero"
    );
    // The opponent's choice does not affect this player's clock.
    clocks.settle(at(8_000));
    clocks.chosen(Seat::B, false);
    assert!(predicts(&first, &clocks, 9_000));

    assert!(clocks.start_animation(id(1), Seat::B, 2_000));
    let [during, _] = snapshots(&clocks, 8_000);
    assert!(!first.predicts(&during) && during.has_active_animations);
    assert!(predicts(&during, &clocks, 10_500), "the clock is paused");
    assert!(!predicts(&during, &clocks, 11_500), "the clock resumed when the animation expired");

    clocks.settle(at(12_000));
    let [before, _] = snapshots(&clocks, 12_000);
    clocks.chosen(Seat::A, false);
    let [chosen, _] = snapshots(&clocks, 12_000);
    assert!(!before.predicts(&chosen));
    assert_eq!(chosen.pause_reason, Some(PauseReason::System));
    clocks.reset([true; 2]);
    assert!(
        !before.predicts(&snapshots(&clocks, 12_000)[0]),
        "a new choice gets the full turn time"
    );
}

#[test]
fn clock_deferred_by_animation_reports_that_pause_reason() {
    let mut clocks = running();
    assert!(clocks.start_animation(id(1), Seat::A, 5_000));
    clocks.reset([true, false]);
    let reasons = snapshots(&clocks, 1_000).map(|clock| clock.pause_reason);
    assert_eq!(reasons, [Some(PauseReason::Animation), Some(PauseReason::System)]);
}

#[test]
fn zero_limit_is_omitted_from_config() {
    let clocks = Clocks::new(Limits { total_s: 0, ..LIMITS }, &players(), at(0));
    let config = serde_json::to_value(snapshots(&clocks, 0)[0].config).unwrap();
    assert_eq!(config["turnTimeLimit"], 30);
    assert!(config.get("totalTimeLimit").is_none(), "{config}");
}
