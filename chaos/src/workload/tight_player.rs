//! A player at a table with tight clocks, who uses nearly all of their time. They also wave, send values that are refused,
//! change nodes, open a second tab, stay away, never get ready, or never choose.
//!
//! Each battle is played by a new guest, and half of them have no token. Only the ledger records what they do.

mod tabs;

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::{Duration, Instant};

use rand::RngExt as _;
use serde_json::{Value, json};

use self::tabs::Tabs;
use super::team;
use super::test_client::TestClient;
use crate::client::{AckResult, SocketClient};
use crate::cluster::{LateSeat, Table};
use crate::record::ledger::{Ledger, LedgerEvent};

/// What a player leaves of a deadline, beyond all that their ledger covers.
const MARGIN: Duration = Duration::from_millis(500);
/// Number of moves after which a player of the built-in game gives up. Blitz ends after as many.
const MOVES: usize = 4;
const QUICK_MS: std::ops::Range<u64> = 10..80;
/// Longest time for which a player does nothing before they look at their battle again.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Time off turn after which a player asks whether their battle still exists.
const SILENCE_MAX: Duration = Duration::from_secs(2);
/// Time after the last fault within which a battle must end. The server may hold a seat's deadlines for 60 s.
const END_TIMEOUT: Duration = Duration::from_secs(120);
/// One in this many battles with simultaneous turns has idle players.
const IDLE_EVERY: u64 = 4;

/// Probabilities for each battle.
const NEVER_READY: f64 = 0.03;
const READY_LATE: f64 = 0.15;
const IDLES_AMONG_FOUR: f64 = 0.6;
/// Probabilities for each turn.
const THINKS_LONG: f64 = 0.4;
const SENDS_REFUSED_VALUE: f64 = 0.3;
const OPENS_TAB: f64 = 0.08;
const LEAVES: f64 = 0.1;
/// Probability that a player who would leave does so for longer than the grace period.
const STAYS_AWAY: f64 = 0.1;
/// Probability for each [`POLL_INTERVAL`] off turn.
const WAVES: f64 = 0.2;

struct TightPlayer<'a> {
    client: &'a mut TestClient,
    table: &'a Table,
    tabs: Tabs,
    is_queued: bool,
    has_decided: bool,
    is_idle: bool,
    /// What the player does next, unless they are waiting for a prompt.
    next: Option<Action>,
    polled_at: Instant,
}

/// A request that a player has decided to send.
struct Action {
    event: &'static str,
    args: Vec<Value>,
    at: Instant,
    /// Whether a refused value is sent just before.
    has_refusal: bool,
    is_sent: bool,
}

/// Plays at this table until the run stops.
pub(super) async fn run(mut client: TestClient, table: Table) {
    while !client.context.is_stopping() {
        let Some(guest) = client.create_guest().await else { continue };
        let has_token = client.with_probability(0.5);
        let tabs = Tabs::new(&client, guest, has_token);
        let (grace_ms, ready_ms) = (table.grace_s * 1000, table.ready_s * 1000);
        let ledger = tabs.ledger.clone();
        ledger.note(LedgerEvent::Terms { grace_ms, ready_ms });
        let context = client.context.clone();
        let mut player = TightPlayer {
            client: &mut client,
            table: &table,
            tabs,
            is_queued: false,
            has_decided: false,
            is_idle: false,
            next: None,
            polled_at: Instant::now(),
        };
        let gives_up = async {
            context.sleep(Duration::MAX).await;
            tokio::time::sleep(END_TIMEOUT).await;
        };
        tokio::select! {
            () = player.play() => {}
            () = gives_up => ledger.note(LedgerEvent::Stuck),
        }
    }
}

