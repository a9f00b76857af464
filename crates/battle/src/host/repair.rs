//! A replica that fails or differs from the others: it is built again once from set-up and inputs, since
//! the fault may be this node's memory and not the battle. If that is no help the battle is aborted: its
//! players are told that the room is closed and are free, and its report says that it was abandoned.
//!
//! Replicas compare the digests of all their events every [`DIGEST_EVERY`](crate::replica::DIGEST_EVERY)
//! inputs. The home states its own through the log. Whoever has another one builds his replica again; if
//! it differs still, he states that, and the home does the same. Two that were built again and differ
//! can't be reconciled: no third could say who is right for the players of both.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serverv2_base::traces::{self, Step};
use serverv2_machine::{
    BattleSetup, Checkpoint, Digest, Input, NumberedInput, RoomId, RuleSetId, StateDigest,
};
use tracing::field::display;
use tracing::{Span, debug, error, warn};

use super::mailbox::Cause;
use super::room::Statement;
use super::worker::Worker;
use crate::engines::Engines;
use crate::replica::{REPLAY_CPU_FACTOR, Replica};

/// How many times as long as at its home a studio's rules may compute for a battle here.
const PATIENCE: u32 = 2;

/// What went wrong with replicas here, counted since the start; none of it should ever happen.
#[derive(Default)]
pub(super) struct Faults {
    /// The engine panicked.
    pub(super) failed: AtomicU64,
    /// Another replica of the battle, or its recorded end, had another digest.
    pub(super) differed: AtomicU64,
    /// A replica was built again.
    pub(super) rebuilt: AtomicU64,
    /// Building it again was no help.
    pub(super) given_up: AtomicU64,
}

impl Faults {
    /// By name.
    pub(super) fn read(&self) -> [(&'static str, u64); 4] {
        [
            ("failed", &self.failed),
            ("differed", &self.differed),
            ("rebuilt", &self.rebuilt),
            ("given_up", &self.given_up),
        ]
        .map(|(name, count)| (name, count.load(Ordering::Relaxed)))
    }
}

pub(super) fn count(fault: &AtomicU64) {
    fault.fetch_add(1, Ordering::Relaxed);
}

/// A replica at its checkpoint or before its first input, or why there can be none.
pub(super) fn build(
    engines: &Engines,
    id: RoomId,
    setup: &Arc<BattleSetup>,
    rule_set: Option<&RuleSetId>,
    checkpoint: Option<&Checkpoint>,
) -> Result<Replica, String> {
    let Some(engine) = engines.get(&setup.pack) else {
        return Err(format!("this node has not loaded {}", setup.pack));
    };
    let build = || Replica::resume(id, setup, rule_set, engine.as_ref(), checkpoint);
    match catch_unwind(AssertUnwindSafe(build)) {
        Ok(built) => built.map_err(|error| error.to_string()),
        Err(_panic) => Err("the engine failed".to_owned()),
    }
}

impl Worker {
    /// The rule set of a room.
    pub(super) fn rule_set(&self, id: RoomId) -> Option<RuleSetId> {
        self.cluster.read(|machine, _| Some(machine.room(id)?.terms?.rule_set.clone())).value
    }

    /// Feeds inputs to a replica. A panic of the engine breaks that battle at most, not the worker.
    pub(super) fn consume(
        &mut self,
        id: RoomId,
        inputs: &[NumberedInput],
        causes: &[(u32, Cause)],
    ) {
        let me = self.cluster.node();
        let Some(room) = self.rooms.get_mut(&id).filter(|room| !room.needs_replay) else { return };
        // Nobody else's battles wait here for a verdict that comes by the log.
        let patience = match (room.home == me, room.rebuilt) {
            (true, _) => 1,
            (false, false) => PATIENCE,
            (false, true) => REPLAY_CPU_FACTOR,
        };
        let is_new = |input: &NumberedInput| input.number > room.replica.last_input();
        if room.home != me
            && !room.rebuilt
            && room.replica.end().is_none()
            && room.replica.fault().is_some()
            && inputs.iter().any(is_new)
        {
            // Its home has gone on, so the rules were only too slow here.
            return self.rebuild(id);
        }
        for input in inputs {
            if room.replica.is_broken() {
                return;
            }
            let cause = causes.iter().find(|(number, _)| *number == input.number);
            // What does not come right now was judged when it did: a slower node that takes over must not end the battle.
            room.replica.be_patient(if cause.is_some() { patience } else { REPLAY_CPU_FACTOR });
            let span = cause.map_or_else(Span::none, |(_, cause)| cause.span());
            let _cause = span.record("room.id", display(id)).clone().entered();
            let told = cause
                .filter(|_| !matches!(input.input, Input::Tick | Input::Pause { .. }))
                .and_then(|(_, cause)| traces::begin(Step::Told, "told", cause.request));
            let replica = &mut room.replica;
            match catch_unwind(AssertUnwindSafe(|| play(replica, input))) {
                Ok(true) => {
                    if let Some(told) = told {
                        told.end(&[("room.id", &id)]);
                    }
                }
                Ok(false) => {
                    debug!(room.id = %id, input = input.number, "inputs are missing: look at the state");
                    self.catch_up(id);
                    return;
                }
                Err(_panic) => {
                    error!(room.id = %id, input = input.number, "the engine failed");
                    count(&self.faults.failed);
                    // Up to the newest input: there is nothing left to do here.
                    self.rebuild(id);
                    return;
                }
            }
        }
    }

