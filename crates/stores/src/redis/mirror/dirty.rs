//! The set of entities that have changed since the mirror was last written. It holds only their IDs; the writer reads
//! their current state, so an entity that changes often is written once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use parking_lot::Mutex;
use serverv2_machine::{Effect, FamilyId, PlayerId, RoomId};
use tokio::sync::Notify;

/// Maximum size of the dirty set. An overflow causes a full projection.
const DIRTY_MAX: usize = 65_536;

/// An entity that has its own keys in the mirror.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MirrorEntity {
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
    /// Like `Logins`, for a change that cannot end a login. Nothing is written for a player who has none.
    LoginsIfAny(PlayerId),
    /// A login that may have ended.
    Login(PlayerId, FamilyId),
}

/// The changes that are waiting to be written.
#[derive(Default)]
pub(super) struct DirtyBatch {
    pub(super) entities: BTreeSet<MirrorEntity>,
    /// Whether a change was lost and is not in the set.
    pub(super) missed: bool,
    /// Time of the oldest change.
    pub(super) since: Option<Instant>,
}

/// Tracks the entities that must be written to the mirror.
#[derive(Default)]
pub struct DirtySet {
    /// `None` while this node is not the writer. The lock is held only for a few insertions.
    pending: Mutex<Option<DirtyBatch>>,
    /// Battles that have advanced, for their coordinator to write. Has the same size limit as the dirty set.
    battles: Mutex<BTreeMap<RoomId, bool>>,
    marked: Notify,
}

impl DirtySet {
    /// Marks the entities that a delivered effect changed.
    pub fn mark_effect(&self, effect: &Effect) {
        let (first, second) = entities(effect);
        if let Effect::InputAppended { room, .. }
        | Effect::BattleEnded { room, .. }
        | Effect::CoordinatorMoved { room, .. } = effect
        {
            let mut battles = self.battles.lock();
            if battles.len() < DIRTY_MAX {
                *battles.entry(*room).or_default() |=
                    matches!(effect, Effect::CoordinatorMoved { .. });
            }
        }
        self.mark(first.into_iter().chain(second));
    }

    /// Marks the logins of a player who was issued tokens.
    pub fn mark_logins(&self, player: PlayerId) {
        self.mark(std::iter::once(MirrorEntity::Logins(player)));
    }

    fn mark(&self, entities: impl Iterator<Item = MirrorEntity>) {
        let mut pending = self.pending.lock();
        let Some(pending) = pending.as_mut() else { return };
        for entity in entities {
            if pending.entities.len() >= DIRTY_MAX {
                pending.missed = true;
            } else {
                pending.entities.insert(entity);
            }
            pending.since.get_or_insert_with(Instant::now);
            self.marked.notify_one();
        }
    }

    /// Records that effects were skipped.
    pub fn mark_skipped(&self) {
        if let Some(pending) = self.pending.lock().as_mut() {
            pending.missed = true;
            self.marked.notify_one();
        }
    }

    /// Starts tracking changes.
    pub(super) fn start_tracking(&self) {
        *self.pending.lock() = Some(DirtyBatch::default());
    }

    /// Stops tracking changes and discards the pending ones.
    pub(super) fn stop_tracking(&self) {
        *self.pending.lock() = None;
    }

    /// Takes all pending changes.
    pub(super) fn take(&self) -> DirtyBatch {
        self.pending.lock().as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Takes the battles that have advanced, each with whether it was loaded or has moved to another coordinator.
    pub(super) fn take_battles(&self) -> BTreeMap<RoomId, bool> {
        std::mem::take(&mut *self.battles.lock())
    }

    /// Returns the time of the oldest pending change.
    pub(super) fn since(&self) -> Option<Instant> {
        self.pending.lock().as_ref().and_then(|pending| pending.since)
    }

    /// Waits until an entity is marked.
    pub(super) async fn marked(&self) {
        self.marked.notified().await;
    }
}

/// Returns the entities that an effect changes.
fn entities(effect: &Effect) -> (Option<MirrorEntity>, Option<MirrorEntity>) {
    match effect {
        Effect::SessionOpened { session, .. }
        | Effect::SessionClosed { session, .. }
        | Effect::SessionEnded { session, .. } => (
            Some(MirrorEntity::Player(session.player)),
            Some(MirrorEntity::LoginsIfAny(session.player)),
        ),
        Effect::TicketAdded { session }
        | Effect::TicketRemoved { session }
        | Effect::TicketRechecked { session, .. } => {
            (Some(MirrorEntity::Ticket(session.player)), None)
        }
        Effect::MatchFound { session, room, .. } => {
            (Some(MirrorEntity::Ticket(session.player)), Some(MirrorEntity::Room(*room)))
        }
        Effect::RoomOpened { room, .. }
        | Effect::InputAppended { room, .. }
        | Effect::CoordinatorMoved { room, .. }
        | Effect::GameSeat { room, .. }
        | Effect::RoomRemoved { room } => (Some(MirrorEntity::Room(*room)), None),
        Effect::SeatBound { room, .. }
        | Effect::SeatLost { room, .. }
        | Effect::SeatLeft { room, .. }
        | Effect::SeatReconnected { room, .. }
        | Effect::BattleEnded { room, .. } => {
            (Some(MirrorEntity::Room(*room)), Some(MirrorEntity::Seats(*room)))
        }
        Effect::TokensRevoked { token, player } => {
            let login = player.map(|player| MirrorEntity::Login(player, token.family()));
            (login, player.map(MirrorEntity::Logins))
        }
        Effect::PlayerErased { player } => {
            (Some(MirrorEntity::Player(*player)), Some(MirrorEntity::Logins(*player)))
        }
        Effect::ReportClosed { .. }
        | Effect::CorrespondenceChanged { .. }
        | Effect::RematchOffersChanged { .. }
        | Effect::RematchDeclined { .. }
        | Effect::DigestReported { .. }
        | Effect::NodeMarkedDead { .. }
        | Effect::QueueHeld
        | Effect::MatchChanged { .. }
        | Effect::MatchChat { .. }
        | Effect::PrivateRoomChanged(_)
        | Effect::PlayerVerified { .. } => (None, None),
    }
}
