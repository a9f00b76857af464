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

use super::frame::{self, FRAME_BYTES_MAX, Kind};
use super::handshake::{self, Called, HandshakeError, Identity, PeerCard};
use super::message::{Request, Response};
use super::whereabouts::Whereabouts;
use crate::disk::pieces::Part;
use crate::ground::Stream;
use crate::types::versions::{self, Versions};

/// Timeout for connecting and completing the handshake, which takes three round trips.
pub(super) const CONNECT_PATIENCE: Duration = Duration::from_secs(3);
/// Timeout for sending one snapshot chunk.
const PIECE_PATIENCE: Duration = Duration::from_secs(10);
/// Timeout for installing a snapshot on a peer that sends no keep-alives.
const INSTALL_PATIENCE: Duration = Duration::from_secs(120);
/// Timeout for installing a snapshot on a peer that sends keep-alives.
const LIVELY_INSTALL_PATIENCE: Duration = Duration::from_secs(1_800);
/// Time without any frame after which a response counts as lost. A busy peer sends a keep-alive every second
/// ([`super::lively`]).
const SILENCE_MAX: Duration = Duration::from_secs(4);
/// Minimum assumed throughput, in bytes per millisecond. Extends the timeouts of large messages.
pub(super) const SLOWEST: u64 = 256;

/// Error of a request to a peer. The peer may or may not have executed the request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    #[error("cannot connect to node {0} at {1}: {2}")]
    Connect(u64, String, HandshakeError),
    #[error("connection to node {0} failed: {1}")]
    Broken(u64, io::Error),
    #[error("node {0} did not respond in time")]
    Late(u64),
    #[error("node {0}: {1}")]
    Failed(u64, String),
}

/// Source of a link's peer address.
#[derive(Clone)]
pub(crate) enum Way {
    /// One fixed address.
    At(String),
    /// Addresses looked up in the address book on each connection attempt.
    Known(Arc<Whereabouts>),
}

/// Client connection to one peer. Responses arrive in request order.
pub(crate) struct Link {
    own: Arc<Identity>,
    peer: u64,
    way: Way,
    /// The connection, while it is not in use.
    idle: Mutex<Option<BufStream<Stream>>>,
    /// The versions that the peer reported on the latest connection, and the negotiated protocol.
    versions: (Versions, u32),
}

type Sent = Result<Part, StorageError>;

impl Link {
    pub(crate) fn new(own: Arc<Identity>, peer: u64, way: Way) -> Self {
        Self { own, peer, way, idle: Mutex::default(), versions: (Versions::first(), 1) }
    }

    /// Returns the peer's node id.
    pub(crate) fn peer(&self) -> u64 {
        self.peer
    }

    /// Returns this node's identity.
    pub(crate) fn own(&self) -> &Arc<Identity> {
        &self.own
    }

    /// Returns a new, unconnected link to the same target.
    pub(crate) fn unconnected(&self) -> Self {
        Self::new(self.own.clone(), self.peer, self.way.clone())
    }

    /// Performs a handshake with a node that is about to be added, and returns its identity.
    pub(crate) async fn greet_newcomer(&mut self) -> Result<PeerCard, CallError> {
        let connected = self.connect(Instant::now() + CONNECT_PATIENCE, Called::Newcomer).await?;
        Ok(connected.1)
    }

    /// Opens a new connection and returns the peer's identity.
    pub(crate) async fn greet(&mut self) -> Result<PeerCard, CallError> {
        let deadline = Instant::now() + CONNECT_PATIENCE;
        let (stream, card) = self.connect(deadline, Called::Member).await?;
        self.keep(stream);
        Ok(card)
    }

    /// Connects if there is no connection yet.
    pub(crate) async fn be_connected(&mut self) -> Result<(), CallError> {
        let stream = self.ready(Instant::now() + CONNECT_PATIENCE).await?;
        self.keep(stream);
        Ok(())
    }

    /// Sends a request and waits for the response, with a timeout. The connection is discarded if it fails or times
    /// out, or if the future is dropped before the response arrives.
    pub(crate) async fn call(
        &mut self,
        request: &Request,
        patience: Duration,
    ) -> Result<Response, CallError> {
        let deadline = Instant::now() + patience;
        let mut stream = self.ready(deadline).await?;
        self.check(request)?;
        let bytes = self.send(&mut stream, request, deadline).await?;
        let deadline = deadline + Duration::from_millis(bytes / SLOWEST);
        let response = self.answer(&mut stream, deadline).await;
        if !matches!(response, Err(CallError::Late(_) | CallError::Broken(..))) {
            self.keep(stream);
        }
        response
    }

