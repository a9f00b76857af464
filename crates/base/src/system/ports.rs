//! Reserves ports that must be known before a server listens on them, such as the peer ports of nodes.
//!
//! A reserved port is bound but never listened on. A server that sets `SO_REUSEADDR`, as ours do, can still bind it and
//! listen. A request for any free port gets a different one. While no server listens, connections are refused, as on an
//! unused port.

use std::net::{IpAddr, SocketAddr};

use tokio::net::TcpSocket;

/// A port that stays reserved until this value is dropped.
pub struct ReservedPort {
    number: u16,
    _bound: TcpSocket,
}

impl ReservedPort {
    /// Reserves a free port on the IP address.
    pub fn reserve(ip: IpAddr) -> std::io::Result<Self> {
        let socket = if ip.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(SocketAddr::new(ip, 0))?;
        Ok(Self { number: socket.local_addr()?.port(), _bound: socket })
    }

    /// Returns the port number.
    pub fn number(&self) -> u16 {
        self.number
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[tokio::test]
    async fn reserved_port_refuses_connections_until_server_listens() {
        let port = ReservedPort::reserve(Ipv4Addr::LOCALHOST.into()).unwrap();
        let address = (Ipv4Addr::LOCALHOST, port.number());
        for _ in 0..2 {
            let refused = TcpStream::connect(address).await.unwrap_err();
            assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
            let server = TcpListener::bind(address).await.unwrap();
            TcpStream::connect(address).await.unwrap();
            drop(server);
        }
    }

    #[tokio::test]
    async fn reserved_ports_differ() {
        let ports: Vec<_> =
            (0..50).map(|_| ReservedPort::reserve(Ipv4Addr::LOCALHOST.into()).unwrap()).collect();
        let numbers: std::collections::BTreeSet<u16> = ports.iter().map(|p| p.number()).collect();
        assert_eq!(numbers.len(), ports.len());
    }
}
