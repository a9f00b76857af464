//! openraft's network implementation. Each of its clients has its own [`PeerClient`].
//!
//! A peer that cannot be reached or sends an invalid reply is *unreachable*: openraft backs off and counts neither a
//! vote nor a pre-vote from it. A request that times out is retried immediately. A node never connects to itself,
//! because openraft never requests that.

use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{BoxStream, Stream, StreamExt as _};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use parking_lot::Mutex;
use serverv2_storage::StorageError;
use tokio::time::{Instant, sleep_until, timeout};

use super::snapshots::SnapshotReceivers;
use crate::disk::DiskSnapshot;
use crate::disk::stores::Stores;
use crate::disk::transfer::OutgoingSnapshot;
use crate::log_limit::OngoingCondition;
use crate::transport::append::{AppendRange, AppendResponse};
use crate::transport::client::{CallError, PeerClient};
use crate::transport::message::{PeerRequest, PeerResponse};
use crate::transport::peers::Peers;
use crate::types::codec;
use crate::types::{LogId, Member, TypeConfig, Vote};

/// Timeout for a follower to store entries. It is long so that a slow disk is not mistaken for a lost peer.
const APPEND_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for a peer to confirm that it has applied a snapshot.
const HAS_APPLIED_TIMEOUT: Duration = Duration::from_secs(3);
/// Delay before a snapshot is sent again that one of the two nodes could not read or store. It doubles up to the maximum.
const RESEND_DELAY: Duration = Duration::from_secs(1);
const RESEND_DELAY_MAX: Duration = Duration::from_secs(16);

/// Minimum time between heartbeats to a learner. openraft sends every peer a heartbeat for each read index, which every
/// node requests regularly, so their number would grow with the square of the cluster's size. Only voters confirm reads.
const LEARNER_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);

/// The reply to one append request, or the reason why there is none.
type AppendReply = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// Factory for openraft's network clients.
pub(crate) struct Network {
    peers: Peers,
    /// Connection state by peer, with one entry for every member there has ever been.
    reachability_by_peer: BTreeMap<u64, Arc<Reachability>>,
    /// The peers that are receiving snapshots.
    pub(crate) receivers: Arc<SnapshotReceivers>,
    /// The source of snapshots. Weak, so that shutdown does not wait for the holder of this reference.
    stores: Weak<Stores>,
}

/// openraft's network client for one peer.
pub(crate) struct RaftClient {
    client: PeerClient,
    stores: Weak<Stores>,
    reachability: Arc<Reachability>,
    receivers: Arc<SnapshotReceivers>,
    /// Position of a snapshot that was sent but not acknowledged.
    unacked_snapshot: Option<u64>,
    /// The delay after the last failed transfer, and whether it has yet to pass.
    resend_delay: Duration,
    is_resend_delayed: bool,
    /// Time of the last heartbeat, if this client sends heartbeats.
    heartbeat_at: Option<Instant>,
}

/// Tracks a peer's reachability, so that changes are logged instead of every failure.
#[derive(Default)]
pub(crate) struct Reachability {
    /// Active while the peer is unreachable or times out.
    outage: OngoingCondition,
    /// A connection kept from the last vote request, because another is likely to follow soon.
    spare: Mutex<Option<PeerClient>>,
}

impl Reachability {
    fn log_result<T>(&self, peer: u64, result: &Result<T, CallError>) {
        let error = match result {
            Ok(_) if self.outage.resolve() => {
                return tracing::info!(peer, "peer is reachable again");
            }
            Ok(_) => return,
            Err(error) => error,
        };
        let is_late = matches!(error, CallError::Timeout(_));
        let Some(times) = self.outage.occurred(&is_late) else { return };
        if is_late {
            tracing::warn!(peer, times, "peer timed out");
        } else {
            tracing::warn!(peer, times, %error, "peer is unreachable");
        }
    }
}

