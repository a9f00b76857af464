//! Matchmaking queues. Each rule set has its own queue, and only players in the same queue are paired.
//!
//! A [`Line`] configures the pairing. Each ticket carries one, taken from the pack of the node that accepted the
//! ticket, and the older ticket's applies. [`Waiting`] finds opponents in arrival order or by rating. With rating-based
//! pairing, the range of ratings that a ticket accepts widens as it waits, and both tickets must accept each other, so
//! no player gets an opponent outside their own range. A search that finds no opponent returns the time at which to
//! retry.
//!
//! A search stops as soon as no later candidate can be the opponent, and skips few candidates before that. Compatible
//! players are paired immediately, so neighbours that are still waiting must be incompatible. Each player has blocked
//! at most [`BLOCKS_MAX`] others and has one last opponent, which bounds a mutually incompatible group to about twice
//! that number.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::clock::LogTime;
use crate::ids::{PartyCode, PlayerId, RuleSetId};
use crate::limits::BLOCKS_MAX;

/// Maximum number of players that one search examines. It is only reached if ratings also keep them apart from each
/// other.
const PASSED_MAX: usize = 256;
/// Delay before retrying a search that reached [`PASSED_MAX`], in milliseconds.
const LOOK_AGAIN_MS: u64 = 30_000;

const _: () = assert!(PASSED_MAX > 2 * (BLOCKS_MAX + 1));

/// Pairing and rating configuration of one rule set's queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// The rule set. Ratings are stored under the same id.
    pub rule_set: RuleSetId,
    /// The pairing strategy.
    pub pairing: Pairing,
    /// The rating system, if battles are rated.
    pub rating: Option<RatingSystem>,
    /// Maximum number of concurrent battles per player; 0 means unlimited.
    pub battles_at_once: u32,
}

impl Line {
    /// The default for tickets that specify no queue, which come from legacy clients.
    pub fn casual() -> Self {
        Self {
            rule_set: "casual_standard_ruleset".parse().expect("the id is short and printable"),
            pairing: Pairing::FirstCome,
            rating: Some(RatingSystem::Elo),
            battles_at_once: 0,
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
pub struct Terms {
    /// The rule set under which the battle was created.
    pub rule_set: RuleSetId,
    /// The rating system, if the battle is rated.
    pub rating: Option<RatingSystem>,
    /// The private room that started the battle; `None` if the players were paired by matchmaking.
    pub party: Option<PartyCode>,
}

/// Strategy for pairing players.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pairing {
    /// Pairs the two players who have waited longest.
    FirstCome,
    /// Pairs players with similar ratings.
    ByRating(Window),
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
pub struct Window {
    /// Initial width.
    pub initial: u32,
    /// Growth per second.
    pub per_second: u32,
    /// Maximum width.
    pub max: u32,
    /// Seconds after which any opponent is accepted.
    pub patience_s: u32,
}

impl Window {
    /// Returns how long a ticket must wait before it accepts this difference, in milliseconds.
    pub fn accepts_after_ms(&self, difference: u32) -> u64 {
        let patience_ms = u64::from(self.patience_s) * 1_000;
        match difference.saturating_sub(self.initial) {
            0 => 0,
            more if difference <= self.max && self.per_second > 0 => {
                (u64::from(more) * 1_000).div_ceil(self.per_second.into()).min(patience_ms)
            }
            _ => patience_ms,
        }
    }

    /// Returns the difference that a ticket accepts after `waited_ms`; `None` means any.
    pub fn width_after_ms(&self, waited_ms: u64) -> Option<u32> {
        if waited_ms >= u64::from(self.patience_s) * 1_000 {
            return None;
        }
        let more = u64::from(self.per_second).saturating_mul(waited_ms) / 1_000;
        let width = u64::from(self.initial).saturating_add(more).min(self.max.into());
        Some(u32::try_from(width).unwrap_or(u32::MAX).max(self.initial))
    }
}

/// A queued player who can be paired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Waiter {
    /// The player's id.
    pub player: PlayerId,
    /// The player's rating in this queue's rule set.
    pub rating: u32,
    /// Log time at which the player started waiting.
    pub since: LogTime,
}

/// Whether two players may be paired, ignoring their ratings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum May {
    /// They may be paired now.
    Now,
    /// They may be paired from this time on.
    From(LogTime),
    /// They may not be paired.
    Never,
}

/// Result of a search for an opponent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// The opponent's position in the queue.
    Partner(u64),
    /// No opponent yet; retry at this time.
    Later(LogTime),
    /// No opponent. No retry is needed, because a player who joins later runs their own search.
    Nobody,
}

