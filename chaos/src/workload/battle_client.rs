//! A player that queues, plays battles and reconnects through any node.
//!
//! Each match uses a new session, which keeps each session's history short. The player acts on the server's events:
//! they may be matched while disconnected, and are then notified on reconnecting.

mod battle;
mod queue;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use rand::RngExt as _;
use serde_json::{Value, json};

pub(crate) use self::battle::message_digest;
pub(super) use self::battle::{battle_event, content_digest};
use super::session::PlayerSession;
use super::test_client::{Guest, OpResult, TestClient};
use super::view::{BattleViewTracker, Revealed};
use crate::client::SocketEvent;
use crate::record::{Call, OutcomeClass, ServerEvent};

/// Range of the number of sessions per player.
const SESSIONS: std::ops::Range<usize> = 1..4;
/// How long a player waits for a match before leaving the queue.
const MATCH_TIMEOUT: Duration = Duration::from_secs(20);
/// Time without events after which a player polls the battle state.
const IDLE_POLL_AFTER: Duration = Duration::from_secs(2);

/// Behaviour of a battle client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientBehaviour {
    /// Probabilities of these actions, applied at each opportunity.
    pub(crate) joins_twice: f64,
    pub(crate) cancels: f64,
    pub(crate) leaves_and_returns: f64,
    pub(crate) retries: f64,
    /// Probability of submitting another choice, before or just after the opponent chooses.
    pub(crate) changes_mind: f64,
    pub(crate) surrenders: f64,
    /// Range of the think time before a choice, in milliseconds.
    pub(crate) thinks_ms: (u64, u64),
}

impl ClientBehaviour {
    /// Exercises everything that a client may do.
    pub(crate) fn varied() -> Self {
        Self {
            joins_twice: 0.15,
            cancels: 0.15,
            leaves_and_returns: 0.04,
            retries: 0.2,
            changes_mind: 0.2,
            surrenders: 0.1,
            thinks_ms: (20, 120),
        }
    }

    /// Often changes choices and surrenders early, so that many choices are in flight when a battle ends.
    pub(crate) fn indecisive() -> Self {
        Self { changes_mind: 0.8, surrenders: 0.4, ..Self::varied() }
    }

    /// Plays to the end without cancelling, reconnecting or retrying.
    pub(crate) fn simple() -> Self {
        Self {
            joins_twice: 0.0,
            cancels: 0.0,
            leaves_and_returns: 0.0,
            retries: 0.0,
            changes_mind: 0.0,
            surrenders: 0.15,
            thinks_ms: (1, 10),
        }
    }
}

/// How a session ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SessionEnd {
    /// The player was notified that the battle in this room has ended.
    Fought { room: String },
    /// The player left the queue or timed out waiting.
    Unmatched,
    /// The run is stopping.
    Stopped,
}

/// A client that queues and plays a battle in one session.
pub(crate) struct BattleClient {
    pub(super) session: PlayerSession,
    behaviour: ClientBehaviour,
    queued: bool,
    room: Option<String>,
    /// The rooms for which `roomClosed` was received.
    closed_rooms: BTreeSet<String>,
    /// The player's view of the current battle.
    view: BattleViewTracker,
    is_ready: bool,
    ended: bool,
    /// Whether a join has an unknown outcome.
    has_unknown_join: bool,
    /// A choice with an unknown outcome, and its request id.
    pending_choice: Option<(Value, String)>,
}

/// Plays matches until the run stops.
pub(super) async fn run(mut client: TestClient, behaviour: ClientBehaviour) {
    while !client.context.is_stopping() {
        let Some(guest) = client.create_guest().await else { continue };
        for _ in 0..client.rng.random_range(SESSIONS) {
            if client.context.is_stopping() {
                return;
            }
            let mut battle_client = BattleClient::new(client, guest.clone(), behaviour);
            battle_client.play_session().await;
            client = battle_client.close().await;
        }
    }
}

impl BattleClient {
    pub(crate) fn new(client: TestClient, guest: Guest, behaviour: ClientBehaviour) -> Self {
        Self {
            view: BattleViewTracker::new(&guest.player),
            session: PlayerSession::new(client, guest),
            behaviour,
            queued: false,
            room: None,
            closed_rooms: BTreeSet::new(),
            is_ready: false,
            ended: false,
            has_unknown_join: false,
            pending_choice: None,
        }
    }

    /// Sets the node to connect to first.
    pub(crate) fn on_node(mut self, node: usize) -> Self {
        self.session.node = node;
        self
    }

    /// Joins the queue and plays until the battle ends.
    pub(crate) async fn play_session(&mut self) -> SessionEnd {
        let started_at = Instant::now();
        loop {
            let is_leaving = self.is_stopping() && self.room.is_none();
            if is_leaving && !self.queued {
                return SessionEnd::Stopped;
            }
            if self.session.socket.is_none() && !self.reconnect().await {
                return SessionEnd::Stopped;
            }
            if is_leaving {
                // Leave the queue explicitly. Otherwise the player could still be matched, and the opponent would wait
                // for them.
                if self.queued && self.room.is_none() && self.leave_queue().await {
                    return SessionEnd::Stopped;
                }
                continue;
            }
            if self.room.is_none() && !self.queued {
                self.queue().await;
                if self.session.client.with_probability(self.behaviour.cancels)
                    && self.cancel_after_delay().await
                {
                    return SessionEnd::Unmatched;
                }
                continue;
            }
            if let Some(room) = self.step().await {
                // A join with an unknown outcome may have left a ticket in the queue.
                if !std::mem::take(&mut self.has_unknown_join) || self.leave_queue().await {
                    return SessionEnd::Fought { room };
                }
            }
            let is_late = started_at.elapsed() > MATCH_TIMEOUT;
            if self.room.is_none() && self.queued && is_late && self.leave_queue().await {
                return SessionEnd::Unmatched;
            }
        }
    }

