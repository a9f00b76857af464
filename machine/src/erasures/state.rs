//! Finds and removes a player's id in the parts of the state that outlive their sessions.

use std::collections::BTreeSet;

use super::{ErasuresView, PendingErasure};
use crate::battles::input::BattleSetup;
use crate::battles::rooms::Room;
use crate::codec::Added;
use crate::correspondence::CorrespondenceView;
use crate::due::Due;
use crate::erasures;
use crate::guests;
use crate::guests::visits::{self, VisitsView};
use crate::ids::{PlayerId, RoomId};
use crate::levels::TABLES_LEVEL;
use crate::ratings::RatingsWriter;
use crate::records::Records;
use crate::rejection::Rejection;
use crate::restores::protections;
use crate::state::{ApplyContext, Machine};

impl Machine {
    /// Returns the running battles in which a player has or had a seat.
    pub fn running_battles_naming(
        &self,
        records: &dyn Records,
        player: PlayerId,
    ) -> BTreeSet<RoomId> {
        let loaded = self.rooms.ids_of_player(player).into_iter();
        let live = loaded.filter(|id| self.rooms.get(*id).is_some_and(Room::is_live));
        live.chain(CorrespondenceView::new(records).running_of(player)).collect()
    }

    /// Returns whether a player's own data has to stay until a battle that they have lost is recorded. A battle that others
    /// can play on is left to them, if an unfinished erasure will remove what its end writes.
    pub(crate) fn erasure_waits(&mut self, ctx: &mut ApplyContext<'_>, player: PlayerId) -> bool {
        let may_go_on = self.level >= TABLES_LEVEL
            && ErasuresView::new(ctx.records).pending_of(player).is_some();
        if !may_go_on {
            self.end_battles_naming(ctx, player);
        }
        let goes_on = |id| may_go_on && self.rooms.get(id).is_some_and(Room::outlasts_leavers);
        !self.running_battles_naming(ctx.records, player).into_iter().all(goes_on)
    }

    /// Continues the erasures of the players of a battle that has just ended.
    pub(crate) fn resume_erasures(&self, ctx: &mut ApplyContext<'_>, setup: &BattleSetup) {
        for player in setup.player_ids().into_iter().filter(|_| self.outlasts_erasures(setup)) {
            let Some(pending) = ErasuresView::new(ctx.records).pending_of(player) else { continue };
            // The rest can wait until the other players have got the end.
            RatingsWriter(ctx.records).erase_player(player);
            let (deleted, waits_for_battles) = (pending.deleted.map(|_| ctx.now), Added(false));
            erasures::set_pending(
                ctx.records,
                player,
                Some(PendingErasure { deleted, waits_for_battles, ..pending }),
            );
        }
    }

    /// Returns the players of a battle that has gone on after their erasure.
    pub(crate) fn erased_in(&self, records: &dyn Records, setup: &BattleSetup) -> Vec<PlayerId> {
        let players = setup.player_ids().into_iter().filter(|_| self.outlasts_erasures(setup));
        players.filter(|it| ErasuresView::new(records).contains(*it)).collect()
    }

    fn outlasts_erasures(&self, setup: &BattleSetup) -> bool {
        self.level >= TABLES_LEVEL && setup.players.count() > 2
    }

    /// Removes the last traces of a player who has no session, ticket or private room, except from running battles.
    pub(crate) fn forget_player(&mut self, ctx: &mut ApplyContext<'_>, player: PlayerId) {
        for id in self.rooms.ids_of_player(player) {
            if let Some(end) = self.rooms.get(id).and_then(|room| room.end.as_ref()) {
                self.due.cancel(end.remove_at, Due::RoomRemoval(id));
                self.remove_room(ctx, id);
            }
        }
        // A login remains only if the limit on revocations was reached.
        self.remove_logins(ctx.records, player);
        Self::forget_ended_logins(ctx.records, player);
        let absent = self.absences.iter().filter(|(key, _)| key.player == player);
        for (key, _) in absent.collect::<Vec<_>>() {
            self.cancel_absence(&key);
        }
        self.spectators.forget(player);
        self.kicks.forget(player);
        self.departures.forget(player);
        guests::forget(ctx.records, player);
        visits::forget(ctx.records, player);
        protections::forget(ctx.records, player);
        // The other players of the erased player's last battle may now be paired with each other.
        let others = self.last_opponents.forget(player);
        if self.level >= TABLES_LEVEL {
            others.into_iter().for_each(|other| self.search_again(other));
        }
        self.private_rooms.forget(player);
        self.windows.forget(player);
        self.keys.forget(player);
    }

    /// Returns the players whose ids appear in the state outside the records. This is a full scan.
    pub fn mentioned_players(&self) -> BTreeSet<PlayerId> {
        let mut players: BTreeSet<_> = self.sessions.players_after(None).collect();
        players.extend(self.tokens.players_after(None));
        players.extend(self.queue.suspended().map(|(key, _)| key.player));
        players.extend(self.absences.iter().map(|(key, _)| key.player));
        for (_, room) in self.rooms.iter() {
            players.extend(room.seats.iter().map(|seat| seat.session.player));
        }
        for private_room in self.private_rooms.iter() {
            players.extend(private_room.members().map(|member| member.session.player));
            players.extend(private_room.last_result.iter().flat_map(|result| &result.players));
        }
        players.extend(self.kicks.players());
        players.extend(self.departures.players());
        players.extend(self.last_opponents.players());
        players.extend(self.queue.offers.players());
        players.extend(self.keys.players());
        players
    }
}

/// Rejects a command that would store data about a player who is erased, or whose expiry has begun.
pub(crate) fn check_not_erased(ctx: &ApplyContext<'_>, player: PlayerId) -> Result<(), Rejection> {
    if ErasuresView::new(ctx.records).contains(player)
        || VisitsView::new(ctx.records).has_expired(player)
    {
        return Err(Rejection::PlayerUnknown);
    }
    Ok(())
}