/// The players in one queue who can be paired, by position. Positions increase in arrival order.
///
/// A player may hold several positions. Searches consider only the first: a player who cannot be paired with that one
/// cannot be paired with the others either.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Waiting {
    by_place: BTreeMap<u64, Waiter>,
    of_player: BTreeSet<(PlayerId, u64)>,
    /// Each player's first position, indexed by arrival order and by rating.
    firsts: BTreeMap<u64, Waiter>,
    by_rating: BTreeMap<(u32, u64), Waiter>,
}

impl Waiting {
    /// Adds a candidate at this position.
    pub fn add(&mut self, place: u64, waiter: Waiter) {
        self.remove(place);
        self.hide_first_of(waiter.player);
        self.by_place.insert(place, waiter);
        self.of_player.insert((waiter.player, place));
        self.show_first_of(waiter.player);
    }

    /// Removes the candidate at this position. Returns whether there was one.
    pub fn remove(&mut self, place: u64) -> bool {
        let Some(Waiter { player, .. }) = self.by_place.get(&place).copied() else { return false };
        self.hide_first_of(player);
        self.by_place.remove(&place);
        self.of_player.remove(&(player, place));
        self.show_first_of(player);
        true
    }

    fn hide_first_of(&mut self, player: PlayerId) {
        if let Some((place, waiter)) = self.first_of(player) {
            self.firsts.remove(&place);
            self.by_rating.remove(&(waiter.rating, place));
        }
    }

    fn show_first_of(&mut self, player: PlayerId) {
        if let Some((place, waiter)) = self.first_of(player) {
            self.firsts.insert(place, waiter);
            self.by_rating.insert((waiter.rating, place), waiter);
        }
    }

    fn first_of(&self, player: PlayerId) -> Option<(u64, Waiter)> {
        let (_, place) = self.of_player.range((player, 0)..=(player, u64::MAX)).next()?;
        Some((*place, *self.by_place.get(place)?))
    }

    /// Returns whether there is a candidate at this position.
    pub fn contains(&self, place: u64) -> bool {
        self.by_place.contains_key(&place)
    }

    /// Returns the number of occupied positions.
    pub fn len(&self) -> usize {
        self.by_place.len()
    }

    /// Returns whether there are no candidates.
    pub fn is_empty(&self) -> bool {
        self.by_place.is_empty()
    }

    /// Returns all players in arrival order.
    pub fn players(&self) -> impl ExactSizeIterator<Item = PlayerId> {
        self.firsts.values().map(|waiter| waiter.player)
    }

    /// Searches for an opponent for the candidate at this position. The callback is called with that candidate and each
    /// possible opponent.
    pub fn partner_of(
        &self,
        place: u64,
        pairing: Pairing,
        now: LogTime,
        may: impl FnMut(&Waiter, &Waiter) -> May,
    ) -> Found {
        let Some(own) = self.by_place.get(&place) else { return Found::Nobody };
        match pairing {
            Pairing::FirstCome => self.first_for(own, now, may),
            Pairing::ByRating(window) => self.nearest_for(own, window, now, may),
        }
    }

    /// Returns the rating difference between the candidate at this position and the nearest eligible opponent.
    pub fn nearest_to(
        &self,
        place: u64,
        mut may: impl FnMut(&Waiter, &Waiter) -> May,
    ) -> Option<u32> {
        let own = self.by_place.get(&place)?;
        let mut others = self.outward(own).take(PASSED_MAX);
        let allowed = others.find(|(_, _, waiter)| may(own, waiter) != May::Never);
        allowed.map(|(difference, _, _)| difference)
    }

