//! Checks the invariants that must hold under any faults. The checker observes every entry that any node applies, every
//! reply that a client receives, and every node's vote. The first violation ends the run.
//!
//! | Violation | Detected by |
//! |---|---|
//! | two nodes apply different entries at one index | comparing each node's entry with the first one applied |
//! | equal entries lead to different states | digests of the state and records at every eighth index and at the end |
//! | an acknowledged command is lost or has a different reply | comparing replies with the Raft log |
//! | a command is applied twice | effects and replies by client-chosen request id; inputs by their text |
//! | a battle's inputs have a gap | the numbers of appended inputs, per room |
//! | a correspondence battle or one of its inputs is lost on disk | its row and its loaded room, after each entry |
//! | a session is in two live rooms | scanning all live rooms after each entry |
//! | a node's vote goes backwards | the votes it reports across restarts, and the vote on its disk after each crash |
//! | an earlier leader's entry follows a later leader's | (term, leader) along the Raft log |
//! | a token is valid after its revocation was acknowledged | linearizable reads on any node |

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher as _};

use serverv2_machine::limits::CLIENT_KEY_MS;
use serverv2_machine::{
    Applied, Command, CorrespondenceView, Digest, Effect, Entry, Input, Issued, JoinChecked,
    JoinRuleSetQueue, LogTime, NodeId, Outcome, PlayerId, Proposal, Rejection, Reply, RequestId,
    RoomId, ScopedKey, SessionKey, encode_entry,
};
use serverv2_raft_simulated::simulation::ObservedEntry;
use serverv2_raft_simulated::{CommandOutcome, SavedVote};

use crate::trace::{note, note_major};

/// Number of entries between state digests. A digest covers the whole state, and states that have diverged stay
/// different, so sampling is enough.
const DIGEST_INTERVAL: u64 = 8;

/// Tracks the Raft log and the acknowledged replies, and checks invariants against them.
#[derive(Default)]
pub(crate) struct Checker {
    log: BTreeMap<u64, FirstApplied>,
    /// The replies in the Raft log, by client-chosen request id.
    keys: BTreeMap<ScopedKey, Vec<LoggedReply>>,
    /// The room and input number of each selection. Every selection in a run has a unique text.
    selections: BTreeMap<String, (RoomId, u32)>,
    last_input_numbers: BTreeMap<RoomId, u32>,
    /// The running correspondence battles, and the number of times that one has left memory.
    games: BTreeSet<RoomId>,
    unloads: usize,
    /// The outcome of each battle that has ended; `None` if it was aborted.
    outcomes: BTreeMap<RoomId, Option<Outcome>>,
    /// Index of the last entry that closed each session or refused its ticket.
    closed: BTreeMap<SessionKey, u64>,
    votes: BTreeMap<NodeId, SavedVote>,
    acked: Vec<(ScopedKey, CommandOutcome)>,
    /// The names of the commands that were accepted.
    pub(crate) accepted: BTreeSet<&'static str>,
    erased: BTreeSet<PlayerId>,
    violation: Option<String>,
}

/// An entry as it was first applied.
struct FirstApplied {
    term: u64,
    leader: NodeId,
    /// A hash of the encoded entry.
    bytes: u64,
    /// The state digest; only set at some indexes.
    state: Option<Digest>,
    by: NodeId,
}

/// A reply produced by an entry in the Raft log.
struct LoggedReply {
    index: u64,
    request: RequestId,
    at: LogTime,
    outcome: Result<Reply, Rejection>,
    /// The joining session, if the command joins a queue.
    join_of: Option<SessionKey>,
}

impl Checker {
    /// Returns the first violation.
    pub(crate) fn violation(&self) -> Option<&str> {
        self.violation.as_deref()
    }

    /// Reports a violation.
    pub(crate) fn report_violation(&mut self, message: String) {
        note_major!("VIOLATION: {message}");
        self.violation.get_or_insert(message);
    }

    /// Returns the highest index that any node has applied.
    pub(crate) fn last_index(&self) -> u64 {
        self.log.last_key_value().map_or(0, |(index, _)| *index)
    }

    /// Returns the numbers of entries, acknowledged replies, battle inputs, rooms and unloads.
    pub(crate) fn counts(&self) -> [usize; 5] {
        let rooms = self.last_input_numbers.len();
        [self.log.len(), self.acked.len(), self.selections.len(), rooms, self.unloads]
    }

