//! Matchmaking queues. Each rule set has its own queue, and only players in the same queue are paired.
//!
//! A [`QueueConfig`] configures the pairing. Each ticket carries one, taken from the pack of the node that accepted the
//! ticket, and the older ticket's applies. [`CandidatePool`] finds opponents in arrival order or by rating. With
//! rating-based pairing, the range of ratings that a ticket accepts widens as it waits, and both tickets must accept
//! each other, so no player gets an opponent outside their own range. A search that finds no opponent returns the time
//! at which to retry.
//!
//! A search stops as soon as no later candidate can be the opponent, and skips few candidates before that. Compatible
//! players are paired immediately, so players with similar ratings who are still waiting must be incompatible with each
//! other. Each player has blocked at most [`BLOCKS_MAX`] others and has one last opponent, which bounds a mutually
//! incompatible group to about twice that number.

pub(crate) mod checks;
pub(crate) mod commands;
pub(crate) mod pairing;
pub(crate) mod tickets;
pub(crate) mod view;

use std::cmp::Reverse;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::clock::LogTime;
use crate::codec::Added;
use crate::ids::{PlayerId, PrivateRoomCode, RuleSetId};
use crate::levels::{SEATING_LEVEL, TABLES_LEVEL};
use crate::limits::BLOCKS_MAX;
use crate::starts::rules::{Audience, Origin};
use crate::starts::seating::{EndSides, Seating, Sides};

/// Maximum number of players that one search examines. Blocks and rematch delays alone cannot leave this many players
/// unpaired, so only a rating-based queue reaches it.
const SCAN_MAX: usize = 256;

/// Delay before retrying a search that reached [`SCAN_MAX`], in milliseconds.
const SEARCH_RETRY_MS: u64 = 30_000;

const _: () = assert!(SCAN_MAX > 2 * (BLOCKS_MAX + 1));

/// Pairing and rating configuration of one rule set's queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueConfig {
    /// The rule set. Ratings are stored under the same id.
    pub rule_set: RuleSetId,
    /// The pairing strategy.
    pub pairing: Pairing,
    /// The rating system, if battles are rated.
    pub rating: Option<RatingSystem>,
    /// Maximum number of concurrent battles per player; 0 means unlimited.
    pub battles_at_once: u32,
    /// The number of players, and their sides.
    pub seating: Added<Seating, SEATING_LEVEL>,
}

impl QueueConfig {
    /// The default for tickets that specify no queue, which come from legacy clients.
    pub fn casual() -> Self {
        Self {
            rule_set: "casual_standard_ruleset".parse().expect("the id is short and printable"),
            pairing: Pairing::FirstCome,
            rating: Some(RatingSystem::Elo),
            battles_at_once: 0,
            seating: Added::default(),
        }
    }
}

/// The rule set that a client requested. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RuleSetChoice {
    /// The pack's default, for a legacy client that does not support rule sets.
    Legacy,
    /// The pack's default.
    Default,
    /// A specific rule set.
    Named(RuleSetId),
}

/// The rule set, rating system and origin of a battle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BattleMode {
    /// The rule set under which the battle was created.
    pub rule_set: RuleSetId,
    /// The rating system, if the battle is rated.
    pub rating: Option<RatingSystem>,
    /// The private room that started the battle; `None` if the players were paired by matchmaking.
    pub private_room: Option<PrivateRoomCode>,
    /// The seats that are not rated against each other.
    pub sides: Added<Sides, SEATING_LEVEL>,
    /// The sides that the rules have named at the end, if they have.
    pub end_sides: Added<EndSides, TABLES_LEVEL>,
    /// How the players have met.
    pub origin: Added<Option<Origin>, TABLES_LEVEL>,
    /// Read it with [`Machine::audience`](crate::Machine::audience), which also knows that of an older battle.
    pub(crate) audience: Added<Option<Audience>, TABLES_LEVEL>,
}

/// Strategy for pairing players.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pairing {
    /// Pairs the two players who have waited longest.
    FirstCome,
    /// Pairs players with similar ratings.
    ByRating(RatingWindow),
}

/// Algorithm that calculates ratings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RatingSystem {
    /// Elo: a single number.
    Elo,
    /// Glicko-2: a rating with a deviation and a volatility.
    Glicko2,
}

/// The rating difference that a ticket accepts, as a function of its waiting time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RatingWindow {
    /// Initial width.
    pub initial: u32,
    /// Growth per second.
    pub per_second: u32,
    /// Maximum width.
    pub max: u32,
    /// Seconds after which any opponent is accepted.
    pub timeout_s: u32,
}

impl RatingWindow {
    /// Returns how long a ticket must wait before it accepts this difference, in milliseconds.
    pub fn accepts_after_ms(&self, difference: u32) -> u64 {
        let timeout_ms = u64::from(self.timeout_s) * 1_000;
        match difference.saturating_sub(self.initial) {
            0 => 0,
            excess if difference <= self.max && self.per_second > 0 => {
                (u64::from(excess) * 1_000).div_ceil(self.per_second.into()).min(timeout_ms)
            }
            _ => timeout_ms,
        }
    }

