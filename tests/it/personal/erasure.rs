//! An erasure is complete: planted values are in no file, table or key afterwards, whatever interrupts it.

use std::path::{Path, PathBuf};

use hyper::Method;
use serde_json::{Value, json};

use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::control::{failure_output, run_cli, success_output};
use crate::email::{access_token, register};
use crate::harness::cluster::TestCluster;
use crate::harness::fault_proxy::FaultProxy;
use crate::harness::postgres::{Database, Postgres};
use crate::harness::process::{Options, run_to_exit};
use crate::harness::redis::Redis;
use crate::harness::relay::SmtpRelay;
use crate::harness::{
    ClientBuilder, Http, Server, TestBattle, TestPlayer, eventually, guest, team,
};
use crate::redis::erased::keys_mentioning;
use crate::reports::surrender;
use crate::tokens::request_with_token;

const NAME: &str = "Annabel Musterfrau";
const EMAIL: &str = "annabel.musterfrau@game.example";

for_each_account_storage! {
    erased_player_is_in_no_file_table_or_key
}

/// Returns the files below a directory that contain the text.
pub(crate) fn files_with(dir: &Path, text: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for item in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = item.path();
        if path.is_dir() {
            found.extend(files_with(&path, text));
        } else if path.is_file()
            && std::fs::read(&path).is_ok_and(|it| String::from_utf8_lossy(&it).contains(text))
        {
            found.push(path);
        }
    }
    found
}

/// Returns the tables that contain the text, also as binary data.
fn tables_with(database: &Database, text: &str) -> Vec<String> {
    let hex: String = text.bytes().map(|byte| format!("{byte:02x}")).collect();
    let sql = "select schemaname || '.' || tablename from pg_tables \
               where schemaname in ('public', 'serverv2')";
    let tables = database.sql(sql);
    let has_text = |table: &&str| {
        let rows = database.sql(&format!("select t::text from {table} t"));
        rows.contains(text) || rows.contains(&hex)
    };
    tables.lines().filter(has_text).map(str::to_owned).collect()
}

fn path_str(path: &Path) -> &str {
    path.to_str().expect("the temporary path is valid UTF-8")
}

async fn cli(server: &Server, command: &[&str]) -> String {
    success_output(&run_cli(server, command).await)
}

