//! Load test of a fully loaded node: the cost of 10,000 idle sockets and 500 battles, and whether any player is
//! affected.
//!
//! Run it with `make load`, or with `make load LOAD="2000 100 30"` to set the number of idle sockets, battles and
//! seconds. A fourth number sets the minimum time of each disk sync in milliseconds. It starts three real nodes with
//! the default election timeouts. All idle sockets and seven of every eight players connect to the leader, and the
//! other players are split between the followers. The clients share the host with the nodes.
//!
//! Times are only printed, because they depend on the hardware. The program exits with code 1 if a condition that must
//! hold on any two-core host fails: there must be no election, no disconnected socket, no battle ended other than by
//! play, and no rejected or timed-out player, and all players must play.

// The integration tests' server harness, of which this benchmark uses only a part.
#[path = "../it/harness/mod.rs"]
#[expect(dead_code, unused_imports, reason = "shared with the tests")]
mod harness;

use std::net::Ipv4Addr;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::StreamExt;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use harness::cluster::Trio;
use harness::disk::Disk;
use harness::light::{Gone, Ledger, Light, Manner};
use harness::{Server, guest};

const IDLE: usize = 10_000;
const BATTLES: usize = 500;
const SECONDS: usize = 60;
/// Number of concurrent connection attempts.
const DIALS: usize = 64;
/// Number of clients per source IP address, each of which needs a port.
const PER_ADDRESS: usize = 5_000;
/// One in this many players connects to a follower.
const ELSEWHERE: usize = 8;
/// Kernel clock ticks per second in CPU accounting.
const TICKS: f64 = 100.0;

#[tokio::main]
async fn main() -> ExitCode {
    harness::raise_open_files();
    let mut numbers = std::env::args().filter_map(|argument| argument.parse().ok());
    let mut number = |default| numbers.next().unwrap_or(default);
    let (idle, battles, seconds) = (number(IDLE), number(BATTLES), number(SECONDS));

    let slow_ms = u32::try_from(number(0)).unwrap_or(u32::MAX);

    let trio = Trio::start_with(|_, options| {
        let options = options.env("TURN_TIME_LIMIT", "10");
        if slow_ms > 0 { options.on_faulty_disk() } else { options }
    })
    .await;
    if slow_ms > 0 {
        println!("each sync takes {slow_ms} ms");
        trio.nodes.iter().for_each(|node| node.disk().becomes(Disk::Slow(slow_ms)));
    }
    let leader = trio.leader(0).await;
    let full = &trio.nodes[leader];
    let terms = trio.terms().await;
    println!("{idle} idle sockets, {battles} battles, {seconds} s; terms {terms:?}");
    println!("load average before: {}", load_average());

    let began = Instant::now();
    let mut ids = guests(full, idle + 2 * battles).await;
    println!("{} accounts in {:.1} s", ids.len(), began.elapsed().as_secs_f64());
    let idle_ids = ids.split_off(2 * battles);

    let before = full.resident_kib();
    let began = Instant::now();
    let cut = Arc::new(AtomicUsize::new(0));
    let live = |socket: Light| {
        let cut = cut.clone();
        tokio::spawn(async move {
            socket.idle().await;
            cut.fetch_add(1, Ordering::Relaxed);
        })
    };
    // Start each socket's task as soon as it connects, so that it responds to heartbeats while the others connect.
    let dial = |(at, id): (usize, String)| connect(full, at, id);
    let dials = futures::stream::iter(idle_ids.into_iter().enumerate().map(dial));
    let sockets: Vec<_> = dials.buffer_unordered(DIALS).map(live).collect().await;
    let took = began.elapsed().as_secs_f64();
    // By then both kinds of heartbeat have been exchanged.
    tokio::time::sleep(Duration::from_secs(12)).await;
    let after = full.resident_kib();
    println!(
        "idle sockets: connected in {took:.1} s ({:.0}/s); memory {} -> {} MiB, {:.1} KiB each",
        idle as f64 / took,
        before / 1024,
        after / 1024,
        after.saturating_sub(before) as f64 / idle.max(1) as f64,
    );
    println!("{}", usage("idle for 10 s", &trio, &cpu(&trio), 10).await);

    let ledger = Arc::<Ledger>::default();
    let followers = [&trio.nodes[(leader + 1) % 3], &trio.nodes[(leader + 2) % 3]];
    let place = |at: usize| match at % (2 * ELSEWHERE) {
        0 => followers[0],
        ELSEWHERE => followers[1],
        _ => full,
    };
    let dial = |(at, id): (usize, String)| connect(place(at), at, id);
    let dials = futures::stream::iter(ids.into_iter().enumerate().map(dial));
    let fighters: Vec<Light> = dials.buffered(DIALS).collect().await;
    let until = Instant::now() + Duration::from_secs(seconds as u64);
    let manner = Manner { think_ms: (1_500, 5_500), animates: 3, dreams: 24 };
    let fights: Vec<_> = fighters
        .into_iter()
        .enumerate()
        .map(|(team, mut fighter)| {
            let ledger = ledger.clone();
            tokio::spawn(async move {
                // Each player's last battle is interrupted when the program exits.
                while Instant::now() < until {
                    fighter.fight_once(team, manner, &ledger).await?;
                }
                Ok(())
            })
        })
        .collect();
    let used = cpu(&trio);
    println!("{}", usage("battles", &trio, &used, seconds).await);
    println!("rooms: {}", trio.stats(leader).await["rooms"]);
    report(&ledger);
    let terms_after = trio.terms().await;
    println!("idle sockets disconnected: {} of {}", cut.load(Ordering::Relaxed), sockets.len());
    println!("terms {terms:?} -> {terms_after:?}");
    println!("load average after: {}", load_average());

    let mut broken = Vec::new();
    let mut must = |holds: bool, text: &str| {
        if !holds {
            broken.push(text.to_owned());
        }
    };
    must(terms == terms_after, "there was an election");
    must(cut.load(Ordering::Relaxed) == 0, "idle sockets were disconnected");
    must(ledger.acks_of("ready") >= 2 * battles, "not all players became ready");
    must(ledger.ended_otherwise_than("all_pet_fainted") == 0, "battles ended early");
    must(ledger.refusals.lock().is_empty(), "legitimate players were rejected");
    let (lost, hung) = suffered(fights).await;
    must(lost == 0, &format!("{lost} players were disconnected"));
    must(hung == 0, &format!("{hung} players timed out"));
    if broken.is_empty() {
        println!("all checks passed");
        return ExitCode::SUCCESS;
    }
    eprintln!("FAILED: {}", broken.join("; "));
    ExitCode::FAILURE
}

