//! Leaves permanently banned players out of leaderboards, ranks and rating statistics.
//!
//! Their ratings stay in the records and in the database, and each query subtracts them. Lifting a ban therefore
//! restores the player's place.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serverv2_machine::{
    BanTarget, BansView, PlayerId, Rating, RatingsView, Records, RuleSetId, WallTime,
};
use serverv2_raft::Cluster;
use tokio::sync::Mutex;

/// Number of bans read at a time. Applying entries is blocked during a read.
const BANS_CHUNK: usize = 200;
/// How long the result is reused if there are more bans than one chunk.
const CACHE_TTL: Duration = Duration::from_secs(3);

/// The sort key of a leaderboard: rating and games played, both descending, then player id.
type SortKey = (Reverse<u32>, Reverse<u32>, PlayerId);

fn sort_key(player: PlayerId, rating: &Rating) -> SortKey {
    (Reverse(rating.value), Reverse(rating.games()), player)
}

/// The permanently banned players.
#[derive(Debug, Default)]
pub(super) struct Unranked {
    players: BTreeSet<PlayerId>,
    /// Their sort keys in the cluster's own leaderboards.
    sort_keys: BTreeMap<RuleSetId, BTreeSet<SortKey>>,
}

impl Unranked {
    /// Reads all bans at once.
    pub(super) fn read(records: &dyn Records) -> Self {
        let mut unranked = Self::default();
        unranked.add_bans(records, None, usize::MAX);
        unranked
    }

    /// Adds the players among the next `limit` bans. Returns the last of these bans if there may be more.
    fn add_bans(
        &mut self,
        records: &dyn Records,
        after: Option<BanTarget>,
        limit: usize,
    ) -> Option<BanTarget> {
        // Listing the bans that were active at the epoch includes expired ones, so `limit` bounds the work.
        let bans = BansView::new(records).after(after, limit, WallTime(0));
        for (target, ban) in &bans {
            let (BanTarget::Player(player), None) = (*target, ban.until) else { continue };
            self.players.insert(player);
            for (rule_set, rating) in RatingsView::new(records).for_player(player) {
                self.sort_keys.entry(rule_set).or_default().insert(sort_key(player, &rating));
            }
        }
        bans.last().filter(|_| bans.len() == limit).map(|(target, _)| *target)
    }

    pub(super) fn contains(&self, player: PlayerId) -> bool {
        self.players.contains(&player)
    }

    /// Returns the players' ids, for a database query.
    pub(super) fn ids(&self) -> Vec<String> {
        self.players.iter().map(ToString::to_string).collect()
    }

    fn sort_keys_in(&self, rule_set: &RuleSetId) -> impl Iterator<Item = &SortKey> {
        self.sort_keys.get(rule_set).into_iter().flatten()
    }

    /// Returns the number of ranked players in a rule set.
    pub(super) fn count(&self, view: RatingsView<'_>, rule_set: &RuleSetId) -> u64 {
        view.count(rule_set).saturating_sub(self.sort_keys_in(rule_set).count() as u64)
    }

    /// Returns 1 plus the number of ranked players with a higher rating.
    pub(super) fn rank(&self, view: RatingsView<'_>, rule_set: &RuleSetId, rating: u32) -> u64 {
        let above = self.sort_keys_in(rule_set).take_while(|(value, ..)| value.0 > rating);
        view.rank(rule_set, rating).saturating_sub(above.count() as u64).max(1)
    }

    /// Returns a page of the ranked players.
    pub(super) fn leaderboard(
        &self,
        view: RatingsView<'_>,
        rule_set: &RuleSetId,
        offset: u64,
        limit: usize,
    ) -> Vec<(PlayerId, Rating)> {
        let hidden: Vec<SortKey> = self.sort_keys_in(rule_set).copied().collect();
        page_without(&hidden, offset, limit, |from, count| view.leaderboard(rule_set, from, count))
    }
}