    /// Returns the difference that a ticket accepts after `waited_ms`; `None` means any.
    pub fn width_after_ms(&self, waited_ms: u64) -> Option<u32> {
        if waited_ms >= u64::from(self.timeout_s) * 1_000 {
            return None;
        }
        let growth = u64::from(self.per_second).saturating_mul(waited_ms) / 1_000;
        let width = u64::from(self.initial).saturating_add(growth).min(self.max.into());
        Some(u32::try_from(width).unwrap_or(u32::MAX).max(self.initial))
    }
}

/// A queued player who can be paired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The player's id.
    pub player: PlayerId,
    /// The player's rating in this queue's rule set.
    pub rating: u32,
    /// Log time at which the player started waiting.
    pub since: LogTime,
}

/// Whether two players may be paired, ignoring their ratings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Eligibility {
    /// They may be paired now.
    Now,
    /// They may be paired from this time on.
    From(LogTime),
    /// They may not be paired.
    Never,
}

/// Result of a search for an opponent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SearchResult {
    /// The opponent's position in the queue.
    Opponent(u64),
    /// No opponent yet; retry at this time.
    RetryAt(LogTime),
    /// No opponent. No retry is needed, because a player who joins later runs their own search.
    NoOpponent,
}

/// The players in one queue who can be paired, by position. Positions increase in arrival order.
///
/// A player may hold several positions. Searches consider only the first: a player who cannot be paired with that one
/// cannot be paired with the others either.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CandidatePool {
    by_position: OrdMap<u64, Candidate>,
    by_player: OrdSet<(PlayerId, u64)>,
    /// Each player's first position, indexed by arrival order and by rating.
    first_positions: OrdMap<u64, Candidate>,
    by_rating: OrdMap<(u32, u64), Candidate>,
}

impl CandidatePool {
    /// Adds a candidate at this position.
    pub fn add(&mut self, position: u64, candidate: Candidate) {
        self.remove(position);
        self.unindex_first_position(candidate.player);
        self.by_position.insert(position, candidate);
        self.by_player.insert((candidate.player, position));
        self.index_first_position(candidate.player);
    }

    /// Removes the candidate at this position. Returns whether there was one.
    pub fn remove(&mut self, position: u64) -> bool {
        let Some(Candidate { player, .. }) = self.by_position.get(&position).copied() else {
            return false;
        };
        self.unindex_first_position(player);
        self.by_position.remove(&position);
        self.by_player.remove(&(player, position));
        self.index_first_position(player);
        true
    }

    fn unindex_first_position(&mut self, player: PlayerId) {
        if let Some((position, candidate)) = self.first_position(player) {
            self.first_positions.remove(&position);
            self.by_rating.remove(&(candidate.rating, position));
        }
    }

    fn index_first_position(&mut self, player: PlayerId) {
        if let Some((position, candidate)) = self.first_position(player) {
            self.first_positions.insert(position, candidate);
            self.by_rating.insert((candidate.rating, position), candidate);
        }
    }

    fn first_position(&self, player: PlayerId) -> Option<(u64, Candidate)> {
        let (_, position) = self.by_player.range((player, 0)..=(player, u64::MAX)).next()?;
        Some((*position, *self.by_position.get(position)?))
    }

    /// Returns whether there is a candidate at this position.
    pub fn contains(&self, position: u64) -> bool {
        self.by_position.contains_key(&position)
    }

    /// Returns the candidate at this position.
    pub fn get(&self, position: u64) -> Option<&Candidate> {
        self.by_position.get(&position)
    }

    /// Returns the number of occupied positions.
    pub fn len(&self) -> usize {
        self.by_position.len()
    }

    /// Returns whether there are no candidates.
    pub fn is_empty(&self) -> bool {
        self.by_position.is_empty()
    }

    /// Returns all players in arrival order.
    pub fn players(&self) -> impl ExactSizeIterator<Item = PlayerId> {
        self.first_positions.values().map(|candidate| candidate.player)
    }

    /// Searches for an opponent for the candidate at this position. The callback is called with that candidate and each
    /// possible opponent.
    pub fn find_opponent(
        &self,
        position: u64,
        pairing: Pairing,
        now: LogTime,
        eligibility: impl FnMut(&Candidate, &Candidate) -> Eligibility,
    ) -> SearchResult {
        let Some(own) = self.by_position.get(&position) else { return SearchResult::NoOpponent };
        match pairing {
            Pairing::FirstCome => self.find_first_come(own, now, eligibility),
            Pairing::ByRating(window) => self.find_by_rating(own, window, now, eligibility),
        }
    }

    /// Returns the rating difference between the candidate at this position and the nearest eligible opponent.
    pub fn nearest_difference(
        &self,
        position: u64,
        mut eligibility: impl FnMut(&Candidate, &Candidate) -> Eligibility,
    ) -> Option<u32> {
        let own = self.by_position.get(&position)?;
        let mut others = self.by_rating_distance(own).take(SCAN_MAX);
        let allowed =
            others.find(|(_, _, candidate)| eligibility(own, candidate) != Eligibility::Never);
        allowed.map(|(difference, _, _)| difference)
    }

