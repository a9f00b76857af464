//! Enables peer TLS on a running cluster node by node, after which plaintext peers are rejected.

use std::path::Path;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::harness::cluster::Trio;
use crate::harness::process::run_to_end;
use crate::harness::{Duel, Fighter, eventually};

const CERTS: &str = "PEER_CERTS";
const TLS: &str = "PEER_TLS";

/// Creates certificates for three nodes, following the documented steps.
async fn certificates(folder: &Path) {
    let dir = folder.to_str().expect("the path is valid UTF-8");
    for args in
        [&["certs", "init", "--dir", dir][..], &["certs", "node", "1", "2", "3", "--dir", dir]]
    {
        let made = run_to_end(args, &[]).await;
        assert!(made.status.success(), "{made:?}");
    }
}

/// Does a rolling restart with new settings, while two players continue on the other nodes.
async fn change_one_by_one(
    trio: &mut Trio,
    duel: &mut Duel,
    settings: [&dyn Fn(usize) -> String; 2],
) {
    for at in 0..3 {
        assert!(trio.nodes[at].terminate().await.success());
        for (name, value) in [CERTS, TLS].into_iter().zip(settings) {
            trio.nodes[at].change(name, &value(at));
        }
        trio.nodes[at].restart().await;
        for fighter in [&mut duel.a, &mut duel.b] {
            fighter.reconnect(&trio.nodes[(at + 2) % 3]).await;
            fighter.client.resume().await;
        }
    }
}

/// Returns a node's response to a plaintext peer connection.
async fn answer_to_a_plain_caller(port: u16) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.expect("the node listens");
    // A `Hello` frame with an empty body.
    stream.write_all(&[0, 0, 0, 0, 1]).await.expect("write the frame");
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer).await;
    String::from_utf8_lossy(&answer).into_owned()
}

#[tokio::test]
async fn a_running_cluster_takes_certificates_node_by_node_and_then_lets_nobody_in_without() {
    let folder = tempfile::tempdir().expect("create a directory");
    certificates(folder.path()).await;
    let own = |at: usize| folder.path().join(format!("node-{}", at + 1)).display().to_string();
    let mut trio = Trio::start().await;
    let a = Fighter::new(&trio.nodes[0], 0).await;
    let b = Fighter::new(&trio.nodes[2], 1).await;
    let mut duel = Duel::pair(a, b).await;
    duel.ready().await;
    let asked = duel.attack_once(-1).await;

    change_one_by_one(&mut trio, &mut duel, [&own, &|_| "prefer".to_owned()]).await;
    assert!(!answer_to_a_plain_caller(trio.peer_port(0)).await.contains("TLS"));
    change_one_by_one(&mut trio, &mut duel, [&own, &|_| String::new()]).await;
    assert!(answer_to_a_plain_caller(trio.peer_port(0)).await.contains("requires TLS between nodes"));
    let (end, same) = duel.play(3, asked, true).await;
    assert_eq!(end.data, same.data);

    trio.nodes[1].kill9();
    trio.nodes[1].change(CERTS, "");
    trio.nodes[1].start_again();
    let told = || async { trio.nodes[1].says("this cluster requires TLS between nodes") };
    eventually("the rejection to be logged", told, |told| *told).await;
}
