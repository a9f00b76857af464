//! Tests of disaster recovery: two of three nodes are lost permanently, and the survivor continues alone.

use super::{kill_all, run_on_dir, wait_until_applied};
use crate::control::success_output;
use crate::harness::cluster::TestCluster;
use crate::harness::guests::{GuestCreators, missing};
use crate::harness::process::Options;
use crate::harness::{Http, Server, TestBattle, TestPlayer};

const RECOVER: [&str; 3] = ["cluster", "recover", "--lose-the-others"];

#[tokio::test]
async fn recovered_survivor_keeps_all_state_and_rejects_old_members() {
    let mut cluster = TestCluster::start().await;
    let survivor = (cluster.leader(0).await + 1) % 3;
    let other = (survivor + 1) % 3;
    let mut battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await;
    battle.attack_once(-1).await;
    battle.a.attack().await;
    let mut waiting = TestPlayer::new(&cluster.nodes[2], 2).await;
    waiting.join().await;
    let creators = GuestCreators::start(&cluster.nodes, 2);
    creators.wait_for_more(60).await;
    let acknowledged = creators.stop().await;
    let before = battle.b.state().await;
    wait_until_applied(&cluster.nodes).await;
    kill_all(&mut cluster);

    let dir = cluster.nodes[survivor].dir().to_owned();
    let unconfirmed = run_on_dir(&dir, &RECOVER[..2]).await;
    assert_eq!(unconfirmed.status.code(), Some(2));
    let text = String::from_utf8_lossy(&unconfirmed.stdout).into_owned();
    assert!(text.contains("members 1 2 3") && text.contains("Nothing was changed"), "{text}");
    let text = success_output(&run_on_dir(&dir, &RECOVER).await);
    assert!(text.contains(&format!("members {}; last index", survivor + 1)), "{text}");

    // The survivor's configuration still lists the other nodes.
    cluster.nodes[survivor].restart().await;
    let alone = &cluster.nodes[survivor];
    battle.a.reconnect(alone).await;
    battle.b.reconnect(alone).await;
    assert_eq!(battle.b.client.resume().await, before, "the battle state must be unchanged");
    battle.a.client.resume().await;
    battle.b.attack().await;
    let turn = battle.b.message("TURN_END").await.sequence;
    let prompt = battle.b.wait_for_prompt(turn).await;
    battle.a.wait_for_prompt(turn).await;
    waiting.reconnect(alone).await;
    waiting.join().await;
    let late = TestPlayer::new(alone, 3).await;
    late.join().await;
    assert_eq!(waiting.matched().await, late.matched().await, "the ticket must be kept");
    assert_eq!(missing(std::slice::from_ref(alone), &acknowledged).await, Vec::<String>::new());

    cluster.nodes[other].start_again();
    cluster.nodes[other].wait_for_log("it belongs to another cluster").await;
    battle.attack_once(prompt).await;
    let status = Http::get(&cluster.nodes[survivor], "/cluster/status").send().await.json();
    assert_eq!(status["raft"]["leader"], survivor as u64 + 1);
}

#[tokio::test]
async fn interrupted_recovery_blocks_startup_until_repeated() {
    let mut node = Server::start().await;
    let creators = GuestCreators::start(std::slice::from_ref(&node), 1);
    creators.wait_for_more(20).await;
    let acknowledged = creators.stop().await;
    node.kill9();
    for step in ["begun", "voted", "appended", "committed"] {
        let failpoint = format!("recovery=return({step})");
        let dir = node.dir().to_str().expect("the path is valid UTF-8").to_owned();
        let args = [&RECOVER[..], &["--data-dir", &dir]].concat();
        let killed =
            crate::harness::process::run_to_exit(&args, &[("FAILPOINTS", &failpoint)]).await;
        assert_eq!(killed.status.code(), None, "the process must have been killed: {killed:?}");
        node.start_again();
        let log = node.log();
        assert_eq!(node.wait_for_exit().await.code(), Some(1), "{}", log.tail());
        let line = log.find(|line| line.contains("was started but not finished"));
        assert!(line.is_some_and(|line| line.contains("recover` on it again")), "{}", log.tail());
    }
    success_output(&run_on_dir(node.dir(), &RECOVER).await);
    node.restart().await;
    assert_eq!(missing(std::slice::from_ref(&node), &acknowledged).await, Vec::<String>::new());
}

#[tokio::test]
async fn recovery_rejects_locked_or_empty_dir() {
    let node = Server::start().await;
    let output = run_on_dir(node.dir(), &RECOVER).await;
    assert!(String::from_utf8_lossy(&output.stderr).contains("in use by another process"));
    let empty = tempfile::tempdir().expect("create a temporary directory");
    let output = run_on_dir(empty.path(), &RECOVER).await;
    assert!(
        String::from_utf8_lossy(&output.stderr)
            .contains("is not a data directory of this server: pass")
    );
    assert_eq!(
        std::fs::read_dir(empty.path()).expect("list the directory").count(),
        0,
        "no file may be created"
    );
    let _still_serves = TestPlayer::new(&node, 0).await;
}

#[tokio::test]
async fn recovery_keeps_records_when_log_is_purged() {
    let frequent_snapshots = |_, options: Options| {
        options.env("RAFT_SNAPSHOT_ENTRIES", "100").env("RAFT_KEEP_ENTRIES", "100")
    };
    let mut cluster = TestCluster::start_with(frequent_snapshots).await;
    let creators = GuestCreators::start(&cluster.nodes, 1);
    creators.wait_for_more(300).await;
    let acknowledged = creators.stop().await;
    wait_until_applied(&cluster.nodes).await;
    kill_all(&mut cluster);
    success_output(&run_on_dir(cluster.nodes[0].dir(), &RECOVER).await);
    cluster.nodes[0].restart().await;
    assert_eq!(missing(&cluster.nodes[..1], &acknowledged).await, Vec::<String>::new());
    // Restart once more, this time from the recovered node's own Raft log.
    cluster.nodes[0].kill9();
    cluster.nodes[0].restart().await;
    let battle = TestBattle::paired(&cluster.nodes[0]).await;
    battle.ready().await;
}
