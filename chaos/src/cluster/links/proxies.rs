//! Links implemented as one TCP proxy per pair. They need no privileges and never lose data.
//!
//! Data sent over a blocked link is held, as on a network that drops packets: no error is reported, the connection
//! stays open, and the data arrives once the link is healed. A dead process's port refuses connections, as it would
//! without the proxy, because the proxy's listener is closed before the process is killed.

mod forwarding;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use self::forwarding::forward;
use super::{Endpoint, Link, LinkCondition, NetworkBackend};
use crate::cluster::disk;
use crate::cluster::host::Host;
use crate::cluster::ports::ReservedPort;
use crate::error::HarnessError;

/// Delay before retrying a failed bind.
const BIND_RETRY_DELAY: Duration = Duration::from_millis(20);

/// Base of the nodes' source addresses. The last octet is the node's index.
const SOURCE_BASE: Ipv4Addr = Ipv4Addr::new(127, 0, 77, 0);

/// The faults currently in effect.
#[derive(Default)]
struct LinkFaults {
    conditions: BTreeMap<Link, LinkCondition>,
    /// Endpoints whose process is dead.
    refusing: BTreeSet<Endpoint>,
}

/// State shared by all proxies.
#[derive(Default)]
struct ProxyState {
    faults: watch::Sender<LinkFaults>,
    /// Bytes affected by faults, per link.
    affected_bytes: Mutex<BTreeMap<Link, u64>>,
}

/// The proxies of a cluster. Dropping this stops them.
pub(crate) struct Proxies {
    net: Arc<ProxyState>,
    listen_ports: BTreeMap<(Endpoint, Endpoint), ReservedPort>,
    /// Per endpoint, a port shared by all nodes. The source address identifies the connecting node.
    shared: BTreeMap<Endpoint, ReservedPort>,
    /// Whether nodes connect from their own source addresses.
    has_source_addresses: bool,
    _proxies: JoinSet<()>,
}

impl Proxies {
    /// Creates proxies between all nodes, and from each node to Redis. `targets` gives each endpoint's real port.
    pub(crate) fn between(targets: &[(Endpoint, u16)]) -> Result<Self, HarnessError> {
        let net = Arc::<ProxyState>::default();
        let (mut listen_ports, mut shared) = (BTreeMap::new(), BTreeMap::new());
        let mut proxies = JoinSet::new();
        for (from, _) in targets.iter().filter(|(from, _)| *from != Endpoint::Redis) {
            for (to, port) in targets {
                let listen_port = ReservedPort::reserve()?;
                proxies.spawn(proxy(listen_port.number, *port, Some(*from), *to, net.clone()));
                listen_ports.insert((*from, *to), listen_port);
            }
        }
        for (to, port) in targets.iter().filter(|(to, _)| *to != Endpoint::Redis) {
            let listen_port = ReservedPort::reserve()?;
            proxies.spawn(proxy(listen_port.number, *port, None, *to, net.clone()));
            shared.insert(*to, listen_port);
        }
        let has_source_addresses = disk::is_supported();
        Ok(Self { net, listen_ports, shared, has_source_addresses, _proxies: proxies })
    }
}

impl NetworkBackend for Proxies {
    fn host(&self, end: Endpoint) -> Host {
        let source = source(end).filter(|_| self.has_source_addresses);
        source.map_or_else(Host::local, Host::with_source_address)
    }

    fn identifies_sources(&self) -> bool {
        self.has_source_addresses
    }

    fn address(&self, from: Endpoint, to: Endpoint) -> Result<String, HarnessError> {
        let port = self.listen_ports.get(&(from, to));
        let port =
            port.ok_or_else(|| HarnessError::new("find a link", format!("{from} to {to}")))?;
        Ok(port.address())
    }

    fn shared_address(&self, to: Endpoint) -> Result<String, HarnessError> {
        let port = self.shared.get(&to);
        let port = port.ok_or_else(|| HarnessError::new("find a link", format!("to {to}")))?;
        Ok(port.address())
    }

    fn set(&self, links: &[Link], condition: LinkCondition) {
        self.net.faults.send_modify(|faults| {
            faults.conditions.extend(links.iter().map(|link| (*link, condition)));
        });
    }

    fn heal(&self, links: &[Link]) {
        self.net.faults.send_modify(|faults| {
            for link in links {
                faults.conditions.remove(link);
            }
        });
    }

    fn heal_all(&self) -> Result<(), HarnessError> {
        self.net.faults.send_modify(|faults| faults.conditions.clear());
        Ok(())
    }

