//! The Socket.IO gateway (docs/protocol §3-5). It parses a client's event, calls a use case of [`Service`], and words the
//! answer as an ack. Event names are defined only in `events.rs`, and payloads in `sockets/wire.rs`.

pub mod admission;
pub mod arguments;
#[cfg(test)]
mod asyncapi;
mod battle;
mod chat;
mod connect;
mod engine_io3;
#[cfg(test)]
mod fuzz;
pub mod heartbeat;
pub mod inbox;
pub mod interceptor;
mod matchmaking;
mod mount;
mod polling_utf8;
pub mod private_rooms;
mod receive;
mod replay_stream;
mod settings;
mod state;
mod transport;
mod upgrade;
pub mod visitors;

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use serde_json::Value as Json;
use serverv2_base::events::Event;
use serverv2_battle::host::EmitBatcher;
use serverv2_machine::{KeyScope, Reply, ScopedKey};
use serverv2_service::{Error, Request, Responder as _, Service};
use tokio::sync::Semaphore;
use tracing::debug;

pub use crate::sockets::extended::SessionClosing;
pub use crate::sockets::rate_limiter::EventRate;
pub use crate::sockets::traffic::{CONNECT_TIMEOUT, UNSENT_BYTES_MAX, UNSENT_MESSAGES_MAX};

use self::arguments::{Arguments, BadArguments, arguments};
use self::heartbeat::Heartbeat;
use self::inbox::{InboundEvent, RawEvent};
pub use self::settings::GatewaySettings;
use self::visitors::Namespaces;
use crate::announce::Announcer;
use crate::health::guests::RecentGuests;
use crate::sockets::counters::SocketCounters;
use crate::sockets::disconnector::{Disconnector, PollingCloseQueue};
use crate::sockets::rate_limiter::RateLimiters;
use crate::sockets::responder::Responder;
use crate::sockets::send_queue;
use crate::sockets::socket::LocalSocket;
use crate::sockets::wire::AckError;

/// The Socket.IO gateway of a node.
pub struct Gateway {
    service: Arc<Service>,
    settings: GatewaySettings,
    /// Limits the number of sockets. Each holds a permit until its `CloseSession` is in the Raft log.
    socket_permits: Arc<Semaphore>,
    disconnector: Disconnector,
    heartbeat: Arc<Heartbeat>,
    namespaces: Arc<Namespaces>,
    /// Counters for received events and disconnects.
    pub counters: Arc<SocketCounters>,
    /// The kinds of guests that have connected.
    pub guests: Arc<RecentGuests>,
    /// Rate limits per player and per IP address.
    pub rate_limiter: Arc<RateLimiters>,
    /// Queue of polling sessions to close. Taken once, by `spawn_polling_closer`.
    to_close: Mutex<Option<PollingCloseQueue>>,
    /// Relays signalling messages between the browsers of a peer-to-peer battle, once it has been set.
    announcer: OnceLock<Arc<Announcer>>,
}

/// A client event that is being handled.
type EventRequest = Request<Responder>;

/// Returns the function with which battle workers send many messages to sockets at once.
pub fn emit_batcher() -> EmitBatcher {
    let runtime = tokio::runtime::Handle::current();
    Arc::new(move |emit| send_queue::batched(&runtime, emit))
}

impl Gateway {
    /// Starts the gateway and its heartbeat.
    pub fn start(service: Arc<Service>, settings: GatewaySettings) -> Arc<Self> {
        let (counters, heartbeat) = (Arc::<SocketCounters>::default(), Arc::<Heartbeat>::default());
        tokio::spawn(heartbeat::beat(Arc::downgrade(&heartbeat), service.cluster.clone()));
        let (disconnector, to_close) = Disconnector::new(counters.clone());
        let event_rates = settings.per_event_rates.clone();
        let rate_limiter =
            RateLimiters::new(settings.player_rate, settings.address_rate, event_rates);
        Arc::new(Self {
            service,
            socket_permits: Arc::new(Semaphore::new(settings.sockets_max)),
            namespaces: Arc::new(Namespaces::new(&settings, &disconnector, &counters)),
            settings,
            disconnector,
            heartbeat,
            counters,
            guests: Arc::default(),
            rate_limiter: Arc::new(rate_limiter),
            to_close: Mutex::new(Some(to_close)),
            announcer: OnceLock::new(),
        })
    }

