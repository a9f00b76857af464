//! Rematches, from [`REMATCH_LEVEL`] on. An offer is a ticket that names an ended battle. It is never paired by a
//! search: the new battle starts when every player of the old one has such a ticket. It is unrated, like any battle
//! between players who have chosen each other.

pub(crate) mod commands;
pub(crate) mod last_opponents;

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdSet;
use serde::{Deserialize, Serialize};

use crate::backend::{self, Assignment, AssignmentsView};
use crate::battles::input::{BattleSetup, PackRef};
use crate::codec::Added;
use crate::correspondence::CorrespondenceView;
use crate::effect::Effect;
use crate::ids::{PlayerId, RoomId, RuleSetId, SessionKey};
use crate::levels::{REMATCH_LEVEL, TABLES_LEVEL};
use crate::limits::ASSIGNMENTS_MAX;
use crate::nodes::capacity::StartKind;
use crate::queues::tickets::Ticket;
use crate::records::Records;
use crate::seats::{Seat, Seats};
use crate::starts::rules::{Audience, Origin};
use crate::starts::seating::Sides;
use crate::state::{ApplyContext, Machine};

/// Another battle between the players of one that has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rematch {
    /// The battle that has ended.
    pub of: RoomId,
    /// The players, in their new seats.
    pub players: Seats<PlayerId>,
    /// The rule set of both battles.
    pub rule_set: RuleSetId,
    /// Whether both are correspondence battles.
    pub is_correspondence: bool,
    /// The options that the battle's host has set, and the pack whose rules have checked them.
    pub options: Option<Arc<(PackRef, Arc<str>)>>,
    /// The audience of the new battle, which is no wider than that of the old one.
    pub(crate) audience: Added<Option<Audience>, TABLES_LEVEL>,
}

impl Rematch {
    /// Returns the options of the new battle, which has the defaults if the pack has changed.
    pub fn options_for(&self, pack: &PackRef) -> Option<Arc<str>> {
        self.options.as_ref().filter(|it| it.0 == *pack).map(|it| Arc::clone(&it.1))
    }

    /// Keeps the options of the battle that has ended.
    pub(crate) fn with_options(self, setup: &BattleSetup) -> Self {
        Self {
            options: setup.options.0.clone().map(|it| Arc::new((setup.pack.clone(), it))),
            ..self
        }
    }
}

/// Indexes of the offers, which are named by the positions of their tickets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Offers {
    /// Each offer, under every player of its battle.
    by_player: OrdSet<(PlayerId, u64)>,
    /// The offers whose authors could start now.
    free: OrdSet<(RoomId, Seat, u64)>,
    /// The battles that have such an offer for every seat.
    complete: OrdSet<RoomId>,
    /// The players whose offers the current proposal has changed.
    changed: BTreeSet<PlayerId>,
}

impl Offers {
    pub(crate) fn of<'a>(tickets: impl Iterator<Item = &'a Ticket>) -> Self {
        let mut offers = Self::default();
        tickets.for_each(|ticket| offers.add(ticket));
        Self { changed: BTreeSet::new(), ..offers }
    }

    pub(crate) fn add(&mut self, ticket: &Ticket) {
        for player in ticket.rematch.iter().flat_map(|it| &it.players) {
            self.by_player.insert((*player, ticket.position));
            self.changed.insert(*player);
        }
    }

    pub(crate) fn remove(&mut self, author: PlayerId, ticket: &Ticket) {
        let Some(rematch) = &*ticket.rematch else { return };
        self.set_free(rematch, (author, ticket.position), false);
        for player in &rematch.players {
            self.by_player.remove(&(*player, ticket.position));
            self.changed.insert(*player);
        }
    }

    pub(crate) fn set_free(
        &mut self,
        rematch: &Rematch,
        (author, position): (PlayerId, u64),
        is_free: bool,
    ) {
        let Some(seat) = rematch.players.find(|it| *it == author) else { return };
        if is_free {
            self.free.insert((rematch.of, seat, position));
        } else {
            self.free.remove(&(rematch.of, seat, position));
        }
        if rematch.players.seats().all(|seat| self.first_free(rematch.of, seat).is_some()) {
            self.complete.insert(rematch.of);
        } else {
            self.complete.remove(&rematch.of);
        }
    }

    fn first_free(&self, of: RoomId, seat: Seat) -> Option<u64> {
        self.free.range((of, seat, 0)..=(of, seat, u64::MAX)).next().map(|(.., position)| *position)
    }

    pub(crate) fn players(&self) -> impl Iterator<Item = PlayerId> {
        self.by_player.iter().map(|(player, _)| *player)
    }
}

impl Machine {
    /// Returns the offers for battles of this player, their own included, oldest first.
    pub fn rematch_offers(
        &self,
        player: PlayerId,
    ) -> impl Iterator<Item = (&SessionKey, &Rematch)> {
        let positions = self.queue.offers.by_player.range((player, 0)..=(player, u64::MAX));
        positions.filter_map(|(_, position)| self.offer_at(*position))
    }

    fn offer_at(&self, position: u64) -> Option<(&SessionKey, &Rematch)> {
        let session = self.queue.at_position(position)?;
        Some((session, self.queue.get(session)?.rematch.as_ref()?))
    }

