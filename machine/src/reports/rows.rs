//! Stored report types: a battle's report, each player's report index, and pending reports.
//!
//! Each stored value starts with its format version. Fields and variants never change once released.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha1::{Digest as _, Sha1};

use crate::battles::input::Digest;
use crate::battles::outcome::{Outcome, Score};
use crate::clock::{LogTime, WallTime};
use crate::codec::Added;
use crate::ids::{NodeId, PlayerId, RoomId, RuleSetId};
use crate::levels::TABLES_LEVEL;
use crate::seats::{PerSeat, Seats};

/// Format version of all values in this file.
pub(super) const ROW_FORMAT: u8 = 1;

/// UUID namespace for report ids.
const NAMESPACE: [u8; 16] = *b"serverv2-reports";

/// A report's public id: a version 5 UUID derived from the room id. Storing a room's report again therefore finds the
/// existing one, in any store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReportId(pub [u8; 16]);

impl ReportId {
    /// Returns the id of this room's report.
    pub fn for_room(room: RoomId) -> Self {
        Self(uuid_v5(&NAMESPACE, room.as_str().as_bytes()))
    }

    /// Parses a UUID in its usual hyphenated form.
    pub fn parse(text: &str) -> Option<Self> {
        let mut id = [0; 16];
        let groups: Vec<&str> = text.split('-').collect();
        let is_well_formed = groups.iter().map(|group| group.len()).eq([8, 4, 4, 4, 12]);
        let digits = groups.concat();
        if !is_well_formed || !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return None;
        }
        for (at, byte) in id.iter_mut().enumerate() {
            *byte = u8::from_str_radix(&digits[2 * at..2 * at + 2], 16).ok()?;
        }
        Some(Self(id))
    }
}

impl fmt::Display for ReportId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, byte) in self.0.iter().enumerate() {
            if matches!(at, 4 | 6 | 8 | 10) {
                f.write_str("-")?;
            }
            write!(f, "{byte:02x}")?;
        }
        Ok(())
    }
}

fn uuid_v5(namespace: &[u8; 16], name: &[u8]) -> [u8; 16] {
    let hash = Sha1::new().chain_update(namespace).chain_update(name).finalize();
    let mut id = [0; 16];
    id.copy_from_slice(&hash[..16]);
    id[6] = id[6] & 0x0f | 0x50;
    id[8] = id[8] & 0x3f | 0x80;
    id
}

/// Display name of erased players.
pub const ERASED_NAME: &str = "已注销玩家";

/// End reason of a battle that was aborted because its scripted rules failed.
pub const RULES_FAILED: &str = "rules_failed";

/// The report of one battle, without its messages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportRow {
    /// The room that held the battle.
    pub room: RoomId,
    /// The players.
    pub players: Seats<PlayerId>,
    /// The players' names at the time of pairing.
    pub names: Seats<Arc<str>>,
    /// Wall time at which the room was created, for display.
    pub started: WallTime,
    /// Log time at which the room was created, used to measure age.
    pub opened: LogTime,
    /// The report's per-player sequence numbers.
    pub(crate) numbers: PerSeat<u64>,
    /// `None` while the battle runs.
    pub end: Option<ReportEnd>,
    /// Status of the report's messages.
    pub messages: ReportMessages,
    /// Whether strangers do not find the report in lists.
    pub is_unlisted: Added<bool, TABLES_LEVEL>,
    /// Running totals of the unlisted reports before this one: in the list of all, and in each seat's player's. They
    /// make the n-th listed report a binary search.
    pub(crate) unlisted_before: Added<(u64, PerSeat<u64>), TABLES_LEVEL>,
}

impl ReportRow {
    /// Returns the report's public id.
    pub fn id(&self) -> ReportId {
        ReportId::for_room(self.room)
    }

    /// Returns the running total of unlisted reports up to and including this one, in a player's list or in that of all.
    pub(super) fn unlisted_total(&self, list: Option<PlayerId>) -> u64 {
        let (all, by_seat) = *self.unlisted_before;
        let seat = list.and_then(|player| self.players.find(|it| *it == player));
        seat.map_or(all, |seat| by_seat[seat]).saturating_add((*self.is_unlisted).into())
    }

    /// Replaces a player with the placeholder for their seat.
    pub fn anonymise(&mut self, player: PlayerId) {
        let seats = self.players.seats().zip(self.players.iter_mut().zip(self.names.iter_mut()));
        for (seat, (id, name)) in seats.filter(|(_, (id, _))| **id == player) {
            (*id, *name) = (PlayerId::erased(seat), ERASED_NAME.into());
        }
    }

    /// Builds the report's end for a battle that ends at this time.
    pub(crate) fn end_at(&self, now: LogTime, wall: WallTime, result: ReportResult) -> ReportEnd {
        let seconds = (now.ms_since(self.opened).saturating_add(500) / 1_000).max(1);
        // The existing database column is a signed 32-bit integer.
        let seconds = u32::try_from(seconds).unwrap_or(u32::MAX).min(i32::MAX as u32);
        ReportEnd { at: wall.max(self.started), seconds, result }
    }
}

