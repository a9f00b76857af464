//! Removes many matches at once: for an operator, and when a game's matches are to be kept for less time than before.

use std::net::IpAddr;
use std::sync::Weak;
use std::time::Duration;

use serverv2_base::system::random::wall_ms;
use serverv2_machine::limits::MATCHES_REMOVED_MAX;
use serverv2_machine::{GameId, Match, MatchesView, RemoveMatches, SAFEGUARDS_LEVEL};
use serverv2_raft::next_poll;

use super::{MatchError, held};
use crate::{Service, millis};

/// Interval at which the leader compares each game's oldest matches with the time for which they are kept.
const KEEP_INTERVAL: Duration = Duration::from_secs(5);

/// Conditions that a match must all meet. The default is met by every match.
#[derive(Clone, Copy, Debug, Default)]
pub struct MatchFilter {
    /// Nobody has joined or moved for this many milliseconds.
    pub idle_ms: u64,
    /// It was created at most this many milliseconds ago.
    pub age_ms_max: Option<u64>,
    /// It has at least this size.
    pub bytes_min: u64,
    /// Whether it must have ended.
    pub only_ended: bool,
    /// It was created from this address.
    pub creator: Option<IpAddr>,
}

/// What happens to the matches that meet a filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sweep {
    /// They are only counted.
    Count,
    /// They are removed, and the nodes scrub their files as after an erasure.
    Remove,
    /// They are removed as if they had expired.
    Expire,
}

impl Service {
    /// Counts or removes a game's matches that meet a filter, and returns their number. After an error, some may be gone.
    pub async fn sweep_matches(
        &self,
        game: &GameId,
        filter: MatchFilter,
        sweep: Sweep,
    ) -> Result<u64, MatchError> {
        if self.cluster.read(|machine, _| machine.level()).value < SAFEGUARDS_LEVEL {
            return Err(MatchError::Refused(format!(
                "this needs feature level {SAFEGUARDS_LEVEL}; finish the upgrade first"
            )));
        }
        let (wall, now, mut count) = (wall_ms(), self.cluster.log_time(), 0);
        let creator = filter.creator.map(|it| self.payer(it));
        let is_wanted = |row: &Match| {
            row.idle_ms(now) >= filter.idle_ms
                && filter.age_ms_max.is_none_or(|ms| wall.saturating_sub(row.created.0) <= ms)
                && row.paid_bytes() >= filter.bytes_min
                && (row.gameover.is_some() || !filter.only_ended)
                && (creator.is_none() || row.first_payer() == creator)
        };
        // Log time is never faster than wall time, so no later match is idle enough.
        let latest =
            if filter.idle_ms > 0 { wall.saturating_sub(filter.idle_ms) } else { u64::MAX };
        for is_unlisted in [false, true] {
            let mut last = None;
            loop {
                let read = self.cluster.read(|_, records| {
                    let matches = MatchesView::new(records);
                    let oldest =
                        matches.oldest(game, is_unlisted, last).take_while(|it| it.0.0 <= latest);
                    let batch: Vec<_> = oldest.take(MATCHES_REMOVED_MAX).collect();
                    let keys = batch.iter().map(|it| it.1);
                    let keys =
                        keys.filter(|key| matches.get(*key).is_some_and(|it| is_wanted(&it)));
                    Some((*batch.last()?, keys.collect::<Vec<_>>()))
                });
                let Some((end, keys)) = read.value else { break };
                last = Some(end);
                if sweep == Sweep::Count || keys.is_empty() {
                    count += keys.len() as u64;
                    tokio::task::yield_now().await;
                    continue;
                }
                let (idle_ms, is_expiry) = (filter.idle_ms, sweep == Sweep::Expire);
                let removal =
                    self.cluster.propose(RemoveMatches { keys, idle_ms, is_expiry }, None);
                let removed = held(async { removal.await.map_err(|_| MatchError::Unavailable) });
                count += u64::from(removed.await?.reply.affected);
            }
        }
        Ok(count)
    }
}

/// On the leader, applies each game's present time for keeping matches to those that were created with a longer one.
pub(crate) async fn apply_keep(service: Weak<Service>) {
    loop {
        next_poll(KEEP_INTERVAL).await;
        let Some(service) = service.upgrade() else { return };
        let has_matches = service.cluster.read(|_, it| MatchesView::new(it).count() > 0).value;
        if has_matches && service.cluster.status().is_leader {
            for game in service.match_games().await {
                let Some(keep) = game.keep() else { continue };
                let filter = MatchFilter { idle_ms: millis(keep), ..MatchFilter::default() };
                // After a failure, the next round goes on.
                let _ = service.sweep_matches(&game.id, filter, Sweep::Expire).await;
            }
        }
    }
}
