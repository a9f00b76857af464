//! Tests of link faults against the real kernel. Each test needs root and a private network namespace, which `make
//! netns-test` provides.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::*;
use crate::cluster::links::both_directions;
use crate::cluster::process::Process;

const A: Endpoint = Endpoint::Node(0);
const B: Endpoint = Endpoint::Node(1);
const LINK: Link = Link { from: A, to: B };
const PORT: u16 = 7_000;
const TIMEOUT: Duration = Duration::from_secs(5);
/// Python echo server, and a client that sends it the data from its stdin.
const ECHO_SERVER: &str = "import socket, sys
s = socket.create_server((sys.argv[1], int(sys.argv[2])))
while True:
    c, _ = s.accept()
    while d := c.recv(65536): c.sendall(d)";
const ECHO_CLIENT: &str = "import socket, sys
s = socket.create_connection((sys.argv[1], int(sys.argv[2])))
s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
while True:
    d = sys.stdin.buffer.read1(65536)
    if not d: break
    s.sendall(d); n = 0
    while n < len(d): n += len(s.recv(65536))
    sys.stdout.write('.'); sys.stdout.flush()";

/// Two endpoints: a client on the first and an echo server on the second.
struct EchoPair {
    network: VethNetwork,
    client: std::process::Child,
    _echo: Process,
}

impl EchoPair {
    fn new() -> Self {
        let network = VethNetwork::between(&[(A, PORT), (B, PORT)]).expect("create the network");
        let (address, port) = (network.host(B).address.to_string(), PORT.to_string());
        let python = |code: &str| {
            let mut command = Command::new("python3");
            command.args(["-c", code, &address, &port]);
            command
        };
        let (echo, _) =
            Process::start(network.host(B).wrap_command(python(ECHO_SERVER))).expect("python");
        // This program's own connection is not subject to link faults.
        let started_at = Instant::now();
        while TcpStream::connect((address.as_str(), PORT)).is_err() {
            assert!(started_at.elapsed() < TIMEOUT, "the echo server listens in time");
            std::thread::sleep(Duration::from_millis(10));
        }
        let mut client = network.host(A).wrap_command(python(ECHO_CLIENT));
        let client = client.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("python");
        let mut pair = Self { network, client, _echo: echo };
        pair.round_trip(1);
        pair
    }

    /// Sends the given number of bytes and returns the time until they are echoed.
    fn round_trip(&mut self, bytes: usize) -> Duration {
        let started_at = Instant::now();
        let stdin = self.client.stdin.as_mut().expect("stdin is piped");
        stdin.write_all(&vec![b'x'; bytes]).expect("write to the client");
        let stdout = self.client.stdout.as_mut().expect("stdout is piped");
        stdout.read_exact(&mut [0]).expect("read the echo");
        started_at.elapsed()
    }
}

impl Drop for EchoPair {
    fn drop(&mut self) {
        let _ = self.client.kill();
        let _ = self.client.wait();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and a network namespace: make netns-test"]
async fn blocked_link_drops_packets_and_delivers_them_after_healing() {
    let mut pair = EchoPair::new();
    for link in both_directions(A, B) {
        pair.network.set(&[link], LinkCondition { blocked: true, ..LinkCondition::default() });
        let healed = std::thread::scope(|scope| {
            let network = &pair.network;
            let healer = scope.spawn(|| {
                std::thread::sleep(Duration::from_millis(700));
                let dropped = network.count_affected(&[link]).expect("counters");
                run(tool("nft").args(["flush", "chain", "bridge", "links", "forward"]), "")
                    .expect("flushed");
                dropped
            });
            let mut stdin = pair.client.stdin.as_ref().expect("stdin is piped");
            let started_at = Instant::now();
            stdin.write_all(b"x").expect("write to the client");
            let stdout = pair.client.stdout.as_mut().expect("stdout is piped");
            stdout.read_exact(&mut [0]).expect("read the echo");
            assert!(healer.join().expect("joined") > 0, "dropped packets are counted: {link:?}");
            started_at.elapsed()
        });
        assert!(healed >= Duration::from_millis(700), "{link:?}: {healed:?}");
        pair.network.heal(&[link]);
    }
    pair.network.heal_all().expect("all link changes succeeded");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and a network namespace: make netns-test"]
async fn links_apply_delay_and_bandwidth_limits() {
    let mut pair = EchoPair::new();
    let delayed = LinkCondition { delay: Duration::from_millis(60), ..LinkCondition::default() };
    pair.network.set(&[LINK], delayed);
    let took = pair.round_trip(1);
    assert!(took >= Duration::from_millis(60), "{took:?}");
    assert!(pair.network.affected_traffic(&[LINK]) > 0);
    pair.network.heal(&[LINK]);
    let throttled = LinkCondition { bytes_per_second: Some(8_000), ..LinkCondition::default() };
    pair.network.set(&[LINK], throttled);
    let before = pair.network.affected_traffic(&[LINK]);
    let took = pair.round_trip(16_000);
    assert!(took >= Duration::from_millis(1_500), "{took:?}");
    pair.network.heal(&[LINK]);
    assert!(
        pair.network.affected_traffic(&[LINK]) > before,
        "throttled packets stay counted after healing"
    );
    assert!(pair.round_trip(1) < Duration::from_secs(1));
    pair.network.heal_all().expect("all link changes succeeded");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and a network namespace: make netns-test"]
async fn lossy_link_drops_some_packets_and_delivers_all_data() {
    let mut pair = EchoPair::new();
    pair.network.set(&[LINK], LinkCondition { loss_percent: 20, ..LinkCondition::default() });
    for _ in 0..60 {
        pair.round_trip(1);
    }
    let lost = pair.network.affected_traffic(&[LINK]);
    // Each of the 60 bytes is a packet, and so is the TCP ack of each echo.
    assert!((4..=60).contains(&lost), "{lost} packets were lost");
    pair.network.heal_all().expect("all link changes succeeded");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and a network namespace: make netns-test"]
async fn namespace_without_a_process_refuses_connections_immediately() {
    let network = VethNetwork::between(&[(A, PORT), (B, PORT)]).expect("create the network");
    let started_at = Instant::now();
    let refused = TcpStream::connect_timeout(&(network.host(B).address, PORT).into(), TIMEOUT);
    let error = refused.expect_err("nothing listens");
    assert_eq!(error.kind(), std::io::ErrorKind::ConnectionRefused);
    assert!(started_at.elapsed() < Duration::from_secs(1));
    drop(
        TcpListener::bind((network.host(A).address, 0))
            .expect_err("that address is in another namespace"),
    );
}
