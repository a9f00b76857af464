//! The Redis mirror of rooms, the queue and connections, as another service reads it.

use std::time::Duration;

use hyper::Method;
use serde_json::Value;
use tokio::time::timeout;

use super::redis_cluster::RedisDeployment;
use super::snapshot::{Fields, MirrorSnapshot, wait_for_mirror};
use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::redis::{Redis, RedisCluster};
use crate::harness::{ClientBuilder, DEADLINE, Http, Server, TestBattle, TestPlayer, eventually};
use crate::tokens::{GuestTokens, request_with_token, require_tokens};

async fn start_cluster(redis: &Redis) -> TestCluster {
    TestCluster::start_with(|_, options| options.env("REDIS_URL", redis.url())).await
}

fn mirror_status(redis: &Redis) -> Fields {
    redis.query(redis::cmd("HGETALL").arg("arcadia:mirror:applied"))
}

fn term(redis: &Redis) -> u64 {
    mirror_status(redis).get("term").and_then(|term| term.parse().ok()).unwrap_or_default()
}

#[tokio::test]
async fn mirror_tracks_rooms_queue_and_connections() {
    let redis = Redis::start().await;
    let server = Options::default().env("REDIS_URL", redis.url()).start().await;
    let (a, b) = (TestPlayer::new(&server, 0).await, TestPlayer::new(&server, 1).await);
    a.join().await;
    let waiting = || async { MirrorSnapshot::read(&redis) };
    // Keys are read one at a time, so those read first may have changed since.
    let is_mirrored = |seen: &MirrorSnapshot| {
        let is_queued = seen.queue.contains(&a.id) && seen.queued.contains_key(&a.id);
        is_queued && [&a, &b].iter().all(|player| seen.connections.contains_key(&player.id))
    };
    let seen = eventually("the ticket in the queue", waiting, is_mirrored).await;
    let ticket = &seen.queued[&a.id];
    let team: Value = serde_json::from_str(&ticket["playerData"]).expect("a team is JSON");
    assert_eq!(team["name"], a.team["name"]);
    assert!(ticket["joinTime"].parse::<u64>().is_ok(), "{ticket:?}");
    assert_eq!(seen.connections[&b.id]["instanceId"], "node-1");
    assert_ne!(seen.connections[&b.id]["socketId"], seen.connections[&a.id]["socketId"]);

    a.client.ok("cancelMatchmaking", &[]).await;
    let seen = || async { MirrorSnapshot::read(&redis) };
    eventually("an empty queue", seen, |seen| seen.queue.is_empty() && seen.queued.is_empty())
        .await;
    let battle = TestBattle::pair(a, b).await;
    let seen = wait_for_mirror(&redis, &[], &[(&battle, "waiting")]).await;
    let room = &seen.rooms[&battle.room];
    let players: Vec<String> = serde_json::from_str(&room["players"]).expect("a list");
    assert_eq!(players, [battle.a.id.clone(), battle.b.id.clone()]);
    assert_eq!((&room["id"], room["instanceId"].as_str()), (&battle.room, "node-1"));

    battle.ready().await;
    wait_for_mirror(&redis, &[], &[(&battle, "active")]).await;
    let turn = |seen: &MirrorSnapshot| -> Option<Value> {
        let state: Value =
            serde_json::from_str(seen.rooms.get(&battle.room)?.get("battleState")?).ok()?;
        Some(state["currentTurn"].clone())
    };
    let seen = || async { MirrorSnapshot::read(&redis) };
    let next = battle.attack_once(-1).await;
    eventually("the first turn's end", seen, |seen| turn(seen) == Some(1.into())).await;
    battle.play(3, next, true).await;
    let seen = wait_for_mirror(&redis, &[], &[(&battle, "ended")]).await;
    assert!(seen.rooms[&battle.room]["metadata"].contains("AllPetFainted"), "{seen:?}");

    let player = format!("arcadia:player:connections:{}", battle.a.id);
    let TestBattle { a, .. } = battle;
    drop(a);
    let gone = || async { redis.query::<Fields>(redis::cmd("HGETALL").arg(&player)) };
    let left = eventually("the connection to be removed", gone, |left| left.len() == 1).await;
    assert!(
        left.contains_key("fence"),
        "a fence stops the removed key from being restored: {left:?}"
    );
    let expires: i64 = redis.query(redis::cmd("TTL").arg(&player));
    assert!((1..=3_600).contains(&expires), "{expires}");
}

