//! Keeps a session's ledger, from the frames that its sockets write and read.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value;

use super::codec::Frame;
use crate::record::ledger::{Clock, Ledger, LedgerEntry, LedgerEvent, Limit, Request};
use crate::record::{History, HistoryLine};

/// Writes one session's ledger to the history.
pub(crate) struct LedgerWriter {
    history: Arc<History>,
    player: String,
    session: String,
    ledger: Mutex<Ledger>,
}

impl LedgerWriter {
    pub(crate) fn new(history: Arc<History>, player: &str, session: &str) -> Arc<Self> {
        let (player, session) = (player.to_owned(), session.to_owned());
        Arc::new(Self { history, player, session, ledger: Mutex::default() })
    }

    /// Adds an entry that concerns no socket.
    pub(crate) fn note(&self, event: LedgerEvent) {
        self.add("", 0, event);
    }

    /// Reads the ledger as it is now.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Ledger) -> T) -> T {
        let mut ledger = self.ledger.lock();
        ledger.advance(self.history.now());
        read(&ledger)
    }

    pub(super) fn add(&self, socket: &str, late_ms: u64, event: LedgerEvent) {
        let entry = LedgerEntry { socket: socket.to_owned(), late_ms, event };
        let (player, session) = (self.player.clone(), self.session.clone());
        self.history.write(|t| {
            self.ledger.lock().add(t, &entry);
            HistoryLine::Ledger { t, player, session, entry }
        });
    }

    /// Returns what a received frame means for the player's time, if anything.
    pub(super) fn event_of(&self, frame: &Frame) -> Option<LedgerEvent> {
        let (name, argument) = match frame {
            Frame::Ack(ack, args) => {
                let envelope = args.first()?;
                let is_empty = envelope["data"].as_array().is_some_and(Vec::is_empty);
                let is_successful = envelope["status"] == "SUCCESS" && !is_empty;
                return Some(LedgerEvent::Answered { ack: *ack, is_successful });
            }
            Frame::Event(name, args) => (name.as_str(), args.first()?),
            _ => return None,
        };
        match name {
            "battleDetails" => Some(LedgerEvent::Seated),
            "matchSuccess" => Some(LedgerEvent::Matched),
            "roomClosed" => Some(LedgerEvent::Over),
            "battleEvent" if argument["type"] == "BATTLE_END" => Some(LedgerEvent::Over),
            "battleEvent" => {
                prompts_player(argument, &self.player).then_some(LedgerEvent::Prompted)
            }
            "timerSnapshot" => {
                let mut clocks = argument["snapshots"].as_array()?.iter();
                clocks.find(|it| it["playerId"] == *self.player).map(clock_event)
            }
            _ => None,
        }
    }
}

impl Drop for LedgerWriter {
    fn drop(&mut self) {
        self.note(LedgerEvent::GaveUp);
    }
}

impl fmt::Debug for LedgerWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the ledger of {}:{}", self.player, self.session)
    }
}

/// Whether a battle message prompts this player to choose.
pub(crate) fn prompts_player(message: &Value, player: &str) -> bool {
    let named = &message["data"]["player"];
    match message["type"].as_str() {
        Some("TURN_ACTION" | "FORCED_SWITCH") => {
            named.as_array().is_some_and(|players| players.iter().any(|it| it == player))
        }
        Some("FAINT_SWITCH") => named == player,
        _ => false,
    }
}

/// Returns the kind of request that an event with these arguments is.
pub(super) fn request_of(name: &str, args: &[Value]) -> Request {
    match (name, args) {
        ("ready", _) => Request::Ready,
        ("getAvailableSelection", _) => Request::Offers,
        ("submitPlayerSelection", [choice, options]) if choice.get("$optional").is_none() => {
            Request::Choice(options["requestId"].as_str().unwrap_or_default().to_owned())
        }
        _ => Request::Other,
    }
}

fn clock_event(snapshot: &Value) -> LedgerEvent {
    if snapshot["hasLeft"] == true {
        return LedgerEvent::Over;
    }
    let ms = |seconds: &Value| seconds.as_f64().map(|it| (it * 1e3).round() as u64);
    let limit = |limit: &str, left: &str| {
        Some(Limit { ms: ms(&snapshot["config"][limit])?, left_ms: ms(&snapshot[left])? })
    };
    LedgerEvent::Clock(Clock {
        state: snapshot["state"].as_str().unwrap_or_default().to_owned(),
        turn: limit("turnTimeLimit", "remainingTurnTime"),
        total: limit("totalTimeLimit", "remainingTotalTime"),
    })
}
