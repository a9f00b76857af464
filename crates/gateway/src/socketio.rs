//! The Socket.IO gateway (docs/protocol §3-5). It turns client events into commands and queries, and the effects of
//! committed commands into events for clients.
//!
//! A handler never acks a committed command itself. It registers a pending ack in [`Acks`], which the dispatcher sends
//! in log order. Event names are defined only in `events.rs`, and payloads in `sockets/wire.rs`.

pub mod admission;
pub mod arguments;
#[cfg(test)]
mod asyncapi;
mod backend;
mod battle;
pub mod bots;
mod commit;
mod connect;
mod correspondence;
pub mod dispatcher;
mod ended_battles;
#[cfg(test)]
mod fuzz;
pub mod guesses;
pub mod heartbeat;
pub mod inbox;
pub mod interceptor;
mod matchmaking;
mod polling_utf8;
pub mod private_rooms;
mod receive;
mod recheck;
mod rematches;
mod replay_stream;
mod revoked;
mod service;
mod settings;
pub mod spectator_replicas;
mod spectators;
mod state;
mod terms;
mod timekeeper;
mod transport;
mod upgrade;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_machine::{KeyScope, Reply, ScopedKey};
use serverv2_raft::{Cluster, EffectFeed};
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::time::Instant;
use tracing::debug;

pub use self::backend::{BattleStatus, StartError};
pub use crate::sockets::extended::SessionClosing;
pub use crate::sockets::rate_limiter::EventRate;
pub use crate::sockets::traffic::{CONNECT_TIMEOUT, UNSENT_MESSAGES_MAX, UNSENT_PACKETS_MAX};

use self::arguments::{Arguments, BadArguments, arguments};
use self::bots::RunningBots;
use self::dispatcher::{Acks, Dispatcher, ProposalFailure};
use self::guesses::RoomCodeGuesses;
use self::heartbeat::Heartbeat;
use self::inbox::{InboundEvent, RawEvent};
pub use self::settings::{ClockSettings, GatewayAuth, GatewaySettings};
use self::spectator_replicas::SpectatorReplicas;
use self::spectators::Spectators;
use crate::auth::guests::RecentGuests;
use serverv2_base::events::Event;
use serverv2_battle::engines::Engines;
use serverv2_battle::host::{BattleHost, EmitBatcher};
use serverv2_stores::accounts::Accounts;
use serverv2_stores::credentials::{CodeKey, TokenKeys};
use serverv2_stores::redis::blacklist::Blacklist;
use serverv2_stores::redis::mirror::DirtySet;
use serverv2_stores::reports::LocalReports;

use crate::announce::Announcer;
use crate::sockets::counters::{DisconnectReason, SocketCounters};
use crate::sockets::disconnector::{Disconnector, PollingCloseQueue};
use crate::sockets::rate_limiter::RateLimiters;
use crate::sockets::send_queue;
use crate::sockets::sessions::LocalSessions;
use crate::sockets::socket::{LocalSocket, Responder};
use crate::sockets::wire::AckError;

/// Interval between batches of disconnects during a drain.
const DRAIN_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout for a request to commit. After that, the client is informed that the outcome is unknown, which the protocol
/// (§3.3) requires within 5 s.
pub const COMMIT_TIMEOUT: Duration = Duration::from_millis(4_500);
/// Timeout from a commit until this node's dispatcher and workers send its ack.
const ACK_TIMEOUT: Duration = Duration::from_secs(5);

/// The Socket.IO gateway of a node.
pub struct Gateway {
    pub(crate) cluster: Cluster,
    /// Runs this node's battle replicas.
    pub host: Arc<BattleHost>,
    /// The sessions connected to this node.
    pub sessions: Arc<LocalSessions>,
    pub(crate) acks: Arc<Acks>,
    pub(crate) engines: Engines,
    tokens: Arc<TokenKeys>,
    accounts: Arc<dyn Accounts>,
    reports: Arc<LocalReports>,
    /// Tokens revoked by other services, if Redis is configured.
    blacklist: Option<Arc<Blacklist>>,
    /// The gateway's settings.
    pub settings: GatewaySettings,
    /// Raft log index up to which all effects have been delivered.
    pub delivered: watch::Receiver<u64>,
    /// Limits the number of sockets. Each holds a permit until its `CloseSession` is in the Raft log.
    socket_permits: Arc<Semaphore>,
    disconnector: Disconnector,
    heartbeat: Arc<Heartbeat>,
    /// Counters for received events and disconnects.
    pub counters: Arc<SocketCounters>,
    /// The kinds of guests that have connected.
    pub guests: Arc<RecentGuests>,
    /// Rate limits per player and per IP address.
    pub rate_limiter: Arc<RateLimiters>,
    /// Queue of polling sessions to close. Taken once, by `spawn_polling_closer`.
    to_close: Mutex<Option<PollingCloseQueue>>,
    /// Set once this node starts shutting down.
    stopping: AtomicBool,
    /// Key for hashing the passwords of private rooms.
    codes: Arc<CodeKey>,
    /// Tracks lookups of private rooms that do not exist.
    guesses: RoomCodeGuesses,
    spectators: Arc<Spectators>,
    bots: RunningBots,
    /// Relays signalling messages between the browsers of a peer-to-peer battle, once it has been set.
    announcer: OnceLock<Arc<Announcer>>,
}

