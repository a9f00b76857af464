//! Unauthenticated clients and faulty peers on a node's peer port. Whatever they send at any stage, the node does not
//! accept it, disconnects them in time, and keeps working with its real peers.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

use hmac::{Hmac, KeyInit as _, Mac as _};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serverv2_machine::LATEST_LEVEL;
use serverv2_raft::NodeConfig;
use serverv2_raft::formats::PROTOCOL_MAX;
use serverv2_raft::limits::{CONNECTIONS_MAX, UNAUTHENTICATED_MAX};
use sha2::Sha256;

use crate::common::DEADLINE;
use crate::peers::{TestCluster, create_with_retry};

const HELLO: u8 = 1;
const WELCOME: u8 = 2;
const PROOF: u8 = 3;
const ACCEPTED: u8 = 4;
const REQUEST: u8 = 16;
const RESPONSE: u8 = 17;

/// A raw TCP client that implements the peer framing but is not a node.
struct RawClient(TcpStream);

impl RawClient {
    fn connect(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        Self(stream)
    }

    /// Sends the bytes, ignoring errors because the node may have closed the connection.
    fn send(&mut self, bytes: &[u8]) {
        let _ = self.0.write_all(bytes);
    }

    fn frame(&mut self, kind: u8, body: &[u8]) {
        self.send(&framed(kind, body));
    }

    /// Reads the next frame, or returns `None` if the node closed the connection.
    fn next(&mut self) -> Option<(u8, Vec<u8>)> {
        let mut header = [0; 5];
        let read = self.0.read_exact(&mut header);
        if let Err(error) = &read {
            let gone = matches!(
                error.kind(),
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe
            );
            assert!(gone, "the node did not close the connection: {error}");
            return None;
        }
        let [a, b, c, d, kind] = header;
        let mut body = vec![0; u32::from_be_bytes([a, b, c, d]) as usize];
        self.0.read_exact(&mut body).ok()?;
        Some((kind, body))
    }

    /// Reads until the node closes the connection, and asserts that no `Accepted` or `Response` frame arrives.
    fn assert_disconnected(&mut self) {
        while let Some((kind, _)) = self.next() {
            assert!(
                kind != ACCEPTED && kind != RESPONSE,
                "an unauthenticated client received a frame of kind {kind}"
            );
        }
    }

    fn assert_connected(&self) {
        self.0.set_nonblocking(true).unwrap();
        let open = self.0.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
        assert!(open, "the connection should still be open");
    }

    /// Sends a `Hello`. Returns the node's `Welcome` payload without its proof, if one arrives.
    fn send_hello(&mut self, hello: &[u8]) -> Option<Vec<u8>> {
        self.frame(HELLO, hello);
        let (kind, body) = self.next()?;
        (kind == WELCOME).then(|| {
            let length = u32::from_be_bytes(body[..4].try_into().unwrap()) as usize;
            body[4..4 + length].to_vec()
        })
    }
}

fn framed(kind: u8, body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len()).unwrap();
    [&length.to_be_bytes()[..], &[kind], body].concat()
}

/// Encodes the `Hello` that the given node would send.
fn hello(config: &NodeConfig) -> Vec<u8> {
    let name = config.cluster_name.as_bytes();
    let header = std::fs::read_to_string(config.data_dir.join("header")).unwrap();
    let dir = header.lines().find_map(|line| line.strip_prefix("folder=")).unwrap();
    let dir: Vec<u8> =
        (0..16).map(|at| u8::from_str_radix(&dir[2 * at..2 * at + 2], 16).unwrap()).collect();
    let node = u8::try_from(config.node.0).unwrap();
    // Format, version, cluster name, no cluster id, node id, directory id, listed nodes, nonce.
    let mut hello = vec![1, 1, u8::try_from(name.len()).unwrap()];
    hello.extend_from_slice(name);
    hello.extend_from_slice(&[0, node]);
    hello.extend_from_slice(&dir);
    hello.extend_from_slice(&[3, 1, 2, 3]);
    hello.extend_from_slice(&[7; 32]);
    hello
}

/// Returns a randomly seeded RNG. The seed is shown if the test fails.
fn seeded_rng() -> StdRng {
    let seed = rand::random();
    println!("seed {seed}");
    StdRng::seed_from_u64(seed)
}

fn random_bytes(rng: &mut StdRng, max_len: usize) -> Vec<u8> {
    (0..rng.random_range(0..=max_len)).map(|_| rng.random()).collect()
}

