//! Client side of the peer protocol: a lazily established connection to one peer.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use parking_lot::Mutex;
use serverv2_storage::StorageError;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, BufStream, split};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::address_book::AddressBook;
use super::frame::{self, FRAME_BYTES_MAX, FrameKind};
use super::handshake::{self, HandshakeError, NodeIdentity, PeerInfo, PeerRole};
use super::message::{PeerRequest, PeerResponse};
use super::tls::{Attempt, TLS_REQUIRED};
use crate::disk::transfer::SnapshotPart;
use crate::environment::Stream;
use crate::types::versions::SupportedVersions;

/// Timeout for connecting and completing the handshake, which takes four round trips.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for sending one snapshot chunk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for installing a snapshot on a peer.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(1_800);
/// Time without any frame after which a response counts as lost. A busy peer sends a keep-alive every second
/// ([`super::keep_alive`]).
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(4);
/// Minimum assumed throughput, in bytes per millisecond. Extends the timeouts of large messages.
pub(super) const MIN_BYTES_PER_MS: u64 = 256;

/// Error of a request to a peer. The peer may or may not have executed the request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    #[error("cannot connect to node {0} at {1}: {2}")]
    Connect(u64, String, HandshakeError),
    #[error("connection to node {0} failed: {1}")]
    Io(u64, io::Error),
    #[error("node {0} did not respond in time")]
    Timeout(u64),
    #[error("node {0}: {1}")]
    Failed(u64, String),
    #[error("cannot read this node's snapshot: {0}")]
    Snapshot(StorageError),
}

/// Source of a client's peer address.
#[derive(Clone)]
pub(crate) enum PeerTarget {
    /// One fixed address.
    Fixed(String),
    /// Addresses looked up in the address book on each connection attempt.
    AddressBook(Arc<AddressBook>),
}

/// Client connection to one peer. Responses arrive in request order.
pub(crate) struct PeerClient {
    own: Arc<NodeIdentity>,
    peer: u64,
    target: PeerTarget,
    /// The connection, while it is not in use.
    idle: Mutex<Option<BufStream<Stream>>>,
    /// The versions that the peer reported on the latest connection.
    versions: Option<SupportedVersions>,
}

type SnapshotPartResult = Result<SnapshotPart, StorageError>;

impl PeerClient {
    pub(crate) fn new(own: Arc<NodeIdentity>, peer: u64, target: PeerTarget) -> Self {
        Self { own, peer, target, idle: Mutex::default(), versions: None }
    }

    /// Returns the peer's node id.
    pub(crate) fn peer(&self) -> u64 {
        self.peer
    }

    /// Returns this node's identity.
    pub(crate) fn own(&self) -> &Arc<NodeIdentity> {
        &self.own
    }

    /// Returns a new, unconnected client to the same target.
    pub(crate) fn unconnected(&self) -> Self {
        Self::new(self.own.clone(), self.peer, self.target.clone())
    }

    /// Performs a handshake with a node that is about to be added, and returns its identity.
    pub(crate) async fn handshake_with_joining_node(&mut self) -> Result<PeerInfo, CallError> {
        let connected = self.connect(Instant::now() + CONNECT_TIMEOUT, PeerRole::Joining).await?;
        Ok(connected.1)
    }

    /// Opens a new connection and returns the peer's identity.
    pub(crate) async fn handshake(&mut self) -> Result<PeerInfo, CallError> {
        let deadline = Instant::now() + CONNECT_TIMEOUT;
        let (stream, peer_info) = self.connect(deadline, PeerRole::Member).await?;
        self.store_idle(stream);
        Ok(peer_info)
    }

    /// Connects if there is no connection yet.
    pub(crate) async fn ensure_connected(&mut self) -> Result<(), CallError> {
        let stream = self.take_connection(Instant::now() + CONNECT_TIMEOUT).await?;
        self.store_idle(stream);
        Ok(())
    }

    /// Sends a request and waits for the response, with a timeout. The connection is discarded if it fails or times
    /// out, or if the future is dropped before the response arrives.
    pub(crate) async fn call(
        &mut self,
        request: &PeerRequest,
        timeout: Duration,
    ) -> Result<PeerResponse, CallError> {
        let deadline = Instant::now() + timeout;
        let mut stream = self.take_connection(deadline).await?;
        self.check_level()?;
        let bytes = self.send(&mut stream, request, deadline).await?;
        let deadline = deadline + Duration::from_millis(bytes / MIN_BYTES_PER_MS);
        let response = self.read_response(&mut stream, deadline).await;
        if !matches!(response, Err(CallError::Timeout(_) | CallError::Io(..))) {
            self.store_idle(stream);
        }
        response
    }