    /// Replaces a replica by one that has yet to replay all inputs, unless that was done before: then it is broken for good.
    fn rebuild(&mut self, id: RoomId) {
        let Some(room) = self.rooms.get_mut(&id) else { return };
        let again = std::mem::replace(&mut room.rebuilt, true);
        let setup = room.replica.setup().clone();
        let fresh = match again {
            true => Err("it was built again before".into()),
            false => build(&self.engines, id, &setup, self.rule_set(id).as_ref(), None),
        };
        let Some(room) = self.rooms.get_mut(&id) else { return };
        match fresh {
            Ok(mut fresh) => {
                fresh.stand_in_for(&mut room.replica);
                room.replica = fresh;
                count(&self.faults.rebuilt);
                (room.needs_replay, room.recorder) = (true, None);
                warn!(room.id = %id, inputs = self.last_number(id), "a replica is built again");
            }
            Err(reason) => {
                error!(room.id = %id, %reason, "a battle can't go on and is aborted");
                count(&self.faults.given_up);
                room.replica.mark_broken();
            }
        }
    }

    /// This node's digest at the input of a statement, if it is another one.
    fn differing(&self, id: RoomId, other: Statement) -> Option<Digest> {
        let room = self.rooms.get(&id).filter(|room| !room.ended && !room.replica.is_broken())?;
        // What is too old, or consumed later than the feed says, can't be compared.
        room.replica.digest_at(other.number).filter(|own| *own != other.digest)
    }

    /// Compares a replica with what another one says of its own.
    pub(super) fn compare_with(&mut self, id: RoomId, other: Statement) {
        let Statement { by, number, digest, .. } = other;
        let Some(own) = self.differing(id, other).filter(|_| by != self.cluster.node()) else {
            return;
        };
        count(&self.faults.differed);
        error!(room.id = %id, input = number, node = %by, stated = %digest, %own, "replicas of a battle differ");
        let Some(room) = self.rooms.get_mut(&id) else { return };
        room.dispute = Some(other);
        if room.rebuilt { self.settle_dispute(id) } else { self.rebuild(id) }
    }

    /// Compares a replica that was built again with the statement that it differed from.
    pub(super) fn settle_dispute(&mut self, id: RoomId) {
        let Some(other) = self.rooms.get_mut(&id).and_then(|room| room.dispute.take()) else {
            return;
        };
        match self.differing(id, other) {
            None => {}
            Some(_) if other.rebuilt => {
                error!(room.id = %id, "replicas that were built again differ: the battle is aborted");
                count(&self.faults.given_up);
                if let Some(room) = self.rooms.get_mut(&id) {
                    room.replica.mark_broken();
                }
            }
            Some(digest) => {
                let number = other.number;
                self.propose(StateDigest { room: id, number, digest, rebuilt: true }.into());
            }
        }
    }
}

/// False if there is a gap before this input.
pub(super) fn play(replica: &mut Replica, input: &NumberedInput) -> bool {
    #[cfg(feature = "failpoints")]
    if input.number > replica.last_input() {
        falsify(replica);
    }
    replica.consume(input).is_ok()
}

#[cfg(feature = "failpoints")]
fn falsify(replica: &mut Replica) {
    fail::fail_point!("diverge", |_| replica.falsify());
}
