//! Groups operations and received events by session, for use by several checks.

use std::collections::BTreeMap;

use crate::evidence::{Evidence, Op, ReceivedEvent};
use crate::record::{CASUAL, Call};

/// The history of one session.
#[derive(Default)]
pub(super) struct SessionHistory<'a> {
    pub(super) ops: Vec<&'a Op>,
    pub(super) events: Vec<&'a ReceivedEvent>,
}

/// Returns all sessions, keyed by `player:session`.
pub(super) fn sessions(evidence: &Evidence) -> BTreeMap<String, SessionHistory<'_>> {
    let mut sessions: BTreeMap<String, SessionHistory<'_>> = BTreeMap::new();
    for op in &evidence.ops {
        if let Some(key) = key(&op.call) {
            sessions.entry(key).or_default().ops.push(op);
        }
    }
    for event in &evidence.events {
        sessions.entry(event.key()).or_default().events.push(event);
    }
    sessions
}

/// Returns the rule set that each session queued for. A session always uses the same one.
pub(super) fn rule_sets(evidence: &Evidence) -> BTreeMap<String, &str> {
    let joins = evidence.ops.iter().filter_map(|op| match &op.call {
        Call::Join { rule_set, .. } => {
            Some((key(&op.call)?, rule_set.as_deref().unwrap_or(CASUAL)))
        }
        _ => None,
    });
    joins.collect()
}

/// Returns the `player:session` key of an operation, if it has one.
pub(super) fn key(call: &Call) -> Option<String> {
    match call {
        Call::Connect { player, session }
        | Call::Join { player, session, .. }
        | Call::Cancel { player, session, .. }
        | Call::Ready { player, session, .. }
        | Call::Submit { player, session, .. }
        | Call::PrivateRoom { player, session, .. }
        | Call::PrivateRoomInfo { player, session, .. }
        | Call::Spectate { player, session, .. }
        | Call::State { player, session }
        | Call::Choices { player, session } => Some(format!("{player}:{session}")),
        _ => None,
    }
}