    /// Sends a snapshot request followed by its chunks. Timeouts apply per step, not to the whole transfer.
    pub(crate) async fn send_snapshot(
        &mut self,
        request: &Request,
        parts: mpsc::Receiver<Sent>,
    ) -> Result<Response, CallError> {
        let mut stream = self.ready(Instant::now() + CONNECT_PATIENCE).await?;
        self.check(request)?;
        self.send(&mut stream, request, Instant::now() + PIECE_PATIENCE).await?;
        let (mut reader, mut writer) = split(stream);
        if !self.is_lively() {
            self.send_parts(&mut writer, parts).await?;
            return self.answer(&mut reader, Instant::now() + INSTALL_PATIENCE).await;
        }
        // Read while sending, so that a dead or failed peer is detected before the transfer ends.
        let answer = self.answer(&mut reader, Instant::now() + LIVELY_INSTALL_PATIENCE);
        tokio::pin!(answer);
        tokio::select! {
            answer = &mut answer => return answer,
            sent = self.send_parts(&mut writer, parts) => sent?,
        }
        answer.await
    }

    async fn send_parts(
        &self,
        to: &mut (impl AsyncWrite + Unpin),
        mut parts: mpsc::Receiver<Sent>,
    ) -> Result<(), CallError> {
        let peer = self.peer;
        while let Some(part) = parts.recv().await {
            let part = part.map_err(|error| CallError::Failed(peer, error.to_string()))?;
            let deadline = Instant::now() + PIECE_PATIENCE;
            let sent = match part {
                Part::Piece(bytes) => {
                    timeout_at(deadline, frame::write(to, Kind::Piece, &bytes)).await
                }
                Part::End { crc, records } => {
                    let body = [&crc.to_be_bytes()[..], &records.to_be_bytes()].concat();
                    timeout_at(deadline, frame::write(to, Kind::End, &body)).await
                }
            };
            let sent = sent.map_err(|_| CallError::Late(peer))?;
            sent.map_err(|error| CallError::Broken(peer, error))?;
        }
        Ok(())
    }

    /// Stores the connection for the next request.
    pub(super) fn keep(&self, stream: BufStream<Stream>) {
        *self.idle.lock() = Some(stream);
    }

    /// Takes the idle connection, or opens a new one.
    pub(super) async fn ready(
        &mut self,
        deadline: Instant,
    ) -> Result<BufStream<Stream>, CallError> {
        if let Some(mut stream) = self.idle.get_mut().take()
            // An idle connection only becomes readable when it is closed.
            && stream.fill_buf().now_or_never().is_none()
        {
            return Ok(stream);
        }
        let deadline = deadline.min(Instant::now() + CONNECT_PATIENCE);
        Ok(self.connect(deadline, Called::Member).await?.0)
    }

    /// Whether the peer sends keep-alives while it handles a request.
    fn is_lively(&self) -> bool {
        self.versions.1 >= super::lively::SINCE_PROTOCOL
    }

    /// Checks that the peer supports the request and the active feature level, which may have been raised since the
    /// handshake.
    pub(super) fn check(&self, request: &Request) -> Result<(), CallError> {
        let (versions, protocol) = &self.versions;
        let since = request.since_protocol();
        let speaks = if since > *protocol {
            Err(format!("it uses peer protocol {protocol}, but this message requires {since}"))
        } else {
            versions.follows(self.own.replica.level())
        };
        speaks.map_err(|why| CallError::Failed(self.peer, why))
    }

    /// Sends a request and returns its size in bytes.
    pub(super) async fn send(
        &self,
        stream: &mut (impl AsyncWrite + Unpin),
        request: &Request,
        deadline: Instant,
    ) -> Result<u64, CallError> {
        let peer = self.peer;
        let message = request.encode().map_err(|why| CallError::Failed(peer, why))?;
        let bytes = message.len() as u64;
        let deadline = deadline + Duration::from_millis(bytes / SLOWEST);
        let sent = timeout_at(deadline, frame::write(stream, Kind::Request, &message)).await;
        let sent = sent.map_err(|_| CallError::Late(peer))?;
        sent.map(|()| bytes).map_err(|error| CallError::Broken(peer, error))
    }

    pub(super) async fn answer(
        &self,
        from: &mut (impl AsyncRead + Unpin),
        deadline: Instant,
    ) -> Result<Response, CallError> {
        let peer = self.peer;
        let (kind, bytes) = loop {
            let silent = Instant::now() + SILENCE_MAX;
            let until = if self.is_lively() { deadline.min(silent) } else { deadline };
            let read = timeout_at(until, frame::read(from, FRAME_BYTES_MAX)).await;
            let read = read.map_err(|_| CallError::Late(peer))?;
            match read.map_err(|error| CallError::Broken(peer, error))? {
                (Kind::Working, _) => {}
                frame => break frame,
            }
        };
        let broken = |why: &str| CallError::Broken(peer, frame::invalid(why));
        if kind != Kind::Response {
            return Err(broken(&format!("received {kind:?} instead of a response")));
        }
        match Response::decode(&bytes).map_err(|why| broken(&why))? {
            Response::Failed(why) => Err(CallError::Failed(peer, why)),
            response => Ok(response),
        }
    }

