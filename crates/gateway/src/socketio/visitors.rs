//! Namespaces for the protocol of another crate. Their clients, the *visitors*, are no players: they have no session, and
//! only Engine.IO's heartbeat. The limits on sockets and memory are those of players.
//!
//! A session is a visitor's if there is such a namespace and its handshake names no player.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Router;
use futures::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde::ser::{Serialize, SerializeTuple as _, Serializer};
use serde_json::value::RawValue;
use serverv2_service::bans;
use serverv2_service::sockets::DisconnectReason;
use socketioxide::adapter::LocalAdapter;
use socketioxide::extract::SocketRef;
use socketioxide::handler::{ConnectHandler as _, MessageHandler, Value};
use socketioxide::service::SocketIoService;
use socketioxide::socket::Socket;
use socketioxide::{ProtocolVersion, SendError, SocketError, SocketIo};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::sleep;

use super::admission::Origin;
use super::connect::HANDSHAKE_TOKENS;
use super::inbox::{Admission, Inbox, InboxSender, RawEvent};
use super::{CONNECT_TIMEOUT, Gateway, GatewaySettings};
use crate::sockets::counters::SocketCounters;
use crate::sockets::disconnector::Disconnector;
use crate::sockets::rate_limiter::RateSubject;
use crate::sockets::wire::HandshakeError;

/// Engine.IO's ping interval and ping timeout.
pub const PING: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(20));
/// Interval at which an event above a rate limit is offered to it again.
const PACE_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the task of one visitor.
pub type VisitorTask = Arc<dyn Fn(Arc<Visitor>, Events) -> BoxFuture<'static, ()> + Send + Sync>;

/// Returns whether a request with this query belongs to the players' protocol.
pub fn names_player(query: &str) -> bool {
    query.split('&').any(|pair| pair.starts_with("playerId="))
}

/// The visitors' instance of the library.
pub(super) struct Namespaces {
    pub(super) library: SocketIoService<Router>,
    io: SocketIo,
    paths: Mutex<BTreeSet<String>>,
    takes_engine_io_3: AtomicBool,
}

impl Namespaces {
    pub(super) fn new(
        settings: &GatewaySettings,
        disconnector: &Disconnector,
        counters: &Arc<SocketCounters>,
    ) -> Self {
        let (library, io) = settings.library(PING);
        let (disconnector, counters) = (disconnector.clone(), counters.clone());
        // The library connects each client of Socket.IO 2 to the default namespace, and then waits for ever.
        let admit = move |socket: SocketRef| {
            if socket.protocol() == ProtocolVersion::V4 {
                return ready(Ok(()));
            }
            counters.handshake_rejected(HandshakeError::PlayerIdRequired);
            Origin::of(&socket).traffic.answer(false);
            ready(Err(HandshakeError::PlayerIdRequired))
        };
        let connected = move |socket: SocketRef| {
            let disconnector = disconnector.clone();
            async move {
                let origin = Origin::of(&socket);
                if !origin.try_record_attempt() {
                    return disconnector.disconnect(&socket, DisconnectReason::Flood);
                }
                sleep(CONNECT_TIMEOUT).await;
                if socket.connected() && !origin.traffic.is_connected() {
                    disconnector.disconnect(&socket, DisconnectReason::NoSession);
                }
            }
        };
        io.ns("/", connected.with(admit));
        Self { library, io, paths: Mutex::default(), takes_engine_io_3: AtomicBool::new(false) }
    }

    pub(super) fn has_any(&self) -> bool {
        !self.paths.lock().is_empty()
    }

    pub(super) fn takes_engine_io_3(&self) -> bool {
        self.takes_engine_io_3.load(Ordering::Relaxed)
    }

    fn sockets(&self, path: &str) -> Vec<SocketRef> {
        self.io.of(path).map(|namespace| namespace.sockets()).unwrap_or_default()
    }
}

impl Gateway {
    /// Serves the namespaces with these names, and dismisses the visitors of all others.
    pub fn set_namespaces<'a>(
        self: &Arc<Self>,
        names: impl Iterator<Item = &'a str>,
        takes_engine_io_3: bool,
        task: &VisitorTask,
    ) {
        let namespaces = &self.namespaces;
        let wanted = names.filter(|name| !name.is_empty()).map(|name| format!("/{name}")).collect();
        let mut paths = namespaces.paths.lock();
        for path in paths.difference(&wanted) {
            for socket in namespaces.sockets(path) {
                self.disconnector.dismiss(&socket, DisconnectReason::Ended);
            }
            namespaces.io.delete_ns(path);
        }
        for path in wanted.difference(&paths) {
            let (gateway, task) = (Arc::downgrade(self), task.clone());
            let admit = move |socket: SocketRef| {
                ready(gateway.upgrade().map_or(Ok(()), |it| it.admit_visitor(&socket)))
            };
            let disconnector = self.disconnector.clone();
            let connected = move |socket: SocketRef| {
                let visitor = Visitor::connected(socket, disconnector.clone());
                let running = visitor.map(|(visitor, events)| task(visitor, events));
                running.unwrap_or_else(|| Box::pin(ready(())))
            };
            namespaces.io.ns(path.clone(), connected.with(admit));
        }
        *paths = wanted;
        namespaces.takes_engine_io_3.store(takes_engine_io_3, Ordering::Relaxed);
    }

    /// Closes the transports of all visitors, who then reconnect.
    pub fn disconnect_visitors(&self, reason: DisconnectReason) {
        let paths = self.namespaces.paths.lock().clone();
        for socket in paths.iter().flat_map(|path| self.namespaces.sockets(path)) {
            self.disconnector.disconnect(&socket, reason);
        }
    }

    /// Attaches a visitor's handlers. A client never returns after an error, so a limit closes its transport instead.
    fn admit_visitor(&self, socket: &SocketRef) -> Result<(), HandshakeError> {
        let origin = Origin::of(socket);
        let is_within_rate =
            |it| self.rate_limiter.check(RateSubject::Address(it), HANDSHAKE_TOKENS).is_served();
        let is_allowed = origin.try_record_attempt() && origin.address.is_none_or(is_within_rate);
        let permit = self.socket_permits.clone().try_acquire_owned();
        let (true, Ok(permit)) = (is_allowed, permit) else {
            self.disconnector.disconnect(socket, DisconnectReason::Flood);
            return Ok(());
        };
        if bans::find(&self.service.cluster, None, origin.address).is_some() {
            self.counters.handshake_rejected(HandshakeError::Banned);
            return Err(HandshakeError::Banned);
        }
        let (rate, limiters) = (self.settings.event_rate, self.rate_limiter.clone());
        let (inlet, inbox) = InboxSender::new(rate, limiters, None, origin.address, origin.traffic);
        let (closed, inlet) = (inlet.closed.clone(), Arc::new(inlet));
        socket
            .on_fallback::<Receiver, Receiver>(Receiver(inlet.clone(), self.disconnector.clone()));
        socket.on_disconnect(move || {
            closed.cancel();
            ready(())
        });
        let events = Events { inlet, inbox, _permit: permit };
        socket.extensions.insert(Handover(Arc::new(Mutex::new(Some(events)))));
        Ok(())
    }
}

