//! What private rooms' members hear: the news, and then the room as it is.

use serverv2_base::events::Push;
use serverv2_machine::{PartyChanged, PartyNews, SessionKey};

use super::Dispatcher;
use crate::socketio::spectators;
use crate::sockets::parties::told;
use crate::sockets::sessions::LocalSessions;

/// Who has just seen the end of a battle, each in his own way.
#[derive(Clone, Copy)]
pub(super) enum Role {
    Player,
    Spectator,
}

impl Dispatcher {
    /// Tells those who are connected here.
    pub(super) fn tell_party(&self, changed: &PartyChanged) {
        self.former.follow(changed);
        let members = changed.party.members().map(|member| &member.session);
        let all = members.chain(&changed.former);
        all.for_each(|session| tell(&self.sessions, changed, session));
        if changed.news.contains(&PartyNews::Started) {
            spectators::invite(&self.galleries, &self.sessions, &changed.party);
        }
    }

    /// The same for later, and for some of them: a battle's last message comes first. The room may have changed by then,
    /// which its members were told at once: so they hear of it as it is when this is said.
    pub(super) fn telling_party(
        &self,
        changed: &PartyChanged,
        role: Role,
    ) -> Box<dyn FnOnce() + Send> {
        let (cluster, sessions) = (self.cluster.clone(), self.sessions.clone());
        let changed = changed.clone();
        Box::new(move || {
            // What is said in here stands before all that the log says next.
            cluster.read(|machine, _| {
                let party = machine.party(&changed.party.code);
                // Of a closed room there is nothing more to say.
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