fn mutate(bytes: &[u8], rng: &mut StdRng) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    let at = rng.random_range(0..bytes.len());
    match rng.random_range(0..4) {
        0 => bytes[at] ^= 1 << rng.random_range(0..8),
        1 => bytes.truncate(at),
        2 => drop(bytes.splice(at..at, random_bytes(rng, 40))),
        _ => {
            let end = (at + 9).min(bytes.len());
            bytes.splice(at..end, [[253].as_slice(), &[255; 8]].concat());
        }
    }
    bytes
}

/// Advances the handshake to the given stage and sends invalid data there.
fn send_invalid_handshake(address: SocketAddr, hello: &[u8], stage: usize, rng: &mut StdRng) {
    let mut client = RawClient::connect(address);
    match stage {
        0 => client.send(&random_bytes(rng, 300)),
        1 => {
            client.send(&[&u32::MAX.to_be_bytes()[..], &[HELLO], &random_bytes(rng, 300)].concat());
        }
        2 => client.frame(rng.random_range(0..30), &random_bytes(rng, 300)),
        3 => client.frame(HELLO, &mutate(hello, rng)),
        4 => client.frame(HELLO, &vec![1; 4 * 1024]),
        5 => client.frame(REQUEST, &[1, 3]),
        _ => {
            let welcome = client.send_hello(hello);
            assert!(welcome.is_some(), "a member's Hello is accepted");
            match stage {
                6 => client.send(&random_bytes(rng, 300)),
                7 => client.frame(PROOF, &random_bytes(rng, 64)),
                8 => client.frame(PROOF, &[0; 32]),
                9 => client.frame(REQUEST, &[1, 3]),
                10 => client.frame(PROOF, &proof("callee", hello, &welcome.unwrap(), "?")),
                _ => client.send(&[0, 0, 0, 32, PROOF, 1, 2, 3]),
            }
        }
    }
    // Close the write side, so that an incomplete frame can never be completed.
    let _ = client.0.shutdown(Shutdown::Write);
    client.assert_disconnected();
}

const STAGES: usize = 12;

/// Computes the handshake's HMAC. `side` is "caller" for the connecting node and "callee" for the accepting one.
fn proof(side: &str, hello: &[u8], welcome: &[u8], secret: &str) -> Vec<u8> {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes()).unwrap();
    [side.as_bytes(), hello, welcome].into_iter().for_each(|part| mac.update(part));
    mac.finalize().into_bytes().to_vec()
}

/// Returns a client that has completed the handshake with the given secret.
fn authenticated_client(to: SocketAddr, hello: &[u8], secret: &str) -> RawClient {
    let mut peer = RawClient::connect(to);
    let welcome = peer.send_hello(hello).unwrap();
    peer.frame(PROOF, &proof("caller", hello, &welcome, secret));
    assert_eq!(
        peer.next(),
        Some((ACCEPTED, Vec::new())),
        "a client that knows the secret is accepted"
    );
    peer
}

/// Runs blocking work while the cluster keeps running.
async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.unwrap()
}