#[tokio::test]
async fn mirrored_connection_is_newest_open_socket_of_session() {
    let redis = Redis::start().await;
    let server = Options::default().env("REDIS_URL", redis.url()).start().await;
    let older = TestPlayer::new(&server, 0).await;
    let newer = ClientBuilder::player(&server, &older.id).session(&older.session).open().await;
    let wait_until_mirrored = async |socket: String| {
        let seen = || async { MirrorSnapshot::read(&redis).connections.remove(&older.id) };
        let has_socket =
            |fields: &Option<Fields>| fields.as_ref().is_some_and(|it| it["socketId"] == socket);
        eventually("this socket in the mirror", seen, has_socket).await
    };
    wait_until_mirrored(newer.socket_id()).await;
    newer.leave().await;
    wait_until_mirrored(older.client.socket_id()).await;
}

#[tokio::test]
async fn mirror_recovers_from_flush_restart_pause_and_leader_crash() {
    let mut redis = Redis::start().await;
    let mut cluster = start_cluster(&redis).await;
    let leader = cluster.leader(0).await;
    let (battle_node, queue_node) = ((leader + 1) % 3, (leader + 2) % 3);
    let battle = TestBattle::started(&cluster.nodes[battle_node]).await;
    let waiting = TestPlayer::new(&cluster.nodes[queue_node], 2).await;
    waiting.join().await;
    wait_for_mirror(&redis, &[&waiting], &[(&battle, "active")]).await;

    let () = redis.query(&redis::cmd("FLUSHALL"));
    let seen = || async { MirrorSnapshot::read(&redis) };
    let state = |seen: &MirrorSnapshot| {
        seen.shows(&[&waiting], &[(&battle, "active")])
            && seen.rooms[&battle.room].contains_key("battleState")
    };
    eventually("the restored mirror with its battle", seen, state).await;

    redis.kill();
    waiting.client.ok("cancelMatchmaking", &[]).await;
    redis.start_again().await;
    wait_for_mirror(&redis, &[], &[(&battle, "active")]).await;

    redis.pause();
    waiting.join().await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    redis.unpause();
    wait_for_mirror(&redis, &[&waiting], &[(&battle, "active")]).await;

    let before = term(&redis);
    cluster.nodes[leader].kill9();
    waiting.client.ok("cancelMatchmaking", &[]).await;
    wait_for_mirror(&redis, &[], &[(&battle, "active")]).await;
    let now = || async { term(&redis) };
    eventually("another writer", now, |now| *now > before).await;
    battle.play(5, -1, false).await;
    wait_for_mirror(&redis, &[], &[(&battle, "ended")]).await;
}

#[tokio::test]
async fn stale_leader_neither_overwrites_nor_restores_keys() {
    let redis = Redis::start().await;
    let cluster = start_cluster(&redis).await;
    let leader = cluster.leader(0).await;
    let other = (leader + 1) % 3;
    let waiting = TestPlayer::new(&cluster.nodes[other], 2).await;
    waiting.join().await;
    wait_for_mirror(&redis, &[&waiting], &[]).await;
    let before = term(&redis);
    // Pause the leader while a change is in flight.
    let pausing = async { cluster.nodes[leader].pause() };
    let (_, ()) = tokio::join!(waiting.client.ok("cancelMatchmaking", &[]), pausing);
    let battle = TestBattle::started(&cluster.nodes[other]).await;
    let now = || async { term(&redis) };
    eventually("another writer", now, |now| *now > before).await;
    wait_for_mirror(&redis, &[], &[(&battle, "active")]).await;

    cluster.nodes[leader].unpause();
    let redis_health = || async {
        let status = Http::get(&cluster.nodes[leader], "/health").send().await.json();
        status["cluster"]["details"]["redis"].clone()
    };
    let stopped_writing =
        eventually("the old leader to stop writing the mirror", redis_health, |it| {
            it["reachable"] == true && it["mirror"].is_null()
        });
    stopped_writing.await;
    let seen = wait_for_mirror(&redis, &[], &[(&battle, "active")]).await;
    assert_eq!(seen.queue.len(), 0);
    battle.play(7, -1, false).await;
    wait_for_mirror(&redis, &[], &[(&battle, "ended")]).await;
}

