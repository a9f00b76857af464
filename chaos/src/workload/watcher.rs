//! Actor that spectates other players' battles, knowing only the room id. It joins mid-battle, and reconnects through
//! another node if its connection is lost.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::fighter::battle_event;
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
    while !client.world.is_stopping() {
        let Some(guest) = client.create_guest().await else { continue };
        let mut session = PlayerSession::new(client, guest);
        let mut last = None;
        for _ in 0..BATTLES {
            last = watch_one(&mut session, last).await;
        }
        client = session.close().await;
    }
}

/// Spectates the most recently matched battle, if it differs from `before`. Returns its room id.
async fn watch_one(session: &mut PlayerSession, before: Option<String>) -> Option<String> {
    let started_at = Instant::now();
    let mut room = None;
    let mut watched: Option<SpectatedBattle> = None;
    while !session.client.world.is_stopping() && started_at.elapsed() < TIMEOUT {
        if session.socket.is_none() {
            watched = None;
            if !session.reconnect().await {
                break;
            }
        }
        match (&mut watched, &room) {
            (Some(watched), _) => {
                if let Some(event) = session.next_event(EVENT_TIMEOUT).await {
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
                room =
                    session.client.world.last_match().filter(|room| Some(room) != before.as_ref());
                session.client.back_off().await;
            }
        }
    }
    // Use a new connection for the next battle, because this one would keep receiving the current battle's events.
    if watched.is_some() {
        session.switch_node();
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
        let (room, view) = (room.to_owned(), BattleViewTracker::new(""));
        result.is_ok().then_some(SpectatedBattle { room, is_over: false, view })
    }

    /// Handles an event if it concerns the spectated battle.
    pub(super) fn watch(&self, watched: &mut SpectatedBattle, event: &SocketEvent) {
        let SocketEvent::Push(name, argument) = event else { return };
        match name.as_str() {
            "battleEvent" => self.watch_message(watched, argument),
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
        // A spectator's first message is the current state, in the form of a battle start.
        let revealed = if message["data"]["players"].is_array() {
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
        if let Some(Revealed { sequence, seen, open }) = revealed {
            let room = room.clone();
            self.record_event(ServerEvent::Seen { room, sequence, plays: false, seen, open });
        }
    }
}
