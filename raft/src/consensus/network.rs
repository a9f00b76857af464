//! openraft's network implementation. Each of its clients has its own [`Link`].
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
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use parking_lot::Mutex;
use serverv2_storage::StorageError;
use tokio::time::Instant;

use super::snapshots::Receivers;
use crate::disk::Shot;
use crate::disk::pieces::Outgoing;
use crate::disk::stores::Stores;
use crate::lasting::Lasting;
use crate::transport::link::{CallError, Link};
use crate::transport::message::{Request, Response};
use crate::transport::peers::Peers;
use crate::types::codec;
use crate::types::{LogId, Member, TypeConfig, Vote};

/// Timeout for a follower to store entries. It is long so that a slow disk is not mistaken for a lost peer.
const APPEND_PATIENCE: Duration = Duration::from_secs(2);
/// Timeout for a heartbeat reply, on top of twice the round-trip time. It allows for a busy peer.
const HEARTBEAT_PATIENCE: Duration = Duration::from_millis(150);
/// Timeout for a peer to confirm that it has applied a snapshot.
const HAS_PATIENCE: Duration = Duration::from_secs(3);

/// Result of one append request in a stream.
type Appended = Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// Factory for openraft's network clients.
pub(crate) struct Network {
    peers: Peers,
    /// Connection state by peer, with one entry for every member there has ever been.
    reaches: BTreeMap<u64, Arc<Reach>>,
    /// The peers that are receiving snapshots.
    pub(crate) receivers: Arc<Receivers>,
    /// The source of snapshots. Weak, so that shutdown does not wait for the holder of this reference.
    stores: Weak<Stores>,
}

/// openraft's network client for one peer.
pub(crate) struct Peer {
    link: Link,
    stores: Weak<Stores>,
    reach: Arc<Reach>,
    receivers: Arc<Receivers>,
    /// Position of a snapshot that was sent but not acknowledged.
    unanswered: Option<u64>,
}

/// Tracks a peer's reachability, so that changes are logged instead of every failure.
#[derive(Default)]
pub(crate) struct Reach {
    /// Active while the peer is unreachable or times out.
    trouble: Lasting,
    /// A connection kept from the last vote request, because another is likely to follow soon.
    spare: Mutex<Option<Link>>,
}

impl Reach {
    fn tell<T>(&self, peer: u64, called: &Result<T, CallError>) {
        let error = match called {
            Ok(_) if self.trouble.over() => {
                return tracing::info!(peer, "peer is reachable again");
            }
            Ok(_) => return,
            Err(error) => error,
        };
        let is_late = matches!(error, CallError::Late(_));
        let Some(times) = self.trouble.met(&is_late) else { return };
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
        Self { peers, reaches: BTreeMap::new(), receivers: Arc::default(), stores }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, member: &Member) -> Peer {
        // Record the address now: the membership change that adds this member may not be applied yet, and may need this
        // member to commit.
        self.peers.places.told(target, &member.address);
        let reach = self.reaches.entry(target).or_default().clone();
        let link = self.peers.link_once_known(target);
        let (stores, receivers) = (self.stores.clone(), self.receivers.clone());
        Peer { link, stores, reach, receivers, unanswered: None }
    }
}

/// Returns the error for a reply that does not match the request.
fn foreign() -> Unreachable<TypeConfig> {
    Unreachable::new(&std::io::Error::other("the peer's reply does not match the request"))
}

impl RaftNetworkV2<TypeConfig> for Peer {
    type SnapshotData = Shot;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>> {
        let is_heartbeat = request.entries.is_empty();
        let answered = if is_heartbeat {
            self.beat(&Request::Append(request)).await
        } else {
            self.call(&Request::Append(request), APPEND_PATIENCE).await
        };
        match answered {
            Ok(Response::Append(response)) => Ok(response),
            Ok(_) => Err(foreign().into()),
            Err(error) => Err(self.lost(RPCTypes::AppendEntries, &error, &option)),
        }
    }