/// A client event that is being handled.
struct EventRequest {
    /// The socket that sent the event.
    socket: Arc<LocalSocket>,
    /// The event's payload, if any.
    payload: Option<serde_json::Value>,
    /// The event as it was received.
    raw: RawEvent,
    /// The client's request id, used to deduplicate retries.
    key: Option<ScopedKey>,
    /// The prompt that a choice answers, if the client has named it.
    prompt: Option<u64>,
    /// Deadline for the commit.
    deadline: Instant,
    /// Sends the ack.
    responder: Responder,
    /// Completes when the ack has been sent.
    acked: oneshot::Receiver<()>,
}

impl EventRequest {
    /// Returns the payload, or JSON null if there is none.
    fn payload(&self) -> &serde_json::Value {
        self.payload.as_ref().unwrap_or(&serde_json::Value::Null)
    }
}

/// Callback that the dispatcher runs with a command's outcome.
type OnOutcome = Box<dyn FnOnce(Responder, Result<Reply, ProposalFailure>) + Send>;

impl Gateway {
    /// Starts the gateway and its background tasks, which run until the effect feed ends.
    pub fn start(
        cluster: &Cluster,
        feed: EffectFeed,
        engines: Engines,
        auth: GatewayAuth,
        reports: Arc<LocalReports>,
        mirror_changes: Option<Arc<DirtySet>>,
        settings: GatewaySettings,
    ) -> std::io::Result<Arc<Self>> {
        let GatewayAuth { tokens, accounts, blacklist, codes } = auth;
        let runtime = tokio::runtime::Handle::current();
        let batcher: EmitBatcher = Arc::new(move |emit| send_queue::batched(&runtime, emit));
        let host = Arc::new(BattleHost::start(cluster, &engines, &reports.recordings, &batcher)?);
        let (sessions, acks) = (Arc::<LocalSessions>::default(), Arc::<Acks>::default());
        let (delivered_sender, delivered) = watch::channel(0);
        let counters = Arc::<SocketCounters>::default();
        let replicas = SpectatorReplicas::new(cluster.clone(), host.clone());
        let spectators = Spectators::new(cluster.clone(), replicas, settings.public_battles);
        let dispatcher = Dispatcher {
            cluster: cluster.clone(),
            sessions: sessions.clone(),
            host: host.clone(),
            acks: acks.clone(),
            counters: counters.clone(),
            accounts: accounts.clone(),
            reports: reports.clone(),
            marks: mirror_changes,
            spectators: spectators.clone(),
            private_rooms: Default::default(),
            delivered: delivered_sender,
        };
        tokio::spawn(dispatcher.run(feed));
        tokio::spawn(timekeeper::run_ticks(cluster.clone(), delivered.clone()));
        tokio::spawn(admission::watch_isolation(
            cluster.clone(),
            sessions.clone(),
            delivered.clone(),
        ));
        if let Some(blacklist) = blacklist.clone() {
            let watched = (sessions.clone(), blacklist);
            tokio::spawn(revoked::watch(cluster.clone(), watched, delivered.clone()));
        }
        let heartbeat = Arc::<Heartbeat>::default();
        tokio::spawn(heartbeat::beat(Arc::downgrade(&heartbeat), cluster.clone()));
        let (disconnector, to_close) = Disconnector::new(counters.clone());
        let socket_permits = Arc::new(Semaphore::new(settings.sockets_max));
        let event_rates = settings.per_event_rates.clone();
        let rate_limiter =
            Arc::new(RateLimiters::new(settings.player_rate, settings.address_rate, event_rates));
        let gateway = Arc::new(Self {
            cluster: cluster.clone(),
            host,
            sessions,
            acks,
            guests: Arc::default(),
            engines,
            tokens,
            accounts,
            reports,
            blacklist,
            settings,
            delivered,
            rate_limiter,
            socket_permits,
            disconnector,
            heartbeat,
            counters,
            to_close: Mutex::new(Some(to_close)),
            stopping: AtomicBool::new(false),
            codes,
            guesses: RoomCodeGuesses::default(),
            spectators,
            bots: RunningBots::default(),
            announcer: OnceLock::new(),
        });
        tokio::spawn(recheck::run(Arc::downgrade(&gateway), gateway.delivered.clone()));
        tokio::spawn(private_rooms::start_due_rooms(Arc::downgrade(&gateway)));
        tokio::spawn(bots::run(Arc::downgrade(&gateway), gateway.delivered.clone()));
        Ok(gateway)
    }