    /// Sends `ready` if a battle needs it, then handles the next event. Returns the battle's room id once it has ended.
    pub(super) async fn step(&mut self) -> Option<String> {
        if self.room.is_some() && !self.is_ready {
            self.get_ready().await;
        }
        let event = self.session.next_event(IDLE_POLL_AFTER).await;
        self.handle(event).await;
        let room = self.room.take_if(|_| self.ended)?;
        self.ended = false;
        Some(room)
    }

    /// Whether the player believes that they are in a battle.
    pub(super) fn is_in_battle(&self) -> bool {
        self.room.is_some()
    }

    /// Enters the battle in this room.
    pub(super) fn enter(&mut self, room: String) {
        if self.room.as_ref() != Some(&room) {
            self.is_ready = false;
            self.view = BattleViewTracker::new(&self.session.guest.player);
        }
        self.room = Some(room);
        self.queued = false;
    }

    /// Disconnects and returns the client.
    pub(crate) async fn close(self) -> TestClient {
        self.session.close().await
    }

    fn is_stopping(&self) -> bool {
        self.session.client.context.is_stopping()
    }

    /// Whether a scripted game is played instead of the built-in one.
    fn has_scripted_rules(&self) -> bool {
        !self.session.client.context.cluster.spec.games.is_empty()
    }

    /// Tries nodes in turn until a connection succeeds, then resynchronises the session's state.
    pub(super) async fn reconnect(&mut self) -> bool {
        let connected = self.session.reconnect().await;
        if connected && (self.queued || self.room.is_some()) {
            self.resync().await;
        }
        connected
    }

    /// Checks whether the session is in a battle or still queued, after a lost connection or a long time without
    /// events.
    async fn resync(&mut self) {
        let result = self.state().await;
        match result.class {
            OutcomeClass::Ok if self.room.is_some() => self.choose_if_prompted().await,
            // The player may have been matched while disconnected. If so, an event follows shortly.
            OutcomeClass::Ok | OutcomeClass::Unknown => {}
            // Not in a battle. The ticket was resumed unless it has expired, so join again, or cancel it if the run is
            // stopping.
            OutcomeClass::Fail if self.room.is_none() => self.queued &= self.is_stopping(),
            OutcomeClass::Fail => self.ended = true,
        }
    }

    /// Fetches the player's view of the battle.
    async fn state(&mut self) -> OpResult {
        let (player, session) = self.session.ids();
        let full_state = parking_lot::Mutex::new(Value::Null);
        let read = |data: &Value| {
            full_state.lock().clone_from(data);
            let players = data["players"].as_array().into_iter().flatten();
            let players: Vec<&Value> = players.map(|player| &player["id"]).collect();
            json!({ "players": players, "status": data["status"], "sequence": data["sequenceId"] })
        };
        let result =
            self.session.emit(Call::State { player, session }, ("getState", None), read).await;
        let full_state = full_state.into_inner();
        self.record_view(|view| view.apply_state(&full_state));
        result
    }

    /// Records what has newly become visible to the player.
    fn record_view(&mut self, update: impl FnOnce(&mut BattleViewTracker) -> Option<Revealed>) {
        let Some(room) = self.room.clone().filter(|_| !self.has_scripted_rules()) else { return };
        if let Some(Revealed { sequence, seen, open }) = update(&mut self.view) {
            self.session.record_event(ServerEvent::Seen {
                room,
                sequence,
                plays: true,
                seen,
                open,
            });
        }
    }

    /// Handles an event, or a timeout if `event` is `None`.
    pub(super) async fn handle(&mut self, event: Option<SocketEvent>) {
        let (name, argument) = match event {
            Some(SocketEvent::Push(name, argument)) => (name, argument),
            Some(SocketEvent::Disconnected { .. }) => return,
            // A player who reconnects long after the end of the battle gets no event for it.
            None if self.room.is_some() => return self.resync().await,
            // Only a keep-alive. A match must be delivered as an event, so the result is ignored.
            None => return drop(self.state().await),
        };
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        match name.as_str() {
            "matchSuccess" => {
                let data = &argument["data"];
                let (room, opponent) = (text(&data["roomId"]), text(&data["opponent"]["id"]));
                self.session.record_event(ServerEvent::Matched { room: room.clone(), opponent });
                self.session.client.context.record_match(&room);
                self.enter(room);
            }
            "battleReconnect" => {
                let room = text(&argument["roomId"]);
                // A player who has reconnected may be sent the final state after `roomClosed`.
                if self.closed_rooms.contains(&room) {
                    return;
                }
                self.session.record_event(ServerEvent::Resumed { room: room.clone() });
                self.enter(room);
                self.record_view(|view| view.apply_state(&argument["fullBattleState"]));
            }
            "roomClosed" => {
                let room = text(&argument["roomId"]);
                self.ended |= self.room.as_ref() == Some(&room);
                self.closed_rooms.insert(room.clone());
                self.session.record_event(ServerEvent::RoomClosed { room });
            }
            "battleEvent" => self.battle_message(&argument).await,
            _ => {}
        }
    }

    /// Handles all queued events, which may include a disconnect or a match. Returns whether the socket is
    /// disconnected.
    pub(super) async fn drain_events(&mut self) -> bool {
        while let Some(event) = self.session.try_next_event() {
            self.handle(Some(event)).await;
        }
        self.session.socket.is_none()
    }
}
