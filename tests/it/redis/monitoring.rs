//! Monitoring of the mirror, through `/health` and the metrics.

use serde_json::Value;

use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::redis::Redis;
use crate::harness::{Http, Server, TestBattle, connected_guest, eventually};
use crate::metrics::exposition::MetricsPage;
use crate::metrics::scrape;

/// Returns the Redis section of `/health`.
async fn health(node: &Server) -> Value {
    Http::get(node, "/health").send().await.json()["cluster"]["details"]["redis"].clone()
}

/// Returns the indices of the nodes that report being the mirror's writer, according to `/health` and to the metrics.
async fn writers(nodes: &[&Server]) -> (Vec<usize>, Vec<usize>) {
    let (mut by_health, mut by_metrics) = (Vec::new(), Vec::new());
    for (index, node) in nodes.iter().enumerate() {
        if health(node).await["mirror"].is_object() {
            by_health.push(index);
        }
        if scrape(node).await.sum("serverv2_mirror_is_writer", &[]) == 1.0 {
            by_metrics.push(index);
        }
    }
    (by_health, by_metrics)
}

fn writes(page: &MetricsPage, outcome: &str) -> f64 {
    page.sum("serverv2_mirror_writes_total", &[("outcome", outcome)])
}

#[tokio::test]
async fn only_the_current_leader_reports_mirror_progress() {
    let redis = Redis::start().await;
    let mut cluster =
        TestCluster::start_with(|_, options| options.env("REDIS_URL", redis.url())).await;
    let leader = cluster.leader(0).await;
    let all: Vec<&Server> = cluster.nodes.iter().collect();
    let only_leader = (vec![leader], vec![leader]);
    eventually("one writer", || writers(&all), |now| *now == only_leader).await;
    let (_, _client) = connected_guest(&cluster.nodes[(leader + 1) % 3]).await;
    let status = || async {
        let mirror = health(&cluster.nodes[leader]).await["mirror"].clone();
        let status = Http::get(&cluster.nodes[leader], "/cluster/status").send().await.json();
        (mirror, status["raft"]["appliedIndex"].as_u64())
    };
    let is_caught_up = |(mirror, applied): &(Value, Option<u64>)| {
        mirror["applied"].as_u64() == *applied && mirror["lagEntries"] == 0
    };
    eventually("the mirror to catch up", status, is_caught_up).await;

    cluster.nodes[leader].kill9();
    let rest: Vec<&Server> = cluster.nodes.iter().filter(|node| node.is_running()).collect();
    let one = |(by_health, by_metrics): &(Vec<usize>, Vec<usize>)| {
        by_health.len() == 1 && by_health == by_metrics
    };
    let (next, _) = eventually("another writer", || writers(&rest), one).await;
    let terms = || async {
        let status = Http::get(rest[next[0]], "/cluster/status").send().await.json();
        let mirrored: u64 =
            redis.query(redis::cmd("HGET").arg("arcadia:mirror:applied").arg("term"));
        (status["raft"]["term"].as_u64(), mirrored)
    };
    eventually("the writer's term in Redis", terms, |(own, mirrored)| *own == Some(*mirrored))
        .await;
}

#[tokio::test]
async fn metrics_count_mirror_writes_projections_and_lag() {
    let redis = Redis::start().await;
    let options = Options::default().env("REDIS_URL", redis.url()).env("MIRROR_SWEEP", "1s");
    let server = options.start().await;
    let page = || scrape(&server);
    let first = |page: &MetricsPage| page.sum("serverv2_mirror_projections_total", &[]) >= 1.0;
    let before = eventually("a full rewrite", page, first).await;
    for name in ["serverv2_mirror_lag_entries", "serverv2_mirror_lag_seconds"] {
        assert_eq!(before.kind(name), Some("gauge"), "{name}");
    }

    let battle = TestBattle::started(&server).await;
    let written = |page: &MetricsPage| writes(page, "written") >= writes(&before, "written") + 3.0;
    eventually("two connections and a room", page, written).await;
    let orphan = "arcadia:room:V1StGXR8_Z5jdHi6B-myT";
    let cluster: String =
        redis.query(redis::cmd("HGET").arg("arcadia:mirror:applied").arg("cluster"));
    let fields = ["status", "active", "fence", &format!("{cluster}:1")];
    let () = redis.query(redis::cmd("HSET").arg(orphan).arg(&fields));
    eventually("an orphaned key", page, |page| writes(page, "orphaned") >= 1.0).await;
    let room = format!("arcadia:room:{}", battle.room);
    let newer = format!("{cluster}:999999999");
    let () = redis.query(redis::cmd("HSET").arg(&room).arg("fence").arg(&newer));
    eventually("a rejected write", page, |page| writes(page, "refused") >= 1.0).await;
    let removed = writes(&page().await, "removed");
    let (id, client) = connected_guest(&server).await;
    let connection = format!("arcadia:player:connections:{id}");
    let exists = || async { redis.query::<bool>(redis::cmd("EXISTS").arg(&connection)) };
    eventually("a connection", exists, |exists| *exists).await;
    drop(client);
    eventually("the connection to be removed", page, |page| writes(page, "removed") > removed)
        .await;

    let rewrites = page().await.sum("serverv2_mirror_projections_total", &[]);
    let () = redis.query(&redis::cmd("FLUSHALL"));
    let is_rewritten =
        |page: &MetricsPage| page.sum("serverv2_mirror_projections_total", &[]) > rewrites;
    eventually("another full rewrite", page, is_rewritten).await;
    let up_to_date = |page: &MetricsPage| {
        page.sum("serverv2_mirror_lag_entries", &[]) == 0.0
            && page.sum("serverv2_mirror_lag_seconds", &[]) == 0.0
    };
    eventually("no lag", page, up_to_date).await;
}

#[tokio::test]
async fn mirror_lag_grows_while_redis_hangs() {
    let redis = Redis::start().await;
    // Use a timeout long enough to observe the lag before Redis is considered unreachable.
    let options = Options::default().env("REDIS_URL", redis.url()).env("REDIS_TIMEOUT_MS", "10000");
    let server = options.start().await;
    let page = || scrape(&server);
    let writer = |page: &MetricsPage| page.sum("serverv2_mirror_is_writer", &[]) == 1.0;
    eventually("a writer", page, writer).await;
    redis.pause();
    let (_, _client) = connected_guest(&server).await;
    let is_lagging = |page: &MetricsPage| {
        page.sum("serverv2_mirror_lag_entries", &[]) >= 1.0
            && page.sum("serverv2_mirror_lag_seconds", &[]) > 0.5
    };
    eventually("a lag", page, is_lagging).await;
    let reported = health(&server).await["mirror"].clone();
    assert!(reported["lagEntries"].as_u64() >= Some(1), "{reported}");
    redis.unpause();
    let caught_up = |page: &MetricsPage| page.sum("serverv2_mirror_lag_entries", &[]) == 0.0;
    eventually("no lag", page, caught_up).await;
}