/// Returns a page of a leaderboard without the players in `hidden`, which must be sorted. `read` returns a page of the
/// full leaderboard.
fn page_without(
    hidden: &[SortKey],
    offset: u64,
    limit: usize,
    read: impl Fn(u64, usize) -> Vec<(PlayerId, Rating)>,
) -> Vec<(PlayerId, Rating)> {
    // Binary search for the start of the page: the first position in the full leaderboard that has more than `offset`
    // visible players at or before it.
    let (mut from, mut to) = (offset, offset.saturating_add(hidden.len() as u64));
    while from < to {
        let middle = from.midpoint(to);
        let is_before_page = read(middle, 1).first().is_some_and(|(player, rating)| {
            let key = sort_key(*player, rating);
            hidden.partition_point(|other| *other <= key) as u64 > middle - offset
        });
        if is_before_page {
            from = middle + 1;
        } else {
            to = middle;
        }
    }
    let mut page = Vec::new();
    while page.len() < limit {
        let rows = read(from, limit);
        let is_last = rows.len() < limit;
        from = from.saturating_add(limit as u64);
        let is_shown = |(player, rating): &(PlayerId, Rating)| {
            hidden.binary_search(&sort_key(*player, rating)).is_err()
        };
        page.extend(rows.into_iter().filter(is_shown));
        if is_last {
            break;
        }
    }
    page.truncate(limit);
    page
}

/// Cache of the banned players, so that public queries do not read a long list of bans each time.
#[derive(Default)]
pub(super) struct UnrankedCache(Mutex<Option<(Instant, Arc<Unranked>)>>);

impl UnrankedCache {
    /// Returns a recent result, or `None` if there are so few bans that a query can read them itself.
    pub(super) async fn get(&self, cluster: &Cluster) -> Option<Arc<Unranked>> {
        let bans = cluster.read(|_, records| BansView::new(records).count()).value;
        if bans <= BANS_CHUNK as u64 {
            return None;
        }
        let mut cached = self.0.lock().await;
        if let Some((at, unranked)) = &*cached
            && at.elapsed() < CACHE_TTL
        {
            return Some(Arc::clone(unranked));
        }
        let (mut unranked, mut after) = (Unranked::default(), None);
        loop {
            after = cluster.read(|_, records| unranked.add_bans(records, after, BANS_CHUNK)).value;
            if after.is_none() {
                break;
            }
            tokio::task::yield_now().await;
        }
        let unranked = Arc::new(unranked);
        *cached = Some((Instant::now(), Arc::clone(&unranked)));
        Some(unranked)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(number: u32) -> (PlayerId, Rating) {
        let rating = Rating {
            // Pairs of players have the same rating.
            value: 1_500 - number / 2,
            highest: 1_500,
            wins: 1,
            losses: 0,
            draws: 0,
            created: WallTime(0),
            updated: WallTime(0),
            spread: None,
        };
        (format!("p{number:-<20}").parse().unwrap(), rating)
    }

    #[test]
    fn pages_skip_any_set_of_hidden_players() {
        let read = |from: u64, count: usize| -> Vec<(PlayerId, Rating)> {
            (0..7).map(row).skip(from as usize).take(count).collect()
        };
        for mask in 0..128_u32 {
            let (hidden, shown): (Vec<u32>, Vec<u32>) =
                (0..7_u32).partition(|number| mask & (1 << *number) != 0);
            let hidden: Vec<SortKey> =
                hidden.into_iter().map(row).map(|(player, it)| sort_key(player, &it)).collect();
            for offset in 0..9_usize {
                for limit in [1, 2, 3, 9] {
                    let expected: Vec<_> =
                        shown.iter().copied().skip(offset).take(limit).map(row).collect();
                    let page = page_without(&hidden, offset as u64, limit, read);
                    assert_eq!(page, expected, "{mask:07b} {offset} {limit}");
                }
            }
        }
    }
}
