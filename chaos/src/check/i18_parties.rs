//! I18: a private room has one host, both at every log index and in the events that its members receive. Every
//! acknowledged join, ready and start is in the Raft log.

use std::collections::BTreeMap;

use super::Examined;
use crate::evidence::model::Rule;
use crate::evidence::{Evidence, Op};
use crate::record::{Call, Deed, Heard, Nanos};

/// Prefixes of the logged effects for a private room change and for the start of a battle.
const CHANGED: &str = "party-changed ";
const OPENED: &str = "room-opened ";
/// Tolerance for the delay in reading a node's log lines and responses.
const LAG: Nanos = 2_000_000_000;

pub(super) fn examine(evidence: &Evidence) -> Examined {
    let mut examined = Examined::default();
    examined.breaches(evidence, &[Rule::OneHost]);
    told(evidence, &mut examined);
    acknowledged(evidence, &mut examined);
    examined
}

/// Returns each room's sequence of hosts, starting with its creator. Covers only rooms whose full history is known.
fn hosts(evidence: &Evidence, examined: &mut Examined) -> BTreeMap<String, Vec<String>> {
    let mut hosts = BTreeMap::new();
    let last_word = |code: &str| {
        let of_it = |heard: &Heard| matches!(heard, Heard::Party(party) if party.code == code);
        evidence.heard.iter().filter(|it| of_it(&it.heard)).map(|it| it.at).max()
    };
    for op in evidence.ops.iter().filter(|op| op.is_ok()) {
        let Call::Party { player, deed: Deed::Open, .. } = &op.call else { continue };
        let Some(code) = op.out["roomCode"].as_str() else { continue };
        let until = last_word(code).unwrap_or(op.returned);
        if evidence.ledger.is_dark(op.invoked, until) {
            continue;
        }
        let of_log = evidence.replay.parties.by_code.get(code);
        let mut all = of_log.map(|party| party.hosts.clone()).unwrap_or_default();
        match all.first() {
            Some(first) if first == player => {}
            Some(first) => {
                let what = format!("{player} created {code}, but its first host was {first}");
                examined.violation(op.returned, what);
            }
            None => all.push(player.clone()),
        }
        hosts.insert(code.to_owned(), all);
    }
    hosts
}

/// Checks that each connection receives only actual hosts, in order, that each host is a member, and that no update
/// follows the closing of the room.
fn told(evidence: &Evidence, examined: &mut Examined) {
    let hosts = hosts(evidence, examined);
    // Each connection's position in the room's sequence of hosts.
    let mut places: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    // The room of each connection's latest update, and whether that room has been closed since.
    let mut last: BTreeMap<&str, (&str, bool)> = BTreeMap::new();
    for hearing in &evidence.heard {
        let party = match &hearing.heard {
            Heard::Party(party) => party,
            Heard::PartyNews { kind } if kind == "roomClosed" => {
                last.entry(&hearing.socket).and_modify(|(_, is_closed)| *is_closed = true);
                continue;
            }
            _ => continue,
        };
        examined.item();
        let who = hearing.key();
        if last.insert(&hearing.socket, (&party.code, false)) == Some((&party.code, true)) {
            let what = format!("{who} received an update for {} after it was closed", party.code);
            examined.violation(hearing.at, what);
        }
        if !party.players.iter().chain(&party.spectators).any(|member| *member == party.host) {
            let what = format!("{who} received non-member {} as the host of {party:?}", party.host);
            examined.violation(hearing.at, what);
        }
        let Some(hosts) = hosts.get(&party.code) else { continue };
        let place = places.entry((&hearing.socket, &party.code)).or_default();
        match hosts[*place..].iter().position(|host| *host == party.host) {
            Some(further) => *place += further,
            None => {
                let (code, host) = (&party.code, &party.host);
                let what =
                    format!("{who} received {host} as the host of {code}, but its hosts were {hosts:?}");
                examined.violation(hearing.at, what);
            }
        }
    }
}

/// Checks that each acknowledged operation appears in the Raft log at about that time.
fn acknowledged(evidence: &Evidence, examined: &mut Examined) {
    let mut deeds: BTreeMap<(&str, &str), Vec<&Op>> = BTreeMap::new();
    for op in &evidence.ops {
        if let Call::Party { player, request, .. } = &op.call {
            deeds.entry((player, request)).or_default().push(op);
        }
    }
    let changes: Vec<(Nanos, &str)> = changes(evidence).collect();
    for tries in deeds.values() {
        let Some(ok) = tries.iter().find(|op| op.is_ok()) else { continue };
        let Some((begins, has)) = wanted(evidence, ok) else { continue };
        examined.item();
        // The first attempt may be the one that took effect.
        let from = tries.iter().map(|op| op.invoked).min().unwrap_or(ok.invoked);
        let time = from.saturating_sub(LAG)..=ok.returned.saturating_add(LAG);
        let mut then = changes.iter().filter(|(at, _)| time.contains(at));
        let is_there = then.any(|(_, text)| text.starts_with(&begins) && text.contains(&has));
        if !is_there && !evidence.ledger.is_dark(from, ok.returned.saturating_add(LAG)) {
            examined.violation(ok.returned, format!("{} is not in the Raft log", ok.told()));
        }
    }
}

