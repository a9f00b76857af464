//! The applier: the only component that modifies the replicated state.
//!
//! For each entry it takes the write lock, applies the entry to the state machine, records its index and publishes the
//! effects. It then releases the lock and completes the waiting requests. A reader holding the read lock therefore sees
//! the state at one index, with the feed published exactly up to that index.
//!
//! It runs on its own thread, because a command may read records from the disk or take long. A few battle inputs
//! usually do neither. If the lock is free, they are applied on openraft's task instead, which saves two thread switches
//! per entry.
//!
//! The applier never blocks on consumers: the feed is bounded and drops on overflow, and waiters are notified without
//! blocking. A panic in the state machine is a bug. openraft then receives an error, and the node stops instead of
//! continuing with a partly applied entry.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use openraft::EntryPayload;
use openraft::storage::ApplyResponder;
use parking_lot::RwLockWriteGuard;
use serverv2_machine::{AppliedEntry, Command, Effect, LogTime, Machine};
use tokio::sync::{Notify, mpsc, oneshot};

use super::feed::FeedSender;
use super::log_clock::LogClock;
use super::metrics::Counters;
use super::requests::RequestTracker;
use super::{ReplicatedState, SharedState, uploads};
use crate::environment;
use crate::types::outcome::CommandOutcome;
use crate::types::{Batch, LogEntry, LogId, StoredMembership, TypeConfig};

/// Capacity of the applier's work queue. It can be small because openraft waits for each item.
const WORK_QUEUE_CAPACITY: usize = 16;

/// Maximum number of battle inputs that are applied without the thread.
const INLINE_INPUTS_MAX: usize = 64;

/// An entry, and the responder that notifies openraft once it is applied.
pub(crate) type EntryToApply = (LogEntry, Option<ApplyResponder<TypeConfig>>);

/// Work for the applier.
pub(crate) enum ApplierWork {
    Apply(Vec<EntryToApply>),
    Install(Box<ReplicatedState>),
}

type StateGuard<'a> = RwLockWriteGuard<'a, ReplicatedState>;

/// Work for the thread, and the sender that signals its completion.
type QueuedWork = (ApplierWork, oneshot::Sender<()>);

/// Handle to the running applier, which stops when the handle is dropped.
pub(crate) struct ApplierHandle {
    applier: Arc<Applier>,
    thread: mpsc::Sender<QueuedWork>,
}

impl ApplierHandle {
    /// Does the work and waits for it, so the thread is idle between calls.
    pub(crate) async fn run(&mut self, mut work: ApplierWork) -> Result<(), io::Error> {
        let stopped = || io::Error::other("the applier has stopped");
        if let ApplierWork::Apply(entries) = &mut work {
            catch_unwind(AssertUnwindSafe(|| self.applier.apply_inline(entries)))
                .map_err(|_| stopped())?;
            if entries.is_empty() {
                return Ok(());
            }
        }
        let (done, is_done) = oneshot::channel();
        self.thread.send((work, done)).await.map_err(|_| stopped())?;
        is_done.await.map_err(|_| stopped())
    }
}

pub(crate) struct Applier {
    pub(crate) shared_state: SharedState,
    pub(crate) feed: FeedSender,
    pub(crate) requests: Arc<RequestTracker>,
    pub(crate) clock: Arc<LogClock>,
    /// Notified when this process is marked dead.
    pub(crate) marked_dead: Arc<Notify>,
    /// Notified when the in-memory records need a snapshot.
    pub(crate) snapshot_wanted: Arc<Notify>,
    pub(crate) counters: Arc<Counters>,
}

impl Applier {
    /// Starts the thread.
    pub(crate) fn start(self) -> Result<ApplierHandle, io::Error> {
        #[cfg(feature = "failpoints")]
        crate::failpoints::arm();
        let (thread, mut queue) = mpsc::channel(WORK_QUEUE_CAPACITY);
        let handle = ApplierHandle { applier: Arc::new(self), thread };
        let applier = Arc::clone(&handle.applier);
        std::thread::Builder::new().name("applier".into()).spawn(move || {
            while let Some((work, done)) = queue.blocking_recv() {
                applier.work(work);
                // openraft drops the receiver during shutdown.
                let _ = done.send(());
            }
        })?;
        Ok(handle)
    }

