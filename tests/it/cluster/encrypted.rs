//! TLS between nodes: by default, in an upgrade, where it is off, and with certificates that are added node by node.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy};
use tokio::net::{TcpListener, TcpStream};

use crate::harness::cluster::TestCluster;
use crate::harness::process::run_to_exit;
use crate::harness::{TestBattle, eventually};

const CERTS: &str = "PEER_CERTS";
const TLS: &str = "PEER_TLS";

/// Creates certificates for three nodes, following the documented steps.
async fn certificates(dir: &Path) {
    let dir = dir.to_str().expect("the path is valid UTF-8");
    for args in
        [&["certs", "init", "--dir", dir][..], &["certs", "node", "1", "2", "3", "--dir", dir]]
    {
        let output = run_to_exit(args, &[]).await;
        assert!(output.status.success(), "{output:?}");
    }
}

/// Does a rolling restart with new settings, while two players continue on the other nodes.
async fn rolling_restart(
    cluster: &mut TestCluster,
    battle: &mut TestBattle,
    settings: [&dyn Fn(usize) -> String; 2],
) {
    for index in 0..3 {
        assert!(cluster.nodes[index].terminate().await.success());
        for (name, value) in [CERTS, TLS].into_iter().zip(settings) {
            cluster.nodes[index].set_env(name, &value(index));
        }
        cluster.nodes[index].restart().await;
        for player in [&mut battle.a, &mut battle.b] {
            player.reconnect(&cluster.nodes[(index + 2) % 3]).await;
            player.client.resume().await;
        }
    }
}

/// Returns a node's response to a plaintext peer connection.
async fn plaintext_response(port: u16) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.expect("the node listens");
    // A `Hello` frame with an empty body.
    stream.write_all(&[0, 0, 0, 0, 1]).await.expect("write the frame");
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response).await;
    String::from_utf8_lossy(&response).into_owned()
}

#[tokio::test]
async fn running_cluster_enables_tls_and_then_rejects_plaintext_peers() {
    let dir = tempfile::tempdir().expect("create a directory");
    certificates(dir.path()).await;
    let certs_of =
        |index: usize| dir.path().join(format!("node-{}", index + 1)).display().to_string();
    // One turn spans six restarts.
    let mut cluster =
        TestCluster::start_with(|_, options| options.env("TURN_TIME_LIMIT", "600")).await;
    let mut battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[2]).await;
    let prompt = battle.attack_once(-1).await;

    rolling_restart(&mut cluster, &mut battle, [&certs_of, &|_| "prefer".to_owned()]).await;
    assert!(!plaintext_response(cluster.peer_port(0)).await.contains("TLS"));
    rolling_restart(&mut cluster, &mut battle, [&certs_of, &|_| String::new()]).await;
    assert!(plaintext_response(cluster.peer_port(0)).await.contains("requires TLS between nodes"));
    let (end_a, end_b) = battle.play(3, prompt, true).await;
    assert_eq!(end_a.data, end_b.data);

    cluster.nodes[1].kill9();
    cluster.nodes[1].set_env(CERTS, "");
    cluster.nodes[1].start_again();
    cluster.nodes[1].wait_for_log("this cluster requires TLS between nodes").await;
}

/// A relay in front of a peer port. It counts the connections that are open in plaintext.
async fn relay(to: u16, plaintext: Arc<AtomicUsize>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind a port");
    let port = listener.local_addr().expect("it is bound").port();
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let plaintext = plaintext.clone();
            tokio::spawn(async move {
                let mut far = TcpStream::connect(("127.0.0.1", to)).await?;
                near.set_nodelay(true)?;
                far.set_nodelay(true)?;
                // A frame starts with a zero byte, and TLS does not.
                let mut first = [1];
                near.peek(&mut first).await?;
                let count = usize::from(first == [0]);
                plaintext.fetch_add(count, Ordering::Relaxed);
                let ((mut requests, mut back), (mut responses, mut forth)) =
                    (near.split(), far.split());
                // An idle client does not close its half when the server has.
                let copied = tokio::select! {
                    copied = copy(&mut requests, &mut forth) => copied,
                    copied = copy(&mut responses, &mut back) => copied,
                };
                plaintext.fetch_sub(count, Ordering::Relaxed);
                copied
            });
        }
    });
    port
}

/// Starts three nodes, each with this setting, that reach each other through relays. Returns the relays' count too.
async fn relayed(name: &str, values: [&str; 3]) -> (TestCluster, Arc<AtomicUsize>) {
    let (mut cluster, plaintext) = (TestCluster::planned(), Arc::<AtomicUsize>::default());
    let mut peers = Vec::new();
    for index in 0..3 {
        let port = relay(cluster.peer_port(index), plaintext.clone()).await;
        peers.push(format!("{}=127.0.0.1:{port}", index + 1));
    }
    let options = |index| cluster.options(index).env("PEERS", &peers.join(","));
    cluster.nodes = (0..3).map(|index| options(index).env(name, values[index]).launch()).collect();
    for node in &mut cluster.nodes {
        node.until_ready().await;
    }
    (cluster, plaintext)
}

async fn wait_for_plaintext(count: &AtomicUsize, is_expected: bool) {
    let open = || async { count.load(Ordering::Relaxed) };
    eventually("the connections in plaintext", open, |it| (*it > 0) == is_expected).await;
}

#[tokio::test]
async fn node_with_tls_off_has_to_encrypt_for_the_others() {
    let (cluster, plaintext) = relayed(TLS, ["", "", "off"]).await;
    TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[2]).await;
    wait_for_plaintext(&plaintext, false).await;
}

#[tokio::test]
async fn nodes_with_tls_off_use_plaintext() {
    let (cluster, plaintext) = relayed(TLS, ["off"; 3]).await;
    TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[2]).await;
    wait_for_plaintext(&plaintext, true).await;
    assert!(cluster.nodes.iter().all(|node| !node.has_logged("TLS")));
}
