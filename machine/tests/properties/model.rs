//! Checks the state implied by the effects against the state machine's views.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use serverv2_machine::{
    Applied, CorrespondenceView, Effect, FamilyId, Issued, Machine, PlayerId, Records, Reply,
    RoomId, Seat, SessionKey, TokenId,
};

use crate::CheckResult;

/// Model built only from the effects.
#[derive(Default)]
pub(crate) struct EffectModel {
    sessions: BTreeSet<SessionKey>,
    tickets: BTreeSet<SessionKey>,
    inputs: BTreeMap<RoomId, u32>,
    seats: BTreeMap<RoomId, usize>,
    live: BTreeSet<RoomId>,
    /// Correspondence battles, which keep their inputs while they are not in memory.
    games: BTreeSet<RoomId>,
    lost: BTreeSet<(RoomId, Seat)>,
    revoked: BTreeSet<FamilyId>,
    issued_tokens: BTreeMap<TokenId, (PlayerId, [TokenId; 2])>,
}

impl EffectModel {
    /// A battle that a backend has assigned needs no tickets.
    pub(crate) fn observe(&mut self, effect: &Effect, is_assigned: bool) -> CheckResult {
        match effect {
            Effect::SessionOpened { session, .. } => {
                self.sessions.insert(session.clone());
            }
            Effect::SessionClosed { session, .. } => {
                prop_assert!(self.sessions.remove(session), "closed twice: {session}");
            }
            Effect::TicketAdded { session } => {
                self.tickets.insert(session.clone());
            }
            Effect::TicketRemoved { session } => {
                prop_assert!(self.tickets.remove(session), "removed twice: {session}");
            }
            Effect::TicketRechecked { session, rejection } => {
                prop_assert_eq!(self.tickets.contains(session), rejection.is_none());
            }
            Effect::MatchFound { session, .. } => {
                prop_assert!(
                    is_assigned || self.tickets.remove(session),
                    "no ticket to consume: {session}"
                );
                prop_assert!(
                    self.sessions.contains(session) || is_assigned && session.is_away(),
                    "paired while disconnected: {session}"
                );
            }
            Effect::RoomOpened { room, setup, .. } => {
                self.seats.insert(*room, setup.players.count());
                prop_assert!(self.live.insert(*room), "opened twice");
                self.inputs.insert(*room, 0);
                if setup.clocks.is_correspondence() {
                    self.games.insert(*room);
                    for seat in &setup.players {
                        let (player, session) = (seat.player, seat.session.clone());
                        self.tickets.remove(&SessionKey { player, session });
                    }
                }
            }
            Effect::InputAppended { room, input } => {
                prop_assert!(self.live.contains(room), "an input after the end");
                let last = self.inputs.get_mut(room).unwrap();
                *last += 1;
                prop_assert_eq!(input.number, *last);
            }
            Effect::SeatLost { room, seat, .. } => {
                prop_assert!(self.lost.insert((*room, *seat)), "lost twice");
            }
            Effect::SeatReconnected { room, seat, .. } => {
                prop_assert!(
                    self.lost.remove(&(*room, *seat)),
                    "seat reclaimed without having been lost"
                );
            }
            Effect::BattleEnded { room, .. } => {
                prop_assert!(self.live.remove(room), "ended twice");
            }
            Effect::RoomRemoved { room } if self.games.contains(room) => {}
            Effect::RoomRemoved { room } => {
                prop_assert!(!self.live.contains(room), "removed while live");
                prop_assert!(self.inputs.remove(room).is_some(), "removed twice");
            }
            Effect::SessionEnded { session, .. } => {
                prop_assert!(!self.sessions.contains(session), "ended but not closed: {session}");
            }
            Effect::TokensRevoked { token, .. } => {
                self.revoked.insert(token.family());
            }
            Effect::SeatBound { .. }
            | Effect::GameSeat { .. }
            | Effect::SeatLeft { .. }
            | Effect::CorrespondenceChanged { .. }
            | Effect::RematchOffersChanged { .. }
            | Effect::RematchDeclined { .. }
            | Effect::CoordinatorMoved { .. }
            | Effect::NodeMarkedDead { .. }
            | Effect::PlayerVerified { .. }
            | Effect::PlayerErased { .. }
            | Effect::ReportClosed { .. }
            | Effect::QueueHeld
            | Effect::MatchChanged { .. }
            | Effect::MatchChat { .. }
            | Effect::PrivateRoomChanged(_)
            | Effect::DigestReported { .. } => {}
        }
        Ok(())
    }

    /// Checks that a token id is never issued for two different players or pairs, and that both tokens of a pair share
    /// a family. A late retry gets the same ids with new times of expiry.
    pub(crate) fn check_issued(&mut self, applied: &Applied) -> CheckResult {
        let Ok(Reply::Issued(Issued { player, pair })) = &applied.outcome else { return Ok(()) };
        prop_assert!(pair.access != pair.refresh);
        prop_assert_eq!(pair.access.family(), pair.refresh.family());
        for token in [pair.access, pair.refresh] {
            let issued = (player.id, [pair.access, pair.refresh]);
            prop_assert_eq!(self.issued_tokens.entry(token).or_insert(issued), &issued);
        }
        Ok(())
    }

    pub(crate) fn compare(&self, machine: &Machine, records: &dyn Records) -> CheckResult {
        let sessions: BTreeSet<_> = machine.sessions().map(|(key, _)| key).collect();
        prop_assert_eq!(&sessions, &self.sessions);
        let tickets: BTreeSet<_> =
            machine.all_tickets().map(|ticket| ticket.session.clone()).collect();
        prop_assert_eq!(&tickets, &self.tickets);
        let rooms: BTreeMap<_, _> =
            machine.rooms().map(|room| (room.id, room.last_number())).collect();
        let is_loaded = |room: &RoomId| !self.games.contains(room) || rooms.contains_key(room);
        let mut expected = self.inputs.clone();
        expected.retain(|room, _| is_loaded(room));
        prop_assert_eq!(&rooms, &expected);
        for room in self.games.intersection(&self.live) {
            prop_assert!(CorrespondenceView::new(records).get(*room).is_some(), "{room} is lost");
        }
        for (token, _) in machine.revocations_after(records, None, usize::MAX) {
            prop_assert!(
                self.revoked.contains(&token.family()),
                "revoked without an effect: {token}"
            );
        }
        let counts = machine.counts();
        prop_assert_eq!(
            counts.players_in_rooms,
            self.live.iter().filter(|it| is_loaded(it)).map(|it| self.seats[it]).sum::<usize>()
        );
        prop_assert_eq!(counts.rooms, rooms.len());
        prop_assert_eq!(counts.tickets, tickets.len());
        let online: BTreeSet<_> = sessions.iter().map(|key| key.player).collect();
        prop_assert_eq!(counts.online_players, online.len());
        Ok(())
    }
}
