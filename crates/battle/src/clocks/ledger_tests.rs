//! Tests of readings, excuses and the stopwatch against the time that a player has really taken.

use proptest::prelude::*;
use serverv2_machine::Reading;
use serverv2_machine::limits::ALLOWANCE_MS;

use super::*;

const TOTAL_MS: i64 = 1_000_000;
const A: Seat = Seat::A;

/// One node's view of a battle in which both seats are on turn. Its own clock equals log time.
struct Table {
    clocks: Clocks,
    stopwatch: Stopwatch,
    now: u64,
}

impl Table {
    fn new(turn_s: u32) -> Self {
        let limits = Limits::live(turn_s, 1_000, 20_000);
        let mut clocks = Clocks::new(limits, &Seats::from([(); 2]), LogTime(0));
        clocks.apply_reading(Reading::Exhausted, None, LogTime(0));
        let stopwatch = Stopwatch::new(clocks.charges().next().unwrap(), LogTime(0), 0);
        Self { clocks, stopwatch, now: 0 }
    }

    fn settle(&mut self) -> &mut Clocks {
        self.clocks.settle(LogTime(self.now));
        &mut self.clocks
    }

    fn deliver(&mut self) {
        self.stopwatch.follow(self.clocks.charges().next().unwrap(), self.now);
    }

    fn prompt(&mut self, delay_ms: u64) {
        self.settle().reset([true; 2]);
        self.now += delay_ms;
        self.deliver();
    }

    fn refuse(&mut self, wait_ms: u64) {
        self.stopwatch.begin_wait(self.now);
        self.now += wait_ms;
        self.stopwatch.end_wait(false, self.now);
    }

    /// The owner suspends the battle for the second half of the wait, and the ack overtakes the stopwatch.
    fn choose(&mut self, wait_ms: u64) {
        self.stopwatch.begin_wait(self.now);
        let (reading, id) = (self.stopwatch.read(0, self.now), NanoId::from_entropy(&[1; 32]));
        self.now += wait_ms / 2;
        self.settle().pause(id, u32::MAX);
        self.now += wait_ms / 2;
        self.settle().pause(id, 0);
        self.clocks.apply_reading(reading, Some(A), LogTime(self.now));
        self.clocks.count_move(A);
        self.clocks.chosen(A, false);
        self.stopwatch.end_wait(false, self.now);
        self.deliver();
    }

    fn excuse(&mut self, back_ms: u32, hold_ms: u32, is_provoked: bool) {
        let excuse = Input::Excuse { seat: A, back_ms, hold_ms, is_provoked };
        self.clocks.adjust(&excuse, LogTime(self.now));
        self.deliver();
    }

    fn charged_ms(&mut self, seat: Seat) -> i64 {
        TOTAL_MS - self.settle().seats[seat].total_ms
    }
}

proptest! {
    #[test]
    fn player_is_charged_their_own_time_whatever_the_server_delays(
        turns in prop::collection::vec(
            (0..9_000_u64, 0..3_000_u64, 0..3_000_u64, prop::option::of(0..1_500_u64), prop::option::of(0..30_000_u64)),
            1..12,
        ),
    ) {
        let (mut table, mut own_ms) = (Table::new(0), 0);
        for (delay_ms, before_ms, after_ms, refusal_ms, wait_ms) in turns {
            table.prompt(delay_ms);
            table.now += before_ms;
            // An opponent's emote.
            table.settle();
            table.deliver();
            refusal_ms.into_iter().for_each(|ms| table.refuse(ms));
            table.now += after_ms;
            own_ms += before_ms + after_ms + refusal_ms.map_or(0, |ms| ms.min(50));
            match wait_ms {
                Some(ms) => {
                    table.choose(ms);
                    prop_assert_eq!(table.charged_ms(A).unsigned_abs(), own_ms);
                }
                // An opponent's move closes the turn, and the next reading corrects it.
                None => {
                    table.settle().chosen(A, false);
                    table.deliver();
                }
            }
        }
    }
}

#[test]
fn refusals_and_changes_of_node_share_one_allowance() {
    let mut table = Table::new(0);
    table.prompt(0);
    (0..100).for_each(|_| table.refuse(40));
    table.refuse(15_050);
    table.choose(0);
    assert_eq!(table.charged_ms(A), 4_050);
    table.prompt(0);
    for _ in 0..9 {
        table.now += 1_000;
        table.excuse(1_000, 0, true);
    }
    table.refuse(2_000);
    table.choose(0);
    assert_eq!(table.charged_ms(A), 30_050 - i64::from(ALLOWANCE_MS));
}

#[test]
fn excuse_returns_only_unconfirmed_time_and_holds_only_its_seat() {
    let mut table = Table::new(10);
    table.prompt(0);
    table.now += 2_000;
    table.choose(0);
    table.prompt(0);
    table.now += 3_000;
    table.excuse(9_000, 60_000, false);
    table.now += 5_000;
    assert_eq!([A, Seat::B].map(|it| table.charged_ms(it)), [2_000, 10_000]);
    assert_eq!(table.clocks.deadline(A), Some(LogTime(75_000)));
    table.excuse(0, 0, false);
    assert_eq!(table.clocks.deadline(A), Some(LogTime(20_000)));
}

#[test]
fn deadline_waits_for_the_stopwatch_and_charges_exactly_the_limit() {
    let mut table = Table::new(10);
    table.prompt(700);
    assert_eq!(table.stopwatch.left_ms(10_000), Some(700));
    table.clocks.rules.loses_on_timeout = true;
    let late = table.clocks.at_deadline(LogTime(12_000));
    assert_eq!(late.tied_losers(), Some(vec![A, Seat::B]));
    assert_eq!(late.seats[A].total_ms, TOTAL_MS - 10_000);

    // The witness of the later deadline has not been asked.
    table.excuse(5, 0, false);
    let late = table.clocks.at_deadline(LogTime(12_000));
    assert_eq!((late.loser(), late.tied_losers()), (Some(Seat::B), None));
    assert!(!late.is_turn_over(A));
}

#[test]
fn seat_whose_turn_was_closed_keeps_the_time_that_only_the_log_has_used_up() {
    let mut table = Table::new(0);
    table.prompt(700);
    table.clocks.chosen(Seat::B, false);
    table.now = 1_000_200;
    table.settle().chosen(A, false);
    table.deliver();
    assert_eq!((table.clocks.loser(), table.stopwatch.left_ms(table.now)), (Some(A), None));
    table.clocks.apply_reading(Reading::Exhausted, None, LogTime(table.now));
    table.deliver();
    assert_eq!(table.clocks.loser(), None);
    table.prompt(0);
    assert_eq!(table.stopwatch.left_ms(table.now), Some(500));
}

#[test]
fn neither_a_timeout_nor_a_choice_on_another_node_renews_the_allowance() {
    let mut table = Table::new(10);
    table.prompt(0);
    table.refuse(8_050);
    table.now += 9_950;
    table.clocks.apply_reading(Reading::Exhausted, None, LogTime(table.now));
    table.prompt(0);
    table.refuse(8_050);
    let elsewhere = Reading::Choice { used_ms: u64::MAX, allowance_ms: 0, after: 0 };
    table.clocks.apply_reading(elsewhere, Some(A), LogTime(table.now));
    table.prompt(0);
    table.refuse(8_050);
    table.choose(0);
    assert_eq!(table.charged_ms(A), 10_000 + 8_050 + 4_050);
}
