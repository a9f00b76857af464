//! The messages that nodes relay about battles with an owner, and about deadlines. Any of them can be lost or repeated.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serverv2_machine::{Checkpoint, NodeId, RequestId, RoomId, Seat, with_fields_of};
use serverv2_platform::shares;
use serverv2_raft::{Cluster, RELAY_BYTES_MAX};
use tokio::sync::{Notify, oneshot};
use tokio::time::{sleep, timeout};
use tracing::debug;

use super::checkpoints::WaitingCheckpoints;
use super::ended::ENDING_TIMEOUT;
use super::forward::{ForwardedChoice, PendingChoices, Verdict};
use super::rebuild::Source;
use super::transcripts::Transcripts;
use crate::engine::Viewer;
use crate::engine::owned::{CurrentViews, Transcript, TranscriptKey};
use crate::engines::Engines;
use crate::host::mailbox::Mailboxes;
use crate::host::witness::Witness;
use crate::host::work::{QueryKind, ReplicaQuery};
use crate::replica::Replica;

/// Time for which a node waits for a transcript or a copy. It then runs the rules itself.
pub(super) const OWNER_TIMEOUT: Duration = Duration::from_secs(2);

/// Time for which a request for the spectators' view holds.
pub(super) const SPECTATOR_LEASE: Duration = Duration::from_secs(15);

/// Time before the first request for a missing transcript, which is usually under way. It doubles after each request.
const FETCH_DELAY: Duration = Duration::from_millis(20);

/// Interval between checks of the replicated state while waiting for a change that may have no effect on this node.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A message about one room, in peer protocol 4. Append-only.
#[derive(Serialize, Deserialize)]
pub(super) enum Message {
    /// To the owner.
    Choice(ForwardedChoice),
    /// To the player's node, unless it finds the choice in the Raft log.
    Verdict(RequestId, Verdict),
    /// The transcript follows.
    Transcript(TranscriptKey),
    /// Asks for a transcript again.
    Fetch(TranscriptKey),
    /// Asks for the transcripts of the next [`SPECTATOR_LEASE`], with the spectators' view.
    Spectate,
    /// Asks the owner for the battle as it is now.
    Describe { id: RequestId, needs_copy: bool },
    /// The answer, if the owner has a replica.
    Description(RequestId, Option<Description>),
    /// Asks any node for an empty `Description`, which follows the choices that it has forwarded. It waits until
    /// the players whose deadline follows this input have used up their time by its stopwatches.
    Ping { id: RequestId, after: u32 },
    /// Asks any node for a player's last messages of a battle that is over.
    RenderEnding(RequestId, EndingRequest),
    /// The answer as JSON, if that node has a replica or can run the rules.
    Ending(RequestId, Option<String>),
}

/// Carries the whole battle, because its room may have been removed.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct EndingRequest {
    pub(super) source: Source,
    pub(super) seat: Seat,
    pub(super) cursor: Option<u64>,
}

/// Those who wait for other nodes' answers.
type Waiters<T> = Mutex<HashMap<RequestId, oneshot::Sender<Option<T>>>>;

fn answer<T>(waiters: &Waiters<T>, id: RequestId, answer: Option<T>) {
    if let Some(waiter) = waiters.lock().remove(&id) {
        _ = waiter.send(answer);
    }
}

/// A battle as its owner has it.
#[derive(Serialize, Deserialize)]
pub(in crate::host) struct Description {
    /// The replica without the rules' state, if it was requested and the battle is running.
    pub(super) copy: Option<Checkpoint>,
    pub(in crate::host) views: CurrentViews,
}

/// A message has the fields of the cluster's feature level. One that crosses a raise may be lost.
fn encode(cluster: &Cluster, value: &impl Serialize) -> Arc<[u8]> {
    let encode = || bincode::serde::encode_to_vec(value, bincode::config::standard());
    with_fields_of(cluster.level(), encode).unwrap_or_default().into()
}

