//! I2: a ticket leads to at most one match, and to none after it is cancelled.
//!
//! In the Raft log, only a session with a ticket is matched, and the match consumes the ticket. From the client's side,
//! each session is modelled as a small object (idle, queued, in a room) whose history must be linearizable.

use porcupine_rs::{Model, Operation};

use super::Examined;
use super::linear::{between, check, operation};
use super::sessions::{Session, sessions};
use crate::evidence::model::Rule;
use crate::evidence::{Evidence, Op};
use crate::record::{Call, Class, Heard};

pub(super) fn examine(evidence: &Evidence) -> Examined {
    let mut examined = Examined::default();
    examined.breaches(evidence, &[Rule::TicketOnce]);
    let meets_in_private = |op: &&Op| matches!(op.call, Call::Party { .. });
    for (key, session) in sessions(evidence) {
        // Players in private rooms are matched without queueing.
        if session.ops.iter().any(meets_in_private) {
            continue;
        }
        check(&format!("session {key}"), &history(&session), &mut examined);
    }
    examined
}

/// State of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Place {
    Idle,
    Queued,
    In(usize),
    /// In a room, and queued for the next match.
    InAndQueued(usize),
}

/// An operation on a session.
#[derive(Clone, Copy, Debug)]
enum Step {
    Join,
    /// A join with an unknown outcome.
    MaybeJoin,
    Cancel,
    MaybeCancel,
    /// The connection was lost, so the ticket may be removed at any later time.
    Lost,
    Matched(usize),
    Closed(usize),
}

#[derive(Clone, Debug)]
struct Queue;

impl Model for Queue {
    type State = (Place, Rooms);
    type Op = Step;
    type Metadata = ();

    fn init() -> Self::State {
        (Place::Idle, Rooms::default())
    }

    fn step((place, rooms): &Self::State, step: &Step) -> (bool, Self::State) {
        let moved = |place| (true, (place, *rooms));
        let stays = (true, (*place, *rooms));
        match (step, place) {
            (Step::Join | Step::MaybeJoin, Place::Idle) => moved(Place::Queued),
            (Step::Join | Step::MaybeJoin, Place::In(room)) => moved(Place::InAndQueued(*room)),
            (Step::Cancel | Step::MaybeCancel | Step::Lost, Place::Queued) => moved(Place::Idle),
            (Step::Cancel | Step::MaybeCancel | Step::Lost, Place::InAndQueued(room)) => {
                moved(Place::In(*room))
            }
            (Step::Matched(room), Place::Queued) if !rooms.has(*room) => {
                (true, (Place::In(*room), rooms.with(*room)))
            }
            (Step::Matched(_), _) => (false, (*place, *rooms)),
            (Step::Closed(room), Place::In(now)) if room == now => moved(Place::Idle),
            (Step::Closed(room), Place::InAndQueued(now)) if room == now => moved(Place::Queued),
            _ => stays,
        }
    }
}

/// Bit set of the rooms that a session has been in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Rooms(u64);

impl Rooms {
    fn has(self, room: usize) -> bool {
        self.0 >> room & 1 == 1
    }

    fn with(self, room: usize) -> Self {
        Self(self.0 | 1 << room)
    }
}

/// Returns the variant of the operation that has an unknown outcome.
fn maybe(step: Step) -> Step {
    match step {
        Step::Join => Step::MaybeJoin,
        Step::Cancel => Step::MaybeCancel,
        other => other,
    }
}

/// Maximum number of rooms tracked per session. No session reaches it.
const ROOMS_MAX: usize = 63;

fn history(session: &Session<'_>) -> Vec<Operation<Queue>> {
    let mut history: Vec<Operation<Queue>> = Vec::new();
    let mut rooms: Vec<&str> = Vec::new();
    // Retries of a request are identified by its request id.
    let mut seen = std::collections::BTreeMap::new();
    for op in &session.ops {
        let step = match (&op.call, op.class) {
            (Call::Join { .. }, Class::Ok) => Step::Join,
            (Call::Join { .. }, Class::Info) => Step::MaybeJoin,
            (Call::Cancel { .. }, Class::Ok) => Step::Cancel,
            (Call::Cancel { .. }, Class::Info) => Step::MaybeCancel,
            _ => continue,
        };
        let request = op.call.request().unwrap_or_default();
        match seen.get(request) {
            // The first attempt spans from its invocation to its confirmation. If that takes long, a lost connection
            // may have undone it and the retry may have applied it again, so both may have taken effect.
            Some(()) => history.push(operation(op, maybe(step), false)),
            None => {
                seen.insert(request, ());
                history.push(operation(op, step, op.is_ok()));
            }
        }
    }
    for hearing in &session.heard {
        let at = i64::try_from(hearing.at).unwrap_or(i64::MAX);
        match &hearing.heard {
            Heard::Matched { room, .. } | Heard::Resumed { room } => {
                if rooms.contains(&room.as_str()) || rooms.len() >= ROOMS_MAX {
                    continue;
                }
                // The match happened at some time since the session's first operation.
                let from = session.ops.first().map_or(0, |op| op.invoked);
                history.push(between(0, from, at, Step::Matched(rooms.len())));
                rooms.push(room);
            }
            Heard::RoomClosed { room } => {
                if let Some(room) = rooms.iter().position(|known| known == room) {
                    let from = session.ops.first().map_or(0, |op| op.invoked);
                    history.push(between(0, from, at, Step::Closed(room)));
                }
            }
            Heard::Gone { .. } => history.push(between(0, hearing.at, i64::MAX, Step::Lost)),
            _ => {}
        }
    }
    history
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::tests::examined;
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

    fn says(parts: &[&[Value]]) -> usize {
        examined(examine, &parts.concat()).len()
    }

    #[test]
    fn one_join_leads_to_one_match_and_two_are_one_too_many() {
        let join = op(1, "join", 10, 20);
        assert_eq!(says(&[&join, &[matched(30, "r")]]), 0);
        assert_eq!(says(&[&join, &[matched(30, "r"), matched(40, "s")]]), 1);
        assert_eq!(says(&[&[matched(30, "r")]]), 1, "the session never joined the queue");
    }

    #[test]
    fn who_cancelled_before_he_was_matched_is_not_matched() {
        let (join, cancel, again) =
            (op(1, "join", 10, 20), op(2, "cancel", 30, 40), op(3, "join", 50, 60));
        // The match may have happened before the cancellation and been delivered later.
        assert_eq!(says(&[&join, &cancel, &[matched(70, "r")]]), 0);
        assert_eq!(says(&[&join, &cancel, &again, &[matched(70, "r")]]), 0);
        assert_eq!(says(&[&join, &cancel, &[matched(70, "r"), matched(80, "s")]]), 1);
    }
}
