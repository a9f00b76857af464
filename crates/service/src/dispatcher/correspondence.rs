//! Connects a session's socket to the correspondence battle that it opens, and tells players when their list changes.

use serverv2_battle::host::Closing;
use serverv2_machine::{PlayerId, SessionKey};

use super::Dispatcher;
use super::subscriptions::{Attachment, seat_info};
use crate::sockets::Notice;

/// The reason in `roomClosed` when the battle goes on without this session.
pub(super) const VACATED: &str = "vacated";
/// The reason when it goes on without this player.
pub(super) const LEFT: &str = "left";

impl Dispatcher {
    /// Attaches a session's socket to the battle whose seat it has taken.
    pub(super) fn take_game_seat(&self, session: &SessionKey) {
        let Some(local) = self.sessions.current(session) else { return };
        self.sessions.unseat(session);
        self.stop_watching(session);
        self.update_spectator(session);
        if let Some(info) = self.cluster.read(|machine, _| seat_info(machine, session)).value {
            self.attach_to_seat(&local, &info, Attachment::Returned);
        }
    }

    /// Detaches a session's socket from the battle whose seat it has left.
    pub(super) fn leave_seat(&self, session: &SessionKey, reason: &'static str) {
        let Some(local) = self.sessions.current(session) else { return };
        if let Some((room, seat)) = self.sessions.unseat(session) {
            self.host.detach(room, seat, local.id.clone());
            let closing = Closing { reason: Some(reason), result: None };
            self.host.after(room, move || local.room_closed_for(room, &closing));
        }
    }

    /// Catches up on the effects above after a gap in the effect feed.
    pub(super) fn reconcile_games(&self, session: &SessionKey) {
        let reason = self.sessions.room(session).and_then(|(room, seat)| {
            let read = self.cluster.read(|machine, _| {
                let room = machine.room(room).filter(|it| it.seat(seat).session != session)?;
                let has_left = room.seat(seat).gone.then_some(LEFT);
                room.setup.clocks.is_correspondence().then_some(VACATED).or(has_left)
            });
            read.value
        });
        reason.into_iter().for_each(|reason| self.leave_seat(session, reason));
        self.notify_games_of_session(session);
    }

    pub(super) fn notify_games(&self, player: PlayerId) {
        let sessions = self
            .cluster
            .read(|machine, _| machine.sessions_of(player).map(|(key, _)| key).collect::<Vec<_>>());
        sessions.value.iter().for_each(|session| self.notify_games_of_session(session));
    }

    fn notify_games_of_session(&self, session: &SessionKey) {
        if let Some(local) = self.sessions.current(session).filter(|it| it.is_proven()) {
            local.notify(Notice::CorrespondenceChanged);
        }
    }
}