    /// Sends a snapshot request followed by its chunks. Timeouts apply per step, not to the whole transfer.
    pub(crate) async fn send_snapshot(
        &mut self,
        request: &PeerRequest,
        parts: mpsc::Receiver<SnapshotPartResult>,
    ) -> Result<PeerResponse, CallError> {
        let mut stream = self.take_connection(Instant::now() + CONNECT_TIMEOUT).await?;
        self.check_level()?;
        self.send(&mut stream, request, Instant::now() + CHUNK_TIMEOUT).await?;
        let (mut reader, mut writer) = split(stream);
        // Read while sending, so that a dead or failed peer is detected before the transfer ends.
        let response = self.read_response(&mut reader, Instant::now() + INSTALL_TIMEOUT);
        tokio::pin!(response);
        tokio::select! {
            response = &mut response => return response,
            sent = self.send_parts(&mut writer, parts) => sent?,
        }
        response.await
    }

    async fn send_parts(
        &self,
        to: &mut (impl AsyncWrite + Unpin),
        mut parts: mpsc::Receiver<SnapshotPartResult>,
    ) -> Result<(), CallError> {
        let peer = self.peer;
        while let Some(part) = parts.recv().await {
            let part = part.map_err(CallError::Snapshot)?;
            let deadline = Instant::now() + CHUNK_TIMEOUT;
            let sent = match part {
                SnapshotPart::Chunk(bytes) => {
                    timeout_at(deadline, frame::write(to, FrameKind::Chunk, &bytes)).await
                }
                SnapshotPart::End { crc, records } => {
                    let body = [&crc.to_be_bytes()[..], &records.to_be_bytes()].concat();
                    timeout_at(deadline, frame::write(to, FrameKind::End, &body)).await
                }
            };
            let sent = sent.map_err(|_| CallError::Timeout(peer))?;
            sent.map_err(|error| CallError::Io(peer, error))?;
        }
        Ok(())
    }

    /// Stores the connection for the next request.
    pub(super) fn store_idle(&self, stream: BufStream<Stream>) {
        *self.idle.lock() = Some(stream);
    }

    /// Takes the idle connection, or opens a new one.
    pub(super) async fn take_connection(
        &mut self,
        deadline: Instant,
    ) -> Result<BufStream<Stream>, CallError> {
        if let Some(mut stream) = self.idle.get_mut().take()
            // An idle connection only becomes readable when it is closed.
            && stream.fill_buf().now_or_never().is_none()
        {
            return Ok(stream);
        }
        let deadline = deadline.min(Instant::now() + CONNECT_TIMEOUT);
        Ok(self.connect(deadline, PeerRole::Member).await?.0)
    }

    /// Checks that the peer suits the active feature level, which may have been raised since the handshake.
    pub(super) fn check_level(&self) -> Result<(), CallError> {
        let level = self.own.shared_state.level();
        let supported = self.versions.iter().try_for_each(|it| it.check_level(level));
        supported.map_err(|why| CallError::Failed(self.peer, why))
    }

    /// Sends a request and returns its size in bytes.
    pub(super) async fn send(
        &self,
        stream: &mut (impl AsyncWrite + Unpin),
        request: &PeerRequest,
        deadline: Instant,
    ) -> Result<u64, CallError> {
        let peer = self.peer;
        let message = request.encode().map_err(|why| CallError::Failed(peer, why))?;
        super::sent::count(request.into());
        let bytes = message.len() as u64;
        let deadline = deadline + Duration::from_millis(bytes / MIN_BYTES_PER_MS);
        let sent = timeout_at(deadline, frame::write(stream, FrameKind::Request, &message)).await;
        let sent = sent.map_err(|_| CallError::Timeout(peer))?;
        sent.map(|()| bytes).map_err(|error| CallError::Io(peer, error))
    }

    pub(super) async fn read_response(
        &self,
        from: &mut (impl AsyncRead + Unpin),
        deadline: Instant,
    ) -> Result<PeerResponse, CallError> {
        let peer = self.peer;
        let (kind, bytes) = loop {
            let until = deadline.min(Instant::now() + KEEP_ALIVE_TIMEOUT);
            let read = timeout_at(until, frame::read(from, FRAME_BYTES_MAX)).await;
            let read = read.map_err(|_| CallError::Timeout(peer))?;
            match read.map_err(|error| CallError::Io(peer, error))? {
                (FrameKind::KeepAlive, _) => {}
                frame => break frame,
            }
        };
        let protocol_error = |why: &str| CallError::Io(peer, frame::invalid(why));
        if kind != FrameKind::Response {
            return Err(protocol_error(&format!("received {kind:?} instead of a response")));
        }
        match PeerResponse::decode(&bytes).map_err(|why| protocol_error(&why))? {
            PeerResponse::Failed(why) => Err(CallError::Failed(peer, why)),
            response => Ok(response),
        }
    }

