//! Simulated players, who log in, queue through one or two nodes, battle, disconnect and log out. Requests without a
//! reply are retried with the same id through any node, as are some that did get a reply.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use serverv2_machine::limits::SEATS_MAX;
use serverv2_machine::{
    AppendInput, Clocks, CloseSession, Command, CreateGuestWithTokens, CreatePlayer, Digest,
    EndBattle, EndReason, EndSessions, Input, Issued, JoinQueue, JoinRuleSetQueue, KeyScope,
    LeaveQueue, Machine, NanoId, OpenSession, Outcome, PlayerId, QueueConfig, RefreshTokens,
    Rejection, Reply, RevokeToken, RoomId, ScopedKey, Seat, SeatRange, Seating, SessionKey,
    TokenId, TokenLifetimes,
};
use serverv2_raft_simulated::{CommandOutcome, ProposeError};
use tokio::time::{sleep, timeout};

use crate::shared::Shared;
use crate::trace::note;

/// A simulated player with one IP address.
pub(crate) struct SimPlayer {
    number: u64,
    nodes: u64,
    /// The queue that all players of the run join.
    pub(crate) queue: QueueConfig,
    pub(crate) rng: StdRng,
    pub(crate) shared: Shared,
    /// Number of ids generated so far.
    ids: u64,
}

/// Maximum number of attempts for a request that gets no reply.
const TRIES_MAX: u32 = 8;
/// Number of times a player polls for a match before giving up.
const MATCH_POLLS_MAX: u32 = 25;
/// Timeout for a linearizable read.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
const HOUR_MS: u64 = 3_600_000;

/// A player's id and tokens.
pub(crate) struct Login {
    pub(crate) player: PlayerId,
    access: TokenId,
    refresh: TokenId,
}

/// A player's session and the node that it is connected to.
pub(crate) struct Connection {
    pub(crate) session: SessionKey,
    pub(crate) node: u64,
}

impl SimPlayer {
    pub(crate) fn new(seed: u64, number: u64, nodes: u64, shared: Shared) -> Self {
        // Spread out the RNG seeds of consecutive run seeds.
        let rng = StdRng::seed_from_u64(seed.wrapping_mul(1_000_003).wrapping_add(number));
        Self { number, nodes, queue: queue_of(seed), rng, shared, ids: 0 }
    }

    /// Plays until the end of the run.
    pub(crate) async fn play(mut self) {
        while !self.shared.is_over() {
            let Some(mut login) = self.log_in().await else { continue };
            for _ in 0..self.rng.random_range(1..4) {
                self.play_session(&login).await;
                if self.rng.random_bool(0.3) {
                    self.refresh(&mut login).await;
                }
                if self.shared.is_over() {
                    return;
                }
            }
            self.log_out(&login).await;
        }
    }

    pub(crate) async fn log_in(&mut self) -> Option<Login> {
        let player = PlayerId(self.random_id());
        let name = format!("player {}", self.number).into();
        let guest = CreatePlayer { player, name };
        let command = CreateGuestWithTokens { guest, lifetimes: lifetimes() };
        let scope = KeyScope::Address(format!("10.0.0.{}", self.number).into());
        match self.submit_with_retry(scope, command.into()).await?.outcome {
            Ok(Reply::Issued(Issued { pair, .. })) => {
                Some(Login { player, access: pair.access, refresh: pair.refresh })
            }
            _ => None,
        }
    }

    async fn refresh(&mut self, login: &mut Login) {
        let command = RefreshTokens {
            player: login.player,
            token: login.refresh,
            remaining_ms: HOUR_MS,
            lifetimes: lifetimes(),
        };
        let scope = KeyScope::Player(login.player);
        let response = self.submit_with_retry(scope, command.into()).await;
        if let Some(CommandOutcome { outcome: Ok(Reply::Issued(Issued { pair, .. })), .. }) =
            response
        {
            (login.access, login.refresh) = (pair.access, pair.refresh);
        }
    }

    /// Revokes the token and checks that no node still treats it as valid.
    async fn log_out(&mut self, login: &Login) {
        let scope = KeyScope::Player(login.player);
        let end = EndSessions { player: login.player, session: None, grace_ms: 0 };
        self.submit_with_retry(scope.clone(), end.into()).await;
        let revoke = RevokeToken { token: login.access, remaining_ms: HOUR_MS };
        let revoked = self.submit_with_retry(scope, revoke.into()).await;
        if revoked.is_none_or(|response| response.outcome.is_err()) {
            return;
        }
        let token = login.access;
        for node in 1..=self.nodes {
            let check = self.shared.run_on(node, move |cluster| async move {
                let read = cluster
                    .read_linearizable(|machine, records| machine.is_revoked(records, token));
                timeout(READ_TIMEOUT, read).await
            });
            if let Some(Ok(Ok(read))) = check.await
                && !read.value
            {
                let at = read.index;
                self.shared.checker(|checker| {
                    checker
                        .report_violation(format!("n{node} accepts revoked token {token} at {at}"));
                });
            }
        }
    }

