//! Opens and closes the session of a socket in the Raft log, and disconnects the sockets that this node may not keep.
//!
//! A revocation cannot be missed: a connecting socket checks for revocations after it is added to the session table,
//! and applying a revocation scans that table. At least one of the two sees the other.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use serverv2_machine::limits::NODE_LOSS_GRACE_MIN_MS;
use serverv2_machine::{
    Added, CloseSession, OpenSession, Player, Rejection, RequestId, Tick, WallTime,
};
use serverv2_raft::{ProposeError, QUORUM_SILENCE_MAX, log_limited, next_poll};
use tokio::sync::watch;
use tracing::{debug, warn};

use crate::Service;
use crate::access::{self, TokenRejection};
use crate::sockets::{Client, DisconnectReason, Socket};

/// Number of successive checks without a majority after which a node disconnects sockets, 5 s after its last contact.
/// Counting them spares the sockets of a process that was only paused.
const ISOLATED_CHECKS: u32 = 8;
/// Time beyond `NODE_GONE_AFTER_MS` after which an isolated node assumes that the others have marked it dead.
const GONE_MARGIN: Duration = Duration::from_secs(2);
/// Interval between isolation checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long `OpenSession` is retried before the socket is disconnected.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);
/// Delay between retries.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// Interval between batches of disconnects during a drain.
const DRAIN_INTERVAL: Duration = Duration::from_millis(50);

/// The reason why a socket's session was not opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenError {
    /// The player has too many sessions.
    PlayerLimit,
    /// The socket's token is no longer valid, or the cluster has not opened the session.
    Other,
}

impl Service {
    /// Registers the socket of an authenticated client, and opens its session. Call [`Self::disconnected`] in any case.
    pub async fn connected(
        &self,
        socket: Arc<dyn Socket>,
        account: &Player,
    ) -> Result<(), OpenError> {
        self.sessions.connected(socket.clone());
        if !self.recheck_token(&socket) {
            return Err(OpenError::Other);
        }
        self.open_session(&socket, account).await
    }

    /// Closes the session of a socket whose connection has closed.
    pub async fn disconnected(&self, socket: &Client, account: &Player) {
        self.sessions.disconnected(socket);
        let was_isolated =
            socket.state.was_isolated.load(Ordering::Relaxed) || !self.cluster.has_quorum();
        let lag_ms =
            self.sessions.room(&socket.session).map_or(0, |it| self.host.witness().lag_ms(it));
        // Wait for a newer socket of the same session, at most as long as opening its session can take.
        let _ =
            tokio::time::timeout(OPEN_TIMEOUT, self.sessions.wait_for_takeover(&socket.session))
                .await;
        if !self.is_stopping() {
            self.hand_over_session(socket, account).await;
            self.close_session(socket, was_isolated, lag_ms).await;
        }
    }

