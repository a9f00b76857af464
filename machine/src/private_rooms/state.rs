//! State transitions of private rooms.
//!
//! A session is in at most one private room, and must be neither queued nor in a battle when it joins. A member who
//! disconnects stays in the room for a while (`sessions/absences.rs`). Another session of the same player may replace them
//! if it is authenticated by token or comes from the same IP address. When the host leaves, the longest-present player
//! becomes host; if there is none, the room is closed. A room therefore always has exactly one host, who is a member. A
//! room that is idle for a day is also closed.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::persistent;
use super::{
    Member, PrivateRoom, PrivateRoomChanged, PrivateRoomConfig, PrivateRoomNotice,
    PrivateRoomRejection, PrivateRoomResult, PrivateRoomStage,
};
use crate::battles::outcome::Outcome;
use crate::clock::LogTime;
use crate::codec::Added;
use crate::due::Due;
use crate::effect::Effect;
use crate::ids::{NanoId, PlayerId, PrivateRoomCode, RoomId, SessionKey};
use crate::levels::TABLES_LEVEL;
use crate::limits::{
    PRIVATE_ROOM_SPECTATORS_MAX, PRIVATE_ROOM_TTL_MS, PRIVATE_ROOMS_MAX,
    PRIVATE_ROOMS_PER_PLAYER_MAX,
};
use crate::ord_map::Retain as _;
use crate::rejection::Rejection;
use crate::state::{ApplyContext, Machine};

/// All private rooms. Serialized separately because snapshot version 1 has no field for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PrivateRooms {
    #[serde(with = "crate::ord_map")]
    by_code: OrdMap<PrivateRoomCode, Arc<PrivateRoom>>,
    #[serde(skip)]
    pub(crate) by_session: OrdMap<SessionKey, PrivateRoomCode>,
}

impl PrivateRooms {
    pub(crate) fn len(&self) -> usize {
        self.by_code.len()
    }

    pub(crate) fn get(&self, code: &PrivateRoomCode) -> Option<&Arc<PrivateRoom>> {
        self.by_code.get(code)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<PrivateRoom>> {
        self.by_code.values()
    }

    /// Returns the members from this session on, in key order.
    pub(crate) fn members_from(&self, from: SessionKey) -> impl Iterator<Item = &SessionKey> {
        self.by_session.range(from..).map(|(key, _)| key)
    }

    pub(crate) fn of_session(&self, session: &SessionKey) -> Option<&Arc<PrivateRoom>> {
        self.by_code.get(self.by_session.get(session)?)
    }

    /// Returns the private rooms of this player's sessions, in session id order.
    pub(crate) fn of_player(&self, player: PlayerId) -> impl Iterator<Item = &Arc<PrivateRoom>> {
        let from = SessionKey::lower_bound(player);
        let codes = self.by_session.range(from..).take_while(move |(key, _)| key.player == player);
        codes.filter_map(|(_, code)| self.by_code.get(code))
    }

    /// Returns the player's sessions that are in a private room.
    pub(crate) fn sessions_of(&self, player: PlayerId) -> Vec<SessionKey> {
        let from = SessionKey::lower_bound(player);
        let keys = self.by_session.range(from..).map(|(key, _)| key);
        keys.take_while(|key| key.player == player).cloned().collect()
    }

    /// Anonymises a former member in the results of the last battles.
    pub(crate) fn forget(&mut self, player: PlayerId) {
        self.by_code.retain(|_, private_room| {
            let last = private_room.last_result.as_ref();
            if let Some(seat) = last.and_then(|result| result.players.find(|it| *it == player))
                && let Some(result) = &mut Arc::make_mut(private_room).last_result
            {
                result.players[seat] = PlayerId::erased(seat);
                result.record.iter_mut().for_each(|it| Arc::make_mut(it).anonymise(player));
            }
            true
        });
    }

    pub(crate) fn reindex(&mut self) {
        self.by_code.retain(|code, private_room| private_room.code == *code);
        let members = self.by_code.values().flat_map(|private_room| {
            private_room.members().map(|member| (member.session.clone(), private_room.code.clone()))
        });
        self.by_session = members.collect();
    }

    pub(crate) fn expiries(&self) -> impl Iterator<Item = (PrivateRoomCode, LogTime)> {
        self.by_code
            .values()
            .map(|private_room| (private_room.code.clone(), expiry_of(private_room)))
    }
}

fn expiry_of(private_room: &PrivateRoom) -> LogTime {
    private_room.changed_at.plus_ms(PRIVATE_ROOM_TTL_MS)
}

/// Result of editing a private room.
pub(crate) enum EditResult {
    /// The room changed; its members receive these events.
    Changed(Vec<PrivateRoomNotice>),
    /// The room did not change.
    Unchanged,
}

/// Returns a private room to the waiting stage and clears the ready flags.
fn reset_to_waiting(private_room: &mut PrivateRoom) {
    private_room.stage = PrivateRoomStage::Waiting;
    private_room.clear_ready();
}

impl Machine {
    /// Creates a private room with this session as its host and only player.
    pub(crate) fn open_private_room(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        session: &SessionKey,
        config: PrivateRoomConfig,
    ) -> Result<PrivateRoomCode, Rejection> {
        self.check_can_join_private_room(session)?;
        if self.private_rooms.by_code.len() >= PRIVATE_ROOMS_MAX {
            return Err(PrivateRoomRejection::TooManyRooms.into());
        }
        let code = loop {
            let code = PrivateRoomCode::from_entropy(&ctx.derive_bytes(b"party"));
            ctx.rooms_opened += 1;
            if self.private_rooms.get(&code).is_none() {
                break code;
            }
        };
        let private_room = PrivateRoom {
            id: NanoId::from_entropy(&ctx.derive_bytes(b"party-id")),
            code: code.clone(),
            config,
            host: session.player,
            players: vec![self.new_member(ctx, session)],
            spectators: Vec::new(),
            stage: PrivateRoomStage::Waiting,
            last_result: None,
            created: ctx.wall,
            changed: ctx.wall,
            changed_at: ctx.now,
            keeps_seats: Added(false),
        };
        self.index_member(session, &code);
        self.due.add(expiry_of(&private_room), Due::PrivateRoomEnd(code.clone()));
        self.private_rooms.by_code.insert(code.clone(), Arc::new(private_room));
        Ok(code)
    }

