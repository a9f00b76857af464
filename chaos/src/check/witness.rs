//! Linear-time check that uses the Raft log as a linearization witness. Each acknowledged operation has a log index,
//! and the indexes follow real time: an operation that returned before another was sent has the lower index.
//!
//! Responses carry no indexes. Instead, each node logs which proposal a socket event became, and all nodes log which
//! entry contains each proposal.

use std::collections::BTreeMap;

use super::Findings;
use crate::evidence::{Evidence, Op};
use crate::record::{Call, OpId};

/// Maps operations to their proposals and log indexes.
pub(super) struct LogPositions<'a> {
    requests: BTreeMap<OpId, &'a str>,
}

impl<'a> LogPositions<'a> {
    pub(super) fn from_evidence(evidence: &'a Evidence) -> Self {
        let mut requests = BTreeMap::new();
        // Per socket and event, the number of proposals already matched. Each belongs to one operation, oldest first.
        let mut taken: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        for op in &evidence.ops {
            let (Some(socket), Some(event)) = (&op.socket, event(&op.call)) else { continue };
            let Some(proposals) = evidence.applied_log.proposals.get(socket) else { continue };
            let event_proposals: Vec<_> = proposals.iter().filter(|it| it.event == event).collect();
            let next = taken.entry((socket, event)).or_default();
            // A proposal from before this operation was invoked belongs to an earlier one that got no response.
            while event_proposals.get(*next).is_some_and(|it| it.at < op.invoked) {
                *next += 1;
            }
            if let Some(proposal) = event_proposals.get(*next).filter(|it| it.at <= op.returned) {
                requests.insert(op.id, proposal.request.as_str());
                *next += 1;
            }
        }
        Self { requests }
    }

    /// Returns the request id of the operation's proposal, if it has one.
    pub(super) fn request(&self, op: &Op) -> Option<&'a str> {
        self.requests.get(&op.id).copied()
    }

    /// Returns the operation's log index, if it had any effects.
    pub(super) fn index(&self, evidence: &Evidence, op: &Op) -> Option<u64> {
        evidence.applied_log.index_of.get(self.request(op)?).copied()
    }

    /// Whether the operation could be in the Raft log without appearing in the node logs. A node may have died before
    /// logging it, and if all nodes died at once, none has logged it.
    pub(super) fn may_be_missing(&self, evidence: &Evidence, attempts: &[&Op]) -> bool {
        let has_unlogged_attempt = attempts.iter().any(|op| self.request(op).is_none());
        has_unlogged_attempt || !evidence.applied_log.gaps.is_empty()
    }
}

fn event(call: &Call) -> Option<&'static str> {
    match call {
        Call::Join { .. } => Some("joinMatchmaking"),
        Call::Cancel { .. } => Some("cancelMatchmaking"),
        Call::Ready { .. } => Some("ready"),
        Call::Submit { .. } => Some("submitPlayerSelection"),
        Call::PrivateRoom { action, .. } => Some(action.event()),
        _ => None,
    }
}

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    let positions = LogPositions::from_evidence(evidence);
    let indexed_ops: Vec<(&Op, u64)> = evidence
        .ops
        .iter()
        .filter(|op| op.is_ok())
        .filter_map(|op| Some((op, positions.index(evidence, op)?)))
        .collect();
    findings.items = indexed_ops.len();
    check_real_time_order(&indexed_ops, &mut findings);
    joins(evidence, &positions, &mut findings);
    findings
}

/// Sweeps through time once. Each operation's index must be above the highest index of the operations that returned
/// before it was sent.
fn check_real_time_order(indexed_ops: &[(&Op, u64)], findings: &mut Findings) {
    let mut by_return: Vec<_> = indexed_ops.iter().collect();
    by_return.sort_by_key(|(op, _)| op.returned);
    let mut returned = by_return.into_iter().peekable();
    let mut highest: Option<(&Op, u64)> = None;
    // Operations are sorted by invocation time.
    for (op, index) in indexed_ops {
        while let Some((before, position)) =
            returned.next_if(|(before, _)| before.returned < op.invoked)
        {
            if highest.is_none_or(|(_, known)| known < *position) {
                highest = Some((before, *position));
            }
        }
        if let Some((before, position)) = highest.filter(|(_, position)| position >= index) {
            let what = format!(
                "{} is at index {position}, but {}, sent after it returned, is at index {index}",
                before.describe(),
                op.describe()
            );
            findings.add_violation(op.invoked, what);
        }
    }
}

/// Checks that one of the attempts of each acknowledged join added a ticket to the queue.
fn joins(evidence: &Evidence, positions: &LogPositions<'_>, findings: &mut Findings) {
    let mut joins: BTreeMap<(&str, &str), Vec<&Op>> = BTreeMap::new();
    for op in &evidence.ops {
        if let Call::Join { player, request, .. } = &op.call {
            joins.entry((player, request)).or_default().push(op);
        }
    }
    for attempts in joins.values() {
        let Some(ok) = attempts.iter().find(|op| op.is_ok()) else { continue };
        let Call::Join { player, session, .. } = &ok.call else { continue };
        let wanted = format!("ticket-added {player}:{session}");
        let has_ticket =
            attempts.iter().filter_map(|op| positions.index(evidence, op)).any(|index| {
                evidence
                    .applied_log
                    .merged
                    .get(&index)
                    .is_some_and(|effects| effects.iter().any(|it| it.text == wanted))
            });
        if !has_ticket && !positions.may_be_missing(evidence, attempts) {
            findings.add_violation(
                ok.returned,
                format!("{} added no ticket to the queue", ok.describe()),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::evidence::applied_log::tests::line;
    use crate::record::HistoryLine;
    use crate::record::log::LogLine;

    /// Counts the violations for two sequential joins at the given log indexes.
    fn count_violations(first: u64, second: u64) -> usize {
        let mut lines = Vec::new();
        let mut log = Vec::new();
        for (number, position) in [(1, first), (2, second)] {
            let at = number * 100;
            let socket = format!("x{number}");
            let fields = json!({"player": "p", "session": format!("s{number}")});
            let op = |id: u64, f: &str, from: u64, to: u64, out: serde_json::Value| {
                let mut invoke = json!({"ev": "invoke", "t": from, "op": id, "actor": number, "node": 0,
                                        "f": f, "request": format!("c{id}")});
                for key in ["player", "session"] {
                    invoke[key] = fields[key].clone();
                }
                [invoke, json!({"ev": "return", "t": to, "op": id, "class": "ok", "out": out})]
            };
            lines.extend(op(number * 2, "connect", at, at + 1, json!({"socket": socket})));
            lines.extend(op(number * 2 + 1, "join", at + 10, at + 20, json!(null)));
            let logged = json!({"message": "proposing a command for an event", "request.id": format!("r{position}"),
                                "socket.id": socket, "event": "joinMatchmaking", "target": "serverv2_gateway::socketio"});
            log.push(LogLine { at: at + 15, start_number: 1, text: logged.to_string() });
            log.push(line(1, position, &format!("ticket-added p:s{number}")));
        }
        let lines = lines
            .into_iter()
            .map(|it| serde_json::from_value::<HistoryLine>(it).expect("a valid history line"));
        let mut evidence = Evidence::from_lines(lines.collect());
        evidence.logs = vec![log];
        evidence.analyse_logs();
        let findings = examine(&evidence);
        assert_eq!(findings.items, 2);
        findings.violations.len()
    }

    #[test]
    fn log_indexes_follow_real_time() {
        assert_eq!(count_violations(5, 6), 0);
        assert_eq!(count_violations(6, 5), 1);
    }
}
