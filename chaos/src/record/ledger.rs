//! A player's ledger: what their sockets sent and received, and how much of the time in between was their own.
//!
//! Own time is holding a prompt without waiting for the server, or staying away by choice. It is an upper bound: whatever
//! a client cannot blame on the server is its own, including the time for which it was starved of CPU.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use super::Nanos;

/// One millisecond.
pub(crate) const MS: Nanos = 1_000_000;
/// The beginning of each wait for the server, which counts as own time.
const WAIT_ALLOWANCE: Nanos = 250 * MS;
/// Total of the remaining waits after which they count too. The server excuses about 20 s of refusals and changes of
/// node, and a client cannot know whether a choice that still waits will be refused.
const WAITS_MAX: Nanos = 18_000 * MS;
/// Time within which a player must return after the server has lost their connection. The server waits for 60 s.
const RETURN_WITHIN: Nanos = 55_000 * MS;
/// What the server may charge beyond the own time.
pub(crate) const TOLERANCE: Nanos = 250 * MS;

/// An entry of a session's ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LedgerEntry {
    /// The socket that the entry concerns, if any.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) socket: String,
    /// How much earlier it can have happened without the client noticing.
    #[serde(default)]
    pub(crate) late_ms: u64,
    #[serde(flatten)]
    pub(crate) event: LedgerEvent,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "kebab-case")]
pub(crate) enum LedgerEvent {
    /// The player will play one battle with these deadlines.
    Terms {
        grace_ms: u64,
        ready_ms: u64,
    },
    /// A socket has connected to the node at this index.
    Opened {
        node: usize,
    },
    /// An event shows that the socket has the session's seat. A node confirms a handshake before the cluster knows of it.
    Seated,
    /// The player has closed the socket.
    Closed,
    /// The server or its failure has closed the socket.
    Lost,
    /// The player has given up on a handshake, or on the session.
    GaveUp,
    Sent {
        ack: u64,
        request: Request,
    },
    /// A request got its ack. It is successful unless it is an error or an empty list.
    Answered {
        ack: u64,
        is_successful: bool,
    },
    /// The player is asked for `ready`.
    Matched,
    /// A battle message says that the player is on turn.
    Prompted,
    Clock(Clock),
    /// The battle is over for this player.
    Over,
    /// The player has deliberately held a prompt for this long.
    Thought {
        ms: u64,
    },
    /// The player will never choose, in a battle whose seats are all prompted at its start.
    Idles,
    /// The player has stopped waiting for the end of a battle on the healed cluster.
    Stuck,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Request {
    Ready,
    /// The query for the player's choices.
    Offers,
    /// A choice that is not optional, with its request id.
    Choice(String),
    Other,
}

/// The player's own clock in a `timerSnapshot`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Clock {
    pub(crate) state: String,
    pub(crate) turn: Option<Limit>,
    pub(crate) total: Option<Limit>,
}

/// A time limit, and what is left of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Limit {
    pub(crate) ms: u64,
    pub(crate) left_ms: u64,
}

impl Clock {
    pub(crate) fn is_running(&self) -> bool {
        self.state == "running"
    }
}

/// The state of a ledger after some of its entries.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    now: Nanos,
    /// The open sockets, oldest first.
    tabs: Vec<Tab>,
    absence: Option<Absence>,
    has_seat: bool,
    is_over: bool,
    /// Whether the player knows what they can choose, so that another query is their own affair.
    has_offers: bool,
    /// Number of times that the player was said to be on turn.
    prompts: u64,
    choices: BTreeMap<String, SentChoice>,
    waited: Nanos,
    own: Nanos,
    own_before_ready: Option<Nanos>,
    own_before_turn: Nanos,
    longest_turn: Nanos,
    longest_absence: Option<Nanos>,
}

#[derive(Debug)]
struct Tab {
    socket: String,
    /// Whether the cluster is known to count the socket.
    is_seated: bool,
    turn: Turn,
    needs_ready: bool,
    /// The requests without an ack. The server handles them in this order.
    requests: VecDeque<(u64, Request, Nanos)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Turn {
    On,
    Off,
    /// The socket got the session at this time, and waits to be told.
    Unknown(Nanos),
}

/// Why the cluster counts no socket of the session, and since when.
#[derive(Clone, Copy, Debug)]
enum Absence {
    Chosen(Nanos),
    Forced(Nanos),
}

/// The ledger's counts at a choice's first attempt.
#[derive(Debug)]
struct SentChoice {
    own: Nanos,
    prompts: u64,
    is_accepted: bool,
}

impl Ledger {
    /// Returns all own time, with the tolerance.
    pub(crate) fn covered(&self) -> Nanos {
        self.own + TOLERANCE
    }

