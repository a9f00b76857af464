//! One session of a player: its current node and socket, reconnection, and recording of received events. The actor that
//! owns the session decides what to do with it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rand::distr::{Alphanumeric, SampleString as _};
use serde_json::Value;

use super::battle_client::content_digest;
use super::private_room::parse_private_room;
use super::test_client::{Guest, OpResult, TestClient};
use crate::client::{ConnectOptions, LedgerWriter, SocketClient, SocketEvent};
use crate::cluster::Game;
use crate::record::{Call, HistoryLine, OutcomeClass, PrivateRoomState, ServerEvent};

const SESSION_CHARS: usize = 12;

/// A player's session and its current connection.
pub(crate) struct PlayerSession {
    pub(super) client: TestClient,
    pub(super) guest: Guest,
    pub(super) session: String,
    pub(super) node: usize,
    pub(super) socket: Option<SocketClient>,
    /// The latest known state of the session's private room.
    pub(super) private_room: Option<PrivateRoomState>,
    /// In the extended protocol, the current battle's room and the sequence number of its next message.
    cursor: Option<(String, i64)>,
    /// Absent for the official client, whose process can be starved unnoticed.
    ledger: Option<Arc<LedgerWriter>>,
}

impl PlayerSession {
    /// Creates a session on a random node, without connecting.
    pub(super) fn new(mut client: TestClient, guest: Guest) -> Self {
        let session = Alphanumeric.sample_string(&mut client.rng, SESSION_CHARS);
        let node = client.random_node();
        let ledger = || LedgerWriter::new(client.context.history.clone(), &guest.player, &session);
        let ledger = client.npm_client.is_none().then(ledger);
        Self {
            client,
            guest,
            session,
            node,
            socket: None,
            private_room: None,
            cursor: None,
            ledger,
        }
    }

    /// Disconnects and returns the client.
    pub(super) async fn close(mut self) -> TestClient {
        if let Some(socket) = self.socket.take()
            && self.client.with_probability(0.5)
        {
            socket.leave().await;
        }
        self.client
    }

    /// Tries nodes in turn until a connection succeeds. Returns false if the run stops first.
    pub(super) async fn reconnect(&mut self) -> bool {
        while !self.connect().await {
            if self.client.context.is_stopping() {
                return false;
            }
            self.client.back_off().await;
            self.node = self.client.other_node(self.node);
        }
        true
    }

    /// Makes one attempt to connect to the current node.
    pub(super) async fn connect(&mut self) -> bool {
        let mut query = Vec::new();
        if self.client.context.cluster.spec.games.contains(&Game::Bullseye) {
            query.push(("seats", Game::BULLSEYE_SEATS_MAX.to_string()));
        }
        if self.client.is_extended() {
            query.push(("extended", "true".to_owned()));
            let cursor = self.cursor.as_ref().map(|(room, next)| format!("{room}:{next}"));
            query.push(("resume", cursor.unwrap_or_else(|| "true".to_owned())));
        }
        let options = ConnectOptions {
            address: self.client.context.cluster.address(self.node),
            from: self.client.from,
            player: self.guest.player.clone(),
            session: self.session.clone(),
            token: Some(self.guest.access_token.clone()),
            query,
            npm_client: self.client.npm_client.clone(),
            ledger: self.ledger.clone().map(|ledger| (ledger, self.node)),
        };
        let (player, session) = self.ids();
        let on_rejected = |text: &str| OpResult {
            class: OutcomeClass::Unknown,
            code: text.to_owned(),
            out: Value::Null,
        };
        let call = Call::Connect { player, session };
        let (_, socket) = self.client.connect(self.node, call, &options, on_rejected).await;
        self.socket = socket;
        self.socket.is_some()
    }

    /// Drops the connection, so that the session reconnects through another node.
    pub(super) fn switch_node(&mut self) {
        self.record_event(ServerEvent::Disconnected {
            by_server: false,
            reason: "closed by the client".to_owned(),
        });
        self.socket = None;
        self.node = self.client.other_node(self.node);
    }

    /// Returns the player id and the session id.
    pub(super) fn ids(&self) -> (String, String) {
        (self.guest.player.clone(), self.session.clone())
    }

    /// Emits an event on the session's socket. `read` converts the ack's data into the recorded output.
    pub(super) async fn emit(
        &self,
        call: Call,
        event: (&str, Option<&Value>),
        read: impl Fn(&Value) -> Value,
    ) -> OpResult {
        let Some(socket) = &self.socket else { return OpResult::unknown("no connection") };
        let read = |data: &Value| {
            self.record_secrets(event.0, data);
            read(data)
        };
        self.client.emit(socket, self.node, call, event, read).await
    }

