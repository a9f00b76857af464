//! What a private room keeps from one battle to the next: who sits where, and who is ready.

use super::{Member, PrivateRoom, PrivateRoomRejection};
use crate::ids::PlayerId;
use crate::seats::{Seat, Seats};

impl PrivateRoom {
    /// Returns the seat of each of `players`. Those who have none yet take the free ones in order.
    pub fn seats(&self) -> Vec<Seat> {
        let own =
            |member: &Member| member.seat.filter(|it| it.index() < self.config.terms.seats.max());
        let mut free = Seat::ALL
            .into_iter()
            .filter(|seat| !self.players.iter().any(|it| own(it) == Some(*seat)));
        self.players.iter().filter_map(|it| own(it).or_else(|| free.next())).collect()
    }

    /// Returns whether the seats matter to the members.
    pub fn shows_seats(&self) -> bool {
        *self.config.auto_start || *self.keeps_seats || self.config.terms.sides.layout() > 0
    }

    /// Returns whether the server has to start the next battle: all players are ready and connected, and the room is
    /// full or has had a battle.
    pub fn is_due(&self) -> bool {
        let range = self.config.terms.seats;
        let last = self.last_result.as_ref().map(|it| it.players.count());
        let min = last.map_or_else(|| range.max(), |it| it.clamp(range.min(), range.queue_min()));
        *self.config.auto_start
            && self.is_waiting()
            && self.players.len() >= min
            && self.players.iter().all(|it| it.is_ready && it.is_connected())
            && !self.players.iter().all(Member::is_bot)
    }

    /// Returns whether the players may go on without one who is away. Before the first battle, enough friends must be
    /// there, because the host may be sending the link.
    pub(crate) fn can_go_on(&self) -> bool {
        let present = self.players.iter().filter(|it| it.is_connected() && !it.is_bot());
        self.last_result.is_some()
            || !self.is_waiting()
            || present.count() >= self.config.terms.seats.min().max(2)
    }

    /// Moves a player to a seat, and whoever had it to theirs.
    pub(crate) fn seat_player(
        &mut self,
        by: PlayerId,
        player: PlayerId,
        to: Seat,
    ) -> Result<(), PrivateRoomRejection> {
        let at = self.players.iter().position(|it| it.session.player == player);
        let mut seats = self.seats();
        let at = at.filter(|at| *at < seats.len()).ok_or(PrivateRoomRejection::NotAPlayer)?;
        let is_settled = |it: &Member| it.is_ready && !it.is_bot();
        match seats.iter().position(|it| *it == to) {
            _ if by != player && by != self.host => return Err(PrivateRoomRejection::NotHost),
            _ if to.index() >= self.config.terms.seats.max() => {
                return Err(PrivateRoomRejection::RulesChanged);
            }
            Some(other) if other == at => return Ok(()),
            Some(other) if by != self.host && is_settled(&self.players[other]) => {
                return Err(PrivateRoomRejection::SeatTaken);
            }
            Some(other) => seats.swap(at, other),
            None => seats[at] = to,
        }
        for (member, seat) in self.players.iter_mut().zip(seats) {
            *member.seat = Some(seat);
            member.is_ready &= member.is_bot();
        }
        *self.keeps_seats = true;
        Ok(())
    }

    /// Fixes the seats, so that nobody changes sides when a player leaves.
    pub(crate) fn fix_sides(&mut self) {
        if self.config.terms.sides.layout() > 0 {
            let seats = self.seats();
            self.players.iter_mut().zip(seats).for_each(|(member, seat)| *member.seat = Some(seat));
        }
    }

    /// Seats the players of a battle that has ended for the next one.
    pub(crate) fn rotate_seats(&mut self, last: &Seats<PlayerId>) {
        if !*self.keeps_seats {
            let next = self.config.terms.sides.rotate(last);
            for member in &mut self.players {
                *member.seat = next.find(|it| *it == member.session.player);
            }
        }
    }

    /// Makes the players get ready again. Bots stay ready only if the server starts the battles, because released programs
    /// start one as soon as any player is ready.
    pub(crate) fn clear_ready(&mut self) {
        for member in &mut self.players {
            member.is_ready &= *self.config.auto_start && member.is_bot();
        }
    }

    /// Forgets what belonged to another rule set: the seats, and the bots' teams, without which they leave.
    pub(crate) fn clear_table(&mut self) {
        *self.keeps_seats = false;
        for member in &mut self.players {
            *member.seat = None;
            if member.is_bot() {
                (member.is_ready, member.team) = (false, None);
            }
        }
    }

    /// Returns a bot that gives up its seat for a person, because the room is full and nobody has asked for it again.
    pub(crate) fn spare_bot(&self) -> Option<&Member> {
        let is_full = self.is_waiting() && self.players.len() == self.config.terms.seats.max();
        self.players.iter().rfind(|it| is_full && it.is_bot() && !it.is_ready)
    }
}
