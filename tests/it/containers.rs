//! A node under the limits of a real control group. Each is set while the node runs, as when a container is resized.

use std::fs;
use std::net::Ipv4Addr;
use std::process::Command;

use futures::future::join_all;
use rustix::process::{Pid, Signal, kill_process, setpriority_process};
use rustix::thread::{CpuSet, sched_getcpu, sched_setaffinity};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::harness::cgroup::{ControlGroup, children};
use crate::harness::large_views::{self, GET_STATE};
use crate::harness::polling::PollingClient;
use crate::harness::process::Options;
use crate::harness::programs::program;
use crate::harness::raw::dial;
use crate::harness::{Http, Server, TestBattle, TestPlayer, connected_guest, eventually, guest};
use crate::metrics::scrape;

const MIB: usize = 1024 * 1024;
/// A node with this much memory holds 64 MiB for its clients.
const MEMORY_MIB: u64 = 256;
const EVICTION: &str = "the memory for clients is used up";
const RULES: &str = "export default {
  start: () => ({}),
  choices: (state, seat) => (seat === 0 ? ['step'] : []),
  choose(state, seat, choice, tell) { tell('all', 'stepped') },
  end: () => null,
}";

/// Starts a battle with views of 1 MiB on a node with [`MEMORY_MIB`].
async fn battle_with_little_memory() -> Option<(ControlGroup, Server, TestBattle)> {
    let group = ControlGroup::with_memory(MEMORY_MIB)?;
    let server = large_views::server(Server::with("SOCKET_EVENTS_BURST", "1000"), MIB).await;
    group.add(server.pid());
    let battle = TestBattle::started(&server).await;
    Some((group, server, battle))
}

async fn assert_goes_on(battle: &TestBattle) {
    battle.a.submit(&json!("step")).await;
    battle.b.message("stepped").await;
}

#[tokio::test]
async fn slow_spectators_are_disconnected_before_memory_runs_out_and_nobody_else_is() {
    let Some((_group, server, battle)) = battle_with_little_memory().await else { return };
    let (_, reader) = connected_guest(&server).await;
    reader.ok("joinSpectateBattle", &[json!({"battleRoomId": battle.room})]).await;
    // Each stays within its own limit. Together they ask for more than the node has.
    let mut slow = Vec::new();
    for _ in 0..20 {
        let mut socket = large_views::spectator(&server, &battle.room).await;
        for _ in 0..15 {
            socket.send(GET_STATE).await;
        }
        slow.push(socket);
        reader.ok("getState", &[]).await;
    }
    server.wait_for_log(EVICTION).await;
    server.wait_for_log("reads too slowly").await;
    assert_goes_on(&battle).await;
    reader.event_where("battleEvent", |event| event.arg()["type"] == "stepped").await;
}

#[tokio::test]
async fn spectators_that_do_not_fit_are_refused_and_evict_nobody() {
    let Some((_group, server, battle)) = battle_with_little_memory().await else { return };
    let watch = [json!({"battleRoomId": battle.room})];
    let mut spectators = Vec::new();
    loop {
        assert!(spectators.len() <= 16, "each keeps 2 MiB of the 32");
        let (_, spectator) = connected_guest(&server).await;
        if spectator.request("joinSpectateBattle", &watch).await["code"] == "JOIN_FAILED" {
            break;
        }
        spectators.push(spectator);
    }
    assert_goes_on(&battle).await;
    assert!(spectators.len() > 10 && !server.has_logged(EVICTION));
}

#[tokio::test]
async fn unread_responses_count_towards_the_memory_for_clients() {
    let Some((_group, server, battle)) = battle_with_little_memory().await else { return };
    let polling =
        PollingClient::connect(&server, &format!("playerId={}&", guest(&server).await)).await;
    polling.post(&[&large_views::watch(&battle.room)]).await;
    polling.poll_until("430").await;
    let poll = format!("GET {} HTTP/1.1\r\nhost: x\r\n\r\n", polling.path());
    let mut unread = Vec::new();
    while !server.has_logged(EVICTION) {
        assert!(unread.len() < 200, "{} responses are held", unread.len());
        assert!(polling.post(&[GET_STATE]).await, "the session itself holds little");
        let mut stream = TcpStream::connect(server.address()).await.unwrap();
        stream.write_all(poll.as_bytes()).await.unwrap();
        stream.read_u8().await.unwrap();
        unread.push(stream);
    }
    assert_goes_on(&battle).await;
}

#[tokio::test]
async fn unfinished_messages_count_towards_the_memory_for_clients() {
    let Some(group) = ControlGroup::with_memory(MEMORY_MIB / 2) else { return };
    let server = Server::start().await;
    group.add(server.pid());
    let (_, client) = connected_guest(&server).await;
    let length = 3 * MIB as u64;
    let frame =
        [&[0x81, 0xff][..], &(length + 1).to_be_bytes(), &[0; 4], &vec![b'4'; 3 * MIB]].concat();
    let send = async |_| {
        let mut socket = dial(server.address(), Ipv4Addr::LOCALHOST, "").await;
        // The server may close it at any time.
        let _ = socket.get_mut().write_all(&frame).await;
        socket
    };
    let _sockets = join_all((0..12).map(send)).await;
    server.wait_for_log(EVICTION).await;
    client.settle().await;
}

