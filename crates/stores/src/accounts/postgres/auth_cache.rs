//! Cache of the accounts looked up in the handshake. Entries live for [`CACHE_TTL`], so that players can reconnect
//! while the database is down and a mass reconnect does not flood it with queries.
//!
//! Once a guest registers, they must authenticate by token only. The node that binds the email address invalidates its
//! entry, and the other nodes do so when they apply the command that issues the new tokens. The result of a lookup that
//! started before an invalidation is not cached.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serverv2_machine::{Player, PlayerId};

/// Time to live of a cache entry.
const CACHE_TTL: Duration = Duration::from_secs(30);
/// Maximum number of entries. If the cache is full and none has expired, it is cleared.
const PLAYERS_MAX: usize = 20_000;

/// Cache of the accounts looked up in the handshake.
#[derive(Default)]
pub(super) struct AuthCache(Mutex<AuthCacheEntries>);

#[derive(Default)]
struct AuthCacheEntries {
    players: HashMap<PlayerId, (Instant, Player)>,
    /// Number of invalidations so far.
    generation: u64,
}

/// The cache's generation at the start of a database lookup.
#[derive(Clone, Copy)]
pub(super) struct CacheGeneration(u64);

impl AuthCache {
    /// Returns the cached player, unless the entry has expired.
    pub(super) fn get(&self, id: PlayerId, now: Instant) -> Option<Player> {
        let entries = self.0.lock();
        let (at, player) = entries.players.get(&id)?;
        is_fresh(*at, now).then(|| player.clone())
    }

    /// Returns the current generation. Call this before querying the database.
    pub(super) fn generation(&self) -> CacheGeneration {
        CacheGeneration(self.0.lock().generation)
    }

    /// Caches the result of a lookup, unless there has been an invalidation since it started.
    pub(super) fn insert(&self, generation: CacheGeneration, player: &Player, now: Instant) {
        let mut entries = self.0.lock();
        if entries.generation != generation.0 {
            return;
        }
        if entries.players.len() >= PLAYERS_MAX {
            entries.players.retain(|_, (at, _)| is_fresh(*at, now));
        }
        if entries.players.len() >= PLAYERS_MAX {
            entries.players.clear();
        }
        entries.players.insert(player.id, (now, player.clone()));
    }

    /// Invalidates this player's entry.
    pub(super) fn invalidate(&self, id: PlayerId) {
        let mut entries = self.0.lock();
        entries.players.remove(&id);
        entries.generation += 1;
    }

    /// Invalidates all entries.
    pub(super) fn invalidate_all(&self) {
        let mut entries = self.0.lock();
        entries.players.clear();
        entries.generation += 1;
    }
}

fn is_fresh(at: Instant, now: Instant) -> bool {
    now.duration_since(at) < CACHE_TTL
}

#[cfg(test)]
mod tests {
    use serverv2_machine::WallTime;

    use super::*;

    fn player(id: &str) -> Player {
        let at = WallTime(0);
        let id = id.parse().unwrap();
        let name = "Ann".into();
        Player { id, name, created: at, last_login: at, email: None, email_bound: None }
    }

    #[test]
    fn entry_expires_after_ttl() {
        let (cache, ann, at) =
            (AuthCache::default(), player("AAAAAAAAAAAAAAAAAAAAA"), Instant::now());
        cache.insert(cache.generation(), &ann, at);
        let last = at + CACHE_TTL - Duration::from_millis(1);
        assert_eq!(cache.get(ann.id, last), Some(ann.clone()));
        assert_eq!(cache.get(ann.id, at + CACHE_TTL), None);
    }

    #[test]
    fn lookup_started_before_invalidation_is_not_cached() {
        let (cache, ann, at) =
            (AuthCache::default(), player("AAAAAAAAAAAAAAAAAAAAA"), Instant::now());
        let generation = cache.generation();
        cache.invalidate(ann.id);
        cache.insert(generation, &ann, at);
        assert_eq!(cache.get(ann.id, at), None);
        cache.insert(cache.generation(), &ann, at);
        assert_eq!(cache.get(ann.id, at), Some(ann.clone()));
        cache.invalidate_all();
        assert_eq!(cache.get(ann.id, at), None);
    }

    #[test]
    fn cache_size_is_bounded() {
        let (cache, at) = (AuthCache::default(), Instant::now());
        for number in 0..=PLAYERS_MAX {
            cache.insert(cache.generation(), &player(&format!("{number:021}")), at);
        }
        assert!(cache.0.lock().players.len() <= PLAYERS_MAX);
        let newest = player(&format!("{PLAYERS_MAX:021}"));
        assert_eq!(cache.get(newest.id, at), Some(newest));
    }
}
