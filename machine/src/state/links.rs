//! Finds the shared link that a new battle has come from. See [`crate::links`].

use super::Machine;
use crate::ids::SessionKey;
use crate::levels::LINKS_LEVEL;
use crate::links::SharedLink;
use crate::persistent_rooms;
use crate::queues::BattleMode;
use crate::records::Records;
use crate::seats::Seats;

impl Machine {
    /// Returns the link by which the players of a new battle have met.
    pub(super) fn link_to<'a>(
        &self,
        records: &dyn Records,
        mode: Option<&'a BattleMode>,
        sessions: &Seats<SessionKey>,
    ) -> Option<SharedLink<'a>> {
        let Some(code) = &mode.filter(|_| self.level >= LINKS_LEVEL)?.private_room else {
            let inviter = sessions.iter().next().filter(|it| it.is_invitation())?;
            return inviter.ticket_id().map(SharedLink::Invitation);
        };
        persistent_rooms::wait_ms(records, code)?;
        self.private_rooms.get(code)?.config.password.is_none().then_some(SharedLink::Room(code))
    }
}
