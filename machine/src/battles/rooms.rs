//! Rooms: the seats, a set-up and the inputs so far. A room exists from pairing until a few seconds after its battle
//! ends.
//!
//! A session has at most one live room. Ended rooms stay readable for a while, so it may have several in total. Every
//! live room has a *coordinator* (`coordinators.rs`).

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::input::{BattleSetup, Digest, NumberedInput};
use super::outcome::Outcome;
use super::presence::SeatState;
use crate::clock::LogTime;
use crate::effect::Effect;
use crate::ids::{NanoId, NodeId, PlayerId, RoomId, SessionId, SessionKey};
use crate::queues::BattleMode;
use crate::scripted::checkpoints;
use crate::seats::{Seat, Seats};
use crate::state::{ApplyContext, Machine};

/// All rooms.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rooms {
    #[serde(with = "crate::ord_map")]
    by_id: OrdMap<RoomId, Arc<Room>>,
    /// Number of rooms opened so far, used to order them.
    opened: u64,
    /// Index of rooms by player and session, oldest first.
    #[serde(skip)]
    by_player: OrdMap<PlayerId, BTreeMap<SessionId, Vec<RoomId>>>,
    /// Live rooms by coordinator.
    #[serde(skip)]
    pub(crate) coordinators: OrdMap<NodeId, OrdSet<RoomId>>,
    /// Number of seats in live rooms.
    #[serde(skip)]
    pub(crate) live_seats: usize,
    /// The mode of each room, from feature level 5 on. Serialized separately because snapshot version 1 has no field
    /// for them.
    #[serde(skip)]
    pub(crate) modes: OrdMap<RoomId, BattleMode>,
}

/// A room, which holds one battle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Room {
    /// Creation order: greater than that of every older room.
    pub(crate) order: u64,
    pub(crate) setup: Arc<BattleSetup>,
    /// Input number `n` is at index `n - 1`.
    pub(crate) inputs: Vec<NumberedInput>,
    pub(crate) coordinator: NodeId,
    pub(crate) seats: Seats<SeatState>,
    /// `None` while the room is live.
    pub(crate) end: Option<RoomEnd>,
    /// The total size of the steps among the inputs. [`Rooms`] computes it for a room that it gets.
    #[serde(skip)]
    pub(crate) step_bytes: usize,
}

/// The recorded end of a room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RoomEnd {
    /// The outcome and the digest of the battle's events; `None` if it was aborted.
    pub(crate) result: Option<(Outcome, Digest)>,
    pub(crate) at: LogTime,
    pub(crate) remove_at: LogTime,
}

fn step_bytes(input: &NumberedInput) -> usize {
    input.result().map_or(0, |result| input.input.step_bytes(result))
}

impl Room {
    pub(crate) fn is_live(&self) -> bool {
        self.end.is_none()
    }

    pub(crate) fn is_correspondence(&self) -> bool {
        self.setup.clocks.is_correspondence()
    }

    pub(crate) fn seat(&self, seat: Seat) -> &SeatState {
        &self.seats[seat]
    }

    pub(crate) fn seat_mut(&mut self, seat: Seat) -> &mut SeatState {
        &mut self.seats[seat]
    }

    pub(crate) fn seat_of(&self, session: &SessionKey) -> Option<Seat> {
        self.seats.find(|seat| seat.session == *session)
    }

    pub(crate) fn push(&mut self, input: NumberedInput) {
        self.step_bytes += step_bytes(&input);
        self.inputs.push(input);
    }

    fn count_step_bytes(&mut self) {
        self.step_bytes = self.inputs.iter().map(step_bytes).sum();
    }

    /// Returns the number of the last input, or 0 if there is none.
    pub(crate) fn last_number(&self) -> u32 {
        u32::try_from(self.inputs.len()).unwrap_or(u32::MAX)
    }
}

impl Rooms {
    pub(crate) fn get(&self, id: RoomId) -> Option<&Room> {
        self.by_id.get(&id).map(Arc::as_ref)
    }

