//! Asks the database and Redis for `config check` whether a node would refuse them. It changes nothing in either.

use std::time::Duration;

use serverv2_config::Settings;
use serverv2_stores::accounts::postgres::preflight::{self, NodeData};
use serverv2_stores::redis::Redis;
use serverv2_stores::redis::mirror::ForeignMirror;
use tracing::warn;

const REDIS_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the reasons for which a node would refuse its services, and logs warnings.
pub async fn check_services(settings: &Settings) -> Vec<String> {
    let (mut problems, redis) =
        tokio::join!(Box::pin(check_database(settings)), Box::pin(check_redis(settings)));
    problems.extend(redis);
    problems
}

/// Returns what a node would find in its data directory.
pub(crate) fn node_data(settings: &Settings) -> NodeData {
    if serverv2_raft::written_paths(&settings.data_dir).iter().any(|it| it.exists()) {
        NodeData::Present
    } else if settings.peers.len() > 1 {
        NodeData::NewNode
    } else {
        NodeData::NewCluster
    }
}

async fn check_database(settings: &Settings) -> Vec<String> {
    let Some(target) = &settings.database.target else { return Vec::new() };
    let refusals = preflight::refusals(target, &settings.database, node_data(settings)).await;
    refusals.iter().map(ToString::to_string).collect()
}

async fn check_redis(settings: &Settings) -> Option<String> {
    let address = settings.redis.address.clone().filter(|_| !settings.redis.mirror_takeover)?;
    let redis = Redis::start(&settings.redis, address);
    redis.connects_within(REDIS_CONNECT_TIMEOUT).await;
    let found = redis.other_server().await.inspect_err(|error| {
        warn!(%error, "Redis could not be checked: run this command again when it can be read");
    });
    found.ok()?.map(|name| ForeignMirror::Server(name).to_string())
}
