//! Tests of backing up a running cluster to one file and starting a new cluster from it.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use hyper::Method;
use serde_json::{Value, json};

use super::{run_on_dir, wait_until_applied};
use crate::control::{failure_output, run_cli, success_output};
use crate::harness::cluster::TestCluster;
use crate::harness::guests::{GuestCreators, missing};
use crate::harness::jwt::{SECRET, access};
use crate::harness::ports::Port;
use crate::harness::postgres::Database;
use crate::harness::process::{Options, run_to_exit};
use crate::harness::{Http, Server, TestBattle, TestPlayer, eventually, guest};
use crate::members::{run_cluster_command, wait_until_listening};
use crate::operator::{console_get, console_token};
use crate::reports::surrender;
use crate::tokens::{GuestTokens, refresh, request_with_token, require_tokens, verify};

fn path(file: &Path) -> &str {
    file.to_str().expect("the temporary path is valid UTF-8")
}

/// Returns options for a standalone node with the same JWT secret as the three-node cluster.
fn standalone(node: u64) -> Options {
    Options::default()
        .production()
        .env("NODE_ID", &node.to_string())
        .env("BIND_HOST", "127.0.0.1")
        .env("LOG_FORMAT", "pretty")
        .env("JWT_SECRET", SECRET)
        .env("RATE_LIMIT_AUTH", "0")
}

/// Restores the backup into a new data directory and returns a server for it, not yet started.
async fn restored(file: &Path, node: u64, options: Options) -> Server {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let id = node.to_string();
    let text = success_output(
        &run_on_dir(dir.path(), &["restore", "--from", path(file), "--node-id", &id]).await,
    );
    assert!(text.contains(&format!("the data directory of node {node}")), "{text}");
    options.with_dir(dir)
}

#[tokio::test]
async fn backup_of_running_cluster_restores_with_battles_intact() {
    let cluster = TestCluster::start().await;
    let mut battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await;
    battle.attack_once(-1).await;
    battle.a.attack().await;
    let mut waiting = TestPlayer::new(&cluster.nodes[2], 2).await;
    waiting.join().await;
    let before = battle.b.state().await;
    wait_until_applied(&cluster.nodes).await;

    // Back up under load, through a follower. The backup must contain everything acknowledged before it started.
    let callers = GuestCreators::start(&cluster.nodes, 1);
    callers.wait_for_more(100).await;
    let early = callers.stop().await;
    let callers = GuestCreators::start(&cluster.nodes, 4);
    callers.wait_for_more(50).await;
    let temp_dir = tempfile::tempdir().expect("create a temporary directory");
    let file = temp_dir.path().join("one.backup");
    let backup = ["backup", "--to", path(&file)];
    let node = (cluster.leader(0).await + 1) % 3;
    let text = success_output(&run_cli(&cluster.nodes[node], &backup).await);
    assert!(text.contains("cluster \"serverv2\" as of"), "{text}");
    callers.wait_for_more(50).await;
    let acknowledged = callers.stop().await;
    assert_eq!(
        missing(&cluster.nodes, &acknowledged).await,
        Vec::<String>::new(),
        "the backup must not affect concurrent writes"
    );
    assert_eq!(fs::metadata(&file).expect("the backup file exists").mode() & 0o777, 0o600);
    let size = fs::metadata(&file).expect("the backup file exists").len();
    let again = failure_output(&run_cli(&cluster.nodes[0], &backup).await);
    assert!(again.contains("the file already exists"), "{again}");
    assert_eq!(
        fs::metadata(&file).expect("the backup file exists").len(),
        size,
        "the existing file must be unchanged"
    );
    assert_eq!(
        fs::read_dir(temp_dir.path()).expect("list the directory").count(),
        1,
        "no temporary file may remain"
    );

    // Restore with the id of an original member, while the original cluster keeps running.
    let mut server = restored(&file, 2, standalone(2)).await;
    server.restart().await;
    battle.a.reconnect(&server).await;
    battle.b.reconnect(&server).await;
    assert_eq!(battle.b.client.resume().await, before, "the battle state must be unchanged");
    battle.a.client.resume().await;
    battle.b.attack().await;
    let turn = battle.b.message("TURN_END").await.sequence;
    let prompt = battle.b.wait_for_prompt(turn).await;
    battle.a.wait_for_prompt(turn).await;
    waiting.reconnect(&server).await;
    waiting.join().await;
    let late = TestPlayer::new(&server, 3).await;
    late.join().await;
    assert_eq!(waiting.matched().await, late.matched().await, "the ticket must be restored");
    assert_eq!(missing(std::slice::from_ref(&server), &early).await, Vec::<String>::new());

    server.kill9();
    server.restart().await;
    battle.a.reconnect(&server).await;
    battle.b.reconnect(&server).await;
    battle.a.client.resume().await;
    battle.b.client.resume().await;
    battle.a.attack().await;
    battle.b.attack().await;
    battle.a.message_after(prompt, "TURN_END").await;
    TestBattle::paired(&cluster.nodes[0]).await.ready().await;
}

