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

use harness::cluster::TestCluster;
use harness::disk::DiskCondition;
use harness::light_player::{Disconnected, LightPlayer, PlayStats, PlayStyle};
use harness::{Server, guest};

const IDLE: usize = 10_000;
const BATTLES: usize = 500;
const SECONDS: usize = 60;
/// Number of concurrent connection attempts.
const CONCURRENT_REQUESTS: usize = 64;
/// Number of clients per source IP address, each of which needs a port.
const PER_ADDRESS: usize = 5_000;
/// One in this many players connects to a follower.
const FOLLOWER_EVERY: usize = 8;
/// Kernel clock ticks per second in CPU accounting.
const TICKS_PER_SECOND: f64 = 100.0;

#[tokio::main]
async fn main() -> ExitCode {
    harness::raise_open_files();
    let mut numbers = std::env::args().filter_map(|argument| argument.parse().ok());
    let mut number = |default| numbers.next().unwrap_or(default);
    let (idle, battles, seconds) = (number(IDLE), number(BATTLES), number(SECONDS));

    let slow_ms = u32::try_from(number(0)).unwrap_or(u32::MAX);

    let cluster = TestCluster::start_with(|_, options| {
        let options = options.env("TURN_TIME_LIMIT", "10");
        if slow_ms > 0 { options.on_faulty_disk() } else { options }
    })
    .await;
    if slow_ms > 0 {
        println!("each sync takes {slow_ms} ms");
        cluster
            .nodes
            .iter()
            .for_each(|node| node.disk().set_condition(DiskCondition::Slow(slow_ms)));
    }
    let leader = cluster.leader(0).await;
    let loaded_node = &cluster.nodes[leader];
    let terms = cluster.terms().await;
    println!("{idle} idle sockets, {battles} battles, {seconds} s; terms {terms:?}");
    println!("load average before: {}", load_average());

    let started_at = Instant::now();
    let mut ids = guests(loaded_node, idle + 2 * battles).await;
    println!("{} accounts in {:.1} s", ids.len(), started_at.elapsed().as_secs_f64());
    let idle_ids = ids.split_off(2 * battles);

    let before = loaded_node.resident_kib();
    let started_at = Instant::now();
    let disconnected = Arc::new(AtomicUsize::new(0));
    let spawn_idle = |socket: LightPlayer| {
        let disconnected = disconnected.clone();
        tokio::spawn(async move {
            socket.idle().await;
            disconnected.fetch_add(1, Ordering::Relaxed);
        })
    };
    // Start each socket's task as soon as it connects, so that it responds to heartbeats while the others connect.
    let dial = |(at, id): (usize, String)| connect(loaded_node, at, id);
    let dials = futures::stream::iter(idle_ids.into_iter().enumerate().map(dial));
    let sockets: Vec<_> =
        dials.buffer_unordered(CONCURRENT_REQUESTS).map(spawn_idle).collect().await;
    let took = started_at.elapsed().as_secs_f64();
    // By then both kinds of heartbeat have been exchanged.
    tokio::time::sleep(Duration::from_secs(12)).await;
    let after = loaded_node.resident_kib();
    println!(
        "idle sockets: connected in {took:.1} s ({:.0}/s); memory {} -> {} MiB, {:.1} KiB each",
        idle as f64 / took,
        before / 1024,
        after / 1024,
        after.saturating_sub(before) as f64 / idle.max(1) as f64,
    );
    println!("{}", usage("idle for 10 s", &cluster, &cpu(&cluster), 10).await);

    let ledger = Arc::<PlayStats>::default();
    let followers = [&cluster.nodes[(leader + 1) % 3], &cluster.nodes[(leader + 2) % 3]];
    let node_for = |at: usize| match at % (2 * FOLLOWER_EVERY) {
        0 => followers[0],
        FOLLOWER_EVERY => followers[1],
        _ => loaded_node,
    };
    let dial = |(at, id): (usize, String)| connect(node_for(at), at, id);
    let dials = futures::stream::iter(ids.into_iter().enumerate().map(dial));
    let players: Vec<LightPlayer> = dials.buffered(CONCURRENT_REQUESTS).collect().await;
    let until = Instant::now() + Duration::from_secs(seconds as u64);
    let style = PlayStyle { think_ms: (1_500, 5_500), animate_one_in: 3, time_out_one_in: 24 };
    let fights: Vec<_> = players
        .into_iter()
        .enumerate()
        .map(|(team, mut player)| {
            let ledger = ledger.clone();
            tokio::spawn(async move {
                // Each player's last battle is interrupted when the program exits.
                while Instant::now() < until {
                    player.play_one_battle(team, style, &ledger).await?;
                }
                Ok(())
            })
        })
        .collect();
    let used = cpu(&cluster);
    println!("{}", usage("battles", &cluster, &used, seconds).await);
    println!("rooms: {}", cluster.stats(leader).await["rooms"]);
    report(&ledger);
    let terms_after = cluster.terms().await;
    println!(
        "idle sockets disconnected: {} of {}",
        disconnected.load(Ordering::Relaxed),
        sockets.len()
    );
    println!("terms {terms:?} -> {terms_after:?}");
    println!("load average after: {}", load_average());

    let mut failures = Vec::new();
    let mut check = |holds: bool, text: &str| {
        if !holds {
            failures.push(text.to_owned());
        }
    };
    check(terms == terms_after, "there was an election");
    check(disconnected.load(Ordering::Relaxed) == 0, "idle sockets were disconnected");
    check(ledger.acks_of("ready") >= 2 * battles, "not all players became ready");
    check(ledger.ended_other_than("all_pet_fainted") == 0, "battles ended early");
    check(ledger.rejections.lock().is_empty(), "legitimate players were rejected");
    let (lost, hung) = count_failed_players(fights).await;
    check(lost == 0, &format!("{lost} players were disconnected"));
    check(hung == 0, &format!("{hung} players timed out"));
    if failures.is_empty() {
        println!("all checks passed");
        return ExitCode::SUCCESS;
    }
    eprintln!("FAILED: {}", failures.join("; "));
    ExitCode::FAILURE
}

