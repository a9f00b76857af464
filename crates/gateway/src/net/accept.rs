//! Protocol detection at the start of a connection, before HTTP.
//!
//! | First bytes | Protocol |
//! |---|---|
//! | `PROXY `, or the version 2 signature | PROXY protocol header with the client's address; only accepted from trusted proxies |
//! | 0x16 | TLS, if the port has a certificate |
//! | anything else | HTTP |
//!
//! These are unambiguous, so one port accepts all of them. Detection is skipped if only HTTP is possible.
//! `PROXY_PROTOCOL` can require the PROXY header of trusted proxies, or turn it off.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use proxy_header::{Error, ParseConfig, ProxyHeader};
use serverv2_base::certificates::PublicTls;
use serverv2_config::{ProxyProtocol, TrustedProxies};
use serverv2_raft::OngoingCondition;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio_rustls::server::TlsStream;
use tracing::warn;

use super::Connection;

/// Signatures of versions 1 and 2 of the PROXY protocol.
const SIGNATURES: [&[u8]; 2] = [b"PROXY ", b"\r\n\r\n\0\r\nQUIT\n"];
/// Maximum size of a PROXY header, which matches HAProxy's own limit.
pub const HEADER_BYTES_MAX: usize = 4_096;
/// First byte of a TLS handshake.
const TLS_HANDSHAKE_BYTE: u8 = 0x16;
/// Number of bytes read at a time.
const READ_CHUNK_BYTES: usize = 512;

/// Configuration for accepting connections on the port.
#[derive(Default)]
pub struct AcceptConfig {
    /// TLS configuration, if no proxy terminates TLS.
    pub tls: Option<Arc<PublicTls>>,
    /// The trusted proxies.
    pub proxies: TrustedProxies,
    /// Maximum number of connections per IP address, or 0 for no limit.
    pub per_address: usize,
}

/// A stream that is ready for HTTP.
pub enum AcceptedStream<S> {
    /// A plaintext stream.
    Plain(PrefixedStream<S>),
    /// A TLS stream whose handshake is complete.
    Tls(Box<TlsStream<PrefixedStream<S>>>),
}

impl AcceptConfig {
    fn trusts(&self, connection: &Connection) -> bool {
        self.proxies.contains(connection.0.peer.ip())
    }

    /// Whether the peer is a trusted proxy that has not reported a client address.
    pub(crate) fn is_proxy(&self, connection: &Connection) -> bool {
        connection.0.client.get().is_none() && self.trusts(connection)
    }

    /// Whether plain HTTP should be redirected to HTTPS: a certificate is configured, and the client is neither local
    /// nor a trusted proxy. If there was a PROXY header, the client is the one that it names.
    pub fn wants_tls(&self, connection: &Connection) -> bool {
        let client = connection.address();
        self.tls.is_some() && !client.is_loopback() && !self.proxies.contains(client)
    }

    /// Reads the PROXY header and performs the TLS handshake, where present.
    pub async fn accept<S>(
        &self,
        stream: S,
        connection: &Connection,
    ) -> io::Result<AcceptedStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let mut stream = PrefixedStream { prefix: Vec::new(), at: 0, stream };
        if self.trusts(connection) && self.proxies.protocol != ProxyProtocol::Off {
            let has_header = read_header(&mut stream, connection).await?;
            if !has_header && self.proxies.protocol == ProxyProtocol::Require {
                // A TCP health check sends nothing.
                if !stream.prefix.is_empty() {
                    log_missing_header(connection);
                }
                return Err(io::Error::new(io::ErrorKind::InvalidData, "PROXY: no header"));
            }
        }
        let Some(tls) = &self.tls else { return Ok(AcceptedStream::Plain(stream)) };
        if stream.prefix.is_empty() && !stream.read_more().await? {
            return Ok(AcceptedStream::Plain(stream));
        }
        if stream.prefix[0] != TLS_HANDSHAKE_BYTE {
            return Ok(AcceptedStream::Plain(stream));
        }
        let secure = tls.acceptor().accept(stream).await?;
        // The handshake is complete, so the idle timeout applies until the first request.
        connection.finish_request();
        Ok(AcceptedStream::Tls(Box::new(secure)))
    }
}

fn log_missing_header(connection: &Connection) {
    static MISSING: OngoingCondition = OngoingCondition::new();
    if let Some(times) = MISSING.occurred(&"missing") {
        let proxy = connection.address();
        warn!(%proxy, times, "a proxy sent no PROXY header; closing its connection");
    }
}

/// Reads a PROXY header and records its client address. Returns whether there was one. Other bytes stay buffered.
async fn read_header<S: AsyncRead + Unpin>(
    stream: &mut PrefixedStream<S>,
    connection: &Connection,
) -> io::Result<bool> {
    let invalid =
        |reason: &str| io::Error::new(io::ErrorKind::InvalidData, format!("PROXY: {reason}"));
    let config = ParseConfig { include_tlvs: false, ..ParseConfig::default() };
    loop {
        if !stream.read_more().await? {
            return Ok(false);
        }
        let prefix = &stream.prefix;
        let could_match = |signature: &&[u8]| {
            let common = prefix.len().min(signature.len());
            prefix[..common] == signature[..common]
        };
        let Some(signature) = SIGNATURES.iter().find(|it| could_match(it)) else {
            return Ok(false);
        };
        if prefix.len() < signature.len() {
            continue;
        }
        match ProxyHeader::parse(prefix, config) {
            Ok((header, length)) => {
                if let Some(client) = header.proxied_address() {
                    connection.set_client(client.source);
                }
                stream.prefix.drain(..length);
                connection.finish_request();
                return Ok(true);
            }
            Err(Error::BufferTooShort) if prefix.len() < HEADER_BYTES_MAX => {}
            Err(Error::BufferTooShort) => return Err(invalid("the header is too long")),
            Err(error) => return Err(invalid(&error.to_string())),
        }
    }
}