#[tokio::test]
async fn restored_cluster_keeps_revocations_and_reports_and_can_grow() {
    let cluster = TestCluster::start().await;
    let id = guest(&cluster.nodes[0]).await;
    let [left, stayed] = ["left", "stayed"].map(|token| access(&id, token));
    let logout = request_with_token(&left, &cluster.nodes[0], Method::POST, "/api/v1/auth/logout")
        .send()
        .await;
    assert_eq!(logout.status, 200);
    let battle = TestBattle::paired(&cluster.nodes[1]).await;
    battle.ready().await;
    battle.attack_once(-1).await;
    surrender(&battle.a, &battle.b).await;
    wait_until_applied(&cluster.nodes).await;
    let battles = format!("/api/v1/players/{}/battles", battle.a.id);
    let report = Http::get(&cluster.nodes[0], &battles).send().await.json()["data"][0].clone();
    assert_eq!(report["battle_result"], "player_b_wins", "{report}");

    let backups = tempfile::tempdir().expect("create a temporary directory");
    let file = backups.path().join("one.backup");
    success_output(&run_cli(&cluster.nodes[0], &["backup", "--to", path(&file)]).await);
    drop(cluster);
    let ports = [Port::reserve(), Port::reserve(), Port::reserve()];
    // The old nodes' ids cannot be reused, except for the one that the directory is restored for.
    let at = |id: usize| format!("127.0.0.1:{}", ports[id % 3].number);
    let node = |id: usize| standalone(id as u64).env("PEER_BIND", &at(id));
    let mut first = restored(&file, 1, node(1)).await;
    first.restart().await;
    let peers = |id: usize| format!("1={},{id}={}", at(1), at(id));
    let mut nodes = [5, 6].map(|id| node(id).env("PEERS", &peers(id)).launch());
    for (joining, id) in nodes.iter_mut().zip(5..) {
        let peer = format!("{id}={}", at(id));
        wait_until_listening(&peer).await;
        run_cluster_command(&first, &["add", &peer]).await;
        joining.until_ready().await;
        run_cluster_command(&first, &["promote", &id.to_string()]).await;
    }
    first.kill9();
    for node in &nodes {
        let statuses = || async { (verify(&left, node).await, verify(&stayed, node).await) };
        eventually("rejection of only the revoked token", statuses, |statuses| {
            *statuses == (401, 200)
        })
        .await;
        assert_eq!(Http::get(node, &battles).send().await.json()["data"][0], report);
    }
    TestBattle::paired(&nodes[0]).await.ready().await;
}

#[tokio::test]
async fn tokens_renewed_after_the_backup_work_after_a_restore() {
    let renew = async |token: &str, server: &Server| {
        let (status, data) = refresh(token, server).await;
        assert_eq!(status, 200, "{data}");
        ["accessToken", "refreshToken"].map(|name| data[name].as_str().expect(name).to_owned())
    };
    let server = require_tokens(Options::default()).start().await;
    let (ann, bob) = (GuestTokens::create(&server).await, GuestTokens::create(&server).await);
    let [_, second] = renew(&bob.refresh, &server).await;
    let [_, third] = renew(&second, &server).await;
    let temp_dir = tempfile::tempdir().expect("create a temporary directory");
    let file = temp_dir.path().join("one.backup");
    success_output(&run_cli(&server, &["backup", "--to", path(&file)]).await);
    let [_, later] = renew(&ann.refresh, &server).await;
    let [access, latest] = renew(&later, &server).await;
    drop(server);

    let mut server = restored(&file, 1, require_tokens(Options::default())).await;
    server.restart().await;
    assert_eq!(verify(&access, &server).await, 200);
    let renewed = renew(&latest, &server).await;
    assert_eq!(renew(&latest, &server).await, renewed, "a retry gets the same pair");
    let [access, _] = renew(&renewed[1], &server).await;
    assert_eq!(verify(&access, &server).await, 200);

    // A token that was already used at the time of the backup still counts as stolen.
    assert_eq!(refresh(&bob.refresh, &server).await.0, 401);
    assert_eq!(refresh(&third, &server).await.0, 401);
}