fn decode<T: DeserializeOwned>(cluster: &Cluster, bytes: &[u8]) -> Option<T> {
    let config = bincode::config::standard().with_limit::<{ 4 * RELAY_BYTES_MAX }>();
    let decoded =
        with_fields_of(cluster.level(), || bincode::serde::decode_from_slice(bytes, config));
    decoded
        .inspect_err(|error| debug!(%error, "cannot decode a relayed message"))
        .ok()
        .map(|(value, _)| value)
}

/// This node's end of the relay.
pub(in crate::host) struct Exchange {
    pub(in crate::host) cluster: Cluster,
    pub(super) runtime: tokio::runtime::Handle,
    pub(super) engines: Engines,
    pub(in crate::host) witness: Arc<Witness>,
    pub(in crate::host) checkpoints: WaitingCheckpoints,
    mailboxes: Mailboxes,
    pub(super) choices: PendingChoices,
    pub(super) transcripts: Mutex<Transcripts>,
    transcript_arrived: Notify,
    owner_changed: Notify,
    /// The end of each lease. Every node has a limit on the battles that it shows to spectators.
    spectators: Mutex<BTreeMap<(RoomId, NodeId), Instant>>,
    descriptions: Waiters<Description>,
    pub(super) endings: Waiters<String>,
}

impl Exchange {
    pub(in crate::host) fn start(
        cluster: &Cluster,
        engines: &Engines,
        mailboxes: Mailboxes,
    ) -> Arc<Self> {
        let (choices, transcripts, transcript_arrived, owner_changed, spectators, descriptions) =
            Default::default();
        let exchange = Arc::new(Self {
            cluster: cluster.clone(),
            runtime: tokio::runtime::Handle::current(),
            engines: engines.clone(),
            witness: Witness::start(cluster),
            checkpoints: WaitingCheckpoints::default(),
            mailboxes,
            choices,
            transcripts,
            transcript_arrived,
            owner_changed,
            spectators,
            descriptions,
            endings: Mutex::default(),
        });
        let weak = Arc::downgrade(&exchange);
        cluster.listen_to_relay(Box::new(move |from, bytes| {
            weak.upgrade().iter().for_each(|exchange| exchange.receive(from, bytes));
        }));
        exchange
    }

    pub(super) fn send(&self, to: NodeId, room: RoomId, message: &Message) {
        self.cluster.relay(to, encode(&self.cluster, &(room, message)));
    }

    /// A choice for this node goes straight to its worker. Without memory for it, it is dropped, and will be sent again.
    pub(super) fn send_choice(&self, to: NodeId, room: RoomId, choice: ForwardedChoice) {
        if to != self.cluster.node() {
            self.send(to, room, &Message::Choice(choice));
        } else if let Some(choice) = choice.charged(&shares::MAILBOXES) {
            self.mailboxes.of(room).write(room, |work| work.add_choice(choice));
        }
    }

    fn receive(self: &Arc<Self>, from: NodeId, bytes: &Arc<[u8]>) {
        let Some((room, message)) = decode::<(RoomId, Message)>(&self.cluster, bytes) else {
            return;
        };
        match message {
            Message::Choice(choice) => self.send_choice(self.cluster.node(), room, choice),
            Message::Verdict(id, verdict) => self.choices.answer(id, verdict),
            Message::Transcript(key) => {
                self.transcripts.lock().insert((room, key), bytes.clone(), Instant::now());
                self.transcript_arrived.notify_waiters();
            }
            Message::Fetch(key) => {
                let found = self.transcripts.lock().get((room, key));
                found.into_iter().for_each(|message| self.cluster.relay(from, message));
            }
            Message::Spectate => {
                let (mut leases, now) = (self.spectators.lock(), Instant::now());
                if leases.insert((room, from), now + SPECTATOR_LEASE).is_none() {
                    leases.retain(|_, until| *until > now);
                }
            }
            Message::Describe { id, needs_copy } => {
                let exchange = self.clone();
                let query = move |replica: Option<&mut Replica>| {
                    let description = replica.and_then(|it| exchange.description(it, needs_copy));
                    exchange.send(from, room, &Message::Description(id, description));
                };
                self.query(room, QueryKind::Any, query);
            }
            Message::Ping { id, after } => {
                let exchange = self.clone();
                let answer = async move {
                    exchange.witness.confirm_deadline(room, after).await;
                    exchange.send(from, room, &Message::Description(id, None));
                };
                self.runtime.spawn(async { _ = timeout(OWNER_TIMEOUT, answer).await });
            }
            Message::Description(id, description) => answer(&self.descriptions, id, description),
            Message::RenderEnding(id, request) => {
                let exchange = self.clone();
                let answer = async move {
                    let ending = exchange.render_ending(request).await;
                    let json = ending.and_then(|it| serde_json::to_string(&it).ok());
                    exchange.send(from, room, &Message::Ending(id, json));
                };
                self.runtime.spawn(async { _ = timeout(ENDING_TIMEOUT, answer).await });
            }
            Message::Ending(id, json) => answer(&self.endings, id, json),
        }
    }

