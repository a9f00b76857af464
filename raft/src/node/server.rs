//! Server side of the peer protocol: a listener and one task per connection.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use serverv2_machine::Entry;
use tokio::io::{BufStream, split};
use tokio::sync::watch;
use tokio::task::{self, AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use super::snapshot_receiver::SnapshotReceiver;
use crate::consensus::Raft;
use crate::consensus::failover::Failover;
use crate::consensus::sequencer::{Sequencer, WriteOutcome};
use crate::consensus::status;
use crate::consensus::timers::LeaderContacts;
use crate::disk::Disk;
use crate::environment::{self, Listener, Stream};
use crate::membership::MembershipChanger;
use crate::state::log_clock::LogClock;
use crate::transport::append::{AppendRange, AppendResponse};
use crate::transport::frame::{self, FRAME_BYTES_MAX, FrameKind};
use crate::transport::handshake::{self, HandshakeError, NodeIdentity};
use crate::transport::keep_alive::with_keep_alive;
use crate::transport::message::{PeerRequest, PeerResponse};
use crate::transport::notices::Notices;
use crate::transport::relay::Relay;
use crate::transport::responses::Responses;
use crate::transport::tls::Channel;
use crate::types::error::StopReason;
use crate::types::versions::SupportedVersions;

/// Maximum number of concurrent peer connections. At the limit, a new one evicts the one that has been idle longest. A
/// seven-node cluster needs about 40.
pub const CONNECTIONS_MAX: usize = 256;
/// Maximum number of unauthenticated connections. At the limit, a new one evicts the oldest, so that idle
/// unauthenticated clients cannot lock peers out.
pub const UNAUTHENTICATED_MAX: usize = 256;
/// Timeout for the handshake.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Idle timeout for connections that have carried no log entries. The peer reconnects when it has something to send.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for a peer's request to wait until an index is applied on this node.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// Upper limit on the timeout of a membership change.
const CHANGE_TIMEOUT_MAX: Duration = Duration::from_secs(3600);
/// Delay after a failed accept.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Serves requests from peers.
pub(crate) struct PeerServer {
    pub(crate) raft: Raft,
    pub(crate) identity: Arc<NodeIdentity>,
    pub(crate) disk: Disk,
    pub(crate) clock: Arc<LogClock>,
    pub(crate) sequencer: Sequencer,
    pub(crate) failover: Failover,
    pub(crate) changer: MembershipChanger,
    pub(crate) notices: Arc<Notices>,
    pub(crate) relay: Arc<Relay>,
    pub(crate) election_timer: Arc<LeaderContacts>,
    pub(crate) snapshot_receiver: SnapshotReceiver,
}

/// Time of the last frame received on a connection.
type LastReceived = Arc<Mutex<Instant>>;

impl PeerServer {
    /// Accepts connections until the node stops, then drops all connections and releases the disk.
    pub(crate) async fn run(
        self: Arc<Self>,
        listener: Box<dyn Listener>,
        mut stop: watch::Receiver<Option<StopReason>>,
    ) {
        tokio::select! {
            () = self.accept(listener) => {}
            _ = stop.wait_for(Option::is_some) => {}
        }
    }

    async fn accept(self: Arc<Self>, mut listener: Box<dyn Listener>) {
        let (mut handshakes, mut peers) = (JoinSet::new(), JoinSet::new());
        // Pending handshakes, oldest first.
        let mut arrivals = VecDeque::new();
        let mut connections: HashMap<task::Id, (AbortHandle, LastReceived)> = HashMap::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok(stream) => {
                        arrivals.retain(|arrival: &AbortHandle| !arrival.is_finished());
                        if arrivals.len() >= UNAUTHENTICATED_MAX
                            && let Some(oldest) = arrivals.pop_front()
                        {
                            oldest.abort();
                        }
                        let server = self.clone();
                        arrivals.push_back(
                            handshakes.spawn(async move { server.authenticate(stream).await }),
                        );
                    }
                    Err(error) => {
                        crate::log_limited!(warn, error; %error, "failed to accept a peer connection");
                        sleep(ACCEPT_RETRY_DELAY).await;
                    }
                },
                Some(authenticated) = handshakes.join_next() => {
                    let Ok(Some((channel, node))) = authenticated else { continue };
                    if connections.len() >= CONNECTIONS_MAX
                        && let Some((&id, _)) = connections.iter().min_by_key(|(_, (_, at))| *at.lock())
                        // Removed now, or the next arrival could evict the same connection again.
                        && let Some((oldest, _)) = connections.remove(&id)
                    {
                        crate::log_limited!(warn, node; peer = node, "too many peer connections; closing the one idle longest");
                        oldest.abort();
                    }
                    let last_received = Arc::new(Mutex::new(Instant::now()));
                    let (server, at) = (self.clone(), last_received.clone());
                    let serving = peers.spawn(async move { server.serve(channel, node, &at).await });
                    connections.insert(serving.id(), (serving, last_received));
                }
                Some(ended) = peers.join_next_with_id() => {
                    connections.remove(&ended.map_or_else(|error| error.id(), |(id, ())| id));
                }
            }
        }
    }

    /// Performs the handshake. Returns the connection and the peer's node id on success.
    async fn authenticate(&self, stream: Stream) -> Option<(Channel, u64)> {
        let handshaking = async {
            let mut channel = self.identity.accept(stream).await?;
            let peer = handshake::accept(&mut channel, &self.identity).await?;
            Ok((channel, peer.node))
        };
        match timeout(HANDSHAKE_TIMEOUT, handshaking).await {
            Ok(Ok(authenticated)) => return Some(authenticated),
            Ok(Err(HandshakeError::Io(error))) => {
                tracing::debug!(%error, "peer connection closed");
            }
            Ok(Err(error)) => crate::log_limited!(warn, error; %error, "rejected a peer"),
            Err(_) => tracing::debug!("peer handshake timed out"),
        }
        None
    }

    async fn serve(&self, channel: Channel, peer: u64, last_received: &LastReceived) {
        let mut appends = false;
        tokio::select! {
            ended = self.serve_requests(channel, peer, last_received, &mut appends) => {
                if let Err(error) = ended {
                    tracing::debug!(peer, %error, "peer connection closed");
                }
            }
            () = self.wait_until_removed(peer) => {
                tracing::info!(peer, "closing a connection from a removed node");
                return;
            }
        }
        if appends {
            self.failover.connection_lost(peer).await;
        }
    }

    /// Waits until the given peer is removed from the cluster.
    async fn wait_until_removed(&self, peer: u64) {
        let mut changes = self.identity.shared_state.membership_changes();
        while !self.identity.has_removed(peer) {
            // Cannot fail: the shared state owns the sender.
            let _ = changes.changed().await;
        }
    }

    /// Serves requests until the connection closes. Sets `appends` if the connection carried log entries.
    async fn serve_requests(
        &self,
        Channel { stream, is_encrypted, .. }: Channel,
        peer: u64,
        last_received: &LastReceived,
        appends: &mut bool,
    ) -> io::Result<()> {
        let (mut reader, writer) = split(BufStream::new(stream));
        let mut responses = Responses::new(writer);
        let mut versions: Option<SupportedVersions> = None;
        // Whether the peer has sent entries here, and sends further appends without waiting for responses.
        let mut is_replicating = false;
        loop {
            let reading = responses.send_until(frame::read(&mut reader, FRAME_BYTES_MAX));
            // Keep replication connections open, so that the next entries need not wait for a reconnect.
            let (kind, bytes) = if *appends {
                reading.await??
            } else {
                let Ok(read) = timeout(IDLE_TIMEOUT, reading).await else { return Ok(()) };
                read??
            };
            *last_received.lock() = Instant::now();
            if kind != FrameKind::Request {
                return Err(frame::invalid("expected a request frame"));
            }
            let protection = self.identity.check_protection(is_encrypted);
            let level = self.identity.shared_state.level();
            let allowed = match &versions {
                Some(versions) => versions.check_level(level),
                None => Err("it has not stated its versions".to_owned()),
            };
            let allowed = allowed.and_then(|()| protection.clone());
            let request = match PeerRequest::decode(&bytes) {
                Ok(PeerRequest::Append(append)) if allowed.is_ok() => {
                    *appends = true;
                    let can_wait = is_replicating && append.entries.is_empty();
                    is_replicating |= !append.entries.is_empty();
                    // Unconstrained, so that its first poll passes the append to openraft before any later one.
                    responses.push(task::unconstrained(async move {
                        let response = self.handle_request(peer, PeerRequest::Append(append)).await;
                        let is_success =
                            matches!(&response, PeerResponse::Append(AppendResponse::Success));
                        (response, can_wait && is_success)
                    }));
                    continue;
                }
                request => request,
            };
            responses.drain().await?;
            let response = match request {
                Ok(PeerRequest::Introduce(theirs)) => {
                    let own = SupportedVersions::own();
                    match own.negotiate(&theirs, level).and(protection) {
                        Ok(()) => {
                            versions = Some(theirs);
                            PeerResponse::Introduced(own)
                        }
                        Err(why) => PeerResponse::Refused(why),
                    }
                }
                Ok(_) if let Err(why) = allowed => {
                    responses.send(&PeerResponse::Failed(why.clone())).await?;
                    crate::log_limited!(warn, why; peer, why, "rejected a peer");
                    return Ok(());
                }
                Ok(PeerRequest::Snapshot { vote, meta, header }) => {
                    tracing::info!(peer, "receiving a snapshot");
                    let (to, what) = ((&self.raft, &self.disk), (vote, meta, header));
                    let receiving = self.snapshot_receiver.receive(&mut reader, to, what);
                    with_keep_alive(&mut responses.writer, receiving).await?
                }
                Ok(request) => {
                    let handling = self.handle_request(peer, request);
                    with_keep_alive(&mut responses.writer, handling).await
                }
                Err(why) => PeerResponse::Failed(why),
            };
            if let PeerResponse::Failed(why) = &response {
                crate::log_limited!(warn, why; peer, why, "peer request failed");
            }
            responses.send(&response).await?;
            if let PeerResponse::Refused(why) = response {
                crate::log_limited!(warn, why; peer, why, "rejected a peer");
                return Ok(());
            }
        }
    }

    async fn handle_request(&self, peer: u64, request: PeerRequest) -> PeerResponse {
        let failed = |error: &dyn std::fmt::Display| PeerResponse::Failed(error.to_string());
        match request {
            PeerRequest::Append(request) => {
                let received_at = environment::now();
                let _heartbeat_guard = self.election_timer.record_message(peer, received_at);
                let range = AppendRange::of(&request);
                match self.raft.append_entries(request).await {
                    Ok(result) => {
                        let response = range.response(&result);
                        if !matches!(response, AppendResponse::HigherVote(_)) {
                            self.clock.record_leader_contact(received_at);
                        }
                        PeerResponse::Append(response)
                    }
                    Err(error) => failed(&error),
                }
            }
            PeerRequest::Vote { pre_vote, is_transfer, mut request } => {
                // The message does not name the leader that is handing over. No read depends on a lease, so it is safe
                // to assume the one that this node follows.
                request.leadership_transfer_from =
                    is_transfer.then(|| self.raft.metrics().borrow_watched().vote);
                let response = if pre_vote {
                    self.raft.pre_vote(request).await
                } else {
                    self.raft.vote(request).await
                };
                response.map_or_else(|error| failed(&error), PeerResponse::Vote)
            }
            PeerRequest::Forward(entry) => self.propose(entry).await,
            PeerRequest::ReadIndex => {
                let index = self.raft.get_read_log_id(ReadPolicy::ReadIndex).await;
                PeerResponse::ReadIndex(index.ok().map(|(index, _)| index.log_id().index))
            }
            PeerRequest::AwaitApplied(index) => {
                let applied = self.identity.shared_state.applied_at_least(index);
                PeerResponse::Applied(timeout(APPLY_TIMEOUT, applied).await.is_ok())
            }
            PeerRequest::Transfer(request) => match self.raft.handle_transfer_leader(request).await
            {
                Ok(done) => {
                    if let Err(why) = &done {
                        tracing::info!(%why, "did not accept the leadership transfer");
                    }
                    PeerResponse::Transferred(done.is_ok())
                }
                Err(error) => failed(&error),
            },
            PeerRequest::Members => {
                let MembershipChanger { raft, peers, .. } = &self.changer;
                PeerResponse::Members(status::members(
                    raft,
                    &peers.own.shared_state,
                    peers.own.node,
                ))
            }
            PeerRequest::Change { change, timeout_ms } => {
                let timeout = Duration::from_millis(timeout_ms).min(CHANGE_TIMEOUT_MAX);
                PeerResponse::Change(self.changer.change(change, timeout).await)
            }
            PeerRequest::Notice(notice) => self.notices.clone().handle(peer, notice).await,
            PeerRequest::Relay(message) => {
                self.relay.route(message);
                PeerResponse::Relayed
            }
            PeerRequest::Snapshot { .. } | PeerRequest::Introduce(_) => {
                PeerResponse::Failed("unexpected message".to_owned())
            }
        }
    }

    /// Writes another node's batch. The response has the index of its entry, or none if it was not appended.
    async fn propose(&self, batch: Entry) -> PeerResponse {
        match self.sequencer.submit(batch).await {
            WriteOutcome::Committed(index) => PeerResponse::Forward(Some(index)),
            WriteOutcome::Rejected => PeerResponse::Forward(None),
            WriteOutcome::Unknown => {
                PeerResponse::Failed("leadership was lost, or too many batches wait".to_owned())
            }
        }
    }
}
