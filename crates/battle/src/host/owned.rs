//! Scripted battles, each of which has an [owner](crate::engine::owned).
//!
//! A player's node forwards their choice (`forward.rs`). The owner runs it (`steps.rs`), sends its transcript to the nodes
//! with viewers, and proposes the step (`commits.rs`). This file then feeds the committed input to each replica. A replica that
//! lacks the transcript, or whose node cannot run the rules, leaves its worker until it can go on (`recovery.rs`).

mod audit;
mod checkpoints;
mod commits;
mod ended;
mod exchange;
mod forward;
mod light;
mod rebuild;
mod recovery;
mod rounds;
mod schedule;
mod spectators;
mod stall;
mod steps;
mod transcripts;

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use serverv2_base::system::random::wall_ms;
use serverv2_machine::{LogTime, NodeId, NumberedInput, PerSeat, RequestId, RoomId, WallTime};

pub(super) use self::audit::Auditor;
pub(super) use self::commits::Uncommitted;
pub use self::ended::EndedBattle;
pub(super) use self::exchange::Exchange;
pub use self::forward::{ForwardedChoice, Verdict};
pub(super) use self::rebuild::{RebuildError, RebuildQueue, Source};
use self::recovery::Setback;
pub(super) use self::schedule::StepQueue;
pub use self::spectators::SpectatorFeed;
use self::steps::ChoiceInRound;
use super::room::HostedRoom;
use super::work::{QUERIES_MAX, ReplicaQuery};
use super::worker::Worker;
use crate::engine::owned::TranscriptKey;
use crate::replica::{REPLAY_CPU_FACTOR, Replica};

/// What a worker keeps for a scripted battle, whose owner may be another node.
#[derive(Default)]
pub(super) struct OwnedRoom {
    /// The choices that wait for their turn, oldest first.
    choices: VecDeque<ForwardedChoice>,
    /// The choice whose step has begun. Until it is finished, nothing else is done with the room.
    in_round: Option<ChoiceInRound>,
    /// Whether the next choice has lost its runner in a round. Only a call that runs alone can be blamed for that.
    runs_alone: bool,
    /// Number of the input after which the battle's deadline has passed.
    due_after: Option<u32>,
    /// Each seat's last refused choice, which its node may send again.
    refused: PerSeat<Option<(RequestId, Verdict)>>,
    /// The queries that wait until the prepared step is committed or discarded.
    queries: Vec<ReplicaQuery>,
    /// The nodes that had players at the last transcript. One who has just left still gets the next.
    player_nodes: Vec<NodeId>,
    /// The reason why the room has to leave its worker.
    setback: Option<Setback>,
    /// Number of times that this node has had trouble since the last step.
    failures: u32,
    /// Number of the last input for which the replica calls the rules without waiting for a transcript.
    runs_until: u32,
    /// The last transcript that the replica has waited for and received.
    fetched: Option<TranscriptKey>,
    /// Whether no rebuild on this owner reaches what the players saw. The replica's error then fails the battle.
    is_given_up: bool,
    /// The time that the last input has taken on this node.
    pub(super) input_time: Duration,
}

impl HostedRoom {
    pub(super) fn has_setback(&self) -> bool {
        self.owned.setback.is_some()
    }

    pub(super) fn is_in_round(&self) -> bool {
        self.owned.in_round.is_some()
    }

    /// Whether a choice is waiting or a step is being committed. No timeout overtakes them.
    pub(super) fn is_busy(&self) -> bool {
        self.replica.prepared().is_some()
            || !self.owned.choices.is_empty() && !self.replica.owes_step()
    }

    fn has_step(&self) -> bool {
        self.replica.prepared().is_none()
            && (self.owned.due_after.is_some() || !self.owned.choices.is_empty())
    }

    /// Whether requests are waiting, although no step is being committed.
    pub(super) fn has_backlog(&self) -> bool {
        self.replica.prepared().is_none()
            && !(self.owned.choices.is_empty() && self.owned.queries.is_empty())
    }

    fn replace_replica(&mut self, mut replica: Replica, now: LogTime) {
        if !replica.succeed(&mut self.replica, (now, WallTime(wall_ms()))) {
            self.recorder = None;
        }
        self.replica = replica;
    }