#[tokio::test]
async fn restore_ends_the_console_tokens_and_login_links_that_may_be_revoked_or_used() {
    const LOGIN: &str = "the-secret-of-the-studios-own-backend";
    let options = || require_tokens(Server::with("EXTERNAL_LOGIN_SECRET", LOGIN));
    let server = options().start().await;
    let (_, console) = console_token(&server, &[]).await;
    let login = request_with_token(LOGIN, &server, Method::POST, "/api/v1/external-login");
    let login = login.json(&json!({"externalId": "ann"})).send().await.json();
    let link = login["data"]["auth"]["refreshToken"].as_str().expect("a token");
    let temp_dir = tempfile::tempdir().expect("create a temporary directory");
    let file = temp_dir.path().join("one.backup");
    success_output(&run_cli(&server, &["backup", "--to", path(&file)]).await);
    let (_, renewed) = refresh(link, &server).await;
    drop(server);

    let mut server = restored(&file, 1, options()).await;
    server.restart().await;
    assert_eq!(console_get(&server, &console, "me").await.status, 401);
    let (_, console) = console_token(&server, &[]).await;
    assert_eq!(console_get(&server, &console, "me").await.status, 200);
    assert_eq!(refresh(link, &server).await.0, 401);
    assert_eq!(refresh(renewed["refreshToken"].as_str().expect("a token"), &server).await.0, 200);
}

#[tokio::test]
async fn database_keeps_a_refresh_token_used_across_a_restore() {
    let database = Database::fresh().await;
    let options = || database.configure(require_tokens(Options::default()));
    let server = options().start().await;
    let (ann, bob) = (GuestTokens::create(&server).await, GuestTokens::create(&server).await);
    let temp_dir = tempfile::tempdir().expect("create a temporary directory");
    let file = temp_dir.path().join("one.backup");
    success_output(&run_cli(&server, &["backup", "--to", path(&file)]).await);
    let (_, received) = refresh(&ann.refresh, &server).await;
    assert_eq!(verify(received["accessToken"].as_str().expect("a token"), &server).await, 200);
    let (_, lost) = refresh(&bob.refresh, &server).await;
    let sql =
        format!("select count(*) from serverv2.requests where key like 'renewal {} %'", bob.id);
    eventually("the copy", async || database.sql(&sql), |count| count == "1").await;
    drop(server);

    let mut server = restored(&file, 1, database.take_over(options())).await;
    server.restart().await;
    assert_eq!(refresh(&ann.refresh, &server).await.0, 401);
    assert_eq!(refresh(&bob.refresh, &server).await, (200, lost));
}

#[tokio::test]
async fn restore_into_non_empty_dir_is_rejected() {
    let node = Server::start().await;
    let temp_dir = tempfile::tempdir().expect("create a temporary directory");
    let file = temp_dir.path().join("one.backup");
    success_output(&run_cli(&node, &["backup", "--to", path(&file)]).await);
    let restore = ["restore", "--from", path(&file)];
    let text = failure_output(&run_on_dir(node.dir(), &restore).await);
    assert!(text.contains("is not empty") || text.contains("in use"), "{text}");
    let text = failure_output(&run_on_dir(temp_dir.path(), &restore).await);
    assert!(text.contains("contains one.backup"), "{text}");
    let server = restored(&file, 1, Options::default()).await;
    let text = failure_output(&run_on_dir(server.dir(), &restore).await);
    assert!(text.contains("is not empty"), "{text}");
}

#[tokio::test]
async fn restore_uses_node_id_from_env_file() {
    let node = Server::start().await;
    let temp_dir = tempfile::tempdir().expect("create a temporary directory");
    let file = temp_dir.path().join("one.backup");
    success_output(&run_cli(&node, &["backup", "--to", path(&file)]).await);
    let new = temp_dir.path().join("new");
    let restore = ["restore", "--from", path(&file), "--data-dir", path(&new)];
    let peers = ("PEERS", "'2=game2:18102; 3 = game3:18102'\r");
    let unlisted = run_to_exit(&restore, &[("NODE_ID", "\"1\""), peers]).await;
    assert_eq!(unlisted.status.code(), Some(2));
    let stderr = String::from_utf8_lossy(&unlisted.stderr);
    assert!(stderr.contains("PEERS lists no node 1: 2=game2:18102,3=game3:18102"), "{stderr}");
    let text = success_output(&run_to_exit(&restore, &[("NODE_ID", "\"3\"\r"), peers]).await);
    assert!(text.contains("the data directory of node 3"), "{text}");
}

