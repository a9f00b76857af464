//! Absences: the state that is kept for a disconnected session, and its timeout. Applies from [`PRESENCE_LEVEL`] on.
//!
//! A disconnected session keeps its ticket, its place in a private room and the battle that it watches, for the grace
//! period and at least [`ABSENCE_MIN_MS`]. Reconnecting to any node restores all of them. Seats have their own grace
//! period (`battles/presence.rs`), and the host of a persistent room keeps their place for longer (`private_rooms/persistent.rs`).

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::Session;
use crate::clock::LogTime;
use crate::due::Due;
use crate::ids::SessionKey;
use crate::levels::{MISSED_END_LEVEL, PRESENCE_LEVEL};
use crate::limits::{ABSENCE_MIN_MS, PERSISTENT_ROOMS_MAX, TABLE_ABSENCE_MS};
use crate::private_rooms::persistent;
use crate::state::{ApplyContext, Machine};

/// The deadlines of disconnected sessions that are in a private room or watch a battle. A suspended ticket stores its
/// own deadline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Absences(#[serde(with = "crate::ord_map")] OrdMap<SessionKey, LogTime>);

impl Absences {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (SessionKey, LogTime)> {
        self.0.iter().map(|(key, deadline)| (key.clone(), *deadline))
    }
}

/// The reason why a session has closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CloseCause {
    /// Its last socket disconnected.
    Disconnected,
    /// It was ended by force, and its client does not reconnect.
    Ended,
    /// Its node was lost.
    NodeLost,
}

impl Machine {
    /// Handles the ticket, the private room and the watched battle of a session that has just closed.
    pub(crate) fn begin_absence(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        (key, closed): (&SessionKey, &Session),
        cause: CloseCause,
        grace_ms: u64,
    ) {
        let has_absences = self.level >= PRESENCE_LEVEL;
        let deadline = ctx.now.plus_ms(grace_ms.max(ABSENCE_MIN_MS));
        let keeps_ticket = match cause {
            CloseCause::Disconnected => has_absences && closed.client_chose_id,
            CloseCause::Ended => false,
            CloseCause::NodeLost => true,
        };
        if keeps_ticket {
            self.suspend_ticket(deadline, key);
        } else {
            self.lose_ticket(ctx, key);
        }
        self.set_member_connection(ctx, key, Some(Arc::clone(&closed.address)));
        if !has_absences {
            return;
        }
        // A lost connection may be noticed only after the battle's end, which the spectator has then missed.
        let watched = self.last_spectated_by(key).and_then(|id| self.rooms.get(id));
        let keeps_watching = closed.client_chose_id
            && cause != CloseCause::Ended
            && watched.is_some_and(|room| room.is_live() || self.level >= MISSED_END_LEVEL);
        if !keeps_watching {
            self.spectators.remove(key);
        }
        let private_room = self.private_rooms.of_session(key);
        let may_wait =
            cause != CloseCause::Ended && self.private_rooms.len() <= PERSISTENT_ROOMS_MAX;
        let hosted = private_room.filter(|it| may_wait && it.host == key.player);
        let wait_ms = hosted.and_then(|it| persistent::wait_ms(ctx.records, &it.code));
        let is_table = private_room.is_some_and(|it| may_wait && *it.config.auto_start);
        let wait_ms = wait_ms.or_else(|| is_table.then_some(TABLE_ABSENCE_MS));
        if private_room.is_some() || keeps_watching {
            self.set_absence(key, deadline.max(ctx.now.plus_ms(wait_ms.unwrap_or(0))));
        }
    }

    /// Restores the ticket and the private room membership of a session that has just reconnected.
    pub(crate) fn end_absence(&mut self, ctx: &mut ApplyContext<'_>, key: &SessionKey) {
        self.set_member_connection(ctx, key, None);
        if self.level >= PRESENCE_LEVEL {
            self.cancel_absence(key);
            self.resume_ticket(key);
        }
    }

    /// Removes a session that has not reconnected in time from its private room and from the spectators.
    pub(crate) fn expire_absence(&mut self, ctx: &mut ApplyContext<'_>, key: &SessionKey) {
        self.cancel_absence(key);
        // A player stays a member for as long as they may return to the room's battle.
        let seat = self.rooms.live_seat(key);
        let grace =
            seat.and_then(|(id, seat)| Some(self.rooms.get(id)?.seat(seat).lost()?.deadline));
        if let Some(deadline) = grace.filter(|deadline| *deadline > ctx.now) {
            return self.set_absence(key, deadline);
        }
        self.spectators.remove(key);
        // The session may have been kicked or replaced meanwhile.
        let _ = self.leave_private_room(ctx, key, None);
    }

    pub(crate) fn set_absence(&mut self, key: &SessionKey, deadline: LogTime) {
        self.cancel_absence(key);
        self.absences.0.insert(key.clone(), deadline);
        self.due.add(deadline, Due::Absence(key.clone()));
    }

    pub(crate) fn cancel_absence(&mut self, key: &SessionKey) {
        if let Some(deadline) = self.absences.0.remove(key) {
            self.due.cancel(deadline, Due::Absence(key.clone()));
        }
    }
}