    /// Checks an entry that a node has applied.
    pub(crate) fn applied(&mut self, observed: &ObservedEntry<'_>) {
        let (index, node) = (observed.index, observed.node);
        let state = index
            .is_multiple_of(DIGEST_INTERVAL)
            .then(|| observed.machine.digest(observed.records));
        let bytes = observed.entry.map_or(0, fingerprint);
        note!("{node} applies {index} of {}.{}", observed.term, observed.leader);
        if let Some(state) = state {
            note!("{node} has state digest {state}");
        }
        if let Some(expected) = self.log.get(&index) {
            let by = expected.by;
            if (expected.term, expected.leader, expected.bytes)
                != (observed.term, observed.leader, bytes)
            {
                let (term, leader) = (expected.term, expected.leader);
                self.report_violation(format!(
                    "{node} applied a different entry at {index} ({}.{}) from {by} ({term}.{leader})",
                    observed.term, observed.leader
                ));
            } else if expected.state != state {
                self.report_violation(format!("{node} and {by} have different states at {index}"));
            }
            return;
        }
        if let Some((last, expected)) = self.log.last_key_value() {
            let (last, newest) = (*last, (expected.term, expected.leader));
            if index != last + 1 {
                self.report_violation(format!(
                    "{node} applied {index}, but the last index was {last}"
                ));
            }
            if (observed.term, observed.leader) < newest {
                self.report_violation(format!(
                    "entry {index} is from an earlier leader than entry {last}"
                ));
            }
        }
        let expected =
            FirstApplied { term: observed.term, leader: observed.leader, bytes, state, by: node };
        self.log.insert(index, expected);
        if let Some(entry) = observed.entry {
            for (proposal, applied) in entry.proposals.iter().zip(observed.applied) {
                self.check_proposal(index, proposal, applied);
            }
        }
        self.check_rooms(observed);
        self.check_games(observed);
        self.check_results(observed);
    }

    fn check_proposal(&mut self, index: u64, proposal: &Proposal, applied: &Applied) {
        if applied.outcome.is_ok() {
            self.accepted.insert(serverv2_generator::name_of(&proposal.command));
        }
        for effect in &applied.effects {
            match effect {
                Effect::InputAppended { room, input } => {
                    let last = self.last_input_numbers.entry(*room).or_default();
                    let expected = *last + 1;
                    *last = input.number;
                    if input.number != expected {
                        let number = input.number;
                        self.report_violation(format!(
                            "{room} got input {number} instead of {expected}"
                        ));
                    }
                    if let Input::Select(_, text) = &input.input {
                        let position = (*room, input.number);
                        if let Some(before) = self.selections.insert(text.to_string(), position) {
                            self.report_violation(format!(
                                "{text} was appended twice: at {before:?} and at {position:?}"
                            ));
                        }
                    }
                }
                Effect::PlayerErased { player } => drop(self.erased.insert(*player)),
                Effect::SessionClosed { session, .. }
                | Effect::RematchDeclined { session }
                | Effect::TicketRechecked { session, rejection: Some(_) } => {
                    self.closed.insert(session.clone(), index);
                }
                Effect::RoomOpened { room, setup, .. } if setup.clocks.is_correspondence() => {
                    self.games.insert(*room);
                }
                Effect::BattleEnded { room, outcome, .. } => {
                    self.games.remove(room);
                    if self.outcomes.insert(*room, *outcome).is_some() {
                        self.report_violation(format!("{room} has ended twice"));
                    }
                }
                Effect::RoomRemoved { room } => {
                    self.unloads += usize::from(self.games.contains(room));
                }
                _ => {}
            }
        }
        let Some(key) = &proposal.client_key else { return };
        let join_of = match &proposal.command {
            Command::JoinQueue(join)
            | Command::JoinChecked(JoinChecked { join, .. })
            | Command::JoinRuleSetQueue(JoinRuleSetQueue { join, .. }) => {
                Some(join.session.clone())
            }
            _ => None,
        };
        let logged = self.keys.entry(key.clone()).or_default();
        let first = logged.iter().find(|logged| logged.outcome.is_ok());
        // A join that was undone by a disconnect may be applied again, and so may a request whose key has expired.
        let undone = |first: &LoggedReply| {
            let closed = first.join_of.as_ref().and_then(|session| self.closed.get(session));
            // An erasure removes the cached replies that contain the account.
            let is_erased = matches!(&first.outcome, Ok(Reply::Player(player) | Reply::Issued(Issued { player, .. }))
                if self.erased.contains(&player.id));
            is_erased
                || closed.is_some_and(|closed| *closed >= first.index)
                || proposal.at.ms_since(first.at) >= CLIENT_KEY_MS
        };
        let mut violation = None;
        if let Some(first) = first.filter(|first| !undone(first)) {
            // A node's retry gets its own first reply, which may be a rejection from before another node's success.
            let own = logged.iter().find(|it| it.request == proposal.request);
            let same = [Some(first), own].iter().flatten().any(|it| it.outcome == applied.outcome)
                && applied.effects.is_empty();
            // Rejected before deduplication by client key.
            let rejected = matches!(
                applied.outcome,
                Err(Rejection::StaleRequest
                    | Rejection::StaleIncarnation
                    | Rejection::NodeUnknown
                    | Rejection::WindowFull)
            );
            if !same && !rejected {
                violation = Some(format!(
                    "{} was applied at {} and again at {index}: {applied}",
                    proposal.command, first.index
                ));
            }
        }
        logged.push(LoggedReply {
            index,
            request: proposal.request,
            at: proposal.at,
            outcome: applied.outcome.clone(),
            join_of,
        });
        if let Some(violation) = violation {
            self.report_violation(violation);
        }
    }

