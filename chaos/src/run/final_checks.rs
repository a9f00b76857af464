//! Final phase of a run. Verifies that the healed cluster serves requests and has all acknowledged writes, then kills
//! all nodes at once and verifies again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::StreamExt as _;

use super::{ratings, reports};
use crate::broken::HarnessError;
use crate::client::{HttpRequest, HttpResponse};
use crate::cluster::{REDIS_PREFIX, redis};
use crate::record::{Call, HistoryLine, OutcomeClass, RaftStatus};
use crate::workload::{ClientBehaviour, Fighter, TestClient, WorkloadContext};

/// Timeout for all nodes to converge.
const CONVERGE_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout for a final battle.
const BATTLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Approximate number of guests that are queried on every node. The rest are queried on one node each.
const GUESTS_READ_ON_ALL_NODES: usize = 200;
const CONCURRENT_READS: usize = 12;
const TIMEOUT: Duration = Duration::from_secs(5);
const ATTEMPTS_MAX: usize = 10;
const FIRST_BATTLE_ACTOR: u32 = 900;
/// Timeout for the mirror to catch up with the Raft log.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn run_full(world: &WorkloadContext) -> Result<(), HarnessError> {
    // Use a new context, because the workload's context is stopping.
    let (world, _stop) = WorkloadContext::new(world.cluster.clone(), world.seed ^ 0xF1AA1E);
    converge(&world, "converged").await;
    play_battle(&world, FIRST_BATTLE_ACTOR).await;
    read_back(&world, "final-reads").await?;
    check_mirror(&world).await;
    world.history.phase("all-killed");
    for at in world.cluster.all() {
        world.cluster.kill(at).await;
    }
    if let Err(error) = world.cluster.start_nodes(&world.cluster.all()).await {
        record_observation(&world, "not-ready", 0, "the last restart", &error.to_string());
        return Ok(());
    }
    converge(&world, "converged-again").await;
    read_back(&world, "last-reads").await?;
    if !world.cluster.spec.games.is_empty() {
        world.history.phase("reports");
        reports::read(&world).await;
    }
    play_battle(&world, FIRST_BATTLE_ACTOR + 10).await;
    world.history.phase("end");
    Ok(())
}

/// Shorter final phase for runs with a planted bug, which only looks for lost data.
pub(super) async fn run_short(world: &WorkloadContext) -> Result<(), HarnessError> {
    let (world, _stop) = WorkloadContext::new(world.cluster.clone(), world.seed ^ 0xF1AA1E);
    converge(&world, "converged").await;
    read_back(&world, "final-reads").await?;
    world.history.phase("end");
    Ok(())
}

pub(super) fn record_observation(
    world: &WorkloadContext,
    about: &str,
    node: usize,
    item: &str,
    result: &str,
) {
    let (about, item, result) = (about.to_owned(), item.to_owned(), result.to_owned());
    world.history.write(|t| HistoryLine::Found { t, about, node, item, answer: result });
}

