//! Addresses of external services. They are parsed once, when the settings are loaded, so that connection code works
//! with structured values instead of strings.

pub mod mail;
pub mod postgres;
pub mod redis;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// Returns a socket address at which a local client can reach a listener bound to `bound`.
pub fn reachable(bound: SocketAddr) -> SocketAddr {
    let ip = match bound.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, bound.port())
}
