//! Case-insensitive substring search over player names (docs/protocol §1.9, `/players?search=`).
//!
//! No key order supports substring search, so all names are concatenated in memory and scanned. The index is loaded
//! from the records in chunks at the first search and then follows the Raft log, so it costs nothing if search is never
//! used. Each player takes 30 bytes plus their name, and there are at most [`serverv2_machine::limits::PLAYERS_MAX`].
//!
//! New and changed names are kept in an overlay until there are enough to rebuild the index. Win counts are stored too,
//! because results are sorted by them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_machine::{
    AppliedEntry, Issued, Player, PlayerId, Reply, ReportId, ReportsView, RoomId,
};
use serverv2_raft::Cluster;
use tokio::sync::{Mutex as AsyncMutex, watch};

mod index;

use super::queries::Page;
use index::{NameIndex, SearchRank};

/// Number of accounts read at a time. Applying entries is blocked during a read.
const READ_CHUNK: usize = 1_000;
/// Timeout for the index to catch up with the applied log.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// Overlay size above which a search rebuilds the index.
const OVERLAY_REBUILD_SIZE: usize = 20_000;
/// Overlay size, reached only without searches, above which the index is dropped until the next search.
const OVERLAY_DROP_SIZE: usize = 200_000;

/// Error returned while the name index is not ready.
#[derive(Debug, thiserror::Error)]
#[error("the name index is being built")]
pub(crate) struct NameSearchError;

/// This node's search index of player names.
pub(crate) struct LocalNames {
    cluster: Cluster,
    /// Whether the index is in use. Otherwise log entries are ignored.
    is_active: AtomicBool,
    state: Mutex<NameIndexState>,
    /// Held by the task that builds the index, while others wait.
    build_lock: AsyncMutex<()>,
    /// Index of the last log entry processed.
    processed: watch::Sender<u64>,
}

#[derive(Default)]
struct NameIndexState {
    /// Incremented whenever the index is dropped.
    generation: u64,
    /// `None` until the index has been built.
    index: Option<Arc<NameIndex>>,
    recent: NameChanges,
    /// Number of changes so far.
    changes: u64,
}

/// The overlay of changes. Searches share it, and it is copied on write.
pub(super) type NameChanges = Arc<BTreeMap<PlayerId, NameChange>>;

/// A player's changes since the index was built. `None` means unchanged.
#[derive(Clone, Default)]
pub(super) struct NameChange {
    name: Option<Arc<str>>,
    rank: Option<SearchRank>,
    /// Sequence number of the last change.
    sequence: u64,
}

impl NameIndexState {
    fn change(&mut self, player: PlayerId, change: impl FnOnce(&mut NameChange)) {
        self.changes += 1;
        let recent = Arc::make_mut(&mut self.recent).entry(player).or_default();
        change(recent);
        recent.sequence = self.changes;
    }
}

impl LocalNames {
    pub(super) fn new(cluster: Cluster) -> Self {
        let (is_active, state, build_lock, processed) = Default::default();
        Self { cluster, is_active, state, build_lock, processed }
    }

    /// Handles an applied entry. Called in log order.
    pub(super) fn applied(&self, entry: &AppliedEntry) {
        self.record_names(entry);
        self.processed.send_replace(entry.index);
    }

    fn record_names(&self, entry: &AppliedEntry) {
        if !self.is_active.load(Ordering::Acquire) {
            return;
        }
        for applied in entry.applied.iter() {
            if let Ok(Reply::Player(player) | Reply::Issued(Issued { player, .. })) =
                &applied.outcome
            {
                // The reply to a repeated request has the name that the player had when it was first sent.
                let now = self.cluster.read(|_, records| records.player(player.id)).value;
                let name = Some(lower(now.as_ref().map_or("", |now| &*now.name)));
                self.state.lock().change(player.id, |recent| recent.name = name);
            }
        }
        if self.state.lock().recent.len() > OVERLAY_DROP_SIZE {
            self.drop_index();
        }
    }

    /// Removes an erased player from search results.
    pub(super) fn erased(&self, player: PlayerId) {
        if self.is_active.load(Ordering::Acquire) {
            self.state.lock().change(player, |recent| recent.name = Some("".into()));
        }
    }

    /// Updates the players' ranks after a battle was added to their statistics. Called in log order.
    pub(super) fn counted(&self, room: RoomId) {
        if !self.is_active.load(Ordering::Acquire) {
            return;
        }
        let found = self.cluster.read(|_, records| {
            let view = ReportsView::new(records);
            let players = view.find(ReportId::for_room(room)).map(|row| row.players);
            let stats = |player| (player, SearchRank::from_stats(view.stats(player).as_ref()));
            players.into_iter().flatten().map(stats).collect::<Vec<_>>()
        });
        let mut state = self.state.lock();
        for (player, rank) in found.value {
            state.change(player, |recent| recent.rank = Some(rank));
        }
    }

