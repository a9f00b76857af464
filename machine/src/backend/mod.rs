//! Battles that a studio's backend starts. An *assignment* is what it has said about one. It names no player, and is
//! kept until [`ASSIGNMENT_MS`] after its battle's end.

pub(crate) mod commands;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::battles::input::Digest;
use crate::clock::LogTime;
use crate::codec;
use crate::ids::RoomId;
use crate::limits::ASSIGNMENT_MS;
use crate::records::{self, Counter, KeyKind, Records};
use crate::reports::ReportReader as _;
use crate::timers::{self, Timer};

/// Format version of an assignment.
const FORMAT: u8 = 1;

/// The backend's part of a battle's set-up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    /// The hash of the request's idempotency key.
    pub key: Option<Digest>,
    /// The hash of the request, which a retry must repeat.
    pub request: Digest,
    /// The studio's own name for the battle.
    pub reference: Option<Arc<str>>,
    /// Whether strangers find the battle in the lists of running ones.
    pub is_listed: bool,
}

fn room_key(room: RoomId) -> Vec<u8> {
    KeyKind::ASSIGNMENT.key(&[room.as_str().as_bytes()])
}

fn index_key(key: Digest) -> Vec<u8> {
    KeyKind::ASSIGNMENT_KEY.key(&[&key.0])
}

/// A read-only view of the assignments.
#[derive(Clone, Copy)]
pub struct AssignmentsView<'a>(&'a dyn Records);

impl<'a> AssignmentsView<'a> {
    /// Creates a view of these records.
    pub fn new(records: &'a dyn Records) -> Self {
        Self(records)
    }

    /// Returns the number of assignments.
    pub fn count(self) -> u64 {
        self.0.counter(Counter::Assignments)
    }

    /// Returns a battle's assignment, if a backend has started it.
    pub fn get(self, room: RoomId) -> Option<Assignment> {
        let decoded = codec::decode_record(FORMAT, &self.0.get(&room_key(room))?);
        Some(decoded.unwrap_or_else(|error| self.0.unreadable(&error)))
    }

    /// Returns the battle that was started with this idempotency key.
    pub fn by_key(self, key: Digest) -> Option<(RoomId, Assignment)> {
        let room = std::str::from_utf8(&self.0.get(&index_key(key))?).ok()?.parse().ok()?;
        Some((room, self.get(room)?))
    }
}

pub(crate) fn insert(records: &mut dyn Records, room: RoomId, assignment: &Assignment) {
    records.set(room_key(room), Some(codec::encode(FORMAT, assignment).into()));
    if let Some(key) = assignment.key {
        records.set(index_key(key), Some(room.as_str().as_bytes().into()));
    }
    records::count(records, Counter::Assignments, 1);
}

/// Schedules the removal of an ended battle's assignment, if it has one.
pub(crate) fn end(records: &mut dyn Records, room: RoomId, now: LogTime) {
    if records.get(&room_key(room)).is_some() {
        timers::set(records, now.plus_ms(ASSIGNMENT_MS), room, Timer::AssignmentEnd);
    }
}

pub(crate) fn remove(records: &mut dyn Records, room: RoomId) {
    let Some(assignment) = AssignmentsView(records).get(room) else { return };
    assignment.key.into_iter().for_each(|key| records.set(index_key(key), None));
    records.set(room_key(room), None);
    records::count(records, Counter::Assignments, -1);
}
