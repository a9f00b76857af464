//! Remembers who was in a private room that has closed or that they have left, because their client may still request
//! it.

use std::collections::{HashSet, VecDeque};

use parking_lot::Mutex;
use serverv2_machine::{PlayerId, PrivateRoomChanged, PrivateRoomCode, PrivateRoomNotice};

/// Maximum number of memberships remembered. The oldest is evicted first.
const MEMBERSHIPS_MAX: usize = 100_000;

/// Former members of private rooms. Every node records all of them, from its last start on.
#[derive(Default)]
pub(crate) struct FormerMembers(Mutex<Memberships>);

#[derive(Default)]
struct Memberships {
    known: HashSet<(PlayerId, PrivateRoomCode)>,
    order: VecDeque<(PlayerId, PrivateRoomCode)>,
}

impl FormerMembers {
    /// Records the members who left in this change.
    pub(crate) fn on_change(&self, changed: &PrivateRoomChanged) {
        let private_room = &changed.private_room;
        for news in &changed.events {
            match news {
                PrivateRoomNotice::Left(player) | PrivateRoomNotice::Kicked { player, .. } => {
                    self.record(*player, &private_room.code);
                }
                PrivateRoomNotice::Closed => {
                    private_room
                        .members()
                        .for_each(|member| self.record(member.session.player, &private_room.code));
                }
                _ => {}
            }
        }
    }

    fn record(&self, player: PlayerId, code: &PrivateRoomCode) {
        let mut memberships = self.0.lock();
        let membership = (player, code.clone());
        if memberships.known.insert(membership.clone()) {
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
        self.0.lock().known.contains(&(player, code.clone()))
    }
}
