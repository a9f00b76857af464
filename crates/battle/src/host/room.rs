//! One battle as a worker keeps it: its replica, and when something is to be proposed for it.

use std::time::{Duration, Instant};

use serverv2_machine::limits::{CHECKPOINT_BYTES_MAX, END_REASON_BYTES_MAX};
use serverv2_machine::{
    AbortBattle, Blob, Checkpoint, Command, Digest, EndBattle, EndBattleBecause, FailBattle,
    LogTime, NodeId, RoomId, SCRIPTED_LEVEL, SaveCheckpoint, SocketId, TickBattle,
};
use serverv2_raft::seldom;

use crate::recording::{Recorder, Recordings};
use crate::replica::Replica;

/// How often the same thing is proposed again while the log does not show it.
pub(super) const PROPOSE_AGAIN: Duration = Duration::from_secs(1);
/// Head start of a room's home; each further node waits this much longer before it proposes the same.
const HEAD_START: Duration = Duration::from_secs(1);
/// How long a replica is kept that nobody watches and whose home is elsewhere. It is built again on demand.
const UNWATCHED_MAX: Duration = Duration::from_secs(10);

/// What another node's replica makes of a battle up to an input.
#[derive(Clone, Copy, Debug)]
pub struct Statement {
    /// Whose replica.
    pub by: NodeId,
    /// Number of the input.
    pub number: u32,
    /// Of all events up to it.
    pub digest: Digest,
    /// Whether it was built again because it differed.
    pub rebuilt: bool,
}

pub(super) struct Room {
    pub(super) replica: Replica,
    pub(super) home: NodeId,
    /// After which input something was first seen to be due, and when.
    noticed: Option<(u32, Instant)>,
    /// After which input it was last proposed, and when.
    pub(super) proposed: Option<(u32, Instant)>,
    pub(super) ended: bool,
    /// Who has been told that the room is closed.
    pub(super) told: Vec<SocketId>,
    /// The replica was built again from the inputs since it had failed or differed: once for each battle.
    pub(super) rebuilt: bool,
    /// The replica was replaced by a repair and has not replayed the inputs yet.
    pub(super) needs_replay: bool,
    /// The statement that caused the repair; it is compared again after the replay.
    pub(super) dispute: Option<Statement>,
    /// Records the battle for its report.
    pub(super) recorder: Option<Recorder>,
    /// After which input a checkpoint was last considered.
    checkpointed: u32,
    /// Up to which input its digest was stated to the others.
    pub(super) stated: u32,
    /// Since when nobody here needs it.
    unwatched: Option<Instant>,
    /// When it is looked at next, if nothing happens to it before.
    pub(super) look_at: Instant,
}

impl Room {
    pub(super) fn new(replica: Replica, home: NodeId) -> Self {
        Self {
            replica,
            home,
            noticed: None,
            proposed: None,
            ended: false,
            told: Vec::new(),
            rebuilt: false,
            needs_replay: false,
            dispute: None,
            recorder: None,
            checkpointed: 0,
            stated: 0,
            unwatched: None,
            look_at: Instant::now(),
        }
    }

    /// How long until something is to be proposed; `None` if nothing will be.
    pub(super) fn wait(&mut self, now: LogTime, rank: u32) -> Option<Duration> {
        let after = self.replica.last_input();
        let has_failed = self.replica.end().is_none() && self.replica.fault().is_some();
        // Whether a studio's rules have failed, the home says alone: here they may only have been too slow.
        if self.ended || has_failed && rank > 0 {
            return None;
        }
        let due = self.replica.is_broken() || self.replica.end().is_some() || has_failed;
        let until_due = if due { 0 } else { self.replica.progress().wake_at?.ms_since(now) };
        if until_due > 0 {
            return Some(Duration::from_millis(until_due) + HEAD_START * rank);
        }
        let noticed =
            self.noticed.filter(|(at, _)| *at == after).unwrap_or_else(|| (after, Instant::now()));
        self.noticed = Some(noticed);
        let turn = (HEAD_START * rank).saturating_sub(noticed.1.elapsed());
        let again = self.proposed.filter(|(at, _)| *at == after);
        Some(turn.max(
            again.map_or(Duration::ZERO, |(_, when)| PROPOSE_AGAIN.saturating_sub(when.elapsed())),
        ))
    }

    /// What is to be proposed, as far as the replica knows; `None`: it knows nothing any more.
    pub(super) fn due(&self, room: RoomId, level: u32) -> Option<Command> {
        let after = self.replica.last_input();
        if self.replica.is_broken() {
            return None;
        }
        Some(match self.replica.end() {
            Some((outcome, digest)) => {
                let end = EndBattle { room, after, outcome, digest };
                match self.replica.battle().own_end_reason().filter(|_| level >= SCRIPTED_LEVEL) {
                    Some(reason) => {
                        let reason =
                            reason[..reason.floor_char_boundary(END_REASON_BYTES_MAX)].into();
                        EndBattleBecause { end, reason }.into()
                    }
                    None => end.into(),
                }
            }
            None => match self.replica.fault() {
                Some(why) => FailBattle { room, after, why: why.into() }.into(),
                None => TickBattle { room, after }.into(),
            },
        })
    }

    /// A checkpoint to propose, if one is due.
    pub(super) fn checkpoint(&mut self, room: RoomId) -> Option<Command> {
        let last = self.replica.last_input();
        if self.ended
            || self.replica.is_broken()
            || std::mem::replace(&mut self.checkpointed, last) == last
        {
            return None;
        }
        let Checkpoint { after, bytes } = self.replica.checkpoint_if_due()?;
        if bytes.len() > CHECKPOINT_BYTES_MAX {
            seldom!(warn, ""; room.id = %room, bytes = bytes.len(), limit = CHECKPOINT_BYTES_MAX, "a checkpoint is too large and is dropped");
            return None;
        }
        Some(SaveCheckpoint { room, after, bytes: Blob(bytes.into()) }.into())
    }

    /// Hands the recording over once the battle has ended, and gives it up if it is full or the home has moved.
    pub(super) fn tend_recorder(&mut self, me: NodeId, recordings: &Recordings) {
        let end = self.replica.end();
        let is_over = |it: &mut Recorder| end.is_some() || it.is_full() || self.home != me;
        let Some(recorder) = self.recorder.take_if(is_over) else { return };
        match end {
            Some((_, digest)) => {
                if let Some(recording) = recorder.finish(&mut self.replica) {
                    recordings.put(self.replica.room(), digest, recording);
                }
            }
            None => self.replica.stop_observing(),
        }
    }

    /// Whether it has been of no use for long. `me`: this node.
    pub(super) fn is_idle(&mut self, me: NodeId) -> bool {
        if self.ended || self.home == me || self.replica.is_watched() {
            self.unwatched = None;
            return false;
        }
        self.unwatched.get_or_insert_with(Instant::now).elapsed() >= UNWATCHED_MAX
    }
}

/// A replica that can't go on has the battle ended; nothing may have come in since.
pub(super) fn abort(room: RoomId, after: u32) -> Command {
    AbortBattle { room, after }.into()
}