    /// Connects, queues, battles if an opponent is found, and disconnects.
    async fn play_session(&mut self, login: &Login) {
        let session = format!("s{}", self.rng.random_range(0..2));
        let session = session.parse().map(|session| SessionKey { player: login.player, session });
        let Ok(session) = session else { return };
        let mut connection = Connection { session, node: self.any_node() };
        if !self.connect(&mut connection).await {
            return;
        }
        self.queue(&connection).await;
        for _ in 0..MATCH_POLLS_MAX {
            self.think(40).await;
            if let Some((room, seat)) = self.seat(&connection).await {
                self.play_battle(&mut connection, room, seat).await;
                break;
            }
            if self.rng.random_bool(0.03) {
                let leave = LeaveQueue { session: connection.session.clone() };
                self.submit_as(&connection, leave.into()).await;
                break;
            }
            // The node may have lost the session.
            if self.rng.random_bool(0.1) && !self.reconnect(&mut connection).await {
                return;
            }
        }
        if self.rng.random_bool(0.7)
            && let Ok(socket) = socket(&connection)
        {
            let (session, grace_ms) = (connection.session.clone(), 500);
            self.submit_as(&connection, CloseSession { session, socket, grace_ms }.into()).await;
        }
    }

    pub(crate) async fn connect(&mut self, connection: &mut Connection) -> bool {
        for _ in 0..TRIES_MAX {
            let Ok(socket) = socket(connection) else { return false };
            let open = OpenSession {
                session: connection.session.clone(),
                socket,
                address: format!("10.0.0.{}", self.number).into(),
                client_chose_id: true,
                authenticated: true,
            };
            let scope = KeyScope::Player(connection.session.player);
            let key = self.key(scope);
            // The proposing node holds the socket, so this request is not retried through another node.
            let response = self.submit(connection.node, &key, &open.into()).await;
            if let Some(Ok(response)) = response
                && response.outcome.is_ok()
            {
                return true;
            }
            if self.shared.is_over() {
                return false;
            }
            self.think(100).await;
            connection.node = self.any_node();
        }
        false
    }

    async fn reconnect(&mut self, connection: &mut Connection) -> bool {
        connection.node = self.any_node();
        self.connect(connection).await
    }

    /// Joins the queue, sometimes through two nodes at once, with the same request id or with two.
    async fn queue(&mut self, connection: &Connection) {
        let Ok(socket) = socket(connection) else { return };
        let join = JoinQueue {
            session: connection.session.clone(),
            socket,
            team: r#"{"name":"team","pets":[]}"#.into(),
            clocks: Clocks::live(30, 300, 1_000),
        };
        let command = match self.queue == QueueConfig::casual() {
            true => Command::from(join),
            false => JoinRuleSetQueue { join, queue: self.queue.clone(), known: None }.into(),
        };
        if self.rng.random_bool(0.4) {
            let scope = KeyScope::Player(connection.session.player);
            let first = self.key(scope.clone());
            let second = if self.rng.random_bool(0.5) { first.clone() } else { self.key(scope) };
            let (one, other) = (connection.node, self.any_node());
            futures::join!(
                submit(&self.shared, one, &first, &command),
                submit(&self.shared, other, &second, &command),
            );
        }
        self.submit_as(connection, command).await;
    }

    async fn seat(&self, connection: &Connection) -> Option<(RoomId, Seat)> {
        let session = connection.session.clone();
        self.read(connection.node, move |machine| machine.live_seat_of(&session)).await?
    }

