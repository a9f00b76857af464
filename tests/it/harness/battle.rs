//! Test players that get matched, get ready and play. At every choice they check the invariants that clients rely on
//! (rows 15, 16 and 18 of the checklist in docs/protocol §10).

use std::sync::Arc;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::socket::{Client, ClientBuilder, Event};
use super::{Server, guest, team};

/// A battle message as received by one viewer.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    pub(crate) sequence: i64,
    pub(crate) kind: String,
    pub(crate) data: Value,
    pub(crate) battle: String,
    pub(crate) raw: String,
    /// The viewer's state after the message.
    pub(crate) state: Arc<Value>,
}

impl Message {
    fn read(event: &Event) -> Option<Self> {
        let message = event.arg();
        Some(Self {
            sequence: message["sequenceId"].as_i64()?,
            kind: message["type"].as_str()?.to_owned(),
            data: message["data"].clone(),
            battle: message["battleId"].as_str().unwrap_or_default().to_owned(),
            raw: event.raw.clone(),
            state: event.state.clone()?,
        })
    }

    /// Returns whether the message prompts the given player for a choice.
    pub(crate) fn prompts(&self, player: &str) -> bool {
        match self.kind.as_str() {
            "TURN_ACTION" | "FORCED_SWITCH" => self.data["player"]
                .as_array()
                .is_some_and(|players| players.contains(&json!(player))),
            "FAINT_SWITCH" => self.data["player"] == player,
            _ => false,
        }
    }
}

/// Returns all numbered battle messages that a client has received.
pub(crate) fn messages(client: &Client) -> Vec<Message> {
    client.events("battleEvent").iter().filter_map(Message::read).collect()
}

/// A test player with a team and a connection.
pub(crate) struct TestPlayer {
    pub(crate) id: String,
    pub(crate) session: String,
    pub(crate) team: Value,
    pub(crate) client: Client,
}

impl TestPlayer {
    /// Creates a guest and connects it with its own session id.
    pub(crate) async fn new(server: &Server, team: usize) -> Self {
        let id = guest(server).await;
        let session = format!("session-of-{}", &id[..8]);
        let client = ClientBuilder::player(server, &id).session(&session).open().await;
        Self { team: team::player_schema(team, &id), id, session, client }
    }

    /// Reconnects with the same session id. Everything that the previous connection received is discarded.
    pub(crate) async fn reconnect(&mut self, server: &Server) {
        self.client = ClientBuilder::player(server, &self.id).session(&self.session).open().await;
    }

    /// Joins the queue and asserts success.
    pub(crate) async fn join(&self) {
        let data = self.client.ok("joinMatchmaking", std::slice::from_ref(&self.team)).await;
        assert_eq!(data, json!({"status": "QUEUED"}));
    }

    /// Waits for a match and returns the room id.
    pub(crate) async fn matched(&self) -> String {
        let found = self.client.event("matchSuccess").await;
        assert_eq!(found.arg()["status"], "SUCCESS");
        found.arg()["data"]["roomId"].as_str().expect("a match has a room").to_owned()
    }

    /// Waits for the first message of the given type after `sequence`.
    pub(crate) async fn message_after(&self, sequence: i64, kind: &str) -> Message {
        self.wait_message(kind, |message| message.sequence > sequence && message.kind == kind).await
    }

    /// Waits for the first message of the given type.
    pub(crate) async fn message(&self, kind: &str) -> Message {
        self.message_after(-1, kind).await
    }

    /// Waits for a prompt to this player after message `after`, and returns its sequence number.
    pub(crate) async fn wait_for_prompt(&self, after: i64) -> i64 {
        let prompt = self
            .wait_message("that prompts for a choice", |m| {
                m.sequence > after && m.prompts(&self.id)
            })
            .await;
        prompt.sequence
    }

    /// Waits for the first message that matches the predicate.
    pub(crate) async fn wait_message(
        &self,
        what: &str,
        predicate: impl Fn(&Message) -> bool,
    ) -> Message {
        self.client
            .wait(&format!("message {what}"), |records| {
                let events =
                    super::socket::events(records).filter(|event| event.name == "battleEvent");
                events.filter_map(Message::read).find(|message| predicate(message))
            })
            .await
    }

    /// Returns the available choices.
    pub(crate) async fn available(&self) -> Vec<Value> {
        let data = self.client.ok("getAvailableSelection", &[]).await;
        data.as_array().expect("the choices are a list").clone()
    }

    /// Returns the first available choice of the given type.
    pub(crate) async fn available_of(&self, kind: &str) -> Value {
        let available = self.available().await;
        let found = available.iter().find(|choice| choice["type"] == kind);
        found.unwrap_or_else(|| panic!("no {kind} among {available:?}")).clone()
    }

    /// Submits a choice and asserts that it is accepted.
    pub(crate) async fn submit(&self, choice: &Value) {
        let data = self.client.ok("submitPlayerSelection", std::slice::from_ref(choice)).await;
        assert_eq!(data, json!({"status": "ACTION_ACCEPTED"}));
    }

    /// Uses the first available skill.
    pub(crate) async fn attack(&self) {
        self.submit(&self.available().await[0]).await;
    }

    /// Returns this player's surrender choice.
    pub(crate) fn surrender(&self) -> Value {
        json!({"type": "surrender", "player": self.id})
    }

    /// Fetches the battle state from the server.
    pub(crate) async fn state(&self) -> Value {
        self.client.ok("getState", &[]).await
    }

