//! Repair of replicas that fail or diverge. Such a replica is rebuilt once from the setup and inputs, because the cause
//! may be this node's memory and not the battle. If that does not help, the battle is aborted: its players are notified
//! that the room is closed and may queue again, and its report marks it as abandoned.
//!
//! Replicas compare the digest of all their events every [`DIGEST_EVERY`](super::super::replica::DIGEST_EVERY) inputs.
//! The coordinator publishes its digest through the Raft log. A node with a different digest rebuilds its replica. If
//! it still differs, that node publishes its own digest, and the coordinator rebuilds in turn. Two rebuilt replicas
//! that differ cannot be reconciled, because no third node could decide which is right for the players on both.
//!
//! A scripted battle has no digests to compare, because only its owner runs it (`host/owned.rs`).

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serverv2_base::traces::{self, TraceStage};
use serverv2_machine::{BattleSetup, Digest, NumberedInput, RoomId, RuleSetId, StateDigest};
use tracing::field::display;
use tracing::{Span, debug, error, warn};

use super::room::HostedRoom;
use super::room::PeerDigest;
use super::work::InputCause;
use super::worker::Worker;
use crate::engines::Engines;
use crate::replica::Replica;

/// Counters of replica errors since startup. All of them should stay at zero.
#[derive(Default)]
pub(super) struct ReplicaErrorCounts {
    /// The engine panicked.
    pub(super) failed: AtomicU64,
    /// The digest differed from another replica's, or from the committed end's.
    pub(super) differed: AtomicU64,
    /// A replica was rebuilt.
    pub(super) rebuilt: AtomicU64,
    /// Rebuilding did not help.
    pub(super) given_up: AtomicU64,
    /// This node could not run scripted rules, and has retried or handed the battle over.
    pub(super) stalled: AtomicU64,
}

impl ReplicaErrorCounts {
    /// Returns the name and value of each counter.
    pub(super) fn read(&self) -> [(&'static str, u64); 5] {
        [
            ("failed", &self.failed),
            ("differed", &self.differed),
            ("rebuilt", &self.rebuilt),
            ("given_up", &self.given_up),
            ("stalled", &self.stalled),
        ]
        .map(|(name, count)| (name, count.load(Ordering::Relaxed)))
    }
}

pub(super) fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

/// Builds a replica before its first input.
pub(super) fn build(
    engines: &Engines,
    id: RoomId,
    setup: &Arc<BattleSetup>,
    rule_set: Option<&RuleSetId>,
) -> Result<Replica, String> {
    let Some(engine) = engines.get(&setup.pack) else {
        return Err(format!("this node has not loaded {}", setup.pack));
    };
    let build = || Replica::resume(id, setup, rule_set, engine.as_ref(), None);
    match catch_unwind(AssertUnwindSafe(build)) {
        Ok(built) => built.map_err(|error| error.to_string()),
        Err(_panic) => Err("the engine panicked".to_owned()),
    }
}

impl Worker {
    /// Returns the id of a room's rule set.
    pub(super) fn rule_set(&self, id: RoomId) -> Option<RuleSetId> {
        self.cluster.read(|machine, _| Some(machine.room(id)?.mode?.rule_set.clone())).value
    }

    /// Feeds inputs to a replica, and has the players' stopwatches follow it.
    pub(super) fn consume(
        &mut self,
        id: RoomId,
        inputs: &[NumberedInput],
        causes: &[(u32, InputCause)],
    ) {
        self.feed(id, inputs, causes);
        let is_served = |it: &&HostedRoom| it.replica.is_sound() && !it.needs_replay;
        if let Some(room) = self.rooms.get(&id).filter(is_served) {
            self.exchange.witness.follow(&room.replica);
        }
    }

