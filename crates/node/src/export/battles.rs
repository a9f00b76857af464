//! Streams a player's battles as the last part of their data export.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use axum::body::Bytes;
use serde::Serialize;
use serde_json::value::RawValue;
use serverv2_base::text::time::iso_timestamp;
use serverv2_battle::recording::Reader;
use serverv2_battle::results::WireResult;
use serverv2_machine::{PlayerId, ResultRecord, ResultsView};
use serverv2_stores::accounts::StoreError;
use serverv2_stores::reports::{Listing, Report};
use utoipa::ToSchema;

use super::{App, OwnBattle};

/// Number of battles read per page.
const BATTLES_PAGE: usize = 20;

/// The result of one of a player's battles.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct OwnResult {
    room_id: String,
    game: String,
    #[serde(flatten)]
    result: WireResult,
}

/// Returns a player's results. Each is read by itself, so that the state is never locked for long.
pub(super) fn results(app: &App, player: PlayerId) -> Vec<OwnResult> {
    let own = app.cluster.read(|_, it| ResultsView::new(it).of_player(player).collect::<Vec<_>>());
    let read = |at| app.cluster.read(|_, records| ResultsView::new(records).at(at)).value;
    let records = own.value.into_iter().filter_map(read);
    let game = |it: &ResultRecord| {
        app.cluster.read(|machine, _| machine.game_id(it.rule_set.as_ref())).value.to_string()
    };
    let result = |it: ResultRecord| OwnResult {
        room_id: it.room.to_string(),
        game: game(&it),
        result: (&it).into(),
    };
    records.map(result).collect()
}

/// The state of an export, which reads a player's battles as it streams them.
pub(super) struct BattleExport {
    app: Arc<App>,
    player: String,
    /// The start of the document, until it has been sent.
    prefix: Option<Bytes>,
    page: VecDeque<Report>,
    /// IDs of the battles already sent, because new battles shift the pages.
    sent: HashSet<String>,
    /// Offset of the next page, or `u64::MAX` once the end of the document has been sent.
    offset: u64,
}

impl BattleExport {
    /// Starts an export. `prefix` is the document up to the opening bracket of the list of battles.
    pub(super) fn new(app: Arc<App>, player: String, prefix: Bytes) -> Self {
        Self {
            app,
            player,
            prefix: Some(prefix),
            page: VecDeque::new(),
            sent: HashSet::new(),
            offset: 0,
        }
    }

    /// Returns the next chunk of the document, or `None` after its end.
    pub(super) async fn next_chunk(&mut self) -> Result<Option<Bytes>, StoreError> {
        if let Some(prefix) = self.prefix.take() {
            return Ok(Some(prefix));
        }
        loop {
            if self.page.is_empty() {
                if self.offset == u64::MAX {
                    return Ok(None);
                }
                let store = &self.app.reports.store;
                let page =
                    store.page_of(Listing::All, &self.player, self.offset, BATTLES_PAGE).await?;
                if page.rows.is_empty() {
                    self.offset = u64::MAX;
                    return Ok(Some(Bytes::from_static(b"]}\n")));
                }
                self.offset += page.rows.len() as u64;
                self.page = page.rows.into_iter().map(|own| own.report).collect();
            }
            let Some(report) = self.page.pop_front() else { continue };
            if self.sent.contains(&report.id) {
                continue;
            }
            let comma = if self.sent.is_empty() { "\n" } else { ",\n" };
            self.sent.insert(report.id.clone());
            let reader = self.player.parse().map_or(Reader::Anybody, Reader::Player);
            let (report, body) = self.app.reports.store.read(report, reader, None).await?;
            let battle = own_battle(&self.app, report, body.map(|body| body.messages));
            let text = serde_json::to_string(&battle).map_err(|_| StoreError::Failed)?;
            return Ok(Some(Bytes::from(format!("{comma}{text}"))));
        }
    }
}

fn own_battle(app: &App, report: Report, messages: Option<Box<RawValue>>) -> OwnBattle {
    let game = app.reports.game_of(&report).to_string();
    let Report { id, sides, started, end, result, reason, .. } = report;
    let [a, b] = sides;
    // The stored result of a running battle is the one that it gets if it never ends.
    let has_ended = end.is_some();
    OwnBattle {
        battle_id: id,
        game,
        started_at: iso_timestamp(started),
        ended_at: end.map(|end| iso_timestamp(end.at)),
        player_ids: [a.player, b.player],
        player_names: [a.name, b.name],
        result: if has_ended { result.into_owned() } else { "running".to_owned() },
        reason: has_ended.then(|| reason.into_owned()),
        messages,
    }
}