#[tokio::test]
async fn fences_reject_older_writes() {
    let redis = Redis::start().await;
    let server = Options::default().env("REDIS_URL", redis.url()).start().await;
    let battle = TestBattle::paired(&server).await;
    wait_for_mirror(&redis, &[], &[(&battle, "waiting")]).await;
    let key = format!("arcadia:room:{}", battle.room);
    let cluster = mirror_status(&redis)["cluster"].clone();
    let newer = format!("{cluster}:999999999");
    let () =
        redis.query(redis::cmd("HSET").arg(&key).arg("fence").arg(&newer).arg("status").arg("x"));
    battle.ready().await;
    let metrics_page = || async {
        let page = Http::get(&server, "/metrics").send().await;
        String::from_utf8(page.body.to_vec()).expect("the page is UTF-8")
    };
    let counted = |page: &String| {
        let mut lines = page.lines().filter(|line| line.contains("serverv2_mirror_writes_total"));
        lines.any(|line| line.contains("refused") && !line.ends_with(" 0"))
    };
    eventually("a rejected write", metrics_page, counted).await;
    let fields: Fields = redis.query(redis::cmd("HGETALL").arg(&key));
    assert_eq!((&fields["status"], &fields["fence"]), (&"x".to_owned(), &newer));

    // Simulate a leader with a later term. This node must stop writing.
    let () = redis.query(redis::cmd("HSET").arg("arcadia:mirror:applied").arg("term").arg(999));
    let index = mirror_status(&redis)["index"].clone();
    let late = TestPlayer::new(&server, 2).await;
    late.join().await;
    let health = || async {
        Http::get(&server, "/health").send().await.json()["cluster"]["details"]["redis"].clone()
    };
    eventually("the node to stop writing", health, |it| it["mirror"].is_null()).await;
    assert_eq!(mirror_status(&redis)["index"], index);
    assert!(MirrorSnapshot::read(&redis).queue.is_empty());
}

#[tokio::test]
async fn sweep_removes_orphaned_keys_and_restores_lost_ones() {
    let redis = Redis::start().await;
    let options = Options::default().env("REDIS_URL", redis.url()).env("MIRROR_SWEEP", "1s");
    let server = options.start().await;
    let waiting = TestPlayer::new(&server, 0).await;
    waiting.join().await;
    wait_for_mirror(&redis, &[&waiting], &[]).await;
    let unknown_id = "V1StGXR8_Z5jdHi6B-myT";
    let fence = format!("{}:1", mirror_status(&redis)["cluster"]);
    for key in ["room", "player:connections", "matchmaking:player"] {
        let key = format!("arcadia:{key}:{unknown_id}");
        let () =
            redis.query(redis::cmd("HSET").arg(&key).arg(&["status", "active", "fence", &fence]));
    }
    let () = redis.query(redis::cmd("SADD").arg("arcadia:matchmaking:queue").arg(unknown_id));
    let () =
        redis.query(redis::cmd("DEL").arg(format!("arcadia:player:connections:{}", waiting.id)));
    let is_swept =
        |seen: &MirrorSnapshot| seen.shows(&[&waiting], &[]) && seen.connections.len() == 1;
    eventually("a sweep", || async { MirrorSnapshot::read(&redis) }, is_swept).await;
}