    /// Like `start`, but with a task on a single-threaded runtime.
    #[cfg(feature = "simulation")]
    pub(crate) fn start_simulated(self) -> ApplierHandle {
        let (thread, mut queue) = mpsc::channel(WORK_QUEUE_CAPACITY);
        let handle = ApplierHandle { applier: Arc::new(self), thread };
        let applier = Arc::clone(&handle.applier);
        tokio::spawn(async move {
            while let Some((work, done)) = queue.recv().await {
                applier.work(work);
                let _ = done.send(());
            }
        });
        handle
    }

    fn work(&self, work: ApplierWork) {
        match work {
            ApplierWork::Apply(entries) => {
                for entry in entries {
                    self.apply(self.shared_state.write(), entry);
                }
            }
            ApplierWork::Install(state) => self.install(*state),
        }
    }

    /// Applies and removes the first entries, as long as that waits for neither the lock nor the disk.
    fn apply_inline(&self, entries: &mut Vec<EntryToApply>) {
        let mut inputs = 0;
        while let Some((LogEntry { payload: EntryPayload::Normal(batch), .. }, _)) = entries.first()
        {
            let proposals = &batch.0.proposals;
            inputs += proposals.len().max(1);
            let state = self.shared_state.try_write().filter(|state| {
                inputs <= INLINE_INPUTS_MAX && state.machine.only_appends_inputs(proposals)
            });
            let Some(state) = state else { return };
            self.apply(state, entries.remove(0));
        }
    }

    fn apply(&self, mut state: StateGuard<'_>, (entry, responder): EntryToApply) {
        let applied = entry.log_id;
        let commands = match &entry.payload {
            EntryPayload::Normal(batch) => batch.0.proposals.len(),
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        };
        match entry.payload {
            EntryPayload::Blank => {
                state.applied = Some(entry.log_id);
                #[cfg(feature = "simulation")]
                super::observer::applied(self.requests.node(), None, &[], &state);
                drop(state);
            }
            EntryPayload::Membership(members) => {
                state.applied = Some(entry.log_id);
                state.members = StoredMembership::new(Some(entry.log_id), members);
                #[cfg(feature = "simulation")]
                super::observer::applied(self.requests.node(), None, &[], &state);
                self.shared_state.publish_roster(&state);
                drop(state);
                self.shared_state.notify_membership_changed();
            }
            EntryPayload::Normal(batch) => self.apply_batch(state, entry.log_id, &batch),
        }
        self.counters.record_applied(commands);
        self.shared_state.publish_applied(Some(applied));
        if let Some(responder) = responder {
            responder.send(());
        }
    }

    fn apply_batch(&self, mut guard: StateGuard<'_>, log_id: LogId, batch: &Batch) {
        #[cfg(feature = "failpoints")]
        crate::failpoints::committed(&batch.0);
        let (index, term) = (log_id.index, log_id.committed_leader_id().term);
        let state = &mut *guard;
        let applied: Arc<[_]> =
            state.machine.apply_entry(&mut state.records, index, &batch.0).into();
        state.applied = Some(log_id);
        #[cfg(feature = "simulation")]
        super::observer::applied(self.requests.node(), Some(&batch.0), &applied, state);
        // Whoever gets the effects may read the clock.
        self.set_clock(term, state.machine.last_at(), batch);
        self.feed.publish(AppliedEntry { index, term, applied: Arc::clone(&applied) });
        let wants_snapshot = state.records.wants_snapshot()
            || uploads::wants_snapshot(&batch.0.proposals, &state.records);
        self.shared_state.publish_level(state.machine.level());
        if !self.shared_state.roster().nodes.is_current(&state.machine) {
            self.shared_state.publish_roster(state);
        }
        let proposals = &batch.0.proposals;
        if proposals
            .iter()
            .any(|it| matches!(it.command, Command::NodeUp(_) | Command::NodeGone(_)))
        {
            self.shared_state.liveness().update(&state.machine, proposals, environment::now());
        }
        drop(guard);

        if wants_snapshot {
            self.snapshot_wanted.notify_one();
        }
        for applied in &*applied {
            let marks_self_dead = |effect: &Effect| {
                matches!(effect, Effect::NodeMarkedDead { node, incarnation }
                if *node == self.requests.node() && *incarnation == self.requests.incarnation())
            };
            if applied.effects.iter().any(marks_self_dead) {
                self.marked_dead.notify_one();
            }
            let outcome = CommandOutcome { index, outcome: applied.outcome.clone() };
            self.requests.complete(applied.request, &outcome);
        }
    }

