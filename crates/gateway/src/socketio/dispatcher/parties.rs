//! Notifies the members of a private room of a change: first the events, then the room's current state.

use serverv2_base::events::Push;
use serverv2_machine::{PartyChanged, PartyNews, SessionKey};

use super::Dispatcher;
use crate::socketio::spectators;
use crate::sockets::parties::told;
use crate::sockets::sessions::LocalSessions;

/// The group of members to notify. Players and spectators see the end of a battle at different times.
#[derive(Clone, Copy)]
pub(super) enum Role {
    Player,
    Spectator,
}

impl Dispatcher {
    /// Notifies the members who are connected to this node.
    pub(super) fn tell_party(&self, changed: &PartyChanged) {
        self.former.follow(changed);
        let members = changed.party.members().map(|member| &member.session);
        let all = members.chain(&changed.former);
        all.for_each(|session| tell(&self.sessions, changed, session));
        if changed.news.contains(&PartyNews::Started) {
            spectators::invite(&self.galleries, &self.sessions, &changed.party);
        }
    }

    /// Returns a callback that notifies the members with the given role later, after the battle's last message. It
    /// sends the room's state at that time, because the members may already have been notified of later changes.
    pub(super) fn telling_party(
        &self,
        changed: &PartyChanged,
        role: Role,
    ) -> Box<dyn FnOnce() + Send> {
        let (cluster, sessions) = (self.cluster.clone(), self.sessions.clone());
        let changed = changed.clone();
        Box::new(move || {
            // Send while reading the state machine, so that these events precede those of any later entry.
            cluster.read(|machine, _| {
                let party = machine.party(&changed.party.code);
                // Nothing is sent if the room has been closed.
                let Some(party) = party.filter(|party| party.id == changed.party.id) else {
                    return;
                };
                let members = match role {
                    Role::Player => &party.players,
                    Role::Spectator => &party.spectators,
                };
                let changed = PartyChanged { party: party.clone(), ..changed };
                members.iter().for_each(|member| tell(&sessions, &changed, &member.session));
            });
        })
    }
}

fn tell(sessions: &LocalSessions, changed: &PartyChanged, session: &SessionKey) {
    let Some(local) = sessions.current(session) else { return };
    for event in told(changed, session) {
        local.push(Push::PrivateRoomEvent, &event);
    }
}