    /// Tries the peer's addresses in order. If all of them fail, returns the first error.
    async fn connect(
        &mut self,
        deadline: Instant,
        called: Called,
    ) -> Result<(BufStream<Stream>, PeerCard), CallError> {
        let addresses = match &self.way {
            Way::At(address) => vec![address.clone()],
            Way::Known(places) => places.of(self.peer),
        };
        let mut failed = None;
        for address in addresses {
            let trial = Trial::begin(&self.way, self.peer, &address);
            match self.connect_to(&address, deadline, called).await {
                Ok(connected) => {
                    trial.end(true);
                    return Ok(connected);
                }
                Err(error @ CallError::Late(_)) => return Err(failed.unwrap_or(error)),
                Err(error) => {
                    trial.end(false);
                    failed = failed.or(Some(error));
                }
            }
        }
        let nowhere = || CallError::Failed(self.peer, "its address is unknown".to_owned());
        Err(failed.unwrap_or_else(nowhere))
    }

    async fn connect_to(
        &mut self,
        address: &str,
        deadline: Instant,
        called: Called,
    ) -> Result<(BufStream<Stream>, PeerCard), CallError> {
        if self.own.removal.is_known() {
            // Every peer would reject a removed node again.
            let error = HandshakeError::Removed;
            return Err(CallError::Connect(self.peer, address.to_owned(), error));
        }
        let connecting = async {
            let mut stream = self.own.net.connect(address).await?;
            let said = versions::are_told().then(Versions::own);
            let first = said.clone().map(|said| Request::Introduce(said).encode());
            let first = first.transpose().map_err(HandshakeError::Refused)?.unwrap_or_default();
            let card = handshake::call(&mut stream, &self.own, self.peer, called, &first).await?;
            let mut stream = BufStream::new(stream);
            let versions = introduced(&mut stream, &self.own, said.as_ref()).await?;
            Ok((stream, card, versions))
        };
        match timeout_at(deadline, connecting).await {
            Ok(Ok((stream, card, versions))) => {
                self.versions = versions;
                Ok((stream, card))
            }
            Ok(Err(error)) => {
                if !matches!(error, HandshakeError::Io(_)) {
                    crate::seldom!(warn, error; peer = self.peer, %error, "handshake with a peer was rejected");
                }
                Err(CallError::Connect(self.peer, address.to_owned(), error))
            }
            Err(_) => Err(CallError::Late(self.peer)),
        }
    }
}

/// Guard for a connection attempt to one address. If it is dropped unfinished, by a timeout or by cancellation, the
/// address is recorded as unresponsive.
struct Trial(Option<(Arc<Whereabouts>, u64, String)>);

impl Trial {
    fn begin(way: &Way, peer: u64, address: &str) -> Self {
        Self(match way {
            Way::At(_) => None,
            Way::Known(places) => Some((places.clone(), peer, address.to_owned())),
        })
    }

    fn end(mut self, reached: bool) {
        if let Some((places, peer, address)) = self.0.take()
            && reached
        {
            places.reached(peer, &address);
        }
    }
}

impl Drop for Trial {
    fn drop(&mut self) {
        if let Some((places, peer, address)) = self.0.take() {
            places.silent(peer, &address);
        }
    }
}

/// Reads the peer's response to this node's `Introduce` request and negotiates the protocol. A peer that does not
/// understand the request runs one of the earliest builds.
async fn introduced(
    stream: &mut BufStream<Stream>,
    own: &Identity,
    said: Option<&Versions>,
) -> Result<(Versions, u32), HandshakeError> {
    let Some(said) = said else { return Ok((Versions::first(), 1)) };
    let (kind, bytes) = frame::read(stream, FRAME_BYTES_MAX).await?;
    if kind != Kind::Response {
        return Err(frame::invalid("expected a response frame").into());
    }
    let theirs = match Response::decode(&bytes).map_err(HandshakeError::Refused)? {
        Response::Introduced(versions) => versions,
        Response::Refused(why) => return Err(HandshakeError::RefusedThere(why)),
        _ => Versions::first(),
    };
    let protocol = said.agree(&theirs, own.replica.level()).map_err(HandshakeError::Refused)?;
    Ok((theirs, protocol))
}