    /// Sets the announcer that relays peer signals to other nodes. Only the first call has an effect.
    pub fn set_announcer(&self, announcer: Arc<Announcer>) {
        let _ = self.announcer.set(announcer);
    }

    /// Handles one event from a socket's inbox until it is acked. The socket's next event waits until then.
    async fn handle(&self, socket: &Arc<LocalSocket>, mut inbound: InboundEvent) {
        let event = inbound.event;
        if let Some(text) = socket.alias.and_then(|alias| alias.to_public(inbound.text())) {
            inbound.raw = RawEvent::from(text);
        }
        debug!(event = event.name(), player.id = %socket.session.player, socket.id = %socket.id, "received");
        let (arguments, deadline) = (arguments(event, inbound.text()), inbound.deadline());
        let (responder, acked) = Responder::new(socket.clone(), event, inbound.ack);
        let Arguments { payload: sent, key, prompt } = match arguments {
            Ok(arguments) => arguments,
            Err(bad) => return responder.reject(bad_arguments(event, bad)),
        };
        let (service, payload) = (&self.service, sent.as_ref().unwrap_or(&Json::Null));
        if event == Event::JoinMatchmaking {
            socket.set_listens_late(matchmaking::is_wrapped(payload));
        }
        if event.asks_for_battle() {
            service.note_request_for_battle(socket);
        }
        let key = key.map(|key| ScopedKey { scope: KeyScope::Player(socket.session.player), key });
        let req = EventRequest { socket: socket.clone(), key, deadline, responder, acked };
        let Some(req) = self.replay_if_retry(req).await else { return };
        match event {
            Event::GetServerState => req.responder.success(state::server_state(&service.cluster)),
            Event::JoinMatchmaking => self.join_matchmaking(req, sent, inbound.raw.text()).await,
            Event::CancelMatchmaking => service.leave_queue(req).await,
            Event::DeclineRematch => self.decline_rematch(req, payload).await,
            Event::SendPostBattleChat => self.relay_chat(req, payload).await,
            Event::Ready => service.ready(req).await,
            Event::SubmitPlayerSelection => service.choose(req, payload, prompt).await,
            Event::StartAnimation => self.start_animation(req, payload).await,
            Event::EndAnimation | Event::ReportAnimationEnd => {
                self.end_animation(req, payload).await;
            }
            Event::GetState
            | Event::GetAvailableSelection
            | Event::IsTimerEnabled
            | Event::GetPlayerTimerState
            | Event::GetAllPlayerTimerStates
            | Event::GetTimerConfig => self.query_battle(req, payload).await,
            Event::JoinSpectateBattle => self.watch_battle(req, payload).await,
            Event::LeaveSpectateBattle => {
                service.stop_watching(&req).await;
                req.responder.left_spectate();
            }
            _ if event.is_correspondence_event() => {
                self.handle_correspondence_event(req, payload).await;
            }
            _ => self.handle_private_room_event(req, payload).await,
        }
    }

    /// If the request id has been acked before, sends that ack again and returns `None`. Otherwise returns the request.
    async fn replay_if_retry(&self, req: EventRequest) -> Option<EventRequest> {
        let Some(reply) = self.service.stored_reply(&req) else { return Some(req) };
        let event = req.responder.event();
        match reply {
            _ if event.is_correspondence_event() => req.responder.committed(&reply),
            Reply::InPrivateRoom(_) | Reply::Done(_) if event.is_private_room_event() => {
                self.ack_private_room_event(req.responder, &reply);
            }
            _ => self.service.repeat(req, &reply).await,
        }
        None
    }

    /// Rejects a request, unless an earlier attempt of it has been committed meanwhile.
    async fn reject(&self, req: EventRequest, error: Error) {
        if let Some(req) = self.replay_if_retry(req).await {
            req.responder.fail(&error);
        }
    }
}

/// Reads an optional whole number. Any other value is read as one that is out of every range.
fn count(value: &Json) -> Option<usize> {
    let number = value.as_u64().and_then(|it| it.try_into().ok());
    (!value.is_null()).then(|| number.unwrap_or(usize::MAX))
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
