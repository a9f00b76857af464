//! After a player is erased, Redis only keeps empty keys that expire.

use super::several::Servers;
use crate::control::{operate, said};
use crate::harness::process::Options;
use crate::harness::redis::Redis;
use crate::harness::{eventually, team};
use crate::tokens::{Holder, wanting_tokens};

/// Returns the keys whose name or value contains `text`, except those that only hold a fence against a previous leader.
fn naming(redis: &Redis, text: &str) -> Vec<String> {
    let names = |key: &String| {
        let read = |how| redis.try_ask::<Vec<String>>(redis::cmd(how).arg(key)).unwrap_or_default();
        let mut values = ["HGETALL", "SMEMBERS", "MGET"].into_iter().flat_map(read);
        let expires = || redis.ask::<i64>(redis::cmd("TTL").arg(key)) > 0;
        let is_fence = read("HKEYS") == ["fence"] && expires();
        !is_fence && (key.contains(text) || values.any(|value| value.contains(text)))
    };
    redis.keys("*").into_iter().filter(names).collect()
}

#[tokio::test]
async fn his_logins_connection_and_ticket_go_also_if_redis_hangs_meanwhile() {
    let redis = Redis::start().await;
    let options = wanting_tokens(Options::default()).env("REDIS_URL", redis.url());
    let server = options.env("REDIS_SESSION_TOKENS", "true").start().await;
    let bob = Holder::of(&server).await;
    for hangs in [false, true] {
        let ann = Holder::of(&server).await;
        let client = ann.dial(&server).open().await;
        client.ok("joinMatchmaking", &[team::schema(0, &ann.id)]).await;
        let hers = async || naming(&redis, &ann.id);
        // Two session keys, the connection, the ticket, and the queue.
        eventually("all of Ann's keys", hers, |keys| keys.len() >= 5).await;
        if hangs {
            redis.pause();
        }
        said(&operate(&server, &["player", "erase", &ann.id, "--yes"]).await);
        redis.unpause();
        eventually("Ann's keys to be removed", hers, Vec::is_empty).await;
    }
    assert!(!naming(&redis, &bob.id).is_empty(), "other players' keys remain");
}
