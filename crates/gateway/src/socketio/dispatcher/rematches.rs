//! Tells players which rematches they are offered, and that their own offer was declined.

use serverv2_base::events::Push;
use serverv2_machine::{PlayerId, SessionKey};

use super::Dispatcher;
use crate::socketio::rematches::DECLINED_CODE;
use crate::sockets::extended::RematchOffers;
use crate::sockets::socket::LocalSocket;
use crate::sockets::wire::{AckError, Envelope};

impl Dispatcher {
    pub(super) fn notify_offers_of_player(&self, player: PlayerId) {
        let sessions = self
            .cluster
            .read(|machine, _| machine.sessions_of(player).map(|(key, _)| key).collect::<Vec<_>>());
        let sockets = sessions.value.iter().filter_map(|session| self.sessions.current(session));
        sockets.for_each(|local| self.notify_offers(&local));
    }

    /// Sends the offers, unless the socket has neither had nor has any.
    pub(super) fn notify_offers(&self, local: &LocalSocket) {
        if !local.is_extended {
            return;
        }
        let (player, has_token) = (local.session.player, local.is_proven());
        let list = self
            .cluster
            .read(|machine, records| RematchOffers::to(machine, records, player, has_token));
        let has_offers = !list.value.offers.is_empty();
        if local.record_offers(has_offers) || has_offers {
            local.push(Push::RematchOffers, &list.value);
        }
    }

    pub(super) fn notify_declined(&self, session: &SessionKey) {
        let Some(local) = self.sessions.current(session) else { return };
        let error = AckError::new(DECLINED_CODE, "The rematch was declined.");
        local.push(Push::MatchmakingError, &Envelope::<()>::Error(error));
    }
}
