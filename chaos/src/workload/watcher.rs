//! Actor that spectates other players' battles, knowing only the room id. It joins mid-battle, and reconnects through
//! another node if its connection is lost.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::battle_client::battle_event;
use super::session::PlayerSession;
use super::test_client::TestClient;
use super::view::{BattleViewTracker, Revealed};
use crate::client::SocketEvent;
use crate::record::{Call, ServerEvent};

/// Number of battles that one guest spectates.
const BATTLES: usize = 4;
/// Maximum time spent on one battle.
const TIMEOUT: Duration = Duration::from_secs(20);
const EVENT_TIMEOUT: Duration = Duration::from_secs(1);

/// A battle that is being spectated.
pub(super) struct SpectatedBattle {
    pub(super) room: String,
    pub(super) is_over: bool,
    view: BattleViewTracker,
}

/// Spectates battles until the run stops.
pub(super) async fn run(mut client: TestClient) {
    while !client.context.is_stopping() {
        let Some(guest) = client.create_guest().await else { continue };
        let mut last = None;
        for _ in 0..BATTLES {
            // Use a new session for each battle, because a session keeps watching even after a reconnect.
            let mut session = PlayerSession::new(client, guest.clone());
            last = watch_one(&mut session, last).await;
            client = session.close().await;
        }
    }
}

/// Spectates the most recently matched battle, if it differs from `before`. Returns its room id.
async fn watch_one(session: &mut PlayerSession, before: Option<String>) -> Option<String> {
    let started_at = Instant::now();
    let mut room = None;
    let mut watched: Option<SpectatedBattle> = None;
    while !session.client.context.is_stopping() && started_at.elapsed() < TIMEOUT {
        if session.socket.is_none() {
            watched = None;
            if !session.reconnect().await {
                break;
            }
        }
        match (&mut watched, &room) {
            (Some(watched), _) => {
                if !watched.is_over
                    && let Some(event) = session.next_event(EVENT_TIMEOUT).await
                {
                    session.watch(watched, &event);
                }
                if watched.is_over {
                    return room;
                }
            }
            (None, Some(room)) => {
                watched = session.spectate(room).await;
                if watched.is_none() {
                    // The battle may have ended.
                    session.client.back_off().await;
                    break;
                }
            }
            (None, None) => {
                room = session
                    .client
                    .context
                    .last_match()
                    .filter(|room| Some(room) != before.as_ref());
                session.client.back_off().await;
            }
        }
    }
    room.or(before)
}

impl PlayerSession {
    /// Joins the battle in this room as a spectator.
    pub(super) async fn spectate(&mut self, room: &str) -> Option<SpectatedBattle> {
        let (player, session) = self.ids();
        let payload = json!({ "battleRoomId": room });
        let call = Call::Spectate { player, session, room: room.to_owned() };
        let result = self.emit(call, ("joinSpectateBattle", Some(&payload)), Value::clone).await;
        if !result.is_ok() {
            return None;
        }
        let (room, view) = (room.to_owned(), BattleViewTracker::new(""));
        let mut watched = SpectatedBattle { room, is_over: false, view };
        // The server may already have been sending a battle. This subscription starts at the last full state, which
        // precedes the ack.
        let queued: Vec<SocketEvent> = std::iter::from_fn(|| self.try_next_event()).collect();
        let is_start = |event: &SocketEvent| match event {
            SocketEvent::Push(name, message) => name == "battleEvent" && is_full_state(message),
            SocketEvent::Disconnected { .. } => false,
        };
        let start = queued.iter().rposition(is_start).unwrap_or_default();
        // Events cannot be recorded without their connection.
        if self.socket.is_some() {
            for event in &queued[start..] {
                self.watch(&mut watched, event);
            }
        }
        Some(watched)
    }

    /// Handles an event if it concerns the spectated battle.
    pub(super) fn watch(&self, watched: &mut SpectatedBattle, event: &SocketEvent) {
        let SocketEvent::Push(name, argument) = event else { return };
        match name.as_str() {
            "battleEvent" if !watched.is_over => self.watch_message(watched, argument),
            "roomClosed" if argument["roomId"] == *watched.room => {
                self.record_event(ServerEvent::RoomClosed { room: watched.room.clone() });
                watched.is_over = true;
            }
            _ => {}
        }
    }

    fn watch_message(&self, watched: &mut SpectatedBattle, message: &Value) {
        let SpectatedBattle { room, view, .. } = watched;
        let sequence = &message["sequenceId"];
        let revealed = if is_full_state(message) {
            let mut state = message["data"].clone();
            if state["sequenceId"].is_null() {
                state["sequenceId"] = sequence.clone();
            }
            view.apply_state(&state)
        } else {
            if let Some(sequence) = sequence.as_i64() {
                self.record_event(battle_event(room.clone(), sequence, message));
            }
            view.apply_message(message)
        };
        if let Some(Revealed { sequence, seen, open }) = revealed
            && self.client.context.cluster.spec.games.is_empty()
        {
            let room = room.clone();
            self.record_event(ServerEvent::Seen { room, sequence, plays: false, seen, open });
        }
    }
}

/// Whether this is a spectator's first message: the current state, in the form of a battle start.
fn is_full_state(message: &Value) -> bool {
    message["type"] == "BATTLE_START" && message["sequenceId"].is_null()
}
