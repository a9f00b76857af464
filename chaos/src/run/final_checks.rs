//! Final phase of a run. Verifies that the healed cluster serves requests and has all acknowledged writes, then kills
//! all nodes at once and verifies again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::StreamExt as _;

use super::{ratings, reports, results};
use crate::client::{HttpRequest, HttpResponse};
use crate::cluster::{REDIS_PREFIX, redis};
use crate::error::HarnessError;
use crate::record::{Call, HistoryLine, OutcomeClass, RaftStatus};
use crate::workload::{BattleClient, ClientBehaviour, TestClient, WorkloadContext};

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
const CAPACITY_USED: &str = "serverv2_cluster_capacity_used";

pub(super) async fn run_full(context: &WorkloadContext) -> Result<(), HarnessError> {
    // Use a new context, because the workload's context is stopping.
    let (context, _stop) = WorkloadContext::new(context.cluster.clone(), context.seed ^ 0xF1AA1E);
    converge(&context, "converged").await;
    play_battle(&context, FIRST_BATTLE_ACTOR).await;
    read_back(&context, "final-reads").await?;
    results::read(&context).await;
    check_mirror(&context).await;
    context.history.phase("all-killed");
    for index in context.cluster.all() {
        context.cluster.kill(index).await;
    }
    if let Err(error) = context.cluster.start_nodes(&context.cluster.all()).await {
        record_observation(&context, "not-ready", 0, "the last restart", &error.to_string());
        return Ok(());
    }
    converge(&context, "converged-again").await;
    read_back(&context, "last-reads").await?;
    if !context.cluster.spec.games.is_empty() {
        context.history.phase("reports");
        reports::read(&context).await;
    }
    if context.cluster.receiver.is_some() {
        await_webhooks(&context).await;
    }
    play_battle(&context, FIRST_BATTLE_ACTOR + 10).await;
    context.history.phase("end");
    Ok(())
}

/// Shorter final phase for runs with a planted bug, which only looks for lost data.
pub(super) async fn run_short(context: &WorkloadContext) -> Result<(), HarnessError> {
    let (context, _stop) = WorkloadContext::new(context.cluster.clone(), context.seed ^ 0xF1AA1E);
    converge(&context, "converged").await;
    read_back(&context, "final-reads").await?;
    context.history.phase("end");
    Ok(())
}

pub(super) fn record_observation(
    context: &WorkloadContext,
    about: &str,
    node: usize,
    item: &str,
    result: &str,
) {
    let (about, item, result) = (about.to_owned(), item.to_owned(), result.to_owned());
    context.history.write(|t| HistoryLine::Observation { t, about, node, item, answer: result });
}

