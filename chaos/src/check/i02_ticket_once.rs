//! I2: a ticket leads to at most one match, and to none after it is cancelled.
//!
//! In the Raft log, only a session with a ticket is matched, and the match consumes the ticket. From the client's side,
//! each session is modelled as a small object (idle, queued, in a room) whose history must be linearizable.

use porcupine_rs::{Model, Operation};

use super::Findings;
use super::linear::{between, check, operation};
use super::sessions::{SessionHistory, sessions};
use crate::evidence::model::ModelRule;
use crate::evidence::{Evidence, Op};
use crate::record::{Call, OutcomeClass, ServerEvent};

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    findings.add_replay_violations(evidence, &[ModelRule::TicketOnce]);
    let is_private_room_op = |op: &&Op| matches!(op.call, Call::PrivateRoom { .. });
    for (key, session) in sessions(evidence) {
        // Players in private rooms are matched without queueing.
        if session.ops.iter().any(is_private_room_op) {
            continue;
        }
        check(&format!("session {key}"), &history(&session), &mut findings);
    }
    findings
}

/// State of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum SessionState {
    Idle,
    Queued,
    InRoom(usize),
    /// In a room, and queued for the next match.
    InRoomAndQueued(usize),
}

/// An operation on a session.
#[derive(Clone, Copy, Debug)]
enum SessionOp {
    Join,
    /// A join with an unknown outcome.
    MaybeJoin,
    Cancel,
    MaybeCancel,
    /// The connection was lost, so the ticket may be removed at any later time.
    Disconnected,
    Matched(usize),
    Closed(usize),
}

#[derive(Clone, Debug)]
struct QueueModel;

impl Model for QueueModel {
    type State = (SessionState, RoomSet);
    type Op = SessionOp;
    type Metadata = ();

    fn init() -> Self::State {
        (SessionState::Idle, RoomSet::default())
    }

    fn step((state, rooms): &Self::State, step: &SessionOp) -> (bool, Self::State) {
        let moved = |state| (true, (state, *rooms));
        let unchanged = (true, (*state, *rooms));
        match (step, state) {
            (SessionOp::Join | SessionOp::MaybeJoin, SessionState::Idle) => {
                moved(SessionState::Queued)
            }
            (SessionOp::Join | SessionOp::MaybeJoin, SessionState::InRoom(room)) => {
                moved(SessionState::InRoomAndQueued(*room))
            }
            (
                SessionOp::Cancel | SessionOp::MaybeCancel | SessionOp::Disconnected,
                SessionState::Queued,
            ) => moved(SessionState::Idle),
            (
                SessionOp::Cancel | SessionOp::MaybeCancel | SessionOp::Disconnected,
                SessionState::InRoomAndQueued(room),
            ) => moved(SessionState::InRoom(*room)),
            (SessionOp::Matched(room), SessionState::Queued) if !rooms.has(*room) => {
                (true, (SessionState::InRoom(*room), rooms.with(*room)))
            }
            (SessionOp::Matched(_), _) => (false, (*state, *rooms)),
            (SessionOp::Closed(room), SessionState::InRoom(now)) if room == now => {
                moved(SessionState::Idle)
            }
            (SessionOp::Closed(room), SessionState::InRoomAndQueued(now)) if room == now => {
                moved(SessionState::Queued)
            }
            _ => unchanged,
        }
    }
}

/// Bit set of the rooms that a session has been in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct RoomSet(u64);

impl RoomSet {
    fn has(self, room: usize) -> bool {
        self.0 >> room & 1 == 1
    }

    fn with(self, room: usize) -> Self {
        Self(self.0 | 1 << room)
    }
}

/// Returns the variant of the operation that has an unknown outcome.
fn with_unknown_outcome(step: SessionOp) -> SessionOp {
    match step {
        SessionOp::Join => SessionOp::MaybeJoin,
        SessionOp::Cancel => SessionOp::MaybeCancel,
        other => other,
    }
}

/// Maximum number of rooms tracked per session. No session reaches it.
const ROOMS_MAX: usize = 63;