    fn check_rooms(&mut self, observed: &ObservedEntry<'_>) {
        let mut seated = BTreeSet::new();
        for room in observed.machine.rooms().filter(|room| room.is_live()) {
            let seats = room.seats.iter().filter(|seat| !seat.gone && !seat.session.is_away());
            let duplicates = seats.filter(|seat| !seated.insert(seat.session)).count();
            if duplicates > 0 {
                self.report_violation(format!(
                    "a session of {} is also in another live room",
                    room.id
                ));
            }
        }
    }

    fn check_games(&mut self, observed: &ObservedEntry<'_>) {
        let is_whole = |id: &RoomId| match observed.machine.room(*id) {
            Some(room) => self.last_input_numbers.get(id) == Some(&room.last_number()),
            None => CorrespondenceView::new(observed.records)
                .get(*id)
                .is_some_and(|it| it.due.is_some()),
        };
        if let Some(lost) = self.games.iter().find(|id| !is_whole(id)) {
            self.report_violation(format!("{lost} or one of its inputs is lost"));
        }
    }

    /// Checks that the players' lists have the outcome with which a battle has ended.
    fn check_results(&mut self, observed: &ObservedEntry<'_>) {
        let effects = observed.applied.iter().flat_map(|it| &it.effects);
        for effect in effects {
            let Effect::BattleEnded { room, outcome, .. } = effect else { continue };
            let row = CorrespondenceView::new(observed.records).get(*room);
            let listed = row.map(|row| row.end.map(|(result, _)| result.outcome));
            if listed.is_some_and(|it| it != Some(*outcome)) {
                self.report_violation(format!(
                    "{room} ended with {outcome:?}, but is listed with {listed:?}"
                ));
            }
        }
    }

    /// Checks a reply that a client has received.
    pub(crate) fn acknowledged(&mut self, key: &ScopedKey, response: &CommandOutcome) {
        self.acked.push((key.clone(), response.clone()));
        if let Err(message) = self.check(key, response) {
            self.report_violation(message);
        }
    }

    fn check(&self, key: &ScopedKey, response: &CommandOutcome) -> Result<(), String> {
        let logged = self.keys.get(key).map(Vec::as_slice).unwrap_or_default();
        let matches = |logged: &LoggedReply| {
            logged.index <= response.index && logged.outcome == response.outcome
        };
        if response.index > self.last_index() || !logged.iter().any(matches) {
            let CommandOutcome { index, outcome } = response;
            return Err(format!(
                "{key:?} got the reply {outcome:?} at {index}, which is not in the Raft log"
            ));
        }
        Ok(())
    }

    /// Checks the vote that a node reports.
    pub(crate) fn check_vote(&mut self, node: NodeId, vote: SavedVote) {
        match self.votes.insert(node, vote) {
            Some(before) if before > vote => {
                self.report_violation(format!(
                    "the vote of {node} went back from {before:?} to {vote:?}"
                ));
            }
            Some(before) if before == vote => {}
            _ => note!("{node} votes {}.{}", vote.term, vote.node),
        }
    }

    /// Checks the vote on the disk of a node that has stopped.
    pub(crate) fn check_stored_vote(&mut self, node: NodeId, vote: Option<SavedVote>) {
        let reported = self.votes.get(&node).copied();
        if reported > vote {
            self.report_violation(format!(
                "{node} reported vote {reported:?}, but its disk has {vote:?}"
            ));
        }
    }

    /// Runs the final checks once all nodes have applied the Raft log up to this index: their states must be equal, and
    /// every acknowledged reply must be in the log.
    pub(crate) fn check_final(&mut self, index: u64, states: &BTreeSet<Digest>) {
        if states.len() != 1 {
            self.report_violation(format!(
                "the nodes have different states at the final index {index}"
            ));
        }
        let late = self.acked.iter().find(|(_, response)| response.index > index);
        let lost =
            late.map(|(key, response)| format!("{key:?} was acknowledged at {}", response.index));
        let lost = lost.or_else(|| {
            self.acked.iter().find_map(|(key, response)| self.check(key, response).err())
        });
        if let Some(lost) = lost {
            self.report_violation(format!("the Raft log ends at {index}, but {lost}"));
        }
    }
}

fn fingerprint(entry: &Entry) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(&encode_entry(entry).unwrap_or_default());
    hasher.finish()
}
