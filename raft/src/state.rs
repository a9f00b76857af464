//! The in-memory replicated state, and the components that react to its changes.
//!
//! Only the applier (`applier.rs`) modifies the state; any holder of a [`SharedState`] can read it. Applying an entry
//! publishes effects to the feed, completes the entry's requests and advances log time.

pub(crate) mod applier;
pub(crate) mod consensus_thread;
pub(crate) mod feed;
pub(crate) mod liveness;
pub(crate) mod log_clock;
pub(crate) mod metrics;
#[cfg(feature = "simulation")]
pub(crate) mod observer;
pub(crate) mod records;
pub(crate) mod requests;
pub(crate) mod uploads;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use serverv2_machine::{Machine, NodeTable};
use tokio::sync::watch;

use self::liveness::Liveness;
use self::records::OverlayRecords;
use crate::types::{LogId, StoredMembership};

/// The complete replicated state at one log index.
#[derive(Default)]
pub(crate) struct ReplicatedState {
    pub(crate) machine: Machine,
    pub(crate) records: OverlayRecords,
    pub(crate) applied: Option<LogId>,
    pub(crate) members: StoredMembership,
}

/// A copy of the small part of the state that consensus needs: the members, and what they have announced.
#[derive(Default)]
pub(crate) struct Roster {
    pub(crate) members: StoredMembership,
    pub(crate) nodes: NodeTable,
}

/// This node's copy of the replicated state. Only the applier applies entries to it.
#[derive(Clone, Default)]
pub(crate) struct SharedState(Arc<SharedStateInner>);

#[derive(Default)]
struct SharedStateInner {
    state: RwLock<ReplicatedState>,
    /// Copy of the last applied log id, readable without the state lock.
    applied: watch::Sender<Option<LogId>>,
    /// Locked only to clone or replace the pointer.
    roster: Mutex<Arc<Roster>>,
    membership: watch::Sender<()>,
    /// The active feature level, readable without the state lock.
    level: AtomicU32,
    liveness: Liveness,
}

impl SharedState {
    /// Creates an empty state on top of the given records.
    pub(crate) fn with_records(records: OverlayRecords) -> Self {
        let state = ReplicatedState { records, ..ReplicatedState::default() };
        let (level, state) = (state.machine.level().into(), RwLock::new(state));
        Self(Arc::new(SharedStateInner { state, level, ..SharedStateInner::default() }))
    }

    /// Locks the state for reading. This can wait for the disk, so consensus threads must not call it.
    #[track_caller]
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, ReplicatedState> {
        consensus_thread::assert_may_block();
        self.0.state.read()
    }

    /// Like [`Self::read`], but returns `None` instead of waiting.
    pub(crate) fn try_read(&self) -> Option<RwLockReadGuard<'_, ReplicatedState>> {
        self.0.state.try_read()
    }

    /// Returns the current roster, without waiting.
    pub(crate) fn roster(&self) -> Arc<Roster> {
        Arc::clone(&self.0.roster.lock())
    }

    /// Returns the last applied log id, without waiting. It is published just after that entry's requests complete.
    pub(crate) fn applied(&self) -> Option<LogId> {
        *self.0.applied.borrow()
    }

    /// Waits until the index is applied locally. Has no timeout.
    pub(crate) async fn applied_at_least(&self, index: u64) {
        // `self` owns the sender, so the wait only ends when the index is reached.
        let reached = |applied: &Option<LogId>| applied.map_or(0, |it| it.index) >= index;
        let _ = self.0.applied.subscribe().wait_for(reached).await;
    }

    /// Returns `wanted` or the last applied log id, whichever has the lower index.
    pub(crate) fn applied_up_to(&self, wanted: LogId) -> Option<LogId> {
        self.applied().map(|applied| if applied.index < wanted.index { applied } else { wanted })
    }

    /// Returns a receiver that is notified whenever the membership may have changed.
    pub(crate) fn membership_changes(&self) -> watch::Receiver<()> {
        self.0.membership.subscribe()
    }

    /// Returns the active feature level on this node.
    pub(crate) fn level(&self) -> u32 {
        self.0.level.load(Ordering::Acquire)
    }

    pub(crate) fn liveness(&self) -> &Liveness {
        &self.0.liveness
    }

    /// Locks the state for writing, for a snapshot between two entries. Only the applier may apply entries.
    #[track_caller]
    pub(crate) fn write(&self) -> RwLockWriteGuard<'_, ReplicatedState> {
        consensus_thread::assert_may_block();
        self.0.state.write()
    }

    fn try_write(&self) -> Option<RwLockWriteGuard<'_, ReplicatedState>> {
        self.0.state.try_write()
    }

    /// Copies the roster from the state.
    pub(crate) fn publish_roster(&self, state: &ReplicatedState) {
        let (members, nodes) = (state.members.clone(), NodeTable::of(&state.machine));
        *self.0.roster.lock() = Arc::new(Roster { members, nodes });
    }

    fn notify_membership_changed(&self) {
        self.0.membership.send_replace(());
    }

    fn publish_level(&self, level: u32) {
        self.0.level.store(level, Ordering::Release);
    }

    pub(crate) fn publish_applied(&self, applied: Option<LogId>) {
        self.0.applied.send_replace(applied);
    }
}