    /// Pipelines entries and commit index updates without waiting for replies.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Appended>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let (peer, reach) = (self.link.peer(), self.reach.clone());
        let own = self.link.own().node;
        let lost =
            move |error: &CallError| lost(RPCTypes::AppendEntries, error, own, option.hard_ttl());
        let sent = Arc::<Mutex<VecDeque<[Option<LogId>; 2]>>>::default();
        let asked = sent.clone();
        let questions = input.map(move |request| {
            let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
            asked.lock().push_back([request.prev_log_id, last]);
            Request::Append(request)
        });
        let tell = reach.clone();
        Box::pin(async move {
            let opened = self.link.pipeline(questions, APPEND_PATIENCE).await;
            if opened.is_err() {
                tell.tell(peer, &opened);
            }
            let answers = opened.map_err(|error| lost(&error))?;
            let answers = answers.map(move |answered| {
                reach.tell(peer, &answered);
                match (answered, sent.lock().pop_front()) {
                    (Ok(Response::Append(response)), Some([before, last])) => {
                        let is_whole = response.is_success();
                        (is_whole, Ok(response.into_stream_result(before, last)))
                    }
                    (Ok(_), _) => (false, Err(foreign().into())),
                    (Err(error), _) => (false, Err(lost(&error))),
                }
            });
            // End the stream after a rejection, because the later requests cannot succeed.
            let answers = answers.scan(true, |goes_on, (is_whole, answer)| {
                let told = std::mem::replace(goes_on, is_whole).then_some(answer);
                std::future::ready(told)
            });
            Ok(answers.boxed())
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.ask_vote(false, request, &option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.ask_vote(true, request, &option).await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        match self.call(&Request::Transfer(request), option.hard_ttl()).await {
            Ok(Response::Transferred(true)) => Ok(Ok(())),
            Ok(_) => Err(foreign().into()),
            Err(error) => Err(self.lost(RPCTypes::TransferLeader, &error, &option)),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: openraft::alias::SnapshotOf<TypeConfig, Shot>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let position = snapshot.meta.last_log_id.map_or(0, |last| last.index);
        if self.unanswered.take() == Some(position) && self.has(position).await {
            return Ok(SnapshotResponse::new(vote));
        }
        let meta = codec::encode_snapshot_meta(&snapshot.meta);
        let Outgoing { head, parts } = match self.outgoing(&snapshot.snapshot, position) {
            Ok(outgoing) => outgoing,
            Err(error) => {
                tracing::debug!(peer = self.link.peer(), %error, "cannot send a snapshot now");
                return Err(Unreachable::new(&error).into());
            }
        };
        let began = Instant::now();
        let request = Request::Snapshot { vote, meta, head };
        let node = self.link.peer();
        self.receivers.begins(node);
        let mut receiving = Receiving { receivers: self.receivers.clone(), node, got_it: false };
        let sending = self.link.send_snapshot(&request, parts);
        tokio::select! {
            closed = cancel => Err(closed.into()),
            answer = sending => match answer {
                Ok(Response::Snapshot(response)) => {
                    receiving.got_it = true;
                    let ms = began.elapsed().as_millis();
                    tracing::info!(peer = node, raft.index = position, ms, "sent a snapshot");
                    Ok(response)
                }
                Ok(_) => Err(foreign().into()),
                Err(error) => {
                    tracing::info!(peer = node, %error, "sent a snapshot but got no reply");
                    self.unanswered = Some(position);
                    Err(Unreachable::new(&error).into())
                }
            },
        }
    }
}

/// Guard that marks a node as receiving a snapshot.
struct Receiving {
    receivers: Arc<Receivers>,
    node: u64,
    got_it: bool,
}

impl Drop for Receiving {
    fn drop(&mut self) {
        if self.got_it {
            self.receivers.got_it(self.node);
        } else {
            self.receivers.lost(self.node);
        }
    }
}

impl Peer {
    fn outgoing(&self, snapshot: &Shot, position: u64) -> Result<Outgoing, StorageError> {
        match snapshot {
            Shot::File(file) => {
                let stopping = || StorageError::Stopped("this node is shutting down".to_owned());
                Outgoing::read(&self.stores.upgrade().ok_or_else(stopping)?, file, position)
            }
            #[cfg(feature = "simulation")]
            Shot::Simulated(image) => Ok(image.outgoing()),
        }
    }

    async fn call(&mut self, request: &Request, patience: Duration) -> Result<Response, CallError> {
        let called = self.link.call(request, patience).await;
        self.reach.tell(self.link.peer(), &called);
        called
    }

    /// Sends a heartbeat. The reply costs the peer no work, so it arrives within about one round trip or is lost.
    async fn beat(&mut self, request: &Request) -> Result<Response, CallError> {
        let connected = self.link.be_connected().await;
        if connected.is_err() {
            self.reach.tell(self.link.peer(), &connected);
        }
        connected?;
        let (peer, distances) = (self.link.peer(), &self.link.own().distances);
        let patience = HEARTBEAT_PATIENCE + 2 * distances.there_and_back(peer);
        let asked = Instant::now();
        let answered = self.call(request, patience).await;
        if answered.is_ok() {
            self.link.own().distances.measured(peer, asked.elapsed());
        }
        answered
    }

    /// Returns whether the peer has applied everything up to this position.
    async fn has(&mut self, position: u64) -> bool {
        let asked = self.call(&Request::AwaitApplied(position), HAS_PATIENCE).await;
        matches!(asked, Ok(Response::Applied(true)))
    }

    async fn ask_vote(
        &mut self,
        trial: bool,
        request: VoteRequest<TypeConfig>,
        option: &RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let spare = self.reach.spare.lock().take();
        if let Some(spare) = spare {
            self.link = spare;
        }
        match self.call(&Request::Vote { trial, request }, option.hard_ttl()).await {
            Ok(Response::Vote(response)) => {
                let next = self.link.unconnected();
                *self.reach.spare.lock() = Some(std::mem::replace(&mut self.link, next));
                Ok(response)
            }
            Ok(_) => Err(foreign().into()),
            Err(error) => Err(self.lost(RPCTypes::Vote, &error, option)),
        }
    }

    /// Converts a failed call to an openraft error.
    fn lost(
        &self,
        action: RPCTypes,
        error: &CallError,
        option: &RPCOption,
    ) -> RPCError<TypeConfig> {
        lost(action, error, self.link.own().node, option.hard_ttl())
    }
}

fn lost(action: RPCTypes, error: &CallError, id: u64, timeout: Duration) -> RPCError<TypeConfig> {
    match error {
        CallError::Late(target) => Timeout { action, id, target: *target, timeout }.into(),
        _ => Unreachable::new(error).into(),
    }
}