/// Waits until all nodes are ready, follow the same leader and have applied the same index.
async fn converge(world: &WorkloadContext, phase: &str) {
    let started_at = Instant::now();
    loop {
        let statuses = world.cluster.statuses().await;
        if statuses.len() == world.cluster.size() && are_converged(&statuses) {
            let took = format!("{:.3}", started_at.elapsed().as_secs_f64());
            record_observation(world, phase, 0, "seconds", &took);
            break;
        }
        if started_at.elapsed() > CONVERGE_TIMEOUT {
            record_observation(world, "not-converged", 0, phase, &format!("{statuses:?}"));
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    world.history.phase(phase);
}

fn are_converged(statuses: &[(usize, RaftStatus)]) -> bool {
    let Some((_, first)) = statuses.first() else { return false };
    let agrees_with_first = |status: &RaftStatus| {
        status.ready
            && status.leader.is_some()
            && (status.leader, status.term) == (first.leader, first.term)
            && status.applied_index == first.applied_index
    };
    statuses.iter().all(|(_, status)| agrees_with_first(status))
}

/// Plays a full battle between two new players on different nodes.
async fn play_battle(world: &WorkloadContext, first: u32) {
    let mut fighting = Vec::new();
    for number in 0..2 {
        let mut client = TestClient::new(world, first + number);
        let node = usize::try_from(number).unwrap_or_default() % world.cluster.size();
        fighting.push(tokio::spawn(async move {
            let Some(guest) = client.create_guest().await else {
                return "could not create a guest".to_owned();
            };
            let mut fighter = Fighter::new(client, guest, ClientBehaviour::simple()).on_node(node);
            let end = fighter.fight().await;
            fighter.close().await;
            format!("{end:?}")
        }));
    }
    for (number, fighter) in fighting.into_iter().enumerate() {
        let stop = fighter.abort_handle();
        let end = match tokio::time::timeout(BATTLE_TIMEOUT, fighter).await {
            Ok(Ok(end)) => end,
            Ok(Err(error)) => format!("failed: {error}"),
            Err(_) => {
                stop.abort();
                "the battle did not end in time".to_owned()
            }
        };
        record_observation(world, "duel", number, &first.to_string(), &end);
    }
}

/// Reads back the acknowledged guests, and the ratings if the built-in game is played.
async fn read_back(world: &WorkloadContext, phase: &str) -> Result<(), HarnessError> {
    world.history.phase(phase);
    world.history.flush()?;
    let guests = guests(world)?;
    let nodes = world.cluster.size();
    let mut reads = Vec::new();
    let step = (guests.len() / GUESTS_READ_ON_ALL_NODES).max(1);
    for (number, player) in guests.iter().enumerate() {
        for node in 0..nodes {
            if number % step == 0 || number % nodes == node {
                reads.push((node, player.clone()));
            }
        }
    }
    let requests = reads.into_iter().map(|(node, player)| check_guest(world, phase, node, player));
    futures::stream::iter(requests).buffer_unordered(CONCURRENT_READS).collect::<Vec<()>>().await;
    if world.cluster.spec.games.is_empty() {
        ratings::read(world, phase).await?;
    }
    Ok(())
}

/// Returns the guests that have been acknowledged so far.
fn guests(world: &WorkloadContext) -> Result<BTreeSet<String>, HarnessError> {
    let dir = world.history.dir();
    let (mut invoked, mut guests) = (BTreeMap::new(), BTreeSet::new());
    for line in crate::record::read(dir)? {
        match line {
            HistoryLine::Invoke { op, call: Call::Guest { .. }, .. } => {
                invoked.insert(op, ());
            }
            HistoryLine::Return { op, class: OutcomeClass::Ok, out, .. }
                if invoked.remove(&op).is_some() =>
            {
                guests.extend(out["player"].as_str().map(str::to_owned));
            }
            _ => {}
        }
    }
    Ok(guests)
}

async fn check_guest(world: &WorkloadContext, phase: &str, node: usize, player: String) {
    let path = format!("/api/v1/auth/check-player/{player}");
    let status = response(world, node, &path).await.map(|response| response.status.to_string());
    let status = status.unwrap_or_else(|| "no answer".to_owned());
    record_observation(world, &format!("guest {phase}"), node, &player, &status);
}

/// Sends a GET request to a node, retrying on connection and server errors.
pub(super) async fn response(
    world: &WorkloadContext,
    node: usize,
    path: &str,
) -> Option<HttpResponse> {
    for _ in 0..ATTEMPTS_MAX {
        match HttpRequest::get(world.cluster.address(node), path).send(TIMEOUT).await {
            Ok(response) if response.status < 500 => return Some(response),
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
    None
}

/// Waits until the Redis mirror matches the cluster's queue size and applied index, and records the result.
async fn check_mirror(world: &WorkloadContext) {
    let Some(address) = world.cluster.redis_address else { return };
    let started_at = Instant::now();
    let members = {
        let mut command = ::redis::cmd("SMEMBERS");
        command.arg(format!("{REDIS_PREFIX}matchmaking:queue"));
        command
    };
    let index = {
        let mut command = ::redis::cmd("HGET");
        command.arg(format!("{REDIS_PREFIX}mirror:applied")).arg("index");
        command
    };
    loop {
        let queued = redis::query::<Vec<String>>(address, &members).await;
        let applied = redis::query::<Option<u64>>(address, &index).await;
        let status = world.cluster.status(0).await.map(|status| status.applied_index);
        let queue =
            HttpRequest::get(world.cluster.address(0), "/cluster/status").send(TIMEOUT).await;
        let queue = queue.ok().and_then(|it| it.body["stats"]["matchmaking"]["queueSize"].as_u64());
        let is_in_sync = match (&queued, &applied, status, queue) {
            (Ok(queued), Ok(Some(applied)), Some(status), Some(queue)) => {
                queued.len() as u64 == queue && *applied >= status
            }
            _ => false,
        };
        let description =
            format!("queued {queued:?}, of {queue:?}; applied {applied:?} of {status:?}");
        if is_in_sync {
            let took = format!("{:.3}", started_at.elapsed().as_secs_f64());
            record_observation(world, "mirror-alike", 0, "seconds", &took);
            return;
        }
        if started_at.elapsed() > MIRROR_TIMEOUT {
            record_observation(world, "mirror-differs", 0, "queue and index", &description);
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
