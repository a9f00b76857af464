//! Source IP addresses of test clients. Each actor has its own, regardless of how the nodes are networked.

use std::net::{Ipv4Addr, SocketAddr};

/// Subnet of the clients as seen from the network namespaces. The chaos tool owns all of it.
pub(crate) const CLIENT_SUBNET: &str = "10.78.0.0/16";

/// Returns the source IP address for reaching a node: the client's loopback address if the node is on loopback, and
/// otherwise the address in [`CLIENT_SUBNET`] with the same last two octets.
pub(super) fn client_address(from: Ipv4Addr, to: SocketAddr) -> Ipv4Addr {
    let [.., high, low] = from.octets();
    if to.ip().is_loopback() { from } else { Ipv4Addr::new(10, 78, high, low) }
}