/// Returns the logged private room changes and battle starts, each with the time at which it was first logged.
fn changes(evidence: &Evidence) -> impl Iterator<Item = (Nanos, &str)> {
    let is_wanted = |text: &str| text.starts_with(CHANGED) || text.starts_with(OPENED);
    evidence.ledger.agreed.iter().flat_map(move |(index, told)| {
        let at = evidence.ledger.first_told.get(index).copied().unwrap_or_default();
        told.iter().map(move |said| (at, said.text.as_str())).filter(move |it| is_wanted(it.1))
    })
}

/// Returns the prefix and a substring of the effect that an operation is expected to log.
fn wanted(evidence: &Evidence, op: &Op) -> Option<(String, String)> {
    let Call::Party { player, session, party, deed, .. } = &op.call else { return None };
    let changed = |what: String| Some((format!("{CHANGED}{party} "), what));
    match deed {
        Deed::Join => changed(format!("joined={player}:{session}")),
        Deed::Watch => changed(format!("watches={player}:{session}")),
        Deed::Ready => {
            // A host is always ready, so a player who has just become the host gets an ack without any change.
            let party = evidence.replay.parties.by_code.get(party);
            let may_be_host = party.is_some_and(|party| party.hosts.contains(player));
            (!may_be_host).then(|| changed(format!("ready={player} true")))?
        }
        Deed::Start => {
            let battle = op.out["battleRoomId"].as_str()?;
            Some((format!("{OPENED}{battle} "), String::new()))
        }
        Deed::Open | Deed::HandOver | Deed::Leave => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::evidence::ledger::tests::line;
    use crate::record::Line;

    /// Returns the violations of a history in which Ann creates a room and Bob joins it, with the given extra history
    /// lines and log.
    fn says(more: &[Value], log: &[&str]) -> Vec<String> {
        let op = |id: u64, player: &str, f: &str, deed: &str, out: Value| {
            let invoke = json!({"ev": "invoke", "t": id * 10, "op": id, "actor": 1, "node": 0, "f": f, "player": player,
                                "session": "1", "party": "p", "deed": deed, "request": format!("q{id}")});
            [invoke, json!({"ev": "return", "t": id * 10 + 9, "op": id, "class": "ok", "out": out})]
        };
        let lines = [
            op(1, "bob", "connect", "open", json!({"socket": "x"})),
            op(2, "ann", "party", "open", json!({"roomCode": "p"})),
            op(3, "bob", "party", "join", json!({"status": "JOINED"})),
        ];
        let lines = [&lines.concat()[..], more].concat();
        let lines = lines.into_iter().map(|it| serde_json::from_value::<Line>(it).expect("a valid history line"));
        let mut evidence = Evidence::of_lines(lines.collect());
        evidence.logs = vec![(1..).zip(log).map(|(index, text)| line(1, index, text)).collect()];
        evidence.understand();
        examine(&evidence).violations.into_iter().map(|it| it.what).collect()
    }

    fn host(t: u64, host: &str) -> Value {
        json!({"ev": "heard", "t": t, "actor": 1, "node": 0, "player": "bob", "session": "1", "socket": "x",
               "what": "party", "code": "p", "host": host, "players": ["ann", "bob"], "ready": [], "spectators": [],
               "status": "waiting"})
    }

    const JOINED: &str = "party-changed p joined=bob:1";
    const HANDED: &str = "party-changed p host=bob after=ann inherited=false";
    const LATER: &str = "session-closed q:s";

    #[test]
    fn members_are_told_of_the_hosts_that_there_were_in_their_order() {
        let log = [JOINED, HANDED, LATER];
        assert_eq!(says(&[host(50, "ann"), host(60, "ann"), host(70, "bob")], &log), [""; 0]);
        assert_eq!(says(&[host(70, "bob")], &log), [""; 0], "Bob connected later");
        assert_eq!(says(&[host(60, "bob"), host(70, "ann")], &log).len(), 1);
        assert_eq!(says(&[host(60, "bob")], &[JOINED, LATER]).len(), 1, "the host was never transferred");
        assert_eq!(says(&[host(60, "cid")], &log).len(), 2, "Cid is neither a host nor a member");
    }

    #[test]
    fn a_room_that_is_told_of_after_it_was_closed_is_noticed() {
        let mut closed = host(60, "ann");
        (closed["what"], closed["kind"]) = (json!("party-news"), json!("roomClosed"));
        let log = [JOINED, LATER];
        assert_eq!(says(&[host(50, "ann"), closed.clone()], &log), [""; 0]);
        assert_eq!(says(&[host(50, "ann"), closed, host(70, "ann")], &log).len(), 1);
    }

    #[test]
    fn a_host_who_did_not_open_the_room_is_noticed() {
        assert_eq!(says(&[], &[JOINED, "party-changed p configured by=bob", LATER]).len(), 1);
    }

    #[test]
    fn who_was_told_that_he_has_joined_stands_in_the_log() {
        assert_eq!(says(&[], &[JOINED, LATER]), [""; 0]);
        assert_eq!(says(&[], &["party-changed p joined=cid:1", LATER]).len(), 1);
    }
}
