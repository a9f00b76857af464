//! What is asked about reports and players, and the plain answers: one trait, kept by the cluster's own
//! records (`embedded.rs`) and by the database that keeps the players (`postgres.rs`).

use std::borrow::Cow;
use std::time::Duration;

use serde_json::value::RawValue;
use serverv2_battle::engine::{DISCONNECT, reason_on_wire};
use serverv2_machine::{
    EndReason, Outcome, PlayerId, PlayerStats, ReportDetails, ReportMessages, ReportResult,
    ReportRow, ReportStatistics, Seat, WallTime,
};

use super::rendering::ReportBody;
use crate::records::Answer;

/// How long whoever asks for one report waits for its messages, if the battle has just ended.
pub const RENDER_PATIENCE: Duration = Duration::from_secs(1);
pub const RENDER_POLL: Duration = Duration::from_millis(20);

/// Where reports are read from.
pub trait Reports: Send + Sync {
    /// Reports, the newest first.
    fn page(&self, offset: u64, limit: usize) -> Answer<'_, Page<Report>>;

    /// One report. Waits a little for the messages of a battle that has just ended.
    fn find<'a>(&'a self, id: &'a str) -> Answer<'a, Option<Report>>;

    /// A report with what its battle looked like, if there are messages. If it has changed since it was
    /// found, it is the newer one.
    fn whole(&self, report: Report) -> Answer<'_, (Report, Option<ReportBody>)>;

    /// A player's reports, the newest first.
    fn page_of<'a>(
        &'a self,
        player: &'a str,
        offset: u64,
        limit: usize,
    ) -> Answer<'a, Page<PlayerReport>>;

    /// What a player's battles came to, if he has fought any.
    fn stats<'a>(&'a self, player: &'a str) -> Answer<'a, Option<PlayerStats>>;

    /// Numbers of all ended battles. Days are counted from 1970-01-01; a database has its own date.
    fn statistics(&self, today: u32) -> Answer<'_, ReportStatistics>;

    /// Players whose names contain this.
    fn search<'a>(&'a self, term: &'a str, limit: usize) -> Answer<'a, Vec<FoundPlayer>>;
}

/// One side of a reported battle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Side {
    /// Who.
    pub player: String,
    /// His name then.
    pub name: String,
}

/// How a reported battle ended, in the words of contract 6.2.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct End {
    pub at: WallTime,
    pub seconds: u32,
}

/// A report without its messages.
#[derive(Clone, Debug)]
pub struct Report {
    /// Its public id.
    pub id: String,
    /// A, then B.
    pub sides: [Side; 2],
    /// When the room was made.
    pub started: WallTime,
    /// When the report was made.
    pub created: WallTime,
    /// `None` while it runs.
    pub end: Option<End>,
    /// `player_a_wins`, `player_b_wins`, `draw` or `abandoned`; the last also while it runs.
    pub result: Cow<'static, str>,
    /// `all_pet_fainted`, `surrender`, `timeout`, the rules' own word, or `disconnect`, which it also is while it runs.
    pub reason: Cow<'static, str>,
    /// 0 for A, 1 for B.
    pub winner: Option<usize>,
    /// What else there is to say of it.
    pub metadata: Metadata,
}

/// See [`Report`].
#[derive(Clone, Debug)]
pub enum Metadata {
    /// Of a report of ours.
    Ours {
        /// The battle's room.
        room: String,
        /// The reason as players got it, where the `end_reason` column has no such word.
        true_reason: Option<String>,
        /// Why there are no messages, or not yet.
        without_messages: Option<String>,
    },
    /// A JSON value as it is stored.
    Stored(Box<RawValue>),
}

/// What a report says in place of messages if a studio's own rules ended the battle by failing.
pub fn rules_failed(fault: &str) -> String {
    format!("the rules failed: {fault}")
}

/// The words that the `end_reason` column of the existing database accepts.
const COLUMN_WORDS: [&str; 4] = ["all_pet_fainted", "surrender", "timeout", DISCONNECT];

/// Why a battle is over: a word of contract 6.2, or the rules' own.
pub fn end_reason(reason: EndReason, details: &ReportDetails) -> Cow<'static, str> {
    match (reason, &details.reason) {
        (EndReason::Rules, Some(word)) => word.replace('\0', "\u{fffd}").into(),
        // Below behaviour level 7 the rules' word was not kept.
        (EndReason::AllPetFainted | EndReason::Rules, _) => "all_pet_fainted".into(),
        (EndReason::Surrender, _) if details.disconnected => DISCONNECT.into(),
        (EndReason::Surrender, _) => "surrender".into(),
        (EndReason::TotalTimeTimeout, _) => "timeout".into(),
    }
}

impl Report {
    /// The nearest word to its reason that the `end_reason` column accepts.
    pub(crate) fn reason_in_column(&self) -> &'static str {
        COLUMN_WORDS.into_iter().find(|word| *word == self.reason).unwrap_or(COLUMN_WORDS[0])
    }

    /// The reason of a database row: the rules' own word if the column only has the nearest one.
    pub(crate) fn reason_from_column(column: String, beside: Option<String>) -> String {
        beside.filter(|_| column == COLUMN_WORDS[0]).unwrap_or(column)
    }

    /// The report of a row in the cluster's records.
    pub(crate) fn of(row: &ReportRow, details: &ReportDetails) -> Self {
        let (result, reason, winner) = match row.end.map(|end| end.result) {
            Some(ReportResult::Played(outcome)) => (
                match outcome.winner {
                    Some(Seat::A) => "player_a_wins",
                    Some(Seat::B) => "player_b_wins",
                    None => "draw",
                },
                end_reason(outcome.reason, details),
                outcome.winner.map(Seat::index),
            ),
            Some(ReportResult::Abandoned { timeout: true }) => {
                ("abandoned", "timeout".into(), None)
            }
            Some(ReportResult::Abandoned { timeout: false }) | None => {
                ("abandoned", DISCONNECT.into(), None)
            }
        };
        let true_reason = match row.end.map(|end| end.result) {
            Some(ReportResult::Played(Outcome {
                reason: it @ EndReason::TotalTimeTimeout,
                ..
            })) => Some(reason_on_wire(it).to_owned()),
            _ => (!COLUMN_WORDS.contains(&&*reason)).then(|| reason.to_string()),
        };
        let [a, b] = row.players;
        let [name_a, name_b] = &row.names;
        let side = |player: PlayerId, name: &str| Side {
            player: player.as_str().to_owned(),
            name: name.to_owned(),
        };
        Self {
            id: row.id().to_string(),
            sides: [side(a, name_a), side(b, name_b)],
            started: row.started,
            created: row.started,
            end: row.end.map(|end| End { at: end.at, seconds: end.seconds }),
            result: result.into(),
            reason,
            winner,
            metadata: Metadata::Ours {
                room: row.room.as_str().to_owned(),
                true_reason,
                without_messages: match row.messages {
                    ReportMessages::Pending | ReportMessages::Missing(_) => {
                        Some(row.messages.to_string())
                    }
                    ReportMessages::None | ReportMessages::Stored(_) => None,
                },
            },
        }
    }
}

/// A report as one of its players sees it.
#[derive(Clone, Debug)]
pub struct PlayerReport {
    /// The report.
    pub report: Report,
    /// Which side he was: 0 for A, 1 for B.
    pub own: usize,
}

/// Some of many.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// In order.
    pub rows: Vec<T>,
    /// Of how many.
    pub total: u64,
}

/// A player who was found, with what his battles came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundPlayer {
    pub id: String,
    pub name: String,
    pub stats: PlayerStats,
}
