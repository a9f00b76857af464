//! Tests that a call in a batch neither gets its neighbours blamed, nor keeps other runners waiting.

use std::sync::mpsc::channel;
use std::time::Duration;

use rustix::process::Signal;
use serverv2_rules::{CallEnd, PendingCall, Round, RulesCommand};

use super::support::{Battle, raw};
use super::{battles_sharing_runner, count, launch, send, stop, wait_until};

/// A round that waits this long fails the test.
const FOR_EVER: Duration = Duration::from_secs(3_600);

fn begin(battle: &mut Battle, choice: &str, round: &mut Round) -> PendingCall {
    let command = RulesCommand::Choose { seat: 0, choice: &raw(&choice.into()) };
    battle.with_context(|handle, context| handle.begin(&command, context, round)).unwrap()
}

fn await_end(call: &PendingCall) {
    let (ended, has_ended) = channel();
    call.on_end(move || ended.send(()).unwrap());
    has_ended.recv().unwrap();
}

/// Makes the choices in one batch, each in a battle of its own. Returns how each call has ended, and the battle's count or
/// error after it.
fn batch(choices: &[&str], wait_max: Duration) -> Vec<(CallEnd, String)> {
    let (pool, mut round) = (launch("").unwrap(), Round::default());
    let mut battles: Vec<_> = choices.iter().map(|_| Battle::started(&pool)).collect();
    let begin = |(battle, choice): (&mut Battle, &&str)| {
        let ms = if ["loop", "build"].contains(choice) { 300 } else { 60_000 };
        battle.battle_handle.set_time_limit(Duration::from_millis(ms));
        begin(battle, choice, &mut round)
    };
    let calls: Vec<_> = battles.iter_mut().zip(choices).map(begin).collect();
    round.run(wait_max);
    calls.iter().for_each(await_end);
    let finish = |(battle, choice): (&mut Battle, &&str)| {
        let end = battle.battle_handle.end_call();
        let count = battle.choose(choice).map(|it| it.views["0"].to_value()["n"].to_string());
        (end, count.unwrap_or_else(|error| error.to_string()))
    };
    // The last one comes first, as a helper may take it.
    battles
        .iter_mut()
        .zip(choices)
        .rev()
        .map(finish)
        .collect::<Vec<_>>()
        .into_iter()
        .rev()
        .collect()
}

#[test]
fn each_call_of_a_batch_runs_once() {
    // The long choice does not fit into the pipe.
    let long = "x".repeat(1 << 20);
    for choices in [["go"; 4], ["go", &long, "go", &long]] {
        for wait_max in [Duration::ZERO, FOR_EVER] {
            assert_eq!(batch(&choices, wait_max), vec![(CallEnd::Clean, "1".to_owned()); 4]);
        }
    }
}

#[test]
fn only_the_slow_call_of_a_batch_fails() {
    for slow in ["loop", "build"] {
        for wait_max in [Duration::ZERO, FOR_EVER] {
            let ended = batch(&["go", slow, "go"], wait_max);
            let results: Vec<_> = ended.iter().map(|(_, result)| result).collect();
            assert_eq!(results, ["1", "the rules ran for more than 300 ms", "1"], "{slow}");
        }
    }
}

#[test]
fn only_the_call_of_a_batch_that_uses_up_the_memory_fails() {
    let ended = batch(&["go", "crumbs", "go"], FOR_EVER);
    let results: Vec<_> = ended.iter().map(|(_, result)| result).collect();
    assert_eq!(results, ["1", "InternalError: out of memory", "1"]);
}

#[test]
fn calls_of_a_batch_that_loses_its_runner_are_repeated_alone() {
    let (_pool, mut battles, process) = battles_sharing_runner();
    stop(process);
    let mut round = Round::default();
    let calls = battles.each_mut().map(|battle| begin(battle, "go", &mut round));
    round.run(Duration::ZERO);
    send(process, Signal::KILL);
    for (mut battle, call) in battles.into_iter().zip(calls) {
        await_end(&call);
        assert_eq!((battle.battle_handle.end_call(), count(&mut battle, "go")), (CallEnd::Lost, 2));
    }
}

#[test]
fn round_learns_from_the_pipe_that_its_runner_has_died() {
    let (_pool, [mut calling, _other], process) = battles_sharing_runner();
    send(process, Signal::KILL);
    // A killed process has closed its pipes once all its other threads are gone.
    let entries = |name| std::fs::read_dir(format!("/proc/{process}/{name}")).map(Iterator::count);
    wait_until(|| entries("task").unwrap() == 1 && entries("fd").unwrap_or(0) == 0);
    let mut round = Round::default();
    let call = begin(&mut calling, "go", &mut round);
    round.run(FOR_EVER);
    await_end(&call);
    assert_ne!(calling.battle_handle.end_call(), CallEnd::Clean);
    assert_eq!(count(&mut calling, "go"), 2);
}

#[test]
fn stuck_runner_keeps_neither_a_round_nor_other_runners_waiting() {
    let (_pool, [mut first, mut second], process) = battles_sharing_runner();
    let (_other_pool, [mut elsewhere, _], _) = battles_sharing_runner();
    stop(process);
    let mut round = Round::default();
    let stuck = begin(&mut first, "go", &mut round);
    round.run(Duration::from_millis(1));

    let mut round = Round::default();
    let behind = begin(&mut second, "go", &mut round);
    let free = begin(&mut elsewhere, "go", &mut round);
    round.run(FOR_EVER);
    assert!(free.has_ended() && !stuck.has_ended() && !behind.has_ended());

    send(process, Signal::CONT);
    for (mut battle, call) in [(first, stuck), (second, behind), (elsewhere, free)] {
        await_end(&call);
        assert_eq!(
            (battle.battle_handle.end_call(), count(&mut battle, "go")),
            (CallEnd::Clean, 2)
        );
    }
}
