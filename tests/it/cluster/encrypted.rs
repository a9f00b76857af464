//! Enables peer TLS on a running cluster node by node, after which plaintext peers are rejected.

use std::path::Path;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::harness::TestBattle;
use crate::harness::cluster::TestCluster;
use crate::harness::process::run_to_exit;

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
