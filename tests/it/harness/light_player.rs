//! A lightweight test player for tests with thousands of them. It uses one task and records nothing.
//!
//! It replies to both kinds of heartbeat while it waits, parses only the messages that prompt for a choice or end the
//! battle, and plays according to a [`PlayStyle`].

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use futures::{SinkExt, StreamExt};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::Message;

use super::codec::{self, Frame};
use super::raw::{Stream, try_dial};
use super::{Server, team};

/// Timeout for an ack. It is far above the protocol's limit, so that it only detects hangs.
const TIMEOUT: Duration = super::DEADLINE;
const ANIMATION_DURATION: Duration = Duration::from_millis(300);

/// Time without `matchSuccess` after which a player checks whether they missed it.
const MATCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Error returned when the connection is closed.
#[derive(Debug)]
pub(crate) struct Disconnected;

/// A player's behaviour.
#[derive(Clone, Copy)]
pub(crate) struct PlayStyle {
    /// Minimum and maximum think time per choice, in milliseconds.
    pub(crate) think_ms: (u64, u64),
    /// One in this many choices is preceded by an animation. 0 means none.
    pub(crate) animate_one_in: u32,
    /// One in this many choices is left to the turn timeout. 0 means none.
    pub(crate) time_out_one_in: u32,
}

/// Statistics shared by many players.
#[derive(Default)]
pub(crate) struct PlayStats {
    /// Latency from an event to its ack, by event name.
    pub(crate) acks: Mutex<BTreeMap<&'static str, Vec<Duration>>>,
    /// Number of error acks, by event and error text.
    pub(crate) rejections: Mutex<BTreeMap<String, u64>>,
    /// Number of battle ends by reason, counted once per player.
    pub(crate) ends: Mutex<BTreeMap<String, u64>>,
}

impl PlayStats {
    fn ack(&self, name: &'static str, took: Duration, reply: &Value) {
        self.acks.lock().entry(name).or_default().push(took);
        if reply["status"] != "SUCCESS" {
            let text = format!("{name}: {} {}", reply["code"], reply["details"]);
            *self.rejections.lock().entry(text).or_default() += 1;
        }
    }

    fn end(&self, reason: &str) {
        *self.ends.lock().entry(reason.to_owned()).or_default() += 1;
    }

    /// Returns the number of acks for the given event.
    #[allow(dead_code, reason = "only used by the benchmark")]
    pub(crate) fn acks_of(&self, name: &str) -> usize {
        self.acks.lock().get(name).map_or(0, Vec::len)
    }

    /// Returns the number of battle ends with any other reason, counted once per player.
    pub(crate) fn ended_other_than(&self, reason: &str) -> u64 {
        self.ends.lock().iter().filter(|(end, _)| *end != reason).map(|(_, count)| count).sum()
    }

    /// Returns the number of battle ends with the given reason, counted once per player.
    pub(crate) fn ended(&self, reason: &str) -> u64 {
        self.ends.lock().get(reason).copied().unwrap_or_default()
    }
}

/// Returns whether the request's outcome is unknown, so that it may be retried.
fn is_retryable(reply: &Value) -> bool {
    reply["details"] == "BATTLE_OWNER_TEMP_UNAVAILABLE" || reply["details"] == "CLUSTER_UNAVAILABLE"
}

/// A connected lightweight player.
pub(crate) struct LightPlayer {
    stream: Stream,
    player: String,
    next_ack: u64,
    matched: bool,
    is_prompted: bool,
    end: Option<String>,
    room_closed: bool,
}

impl LightPlayer {
    /// Connects a player with its own session id.
    pub(crate) async fn connect(server: &Server, player: &str, from: Ipv4Addr) -> Self {
        let light = Self::try_connect(server.address(), player, from).await;
        light.unwrap_or_else(|error| panic!("{player} cannot connect: {error}"))
    }

