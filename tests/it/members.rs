//! Tests of membership changes while players are playing: adding, promoting and removing nodes.

mod change;
mod moved;
mod refused;
mod removed;

use serde_json::Value;
use tokio::net::TcpStream;

use crate::control::{operate, said};
use crate::harness::cluster::Trio;
use crate::harness::{Server, eventually};

/// Returns a node's `cluster status` as JSON.
pub(crate) async fn status(server: &Server) -> Value {
    let text = said(&operate(server, &["cluster", "status", "--json"]).await);
    serde_json::from_str(&text).expect("the status is JSON")
}

/// Returns the ids of all voters, as reported by a node.
async fn voters(server: &Server) -> Vec<u64> {
    let status = status(server).await;
    let members = status["members"].as_array().expect("the status lists members");
    let voters = members.iter().filter(|member| member["isVoter"] == true);
    voters.map(|member| member["node"].as_u64().expect("a member has an id")).collect()
}

/// Runs a `cluster` subcommand that must succeed, and returns its output.
pub(crate) async fn cluster(server: &Server, command: &[&str]) -> String {
    said(&operate(server, &[&["cluster"], command].concat()).await)
}

/// Waits until a node listens for peers, given a peer entry such as `4=127.0.0.1:20000`.
pub(crate) async fn listens(place: &str) {
    let (_, address) = place.split_once('=').expect("a peer entry is ID=ADDRESS");
    let reach = || TcpStream::connect(address);
    eventually("connection to the peer port", reach, Result::is_ok).await.expect("reached");
}

/// Starts a node with this id and adds it as a learner.
async fn join(trio: &mut Trio, id: usize, by: usize) -> Server {
    let newcomer = trio.newcomer(id);
    let mut node = newcomer.options.launch();
    listens(&newcomer.place).await;
    let added = cluster(&trio.nodes[by], &["add", &newcomer.place]).await;
    assert!(added.contains(&format!("node {id} is a learner")), "{added}");
    node.until_ready().await;
    node
}

#[tokio::test]
async fn the_kernel_looks_whether_the_other_end_of_a_peers_connection_is_still_there() {
    let trio = Trio::start().await;
    // Columns: number, local address, remote address, state, queued bytes, timer. State 01 is established. Timer 02 is
    // keep-alive, and timer 01 is retransmission.
    let timers = || async {
        let table = std::fs::read_to_string("/proc/net/tcp").expect("read /proc/net/tcp");
        let rows = table.lines().map(|row| row.split_whitespace().collect::<Vec<_>>());
        let ours = (0..3).map(|at| format!(":{:04X}", trio.peer_port(at))).collect::<Vec<_>>();
        let of_peers = |row: &Vec<&str>| {
            let ends = [row[1], row[2]];
            row[3] == "01" && ours.iter().any(|port| ends.iter().any(|end| end.ends_with(port)))
        };
        rows.skip(1).filter(of_peers).map(|row| row[5][..2].to_owned()).collect::<Vec<_>>()
    };
    let watched = |timers: &Vec<String>| timers.len() >= 6 && timers.iter().all(|it| it != "00");
    eventually("timer on each peer connection", timers, watched).await;
}