/// Waits until all nodes are ready, follow the same leader and have applied the same index.
async fn converge(context: &WorkloadContext, phase: &str) {
    let started_at = Instant::now();
    loop {
        let statuses = context.cluster.statuses().await;
        if statuses.len() == context.cluster.size() && are_converged(&statuses) {
            let took = format!("{:.3}", started_at.elapsed().as_secs_f64());
            record_observation(context, phase, 0, "seconds", &took);
            break;
        }
        if started_at.elapsed() > CONVERGE_TIMEOUT {
            record_observation(context, "not-converged", 0, phase, &format!("{statuses:?}"));
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    context.history.phase(phase);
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
async fn play_battle(context: &WorkloadContext, first: u32) {
    let mut tasks = Vec::new();
    for number in 0..2 {
        let mut client = TestClient::new(context, first + number);
        let node = usize::try_from(number).unwrap_or_default() % context.cluster.size();
        tasks.push(tokio::spawn(async move {
            let Some(guest) = client.create_guest().await else {
                return "could not create a guest".to_owned();
            };
            let mut battle_client =
                BattleClient::new(client, guest, ClientBehaviour::simple()).on_node(node);
            let end = battle_client.play_session().await;
            battle_client.close().await;
            format!("{end:?}")
        }));
    }
    for (number, task) in tasks.into_iter().enumerate() {
        let stop = task.abort_handle();
        let end = match tokio::time::timeout(BATTLE_TIMEOUT, task).await {
            Ok(Ok(end)) => end,
            Ok(Err(error)) => format!("failed: {error}"),
            Err(_) => {
                stop.abort();
                "the battle did not end in time".to_owned()
            }
        };
        record_observation(context, "duel", number, &first.to_string(), &end);
    }
}

/// Reads back the acknowledged guests, and the ratings if the built-in game is played.
async fn read_back(context: &WorkloadContext, phase: &str) -> Result<(), HarnessError> {
    context.history.phase(phase);
    context.history.flush()?;
    let guests = guests(context)?;
    let nodes = context.cluster.size();
    let mut reads = Vec::new();
    let step = (guests.len() / GUESTS_READ_ON_ALL_NODES).max(1);
    for (number, player) in guests.iter().enumerate() {
        for node in 0..nodes {
            if number % step == 0 || number % nodes == node {
                reads.push((node, player.clone()));
            }
        }
    }
    let requests =
        reads.into_iter().map(|(node, player)| check_guest(context, phase, node, player));
    futures::stream::iter(requests).buffer_unordered(CONCURRENT_READS).collect::<Vec<()>>().await;
    ratings::read(context, phase).await
}

/// Returns the guests that have been acknowledged so far.
fn guests(context: &WorkloadContext) -> Result<BTreeSet<String>, HarnessError> {
    let dir = context.history.dir();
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

async fn check_guest(context: &WorkloadContext, phase: &str, node: usize, player: String) {
    let path = format!("/api/v1/auth/check-player/{player}");
    let status = response(context, node, &path).await.map(|response| response.status.to_string());
    let status = status.unwrap_or_else(|| "no answer".to_owned());
    record_observation(context, &format!("guest {phase}"), node, &player, &status);
}

/// Sends a GET request to a node, retrying on connection and server errors.
pub(super) async fn response(
    context: &WorkloadContext,
    node: usize,
    path: &str,
) -> Option<HttpResponse> {
    for _ in 0..ATTEMPTS_MAX {
        match HttpRequest::get(context.cluster.address(node), path).send(TIMEOUT).await {
            Ok(response) if response.status < 500 => return Some(response),
            _ => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
    None
}

/// Waits until a node has no webhook left in its outbox, and records an index that it had applied before.
async fn await_webhooks(context: &WorkloadContext) {
    let started_at = Instant::now();
    loop {
        let index = context.cluster.status(0).await.map(|status| status.applied_index);
        let metrics = response(context, 0, "/metrics").await.map(|it| it.body).unwrap_or_default();
        let mut lines = metrics.as_str().unwrap_or_default().lines();
        let pending = lines.find_map(|line| {
            Some(line.strip_prefix(CAPACITY_USED)?.split_once("resource=\"webhooks\"} ")?.1)
        });
        if let (Some(index), Some("0")) = (index, pending) {
            return record_observation(context, "webhooks-sent", 0, "index", &index.to_string());
        }
        if started_at.elapsed() > CONVERGE_TIMEOUT {
            let pending = format!("{pending:?} pending");
            return record_observation(context, "webhooks-stuck", 0, "outbox", &pending);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Waits until the Redis mirror matches the cluster's queue size and applied index, and records the result.
async fn check_mirror(context: &WorkloadContext) {
    let Some(address) = context.cluster.redis_address else { return };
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
        let status = context.cluster.status(0).await.map(|status| status.applied_index);
        let queue =
            HttpRequest::get(context.cluster.address(0), "/cluster/status").send(TIMEOUT).await;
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
            record_observation(context, "mirror-alike", 0, "seconds", &took);
            return;
        }
        if started_at.elapsed() > MIRROR_TIMEOUT {
            record_observation(context, "mirror-differs", 0, "queue and index", &description);
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
