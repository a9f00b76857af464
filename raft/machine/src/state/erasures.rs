//! Finds and removes a player's id in the parts of the state that outlive their sessions.

use std::collections::BTreeSet;

use super::due::Due;
use super::{ApplyContext, Machine};
use crate::ids::PlayerId;
use crate::{guests, protections, visits};

impl Machine {
    /// Removes the last traces of a player who has no session, ticket, battle or private room.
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
        guests::set_protected(ctx.records, player, false);
        visits::forget(ctx.records, player);
        protections::forget(ctx.records, player);
        self.last_opponents.forget(player);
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