/// Returns how many players were disconnected, and how many timed out.
async fn count_failed_players(fights: Vec<JoinHandle<Result<(), Disconnected>>>) -> (usize, usize) {
    let (mut lost, mut hung) = (0, 0);
    // Unfinished tasks are still in a battle.
    for fight in fights.into_iter().filter(JoinHandle::is_finished) {
        match fight.await {
            Ok(Ok(())) => {}
            Ok(Err(Disconnected)) => lost += 1,
            Err(_) => hung += 1,
        }
    }
    (lost, hung)
}

/// Creates guest accounts.
async fn guests(server: &Server, count: usize) -> Vec<String> {
    futures::stream::iter((0..count).map(|_| guest(server)))
        .buffer_unordered(CONCURRENT_REQUESTS)
        .collect()
        .await
}

/// Connects a player. Uses several local IP addresses, because each has a limited number of ports.
async fn connect(server: &Server, at: usize, id: String) -> LightPlayer {
    let from = Ipv4Addr::new(127, 0, 0, u8::try_from(2 + at / PER_ADDRESS).unwrap_or(255));
    LightPlayer::connect(server, &id, from).await
}

fn cpu(cluster: &TestCluster) -> Vec<u64> {
    cluster.nodes.iter().map(cpu_ticks).collect()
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
async fn usage(what: &str, cluster: &TestCluster, before: &[u64], seconds: usize) -> String {
    let started_at = Instant::now();
    tokio::time::sleep(Duration::from_secs(seconds as u64)).await;
    let took = started_at.elapsed().as_secs_f64();
    let nodes = cluster.nodes.iter().zip(before).map(|(node, before)| {
        let share = (cpu_ticks(node) - before) as f64 / TICKS_PER_SECOND / took * 100.0;
        format!("{share:.0} % of a core, {} MiB", node.resident_kib() / 1024)
    });
    format!("{what}: {}", nodes.collect::<Vec<_>>().join("; "))
}

fn report(ledger: &PlayStats) {
    println!("acks                      count   p50 ms   p99 ms   max ms");
    for (name, took) in ledger.acks.lock().iter_mut() {
        took.sort_unstable();
        let at =
            |share: f64| took[((took.len() - 1) as f64 * share) as usize].as_secs_f64() * 1_000.0;
        println!("{name:24} {:6}  {:7.1}  {:7.1}  {:7.1}", took.len(), at(0.5), at(0.99), at(1.0));
    }
    println!("rejections: {:?}", ledger.rejections.lock());
    println!("battle endings, counted per player: {:?}", ledger.ends.lock());
}

fn load_average() -> String {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split_whitespace().take(3).collect::<Vec<_>>().join(" ")
}
