//! TLS between nodes. The code that starts a node supplies the implementation ([`PeerEncryption`]), and this module
//! applies it to connections.
//!
//! A running cluster can switch to TLS. Until TLS is required, the client tries it first and falls back to plaintext if
//! the peer does not support it, and the server detects the protocol from the first byte. The fallback costs a second
//! connection. It is not cached, because the peer may have received its certificates since.

use std::fmt::Debug;
use std::io;
use std::sync::Arc;

use futures::future::BoxFuture;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::frame::{self, FrameKind};
use super::handshake::HandshakeError;
use crate::environment::{Net, Stream};

/// First byte of a TLS connection. It cannot start a frame, which would be far too large.
const TLS_HANDSHAKE_BYTE: u8 = 0x16;
/// Rejection sent to a peer that connects in plaintext when TLS is required.
const TLS_REQUIRED_MESSAGE: &str =
    "this cluster requires TLS between nodes: configure certificates for the node";

/// Encrypts peer connections and verifies the other end.
pub trait PeerEncryption: Debug + Send + Sync {
    /// Whether plaintext connections are rejected.
    fn is_required(&self) -> bool;
    /// Performs the client side of the TLS handshake.
    fn connect(&self, stream: Stream) -> BoxFuture<'_, io::Result<Stream>>;
    /// Performs the server side of the TLS handshake.
    fn accept(&self, stream: Stream) -> BoxFuture<'_, io::Result<Stream>>;
}

/// A [`Net`] that connects with TLS.
pub(crate) struct TlsNet {
    pub(crate) net: Arc<dyn Net>,
    pub(crate) tls: Arc<dyn PeerEncryption>,
}

impl Net for TlsNet {
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(async move {
            let stream = self.net.connect(address).await?;
            match self.tls.connect(stream).await {
                Err(error) if !self.tls.is_required() => {
                    crate::log_limited!(warn, address; address, %error, "peer does not support TLS; falling back to an unencrypted connection");
                    self.net.connect(address).await
                }
                result => result,
            }
        })
    }
}

/// Server side: detects TLS or plaintext, and rejects plaintext if TLS is required.
pub(crate) async fn accept(
    tls: &dyn PeerEncryption,
    stream: Stream,
) -> Result<Stream, HandshakeError> {
    let mut stream = BufReader::new(stream);
    let first = stream.fill_buf().await?.first().copied();
    if first.ok_or(io::ErrorKind::UnexpectedEof).map_err(io::Error::from)? == TLS_HANDSHAKE_BYTE {
        return Ok(tls.accept(Box::new(stream)).await?);
    }
    if tls.is_required() {
        // The peer may have disconnected. This node logs the reason too.
        let _ =
            frame::write(&mut stream, FrameKind::Refused, TLS_REQUIRED_MESSAGE.as_bytes()).await;
        return Err(HandshakeError::Rejected(
            "it does not use TLS, which this node requires".to_owned(),
        ));
    }
    Ok(Box::new(stream))
}