    /// Returns the most that the player's clock may have been charged.
    pub(crate) fn covered_in_battle(&self) -> Nanos {
        self.covered() - self.own_before_ready.unwrap_or_default()
    }

    /// Returns the most that one turn may have been charged.
    pub(crate) fn covered_in_one_turn(&self) -> Nanos {
        self.longest_turn + TOLERANCE
    }

    /// Returns the longest grace period that can have run out, unless the player never chose to be away.
    pub(crate) fn covered_absence(&self) -> Option<Nanos> {
        self.longest_absence.map(|it| it + TOLERANCE)
    }

    /// Returns the number of choices that were accepted.
    pub(crate) fn moves(&self) -> usize {
        self.choices.values().filter(|it| it.is_accepted).count()
    }

    /// Whether the player is on turn, if their newest socket knows.
    pub(crate) fn is_on_turn(&self) -> Option<bool> {
        match self.tabs.last()?.turn {
            Turn::On => Some(true),
            Turn::Off => Some(false),
            Turn::Unknown(_) => None,
        }
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is_over
    }

    /// Counts the time until `now`. An earlier time has no effect.
    pub(crate) fn advance(&mut self, now: Nanos) {
        let (from, now) = (self.now, now.max(self.now));
        self.now = now;
        if self.is_over {
            return;
        }
        if let Some(Absence::Forced(since)) = self.absence
            && now > since + RETURN_WITHIN
        {
            self.own += now - since - RETURN_WITHIN;
            self.absence = Some(Absence::Chosen(since));
        } else if let Some(until) = self.own_until() {
            let waited = now - until.clamp(from, now);
            let excused = waited.min(WAITS_MAX - self.waited);
            self.waited += excused;
            self.own += now - from - excused;
        }
        if let Some(Absence::Chosen(since)) = self.absence {
            self.longest_absence = self.longest_absence.max(Some(now - since));
        }
        self.longest_turn = self.longest_turn.max(self.own - self.own_before_turn);
    }

    /// Adds an entry that was made at this time.
    pub(crate) fn add(&mut self, at: Nanos, entry: &LedgerEntry) {
        self.advance(at);
        let is_own = |it: &Self| !it.is_over && it.own_until().is_some_and(|until| until > it.now);
        let was_own = is_own(self);
        self.apply(&entry.socket, &entry.event);
        if !was_own && is_own(self) {
            self.own += entry.late_ms * MS;
        }
        self.advance(at);
    }

    /// Returns the time until which the player's own time runs, or `None` if nothing is expected of them.
    fn own_until(&self) -> Option<Nanos> {
        if let Some(Absence::Chosen(_)) = self.absence {
            return Some(Nanos::MAX);
        }
        let asked = self.tabs.iter().filter(|tab| tab.needs_ready || tab.turn != Turn::Off);
        let until = |tab| self.waits_since(tab).map_or(Nanos::MAX, |it| it + WAIT_ALLOWANCE);
        asked.map(until).max()
    }

    /// Returns the time since which a socket waits for something that the player needs.
    fn waits_since(&self, tab: &Tab) -> Option<Nanos> {
        match (tab.turn, tab.requests.front()) {
            (Turn::Unknown(since), _) => Some(since),
            (Turn::Off, Some((_, Request::Ready, sent)))
            | (_, Some((_, Request::Choice(_), sent))) => Some(*sent),
            (_, Some((_, Request::Offers, sent))) if !self.has_offers => Some(*sent),
            _ => None,
        }
    }