/// Returns how many players were disconnected, and how many timed out.
async fn suffered(fights: Vec<JoinHandle<Result<(), Gone>>>) -> (usize, usize) {
    let (mut lost, mut hung) = (0, 0);
    // Unfinished tasks are still in a battle.
    for fight in fights.into_iter().filter(JoinHandle::is_finished) {
        match fight.await {
            Ok(Ok(())) => {}
            Ok(Err(Gone)) => lost += 1,
            Err(_) => hung += 1,
        }
    }
    (lost, hung)
}

/// Creates guest accounts.
async fn guests(server: &Server, count: usize) -> Vec<String> {
    futures::stream::iter((0..count).map(|_| guest(server))).buffer_unordered(DIALS).collect().await
}

/// Connects a player. Uses several local IP addresses, because each has a limited number of ports.
async fn connect(server: &Server, at: usize, id: String) -> Light {
    let from = Ipv4Addr::new(127, 0, 0, u8::try_from(2 + at / PER_ADDRESS).unwrap_or(255));
    Light::connect(server, &id, from).await
}

fn cpu(trio: &Trio) -> Vec<u64> {
    trio.nodes.iter().map(cpu_ticks).collect()
}

/// Returns the CPU time that a node has used, in ticks.
fn cpu_ticks(node: &Server) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", node.pid())).unwrap_or_default();
    // The name in parentheses can contain any characters. User and system time are the 12th and 13th fields after it.
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields);
    let times = fields.split_whitespace().skip(11).take(2);
    times.filter_map(|ticks| ticks.parse::<u64>().ok()).sum()
}

/// Waits, and returns a summary of the nodes' CPU and memory use in that time.
async fn usage(what: &str, trio: &Trio, before: &[u64], seconds: usize) -> String {
    let began = Instant::now();
    tokio::time::sleep(Duration::from_secs(seconds as u64)).await;
    let took = began.elapsed().as_secs_f64();
    let nodes = trio.nodes.iter().zip(before).map(|(node, before)| {
        let share = (cpu_ticks(node) - before) as f64 / TICKS / took * 100.0;
        format!("{share:.0} % of a core, {} MiB", node.resident_kib() / 1024)
    });
    format!("{what}: {}", nodes.collect::<Vec<_>>().join("; "))
}

fn report(ledger: &Ledger) {
    println!("acks                      count   p50 ms   p99 ms   max ms");
    for (name, took) in ledger.acks.lock().iter_mut() {
        took.sort_unstable();
        let at =
            |share: f64| took[((took.len() - 1) as f64 * share) as usize].as_secs_f64() * 1_000.0;
        println!("{name:24} {:6}  {:7.1}  {:7.1}  {:7.1}", took.len(), at(0.5), at(0.99), at(1.0));
    }
    println!("rejections: {:?}", ledger.refusals.lock());
    println!("battle endings, counted per player: {:?}", ledger.ends.lock());
}

fn load_average() -> String {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split_whitespace().take(3).collect::<Vec<_>>().join(" ")
}
