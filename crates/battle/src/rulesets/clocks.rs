//! The `[clocks]` table of a rule set.

use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, Error, Unexpected, Visitor};
use serverv2_base::text::time::parse_seconds;
use serverv2_machine::Clocks;

use crate::clocks::ClockRules;

const DAY_S: u32 = 86_400;
/// Limits of a live battle's turn time and total time. It is aborted after four hours.
const LIVE_TURN_S: u32 = 3_600;
const LIVE_TOTAL_S: u32 = 14_400;
/// Maximum turn time and increment of a correspondence battle, in seconds.
pub const TURN_S_MAX: u32 = 14 * DAY_S;
const TOTAL_S_MAX: u32 = 365 * DAY_S;

/// A duration of up to `MAX` seconds: a number, or text such as `"12h"`. With `OR_NONE`, `"none"` is read as 0.
#[derive(Clone, Copy)]
struct Seconds<const MAX: u32, const OR_NONE: bool>(u32);

impl<const MAX: u32, const OR_NONE: bool> Visitor<'_> for Seconds<MAX, OR_NONE> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            r#"a whole number from 1 to {MAX} seconds, or a duration such as "30s", "12h" or "3d""#
        )?;
        if OR_NONE { f.write_str(r#", or "none""#) } else { Ok(()) }
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Self, E> {
        let seconds = u32::try_from(number).ok().filter(|it| (1..=MAX).contains(it));
        seconds.map(Self).ok_or_else(|| E::invalid_value(Unexpected::Signed(number), &self))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self, E> {
        let seconds = parse_seconds(text).and_then(|it| u32::try_from(it).ok());
        let none = (OR_NONE && text.trim().eq_ignore_ascii_case("none")).then_some(0);
        let seconds = seconds.filter(|it| *it <= MAX).or(none);
        seconds.map(Self).ok_or_else(|| E::invalid_value(Unexpected::Str(text), &self))
    }
}

impl<'de, const MAX: u32, const OR_NONE: bool> Deserialize<'de> for Seconds<MAX, OR_NONE> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self(0))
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
    turn: Option<Seconds<TURN_S_MAX, true>>,
    total: Option<Seconds<TOTAL_S_MAX, true>>,
    increment: Option<Seconds<TURN_S_MAX, true>>,
    timeout: OnTimeout,
    longest_animation: Option<Seconds<60, false>>,
    ready: Option<Seconds<3_600, false>>,
}

impl RawClocks {
    /// Returns the limits. Those that the table omits depend on the kind of battle.
    pub(super) fn limits(&self, is_correspondence: bool) -> Result<Clocks, &'static str> {
        let RawClocks { turn, total, longest_animation, .. } = self;
        let Clocks { turn_s, total_s, kind } = match is_correspondence {
            true => Clocks::correspondence(3 * DAY_S, 0),
            false => Clocks::live(60, 1_800, longest_animation.map_or(20, |it| it.0) * 1_000),
        };
        let (turn_s, total_s) = (turn.map_or(turn_s, |it| it.0), total.map_or(total_s, |it| it.0));
        if !is_correspondence && (turn_s > LIVE_TURN_S || total_s > LIVE_TOTAL_S) {
            Err(
                "a live battle allows a `turn` of up to 1 hour and a `total` of up to 4 hours: for more, \
                 put `correspondence = true` above the first table",
            )
        } else if total_s > 0 && turn_s > total_s {
            Err("`turn` must be at most `total`")
        } else if total_s == 0 && self.rules().increment_s > 0 {
            Err("`increment` is added to the total time, so it needs a `total`")
        } else {
            Ok(Clocks { turn_s, total_s, kind })
        }
    }

    pub(super) fn rules(&self) -> ClockRules {
        let increment_s = self.increment.map_or(0, |it| it.0);
        ClockRules { increment_s, loses_on_timeout: self.timeout == OnTimeout::Lose }
    }

    pub(super) fn ready_s(&self) -> u32 {
        self.ready.map_or(90, |it| it.0)
    }
}
