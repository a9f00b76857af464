//! Authentication of Socket.IO connections (docs/protocol §3.2).

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use axum::extract::Query;
use serde::Deserialize;
use serverv2_base::system::random;
use serverv2_config::GuestAuth;
use serverv2_machine::limits::GAME_ID_LEN_MAX;
use serverv2_machine::{Machine, Player, PlayerId, Records, SessionKey, external_id};
use serverv2_service::access::{self, TokenRejection};
use serverv2_service::sockets::{HeldToken, Resume};
use serverv2_stores::accounts::StoreError;
use socketioxide::extract::SocketRef;
use tokio::time::timeout;

use super::Gateway;
use crate::secret_id::Alias;
use crate::sockets::traffic::Traffic;
use crate::sockets::wire::{HandshakeAuth, HandshakeError};

/// Time for which a player whose clock may be running waits for the database.
const SEATED_LOOKUP_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(250);

/// Timeout for a linearizable read of the session to take over, after which the local state is used.
const TAKEOVER_READ_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of CONNECT attempts on one connection. The Socket.IO client library opens a new connection for each
/// attempt.
pub const CONNECT_ATTEMPTS_MAX: u32 = 16;

/// What is known about the client of an Engine.IO session. It is stored in the extensions of the request that opened the
/// session, in place of that request's headers.
#[derive(Clone, Default)]
pub(super) struct Origin {
    pub(super) address: Option<IpAddr>,
    pub(super) traffic: Arc<Traffic>,
    connect_attempts: Arc<AtomicU32>,
}

impl Origin {
    pub(super) fn new(address: Option<IpAddr>, traffic: Arc<Traffic>) -> Self {
        Self { address, traffic, connect_attempts: Arc::default() }
    }

    /// Returns a socket's origin, which the interceptor gives every session.
    pub(super) fn of(socket: &SocketRef) -> Self {
        socket.req_parts().extensions.get::<Self>().cloned().unwrap_or_default()
    }

    /// Counts a CONNECT attempt. Returns `false` if it exceeds the limit.
    pub(super) fn try_record_attempt(&self) -> bool {
        self.connect_attempts.fetch_add(1, Ordering::Relaxed) < CONNECT_ATTEMPTS_MAX
    }
}

/// Query parameters of a handshake (docs/protocol §3.2).
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Handshake {
    player_id: Option<String>,
    session_id: Option<String>,
    token: Option<String>,
    extended: Option<String>,
    take_over: Option<String>,
    replaces: Option<String>,
    seats: Option<String>,
    resume: Option<String>,
    steps: Option<String>,
    game: Option<String>,
}

impl Handshake {
    fn of(socket: &SocketRef) -> Self {
        Query::try_from_uri(&socket.req_parts().uri).map(|Query(it)| it).unwrap_or_default()
    }
}

fn is_on(flag: Option<&str>) -> bool {
    matches!(flag, Some("true" | "1"))
}

/// Returns whether a client asks for the extended protocol (docs/protocol §3.13).
pub(super) fn is_extended(socket: &SocketRef) -> bool {
    is_on(Handshake::of(socket).extended.as_deref())
}

/// Returns whether a client asks for one event per step of a scripted battle (docs/protocol §3.17).
pub(super) fn takes_steps(socket: &SocketRef) -> bool {
    is_on(Handshake::of(socket).steps.as_deref())
}

/// Returns the largest number of seats that a client can show, or 0 if it knows only battles of two.
pub(super) fn seats_shown(socket: &SocketRef) -> usize {
    Handshake::of(socket).seats.and_then(|it| it.parse().ok()).unwrap_or_default()
}

/// Returns the game that a client has chosen for its connection. An id that is too long stays unknown.
pub(super) fn game(socket: &SocketRef) -> Option<String> {
    Some(Handshake::of(socket).game?.chars().take(GAME_ID_LEN_MAX + 1).collect())
}

/// Returns where a client wants to resume, if it asks for the messages that it misses.
pub(super) fn resume(socket: &SocketRef, cluster: &serverv2_raft::Cluster) -> Option<Resume> {
    Resume::parse(&Handshake::of(socket).resume?, cluster)
}

/// The identity of an authenticated client.
pub(super) struct Identity {
    pub(super) account: Player,
    /// The session id that the client chose, if any.
    pub(super) session: Option<String>,
    /// The token with which the player authenticated, if any.
    pub(super) token: Option<HeldToken>,
    /// The secret id by which the client has named its player, if any.
    pub(super) alias: Option<Alias>,
    /// Whether the client wants to continue what another session of the player has begun.
    pub(super) takes_over: bool,
}