    /// Checks that a session may join a private room.
    pub(crate) fn check_can_join_private_room(
        &self,
        session: &SessionKey,
    ) -> Result<(), Rejection> {
        if self.sessions.get(session).is_none() {
            return Err(Rejection::NotConnected);
        }
        let rejection = if self.private_rooms.of_session(session).is_some() {
            PrivateRoomRejection::InAnotherRoom
        } else if self.queue.get(session).is_some() {
            PrivateRoomRejection::Queued
        } else if self.rooms.live_seat(session).is_some() {
            PrivateRoomRejection::InBattle
        } else if self.private_rooms.of_player(session.player).count()
            >= PRIVATE_ROOMS_PER_PLAYER_MAX
        {
            PrivateRoomRejection::TooManyRooms
        } else {
            return Ok(());
        };
        Err(rejection.into())
    }

    /// Adds a session to a private room. The caller must have called `check_can_join_private_room`.
    pub(crate) fn join_private_room(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        code: &PrivateRoomCode,
        session: &SessionKey,
        as_spectator: bool,
    ) -> Result<(), Rejection> {
        let member = self.new_member(ctx, session);
        self.change_private_room(ctx, code, None, |private_room| {
            let (members, max) = match as_spectator {
                true => (&mut private_room.spectators, PRIVATE_ROOM_SPECTATORS_MAX),
                false => (&mut private_room.players, private_room.config.terms.seats.max()),
            };
            if members.len() >= max {
                return Err(PrivateRoomRejection::Full);
            }
            members.push(member);
            let event = if as_spectator {
                PrivateRoomNotice::SpectatorJoined
            } else {
                PrivateRoomNotice::PlayerJoined
            };
            Ok(EditResult::Changed(vec![event(session.clone())]))
        })?;
        self.index_member(session, code);
        Ok(())
    }

    pub(super) fn index_member(&mut self, session: &SessionKey, code: &PrivateRoomCode) {
        self.private_rooms.by_session.insert(session.clone(), code.clone());
        self.departures.remove(session);
    }

