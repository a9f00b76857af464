//! Tests for the shared token blacklist: revocations published to other services, and revocations made by them.

use std::collections::BTreeMap;

use hyper::Method;
use serde_json::json;

use super::redis_cluster::RedisDeployment;
use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::redis::{Redis, RedisCluster};
use crate::harness::{eventually, jwt};
use crate::tokens::{
    GuestTokens, assert_disconnected_by_server, handshake_rejection, refresh, request_with_token,
    require_tokens, verify,
};

async fn start_cluster(redis: &Redis) -> TestCluster {
    TestCluster::start_with(|_, options| require_tokens(options).env("REDIS_URL", redis.url()))
        .await
}

fn key(token: &str) -> String {
    format!("arcadia:auth:blacklist:{}", jwt::id(token))
}

/// Returns the blacklist entry of a revoked token, as other services read it.
pub(super) fn revoked(redis: &Redis, token: &str) -> BTreeMap<String, String> {
    redis.query(redis::cmd("HGETALL").arg(key(token)))
}

async fn wait_until_revoked(redis: &Redis, token: &str) {
    let read_entry = || async { revoked(redis, token) };
    let entry = eventually("blacklist entry", read_entry, |entry| !entry.is_empty()).await;
    assert_eq!(entry["jti"], jwt::id(token));
    assert!(entry["expiry"].parse::<u64>().ok() > entry["revokedAt"].parse::<u64>().ok());
    let expires: i64 = redis.query(redis::cmd("PTTL").arg(key(token)));
    assert!(expires > 0, "{expires}");
}

#[tokio::test]
async fn logout_is_published_even_after_redis_outage_or_data_loss() {
    let mut redis = Redis::start().await;
    let cluster = start_cluster(&redis).await;
    let (ann, bob) = (
        GuestTokens::create(&cluster.nodes[0]).await,
        GuestTokens::create(&cluster.nodes[1]).await,
    );
    let logout = |tokens: &GuestTokens, index: usize| {
        request_with_token(
            &tokens.access,
            &cluster.nodes[index],
            Method::POST,
            "/api/v1/auth/logout",
        )
        .send()
    };
    assert_eq!(logout(&ann, 1).await.status, 200);
    wait_until_revoked(&redis, &ann.access).await;

    redis.kill();
    assert_eq!(logout(&bob, 2).await.status, 200, "logout does not wait for Redis");
    for node in &cluster.nodes {
        assert_eq!(verify(&bob.access, node).await, 401, "the revocation applies without Redis");
    }
    redis.start_again().await;
    wait_until_revoked(&redis, &bob.access).await;
    wait_until_revoked(&redis, &ann.access).await;
}

/// Revokes a token as another service would.
fn revoke(redis: &impl RedisDeployment, token: &str) {
    let key = key(token);
    let fields = [("jti", jwt::id(token).as_str()), ("reason", "kicked")]
        .map(|(name, value)| [name, value].map(str::to_owned));
    let () = redis.run_for_key(&key, redis::cmd("HSET").arg(&key).arg(fields.concat()));
}

#[tokio::test]
async fn external_revocation_disconnects_sockets_on_all_nodes() {
    let mut redis = Redis::start().await;
    let cluster = start_cluster(&redis).await;
    let (ann, bob) = (
        GuestTokens::create(&cluster.nodes[0]).await,
        GuestTokens::create(&cluster.nodes[0]).await,
    );
    let mut ann_clients = Vec::new();
    let mut bob_clients = Vec::new();
    for node in &cluster.nodes {
        ann_clients.push(ann.builder(node).session(&format!("at-{}", node.pid())).open().await);
        bob_clients.push(bob.builder(node).session(&format!("at-{}", node.pid())).open().await);
    }
    for client in ann_clients.iter().chain(&bob_clients) {
        client.settle().await;
    }
    revoke(&redis, &ann.access);
    for client in &ann_clients {
        assert_disconnected_by_server(client).await;
    }
    redis.kill();
    for node in &cluster.nodes {
        let check = || verify(&ann.access, node);
        eventually("rejection without Redis", check, |status| *status == 401).await;
    }
    for client in &bob_clients {
        client.settle().await;
    }

    redis.start_again().await;
    redis.pause();
    for client in &bob_clients {
        client.settle().await;
    }
    redis.unpause();
    revoke(&redis, &bob.access);
    for client in &bob_clients {
        assert_disconnected_by_server(client).await;
    }
}

#[tokio::test]
async fn external_revocation_disconnects_sockets_with_redis_cluster() {
    let redis = RedisCluster::start().await;
    let server = require_tokens(Options::default()).env("REDIS_URL", &redis.url()).start().await;
    let (ann, bob) = (GuestTokens::create(&server).await, GuestTokens::create(&server).await);
    let clients = (ann.builder(&server).open().await, bob.builder(&server).open().await);
    clients.0.settle().await;
    clients.1.settle().await;
    revoke(&redis, &ann.access);
    assert_disconnected_by_server(&clients.0).await;
    clients.1.settle().await;
}

#[tokio::test]
async fn token_of_another_service_is_revoked_under_its_own_jti() {
    let redis = Redis::start().await;
    let server = require_tokens(Options::default()).env("REDIS_URL", redis.url()).start().await;
    let ann = GuestTokens::create(&server).await;
    let [unused, connected, logged_out] = [1, 2, 3].map(|number| {
        let jti = format!("2f1c9d3e-0000-4000-8000-00000000000{number}");
        jwt::signed(
            jwt::SECRET,
            &json!({"playerId": ann.id, "jti": jti, "exp": jwt::now() + 3_600}),
        )
    });
    revoke(&redis, &unused);
    assert_eq!(verify(&unused, &server).await, 401);

    let client = ann.builder(&server).token(&connected).open().await;
    client.settle().await;
    revoke(&redis, &connected);
    assert_disconnected_by_server(&client).await;

    let logout = request_with_token(&logged_out, &server, Method::POST, "/api/v1/auth/logout");
    assert_eq!(logout.send().await.status, 200);
    wait_until_revoked(&redis, &logged_out).await;
}

#[tokio::test]
async fn external_revocation_applies_on_all_nodes_even_without_redis() {
    let mut redis = Redis::start().await;
    let cluster = start_cluster(&redis).await;
    let ann = GuestTokens::create(&cluster.nodes[0]).await;
    for node in &cluster.nodes {
        assert_eq!(verify(&ann.access, node).await, 200);
    }
    revoke(&redis, &ann.access);
    let check_first_node = || verify(&ann.access, &cluster.nodes[0]);
    eventually("rejection", check_first_node, |status| *status == 401).await;
    redis.kill();
    for node in &cluster.nodes {
        let check = || verify(&ann.access, node);
        eventually("rejection without Redis", check, |status| *status == 401).await;
        assert_eq!(handshake_rejection(ann.builder(node)).await, "TOKEN_BLACKLISTED");
        assert_eq!(refresh(&ann.refresh, node).await.0, 401);
    }
}

#[tokio::test]
async fn external_revocation_of_a_refresh_token_ends_its_login() {
    let redis = Redis::start().await;
    let server = require_tokens(Options::default()).env("REDIS_URL", redis.url()).start().await;
    let (ann, bob) = (GuestTokens::create(&server).await, GuestTokens::create(&server).await);
    revoke(&redis, &ann.refresh);
    assert_eq!(refresh(&ann.refresh, &server).await.0, 401);
    assert_eq!(verify(&ann.access, &server).await, 401);
    assert_eq!(refresh(&bob.refresh, &server).await.0, 200);
}
