//! Storage of correspondence battles in the records. Their transitions are in `correspondence/state.rs`.
//!
//! Each battle has a row that summarises it, from its start until two weeks after its end, and an entry in the index of
//! each player. While it is *idle*, its room is stored too, and it is in an index by the time at which it is next due.

pub(crate) mod commands;
pub(crate) mod invitations;
mod shelving;
pub(crate) mod state;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::battles::input::{BattleSetup, Digest, NumberedInput, PackRef};
use crate::battles::outcome::{BattleResult, Outcome};
use crate::clock::{LogTime, WallTime};
use crate::codec::{self, Added};
use crate::ids::{NANO_ID_LEN, PlayerId, RoomId, RuleSetId};
use crate::levels::{BACKEND_LEVEL, DEFAULTS_LEVEL, SEATING_LEVEL, TABLES_LEVEL};
use crate::limits::{ENDED_CORRESPONDENCE_PER_PLAYER_MAX, RECORD_BYTES_MAX};
use crate::packs::PacksWriter;
use crate::queues::BattleMode;
use crate::records::{self, Counter, KeyKind, Order, Records, number, read_number};
use crate::reports::{ERASED_NAME, ReportReader as _};
use crate::scripted::checkpoints::Checkpoint;
use crate::seats::{PerSeat, Seat, Seats};
use crate::starts::rules::Audience;
use crate::starts::seating::Sides;
use crate::timers::{self, Timer};

/// Format version of a row and of a stored room.
const FORMAT: u8 = 1;

/// The summary of a correspondence battle. Fields never change once released.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CorrespondenceRow {
    /// The players.
    pub players: Seats<PlayerId>,
    /// Their names at the start.
    pub names: Seats<Arc<str>>,
    /// The rule set.
    pub rule_set: RuleSetId,
    /// The rules, which are stored for as long as this row exists.
    pub pack: PackRef,
    /// Wall time of the start, for display.
    pub started: WallTime,
    /// The turn that a replica has last recorded.
    pub turn: Turn,
    /// Log time at which that turn began.
    pub moved_at: LogTime,
    /// The result and its wall time, once the battle has ended.
    pub end: Option<(BattleResult, WallTime)>,
    /// Log time at which the battle has to be loaded or deleted. `None` while its room is in memory.
    pub due: Option<LogTime>,
    /// For each seat, the log time at which its player's last holiday ends or has ended.
    pub holidays: Added<PerSeat<LogTime>, BACKEND_LEVEL>,
    /// As in the room's [`BattleMode`].
    pub sides: Added<Sides, TABLES_LEVEL>,
    pub(crate) audience: Added<Option<Audience>, TABLES_LEVEL>,
    /// The latest news for each player who has not chosen since. Empty after the end.
    pub news: Added<Vec<News>, DEFAULTS_LEVEL>,
}

impl CorrespondenceRow {
    /// Returns whether the battle can be opened. Only its result stays after the erasure of a player.
    pub fn has_room(&self) -> bool {
        !self.players.iter().any(|it| it.is_erased())
    }
}

/// Whose turn it is after an input. Only a replica can tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Turn {
    /// Number of the input.
    pub after: u32,
    /// For each seat that has to choose, the number of its prompt.
    pub prompts: PerSeat<Option<u32>>,
    /// Log time at which a clock runs out; `None` without clocks.
    pub deadline: Option<LogTime>,
    /// The same for each seat whose clock runs.
    pub deadlines: Added<PerSeat<Option<LogTime>>, BACKEND_LEVEL>,
    /// How long before such a deadline the backend is told, in milliseconds; 0 for never.
    pub warning_ms: Added<u64, BACKEND_LEVEL>,
    /// For each seat, whether the battle goes on without its player.
    pub left: Added<PerSeat<bool>, SEATING_LEVEL>,
    /// Whether players may know only their own turn.
    pub is_hidden: Added<bool, TABLES_LEVEL>,
}

impl Turn {
    /// Returns the log time at which a seat's clock runs out, or else the first clock.
    pub fn deadline_of(&self, seat: Seat) -> Option<LogTime> {
        self.deadlines[seat].or(self.deadline)
    }

