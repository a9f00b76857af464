//! The battles that shared links have led to, so that a link still finds its battle when its private room or invitation
//! is gone. The newest [`LINKS_MAX`] are kept. A record names no player.

use crate::ids::{NANO_ID_LEN, NanoId, PrivateRoomCode, RoomId, SessionKey};
use crate::levels::LINKS_LEVEL;
use crate::limits::LINKS_MAX;
use crate::private_rooms::persistent;
use crate::queues::BattleMode;
use crate::records::{self, Counter, KeyKind, Records, number, read_number};
use crate::reports::ReportReader as _;
use crate::seats::Seats;
use crate::state::Machine;

/// What players share to meet.
#[derive(Clone, Copy, Debug)]
pub enum SharedLink<'a> {
    /// The code of a persistent room without a password.
    Room(&'a PrivateRoomCode),
    /// The ticket of an invitation to a correspondence battle.
    Invitation(NanoId),
}

impl SharedLink<'_> {
    fn key(self) -> Vec<u8> {
        let name = match &self {
            Self::Room(code) => code.as_str(),
            Self::Invitation(ticket) => ticket.as_str(),
        };
        KeyKind::LINK.key(&[format!("{name:NANO_ID_LEN$}").as_bytes()])
    }

    /// Returns the last battle that the link has led to.
    pub fn battle(self, records: &dyn Records) -> Option<RoomId> {
        std::str::from_utf8(records.get(&self.key())?.get(..NANO_ID_LEN)?).ok()?.parse().ok()
    }

    /// Records a battle in place of the link's last one. At the limit, this removes the oldest link.
    pub(crate) fn lead_to(self, records: &mut dyn Records, room: RoomId) {
        let (key, next) = (self.key(), records.counter(Counter::NextLink));
        if let Some(before) = records.get(&key) {
            records
                .set(order_key(read_number(before.get(NANO_ID_LEN..).unwrap_or_default())), None);
        }
        if let Some(oldest) = next.checked_sub(LINKS_MAX).map(order_key)
            && let Some(link) = records.get(&oldest)
        {
            records.set(link.to_vec(), None);
            records.set(oldest, None);
        }
        records.set(order_key(next), Some(key.as_slice().into()));
        records.set(key, Some([room.as_str().as_bytes(), &number(next)].concat().into()));
        records::count(records, Counter::NextLink, 1);
    }
}

fn order_key(number: u64) -> Vec<u8> {
    KeyKind::LINK_ORDER.key(&[&number.to_be_bytes()])
}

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
        persistent::wait_ms(records, code)?;
        self.private_rooms.get(code)?.config.password.is_none().then_some(SharedLink::Room(code))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::{MemoryRecords, counter_key};

    #[test]
    fn link_has_its_last_battle_until_enough_newer_ones_follow() {
        let id = |seed| NanoId::from_entropy(&[seed; 32]);
        let code: PrivateRoomCode = "ABC123".parse().unwrap();
        let (room, invitation) = (SharedLink::Room(&code), SharedLink::Invitation(id(9)));
        let records: &mut dyn Records = &mut MemoryRecords::default();
        room.lead_to(records, RoomId(id(1)));
        invitation.lead_to(records, RoomId(id(2)));
        room.lead_to(records, RoomId(id(3)));
        records.set(counter_key(Counter::NextLink), Some(number(LINKS_MAX)));
        for seed in [10, 11] {
            assert_eq!(invitation.battle(records), Some(RoomId(id(2))));
            SharedLink::Invitation(id(seed)).lead_to(records, RoomId(id(seed)));
        }
        assert_eq!((room.battle(records), invitation.battle(records)), (Some(RoomId(id(3))), None));
    }
}