    /// Handles entries up to `index` having been skipped.
    pub(super) fn skipped(&self, index: u64) {
        self.drop_index();
        self.processed.send_replace(index);
    }

    /// Drops the index because it is stale or unused.
    fn drop_index(&self) {
        let mut state = self.state.lock();
        self.is_active.store(false, Ordering::Release);
        let generation = state.generation + 1;
        let before = std::mem::replace(
            &mut *state,
            NameIndexState { generation, ..NameIndexState::default() },
        );
        drop(state);
        drop(before);
    }

    /// Returns up to `limit` players whose name contains `term`, ordered by most wins and then by name.
    pub(crate) async fn search(
        &self,
        term: &str,
        limit: usize,
    ) -> Result<Page<PlayerId>, NameSearchError> {
        let (index, recent) = self.caught_up().await?;
        let term = lower(term);
        // A million names take a few milliseconds, too long for a thread that serves sockets.
        let searching = tokio::task::spawn_blocking(move || index.search(&recent, &term, limit));
        searching.await.map_err(|_| NameSearchError)
    }

    /// Returns up to `limit` players who have exactly this name.
    pub(crate) async fn named(
        &self,
        name: &str,
        limit: usize,
    ) -> Result<Vec<PlayerId>, NameSearchError> {
        let (index, recent) = self.caught_up().await?;
        let (cluster, name) = (self.cluster.clone(), name.to_owned());
        let searching = tokio::task::spawn_blocking(move || {
            // The index ignores letter case, so compare each candidate with the name in its account.
            let has_name = |id: &PlayerId| {
                let account = cluster.read(|_, records| records.player(*id)).value;
                account.is_some_and(|account| *account.name == *name)
            };
            let candidates = index.named(&recent, &lower(&name));
            candidates.into_iter().filter(has_name).take(limit).collect::<Vec<_>>()
        });
        searching.await.map_err(|_| NameSearchError)
    }

    /// Returns the index and the overlay once they include every entry that this node has applied.
    async fn caught_up(&self) -> Result<(Arc<NameIndex>, NameChanges), NameSearchError> {
        let index = self.cluster.read(|_, _| ()).index;
        let mut processed = self.processed.subscribe();
        let caught_up = processed.wait_for(|processed| *processed >= index);
        tokio::time::timeout(CATCH_UP_TIMEOUT, caught_up).await.map_err(|_| NameSearchError)?.ok();
        match self.current().await {
            Ok(current) => Ok(current),
            // The index was invalidated while it was being built.
            Err(NameSearchError) => self.current().await,
        }
    }

    /// Returns the index and the overlay, building or rebuilding the index if needed.
    async fn current(&self) -> Result<(Arc<NameIndex>, NameChanges), NameSearchError> {
        let _build_guard = self.build_lock.lock().await;
        let (generation, changes_at_start, index, recent) = {
            let state = self.state.lock();
            if state.index.is_none() {
                // From here on, changes go into the overlay, which takes precedence over the names being read.
                self.is_active.store(true, Ordering::Release);
            }
            (state.generation, state.changes, state.index.clone(), state.recent.clone())
        };
        let cluster = self.cluster.clone();
        let building = match index {
            Some(index) if recent.len() <= OVERLAY_REBUILD_SIZE => return Ok((index, recent)),
            Some(index) => tokio::task::spawn_blocking(move || index.merged_with(&recent)),
            None => tokio::task::spawn_blocking(move || build_index(&cluster)),
        };
        let index = Arc::new(building.await.map_err(|_| NameSearchError)?);
        let mut state = self.state.lock();
        if state.generation != generation {
            return Err(NameSearchError);
        }
        Arc::make_mut(&mut state.recent).retain(|_, recent| recent.sequence > changes_at_start);
        state.index = Some(index.clone());
        Ok((index, state.recent.clone()))
    }
}

fn lower(name: &str) -> Arc<str> {
    name.to_lowercase().into()
}

/// Builds the index from the records, in chunks.
fn build_index(cluster: &Cluster) -> NameIndex {
    let mut index = NameIndex::default();
    let mut after = None;
    loop {
        let chunk =
            cluster.read(|_, records| ReportsView::new(records).accounts_after(after, READ_CHUNK));
        let Some(last) = chunk.value.last() else { break };
        after = Some(last.id);
        chunk.value.iter().for_each(|Player { id, name, .. }| index.push(*id, &lower(name)));
    }
    let mut after = None;
    loop {
        let chunk =
            cluster.read(|_, records| ReportsView::new(records).stats_after(after, READ_CHUNK));
        let Some((last, _)) = chunk.value.last() else { break };
        after = Some(*last);
        for (player, stats) in &chunk.value {
            index.set_rank(*player, SearchRank::from_stats(stats.as_ref()));
        }
    }
    index
}