    /// Returns a room for editing. Do not change `coordinator`, `end` or the seats' sessions, which are indexed.
    pub(crate) fn edit(&mut self, id: RoomId) -> Option<&mut Room> {
        self.by_id.get_mut(&id).map(Arc::make_mut)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (RoomId, &Room)> {
        self.by_id.iter().map(|(id, room)| (*id, room.as_ref()))
    }

    /// Returns room ids in order, starting after this one.
    pub(crate) fn ids_after(&self, after: Option<RoomId>) -> impl Iterator<Item = RoomId> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.by_id.range((from, Bound::Unbounded)).map(|(id, _)| *id)
    }

    /// Returns the rooms in which this session has a seat, newest first.
    pub(crate) fn of_session(
        &self,
        key: &SessionKey,
    ) -> impl Iterator<Item = (RoomId, Seat, &Room)> {
        let of_player = self.by_player.get(&key.player);
        let ids = of_player.and_then(|of_player| of_player.get(&key.session)).into_iter().flatten();
        ids.rev().filter_map(|id| {
            let room = self.get(*id)?;
            Some((*id, room.seat_of(key)?, room))
        })
    }

    pub(crate) fn live_seat(&self, key: &SessionKey) -> Option<(RoomId, Seat)> {
        let mut rooms = self.of_session(key);
        rooms.find(|(_, _, room)| room.is_live()).map(|(id, seat, _)| (id, seat))
    }

    /// Returns the live rooms in which any session of this player has a seat, except correspondence battles and those that
    /// go on without the player.
    pub(crate) fn live_of_player(&self, player: PlayerId) -> impl Iterator<Item = (RoomId, &Room)> {
        let ids = self.by_player.get(&player).into_iter().flat_map(BTreeMap::values).flatten();
        let rooms = ids.filter_map(|id| Some((*id, self.get(*id)?)));
        rooms.filter(move |(_, room)| {
            let has_left = |seat: &SeatState| seat.session.player == player && seat.is_gone();
            room.is_live()
                && !room.is_correspondence()
                && !(room.outlasts_leavers() && room.seats.iter().any(has_left))
        })
    }

    /// Returns the rooms in which any session of this player has a seat, including ended ones.
    pub(crate) fn ids_of_player(&self, player: PlayerId) -> Vec<RoomId> {
        let ids = self.by_player.get(&player).into_iter().flat_map(BTreeMap::values).flatten();
        ids.copied().collect()
    }

    /// Returns the sessions with a seat in any room, from this player on.
    pub(crate) fn sessions_from(&self, from: PlayerId) -> impl Iterator<Item = SessionKey> {
        self.by_player.range(from..).flat_map(|(player, sessions)| {
            sessions.keys().map(|id| SessionKey { player: *player, session: id.clone() })
        })
    }

    /// Assigns a seat to another session.
    pub(crate) fn reseat(&mut self, id: RoomId, seat: Seat, to: &SessionKey) {
        let Some(room) = self.edit(id) else { return };
        let from = std::mem::replace(&mut room.seat_mut(seat).session, to.clone());
        self.unindex_seat(id, &from);
        self.index_seat(id, to);
    }

    pub(crate) fn end(&mut self, id: RoomId, end: RoomEnd) {
        if let Some(room) = self.edit(id)
            && room.end.is_none()
        {
            let (coordinator, seats) = (room.coordinator, room.seats.count());
            room.end = Some(end);
            self.live_seats -= seats;
            self.unindex_coordinator(id, coordinator);
        }
    }

    /// Adds a room as the newest one.
    pub(crate) fn insert(&mut self, id: RoomId, mut room: Room, mode: Option<BattleMode>) {
        room.count_step_bytes();
        self.opened = self.opened.saturating_add(1);
        self.by_id.insert(id, Arc::new(Room { order: self.opened, ..room }));
        self.modes.extend(mode.map(|mode| (id, mode)));
        self.index(id);
    }