    fn new_member(&self, ctx: &ApplyContext<'_>, session: &SessionKey) -> Member {
        Member {
            session: session.clone(),
            name: self.display_name(ctx.records, session),
            joined: ctx.wall,
            is_ready: false,
            team: None,
            disconnected_from: None,
            seat: Added(None),
            connection_changed: Added::default(),
        }
    }

    /// Edits a private room, notifies its members and resets its idle timeout. `former_member` is a member whom the
    /// edit removes.
    pub(crate) fn change_private_room(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        code: &PrivateRoomCode,
        former_member: Option<SessionKey>,
        change: impl FnOnce(&mut PrivateRoom) -> Result<EditResult, PrivateRoomRejection>,
    ) -> Result<(), Rejection> {
        let changed = self.edit_private_room(ctx, code, former_member, change)?;
        if let Some(changed) = changed {
            ctx.emit(Effect::PrivateRoomChanged(changed));
        }
        Ok(())
    }

    fn edit_private_room(
        &mut self,
        ctx: &ApplyContext<'_>,
        code: &PrivateRoomCode,
        former_member: Option<SessionKey>,
        change: impl FnOnce(&mut PrivateRoom) -> Result<EditResult, PrivateRoomRejection>,
    ) -> Result<Option<PrivateRoomChanged>, Rejection> {
        let current = self.private_rooms.by_code.get(code).ok_or(PrivateRoomRejection::Unknown)?;
        let mut private_room = PrivateRoom::clone(current);
        let events = match change(&mut private_room)? {
            EditResult::Unchanged => return Ok(None),
            EditResult::Changed(events) => events,
        };
        self.due.cancel(expiry_of(current), Due::PrivateRoomEnd(code.clone()));
        (private_room.changed, private_room.changed_at) = (ctx.wall, ctx.now);
        self.due.add(expiry_of(&private_room), Due::PrivateRoomEnd(code.clone()));
        let private_room = Arc::new(private_room);
        self.private_rooms.by_code.insert(code.clone(), Arc::clone(&private_room));
        let game = self.game_id(Some(&private_room.config.rule_set));
        Ok(Some(PrivateRoomChanged { private_room, game, events, former_member }))
    }

    /// Removes a member who leaves or is kicked by the host.
    pub(crate) fn leave_private_room(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        session: &SessionKey,
        kicked_by: Option<PlayerId>,
    ) -> Result<(), Rejection> {
        let code = self
            .private_rooms
            .of_session(session)
            .ok_or(PrivateRoomRejection::NotMember)?
            .code
            .clone();
        let player = session.player;
        let former_member = Some(session.clone());
        let (mut is_closed, is_current) = (false, self.level >= TABLES_LEVEL);
        self.private_rooms.by_session.remove(session);
        self.record_room_departure(session, &code);
        self.change_private_room(ctx, &code, former_member, |private_room| {
            private_room.fix_sides();
            private_room.players.retain(|member| member.session != *session);
            private_room.spectators.retain(|member| member.session != *session);
            let mut events = Vec::new();
            if private_room.host == player {
                let people = private_room.players.iter().filter(|it| !(is_current && it.is_bot()));
                match people.min_by_key(|it| *private_room.config.auto_start && !it.is_connected())
                {
                    Some(next) => {
                        let to = next.session.player;
                        events.push(PrivateRoomNotice::HostChanged {
                            from: player,
                            to,
                            is_inherited: true,
                        });
                        private_room.host = to;
                    }
                    None => is_closed = true,
                }
            }
            events.push(match kicked_by {
                Some(by) => PrivateRoomNotice::Kicked { player, by },
                None => PrivateRoomNotice::Left(player),
            });
            if is_closed {
                events.push(PrivateRoomNotice::Closed);
            }
            // Browsers do not report the end of a peer-to-peer battle, so end it when a member leaves.
            if private_room.stage == PrivateRoomStage::FightsAmongPeers {
                reset_to_waiting(private_room);
            }
            Ok(EditResult::Changed(events))
        })?;
        if is_closed {
            self.remove_private_room(ctx, &code);
        }
        Ok(())
    }

