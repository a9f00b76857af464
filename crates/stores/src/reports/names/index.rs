//! All player names concatenated in one buffer, in player ID order.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use memchr::memmem::Finder;
use serverv2_machine::{PlayerId, PlayerStats};

use super::{NameChange, Page};

/// Terminates each name. This byte never occurs in UTF-8.
const SEPARATOR: u8 = 0xff;

/// Sort key for results: more wins rank higher, and players without battles rank lowest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(in super::super) struct SearchRank(u32);

impl SearchRank {
    pub(super) fn from_stats(stats: Option<&PlayerStats>) -> Self {
        let wins = |stats: &PlayerStats| u32::try_from(stats.wins).unwrap_or(u32::MAX - 1);
        Self(stats.map_or(0, |stats| wins(stats).saturating_add(1)))
    }
}

/// An index of player names for substring search.
#[derive(Default)]
pub(in super::super) struct NameIndex {
    ids: Vec<PlayerId>,
    ranks: Vec<SearchRank>,
    /// End offset of each name, including its separator.
    ends: Vec<u32>,
    text: Vec<u8>,
}

/// A search result. The best one sorts first.
type Candidate<'a> = (Reverse<SearchRank>, &'a [u8], PlayerId);

impl NameIndex {
    /// Appends a player. Ignored unless the ID is greater than all previous ones.
    pub(super) fn push(&mut self, player: PlayerId, name: &str) {
        let Ok(end) = u32::try_from(self.text.len() + name.len() + 1) else { return };
        if self.ids.last().is_some_and(|last| *last >= player) {
            return;
        }
        self.text.extend_from_slice(name.as_bytes());
        self.text.push(SEPARATOR);
        self.ids.push(player);
        self.ranks.push(SearchRank::default());
        self.ends.push(end);
    }

    pub(super) fn set_rank(&mut self, player: PlayerId, rank: SearchRank) {
        if let Ok(at) = self.ids.binary_search(&player) {
            self.ranks[at] = rank;
        }
    }

    /// Returns a copy of the index with these changes merged in.
    pub(super) fn merged_with(&self, recent: &BTreeMap<PlayerId, NameChange>) -> Self {
        let mut merged = Self::default();
        let mut changes = recent.iter().peekable();
        let mut add = |player: PlayerId, name: &[u8], rank: SearchRank| {
            if let Ok(name) = std::str::from_utf8(name) {
                merged.push(player, name);
                merged.set_last_rank(rank);
            }
        };
        for (at, player) in self.ids.iter().enumerate() {
            while let Some((new, change)) = changes.next_if(|(id, _)| *id < player) {
                if let Some(name) = &change.name {
                    add(*new, name.as_bytes(), change.rank.unwrap_or_default());
                }
            }
            let change = changes.next_if(|(id, _)| *id == player).map(|(_, change)| change);
            let name = change.and_then(|change| change.name.as_deref()).map(str::as_bytes);
            let rank = change.and_then(|change| change.rank);
            add(*player, name.unwrap_or_else(|| self.name(at)), rank.unwrap_or(self.ranks[at]));
        }
        for (new, change) in changes {
            if let Some(name) = &change.name {
                add(*new, name.as_bytes(), change.rank.unwrap_or_default());
            }
        }
        merged
    }

    /// Returns the players whose name contains `term`, best first.
    pub(super) fn search(
        &self,
        recent: &BTreeMap<PlayerId, NameChange>,
        term: &str,
        limit: usize,
    ) -> Page<PlayerId> {
        let mut total = 0;
        let finder = Finder::new(term.as_bytes());
        // A max-heap, so the worst of the retained results is on top.
        let mut best: BinaryHeap<Candidate<'_>> = BinaryHeap::with_capacity(limit + 1);
        let mut consider = |candidate| {
            total += 1;
            best.push(candidate);
            if best.len() > limit {
                best.pop();
            }
        };
        let (mut at, mut from) = (0, 0);
        while let Some(found) = finder.find(&self.text[from..]) {
            let offset = from + found;
            at += self.ends[at..].partition_point(|end| *end as usize <= offset);
            let Some(end) = self.ends.get(at) else { break };
            from = *end as usize;
            let change = if recent.is_empty() { None } else { recent.get(&self.ids[at]) };
            if change.is_none_or(|change| change.name.is_none()) {
                let rank = change.and_then(|change| change.rank).unwrap_or(self.ranks[at]);
                consider((Reverse(rank), self.name(at), self.ids[at]));
            }
            at += 1;
        }
        for (player, change) in recent {
            let Some(name) = change.name.as_deref().filter(|name| name.contains(term)) else {
                continue;
            };
            let before = || self.ids.binary_search(player).map(|at| self.ranks[at]);
            let rank = change.rank.unwrap_or_else(|| before().unwrap_or_default());
            consider((Reverse(rank), name.as_bytes(), *player));
        }
        Page {
            rows: best.into_sorted_vec().into_iter().map(|(_, _, player)| player).collect(),
            total,
        }
    }

