//! The members of a private room who disconnect, return or are removed. One who was kicked may not join again for a while.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::commands::check_host;
use super::persistent;
use super::state::EditResult;
use super::{Member, PrivateRoom, PrivateRoomRejection, PrivateRoomStage};
use crate::battles::input::LeaveReason;
use crate::clock::LogTime;
use crate::ids::{PlayerId, PrivateRoomCode, RoomId, SessionKey};
use crate::levels::{PRESENCE_LEVEL, TABLES_LEVEL};
use crate::limits::{KICK_MS, KICKS_MAX, TABLE_REMOVAL_MS};
use crate::ord_map::Retain as _;
use crate::records::Records;
use crate::rejection::Rejection;
use crate::seats::Seat;
use crate::sessions::Session;
use crate::state::{ApplyContext, Machine};

impl Machine {
    /// Returns whether a private room keeps its seats and bots from one battle to the next.
    pub fn keeps_table(&self, records: &dyn Records, code: &PrivateRoomCode) -> bool {
        self.level >= TABLES_LEVEL && persistent::wait_ms(records, code).is_some()
    }

    /// Frees a seat for a person, if a bot can be spared.
    pub(crate) fn dismiss_spare_bot(&mut self, ctx: &mut ApplyContext<'_>, code: &PrivateRoomCode) {
        let private_room =
            self.private_rooms.get(code).filter(|_| self.keeps_table(ctx.records, code));
        let bot =
            private_room.and_then(|it| it.spare_bot().filter(|bot| bot.session.player != it.host));
        if let Some(bot) = bot.map(|it| it.session.clone()) {
            // Cannot fail: the bot is a member.
            let _ = self.leave_private_room(ctx, &bot, None);
        }
    }

    /// Removes a member at the host's request, and bars them for a while.
    ///
    /// A room that starts its own battles must not wait for anybody, so any player can remove a member who has been away
    /// for [`TABLE_REMOVAL_MS`]. That member may join the room again. No other removal can cost a seat in the battle.
    pub(crate) fn kick(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        by: &SessionKey,
        player: PlayerId,
    ) -> Result<(), Rejection> {
        let room =
            Arc::clone(self.private_rooms.of_session(by).ok_or(PrivateRoomRejection::NotMember)?);
        let is_absent = *room.config.auto_start
            && room.member_of(player).is_some_and(|it| !it.is_connected() && !it.is_bot());
        let may_remove =
            is_absent && room.can_go_on() && room.players.iter().any(|it| it.session == *by);
        if room.host != by.player && !may_remove {
            return Err(PrivateRoomRejection::NotHost.into());
        }
        if player == by.player {
            return Err(PrivateRoomRejection::TargetIsSelf.into());
        }
        let target = room.member_of(player).ok_or(PrivateRoomRejection::TargetUnknown)?;
        let is_playing = self.seat_at_table(&target.session).is_some();
        if is_playing && !is_absent {
            return Err(PrivateRoomRejection::NotWaiting.into());
        }
        if (is_playing || room.host != by.player)
            && ctx.now.ms_since(*target.connection_changed) < TABLE_REMOVAL_MS
        {
            return Err(PrivateRoomRejection::TargetReconnecting.into());
        }
        // The host's next bot may have the same id.
        let may_return = is_absent || player.is_bot() && self.level >= TABLES_LEVEL;
        if self.level >= PRESENCE_LEVEL && !may_return {
            self.kicks.insert(&room.code, player, ctx.now);
        }
        // One side alone must not turn the other's locked phone into a win.
        if let Some((id, seat)) = self.seat_at_table(&target.session)
            && self.is_last_opponent(id, seat, &room.config.terms.sides)
        {
            self.finish(ctx, id, None);
        }
        self.leave_table(ctx, &target.session, Some(by.player))
    }

    /// Lifts the bar on a player whom the host has removed, if there is one.
    pub(crate) fn readmit(&mut self, by: &SessionKey, player: PlayerId) -> Result<(), Rejection> {
        let room = self.private_rooms.of_session(by).ok_or(PrivateRoomRejection::NotMember)?;
        check_host(room, by.player)?;
        self.kicks.remove(&room.code, player);
        Ok(())
    }

    /// Removes the host of this session's room, if the others have waited for long enough. The host may join again.
    pub(crate) fn drop_host(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        by: &SessionKey,
        wait_ms: u64,
    ) -> Result<(), Rejection> {
        let room = self.private_rooms.of_session(by).ok_or(PrivateRoomRejection::NotMember)?;
        let host = room.member_of(room.host).filter(|_| room.has_waited_for_host(ctx.now, wait_ms));
        let host = host.ok_or(PrivateRoomRejection::TargetReconnecting)?.session.clone();
        self.leave_private_room(ctx, &host, None)
    }

    /// Returns whether all others who are still in a battle are on one side, and this seat is not.
    fn is_last_opponent(&self, id: RoomId, seat: Seat, sides: &crate::Sides) -> bool {
        self.rooms.get(id).filter(|it| !it.is_forfeited() && !it.has_left(seat)).is_some_and(
            |room| {
                let mut others = room.seats.others(seat).filter(|it| !room.has_left(*it));
                others.next().is_some_and(|first| {
                    !sides.are_partners(first, seat)
                        && others.all(|it| sides.are_partners(first, it))
                })
            },
        )
    }

