//! Background monitors that sample each node's Raft status and resource usage, the Redis mirror's progress, and
//! unexpected process exits.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use crate::cluster::{Cluster, REDIS_PREFIX, redis};
use crate::record::HistoryLine;

const STATUS_INTERVAL: Duration = Duration::from_millis(200);
const RESOURCE_INTERVAL: Duration = Duration::from_secs(2);
const MIRROR_INTERVAL: Duration = Duration::from_millis(250);
const EXIT_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Starts the monitors, which run until the returned set is dropped.
pub(crate) fn start(cluster: &Arc<Cluster>) -> JoinSet<()> {
    let mut monitors = JoinSet::new();
    for index in cluster.all() {
        monitors.spawn(sample_status(cluster.clone(), index));
        monitors.spawn(sample_resources(cluster.clone(), index));
    }
    if let Some(address) = cluster.redis_address {
        monitors.spawn(sample_mirror(cluster.clone(), address));
    }
    monitors.spawn(monitor_exits(cluster.clone()));
    monitors
}

async fn sample_status(cluster: Arc<Cluster>, node: usize) {
    let mut interval = tokio::time::interval(STATUS_INTERVAL);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        interval.tick().await;
        if let Some(status) = cluster.status(node).await {
            cluster.history.write(|t| HistoryLine::Sample { t, node, status });
        }
    }
}

async fn sample_resources(cluster: Arc<Cluster>, node: usize) {
    let mut interval = tokio::time::interval(RESOURCE_INTERVAL);
    loop {
        interval.tick().await;
        let seen = cluster.node_if_free(node).and_then(|node| {
            let (resident, files) = node.resource_usage()?;
            Some((resident, files, dir_bytes(node.dir())))
        });
        if let Some((resident_kib, open_files, dir_bytes)) = seen {
            let line =
                |t| HistoryLine::ResourceSample { t, node, resident_kib, open_files, dir_bytes };
            cluster.history.write(line);
        }
    }
}

/// Returns the total size of the files under a directory.
fn dir_bytes(dir: &Path) -> u64 {
    let Ok(items) = std::fs::read_dir(dir) else { return 0 };
    let sizes = items.flatten().map(|item| match item.metadata() {
        Ok(metadata) if metadata.is_dir() => dir_bytes(&item.path()),
        Ok(metadata) => metadata.len(),
        // The file was removed concurrently.
        Err(_) => 0,
    });
    sizes.sum()
}

async fn sample_mirror(cluster: Arc<Cluster>, address: SocketAddr) {
    let mut interval = tokio::time::interval(MIRROR_INTERVAL);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let key = format!("{REDIS_PREFIX}mirror:applied");
    let mut command = ::redis::cmd("HMGET");
    command.arg(key).arg("cluster").arg("index");
    loop {
        interval.tick().await;
        let requested_at = Some(cluster.history.now());
        let reply = redis::query::<(Option<String>, Option<u64>)>(address, &command).await;
        let (up, (cluster_id, index)) = (reply.is_ok(), reply.unwrap_or_default());
        let (cluster_id, applied) = (cluster_id.unwrap_or_default(), index.unwrap_or_default());
        cluster.history.write(|t| HistoryLine::Mirror {
            t,
            requested_at,
            up,
            cluster: cluster_id,
            applied,
        });
    }
}

async fn monitor_exits(cluster: Arc<Cluster>) {
    let mut interval = tokio::time::interval(EXIT_CHECK_INTERVAL);
    loop {
        interval.tick().await;
        cluster.record_exits();
    }
}
