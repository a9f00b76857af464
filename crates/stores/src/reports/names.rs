//! Case-insensitive substring search over player names (contract 1.9, `/players?search=`).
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

use index::{Index, Rank};

/// Number of accounts read at a time. Applying entries is blocked during a read.
const PART: usize = 1_000;
/// Timeout for the index to catch up with the applied log.
const PATIENCE: Duration = Duration::from_secs(2);
/// Overlay size above which a search rebuilds the index.
const RECENT_MAX: usize = 20_000;
/// Overlay size, reached only without searches, above which the index is dropped until the next search.
const UNUSED_MAX: usize = 200_000;

/// Error returned while the name index is not ready.
#[derive(Debug, thiserror::Error)]
#[error("the name index is being built")]
pub(crate) struct SearchError;

/// This node's search index of player names.
pub(crate) struct LocalNames {
    cluster: Cluster,
    /// Whether the index is in use. Otherwise log entries are ignored.
    follows: AtomicBool,
    kept: Mutex<Kept>,
    /// Held by the task that builds the index, while others wait.
    reading: AsyncMutex<()>,
    /// Index of the last log entry processed.
    seen: watch::Sender<u64>,
}

#[derive(Default)]
struct Kept {
    /// Incremented whenever the index is dropped.
    life: u64,
    /// `None` until the index has been built.
    index: Option<Arc<Index>>,
    recent: Changes,
    /// Number of changes so far.
    changes: u64,
}

/// The overlay of changes. Searches share it, and it is copied on write.
pub(super) type Changes = Arc<BTreeMap<PlayerId, Recent>>;

/// A player's changes since the index was built. `None` means unchanged.
#[derive(Clone, Default)]
pub(super) struct Recent {
    name: Option<Arc<str>>,
    rank: Option<Rank>,
    /// Sequence number of the last change.
    at: u64,
}

impl Kept {
    fn change(&mut self, player: PlayerId, change: impl FnOnce(&mut Recent)) {
        self.changes += 1;
        let recent = Arc::make_mut(&mut self.recent).entry(player).or_default();
        change(recent);
        recent.at = self.changes;
    }
}

impl LocalNames {
    pub(super) fn new(cluster: Cluster) -> Self {
        let (follows, kept, reading, seen) = Default::default();
        Self { cluster, follows, kept, reading, seen }
    }

    /// Handles an applied entry. Called in log order.
    pub(super) fn applied(&self, entry: &AppliedEntry) {
        self.follow(entry);
        self.seen.send_replace(entry.index);
    }

    fn follow(&self, entry: &AppliedEntry) {
        if !self.follows.load(Ordering::Acquire) {
            return;
        }
        for applied in entry.applied.iter() {
            if let Ok(Reply::Player(player) | Reply::Issued(Issued { player, .. })) =
                &applied.outcome
            {
                let name = Some(lower(&player.name));
                self.kept.lock().change(player.id, |recent| recent.name = name);
            }
        }
        if self.kept.lock().recent.len() > UNUSED_MAX {
            self.forget();
        }
    }

    /// Removes an erased player from search results.
    pub(super) fn erased(&self, player: PlayerId) {
        if self.follows.load(Ordering::Acquire) {
            self.kept.lock().change(player, |recent| recent.name = Some("".into()));
        }
    }

    /// Updates the players' ranks after a battle was counted. Called in log order.
    pub(super) fn counted(&self, room: RoomId) {
        if !self.follows.load(Ordering::Acquire) {
            return;
        }
        let found = self.cluster.read(|_, records| {
            let view = ReportsView::of(records);
            let players = view.find(ReportId::of(room)).map(|row| row.players);
            let stats = |player| (player, Rank::of(view.stats(player).as_ref()));
            players.into_iter().flatten().map(stats).collect::<Vec<_>>()
        });
        let mut kept = self.kept.lock();
        for (player, rank) in found.value {
            kept.change(player, |recent| recent.rank = Some(rank));
        }
    }

    /// Handles entries up to `index` having been skipped.
    pub(super) fn skipped(&self, index: u64) {
        self.forget();
        self.seen.send_replace(index);
    }

    /// Drops the index because it is stale or unused.
    fn forget(&self) {
        let mut kept = self.kept.lock();
        self.follows.store(false, Ordering::Release);
        let life = kept.life + 1;
        let before = std::mem::replace(&mut *kept, Kept { life, ..Kept::default() });
        drop(kept);
        drop(before);
    }

    /// Returns up to `limit` players whose name contains `term`, ordered by most wins and then by name.
    pub(crate) async fn search(
        &self,
        term: &str,
        limit: usize,
    ) -> Result<Vec<PlayerId>, SearchError> {
        // Wait for the index to catch up, so that every acknowledged player is found.
        let index = self.cluster.read(|_, _| ()).index;
        let mut seen = self.seen.subscribe();
        let followed = seen.wait_for(|seen| *seen >= index);
        tokio::time::timeout(PATIENCE, followed).await.map_err(|_| SearchError)?.ok();
        let (index, recent) = match self.current().await {
            Ok(current) => current,
            // The index was invalidated while it was being built.
            Err(SearchError) => self.current().await?,
        };
        let term = lower(term);
        // A million names take a few milliseconds, too long for a thread that serves sockets.
        let searching = tokio::task::spawn_blocking(move || index.search(&recent, &term, limit));
        searching.await.map_err(|_| SearchError)
    }

    /// Returns the index and the overlay, building or rebuilding the index if needed.
    async fn current(&self) -> Result<(Arc<Index>, Changes), SearchError> {
        let _only_one = self.reading.lock().await;
        let (life, stamp, index, recent) = {
            let kept = self.kept.lock();
            if kept.index.is_none() {
                // From here on, changes go into the overlay, which takes precedence over the names being read.
                self.follows.store(true, Ordering::Release);
            }
            (kept.life, kept.changes, kept.index.clone(), kept.recent.clone())
        };
        let cluster = self.cluster.clone();
        let making = match index {
            Some(index) if recent.len() <= RECENT_MAX => return Ok((index, recent)),
            Some(index) => tokio::task::spawn_blocking(move || index.with(&recent)),
            None => tokio::task::spawn_blocking(move || read(&cluster)),
        };
        let index = Arc::new(making.await.map_err(|_| SearchError)?);
        let mut kept = self.kept.lock();
        if kept.life != life {
            return Err(SearchError);
        }
        Arc::make_mut(&mut kept.recent).retain(|_, recent| recent.at > stamp);
        kept.index = Some(index.clone());
        Ok((index, kept.recent.clone()))
    }
}

fn lower(name: &str) -> Arc<str> {
    name.to_lowercase().into()
}

/// Builds the index from the records, in chunks.
fn read(cluster: &Cluster) -> Index {
    let mut index = Index::default();
    let mut after = None;
    loop {
        let part = cluster.read(|_, records| ReportsView::of(records).accounts_after(after, PART));
        let Some(last) = part.value.last() else { break };
        after = Some(last.id);
        part.value.iter().for_each(|Player { id, name, .. }| index.push(*id, &lower(name)));
    }
    let mut after = None;
    loop {
        let part = cluster.read(|_, records| ReportsView::of(records).stats_after(after, PART));
        let Some((last, _)) = part.value.last() else { break };
        after = Some(*last);
        for (player, stats) in &part.value {
            index.set_rank(*player, Rank::of(stats.as_ref()));
        }
    }
    index
}
