//! A player that queues, plays battles and reconnects through any node.
//!
//! Each match uses a new session, which keeps each session's history short. The player acts on the server's events:
//! they may be matched while disconnected, and are then notified on reconnecting.

mod battle;
mod queue;

use std::time::{Duration, Instant};

use rand::Rng as _;
use serde_json::{Value, json};

pub(super) use self::battle::heard;
pub(crate) use self::battle::story;
use super::hand::{Done, Guest, Hand};
use super::sight::{Glimpse, Sight};
use super::visit::Visit;
use crate::client::Event;
use crate::record::{Call, Class, Heard};

/// Range of the number of sessions per player.
const SESSIONS: std::ops::Range<usize> = 1..4;
/// How long a player waits for a match before leaving the queue.
const MATCH_PATIENCE: Duration = Duration::from_secs(20);
/// Time without events after which a player polls the battle state.
const SILENCE: Duration = Duration::from_secs(2);

/// Behaviour of a battle client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Temper {
    /// Probabilities of these actions, applied at each opportunity.
    pub(crate) joins_twice: f64,
    pub(crate) cancels: f64,
    pub(crate) leaves_and_returns: f64,
    pub(crate) retries: f64,
    /// Probability of submitting another choice, before or just after the opponent chooses.
    pub(crate) changes_mind: f64,
    pub(crate) surrenders: f64,
    /// Range of the think time before a choice, in milliseconds.
    pub(crate) thinks_ms: (u64, u64),
}

impl Temper {
    /// Exercises everything that a client may do.
    pub(crate) fn lively() -> Self {
        Self {
            joins_twice: 0.15,
            cancels: 0.15,
            leaves_and_returns: 0.04,
            retries: 0.2,
            changes_mind: 0.2,
            surrenders: 0.1,
            thinks_ms: (20, 120),
        }
    }

    /// Often changes choices and surrenders early, so that many choices are in flight when a battle ends.
    pub(crate) fn wavering() -> Self {
        Self { changes_mind: 0.8, surrenders: 0.4, ..Self::lively() }
    }

    /// Plays to the end without cancelling, reconnecting or retrying.
    pub(crate) fn calm() -> Self {
        Self {
            joins_twice: 0.0,
            cancels: 0.0,
            leaves_and_returns: 0.0,
            retries: 0.0,
            changes_mind: 0.0,
            surrenders: 0.15,
            thinks_ms: (1, 10),
        }
    }
}

/// How a session ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// The player was notified that the battle in this room has ended.
    Fought { room: String },
    /// The player left the queue or timed out waiting.
    Unmatched,
    /// The run is stopping.
    Stopped,
}

/// One session of a player.
pub(crate) struct Fighter {
    pub(super) visit: Visit,
    temper: Temper,
    queued: bool,
    room: Option<String>,
    /// The player's view of the current battle.
    sight: Sight,
    is_ready: bool,
    ended: bool,
    /// Whether a join has an unknown outcome.
    is_unsure: bool,
    /// A choice with an unknown outcome, and its request id.
    unanswered: Option<(Value, String)>,
}

/// Plays matches until the run stops.
pub(super) async fn go_on(mut hand: Hand, temper: Temper) {
    while !hand.world.is_stopping() {
        let Some(guest) = hand.guest().await else { continue };
        for _ in 0..hand.rng.random_range(SESSIONS) {
            if hand.world.is_stopping() {
                return;
            }
            let mut fighter = Fighter::new(hand, guest.clone(), temper);
            fighter.fight().await;
            hand = fighter.close().await;
        }
    }
}

impl Fighter {
    pub(crate) fn new(hand: Hand, guest: Guest, temper: Temper) -> Self {
        Self {
            sight: Sight::of(&guest.player),
            visit: Visit::new(hand, guest),
            temper,
            queued: false,
            room: None,
            is_ready: false,
            ended: false,
            is_unsure: false,
            unanswered: None,
        }
    }

    /// Sets the node to connect to first.
    pub(crate) fn at(mut self, node: usize) -> Self {
        self.visit.node = node;
        self
    }

    /// Joins the queue and plays until the battle ends.
    pub(crate) async fn fight(&mut self) -> End {
        let began = Instant::now();
        loop {
            let is_leaving = self.is_stopping() && self.room.is_none();
            if is_leaving && !self.queued {
                return End::Stopped;
            }
            if self.visit.socket.is_none() && !self.come_back().await {
                return End::Stopped;
            }
            if is_leaving {
                // Leave the queue explicitly. Otherwise the player could still be matched, and the opponent would wait
                // for them.
                if self.queued && self.room.is_none() && self.leaves_queue().await {
                    return End::Stopped;
                }
                continue;
            }
            if self.room.is_none() && !self.queued {
                self.queue().await;
                if self.visit.hand.chance(self.temper.cancels) && self.thinks_better_of_it().await {
                    return End::Unmatched;
                }
                continue;
            }
            if let Some(room) = self.fight_on().await {
                // A join with an unknown outcome may have left a ticket in the queue.
                if !std::mem::take(&mut self.is_unsure) || self.leaves_queue().await {
                    return End::Fought { room };
                }
            }
            let is_late = began.elapsed() > MATCH_PATIENCE;
            if self.room.is_none() && self.queued && is_late && self.leaves_queue().await {
                return End::Unmatched;
            }
        }
    }

