//! A pair of players on two nodes that battle each other in lockstep, so that the start of each wait is known.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::player::{Lost, Player, PlayerEvent, Prompt};
use super::recorder::{LatencyKind, Recorder};
use crate::harness::team;

const SUBMIT: &str = "submitPlayerSelection";

/// Pacing of the battles.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BattlePacing {
    /// Minimum and maximum time between turns, in milliseconds. A late turn does not postpone the following ones.
    pub(crate) think_ms: (u64, u64),
    /// Number of turns after which one player surrenders.
    pub(crate) turns_max: u32,
}

/// Lets pairs join the matchmaking queue one at a time, so that each player is matched with their partner.
#[derive(Debug)]
pub(crate) struct PairGate {
    /// Earliest time at which the next pair may join.
    next: Mutex<Instant>,
    /// Interval between pairs.
    interval: Duration,
}

impl PairGate {
    pub(crate) fn new(interval: Duration) -> Self {
        Self { next: Mutex::new(Instant::now()), interval }
    }
}

/// Two players that battle each other.
pub(crate) struct PlayerPair {
    both: [Player; 2],
    recorder: Arc<Recorder>,
    /// The scheduled time of the latest turn.
    due: Option<Instant>,
}

impl PlayerPair {
    /// Connects two players, given as ids and tokens, to the given nodes.
    pub(crate) async fn connect(
        nodes: [SocketAddr; 2],
        players: &[(String, Option<String>); 2],
        recorder: &Arc<Recorder>,
    ) -> Result<Self, Lost> {
        let [a, b] = players;
        let (a, b) = tokio::join!(
            Player::connect(nodes[0], &a.0, a.1.as_deref(), recorder),
            Player::connect(nodes[1], &b.0, b.1.as_deref(), recorder),
        );
        Ok(Self { both: [a?, b?], recorder: recorder.clone(), due: None })
    }

    /// Plays one battle.
    pub(crate) async fn fight(
        &mut self,
        queue: &PairGate,
        pacing: BattlePacing,
        rng: &mut StdRng,
    ) -> Result<(), Lost> {
        self.pair(queue).await?;
        let [a, b] = &mut self.both;
        let (first, second) = tokio::join!(a.request("ready", &[]), b.request("ready", &[]));
        first.and(second)?;
        let mut turns = 0;
        loop {
            let next = self.next().await?;
            if next == Prompt::End {
                break;
            }
            let (least, most) = pacing.think_ms;
            let due = self.due.get_or_insert_with(Instant::now);
            *due += Duration::from_millis(rng.random_range(least..=most));
            tokio::time::sleep_until((*due).into()).await;
            turns += 1;
            let mut choices = [self.choice(0, rng).await?, self.choice(1, rng).await?];
            if turns > pacing.turns_max && next == Prompt::Turn {
                // A surrender ends the battle at once, so it must be the turn's last choice.
                choices[1] = Some(json!({"type": "surrender", "player": self.both[1].id}));
            }
            let count = choices.iter().flatten().count();
            match choices {
                [Some(first), Some(last)] => {
                    self.both[0].request(SUBMIT, &[first]).await?;
                    self.choose(1, last).await?;
                }
                [Some(only), None] => self.choose(0, only).await?,
                [None, Some(only)] => self.choose(1, only).await?,
                // The turn timer expired first.
                [None, None] => {}
            }
            self.recorder.record_turn(count);
        }
        for player in &mut self.both {
            player.until(|_, event| matches!(event, PlayerEvent::RoomClosed)).await?;
        }
        Ok(())
    }

    async fn pair(&mut self, queue: &PairGate) -> Result<(), Lost> {
        let mut next = queue.next.lock().await;
        tokio::time::sleep_until((*next).into()).await;
        *next = Instant::now().max(*next + queue.interval);
        let [a, b] = &mut self.both;
        let teams = [team::player_schema(0, &a.id), team::player_schema(1, &b.id)];
        a.request("joinMatchmaking", &teams[..1]).await?;
        let started_at = Instant::now();
        b.request("joinMatchmaking", &teams[1..]).await?;
        let matched = |_, event: &mut PlayerEvent| matches!(event, PlayerEvent::Matched);
        let (first, second) = tokio::join!(a.until(matched), b.until(matched));
        let matched_at = first?.max(second?);
        self.recorder
            .record_latency(LatencyKind::Match, matched_at.saturating_duration_since(started_at));
        self.recorder.record_match();
        Ok(())
    }

    /// Waits until both players are prompted, and returns the prompt.
    async fn next(&mut self) -> Result<Prompt, Lost> {
        let [a, b] = &mut self.both;
        let (first, second) = tokio::join!(a.next(), b.next());
        second?;
        first
    }

    /// Picks a random available choice for a player, preferring skills.
    async fn choice(&mut self, seat: usize, rng: &mut StdRng) -> Result<Option<Value>, Lost> {
        let available = self.both[seat].request("getAvailableSelection", &[]).await?;
        let all = available.as_array().map(Vec::as_slice).unwrap_or_default();
        let of = |kind: &str| -> Vec<&Value> {
            all.iter().filter(|choice| choice["type"] == kind).collect()
        };
        let kinds = ["use-skill", "switch-pet", "do-nothing"].map(of);
        let found = kinds.iter().find(|kind| !kind.is_empty());
        Ok(found.and_then(|kind| kind.choose(rng)).map(|choice| (*choice).clone()))
    }

    /// Submits a turn's last choice and measures the resulting latencies.
    async fn choose(&mut self, seat: usize, choice: Value) -> Result<(), Lost> {
        let started_at = Instant::now();
        let ack = self.both[seat].emit(SUBMIT, &[choice]).await?;
        let [first, second] = &mut self.both;
        let (mine, theirs) = if seat == 0 { (first, second) } else { (second, first) };
        let (mut acked, mut answer, mut here) = (None, Value::Null, None);
        let both_received = |at: Instant, received: &mut PlayerEvent| {
            match received {
                PlayerEvent::Ack(of, value) if *of == ack => {
                    (acked, answer) = (Some(at), value.take());
                }
                PlayerEvent::Event(_) if at >= started_at => drop(here.get_or_insert(at)),
                _ => {}
            }
            acked.is_some() && here.is_some()
        };
        mine.until(both_received).await?;
        let (acked, here) = (acked.unwrap_or(started_at), here.unwrap_or(started_at));
        mine.record_ack(SUBMIT, started_at, acked, &answer);
        let event = |at: Instant, received: &mut PlayerEvent| {
            matches!(received, PlayerEvent::Event(_)) && at >= started_at
        };
        let there = theirs.until(event).await?;
        self.recorder
            .record_latency(LatencyKind::Event, here.saturating_duration_since(started_at));
        self.recorder.record_latency(
            LatencyKind::EventElsewhere,
            there.saturating_duration_since(started_at),
        );
        self.recorder
            .record_latency(LatencyKind::EventAfterAck, there.saturating_duration_since(acked));
        Ok(())
    }
}
