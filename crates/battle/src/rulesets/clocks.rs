//! The `[clocks]` table of a rule set.

use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, Error, Unexpected, Visitor};
use serverv2_base::text::time::{InvalidDuration, parse_seconds};
use serverv2_machine::{Added, Clocks, Grace};

use super::numbers::BoundedInt;
use crate::clocks::ClockRules;

const DAY_S: u32 = 86_400;
/// Limits of a live battle's turn time and total time. It is aborted after four hours.
const LIVE_TURN_S: u32 = 3_600;
const LIVE_TOTAL_S: u32 = 14_400;
/// Maximum turn time and increment of a correspondence battle, in seconds.
pub const TURN_S_MAX: u32 = 14 * DAY_S;
const TOTAL_S_MAX: u32 = 365 * DAY_S;

/// Default time for the first move of a live battle that is aborted without it, unless `turn` is longer.
const FIRST_MOVE_S: u32 = 30;
/// Longest default for `warning`, which is otherwise a quarter of the shorter limit.
const WARNING_S_MAX: u32 = DAY_S;

/// What 0 means for a duration.
const NEVER_ZERO: u8 = 0;
const NONE_ONLY: u8 = 1;
const NONE_OR_ZERO: u8 = 2;

/// A duration of up to `MAX` seconds: a number, or text such as `"12h"`. `ZERO` says whether `"none"` and 0 turn it off.
///
/// The flag is set for the unit `M`, which could mean months. Only stored rule sets may have it, and it means minutes.
#[derive(Clone, Copy)]
pub(super) struct Seconds<const MAX: u32, const ZERO: u8>(pub(super) u32, bool);

/// How long a queue waits for a full battle.
pub(super) type FillAfter = Seconds<TURN_S_MAX, NONE_OR_ZERO>;

impl<const MAX: u32, const ZERO: u8> Seconds<MAX, ZERO> {
    fn checked(seconds: u64, is_ambiguous: bool) -> Option<Self> {
        let range = u32::from(ZERO != NONE_OR_ZERO)..=MAX;
        let seconds = u32::try_from(seconds).ok().filter(|it| range.contains(it))?;
        Some(Self(seconds, is_ambiguous && seconds > 0))
    }
}

impl<const MAX: u32, const ZERO: u8> Visitor<'_> for Seconds<MAX, ZERO> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            r#"a whole number from 1 to {MAX} seconds, or a duration such as "30s", "12h" or "3d""#
        )?;
        if ZERO == NEVER_ZERO { Ok(()) } else { f.write_str(r#", or "none""#) }
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Self, E> {
        let seconds = u64::try_from(number).ok().and_then(|it| Self::checked(it, false));
        seconds.ok_or_else(|| E::invalid_value(Unexpected::Signed(number), &self))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self, E> {
        if ZERO != NEVER_ZERO && text.trim().eq_ignore_ascii_case("none") {
            return Ok(Self(0, false));
        }
        let unit = text.trim().trim_start_matches(|it: char| it.is_ascii_digit()).trim_start();
        let is_ambiguous = unit == "M";
        let parsed =
            parse_seconds(&if is_ambiguous { text.replace('M', "m") } else { text.into() });
        match parsed.map(|seconds| Self::checked(seconds, is_ambiguous)) {
            Ok(Some(seconds)) => Ok(seconds),
            Ok(None) | Err(InvalidDuration::Malformed) => {
                Err(E::invalid_value(Unexpected::Str(text), &self))
            }
            Err(error) => Err(E::custom(error)),
        }
    }
}

impl<'de, const MAX: u32, const ZERO: u8> Deserialize<'de> for Seconds<MAX, ZERO> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self(0, false))
    }
}

/// The value of `grace`.
#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "toml::Value")]
struct RawGrace(Grace);

impl TryFrom<toml::Value> for RawGrace {
    type Error = &'static str;