impl Network {
    /// Creates a network that uses these peers and reads snapshots from these stores.
    pub(crate) fn new(peers: Peers, stores: Weak<Stores>) -> Self {
        Self { peers, reachability_by_peer: BTreeMap::new(), receivers: Arc::default(), stores }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = RaftClient;

    async fn new_client(&mut self, target: u64, member: &Member) -> RaftClient {
        // Record the address now: the membership change that adds this member may not be applied yet, and may need this
        // member to commit.
        self.peers.address_book.set_pending(target, &member.address);
        let reachability = self.reachability_by_peer.entry(target).or_default().clone();
        let client = self.peers.lazy_client(target);
        let (stores, receivers) = (self.stores.clone(), self.receivers.clone());
        let (unacked_snapshot, resend_delay, heartbeat_at) = (None, Duration::ZERO, None);
        RaftClient {
            client,
            stores,
            reachability,
            receivers,
            unacked_snapshot,
            resend_delay,
            is_resend_delayed: false,
            heartbeat_at,
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, member: &Member) -> RaftClient {
        RaftClient { heartbeat_at: Some(Instant::now()), ..self.new_client(target, member).await }
    }
}

/// Returns the error for a reply that does not match the request.
fn unexpected_reply() -> Unreachable<TypeConfig> {
    Unreachable::new(&std::io::Error::other("the peer's reply does not match the request"))
}

/// Returns the error of a damaged entry that follows this position, if there is one.
fn damage_after(stores: &Weak<Stores>, last: Option<LogId>) -> Option<StorageError> {
    let (index, error) = stores.upgrade()?.log.damaged_entry()?;
    last.is_none_or(|last| last.index < index).then_some(error)
}

impl RaftNetworkV2<TypeConfig> for RaftClient {
    type SnapshotData = DiskSnapshot;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> AppendReply {
        let range = AppendRange::of(&request);
        match self.call(&PeerRequest::Append(request), APPEND_TIMEOUT).await {
            Ok(PeerResponse::Append(response)) if let Some(result) = range.result(response) => {
                Ok(result)
            }
            Ok(_) => Err(unexpected_reply().into()),
            Err(error) => Err(self.to_rpc_error(RPCTypes::AppendEntries, &error, &option)),
        }
    }

    /// Pipelines entries and commit index updates without waiting for replies.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, AppendReply>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let (peer, reachability) = (self.client.peer(), self.reachability.clone());
        let own = self.client.own().node;
        // openraft sends no further heartbeat until this one has ended.
        let timeout = if self.heartbeat_at.is_some() { option.hard_ttl() } else { APPEND_TIMEOUT };
        let to_rpc_error = move |error: &CallError| {
            to_rpc_error(RPCTypes::AppendEntries, error, own, option.hard_ttl())
        };
        let sent = Arc::<Mutex<VecDeque<AppendRange>>>::default();
        let in_flight = sent.clone();
        let requests = input.map(move |request| {
            in_flight.lock().push_back(AppendRange::of(&request));
            PeerRequest::Append(request)
        });
        let on_open = reachability.clone();
        let stores = if self.heartbeat_at.is_none() { self.stores.clone() } else { Weak::new() };
        Box::pin(async move {
            self.pace_heartbeat().await;
            let opened = self.client.pipeline(requests, timeout).await;
            if opened.is_err() {
                on_open.log_result(peer, &opened);
            }
            let replies = opened.map_err(|error| to_rpc_error(&error))?;
            let replies = replies.map(move |result| {
                reachability.log_result(peer, &result);
                match (result, sent.lock().pop_front()) {
                    // openraft purges no entry that is being replicated, so the stream has to end.
                    (Ok(PeerResponse::Append(AppendResponse::Success)), Some(range))
                        if range.previous == range.last
                            && let Some(error) = damage_after(&stores, range.last) =>
                    {
                        (false, Err(Unreachable::new(&error).into()))
                    }
                    (Ok(PeerResponse::Append(response)), Some(range))
                        if let Some(result) = range.result(response) =>
                    {
                        (response == AppendResponse::Success, Ok(result))
                    }
                    (Ok(_), _) => (false, Err(unexpected_reply().into())),
                    (Err(error), _) => (false, Err(to_rpc_error(&error))),
                }
            });
            // End the stream after a rejection, because the later requests cannot succeed.
            let replies = replies.scan(true, |is_open, (is_success, reply)| {
                let item = std::mem::replace(is_open, is_success).then_some(reply);
                std::future::ready(item)
            });
            Ok(replies.boxed())
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.request_vote(false, request, &option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.request_vote(true, request, &option).await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        match self.call(&PeerRequest::Transfer(request), option.hard_ttl()).await {
            Ok(PeerResponse::Transferred(true)) => Ok(Ok(())),
            Ok(_) => Err(unexpected_reply().into()),
            Err(error) => Err(self.to_rpc_error(RPCTypes::TransferLeader, &error, &option)),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: openraft::alias::SnapshotOf<TypeConfig, DiskSnapshot>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let mut cancel = std::pin::pin!(cancel);
        if self.is_resend_delayed {
            self.is_resend_delayed = false;
            if let Ok(closed) = timeout(self.resend_delay, &mut cancel).await {
                return Err(closed.into());
            }
            // This snapshot may be outdated by now, and openraft retries with the current one.
            return Err(Unreachable::new(&std::io::Error::other("the last transfer failed")).into());
        }
        let position = snapshot.meta.last_log_id.map_or(0, |last| last.index);
        if self.unacked_snapshot.take() == Some(position) && self.has_applied(position).await {
            return Ok(SnapshotResponse::new(vote));
        }
        let meta = codec::encode_snapshot_meta(&snapshot.meta);
        let outgoing = self.outgoing(snapshot.snapshot, position).await;
        let OutgoingSnapshot { header, parts } = match outgoing {
            Ok(outgoing) => outgoing,
            Err(error @ StorageError::Stopped(_)) => {
                tracing::debug!(peer = self.client.peer(), %error, "cannot send a snapshot now");
                return Err(Unreachable::new(&error).into());
            }
            Err(error) => return Err(self.on_snapshot_failed(&CallError::Snapshot(error))),
        };
        let started = Instant::now();
        let request = PeerRequest::Snapshot { vote, meta, header };
        let node = self.client.peer();
        self.receivers.on_started(node);
        let mut receiving =
            SnapshotTransferGuard { receivers: self.receivers.clone(), node, is_received: false };
        let sending = self.client.send_snapshot(&request, parts);
        tokio::select! {
            closed = cancel => Err(closed.into()),
            reply = sending => match reply {
                Ok(PeerResponse::Snapshot(response)) => {
                    receiving.is_received = true;
                    let ms = started.elapsed().as_millis();
                    tracing::info!(peer = node, raft.index = position, ms, "sent a snapshot");
                    Ok(response)
                }
                Ok(_) => Err(unexpected_reply().into()),
                Err(error) => {
                    self.unacked_snapshot = Some(position);
                    Err(self.on_snapshot_failed(&error))
                }
            },
        }
    }
}

/// Guard that marks a node as receiving a snapshot.
struct SnapshotTransferGuard {
    receivers: Arc<SnapshotReceivers>,
    node: u64,
    is_received: bool,
}

impl Drop for SnapshotTransferGuard {
    fn drop(&mut self) {
        if self.is_received {
            self.receivers.on_received(self.node);
        } else {
            self.receivers.on_failed(self.node);
        }
    }
}

impl RaftClient {
    /// Reports a failed transfer, and delays the next one unless only the connection has failed.
    fn on_snapshot_failed(&mut self, error: &CallError) -> StreamingError<TypeConfig> {
        let peer = self.client.peer();
        self.receivers.set_failure(peer, error.to_string());
        if matches!(error, CallError::Failed(..) | CallError::Snapshot(_)) {
            self.resend_delay = (2 * self.resend_delay).clamp(RESEND_DELAY, RESEND_DELAY_MAX);
            self.is_resend_delayed = true;
        }
        crate::log_limited!(warn, error; peer, %error, "failed to send a snapshot; retrying");
        Unreachable::new(error).into()
    }

    /// Delays a heartbeat to a learner. openraft merges the heartbeats that become due meanwhile.
    async fn pace_heartbeat(&mut self) {
        let Some(last) = self.heartbeat_at else { return };
        let roster = self.client.own().shared_state.roster();
        if roster.members.membership().non_write_voter_ids().any(|id| id == self.client.peer()) {
            sleep_until(last + LEARNER_HEARTBEAT_INTERVAL).await;
        }
        self.heartbeat_at = Some(Instant::now());
    }

    async fn outgoing(
        &mut self,
        snapshot: DiskSnapshot,
        position: u64,
    ) -> Result<OutgoingSnapshot, StorageError> {
        match snapshot {
            DiskSnapshot::File(file) => {
                let stopping = || StorageError::Stopped("this node is shutting down".to_owned());
                OutgoingSnapshot::read(self.stores.upgrade().ok_or_else(stopping)?, file, position)
                    .await
            }
            #[cfg(feature = "simulation")]
            DiskSnapshot::Simulated(image) => Ok(image.outgoing()),
        }
    }

    async fn call(
        &mut self,
        request: &PeerRequest,
        timeout: Duration,
    ) -> Result<PeerResponse, CallError> {
        let result = self.client.call(request, timeout).await;
        self.reachability.log_result(self.client.peer(), &result);
        result
    }

    /// Returns whether the peer has applied everything up to this position.
    async fn has_applied(&mut self, position: u64) -> bool {
        let result = self.call(&PeerRequest::AwaitApplied(position), HAS_APPLIED_TIMEOUT).await;
        matches!(result, Ok(PeerResponse::Applied(true)))
    }

    async fn request_vote(
        &mut self,
        is_pre_vote: bool,
        request: VoteRequest<TypeConfig>,
        option: &RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let spare = self.reachability.spare.lock().take();
        if let Some(spare) = spare {
            self.client = spare;
        }
        let is_transfer = request.leadership_transfer_from.is_some();
        let request = PeerRequest::Vote { pre_vote: is_pre_vote, is_transfer, request };
        match self.call(&request, option.hard_ttl()).await {
            Ok(PeerResponse::Vote(response)) => {
                let next = self.client.unconnected();
                *self.reachability.spare.lock() = Some(std::mem::replace(&mut self.client, next));
                Ok(response)
            }
            Ok(_) => Err(unexpected_reply().into()),
            Err(error) => Err(self.to_rpc_error(RPCTypes::Vote, &error, option)),
        }
    }

    /// Converts a failed call to an openraft error.
    fn to_rpc_error(
        &self,
        action: RPCTypes,
        error: &CallError,
        option: &RPCOption,
    ) -> RPCError<TypeConfig> {
        to_rpc_error(action, error, self.client.own().node, option.hard_ttl())
    }
}

fn to_rpc_error(
    action: RPCTypes,
    error: &CallError,
    id: u64,
    timeout: Duration,
) -> RPCError<TypeConfig> {
    match error {
        CallError::Timeout(target) => Timeout { action, id, target: *target, timeout }.into(),
        _ => Unreachable::new(error).into(),
    }
}
