//! The pending work for one room, into which a worker's mailbox merges all updates.

use std::sync::Arc;

use serverv2_machine::{
    BattleSetup, Digest, NodeId, NumberedInput, Outcome, PerSeat, RequestId, Seat, SocketId,
};
use serverv2_platform::shares::{Charge, Share};
use serverv2_raft::log_limited;
use tracing::field::Empty;
use tracing::{Span, debug_span};

use super::owned::{EndedBattle, ForwardedChoice, Uncommitted};
use super::room::PeerDigest;
use crate::replica::{BattleSubscriber, OnInput, Replica};

/// Maximum number of queries, and of input waiters, in a work item. Further ones are dropped.
pub(super) const QUERIES_MAX: usize = 64;
/// Maximum number of departed sockets per seat in a work item.
const DEPARTED_SOCKETS_MAX: usize = 8;

/// What a query may ask a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryKind {
    /// Only what a player is shown: their view, their choices and the clocks. It may run on the sockets' runtime.
    Player,
    /// Anything, including what only a call of scripted rules can answer.
    Any,
}

/// A closure to run on a replica. It receives `None` if there is no replica.
type OnReplica = Box<dyn FnOnce(Option<&mut Replica>) + Send>;

pub(super) struct ReplicaQuery {
    pub(super) kind: QueryKind,
    pub(super) run: OnReplica,
}

/// Data for opening a replica.
pub struct OpenReplica {
    /// The room's setup.
    pub setup: Arc<BattleSetup>,
    /// All inputs so far.
    pub inputs: Vec<NumberedInput>,
    /// The room's coordinator.
    pub coordinator: NodeId,
    /// Local sockets to attach to the seats.
    pub audience: PerSeat<Option<SeatSocket>>,
}

/// A socket to attach to a seat.
#[derive(Clone)]
pub struct SeatSocket {
    /// The socket.
    pub subscriber: Arc<dyn BattleSubscriber>,
    /// Whether the socket is rejoining an existing battle, and so must receive the current state first.
    pub returned: bool,
}

/// A committed battle end.
#[derive(Default)]
pub struct CommittedEnd {
    /// The outcome, for a replica that cannot reach the end. The room may be gone by then.
    pub outcome: Option<Outcome>,
    /// A scripted battle, from which another node renders the end in that case.
    pub battle: Option<Arc<EndedBattle>>,
    /// Committed digest of all the battle's events, or `None` if it was aborted.
    pub digest: Option<Digest>,
    /// Sockets to notify that the room is closed, if there is no replica to do so.
    pub audience: Vec<(Seat, Arc<dyn BattleSubscriber>)>,
    /// Callback to run after the battle's last message and before the room is closed.
    pub before: Option<Box<dyn FnOnce() + Send>>,
}

/// The Raft proposal that caused an input, for logging.
#[derive(Clone, Copy, Debug)]
pub struct InputCause {
    /// Request id of the proposal.
    pub request: RequestId,
    /// Index of its Raft log entry.
    pub index: u64,
    /// Term of its Raft log entry.
    pub term: u64,
}

impl InputCause {
    /// Returns a tracing span for the effects of the proposal. The room id is recorded later, once it is known.
    pub fn span(self) -> Span {
        let Self { request, index, term } = self;
        debug_span!(
            "applied",
            raft.term = term,
            raft.index = index,
            request.id = %request,
            room.id = Empty
        )
    }
}

/// A socket that is waiting to be attached to a seat.
pub(super) struct PendingSeatSocket {
    /// Number of the last input whose messages the socket must not receive.
    pub(super) after: u32,
    /// Whether the socket left or replaced another since the worker last ran, so that it must be attached from scratch.
    pub(super) reattach: bool,
    pub(super) seat_socket: SeatSocket,
}

impl PendingSeatSocket {
    fn id(&self) -> &SocketId {
        self.seat_socket.subscriber.id()
    }
}

