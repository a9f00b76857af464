//! I18: a private room has one host, both at every log index and in the events that its members receive. Every
//! acknowledged join, ready and start is in the Raft log.

use std::collections::BTreeMap;

use super::Findings;
use crate::evidence::model::ModelRule;
use crate::evidence::{Evidence, Op};
use crate::record::{Call, Nanos, PrivateRoomAction, ServerEvent};

/// Prefixes of the logged effects for a private room change and for the start of a battle.
const CHANGED: &str = "private-room-changed ";
const OPENED: &str = "room-opened ";
/// Tolerance for the delay in reading a node's log lines and responses.
const LAG: Nanos = 2_000_000_000;

pub(super) fn examine(evidence: &Evidence) -> Findings {
    let mut findings = Findings::default();
    findings.add_replay_violations(evidence, &[ModelRule::OneHost]);
    check_client_events(evidence, &mut findings);
    check_acknowledged(evidence, &mut findings);
    findings
}

/// Returns each room's sequence of hosts, starting with its creator. Covers only rooms whose full history is known.
fn hosts(evidence: &Evidence, findings: &mut Findings) -> BTreeMap<String, Vec<String>> {
    let mut hosts = BTreeMap::new();
    let last_update_at = |code: &str| {
        let is_update = |event: &ServerEvent| matches!(event, ServerEvent::PrivateRoom(private_room) if private_room.code == code);
        evidence.events.iter().filter(|it| is_update(&it.event)).map(|it| it.at).max()
    };
    for op in evidence.ops.iter().filter(|op| op.is_ok()) {
        let Call::PrivateRoom { player, action: PrivateRoomAction::Open, .. } = &op.call else {
            continue;
        };
        let Some(code) = op.out["roomCode"].as_str() else { continue };
        let until = last_update_at(code).unwrap_or(op.returned);
        if evidence.applied_log.overlaps_gap(op.invoked, until) {
            continue;
        }
        let logged_room = evidence.replay.private_rooms.by_code.get(code);
        let mut all =
            logged_room.map(|private_room| private_room.hosts.clone()).unwrap_or_default();
        match all.first() {
            Some(first) if first == player => {}
            Some(first) => {
                let what = format!("{player} created {code}, but its first host was {first}");
                findings.add_violation(op.returned, what);
            }
            None => all.push(player.clone()),
        }
        hosts.insert(code.to_owned(), all);
    }
    hosts
}

/// Checks that each connection receives only actual hosts, in order, that each host is a member, and that no update
/// follows the closing of the room.
fn check_client_events(evidence: &Evidence, findings: &mut Findings) {
    let hosts = hosts(evidence, findings);
    // Each connection's position in the room's sequence of hosts.
    let mut positions: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    // The room of each connection's latest update, and whether that room has been closed since.
    let mut last: BTreeMap<&str, (&str, bool)> = BTreeMap::new();
    for event in &evidence.events {
        let private_room = match &event.event {
            ServerEvent::PrivateRoom(private_room) => private_room,
            ServerEvent::PrivateRoomEvent { kind } if kind == "roomClosed" => {
                last.entry(&event.socket).and_modify(|(_, is_closed)| *is_closed = true);
                continue;
            }
            _ => continue,
        };
        findings.count_item();
        let client = event.key();
        if last.insert(&event.socket, (&private_room.code, false))
            == Some((&private_room.code, true))
        {
            let what = format!(
                "{client} received an update for {} after it was closed",
                private_room.code
            );
            findings.add_violation(event.at, what);
        }
        if !private_room
            .players
            .iter()
            .chain(&private_room.spectators)
            .any(|member| *member == private_room.host)
        {
            let what = format!(
                "{client} received non-member {} as the host of {private_room:?}",
                private_room.host
            );
            findings.add_violation(event.at, what);
        }
        let Some(hosts) = hosts.get(&private_room.code) else { continue };
        let position = positions.entry((&event.socket, &private_room.code)).or_default();
        match hosts[*position..].iter().position(|host| *host == private_room.host) {
            Some(steps) => *position += steps,
            None => {
                let (code, host) = (&private_room.code, &private_room.host);
                let what = format!(
                    "{client} received {host} as the host of {code}, but its hosts were {hosts:?}"
                );
                findings.add_violation(event.at, what);
            }
        }
    }
}

/// Checks that each acknowledged operation appears in the Raft log at about that time.
fn check_acknowledged(evidence: &Evidence, findings: &mut Findings) {
    let mut requests: BTreeMap<(&str, &str), Vec<&Op>> = BTreeMap::new();
    for op in &evidence.ops {
        if let Call::PrivateRoom { player, request, .. } = &op.call {
            requests.entry((player, request)).or_default().push(op);
        }
    }
    let changes: Vec<(Nanos, &str)> = changes(evidence).collect();
    for attempts in requests.values() {
        let Some(ok) = attempts.iter().find(|op| op.is_ok()) else { continue };
        let Some((prefix, substring)) = expected_effect(evidence, ok) else { continue };
        findings.count_item();
        // The first attempt may be the one that took effect.
        let from = attempts.iter().map(|op| op.invoked).min().unwrap_or(ok.invoked);
        let time = from.saturating_sub(LAG)..=ok.returned.saturating_add(LAG);
        let mut nearby = changes.iter().filter(|(at, _)| time.contains(at));
        let is_logged =
            nearby.any(|(_, text)| text.starts_with(&prefix) && text.contains(&substring));
        if !is_logged && !evidence.applied_log.overlaps_gap(from, ok.returned.saturating_add(LAG)) {
            findings
                .add_violation(ok.returned, format!("{} is not in the Raft log", ok.describe()));
        }
    }
}