    async fn read<T: 'static>(
        &self,
        node: u64,
        read: impl FnOnce(&Machine) -> T + 'static,
    ) -> Option<T> {
        let read = move |cluster: serverv2_raft_simulated::Cluster| async move {
            cluster.read(|machine, _| read(machine)).value
        };
        self.shared.run_on(node, read).await
    }

    /// Sends ready and a few selections, then usually ends the battle.
    async fn play_battle(&mut self, connection: &mut Connection, room: RoomId, seat: Seat) {
        let session = connection.session.clone();
        let mut inputs = vec![Input::Ready(seat)];
        for _ in 0..self.rng.random_range(1..6) {
            inputs.push(self.selection(seat));
        }
        if self.rng.random_bool(0.2) {
            inputs.push(Input::Surrender(seat));
        }
        for input in inputs {
            let append = AppendInput { session: session.clone(), room, input };
            let response = self.submit_as(connection, append.into()).await;
            match response.map(|response| response.outcome) {
                Some(Ok(_)) => {}
                Some(Err(Rejection::NotConnected)) if !self.shared.is_over() => {
                    if !self.reconnect(connection).await {
                        return;
                    }
                }
                _ => return,
            }
            self.think(30).await;
        }
        if self.rng.random_bool(0.7) {
            let after = move |machine: &Machine| {
                machine.room(room).map(|room| (room.last_number(), room.seats.count()))
            };
            if let Some(Some((after, seats))) = self.read(connection.node, after).await {
                let outcome = Outcome::new(seats, Some(seat), EndReason::Surrender);
                let end = EndBattle { room, after, outcome, digest: Digest([7; 32]) };
                self.submit_as(connection, end.into()).await;
            }
        }
    }

    /// Returns a selection whose text is unique in the run.
    pub(crate) fn selection(&mut self, seat: Seat) -> Input {
        self.ids += 1;
        Input::Select(seat, format!("choice {} of player {}", self.ids, self.number).into())
    }

    /// Submits a command without retrying it: once days of log time have passed, a retry is a new request.
    pub(crate) async fn submit_once(&mut self, connection: &Connection, command: Command) {
        let key = self.key(KeyScope::Player(connection.session.player));
        self.submit(connection.node, &key, &command).await;
    }

    async fn submit_as(
        &mut self,
        connection: &Connection,
        command: Command,
    ) -> Option<CommandOutcome> {
        self.submit_with_retry(KeyScope::Player(connection.session.player), command).await
    }

    /// Retries a command with the same request id through random nodes until it gets a reply.
    async fn submit_with_retry(
        &mut self,
        scope: KeyScope,
        command: Command,
    ) -> Option<CommandOutcome> {
        let key = self.key(scope);
        for _ in 0..TRIES_MAX {
            let node = self.any_node();
            if let Some(Ok(response)) = self.submit(node, &key, &command).await {
                if response.outcome.is_ok() && self.rng.random_bool(0.15) {
                    // Retry anyway, like a client whose reply was lost.
                    let node = self.any_node();
                    self.submit(node, &key, &command).await;
                }
                return Some(response);
            }
            self.think(150).await;
        }
        None
    }

    async fn submit(
        &self,
        node: u64,
        key: &ScopedKey,
        command: &Command,
    ) -> Option<Result<CommandOutcome, ProposeError>> {
        submit(&self.shared, node, key, command).await
    }

    /// Sleeps for a random think time.
    pub(crate) async fn think(&mut self, up_to_ms: u64) {
        let ms = self.rng.random_range(1..=up_to_ms);
        sleep(Duration::from_millis(ms)).await;
    }

    pub(crate) fn any_node(&mut self) -> u64 {
        self.rng.random_range(1..=self.nodes)
    }

    fn random_id(&mut self) -> NanoId {
        NanoId::from_entropy(&self.rng.random())
    }

    fn key(&mut self, scope: KeyScope) -> ScopedKey {
        self.ids += 1;
        let key = format!("p{}-{}", self.number, self.ids);
        ScopedKey { scope, key: key.parse().expect("the key is valid") }
    }
}

/// Submits a command through one node. If the outcome is unknown, the node resubmits the same request once.
async fn submit(
    shared: &Shared,
    node: u64,
    key: &ScopedKey,
    command: &Command,
) -> Option<Result<CommandOutcome, ProposeError>> {
    note!("{} is sent to n{node}: {command}", key.key.as_str());
    let (to_submit, client_key) = (command.clone(), key.clone());
    let as_new = shared.repeats_as_new();
    let submitted = shared.run_on(node, move |cluster| async move {
        let client_key = (!as_new).then_some(client_key);
        let request = cluster.next_request();
        match cluster.submit(request, to_submit.clone(), client_key.clone()).await {
            Err(ProposeError::Unknown) => cluster.submit(request, to_submit, client_key).await,
            result => result,
        }
    });
    let result = submitted.await;
    match &result {
        None => note!("{} got no reply: n{node} is down", key.key.as_str()),
        Some(Err(error)) => note!("{} got no reply: {error}", key.key.as_str()),
        Some(Ok(response)) => {
            match &response.outcome {
                Ok(reply) => {
                    note!("{} got a reply at {}: {reply}", key.key.as_str(), response.index);
                }
                Err(rejection) => {
                    note!("{} is rejected at {}: {rejection}", key.key.as_str(), response.index);
                }
            }
            // Without its client key, the request cannot be found in the Raft log.
            if !as_new {
                shared.checker(|checker| checker.acknowledged(key, response));
            }
        }
    }
    result
}

/// Draws a run's number of seats. Half of the runs have two.
fn queue_of(seed: u64) -> QueueConfig {
    let (mut rng, mut queue) = (StdRng::seed_from_u64(seed), QueueConfig::casual());
    let max = rng.random_range(1..=SEATS_MAX);
    let range = SeatRange::new(rng.random_range(1..=max.min(3)), max);
    if let Some(range) = range.filter(|_| rng.random_bool(0.5)) {
        *queue.seating = Seating { range, ..Seating::default() };
    }
    queue
}

fn lifetimes() -> TokenLifetimes {
    TokenLifetimes { access_ms: HOUR_MS, refresh_ms: 24 * HOUR_MS }
}

pub(crate) fn socket(
    connection: &Connection,
) -> Result<serverv2_machine::SocketId, serverv2_machine::InvalidId> {
    format!("k{}-{}", connection.node, connection.session.session).parse()
}
