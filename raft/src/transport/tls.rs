//! TLS between nodes. The code that starts a node supplies the implementation ([`PeerEncryption`]), and this module
//! decides how each connection is protected.
//!
//! | Protection | The other end is authenticated by |
//! |---|---|
//! | TLS with the cluster's certificates | its certificate, and its proof of the cluster secret |
//! | TLS with a throwaway certificate | its proof of the cluster secret, which is bound to the TLS session |
//! | plaintext | its proof of the cluster secret, which does not protect the frames that follow |
//!
//! A client tries the first two in this order, each on a new connection, and the server detects which one is in use. The
//! outcome is not cached, because the peer may have been given certificates since. Only a node whose TLS is off uses plaintext.

use std::fmt::Debug;
use std::io;

use futures::future::BoxFuture;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::frame::{self, FrameKind, HANDSHAKE_BYTES_MAX};
use super::handshake::{HandshakeError, NodeIdentity};
use crate::environment::Stream;

/// First byte of a TLS connection. It cannot start a frame, which would be far too large.
const TLS_HANDSHAKE_BYTE: u8 = 0x16;
/// Start of the rejection of a connection that is not protected well enough. Other builds recognise it. Do not change it.
pub(crate) const TLS_REQUIRED: &str = "this cluster requires TLS between nodes";

/// Which connections between nodes must use TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerTlsMode {
    /// The network is trusted. The node connects in plaintext, unless the peer refuses that.
    Off,
    /// The best TLS that both nodes have.
    Prefer,
    /// Only the best protection that this node has.
    Require,
}

/// Keying material that only the two ends of one TLS session share (RFC 9266).
pub type ChannelBinding = [u8; 32];

/// An encrypted stream. It has a binding unless certificates have authenticated the other end.
pub type Encrypted = (Stream, Option<ChannelBinding>);

/// Encrypts peer connections.
pub trait PeerEncryption: Debug + Send + Sync {
    /// Returns which connections must use TLS.
    fn mode(&self) -> PeerTlsMode;
    /// Returns whether this node has certificates from the cluster's CA.
    fn has_certificates(&self) -> bool;
    /// Performs the client side of the TLS handshake. Without `use_certificates`, the peer is not verified.
    fn connect(
        &self,
        stream: Stream,
        use_certificates: bool,
    ) -> BoxFuture<'_, io::Result<Encrypted>>;
    /// Performs the server side of the kind of TLS handshake that the client begins.
    fn accept(&self, stream: Stream) -> BoxFuture<'_, io::Result<Encrypted>>;
}

/// A connection to a peer, before the peer handshake.
pub(crate) struct Channel {
    pub(crate) stream: Stream,
    /// What the proofs of the cluster secret are bound to.
    pub(crate) binding: Option<ChannelBinding>,
    pub(crate) is_encrypted: bool,
}

impl Channel {
    pub(crate) fn plaintext(stream: Stream) -> Self {
        Self { stream, binding: None, is_encrypted: false }
    }

    fn encrypted((stream, binding): Encrypted) -> Self {
        Self { stream, binding, is_encrypted: true }
    }
}

/// Which protections a client tries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    /// Those that the mode allows.
    Allowed,
    /// TLS even if it is off, for a peer that has refused plaintext.
    Encrypted,
    /// Also TLS without certificates, for a probe, which carries nothing confidential.
    Any,
}

impl NodeIdentity {
    /// Returns whether this node connects in plaintext by choice.
    pub(crate) fn is_tls_off(&self) -> bool {
        self.tls.as_ref().is_none_or(|tls| tls.mode() == PeerTlsMode::Off)
    }

    /// Checks that a connection may carry requests.
    pub(crate) fn check_protection(&self, is_encrypted: bool) -> Result<(), String> {
        if is_encrypted || self.is_tls_off() { Ok(()) } else { Err(plaintext_refusal()) }
    }

    /// Client side: connects with the best protection that the peer supports.
    pub(crate) async fn open(&self, address: &str, attempt: Attempt) -> io::Result<Channel> {
        let mut stream = self.net.connect(address).await?;
        let wants_tls = attempt == Attempt::Encrypted || !self.is_tls_off();
        let Some(tls) = self.tls.as_deref().filter(|_| wants_tls) else {
            return Ok(Channel::plaintext(stream));
        };
        if tls.has_certificates() {
            match tls.connect(stream, true).await {
                Err(_) if tls.mode() != PeerTlsMode::Require || attempt == Attempt::Any => {}
                connected => return connected.map(Channel::encrypted),
            }
            stream = self.net.connect(address).await?;
        }
        tls.connect(stream, false).await.map(Channel::encrypted)
    }

    /// Server side: detects the protection, and rejects one that `require` forbids.
    pub(crate) async fn accept(&self, stream: Stream) -> Result<Channel, HandshakeError> {
        let Some(tls) = self.tls.as_deref() else { return Ok(Channel::plaintext(stream)) };
        let mut stream = BufReader::new(stream);
        let mut channel = match stream.fill_buf().await?.first().copied() {
            None => return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
            Some(TLS_HANDSHAKE_BYTE) => Channel::encrypted(tls.accept(Box::new(stream)).await?),
            Some(_) => Channel::plaintext(Box::new(stream)),
        };
        let is_certified = channel.is_encrypted && channel.binding.is_none();
        let reason = match tls.mode() {
            PeerTlsMode::Require if tls.has_certificates() && !is_certified => {
                format!("{TLS_REQUIRED}, with certificates: set PEER_CERTS on every node")
            }
            PeerTlsMode::Require if !channel.is_encrypted => plaintext_refusal(),
            _ => return Ok(channel),
        };
        // Closing with unread data would reset the connection, and the peer could miss the reason.
        frame::read(&mut channel.stream, HANDSHAKE_BYTES_MAX).await?;
        // The peer may have disconnected. This node logs the reason too.
        let _ = frame::write(&mut channel.stream, FrameKind::Refused, reason.as_bytes()).await;
        Err(HandshakeError::Rejected(reason))
    }
}

fn plaintext_refusal() -> String {
    format!("{TLS_REQUIRED}: give every node the same version and the same PEER_TLS")
}