fn history(session: &SessionHistory<'_>) -> Vec<Operation<QueueModel>> {
    let mut history: Vec<Operation<QueueModel>> = Vec::new();
    let mut rooms: Vec<&str> = Vec::new();
    // Retries of a request are identified by its request id.
    let mut seen = std::collections::BTreeMap::new();
    for op in &session.ops {
        let step = match (&op.call, op.class) {
            (Call::Join { .. }, OutcomeClass::Ok) => SessionOp::Join,
            (Call::Join { .. }, OutcomeClass::Unknown) => SessionOp::MaybeJoin,
            (Call::Cancel { .. }, OutcomeClass::Ok) => SessionOp::Cancel,
            (Call::Cancel { .. }, OutcomeClass::Unknown) => SessionOp::MaybeCancel,
            _ => continue,
        };
        let request = op.call.request().unwrap_or_default();
        match seen.get(request) {
            // The first attempt spans from its invocation to its confirmation. If that takes long, a lost connection
            // may have undone it and the retry may have applied it again, so both may have taken effect.
            Some(()) => history.push(operation(op, with_unknown_outcome(step), false)),
            None => {
                seen.insert(request, ());
                history.push(operation(op, step, op.is_ok()));
            }
        }
    }
    let from = session.ops.first().map_or(0, |op| op.invoked);
    // The room whose end the client has yet to hear of.
    let mut open = None;
    for event in &session.events {
        let at = i64::try_from(event.at).unwrap_or(i64::MAX);
        match &event.event {
            ServerEvent::Matched { room, .. } | ServerEvent::Resumed { room } => {
                if rooms.contains(&room.as_str()) || rooms.len() >= ROOMS_MAX {
                    continue;
                }
                // The match happened at some time since the session's first operation.
                history.push(between(0, from, at, SessionOp::Matched(rooms.len())));
                open = Some(rooms.len());
                rooms.push(room);
            }
            ServerEvent::RoomClosed { room } => {
                if let Some(room) = rooms.iter().position(|known| known == room) {
                    history.push(between(0, from, at, SessionOp::Closed(room)));
                    open.take_if(|open| *open == room);
                }
            }
            ServerEvent::Disconnected { .. } => {
                history.push(between(0, event.at, i64::MAX, SessionOp::Disconnected));
                // A client that is away misses `roomClosed`.
                if let Some(room) = open.take() {
                    history.push(between(0, from, i64::MAX, SessionOp::Closed(room)));
                }
            }
            _ => {}
        }
    }
    history
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::tests::violations_of;
    use super::*;

    fn op(id: u64, f: &str, from: u64, to: u64) -> [Value; 2] {
        let request = format!("r{id}");
        [
            json!({"ev": "invoke", "t": from, "op": id, "actor": 1, "node": 0, "f": f,
                   "player": "p", "session": "s", "request": request}),
            json!({"ev": "return", "t": to, "op": id, "class": "ok"}),
        ]
    }

    fn matched(t: u64, room: &str) -> Value {
        json!({"ev": "heard", "t": t, "actor": 1, "node": 0, "player": "p", "session": "s",
               "socket": "x", "what": "matched", "room": room, "opponent": "q"})
    }

    fn count_violations(parts: &[&[Value]]) -> usize {
        violations_of(examine, &parts.concat()).len()
    }

    #[test]
    fn one_join_allows_only_one_match() {
        let join = op(1, "join", 10, 20);
        assert_eq!(count_violations(&[&join, &[matched(30, "r")]]), 0);
        assert_eq!(count_violations(&[&join, &[matched(30, "r"), matched(40, "s")]]), 1);
        assert_eq!(
            count_violations(&[&[matched(30, "r")]]),
            1,
            "the session never joined the queue"
        );
    }

    #[test]
    fn room_may_close_while_its_player_is_away() {
        let away = json!({"ev": "heard", "t": 40, "actor": 1, "node": 0, "player": "p",
                          "session": "s", "socket": "x", "what": "gone",
                          "dismissed": false, "why": "cut"});
        let (first, second) = ([matched(30, "r"), away], [matched(70, "s")]);
        let (join, again) = (op(1, "join", 10, 20), op(2, "join", 50, 60));
        assert_eq!(count_violations(&[&join, &first, &again, &second]), 0);
        assert_eq!(count_violations(&[&join, &first[..1], &again, &second]), 1, "never away");
        assert_eq!(count_violations(&[&join, &first, &second]), 1, "one ticket");
    }

    #[test]
    fn cancelled_ticket_allows_no_further_match() {
        let (join, cancel, again) =
            (op(1, "join", 10, 20), op(2, "cancel", 30, 40), op(3, "join", 50, 60));
        // The match may have happened before the cancellation and been delivered later.
        assert_eq!(count_violations(&[&join, &cancel, &[matched(70, "r")]]), 0);
        assert_eq!(count_violations(&[&join, &cancel, &again, &[matched(70, "r")]]), 0);
        assert_eq!(count_violations(&[&join, &cancel, &[matched(70, "r"), matched(80, "s")]]), 1);
    }
}
