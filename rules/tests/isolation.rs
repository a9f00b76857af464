//! Tests with real runner processes that are stopped, killed or out of memory. Battles that are not the cause must
//! survive.

#![expect(clippy::unwrap_used, reason = "tests may panic on failure")]

#[path = "isolation/rounds.rs"]
mod rounds;
mod support;

use std::fs::{self, OpenOptions};
use std::sync::Arc;
use std::time::Duration;
use std::{env, io, thread};

use rustix::process::{Pid, Signal, kill_process};
use serverv2_rules::{BattleHandle, Launch, Limits, Pool, RulesError, usage};

use support::{Battle, bundle, counting, engine};

const MEMORY: usize = 64 * 1024 * 1024;
const RULES: &str = "
  start: () => ({ n: 0, kept: [] }),
  view: ({ n, caught, id }) => ({ n, caught, id }),
  end: () => null,
  save: ({ n, kept }) => (kept.length === 0 ? { n, kept, isLoaded: true } : null),
  load: (saved) => saved,
  choose(state, seat, choice) {
    const megabytes = (count) => new Uint8Array(count << 20).fill(1);
    state.n += state.isLoaded ? 101 : 1;
    if (choice === 'id') state.id = globalThis.ids = (globalThis.ids ?? 0) + 1;
    if (choice === 'slow') for (let at = 0; at < 5e6; at += 1);
    if (choice === 'leak') state.kept.push(megabytes(10));
    if (choice === 'hold') state.kept.push(megabytes(30));
    if (choice === 'crumbs') for (;;) state.kept = [state.kept];
    if (choice === 'loop') for (;;);
    if (globalThis.isHalfBuilt) throw new Error('a half-built cache');
    if (choice === 'build') for (globalThis.isHalfBuilt = true; ;);
    if (choice === 'catch') try { const all = []; while (all.length < 5) all.push(megabytes(10)); } catch { state.caught = true; }
  }";

/// Not a test: the other tests start this program as their runner, with the replies on file descriptor 3.
#[test]
fn runner() {
    if env::var_os("RULES_RUNNER").is_some() {
        let answers = OpenOptions::new().write(true).open("/proc/self/fd/3").unwrap();
        serverv2_rules::serve(io::stdin(), answers, true).unwrap();
    }
}

/// Each runner first executes the shell command `before`.
fn launch(before: &str) -> Result<Arc<Pool>, RulesError> {
    let script = format!("{before}\nRULES_RUNNER=1 exec \"$0\" --exact runner 3>&1 >/dev/null");
    let program = env::current_exe().unwrap().to_string_lossy().into_owned();
    let launch = Launch::Process("/bin/sh".into(), vec!["-c".into(), script, program]);
    Pool::new(launch, bundle(&counting(RULES)), Limits { memory: MEMORY, ..Limits::default() })
}

/// Returns two battles that share a process, each after one choice, and the id of that process.
fn battles_sharing_runner() -> (Arc<Pool>, [Battle; 2], u32) {
    let pool = launch("").unwrap();
    let battles = [(); 2].map(|()| {
        let mut battle = Battle::started(&pool);
        battle.battle_handle.set_time_limit(Duration::from_secs(60));
        assert_eq!(count(&mut battle, "go"), 1);
        battle
    });
    let [process] = pool.process_ids()[..] else { panic!("the battles should share one process") };
    (pool, battles, process)
}

fn count(battle: &mut Battle, choice: &str) -> u64 {
    battle.choose(choice).unwrap().views["0"].to_value()["n"].as_u64().unwrap()
}

fn send(process: u32, signal: Signal) {
    kill_process(Pid::from_raw(process.try_into().unwrap()).unwrap(), signal).unwrap();
}

/// Stops a process and waits until all its threads have stopped, because they receive the signal one at a time.
fn stop(process: u32) {
    send(process, Signal::STOP);
    wait_until(|| {
        fs::read_dir(format!("/proc/{process}/task")).unwrap().all(|task| {
            fs::read_to_string(task.unwrap().path().join("stat")).unwrap().contains(") T ")
        })
    });
}

fn wait_until(condition: impl Fn() -> bool) {
    while !condition() {
        thread::sleep(Duration::from_millis(1));
    }
}

#[test]
fn stopped_process_is_replaced_during_read_or_write() {
    // The long choice does not fit into the pipe.
    for choice in ["go".to_owned(), "x".repeat(2 << 20)] {
        let (pool, [mut calling, mut other], process) = battles_sharing_runner();
        stop(process);
        assert_eq!(count(&mut calling, &choice), 2);
        assert!(!pool.process_ids().contains(&process) && other.battle_handle.is_cold());
        other.battle_handle.warm_up().unwrap();
        assert!(!other.battle_handle.is_cold());
        assert_eq!(count(&mut other, "go"), 2);
        assert_eq!(pool.process_ids().len(), 1, "they share a process again");
    }
}

#[test]
fn a_process_that_stops_while_loading_is_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let marker = directory.path().join("stopped");
    let once = format!("[ -e '{0}' ] || {{ : > '{0}'; kill -STOP $$; }}", marker.display());
    Battle::started(&launch(&once).unwrap());
}

#[test]
fn call_is_retried_when_its_process_is_killed() {
    for signal in [engine::either(Signal::TERM, Signal::INT), Signal::KILL] {
        // The call can end before the signal arrives, and Node.js ignores SIGINT between calls.
        assert!((0..20).any(|_| signal_slow_call(signal)), "{signal:?} never ended a process");
    }
}

