//! Queues by rule set: each has a *line* of its own, and only those who stand in the same one are paired.
//!
//! [`Line`] says how: it comes with each ticket, from the pack of the node that took it, and the older ticket's
//! counts. [`Waiting`] finds partners: by the order of coming, or by rating. Then a ticket accepts the more
//! distant ratings the longer it waits, and both have to accept each other, so nobody is given an
//! opponent to whom he has not become used. Whoever finds nobody is told when to look again.
//!
//! A look stops where nobody behind can be the partner, and goes past few until then: all who may meet are paired, so
//! those who still wait beside each other may not. Each of them has blocked at most [`BLOCKS_MAX`] others and fought one
//! last, which can't keep more than twice as many apart.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::clock::LogTime;
use crate::ids::{PartyCode, PlayerId, RuleSetId};
use crate::limits::BLOCKS_MAX;

/// Players whom one look goes past; there are no more, unless ratings keep them apart from each other, too.
const PASSED_MAX: usize = 256;
/// When to look again after a look that went past so many, milliseconds.
const LOOK_AGAIN_MS: u64 = 30_000;

const _: () = assert!(PASSED_MAX > 2 * (BLOCKS_MAX + 1));

/// How players of one rule set are paired, and what their battles count for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// The rule set; its ratings stand under the same name.
    pub rule_set: RuleSetId,
    /// Who is paired with whom.
    pub pairing: Pairing,
    /// How its battles are rated, if they are.
    pub rating: Option<RatingSystem>,
    /// In how many battles a player may sit at a time; 0: in any number.
    pub battles_at_once: u32,
}

impl Line {
    /// The line of a ticket that names none: that of clients who know no rule sets.
    pub fn casual() -> Self {
        Self {
            rule_set: "casual_standard_ruleset".parse().expect("short and printable"),
            pairing: Pairing::FirstCome,
            rating: Some(RatingSystem::Elo),
            battles_at_once: 0,
        }
    }
}

/// Which rule set a client asked for. Append-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RuleSetChoice {
    /// The pack's default, for a client that knows no rule sets.
    Legacy,
    /// The pack's default.
    Default,
    /// This one.
    Named(RuleSetId),
}

/// What a battle counts for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    /// By which rule set it was made.
    pub rule_set: RuleSetId,
    /// How it is rated, if it is.
    pub rating: Option<RatingSystem>,
    /// The party that fights it; `None`: its players were matched.
    pub party: Option<PartyCode>,
}

/// Who is paired with whom.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pairing {
    /// The two who have waited longest.
    FirstCome,
    /// Those of similar rating.
    ByRating(Window),
}

/// How a rating is reckoned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RatingSystem {
    /// One number.
    Elo,
    /// A number, how sure it is, and how steady: Glicko-2.
    Glicko2,
}

/// Which differences of rating a ticket accepts, by how long it has waited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// At first.
    pub initial: u32,
    /// So much more each second.
    pub per_second: u32,
    /// Until it is so wide.
    pub max: u32,
    /// After so many seconds anybody will do.
    pub patience_s: u32,
}

impl Window {
    /// How long a ticket has to wait before it accepts this difference, milliseconds.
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

    /// Which difference a ticket accepts after so long; `None`: any.
    pub fn width_after_ms(&self, waited_ms: u64) -> Option<u32> {
        if waited_ms >= u64::from(self.patience_s) * 1_000 {
            return None;
        }
        let more = u64::from(self.per_second).saturating_mul(waited_ms) / 1_000;
        let width = u64::from(self.initial).saturating_add(more).min(self.max.into());
        Some(u32::try_from(width).unwrap_or(u32::MAX).max(self.initial))
    }
}

/// Somebody who can be paired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Waiter {
    /// Who.
    pub player: PlayerId,
    /// His rating in this line's rule set.
    pub rating: u32,
    /// Since when he waits.
    pub since: LogTime,
}

/// Whether two may be paired at all, their ratings aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum May {
    /// Yes.
    Now,
    /// Not before.
    From(LogTime),
    /// No.
    Never,
}

/// What a look for a partner has come to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// This place in the line.
    Partner(u64),
    /// Nobody yet, but then there may be somebody.
    Later(LogTime),
    /// Nobody, unless somebody else comes, who will look for himself.
    Nobody,
}

/// All who can be paired in one line, by their places: who came first has the smallest.
///
/// A player may wait in several places. Others look at the first of them only: who can't have that one can't have the
/// rest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Waiting {
    by_place: BTreeMap<u64, Waiter>,
    of_player: BTreeSet<(PlayerId, u64)>,
    /// The first place of each player, in the order of coming and in that of their ratings.
    firsts: BTreeMap<u64, Waiter>,
    by_rating: BTreeMap<(u32, u64), Waiter>,
}

impl Waiting {
    /// Somebody can be paired from now on.
    pub fn add(&mut self, place: u64, waiter: Waiter) {
        self.remove(place);
        self.hide_first_of(waiter.player);
        self.by_place.insert(place, waiter);
        self.of_player.insert((waiter.player, place));
        self.show_first_of(waiter.player);
    }

    /// Somebody can't be paired any more. Says whether he could.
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

    /// Whether whoever has this place can be paired.
    pub fn contains(&self, place: u64) -> bool {
        self.by_place.contains_key(&place)
    }

    /// How many places there are.
    pub fn len(&self) -> usize {
        self.by_place.len()
    }

    /// Whether there is nobody.
    pub fn is_empty(&self) -> bool {
        self.by_place.is_empty()
    }

    /// All players, in the order of their coming.
    pub fn players(&self) -> impl ExactSizeIterator<Item = PlayerId> {
        self.firsts.values().map(|waiter| waiter.player)
    }

    /// Looks for a partner of whoever has this place. `may` is asked of him and others.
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

    /// How far the nearest rating is of anybody with whom whoever has this place may be paired at all.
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

    /// Among those who accept each other now, the best one: the nearer in rating the better, and a little also the
    /// longer he has waited.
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
            // Whoever is behind this one is as far away or further: he isn't accepted sooner, and not liked better.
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

    /// Others with the difference of their ratings and their places, the nearest first.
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

/// The first of some moments.
#[derive(Default)]
struct Later(Option<LogTime>);

impl Later {
    fn at(&mut self, at: LogTime) {
        self.0 = Some(self.0.map_or(at, |known| known.min(at)));
    }

    /// Whether one of them is not after this one.
    fn is_by(&self, at: LogTime) -> bool {
        self.0.is_some_and(|known| known <= at)
    }

    fn found(self) -> Found {
        self.0.map_or(Found::Nobody, Found::Later)
    }
}

/// What nearness counts for a partner, and what his waiting may add.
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
