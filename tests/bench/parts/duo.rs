//! A pair of players on two nodes that battle each other in lockstep, so that the start of each wait is known.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::book::{Book, Wait};
use super::player::{Heard, Lost, Next, Player};
use crate::harness::team;

const SUBMIT: &str = "submitPlayerSelection";

/// Pacing of the battles.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Manner {
    /// Minimum and maximum think time per turn, in milliseconds.
    pub(crate) think_ms: (u64, u64),
    /// Number of turns after which one player surrenders.
    pub(crate) turns_max: u32,
}

/// Lets pairs join the matchmaking queue one at a time, so that each player is matched with their partner.
#[derive(Debug)]
pub(crate) struct Queue {
    /// Earliest time at which the next pair may join.
    next: Mutex<Instant>,
    /// Interval between pairs.
    every: Duration,
}

impl Queue {
    pub(crate) fn new(every: Duration) -> Self {
        Self { next: Mutex::new(Instant::now()), every }
    }
}

/// Two players that battle each other.
pub(crate) struct Duo {
    both: [Player; 2],
    book: Arc<Book>,
}

impl Duo {
    /// Connects two players, given as ids and tokens, to the given nodes.
    pub(crate) async fn connect(
        nodes: [SocketAddr; 2],
        players: &[(String, Option<String>); 2],
        book: &Arc<Book>,
    ) -> Result<Self, Lost> {
        let [a, b] = players;
        let (a, b) = tokio::join!(
            Player::connect(nodes[0], &a.0, a.1.as_deref(), book),
            Player::connect(nodes[1], &b.0, b.1.as_deref(), book),
        );
        Ok(Self { both: [a?, b?], book: book.clone() })
    }

    /// Plays one battle.
    pub(crate) async fn fight(
        &mut self,
        queue: &Queue,
        manner: Manner,
        rng: &mut StdRng,
    ) -> Result<(), Lost> {
        self.pair(queue).await?;
        let [a, b] = &mut self.both;
        let (first, second) = tokio::join!(a.ask("ready", &[]), b.ask("ready", &[]));
        first.and(second)?;
        let mut turns = 0;
        loop {
            let next = self.next().await?;
            if next == Next::End {
                break;
            }
            let (least, most) = manner.think_ms;
            tokio::time::sleep(Duration::from_millis(rng.random_range(least..=most))).await;
            turns += 1;
            let mut choices = [self.choice(0, rng).await?, self.choice(1, rng).await?];
            if turns > manner.turns_max && next == Next::Turn {
                choices[0] = Some(json!({"type": "surrender", "player": self.both[0].id}));
            }
            match choices {
                [Some(first), Some(last)] => {
                    self.both[0].ask(SUBMIT, &[first]).await?;
                    self.choose(1, last).await?;
                }
                [Some(only), None] => self.choose(0, only).await?,
                [None, Some(only)] => self.choose(1, only).await?,
                // The turn timer expired first.
                [None, None] => {}
            }
            self.book.turned();
        }
        for player in &mut self.both {
            player.until(|_, heard| matches!(heard, Heard::RoomClosed)).await?;
        }
        Ok(())
    }

    async fn pair(&mut self, queue: &Queue) -> Result<(), Lost> {
        let mut next = queue.next.lock().await;
        tokio::time::sleep_until((*next).into()).await;
        *next = Instant::now().max(*next + queue.every);
        let [a, b] = &mut self.both;
        let teams = [team::schema(0, &a.id), team::schema(1, &b.id)];
        a.ask("joinMatchmaking", &teams[..1]).await?;
        let began = Instant::now();
        b.ask("joinMatchmaking", &teams[1..]).await?;
        let matched = |_, heard: &mut Heard| matches!(heard, Heard::Matched);
        let (first, second) = tokio::join!(a.until(matched), b.until(matched));
        let told = first?.max(second?);
        self.book.waited(Wait::Match, told.saturating_duration_since(began));
        self.book.matched();
        Ok(())
    }

    /// Waits until both players are prompted, and returns the prompt.
    async fn next(&mut self) -> Result<Next, Lost> {
        let [a, b] = &mut self.both;
        let (first, second) = tokio::join!(a.next(), b.next());
        second?;
        first
    }

    /// Picks a random available choice for a player, preferring skills.
    async fn choice(&mut self, who: usize, rng: &mut StdRng) -> Result<Option<Value>, Lost> {
        let told = self.both[who].ask("getAvailableSelection", &[]).await?;
        let all = told.as_array().map(Vec::as_slice).unwrap_or_default();
        let of = |kind: &str| -> Vec<&Value> {
            all.iter().filter(|choice| choice["type"] == kind).collect()
        };
        let kinds = ["use-skill", "switch-pet", "do-nothing"].map(of);
        let found = kinds.iter().find(|kind| !kind.is_empty());
        Ok(found.and_then(|kind| kind.choose(rng)).map(|choice| (*choice).clone()))
    }

    /// Submits a turn's last choice and measures the resulting latencies.
    async fn choose(&mut self, who: usize, choice: Value) -> Result<(), Lost> {
        let began = Instant::now();
        let ack = self.both[who].emit(SUBMIT, &[choice]).await?;
        let [first, second] = &mut self.both;
        let (mine, theirs) = if who == 0 { (first, second) } else { (second, first) };
        let (mut acked, mut answer, mut here) = (None, Value::Null, None);
        let both_came = |at: Instant, heard: &mut Heard| {
            match heard {
                Heard::Ack(of, value) if *of == ack => (acked, answer) = (Some(at), value.take()),
                Heard::Event(_) if at >= began => drop(here.get_or_insert(at)),
                _ => {}
            }
            acked.is_some() && here.is_some()
        };
        mine.until(both_came).await?;
        let (acked, here) = (acked.unwrap_or(began), here.unwrap_or(began));
        mine.acked(SUBMIT, began, acked, &answer);
        let event =
            |at: Instant, heard: &mut Heard| matches!(heard, Heard::Event(_)) && at >= began;
        let there = theirs.until(event).await?;
        self.book.waited(Wait::Event, here.saturating_duration_since(began));
        self.book.waited(Wait::EventElsewhere, there.saturating_duration_since(began));
        self.book.waited(Wait::EventAfterAck, there.saturating_duration_since(acked));
        Ok(())
    }
}
