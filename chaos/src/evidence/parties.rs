//! The reference model for private rooms. Only changes are logged, so a room is known once its first guest joins, and
//! its host once they do something that only a host may do.

use std::collections::{BTreeMap, BTreeSet};

use super::model::Rule;

/// The history of a private room.
#[derive(Clone, Debug, Default)]
pub(crate) struct Party {
    /// The successive hosts, as far as they were logged.
    pub(crate) hosts: Vec<String>,
    /// Whether the last of them is known to still be the host.
    is_host_known: bool,
    /// Sessions that joined, by player.
    sessions: BTreeMap<String, String>,
    /// Players who have left.
    gone: BTreeSet<String>,
    is_closed: bool,
}

/// All private rooms, by code.
#[derive(Debug, Default)]
pub(crate) struct Parties {
    pub(crate) by_code: BTreeMap<String, Party>,
    /// The room that each session is in.
    inside: BTreeMap<String, String>,
}

impl Parties {
    /// Handles a gap before the next entry, after which members and hosts are unknown.
    pub(super) fn forget(&mut self) {
        self.inside.clear();
        for party in self.by_code.values_mut() {
            party.is_host_known = false;
            party.sessions.clear();
            party.gone.clear();
        }
    }

    /// Applies a logged change to a room, and returns the rules that it violates.
    pub(super) fn apply(&mut self, code: &str, news: &[&str]) -> Vec<(Rule, String)> {
        let party = self.by_code.entry(code.to_owned()).or_default();
        let mut broken = Vec::new();
        if party.is_closed {
            broken.push("it was already closed".to_owned());
        }
        let mut words = news.iter().copied();
        let value = |word: Option<&str>| {
            let (_, value) = word.unwrap_or_default().split_once('=').unwrap_or_default();
            value.to_owned()
        };
        while let Some(word) = words.next() {
            let (what, who) = word.split_once('=').unwrap_or((word, ""));
            match what {
                "joined" | "watches" => {
                    let player = who.split(':').next().unwrap_or_default().to_owned();
                    party.gone.remove(&player);
                    party.sessions.insert(player, who.to_owned());
                    let former = self.inside.insert(who.to_owned(), code.to_owned());
                    broken.extend(former.map(|other| format!("{who} joined while in {other}")));
                }
                "left" => broken.extend(party.leaves(who, &mut self.inside)),
                "kicked" => {
                    broken.extend(party.decides(&value(words.next())));
                    broken.extend(party.leaves(who, &mut self.inside));
                }
                "configured" | "rules" => broken.extend(party.decides(&value(words.next()))),
                "host" => {
                    broken.extend(party.decides(&value(words.next())));
                    party.is_followed_by(who);
                    // Skip the `inherited` flag.
                    words.next();
                }
                "closed" => {
                    party.is_closed = true;
                    self.inside.retain(|_, of| of != code);
                }
                "ready" => drop(words.next()),
                "to-spectators" | "to-players" | "started" => {}
                // The rest is the battle's result, which its own end effect also has.
                "fought" => break,
                _ => return vec![(Rule::Understood, format!("{code}: {word}"))],
            }
        }
        let gone = party.hosts.last().filter(|host| party.gone.contains(*host));
        if let Some(host) = gone.filter(|_| party.is_host_known && !party.is_closed) {
            broken.push(format!("{host} has left but is still the host"));
        }
        broken.into_iter().map(|what| (Rule::OneHost, format!("{code}: {what}"))).collect()
    }
}

impl Party {
    /// Records that a player did something that only the host may do. Returns a violation if the host is known to be
    /// another player.
    fn decides(&mut self, who: &str) -> Option<String> {
        let host = self.hosts.last().filter(|_| self.is_host_known);
        if let Some(host) = host.filter(|host| *host != who) {
            return Some(format!("{who} acted as the host, but the host is {host}"));
        }
        self.is_followed_by(who);
        None
    }

    fn is_followed_by(&mut self, who: &str) {
        self.is_host_known = true;
        if self.hosts.last().is_none_or(|host| host != who) {
            self.hosts.push(who.to_owned());
        }
    }

    fn leaves(&mut self, who: &str, inside: &mut BTreeMap<String, String>) -> Option<String> {
        if let Some(session) = self.sessions.remove(who) {
            inside.remove(&session);
        }
        (!self.gone.insert(who.to_owned())).then(|| format!("{who} left twice"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broken(changes: &[&str]) -> Vec<Rule> {
        let mut parties = Parties::default();
        let apply = |change: &&str| {
            let words: Vec<&str> = change.split(' ').collect();
            parties.apply(words[0], &words[1..])
        };
        changes.iter().flat_map(apply).map(|(rule, _)| rule).collect()
    }

    #[test]
    fn a_room_whose_host_is_followed_breaks_no_rule() {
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
        assert_eq!(broken(&changes), []);
    }

    #[test]
    fn a_second_host_and_none_at_all_are_noticed() {
        let handed = "p host=bob after=ann inherited=false";
        let cases: [&[&str]; 6] = [
            &[handed, "p configured by=ann"],
            &[handed, "p host=cid after=ann inherited=false"],
            &["p joined=bob:1", "p configured by=ann", "p left=ann"],
            &["p joined=bob:1", "p left=bob", handed],
            &["p joined=bob:1", "q joined=bob:1"],
            &["p left=ann closed", "p joined=bob:1"],
        ];
        for changes in cases {
            assert_eq!(broken(changes), [Rule::OneHost], "{changes:?}");
        }
        assert_eq!(broken(&["p something=new"]), [Rule::Understood]);
    }
}
