//! Builds the replica of a battle with an owner: by a replay, or from the owner's copy.

use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serverv2_machine::{BattleSetup, Checkpoint, NumberedInput, PackRef, RoomId, RuleSetId};
use serverv2_raft::Cluster;
use tokio::sync::oneshot;
use tracing::debug;

use super::exchange::Description;
use crate::engine::owned::NodeTrouble;
use crate::engines::Engines;
use crate::host::background::{Job, start_thread};
use crate::host::mailbox::Mailbox;
use crate::replica::Replica;

/// What a replica is built from.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::host) struct Source {
    pub(super) room: RoomId,
    pub(super) setup: Arc<BattleSetup>,
    pub(super) rule_set: Option<RuleSetId>,
    pub(super) inputs: Vec<NumberedInput>,
    pub(super) checkpoint: Option<Checkpoint>,
}

/// The reason why a replay has given no usable replica.
pub(in crate::host) enum RebuildError {
    /// This node cannot run the rules now.
    NoProcess(String),
    /// The replay differs from what the players saw. The replica has that error.
    Diverged(Box<Replica>),
    /// No node can set the battle up.
    Invalid(String),
}

impl Source {
    /// Reads a room up to the input with this number.
    pub(in crate::host) fn read(cluster: &Cluster, id: RoomId, until: u32) -> Option<Self> {
        let read = cluster.read(|machine, records| {
            let room = machine.room(id)?;
            Some(Self {
                room: id,
                setup: room.setup.clone(),
                rule_set: room.mode.map(|mode| mode.rule_set.clone()),
                inputs: room.inputs.iter().take(until as usize).cloned().collect(),
                checkpoint: Checkpoint::load(records, id).filter(|it| it.after <= until),
            })
        });
        read.value
    }

    pub(super) fn open(
        &self,
        engines: &Engines,
        checkpoint: Option<&Checkpoint>,
    ) -> Result<Replica, RebuildError> {
        let Self { room, setup, rule_set, .. } = self;
        let engine = engines.get(&setup.pack).ok_or_else(|| {
            RebuildError::NoProcess(format!("this node cannot load {}", setup.pack))
        })?;
        let replica = Replica::resume(*room, setup, rule_set.as_ref(), &*engine, checkpoint);
        replica.map_err(|error| RebuildError::Invalid(error.to_string()))
    }

    /// Replays the inputs, from this checkpoint or from the start.
    pub(in crate::host) fn replay(
        &self,
        engines: &Engines,
        checkpoint: Option<&Checkpoint>,
    ) -> Result<Replica, RebuildError> {
        let mut replica = self.open(engines, checkpoint)?;
        debug!(room.id = %self.room, from = replica.last_input(), to = self.inputs.len(), "replaying a battle");
        // The inputs begin with the first and have no gap.
        _ = replica.replay(&self.inputs);
        // The players are about to ask for their views, which also show that the rules can run here.
        replica.battle().owned().into_iter().for_each(|battle| drop(battle.current_views(&[])));
        match replica.trouble() {
            None => Ok(replica),
            Some(NodeTrouble::NoProcess(why)) => Err(RebuildError::NoProcess(why.clone())),
            Some(NodeTrouble::Diverged(_)) => Err(RebuildError::Diverged(replica.into())),
        }
    }

    /// Replays from the checkpoint, and from the start if that differs, or the other way round: a checkpoint may be wrong,
    /// or may have what no replay can reach. `on_difference` gets each replica that differs.
    pub(super) fn rebuild(
        &self,
        engines: &Engines,
        trusts_checkpoint: bool,
        on_difference: impl Fn(&Replica),
    ) -> Result<Replica, RebuildError> {
        let replay = |from_checkpoint: bool| {
            let replayed =
                self.replay(engines, self.checkpoint.as_ref().filter(|_| from_checkpoint));
            if let Err(RebuildError::Diverged(replica)) = &replayed {
                on_difference(replica);
            }
            replayed
        };
        match replay(trusts_checkpoint) {
            Err(RebuildError::Diverged(_)) if self.checkpoint.is_some() => {
                replay(!trusts_checkpoint)
            }
            replayed => replayed,
        }
    }

    /// Builds a replica that follows transcripts from the owner's position on. This may have to load the rules.
    pub(super) fn copy(&self, engines: &Engines, description: &Description) -> Option<Replica> {
        let mut replica = self.open(engines, None).ok()?;
        replica.load(&description.copy.as_ref()?.bytes).ok()?;
        replica.add_views(&description.views);
        Some(replica)
    }
}

impl Description {
    /// Like [`Source::copy`], on the blocking pool.
    pub(in crate::host) async fn into_replica(
        self,
        cluster: &Cluster,
        engines: &Engines,
        room: RoomId,
    ) -> Option<Replica> {
        let (cluster, engines) = (cluster.clone(), engines.clone());
        tokio::task::spawn_blocking(move || Source::read(&cluster, room, 0)?.copy(&engines, &self))
            .await
            .ok()?
    }
}

/// A worker's replays. Those of one pack run one at a time on a thread of their own, first where a choice waits.
#[derive(Default)]
pub(in crate::host) struct RebuildQueue {
    /// The jobs that wait for each running thread, at most one for each room. A job reads its inputs only when it runs, so
    /// one that waits is small.
    jobs: Mutex<BTreeMap<PackRef, VecDeque<(RoomId, Job)>>>,
}

impl RebuildQueue {
    /// Returns `None` if the work panics.
    pub(super) async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        mailbox: &Arc<Mailbox>,
        (room, pack): (RoomId, &PackRef),
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let (done, result) = oneshot::channel();
        let job = Box::new(|| _ = done.send(catch_unwind(AssertUnwindSafe(work)).ok()));
        if self.push(pack, room, job) {
            let (queue, mailbox, pack) = (self.clone(), mailbox.clone(), pack.clone());
            let run_all = Box::new(move || {
                std::iter::from_fn(|| queue.pop(&pack, &mailbox)).for_each(|job| job());
            });
            // If the thread could not be started, the replays run on the blocking pool.
            if let Err(unsent) = start_thread("replays").send(run_all) {
                tokio::task::spawn_blocking(unsent.0);
            }
        }
        result.await.ok()?
    }

    /// Returns whether the pack needs a thread.
    fn push(&self, pack: &PackRef, room: RoomId, job: Job) -> bool {
        let mut jobs = self.jobs.lock();
        let has_thread = jobs.contains_key(pack);
        jobs.entry(pack.clone()).or_default().push_back((room, job));
        !has_thread
    }

    /// After `None`, the pack's thread has to end.
    fn pop(&self, pack: &PackRef, mailbox: &Mailbox) -> Option<Job> {
        let rooms: Vec<RoomId> = self.jobs.lock().get(pack)?.iter().map(|it| it.0).collect();
        let at = mailbox.most_urgent(&rooms);
        let mut jobs = self.jobs.lock();
        let next = jobs.get_mut(pack)?.remove(at);
        if next.is_none() {
            jobs.remove(pack);
        }
        next.map(|(_, job)| job)
    }
}
