//! A worker's state for one battle: its replica, and the timing of its proposals.

use std::time::{Duration, Instant};

use serverv2_machine::limits::{CHECKPOINT_BYTES_MAX, END_REASON_BYTES_MAX};
use serverv2_machine::{
    AbortBattle, Blob, Checkpoint, Command, Digest, EndBattle, EndBattleWithReason, EndWithDetails,
    FailBattle, LogTime, NodeId, PackRef, ResumeBattle, RoomId, SaveCheckpoint, SocketId,
};
use serverv2_raft::log_limited;

use super::owned::OwnedRoom;
use crate::recording::{Recorder, Recordings};
use crate::replica::Replica;

/// Interval at which a command is proposed again until it appears in the Raft log.
pub(super) const PROPOSAL_RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Head start of a room's coordinator. Each further node waits this much longer before proposing the same command.
const HEAD_START: Duration = Duration::from_secs(1);
/// Time for which a node other than the coordinator keeps a replica without sockets. It is rebuilt on demand.
const UNUSED_TIMEOUT: Duration = Duration::from_secs(10);

/// A digest that another node published for its replica of a battle.
#[derive(Clone, Copy, Debug)]
pub struct PeerDigest {
    /// The node that published it.
    pub by: NodeId,
    /// Number of the last input covered.
    pub number: u32,
    /// Digest of all events up to that input.
    pub digest: Digest,
    /// Whether that replica was rebuilt after diverging.
    pub rebuilt: bool,
}

/// What a room needs next.
#[derive(Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "it is matched at once")]
pub(super) enum Due {
    Command(Command),
    /// A deadline has passed in log time (`deadlines.rs`).
    Deadline,
}

pub(super) struct HostedRoom {
    pub(super) replica: Replica,
    pub(super) coordinator: NodeId,
    pub(super) owned: OwnedRoom,
    /// Input number and time at which a command was first seen to be due.
    due_since: Option<(u32, Instant)>,
    /// Input number and time of the last proposal.
    pub(super) proposed: Option<(u32, Instant)>,
    pub(super) ended: bool,
    /// Sockets that have been notified that the room is closed.
    pub(super) notified: Vec<SocketId>,
    /// Whether the replica was rebuilt after failing or diverging. This happens at most once per battle.
    pub(super) rebuilt: bool,
    /// The replica was replaced by a repair and has not replayed the inputs yet.
    pub(super) needs_replay: bool,
    /// Number of the last input that this replay covers, if sockets wait for the later ones.
    pub(super) replay_until: Option<u32>,
    /// The digest that triggered the repair. It is compared again after the replay.
    pub(super) divergent_digest: Option<PeerDigest>,
    /// Records the battle for its report.
    pub(super) recorder: Option<Recorder>,
    /// Input number at which a checkpoint was last considered.
    checkpoint_checked_at: u32,
    /// Input number of the last digest that this node published.
    pub(super) digest_published: u32,
    /// Number of the last input after which a correspondence battle's turn is known to be recorded.
    pub(super) turn_recorded: u32,
    /// Time since which the replica has been unused on this node.
    unused_since: Option<Instant>,
    /// Time of the next poll, unless the room changes first.
    pub(super) poll_at: Instant,
}

impl HostedRoom {
    pub(super) fn new(replica: Replica, coordinator: NodeId) -> Self {
        Self {
            replica,
            coordinator,
            owned: OwnedRoom::default(),
            due_since: None,
            proposed: None,
            ended: false,
            notified: Vec::new(),
            rebuilt: false,
            needs_replay: false,
            replay_until: None,
            divergent_digest: None,
            recorder: None,
            checkpoint_checked_at: 0,
            digest_published: 0,
            turn_recorded: 0,
            unused_since: None,
            poll_at: Instant::now(),
        }
    }

    pub(super) fn pack(&self) -> &PackRef {
        &self.replica.setup().pack
    }

    /// Whether the battle has scripted rules. Its coordinator is then its owner.
    pub(super) fn is_scripted(&self) -> bool {
        self.pack().is_scripted()
    }

    /// Whether the room has to leave its worker before it can continue, for example for a replay.
    pub(super) fn is_interrupted(&self) -> bool {
        self.needs_replay || self.has_setback()
    }

    /// Returns the time until a proposal is due, or `None` if none is expected. `rank` is 0 on the coordinator,
    /// and otherwise this node's position among the live nodes.
    pub(super) fn time_until_due(&mut self, now: LogTime, rank: u32) -> Option<Duration> {
        let after = self.replica.last_input();
        let has_failed = !self.replica.is_over()
            && (self.replica.error().is_some() || self.replica.reached_input_limit().is_some());
        let is_suspended = self.replica.is_suspended();
        let takes_steps =
            !(is_suspended || has_failed || self.replica.is_over() || self.replica.is_broken());
        if self.ended || self.is_scripted() && (rank > 0 || takes_steps && self.is_busy()) {
            return None;
        }
        let due = !takes_steps || self.has_new_turn();
        let wake_at = self.replica.ready_deadline().or_else(|| self.replica.progress().wake_at);
        let until_due = if due { 0 } else { wake_at?.ms_since(now) };
        if until_due > 0 {
            return Some(Duration::from_millis(until_due) + HEAD_START * rank);
        }
        let due_since = self
            .due_since
            .filter(|(at, _)| *at == after)
            .unwrap_or_else(|| (after, Instant::now()));
        self.due_since = Some(due_since);
        let until_own_turn = (HEAD_START * rank).saturating_sub(due_since.1.elapsed());
        let last_proposal = self.proposed.filter(|(at, _)| *at == after);
        Some(until_own_turn.max(last_proposal.map_or(Duration::ZERO, |(_, when)| {
            PROPOSAL_RETRY_INTERVAL.saturating_sub(when.elapsed())
        })))
    }

