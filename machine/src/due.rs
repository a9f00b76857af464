//! Actions scheduled by log time: the expiry of grace periods, rooms, suspended tickets, token families,
//! revocations, private rooms and absences, and the removal of ended rooms.
//!
//! The schedule is derived from the rest of the state and rebuilt after a restore. Actions with the same deadline run
//! in the order of [`Due`]. No action schedules another that is due immediately.
//!
//! [`Tick`] advances log time when there are no other proposals.

use std::fmt;

use imbl::OrdSet;
use serde::{Deserialize, Serialize};

use crate::applied::Done;
use crate::clock::LogTime;
use crate::commands::CommandHandler;
use crate::ids::{FamilyId, PrivateRoomCode, RoomId, SessionKey};
use crate::limits::ROOM_AGE_MAX_MS;
use crate::matches;
use crate::packs::uploads;
use crate::rejection::Rejection;
use crate::results::ResultsWriter;
use crate::seats::Seat;
use crate::state::{ApplyContext, Machine};

/// The deadline of a vacant seat whose opponent keeps the room in memory.
pub(crate) const NEVER: LogTime = LogTime(u64::MAX);

/// A scheduled action.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Due {
    /// The grace period of a lost seat expires, or the room of a vacant seat may be idle.
    Grace(RoomId, Seat),
    /// A live room reaches the maximum age.
    RoomAge(RoomId),
    /// An ended room is removed.
    RoomRemoval(RoomId),
    /// A suspended ticket is dropped because its session has not returned.
    TicketDrop(SessionKey),
    /// All tokens of a family have expired.
    FamilyEnd(FamilyId),
    /// All tokens of a revoked family have expired.
    RevocationEnd(FamilyId),
    /// An idle private room expires.
    PrivateRoomEnd(PrivateRoomCode),
    /// A disconnected session leaves its private room and stops watching.
    Absence(SessionKey),
}

/// All scheduled actions, ordered by deadline.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DueSet(OrdSet<(LogTime, Due)>);

impl DueSet {
    pub(crate) fn first(&self) -> Option<LogTime> {
        self.0.get_min().map(|(at, _)| *at)
    }

    /// Schedules an action. A vacant seat without a deadline has none.
    pub(crate) fn add(&mut self, at: LogTime, due: Due) {
        if at != NEVER || !matches!(due, Due::Grace(..)) {
            self.0.insert((at, due));
        }
    }

    pub(crate) fn cancel(&mut self, at: LogTime, due: Due) {
        self.0.remove(&(at, due));
    }

    fn pop_due(&mut self, now: LogTime) -> Option<Due> {
        if self.first()? > now {
            return None;
        }
        self.0.remove_min().map(|(_, due)| due)
    }
}

impl Machine {
    /// Runs all actions that are due, then pairs tickets.
    pub(crate) fn run_due(&mut self, ctx: &mut ApplyContext<'_>) {
        while let Some(due) = self.due.pop_due(ctx.now) {
            match due {
                Due::Grace(room, seat) => self.expire_grace(ctx, room, seat),
                Due::RoomAge(room) => {
                    if !self.shelve(ctx, room) {
                        self.abort_expired(ctx, room);
                    }
                }
                Due::RoomRemoval(room) => self.remove_room(ctx, room),
                Due::TicketDrop(session) => self.expire_ticket(ctx, &session),
                Due::FamilyEnd(family) => drop(self.tokens.remove(family)),
                Due::RevocationEnd(family) => self.tokens.end_revocation(family),
                Due::PrivateRoomEnd(code) => self.expire_private_room(ctx, &code),
                Due::Absence(session) => self.expire_absence(ctx, &session),
            }
        }
        self.departures.evict(ctx.now);
        self.restored_until.take_if(|until| *until <= ctx.now);
        self.pair(ctx);
    }

    /// Rebuilds the schedule from tickets, tokens, private rooms, absences and rooms.
    pub(crate) fn rebuild_due(&mut self) {
        self.due = DueSet::default();
        for (session, drop_at) in self.queue.suspended() {
            self.due.add(drop_at, Due::TicketDrop(session));
        }
        for (family, at) in self.tokens.family_ends() {
            self.due.add(at, Due::FamilyEnd(family));
        }
        for (family, at) in self.tokens.revocation_ends() {
            self.due.add(at, Due::RevocationEnd(family));
        }
        for (code, at) in self.private_rooms.expiries() {
            self.due.add(at, Due::PrivateRoomEnd(code));
        }
        for (session, at) in self.absences.iter() {
            self.due.add(at, Due::Absence(session));
        }
        for (id, room) in self.rooms.iter() {
            if let Some(end) = &room.end {
                self.due.add(end.remove_at, Due::RoomRemoval(id));
                continue;
            }
            if !room.is_correspondence() {
                self.due.add(room.setup.at.plus_ms(ROOM_AGE_MAX_MS), Due::RoomAge(id));
            }
            for seat in room.seats.seats() {
                if let Some(lost) = room.seat(seat).lost() {
                    self.due.add(lost.deadline, Due::Grace(id, seat));
                }
            }
        }
    }
}

/// Advances log time so that due deadlines fire. The leader proposes it at [`crate::Machine::next_deadline`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tick;

impl CommandHandler for Tick {
    const POSITION: u32 = 15;
    const KIND: u8 = 15;
    const LEVEL: u32 = 1;

    /// Due deadlines fire before every command, so only background work is left.
    fn apply(&self, machine: &mut Machine, ctx: &mut ApplyContext<'_>) -> Result<Done, Rejection> {
        machine.maintain_logins(ctx);
        machine.wake_correspondence(ctx);
        machine.fire_timers(ctx);
        ResultsWriter(ctx.records).expire(ctx.now);
        uploads::expire(ctx.records, ctx.now);
        matches::store::expire(ctx.records, ctx.now);
        Ok(Done)
    }
}

impl fmt::Display for Tick {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("tick")
    }
}