/// Returns the logged private room changes and battle starts, each with the time at which it was first logged.
fn changes(evidence: &Evidence) -> impl Iterator<Item = (Nanos, &str)> {
    let is_wanted = |text: &str| text.starts_with(CHANGED) || text.starts_with(OPENED);
    evidence.applied_log.merged.iter().flat_map(move |(index, effects)| {
        let at = evidence.applied_log.first_logged_at.get(index).copied().unwrap_or_default();
        effects
            .iter()
            .map(move |effect| (at, effect.text.as_str()))
            .filter(move |it| is_wanted(it.1))
    })
}

/// Returns the prefix and a substring of the effect that an operation is expected to log.
fn expected_effect(evidence: &Evidence, op: &Op) -> Option<(String, String)> {
    let Call::PrivateRoom { player, session, code: private_room, action, .. } = &op.call else {
        return None;
    };
    let changed = |what: String| Some((format!("{CHANGED}{private_room} "), what));
    match action {
        PrivateRoomAction::Join => changed(format!("joined={player}:{session}")),
        PrivateRoomAction::Watch => changed(format!("watches={player}:{session}")),
        PrivateRoomAction::Ready => {
            // A host is always ready, so a player who has just become the host gets an ack without any change.
            let private_room = evidence.replay.private_rooms.by_code.get(private_room);
            let may_be_host =
                private_room.is_some_and(|private_room| private_room.hosts.contains(player));
            (!may_be_host).then(|| changed(format!("ready={player} true")))?
        }
        PrivateRoomAction::Start => {
            let battle = op.out["battleRoomId"].as_str()?;
            Some((format!("{OPENED}{battle} "), String::new()))
        }
        PrivateRoomAction::Open | PrivateRoomAction::TransferHost | PrivateRoomAction::Leave => {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::evidence::applied_log::tests::line;
    use crate::record::HistoryLine;

    /// Returns the violations of a history in which Ann creates a room and Bob joins it, with the given extra history
    /// lines and log.
    fn violations(more: &[Value], log: &[&str]) -> Vec<String> {
        let op = |id: u64, player: &str, f: &str, action: &str, out: Value| {
            let invoke = json!({"ev": "invoke", "t": id * 10, "op": id, "actor": 1, "node": 0, "f": f, "player": player,
                                "session": "1", "private-room": "p", "deed": action, "request": format!("q{id}")});
            [invoke, json!({"ev": "return", "t": id * 10 + 9, "op": id, "class": "ok", "out": out})]
        };
        let lines = [
            op(1, "bob", "connect", "open", json!({"socket": "x"})),
            op(2, "ann", "private-room", "open", json!({"roomCode": "p"})),
            op(3, "bob", "private-room", "join", json!({"status": "JOINED"})),
        ];
        let lines = [&lines.concat()[..], more].concat();
        let lines = lines
            .into_iter()
            .map(|it| serde_json::from_value::<HistoryLine>(it).expect("a valid history line"));
        let mut evidence = Evidence::from_lines(lines.collect());
        evidence.logs = vec![(1..).zip(log).map(|(index, text)| line(1, index, text)).collect()];
        evidence.analyse_logs();
        examine(&evidence).violations.into_iter().map(|it| it.what).collect()
    }

    fn host(t: u64, host: &str) -> Value {
        json!({"ev": "heard", "t": t, "actor": 1, "node": 0, "player": "bob", "session": "1", "socket": "x",
               "what": "private-room", "code": "p", "host": host, "players": ["ann", "bob"], "ready": [], "spectators": [],
               "status": "waiting"})
    }

    const JOINED: &str = "private-room-changed p joined=bob:1";
    const HOST_TRANSFERRED: &str = "private-room-changed p host=bob after=ann inherited=false";
    const LATER: &str = "session-closed q:s";

    #[test]
    fn members_must_receive_actual_hosts_in_order() {
        let log = [JOINED, HOST_TRANSFERRED, LATER];
        assert_eq!(violations(&[host(50, "ann"), host(60, "ann"), host(70, "bob")], &log), [""; 0]);
        assert_eq!(violations(&[host(70, "bob")], &log), [""; 0], "Bob connected later");
        assert_eq!(violations(&[host(60, "bob"), host(70, "ann")], &log).len(), 1);
        assert_eq!(
            violations(&[host(60, "bob")], &[JOINED, LATER]).len(),
            1,
            "the host was never transferred"
        );
        assert_eq!(
            violations(&[host(60, "cid")], &log).len(),
            2,
            "Cid is neither a host nor a member"
        );
    }

    #[test]
    fn detects_an_update_after_the_room_was_closed() {
        let mut closed = host(60, "ann");
        (closed["what"], closed["kind"]) = (json!("private-room-news"), json!("roomClosed"));
        let log = [JOINED, LATER];
        assert_eq!(violations(&[host(50, "ann"), closed.clone()], &log), [""; 0]);
        assert_eq!(violations(&[host(50, "ann"), closed, host(70, "ann")], &log).len(), 1);
    }

    #[test]
    fn detects_a_first_host_that_did_not_create_the_room() {
        assert_eq!(
            violations(&[], &[JOINED, "private-room-changed p configured by=bob", LATER]).len(),
            1
        );
    }

    #[test]
    fn acknowledged_join_must_be_in_the_log() {
        assert_eq!(violations(&[], &[JOINED, LATER]), [""; 0]);
        assert_eq!(violations(&[], &["private-room-changed p joined=cid:1", LATER]).len(), 1);
    }
}