fn address(cluster: &TestCluster, at: usize) -> SocketAddr {
    cluster.configs[at].peers[&cluster.configs[at].node].parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_handshakes_are_disconnected_while_the_cluster_works() {
    let mut cluster = TestCluster::started().await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let (to, hello) = (address(&cluster, leader), hello(&cluster.configs[follower]));
    // Some clients send nothing.
    let silent: Vec<RawClient> = (0..8).map(|_| RawClient::connect(to)).collect();
    let clients = run_blocking(move || {
        let mut rng = seeded_rng();
        for stage in (0..STAGES).cycle().take(20 * STAGES) {
            send_invalid_handshake(to, &hello, stage, &mut rng);
        }
    });
    let node = cluster.node(leader).clone();
    let work = async {
        for number in 0..40 {
            create_with_retry(&node, number).await;
        }
    };
    tokio::join!(clients, work);
    run_blocking(move || silent.into_iter().for_each(|mut client| client.assert_disconnected()))
        .await;

    // Real peers can still connect.
    cluster.kill(follower);
    create_with_retry(cluster.node(leader), 41).await;
    cluster.start_all([follower]).await;
    cluster.converged().await;
    assert_eq!(cluster.players(follower), 41);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_peer_requests_are_rejected_while_the_cluster_works() {
    let cluster = TestCluster::started().await;
    let leader = cluster.leader().await;
    let other = (leader + 1) % 3;
    let (to, hello) = (address(&cluster, leader), hello(&cluster.configs[other]));
    let secret = cluster.configs[other].cluster_secret.0.clone();
    let peers = run_blocking(move || {
        let mut rng = seeded_rng();
        for round in 0..150 {
            let mut peer = authenticated_client(to, &hello, &secret);
            // States the versions: format, `Introduce`, protocols, feature level, and an empty build.
            let [protocol, level] =
                [PROTOCOL_MAX, LATEST_LEVEL].map(|it| u8::try_from(it).unwrap());
            peer.frame(REQUEST, &[1, 9, protocol, protocol, level, 0]);
            let huge = [[253].as_slice(), &[255; 8]].concat();
            let meta = [[1, 4, 0, 0, 0].as_slice(), &random_bytes(&mut rng, 20)].concat();
            match round % 6 {
                // An unknown format byte, so that the random bytes never form a valid message.
                0 => peer.frame(REQUEST, &[&[0], &random_bytes(&mut rng, 2_000)[..]].concat()),
                // An append with a huge entry count, and an invalid batch.
                1 => peer.frame(REQUEST, &[&[1, 0, 9, 9, 0, 0, 0], &huge[..]].concat()),
                2 => peer.frame(REQUEST, &[&[1, 2, 1], &huge[..]].concat()),
                // A snapshot request with invalid metadata.
                3 => peer.frame(REQUEST, &meta),
                4 => peer.send(&[&u32::MAX.to_be_bytes()[..], &[REQUEST]].concat()),
                _ => peer.send(&[&8_000_000_u32.to_be_bytes()[..], &[REQUEST, 1, 0]].concat()),
            }
            let _ = peer.0.shutdown(Shutdown::Write);
            while let Some((kind, _)) = peer.next() {
                assert_eq!(kind, RESPONSE);
            }
        }
    });
    let node = cluster.node(leader).clone();
    let work = async {
        for number in 0..40 {
            create_with_retry(&node, number).await;
        }
    };
    tokio::join!(peers, work);
    cluster.converged().await;
    assert_eq!(cluster.players(other), 40);
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_peer_connection_is_evicted_at_the_limit() {
    let cluster = TestCluster::started().await;
    let leader = cluster.leader().await;
    let other = (leader + 1) % 3;
    let (to, hello) = (address(&cluster, leader), hello(&cluster.configs[other]));
    let secret = cluster.configs[other].cluster_secret.0.clone();
    let newest = run_blocking(move || {
        let mut oldest = authenticated_client(to, &hello, &secret);
        let mut others: Vec<_> =
            (0..CONNECTIONS_MAX).map(|_| authenticated_client(to, &hello, &secret)).collect();
        oldest.assert_disconnected();
        others.pop().unwrap()
    });
    newest.await.assert_connected();
    create_with_retry(cluster.node(leader), 1).await;
    cluster.converged().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_unauthenticated_clients_do_not_lock_peers_out() {
    let mut cluster = TestCluster::prepare();
    let addresses: Vec<String> = cluster.configs[0].peers.values().cloned().collect();
    // More clients than each node's limit. Each reconnects whenever it is disconnected.
    let mut clients = tokio::task::JoinSet::new();
    for address in &addresses {
        for _ in 0..300 {
            let address = address.clone();
            clients.spawn(async move {
                loop {
                    let Ok(mut stream) = tokio::net::TcpStream::connect(&address).await else {
                        tokio::time::sleep(Duration::from_millis(20)).await;
                        continue;
                    };
                    let _ = tokio::io::AsyncReadExt::read(&mut stream, &mut [0]).await;
                }
            });
        }
    }
    cluster.start_all([0, 1, 2]).await;
    create_with_retry(cluster.node(0), 1).await;
    cluster.converged().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_oldest_unauthenticated_client_is_evicted_at_the_limit() {
    let mut cluster = TestCluster::started().await;
    cluster.leader().await;
    // The handshakes of real peers would count towards the limit.
    for other in [1, 2] {
        cluster.kill(other);
        cluster.wait_until_stopped(other).await;
    }
    let (to, hello) = (address(&cluster, 0), hello(&cluster.configs[1]));
    run_blocking(move || {
        // The `Welcome` shows that the node has accepted this connection before the next one is opened.
        let connect = |_| {
            let mut client = RawClient::connect(to);
            assert!(client.send_hello(&hello).is_some());
            client
        };
        let mut clients: Vec<_> = (0..=UNAUTHENTICATED_MAX).map(connect).collect();
        clients.remove(0).assert_disconnected();
        clients.iter().for_each(RawClient::assert_connected);
    })
    .await;
}