    /// Sends `ready` if a battle needs it, then handles the next event. Returns the battle's room id once it has ended.
    pub(super) async fn fight_on(&mut self) -> Option<String> {
        if self.room.is_some() && !self.is_ready {
            self.get_ready().await;
        }
        let event = self.visit.hear(SILENCE).await;
        self.handle(event).await;
        let room = self.room.take_if(|_| self.ended)?;
        self.ended = false;
        Some(room)
    }

    /// Whether the player believes that they are in a battle.
    pub(super) fn is_fighting(&self) -> bool {
        self.room.is_some()
    }

    /// Enters the battle in this room.
    pub(super) fn enter(&mut self, room: String) {
        if self.room.as_ref() != Some(&room) {
            self.is_ready = false;
            self.sight = Sight::of(&self.visit.guest.player);
        }
        self.room = Some(room);
        self.queued = false;
    }

    /// Disconnects and returns the client.
    pub(crate) async fn close(self) -> Hand {
        self.visit.close().await
    }

    fn is_stopping(&self) -> bool {
        self.visit.hand.world.is_stopping()
    }

    /// Whether a scripted game is played instead of the built-in one.
    fn has_own_rules(&self) -> bool {
        !self.visit.hand.world.cluster.make.games.is_empty()
    }

    /// Tries nodes in turn until a connection succeeds, then resynchronises the session's state.
    pub(super) async fn come_back(&mut self) -> bool {
        let is_back = self.visit.come_back().await;
        if is_back && (self.queued || self.room.is_some()) {
            self.ask_where_he_stands().await;
        }
        is_back
    }

    /// Checks whether the session is in a battle or still queued, after a lost connection or a long time without
    /// events.
    async fn ask_where_he_stands(&mut self) {
        let done = self.state().await;
        match done.class {
            Class::Ok if self.room.is_some() => self.choose_if_asked().await,
            // The player may have been matched while disconnected. If so, an event follows shortly.
            Class::Ok | Class::Info => {}
            // Not in a battle. The ticket was either removed with the connection, or is suspended until the same
            // session rejoins.
            Class::Fail if self.room.is_none() => self.queued = false,
            Class::Fail => self.ended = true,
        }
    }

    /// Fetches the player's view of the battle.
    async fn state(&mut self) -> Done {
        let (player, session) = self.visit.whom();
        let whole = parking_lot::Mutex::new(Value::Null);
        let read = |data: &Value| {
            whole.lock().clone_from(data);
            let players = data["players"].as_array().into_iter().flatten();
            let players: Vec<&Value> = players.map(|player| &player["id"]).collect();
            json!({ "players": players, "status": data["status"], "sequence": data["sequenceId"] })
        };
        let done = self.visit.ask(Call::State { player, session }, ("getState", None), read).await;
        let whole = whole.into_inner();
        self.see(|sight| sight.whole(&whole));
        done
    }

    /// Records what has newly become visible to the player.
    fn see(&mut self, look: impl FnOnce(&mut Sight) -> Option<Glimpse>) {
        let Some(room) = self.room.clone().filter(|_| !self.has_own_rules()) else { return };
        if let Some(Glimpse { sequence, seen, open }) = look(&mut self.sight) {
            self.visit.note(Heard::Seen { room, sequence, plays: true, seen, open });
        }
    }

    /// Handles an event, or a timeout if `event` is `None`.
    pub(super) async fn handle(&mut self, event: Option<Event>) {
        let (name, argument) = match event {
            Some(Event::Push(name, argument)) => (name, argument),
            Some(Event::Gone { .. }) => return,
            // A player that was disconnected when the battle ended gets no event for it.
            None if self.room.is_some() => return self.ask_where_he_stands().await,
            // Only a keep-alive. A match must be delivered as an event, so the result is ignored.
            None => return drop(self.state().await),
        };
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        match name.as_str() {
            "matchSuccess" => {
                let data = &argument["data"];
                let (room, opponent) = (text(&data["roomId"]), text(&data["opponent"]["id"]));
                self.visit.note(Heard::Matched { room: room.clone(), opponent });
                self.visit.hand.world.is_matched(&room);
                self.enter(room);
            }
            "battleReconnect" => {
                let room = text(&argument["roomId"]);
                self.visit.note(Heard::Resumed { room: room.clone() });
                self.enter(room);
                self.see(|sight| sight.whole(&argument["fullBattleState"]));
            }
            "roomClosed" => {
                let room = text(&argument["roomId"]);
                self.ended |= self.room.as_ref() == Some(&room);
                self.visit.note(Heard::RoomClosed { room });
            }
            "battleEvent" => self.battle_message(&argument).await,
            _ => {}
        }
    }

    /// Handles all queued events, which may include a disconnect or a match. Returns whether the socket is
    /// disconnected.
    pub(super) async fn socket_is_gone(&mut self) -> bool {
        while let Some(event) = self.visit.heard() {
            self.handle(Some(event)).await;
        }
        self.visit.socket.is_none()
    }
}