impl Gateway {
    /// Authenticates a client, applying the checks of docs/protocol §3.2 in order.
    pub(super) async fn identify(
        &self,
        socket: &SocketRef,
        auth: HandshakeAuth,
    ) -> Result<Identity, HandshakeError> {
        let handshake = Handshake::of(socket);
        let non_empty = |text: Option<String>| text.filter(|text| !text.is_empty());
        let player = non_empty(handshake.player_id).ok_or(HandshakeError::PlayerIdRequired)?;
        let alias = Alias::find(&self.service.cluster, &player).await;
        let alias = alias.map_err(|_| HandshakeError::AuthenticationError)?;
        let player: PlayerId = match alias {
            Some(alias) => alias.player,
            None => player.parse().map_err(|_| HandshakeError::PlayerNotFound)?,
        };
        let text = auth.token().or_else(|| non_empty(handshake.token));
        let has_proof = text.is_some() || alias.is_some();
        let seated = || {
            let seated =
                self.service.cluster.read(|it, records| it.seated_account(records, player));
            seated.value.filter(|_| has_proof)
        };
        let mut lookup = self.service.accounts.player_for_auth(player);
        let found = match tokio::time::timeout(SEATED_LOOKUP_TIMEOUT, &mut lookup).await {
            Ok(found) => found,
            Err(_) if seated().is_some() => Err(StoreError::NoDatabase),
            Err(_) => lookup.await,
        };
        let (account, is_stand_in) = match found {
            Ok(account) => (account, false),
            Err(error) => {
                let seated = seated().filter(|_| error == StoreError::NoDatabase);
                (Some(seated.ok_or(HandshakeError::AuthenticationError)?), true)
            }
        };
        let account = account.filter(|it| !it.id.is_bot()).ok_or(HandshakeError::PlayerNotFound)?;
        let has_token = text.is_some();
        // A stand-in does not say whether its player is registered.
        let needs_token = (is_stand_in && has_token)
            || access::needs_token(
                &self.service.cluster,
                &account,
                self.settings.guests,
                alias.is_some(),
            );
        let token = if needs_token {
            let text = text.ok_or(HandshakeError::TokenRequired)?;
            let claims = self.service.accept_token(&text).await?;
            if claims.player != player {
                return Err(HandshakeError::TokenMismatch);
            }
            let expires_ms = random::wall_ms().saturating_add(claims.remaining_ms);
            Some(HeldToken { id: claims.token, jti: claims.jti, expires_ms })
        } else {
            None
        };
        let is_linked =
            || self.service.cluster.read(|_, it| external_id(it, player).is_some()).value;
        if !is_stand_in && !account.is_registered() && !is_linked() {
            if self.settings.guests == GuestAuth::Off {
                return Err(HandshakeError::GuestsDisabled);
            }
            self.guests.note(has_token);
        }
        let takes_over = is_on(handshake.take_over.as_deref());
        let session = non_empty(handshake.session_id);
        let session = session.map(|id| alias.and_then(|it| it.to_public(&id)).unwrap_or(id));
        Ok(Identity { account, session, token, alias, takes_over })
    }

    /// Returns the session that a client takes over: the one with its player's battle, private room or ticket. As for a
    /// lost seat, the client needs a token, a secret id or that session's IP address, because opponents know the public id.
    pub(super) async fn session_to_take_over(
        &self,
        own: &SessionKey,
        is_proven: bool,
        address: Option<IpAddr>,
    ) -> Option<SessionKey> {
        let find = |machine: &Machine, _: &dyn Records| {
            let key = machine.engaged_session(own)?;
            let held_from = machine.session(&key).and_then(|it| it.address.parse().ok());
            (is_proven || address.is_some() && address == held_from).then_some(key)
        };
        // The battle may just have started on another node.
        match timeout(TAKEOVER_READ_TIMEOUT, self.service.cluster.read_linearizable(find)).await {
            Ok(Ok(found)) => found.value,
            Ok(Err(_)) | Err(_) => self.service.cluster.read(find).value,
        }
    }

    /// Checks that a client which names the sockets that it may replace would replace no other.
    pub(super) async fn check_replaces(
        &self,
        socket: &SocketRef,
        session: &SessionKey,
    ) -> Result<(), HandshakeError> {
        let Some(own) = Handshake::of(socket).replaces else { return Ok(()) };
        let is_free = |machine: &Machine, _: &dyn Records| {
            machine.last_socket(session).is_none_or(|it| own.split(',').any(|id| id == it.as_str()))
        };
        match timeout(TAKEOVER_READ_TIMEOUT, self.service.cluster.read_linearizable(is_free)).await
        {
            Ok(Ok(is_free)) if is_free.value => Ok(()),
            Ok(Ok(_)) => Err(HandshakeError::Replaced),
            Ok(Err(_)) | Err(_) => Err(HandshakeError::AuthenticationError),
        }
    }
}

impl From<TokenRejection> for HandshakeError {
    fn from(refused: TokenRejection) -> Self {
        match refused {
            TokenRejection::Invalid => Self::InvalidToken,
            TokenRejection::Revoked => Self::TokenBlacklisted,
            TokenRejection::Stale => Self::AuthenticationError,
        }
    }
}
