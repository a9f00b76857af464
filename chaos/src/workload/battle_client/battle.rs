//! A player's part in a battle: sending `ready`, choosing when prompted, retrying choices through another node, and
//! detecting the end.

use std::hash::{DefaultHasher, Hash, Hasher as _};

use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use serde_json::{Value, json};

use super::BattleClient;
use crate::client::{SocketClient, prompts_player};
use crate::record::{Call, OutcomeClass, ServerEvent};
use crate::workload::test_client::OpResult;

/// Choice type for surrendering. Every game allows it, but scripted games do not list it as a choice.
const SURRENDER: &str = "surrender";

impl BattleClient {
    pub(super) async fn get_ready(&mut self) {
        let (player, session) = self.session.ids();
        let room = self.room.clone().unwrap_or_default();
        let call =
            Call::Ready { player, session, room, request: self.session.client.new_request_id() };
        let result = self.session.emit(call, ("ready", None), Value::clone).await;
        match result.class {
            OutcomeClass::Ok => self.is_ready = true,
            OutcomeClass::Unknown => self.session.client.back_off().await,
            // There is no battle to be ready for. An event explains why, or already has.
            OutcomeClass::Fail => {
                self.is_ready = true;
                self.ended |= is_over(&result);
            }
        }
    }

    pub(super) async fn battle_message(&mut self, message: &Value) {
        let Some(sequence) = message["sequenceId"].as_i64() else { return };
        let is_prompted = prompts_player(message, &self.session.guest.player);
        let room = self.room.clone().unwrap_or_default();
        self.session.record_event(battle_event(room, sequence, message));
        self.record_view(|view| view.apply_message(message));
        if is_prompted {
            self.session.client.think(self.behaviour.thinks_ms.0..self.behaviour.thinks_ms.1).await;
            if self.session.client.with_probability(self.behaviour.leaves_and_returns) {
                self.session.switch_node();
                return;
            }
            self.choose_if_prompted().await;
            if self.session.client.with_probability(0.05) {
                self.state().await;
            }
        }
    }

    /// Fetches the available choices and submits one, if there are any.
    pub(super) async fn choose_if_prompted(&mut self) {
        if let Some((choice, request)) = self.pending_choice.take() {
            // The choice has an unknown outcome, so retry the same request on the current node.
            self.submit(&choice, request).await;
        }
        let (player, session) = self.session.ids();
        let call = Call::Choices { player, session };
        let offered = parking_lot::Mutex::new(Vec::new());
        let read = |data: &Value| {
            *offered.lock() = data.as_array().cloned().unwrap_or_default();
            json!(offered.lock().len())
        };
        let result = self.session.emit(call, ("getAvailableSelection", None), read).await;
        if is_over(&result) {
            self.ended = true;
        }
        let prompt = self.session.socket.as_ref().and_then(SocketClient::prompt);
        let offered: Vec<Value> =
            offered.into_inner().into_iter().map(|it| fill_in(it, prompt)).collect();
        let Some(choice) = self.pick(&offered) else { return };
        let request = self.session.client.new_request_id();
        let result = self.submit(&choice, request.clone()).await;
        // A surrender is only rejected once the battle is over. This is the only signal for a player that was
        // disconnected at the end.
        self.ended |= self.has_scripted_rules()
            && choice["type"] == SURRENDER
            && result.code.ends_with("INVALID_SELECTION");
        if result.is_ok() && self.session.client.with_probability(self.behaviour.retries) {
            self.submit(&choice, request).await;
        }
        let mut accepted = result.is_ok();
        while accepted && self.session.client.with_probability(self.behaviour.changes_mind) {
            accepted = self.replace_choice(&offered).await;
        }
    }

    /// Submits a replacement for the last choice, which may arrive after the turn or the battle has ended. Returns
    /// false if it was not accepted.
    async fn replace_choice(&mut self, offered: &[Value]) -> bool {
        let (least, longest) = self.behaviour.thinks_ms;
        self.session.client.think(least..longest).await;
        let Some(choice) = self.pick(offered) else { return false };
        let request = self.session.client.new_request_id();
        self.submit(&choice, request).await.is_ok()
    }

    fn pick(&mut self, offered: &[Value]) -> Option<Value> {
        if self.has_scripted_rules() {
            // Some games are long, so always surrender at the end of a run.
            let surrenders = self.is_stopping()
                || (!offered.is_empty()
                    && self.session.client.with_probability(self.behaviour.surrenders / 4.0));
            let mut choice = offered.choose(&mut self.session.client.rng).cloned();
            if let Some(tag) = choice.as_mut().and_then(|it| it.get_mut("tag")) {
                *tag = self.session.client.new_request_id().into();
            }
            return if surrenders { Some(json!({ "type": SURRENDER })) } else { choice };
        }
        let (last, rest) = offered.split_last()?;
        let surrenders =
            rest.is_empty() || self.session.client.rng.random_bool(self.behaviour.surrenders);
        let choice = if surrenders { last } else { rest.choose(&mut self.session.client.rng)? };
        Some(choice.clone())
    }

    async fn submit(&mut self, choice: &Value, request: String) -> OpResult {
        let (player, session) = self.session.ids();
        let room = self.room.clone().unwrap_or_default();
        let kind =
            choice["type"].as_str().filter(|it| *it == SURRENDER || !self.has_scripted_rules());
        let shown = kind.map_or_else(|| choice.to_string(), str::to_owned);
        let call = Call::Submit { player, session, room, choice: shown, request: request.clone() };
        let event = ("submitPlayerSelection", Some(choice));
        let result = self.session.emit(call, event, Value::clone).await;
        if result.class == OutcomeClass::Unknown {
            self.pending_choice = Some((choice.clone(), request));
        }
        result
    }
}

/// Returns a value for the form of Rounds, whose tag has yet to be made unique. A listed choice stays as it is.
fn fill_in(offered: Value, prompt: Option<u64>) -> Value {
    match (offered.pointer("/$form/properties/round/default"), prompt) {
        (Some(round), Some(prompt)) => json!({ "round": round, "prompt": prompt, "tag": "" }),
        (Some(round), None) => json!({ "round": round, "tag": "" }),
        (None, _) => offered,
    }
}

/// Converts a battle message into its history event.
pub(in crate::workload) fn battle_event(
    room: String,
    sequence: i64,
    message: &Value,
) -> ServerEvent {
    let kind = message["type"].as_str().unwrap_or_default().to_owned();
    let winner = message["data"]["winner"].as_str().filter(|_| kind == "BATTLE_END");
    let winner = winner.map(str::to_owned);
    ServerEvent::Battle { room, sequence, kind, digest: message_digest(message), winner }
}

/// Returns a digest of the parts of a message that must be identical for all viewers.
pub(crate) fn message_digest(message: &Value) -> String {
    content_digest(message) + &hash(&message["battleId"].as_str())
}

/// Returns the beginning of [`message_digest`], which covers the parts that a missed message has too.
pub(in crate::workload) fn content_digest(message: &Value) -> String {
    hash(&(message["type"].as_str(), message["data"].to_string()))
}

fn hash(value: &impl Hash) -> String {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// Whether a result indicates that the battle no longer exists.
pub(super) fn is_over(result: &OpResult) -> bool {
    let gone = ["BATTLE_NOT_FOUND", "NOT_IN_BATTLE", "ROOM_NOT_FOUND"];
    result.class == OutcomeClass::Fail && gone.iter().any(|code| result.code.contains(code))
}