    /// Receives the next event, or returns `None` on timeout.
    pub(super) async fn next_event(&mut self, within: Duration) -> Option<SocketEvent> {
        let Some(socket) = &mut self.socket else {
            return Some(SocketEvent::Disconnected {
                by_server: false,
                reason: "no connection".to_owned(),
            });
        };
        let event = socket.next(within).await;
        self.track_event(event)
    }

    /// Returns the next queued event without waiting.
    pub(super) fn try_next_event(&mut self) -> Option<SocketEvent> {
        let event = self.socket.as_mut().and_then(SocketClient::try_next);
        self.track_event(event)
    }

    /// Handles the events that concern the session itself: disconnects and private room events.
    fn track_event(&mut self, event: Option<SocketEvent>) -> Option<SocketEvent> {
        match &event {
            Some(SocketEvent::Disconnected { by_server, reason }) => {
                self.record_event(ServerEvent::Disconnected {
                    by_server: *by_server,
                    reason: reason.clone(),
                });
                self.socket = None;
            }
            Some(SocketEvent::Push(name, argument)) if name == "privateRoomEvent" => {
                self.handle_private_room_event(argument);
            }
            Some(SocketEvent::Push(name, argument)) => {
                self.record_secrets(name, argument);
                self.advance_cursor(name, argument);
            }
            None => {}
        }
        event
    }

    /// Records the numbered messages in an event, and moves the cursor past them.
    fn advance_cursor(&mut self, name: &str, argument: &Value) {
        if let ("battleDetails" | "matchSuccess", Some(room)) =
            (name, argument.get("data").unwrap_or(argument)["roomId"].as_str())
            && self.client.is_extended()
            && self.cursor.as_ref().is_none_or(|(known, _)| known != room)
        {
            self.cursor = Some((room.to_owned(), 0));
        }
        let Some((room, next)) = &mut self.cursor else { return };
        let messages = match (name, argument["messages"].as_array()) {
            ("missedMessages", Some(missed)) => missed.as_slice(),
            ("battleEvent", _) if argument["sequenceId"].is_i64() => std::slice::from_ref(argument),
            _ => return,
        };
        let numbered =
            messages.iter().filter_map(|it| Some((it["sequenceId"].as_i64()?, content_digest(it))));
        let messages: Vec<_> = numbered.collect();
        *next = messages.last().map_or(0, |(last, _)| last + 1).max(*next);
        let (room, lost, is_end) =
            (room.clone(), argument["lost"].as_i64(), argument["type"] == "BATTLE_END");
        self.record_event(ServerEvent::Delivered { room, messages, lost, is_end });
    }

    /// Records whose secrets of Rounds occur anywhere in an event or ack.
    fn record_secrets(&self, name: &str, payload: &Value) {
        if !self.client.context.cluster.spec.has_rounds() {
            return;
        }
        let text = payload.to_string();
        let owners = text.split("secret:").skip(1).filter_map(|it| it.split(':').next());
        let owners: BTreeSet<String> = owners.map(str::to_owned).collect();
        if !owners.is_empty() {
            self.record_event(ServerEvent::Secrets { source: name.to_owned(), owners });
        }
    }

    fn handle_private_room_event(&mut self, argument: &Value) {
        let kind = argument["type"].as_str().unwrap_or_default().to_owned();
        let has_left = kind == "roomClosed"
            || (kind == "playerKicked" && argument["data"]["playerId"] == *self.guest.player);
        if kind == "roomUpdate"
            && let Some(private_room) = parse_private_room(&argument["data"])
        {
            self.record_event(ServerEvent::PrivateRoom(private_room.clone()));
            self.private_room = Some(private_room);
            return;
        }
        self.record_event(ServerEvent::PrivateRoomEvent { kind });
        if has_left {
            self.private_room = None;
        }
    }

    /// Records a received event in the history.
    pub(super) fn record_event(&self, event: ServerEvent) {
        let (player, session) = self.ids();
        let socket = self.socket.as_ref().map(|socket| socket.id().to_owned());
        let (actor, node) = (self.client.actor, self.node);
        let socket = socket.unwrap_or_default();
        self.client.context.history.write(|t| HistoryLine::Received {
            t,
            actor,
            node,
            player,
            session,
            socket,
            event,
        });
    }
}