    /// Returns the log time from which a player has little time left.
    pub(crate) fn low_time_at(&self, seat: Seat) -> Option<LogTime> {
        let deadline = self.deadlines[seat].filter(|_| *self.warning_ms > 0)?;
        Some(LogTime(deadline.0.saturating_sub(*self.warning_ms)))
    }
}

/// Something that the rules want a player to know even while they are offline, such as a draw offer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct News {
    /// Number of the input that has caused it.
    pub input: u32,
    /// The player to tell.
    pub seat: Seat,
    /// What the rules call it.
    pub name: Arc<str>,
}

/// The room of an idle battle.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredRoom {
    pub(crate) setup: Arc<BattleSetup>,
    pub(crate) inputs: Vec<NumberedInput>,
    pub(crate) mode: Option<BattleMode>,
    /// The result and the log time of the end.
    pub(crate) end: Option<(Option<(Outcome, Digest)>, LogTime)>,
    pub(crate) checkpoint: Option<Checkpoint>,
}

fn row_key(room: RoomId) -> Vec<u8> {
    KeyKind::CORRESPONDENCE.key(&[room.as_str().as_bytes()])
}

fn player_key(player: PlayerId, room: RoomId) -> Vec<u8> {
    KeyKind::PLAYER_CORRESPONDENCE.key(&[player.as_str().as_bytes(), room.as_str().as_bytes()])
}

fn due_key(at: LogTime, room: RoomId) -> Vec<u8> {
    KeyKind::CORRESPONDENCE_DUE.key(&[&at.0.to_be_bytes(), room.as_str().as_bytes()])
}

fn name_key(player: PlayerId) -> Vec<u8> {
    KeyKind::AWAY_NAME.key(&[player.as_str().as_bytes()])
}

fn holiday_key(player: PlayerId) -> Vec<u8> {
    KeyKind::HOLIDAY.key(&[player.as_str().as_bytes()])
}

fn room_at_end_of(key: &[u8]) -> Option<RoomId> {
    std::str::from_utf8(key.last_chunk::<NANO_ID_LEN>()?).ok()?.parse().ok()
}

/// A read-only view of the correspondence battles.
#[derive(Clone, Copy)]
pub struct CorrespondenceView<'a>(&'a dyn Records);

impl<'a> CorrespondenceView<'a> {
    /// Creates a view of these records.
    pub fn new(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns a battle's summary.
    pub fn get(self, room: RoomId) -> Option<CorrespondenceRow> {
        let decoded = codec::decode_record(FORMAT, &self.0.get(&row_key(room))?);
        Some(decoded.unwrap_or_else(|error| self.0.unreadable(&error)))
    }

    /// Returns a player's battles, running or ended.
    pub fn of_player(self, player: PlayerId) -> Vec<(RoomId, CorrespondenceRow)> {
        self.index(player).filter_map(|(room, _)| Some((room, self.get(room)?))).collect()
    }

    /// Iterates over all battles, running or ended, in the order of their ids and starting after this one.
    pub fn after(
        self,
        after: Option<RoomId>,
    ) -> impl Iterator<Item = (RoomId, CorrespondenceRow)> + use<'a> {
        let (first, last) = KeyKind::CORRESPONDENCE.span(&[]);
        let found = self.0.range(&after.map_or(first, row_key), &last, Order::Ascending);
        found.filter_map(move |(key, value)| {
            let room = room_at_end_of(&key).filter(|room| Some(*room) != after)?;
            let row = codec::decode_record(FORMAT, &value);
            Some((room, row.unwrap_or_else(|error| self.0.unreadable(&error))))
        })
    }

    /// Returns the set-up of an idle battle, without reading its inputs.
    pub fn idle_setup(self, room: RoomId) -> Option<BattleSetup> {
        let (from, to) = KeyKind::CORRESPONDENCE_CHUNK.span(&[room.as_str().as_bytes()]);
        let mut bytes = Vec::new();
        self.0.range(&from, &to, Order::Ascending).find_map(|(_, chunk)| {
            bytes.extend_from_slice(&chunk);
            codec::decode_room_start(FORMAT, &bytes).ok()
        })
    }

