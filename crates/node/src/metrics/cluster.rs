//! Metrics of the replicated state that alerts depend on: the cluster-wide limits, and whether battles can start.

use std::collections::BTreeSet;
use std::fmt;

use serverv2_machine::{
    AssetsView, AssignmentsView, BansView, Checkpoint, CorrespondenceView, Machine, MatchBudget,
    MatchTotal, MatchesView, PacksView, Records, ReportsView, ResultsView, StoredPack, WaitReason,
    WebhooksView, limits,
};

use super::games::{self, GameActivity};
use super::names;
use super::page::MetricsPage;

/// Number of tickets, oldest first, that are checked for a stall. A check may search the queue, and a stall affects the
/// oldest tickets too.
const TICKETS_CHECKED: usize = 16;

/// A resource with a cluster-wide limit: its name, the amount in use, and the limit.
type Capacity = (&'static str, u64, u64);

/// Values from the state machine for one scrape.
#[derive(Debug)]
pub(super) struct StateSample {
    capacities: Vec<Capacity>,
    games: Vec<GameActivity>,
    stalled_ms: u64,
    reports_pending: u64,
    results_pending: u64,
    /// Age of the oldest undelivered webhook, and the number of dropped ones.
    webhooks: (u64, u64),
}

impl StateSample {
    /// Reads the values. `members` is the size of the membership, and `now_ms` is the Unix time.
    pub(super) fn take(
        machine: &Machine,
        records: &dyn Records,
        members: usize,
        budget: MatchBudget,
        now_ms: u64,
    ) -> Self {
        let webhooks = WebhooksView::new(records);
        let oldest = webhooks.list(0, 1).pop().map(|(_, it)| now_ms.saturating_sub(it.times().1.0));
        let results = ResultsView::new(records);
        Self {
            results_pending: match machine.uses_external_database() {
                true => results.numbers().end.saturating_sub(results.first_unstored()),
                false => 0,
            },
            webhooks: (oldest.unwrap_or(0), webhooks.dropped()),
            capacities: capacities(machine, records, members, budget),
            games: GameActivity::all(machine, records),
            stalled_ms: stalled_since(machine, records).map_or(0, |at| now_ms.saturating_sub(at)),
            reports_pending: ReportsView::new(records).pending_count().0,
        }
    }

    /// Writes the metrics.
    pub(super) fn write(&self, page: &mut MetricsPage<'_>) -> fmt::Result {
        let all = || self.capacities.iter().copied();
        page.gauges(names::CAPACITY_USED, "resource", all().map(|(name, used, _)| (name, used)))?;
        page.gauges(names::CAPACITY_MAX, "resource", all().map(|(name, _, max)| (name, max)))?;
        let has_pack = self.games.iter().any(|it| it.game.is_default && it.is_playable);
        page.gauge(names::HAS_PACK, u64::from(has_pack))?;
        games::write(&self.games, page)?;
        page.gauge(names::QUEUE_STALLED, self.stalled_ms as f64 / 1_000.0)?;
        page.gauge(names::WEBHOOK_DELAY, self.webhooks.0 as f64 / 1_000.0)?;
        page.counter(names::WEBHOOKS_DROPPED, self.webhooks.1)?;
        page.gauge(names::RESULTS_PENDING, self.results_pending)?;
        page.gauge(names::REPORTS_PENDING, self.reports_pending)
    }
}

/// Returns every cluster-wide limit at which a request is refused or data is lost. Caches, which evict their oldest
/// entry without harm, are left out.
fn capacities(
    machine: &Machine,
    records: &dyn Records,
    members: usize,
    budget: MatchBudget,
) -> Vec<Capacity> {
    let (counts, reports) = (machine.counts(), ReportsView::new(records));
    let (codes, code_windows) = machine.code_counts();
    let (pending, pending_bytes) = reports.pending_count();
    // With a database, the state machine holds a report only until it is written there.
    let (stored, unwritten) =
        if machine.uses_external_database() { (0, pending) } else { (reports.count(), 0) };
    let capacity = |name: &'static str, used: usize, max: usize| (name, used as u64, max as u64);
    let (played, stored_packs): (Vec<_>, Vec<_>) =
        PacksView::new(records).list().into_iter().partition(|it| it.has_correspondence);
    let largest_game = machine.games().map(|it| MatchTotal::Game(&it.id).read(records)).max();
    vec![
        ("players", records.player_count(), limits::PLAYERS_MAX),
        capacity("sessions", machine.session_count(), limits::SESSIONS_MAX),
        capacity("tickets", counts.tickets, limits::TICKETS_MAX),
        capacity("rooms", counts.rooms, limits::ROOMS_MAX),
        capacity("private_rooms", machine.private_room_count(), limits::PRIVATE_ROOMS_MAX),
        ("checkpoint_bytes", Checkpoint::total_bytes(records), limits::CHECKPOINTS_BYTES_MAX),
        ("reports", stored, limits::REPORTS_MAX),
        ("pending_reports", pending, limits::PENDING_REPORTS_WIDE_MAX),
        ("pending_report_bytes", pending_bytes, limits::PENDING_BYTES_WIDE_MAX),
        ("unwritten_reports", unwritten, limits::REPORTS_WAITING_MAX),
        ("bans", BansView::new(records).count(), limits::BANS_MAX),
        capacity("revocations", machine.token_counts(records).1, limits::REVOCATIONS_MAX),
        capacity("codes", codes, limits::CODES_MAX),
        capacity("code_windows", code_windows, limits::CODE_WINDOWS_MAX),
        capacity("packs", packs_in_use(machine, &stored_packs), limits::PACKS_STORED_MAX),
        capacity("correspondence_packs", played.len(), limits::PACKS_PLAYED_MAX),
        ("asset_bytes", AssetsView::new(records).total_bytes(), limits::STORED_ASSETS_BYTES_MAX),
        (
            "correspondence_battles",
            CorrespondenceView::new(records).running(),
            limits::CORRESPONDENCE_MAX,
        ),
        ("matches", MatchesView::new(records).count(), limits::MATCHES_MAX),
        // New matches are refused at three quarters of each limit.
        ("match_bytes", MatchTotal::Cluster.read(records), budget.cluster_bytes / 4 * 3),
        ("game_match_bytes", largest_game.unwrap_or(0), budget.game_bytes / 4 * 3),
        ("webhooks", WebhooksView::new(records).pending(), limits::WEBHOOKS_MAX),
        ("failed_webhooks", WebhooksView::new(records).failed(), limits::FAILED_WEBHOOKS_MAX),
        ("backend_battles", AssignmentsView::new(records).count(), limits::ASSIGNMENTS_MAX),
        // Count only members: the entries of removed nodes are evicted before the limit rejects a new one.
        capacity("nodes", members, limits::NODES_MAX),
    ]
}

/// Counts the older versions that a room uses. A new pack evicts one of the others.
fn packs_in_use(machine: &Machine, stored: &[StoredPack]) -> usize {
    let mut unused: BTreeSet<_> = stored.iter().map(|it| &it.pack).collect();
    let of_games = machine.packs_of_games();
    unused.retain(|pack| !of_games.contains(*pack));
    let older = unused.len();
    for room in machine.rooms() {
        if unused.is_empty() {
            break;
        }
        unused.remove(&room.setup.pack);
    }
    older - unused.len()
}

/// Returns the join time of the oldest stalled ticket, in milliseconds since the Unix epoch. A ticket is stalled if it
/// waits for the server (no pack, or too many battles) and not for a suitable opponent.
fn stalled_since(machine: &Machine, records: &dyn Records) -> Option<u64> {
    let mut oldest = machine.queue().filter(|ticket| !ticket.suspended).take(TICKETS_CHECKED);
    let stalled = oldest.find(|ticket| {
        machine.wait_status(records, ticket.session).is_some_and(|status| {
            matches!(
                status.reason,
                WaitReason::NoPack | WaitReason::TooManyBattles | WaitReason::OpponentFound
            )
        })
    });
    stalled.map(|ticket| ticket.wall.0)
}