    /// Closes a private room that has been idle for too long.
    pub(crate) fn expire_private_room(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        code: &PrivateRoomCode,
    ) {
        if self.is_waiting_for_host(ctx, code) {
            let _ =
                self.edit_private_room(ctx, code, None, |_| Ok(EditResult::Changed(Vec::new())));
            return;
        }
        self.close_private_room(ctx, code, vec![PrivateRoomNotice::Closed]);
    }

    pub(crate) fn close_room_of_retired_game(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        code: &PrivateRoomCode,
    ) {
        let events = vec![PrivateRoomNotice::GameRetired, PrivateRoomNotice::Closed];
        self.close_private_room(ctx, code, events);
    }

    fn close_private_room(
        &mut self,
        ctx: &mut ApplyContext<'_>,
        code: &PrivateRoomCode,
        events: Vec<PrivateRoomNotice>,
    ) {
        let closed = |_: &mut PrivateRoom| Ok(EditResult::Changed(events));
        // Cannot fail: removing a private room also cancels its expiry.
        let _ = self.change_private_room(ctx, code, None, closed);
        self.remove_private_room(ctx, code);
    }

    /// Returns whether this is a persistent room whose host is away, and may still return.
    fn is_waiting_for_host(&self, ctx: &ApplyContext<'_>, code: &PrivateRoomCode) -> bool {
        let host = self.private_rooms.get(code).and_then(|it| it.member_of(it.host));
        host.is_some_and(|host| !host.is_connected())
            && persistent::wait_ms(ctx.records, code).is_some()
    }

    fn remove_private_room(&mut self, ctx: &mut ApplyContext<'_>, code: &PrivateRoomCode) {
        persistent::remove(ctx.records, code);
        self.kicks.remove_room(code);
        if let Some(private_room) = self.private_rooms.by_code.remove(code) {
            self.due.cancel(expiry_of(&private_room), Due::PrivateRoomEnd(code.clone()));
            for member in private_room.members() {
                self.private_rooms.by_session.remove(&member.session);
                self.record_room_departure(&member.session, code);
            }
        }
    }

    /// Handles the end of a private room's battle. The room returns to the waiting stage; teams are kept and ready
    /// flags are cleared.
    pub(crate) fn end_private_battle(
        &mut self,
        ctx: &ApplyContext<'_>,
        code: &PrivateRoomCode,
        room: RoomId,
        outcome: Option<Outcome>,
    ) -> Option<PrivateRoomChanged> {
        let players = self.rooms.get(room)?.setup.player_ids();
        let record = crate::Added(crate::ResultsView::new(ctx.records).get(room).map(Arc::new));
        let result = PrivateRoomResult { room, players, outcome, at: ctx.wall, record };
        let rotates = self.keeps_table(ctx.records, code);
        let ended = self.edit_private_room(ctx, code, None, |private_room| {
            if private_room.stage != PrivateRoomStage::Fights(room) {
                return Ok(EditResult::Unchanged);
            }
            reset_to_waiting(private_room);
            if rotates {
                private_room.rotate_seats(&result.players);
            }
            private_room.last_result = Some(result.clone());
            Ok(EditResult::Changed(vec![PrivateRoomNotice::BattleEnded(result)]))
        });
        // The private room may have been closed in the meantime.
        ended.ok().flatten()
    }

    /// Returns the private room with this code.
    pub fn private_room(&self, code: &PrivateRoomCode) -> Option<&Arc<PrivateRoom>> {
        self.private_rooms.get(code)
    }

    /// Returns the private room that this session is in.
    pub fn private_room_of(&self, session: &SessionKey) -> Option<&Arc<PrivateRoom>> {
        self.private_rooms.of_session(session)
    }

    /// Returns the private rooms that any session of this player is in.
    pub fn private_rooms_of(&self, player: PlayerId) -> impl Iterator<Item = &Arc<PrivateRoom>> {
        self.private_rooms.of_player(player)
    }

    /// Returns all private rooms in code order.
    pub fn private_rooms(&self) -> impl Iterator<Item = &Arc<PrivateRoom>> {
        self.private_rooms.iter()
    }

    /// Returns the number of private rooms.
    pub fn private_room_count(&self) -> usize {
        self.private_rooms.len()
    }
}
