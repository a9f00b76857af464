//! Invitations to correspondence battles. Each player who accepts one leaves a ticket, and the battle starts when it has
//! the size that its author chose. Those tickets are removed with the invitation.

use serde::{Deserialize, Serialize};

use crate::battles::input::PackRef;
use crate::effect::Effect;
use crate::ids::{PlayerId, SessionKey};
use crate::starts::rules::{Origin, Start};
use crate::starts::seating::Terms;
use crate::state::{ApplyContext, Machine};

/// What a ticket has to do with an invitation. An invitation for two without options has the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// The battle's size, which is the largest number of the range, and its options.
    pub terms: Terms,
    /// The tickets that have accepted this one.
    pub guests: Vec<SessionKey>,
    /// The ticket that this one has accepted.
    pub host: Option<SessionKey>,
}

impl Machine {
    /// Starts an invitation's battle if it is complete.
    pub(crate) fn start_if_complete(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        pack: &PackRef,
        host: &SessionKey,
    ) {
        let Some(invitation) = self.queue.get(host).map(|ticket| &*ticket.invitation) else {
            return;
        };
        let sessions: Vec<_> = [host].into_iter().chain(&invitation.guests).cloned().collect();
        if sessions.len() >= invitation.terms.seats.max() {
            self.start_tickets(ctx, Origin::Invitation, pack.clone(), sessions);
        } else if sessions.len() > 1 {
            self.announce_invitation(ctx, host);
        }
    }

    /// Removes a player's acceptances of the invitations in which a rule now keeps them from an earlier player.
    pub(crate) fn withdraw_acceptances(&mut self, ctx: &mut ApplyContext<'_>, player: PlayerId) {
        let is_refused = |host: &SessionKey| {
            let guests = self.queue.get(host).into_iter().flat_map(|it| &it.invitation.guests);
            let earlier = [host].into_iter().chain(guests).take_while(|it| it.player != player);
            self.queue.by_rule_set.get(host).is_some_and(|entry| {
                let start = Start::new(self, Origin::Invitation, &entry.config, &[]);
                self.check_against(ctx.records, start, player, earlier).is_err()
            })
        };
        let tickets = self.queue.of_player(player);
        let refused = tickets.filter(|(_, it)| it.invitation.host.as_ref().is_some_and(is_refused));
        for session in refused.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.drop_ticket(ctx, &session);
        }
    }

    /// Updates the other tickets of the same invitation after this one was removed without a match.
    pub(crate) fn leave_invitation(&mut self, ctx: &mut ApplyContext<'_>, invitation: &Invitation) {
        invitation.guests.iter().for_each(|guest| self.drop_ticket(ctx, guest));
        invitation.host.iter().for_each(|host| self.announce_invitation(ctx, host));
    }

    fn announce_invitation(&self, ctx: &mut ApplyContext<'_>, host: &SessionKey) {
        let Some(ticket) = self.queue.get(host) else { return };
        let players = [host].into_iter().chain(&ticket.invitation.guests).map(|it| it.player);
        if let Some(players) = crate::seats::Seats::new(players.collect()) {
            ctx.emit(Effect::CorrespondenceChanged { players });
        }
    }
}