    /// An engine panic affects only that battle, not the worker.
    fn feed(&mut self, id: RoomId, inputs: &[NumberedInput], causes: &[(u32, InputCause)]) {
        for input in inputs {
            let room = self.rooms.get_mut(&id);
            let Some(room) = room.filter(|it| !it.replica.is_broken() && !it.is_interrupted())
            else {
                return;
            };
            if input.number <= room.replica.last_input() {
                continue;
            }
            let cause = causes.iter().find(|(number, _)| *number == input.number);
            if input.number > room.replica.last_input() + 1 {
                debug!(room.id = %id, input = input.number, "inputs are missing; catching up from the state machine");
                self.catch_up(id);
                return;
            }
            let span = cause.map_or_else(Span::none, |(_, cause)| cause.span());
            let _cause = span.record("room.id", display(id)).clone().entered();
            let trace = cause.filter(|_| !input.input.is_from_server()).and_then(|(_, cause)| {
                // `told` is the released name of the delivery span (docs/monitoring.md).
                traces::start_span(TraceStage::Delivered, "told", cause.request)
            });
            inject_divergence(&mut room.replica);
            let is_scripted = room.is_scripted();
            let play = || match is_scripted {
                true => self.consume_owned(id, input, cause.is_some()),
                false => _ = self.rooms.get_mut(&id).map(|room| room.replica.consume(input)),
            };
            match catch_unwind(AssertUnwindSafe(play)) {
                Ok(()) => {
                    if let Some(trace) = trace {
                        trace.end(&[("room.id", &id)]);
                    }
                }
                Err(_panic) => {
                    error!(room.id = %id, input = input.number, "the engine panicked");
                    if let Some(trace) = trace {
                        trace.fail(&[("room.id", &id)], "the engine panicked");
                    }
                    count(&self.errors.failed);
                    // The rebuild replays all inputs up to the newest, so the rest can be skipped.
                    self.rebuild(id);
                    return;
                }
            }
        }
    }

    /// Replaces a replica with a fresh one that has yet to replay all inputs. If it was already rebuilt once, marks it
    /// as permanently broken.
    pub(super) fn rebuild(&mut self, id: RoomId) {
        let Some(room) = self.rooms.get_mut(&id) else { return };
        let already_rebuilt = std::mem::replace(&mut room.rebuilt, true);
        let setup = room.replica.setup().clone();
        let fresh = match already_rebuilt {
            true => Err("the replica was already rebuilt once".into()),
            false => build(&self.engines, id, &setup, self.rule_set(id).as_ref()),
        };
        let Some(room) = self.rooms.get_mut(&id) else { return };
        match fresh {
            Ok(mut fresh) => {
                let is_waited_for = room.replica.is_watched() && setup.pack.is_scripted();
                room.replay_until = is_waited_for.then(|| room.replica.last_published());
                fresh.take_over_from(&mut room.replica);
                room.replica = fresh;
                count(&self.errors.rebuilt);
                (room.needs_replay, room.recorder) = (true, None);
                warn!(room.id = %id, inputs = self.last_number(id), "rebuilding a replica");
            }
            Err(reason) => {
                error!(room.id = %id, %reason, "aborting a battle that cannot continue");
                count(&self.errors.given_up);
                room.replica.mark_broken();
            }
        }
    }

    /// Returns this node's digest at the same input, if it differs from the other node's.
    fn diverging_digest(&self, id: RoomId, other: PeerDigest) -> Option<Digest> {
        let room = self.rooms.get(&id).filter(|room| !room.ended && !room.replica.is_broken())?;
        // An input that is too old, or not consumed yet, has no digest to compare.
        room.replica.digest_at(other.number).filter(|own| *own != other.digest)
    }

    /// Compares a replica with another node's digest, and starts a repair if they differ.
    pub(super) fn compare_with(&mut self, id: RoomId, other: PeerDigest) {
        let PeerDigest { by, number, digest, .. } = other;
        let Some(own) = self.diverging_digest(id, other).filter(|_| by != self.cluster.node())
        else {
            return;
        };
        count(&self.errors.differed);
        error!(room.id = %id, input = number, node = %by, peer_digest = %digest, %own, "replicas of a battle have diverged");
        let Some(room) = self.rooms.get_mut(&id) else { return };
        room.divergent_digest = Some(other);
        if room.rebuilt { self.recheck_divergence(id) } else { self.rebuild(id) }
    }

    /// Compares a rebuilt replica with the digest from which it had diverged.
    pub(super) fn recheck_divergence(&mut self, id: RoomId) {
        let Some(other) = self.rooms.get_mut(&id).and_then(|room| room.divergent_digest.take())
        else {
            return;
        };
        match self.diverging_digest(id, other) {
            None => {}
            Some(_) if other.rebuilt => {
                error!(room.id = %id, "replicas still diverge after rebuilding; aborting the battle");
                count(&self.errors.given_up);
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

/// Corrupts a replica's digest before an input, if a test asks for that.
pub(super) fn inject_divergence(_replica: &mut Replica) {
    #[cfg(feature = "failpoints")]
    fail::fail_point!("diverge", |_| _replica.corrupt_digest());
}
