//! The reference model for private rooms. Only changes are logged, so a room is known once its second member joins, and
//! its host once they do something that only a host may do.

use std::collections::{BTreeMap, BTreeSet};

use super::model::ModelRule;

/// The history of a private room.
#[derive(Clone, Debug, Default)]
pub(crate) struct PrivateRoom {
    /// The successive hosts, as far as they were logged.
    pub(crate) hosts: Vec<String>,
    /// Whether the last of them is known to still be the host.
    is_host_known: bool,
    /// Sessions that joined, by player.
    sessions: BTreeMap<String, String>,
    /// Players who have left.
    departed: BTreeSet<String>,
    is_closed: bool,
}

/// All private rooms, by code.
#[derive(Debug, Default)]
pub(crate) struct PrivateRooms {
    pub(crate) by_code: BTreeMap<String, PrivateRoom>,
    /// The room that each session is in.
    room_of_session: BTreeMap<String, String>,
}

impl PrivateRooms {
    /// Handles a gap before the next entry, after which members and hosts are unknown.
    pub(super) fn reset_after_gap(&mut self) {
        self.room_of_session.clear();
        for private_room in self.by_code.values_mut() {
            private_room.is_host_known = false;
            private_room.sessions.clear();
            private_room.departed.clear();
        }
    }

    /// Applies a logged change to a room, and returns the rules that it violates.
    pub(super) fn apply(&mut self, code: &str, changes: &[&str]) -> Vec<(ModelRule, String)> {
        let private_room = self.by_code.entry(code.to_owned()).or_default();
        let mut violations = Vec::new();
        if private_room.is_closed {
            violations.push("it was already closed".to_owned());
        }
        let mut words = changes.iter().copied();
        let value = |word: Option<&str>| {
            let (_, value) = word.unwrap_or_default().split_once('=').unwrap_or_default();
            value.to_owned()
        };
        while let Some(word) = words.next() {
            let (what, member) = word.split_once('=').unwrap_or((word, ""));
            match what {
                "joined" | "watches" => {
                    let player = member.split(':').next().unwrap_or_default().to_owned();
                    private_room.departed.remove(&player);
                    private_room.sessions.insert(player, member.to_owned());
                    let previous = self.room_of_session.insert(member.to_owned(), code.to_owned());
                    violations
                        .extend(previous.map(|other| format!("{member} joined while in {other}")));
                }
                "left" => violations.extend(private_room.leave(member, &mut self.room_of_session)),
                "kicked" => {
                    violations.extend(private_room.acts_as_host(&value(words.next())));
                    violations.extend(private_room.leave(member, &mut self.room_of_session));
                }
                "configured" | "rules" => {
                    violations.extend(private_room.acts_as_host(&value(words.next())));
                }
                "host" => {
                    violations.extend(private_room.acts_as_host(&value(words.next())));
                    private_room.set_host(member);
                    // Skip the `inherited` flag.
                    words.next();
                }
                "closed" => {
                    private_room.is_closed = true;
                    self.room_of_session.retain(|_, room| room != code);
                }
                "ready" => drop(words.next()),
                "to-spectators" | "to-players" | "started" => {}
                // The rest is the battle's result, which its own end effect also has.
                "fought" => break,
                _ => return vec![(ModelRule::KnownEffect, format!("{code}: {word}"))],
            }
        }
        let gone = private_room.hosts.last().filter(|host| private_room.departed.contains(*host));
        if let Some(host) = gone.filter(|_| private_room.is_host_known && !private_room.is_closed) {
            violations.push(format!("{host} has left but is still the host"));
        }
        violations.into_iter().map(|what| (ModelRule::OneHost, format!("{code}: {what}"))).collect()
    }
}

impl PrivateRoom {
    /// Records that a player did something that only the host may do. Returns a violation if the host is known to be
    /// another player.
    fn acts_as_host(&mut self, member: &str) -> Option<String> {
        let host = self.hosts.last().filter(|_| self.is_host_known);
        if let Some(host) = host.filter(|host| *host != member) {
            return Some(format!("{member} acted as the host, but the host is {host}"));
        }
        self.set_host(member);
        None
    }

    fn set_host(&mut self, member: &str) {
        self.is_host_known = true;
        if self.hosts.last().is_none_or(|host| host != member) {
            self.hosts.push(member.to_owned());
        }
    }

    fn leave(
        &mut self,
        member: &str,
        room_of_session: &mut BTreeMap<String, String>,
    ) -> Option<String> {
        if let Some(session) = self.sessions.remove(member) {
            room_of_session.remove(&session);
        }
        (!self.departed.insert(member.to_owned())).then(|| format!("{member} left twice"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn violations(changes: &[&str]) -> Vec<ModelRule> {
        let mut private_rooms = PrivateRooms::default();
        let apply = |change: &&str| {
            let words: Vec<&str> = change.split(' ').collect();
            private_rooms.apply(words[0], &words[1..])
        };
        changes.iter().flat_map(apply).map(|(rule, _)| rule).collect()
    }

    #[test]
    fn valid_host_transfers_violate_no_rule() {
        let changes = [
            "p joined=bob:1",
            "p watches=cid:1",
            "p configured by=ann",
            "p rules=ranked by=ann",
            "p ready=bob true",
            "p started",
            "p fought in r: B wins: Surrender",
            "p host=bob after=ann inherited=false",
            "p kicked=cid by=bob",
            "p host=ann after=bob inherited=true left=bob",
            "p left=ann closed",
            "q joined=bob:1",
        ];
        assert_eq!(violations(&changes), []);
    }

    #[test]
    fn detects_a_second_host_and_a_missing_host() {
        let transferred = "p host=bob after=ann inherited=false";
        let cases: [&[&str]; 6] = [
            &[transferred, "p configured by=ann"],
            &[transferred, "p host=cid after=ann inherited=false"],
            &["p joined=bob:1", "p configured by=ann", "p left=ann"],
            &["p joined=bob:1", "p left=bob", transferred],
            &["p joined=bob:1", "q joined=bob:1"],
            &["p left=ann closed", "p joined=bob:1"],
        ];
        for changes in cases {
            assert_eq!(violations(changes), [ModelRule::OneHost], "{changes:?}");
        }
        assert_eq!(violations(&["p something=new"]), [ModelRule::KnownEffect]);
    }
}
