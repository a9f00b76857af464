//! A host name that resolves to two addresses. The first is unresponsive: it neither accepts nor refuses connections.
//! `names.c` is preloaded into the process that resolves the name.

use std::net::{SocketAddr, TcpStream};
use std::sync::OnceLock;

use socket2::{Domain, Socket, Type};

use super::process::Options;

/// The host name.
pub(crate) const SHARED_NAME: &str = "shared.example";
const SOURCE: &str = include_str!("../../faults/names.c");

/// Simulates the unresponsive host until it is dropped.
pub(crate) struct UnresponsiveHost {
    _socket: Socket,
    /// A connection that is never accepted, which fills the listen backlog.
    _backlog_filler: TcpStream,
}

impl UnresponsiveHost {
    /// Creates an unresponsive listener on 127.0.0.2, with the port that the real service uses on 127.0.0.1.
    pub(crate) fn at_port(port: u16) -> Self {
        let address = SocketAddr::from(([127, 0, 0, 2], port));
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("the socket is created");
        socket.bind(&address.into()).expect("the address is free");
        socket.listen(0).expect("the socket is bound");
        let waiting = TcpStream::connect(address).expect("the backlog has room for one connection");
        Self { _socket: socket, _backlog_filler: waiting }
    }
}

/// Configures a server to resolve the name.
pub(crate) fn with_resolver(options: Options) -> Options {
    static LIBRARY: OnceLock<String> = OnceLock::new();
    let library = || super::library::compiled("names", SOURCE).display().to_string();
    options
        .env("LD_PRELOAD", LIBRARY.get_or_init(library))
        .env("SHARED_NAME", SHARED_NAME)
        .env("SHARED_ADDRESSES", "127.0.0.2,127.0.0.1")
}