    fn try_from(value: toml::Value) -> Result<Self, Self::Error> {
        if value.as_str().is_some_and(|it| it.trim().eq_ignore_ascii_case("clock")) {
            return Ok(Self(Grace::Clock));
        }
        match Seconds::<3_600, NEVER_ZERO>::deserialize(value) {
            Ok(Seconds(seconds, false)) => Ok(Self(Grace::Seconds(seconds))),
            _ => Err(
                r#"`grace` must be "clock", or a duration from 1 second to 1 hour, such as 90 or "5m""#,
            ),
        }
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum OnTimeout {
    #[default]
    Choose,
    Lose,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct RawClocks {
    turn: Option<Seconds<TURN_S_MAX, NONE_ONLY>>,
    total: Option<Seconds<TOTAL_S_MAX, NONE_ONLY>>,
    increment: Option<Seconds<TURN_S_MAX, NONE_OR_ZERO>>,
    timeout: OnTimeout,
    longest_animation: Option<Seconds<60, NONE_OR_ZERO>>,
    ready: Option<Seconds<3_600, NEVER_ZERO>>,
    first_move: Option<Seconds<3_600, NONE_OR_ZERO>>,
    warning: Option<Seconds<TOTAL_S_MAX, NONE_OR_ZERO>>,
    grace: Option<RawGrace>,
    lag_credit_ms: Option<BoundedInt<0, 5_000>>,
}

impl RawClocks {
    /// Returns the limits. Those that the table omits depend on the kind of battle.
    pub(super) fn limits(
        &self,
        is_correspondence: bool,
        aborts_unplayed: bool,
    ) -> Result<Clocks, &'static str> {
        let RawClocks { turn, total, longest_animation, .. } = self;
        let Clocks { turn_s, total_s, kind, .. } = match is_correspondence {
            true => Clocks::correspondence(3 * DAY_S, 0),
            false => Clocks::live(60, 1_800, longest_animation.map_or(20, |it| it.0) * 1_000),
        };
        let total_s = total.map_or(total_s, |it| it.0);
        let default_turn_s = if (1..turn_s).contains(&total_s) { 0 } else { turn_s };
        let turn_s = turn.map_or(default_turn_s, |it| it.0);
        if !is_correspondence && (turn_s > LIVE_TURN_S || total_s > LIVE_TOTAL_S) {
            Err(
                "a live battle allows a `turn` of up to 1 hour and a `total` of up to 4 hours: for more, \
                 put `correspondence = true` above the first table",
            )
        } else if total_s > 0 && turn_s > total_s && total.is_none() {
            Err("`turn` must be at most `total`, which is 1800 s by default: set `total` too")
        } else if total_s > 0 && turn_s > total_s {
            Err("`turn` must be at most `total`")
        } else if total_s == 0 && self.increment.is_some_and(|it| it.0 > 0) {
            Err("`increment` is added to the total time, so it needs a `total`")
        } else if is_correspondence && (self.first_move.is_some() || self.lag_credit_ms.is_some()) {
            Err("`first_move` and `lag_credit_ms` apply only to live battles: remove them")
        } else if is_correspondence && self.grace.is_some() {
            Err("`grace` applies only to live battles: remove it")
        } else if !is_correspondence && self.warning.is_some() {
            Err("`warning` applies only to correspondence battles: remove it")
        } else if !aborts_unplayed && self.first_move.is_some() {
            Err("`first_move` needs `abort_unplayed = true` above the first table")
        } else {
            Ok(Clocks {
                turn_s,
                total_s,
                kind,
                grace: Added(self.grace.map_or(Grace::Server, |it| it.0)),
            })
        }
    }

    pub(super) fn rules(&self, limits: Clocks, aborts_unplayed: bool) -> ClockRules {
        let has_first_move = aborts_unplayed && !limits.is_correspondence();
        let first_move_s =
            self.first_move.map_or_else(|| FIRST_MOVE_S.max(limits.turn_s), |it| it.0);
        ClockRules {
            increment_s: self.increment.map_or(0, |it| it.0),
            loses_on_timeout: self.timeout == OnTimeout::Lose,
            first_move_s: if has_first_move { first_move_s } else { 0 },
            lag_credit_ms: self.lag_credit_ms.map_or(0, |it| it.0),
            ignores_animations: self.animations() == Some(false),
        }
    }

    /// Returns whether animations pause the clocks, if the table says so.
    pub(super) fn animations(&self) -> Option<bool> {
        self.longest_animation.map(|it| it.0 > 0)
    }

    pub(super) fn warning_s(&self, Clocks { turn_s, total_s, .. }: Clocks) -> u32 {
        let shorter = [turn_s, total_s].into_iter().filter(|it| *it > 0).min().unwrap_or(0);
        self.warning.map_or_else(|| (shorter / 4).min(WARNING_S_MAX), |it| it.0)
    }

    /// Returns the first key whose unit is `M`.
    pub(super) fn ambiguous_key(&self) -> Option<&'static str> {
        let keys = [
            (self.turn.map(|it| it.1), "turn"),
            (self.total.map(|it| it.1), "total"),
            (self.increment.map(|it| it.1), "increment"),
            (self.longest_animation.map(|it| it.1), "longest_animation"),
            (self.ready.map(|it| it.1), "ready"),
            (self.first_move.map(|it| it.1), "first_move"),
            (self.warning.map(|it| it.1), "warning"),
        ];
        keys.into_iter().find_map(|(is_ambiguous, key)| is_ambiguous?.then_some(key))
    }

    pub(super) fn ready_s(&self) -> u32 {
        self.ready.map_or(90, |it| it.0)
    }
}