    /// Marks the node as shutting down. Connections that close from now on are treated as lost by the node, not as
    /// closed by their players. This node's next process, or the leader, records that in the Raft log, with the grace
    /// period that applies to the loss of a node.
    pub fn stop(&self) {
        self.stopping.store(true, Ordering::Release);
        self.host.witness().stop();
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

    /// Returns whether this node is shutting down.
    pub fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// Returns whether this node refuses new connections, so that their clients try another.
    pub fn refuses_connections(&self) -> bool {
        self.is_stopping() || self.is_cut_off()
    }

    fn is_cut_off(&self) -> bool {
        let gone_after = self.settings.node_gone_after;
        self.cluster
            .staleness()
            .is_some_and(|age| age > gone_after.max(QUORUM_SILENCE_MAX) + GONE_MARGIN)
    }

    /// Rechecks the token of a socket that is now in the session table. If the check fails, disconnects the socket and
    /// returns `false`.
    fn recheck_token(&self, socket: &Arc<dyn Socket>) -> bool {
        let Some(token) = &socket.token else { return true };
        match access::check_still_valid(&self.cluster, token.id) {
            Ok(()) => return true,
            Err(TokenRejection::Stale) => socket.disconnect(DisconnectReason::Isolated),
            Err(TokenRejection::Revoked | TokenRejection::Invalid) => {
                socket.dismiss(DisconnectReason::Revoked);
            }
        }
        false
    }

    /// Commits `OpenSession`. It is retried if the outcome is unknown, but not for a socket that has closed: that would take
    /// the session from its successor. Once this returns, no attempt can take effect any more.
    async fn open_session(
        &self,
        socket: &Arc<dyn Socket>,
        account: &Player,
    ) -> Result<(), OpenError> {
        let mut undecided = None;
        let tries = tokio::time::timeout(OPEN_TIMEOUT, async {
            loop {
                let (request, _) = undecided.get_or_insert_with(|| {
                    let request = self.cluster.next_request();
                    (request, self.cluster.hold(request))
                });
                let command = self.accounts.open_session_command(self.opening_of(socket), account);
                let result = self.submit_and_deliver(*request, command).await;
                if !matches!(result, Err(ProposeError::Busy | ProposeError::Unknown)) {
                    undecided = None;
                }
                match result {
                    // The session may already be closed again, unnoticed because of a gap in the effect feed.
                    Ok(()) => {
                        return self.has_session(socket).then_some(()).ok_or(OpenError::Other);
                    }
                    // Another socket has connected meanwhile, which this node now knows.
                    Err(ProposeError::Rejected(Rejection::StaleInput)) => {}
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
                            return Err(OpenError::PlayerLimit);
                        }
                        return Err(OpenError::Other);
                    }
                    Err(ProposeError::Stopped) => return Err(OpenError::Other),
                    Err(_) => tokio::time::sleep(RETRY_DELAY).await,
                }
                if socket.is_closed() {
                    return Err(OpenError::Other);
                }
            }
        });
        let opened = tries.await.unwrap_or(Err(OpenError::Other));
        if let Some((request, _hold)) = undecided {
            socket.state.was_isolated.store(true, Ordering::Relaxed);
            socket.disconnect(DisconnectReason::NoSession);
            self.cancel(request).await;
        }
        opened
    }

    fn opening_of(&self, socket: &Client) -> OpenSession {
        let known = self.cluster.read(|machine, _| {
            machine.session(&socket.session).map_or(&socket.id, |it| it.socket).clone()
        });
        let token = socket.token.as_ref().filter(|_| socket.secret.is_none());
        OpenSession {
            session: socket.session.clone(),
            socket: socket.id.clone(),
            address: socket.address.clone(),
            client_chose_id: socket.client_chose_id,
            authenticated: socket.is_proven(),
            token_expires: Added(token.map(|it| WallTime(it.expires_ms))),
            replaces: Added(Some(known.value)),
        }
    }

    /// Uses up a request's id with a command that does nothing, unless the request has been applied. An `OpenSession` that is
    /// still under way could otherwise follow its `CloseSession`, and leave the session with a socket that is gone.
    async fn cancel(&self, request: RequestId) {
        while let Err(ProposeError::Busy | ProposeError::Unknown) =
            self.cluster.submit(request, Tick.into(), None).await
        {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    fn has_session(&self, socket: &Client) -> bool {
        self.cluster.read(|machine, _| machine.session(&socket.session).is_some()).value
    }

    /// Hands the session to this node's newest remaining socket before closing it. The state machine normally does that
    /// itself, but it does not track older sockets if there are many.
    async fn hand_over_session(&self, socket: &Client, account: &Player) {
        let is_last = self.cluster.read(|machine, _| {
            let session = machine.session(&socket.session);
            session.is_some_and(|known| *known.socket == socket.id && known.older_sockets == 0)
        });
        if !is_last.value {
            return;
        }
        while let Some(next) = self.sessions.newest(&socket.session) {
            let is_open = self.open_session(&next, account).await.is_ok();
            if !is_open || !next.is_closed() {
                return;
            }
            // That socket's own `CloseSession` may have been committed before it was reopened.
            self.close_session(&next, false, 0).await;
        }
    }

    /// Commits `CloseSession`, retrying as needed. Otherwise the session would stay open for the life of this process.
    async fn close_session(&self, socket: &Client, was_isolated: bool, lag_ms: u32) {
        let command = CloseSession {
            session: socket.session.clone(),
            socket: socket.id.clone(),
            grace_ms: self.grace_ms().max(if was_isolated { NODE_LOSS_GRACE_MIN_MS } else { 0 }),
            was_isolated: Added(was_isolated),
            lag_ms: Added(lag_ms),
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

/// Disconnects the sockets of a node that has been isolated for too long: first those with a token, because it may have
/// missed revocations, and all once the cluster goes on without it. Runs until the dispatcher stops.
pub(crate) async fn watch_isolation(service: Weak<Service>, delivered: watch::Receiver<u64>) {
    let mut checks = 0_u32;
    while delivered.has_changed().is_ok() {
        next_poll(CHECK_INTERVAL).await;
        let Some(service) = service.upgrade() else { return };
        let is_isolated = service.cluster.staleness().is_some_and(|age| age > QUORUM_SILENCE_MAX);
        checks = if is_isolated { checks.saturating_add(1) } else { 0 };
        if checks <= ISOLATED_CHECKS {
            continue;
        }
        let is_cut_off = service.is_cut_off();
        let all = service.sessions.all().into_iter().map(|(socket, _)| socket);
        let sockets: Vec<_> = all.filter(|it| is_cut_off || it.token.is_some()).collect();
        if !sockets.is_empty() {
            warn!(sockets = sockets.len(), "cannot reach a majority: disconnecting sockets");
        }
        for socket in sockets {
            socket.state.was_isolated.store(true, Ordering::Relaxed);
            socket.disconnect(DisconnectReason::Isolated);
        }
    }
}
