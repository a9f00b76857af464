//! A demo player, who always chooses the strongest skill and writes its events to the transcript.

use std::collections::HashMap;
use std::fmt;
use std::time::Duration;

use serde_json::{Value as Json, json};
use serverv2_service::bots::strongest_choice;

use super::DemoError;
use super::cluster::{DemoCluster, eventually};
use super::transcript::Transcript;
use crate::client::{Socket, list, rest};

/// Delay before a client retries connecting.
const RECONNECT_DELAY: Duration = Duration::from_millis(20);

/// The result of a battle, as received by one player.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DemoResult {
    /// The winner's name, or `None` for a draw.
    pub(super) winner: Option<String>,
    /// The reason why the battle ended.
    pub(super) reason: String,
    /// Sequence number of the last message.
    pub(super) last: u64,
}

impl fmt::Display for DemoResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let winner = self.winner.as_deref().unwrap_or("neither player");
        write!(f, "{winner} wins by {} at message #{}", self.reason, self.last)
    }
}

/// The kind of choice that the battle requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Prompt {
    Turn,
    Switch,
}

/// A demo player with its socket and its view of the battle.
pub(super) struct DemoPlayer {
    pub(super) name: &'static str,
    /// The node that the socket is connected to.
    pub(super) node: u64,
    /// Index of the sample team.
    variant: usize,
    id: String,
    session: String,
    socket: Socket,
    transcript: Transcript,
    /// Names of players, pets and skills, by id.
    names: HashMap<String, String>,
    opponent: String,
    must_choose: bool,
    /// The most recent prompt, to either player.
    prompt: Option<Prompt>,
    turn: u64,
    /// The last skill that this player chose, and the last one that its pet used.
    chosen: Option<String>,
    used: Option<String>,
    end: Option<DemoResult>,
}