    /// Notes a setback if the rules have met trouble, or if this node has become the owner and lacks them.
    pub(super) fn assess(&mut self, me: NodeId) {
        let is_owner = self.coordinator == me;
        self.owned.is_given_up &= is_owner;
        if !self.is_scripted()
            || self.owned.is_given_up
            || self.replica.is_broken()
            || self.has_setback()
        {
            return;
        }
        if !is_owner {
            self.replica.discard();
        }
        if let Some(trouble) = self.replica.trouble().cloned() {
            self.replica.drop_rules();
            self.owned.setback = Some(Setback::Trouble(trouble));
        } else if is_owner && !self.ended && !self.replica.is_over() && !self.replica.has_rules() {
            self.owned.setback = Some(Setback::NoRules);
        }
    }

    /// Notes a setback if the rules' process is gone, so that the replay blocks neither a helper nor the clocks.
    pub(super) fn check_process(&mut self, me: NodeId) {
        if self.replica.prepared().is_none() && self.replica.battle().is_cold() {
            match self.coordinator == me && !self.ended {
                true => _ = self.owned.setback.get_or_insert(Setback::NoRules),
                false => self.replica.drop_rules(),
            }
        }
    }

    /// Returns the queries that may run now. While a step is being committed, the rules are ahead of what may be shown.
    pub(super) fn admit_queries(&mut self, mut queries: Vec<ReplicaQuery>) -> Vec<ReplicaQuery> {
        if self.replica.prepared().is_some() || self.replica.owes_step() && !self.ended {
            self.owned.queries.append(&mut queries);
            self.owned.queries.truncate(QUERIES_MAX);
        } else {
            queries.splice(..0, self.owned.queries.drain(..));
        }
        queries
    }
}

impl Worker {
    /// Feeds the next input to a replica, with its transcript if it needs one. `is_live` says that it has just been
    /// committed.
    pub(super) fn consume_owned(&mut self, id: RoomId, input: &NumberedInput, is_live: bool) {
        let (me, began) = (self.cluster.node(), Instant::now());
        let Some(room) = self.rooms.get_mut(&id) else { return };
        let key = room.replica.transcript_for(input).filter(|_| !room.owned.is_given_up);
        let runs_rules = room.coordinator == me && room.replica.has_rules();
        let (mut cpu_factor, mut before) = (REPLAY_CPU_FACTOR, None);
        match key {
            Some(TranscriptKey::Forfeit(_)) if runs_rules => {
                // The rules are called in the middle of this input, so trouble would leave the replica half changed.
                room.replica.discard();
                before = self.exchange.description(&room.replica, true);
                if room.replica.trouble().is_some() {
                    return room.assess(me);
                }
                let viewers = self.exchange.viewers(&room.replica);
                room.replica.owned_mut().into_iter().for_each(|it| it.begin_transcript(&viewers));
                cpu_factor = if is_live { 1 } else { cpu_factor };
            }
            Some(key) if !runs_rules => {
                let transcript = self.exchange.transcript(id, key).zip(room.replica.owned_mut());
                let follows =
                    transcript.is_some_and(|(transcript, battle)| battle.follow(&transcript));
                if !(follows || room.replica.has_rules() && input.number <= room.owned.runs_until) {
                    room.owned.setback = Some(Setback::NoTranscript(key));
                    return;
                }
            }
            _ => {}
        }
        room.replica.set_time_limit_factor(cpu_factor);
        // The caller has checked the input's number.
        _ = room.replica.consume(input);
        room.owned.input_time = began.elapsed();
        let transcript = room.replica.owned_mut().and_then(|it| it.take_transcript());
        if room.replica.is_sound() {
            if let Some((key, transcript)) = key.zip(transcript) {
                self.exchange.publish(id, (key, &transcript), &mut room.owned.player_nodes);
            }
            if input.owned_step().is_some() {
                room.owned.failures = 0;
            }
        }
        room.assess(me);
        let restore = |before| Source::read(&self.cluster, id, 0)?.copy(&self.engines, &before);
        if let Some(replica) = before.filter(|_| !room.replica.is_sound()).and_then(restore) {
            room.replace_replica(replica, self.cluster.log_time());
        }
    }
}