    /// Removes a member. If the room starts its own battles, they also leave the running one, from which nobody could
    /// remove them afterwards.
    pub(crate) fn leave_table(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        session: &SessionKey,
        kicked_by: Option<PlayerId>,
    ) -> Result<(), Rejection> {
        let seat = self.seat_at_table(session);
        self.leave_private_room(ctx, session, kicked_by)?;
        if let Some((id, seat)) = seat {
            let reason = kicked_by.map_or(LeaveReason::Disconnected, |_| LeaveReason::GraceExpired);
            self.leave_battle(ctx, id, seat, reason);
        }
        Ok(())
    }

    /// Returns a member's seat in the live battle of their room, if that starts its own battles.
    fn seat_at_table(&self, session: &SessionKey) -> Option<(RoomId, Seat)> {
        let room = self.private_rooms.of_session(session).filter(|it| *it.config.auto_start)?;
        let (id, seat) = self.rooms.live_seat(session)?;
        (room.stage == PrivateRoomStage::Fights(id) && !self.rooms.get(id)?.is_correspondence())
            .then_some((id, seat))
    }

    /// Returns whether a private room does not exist for this session, because its host has blocked the player.
    pub fn hides_private_room(
        &self,
        records: &dyn Records,
        room: &PrivateRoom,
        from: &SessionKey,
    ) -> bool {
        room.member(from).is_none() && self.is_kept_out(records, from.player, room.host)
    }

    /// Updates a member's connection state and notifies the other members.
    pub(crate) fn set_member_connection(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        session: &SessionKey,
        disconnected_from: Option<Arc<str>>,
    ) {
        let Some(private_room) = self.private_rooms.of_session(session) else { return };
        let code = private_room.code.clone();
        let now = private_room.config.auto_start.then_some(ctx.now);
        let result = self.change_private_room(ctx, &code, None, |private_room| {
            let member = private_room.member_mut(session).ok_or(PrivateRoomRejection::NotMember)?;
            if member.disconnected_from == disconnected_from {
                return Ok(EditResult::Unchanged);
            }
            member.disconnected_from = disconnected_from;
            *member.connection_changed = now.unwrap_or_default();
            Ok(EditResult::Changed(Vec::new()))
        });
        debug_assert!(result.is_ok(), "the private room was looked up by this session");
    }

    /// Replaces a disconnected member with another session of the same player, if that is allowed.
    pub(crate) fn rejoin_private_room(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        key: &SessionKey,
        session: &Session,
    ) -> Result<(), Rejection> {
        let can_replace = |member: &Member| {
            let last_address =
                member.disconnected_from.as_ref().filter(|address| !address.is_empty());
            let is_same_address = last_address == Some(&session.address);
            member.session.player == key.player
                && member.disconnected_from.is_some()
                && (session.authenticated || is_same_address)
        };
        let lost = self.private_rooms.of_player(key.player).find_map(|private_room| {
            let member = private_room.members().find(|member| can_replace(member))?;
            Some((private_room.code.clone(), member.session.clone()))
        });
        let (code, former_member) = lost.ok_or(PrivateRoomRejection::NotMember)?;
        if self.queue.get(key).is_some() {
            return Err(PrivateRoomRejection::Queued.into());
        }
        let stage = self.private_rooms.get(&code).map(|private_room| private_room.stage);
        let own_battle = self.rooms.live_seat(key).map(|(room, _)| PrivateRoomStage::Fights(room));
        if own_battle.is_some() && own_battle != stage {
            return Err(PrivateRoomRejection::InBattle.into());
        }
        self.change_private_room(ctx, &code, None, |private_room| {
            let member =
                private_room.member_mut(&former_member).ok_or(PrivateRoomRejection::NotMember)?;
            (member.session, member.disconnected_from) = (key.clone(), None);
            Ok(EditResult::Changed(Vec::new()))
        })?;
        self.private_rooms.by_session.remove(&former_member);
        self.index_member(key, &code);
        Ok(())
    }
}

/// Each private room's kicked players, with the time from which they may join again. Oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Kicks(
    #[serde(with = "crate::ord_map")] OrdMap<PrivateRoomCode, Vec<(PlayerId, LogTime)>>,
);

impl Kicks {
    pub(crate) fn contains(&self, code: &PrivateRoomCode, player: PlayerId, now: LogTime) -> bool {
        let mut kicks = self.0.get(code).into_iter().flatten();
        kicks.any(|(kicked, until)| *kicked == player && *until > now)
    }

    pub(crate) fn insert(&mut self, code: &PrivateRoomCode, player: PlayerId, now: LogTime) {
        let kicks = self.0.entry(code.clone()).or_default();
        kicks.retain(|(_, until)| *until > now);
        if kicks.len() >= KICKS_MAX {
            kicks.remove(0);
        }
        kicks.push((player, now.plus_ms(KICK_MS)));
    }

    fn remove(&mut self, code: &PrivateRoomCode, player: PlayerId) {
        let Some(kicks) = self.0.get_mut(code) else { return };
        kicks.retain(|(kicked, _)| *kicked != player);
        if kicks.is_empty() {
            self.0.remove(code);
        }
    }

    pub(crate) fn players(&self) -> impl Iterator<Item = PlayerId> {
        self.0.values().flatten().map(|(player, _)| *player)
    }

    pub(crate) fn forget(&mut self, player: PlayerId) {
        self.0.retain(|_, kicks| {
            kicks.retain(|(kicked, _)| *kicked != player);
            !kicks.is_empty()
        });
    }

    pub(crate) fn remove_room(&mut self, code: &PrivateRoomCode) {
        self.0.remove(code);
    }
}
