//! Notifies the members of a private room of a change: first the events, then the room's current state.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use serverv2_machine::{
    NanoId, PrivateRoom, PrivateRoomChanged, PrivateRoomNotice, PrivateRoomStage, SessionKey,
};

use super::Dispatcher;
use crate::sessions::LocalSessions;
use crate::sockets::Notice;

/// The group of members to notify. Players and spectators see the end of a battle at different times.
#[derive(Clone, Copy)]
pub(super) enum MemberRole {
    Player,
    Spectator,
}

/// A private room as of the last delivered effect; `None` once it is closed.
type DeliveredRoom = Mutex<Option<Arc<PrivateRoom>>>;

/// The private rooms for which a deferred notification is pending, by id. The state machine cannot stand in for them,
/// because it may be ahead of the delivered effects, whose states would then follow a newer one.
#[derive(Default)]
pub(super) struct DeliveredRooms(Mutex<BTreeMap<NanoId, Weak<DeliveredRoom>>>);

impl DeliveredRooms {
    /// Records a change of a room that is being followed.
    fn update(&self, changed: &PrivateRoomChanged) {
        let followed = self.0.lock().get(&changed.private_room.id).and_then(Weak::upgrade);
        if let Some(room) = followed {
            *room.lock() = (!changed.is_closed()).then(|| changed.private_room.clone());
        }
    }

    /// Records a change, and follows its room for as long as the result exists.
    fn follow(&self, changed: &PrivateRoomChanged) -> Arc<DeliveredRoom> {
        let mut rooms = self.0.lock();
        rooms.retain(|_, room| room.strong_count() > 0);
        let entry = rooms.entry(changed.private_room.id).or_default();
        let room = entry.upgrade().unwrap_or_default();
        *entry = Arc::downgrade(&room);
        drop(rooms);
        self.update(changed);
        room
    }
}

impl Dispatcher {
    /// Notifies the members who are connected to this node.
    pub(super) fn notify_private_room(&self, changed: &PrivateRoomChanged) {
        self.private_rooms.update(changed);
        let members = || changed.private_room.members().map(|member| &member.session);
        let is_kick =
            changed.events.iter().any(|it| matches!(it, PrivateRoomNotice::Kicked { .. }));
        // Unsubscribe a former member before notifying them, and subscribe spectators after announcing the battle.
        changed.former_member.iter().for_each(|session| self.update_spectator(session));
        let all = members().chain(changed.former_member.iter().filter(|_| is_kick));
        all.for_each(|session| notify_session(&self.sessions, changed, session));
        members().for_each(|session| self.update_spectator(session));
        // A seat in another battle has taken this member out, possibly right after they were sent the room.
        if let Some(session) = changed.former_member.as_ref().filter(|_| !is_kick)
            && let Some(local) = self.sessions.current(session).filter(|it| it.is_extended)
            && let Some((battle, _)) = self.sessions.room(session)
            && changed.private_room.stage != PrivateRoomStage::Fights(battle)
            && self
                .cluster
                .read(|machine, _| {
                    machine.room(battle).is_some_and(|it| {
                        it.is_live()
                            && it.seats.iter().any(|seat| seat.session == session && !seat.gone)
                    })
                })
                .value
        {
            local.notify(Notice::NotAMember);
        }
    }

    /// Returns a callback that notifies the members with the given role later, after the battle's last message. It
    /// sends the room's state at that time, because the members may already have been notified of later changes.
    pub(super) fn deferred_notification(
        &self,
        changed: &PrivateRoomChanged,
        role: MemberRole,
    ) -> Box<dyn FnOnce() + Send> {
        let (delivered, sessions) = (self.private_rooms.follow(changed), self.sessions.clone());
        let changed = changed.clone();
        Box::new(move || {
            // Send under the lock, so that these events precede those of any later change.
            let delivered = delivered.lock();
            let Some(private_room) = &*delivered else { return };
            let members = match role {
                MemberRole::Player => &private_room.players,
                MemberRole::Spectator => &private_room.spectators,
            };
            let changed = PrivateRoomChanged { private_room: private_room.clone(), ..changed };
            members.iter().for_each(|member| notify_session(&sessions, &changed, &member.session));
        })
    }

    /// Updates the rooms with a deferred notification after a gap in the effects.
    pub(super) fn reconcile_private_rooms(&self) {
        let followed: Vec<_> =
            self.private_rooms.0.lock().values().filter_map(Weak::upgrade).collect();
        for room in followed {
            let Some(old) = room.lock().clone() else { continue };
            let new = self.cluster.read(|machine, _| machine.private_room(&old.code).cloned());
            *room.lock() = new.value.filter(|new| new.id == old.id);
        }
    }
}

fn notify_session(sessions: &LocalSessions, changed: &PrivateRoomChanged, session: &SessionKey) {
    sessions.current(session).iter().for_each(|it| it.notify(Notice::PrivateRoom(changed)));
}
