//! Actor that spectates other players' battles, knowing only the room id. It joins mid-battle, and reconnects through
//! another node if its connection is lost.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::fighter::heard;
use super::hand::Hand;
use super::sight::{Glimpse, Sight};
use super::visit::Visit;
use crate::client::Event;
use crate::record::{Call, Heard};

/// Number of battles that one guest spectates.
const BATTLES: usize = 4;
/// Maximum time spent on one battle.
const PATIENCE: Duration = Duration::from_secs(20);
const SILENCE: Duration = Duration::from_secs(1);

/// A battle that is being spectated.
pub(super) struct Watched {
    pub(super) room: String,
    pub(super) is_over: bool,
    sight: Sight,
}

/// Spectates battles until the run stops.
pub(super) async fn go_on(mut hand: Hand) {
    while !hand.world.is_stopping() {
        let Some(guest) = hand.guest().await else { continue };
        let mut visit = Visit::new(hand, guest);
        let mut last = None;
        for _ in 0..BATTLES {
            last = watch_one(&mut visit, last).await;
        }
        hand = visit.close().await;
    }
}

/// Spectates the most recently matched battle, if it differs from `before`. Returns its room id.
async fn watch_one(visit: &mut Visit, before: Option<String>) -> Option<String> {
    let began = Instant::now();
    let mut room = None;
    let mut watched: Option<Watched> = None;
    while !visit.hand.world.is_stopping() && began.elapsed() < PATIENCE {
        if visit.socket.is_none() {
            watched = None;
            if !visit.come_back().await {
                break;
            }
        }
        match (&mut watched, &room) {
            (Some(watched), _) => {
                if let Some(event) = visit.hear(SILENCE).await {
                    visit.watch(watched, &event);
                }
                if watched.is_over {
                    return room;
                }
            }
            (None, Some(room)) => {
                watched = visit.spectate(room).await;
                if watched.is_none() {
                    // The battle may have ended.
                    visit.hand.again().await;
                    break;
                }
            }
            (None, None) => {
                room = visit.hand.world.last_match().filter(|room| Some(room) != before.as_ref());
                visit.hand.again().await;
            }
        }
    }
    // Use a new connection for the next battle, because this one would keep receiving the current battle's events.
    if watched.is_some() {
        visit.go_elsewhere();
    }
    room.or(before)
}

impl Visit {
    /// Joins the battle in this room as a spectator.
    pub(super) async fn spectate(&mut self, room: &str) -> Option<Watched> {
        let (player, session) = self.whom();
        let payload = json!({ "battleRoomId": room });
        let call = Call::Spectate { player, session, room: room.to_owned() };
        let done = self.ask(call, ("joinSpectateBattle", Some(&payload)), Value::clone).await;
        let (room, sight) = (room.to_owned(), Sight::of(""));
        done.is_ok().then_some(Watched { room, is_over: false, sight })
    }

    /// Handles an event if it concerns the spectated battle.
    pub(super) fn watch(&self, watched: &mut Watched, event: &Event) {
        let Event::Push(name, argument) = event else { return };
        match name.as_str() {
            "battleEvent" => self.watch_message(watched, argument),
            "roomClosed" if argument["roomId"] == *watched.room => {
                self.note(Heard::RoomClosed { room: watched.room.clone() });
                watched.is_over = true;
            }
            _ => {}
        }
    }

    fn watch_message(&self, watched: &mut Watched, message: &Value) {
        let Watched { room, sight, .. } = watched;
        let sequence = &message["sequenceId"];
        // A spectator's first message is the current state, in the form of a battle start.
        let glimpse = if message["data"]["players"].is_array() {
            let mut state = message["data"].clone();
            if state["sequenceId"].is_null() {
                state["sequenceId"] = sequence.clone();
            }
            sight.whole(&state)
        } else {
            if let Some(sequence) = sequence.as_i64() {
                self.note(heard(room.clone(), sequence, message));
            }
            sight.message(message)
        };
        if let Some(Glimpse { sequence, seen, open }) = glimpse {
            let room = room.clone();
            self.note(Heard::Seen { room, sequence, plays: false, seen, open });
        }
    }
}
