//! The set of entities that have changed since the mirror was last written. It holds only their IDs; the writer reads
//! their current state, so an entity that changes often is written once.

use std::collections::BTreeSet;
use std::time::Instant;

use parking_lot::Mutex;
use serverv2_machine::{Effect, FamilyId, PlayerId, RoomId};
use tokio::sync::Notify;

/// Maximum size of the dirty set. An overflow causes a full projection.
const THINGS_MAX: usize = 65_536;

/// An entity that has its own keys in the mirror.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Thing {
    /// A room.
    Room(RoomId),
    /// The connections of the players seated in a room.
    Seats(RoomId),
    /// A player's connection.
    Player(PlayerId),
    /// A player's ticket in the queue.
    Ticket(PlayerId),
    /// A player's logins.
    Logins(PlayerId),
    /// A player's logins, skipped if there are none, in which case there were none before either.
    LoginsIfAny(PlayerId),
    /// A login that may have ended.
    Login(PlayerId, FamilyId),
}

/// The changes that are waiting to be written.
#[derive(Default)]
pub(super) struct Waiting {
    pub(super) things: BTreeSet<Thing>,
    /// Whether a change was lost and is not in the set.
    pub(super) missed: bool,
    /// Time of the oldest change.
    pub(super) since: Option<Instant>,
}

/// Tracks the entities that must be written to the mirror.
#[derive(Default)]
pub struct Marks {
    /// `None` while this node is not the writer. The lock is held only for a few insertions.
    waiting: Mutex<Option<Waiting>>,
    /// Battles that have advanced, for their coordinator to write. Has the same size limit as the dirty set.
    battles: Mutex<BTreeSet<RoomId>>,
    marked: Notify,
}

impl Marks {
    /// Marks the entities that a delivered effect changed.
    pub fn effect(&self, effect: &Effect) {
        let (first, second) = things(effect);
        if let Effect::InputAppended { room, .. } | Effect::BattleEnded { room, .. } = effect {
            let mut battles = self.battles.lock();
            if battles.len() < THINGS_MAX {
                battles.insert(*room);
            }
        }
        self.mark(first.into_iter().chain(second));
    }

    /// Marks the logins of a player who was issued tokens.
    pub fn login(&self, player: PlayerId) {
        self.mark(std::iter::once(Thing::Logins(player)));
    }

    fn mark(&self, things: impl Iterator<Item = Thing>) {
        let mut waiting = self.waiting.lock();
        let Some(waiting) = waiting.as_mut() else { return };
        for thing in things {
            if waiting.things.len() >= THINGS_MAX {
                waiting.missed = true;
            } else {
                waiting.things.insert(thing);
            }
            waiting.since.get_or_insert_with(Instant::now);
            self.marked.notify_one();
        }
    }

    /// Records that effects were skipped.
    pub fn skipped(&self) {
        if let Some(waiting) = self.waiting.lock().as_mut() {
            waiting.missed = true;
            self.marked.notify_one();
        }
    }

    /// Starts tracking changes.
    pub(super) fn begin(&self) {
        *self.waiting.lock() = Some(Waiting::default());
    }

    /// Stops tracking changes and discards the pending ones.
    pub(super) fn end(&self) {
        *self.waiting.lock() = None;
    }

    /// Takes all pending changes.
    pub(super) fn take(&self) -> Waiting {
        self.waiting.lock().as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Takes the battles that have advanced.
    pub(super) fn take_battles(&self) -> BTreeSet<RoomId> {
        std::mem::take(&mut *self.battles.lock())
    }

    /// Returns the time of the oldest pending change.
    pub(super) fn since(&self) -> Option<Instant> {
        self.waiting.lock().as_ref().and_then(|waiting| waiting.since)
    }

    /// Waits until an entity is marked.
    pub(super) async fn marked(&self) {
        self.marked.notified().await;
    }
}

/// Returns the entities that an effect changes.
fn things(effect: &Effect) -> (Option<Thing>, Option<Thing>) {
    match effect {
        Effect::SessionOpened { session, .. }
        | Effect::SessionClosed { session, .. }
        | Effect::SessionEnded { session, .. } => {
            (Some(Thing::Player(session.player)), Some(Thing::LoginsIfAny(session.player)))
        }
        Effect::TicketAdded { session }
        | Effect::TicketRemoved { session }
        | Effect::TicketRechecked { session, .. } => (Some(Thing::Ticket(session.player)), None),
        Effect::MatchFound { session, room, .. } => {
            (Some(Thing::Ticket(session.player)), Some(Thing::Room(*room)))
        }
        Effect::RoomOpened { room, .. }
        | Effect::InputAppended { room, .. }
        | Effect::HomeMoved { room, .. }
        | Effect::RoomRemoved { room } => (Some(Thing::Room(*room)), None),
        Effect::SeatBound { room, .. }
        | Effect::SeatLost { room, .. }
        | Effect::SeatBack { room, .. }
        | Effect::BattleEnded { room, .. } => (Some(Thing::Room(*room)), Some(Thing::Seats(*room))),
        Effect::TokensRevoked { token, player } => {
            let login = player.map(|player| Thing::Login(player, token.family()));
            (login, player.map(Thing::Logins))
        }
        Effect::PlayerErased { player } => {
            (Some(Thing::Player(*player)), Some(Thing::Logins(*player)))
        }
        Effect::ReportClosed { .. }
        | Effect::DigestStated { .. }
        | Effect::NodeCountedOut { .. }
        | Effect::PartyChanged(_)
        | Effect::PlayerProved { .. } => (None, None),
    }
}
