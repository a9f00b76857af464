//! Queries for reports and players, and their result types. The trait is implemented by the embedded records
//! (`embedded.rs`) and by the players' database (`postgres.rs`).

use std::borrow::Cow;
use std::time::Duration;

use serde_json::value::RawValue;
use serverv2_battle::engine::{DISCONNECT, reason_on_wire};
use serverv2_machine::{
    ABORTED, BattleResult, EXPIRED, EndReason, FinalResult, GameId, Outcome, PlayerId, PlayerStats,
    RULES_FAILED, ReportDetails, ReportMessages, ReportResult, ReportRow, ReportStatistics,
    ResultRecord, RoomId, RuleSetId, Score, Seat, Seats, Standing, WallTime,
};
use tokio::time::Instant;

use super::rendering::ReportBody;
use crate::accounts::StoreFuture;
use serverv2_machine::UNDECIDED;

/// How long a request for one report waits for its messages if the battle has just ended.
pub const RENDER_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval at which a waiting request checks whether the report's messages are ready.
pub const RENDER_POLL: Duration = Duration::from_millis(20);

/// The reports that a list has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listing {
    /// All of them, for their own player, the backend or an operator.
    All,
    /// Those that strangers may find.
    Public,
}

/// Read access to battle reports.
pub trait Reports: Send + Sync {
    /// Returns a page of reports, newest first.
    fn page(&self, listing: Listing, offset: u64, limit: usize) -> StoreFuture<'_, Page<Report>>;

    /// Returns one report. Waits briefly for the messages of a battle that has just ended.
    fn find<'a>(&'a self, id: &'a str) -> StoreFuture<'a, Option<Report>>;

    /// Returns a report with its messages and final state as they are stored, if it has any. Routes use `read` instead.
    /// If the report has changed since it was found, returns the newer version. A deferred report is rendered now, and
    /// counts as pending if that is not done by the deadline.
    fn with_body(
        &self,
        report: Report,
        deadline: Option<Instant>,
    ) -> StoreFuture<'_, (Report, Option<ReportBody>)>;

    /// Returns a page of a player's reports, newest first.
    fn page_of<'a>(
        &'a self,
        listing: Listing,
        player: &'a str,
        offset: u64,
        limit: usize,
    ) -> StoreFuture<'a, Page<PlayerReport>>;

    /// Returns a player's battle statistics, if they have played.
    fn stats<'a>(&'a self, player: &'a str) -> StoreFuture<'a, Option<PlayerStats>>;

    /// Returns statistics over all ended battles. `today` is in days since 1970-01-01; a database uses its own date.
    fn statistics(&self, today: u32) -> StoreFuture<'_, ReportStatistics>;

    /// Returns up to `limit` players who have exactly this name, including letter case.
    fn named<'a>(&'a self, name: &'a str, limit: usize) -> StoreFuture<'a, Vec<PlayerId>>;

    /// Returns the first page of the players whose name contains `term`.
    fn search<'a>(&'a self, term: &'a str, limit: usize) -> StoreFuture<'a, Page<FoundPlayer>>;
}

/// One side of a reported battle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportSide {
    /// The player's ID.
    pub player: String,
    /// The player's name at the time of the battle.
    pub name: String,
}

/// One seat of a reported battle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportSeat {
    /// The player.
    pub side: ReportSide,
    /// `None` while the battle runs, or if it was aborted.
    pub standing: Option<Standing>,
}

/// The name of the opponent in a solo battle.
const NOBODY_NAME: &str = "-";

/// Returns the two players that the released columns have: the best placed of more, or a placeholder for a missing one.
fn released_sides(seats: &[ReportSeat]) -> [usize; 2] {
    let mut order: Vec<usize> = (0..seats.len().max(2)).collect();
    if seats.len() > 2 {
        order.sort_by_key(|at| seats[*at].standing.map(|it| it.place));
    }
    [order[0], order[1]]
}

