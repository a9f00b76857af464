//! Remembers who was in a private room that has closed or that they have left, because their client may still request
//! it.

use std::collections::{HashMap, VecDeque};

use parking_lot::Mutex;
use serverv2_machine::{PlayerId, PrivateRoomChanged, PrivateRoomCode, SessionKey};

/// Maximum number of memberships remembered. The oldest is evicted first.
const MEMBERSHIPS_MAX: usize = 100_000;

/// Former members of private rooms. Every node records all of them, from its last start on.
#[derive(Default)]
pub(crate) struct FormerMembers(Mutex<Memberships>);

#[derive(Default)]
struct Memberships {
    /// For each membership, whether it ended while the member was disconnected and they have not been told since.
    known: HashMap<(PlayerId, PrivateRoomCode), bool>,
    order: VecDeque<(PlayerId, PrivateRoomCode)>,
}

impl FormerMembers {
    /// Records the members who left in this change.
    pub(crate) fn on_change(
        &self,
        changed: &PrivateRoomChanged,
        is_connected: impl Fn(&SessionKey) -> bool,
    ) {
        let private_room = &changed.private_room;
        let rest = private_room.members().filter(|_| changed.is_closed());
        for session in rest.map(|member| &member.session).chain(&changed.former_member) {
            self.record(session.player, &private_room.code, !is_connected(session));
        }
    }

    fn record(&self, player: PlayerId, code: &PrivateRoomCode, is_unnoticed: bool) {
        let mut memberships = self.0.lock();
        let membership = (player, code.clone());
        if memberships.known.insert(membership.clone(), is_unnoticed).is_none() {
            memberships.order.push_back(membership);
        }
        if memberships.order.len() > MEMBERSHIPS_MAX
            && let Some(oldest) = memberships.order.pop_front()
        {
            memberships.known.remove(&oldest);
        }
    }

    /// Returns whether this player was in the private room with this code.
    pub(crate) fn was_in(&self, player: PlayerId, code: &PrivateRoomCode) -> bool {
        self.0.lock().known.contains_key(&(player, code.clone()))
    }

    /// Returns whether this player's membership ended while they were disconnected. Returns `true` only once.
    pub(crate) fn take_unnoticed(&self, player: PlayerId, code: &PrivateRoomCode) -> bool {
        self.0.lock().known.get_mut(&(player, code.clone())).is_some_and(std::mem::take)
    }
}
