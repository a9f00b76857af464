//! Tells players which rematches they are offered.

use std::sync::Arc;

use serverv2_machine::PlayerId;

use super::Dispatcher;
use crate::rematches::RematchOffers;
use crate::sockets::{Notice, Socket};

impl Dispatcher {
    pub(super) fn notify_offers_of_player(&self, player: PlayerId) {
        let sessions = self
            .cluster
            .read(|machine, _| machine.sessions_of(player).map(|(key, _)| key).collect::<Vec<_>>());
        let sockets = sessions.value.iter().filter_map(|session| self.sessions.current(session));
        sockets.for_each(|local| self.notify_offers(&local));
    }

    /// Sends the offers, unless the socket has neither had nor has any.
    pub(super) fn notify_offers(&self, local: &Arc<dyn Socket>) {
        if !local.is_extended {
            return;
        }
        let (player, has_token) = (local.session.player, local.is_proven());
        let list = self
            .cluster
            .read(|machine, records| RematchOffers::to(machine, records, player, has_token));
        let has_offers = !list.value.offers.is_empty();
        if local.record_offers(has_offers) || has_offers {
            local.notify(Notice::RematchOffers(&list.value));
        }
    }
}
