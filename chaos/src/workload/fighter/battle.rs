//! A player's part in a battle: sending `ready`, choosing when prompted, retrying choices through another node, and
//! detecting the end.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use rand::Rng as _;
use rand::seq::IndexedRandom as _;
use serde_json::{Value, json};

use super::Fighter;
use crate::record::{Call, Class, Heard};
use crate::workload::hand::Done;

/// Choice type for surrendering. Every game allows it, but scripted games do not list it as a choice.
const SURRENDER: &str = "surrender";

impl Fighter {
    pub(super) async fn get_ready(&mut self) {
        let (player, session) = self.visit.whom();
        let room = self.room.clone().unwrap_or_default();
        let call = Call::Ready { player, session, room, request: self.visit.hand.request() };
        let done = self.visit.ask(call, ("ready", None), Value::clone).await;
        match done.class {
            Class::Ok => self.is_ready = true,
            Class::Info => self.visit.hand.again().await,
            // There is no battle to be ready for. An event explains why, or already has.
            Class::Fail => {
                self.is_ready = true;
                self.ended |= is_over(&done);
            }
        }
    }

    pub(super) async fn battle_message(&mut self, message: &Value) {
        let Some(sequence) = message["sequenceId"].as_i64() else { return };
        let kind = message["type"].as_str().unwrap_or_default().to_owned();
        let asks = asks(&kind, &message["data"], &self.visit.guest.player);
        let room = self.room.clone().unwrap_or_default();
        self.visit.note(heard(room, sequence, message));
        self.see(|sight| sight.message(message));
        if asks {
            self.visit.hand.think(self.temper.thinks_ms.0..self.temper.thinks_ms.1).await;
            if self.visit.hand.chance(self.temper.leaves_and_returns) {
                self.visit.go_elsewhere();
                return;
            }
            self.choose_if_asked().await;
            if self.visit.hand.chance(0.05) {
                self.state().await;
            }
        }
    }

    /// Fetches the available choices and submits one, if there are any.
    pub(super) async fn choose_if_asked(&mut self) {
        if let Some((choice, request)) = self.unanswered.take() {
            // The choice has an unknown outcome, so retry the same request on the current node.
            self.submit(&choice, request).await;
        }
        let (player, session) = self.visit.whom();
        let call = Call::Choices { player, session };
        let offered = parking_lot::Mutex::new(Vec::new());
        let read = |data: &Value| {
            *offered.lock() = data.as_array().cloned().unwrap_or_default();
            json!(offered.lock().len())
        };
        let done = self.visit.ask(call, ("getAvailableSelection", None), read).await;
        if is_over(&done) {
            self.ended = true;
        }
        let offered = offered.into_inner();
        let Some(choice) = self.pick(&offered) else { return };
        let request = self.visit.hand.request();
        let done = self.submit(&choice, request.clone()).await;
        // A surrender is only rejected once the battle is over. This is the only signal for a player that was
        // disconnected at the end.
        self.ended |= self.has_own_rules()
            && choice["type"] == SURRENDER
            && done.code.ends_with("INVALID_SELECTION");
        if done.is_ok() && self.visit.hand.chance(self.temper.retries) {
            self.submit(&choice, request).await;
        }
        let mut accepted = done.is_ok();
        while accepted && self.visit.hand.chance(self.temper.changes_mind) {
            accepted = self.change_his_mind(&offered).await;
        }
    }

    /// Submits a replacement for the last choice, which may arrive after the turn or the battle has ended. Returns
    /// false if it was not accepted.
    async fn change_his_mind(&mut self, offered: &[Value]) -> bool {
        let (least, longest) = self.temper.thinks_ms;
        self.visit.hand.think(least..longest).await;
        let Some(choice) = self.pick(offered) else { return false };
        let request = self.visit.hand.request();
        self.submit(&choice, request).await.is_ok()
    }

    fn pick(&mut self, offered: &[Value]) -> Option<Value> {
        if self.has_own_rules() {
            // Some games are long, so always surrender at the end of a run.
            let gives_up = self.is_stopping()
                || (!offered.is_empty() && self.visit.hand.chance(self.temper.surrenders / 4.0));
            let choice = offered.choose(&mut self.visit.hand.rng).cloned();
            return if gives_up { Some(json!({ "type": SURRENDER })) } else { choice };
        }
        let (last, rest) = offered.split_last()?;
        let gives_up = rest.is_empty() || self.visit.hand.rng.random_bool(self.temper.surrenders);
        let choice = if gives_up { last } else { rest.choose(&mut self.visit.hand.rng)? };
        Some(choice.clone())
    }

    async fn submit(&mut self, choice: &Value, request: String) -> Done {
        let (player, session) = self.visit.whom();
        let room = self.room.clone().unwrap_or_default();
        let shown = choice["type"].as_str().map_or_else(|| choice.to_string(), str::to_owned);
        let call = Call::Submit { player, session, room, choice: shown, request: request.clone() };
        let event = ("submitPlayerSelection", Some(choice));
        let done = self.visit.ask(call, event, Value::clone).await;
        if done.class == Class::Info {
            self.unanswered = Some((choice.clone(), request));
        }
        done
    }
}

/// Converts a battle message into its history event.
pub(in crate::workload) fn heard(room: String, sequence: i64, message: &Value) -> Heard {
    let kind = message["type"].as_str().unwrap_or_default().to_owned();
    let winner = message["data"]["winner"].as_str().filter(|_| kind == "BATTLE_END");
    let winner = winner.map(str::to_owned);
    Heard::Battle { room, sequence, kind, story: story(message), winner }
}

/// Returns a digest of the parts of a message that must be identical for all viewers.
pub(crate) fn story(message: &Value) -> String {
    let mut story = DefaultHasher::new();
    let kind = message["type"].as_str().unwrap_or_default();
    (kind, message["battleId"].as_str(), message["data"].to_string()).hash(&mut story);
    format!("{:016x}", story.finish())
}

/// Whether a message prompts this player to choose.
fn asks(kind: &str, data: &Value, player: &str) -> bool {
    match kind {
        "TURN_ACTION" | "FORCED_SWITCH" => {
            data["player"].as_array().is_some_and(|players| players.contains(&json!(player)))
        }
        "FAINT_SWITCH" => data["player"] == player,
        _ => false,
    }
}

/// Whether a result indicates that the battle no longer exists.
pub(super) fn is_over(done: &Done) -> bool {
    let gone = ["BATTLE_NOT_FOUND", "NOT_IN_BATTLE", "ROOM_NOT_FOUND"];
    done.class == Class::Fail && gone.iter().any(|code| done.code.contains(code))
}