    /// Tries the peer's addresses in order. If all of them fail, returns the first error.
    async fn connect(
        &mut self,
        deadline: Instant,
        role: PeerRole,
    ) -> Result<(BufStream<Stream>, PeerInfo), CallError> {
        let addresses = match &self.target {
            PeerTarget::Fixed(address) => vec![address.clone()],
            PeerTarget::AddressBook(address_book) => address_book.addresses(self.peer),
        };
        let mut failed = None;
        for address in addresses {
            let attempt = ConnectAttempt::start(&self.target, self.peer, &address);
            match self.connect_to(&address, deadline, role).await {
                Ok(connected) => {
                    attempt.finish(true);
                    return Ok(connected);
                }
                Err(error @ CallError::Timeout(_)) => return Err(failed.unwrap_or(error)),
                Err(error) => {
                    attempt.finish(false);
                    failed = failed.or(Some(error));
                }
            }
        }
        let unknown_address = || CallError::Failed(self.peer, "its address is unknown".to_owned());
        Err(failed.unwrap_or_else(unknown_address))
    }

    async fn connect_to(
        &mut self,
        address: &str,
        deadline: Instant,
        role: PeerRole,
    ) -> Result<(BufStream<Stream>, PeerInfo), CallError> {
        if self.own.removal.is_known() {
            // Every peer would reject a removed node again.
            let error = HandshakeError::Removed;
            return Err(CallError::Connect(self.peer, address.to_owned(), error));
        }
        let connecting = async {
            match self.introduce(address, role, Attempt::Allowed).await {
                Err(HandshakeError::RejectedByPeer(why))
                    if self.own.is_tls_off() && why.starts_with(TLS_REQUIRED) =>
                {
                    Box::pin(self.introduce(address, role, Attempt::Encrypted)).await
                }
                introduced => introduced,
            }
        };
        match timeout_at(deadline, connecting).await {
            Ok(Ok(connected)) => Ok(connected),
            Ok(Err(error)) => {
                if !matches!(error, HandshakeError::Io(_)) {
                    crate::log_limited!(warn, error; peer = self.peer, %error, "handshake with a peer was rejected");
                }
                Err(CallError::Connect(self.peer, address.to_owned(), error))
            }
            Err(_) => Err(CallError::Timeout(self.peer)),
        }
    }

    /// Opens a connection, runs the handshake and negotiates the protocol.
    async fn introduce(
        &mut self,
        address: &str,
        role: PeerRole,
        attempt: Attempt,
    ) -> Result<(BufStream<Stream>, PeerInfo), HandshakeError> {
        let mut channel = self.own.open(address, attempt).await?;
        let first = PeerRequest::Introduce(SupportedVersions::own()).encode();
        let first = first.map_err(HandshakeError::Rejected)?;
        let peer_info =
            handshake::connect(&mut channel, &self.own, self.peer, role, &first).await?;
        let mut stream = BufStream::new(channel.stream);
        self.versions = Some(negotiate(&mut stream, &self.own).await?);
        Ok((stream, peer_info))
    }
}

/// Guard for a connection attempt to one address. If it is dropped unfinished, by a timeout or by cancellation, the
/// address is recorded as unresponsive.
struct ConnectAttempt(Option<(Arc<AddressBook>, u64, String)>);

impl ConnectAttempt {
    fn start(target: &PeerTarget, peer: u64, address: &str) -> Self {
        Self(match target {
            PeerTarget::Fixed(_) => None,
            PeerTarget::AddressBook(address_book) => {
                Some((address_book.clone(), peer, address.to_owned()))
            }
        })
    }

    fn finish(mut self, reached: bool) {
        if let Some((address_book, peer, address)) = self.0.take()
            && reached
        {
            address_book.mark_reached(peer, &address);
        }
    }
}

impl Drop for ConnectAttempt {
    fn drop(&mut self) {
        if let Some((address_book, peer, address)) = self.0.take() {
            address_book.mark_unresponsive(peer, &address);
        }
    }
}

/// Reads the peer's response to this node's `Introduce` request, and returns its versions if they are compatible.
async fn negotiate(
    stream: &mut BufStream<Stream>,
    own: &NodeIdentity,
) -> Result<SupportedVersions, HandshakeError> {
    let (kind, bytes) = frame::read(stream, FRAME_BYTES_MAX).await?;
    if kind != FrameKind::Response {
        return Err(frame::invalid("expected a response frame").into());
    }
    let theirs = match PeerResponse::decode(&bytes).map_err(HandshakeError::Rejected)? {
        PeerResponse::Introduced(versions) => versions,
        PeerResponse::Refused(why) => return Err(HandshakeError::RejectedByPeer(why)),
        _ => return Err(frame::invalid("expected the peer's versions").into()),
    };
    let negotiated = SupportedVersions::own().negotiate(&theirs, own.shared_state.level());
    negotiated.map(|()| theirs).map_err(HandshakeError::Rejected)
}
