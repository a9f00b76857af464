//! Notifies the members of a private room of a change: first the events, then the room's current state.

use serverv2_base::events::Push;
use serverv2_machine::{PrivateRoomChanged, PrivateRoomNotice, SessionKey};

use super::Dispatcher;
use crate::sockets::private_rooms::events_for;
use crate::sockets::sessions::LocalSessions;

/// The group of members to notify. Players and spectators see the end of a battle at different times.
#[derive(Clone, Copy)]
pub(super) enum MemberRole {
    Player,
    Spectator,
}

impl Dispatcher {
    /// Notifies the members who are connected to this node.
    pub(super) fn notify_private_room(&self, changed: &PrivateRoomChanged) {
        let members = || changed.private_room.members().map(|member| &member.session);
        let is_kick =
            changed.events.iter().any(|it| matches!(it, PrivateRoomNotice::Kicked { .. }));
        // Unsubscribe a former member before notifying them, and subscribe spectators after announcing the battle.
        changed.former_member.iter().for_each(|session| self.update_spectator(session));
        let all = members().chain(changed.former_member.iter().filter(|_| is_kick));
        all.for_each(|session| notify_session(&self.sessions, changed, session));
        members().for_each(|session| self.update_spectator(session));
    }

    /// Returns a callback that notifies the members with the given role later, after the battle's last message. It
    /// sends the room's state at that time, because the members may already have been notified of later changes.
    pub(super) fn deferred_notification(
        &self,
        changed: &PrivateRoomChanged,
        role: MemberRole,
    ) -> Box<dyn FnOnce() + Send> {
        let (cluster, sessions) = (self.cluster.clone(), self.sessions.clone());
        let changed = changed.clone();
        Box::new(move || {
            // Send while reading the state machine, so that these events precede those of any later entry.
            cluster.read(|machine, _| {
                let private_room = machine.private_room(&changed.private_room.code);
                // Nothing is sent if the room has been closed.
                let Some(private_room) =
                    private_room.filter(|private_room| private_room.id == changed.private_room.id)
                else {
                    return;
                };
                let members = match role {
                    MemberRole::Player => &private_room.players,
                    MemberRole::Spectator => &private_room.spectators,
                };
                let changed = PrivateRoomChanged { private_room: private_room.clone(), ..changed };
                members
                    .iter()
                    .for_each(|member| notify_session(&sessions, &changed, &member.session));
            });
        })
    }
}

fn notify_session(sessions: &LocalSessions, changed: &PrivateRoomChanged, session: &SessionKey) {
    let Some(local) = sessions.current(session) else { return };
    for event in events_for(changed, session) {
        local.push(Push::PrivateRoomEvent, &event.translated(local.language));
    }
}