    fn find_first_come(
        &self,
        own: &Candidate,
        now: LogTime,
        mut eligibility: impl FnMut(&Candidate, &Candidate) -> Eligibility,
    ) -> SearchResult {
        let mut retry = EarliestRetry::default();
        let others =
            self.first_positions.iter().filter(|(_, candidate)| candidate.player != own.player);
        for (scanned, (other, candidate)) in others.enumerate() {
            if scanned >= SCAN_MAX {
                retry.at(now.plus_ms(SEARCH_RETRY_MS));
                break;
            }
            match eligibility(own, candidate) {
                Eligibility::Now => return SearchResult::Opponent(*other),
                Eligibility::From(at) => retry.at(at),
                Eligibility::Never => {}
            }
        }
        retry.into_result()
    }

    /// Finds the best opponent among those where both sides accept each other now. The score depends mostly on rating
    /// proximity and slightly on waiting time.
    fn find_by_rating(
        &self,
        own: &Candidate,
        window: RatingWindow,
        now: LogTime,
        mut eligibility: impl FnMut(&Candidate, &Candidate) -> Eligibility,
    ) -> SearchResult {
        let mut retry = EarliestRetry::default();
        let mut best: Option<(u64, Reverse<u64>)> = None;
        for (scanned, (difference, other, candidate)) in self.by_rating_distance(own).enumerate() {
            if scanned >= SCAN_MAX {
                retry.at(now.plus_ms(SEARCH_RETRY_MS));
                break;
            }
            let wait_ms = window.accepts_after_ms(difference);
            // Later candidates are at least as far away in rating, so they are not accepted sooner and have no higher
            // maximum score.
            let own_accepts_at = own.since.plus_ms(wait_ms);
            let is_decided = match best {
                Some((score, _)) => {
                    own_accepts_at > now || score >= max_match_score(difference, window)
                }
                None => own_accepts_at > now && retry.is_due_by(own_accepts_at),
            };
            if is_decided {
                break;
            }
            let both_accept_at = own_accepts_at.max(candidate.since.plus_ms(wait_ms));
            match eligibility(own, candidate) {
                Eligibility::Now if both_accept_at <= now => {
                    let score = match_score(difference, window, now.ms_since(candidate.since));
                    best = best.max(Some((score, Reverse(other))));
                }
                Eligibility::Now => retry.at(both_accept_at),
                Eligibility::From(at) => retry.at(at.max(both_accept_at)),
                Eligibility::Never => {}
            }
        }
        best.map_or_else(
            || retry.into_result(),
            |(_, Reverse(other))| SearchResult::Opponent(other),
        )
    }

    /// Returns the other players with their rating difference and position, nearest first.
    fn by_rating_distance(&self, own: &Candidate) -> impl Iterator<Item = (u32, u64, &Candidate)> {
        let (rating, player) = (own.rating, own.player);
        let with_distance = move |((other, position), candidate): (&(u32, u64), _)| {
            (other.abs_diff(rating), *position, candidate)
        };
        let mut above = self.by_rating.range((rating, 0)..).map(with_distance).peekable();
        let mut below = self.by_rating.range(..(rating, 0)).rev().map(with_distance).peekable();
        let nearest = move || match (above.peek(), below.peek()) {
            (Some((up, ..)), Some((down, ..))) if down < up => below.next(),
            (None, _) => below.next(),
            _ => above.next(),
        };
        std::iter::from_fn(nearest).filter(move |(_, _, candidate)| candidate.player != player)
    }
}

/// Tracks the earliest of several retry times.
#[derive(Default)]
struct EarliestRetry(Option<LogTime>);

impl EarliestRetry {
    fn at(&mut self, at: LogTime) {
        self.0 = Some(self.0.map_or(at, |earliest| earliest.min(at)));
    }

    /// Returns whether a retry is due at or before `at`.
    fn is_due_by(&self, at: LogTime) -> bool {
        self.0.is_some_and(|earliest| earliest <= at)
    }

    fn into_result(self) -> SearchResult {
        self.0.map_or(SearchResult::NoOpponent, SearchResult::RetryAt)
    }
}

/// Weights of rating proximity and of waiting time in an opponent's score.
const PROXIMITY_WEIGHT: u64 = 800;

const WAIT_WEIGHT: u64 = 200;

fn match_score(difference: u32, window: RatingWindow, waited_ms: u64) -> u64 {
    let timeout_ms = u64::from(window.timeout_s.max(1)) * 1_000;
    proximity_score(difference, window) + WAIT_WEIGHT * waited_ms.min(timeout_ms) / timeout_ms
}

fn max_match_score(difference: u32, window: RatingWindow) -> u64 {
    proximity_score(difference, window) + WAIT_WEIGHT
}

fn proximity_score(difference: u32, window: RatingWindow) -> u64 {
    let max_width = u64::from(window.max.max(1));
    PROXIMITY_WEIGHT - PROXIMITY_WEIGHT * u64::from(difference).min(max_width) / max_width
}

#[cfg(test)]
mod tests;