#[tokio::test]
async fn mirror_advances_between_the_pages_of_a_sweep() {
    let redis = Redis::start().await;
    let others: Vec<_> = (0..2_000).map(|key| (format!("other:{key}"), key)).collect();
    let () = redis.query(redis::cmd("MSET").arg(&others));
    let options = Options::default().env("REDIS_URL", redis.url()).env("MIRROR_SWEEP", "1s");
    let server = options.start().await;
    let waiting = TestPlayer::new(&server, 0).await;
    waiting.join().await;
    wait_for_mirror(&redis, &[&waiting], &[]).await;
    let status = || async { mirror_status(&redis) };
    eventually("the first projection", status, |it| it.contains_key("index")).await;

    // The socket has no timeout, for the reason given in `Redis::try_query`.
    let mut monitor = redis::Client::open(redis.url()).unwrap().get_connection().unwrap();
    let () = redis::cmd("MONITOR").query(&mut monitor).unwrap();
    let is_scan = |line: &String| line.contains(r#""SCAN""#) && line.contains("arcadia:session:*");
    let between_pages = tokio::task::spawn_blocking(move || {
        std::iter::repeat_with(|| {
            redis::from_redis_value(monitor.recv_response().unwrap()).unwrap()
        })
        .skip_while(|line: &String| !(is_scan(line) && line.contains(r#""SCAN" "0""#)))
        .skip(1)
        .take_while(|line| !is_scan(line))
        .collect::<Vec<_>>()
    });
    let commands = timeout(DEADLINE, between_pages).await.expect("two pages of a sweep").unwrap();
    assert!(commands.iter().any(|it| it.contains(r#"mirror:applied" "index""#)), "{commands:#?}");
}

#[tokio::test]
async fn other_clusters_mirror_prevents_startup_without_takeover() {
    let redis = Redis::start().await;
    let first = Options::default().env("REDIS_URL", redis.url()).start().await;
    let player = TestPlayer::new(&first, 0).await;
    player.join().await;
    wait_for_mirror(&redis, &[&player], &[]).await;

    let output = Options::default().env("REDIS_URL", redis.url()).run_to_exit().await;
    assert!(!output.status.success());
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text).into_owned();
    assert!(text.contains("--mirror-takeover") && text.contains("REDIS_KEY_PREFIX"), "{text}");
    wait_for_mirror(&redis, &[&player], &[]).await;

    let other_prefix =
        Options::default().env("REDIS_URL", redis.url()).env("REDIS_KEY_PREFIX", "b:");
    drop(other_prefix.start().await);
    drop(first);
    let second: Server =
        Options::default().env("REDIS_URL", redis.url()).arg("--mirror-takeover").start().await;
    wait_for_mirror(&redis, &[], &[]).await;
    let player = TestPlayer::new(&second, 1).await;
    player.join().await;
    wait_for_mirror(&redis, &[&player], &[]).await;
}

#[tokio::test]
async fn battles_do_not_wait_for_the_mirror() {
    let redis = Redis::start().await;
    // With this timeout, any request that waited for the mirror would itself time out.
    let options = Options::default().env("REDIS_URL", redis.url()).env("REDIS_TIMEOUT_MS", "10000");
    let server = options.start().await;
    let first = TestBattle::started(&server).await;
    wait_for_mirror(&redis, &[], &[(&first, "active")]).await;
    redis.pause();
    let second = TestBattle::started(&server).await;
    second.play(1, -1, false).await;
    redis.unpause();
    wait_for_mirror(&redis, &[], &[(&first, "active"), (&second, "ended")]).await;
}

/// Checks that a three-node cluster mirrors its rooms, queue and instances into a Redis Cluster.
pub(super) async fn check_mirror_and_registry(redis: &RedisCluster) {
    let cluster =
        TestCluster::start_with(|_, options| options.env("REDIS_URL", &redis.url())).await;
    let instances = || async { redis.keys("arcadia:service:instance:*").len() };
    eventually("three instances", instances, |instances| *instances == 3).await;
    let battles = [
        TestBattle::started(&cluster.nodes[0]).await,
        TestBattle::started(&cluster.nodes[1]).await,
    ];
    let waiting = TestPlayer::new(&cluster.nodes[2], 2).await;
    waiting.join().await;
    let both = [(&battles[0], "active"), (&battles[1], "active")];
    wait_for_mirror(redis, &[&waiting], &both).await;
    for master in &redis.masters {
        let () = master.query(&redis::cmd("FLUSHALL"));
    }
    wait_for_mirror(redis, &[&waiting], &both).await;
    battles[0].play(9, -1, false).await;
    waiting.client.ok("cancelMatchmaking", &[]).await;
    wait_for_mirror(redis, &[], &[(&battles[0], "ended"), (&battles[1], "active")]).await;
    eventually("three instances", instances, |instances| *instances == 3).await;
}

/// Checks that a three-node cluster mirrors its logins and revocations into Redis or a Redis Cluster.
pub(super) async fn check_logins(redis: &impl RedisDeployment, url: &str) {
    let cluster =
        TestCluster::start_with(|_, options| require_tokens(options).env("REDIS_URL", url)).await;
    let ann = GuestTokens::create(&cluster.nodes[0]).await;
    let logins = || async { redis.keys("arcadia:session:*") };
    let login_keys = eventually("a login", logins, |keys| keys.len() == 2).await;
    for key in &login_keys {
        let login: Fields = redis.run_for_key(key, redis::cmd("HGETALL").arg(key));
        assert_eq!(login["playerId"], ann.id);
        assert!(
            ann.access.len() > 100 && login.values().all(|value| value.len() < 60),
            "{login:?}"
        );
        let expires: i64 = redis.run_for_key(key, redis::cmd("TTL").arg(key));
        assert!(expires > 60, "{expires}");
    }
    let logout =
        request_with_token(&ann.access, &cluster.nodes[1], Method::POST, "/api/v1/auth/logout")
            .send()
            .await;
    assert_eq!(logout.status, 200);
    let revoked = || async { redis.keys("arcadia:auth:blacklist:*").len() };
    eventually("a revocation", revoked, |revoked| *revoked == 1).await;
    let left = || async {
        let fields =
            |key: &String| redis.run_for_key::<Fields>(key, redis::cmd("HGETALL").arg(key));
        login_keys
            .iter()
            .map(fields)
            .all(|fields| fields.len() == 1 && fields.contains_key("fence"))
    };
    eventually("the login to be removed", left, |left| *left).await;
}

#[tokio::test]
async fn login_is_mirrored_without_tokens_until_logout() {
    let redis = Redis::start().await;
    check_logins(&redis, redis.url()).await;
}
