//! Abuse beside play: what 200 battles notice of 2,000 hostile sockets, and how soon a ban cuts amid them.
//!
//! Run with `make abuse`, or `make abuse ABUSE="500 50 20"` for so many hostile sockets, battles and seconds. The battles are fought
//! three times, each on three new nodes: alone; beside the hostile sockets, with the usual settings, which let all of them in;
//! and beside them with a limit for each address. All clients share the machine with the nodes.
//!
//! Times are printed, and as ratios to the quiet run. What must hold on any machine is checked, and ends the program with exit
//! code 1 if it doesn't: there was no election, no honest player was cut or refused, no battle ended otherwise than by playing,
//! and no node took more than its share of memory.

// The tests' way to start servers; they need more of it.
#[path = "../it/harness/mod.rs"]
#[expect(dead_code, unused_imports, reason = "shared with the tests")]
mod harness;
#[path = "abuse/hostile.rs"]
mod hostile;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use harness::cluster::Trio;
use harness::light::{Ledger, Light, Manner};
use harness::process::run_to_end;
use harness::{DEADLINE, Dial, Http, Server};
use hostile::{Enemy, Siege};

const DIALS: usize = 32;
/// What a node may have at any time.
const MEMORY_MIB_MAX: u64 = 400;
/// Hostile sockets come from so many addresses; honest players share theirs in tens.
const HOSTILE_ADDRESSES: usize = 11;
/// Players who are banned at the end, each with a socket on every node.
const BANS: usize = 10;

#[derive(Clone, Copy)]
struct Size {
    hostile: usize,
    battles: usize,
    seconds: usize,
}

/// What came of one run.
struct Run {
    /// By event, in ascending order.
    acks: BTreeMap<&'static str, Vec<Duration>>,
    broken: Vec<String>,
}

