//! How a start at a lower feature level differs from that in `starts/mod.rs`.

use std::sync::Arc;

use crate::backend::AssignmentsView;
use crate::codec::Added;
use crate::correspondence::CorrespondenceView;
use crate::ids::{PlayerId, RoomId};
use crate::levels::{QUEUES_LEVEL, TABLES_LEVEL, UNRATED_BOTS_LEVEL};
use crate::queues::BattleMode;
use crate::records::Records;
use crate::seats::Seats;
use crate::starts::PlannedSeat;
use crate::starts::rules::{Audience, Blocks, Origin, Policy, Rated};
use crate::state::Machine;

impl Policy {
    /// Removes the rules that this feature level lacks.
    pub(crate) fn at_level(self, origin: Origin, level: u32) -> Self {
        match origin {
            Origin::Queue if level < UNRATED_BOTS_LEVEL => Self { rated: Rated::Always, ..self },
            Origin::PrivateRoom | Origin::Invitation if level < TABLES_LEVEL => {
                Self { checks_accounts: false, blocks: Blocks::Ignored, ..self }
            }
            _ => self,
        }
    }
}

impl BattleMode {
    /// Returns as much of a new battle's mode as this feature level stores.
    pub(crate) fn at_level(mut self, level: u32) -> Option<Self> {
        if level < TABLES_LEVEL {
            if *self.origin == Some(Origin::Rematch) {
                self.sides = Added::default();
            }
            (self.origin, self.audience) = (Added(None), Added(None));
        }
        (level >= QUEUES_LEVEL).then_some(self)
    }
}

impl Machine {
    /// Returns the audience of a battle that has started below feature level 14, and so has not stored one.
    pub(crate) fn derived_audience(&self, records: &dyn Records, id: RoomId) -> Option<Audience> {
        let setup = self.rooms.get(id).map(|it| Arc::clone(&it.setup));
        let setup =
            setup.or_else(|| CorrespondenceView::new(records).idle_setup(id).map(Arc::new))?;
        let is_in_room = self.rooms.modes.get(&id).is_some_and(|it| it.private_room.is_some());
        let is_hidden = AssignmentsView::new(records).get(id).is_some_and(|it| !it.is_listed);
        // Only a private room starts a correspondence battle with the players' own sessions.
        let has_members = setup.clocks.is_correspondence()
            && setup.players.iter().any(|it| it.session.away.is_none());
        Some(if is_in_room || has_members {
            Audience::Members { lists_report: !has_members }
        } else if is_hidden || setup.players.iter().any(|seat| seat.session.is_invitation()) {
            Audience::ByLink
        } else {
            Audience::Listed
        })
    }
}

impl Seats<PlannedSeat> {
    /// Returns the seats of a rematch below [`TABLES_LEVEL`]. The same players each move up one seat. Otherwise they sit
    /// in the order of joining, moved up by one if that would give anybody their last seat again.
    pub(crate) fn rotated_after(&self, last: &Seats<PlayerId>) -> Self {
        let of =
            |player: &PlayerId| self.iter().find(|side| side.session.player == *player).cloned();
        let as_before = last.iter().map(of).collect::<Option<_>>().and_then(Seats::new);
        let sides =
            as_before.filter(|it| it.count() == self.count()).unwrap_or_else(|| self.clone());
        match sides.iter().zip(last).any(|(side, player)| side.session.player == *player) {
            true => sides.map_seats(|seat| sides[sides.after(seat)].clone()),
            false => sides,
        }
    }
}