/// A worker's pending work for one room. The fields are processed in declaration order.
#[derive(Default)]
pub(super) struct RoomWork {
    /// Setup from which to build the replica, unless it exists.
    pub(super) setup: Option<Arc<BattleSetup>>,
    /// The room's coordinator.
    pub(super) coordinator: Option<NodeId>,
    /// Callbacks waiting for the result of an input. At most [`QUERIES_MAX`].
    pub(super) waiters: Vec<(u32, OnInput)>,
    /// The latest socket to join each seat.
    pub(super) joining_sockets: PerSeat<Option<PendingSeatSocket>>,
    /// Sockets that left each seat and did not return. At most [`DEPARTED_SOCKETS_MAX`].
    pub(super) left: PerSeat<Vec<SocketId>>,
    /// Inputs, in ascending order of number.
    pub(super) inputs: Vec<NumberedInput>,
    /// The proposal that caused each input, where known.
    pub(super) causes: Vec<(u32, InputCause)>,
    /// Digests published by other nodes. At most [`QUERIES_MAX`].
    pub(super) peer_digests: Vec<PeerDigest>,
    /// The battle's end, once it is committed.
    pub(super) committed_end: Option<CommittedEnd>,
    /// Queries to run on the replica. At most [`QUERIES_MAX`].
    pub(super) queries: Vec<ReplicaQuery>,
    /// Callbacks to run after everything above, one for each session that was in the room.
    pub(super) callbacks: Vec<Box<dyn FnOnce() + Send>>,
    /// The owner's steps that were rejected.
    pub(super) uncommitted: Vec<Uncommitted>,
    /// Choices for the owner. At most [`QUERIES_MAX`]; their nodes send further ones again.
    pub(super) choices: Vec<ForwardedChoice>,
    /// Number of the input after which the battle's deadline has passed, on its owner.
    pub(super) due_after: Option<u32>,
    /// Whether it is the room's turn to take a step.
    pub(super) takes_step: bool,
    /// Whether the room has been removed from the state machine.
    pub(super) removed: bool,
    /// The memory that only this item holds since then.
    pub(super) charge: Option<Charge>,
}

impl RoomWork {
    /// Merges in a request to open the replica. Pending work is kept, and a joining socket replaces the previous one in
    /// its seat.
    pub(super) fn open(&mut self, request: OpenReplica) {
        let OpenReplica { setup, inputs, coordinator, mut audience } = request;
        let after = inputs.last().map_or(0, |input| input.number);
        // `inputs` starts at the first input, and the pending inputs may extend beyond it.
        for later in std::mem::replace(&mut self.inputs, inputs) {
            self.input(later);
        }
        for seat in setup.players.seats() {
            let Some(seat_socket) = audience[seat].take() else { continue };
            let (slot, left) = (&mut self.joining_sockets[seat], &mut self.left[seat]);
            let socket = seat_socket.subscriber.id();
            let has_left = left.contains(socket);
            left.retain(|other| other != socket);
            match slot {
                // The socket has received nothing yet, so keep its earlier starting point.
                Some(pending_socket) if pending_socket.id() == socket => {
                    pending_socket.reattach |= has_left;
                    pending_socket.seat_socket.returned |= has_left && seat_socket.returned;
                }
                _ => {
                    let reattach = has_left || slot.is_some();
                    *slot = Some(PendingSeatSocket { after, reattach, seat_socket });
                }
            }
        }
        // A correspondence battle may be loaded again right after it was stored.
        (self.setup, self.removed, self.charge) = (Some(setup), false, None);
        self.coordinator = Some(coordinator);
    }

    /// Returns the number of the first input whose messages a joining socket must receive.
    pub(super) fn first_input_to_send(&self) -> Option<u32> {
        self.joining_sockets.iter().flatten().map(|seat_socket| seat_socket.after + 1).min()
    }