    fn set_clock(&self, term: u64, at: LogTime, batch: &Batch) {
        let now = environment::now();
        self.clock.record_applied(term, at, now);
        let own = batch.0.proposals.iter().rfind(|it| it.request.node == self.requests.node());
        if let Some(then) = own.and_then(|it| self.requests.allocated_at(it.request)) {
            self.clock.record_upper_bound(at, then, now);
        }
    }

    /// Replaces the whole state with a snapshot.
    fn install(&self, state: ReplicatedState) {
        let applied = state.applied;
        let index = applied.map_or(0, |applied| applied.index);
        let at = state.machine.last_at();
        let mut guard = self.shared_state.write();
        self.shared_state.publish_level(state.machine.level());
        self.shared_state.liveness().update(&state.machine, &[], environment::now());
        self.shared_state.publish_roster(&state);
        let before = std::mem::replace(&mut *guard, state);
        self.feed.reset(index);
        // Complete pending requests that the snapshot covers, using their cached outcomes.
        for request in self.requests.with_waiters() {
            if let Some(outcome) = guard.machine.cached_reply(request) {
                self.requests
                    .complete(request, &CommandOutcome { index, outcome: outcome.clone() });
            }
        }
        // The entries that the snapshot skips may have marked this process dead.
        if self.is_marked_dead(&guard.machine) {
            self.marked_dead.notify_one();
        }
        drop(guard);
        self.shared_state.notify_membership_changed();
        self.shared_state.publish_applied(applied);
        let term = applied.map_or(0, |applied| applied.committed_leader_id().term);
        self.clock.record_applied(term, at, environment::now());
        // Freeing a large state is slow, so do it after releasing the lock.
        drop(before);
    }

    fn is_marked_dead(&self, machine: &Machine) -> bool {
        let (own, incarnation) = (self.requests.node(), self.requests.incarnation());
        machine.nodes().any(|it| it.id == own && it.incarnation == incarnation && !it.live)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use serverv2_machine::{
        Command, Entry, Incarnation, LogTime, NodeGone, NodeId, NodeUp, Proposal, RequestId,
        WallTime,
    };

    use super::*;
    use crate::types::versions::max_supported_level;

    const OWN: (NodeId, Incarnation) = (NodeId(1), Incarnation(4));
    const OTHER: (NodeId, Incarnation) = (NodeId(2), Incarnation(1));

    /// Returns the state after applying the commands, each proposed by the given process.
    fn state_after(commands: &[((NodeId, Incarnation), Command)]) -> ReplicatedState {
        let mut state = ReplicatedState::default();
        for (index, ((node, incarnation), command)) in (1..).zip(commands) {
            let proposal = Proposal {
                request: RequestId { node: *node, incarnation: *incarnation, sequence: index },
                client_key: None,
                at: LogTime(index),
                wall: WallTime(index),
                seed: [0; 16],
                command: command.clone(),
            };
            let entry = Entry { floors: Vec::new(), proposals: vec![proposal] };
            let applied = state.machine.apply_entry(&mut state.records, index, &entry);
            assert!(applied.iter().all(|applied| applied.outcome.is_ok()), "{command}");
        }
        state
    }

    #[test]
    fn detects_being_marked_dead_from_a_snapshot() {
        let applier = Applier {
            shared_state: SharedState::default(),
            feed: FeedSender::default(),
            requests: Arc::new(RequestTracker::new(OWN.0, OWN.1)),
            clock: Arc::default(),
            marked_dead: Arc::default(),
            snapshot_wanted: Arc::default(),
            counters: Arc::default(),
        };
        let is_notified = || applier.marked_dead.notified().now_or_never().is_some();
        let up = || {
            Command::from(NodeUp { packs: Vec::new(), level: max_supported_level(), grace_ms: 0 })
        };
        let gone = NodeGone { node: OWN.0, incarnation: OWN.1, grace_ms: 0 };
        let previous_incarnation = (OWN.0, Incarnation(3));
        applier.install(state_after(&[(previous_incarnation, up()), (OTHER, up())]));
        assert!(!is_notified(), "only an earlier incarnation is dead");
        applier.install(state_after(&[(OWN, up()), (OTHER, up())]));
        assert!(!is_notified(), "the process is live");
        applier.install(state_after(&[(OWN, up()), (OTHER, up()), (OTHER, gone.into())]));
        assert!(is_notified());
    }
}