    /// Returns all players whose whole name is `name`.
    pub(super) fn named(
        &self,
        recent: &BTreeMap<PlayerId, NameChange>,
        name: &str,
    ) -> Vec<PlayerId> {
        let indexed = (0..self.ids.len()).filter(|at| self.name(*at) == name.as_bytes());
        let unchanged = indexed
            .map(|at| self.ids[at])
            .filter(|id| recent.get(id).is_none_or(|change| change.name.is_none()));
        let changed = recent.iter().filter(|(_, change)| change.name.as_deref() == Some(name));
        unchanged.chain(changed.map(|(id, _)| *id)).collect()
    }

    fn set_last_rank(&mut self, rank: SearchRank) {
        if let Some(last) = self.ranks.last_mut() {
            *last = rank;
        }
    }

    fn name(&self, at: usize) -> &[u8] {
        let start = at.checked_sub(1).map_or(0, |before| self.ends[before] as usize);
        &self.text[start..self.ends[at] as usize - 1]
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn player(name: &str) -> PlayerId {
        format!("{name:_<21}").parse().unwrap()
    }

    fn wins(wins: u64) -> SearchRank {
        SearchRank::from_stats(Some(&PlayerStats { wins, ..PlayerStats::default() }))
    }

    fn change(name: Option<&str>, rank: Option<SearchRank>) -> NameChange {
        NameChange { name: name.map(Arc::from), rank, sequence: 1 }
    }

    fn names(found: &[PlayerId]) -> Vec<&str> {
        found.iter().map(|id| id.as_str().trim_end_matches('_')).collect()
    }

    #[test]
    fn results_sort_by_wins_then_name_with_no_battles_last() {
        let mut index = NameIndex::default();
        for (id, name) in [("a", "zoe fox"), ("b", "fox"), ("c", "firefox"), ("d", "wolf")] {
            index.push(player(id), name);
        }
        index.set_rank(player("a"), wins(0));
        index.set_rank(player("c"), wins(7));
        let no_changes = BTreeMap::new();
        assert_eq!(names(&index.search(&no_changes, "fox", 9).rows), ["c", "a", "b"]);
        assert_eq!(names(&index.search(&no_changes, "fox", 2).rows), ["c", "a"]);
        assert_eq!(names(&index.search(&no_changes, "o", 9).rows), ["c", "a", "b", "d"]);
        assert_eq!(
            names(&index.search(&no_changes, "xf", 9).rows),
            [""; 0],
            "no match across two names"
        );
    }

    #[test]
    fn changes_apply_before_and_after_rebuild() {
        let mut index = NameIndex::default();
        for (id, name) in [("b", "fox"), ("d", "fox too"), ("f", "wolf")] {
            index.push(player(id), name);
        }
        index.set_rank(player("b"), wins(3));
        let recent = BTreeMap::from([
            (player("a"), change(Some("new fox"), None)),
            (player("b"), change(Some("dog"), None)),
            (player("d"), change(None, Some(wins(1)))),
            (player("f"), change(Some("foxy"), Some(wins(2)))),
            (player("z"), change(Some("last fox"), None)),
        ]);
        let found = index.search(&recent, "fox", 9);
        assert_eq!((names(&found.rows), found.total), (vec!["f", "d", "z", "a"], 4));
        for (name, ids) in [("fox", &[][..]), ("dog", &["b"][..]), ("fox too", &["d"][..])] {
            assert_eq!(names(&index.named(&recent, name)), ids, "{name}");
        }
        let merged = index.merged_with(&recent);
        assert_eq!(merged.search(&BTreeMap::new(), "fox", 9), found);
        assert_eq!(names(&merged.search(&BTreeMap::new(), "dog", 9).rows), ["b"]);
        assert_eq!(merged.ranks[1], wins(3), "a renamed player keeps their rank");
    }
}