    fn set_refusing(&self, end: Endpoint, is_dead: bool) {
        self.net.faults.send_modify(|faults| {
            if is_dead {
                faults.refusing.insert(end)
            } else {
                faults.refusing.remove(&end)
            };
        });
    }

    fn affected_traffic(&self, links: &[Link]) -> u64 {
        let affected_bytes = self.net.affected_bytes.lock();
        links.iter().filter_map(|link| affected_bytes.get(link)).sum()
    }
}

/// Returns an endpoint's source address. Redis has none, because it opens no connections.
fn source(end: Endpoint) -> Option<Ipv4Addr> {
    let Endpoint::Node(index) = end else { return None };
    let [a, b, c, _] = SOURCE_BASE.octets();
    Some(Ipv4Addr::new(a, b, c, u8::try_from(index).ok()?))
}

/// Returns the node that has this source address, if any.
fn node_with_address(address: IpAddr) -> Option<Endpoint> {
    let IpAddr::V4(address) = address else { return None };
    let end = Endpoint::Node(address.octets()[3].into());
    (source(end) == Some(address)).then_some(end)
}

/// Proxies connections on one port. The source address identifies the client, or else `from` does. After a membership
/// change, all nodes use the ports that one of them was given.
async fn proxy(
    listen_port: u16,
    target: u16,
    from: Option<Endpoint>,
    to: Endpoint,
    net: Arc<ProxyState>,
) {
    let mut faults = net.faults.subscribe();
    let mut connections = JoinSet::new();
    loop {
        // The sender outlives the proxies.
        let open = faults.wait_for(|faults| !faults.refusing.contains(&to)).await.is_ok();
        let listener = TcpListener::bind(("127.0.0.1", listen_port)).await;
        let (true, Ok(listener)) = (open, listener) else {
            tokio::time::sleep(BIND_RETRY_DELAY).await;
            continue;
        };
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                _ = faults.wait_for(|faults| faults.refusing.contains(&to)) => break,
            };
            while connections.try_join_next().is_some() {}
            let Ok((caller, address)) = accepted else { continue };
            let net = net.clone();
            // An unidentified client uses the endpoint's link to itself, which never has faults.
            let link = Link { from: node_with_address(address.ip()).or(from).unwrap_or(to), to };
            connections.spawn(async move {
                // Ignore errors: the connection just breaks, as it would without the proxy.
                let _ = proxy_connection(caller, target, link, &net).await;
            });
        }
    }
}

async fn proxy_connection(
    caller: TcpStream,
    target: u16,
    link: Link,
    net: &ProxyState,
) -> std::io::Result<()> {
    net.wait_until_unblocked(link, link, 0).await;
    let callee = TcpStream::connect(("127.0.0.1", target)).await?;
    forward(caller, callee, link, net).await
}

impl ProxyState {
    fn condition(&self, link: Link) -> LinkCondition {
        self.faults.borrow().conditions.get(&link).copied().unwrap_or_default()
    }

    /// Waits while the link is blocked for a connection that was opened over `call`.
    async fn wait_until_unblocked(&self, link: Link, call: Link, bytes: usize) {
        let is_blocked = |faults: &LinkFaults| {
            faults.conditions.get(&link).is_some_and(|it| it.blocked)
                || faults.conditions.get(&call).is_some_and(|it| it.blocks_calls)
        };
        if is_blocked(&self.faults.borrow()) {
            self.count_affected(link, bytes.max(1));
            let _ = self.faults.subscribe().wait_for(|faults| !is_blocked(faults)).await;
        }
    }