/// Passes a visitor's events from the middleware to the connect handler.
#[derive(Clone)]
struct Handover(Arc<Mutex<Option<Events>>>);

/// Queues a visitor's events in order of arrival.
struct Receiver(Arc<InboxSender<RawEvent>>, Disconnector);

impl MessageHandler<LocalAdapter, Receiver> for Receiver {
    fn call(&self, socket: Arc<Socket<LocalAdapter>>, value: Value, _: Option<i64>) {
        let (Self(inlet, disconnector), raw) = (self, RawEvent(value));
        let length = raw.text().len();
        inlet.traffic.parsed();
        if !inlet.closed.is_cancelled() && matches!(inlet.push(raw, length), Admission::Flood) {
            inlet.closed.cancel();
            disconnector.disconnect(&socket.into(), DisconnectReason::Flood);
        }
    }
}

/// What a visitor sends.
pub struct Events {
    inlet: Arc<InboxSender<RawEvent>>,
    inbox: Inbox<RawEvent>,
    _permit: OwnedSemaphorePermit,
}

impl Events {
    /// Returns the next event, or `None` once the connection is closed. An event above a rate limit waits, because its
    /// client could not be told to repeat it.
    pub async fn next(&mut self) -> Option<RawEvent> {
        let event = tokio::select! {
            biased;
            event = self.inbox.recv() => event?,
            () = self.inlet.closed.cancelled() => return None,
        };
        while !self.inlet.charge(None, event.tokens(), drop).is_served() {
            self.inlet.closed.run_until_cancelled(sleep(PACE_INTERVAL)).await?;
        }
        Some(event)
    }
}

/// A client of a namespace.
pub struct Visitor {
    io: SocketRef,
    inlet: Arc<InboxSender<RawEvent>>,
    disconnector: Disconnector,
    /// The client's IP address.
    pub address: Option<IpAddr>,
}

impl Visitor {
    fn connected(io: SocketRef, disconnector: Disconnector) -> Option<(Arc<Self>, Events)> {
        let events = io.extensions.remove::<Handover>()?.0.lock().take()?;
        let Origin { address, traffic, .. } = Origin::of(&io);
        traffic.answer(true);
        let visitor = Arc::new(Self { io, inlet: events.inlet.clone(), disconnector, address });
        let weak = Arc::downgrade(&visitor);
        traffic.account.on_eviction(move || {
            weak.upgrade().inspect(|it| it.disconnect(DisconnectReason::SlowReader));
        });
        Some((visitor, events))
    }

    /// Returns the name of its namespace.
    pub fn namespace(&self) -> &str {
        &self.io.ns()[1..]
    }

    /// Sends an event, or disconnects a client that reads too slowly. Does not block.
    pub fn emit(&self, event: &str, arguments: &[&RawValue]) {
        let texts: usize = arguments.iter().map(|it| ",".len() + it.get().len()).sum();
        let length = r#"42,[""]"#.len() + self.io.ns().len() + event.len() + texts;
        let traffic = &self.inlet.traffic;
        if !self.inlet.closed.is_cancelled()
            && traffic.try_queue(length)
            && let Err(SendError::Socket(SocketError::InternalChannelFull)) =
                self.io.emit(event, &Arguments(arguments))
        {
            traffic.account.evict();
        }
    }

    /// Closes the transport, so that the client reconnects.
    pub fn disconnect(&self, reason: DisconnectReason) {
        if !self.inlet.closed.is_cancelled() {
            self.inlet.closed.cancel();
            self.disconnector.disconnect(&self.io, reason);
        }
    }
}

/// Serialises as a tuple, of which the library makes an event's arguments.
struct Arguments<'a>(&'a [&'a RawValue]);

impl Serialize for Arguments<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut tuple = serializer.serialize_tuple(self.0.len())?;
        self.0.iter().try_for_each(|argument| tuple.serialize_element(argument))?;
        tuple.end()
    }
}
