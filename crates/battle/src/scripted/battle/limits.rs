//! The limits on what one player uses of a battle, and what happens at each.
//!
//! A battle fails if a player who has to move has reached one. A player who has used over twice as much as any other may be
//! avoiding a defeat, so their choices are refused instead, and their time runs out.

use std::sync::Arc;

use serde_json::Value as Json;
use serverv2_machine::Seat;
use serverv2_raft::log_limited;
use serverv2_rules::form::is_form;

use super::ScriptedBattle;
use super::results::SEAT_RESULTS_BYTES_MAX;

/// Maximum number of choices per player and battle. This stops a player from exhausting the battle's inputs to avoid a
/// defeat.
const CHOICES_MAX: u32 = 2_000;

/// Maximum number of optional choices per player and battle, for the same reason.
const OPTIONAL_CHOICES_MAX: u32 = 400;

/// A depth of JSON that the parser of a client's event accepts.
const NESTING_SAFE: usize = 120;

/// A limit for each player.
#[derive(Clone, Copy)]
enum Limit {
    Choices,
    OptionalChoices,
    Bytes,
}

impl Limit {
    fn max(self) -> usize {
        match self {
            Self::Choices => CHOICES_MAX as usize,
            Self::OptionalChoices => OPTIONAL_CHOICES_MAX as usize,
            Self::Bytes => SEAT_RESULTS_BYTES_MAX,
        }
    }

    fn unit(self) -> &'static str {
        match self {
            Self::Choices => "choices",
            Self::OptionalChoices => "optional choices",
            Self::Bytes => "bytes of changes to the state and of long values",
        }
    }
}

impl ScriptedBattle {
    fn used(&self, limit: Limit, seat: Seat) -> usize {
        match limit {
            Limit::Choices => self.chosen[seat] as usize,
            Limit::OptionalChoices => self.optional_chosen[seat] as usize,
            Limit::Bytes => self.result_bytes(seat),
        }
    }

    /// Returns the limit that keeps a player from making optional choices, or the others.
    fn reached_limit(&self, seat: Seat, optional: bool) -> Option<Limit> {
        let count = if optional { Limit::OptionalChoices } else { Limit::Choices };
        [count, Limit::Bytes].into_iter().find(|it| self.used(*it, seat) >= it.max())
    }

    /// Whether a player is within the limits on optional choices, or on the others.
    pub(super) fn is_within_limit(&self, seat: Seat, optional: bool) -> bool {
        self.reached_limit(seat, optional).is_none() && !self.clocks.has_left(seat)
    }

    /// Whether the battle fails if this player has to move and has reached this limit.
    fn fails_at(&self, limit: Limit, seat: Seat) -> bool {
        let most_of_others = self.players.others(seat).map(|it| self.used(limit, it)).max();
        most_of_others.is_none_or(|it| 2 * it >= limit.max())
            || !self.has_time_limit && self.version.fails_at_limit_without_clocks()
    }

    /// Returns the error that ends a battle which has outgrown a limit, so that a prompted player cannot move.
    pub(super) fn outgrown_limit(&self) -> Option<String> {
        let is_too_deep = |offer: &Arc<str>| {
            offer.len() > 2 * NESTING_SAFE
                && !is_form(offer)
                && serde_json::from_str::<Json>(&format!("[{offer}]")).is_err()
        };
        if let Some(seat) = self.pending().find(|it| self.offers_of(*it, false).all(is_too_deep)) {
            return Some(format!(
                "the choices of player {} are nested too deeply to be submitted",
                seat.index()
            ));
        }
        [Limit::Choices, Limit::Bytes].into_iter().find_map(|limit| {
            let (max, unit) = (limit.max(), limit.unit());
            let seat = self
                .pending()
                .find(|it| self.used(limit, *it) >= max && !self.clocks.has_left(*it))?;
            self.fails_at(limit, seat)
                .then(|| format!("player {} has reached the limit of {max} {unit}", seat.index()))
        })
    }

    /// Returns the refusal for a player who has reached a limit on optional choices, or on the others.
    pub(super) fn refusal_at_limit(&self, seat: Seat, optional: bool) -> Option<String> {
        let limit = self.reached_limit(seat, optional)?;
        self.log_refusal(limit, seat);
        Some(match limit {
            Limit::Choices => {
                format!("You have reached the limit of {CHOICES_MAX} choices in a battle.")
            }
            Limit::OptionalChoices => {
                format!("A battle allows only {OPTIONAL_CHOICES_MAX} such choices.")
            }
            Limit::Bytes => format!(
                "You have reached the limit of {} MiB that a battle stores for your moves.",
                SEAT_RESULTS_BYTES_MAX >> 20
            ),
        })
    }

    /// Returns the refusal of a step of this size, if its player could not move after it. A smaller one may still fit.
    pub(super) fn refusal_of_step(&self, seat: Seat, choice: &str, bytes: usize) -> Option<String> {
        if self.result_bytes(seat) + bytes < SEAT_RESULTS_BYTES_MAX
            || self.fails_at(Limit::Bytes, seat) && !self.is_optional(choice)
        {
            return None;
        }
        self.log_refusal(Limit::Bytes, seat);
        Some(format!(
            "This choice would pass the limit of {} MiB that a battle stores for your moves. Try another one.",
            SEAT_RESULTS_BYTES_MAX >> 20
        ))
    }

    fn log_refusal(&self, limit: Limit, seat: Seat) {
        log_limited!(
            warn, limit.unit();
            room.id = self.room.map(tracing::field::display), seat = seat.index(), limit = limit.max(), unit = limit.unit(),
            "refused a choice at a player's limit; see the limits in docs/rules.md"
        );
    }
}