impl DemoPlayer {
    /// Creates a guest with the given name and connects it to the given node.
    pub(super) async fn create(
        (name, variant): (&'static str, usize),
        (cluster, node): (&DemoCluster, u64),
        transcript: &Transcript,
    ) -> Result<Self, DemoError> {
        let base = cluster.url(node);
        let guest = rest("POST", &format!("{base}/api/v1/auth/create-guest"), &json!({})).await?;
        let id = guest["playerId"].as_str().unwrap_or_default().to_owned();
        let rename = json!({"playerId": id, "name": name});
        rest("PUT", &format!("{base}/api/v1/auth/update-player-name"), &rename).await?;
        transcript.player(name, &format!("is guest {id}, connects to node {node}"));
        transcript.set_name(&id, name);
        let session = serverv2_base::system::random::nano_id().to_string();
        transcript.set_name(&format!(":{session}"), "");
        let socket = Socket::connect(&base, (&id, &session)).await?;
        Ok(Self {
            name,
            node,
            variant,
            names: HashMap::from([(id.clone(), name.to_owned())]),
            id,
            session,
            socket,
            transcript: transcript.clone(),
            opponent: String::new(),
            must_choose: false,
            prompt: None,
            turn: 0,
            chosen: None,
            used: None,
            end: None,
        })
    }

    /// Joins the queue with a team from the starter pack.
    pub(super) async fn queue(&mut self) -> Result<(), DemoError> {
        let player = self.id.parse().map_err(|e| DemoError::failed("read the guest's id")(&e))?;
        let team = serverv2_battle::arcadia::starter::sample_team(player, self.name, self.variant);
        self.socket.emit_with_ack("joinMatchmaking", Some(&team)).await?;
        self.print("joinMatchmaking: QUEUED");
        Ok(())
    }

    /// Waits for a match, fetches the battle state and sends `ready`.
    pub(super) async fn enter_battle(&mut self) -> Result<(), DemoError> {
        loop {
            let (event, data) = self.socket.event().await?;
            if event == "matchSuccess" {
                self.transcript
                    .set_name(data["data"]["roomId"].as_str().unwrap_or_default(), "the-room");
                let opponent = &data["data"]["opponent"];
                self.opponent = opponent["name"].as_str().unwrap_or_default().to_owned();
                let id = opponent["id"].as_str().unwrap_or_default().to_owned();
                self.names.insert(id, self.opponent.clone());
                break;
            }
        }
        self.print(&format!("matchSuccess: the opponent is {}", self.opponent));
        self.fetch_state().await?;
        self.socket.emit_with_ack("ready", None).await?;
        self.print("ready");
        Ok(())
    }

    /// Waits until the room is closed, which happens once the result is in the Raft log.
    pub(super) async fn wait_for_room_closed(&mut self) -> Result<(), DemoError> {
        while self.socket.event().await?.0 != "roomClosed" {}
        Ok(())
    }

    /// Waits until the connection is lost, then reconnects to another node with the same session.
    pub(super) async fn reconnect_after_loss(
        &mut self,
        cluster: &DemoCluster,
        node: u64,
    ) -> Result<(), DemoError> {
        while let Some((event, data)) = self.socket.event_or_loss().await? {
            if event == "battleEvent" {
                self.handle_message(&data).await?;
            }
        }
        self.move_to(cluster, node).await
    }

    /// Connects to another node with the same session and fetches the battle state.
    pub(super) async fn move_to(
        &mut self,
        cluster: &DemoCluster,
        node: u64,
    ) -> Result<(), DemoError> {
        let (url, id, session) = (cluster.url(node), self.id.clone(), self.session.clone());
        self.socket = eventually("connection", async || {
            // Retry until the connection succeeds, as real clients do.
            let socket = Socket::connect(&url, (&id, &session)).await.ok();
            if socket.is_none() {
                tokio::time::sleep(RECONNECT_DELAY).await;
            }
            Ok(socket)
        })
        .await?;
        self.node = node;
        let turn = self.fetch_state().await?;
        self.print(&format!(
            "is connected to node {node} with the same session; getState: turn {turn} is over"
        ));
        Ok(())
    }

    /// Fetches the battle state, records the names in it and returns the current turn.
    async fn fetch_state(&mut self) -> Result<u64, DemoError> {
        let state = self.socket.emit_with_ack("getState", None).await?;
        for player in list(&state["players"]) {
            let owner = self.name_of(player["id"].as_str().unwrap_or_default());
            for pet in list(&player["team"]) {
                if let Some(name) = pet["name"].as_str().filter(|name| !name.is_empty()) {
                    self.record_name(&pet["id"], &format!("{owner}'s {name}"));
                }
                for skill in list(&pet["skills"]) {
                    self.record_name(&skill["id"], skill["baseId"].as_str().unwrap_or_default());
                }
            }
        }
        Ok(state["currentTurn"].as_u64().unwrap_or_default())
    }

    fn record_name(&mut self, id: &Json, name: &str) {
        if let Some(id) = id.as_str().filter(|_| !name.is_empty()) {
            self.transcript.set_name(id, name);
            self.names.insert(id.to_owned(), name.to_owned());
        }
    }

    /// Reads messages until either player is prompted for a choice (both receive the prompt), or the battle ends.
    pub(super) async fn wait_for_prompt(&mut self) -> Result<Option<DemoResult>, DemoError> {
        self.prompt = None;
        while self.end.is_none() && self.prompt.is_none() {
            let (event, data) = self.socket.event().await?;
            if event == "battleEvent" {
                self.handle_message(&data).await?;
            }
        }
        Ok(self.end.clone())
    }

    /// Returns whether both players are prompted for their next action.
    pub(super) fn is_turn(&self) -> bool {
        self.prompt == Some(Prompt::Turn)
    }

    /// Returns the current turn.
    pub(super) fn turn(&self) -> u64 {
        self.turn
    }

    /// Returns the last skill chosen and the last skill used by this player's pet. They are the same unless the pet
    /// could not act.
    pub(super) fn skills(&self) -> (Option<&str>, Option<&str>) {
        (self.chosen.as_deref(), self.used.as_deref())
    }

    /// Submits a choice if this player was prompted for one.
    pub(super) async fn choose(&mut self) -> Result<(), DemoError> {
        if !std::mem::take(&mut self.must_choose) {
            return Ok(());
        }
        let state = self.socket.emit_with_ack("getState", None).await?;
        let choices = self.socket.emit_with_ack("getAvailableSelection", None).await?;
        let best = strongest_choice(&choices, &state);
        let Some(choice) = best else {
            return Err(DemoError::Failed {
                operation: "choose",
                reason: "no choices are available".to_owned(),
            });
        };
        self.socket.emit_with_ack("submitPlayerSelection", Some(choice)).await?;
        let what = choice["skill"].as_str().or_else(|| choice["pet"].as_str()).unwrap_or_default();
        let kind = choice["type"].as_str().unwrap_or_default();
        let what = self.name_of(what);
        self.print(&format!("chooses {kind} {what}: ACTION_ACCEPTED"));
        self.chosen = (kind == "use-skill").then_some(what);
        self.used = None;
        Ok(())
    }

    async fn handle_message(&mut self, message: &Json) -> Result<(), DemoError> {
        let data = &message["data"];
        let text = |key: &str| data[key].as_str().unwrap_or_default();
        let number = message["sequenceId"].as_u64().unwrap_or_default();
        let line = match text_of(message, "type") {
            "TURN_START" => {
                self.turn = data["turn"].as_u64().unwrap_or_default();
                format!("turn {} starts", self.turn)
            }
            kind @ ("TURN_ACTION" | "FORCED_SWITCH" | "FAINT_SWITCH") => {
                let is_turn = kind == "TURN_ACTION";
                self.prompt = Some(if is_turn { Prompt::Turn } else { Prompt::Switch });
                // `player` is a single id or a list of ids.
                self.must_choose =
                    data["player"] == self.id || list(&data["player"]).any(|id| *id == self.id);
                return Ok(());
            }
            "SKILL_USE" => {
                let (user, skill) = (self.name_of(text("user")), text("baseSkill"));
                if user.starts_with(self.name) {
                    self.used = Some(skill.to_owned());
                }
                format!("{user} uses {skill}")
            }
            "DAMAGE" => {
                let target = self.name_of(text("target"));
                let (damage, left, max_hp) = (&data["damage"], &data["currentHp"], &data["maxHp"]);
                format!("{target} loses {damage} HP and has {left} of {max_hp}")
            }
            "PET_DEFEATED" => format!("{} faints", self.name_of(text("pet"))),
            "PET_SWITCH" => {
                self.fetch_state().await?;
                format!("{} is switched in", self.name_of(text("toPet")))
            }
            "BATTLE_END" => {
                let winner = data["winner"].as_str().map(|id| self.name_of(id));
                let end = DemoResult { winner, reason: text("reason").to_owned(), last: number };
                self.end = Some(end.clone());
                format!("BATTLE_END: {end}")
            }
            _ => return Ok(()),
        };
        self.transcript.battle(number, &line);
        Ok(())
    }

    fn name_of(&self, id: &str) -> String {
        self.names.get(id).map_or(id, String::as_str).to_owned()
    }

    fn print(&self, text: &str) {
        self.transcript.player(self.name, text);
    }
}

fn text_of<'a>(value: &'a Json, key: &str) -> &'a str {
    value[key].as_str().unwrap_or_default()
}