/// A stream with a buffer of bytes that were read ahead.
pub struct PrefixedStream<S> {
    prefix: Vec<u8>,
    at: usize,
    stream: S,
}

impl<S: AsyncRead + Unpin> PrefixedStream<S> {
    /// Reads more bytes into the buffer. Returns `false` if the client has closed the connection.
    async fn read_more(&mut self) -> io::Result<bool> {
        let mut chunk = [0; READ_CHUNK_BYTES];
        let length = self.stream.read(&mut chunk).await?;
        self.prefix.extend_from_slice(&chunk[..length]);
        Ok(length > 0)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for PrefixedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.at == self.prefix.len() {
            return Pin::new(&mut self.stream).poll_read(context, buffer);
        }
        let length = buffer.remaining().min(self.prefix.len() - self.at);
        buffer.put_slice(&self.prefix[self.at..self.at + length]);
        self.at += length;
        if self.at == self.prefix.len() {
            (self.prefix, self.at) = (Vec::new(), 0);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for PrefixedStream<S> {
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

    /// Sends `prefix` in chunks of `chunk` bytes. Returns the detected client address and the bytes that follow the
    /// header.
    async fn accept(peer: &str, prefix: &[u8], chunk: usize) -> io::Result<(String, Vec<u8>)> {
        let connections = LocalConnections::new(1, None);
        let (server_end, mut client_end) = duplex(64 * 1024);
        let stream = connections.admit(server_end, peer.parse().unwrap()).unwrap();
        let connection = stream.connection().clone();
        let accept_config = AcceptConfig {
            proxies: serverv2_config::AuthSettings::trusting("10.0.0.0/8").trusted_proxies,
            ..AcceptConfig::default()
        };
        let prefix = prefix.to_vec();
        let writer = tokio::spawn(async move {
            for chunk in prefix.chunks(chunk) {
                // The server side may already have closed the connection.
                let _ = client_end.write_all(chunk).await;
                tokio::task::yield_now().await;
            }
        });
        let AcceptedStream::Plain(mut stream) = accept_config.accept(stream, &connection).await?
        else {
            panic!("TLS is not configured");
        };
        let mut rest = Vec::new();
        stream.read_to_end(&mut rest).await?;
        writer.await.unwrap();
        Ok((connection.address().to_string(), rest))
    }

    #[tokio::test]
    async fn proxy_header_from_trusted_proxy_sets_client_address() {
        for version in [1, 2] {
            for client in ["203.0.113.9", "2001:db8::9"] {
                let address =
                    if client.contains(':') { format!("[{client}]") } else { client.into() };
                let prefix = [&header(version, &format!("{address}:5000")), HTTP].concat();
                for chunk in [1, 7, 4_096] {
                    let (detected, rest) = accept("10.1.1.1:9", &prefix, chunk).await.unwrap();
                    assert_eq!((&*detected, &*rest), (client, HTTP), "version {version}");
                }
            }
        }
    }

    #[tokio::test]
    async fn proxy_without_header_is_treated_as_http() {
        for prefix in [HTTP, b"PUT", b"P", b"\r\n\r\nGET / HTTP/1.1", b""] {
            let (detected, rest) = accept("10.1.1.1:9", prefix, 1).await.unwrap();
            assert_eq!((&*detected, &*rest), ("10.1.1.1", prefix));
        }
        // The proxy connects on its own behalf.
        let own = [b"PROXY UNKNOWN\r\n", HTTP].concat();
        assert_eq!(accept("10.1.1.1:9", &own, 5).await.unwrap().0, "10.1.1.1");
    }

    #[tokio::test]
    async fn proxy_header_size_is_limited() {
        for (bytes, is_accepted) in [(HEADER_BYTES_MAX, true), (2 * HEADER_BYTES_MAX, false)] {
            let mut prefix = header(2, "203.0.113.9:5000");
            // Extra data follows the addresses and counts towards the header length.
            prefix.resize(bytes, 0);
            prefix[14..16].copy_from_slice(&u16::try_from(bytes - 16).unwrap().to_be_bytes());
            let accepted = accept("10.1.1.1:9", &[&prefix, HTTP].concat(), 4_096).await;
            assert_eq!(
                accepted.is_ok_and(|(detected, _)| detected == "203.0.113.9"),
                is_accepted,
                "{bytes}"
            );
        }
    }

    #[tokio::test]
    async fn proxy_header_from_untrusted_peer_is_ignored() {
        let prefix = [&header(2, "203.0.113.9:1"), HTTP].concat();
        let (detected, rest) = accept("192.0.2.1:9", &prefix, 4_096).await.unwrap();
        assert_eq!((&*detected, rest), ("192.0.2.1", prefix));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

        #[test]
        fn corrupted_proxy_header_does_not_panic(
            version in 1..=2u8,
            damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..4),
            more in prop::collection::vec(any::<u8>(), 0..6_000),
        ) {
            let mut prefix = header(version, "203.0.113.9:5000");
            for (at, byte) in damage {
                let at = at.index(prefix.len());
                prefix[at] = byte;
            }
            prefix.extend(more);
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
            let _ = runtime.block_on(accept("10.1.1.1:9", &prefix, 1_000));
        }
    }
}