    /// Returns the rematch of this battle, if it has one for the player. The command that offers it checks the rules for starts.
    pub fn rematch(&self, records: &dyn Records, player: PlayerId, of: RoomId) -> Option<Rematch> {
        if self.level < REMATCH_LEVEL {
            return None;
        }
        let offered = self.rematch_offers(player).map(|(_, it)| it).find(|it| it.of == of);
        let is_connected = |player: &PlayerId| self.sessions.of_player(*player).next().is_some();
        let live = || {
            let last = self.last_opponents.rematch(player, self.now)?;
            (last.of == of && last.players.iter().all(is_connected)).then_some(last)
        };
        let rematch = offered.or_else(live).cloned().or_else(|| {
            let row = CorrespondenceView::new(records).get(of).filter(|it| it.end.is_some())?;
            let rematch = self.again(records, of, (&row.players, &row.sides), row.rule_set, true);
            let idle = || CorrespondenceView::new(records).idle_setup(of);
            match self.rooms.get(of).map(|it| (*it.setup).clone()).or_else(idle) {
                Some(setup) => Some(rematch.with_options(&setup)),
                None => Some(rematch),
            }
        })?;
        let is_allowed = |other: &PlayerId| !other.is_bot() && !other.is_erased();
        let has_played = rematch.players.iter().any(|it| *it == player);
        (has_played && rematch.players.iter().all(is_allowed)).then_some(rematch)
    }

    /// Removes the offers that name this player and match.
    pub(crate) fn decline_rematches(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        player: PlayerId,
        matches: impl Fn(&Rematch) -> bool,
    ) {
        let offers = self.rematch_offers(player).filter(|(_, it)| matches(it));
        for session in offers.map(|(session, _)| session.clone()).collect::<Vec<_>>() {
            self.lose_ticket(ctx, &session);
            if !session.is_away() {
                ctx.emit(Effect::RematchDeclined { session });
            }
        }
    }

    /// Starts the rematches that all their players have asked for, and reports the offers that have changed.
    pub(crate) fn open_rematches(&mut self, ctx: &mut ApplyContext<'_>) {
        while !self.queue.offers.complete.is_empty()
            && self.check_capacity(StartKind::Queued).is_ok()
            && !self.awaits_pack(ctx.records)
            && let Some(of) = self.queue.offers.complete.remove_min()
        {
            let Some((rematch, sessions)) = self.complete_offer(of) else { continue };
            let Some(pack) = self.playable_pack(ctx.records, &rematch.rule_set) else { continue };
            sessions.iter().for_each(|it| self.last_opponents.close_rematch(it.player, of));
            let options = rematch.options_for(&pack);
            let Some(mut plan) = self.take_tickets(ctx, Origin::Rematch, pack, sessions) else {
                continue;
            };
            (plan.rule_set.rule_set, plan.options) = (rematch.rule_set, options);
            plan.audience =
                rematch.audience.or_else(|| self.hide_like(ctx, of, rematch.is_correspondence));
            self.start(ctx, plan);
        }
        for player in std::mem::take(&mut self.queue.offers.changed) {
            ctx.emit(Effect::RematchOffersChanged { player });
        }
    }

    /// Returns the audience of a rematch that was offered below [`TABLES_LEVEL`], where only an assignment hides a live battle.
    fn hide_like(
        &self,
        ctx: &mut ApplyContext<'_>,
        of: RoomId,
        is_correspondence: bool,
    ) -> Option<Audience> {
        let view = AssignmentsView::new(ctx.records);
        let hidden = view.get(of).filter(|it| !it.is_listed && view.count() < ASSIGNMENTS_MAX);
        let Some(hidden) = hidden else { return is_correspondence.then_some(Audience::ByLink) };
        let (room, assignment) =
            (self.new_room_id(ctx), Assignment { key: None, reference: None, ..hidden });
        backend::insert(ctx.records, room, &assignment);
        Some(Audience::ByLink)
    }

    /// Returns the rematch of an ended battle, without its options.
    pub(crate) fn again(
        &self,
        records: &dyn Records,
        of: RoomId,
        (players, sides): (&Seats<PlayerId>, &Sides),
        rule_set: RuleSetId,
        is_correspondence: bool,
    ) -> Rematch {
        let (players, audience) = match self.level >= TABLES_LEVEL {
            true => (sides.rotate(players), self.audience(records, of)),
            false => (Sides::default().rotate(players), None),
        };
        // A correspondence rematch is an invitation.
        let narrow =
            |it| if is_correspondence && it == Audience::Listed { Audience::ByLink } else { it };
        Rematch {
            of,
            players,
            rule_set,
            is_correspondence,
            options: None,
            audience: Added(audience.map(narrow)),
        }
    }

    /// Returns a rematch with the sessions that take its seats.
    fn complete_offer(&self, of: RoomId) -> Option<(Rematch, Vec<SessionKey>)> {
        let offer = |seat| self.offer_at(self.queue.offers.first_free(of, seat)?);
        let (_, rematch) = offer(Seat::ALL[0])?;
        let sessions = rematch.players.seats().map(|seat| Some(offer(seat)?.0.clone()));
        Some((rematch.clone(), sessions.collect::<Option<_>>()?))
    }
}