    /// Whether processing this item may call the battle's rules.
    pub(super) fn calls_rules(&self) -> bool {
        !self.inputs.is_empty()
            || !self.queries.is_empty()
            || self.first_input_to_send().is_some()
            || !self.uncommitted.is_empty()
            || self.takes_step
    }

    /// Returns the past inputs: those that no joining socket needs and that did not just arrive from the Raft log.
    pub(super) fn history(&self) -> &[NumberedInput] {
        let first_live = || self.causes.iter().map(|(number, _)| *number).min();
        let first = self.first_input_to_send().or_else(first_live).unwrap_or(u32::MAX);
        &self.inputs[..self.inputs.partition_point(|input| input.number < first)]
    }

    /// Adds an input waiter, or returns it if the limit is reached.
    pub(super) fn add_waiter(&mut self, number: u32, waiter: OnInput) -> Option<OnInput> {
        if self.waiters.len() >= QUERIES_MAX {
            return Some(waiter);
        }
        self.waiters.push((number, waiter));
        None
    }

    pub(super) fn leave(&mut self, seat: Seat, socket: SocketId) {
        let left = &mut self.left[seat];
        // The worker may know the first socket. Those between the first and the last were never attached, so they can
        // be dropped.
        left.truncate(DEPARTED_SOCKETS_MAX - 1);
        left.push(socket);
    }

    pub(super) fn input(&mut self, input: NumberedInput) {
        if self.inputs.last().is_none_or(|last| last.number < input.number) {
            self.inputs.push(input);
        }
    }

    /// Adds another node's digest. Beyond the limit it is dropped, because a later digest reveals the same divergence.
    pub(super) fn add_peer_digest(&mut self, peer_digest: PeerDigest) {
        if self.peer_digests.len() < QUERIES_MAX {
            self.peer_digests.push(peer_digest);
        }
    }

    pub(super) fn end(&mut self, committed_end: CommittedEnd) {
        match &mut self.committed_end {
            Some(known) => {
                known.outcome = known.outcome.or(committed_end.outcome);
                known.battle = known.battle.take().or(committed_end.battle);
                known.audience.extend(committed_end.audience);
                known.before = known.before.take().or(committed_end.before);
            }
            none => *none = Some(committed_end),
        }
    }

    /// Marks the room as removed. If its unprocessed inputs do not fit in `share`, they are dropped, and the room is closed
    /// as after a gap in the effect feed.
    pub(super) fn remove(&mut self, share: &'static Share) {
        (self.removed, self.charge) = (true, None);
        let battle = self.committed_end.as_ref().and_then(|it| it.battle.as_deref());
        if self.inputs.is_empty() && self.setup.is_none() && battle.is_none() {
            return;
        }
        let encoded = bincode::serde::encode_into_std_write(
            (&self.setup, &self.inputs),
            &mut std::io::sink(),
            bincode::config::standard(),
        );
        let lists = size_of_val(self.inputs.as_slice()) + size_of_val(self.causes.as_slice());
        let bytes = encoded.unwrap_or_default() + lists + battle.map_or(0, EndedBattle::bytes);
        self.charge = share.try_charge(bytes);
        if self.charge.is_none() {
            log_limited!(warn, ""; bytes, "a battle worker is lagging; skipping the last messages of a battle");
            (self.setup, self.inputs, self.causes) = Default::default();
            self.committed_end.iter_mut().for_each(|it| it.battle = None);
        }
    }

    pub(super) fn add_choice(&mut self, choice: ForwardedChoice) {
        if self.choices.len() < QUERIES_MAX && self.choices.iter().all(|it| it.id != choice.id) {
            self.choices.push(choice);
        }
    }

    /// Adds a query, or returns it if the limit is reached.
    pub(super) fn add_query(&mut self, query: ReplicaQuery) -> Option<ReplicaQuery> {
        if self.queries.len() >= QUERIES_MAX {
            return Some(query);
        }
        self.queries.push(query);
        None
    }
}