/// The end time and duration of a reported battle (docs/protocol §6.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportEndTime {
    /// Wall-clock time at which the battle ended.
    pub at: WallTime,
    /// Duration of the battle, in seconds.
    pub seconds: u32,
}

/// A report without its messages.
#[derive(Clone, Debug)]
pub struct Report {
    /// The report's public ID.
    pub id: String,
    /// The battle's game, unless that is the cluster's first.
    pub(crate) game: Option<GameId>,
    /// Seat A, then seat B. Of more seats, the two best placed. A solo battle has a placeholder.
    pub sides: [ReportSide; 2],
    /// All seats. Empty if the battle had two, and `sides` and `winner` say everything.
    pub seats: Vec<ReportSeat>,
    /// Creation time of the room.
    pub started: WallTime,
    /// Creation time of the report.
    pub created: WallTime,
    /// `None` while the battle is running.
    pub end: Option<ReportEndTime>,
    /// `player_a_wins`, `player_b_wins`, `draw` or `abandoned`. A running battle also has `abandoned`.
    pub result: Cow<'static, str>,
    /// `all_pet_fainted`, `surrender`, `timeout`, `disconnect`, `rules_failed` or a reason defined by the rules. A
    /// running battle has `disconnect`.
    pub reason: Cow<'static, str>,
    /// 0 for A, 1 for B.
    pub winner: Option<usize>,
    /// Additional information about the report.
    pub metadata: ReportMetadata,
}

/// The metadata of a [`Report`].
#[derive(Clone, Debug)]
pub enum ReportMetadata {
    /// Metadata of a report in the cluster's records.
    Embedded {
        /// The battle's room.
        room: String,
        /// The end reason that the players received, if the `end_reason` column cannot represent it.
        true_reason: Option<String>,
        /// The reason why the messages are missing or pending.
        without_messages: Option<String>,
    },
    /// JSON as stored in the database.
    Stored(Box<RawValue>),
}

/// The start of [`rules_failed`], and all that the public gets of it.
pub(super) const FAILED_RULES: &str = "the rules failed";

/// Returns the text that a report has instead of messages if an error in the scripted rules ended the battle.
pub fn rules_failed(error: &str) -> String {
    format!("{FAILED_RULES}: {error}")
}

/// The values that the `end_reason` column of the Node server's database accepts.
const END_REASON_VALUES: [&str; 4] = ["all_pet_fainted", "surrender", "timeout", DISCONNECT];

/// Returns a battle's end reason: a value from docs/protocol §6.2, or one defined by the rules.
fn end_reason(reason: EndReason, details: &ReportDetails) -> Cow<'static, str> {
    match (reason, &details.reason) {
        (EndReason::Rules, Some(value)) => value.replace('\0', "\u{fffd}").into(),
        // The oldest reports lack the rules' reason.
        (EndReason::AllPetFainted | EndReason::Rules, _) => "all_pet_fainted".into(),
        (EndReason::Surrender, _) if details.disconnected => DISCONNECT.into(),
        (EndReason::Surrender, _) => "surrender".into(),
        (EndReason::TotalTimeTimeout, _) => "timeout".into(),
        (EndReason::Undecided, _) => UNDECIDED.into(),
    }
}

/// The `battle_result` of an aborted battle, and the reasons that it can have besides those of the Node server.
const ABANDONED: &str = "abandoned";
const ABORT_REASONS: [&str; 3] = [ABORTED, EXPIRED, RULES_FAILED];

fn abort_in_column(reason: &str) -> &'static str {
    if reason == EXPIRED { "timeout" } else { DISCONNECT }
}