    /// See [`BattleHost::query`](crate::host::BattleHost::query).
    pub(in crate::host) fn query(
        &self,
        room: RoomId,
        kind: QueryKind,
        query: impl FnOnce(Option<&mut Replica>) + Send + 'static,
    ) {
        let query = ReplicaQuery { kind, run: Box::new(query) };
        // A rejected query is dropped here, after the mailbox lock is released.
        let _rejected = self.mailboxes.of(room).write(room, |work| work.add_query(query));
    }

    pub(super) fn description(&self, replica: &Replica, needs_copy: bool) -> Option<Description> {
        let spectator = self.spectator_nodes(replica.room()).first().map(|_| Viewer::Spectator);
        let views = replica.battle().owned()?.current_views(spectator.as_slice());
        let is_complete = replica.is_sound() && replica.has_rules() && replica.trouble().is_none();
        is_complete
            .then(|| Description { copy: needs_copy.then(|| replica.copy()).flatten(), views })
    }

    fn spectator_nodes(&self, room: RoomId) -> Vec<NodeId> {
        let leases = self.spectators.lock();
        let of_room = leases.range((room, NodeId(0))..=(room, NodeId(u64::MAX)));
        of_room.filter(|(_, until)| **until > Instant::now()).map(|((_, node), _)| *node).collect()
    }

    /// Returns the viewers whose views the owner computes besides those of the seats.
    pub(super) fn viewers(&self, replica: &Replica) -> Vec<Viewer> {
        let mut viewers = replica.viewers();
        viewers.extend(self.spectator_nodes(replica.room()).first().map(|_| Viewer::Spectator));
        viewers
    }

    /// Sends a transcript to the nodes with a player or spectator, and keeps it for those that miss it. `player_nodes` get
    /// it too, and are replaced by the current ones.
    pub(super) fn publish(
        &self,
        room: RoomId,
        (key, transcript): (TranscriptKey, &Transcript),
        player_nodes: &mut Vec<NodeId>,
    ) {
        let mut nodes = self.spectator_nodes(room);
        if self.cluster.has_peers() {
            nodes.append(player_nodes);
            self.cluster.read(|machine, _| {
                let seats = machine.room(room).into_iter().flat_map(|it| it.seats);
                player_nodes
                    .extend(seats.filter_map(|seat| Some(machine.session(seat.session)?.node)));
            });
            nodes.extend(player_nodes.iter().chain([&self.cluster.node()]));
        }
        nodes.sort();
        nodes.dedup();
        if !nodes.is_empty() {
            let message = encode(&self.cluster, &(room, Message::Transcript(key), transcript));
            nodes.into_iter().for_each(|node| self.cluster.relay(node, message.clone()));
        }
    }

    pub(super) fn transcript(&self, room: RoomId, key: TranscriptKey) -> Option<Transcript> {
        let message = self.transcripts.lock().get((room, key))?;
        decode::<(RoomId, Message, Transcript)>(&self.cluster, &message)
            .map(|(_, _, transcript)| transcript)
    }

