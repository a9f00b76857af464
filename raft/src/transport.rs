//! Peer transport: persistent TCP connections with length-delimited binary frames.
//!
//! Each node listens on its own address. A connection is encrypted ([`tls`]), and starts with a handshake in which both
//! sides identify themselves and prove that they know the cluster secret. Requests are then answered in order. Log
//! replication, heartbeats and votes, snapshots and forwarded proposals use separate connections, so that they do not
//! block each other.
//!
//! A response can be lost, and a peer can vanish without closing the connection. The server therefore sends a
//! keep-alive every second while it handles a request ([`keep_alive`]), and the client drops the connection after a few
//! seconds without one.
//!
//! All input from a peer is size-limited before it is read and validated before it is used. Any error closes the
//! connection, and the client reconnects for its next request.

pub(crate) mod address_book;
pub(crate) mod append;
pub(crate) mod client;
pub(crate) mod frame;
pub(crate) mod handshake;
pub(crate) mod keep_alive;
pub(crate) mod message;
pub(crate) mod notices;
pub(crate) mod other_cluster;
pub(crate) mod peers;
mod pipeline;
pub(crate) mod probe;
pub(crate) mod proof;
pub(crate) mod relay;
pub(crate) mod removal;
pub(crate) mod responses;
pub(crate) mod rtt;
pub(crate) mod sent;
#[cfg(test)]
pub(crate) mod testing;
pub(crate) mod tls;