/// Converts a report's `battle_result` and actual reason.
pub(crate) fn final_result(
    room: RoomId,
    (result, reason): (&str, &str),
    seats: &[ReportSeat],
) -> FinalResult {
    let is_aborted = result == ABANDONED;
    let reason = match reason {
        "timeout" if is_aborted => EXPIRED,
        DISCONNECT if is_aborted => ABORTED,
        other => other,
    };
    let winner = ["player_a_wins", "player_b_wins"].iter().position(|it| *it == result);
    let cause = if reason == UNDECIDED && result == "draw" {
        EndReason::Undecided
    } else {
        EndReason::Rules
    };
    let outcome = match Seats::new(seats.iter().filter_map(|it| it.standing).collect()) {
        Some(standings) => Outcome::with_standings(&standings, cause),
        None => Outcome::new(2, winner.map(|at| Seat::ALL[at]), cause),
    };
    FinalResult { room, outcome: (!is_aborted).then_some(outcome), reason: reason.into() }
}

impl Report {
    /// Returns what a result tells of a battle whose report is not stored.
    pub fn from_result(result: &ResultRecord) -> Self {
        let (row, details) = result.to_report();
        let mut report = Self::from_row(&row, &details);
        if let ReportMetadata::Embedded { without_messages, .. } = &mut report.metadata {
            *without_messages = Some("no report is stored".to_owned());
        }
        report
    }

    /// Returns the players, in the order of their seats.
    pub fn players(&self) -> Vec<&ReportSide> {
        match self.seats.is_empty() {
            true => self.sides.iter().collect(),
            false => self.seats.iter().map(|seat| &seat.side).collect(),
        }
    }

    /// Returns the closest value to the end reason that the `end_reason` column accepts.
    pub(crate) fn reason_in_column(&self) -> &'static str {
        let fallback = if self.result == ABANDONED {
            abort_in_column(&self.reason)
        } else {
            END_REASON_VALUES[0]
        };
        END_REASON_VALUES.into_iter().find(|value| *value == self.reason).unwrap_or(fallback)
    }

    /// Returns the end reason of a database row, preferring the actual reason if the column holds only a fallback.
    pub(crate) fn reason_from_column(column: String, in_metadata: Option<String>) -> String {
        in_metadata
            .filter(|reason| column == END_REASON_VALUES[0] || ABORT_REASONS.contains(&&**reason))
            .unwrap_or(column)
    }

    /// Derives the result of an ended battle that has no result record.
    pub fn released_result(&self, room: RoomId) -> Option<ResultRecord> {
        let true_reason = match &self.metadata {
            ReportMetadata::Embedded { true_reason, .. } => true_reason.clone(),
            ReportMetadata::Stored(stored) => {
                let stored: serde_json::Value =
                    serde_json::from_str(stored.get()).unwrap_or_default();
                stored["endReason"].as_str().map(str::to_owned)
            }
        };
        let reason = true_reason.as_deref().unwrap_or(&self.reason);
        let FinalResult { outcome, reason, .. } =
            final_result(room, (&self.result, reason), &self.seats);
        let players = self.players();
        let ids =
            Seats::new(players.iter().map(|it| it.player.parse().ok()).collect::<Option<_>>()?)?;
        let told = BattleResult { outcome, reason: Some(reason) };
        let mut record = ResultRecord::derived(room, &ids, &told, self.end.as_ref()?.at);
        record
            .seats
            .iter_mut()
            .zip(players)
            .for_each(|(seat, it)| seat.name = it.name.as_str().into());
        Some(ResultRecord { started: self.started, ..record })
    }

    /// Builds a report from a row in the cluster's records.
    pub(crate) fn from_row(row: &ReportRow, details: &ReportDetails) -> Self {
        let outcome = match row.end.map(|end| end.result) {
            Some(ReportResult::Played(outcome)) => Some(outcome),
            _ => None,
        };
        let mut standings = outcome.iter().flat_map(Outcome::standings).map(|(_, it)| it);
        let seat = |(player, name): (&PlayerId, &std::sync::Arc<str>)| ReportSeat {
            side: ReportSide { player: player.to_string(), name: name.to_string() },
            standing: standings.next(),
        };
        let mut seats: Vec<_> = row.players.iter().zip(&row.names).map(seat).collect();
        let shown = released_sides(&seats);
        let sides = [0, 1].map(|column| match seats.get(shown[column]) {
            None => {
                ReportSide { player: PlayerId::NOBODY.to_string(), name: NOBODY_NAME.to_owned() }
            }
            // The columns cannot have the same id, as several erased players may.
            Some(ReportSeat { side, .. }) if row.players.as_slice()[shown[column]].is_erased() => {
                ReportSide { player: PlayerId::PLACEHOLDERS[column].to_string(), ..side.clone() }
            }
            Some(seat) => seat.side.clone(),
        });
        if seats.len() == 2 && outcome.is_none_or(Outcome::is_duel) {
            seats.clear();
        }
        let (result, reason, winner) = match row.end.map(|end| end.result) {
            Some(ReportResult::Played(outcome)) => {
                let winner = outcome
                    .sole_winner()
                    .and_then(|seat| shown.iter().position(|at| *at == seat.index()));
                let result = winner.map_or("draw", |side| ["player_a_wins", "player_b_wins"][side]);
                (result, end_reason(outcome.reason, details), winner)
            }
            other => {
                let is_timeout = other == Some(ReportResult::Abandoned { timeout: true });
                let named =
                    ABORT_REASONS.into_iter().find(|it| details.reason.as_deref() == Some(it));
                (
                    ABANDONED,
                    named.unwrap_or(if is_timeout { "timeout" } else { DISCONNECT }).into(),
                    None,
                )
            }
        };
        let true_reason = match row.end.map(|end| end.result) {
            Some(ReportResult::Played(Outcome {
                reason: it @ EndReason::TotalTimeTimeout,
                ..
            })) => Some(reason_on_wire(it).to_owned()),
            _ => (!END_REASON_VALUES.contains(&&*reason)).then(|| reason.to_string()),
        };
        Self {
            id: row.id().to_string(),
            game: details.rule_set.as_ref().and_then(RuleSetId::named_game),
            sides,
            seats,
            started: row.started,
            created: row.started,
            end: row.end.map(|end| ReportEndTime { at: end.at, seconds: end.seconds }),
            result: result.into(),
            reason,
            winner,
            metadata: ReportMetadata::Embedded {
                room: row.room.as_str().to_owned(),
                true_reason,
                without_messages: match row.messages {
                    ReportMessages::Pending | ReportMessages::Missing(_) => {
                        Some(row.messages.to_string())
                    }
                    ReportMessages::None | ReportMessages::Stored(_) | ReportMessages::Deferred => {
                        None
                    }
                },
            },
        }
    }
}

