//! Replays a sample of ended battles on another node than their owner. Rules that keep data outside their state, or whose
//! checkpoints lose some, would otherwise be noticed only at a failover.

use std::collections::HashMap;
use std::sync::mpsc::Sender;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_machine::limits::PACKS_PER_NODE_MAX;
use serverv2_machine::{Machine, NodeId, PackRef, RoomId};
use serverv2_raft::Cluster;
use serverv2_rules::fingerprint::of_text;
use tokio::sync::Semaphore;
use tracing::error;

use super::rebuild::{RebuildError, Source};
use crate::engines::Engines;
use crate::host::background::{Job, start_thread};
use crate::host::repair::{ReplicaErrorCounts, count};

/// Number of battles of each version that are all audited, counted from the start of this process.
const FIRST_BATTLES: u32 = 20;

/// An audit counts as one more of those for each such time that it takes. Heavy rules would otherwise double the load
/// after each deployment.
const TIME_PER_BATTLE: Duration = Duration::from_millis(25);

/// One in this many later battles is audited.
const SAMPLE_DIVISOR: u64 = 50;

/// Maximum number of waiting audits. Further ones are skipped.
const WAITING_MAX: usize = 8;

/// For each version, the number of ended battles, and the time that this node's audits have taken.
#[derive(Default)]
struct BattleCounts(Mutex<HashMap<PackRef, (u32, Duration)>>);

impl BattleCounts {
    /// Returns the number of battles.
    fn add(&self, pack: PackRef, battles: u32, time: Duration) -> u32 {
        let mut counts = self.0.lock();
        if counts.len() >= PACKS_PER_NODE_MAX && !counts.contains_key(&pack) {
            counts.clear();
        }
        let count = counts.entry(pack).or_default();
        *count = (count.0.saturating_add(battles), count.1 + time);
        count.0
    }

    /// Whether the battle with this number is still among the first.
    fn is_first(&self, pack: &PackRef, number: u32) -> bool {
        let spent = self.0.lock().get(pack).map_or(Duration::ZERO, |it| it.1);
        spent < TIME_PER_BATTLE * (FIRST_BATTLES + 1).saturating_sub(number)
    }
}

pub(in crate::host) struct Auditor {
    cluster: Cluster,
    engines: Engines,
    errors: Arc<ReplicaErrorCounts>,
    ended: Arc<BattleCounts>,
    waiting: Arc<Semaphore>,
    thread: OnceLock<Sender<Job>>,
}

/// Returns a battle's pack and the node that would audit it, if a replay has anything to compare.
fn auditor_of(machine: &Machine, id: RoomId, draw: u64) -> Option<(PackRef, NodeId)> {
    let room = machine.room(id).filter(|it| it.setup.pack.is_scripted())?;
    room.inputs.iter().find_map(|it| it.owned_step()?.fingerprint.events)?;
    let others: Vec<_> =
        machine.nodes().filter(|it| it.live && it.id != room.coordinator).collect();
    let other = draw.checked_rem(others.len() as u64).map(|at| others[at as usize].id);
    Some((room.setup.pack.clone(), other.unwrap_or(room.coordinator)))
}

impl Auditor {
    pub(in crate::host) fn new(
        cluster: &Cluster,
        engines: &Engines,
        errors: Arc<ReplicaErrorCounts>,
    ) -> Self {
        let (ended, thread) = Default::default();
        Self {
            cluster: cluster.clone(),
            engines: engines.clone(),
            errors,
            ended,
            waiting: Arc::new(Semaphore::new(WAITING_MAX)),
            thread,
        }
    }

    /// Audits a battle that has just ended with a result, if it is in this node's sample.
    pub(in crate::host) fn battle_ended(&self, id: RoomId) {
        let draw = of_text(id.as_str());
        let Some((pack, auditor)) =
            self.cluster.read(|machine, _| auditor_of(machine, id, draw / SAMPLE_DIVISOR)).value
        else {
            return;
        };
        let number = self.ended.add(pack.clone(), 1, Duration::ZERO);
        let is_sampled = move |ended: &BattleCounts, pack: &PackRef| {
            ended.is_first(pack, number) || draw.is_multiple_of(SAMPLE_DIVISOR)
        };
        if !is_sampled(&self.ended, &pack) || auditor != self.cluster.node() {
            return;
        }
        let Ok(permit) = self.waiting.clone().try_acquire_owned() else { return };
        let (cluster, engines, errors, ended) =
            (self.cluster.clone(), self.engines.clone(), self.errors.clone(), self.ended.clone());
        let jobs = self.thread.get_or_init(|| start_thread("audits")).clone();
        // The room is removed in a few seconds, and its checkpoint may be on disk.
        tokio::task::spawn_blocking(move || {
            let Some(source) = Source::read(&cluster, id, u32::MAX) else { return };
            _ = jobs.send(Box::new(move || {
                // The audits before it may have used up the time.
                if is_sampled(&ended, &pack) {
                    let began = Instant::now();
                    audit(&source, &engines, &errors);
                    ended.add(pack, 0, began.elapsed());
                }
                drop(permit);
            }));
        });
    }
}

fn audit(source: &Source, engines: &Engines, errors: &ReplicaErrorCounts) {
    for checkpoint in [None].into_iter().chain(source.checkpoint.as_ref().map(Some)) {
        if let Err(RebuildError::Diverged(replica)) = source.replay(engines, checkpoint) {
            let cause = match (checkpoint, &source.checkpoint) {
                (Some(_), _) => "save() and load() lose data",
                (None, Some(_)) => {
                    "data outside the state, or data that save() and load() lost in a rebuild"
                }
                (None, None) => "data outside the state",
            };
            error!(room.id = %source.room, pack = %source.setup.pack, cause, fault = replica.error(), "a replay of an ended battle differs from what its players saw");
            return count(&errors.differed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_audit_cancels_those_that_wait_behind_it() {
        let (counts, pack) = (
            BattleCounts::default(),
            PackRef { engine: "any/1".into(), digest: serverv2_machine::Digest([0; 32]) },
        );
        let first = || (1..100).filter(|number| counts.is_first(&pack, *number)).count();
        assert_eq!(first(), 20);
        counts.add(pack.clone(), 8, 19 * TIME_PER_BATTLE);
        assert_eq!(first(), 1);
    }
}
