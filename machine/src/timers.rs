//! Timers in the records, for battles that may not be in memory. A [`Tick`](crate::Tick) fires them.

use crate::clock::LogTime;
use crate::ids::{NANO_ID_LEN, RoomId};
use crate::limits::TIMERS_FIRED_MAX;
use crate::records::{self, KeyKind, Order, Records, read_number};
use crate::seats::Seat;

/// What a timer does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timer {
    /// Tells the backend that this player has little time left.
    LowTime(Seat),
    /// Removes the battle's assignment.
    AssignmentEnd,
}

fn key(at: LogTime, room: RoomId, timer: Timer) -> Vec<u8> {
    let purpose = match timer {
        Timer::LowTime(seat) => u8::try_from(seat.index()).unwrap_or_default(),
        Timer::AssignmentEnd => u8::MAX,
    };
    KeyKind::TIMER.key(&[&at.0.to_be_bytes(), room.as_str().as_bytes(), &[purpose]])
}

fn parse(key: &[u8]) -> Option<(LogTime, RoomId, Timer)> {
    let (at, rest) = key.get(1..)?.split_at_checked(8)?;
    let (room, purpose) = rest.split_at_checked(NANO_ID_LEN)?;
    let seat = Seat::ALL.get(usize::from(*purpose.first()?));
    let room = std::str::from_utf8(room).ok()?.parse().ok()?;
    Some((
        LogTime(read_number(at)),
        room,
        seat.map_or(Timer::AssignmentEnd, |it| Timer::LowTime(*it)),
    ))
}

fn in_order(records: &dyn Records) -> impl Iterator<Item = (LogTime, RoomId, Timer)> {
    let (from, to) = KeyKind::TIMER.span(&[]);
    records.range(&from, &to, Order::Ascending).filter_map(|(key, _)| parse(&key))
}

pub(crate) fn set(records: &mut dyn Records, at: LogTime, room: RoomId, timer: Timer) {
    records.set(key(at, room, timer), Some([1][..].into()));
}

pub(crate) fn cancel(records: &mut dyn Records, at: LogTime, room: RoomId, timer: Timer) {
    records::remove_if_present(records, key(at, room, timer));
}

/// Returns the time of the first timer.
pub(crate) fn next(records: &dyn Records) -> Option<LogTime> {
    in_order(records).next().map(|(at, ..)| at)
}

/// Removes and returns a batch of the timers that are due.
pub(crate) fn take_due(records: &mut dyn Records, now: LogTime) -> Vec<(RoomId, Timer)> {
    let due = in_order(records).take_while(|(at, ..)| *at <= now).take(TIMERS_FIRED_MAX);
    let due: Vec<_> = due.collect();
    due.iter().for_each(|(at, room, timer)| records.set(key(*at, *room, *timer), None));
    due.into_iter().map(|(_, room, timer)| (room, timer)).collect()
}
