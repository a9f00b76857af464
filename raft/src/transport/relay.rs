//! The relay: one-way messages between nodes that bypass the Raft log, on one pipelined connection to each peer.
//!
//! While that connection is broken, messages go through the leader, which reaches every live node. Around such a break
//! they can be lost, repeated or reordered, so a sender repeats what it still needs.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use serverv2_machine::NodeId;
use serverv2_platform::shares;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{sleep, timeout};

use super::client::{CallError, PeerClient};
use super::frame::FRAME_BYTES_MAX;
use super::message::{PeerRequest, RelayMessage};
use super::peers::Peers;

/// Maximum size of a message. A larger one is dropped.
pub const RELAY_BYTES_MAX: usize = FRAME_BYTES_MAX - 1024;

/// Maximum number of messages on the wire to one peer. Further ones wait.
const IN_FLIGHT_MAX: usize = 1024;

/// The size that each message counts for besides its body.
const OVERHEAD_BYTES: usize = 256;

/// Time after which a connection without a response counts as broken, in addition to some round trips.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);

/// Time without a message after which a connection is checked before its next use.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Delay between attempts to restore a broken connection.
const RECONNECT_DELAY: Duration = Duration::from_millis(100);

/// Handles a message from another node. It runs on the consensus runtime, and must neither block nor read the state.
pub type RelayHandler = Box<dyn Fn(NodeId, &Arc<[u8]>) + Send + Sync>;

/// A message, and its share of the limit on queued bytes.
type Queued = (RelayMessage, OwnedSemaphorePermit);

/// The sending side of the connection to one peer.
struct Link {
    queue: mpsc::UnboundedSender<Queued>,
    /// A message that does not fit is dropped.
    free_bytes: Arc<Semaphore>,
    is_broken: AtomicBool,
}

/// This node's handler, and its links.
pub(crate) struct Relay {
    peers: Option<Peers>,
    leader: Box<dyn Fn() -> Option<u64> + Send + Sync>,
    runtime: Handle,
    handler: OnceLock<RelayHandler>,
    /// Bounded by the number of nodes that were ever members.
    links: Mutex<BTreeMap<u64, Arc<Link>>>,
}

impl Relay {
    /// Creates a relay whose tasks run on the current runtime.
    pub(crate) fn new(
        peers: Option<Peers>,
        leader: impl Fn() -> Option<u64> + Send + Sync + 'static,
    ) -> Arc<Self> {
        let (handler, links) = Default::default();
        Arc::new(Self {
            peers,
            leader: Box::new(leader),
            runtime: Handle::current(),
            handler,
            links,
        })
    }

    /// Installs the handler, unless there is one.
    pub(crate) fn set_handler(&self, handler: RelayHandler) {
        self.handler.get_or_init(|| handler);
    }

    /// Passes a message to this node's handler, or sends it towards its recipient.
    pub(crate) fn route(self: &Arc<Self>, message: RelayMessage) {
        let Some(peers) = self.peers.as_ref().filter(|it| it.own.node != message.to) else {
            return self
                .handler
                .get()
                .iter()
                .for_each(|it| it(NodeId(message.from), &message.body));
        };
        let Some(direct) = self.link(peers, message.to) else { return };
        let detour = direct.is_broken.load(Ordering::Relaxed).then(|| self.detour(peers, &message));
        detour.flatten().unwrap_or(direct).send(message);
    }

    /// Returns the link to the leader, if this node's own message can take it instead of the direct one.
    fn detour(self: &Arc<Self>, peers: &Peers, message: &RelayMessage) -> Option<Arc<Link>> {
        let leader = (self.leader)().filter(|it| ![message.from, message.to].contains(it))?;
        self.link(peers, leader).filter(|_| message.from == peers.own.node)
    }

    fn link(self: &Arc<Self>, peers: &Peers, to: u64) -> Option<Arc<Link>> {
        let mut links = self.links.lock();
        if let Some(link) = links.get(&to) {
            return Some(link.clone());
        }
        let (client, (queue, queued)) = (peers.client(to)?, mpsc::unbounded_channel());
        let free_bytes = Arc::new(Semaphore::new(shares::RELAY.bytes().max(FRAME_BYTES_MAX)));
        let link = Arc::new(Link { queue, free_bytes, is_broken: AtomicBool::new(false) });
        self.runtime.spawn(self.clone().run_link(peers.clone(), client, link.clone(), queued));
        links.insert(to, link.clone());
        Some(link)
    }

    /// Serves a link until its connection breaks and the peer is marked dead.
    async fn run_link(
        self: Arc<Self>,
        peers: Peers,
        mut client: PeerClient,
        link: Arc<Link>,
        mut queue: mpsc::UnboundedReceiver<Queued>,
    ) {
        let (peer, unanswered) = (client.peer(), Mutex::new(VecDeque::new()));
        let max_wait = || RESPONSE_TIMEOUT + peers.own.rtts.first_request(peer);
        while let Some(first) = queue.recv().await {
            unanswered.lock().push_back(first);
            let Err(error) = transmit(&mut client, &mut queue, &unanswered, max_wait()).await
            else {
                continue;
            };
            tracing::debug!(peer, %error, "the relay to a peer is broken");
            link.is_broken.store(true, Ordering::Relaxed);
            while link.is_broken.load(Ordering::Relaxed) {
                let lost = std::mem::take(&mut *unanswered.lock());
                for (message, _) in
                    lost.into_iter().chain(std::iter::from_fn(|| queue.try_recv().ok()))
                {
                    // A message that is already on its detour would return to this queue for ever.
                    if message.to == peer
                        && let Some(detour) = self.detour(&peers, &message)
                    {
                        detour.send(message);
                    }
                }
                if !peers.own.shared_state.liveness().is_live(NodeId(peer)) {
                    self.links.lock().remove(&peer);
                    return;
                }
                sleep(RECONNECT_DELAY).await;
                link.is_broken.store(client.ensure_connected().await.is_err(), Ordering::Relaxed);
            }
        }
    }
}

impl Link {
    fn send(&self, message: RelayMessage) {
        let bytes = u32::try_from(message.body.len() + OVERHEAD_BYTES)
            .ok()
            .filter(|_| message.body.len() <= RELAY_BYTES_MAX);
        match bytes.and_then(|bytes| self.free_bytes.clone().try_acquire_many_owned(bytes).ok()) {
            Some(share) => _ = self.queue.send((message, share)),
            None => tracing::debug!(
                peer = message.to,
                "dropped a message that exceeds the relay's limits"
            ),
        }
    }
}

/// Sends the one unanswered message, and then the queued ones until none has come for a while.
async fn transmit(
    client: &mut PeerClient,
    queue: &mut mpsc::UnboundedReceiver<Queued>,
    unanswered: &Mutex<VecDeque<Queued>>,
    max_wait: Duration,
) -> Result<(), CallError> {
    let peer = client.peer();
    timeout(max_wait, client.ensure_connected()).await.map_err(|_| CallError::Timeout(peer))??;
    let first = unanswered.lock().front().map(|(message, _)| message.clone());
    let later = stream::unfold(queue, async |queue| {
        let (message, share) = timeout(IDLE_TIMEOUT, queue.recv()).await.ok()??;
        unanswered.lock().push_back((message.clone(), share));
        Some((message, queue))
    });
    let requests = stream::iter(first).chain(later).map(PeerRequest::Relay).boxed();
    let mut responses = client.pipeline_up_to(IN_FLIGHT_MAX, requests, max_wait).await?;
    while let Some(response) = responses.next().await {
        response?;
        unanswered.lock().pop_front();
    }
    Ok(())
}