/// A report from the point of view of one of its players.
#[derive(Clone, Debug)]
pub struct PlayerReport {
    /// The report.
    pub report: Report,
    /// The player's index in [`Report::players`].
    pub own_seat: usize,
}

impl PlayerReport {
    pub(super) fn new(report: Report, player: &str) -> Self {
        let own_seat =
            report.players().iter().position(|it| it.player == player).unwrap_or_default();
        Self { report, own_seat }
    }

    /// Returns the other player, or the best placed of several.
    pub fn opponent(&self) -> &ReportSide {
        let [a, b] = &self.report.sides;
        if self.report.players()[self.own_seat].player == a.player { b } else { a }
    }

    /// Returns whether the player has won, unless the battle was a draw or has no result.
    pub fn is_winner(&self) -> Option<bool> {
        match self.report.seats.get(self.own_seat) {
            Some(seat) => seat
                .standing
                .map(|it| it.score)
                .filter(|it| *it != Score::Drew)
                .map(|it| it == Score::Won),
            None => self.report.winner.map(|winner| winner == self.own_seat),
        }
    }
}

/// One page of results.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// The rows of this page, in order.
    pub rows: Vec<T>,
    /// Total number of rows on all pages.
    pub total: u64,
}

/// A player search result, with the player's battle statistics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundPlayer {
    /// The player's id.
    pub id: String,
    /// The player's name.
    pub name: String,
    /// The player's battle statistics.
    pub stats: PlayerStats,
}
