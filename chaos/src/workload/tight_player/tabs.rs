//! The open sockets of one session. The player uses the newest, and returns to the one before if that is lost.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::client::{
    AckResult, ConnectOptions, HttpRequest, LedgerWriter, SocketClient, SocketEvent,
};
use crate::cluster::Cluster;
use crate::workload::test_client::{Guest, TestClient};

const SESSION: &str = "tight";
/// Timeout for a node to say that it is ready, which a load balancer would ask before it sends a player there.
const READY_TIMEOUT: Duration = Duration::from_millis(400);
/// Timeout for a handshake or an ack. It outlasts every fault, because giving up would be the player's own decision.
const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Tabs {
    cluster: Arc<Cluster>,
    from: Ipv4Addr,
    token: Option<String>,
    pub(super) player: String,
    pub(super) ledger: Arc<LedgerWriter>,
    /// The room of the session's battle, once an event has named it.
    pub(super) room: Option<String>,
    has_room_closed: bool,
    /// Each socket with the index of its node, oldest first.
    sockets: Vec<(SocketClient, usize)>,
}

impl Tabs {
    pub(super) fn new(client: &TestClient, guest: Guest, has_token: bool) -> Self {
        Self {
            cluster: client.context.cluster.clone(),
            from: client.from,
            token: has_token.then_some(guest.access_token),
            ledger: LedgerWriter::new(client.context.history.clone(), &guest.player, SESSION),
            player: guest.player,
            room: None,
            has_room_closed: false,
            sockets: Vec::new(),
        }
    }

    /// Opens another socket, if this node is ready. Returns true on success.
    pub(super) async fn open(&mut self, node: usize) -> bool {
        let address = self.cluster.address(node);
        let probe = HttpRequest::get(address, "/ready").send(READY_TIMEOUT).await;
        if !probe.is_ok_and(|it| it.status == 200) {
            return false;
        }
        let options = ConnectOptions {
            address,
            from: self.from,
            player: self.player.clone(),
            session: SESSION.to_owned(),
            token: self.token.clone(),
            query: vec![("extended", "true".to_owned()), ("seats", "4".to_owned())],
            npm_client: None,
            ledger: Some((self.ledger.clone(), node)),
        };
        let Ok(socket) = SocketClient::connect(&options, TIMEOUT).await else { return false };
        self.sockets.push((socket, node));
        true
    }

    pub(super) fn close_all(&mut self) {
        self.sockets.clear();
    }

    pub(super) fn newest(&self) -> Option<&SocketClient> {
        self.sockets.last().map(|(socket, _)| socket)
    }

    pub(super) fn newest_node(&self) -> Option<usize> {
        self.sockets.last().map(|(_, node)| *node)
    }

    pub(super) async fn emit(&self, event: &str, args: &[Value]) -> AckResult {
        let Some(socket) = self.newest() else { return AckResult::NoAck("no socket".to_owned()) };
        socket.emit_with_ack(event, &args.iter().collect::<Vec<_>>(), TIMEOUT).await
    }

    /// Waits for an event and handles it. Returns false on timeout.
    pub(super) async fn wait(&mut self, within: Duration) -> bool {
        let Some((socket, _)) = self.sockets.last_mut() else { return true };
        let Some(event) = socket.next(within).await else { return false };
        self.handle(&event);
        true
    }

    /// Stays until the room closes. Whoever leaves between `BATTLE_END` and then can still be recorded as having left.
    pub(super) async fn wait_until_room_closes(&mut self) {
        let deadline = Instant::now() + TIMEOUT;
        while !self.has_room_closed && !self.sockets.is_empty() && Instant::now() < deadline {
            self.wait(READY_TIMEOUT).await;
        }
    }

    /// Handles the events that have arrived.
    pub(super) fn drain(&mut self) {
        while let Some(event) = self.sockets.last_mut().and_then(|(socket, _)| socket.try_next()) {
            self.handle(&event);
        }
    }

    fn handle(&mut self, event: &SocketEvent) {
        match event {
            SocketEvent::Disconnected { .. } => drop(self.sockets.pop()),
            SocketEvent::Push(name, argument) if name == "battleDetails" => {
                self.room = argument["roomId"].as_str().map(str::to_owned);
            }
            SocketEvent::Push(name, _) => self.has_room_closed |= name == "roomClosed",
        }
    }
}
