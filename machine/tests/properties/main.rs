//! Property tests over generated Raft logs: the game's invariants hold, and equal logs give equal states.
//!
//! One state machine applies the proposals one at a time and is checked after each. Others then apply the same log entry
//! by entry, and are restored from a snapshot at random points. Their effects, replies and digests must be identical.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

mod backend;
mod checks;
mod codes;
mod damage;
mod erasures;
mod games;
mod invariants;
mod log;
mod matches;
mod model;
mod no_records;
mod packs;
mod pinned;
mod private_rooms;
mod queues;
mod reports;
mod steps;

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;
use serverv2_generator::{Generator, Random, name_of, names};
use serverv2_machine::limits::SEATS_MAX;
use serverv2_machine::{
    Effect, Entry, FIRST_LEVEL, LATEST_LEVEL, Order, Records, SERVED_LEVEL_MIN, Snapshot,
    decode_entry, encode_entry,
};

use crate::checks::Checks;
use crate::log::{Log, State};

type CheckResult = Result<(), TestCaseError>;

/// Returns the seeds that every run tries. Two logs start at each replayed feature level.
fn standard_seeds() -> impl Iterator<Item = u64> {
    let end = 20 * u64::from(SERVED_LEVEL_MIN - 1);
    (0..end).filter(|seed| *seed < 90 || Generator::new(*seed).is_replayed())
}

/// Returns the number of records whose keys start with this tag.
fn count_records(records: &dyn Records, tag: u8) -> usize {
    records.range(&[tag], &[tag + 1], Order::Ascending).filter(|it| it.0[0] == tag).count()
}

fn standard_steps(seed: u64) -> Vec<u64> {
    let random = Random::new(seed);
    (0..200).map(|_| random.number()).collect()
}

/// The seeds of a log and of its steps.
fn seeds() -> impl Strategy<Value = (u64, Vec<u64>)> {
    (any::<u64>().no_shrink(), vec(any::<u64>().no_shrink(), 1..400))
}

/// Generates a log and checks all its properties. An error has the log's transcript.
fn check(seed: u64, steps: &[u64], checks: Checks) -> Result<Log, TestCaseError> {
    let mut log = Log::checked(checks);
    let result =
        log.generate(seed, steps).and_then(|()| erasures::erasure_leaves_nothing(&mut log));
    let Err(error) = result.and_then(|()| replay_is_equal(&log, &Random::new(seed))) else {
        return Ok(log);
    };
    let lines = log.proposals().zip(&log.replies);
    let lines: String =
        lines.map(|(it, reply)| format!("{}ms {}: {reply}\n", it.at.0, it.command)).collect();
    Err(TestCaseError::fail(format!("seed {seed}: {error}\n{lines}")))
}

fn replay_is_equal(log: &Log, random: &Random) -> CheckResult {
    let (mut state, mut replies) = (State::default(), Vec::new());
    let interval = random.of([10, 40, 1_000]);
    for (index, entry) in (1..).zip(&log.entries) {
        if random.one_in(interval) {
            let bytes = Snapshot::take(&state.machine, &state.records).encode();
            let (machine, records) = Snapshot::decode(&bytes).unwrap().restore();
            state = State { machine, ..State::default() };
            records.into_iter().for_each(|(key, value)| state.records.set(key, Some(value)));
        }
        replies.extend(state.apply(index, &decode_entry(&encode_entry(entry).unwrap()).unwrap()));
    }
    prop_assert_eq!(&replies, &log.replies);
    prop_assert_eq!(&state.machine, &log.state.machine);
    prop_assert_eq!(
        state.machine.digest(&state.records),
        log.state.machine.digest(&log.state.records)
    );
    Ok(())
}

/// Asserts that each command is accepted in some log, and that battles of all kinds start.
fn assert_complete(logs: &[Vec<Entry>]) {
    let mut missing: BTreeSet<_> =
        names().chain(["sides", "options", "raise", "second game"]).map(String::from).collect();
    missing.extend((1..=SEATS_MAX).map(|it| format!("{it} seats")));
    missing.extend((FIRST_LEVEL..=LATEST_LEVEL).map(|it| format!("level {it}")));
    for log in logs {
        let mut state = State::default();
        for (index, entry) in (1..).zip(log) {
            let level = state.machine.level();
            let (replies, machine) = (state.apply(index, entry), &state.machine);
            let mut note = |name: &str, is_seen: bool| is_seen && missing.remove(name);
            note(&format!("level {level}"), machine.session_count() > 0);
            note("raise", level < machine.level() && machine.counts().rooms > 0);
            for (proposal, applied) in entry.proposals.iter().zip(&replies) {
                note(name_of(&proposal.command), applied.outcome.is_ok());
            }
            for effect in replies.iter().flat_map(|it| &it.effects) {
                let Effect::RoomOpened { room, setup, .. } = effect else { continue };
                note(&format!("{} seats", setup.players.count()), true);
                note("second game", machine.room_game(*room) != machine.first_game());
                note("options", setup.options.is_some());
                note(
                    "sides",
                    machine
                        .room(*room)
                        .and_then(|it| it.mode)
                        .is_some_and(|it| !it.sides.0.0.is_empty()),
                );
            }
        }
    }
    assert!(missing.is_empty(), "never accepted or reached: {missing:?}");
}

#[test]
fn standard_seeds_keep_the_invariants_and_accept_every_command() {
    let log = |seed| {
        check(seed, &standard_steps(seed), Checks::new(10))
            .unwrap_or_else(|error| panic!("{error}"))
    };
    assert_complete(&standard_seeds().map(|seed| log(seed).entries).collect::<Vec<_>>());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 768, ..ProptestConfig::default() })]

    #[test]
    fn random_logs_keep_the_invariants((seed, steps) in seeds()) {
        check(seed, &steps, Checks::new(1))?;
    }
}