    /// Like `connect`, but returns an error if the server is down or refuses the connection.
    pub(crate) async fn try_connect(
        server: SocketAddr,
        player: &str,
        from: Ipv4Addr,
    ) -> Result<Self, String> {
        let query = format!("playerId={player}&sessionId=session-of-{}&", &player[..8]);
        let dialing = tokio::time::timeout(TIMEOUT, try_dial(server, from, &query)).await;
        let stream =
            dialing.map_err(|elapsed| elapsed.to_string())?.map_err(|error| error.to_string())?;
        let mut light = Self {
            stream,
            player: player.to_owned(),
            next_ack: 0,
            matched: false,
            is_prompted: false,
            end: None,
            room_closed: false,
        };
        let sent = light.send(codec::connect(None)).await;
        sent.map_err(|Disconnected| "the connection closed before CONNECT was sent".to_owned())?;
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match light.next(deadline).await {
                Ok(Some(Frame::Connected(_))) => return Ok(light),
                Ok(Some(Frame::Refused(text))) => return Err(text),
                Ok(Some(_)) => {}
                other => return Err(format!("{other:?}")),
            }
        }
    }

    /// Only replies to heartbeats, until the connection closes.
    pub(crate) async fn idle(mut self) -> Disconnected {
        loop {
            if let Err(disconnected) = self.next(Instant::now() + TIMEOUT).await {
                return disconnected;
            }
        }
    }

    /// Joins the queue and plays one battle to its end.
    pub(crate) async fn play_one_battle(
        &mut self,
        team: usize,
        style: PlayStyle,
        stats: &PlayStats,
    ) -> Result<(), Disconnected> {
        let mut rng = StdRng::seed_from_u64(team as u64);
        let team = team::player_schema(team, &self.player);
        (self.matched, self.is_prompted, self.end, self.room_closed) = (false, false, None, false);
        self.emit_with_ack("joinMatchmaking", &[team], stats).await?;
        while !self.matched {
            self.next(Instant::now() + TIMEOUT).await?;
        }
        self.emit_with_ack("ready", &[], stats).await?;
        self.battle(style, &mut rng, stats).await?;
        stats.end(self.end.as_deref().unwrap_or("closed without an end"));
        Ok(())
    }

    /// Plays battles until the connection closes, starting by resuming the player's current battle.
    pub(crate) async fn play_forever(
        &mut self,
        team: usize,
        style: PlayStyle,
        stats: &PlayStats,
    ) -> Result<Infallible, Disconnected> {
        let mut rng = StdRng::seed_from_u64(team as u64);
        let team = team::player_schema(team, &self.player);
        loop {
            let state = self.emit_with_ack("getState", &[], stats).await?;
            let status = state["data"]["status"].as_str().filter(|status| *status != "Ended");
            (self.matched, self.end, self.room_closed) = (false, None, false);
            match status {
                Some("Unstarted") => drop(self.emit_with_ack("ready", &[], stats).await?),
                // Prompts that were sent while the player was disconnected are not repeated.
                Some(_) => {
                    self.is_prompted = true;
                    self.battle(style, &mut rng, stats).await?;
                    stats.end(self.end.as_deref().unwrap_or("closed without an end"));
                }
                None => {
                    self.is_prompted = false;
                    self.emit_with_ack("joinMatchmaking", std::slice::from_ref(&team), stats)
                        .await?;
                    let match_deadline = Instant::now() + MATCH_TIMEOUT;
                    while !self.matched && self.next(match_deadline).await?.is_some() {}
                }
            }
        }
    }

    async fn battle(
        &mut self,
        style: PlayStyle,
        rng: &mut StdRng,
        stats: &PlayStats,
    ) -> Result<(), Disconnected> {
        let one_in = |rng: &mut StdRng, share: u32| share > 0 && rng.random_ratio(1, share);
        while !self.room_closed {
            if !self.is_prompted || self.end.is_some() {
                self.next(Instant::now() + TIMEOUT).await?;
                continue;
            }
            self.is_prompted = false;
            if one_in(rng, style.time_out_one_in) {
                continue;
            }
            let (min_ms, max_ms) = style.think_ms;
            self.pause(Duration::from_millis(rng.random_range(min_ms..=max_ms))).await?;
            if one_in(rng, style.animate_one_in) {
                self.animate(stats).await?;
            }
            let choices = self.emit_with_ack("getAvailableSelection", &[], stats).await?;
            self.is_prompted |= is_retryable(&choices);
            let choices = choices["data"].as_array().cloned().unwrap_or_default();
            let of_type = |kind: &str| -> Vec<&Value> {
                choices.iter().filter(|choice| choice["type"] == kind).collect()
            };
            let [skills, others] = [of_type("use-skill"), of_type("switch-pet")];
            let choice = skills.choose(rng).or_else(|| others.choose(rng)).copied();
            // The turn may already have timed out.
            if let Some(choice) = choice.or_else(|| of_type("do-nothing").first().copied()) {
                let choice = std::slice::from_ref(choice);
                let reply = self.emit_with_ack("submitPlayerSelection", choice, stats).await?;
                self.is_prompted |= is_retryable(&reply);
            }
        }
        Ok(())
    }

    async fn animate(&mut self, stats: &PlayStats) -> Result<(), Disconnected> {
        let animation = json!({
            "source": "strike", "expectedDuration": ANIMATION_DURATION.as_millis() as u64, "ownerId": self.player,
        });
        let started = self.emit_with_ack("startAnimation", &[animation], stats).await?;
        if started["data"] != "disabled" {
            self.pause(ANIMATION_DURATION).await?;
            let end = json!({"animationId": started["data"], "actualDuration": 300});
            self.send(codec::event("endAnimation", &[end], None)).await?;
        }
        Ok(())
    }

    /// Emits an event and waits for its ack. Panics on timeout.
    pub(crate) async fn emit_with_ack(
        &mut self,
        name: &'static str,
        args: &[Value],
        stats: &PlayStats,
    ) -> Result<Value, Disconnected> {
        let id = self.next_ack;
        self.next_ack += 1;
        let started = Instant::now();
        self.send(codec::event(name, args, Some(id))).await?;
        loop {
            match self.next(started + TIMEOUT).await? {
                Some(Frame::Ack(ack_id, mut reply)) if ack_id == id => {
                    let reply = reply.pop().unwrap_or_default();
                    stats.ack(name, started.elapsed(), &reply);
                    return Ok(reply);
                }
                Some(_) => {}
                None => panic!("no ack for {name} within {TIMEOUT:?}"),
            }
        }
    }

    async fn pause(&mut self, pause: Duration) -> Result<(), Disconnected> {
        let deadline = Instant::now() + pause;
        while self.next(deadline).await?.is_some() {}
        Ok(())
    }

    async fn send(&mut self, text: String) -> Result<(), Disconnected> {
        self.stream.send(Message::text(text)).await.map_err(|_| Disconnected)
    }

    /// Returns the next relevant frame, replying to heartbeats meanwhile. Returns `None` at the deadline.
    async fn next(&mut self, deadline: Instant) -> Result<Option<Frame>, Disconnected> {
        loop {
            let Ok(message) = tokio::time::timeout_at(deadline, self.stream.next()).await else {
                return Ok(None);
            };
            let text = match message {
                Some(Ok(Message::Text(text))) => text,
                Some(Ok(Message::Close(_)) | Err(_)) | None => return Err(Disconnected),
                Some(Ok(_)) => continue,
            };
            if text.as_str() == "2" {
                self.send(codec::PONG.to_owned()).await?;
            } else if text.starts_with(r#"42["ping""#) {
                self.send(codec::event("pong", &[], None)).await?;
            } else if self.observe_frame(&text) {
                return codec::decode(&text).map(Some).map_err(|_| Disconnected);
            }
        }
    }

    /// Returns whether a caller may be waiting for this frame, and updates the battle status from it.
    fn observe_frame(&mut self, text: &str) -> bool {
        if !text.starts_with("42") {
            return true;
        }
        let is = |name: &str| text[2..].starts_with(name);
        let has = |kind: &str| text.contains(kind);
        if is(r#"["matchSuccess""#) {
            self.matched = true;
        } else if is(r#"["roomClosed""#) {
            self.room_closed = true;
        } else if is(r#"["battleEvent""#)
            && ["TURN_ACTION", "FORCED_SWITCH", "FAINT_SWITCH", "BATTLE_END"].into_iter().any(has)
        {
            self.observe_battle_event(text);
        } else {
            return false;
        }
        true
    }

    fn observe_battle_event(&mut self, text: &str) {
        let Ok(Frame::Event(_, args)) = codec::decode(text) else { return };
        let Some(message) = args.first() else { return };
        let (kind, data) = (message["type"].as_str().unwrap_or_default(), &message["data"]);
        let me = json!(self.player);
        self.is_prompted |= match kind {
            "TURN_ACTION" | "FORCED_SWITCH" => {
                data["player"].as_array().is_some_and(|players| players.contains(&me))
            }
            "FAINT_SWITCH" => data["player"] == me,
            _ => false,
        };
        if kind == "BATTLE_END" {
            self.end = Some(data["reason"].as_str().unwrap_or_default().to_owned());
        }
    }
}
