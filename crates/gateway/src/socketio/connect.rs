//! The lifecycle of a socket, from handshake to closing its session. Each socket has one task.
//!
//! All handlers are attached before the connection is confirmed, because clients send their first event immediately.
//! Events that arrive before the session is committed wait in the inbox.

use std::convert::Infallible;
use std::sync::Arc;

use parking_lot::Mutex;
use serverv2_base::language::Language;
use serverv2_machine::{Ban, Player, SessionId, SessionKey};
use serverv2_service::bans;
use serverv2_service::connections::OpenError;
use serverv2_service::sessions::PendingSession;
use serverv2_service::sockets::{Client, ClientState, DisconnectReason, Socket as _};
use socketioxide::SocketIo;
use socketioxide::extract::{SocketRef, TryData};
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::sync::CancellationToken;

use super::Gateway;
use super::admission::{Identity, Origin, game, is_extended, resume, seats_shown, takes_steps};
use super::inbox::{InboundEvent, Inbox, InboxSender};
use super::receive::subscribe;
use crate::sockets::extended::SessionClosing;
use crate::sockets::rate_limiter::RateSubject;
use crate::sockets::responder::Responder;
use crate::sockets::socket::LocalSocket;
use crate::sockets::wire::{HandshakeAuth, HandshakeError, unavailable_error};

/// Rate limit cost of a handshake for its IP address, in events. A handshake causes two Raft log entries.
pub(super) const HANDSHAKE_TOKENS: f64 = 5.0;

/// A socket that has been admitted but whose connection is not yet confirmed.
struct AdmittedSocket {
    account: Player,
    client: (Client, Language),
    inbox: Inbox,
    closed: CancellationToken,
    arrival: PendingSession,
    permit: OwnedSemaphorePermit,
}

/// A socket whose attempt to open its session has finished.
struct ActiveSocket {
    socket: Arc<LocalSocket>,
    account: Box<Player>,
    inbox: Inbox,
    closed: CancellationToken,
    /// Held until the session is closed.
    _permit: OwnedSemaphorePermit,
    /// Whether the session is open, so that events are handled.
    is_session_open: bool,
}

impl ActiveSocket {
    /// Returns the next event to handle, or `None` once the connection is closed.
    async fn next(&mut self) -> Option<InboundEvent> {
        if !self.is_session_open {
            return None;
        }
        tokio::select! {
            biased;
            inbound = self.inbox.recv() => inbound,
            () = self.closed.cancelled() => None,
        }
    }
}

/// A refused handshake. The library sends only its text, so details follow the code as JSON.
struct Refusal {
    error: HandshakeError,
    details: Option<SessionClosing>,
}

impl From<HandshakeError> for Refusal {
    fn from(error: HandshakeError) -> Self {
        let details = (error == HandshakeError::Replaced).then_some(SessionClosing::REPLACED);
        Self { error, details }
    }
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.error)?;
        self.details.iter().try_for_each(|details| write!(f, " {}", serde_json::json!(details)))
    }
}

/// Passes the admitted socket from the middleware to the connect handler, through the socket's extensions.
#[derive(Clone)]
struct Handover(Arc<Mutex<Option<AdmittedSocket>>>);

/// Registers the handlers of the default namespace.
pub(crate) fn serve(gateway: &Arc<Gateway>, io: &SocketIo) {
    let admit = {
        let gateway = gateway.clone();
        move |socket: SocketRef, TryData(auth): TryData<HandshakeAuth>| {
            let gateway = gateway.clone();
            // An `auth` value that is not an object is treated as missing.
            async move {
                let admitted = gateway.admit(&socket, auth.unwrap_or_default()).await;
                admitted.inspect_err(|refusal| {
                    gateway.counters.handshake_rejected(refusal.error);
                    Origin::of(&socket).traffic.answer(false);
                })
            }
        }
    };
    let connected = {
        let gateway = gateway.clone();
        move |socket: SocketRef| {
            let gateway = gateway.clone();
            async move { gateway.run_socket(socket).await }
        }
    };
    use socketioxide::handler::ConnectHandler as _;
    io.ns("/", connected.with(admit));
}