#[tokio::test]
async fn no_battle_starts_or_is_spectated_while_views_exceed_their_memory() {
    let Some(group) = ControlGroup::with_memory(4 * MEMORY_MIB) else { return };
    let server = large_views::server(Options::default(), 2 * MIB).await;
    group.add(server.pid());
    let mut battles = Vec::new();
    for _ in 0..9 {
        battles.push(TestBattle::started(&server).await);
    }
    assert!(!server.has_logged("the memory for views is used up"));
    group.set_memory(MEMORY_MIB);
    server.wait_for_log("the memory for views is used up").await;
    server.wait_for_log("the cluster is busy").await;

    let (_, spectator) = connected_guest(&server).await;
    let watch = [json!({"battleRoomId": battles[0].room})];
    assert_eq!(spectator.rejected("joinSpectateBattle", &watch).await.0, "JOIN_FAILED");
    let (ann, bob) = (TestPlayer::new(&server, 0).await, TestPlayer::new(&server, 1).await);
    ann.join().await;
    bob.join().await;
    assert_goes_on(&battles[0]).await;
    assert!(ann.client.events("matchSuccess").is_empty());

    group.set_memory(4 * MEMORY_MIB);
    ann.matched().await;
    spectator.ok("joinSpectateBattle", &watch).await;
}

fn kill_runners(server: &Server) {
    for id in children(server.pid()).into_iter().filter_map(|it| Pid::from_raw(it.cast_signed())) {
        // It may have exited.
        let _ = kill_process(id, Signal::KILL);
    }
}

#[tokio::test]
async fn kernel_kills_rules_processes_first_when_memory_runs_out() {
    let (options, _pack) = Options::default().with_rules(RULES);
    let server = options.start().await;
    let scores = children(server.pid()).into_iter().map(|id| format!("/proc/{id}/oom_score_adj"));
    let scores: Vec<_> = scores.flat_map(fs::read_to_string).collect();
    assert!(!scores.is_empty() && scores.iter().all(|it| it == "1000\n"), "{scores:?}");
}

#[tokio::test]
async fn node_with_nodejs_outlasts_the_limit_on_processes() {
    let Some(group) = ControlGroup::with(&["pids.max"]) else { return };
    let node = program("node");
    let major =
        Command::new(&node).args(["-p", "parseInt(process.versions.node)"]).output().unwrap();
    let engine = format!("node-{}", String::from_utf8_lossy(&major.stdout).trim());
    let (options, pack) = Server::with("NODEJS_PATHS", node.to_str().unwrap()).with_rules(RULES);
    let manifest = json!({"id": "short", "version": "1", "rules": "rules.js", "engine": engine});
    fs::write(pack.path().join("pack.json"), manifest.to_string()).unwrap();
    let server = options.start().await;
    let battle = TestBattle::started(&server).await;
    group.add(server.pid());
    // First there is no room for a process, and then none for all of its threads.
    for room in [0, 1, 3] {
        let refused = group.number("pids.events");
        group.set("pids.max", &(group.number("pids.current") + room));
        kill_runners(&server);
        battle.a.client.emit("submitPlayerSelection", &[json!("step")]).await;
        eventually("refusals", async || group.number("pids.events"), |it| *it > refused + 1).await;
    }
    group.set("pids.max", "max");
    let step = async || {
        battle.a.client.request("submitPlayerSelection", &[json!("step")]).await["status"].take()
    };
    eventually("a move", step, |status| status == "SUCCESS").await;
    battle.b.message("stepped").await;
    assert!(!server.has_logged("restore Node.js"));
}

#[tokio::test]
async fn rules_processes_stay_within_the_limit_on_processes() {
    let Some(group) = ControlGroup::with(&["pids.max"]) else { return };
    let (options, _pack) = Options::default().with_rules(RULES);
    let server = options.start().await;
    let first = TestBattle::started(&server).await;
    group.add(server.pid());
    let mut battles = Vec::new();
    while !server.has_logged("the rules processes have reached a bound") {
        assert!(battles.len() < 200, "one process has room for 32 battles");
        // The kernel would allow another process, but too little would be left for the node's own threads.
        group.set("pids.max", &(group.number("pids.current") + 8));
        let battle = TestBattle::paired(&server).await;
        battle.a.client.emit("ready", &[]).await;
        battle.b.client.emit("ready", &[]).await;
        battles.push(battle);
    }
    assert_goes_on(&first).await;
}

#[tokio::test]
async fn node_that_waits_for_a_shared_core_reports_load() {
    let Some(measured) = ControlGroup::with(&["cpu.pressure"]) else { return };
    let server = Server::start().await;
    measured.add(server.pid());
    // The neighbour is outside the node's group, and takes three quarters of its core.
    let core = sched_getcpu();
    let mut one_core = CpuSet::new();
    one_core.set(core);
    for thread in fs::read_dir(format!("/proc/{}/task", server.pid())).unwrap() {
        let id = Pid::from_raw(thread.unwrap().file_name().to_string_lossy().parse().unwrap());
        // It may have ended.
        let _ = sched_setaffinity(id, &one_core).and_then(|()| setpriority_process(id, 5));
    }
    let mut neighbour = tokio::process::Command::new("taskset");
    neighbour.args(["-c", &core.to_string(), "sh", "-c", "while :; do :; done"]).kill_on_drop(true);
    let _neighbour = neighbour.spawn().unwrap();
    let load = async || scrape(&server).await.sum("serverv2_load_ratio", &[]);
    let requests = async |_| {
        loop {
            Http::get(&server, "/health").send().await;
        }
    };
    tokio::select! {
        _ = eventually("a high load", load, |load| *load > 0.5) => {}
        _ = join_all((0..8).map(requests)) => {}
    }
}