    /// Makes a room the newest of all.
    pub(crate) fn make_newest(&mut self, id: RoomId) {
        let mode = self.modes.get(&id).cloned();
        if let Some(room) = self.remove(id) {
            self.insert(id, Arc::unwrap_or_clone(room), mode);
        }
    }

    fn remove(&mut self, id: RoomId) -> Option<Arc<Room>> {
        let room = self.by_id.remove(&id)?;
        self.modes.remove(&id);
        for seat in &room.seats {
            self.unindex_seat(id, &seat.session);
        }
        if room.is_live() {
            self.live_seats -= room.seats.count();
            self.unindex_coordinator(id, room.coordinator);
        }
        Some(room)
    }

    pub(super) fn set_coordinator(&mut self, id: RoomId, to: NodeId) {
        if let Some(room) = self.edit(id) {
            let from = std::mem::replace(&mut room.coordinator, to);
            self.unindex_coordinator(id, from);
            self.coordinators.entry(to).or_default().insert(id);
        }
    }

    fn index(&mut self, id: RoomId) {
        let Some(room) = self.by_id.get(&id).cloned() else { return };
        for seat in &room.seats {
            self.index_seat(id, &seat.session);
        }
        if room.is_live() {
            self.live_seats += room.seats.count();
            self.coordinators.entry(room.coordinator).or_default().insert(id);
        }
    }

    fn index_seat(&mut self, id: RoomId, key: &SessionKey) {
        let of_player = self.by_player.entry(key.player).or_default();
        let ids = of_player.entry(key.session.clone()).or_default();
        ids.push(id);
        ids.sort_by_key(|id| self.by_id.get(id).map_or(0, |room| room.order));
    }

    fn unindex_seat(&mut self, id: RoomId, key: &SessionKey) {
        let Some(of_player) = self.by_player.get_mut(&key.player) else { return };
        if let Some(ids) = of_player.get_mut(&key.session) {
            ids.retain(|other| *other != id);
            if ids.is_empty() {
                of_player.remove(&key.session);
            }
        }
        if of_player.is_empty() {
            self.by_player.remove(&key.player);
        }
    }

    fn unindex_coordinator(&mut self, id: RoomId, coordinator: NodeId) {
        if let Some(ids) = self.coordinators.get_mut(&coordinator) {
            ids.remove(&id);
            if ids.is_empty() {
                self.coordinators.remove(&coordinator);
            }
        }
    }

    /// Completes the decoding of a snapshot.
    pub(crate) fn reindex(&mut self) {
        self.by_player = OrdMap::new();
        self.coordinators = OrdMap::new();
        self.live_seats = 0;
        let ids: Vec<RoomId> = self.by_id.keys().copied().collect();
        for id in ids {
            if let Some(room) = self.edit(id) {
                room.setup.interpret_inputs(&mut room.inputs);
                room.count_step_bytes();
            }
            self.index(id);
        }
    }
}

impl Machine {
    pub(crate) fn remove_room(&mut self, ctx: &mut ApplyContext<'_>, id: RoomId) {
        if self.rooms.get(id).is_some_and(Room::is_correspondence) {
            self.store_room(ctx, id);
        }
        if let Some(room) = self.rooms.remove(id) {
            if room.setup.pack.is_scripted() {
                checkpoints::remove(ctx.records, id);
            }
            ctx.emit(Effect::RoomRemoved { room: id });
        }
    }

    /// Derives a room id from the Raft log position and the seed, so it is the same on all nodes and never repeats.
    /// It is the id of the next room that this proposal opens.
    pub(crate) fn new_room_id(&self, ctx: &mut ApplyContext<'_>) -> RoomId {
        loop {
            let id = RoomId(NanoId::from_entropy(&ctx.derive_bytes(b"room")));
            if self.rooms.get(id).is_none() {
                return id;
            }
            ctx.rooms_opened += 1;
        }
    }
}
