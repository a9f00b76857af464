//! One session of a player: its current node and socket, reconnection, and recording of received events. The actor that
//! owns the session decides what to do with it.

use std::time::Duration;

use rand::distr::{Alphanumeric, SampleString as _};
use serde_json::Value;

use super::hand::{Done, Guest, Hand};
use super::party::told;
use crate::client::{Dial, Event, Socket};
use crate::record::{Call, Class, Heard, Line, Party};

const SESSION_CHARS: usize = 12;

/// A player's session and its current connection.
pub(crate) struct Visit {
    pub(super) hand: Hand,
    pub(super) guest: Guest,
    pub(super) session: String,
    pub(super) node: usize,
    pub(super) socket: Option<Socket>,
    /// The latest known state of the session's private room.
    pub(super) party: Option<Party>,
}

impl Visit {
    /// Creates a session on a random node, without connecting.
    pub(super) fn new(mut hand: Hand, guest: Guest) -> Self {
        let session = Alphanumeric.sample_string(&mut hand.rng, SESSION_CHARS);
        let node = hand.any_node();
        Self { hand, guest, session, node, socket: None, party: None }
    }

    /// Disconnects and returns the client.
    pub(super) async fn close(mut self) -> Hand {
        if let Some(socket) = self.socket.take()
            && self.hand.chance(0.5)
        {
            socket.leave().await;
        }
        self.hand
    }

    /// Tries nodes in turn until a connection succeeds. Returns false if the run stops first.
    pub(super) async fn come_back(&mut self) -> bool {
        while !self.connect().await {
            if self.hand.world.is_stopping() {
                return false;
            }
            self.hand.again().await;
            self.node = self.hand.other_node(self.node);
        }
        true
    }

    /// Makes one attempt to connect to the current node.
    pub(super) async fn connect(&mut self) -> bool {
        let dial = Dial {
            address: self.hand.world.cluster.address(self.node),
            from: self.hand.from,
            player: self.guest.player.clone(),
            session: self.session.clone(),
            token: Some(self.guest.access.clone()),
            npm: self.hand.npm.clone(),
        };
        let (player, session) = self.whom();
        let refused =
            |text: &str| Done { class: Class::Info, code: text.to_owned(), out: Value::Null };
        let call = Call::Connect { player, session };
        let (_, socket) = self.hand.connect(self.node, call, &dial, refused).await;
        self.socket = socket;
        self.socket.is_some()
    }

    /// Drops the connection, so that the session reconnects through another node.
    pub(super) fn go_elsewhere(&mut self) {
        self.note(Heard::Gone { dismissed: false, why: "closed by the client".to_owned() });
        self.socket = None;
        self.node = self.hand.other_node(self.node);
    }

    /// Returns the player id and the session id.
    pub(super) fn whom(&self) -> (String, String) {
        (self.guest.player.clone(), self.session.clone())
    }

    /// Emits an event on the session's socket. `read` converts the ack's data into the recorded output.
    pub(super) async fn ask(
        &self,
        call: Call,
        event: (&str, Option<&Value>),
        read: impl Fn(&Value) -> Value,
    ) -> Done {
        let Some(socket) = &self.socket else { return Done::info("no connection") };
        self.hand.ask(socket, self.node, call, event, read).await
    }

    /// Receives the next event, or returns `None` on timeout.
    pub(super) async fn hear(&mut self, within: Duration) -> Option<Event> {
        let Some(socket) = &mut self.socket else {
            return Some(Event::Gone { dismissed: false, why: "no connection".to_owned() });
        };
        let event = socket.next(within).await;
        self.noted(event)
    }

    /// Returns the next queued event without waiting.
    pub(super) fn heard(&mut self) -> Option<Event> {
        let event = self.socket.as_mut().and_then(Socket::heard);
        self.noted(event)
    }

    /// Handles the events that concern the session itself: disconnects and private room events.
    fn noted(&mut self, event: Option<Event>) -> Option<Event> {
        match &event {
            Some(Event::Gone { dismissed, why }) => {
                self.note(Heard::Gone { dismissed: *dismissed, why: why.clone() });
                self.socket = None;
            }
            Some(Event::Push(name, argument)) if name == "privateRoomEvent" => {
                self.party_news(argument);
            }
            _ => {}
        }
        event
    }

    fn party_news(&mut self, argument: &Value) {
        let kind = argument["type"].as_str().unwrap_or_default().to_owned();
        let is_out = kind == "roomClosed"
            || (kind == "playerKicked" && argument["data"]["playerId"] == *self.guest.player);
        if kind == "roomUpdate"
            && let Some(party) = told(&argument["data"])
        {
            self.note(Heard::Party(party.clone()));
            self.party = Some(party);
            return;
        }
        self.note(Heard::PartyNews { kind });
        if is_out {
            self.party = None;
        }
    }

    /// Records a received event in the history.
    pub(super) fn note(&self, heard: Heard) {
        let (player, session) = self.whom();
        let socket = self.socket.as_ref().map(|socket| socket.id().to_owned());
        let (actor, node) = (self.hand.actor, self.node);
        let socket = socket.unwrap_or_default();
        self.hand.world.history.write(|t| Line::Heard {
            t,
            actor,
            node,
            player,
            session,
            socket,
            heard,
        });
    }
}