    /// Asserts that the state built from deltas equals the state that the server returns (row 16).
    pub(crate) async fn assert_state_in_sync(&self) {
        let mut fetched = self.state().await;
        let sequence = fetched["sequenceId"]
            .as_i64()
            .expect("the state of a started battle has a sequence id");
        let mut patched = Value::clone(&*self.client.state_after(sequence).await);
        for state in [&mut fetched, &mut patched] {
            state.as_object_mut().expect("a state is an object").remove("sequenceId");
        }
        if let Some(mismatch) = difference(&patched, &fetched, "state") {
            panic!("patched and fetched states differ after message {sequence}: {mismatch}");
        }
    }

    /// Makes a random choice at every prompt after message `after`, until the battle ends. `is_prompted` means that a
    /// choice is already pending. Returns the `BATTLE_END` message.
    pub(crate) async fn play(&self, seed: u64, after: i64, is_prompted: bool) -> Message {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut seen = after;
        if is_prompted {
            self.choose(&mut rng).await;
        }
        loop {
            let next = self
                .wait_message("that prompts for a choice or ends the battle", |message| {
                    message.sequence > seen
                        && (message.kind == "BATTLE_END" || message.prompts(&self.id))
                })
                .await;
            seen = next.sequence;
            if next.kind == "BATTLE_END" {
                return next;
            }
            self.assert_state_in_sync().await;
            self.choose(&mut rng).await;
        }
    }

    /// Makes a random choice, usually a skill.
    pub(crate) async fn choose(&self, rng: &mut StdRng) {
        let available = self.available().await;
        let of_type = |kind: &str| -> Vec<&Value> {
            available.iter().filter(|choice| choice["type"] == kind).collect()
        };
        let (skills, switches) = (of_type("use-skill"), of_type("switch-pet"));
        let choice = match (skills.as_slice(), switches.as_slice()) {
            ([], []) => of_type("do-nothing").first().copied(),
            ([], switches) => switches.choose(rng).copied(),
            (_, switches) if !switches.is_empty() && rng.random_ratio(1, 8) => {
                switches.choose(rng).copied()
            }
            (skills, _) => skills.choose(rng).copied(),
        };
        let choice = choice.unwrap_or_else(|| {
            panic!("prompted for a choice, but only {available:?} is available")
        });
        self.submit(choice).await;
    }
}

/// Two players in one room. `a` queued first.
pub(crate) struct TestBattle {
    pub(crate) a: TestPlayer,
    pub(crate) b: TestPlayer,
    pub(crate) room: String,
}

impl TestBattle {
    /// Creates and matches two guests with different teams of three.
    pub(crate) async fn paired(server: &Server) -> Self {
        Self::pair(TestPlayer::new(server, 0).await, TestPlayer::new(server, 1).await).await
    }

    /// Queues the two players and waits until they are matched.
    pub(crate) async fn pair(a: TestPlayer, b: TestPlayer) -> Self {
        a.join().await;
        b.join().await;
        let room = a.matched().await;
        assert_eq!(room, b.matched().await, "both players get the same room");
        Self { a, b, room }
    }

    /// Creates two guests whose battle has started and is waiting for the first choices.
    pub(crate) async fn started(server: &Server) -> Self {
        Self::started_on(server, server).await
    }

    /// Like [`Self::started`], with each player on the given node.
    pub(crate) async fn started_on(node_of_a: &Server, node_of_b: &Server) -> Self {
        let a = TestPlayer::new(node_of_a, 0).await;
        let battle = Self::pair(a, TestPlayer::new(node_of_b, 1).await).await;
        battle.ready().await;
        battle
    }

    /// Sends `ready` for both players and waits until both are prompted for their first choice.
    pub(crate) async fn ready(&self) {
        self.a.client.ok("ready", &[]).await;
        self.b.client.ok("ready", &[]).await;
        self.a.message("TURN_ACTION").await;
        self.b.message("TURN_ACTION").await;
    }

    /// Plays one turn in which both players attack. Returns the sequence number of the next prompt.
    pub(crate) async fn attack_once(&self, after: i64) -> i64 {
        self.a.attack().await;
        self.b.attack().await;
        let (turn, _) = tokio::join!(
            self.a.message_after(after, "TURN_END"),
            self.b.message_after(after, "TURN_END")
        );
        let (next, _) = tokio::join!(
            self.a.message_after(turn.sequence, "TURN_ACTION"),
            self.b.message_after(turn.sequence, "TURN_ACTION")
        );
        next.sequence
    }

    /// Plays the battle to its end and returns both players' `BATTLE_END` messages.
    pub(crate) async fn play(
        &self,
        seed: u64,
        after: i64,
        is_prompted: bool,
    ) -> (Message, Message) {
        tokio::join!(
            self.a.play(seed, after, is_prompted),
            self.b.play(seed + 1, after, is_prompted)
        )
    }
}

/// Describes the first difference between two JSON values.
fn difference(left: &Value, right: &Value, path: &str) -> Option<String> {
    match (left, right) {
        (Value::Object(a), Value::Object(b)) => a.keys().chain(b.keys()).find_map(|key| {
            let path = format!("{path}.{key}");
            match (a.get(key), b.get(key)) {
                (Some(a), Some(b)) => difference(a, b, &path),
                (a, b) => Some(format!("{path}: {a:?} != {b:?}")),
            }
        }),
        (Value::Array(a), Value::Array(b)) if a.len() == b.len() => {
            let mut items = a.iter().zip(b).enumerate();
            items.find_map(|(index, (a, b))| difference(a, b, &format!("{path}[{index}]")))
        }
        _ => (left != right).then(|| format!("{path}: {left} != {right}")),
    }
}