/// Sends a signal once a slow call has begun, and checks that both battles go on. Returns whether the process was replaced.
fn signal_slow_call(signal: Signal) -> bool {
    let (pool, [mut calling, mut other], process) = battles_sharing_runner();
    let (restarts, stat) = (usage().restarts, format!("/proc/{process}/stat"));
    let ticks = || {
        let stat = fs::read_to_string(&stat).unwrap();
        stat.rsplit_once(')').unwrap().1.split_whitespace().nth(11).unwrap().to_owned()
    };
    let idle = ticks();
    thread::scope(|scope| {
        let call = scope.spawn(|| count(&mut calling, "slow"));
        wait_until(|| ticks() != idle || call.is_finished());
        send(process, signal);
        assert_eq!(call.join().unwrap(), 2);
    });
    assert_eq!(count(&mut other, "go"), 2);
    let is_replaced = !pool.process_ids().contains(&process);
    assert!(!is_replaced || usage().restarts > restarts);
    is_replaced
}

#[test]
fn battle_fails_when_fresh_processes_fail_too() {
    if engine::is_nodejs() {
        // Node.js is not started through the script. tests/js/rules/nodejs.test.mjs has its failures.
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let marker = directory.path().join("started");
    let pool = launch(&format!("[ -e '{0}' ] && exit 9; : > '{0}'", marker.display())).unwrap();
    let mut battle = Battle::started(&pool);
    send(pool.process_ids()[0], Signal::KILL);
    assert!(matches!(battle.choose("go"), Err(RulesError::RunnerLost(_))));
}

#[test]
fn a_lost_battle_is_rebuilt_from_its_last_checkpoint() {
    let (_pool, [mut saved, mut other], process) = battles_sharing_runner();
    assert_eq!(count(&mut saved, "go"), 2);
    saved.with_context(BattleHandle::save).unwrap().unwrap();
    assert!(saved.battle_handle.cpu() > Duration::ZERO && usage().resident_bytes > 0);
    send(process, Signal::KILL);
    wait_until(|| saved.battle_handle.is_cold());
    // These rules add 100 more once they have been loaded.
    assert_eq!((count(&mut saved, "go"), count(&mut other, "go")), (103, 2));
}

#[test]
fn lost_battle_is_not_replayed_for_a_checkpoint() {
    let (_pool, [mut lost, _other], process) = battles_sharing_runner();
    stop(process);
    send(process, Signal::KILL);
    // The first call may be the one that notices the loss.
    assert!(!matches!(lost.with_context(BattleHandle::save), Ok(Some(_))));
    assert!(matches!(lost.with_context(BattleHandle::save), Ok(None)));
    assert!(lost.battle_handle.is_cold());
    assert_eq!(count(&mut lost, "go"), 2);
}

#[test]
fn lost_battle_that_replays_differently_does_not_continue() {
    let (_pool, [mut first, mut second], process) = battles_sharing_runner();
    assert_eq!((count(&mut first, "id"), count(&mut second, "id")), (2, 2));
    send(process, Signal::KILL);
    assert_eq!(second.choose("go").unwrap_err(), RulesError::VIEW_DIVERGED);
}

#[test]
fn dropping_a_battle_does_not_wait_for_its_process() {
    let (pool, [dropped, mut other], process) = battles_sharing_runner();
    stop(process);
    drop(dropped);
    send(process, Signal::CONT);
    assert_eq!(count(&mut other, "go"), 2);
    assert_eq!(pool.process_ids(), [process]);
}

#[test]
fn only_the_battle_that_uses_up_the_memory_ends() {
    for choice in ["leak", "crumbs"] {
        let (_pool, [mut leaking, mut other], _) = battles_sharing_runner();
        let error = (2..20).find_map(|turn| {
            let error = leaking.choose(choice).err();
            assert_eq!(count(&mut other, "go"), turn);
            error
        });
        assert_eq!(error.unwrap().to_string(), "InternalError: out of memory");
    }
}

#[test]
fn battle_never_sees_out_of_memory_caused_by_another() {
    let (pool, [mut large, mut modest], _) = battles_sharing_runner();
    count(&mut large, "hold");
    count(&mut large, "hold");
    let answer = modest.choose("catch").unwrap();
    assert_eq!(answer.views["0"], serde_json::json!({"n": 2}));
    assert_eq!(count(&mut large, "go"), 4);
    assert_eq!(pool.process_ids().len(), 2, "the large battle has a process of its own");
}

#[test]
fn large_process_of_nodejs_takes_no_further_battles() {
    let (pool, [mut first, mut second], _) = battles_sharing_runner();
    for _ in 0..2 {
        count(&mut first, "leak");
        count(&mut second, "leak");
    }
    let _third = Battle::started(&pool);
    assert_eq!(pool.process_ids().len(), engine::either(1, 2));
}

#[test]
fn endless_call_uses_up_its_time_in_a_process_of_its_own() {
    let (pool, [mut looping, mut other], process) = battles_sharing_runner();
    looping.battle_handle.set_time_limit(Duration::from_millis(300));
    assert_eq!(
        looping.choose("loop").unwrap_err().to_string(),
        "the rules ran for more than 300 ms"
    );
    assert!(matches!(pool.process_ids()[..], [shared, _] if shared == process));
    assert!(!other.battle_handle.is_cold());
    assert_eq!(count(&mut other, "go"), 2);
    drop(looping);
    pool.end_idle_runners();
    assert_eq!(pool.process_ids(), [process], "that process ends with its battle");
}

#[test]
fn battle_survives_what_an_interrupted_call_has_left_behind() {
    let (pool, [mut looping, mut other], process) = battles_sharing_runner();
    looping.battle_handle.set_time_limit(Duration::from_millis(300));
    looping.choose("build").unwrap_err();
    assert_eq!(count(&mut other, "go"), 2);
    assert!(!pool.process_ids().contains(&process));
}
