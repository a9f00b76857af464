//! The lifecycle of a socket, from handshake to closing its session. Each socket has one task.
//!
//! All handlers are attached before the connection is confirmed, because clients send their first event immediately.
//! Events that arrive before the session is committed wait in the inbox.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_base::language::Language;
use serverv2_machine::{Ban, CloseSession, OpenSession, Player, Rejection, SessionId, SessionKey};
use serverv2_raft::{ProposeError, log_limited};
use socketioxide::SocketIo;
use socketioxide::extract::{SocketRef, TryData};
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::Gateway;
use super::admission::{Identity, Origin, is_extended, resume, seats_shown};
use super::inbox::{InboundEvent, Inbox, InboxSender};
use super::receive::subscribe;
use crate::auth::bans;
use crate::sockets::counters::DisconnectReason;
use crate::sockets::extended::SessionClosing;
use crate::sockets::rate_limiter::RateSubject;
use crate::sockets::sessions::PendingSession;
use crate::sockets::socket::{AdmittedClient, LocalSocket, Responder};
use crate::sockets::wire::{HandshakeAuth, HandshakeError, unavailable_error};

/// How long `OpenSession` is retried before the socket is disconnected.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);
/// Rate limit cost of a handshake for its IP address, in events. A handshake causes two Raft log entries.
const HANDSHAKE_TOKENS: f64 = 5.0;
/// Delay between retries.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// A socket that has been admitted but whose connection is not yet confirmed.
struct AdmittedSocket {
    account: Player,
    client: AdmittedClient,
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
    permit: OwnedSemaphorePermit,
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
        if let Some(ban) = bans::find(&self.cluster, None, address) {
            return Err(banned(ban));
        }
        let Identity { account, session: requested_id, token, alias, takes_over } =
            self.identify(socket, auth).await?;
        if let Some(ban) = bans::find(&self.cluster, Some(account.id), None) {
            return Err(banned(ban));
        }
        let session = match &requested_id {
            Some(id) => id.parse().map_err(|_| invalid())?,
            None => generate_session_id(),
        };
        let (rate, rate_limiter) = (self.settings.event_rate, self.rate_limiter.clone());
        let (inlet, inbox) = InboxSender::new(rate, rate_limiter, account.id, address);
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
            arrival: self.sessions.register_pending(&session),
            client: AdmittedClient {
                session,
                address,
                client_chose_id: requested_id.is_some() || is_extended,
                token,
                alias,
                language: Language::from_query(socket.req_parts().uri.query()),
                is_extended,
                seats_shown: seats_shown(socket),
                resume: is_extended.then(|| resume(socket, &self.cluster)).flatten(),
            },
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
        Box::pin(self.finish_socket(active)).await;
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
        self.sessions.connected(&socket);
        self.heartbeat.register(&socket);
        let mut first = None;
        let open =
            async { self.recheck_token(&socket) && self.open_session(&socket, &account).await };
        let opened = tokio::select! {
            opened = open => opened,
            never = reject_expired(&socket, &mut inbox, &mut first) => match never {},
        };
        drop(arrival);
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
            permit,
            is_session_open: opened,
        })
    }

    /// Cleans up after the connection has closed.
    async fn finish_socket(&self, active: ActiveSocket) {
        let ActiveSocket { socket, account, permit, .. } = active;
        self.sessions.disconnected(&socket);
        // Wait for a newer socket of the same session, at most as long as opening its session can take.
        let _ =
            tokio::time::timeout(OPEN_TIMEOUT, self.sessions.wait_for_takeover(&socket.session))
                .await;
        if !self.is_stopping() {
            self.hand_over_session(&socket, &account).await;
            self.close_session(&socket).await;
        }
        drop(permit);
    }

    /// Commits `OpenSession`. It is idempotent, so it is retried if the outcome is unknown.
    async fn open_session(&self, socket: &LocalSocket, account: &Player) -> bool {
        let open = OpenSession {
            session: socket.session.clone(),
            socket: socket.id.clone(),
            address: socket.address.clone(),
            client_chose_id: socket.client_chose_id,
            authenticated: socket.is_proven(),
        };
        let command = self.accounts.open_session_command(open, account);
        let tries = tokio::time::timeout(OPEN_TIMEOUT, async {
            loop {
                match self.commit_and_deliver(command.clone()).await {
                    // The session may already be closed again, unnoticed because of a gap in the effect feed.
                    Ok(()) => return self.has_session(socket),
                    // This process was marked dead and is rejoining under its next incarnation, which may not be known
                    // yet.
                    Err(ProposeError::Rejected(
                        Rejection::StaleIncarnation | Rejection::NodeUnknown,
                    )) => {
                        tokio::time::sleep(RETRY_DELAY).await;
                    }
                    Err(ProposeError::Rejected(rejection)) => {
                        debug!(session = %socket.session, %rejection, "OpenSession was rejected");
                        let sessions = self.cluster.read(|machine, _| machine.session_count());
                        // Below the cluster's limit, it is the player's own.
                        if rejection == Rejection::SessionsFull
                            && sessions.value < serverv2_machine::limits::SESSIONS_MAX
                        {
                            self.counters.handshake_invalid();
                        }
                        return false;
                    }
                    Err(ProposeError::Stopped) => return false,
                    Err(_) => tokio::time::sleep(RETRY_DELAY).await,
                }
            }
        });
        tries.await.unwrap_or(false)
    }

    fn has_session(&self, socket: &LocalSocket) -> bool {
        self.cluster.read(|machine, _| machine.session(&socket.session).is_some()).value
    }

    /// Hands the session to this node's newest remaining socket before closing it. The state machine normally does that
    /// itself, but it does not track older sockets if there are many.
    async fn hand_over_session(&self, socket: &LocalSocket, account: &Player) {
        let is_last = self.cluster.read(|machine, _| {
            let session = machine.session(&socket.session);
            session.is_some_and(|known| *known.socket == socket.id && known.older_sockets == 0)
        });
        if !is_last.value {
            return;
        }
        while let Some(next) = self.sessions.newest(&socket.session) {
            let is_open = self.open_session(&next, account).await;
            if !is_open || !next.is_closed() {
                return;
            }
            // That socket's own `CloseSession` may have been committed before it was reopened.
            self.close_session(&next).await;
        }
    }

    /// Commits `CloseSession`, retrying as needed. Otherwise the session would stay open for the life of this process.
    async fn close_session(&self, socket: &LocalSocket) {
        let command = CloseSession {
            session: socket.session.clone(),
            socket: socket.id.clone(),
            grace_ms: self.settings.grace_ms,
        };
        loop {
            match self.cluster.propose(command.clone(), None).await {
                Ok(_)
                | Err(ProposeError::Stopped)
                // The session belonged to this process's previous incarnation and is already closed.
                | Err(ProposeError::Rejected(Rejection::StaleIncarnation)) => return,
                // This node has too many outstanding replies. The session must still be closed.
                Err(ProposeError::Rejected(rejection)) => {
                    log_limited!(warn, rejection; session = %socket.session, %rejection, "retrying CloseSession");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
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
