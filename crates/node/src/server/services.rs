//! Asks the database and Redis for `config check` whether a node would refuse them. It changes nothing in either.

use std::io;
use std::time::Duration;

use serverv2_config::Settings;
use serverv2_stores::accounts::postgres::preflight::{self, NodeData};
use serverv2_stores::redis::Redis;
use serverv2_stores::redis::mirror::ForeignMirror;
use tracing::warn;

const REDIS_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the reasons for which a node would refuse its services, and logs warnings on this thread. Blocks.
pub fn check_services(settings: &Settings) -> io::Result<Vec<String>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (mut problems, redis) = runtime.block_on(async {
        tokio::join!(Box::pin(check_database(settings)), Box::pin(check_redis(settings)))
    });
    // A name lookup may still be running.
    runtime.shutdown_background();
    problems.extend(redis);
    Ok(problems)
}

async fn check_database(settings: &Settings) -> Vec<String> {
    let Some(target) = &settings.database.target else { return Vec::new() };
    let data = if serverv2_raft::written_paths(&settings.data_dir).iter().any(|it| it.exists()) {
        NodeData::Present
    } else if settings.peers.len() > 1 {
        NodeData::NewNode
    } else {
        NodeData::NewCluster
    };
    let refusals = preflight::refusals(target, &settings.database, data).await;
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