    fn count_affected(&self, link: Link, bytes: usize) {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        *self.affected_bytes.lock().entry(link).or_default() += bytes;
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use tokio::net::TcpSocket;

    use super::super::both_directions;
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(5);
    const A: Endpoint = Endpoint::Node(0);
    const B: Endpoint = Endpoint::Node(1);

    /// Sets up two endpoints, the second of which is an echo server.
    async fn echo() -> (Proxies, TcpStream, ReservedPort) {
        let (ours, theirs) =
            (ReservedPort::reserve().expect("a port"), ReservedPort::reserve().expect("a port"));
        let listener = listen(&theirs).await;
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                tokio::spawn(async move {
                    let (mut from, mut to) = stream.split();
                    let _ = tokio::io::copy(&mut from, &mut to).await;
                });
            }
        });
        let links =
            Proxies::between(&[(A, ours.number), (B, theirs.number)]).expect("create the proxies");
        let address = links.address(A, B).expect("the link exists");
        let stream = dial(&address).await;
        (links, stream, theirs)
    }

    /// Binds a reserved port, with retries: a process being spawned can briefly hold the socket that probed the port.
    async fn listen(port: &ReservedPort) -> TcpListener {
        let listening = async {
            loop {
                match TcpListener::bind(port.address()).await {
                    Ok(listener) => return listener,
                    Err(_) => tokio::time::sleep(BIND_RETRY_DELAY).await,
                }
            }
        };
        tokio::time::timeout(TIMEOUT, listening).await.expect("the port is reserved")
    }

    async fn dial(address: &str) -> TcpStream {
        let dialling = async {
            loop {
                match TcpStream::connect(address).await {
                    Ok(stream) => return stream,
                    Err(_) => tokio::time::sleep(BIND_RETRY_DELAY).await,
                }
            }
        };
        tokio::time::timeout(TIMEOUT, dialling).await.expect("the proxy listens in time")
    }

    async fn is_echoed(stream: &mut TcpStream, within: Duration) -> bool {
        let mut byte = [0];
        tokio::time::timeout(within, stream.read_exact(&mut byte)).await.is_ok_and(|it| it.is_ok())
    }

    #[tokio::test]
    async fn blocked_link_holds_data_until_healed() {
        let (links, mut stream, _port) = echo().await;
        stream.write_all(b"1").await.expect("sent");
        assert!(is_echoed(&mut stream, TIMEOUT).await, "the link is healthy");
        for link in both_directions(A, B) {
            links.set(&[link], LinkCondition { blocked: true, ..LinkCondition::default() });
            stream.write_all(b"2").await.expect("the write succeeds on a blocked link");
            assert!(!is_echoed(&mut stream, Duration::from_millis(150)).await, "{link:?}");
            assert!(links.affected_traffic(&[link]) > 0, "the held bytes are counted");
            links.heal(&[link]);
            assert!(is_echoed(&mut stream, TIMEOUT).await, "{link:?}");
        }
    }

    #[tokio::test]
    async fn slow_link_delays_each_direction_independently() {
        let (links, mut stream, _port) = echo().await;
        let slow = LinkCondition { delay: Duration::from_millis(60), ..LinkCondition::default() };
        links.set(&[Link { from: A, to: B }], slow);
        let started_at = tokio::time::Instant::now();
        stream.write_all(b"1").await.expect("sent");
        assert!(is_echoed(&mut stream, TIMEOUT).await);
        let once = started_at.elapsed();
        assert!(once >= Duration::from_millis(60), "{once:?}");
        links.set(&both_directions(A, B), slow);
        let started_at = tokio::time::Instant::now();
        stream.write_all(b"2").await.expect("sent");
        assert!(is_echoed(&mut stream, TIMEOUT).await);
        assert!(started_at.elapsed() >= Duration::from_millis(120), "{:?}", started_at.elapsed());
    }

    #[tokio::test]
    async fn source_address_identifies_a_client_on_any_port() {
        let (links, _stream, _port) = echo().await;
        for address in [links.shared_address(B), links.address(B, B)] {
            links.set(
                &[Link { from: A, to: B }],
                LinkCondition { blocked: true, ..LinkCondition::default() },
            );
            let address = address.expect("the port exists").parse().expect("an address");
            let call = async |from: Ipv4Addr| {
                let socket = TcpSocket::new_v4().expect("a socket");
                socket.bind((from, 0).into()).expect("all of 127.0.0.0/8 is local");
                let mut stream = socket.connect(address).await.expect("the proxy listens");
                stream.write_all(b"1").await.expect("sent");
                stream
            };
            let mut from_a = call(source(A).expect("nodes have a source address")).await;
            assert!(
                is_echoed(&mut call(Ipv4Addr::LOCALHOST).await, TIMEOUT).await,
                "other sources are unaffected"
            );
            assert!(
                !is_echoed(&mut from_a, Duration::from_millis(150)).await,
                "the link is blocked"
            );
            links.heal_all().expect("healed");
            assert!(is_echoed(&mut from_a, TIMEOUT).await);
        }
    }

    #[tokio::test]
    async fn dead_process_port_refuses_connections_until_restart() {
        let (links, _stream, _port) = echo().await;
        let address = links.address(A, B).expect("the link exists");
        links.set_refusing(B, true);
        let refuses = async {
            while TcpStream::connect(&address).await.is_ok() {
                tokio::time::sleep(BIND_RETRY_DELAY).await;
            }
        };
        tokio::time::timeout(TIMEOUT, refuses).await.expect("the port refuses connections in time");
        links.set_refusing(B, false);
        let mut stream = dial(&address).await;
        stream.write_all(b"1").await.expect("sent");
        assert!(is_echoed(&mut stream, TIMEOUT).await);
    }
}