    /// Asks the owner for a transcript until it arrives. Returns `false` after [`OWNER_TIMEOUT`].
    pub(super) async fn fetch(&self, owner: NodeId, room: RoomId, key: TranscriptKey) -> bool {
        let arrival = async {
            loop {
                let arrived = self.transcript_arrived.notified();
                if self.transcripts.lock().get((room, key)).is_some() {
                    return;
                }
                arrived.await;
            }
        };
        let requests = async {
            for delay in std::iter::successors(Some(FETCH_DELAY), |it| Some(*it * 2)) {
                sleep(delay).await;
                self.send(owner, room, &Message::Fetch(key));
            }
        };
        tokio::select! {
            () = arrival => true,
            _ = timeout(OWNER_TIMEOUT, requests) => false,
        }
    }

    /// Asks the owner for the battle as it is now. Returns `None` if it has no replica, or after [`OWNER_TIMEOUT`].
    pub(in crate::host) async fn describe(
        &self,
        room: RoomId,
        needs_copy: bool,
    ) -> Option<Description> {
        let answer = self.ask(&self.descriptions, self.owner_of(room)?, room, |id| {
            Message::Describe { id, needs_copy }
        });
        let answer = async {
            let description = answer.await.ok()??;
            // A node shows nothing that it has not applied.
            let after = description.copy.as_ref().map_or(0, |it| it.after);
            while self.cluster.read(|machine, _| Some(machine.room(room)?.last_number())).value?
                < after
            {
                sleep(FETCH_DELAY / 4).await;
            }
            Some(description)
        };
        timeout(OWNER_TIMEOUT, answer).await.ok()?
    }

    /// Returns whether all these nodes confirm the deadline after an input within [`OWNER_TIMEOUT`].
    pub(in crate::host) async fn confirms_deadline(
        &self,
        nodes: &[NodeId],
        room: RoomId,
        after: u32,
    ) -> bool {
        let answers: Vec<_> = nodes
            .iter()
            .map(|node| self.ask(&self.descriptions, *node, room, |id| Message::Ping { id, after }))
            .collect();
        timeout(OWNER_TIMEOUT, async {
            for answer in answers {
                _ = answer.await;
            }
        })
        .await
        .is_ok()
    }

    pub(super) fn ask<T>(
        &self,
        waiters: &Waiters<T>,
        node: NodeId,
        room: RoomId,
        question: impl FnOnce(RequestId) -> Message,
    ) -> oneshot::Receiver<Option<T>> {
        let (id, (waiter, answer)) = (self.cluster.unique_id(), oneshot::channel());
        {
            let mut waiters = waiters.lock();
            waiters.retain(|_, waiter| !waiter.is_closed());
            waiters.insert(id, waiter);
        }
        self.send(node, room, &question(id));
        answer
    }

    /// Asks the owner for the spectators' transcripts. This node holds the same lease, to pass it on to the next owner.
    pub(super) fn spectate(&self, owner: NodeId, room: RoomId) {
        self.send(owner, room, &Message::Spectate);
        self.send(self.cluster.node(), room, &Message::Spectate);
    }

    /// Tells those who wait for a battle's owner that it has a new one.
    pub(in crate::host) fn note_owner(&self, owner: NodeId, room: RoomId) {
        if self.spectator_nodes(room).contains(&self.cluster.node()) {
            self.send(owner, room, &Message::Spectate);
        }
        self.owner_changed.notify_waiters();
    }

    /// Returns the owner of a battle, which may have ended.
    pub(in crate::host) fn owner_of(&self, room: RoomId) -> Option<NodeId> {
        let read = self.cluster.read(|machine, _| {
            machine.room(room).filter(|it| it.setup.pack.is_scripted()).map(|it| it.coordinator)
        });
        read.value
    }

    /// Awaits `work`, unless the battle gets another owner or is removed first.
    pub(super) async fn while_owned_by<T>(
        &self,
        (room, owner): (RoomId, NodeId),
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let moved = async {
            loop {
                let changed = self.owner_changed.notified();
                if self.owner_of(room) != Some(owner) {
                    return;
                }
                _ = timeout(POLL_INTERVAL, changed).await;
            }
        };
        tokio::select! {
            biased;
            done = work => Some(done),
            () = moved => None,
        }
    }
}
