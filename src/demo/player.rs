//! A demo player, who always chooses the strongest skill and writes its events to the transcript.

use std::collections::HashMap;
use std::fmt;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::DemoError;
use super::cluster::{Cluster, eventually};
use super::transcript::Transcript;
use crate::client::{Socket, list, rest, strongest};

/// Delay before a client retries connecting.
const CONNECT_AGAIN: Duration = Duration::from_millis(20);

/// The result of a battle, as received by one player.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Ending {
    /// The winner's name, or `None` for a draw.
    pub(super) winner: Option<String>,
    /// The reason why the battle ended.
    pub(super) reason: String,
    /// Sequence number of the last message.
    pub(super) last: u64,
}

impl fmt::Display for Ending {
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
pub(super) struct Player {
    pub(super) name: &'static str,
    /// The node that the socket is connected to.
    pub(super) at: u64,
    /// Index of the sample team.
    variant: usize,
    id: String,
    session: String,
    socket: Socket,
    transcript: Transcript,
    /// Names of players, pets and skills, by id.
    names: HashMap<String, String>,
    opponent: String,
    asked: bool,
    /// The most recent prompt, to either player.
    prompt: Option<Prompt>,
    turn: u64,
    /// The last skill that this player chose, and the last one that its pet used.
    chosen: Option<String>,
    used: Option<String>,
    end: Option<Ending>,
}

impl Player {
    /// Creates a guest with the given name and connects it to the given node.
    pub(super) async fn create(
        (name, variant): (&'static str, usize),
        (cluster, at): (&Cluster, u64),
        transcript: &Transcript,
    ) -> Result<Self, DemoError> {
        let base = cluster.url(at);
        let guest = rest("POST", &format!("{base}/api/v1/auth/create-guest"), &json!({})).await?;
        let id = guest["playerId"].as_str().unwrap_or_default().to_owned();
        let rename = json!({"playerId": id, "name": name});
        rest("PUT", &format!("{base}/api/v1/auth/update-player-name"), &rename).await?;
        transcript.player(name, &format!("is guest {id}, connects to node {at}"));
        transcript.call(&id, name);
        let session = serverv2_base::system::random::nano_id().to_string();
        transcript.call(&format!(":{session}"), "");
        let socket = Socket::connect(&base, (&id, &session), None).await?;
        Ok(Self {
            name,
            at,
            variant,
            names: HashMap::from([(id.clone(), name.to_owned())]),
            id,
            session,
            socket,
            transcript: transcript.clone(),
            opponent: String::new(),
            asked: false,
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
        let team = serverv2_battle::starter::sample_team(player, self.name, self.variant);
        self.socket.ask("joinMatchmaking", Some(&team)).await?;
        self.tell("joinMatchmaking: QUEUED");
        Ok(())
    }

    /// Waits for a match, fetches the battle state and sends `ready`.
    pub(super) async fn enter_battle(&mut self) -> Result<(), DemoError> {
        loop {
            let (event, data) = self.socket.event().await?;
            if event == "matchSuccess" {
                self.transcript
                    .call(data["data"]["roomId"].as_str().unwrap_or_default(), "the-room");
                let opponent = &data["data"]["opponent"];
                self.opponent = opponent["name"].as_str().unwrap_or_default().to_owned();
                let id = opponent["id"].as_str().unwrap_or_default().to_owned();
                self.names.insert(id, self.opponent.clone());
                break;
            }
        }
        self.tell(&format!("matchSuccess: the opponent is {}", self.opponent));
        self.look().await?;
        self.socket.ask("ready", None).await?;
        self.tell("ready");
        Ok(())
    }

    /// Waits until the room is closed, which happens once the result is in the Raft log.
    pub(super) async fn until_closed(&mut self) -> Result<(), DemoError> {
        while self.socket.event().await?.0 != "roomClosed" {}
        Ok(())
    }

    /// Waits until the connection is lost, then reconnects to another node with the same session.
    pub(super) async fn come_back(&mut self, cluster: &Cluster, at: u64) -> Result<(), DemoError> {
        while let Some((event, data)) = self.socket.event_or_loss().await? {
            if event == "battleEvent" {
                self.hear(&data).await?;
            }
        }
        self.move_to(cluster, at).await
    }

    /// Connects to another node with the same session and fetches the battle state.
    pub(super) async fn move_to(&mut self, cluster: &Cluster, at: u64) -> Result<(), DemoError> {
        let (url, id, session) = (cluster.url(at), self.id.clone(), self.session.clone());
        self.socket = eventually("connection", async || {
            // Retry until the connection succeeds, as real clients do.
            let socket = Socket::connect(&url, (&id, &session), None).await.ok();
            if socket.is_none() {
                tokio::time::sleep(CONNECT_AGAIN).await;
            }
            Ok(socket)
        })
        .await?;
        self.at = at;
        let turn = self.look().await?;
        self.tell(&format!("is connected to node {at} with the same session; getState: turn {turn} is over"));
        Ok(())
    }

    /// Fetches the battle state, records the names in it and returns the current turn.
    async fn look(&mut self) -> Result<u64, DemoError> {
        let state = self.socket.ask("getState", None).await?;
        for player in list(&state["players"]) {
            let owner = self.named(player["id"].as_str().unwrap_or_default());
            for pet in list(&player["team"]) {
                if let Some(name) = pet["name"].as_str().filter(|name| !name.is_empty()) {
                    self.learn(&pet["id"], &format!("{owner}'s {name}"));
                }
                for skill in list(&pet["skills"]) {
                    self.learn(&skill["id"], skill["baseId"].as_str().unwrap_or_default());
                }
            }
        }
        Ok(state["currentTurn"].as_u64().unwrap_or_default())
    }

    fn learn(&mut self, id: &Json, name: &str) {
        if let Some(id) = id.as_str().filter(|_| !name.is_empty()) {
            self.transcript.call(id, name);
            self.names.insert(id.to_owned(), name.to_owned());
        }
    }

    /// Reads messages until either player is prompted for a choice (both receive the prompt), or the battle ends.
    pub(super) async fn until_prompt(&mut self) -> Result<Option<Ending>, DemoError> {
        self.prompt = None;
        while self.end.is_none() && self.prompt.is_none() {
            let (event, data) = self.socket.event().await?;
            if event == "battleEvent" {
                self.hear(&data).await?;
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
        if !std::mem::take(&mut self.asked) {
            return Ok(());
        }
        let state = self.socket.ask("getState", None).await?;
        let choices = self.socket.ask("getAvailableSelection", None).await?;
        let best = strongest(&choices, &state);
        let Some(choice) = best else {
            return Err(DemoError::Failed {
                doing: "choose",
                reason: "no choices are available".to_owned(),
            });
        };
        self.socket.ask("submitPlayerSelection", Some(choice)).await?;
        let what = choice["skill"].as_str().or_else(|| choice["pet"].as_str()).unwrap_or_default();
        let kind = choice["type"].as_str().unwrap_or_default();
        let what = self.named(what);
        self.tell(&format!("chooses {kind} {what}: ACTION_ACCEPTED"));
        self.chosen = (kind == "use-skill").then_some(what);
        self.used = None;
        Ok(())
    }

    async fn hear(&mut self, message: &Json) -> Result<(), DemoError> {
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
                self.asked =
                    data["player"] == self.id || list(&data["player"]).any(|id| *id == self.id);
                return Ok(());
            }
            "SKILL_USE" => {
                let (user, skill) = (self.named(text("user")), text("baseSkill"));
                if user.starts_with(self.name) {
                    self.used = Some(skill.to_owned());
                }
                format!("{user} uses {skill}")
            }
            "DAMAGE" => {
                let target = self.named(text("target"));
                let (lost, left, of) = (&data["damage"], &data["currentHp"], &data["maxHp"]);
                format!("{target} loses {lost} HP and has {left} of {of}")
            }
            "PET_DEFEATED" => format!("{} faints", self.named(text("pet"))),
            "PET_SWITCH" => {
                self.look().await?;
                format!("{} is switched in", self.named(text("toPet")))
            }
            "BATTLE_END" => {
                let winner = data["winner"].as_str().map(|id| self.named(id));
                let end = Ending { winner, reason: text("reason").to_owned(), last: number };
                self.end = Some(end.clone());
                format!("BATTLE_END: {end}")
            }
            _ => return Ok(()),
        };
        self.transcript.battle(number, &line);
        Ok(())
    }

    fn named(&self, id: &str) -> String {
        self.names.get(id).map_or(id, String::as_str).to_owned()
    }

    fn tell(&self, text: &str) {
        self.transcript.player(self.name, text);
    }
}

fn text_of<'a>(value: &'a Json, key: &str) -> &'a str {
    value[key].as_str().unwrap_or_default()
}