    /// Returns the log time at which a player's last holiday ends, unless it was ended early.
    pub fn holiday(self, player: PlayerId) -> Option<LogTime> {
        self.0.get(&holiday_key(player)).map(|value| LogTime(read_number(&value)))
    }

    /// Returns the number of running battles in the cluster.
    pub fn running(self) -> u64 {
        self.0.counter(Counter::RunningGames)
    }

    pub(crate) fn running_of(self, player: PlayerId) -> Vec<RoomId> {
        self.index(player).filter(|(_, ended)| *ended == 0).map(|(room, _)| room).collect()
    }

    /// Returns a player's battles, each with a number that orders the ended ones and is 0 for the others.
    pub(crate) fn index(self, player: PlayerId) -> impl Iterator<Item = (RoomId, u64)> + use<'a> {
        let (from, to) = KeyKind::PLAYER_CORRESPONDENCE.span(&[player.as_str().as_bytes()]);
        let found = self.0.range(&from, &to, Order::Ascending);
        found.filter_map(|(key, value)| Some((room_at_end_of(&key)?, read_number(&value))))
    }

    /// Returns the idle battles, the one that is due first at the front.
    pub(crate) fn by_due(self) -> impl Iterator<Item = (LogTime, RoomId)> + use<'a> {
        let (from, to) = KeyKind::CORRESPONDENCE_DUE.span(&[]);
        let found = self.0.range(&from, &to, Order::Ascending);
        found.filter_map(|(key, value)| Some((LogTime(read_number(&value)), room_at_end_of(&key)?)))
    }

    /// Returns the name of a player in an external database who has left a ticket.
    pub(crate) fn away_name(self, player: PlayerId) -> Option<Arc<str>> {
        self.0.get(&name_key(player)).map(|value| String::from_utf8_lossy(&value).into())
    }
}

/// Writes correspondence battles.
pub(crate) struct CorrespondenceWriter<'a>(pub(crate) &'a mut dyn Records);