/// Returns the status, or null while there is no leader.
async fn status(server: &Server) -> Value {
    let output = run_cli(server, &["erasure", "status", "--json"]).await;
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

/// Waits until this many players are erased, and all nodes have scrubbed their files by themselves.
async fn wait_until_complete(server: &Server, erased: u64) {
    let is_complete = |it: &Value| {
        it["erased"] == erased && it["unfinished"] == 0 && it["unscrubbedNodes"] == json!([])
    };
    eventually("complete erasures", || status(server), is_complete).await;
}

/// Restores a backup, and starts a node from it.
async fn restore(backup: &Path, flags: &[&str], options: Options) -> Server {
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let command = ["restore", "--from", path_str(backup), "--data-dir", path_str(dir.path())];
    success_output(&run_to_exit(&[&command[..], flags].concat(), &[]).await);
    let mut server = options.with_dir(dir);
    server.restart().await;
    server
}

async fn rejection(server: &Server, player: &str) -> Option<String> {
    ClientBuilder::player(server, player).try_open().await.err()
}

/// Creates a registered player who has a battle with Bob, whom Bob has blocked and kicked, and who is in another
/// battle.
async fn plant(nodes: &[Server], relay: &SmtpRelay) -> (TestBattle, TestPlayer) {
    let (id, bound) = register(&nodes[0], relay, EMAIL).await;
    let token = access_token(&bound);
    let rename =
        request_with_token(token, &nodes[0], Method::PUT, "/api/v1/auth/update-player-name");
    let rename = rename.header("idempotency-key", "rename-of-ann");
    assert_eq!(rename.json(&json!({"playerId": id, "name": NAME})).send().await.status, 200);
    let session = "session-of-ann".to_owned();
    let client = ClientBuilder::player(&nodes[0], &id).session(&session).token(token).open().await;
    let ann = TestPlayer { team: team::player_schema(0, &id), id, session, client };
    let first = TestBattle::pair(ann, TestPlayer::new(&nodes[1], 1).await).await;
    first.ready().await;
    surrender(&first.a, &first.b).await;
    let TestBattle { a: mut ann, b: bob, .. } = first;

    let room = bob.client.ok("createPrivateRoom", &[json!({"config": {}})]).await;
    ann.client.ok("joinPrivateRoom", &[json!({"roomCode": room["roomCode"]})]).await;
    bob.client.ok("kickPlayerFromPrivateRoom", &[json!({"targetPlayerId": ann.id})]).await;
    let path = format!("/api/v1/players/{}/blocks/{}", bob.id, ann.id);
    assert_eq!(Http::put(&nodes[1], &path).with_token_of(&bob.id).send().await.status, 200);

    let builder = ClientBuilder::player(&nodes[0], &ann.id).session(&ann.session);
    ann.client = builder.token(token).open().await;
    let second = TestBattle::pair(ann, TestPlayer::new(&nodes[1], 1).await).await;
    second.ready().await;
    (second, bob)
}

async fn erased_player_is_in_no_file_table_or_key(store: AccountStorage) {
    let (relay, redis) = (SmtpRelay::start().await, Redis::start().await);
    let mut cluster = TestCluster::start_with(|_, options| {
        store.configure(relay.configure(options)).env("REDIS_URL", redis.url())
    })
    .await;
    let (battle, bob) = plant(&cluster.nodes, &relay).await;
    let planted = [NAME, EMAIL, battle.a.id.as_str()];
    let backups = tempfile::tempdir().expect("create a temporary directory");
    for (index, node) in cluster.nodes.iter().enumerate() {
        // A backup takes a snapshot, which writes the records to disk.
        let file = backups.path().join(index.to_string());
        cli(node, &["backup", "--to", path_str(&file)]).await;
        let failed = node.dir().join("failed-battles");
        std::fs::create_dir_all(&failed).expect("create a directory");
        for (file, id, name) in [("ann.json", &battle.a.id, NAME), ("bob.json", &bob.id, "Bob")] {
            let record = json!({"players": [{"id": id, "name": name}]}).to_string();
            std::fs::write(failed.join(file), record).expect("write a failed battle");
        }
        for value in planted {
            assert!(!files_with(node.dir(), value).is_empty(), "{value} was not planted");
        }
    }
    // This node misses the erasure, and the entries that the others then purge.
    cluster.nodes[2].kill9();
    let erase = ["player", "erase", battle.a.id.as_str(), "--yes"];
    eventually(
        "a leader",
        || run_cli(&cluster.nodes[0], &["erasure", "status"]),
        |it| it.status.success(),
    )
    .await;
    cli(&cluster.nodes[0], &erase).await;
    let waits_for_one = |it: &Value| it["unfinished"] == 0 && it["unscrubbedNodes"] == json!([3]);
    eventually("two scrubbed nodes", || status(&cluster.nodes[0]), waits_for_one).await;
    let acknowledged = guest(&cluster.nodes[0]).await;
    cluster.nodes[2].restart().await;
    wait_until_complete(&cluster.nodes[0], 1).await;

    for value in planted {
        for node in &cluster.nodes {
            assert_eq!(files_with(node.dir(), value), Vec::<PathBuf>::new(), "{value}");
        }
        if let AccountStorage::Postgres(database) = &store {
            assert_eq!(tables_with(database, value), Vec::<String>::new(), "{value}");
        }
        eventually("no Redis keys", async || keys_mentioning(&redis, value), Vec::is_empty).await;
    }
    // The scrubbed directories are valid, and have lost nothing else.
    cluster.nodes.iter_mut().for_each(Server::kill9);
    cluster.restart_dead().await;
    for node in &cluster.nodes {
        assert!(node.dir().join("failed-battles/bob.json").exists());
        for player in [&bob.id, &acknowledged] {
            eventually("a connection", || rejection(node, player), Option::is_none).await;
        }
    }
}

#[tokio::test]
async fn command_scrubs_before_the_interval_has_passed() {
    let server = Server::start().await;
    let (ann, bob) = (guest(&server).await, guest(&server).await);
    cli(&server, &["player", "erase", &ann, "--yes"]).await;
    wait_until_complete(&server, 1).await;
    cli(&server, &["player", "erase", &bob, "--yes"]).await;
    assert!(!files_with(server.dir(), &bob).is_empty());
    cli(&server, &["erasure", "scrub"]).await;
    assert_eq!(files_with(server.dir(), &bob), Vec::<PathBuf>::new());
}

#[tokio::test]
async fn erasure_finishes_by_itself_after_a_database_outage_and_a_restart() {
    let database = Database::fresh().await;
    let proxy = FaultProxy::to(database.port).await;
    let mut server = database.through(proxy.port).configure(Options::default()).start().await;
    let battle = TestBattle::started(&server).await;
    let ann = battle.a.id.as_str();
    proxy.reject_with(Some(Vec::new()));
    proxy.close_all();
    let error = failure_output(&run_cli(&server, &["player", "erase", ann, "--yes"]).await);
    assert!(error.contains("database") && error.contains("finishes by itself"), "{error}");
    assert_eq!(rejection(&server, ann).await.as_deref(), Some("PLAYER_NOT_FOUND"));
    server.kill9();
    assert!(!tables_with(&database, ann).is_empty());
    proxy.reject_with(None);
    server.restart().await;
    assert_eq!(rejection(&server, ann).await.as_deref(), Some("PLAYER_NOT_FOUND"));
    wait_until_complete(&server, 1).await;
    assert_eq!(tables_with(&database, ann), Vec::<String>::new());
    assert_eq!(files_with(server.dir(), ann), Vec::<PathBuf>::new());
}

#[tokio::test]
async fn erasures_that_a_database_failover_has_lost_are_repeated() {
    let mut old = Postgres::start().await;
    let database = old.database();
    let proxy = FaultProxy::to(old.port()).await;
    let server = database.through(proxy.port).configure(Options::default()).start().await;
    let battle = TestBattle::started(&server).await;
    surrender(&battle.a, &battle.b).await;
    let rated = async || database.sql("select count(*) from player_elo_ratings");
    eventually("the ratings", rated, |count| count == "2").await;

    old.stop();
    let new = old.copy().await;
    old.start_again().await;
    // The new primary has never had the second player.
    let (ann, late) = (battle.a.id.as_str(), guest(&server).await);
    for player in [ann, &late] {
        cli(&server, &["player", "erase", player, "--yes"]).await;
    }
    let checked =
        "select encode(player, 'escape') from serverv2.requests where key = 'checked erasures'";
    eventually("the mark", async || database.sql(checked), |mark| mark == "2").await;
    eventually("finished erasures", || status(&server), |it| it["unfinished"] == 0).await;

    let database = database.through(new.port());
    assert!(!tables_with(&database, ann).is_empty());
    proxy.redirect_to(new.port());
    old.kill();
    eventually("the mark again", async || database.sql(checked), |mark| mark == "2").await;
    assert_eq!(tables_with(&database, ann), Vec::<String>::new());
    assert_eq!(database.sql("select count(*) from serverv2.requests where scope = 'erased'"), "2");
}

#[tokio::test]
async fn restored_cluster_does_not_write_an_erased_player_back() {
    let database = Database::fresh().await;
    let server = database.configure(Options::default()).start().await;
    let battle = TestBattle::started(&server).await;
    let ann = battle.a.id.as_str();
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let backup = dir.path().join("backup");
    cli(&server, &["backup", "--to", path_str(&backup)]).await;
    cli(&server, &["player", "erase", ann, "--yes"]).await;
    drop(server);
    // Any later write of the player fails, so their battle's report could never be stored.
    database.sql(&format!("alter table players add check (id <> '{ann}')"));
    let server = restore(&backup, &[], database.configure(Options::default())).await;
    // Log time, in which the battle's room is removed, runs from the first use.
    guest(&server).await;
    wait_until_complete(&server, 1).await;
    assert_eq!(tables_with(&database, ann), Vec::<String>::new());
    assert_eq!(files_with(server.dir(), ann), Vec::<PathBuf>::new());
}

#[tokio::test]
async fn exported_list_erases_players_again_after_a_restore() {
    let server = Server::start().await;
    let battle = TestBattle::started(&server).await;
    let (ann, bob) = (battle.a.id.clone(), guest(&server).await);
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let [backup, list] = ["backup", "list"].map(|name| dir.path().join(name));
    cli(&server, &["backup", "--to", path_str(&backup)]).await;
    cli(&server, &["player", "erase", &ann, "--yes"]).await;
    cli(&server, &["erasure", "export", "--to", path_str(&list)]).await;
    assert!(!files_with(dir.path(), &ann).contains(&list));
    drop(server);

    let server = restore(&backup, &["--erasures", path_str(&list)], Options::default()).await;
    let battles = Http::get(&server, "/api/v1/battles").send().await.json().to_string();
    assert!(battles.contains(&battle.b.id) && !battles.contains(&ann), "{battles}");
    assert_eq!(rejection(&server, &ann).await.as_deref(), Some("PLAYER_NOT_FOUND"));
    wait_until_complete(&server, 1).await;
    assert_eq!(files_with(server.dir(), &ann), Vec::<PathBuf>::new());
    drop(server);

    let server = restore(&backup, &[], Options::default()).await;
    let error = run_cli(&server, &["erasure", "apply", "--from", path_str(&backup)]).await;
    assert!(failure_output(&error).contains("erasure export"));
    let applied = cli(&server, &["erasure", "apply", "--from", path_str(&list)]).await;
    assert!(applied.contains("erased 1 of the 1"), "{applied}");
    assert_eq!(rejection(&server, &ann).await.as_deref(), Some("PLAYER_NOT_FOUND"));
    assert_eq!(rejection(&server, &bob).await, None);
}