    /// Whether this is a correspondence battle whose turn has yet to be recorded.
    pub(super) fn has_new_turn(&self) -> bool {
        self.replica.setup().clocks.is_correspondence()
            && !self.replica.progress().pending.is_empty()
            && self.turn_recorded < self.replica.last_input()
    }

    /// Returns the time for which something has been due since the last input.
    pub(super) fn overdue_for(&self) -> Duration {
        let since = self.due_since.filter(|(after, _)| *after == self.replica.last_input());
        since.map_or(Duration::ZERO, |(_, at)| at.elapsed())
    }

    /// Returns what the replica's state calls for, or `None` if the replica is broken.
    pub(super) fn due(&self, room: RoomId) -> Option<Due> {
        let after = self.replica.last_input();
        if self.replica.is_broken() {
            return None;
        }
        let timed_out = self.replica.timed_out;
        let has_timeouts = timed_out.iter().any(|it| *it);
        let sides = self.replica.battle().end_sides();
        Some(Due::Command(match self.replica.end() {
            Some((outcome, digest)) => {
                let end = EndBattle { room, after, outcome, digest };
                let reason = self.replica.battle().scripted_end_reason();
                match reason.map(|it| it[..it.floor_char_boundary(END_REASON_BYTES_MAX)].into()) {
                    reason if has_timeouts || sides != Default::default() => {
                        EndWithDetails { end: Ok(end), reason, timed_out, sides }.into()
                    }
                    Some(reason) => EndBattleWithReason { end, reason }.into(),
                    None => end.into(),
                }
            }
            None if self.replica.is_over() && has_timeouts => EndWithDetails {
                end: Err(AbortBattle { room, after }),
                reason: None,
                timed_out,
                sides,
            }
            .into(),
            None if self.replica.is_over() => abort(room, after),
            None => match self.replica.error() {
                Some(why) => FailBattle { room, after, why: why.into() }.into(),
                None if let Some(limit) = self.replica.reached_input_limit() => {
                    self.end_at_input_limit(limit)
                }
                None if self.replica.is_suspended() => ResumeBattle { room, after }.into(),
                None if self.replica.ready_deadline().is_some() => return Some(Due::Deadline),
                None if self.has_new_turn() => self.replica.record_turn(self.turn_recorded).into(),
                None => return Some(Due::Deadline),
            },
        }))
    }

    /// Returns the command that ends a battle whose next input would abort it without a reason.
    fn end_at_input_limit(&self, limit: usize) -> Command {
        let (room, after) = (self.replica.room(), self.replica.last_input());
        if self.is_scripted() {
            let why = format!("the battle has reached the limit of {limit} inputs").into();
            return FailBattle { room, after, why }.into();
        }
        log_limited!(info, ""; room.id = %room, limit, "aborting a battle that has reached its limit of inputs");
        abort(room, after)
    }

    /// Returns a checkpoint to propose, if one is due.
    pub(super) fn checkpoint(&mut self, room: RoomId) -> Option<Command> {
        let last = self.replica.last_input();
        if self.ended
            || self.replica.is_broken()
            || self.replica.prepared().is_some()
            || std::mem::replace(&mut self.checkpoint_checked_at, last) == last
        {
            return None;
        }
        let Checkpoint { after, bytes } = self.replica.checkpoint_if_due()?;
        if bytes.len() > CHECKPOINT_BYTES_MAX {
            log_limited!(warn, ""; room.id = %room, bytes = bytes.len(), limit = CHECKPOINT_BYTES_MAX, "dropping a checkpoint that is too large");
            return None;
        }
        Some(SaveCheckpoint { room, after, bytes: Blob(bytes.into()) }.into())
    }

    /// Stores the recording once the battle has ended. Discards it if it costs too much or the coordinator has changed.
    pub(super) fn update_recorder(&mut self, me: NodeId, recordings: &Recordings) {
        let end = self.replica.end();
        // An aborted battle has no end in its replica, and the renderer waits for as long as a recorder exists.
        let has_ended = end.is_some() || self.ended;
        let should_stop = self.recorder.as_mut().is_some_and(|it| it.should_stop(&self.replica));
        let is_over = |_: &mut Recorder| has_ended || should_stop || self.coordinator != me;
        let Some(recorder) = self.recorder.take_if(is_over) else { return };
        match end.filter(|_| !should_stop) {
            Some((_, digest)) => {
                if let Some(recording) = recorder.finish(&mut self.replica) {
                    recordings.put(self.replica.room(), digest, recording);
                }
            }
            None => self.replica.stop_observing(),
        }
    }

    /// Whether the replica has been unused for long enough to drop it. `me` is this node.
    pub(super) fn is_idle(&mut self, me: NodeId) -> bool {
        if self.ended || self.coordinator == me || self.replica.is_watched() {
            self.unused_since = None;
            return false;
        }
        self.unused_since.get_or_insert_with(Instant::now).elapsed() >= UNUSED_TIMEOUT
    }
}

/// Returns the command that ends a battle without a winner. It only applies if `after` is still the last input.
pub(super) fn abort(room: RoomId, after: u32) -> Command {
    AbortBattle { room, after }.into()
}