#[tokio::test]
async fn truncated_or_corrupt_backup_creates_no_dir() {
    let node = Server::start().await;
    let callers = GuestCreators::start(std::slice::from_ref(&node), 2);
    callers.wait_for_more(100).await;
    callers.stop().await;
    let temp_dir = tempfile::tempdir().expect("create a temporary directory");
    let (file, broken) =
        (temp_dir.path().join("one.backup"), temp_dir.path().join("broken.backup"));
    success_output(&run_cli(&node, &["backup", "--to", path(&file)]).await);
    let whole = fs::read(&file).expect("read the backup");
    let new = temp_dir.path().join("new");
    let restore = ["restore", "--from", path(&broken)];
    for twentieth in 0..20 {
        let at = whole.len() * twentieth / 20;
        let mut flipped = whole.clone();
        flipped[at] ^= 4;
        for bytes in [&whole[..at], &flipped] {
            fs::write(&broken, bytes).expect("write the corrupt backup");
            let text = failure_output(&run_on_dir(&new, &restore).await);
            assert!(
                text.contains("cannot restore the backup ") && text.contains("broken.backup: "),
                "{text}"
            );
            assert!(!new.exists(), "no directory may be created");
        }
    }
}

#[tokio::test]
async fn departed_nodes_are_forgotten_and_the_restored_level_can_be_raised() {
    let old = |_, options: Options| options.env("SERVERV2_PRETEND_LEVEL", "15");
    let cluster = TestCluster::start_with(old).await;
    let temp_dir = tempfile::tempdir().expect("create a temporary directory");
    let file = temp_dir.path().join("one.backup");
    success_output(&run_cli(&cluster.nodes[0], &["backup", "--to", path(&file)]).await);
    let options =
        standalone(7).env("NODE_GONE_AFTER_MS", "1500").env("FAILPOINTS", "crowded=return");
    let mut server = restored(&file, 7, options).await;
    server.restart().await;
    server.wait_for_log("`serverv2 cluster upgrade` to enable it").await;
    server.wait_for_log("forgot a removed node").await;
    let gone = || async { server.log().count("marked an unresponsive node dead") };
    eventually("all old nodes to be marked dead", gone, |count| *count == 3).await;
    let text = success_output(&run_cli(&server, &["cluster", "upgrade"]).await);
    assert!(text.contains("feature level from 15 to 16"), "{text}");
    let text = success_output(&run_cli(&server, &["cluster", "upgrade"]).await);
    assert!(text.contains("is already 16"), "{text}");
}

/// Restores a backup of a node that generated its token secret, and asserts that this guest's token works.
async fn assert_restores_token(file: &Path, token: &Value) {
    let mut server = restored(file, 1, without_secret()).await;
    server.restart().await;
    assert_eq!(verify(token.as_str().expect("a token"), &server).await, 200);
}

fn without_secret() -> Options {
    standalone(1).env("CLUSTER_ENABLED", "false").env("JWT_SECRET", "")
}

#[tokio::test]
async fn backup_has_the_secret_that_the_node_generated_and_no_other() {
    let mut server = without_secret().start().await;
    let create = Http::post(&server, "/api/v1/auth/create-guest").json(&json!({"token": true}));
    let guest = create.send().await.json();
    let temp_dir = tempfile::tempdir().expect("create a temporary directory");
    let [generated, configured] = ["generated", "configured"].map(|it| temp_dir.path().join(it));
    success_output(&run_cli(&server, &["backup", "--to", path(&generated)]).await);
    assert_restores_token(&generated, &guest["data"]["auth"]["accessToken"]).await;

    server.kill9();
    server.set_env("JWT_SECRET", SECRET);
    server.restart().await;
    success_output(&run_cli(&server, &["backup", "--to", path(&configured)]).await);
    assert!(!restored(&configured, 1, standalone(1)).await.dir().join("jwt-secret").exists());
}

#[tokio::test]
async fn stored_backup_of_format_2_restores_its_secret() {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/backup-format-2");
    let guest = fs::read(stored.join("guest.json")).expect("read the guest");
    let guest: Value = serde_json::from_slice(&guest).expect("valid JSON");
    assert_restores_token(&stored.join("backup.bin"), &guest["auth"]["accessToken"]).await;
}