    /// Sets the announcer that relays peer signals to other nodes. Only the first call has an effect.
    pub fn set_announcer(&self, announcer: Arc<Announcer>) {
        let _ = self.announcer.set(announcer);
    }

    /// Marks the node as shutting down. Connections that close from now on are treated as lost by the node, not as
    /// closed by their players. This node's next process, or the leader, records that in the Raft log, with the grace
    /// period that applies to the loss of a node.
    pub fn stop(&self) {
        self.stopping.store(true, Ordering::Release);
    }

    /// Stops accepting connections and disconnects the existing ones in even batches over `period`. Their sessions stay
    /// open: they either fail over to another node or are lost with this one, which is not held against the players.
    pub async fn drain(&self, period: Duration) {
        self.stop();
        let sockets = self.sessions.all();
        let steps = period.as_millis().div_ceil(DRAIN_INTERVAL.as_millis()).max(1);
        let batch_size =
            sockets.len().div_ceil(usize::try_from(steps).unwrap_or(usize::MAX)).max(1);
        for step in sockets.chunks(batch_size) {
            step.iter().for_each(|(socket, _)| socket.disconnect(DisconnectReason::Draining));
            tokio::time::sleep(DRAIN_INTERVAL.min(period)).await;
        }
    }

    fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// Returns the number of sockets connected to this node.
    pub fn socket_count(&self) -> usize {
        self.sessions.count()
    }

    /// Handles one event from a socket's inbox until it is acked. The socket's next event waits until then.
    async fn handle(self: &Arc<Self>, socket: &Arc<LocalSocket>, mut inbound: InboundEvent) {
        let event = inbound.event;
        if let Some(text) = socket.alias.and_then(|alias| alias.to_public(inbound.text())) {
            inbound.raw = RawEvent::from(text);
        }
        debug!(event = event.name(), player.id = %socket.session.player, socket.id = %socket.id, "received");
        let (arguments, deadline) = (arguments(event, inbound.text()), inbound.deadline());
        let (responder, acked) = Responder::new(socket.clone(), event, inbound.ack);
        match arguments {
            Ok(Arguments { payload, key, prompt }) => {
                let scope = KeyScope::Player(socket.session.player);
                let key = key.map(|key| ScopedKey { scope, key });
                let (socket, raw) = (socket.clone(), inbound.raw);
                let req =
                    EventRequest { socket, payload, raw, key, prompt, deadline, responder, acked };
                self.serve(req).await;
            }
            Err(bad) => responder.reject(bad_arguments(event, bad)),
        }
    }

    async fn serve(self: &Arc<Self>, req: EventRequest) {
        if req.responder.event() == Event::JoinMatchmaking {
            req.socket.set_listens_late(matchmaking::is_wrapped(req.payload()));
        }
        // A retry gets the same ack as the first attempt, even if the state has changed since.
        let Some(req) = self.replay_if_retry(req).await else { return };
        match req.responder.event() {
            Event::GetServerState => req.responder.success(state::server_state(&self.cluster)),
            Event::JoinMatchmaking => self.join_matchmaking(req).await,
            Event::CancelMatchmaking => self.cancel_matchmaking(req).await,
            Event::DeclineRematch => self.decline_rematch(req).await,
            Event::Ready => self.ready(req).await,
            Event::SubmitPlayerSelection => self.submit_selection(req).await,
            Event::StartAnimation => self.start_animation(req).await,
            Event::EndAnimation | Event::ReportAnimationEnd => self.end_animation(req).await,
            Event::GetState
            | Event::GetAvailableSelection
            | Event::IsTimerEnabled
            | Event::GetPlayerTimerState
            | Event::GetAllPlayerTimerStates
            | Event::GetTimerConfig => self.query_battle(req).await,
            Event::JoinSpectateBattle => self.watch_battle(req).await,
            Event::LeaveSpectateBattle => self.stop_watching(req).await,
            Event::AddPrivateRoomBot => self.add_private_room_bot(req).await,
            event if event.is_correspondence_event() => self.handle_correspondence_event(req).await,
            _ => self.handle_private_room_event(req).await,
        }
    }
}

fn bad_arguments(event: Event, bad: BadArguments) -> AckError {
    let details = match (bad, event) {
        (BadArguments::BadRequestId, _) => "INVALID_REQUEST_ID",
        (BadArguments::ContainsNul, Event::JoinMatchmaking) => {
            "Invalid player data: a string contains a NUL character (U+0000)"
        }
        (_, Event::JoinMatchmaking) => "Invalid player data: not readable",
        (_, Event::SubmitPlayerSelection) => "INVALID_SELECTION_DATA",
        _ => "INVALID_PAYLOAD",
    };
    AckError::new(event.error_code(), details)
}
