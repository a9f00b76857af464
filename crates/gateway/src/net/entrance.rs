//! Protocol detection at the start of a connection, before HTTP.
//!
//! | First bytes | Protocol |
//! |---|---|
//! | `PROXY `, or the version 2 signature | PROXY protocol header with the client's address; only accepted from trusted proxies |
//! | 0x16 | TLS, if the port has a certificate |
//! | anything else | HTTP |
//!
//! These are unambiguous, so one port accepts all of them. Detection is skipped if only HTTP is possible.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use proxy_header::{Error, ParseConfig, ProxyHeader};
use serverv2_base::certificates::PublicTls;
use serverv2_machine::Network;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio_rustls::server::TlsStream;

use super::Connection;

/// Signatures of versions 1 and 2 of the PROXY protocol.
const SIGNATURES: [&[u8]; 2] = [b"PROXY ", b"\r\n\r\n\0\r\nQUIT\n"];
/// Maximum size of a PROXY header, which matches HAProxy's own limit.
pub const HEADER_BYTES_MAX: usize = 4_096;
/// First byte of a TLS handshake.
const TLS: u8 = 0x16;
/// Number of bytes read at a time.
const PIECE: usize = 512;

/// Configuration for accepting connections on the port.
#[derive(Default)]
pub struct Entrance {
    /// TLS configuration, if no proxy terminates TLS.
    pub tls: Option<Arc<PublicTls>>,
    /// Networks of trusted proxies.
    pub proxies: Vec<Network>,
    /// Maximum number of connections per IP address, or 0 for no limit.
    pub per_address: usize,
}

/// A stream that is ready for HTTP.
pub enum Entered<S> {
    /// A plaintext stream.
    Plain(Rewound<S>),
    /// A TLS stream whose handshake is complete.
    Secure(Box<TlsStream<Rewound<S>>>),
}

impl Entrance {
    fn trusts(&self, connection: &Connection) -> bool {
        let peer = connection.0.peer.ip();
        self.proxies.iter().any(|network| network.contains(peer))
    }

    /// Whether the peer is a trusted proxy that has not reported a client address.
    pub(crate) fn is_proxy(&self, connection: &Connection) -> bool {
        connection.0.client.get().is_none() && self.trusts(connection)
    }

    /// Whether plain HTTP should be redirected to HTTPS: a certificate is configured, and the peer is neither local nor
    /// a trusted proxy.
    pub fn wants_tls(&self, connection: &Connection) -> bool {
        let is_here = connection.0.peer.ip().to_canonical().is_loopback();
        self.tls.is_some() && !is_here && !self.trusts(connection)
    }

    /// Reads the PROXY header and performs the TLS handshake, where present.
    pub async fn enter<S>(&self, stream: S, connection: &Connection) -> io::Result<Entered<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let mut stream = Rewound { said: Vec::new(), at: 0, stream };
        if self.trusts(connection) {
            read_header(&mut stream, connection).await?;
        }
        let Some(tls) = &self.tls else { return Ok(Entered::Plain(stream)) };
        if stream.said.is_empty() && !stream.hear().await? {
            return Ok(Entered::Plain(stream));
        }
        if stream.said[0] != TLS {
            return Ok(Entered::Plain(stream));
        }
        let secure = tls.now().accept(stream).await?;
        // The handshake is complete, so the idle timeout applies until the first request.
        connection.answered();
        Ok(Entered::Secure(Box::new(secure)))
    }
}

/// Reads a PROXY header, if there is one, and records its client address. Other bytes stay buffered.
async fn read_header<S: AsyncRead + Unpin>(
    stream: &mut Rewound<S>,
    connection: &Connection,
) -> io::Result<()> {
    let wrong = |why: &str| io::Error::new(io::ErrorKind::InvalidData, format!("PROXY: {why}"));
    let config = ParseConfig { include_tlvs: false, ..ParseConfig::default() };
    loop {
        if !stream.hear().await? {
            return Ok(());
        }
        let said = &stream.said;
        let may_be = |signature: &&[u8]| {
            let both = said.len().min(signature.len());
            said[..both] == signature[..both]
        };
        let Some(signature) = SIGNATURES.iter().find(|it| may_be(it)) else { return Ok(()) };
        if said.len() < signature.len() {
            continue;
        }
        match ProxyHeader::parse(said, config) {
            Ok((header, length)) => {
                if let Some(client) = header.proxied_address() {
                    connection.comes_from(client.source);
                }
                stream.said.drain(..length);
                connection.answered();
                return Ok(());
            }
            Err(Error::BufferTooShort) if said.len() < HEADER_BYTES_MAX => {}
            Err(Error::BufferTooShort) => return Err(wrong("the header is too long")),
            Err(error) => return Err(wrong(&error.to_string())),
        }
    }
}

/// A stream with a buffer of bytes that were read ahead.
pub struct Rewound<S> {
    said: Vec<u8>,
    at: usize,
    stream: S,
}