/// Details of an ended battle for which [`ReportRow`] has no field. Stored from feature level 7 on, unless empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportDetails {
    /// The rule set of a scripted battle, which its rules need for a replay, and of any battle outside the first game.
    pub rule_set: Option<RuleSetId>,
    /// Whether the loser disconnected and did not return. The outcome records this as a surrender.
    pub disconnected: bool,
    /// The end reason that the rules gave.
    pub reason: Option<Arc<str>>,
}

/// The end of a reported battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportEnd {
    /// Wall time of the end, for display. Never before the start, even with clock skew.
    pub at: WallTime,
    /// Duration, rounded and at least 1 (docs/protocol §6.1).
    pub seconds: u32,
    /// The battle's result.
    pub result: ReportResult,
}

/// Result of a reported battle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReportResult {
    /// The battle was completed.
    Played(Outcome),
    /// The battle was aborted.
    Abandoned {
        /// Whether it exceeded the maximum age. Otherwise it could not be continued.
        timeout: bool,
    },
}

/// Status of a report's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReportMessages {
    /// No messages: the battle is running or was aborted.
    None,
    /// The battle is waiting to be replayed to render its messages.
    Pending,
    /// The messages are stored, with this size in bytes.
    Stored(u32),
    /// The messages are permanently missing.
    Missing(MissingReason),
    /// The messages are rendered when they are first read.
    Deferred,
}

impl fmt::Display for ReportMessages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("none"),
            Self::Pending => f.write_str("pending"),
            Self::Deferred => f.write_str("deferred"),
            Self::Stored(bytes) => write!(f, "{bytes} bytes"),
            Self::Missing(reason) => write!(f, "missing: {reason}"),
        }
    }
}

/// Reason for which a report has no messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MissingReason {
    /// The backlog of pending reports was full when the battle ended.
    TooManyPending,
    /// The battle or its rendered messages are too large.
    TooLarge,
    /// The replay failed or produced different messages from the original battle.
    ReplayFailed,
    /// One of the players was erased.
    PlayerErased,
}

impl fmt::Display for MissingReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TooManyPending => "too many pending",
            Self::TooLarge => "too large",
            Self::ReplayFailed => "replay failed",
            Self::PlayerErased => "a player was erased",
        })
    }
}

/// A player's battle statistics (docs/protocol §6.2, `player_stats`). They outlive the reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlayerStats {
    /// Battles won.
    pub wins: u64,
    /// Battles lost.
    pub losses: u64,
    /// Battles drawn.
    pub draws: u64,
    /// Wall time at which the last battle ended.
    pub updated: WallTime,
}

impl PlayerStats {
    /// Returns the number of completed battles.
    pub fn battles(&self) -> u64 {
        self.wins.saturating_add(self.losses).saturating_add(self.draws)
    }

    pub(crate) fn record(&mut self, score: Score, at: WallTime) {
        let counter = match score {
            Score::Drew => &mut self.draws,
            Score::Won => &mut self.wins,
            Score::Lost => &mut self.losses,
        };
        *counter = counter.saturating_add(1);
        self.updated = self.updated.max(at);
    }
}

/// Index of one player's reports. They are numbered consecutively from 0 and deleted oldest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PlayerReportIndex {
    /// Number of the oldest stored report.
    pub(super) first: u64,
    /// Number of the next report.
    pub(super) next: u64,
    /// Number of stored reports of ended battles, in seat A and in seat B, which the statistics count apart.
    pub(super) ended: [u64; 2],
    /// `None` until the player has completed a battle.
    pub(crate) stats: Option<PlayerStats>,
}

/// An ended battle that is waiting to be replayed. Its set-up and inputs are stored separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingReport {
    /// The battle's room.
    pub room: RoomId,
    /// The battle's coordinator. It has already run the battle, so it is the first to render it.
    pub coordinator: NodeId,
    /// Log time at which the report became pending.
    pub since: LogTime,
    /// Digest of all events. The replay must produce the same one.
    pub digest: Digest,
    pub(super) bytes: u32,
}

impl PendingReport {
    /// Creates a pending report with no set-up or inputs stored yet.
    pub fn new(room: RoomId, coordinator: NodeId, since: LogTime, digest: Digest) -> Self {
        Self { room, coordinator, since, digest, bytes: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_ids_are_v5_uuids_and_round_trip() {
        // RFC 9562, A.4.
        let dns = ReportId::parse("6ba7b810-9dad-11d1-80b4-00c04fd430c8").unwrap();
        let known = ReportId(uuid_v5(&dns.0, b"www.example.com"));
        assert_eq!(known.to_string(), "2ed6657d-e927-568b-95e1-2665a8aea6a2");
        let id = ReportId::for_room("room-________________".parse().unwrap());
        assert_eq!(ReportId::parse(&id.to_string()), Some(id));
        let invalid =
            ["", "x", "2ed6657de927568b95e12665a8aea6a2", "ééééééé0-9dad-11d1-80b4-00c04fd430c8"];
        for text in invalid {
            assert_eq!(ReportId::parse(text), None, "{text}");
        }
    }
}