    fn apply(&mut self, socket: &str, event: &LedgerEvent) {
        let index = self.tabs.iter().position(|tab| tab.socket == socket);
        match (event, index) {
            (LedgerEvent::Opened { .. }, _) => self.open(socket),
            (LedgerEvent::Seated, Some(index)) => self.seat(index),
            (LedgerEvent::Closed, Some(index)) => self.close(index, Absence::Chosen(self.now)),
            (LedgerEvent::Lost, Some(index)) => self.close(index, Absence::Forced(self.now)),
            (LedgerEvent::GaveUp, _) if self.absence.is_some() => {
                self.begin_absence(Absence::Chosen(self.now));
            }
            (LedgerEvent::Sent { ack, request }, Some(index)) => self.send(index, *ack, request),
            (LedgerEvent::Answered { ack, is_successful }, Some(index)) => {
                let requests = &mut self.tabs[index].requests;
                let position = requests.iter().position(|(sent, ..)| sent == ack);
                if let Some((_, request, _)) = position.and_then(|it| requests.remove(it))
                    && *is_successful
                {
                    self.succeed(index, &request);
                }
            }
            (LedgerEvent::Matched, Some(index)) => {
                self.seat(index);
                (self.has_seat, self.is_over) = (true, false);
                (self.tabs[index].needs_ready, self.tabs[index].turn) = (true, Turn::Off);
            }
            (LedgerEvent::Prompted, Some(index)) => self.set_turn(index, true),
            (LedgerEvent::Clock(clock), Some(index)) => self.set_turn(index, clock.is_running()),
            (LedgerEvent::Over, _) => self.is_over = true,
            _ => {}
        }
    }

    fn open(&mut self, socket: &str) {
        let turn = if self.has_seat { Turn::Unknown(self.now) } else { Turn::Off };
        let (socket, requests) = (socket.to_owned(), VecDeque::new());
        self.tabs.push(Tab { socket, is_seated: false, turn, needs_ready: false, requests });
        if !self.has_seat {
            self.seat(self.tabs.len() - 1);
        }
    }

    fn seat(&mut self, index: usize) {
        let tab = &mut self.tabs[index];
        if std::mem::replace(&mut tab.is_seated, true) {
            return;
        }
        if let Turn::Unknown(since) = &mut tab.turn {
            *since = self.now;
        }
        // Only the newest socket of a session gets its events.
        for older in &mut self.tabs[..index] {
            (older.turn, older.needs_ready) = (Turn::Off, false);
        }
        self.absence = None;
    }

    fn close(&mut self, index: usize, absence: Absence) {
        self.tabs.remove(index);
        match self.tabs.iter_mut().enumerate().rfind(|(_, tab)| tab.is_seated) {
            Some((older, tab)) if older < index && self.has_seat && tab.turn == Turn::Off => {
                tab.turn = Turn::Unknown(self.now);
            }
            Some(_) => {}
            None => self.begin_absence(absence),
        }
    }

    /// An absence that the player has chosen stays their own until they have their seat again.
    fn begin_absence(&mut self, absence: Absence) {
        if let (None, _) | (Some(Absence::Forced(_)), Absence::Chosen(_)) = (self.absence, absence)
        {
            self.absence = Some(absence);
        }
    }

    fn send(&mut self, index: usize, ack: u64, request: &Request) {
        self.tabs[index].requests.push_back((ack, request.clone(), self.now));
        match request {
            Request::Ready => {
                self.has_seat = true;
                self.own_before_ready.get_or_insert(self.own);
            }
            Request::Choice(id) => {
                let first = SentChoice { own: self.own, prompts: self.prompts, is_accepted: false };
                self.choices.entry(id.clone()).or_insert(first);
            }
            Request::Offers | Request::Other => {}
        }
    }

    fn succeed(&mut self, index: usize, request: &Request) {
        let tab = &mut self.tabs[index];
        match request {
            Request::Ready => tab.needs_ready = false,
            Request::Offers => {
                self.has_offers = true;
                if let Turn::Unknown(_) = tab.turn {
                    self.set_turn(index, true);
                }
            }
            Request::Choice(id) => {
                let Some(choice) = self.choices.get_mut(id).filter(|it| !it.is_accepted) else {
                    return;
                };
                (choice.is_accepted, self.has_offers) = (true, false);
                self.own_before_turn = self.own_before_turn.max(choice.own);
                // The next prompt can overtake the ack.
                if choice.prompts == self.prompts && tab.turn == Turn::On {
                    tab.turn = Turn::Off;
                }
            }
            Request::Other => {}
        }
    }

    fn set_turn(&mut self, index: usize, is_on_turn: bool) {
        self.seat(index);
        self.has_seat = true;
        self.has_offers &= is_on_turn;
        self.is_over &= !is_on_turn;
        self.prompts += u64::from(is_on_turn);
        self.tabs[index].turn = if is_on_turn { Turn::On } else { Turn::Off };
    }
}