#[tokio::main]
async fn main() -> ExitCode {
    harness::raise_open_files();
    let mut numbers = std::env::args().filter_map(|argument| argument.parse().ok());
    let mut number = |default| numbers.next().unwrap_or(default);
    let size = Size { hostile: number(2_000), battles: number(200), seconds: number(60) };

    println!("{} battles for {} s, alone", size.battles, size.seconds);
    let quiet = run(Size { hostile: 0, ..size }, "0").await;
    let mut is_kept = quiet.tell(&quiet);
    for per_address in ["0", "60"] {
        println!(
            "\nbeside {} hostile sockets, ADDRESS_EVENTS_PER_SECOND={per_address}",
            size.hostile
        );
        is_kept &= run(size, per_address).await.tell(&quiet);
    }
    if is_kept { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

async fn run(Size { hostile, battles, seconds }: Size, per_address: &str) -> Run {
    let trio = Trio::start_with(|_, it| {
        it.env("TRUST_PROXY", "127.0.0.1").env("ADDRESS_EVENTS_PER_SECOND", per_address)
    })
    .await;
    let enemies = guests(&trio, hostile).await.into_iter().enumerate().map(|(at, player)| Enemy {
        node: trio.nodes[at % 3].address(),
        player,
        from: address(200, at % HOSTILE_ADDRESSES),
    });
    let (terms, began) = (trio.terms().await, Instant::now());
    let siege = Siege::begin(enemies.collect());
    let ledger = Arc::<Ledger>::default();
    let mut fights = fight(&trio, battles, &ledger).await;
    // Times count from when everybody is there.
    sleep(hostile::VISIT).await;
    let came = ledger.acks_of("ready");
    ledger.acks.lock().clear();
    let mut memory = 0;
    for _ in 0..seconds {
        sleep(Duration::from_secs(1)).await;
        memory = trio.nodes.iter().map(|node| node.resident_kib() / 1024).fold(memory, u64::max);
    }
    let mut acks = ledger.acks.lock().clone();
    acks.values_mut().for_each(|took| took.sort_unstable());
    let ban = slowest_ban(&trio).await;

    let (early, refusals) =
        (ledger.ended_otherwise_than("all_pet_fainted"), ledger.refusals.lock().clone());
    let promises = [
        (trio.terms().await == terms, "there was an election".to_owned()),
        (memory <= MEMORY_MIB_MAX, "a node took too much memory".to_owned()),
        (came >= 2 * battles, format!("only {came} came to play")),
        (early == 0, format!("battles ended early for {early} players")),
        (fights.try_join_next().is_none(), "an honest player was cut".to_owned()),
        (refusals.is_empty(), format!("honest players were refused: {refusals:?}")),
    ];
    let deeds = siege.end();
    let rate =
        |count: &AtomicU64| count.load(Ordering::Relaxed) as f64 / began.elapsed().as_secs_f64();
    if hostile > 0 {
        let (knocks, let_in) = (rate(&deeds.knocks), rate(&deeds.let_in));
        let (messages, mb) = (rate(&deeds.messages), rate(&deeds.bytes) / 1e6);
        println!(
            "  in a second: {knocks:.0} handshakes, {let_in:.0} let in, {messages:.0} messages, {mb:.1} MB"
        );
    }
    println!(
        "  the largest node: {memory} MiB; the slowest of {BANS} bans: {} ms",
        ban.as_millis()
    );
    let broken = promises.into_iter().filter(|(holds, _)| !holds).map(|(_, text)| text);
    Run { acks, broken: broken.collect() }
}

impl Run {
    /// Prints it; tells whether all promises were kept.
    fn tell(&self, quiet: &Self) -> bool {
        println!(
            "  {:24} {:>7} {:>8} {:>8} {:>10}",
            "ack of", "count", "p50 ms", "p99 ms", "p99 ratio"
        );
        // Of fewer there is no 99th percentile.
        for (name, took) in self.acks.iter().filter(|(_, took)| took.len() >= 100) {
            let Some(alone) = quiet.acks.get(name) else { continue };
            let (p50, p99) = (ms_at(took, 0.5), ms_at(took, 0.99));
            let ratio = p99 / ms_at(alone, 0.99);
            println!("  {name:24} {:7} {p50:8.1} {p99:8.1} {ratio:10.1}", took.len());
        }
        match self.broken.is_empty() {
            true => println!("  all promises were kept"),
            false => println!("  NOT KEPT: {}", self.broken.join("; ")),
        }
        self.broken.is_empty()
    }
}

/// Honest players fight one battle after the other; a task ends only if its player is cut.
async fn fight(trio: &Trio, battles: usize, ledger: &Arc<Ledger>) -> JoinSet<()> {
    let manner = Manner { think_ms: (1_500, 5_500), animates: 3, dreams: 0 };
    let mut fights = JoinSet::new();
    for (at, id) in guests(trio, 2 * battles).await.iter().enumerate() {
        let mut player = Light::connect(&trio.nodes[at % 3], id, address(100, at / 10)).await;
        let ledger = ledger.clone();
        fights.spawn(async move { while player.fight_once(at, manner, &ledger).await.is_ok() {} });
    }
    fights
}

/// From the start of the command until the last of a player's sockets is closed.
async fn slowest_ban(trio: &Trio) -> Duration {
    let mut slowest = Duration::ZERO;
    for (at, id) in guests(trio, BANS).await.iter().enumerate() {
        let open = async |node: &Server| {
            let client = Dial::player(node, id).open().await;
            client.settle().await;
            client
        };
        let clients = join_all(trio.nodes.iter().map(open)).await;
        let folder = trio.nodes[at % 3].folder().to_string_lossy();
        let began = Instant::now();
        run_to_end(&["ban", "player", "--data-dir", &folder, "--", id], &[]).await;
        join_all(clients.iter().map(|client| client.closed_within(DEADLINE))).await;
        slowest = slowest.max(began.elapsed());
    }
    slowest
}

/// Accounts, made as from many addresses.
async fn guests(trio: &Trio, count: usize) -> Vec<String> {
    let make = async |at: usize| {
        let request = Http::post(&trio.nodes[at % 3], "/api/v1/auth/create-guest");
        let answer = request.header("x-forwarded-for", &address(50, at).to_string()).send().await;
        answer.json()["data"]["playerId"].as_str().expect("a guest is made").to_owned()
    };
    futures::stream::iter((0..count).map(make)).buffered(DIALS).collect().await
}

fn address(network: u8, at: usize) -> Ipv4Addr {
    Ipv4Addr::new(127, network, 0, 1 + u8::try_from(at % 250).unwrap_or_default())
}

fn ms_at(sorted: &[Duration], share: f64) -> f64 {
    let at = sorted.len().saturating_sub(1) as f64 * share;
    sorted.get(at as usize).map_or(0.0, |took| took.as_secs_f64() * 1_000.0)
}