    fn first_for(
        &self,
        own: &Waiter,
        now: LogTime,
        mut may: impl FnMut(&Waiter, &Waiter) -> May,
    ) -> Found {
        let mut later = Later::default();
        let others = self.firsts.iter().filter(|(_, waiter)| waiter.player != own.player);
        for (passed, (other, waiter)) in others.enumerate() {
            if passed >= PASSED_MAX {
                later.at(now.plus_ms(LOOK_AGAIN_MS));
                break;
            }
            match may(own, waiter) {
                May::Now => return Found::Partner(*other),
                May::From(at) => later.at(at),
                May::Never => {}
            }
        }
        later.found()
    }

    /// Finds the best opponent among those where both sides accept each other now. The score depends mostly on rating
    /// proximity and slightly on waiting time.
    fn nearest_for(
        &self,
        own: &Waiter,
        window: Window,
        now: LogTime,
        mut may: impl FnMut(&Waiter, &Waiter) -> May,
    ) -> Found {
        let mut later = Later::default();
        let mut best: Option<(u64, Reverse<u64>)> = None;
        for (passed, (difference, other, waiter)) in self.outward(own).enumerate() {
            if passed >= PASSED_MAX {
                later.at(now.plus_ms(LOOK_AGAIN_MS));
                break;
            }
            let accepted = window.accepts_after_ms(difference);
            // Later candidates are at least as far away in rating, so they are not accepted sooner and have no higher
            // maximum score.
            let soonest = own.since.plus_ms(accepted);
            let is_decided = match best {
                Some((merit, _)) => soonest > now || merit >= merit_at_most(difference, window),
                None => soonest > now && later.is_by(soonest),
            };
            if is_decided {
                break;
            }
            let both = soonest.max(waiter.since.plus_ms(accepted));
            match may(own, waiter) {
                May::Now if both <= now => {
                    let merit = merit(difference, window, now.ms_since(waiter.since));
                    best = best.max(Some((merit, Reverse(other))));
                }
                May::Now => later.at(both),
                May::From(at) => later.at(at.max(both)),
                May::Never => {}
            }
        }
        best.map_or_else(|| later.found(), |(_, Reverse(other))| Found::Partner(other))
    }

    /// Returns the other players with their rating difference and position, nearest first.
    fn outward(&self, own: &Waiter) -> impl Iterator<Item = (u32, u64, &Waiter)> {
        let (rating, player) = (own.rating, own.player);
        let far = move |((other, place), waiter): (&(u32, u64), _)| {
            (other.abs_diff(rating), *place, waiter)
        };
        let mut above = self.by_rating.range((rating, 0)..).map(far).peekable();
        let mut below = self.by_rating.range(..(rating, 0)).rev().map(far).peekable();
        let nearest = move || match (above.peek(), below.peek()) {
            (Some((up, ..)), Some((down, ..))) if down < up => below.next(),
            (None, _) => below.next(),
            _ => above.next(),
        };
        std::iter::from_fn(nearest).filter(move |(_, _, waiter)| waiter.player != player)
    }
}

/// Tracks the earliest of several retry times.
#[derive(Default)]
struct Later(Option<LogTime>);

impl Later {
    fn at(&mut self, at: LogTime) {
        self.0 = Some(self.0.map_or(at, |known| known.min(at)));
    }

    /// Returns whether a retry is due at or before `at`.
    fn is_by(&self, at: LogTime) -> bool {
        self.0.is_some_and(|known| known <= at)
    }

    fn found(self) -> Found {
        self.0.map_or(Found::Nobody, Found::Later)
    }
}

/// Weights of rating proximity and of waiting time in an opponent's score.
const NEARNESS: u64 = 800;
const WAITING: u64 = 200;

fn merit(difference: u32, window: Window, waited_ms: u64) -> u64 {
    let patience_ms = u64::from(window.patience_s.max(1)) * 1_000;
    nearness(difference, window) + WAITING * waited_ms.min(patience_ms) / patience_ms
}

fn merit_at_most(difference: u32, window: Window) -> u64 {
    nearness(difference, window) + WAITING
}

fn nearness(difference: u32, window: Window) -> u64 {
    let reach = u64::from(window.max.max(1));
    NEARNESS - NEARNESS * u64::from(difference).min(reach) / reach
}

#[cfg(test)]
mod tests;