impl<S: AsyncRead + Unpin> Rewound<S> {
    /// Reads more bytes into the buffer. Returns `false` if the client has closed the connection.
    async fn hear(&mut self) -> io::Result<bool> {
        let mut piece = [0; PIECE];
        let length = self.stream.read(&mut piece).await?;
        self.said.extend_from_slice(&piece[..length]);
        Ok(length > 0)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Rewound<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.at == self.said.len() {
            return Pin::new(&mut self.stream).poll_read(context, buffer);
        }
        let length = buffer.remaining().min(self.said.len() - self.at);
        buffer.put_slice(&self.said[self.at..self.at + length]);
        self.at += length;
        if self.at == self.said.len() {
            (self.said, self.at) = (Vec::new(), 0);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Rewound<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proxy_header::ProxiedAddress;
    use tokio::io::{AsyncWriteExt as _, duplex};

    use super::*;
    use crate::net::LocalConnections;

    const HTTP: &[u8] = b"POST / HTTP/1.1\r\n\r\n";

    fn header(version: u8, client: &str) -> Vec<u8> {
        let proxy = if client.starts_with('[') { "[2001:db8::2]:443" } else { "10.0.0.1:443" };
        let address = ProxiedAddress::stream(client.parse().unwrap(), proxy.parse().unwrap());
        let header = ProxyHeader::with_address(address);
        let mut bytes = Vec::new();
        match version {
            1 => header.encode_v1(&mut bytes).unwrap(),
            _ => header.encode_v2(&mut bytes).unwrap(),
        }
        bytes
    }

    /// Sends `said` in chunks of `piece` bytes. Returns the detected client address and the bytes that follow the
    /// header.
    async fn enter(peer: &str, said: &[u8], piece: usize) -> io::Result<(String, Vec<u8>)> {
        let connections = LocalConnections::new(1, None);
        let (near, mut far) = duplex(64 * 1024);
        let stream = connections.admit(near, peer.parse().unwrap()).unwrap();
        let connection = stream.connection().clone();
        let entrance =
            Entrance { proxies: vec!["10.0.0.0/8".parse().unwrap()], ..Entrance::default() };
        let said = said.to_vec();
        let saying = tokio::spawn(async move {
            for piece in said.chunks(piece) {
                // The server side may already have closed the connection.
                let _ = far.write_all(piece).await;
                tokio::task::yield_now().await;
            }
        });
        let Entered::Plain(mut stream) = entrance.enter(stream, &connection).await? else {
            panic!("TLS is not configured");
        };
        let mut rest = Vec::new();
        stream.read_to_end(&mut rest).await?;
        saying.await.unwrap();
        Ok((connection.address().to_string(), rest))
    }

    #[tokio::test]
    async fn a_trusted_proxy_says_for_whom_it_connects() {
        for version in [1, 2] {
            for client in ["203.0.113.9", "2001:db8::9"] {
                let address =
                    if client.contains(':') { format!("[{client}]") } else { client.into() };
                let said = [&header(version, &format!("{address}:5000")), HTTP].concat();
                for piece in [1, 7, 4_096] {
                    let (came, rest) = enter("10.1.1.1:9", &said, piece).await.unwrap();
                    assert_eq!((&*came, &*rest), (client, HTTP), "version {version}");
                }
            }
        }
    }

    #[tokio::test]
    async fn a_proxy_that_says_nothing_of_itself_speaks_http() {
        for said in [HTTP, b"PUT", b"P", b"\r\n\r\nGET / HTTP/1.1", b""] {
            let (came, rest) = enter("10.1.1.1:9", said, 1).await.unwrap();
            assert_eq!((&*came, &*rest), ("10.1.1.1", said));
        }
        // The proxy connects on its own behalf.
        let own = [b"PROXY UNKNOWN\r\n", HTTP].concat();
        assert_eq!(enter("10.1.1.1:9", &own, 5).await.unwrap().0, "10.1.1.1");
    }

    #[tokio::test]
    async fn what_a_proxy_says_of_its_client_has_an_end() {
        for (bytes, is_taken) in [(HEADER_BYTES_MAX, true), (2 * HEADER_BYTES_MAX, false)] {
            let mut said = header(2, "203.0.113.9:5000");
            // Extra data follows the addresses and counts towards the header length.
            said.resize(bytes, 0);
            said[14..16].copy_from_slice(&u16::try_from(bytes - 16).unwrap().to_be_bytes());
            let entered = enter("10.1.1.1:9", &[&said, HTTP].concat(), 4_096).await;
            assert_eq!(entered.is_ok_and(|(came, _)| came == "203.0.113.9"), is_taken, "{bytes}");
        }
    }

    #[tokio::test]
    async fn nobody_else_can_say_who_he_is() {
        let said = [&header(2, "203.0.113.9:1"), HTTP].concat();
        let (came, rest) = enter("192.0.2.1:9", &said, 4_096).await.unwrap();
        assert_eq!((&*came, rest), ("192.0.2.1", said));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

        #[test]
        fn a_broken_header_is_refused_or_harmless(
            version in 1..=2u8,
            damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..4),
            more in prop::collection::vec(any::<u8>(), 0..6_000),
        ) {
            let mut said = header(version, "203.0.113.9:5000");
            for (at, byte) in damage {
                let at = at.index(said.len());
                said[at] = byte;
            }
            said.extend(more);
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
            let _ = runtime.block_on(enter("10.1.1.1:9", &said, 1_000));
        }
    }
}