impl CorrespondenceWriter<'_> {
    pub(crate) fn insert(&mut self, room: RoomId, battle: &CorrespondenceRow) {
        battle.players.iter().for_each(|it| self.0.set(player_key(*it, room), Some(number(0))));
        PacksWriter(self.0).count_correspondence(&battle.pack, 1);
        records::count(self.0, Counter::RunningGames, 1);
        self.put(room, battle);
    }

    pub(crate) fn put(&mut self, room: RoomId, battle: &CorrespondenceRow) {
        self.0.set(row_key(room), Some(codec::encode(FORMAT, battle).into()));
    }

    /// Records the end of a loaded battle, and deletes its players' oldest ended battles beyond the limit.
    pub(crate) fn end(&mut self, room: RoomId, end: (BattleResult, WallTime), now: LogTime) {
        let Some(battle) = CorrespondenceView(self.0).get(room) else { return };
        records::count(self.0, Counter::RunningGames, -1);
        for seat in battle.players.seats() {
            let at = battle.turn.low_time_at(seat);
            at.into_iter().for_each(|at| timers::cancel(self.0, at, room, Timer::LowTime(seat)));
        }
        for &player in &battle.players {
            let index = CorrespondenceView(self.0).index(player);
            let ended: Vec<_> = index.filter(|(_, ended)| *ended > 0).collect();
            if ended.len() >= ENDED_CORRESPONDENCE_PER_PLAYER_MAX
                && let Some((oldest, _)) = ended.iter().min_by_key(|(_, ended)| ended)
            {
                self.remove_ended(*oldest);
            }
            self.0.set(player_key(player, room), Some(number(now.0.max(1))));
        }
        self.put(room, &CorrespondenceRow { end: Some(end), news: Added::default(), ..battle });
    }

    /// Stores the room of a loaded battle.
    pub(crate) fn store(
        &mut self,
        room: RoomId,
        battle: CorrespondenceRow,
        stored: &StoredRoom,
        due: LogTime,
    ) {
        let bytes = if battle.has_room() { codec::encode(FORMAT, stored) } else { Vec::new() };
        for (at, chunk) in (0..=u16::MAX).zip(bytes.chunks(RECORD_BYTES_MAX)) {
            let key =
                KeyKind::CORRESPONDENCE_CHUNK.key(&[room.as_str().as_bytes(), &at.to_be_bytes()]);
            self.0.set(key, Some(chunk.into()));
        }
        self.0.set(due_key(due, room), Some(number(due.0)));
        self.put(room, &CorrespondenceRow { due: Some(due), ..battle });
    }

    /// Removes and returns the room of an idle battle.
    pub(crate) fn take(&mut self, room: RoomId) -> Option<StoredRoom> {
        let mut battle =
            CorrespondenceView(self.0).get(room).filter(CorrespondenceRow::has_room)?;
        self.0.set(due_key(battle.due.take()?, room), None);
        self.put(room, &battle);
        let bytes = self.take_chunks(room);
        let decoded = codec::decode_room(FORMAT, &bytes);
        let mut stored: StoredRoom = decoded.unwrap_or_else(|error| self.0.unreadable(&error));
        stored.setup.interpret_inputs(&mut stored.inputs);
        Some(stored)
    }

    fn take_chunks(&mut self, room: RoomId) -> Vec<u8> {
        let (from, to) = KeyKind::CORRESPONDENCE_CHUNK.span(&[room.as_str().as_bytes()]);
        let mut all = Vec::new();
        for (key, chunk) in self.0.range(&from, &to, Order::Ascending).collect::<Vec<_>>() {
            all.extend_from_slice(&chunk);
            self.0.set(key, None);
        }
        all
    }

    pub(crate) fn remove_ended(&mut self, room: RoomId) {
        let Some(battle) = CorrespondenceView(self.0).get(room).filter(|it| it.end.is_some())
        else {
            return;
        };
        if let Some(due) = battle.due {
            self.0.set(due_key(due, room), None);
            self.take_chunks(room);
        }
        battle.players.iter().for_each(|player| self.0.set(player_key(*player, room), None));
        PacksWriter(self.0).count_correspondence(&battle.pack, -1);
        self.0.set(row_key(room), None);
    }

    pub(crate) fn set_away_name(&mut self, player: PlayerId, name: &str) {
        self.0.set(name_key(player), Some(name.as_bytes().into()));
    }

    pub(crate) fn set_holiday(&mut self, player: PlayerId, until: Option<LogTime>) {
        match until {
            Some(until) => self.0.set(holiday_key(player), Some(number(until.0))),
            None => records::remove_if_present(self.0, holiday_key(player)),
        }
    }

    /// Removes a player from a battle's row. A running battle keeps the id, and an ended one loses its room.
    fn anonymise(&mut self, room: RoomId, mut battle: CorrespondenceRow, player: PlayerId) {
        let Some(seat) = battle.players.find(|it| *it == player) else { return };
        battle.names[seat] = ERASED_NAME.into();
        // The rules' names for news are free text.
        battle.news.clear();
        if let Some((result, _)) = &mut battle.end {
            // The rules' reason is free text.
            result.reason.take_if(|_| result.outcome.is_some());
            battle.players[seat] = PlayerId::erased(seat);
            self.0.set(player_key(player, room), None);
            self.take_chunks(room);
        }
        self.put(room, &battle);
    }

    /// Deletes a player's data, with their ended battles. With `keeps_tables`, those of more than two stay in the other
    /// players' lists.
    pub(crate) fn erase_player(&mut self, player: PlayerId, keeps_tables: bool) {
        for (room, battle) in CorrespondenceView(self.0).of_player(player) {
            match keeps_tables && battle.players.count() > 2 {
                true => self.anonymise(room, battle, player),
                false => self.remove_ended(room),
            }
        }
        records::remove_if_present(self.0, name_key(player));
        self.set_holiday(player, None);
    }
}
