//! Server side of the peer protocol: a listener and one task per connection.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::ReadPolicy;
use parking_lot::Mutex;
use serverv2_machine::Entry;
use tokio::io::{BufStream, split};
use tokio::sync::watch;
use tokio::task::{self, AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use super::intake::Intake;
use crate::consensus::Raft;
use crate::consensus::look;
use crate::consensus::pace::Pace;
use crate::consensus::stamp::stamp;
use crate::consensus::succession::Succession;
use crate::disk::Disk;
use crate::ground::{self, Listener, Stream};
use crate::membership::Leading;
use crate::state::log_clock::LogClock;
use crate::transport::armour::{self, Armour};
use crate::transport::frame::{self, FRAME_BYTES_MAX, Kind};
use crate::transport::handshake::{self, HandshakeError, Identity};
use crate::transport::lively::{self, at_work};
use crate::transport::message::{Request, Response};
use crate::transport::notices::Notices;
use crate::types::error::StopReason;
use crate::types::versions::{self, Versions};

/// Maximum number of concurrent peer connections. At the limit, a new one evicts the one that has been idle longest. A
/// seven-node cluster needs about 40.
pub const CONNECTIONS_MAX: usize = 256;
/// Maximum number of unauthenticated connections. At the limit, a new one evicts the oldest, so that idle
/// unauthenticated clients cannot lock peers out.
pub const STRANGERS_MAX: usize = 256;
/// Timeout for the handshake.
pub const HANDSHAKE_PATIENCE: Duration = Duration::from_secs(5);
/// Idle timeout for connections that have carried no log entries. The peer reconnects when it has something to send.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// Timeout for a peer's request to wait until an index is applied on this node.
const APPLY_PATIENCE: Duration = Duration::from_secs(2);
/// Upper limit on the timeout of a membership change.
const CHANGE_PATIENCE_MAX: Duration = Duration::from_secs(3600);
/// Delay after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves requests from peers.
pub(crate) struct Server {
    pub(crate) raft: Raft,
    pub(crate) own: Arc<Identity>,
    /// TLS for connections, if enabled.
    pub(crate) armour: Option<Arc<dyn Armour>>,
    pub(crate) disk: Disk,
    pub(crate) clock: Arc<LogClock>,
    pub(crate) succession: Succession,
    pub(crate) leading: Leading,
    pub(crate) notices: Arc<Notices>,
    pub(crate) pace: Arc<Pace>,
    pub(crate) intake: Intake,
}

/// Time of the last frame received on a connection.
type Heard = Arc<Mutex<Instant>>;

impl Server {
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
        let (mut strangers, mut peers) = (JoinSet::new(), JoinSet::new());
        // Pending handshakes, oldest first.
        let mut arrivals = VecDeque::new();
        let mut known: HashMap<task::Id, (AbortHandle, Heard)> = HashMap::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok(stream) => {
                        arrivals.retain(|arrival: &AbortHandle| !arrival.is_finished());
                        if arrivals.len() >= STRANGERS_MAX
                            && let Some(oldest) = arrivals.pop_front()
                        {
                            oldest.abort();
                        }
                        let server = self.clone();
                        arrivals.push_back(
                            strangers.spawn(async move { server.greet(stream).await }),
                        );
                    }
                    Err(error) => {
                        crate::seldom!(warn, error; %error, "failed to accept a peer connection");
                        sleep(ACCEPT_PAUSE).await;
                    }
                },
                Some(greeted) = strangers.join_next() => {
                    let Ok(Some((stream, node))) = greeted else { continue };
                    if peers.len() >= CONNECTIONS_MAX
                        && let Some((oldest, _)) = known.values().min_by_key(|(_, at)| *at.lock())
                    {
                        crate::seldom!(warn, node; peer = node, "too many peer connections; closing the one idle longest");
                        oldest.abort();
                    }
                    let heard = Arc::new(Mutex::new(Instant::now()));
                    let (server, at) = (self.clone(), heard.clone());
                    let serving = peers.spawn(async move { server.serve(stream, node, &at).await });
                    known.insert(serving.id(), (serving, heard));
                }
                Some(ended) = peers.join_next_with_id() => {
                    known.remove(&ended.map_or_else(|error| error.id(), |(id, ())| id));
                }
            }
        }
    }

    /// Performs the handshake. Returns the connection and the peer's node id on success.
    async fn greet(&self, stream: Stream) -> Option<(Stream, u64)> {
        let greeting = async {
            let mut stream = match &self.armour {
                Some(armour) => armour::answer(armour.as_ref(), stream).await?,
                None => stream,
            };
            let peer = handshake::answer(&mut stream, &self.own).await?;
            Ok((stream, peer.node))
        };
        match timeout(HANDSHAKE_PATIENCE, greeting).await {
            Ok(Ok(greeted)) => return Some(greeted),
            Ok(Err(HandshakeError::Io(error))) => {
                tracing::debug!(%error, "peer connection closed");
            }
            Ok(Err(error)) => crate::seldom!(warn, error; %error, "rejected a peer"),
            Err(_) => tracing::debug!("peer handshake timed out"),
        }
        None
    }

    async fn serve(&self, stream: Stream, peer: u64, heard: &Heard) {
        let mut appends = false;
        tokio::select! {
            ended = self.converse(BufStream::new(stream), peer, heard, &mut appends) => {
                if let Err(error) = ended {
                    tracing::debug!(peer, %error, "peer connection closed");
                }
            }
            () = self.removed(peer) => {
                tracing::info!(peer, "closing a connection from a removed node");
                return;
            }
        }
        if appends {
            self.succession.connection_lost(peer).await;
        }
    }

    /// Waits until the given peer is removed from the cluster.
    async fn removed(&self, peer: u64) {
        let mut changes = self.own.replica.membership_changes();
        while !self.own.has_removed(peer) {
            // Cannot fail: the replica owns the sender.
            let _ = changes.changed().await;
        }
    }

    /// Serves requests until the connection closes. Sets `appends` if the connection carried log entries.
    async fn converse(
        &self,
        stream: BufStream<Stream>,
        peer: u64,
        heard: &Heard,
        appends: &mut bool,
    ) -> io::Result<()> {
        let (mut reader, mut writer) = split(stream);
        let mut versions = Versions::first();
        let mut is_asked_for_signs = false;
        loop {
            let (kind, bytes) = {
                let reading = frame::read(&mut reader, FRAME_BYTES_MAX);
                tokio::pin!(reading);
                loop {
                    match timeout(SILENCE_MAX, &mut reading).await {
                        Ok(read) => break read?,
                        // Keep replication connections open, so that the next entries need not wait for a reconnect.
                        Err(_) if *appends => {}
                        Err(_) => return Ok(()),
                    }
                }
            };
            *heard.lock() = Instant::now();
            if kind != Kind::Request {
                return Err(frame::invalid("expected a request frame"));
            }
            let response = match Request::decode(&bytes) {
                Ok(Request::Introduce(theirs)) if versions::are_told() => {
                    let own = Versions::own();
                    match own.agree(&theirs, self.own.replica.level()) {
                        Ok(protocol) => {
                            versions = theirs;
                            is_asked_for_signs = protocol >= lively::SINCE_PROTOCOL;
                            Response::Introduced(own)
                        }
                        Err(why) => Response::Refused(why),
                    }
                }
                // Reply with `Failed`, which every build can decode.
                Ok(_) if let Err(why) = versions.follows(self.own.replica.level()) => {
                    let response = Response::Failed(why.clone());
                    frame::write(&mut writer, Kind::Response, &response.encode()).await?;
                    crate::seldom!(warn, why; peer, why, "rejected a peer");
                    return Ok(());
                }
                Ok(Request::Snapshot { vote, meta, head }) => {
                    tracing::info!(peer, "receiving a snapshot");
                    let (to, what) = ((&self.raft, &self.disk), (vote, meta, head));
                    let receiving = self.intake.receive(&mut reader, to, what);
                    at_work(&mut writer, is_asked_for_signs, receiving).await?
                }
                Ok(request) => {
                    *appends |= matches!(request, Request::Append(_));
                    at_work(&mut writer, is_asked_for_signs, self.answer(peer, request)).await
                }
                Err(why) => Response::Failed(why),
            };
            if let Response::Failed(why) = &response {
                crate::seldom!(warn, why; peer, why, "peer request failed");
            }
            frame::write(&mut writer, Kind::Response, &response.encode()).await?;
            if let Response::Refused(why) = response {
                crate::seldom!(warn, why; peer, why, "rejected a peer");
                return Ok(());
            }
        }
    }

    async fn answer(&self, peer: u64, request: Request) -> Response {
        let failed = |error: &dyn std::fmt::Display| Response::Failed(error.to_string());
        match request {
            Request::Append(request) => {
                let heard = ground::now();
                let _hearing = self.pace.hears(peer, heard);
                match self.raft.append_entries(request).await {
                    Ok(response) => {
                        if !matches!(response, openraft::raft::AppendEntriesResponse::HigherVote(_))
                        {
                            self.clock.heard(heard);
                        }
                        Response::Append(response)
                    }
                    Err(error) => failed(&error),
                }
            }
            Request::Vote { trial: false, request } => {
                self.raft.vote(request).await.map_or_else(|error| failed(&error), Response::Vote)
            }
            Request::Vote { trial: true, request } => self
                .raft
                .pre_vote(request)
                .await
                .map_or_else(|error| failed(&error), Response::Vote),
            Request::Forward(entry) => Response::Forward(self.propose(entry).await),
            Request::ReadIndex => {
                let index = self.raft.get_read_log_id(ReadPolicy::ReadIndex).await;
                Response::ReadIndex(index.ok().map(|(index, _)| index.log_id().index))
            }
            Request::AwaitApplied(index) => {
                let applied = self.own.replica.applied_at_least(index);
                Response::Applied(timeout(APPLY_PATIENCE, applied).await.is_ok())
            }
            Request::Transfer(request) => match self.raft.handle_transfer_leader(request).await {
                Ok(done) => {
                    if let Err(why) = &done {
                        tracing::info!(%why, "did not accept the leadership transfer");
                    }
                    Response::Transferred(done.is_ok())
                }
                Err(error) => failed(&error),
            },
            Request::Members => {
                let Leading { raft, peers, .. } = &self.leading;
                Response::Members(look::members(raft, &peers.own.replica, peers.own.node))
            }
            Request::Change { change, patience_ms } => {
                let patience = Duration::from_millis(patience_ms).min(CHANGE_PATIENCE_MAX);
                Response::Change(self.leading.change(change, patience).await)
            }
            Request::Notice(notice) => self.notices.answer(peer, &notice),
            Request::Snapshot { .. } | Request::Introduce(_) => {
                Response::Failed("unexpected message".to_owned())
            }
        }
    }

    /// Proposes another node's batch as a separate entry. Returns its index, or `None` if this node is not the leader.
    async fn propose(&self, entry: Entry) -> Option<u64> {
        let written = self.raft.client_write(stamp(entry, &self.clock)).await;
        written.ok().map(|written| written.log_id.index)
    }
}
