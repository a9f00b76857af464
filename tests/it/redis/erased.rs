//! After a player is erased, Redis only keeps empty keys that expire.

use super::redis_cluster::RedisDeployment;
use crate::control::{run_cli, success_output};
use crate::harness::process::Options;
use crate::harness::redis::Redis;
use crate::harness::{eventually, team};
use crate::tokens::{GuestTokens, require_tokens};

/// Returns the keys whose name or value contains `text`, except those that only hold a fence against a previous leader.
pub(crate) fn keys_mentioning(redis: &Redis, text: &str) -> Vec<String> {
    let mentions = |key: &String| {
        let read = |command| {
            redis.try_query::<Vec<String>>(redis::cmd(command).arg(key)).unwrap_or_default()
        };
        let mut values = ["HGETALL", "SMEMBERS", "MGET"].into_iter().flat_map(read);
        let expires = || redis.query::<i64>(redis::cmd("TTL").arg(key)) > 0;
        let is_fence = read("HKEYS") == ["fence"] && expires();
        !is_fence && (key.contains(text) || values.any(|value| value.contains(text)))
    };
    redis.keys("*").into_iter().filter(mentions).collect()
}

#[tokio::test]
async fn erasure_removes_player_keys_even_if_redis_hangs() {
    let redis = Redis::start().await;
    let options = require_tokens(Options::default()).env("REDIS_URL", redis.url());
    let server = options.env("REDIS_SESSION_TOKENS", "true").start().await;
    let bob = GuestTokens::create(&server).await;
    for hangs in [false, true] {
        let ann = GuestTokens::create(&server).await;
        let client = ann.builder(&server).open().await;
        client.ok("joinMatchmaking", &[team::player_schema(0, &ann.id)]).await;
        let anns_keys = async || keys_mentioning(&redis, &ann.id);
        // Two session keys, the connection, the ticket, and the queue.
        eventually("all of Ann's keys", anns_keys, |keys| keys.len() >= 5).await;
        if hangs {
            redis.pause();
        }
        success_output(&run_cli(&server, &["player", "erase", &ann.id, "--yes"]).await);
        redis.unpause();
        eventually("Ann's keys to be removed", anns_keys, Vec::is_empty).await;
    }
    assert!(!keys_mentioning(&redis, &bob.id).is_empty(), "other players' keys remain");
}