impl Gateway {
    /// Admits or rejects a client. On success, attaches all event handlers.
    async fn admit(&self, socket: &SocketRef, auth: HandshakeAuth) -> Result<(), Refusal> {
        let invalid = || {
            self.counters.handshake_invalid();
            Refusal::from(HandshakeError::AuthenticationError)
        };
        let is_extended = is_extended(socket);
        let banned = |ban: Ban| Refusal {
            error: HandshakeError::Banned,
            details: is_extended.then(|| SessionClosing::banned(&ban)),
        };
        let origin = Origin::of(socket);
        if !origin.try_record_attempt() {
            self.disconnector.disconnect(socket, DisconnectReason::Flood);
            return Err(invalid());
        }
        let permit = self.socket_permits.clone().try_acquire_owned();
        let permit = permit.map_err(|_| HandshakeError::AuthenticationError)?;
        let address = origin.address;
        let from = address.map(RateSubject::Address);
        if from.is_some_and(|from| !self.rate_limiter.check(from, HANDSHAKE_TOKENS).is_served()) {
            // Clients retry after this error, and give up after any other.
            return Err(invalid());
        }
        if let Some(ban) = bans::find(&self.service.cluster, None, address) {
            return Err(banned(ban));
        }
        let Identity { account, session: requested_id, token, alias, takes_over } =
            self.identify(socket, auth).await?;
        if let Some(ban) = bans::find(&self.service.cluster, Some(account.id), None) {
            return Err(banned(ban));
        }
        let session = match &requested_id {
            Some(id) => id.parse().map_err(|_| invalid())?,
            None => generate_session_id(),
        };
        let (rate, rate_limiter) = (self.settings.event_rate, self.rate_limiter.clone());
        let (inlet, inbox) =
            InboxSender::new(rate, rate_limiter, Some(account.id), address, origin.traffic);
        let mut session = SessionKey { player: account.id, session };
        if is_extended
            && takes_over
            && let Some(other) = self
                .session_to_take_over(&session, token.is_some() || alias.is_some(), address)
                .await
        {
            session = other;
        }
        if is_extended {
            self.check_replaces(socket, &session).await?;
        }
        let address =
            address.map_or_else(|| Arc::from("unknown"), |address| address.to_string().into());
        let admitted = AdmittedSocket {
            account,
            arrival: self.service.sessions.register_pending(&session),
            client: (
                Client {
                    id: socket
                        .id
                        .to_string()
                        .parse()
                        .expect("the library's ids are short and printable"),
                    session,
                    address,
                    client_chose_id: requested_id.is_some() || is_extended,
                    token,
                    secret: alias.map(|it| it.secret),
                    is_extended,
                    takes_steps: is_extended && takes_steps(socket),
                    seats_shown: seats_shown(socket),
                    game: game(socket),
                    resume: is_extended.then(|| resume(socket, &self.service.cluster)).flatten(),
                    state: ClientState::default(),
                },
                Language::from_query(socket.req_parts().uri.query()),
            ),
            inbox,
            closed: inlet.closed.clone(),
            permit,
        };
        subscribe(socket, &Arc::new(inlet), &self.disconnector, &self.counters);
        socket.extensions.insert(Handover(Arc::new(Mutex::new(Some(admitted)))));
        Ok(())
    }

    /// The task of one socket. It is idle most of the time, so the other futures are boxed to keep it small.
    async fn run_socket(self: Arc<Self>, io: SocketRef) {
        let Some(mut active) = Box::pin(self.activate_socket(io)).await else { return };
        while let Some(inbound) = active.next().await {
            Box::pin(self.handle(&active.socket, inbound)).await;
        }
        active.closed.cancelled().await;
        Box::pin(self.service.disconnected(&active.socket, &active.account)).await;
    }

    /// Registers a confirmed connection and opens its session.
    async fn activate_socket(self: &Arc<Self>, io: SocketRef) -> Option<ActiveSocket> {
        let traffic = Origin::of(&io).traffic;
        traffic.answer(true);
        let handover = io.extensions.remove::<Handover>();
        let admitted = handover.and_then(|handover| handover.0.lock().take())?;
        let AdmittedSocket { account, client, mut inbox, closed, arrival, permit } = admitted;
        let disconnector = self.disconnector.clone();
        let socket = Arc::new(LocalSocket::new(io, client, traffic, disconnector, closed.clone()));
        self.heartbeat.register(&socket);
        let mut first = None;
        let opened = tokio::select! {
            // First, so that the socket is registered at once.
            biased;
            opened = self.service.connected(socket.clone(), &account) => opened,
            never = reject_expired(&socket, &mut inbox, &mut first) => match never {},
        };
        drop(arrival);
        if opened == Err(OpenError::PlayerLimit) {
            self.counters.handshake_invalid();
        }
        let opened = opened.is_ok();
        if opened {
            if let Some(inbound) = first {
                self.handle(&socket, inbound).await;
            }
        } else {
            socket.disconnect(DisconnectReason::NoSession);
        }
        Some(ActiveSocket {
            socket,
            account: Box::new(account),
            inbox,
            closed,
            _permit: permit,
            is_session_open: opened,
        })
    }
}

/// While the session is opening, rejects events whose deadline passes. `first` holds the event already taken from the
/// front of the inbox.
async fn reject_expired(
    socket: &Arc<LocalSocket>,
    inbox: &mut Inbox,
    first: &mut Option<InboundEvent>,
) -> Infallible {
    loop {
        let Some(inbound) = first else {
            match inbox.recv().await {
                Some(inbound) => *first = Some(inbound),
                None => std::future::pending().await,
            }
            continue;
        };
        tokio::time::sleep_until(inbound.deadline()).await;
        if let Some(InboundEvent { event, ack, .. }) = first.take() {
            Responder::new(socket.clone(), event, ack).0.reject(unavailable_error(event));
        }
    }
}

/// Generates a session id in the Node server's format: milliseconds in base 36, `_`, and 8 characters.
fn generate_session_id() -> SessionId {
    let id = serverv2_base::system::random::nano_id();
    let millis = serverv2_base::system::random::base36(serverv2_base::system::random::wall_ms());
    format!("{millis}_{}", &id.as_str()[..8]).parse().expect("the id is short and printable")
}