impl TightPlayer<'_> {
    async fn play(&mut self) {
        loop {
            self.tabs.drain();
            if self.tabs.ledger.read(Ledger::is_over) {
                return self.tabs.wait_until_room_closes().await;
            } else if self.tabs.newest().is_none() {
                self.connect().await;
            } else if self.tabs.room.is_none() {
                if !self.queue().await {
                    return;
                }
            } else if !self.has_decided {
                self.plan_battle();
            } else if self.next.is_some() {
                self.act().await;
            } else if !self.is_idle && self.is_on_turn() == Some(true) {
                self.plan_turn().await;
            } else {
                self.pass_time().await;
            }
        }
    }

    fn is_on_turn(&self) -> Option<bool> {
        self.tabs.ledger.read(Ledger::is_on_turn)
    }

    fn is_scripted(&self) -> bool {
        !self.client.context.cluster.spec.games.is_empty()
    }

    async fn connect(&mut self) {
        let node = self.client.random_node();
        if self.tabs.open(node).await {
            // A ticket may be gone, and a battle may have ended meanwhile.
            self.is_queued = false;
            self.polled_at = Instant::now() - SILENCE_MAX + POLL_INTERVAL;
        } else {
            tokio::time::sleep(self.quick()).await;
        }
    }

    /// Waits in the queue for a moment. Returns false if the player has left it because the run is stopping.
    async fn queue(&mut self) -> bool {
        let is_stopping = self.client.context.is_stopping();
        if is_stopping {
            self.tabs.emit("cancelMatchmaking", &[]).await;
        }
        self.tabs.wait(POLL_INTERVAL).await;
        if !is_stopping && !self.is_queued && self.tabs.room.is_none() {
            let rule_set = &self.table.rule_set;
            let team = match self.is_scripted() {
                true => json!({ "team": null, "ruleSetId": rule_set }),
                false => team::wrapped(self.client.team, &self.tabs.player, rule_set),
            };
            let ack = self.tabs.emit("joinMatchmaking", &[team]).await;
            self.is_queued = matches!(ack, AckResult::Success(_));
        }
        !is_stopping || self.tabs.room.is_some()
    }

    /// Decides when to get ready, and whether to choose at all.
    fn plan_battle(&mut self) {
        self.has_decided = true;
        let mut hasher = DefaultHasher::new();
        self.tabs.room.hash(&mut hasher);
        self.is_idle = self.table.is_simultaneous
            && hasher.finish().is_multiple_of(IDLE_EVERY)
            && (self.table.seats == 2 || self.client.with_probability(IDLES_AMONG_FOUR));
        if self.is_idle {
            self.tabs.ledger.note(LedgerEvent::Idles);
        } else if self.client.with_probability(NEVER_READY) {
            return;
        }
        let is_late = self.client.with_probability(READY_LATE);
        let at = self.time_to_act(is_late, self.table.ready_s, Ledger::covered);
        let (event, args) = ("ready", Vec::new());
        self.next = Some(Action { event, args, at, has_refusal: false, is_sent: false });
    }

    /// Fetches the choices, decides when to send one, and perhaps changes the connection.
    async fn plan_turn(&mut self) {
        let ack = self.tabs.emit("getAvailableSelection", &[]).await;
        let offers = if let AckResult::Success(Value::Array(it)) = ack { it } else { Vec::new() };
        let moves = self.tabs.ledger.read(Ledger::moves);
        // The last offer of the built-in game is the surrender.
        let gives_up = moves >= MOVES && !self.is_scripted();
        let Some(choice) = (if gives_up { offers.last() } else { offers.first() }) else {
            return self.pass_time().await;
        };
        let prompt = self.tabs.newest().and_then(SocketClient::prompt);
        let options = json!({ "requestId": self.client.new_request_id(), "prompt": prompt });
        let is_late = self.client.with_probability(THINKS_LONG);
        let at = self.time_to_act(is_late, self.table.total_s, Ledger::covered_in_battle);
        let has_refusal = self.is_scripted() && self.client.with_probability(SENDS_REFUSED_VALUE);
        let (event, args) = ("submitPlayerSelection", vec![choice.clone(), options]);
        self.next = Some(Action { event, args, at, has_refusal, is_sent: false });
        if self.client.with_probability(OPENS_TAB) {
            self.tabs.open(self.client.random_node()).await;
        } else if self.is_on_turn() == Some(true) && self.client.with_probability(LEAVES) {
            self.leave(at).await;
        }
    }

    /// Closes all tabs, and stays away for a part of the thinking time or for longer than the grace period.
    async fn leave(&mut self, acts_at: Instant) {
        let grace = Duration::from_secs(self.table.grace_s);
        let away = if self.client.with_probability(STAYS_AWAY) {
            grace + MARGIN
        } else if grace.is_zero() {
            return;
        } else {
            acts_at.saturating_duration_since(Instant::now()).min(grace) / 2
        };
        self.tabs.close_all();
        tokio::time::sleep(away).await;
        self.tabs.ledger.note(LedgerEvent::Thought { ms: away.as_millis() as u64 });
    }

    /// Returns the time at which to act: soon, or when only the margin is left of this limit.
    fn time_to_act(&mut self, is_late: bool, limit_s: u64, covered: fn(&Ledger) -> u64) -> Instant {
        let covered = Duration::from_nanos(self.tabs.ledger.read(covered));
        let left = Duration::from_secs(limit_s).saturating_sub(covered + MARGIN);
        Instant::now() + if is_late { left } else { left.min(self.quick()) }
    }

    fn quick(&mut self) -> Duration {
        Duration::from_millis(self.client.rng.random_range(QUICK_MS))
    }

    /// Thinks for a moment, or sends the planned request if it is time.
    async fn act(&mut self) {
        let Some(mut action) = self.next.take() else { return };
        let (now, is_choice) = (Instant::now(), !action.args.is_empty());
        if is_choice && !action.is_sent && self.is_on_turn() == Some(false) {
            return;
        }
        if now < action.at {
            if let Some((node, room)) = self.tabs.newest_node().zip(self.tabs.room.clone()) {
                let seat = LateSeat { acts_at: action.at, node, room };
                self.client.context.cluster.deadlines.announce(self.client.actor, seat);
            }
            let was_on_turn = self.is_on_turn() == Some(true);
            self.tabs.wait((action.at - now).min(POLL_INTERVAL)).await;
            if is_choice && was_on_turn && self.is_on_turn() == Some(true) {
                let ms = now.elapsed().as_millis() as u64;
                self.tabs.ledger.note(LedgerEvent::Thought { ms });
            }
        } else if std::mem::take(&mut action.has_refusal) {
            let options = json!({ "requestId": self.client.new_request_id() });
            self.tabs.emit(action.event, &[json!(1), options]).await;
        } else {
            action.is_sent = true;
            match self.tabs.emit(action.event, &action.args).await {
                AckResult::Success(_) => return,
                AckResult::Error { details, .. } if !details.ends_with("UNAVAILABLE") => {
                    return self.pass_time().await;
                }
                // The outcome is unknown, so the same request is sent again.
                _ => tokio::task::yield_now().await,
            }
        }
        self.next = Some(action);
    }

    /// Waits for an event, and perhaps waves or asks whether the battle still exists.
    async fn pass_time(&mut self) {
        if self.tabs.wait(POLL_INTERVAL).await {
            return;
        }
        if self.polled_at.elapsed() > SILENCE_MAX {
            self.polled_at = Instant::now();
            let ack = self.tabs.emit("getState", &[]).await;
            if matches!(ack, AckResult::Error { details, .. } if details == "BATTLE_NOT_FOUND") {
                self.tabs.ledger.note(LedgerEvent::Over);
                self.tabs.close_all();
            }
        } else if self.is_scripted() && !self.is_idle && self.client.with_probability(WAVES) {
            self.tabs.emit("submitPlayerSelection", &[json!({ "$optional": "wave" })]).await;
        }
    }
}
