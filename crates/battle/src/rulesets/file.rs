//! The rule set file format: TOML in which every key except `id` is optional. Defaults are those of the built-in casual
//! rule set.

use serde::Deserialize;
use serverv2_base::text;
use serverv2_base::text::time::InvalidDuration;
use serverv2_machine::{
    Added, Pairing, QueueConfig, RatingSystem, RatingWindow, RuleSetId, SeatRange,
};

use super::clocks::{FillAfter, RawClocks};
use super::numbers::{BoundedInt, BoundedRange};
use super::seats::RawSeating;
use super::settings::RuleSetSettings;
use super::team::TeamRules;
use super::{RuleSet, STANDARD};

/// A parsed rule set file.
pub(super) struct ParsedRuleSet {
    pub(super) rule_set: RuleSet,
    /// Whether the rule set is used for clients that request none.
    pub(super) is_default: bool,
    /// The mistake for which the file is rejected, unless the cluster has stored it.
    pub(super) ambiguity: Option<RuleSetFileError>,
}

/// Error returned for an invalid rule set file.
pub(super) struct RuleSetFileError {
    pub(super) line: Option<u64>,
    pub(super) reason: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawRuleSet {
    id: ValidatedId,
    name: Option<String>,
    #[serde(default)]
    description: String,
    #[serde(default = "first_version")]
    version: String,
    #[serde(default)]
    author: String,
    #[serde(default)]
    tags: Vec<String>,
    #[serde(default)]
    default: bool,
    #[serde(default)]
    rating: RawRating,
    battles_at_once: Option<BoundedInt<1, 1_000>>,
    #[serde(default)]
    correspondence: bool,
    abort_unplayed: Option<bool>,
    #[serde(default)]
    clocks: RawClocks,
    #[serde(default)]
    pairing: ValidatedPairing,
    team: Option<TeamRules>,
    #[serde(default)]
    settings: RuleSetSettings,
    #[serde(default)]
    options: RuleSetSettings,
    seats: Option<BoundedRange<1, 8>>,
    sides: Option<Vec<Vec<BoundedInt<0, 7>>>>,
    cooperative: Option<bool>,
    fill_after: Option<FillAfter>,
}

fn first_version() -> String {
    "1.0.0".to_owned()
}

#[derive(Deserialize)]
#[serde(try_from = "String")]
struct ValidatedId(RuleSetId);

impl TryFrom<String> for ValidatedId {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text == STANDARD {
            return Err(format!(
                "`{STANDARD}` is reserved for the default rule set: choose another id"
            ));
        }
        let error = |_| "an id must have 1 to 64 letters, digits, `_`, `-` or `.`".to_owned();
        text.parse().map(Self).map_err(error)
    }
}

#[derive(Default, Deserialize)]
enum RawRating {
    #[default]
    #[serde(rename = "elo")]
    Elo,
    #[serde(rename = "glicko-2")]
    Glicko2,
    #[serde(rename = "none")]
    None,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum PairingMethod {
    #[default]
    Order,
    Rating,
}

/// The `[pairing]` table.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct RawPairing {
    by: PairingMethod,
    difference: Option<BoundedInt<0, 10_000>>,
    more_each_second: Option<BoundedInt<0, 10_000>>,
    most: Option<BoundedInt<0, 10_000>>,
    anybody_after: Option<BoundedInt<0, 86_400>>,
}

#[derive(Deserialize)]
#[serde(try_from = "RawPairing")]
struct ValidatedPairing(Pairing);

impl Default for ValidatedPairing {
    fn default() -> Self {
        Self(Pairing::FirstCome)
    }
}

impl TryFrom<RawPairing> for ValidatedPairing {
    type Error = &'static str;

    fn try_from(raw: RawPairing) -> Result<Self, Self::Error> {
        let RawPairing { by, difference, more_each_second, most, anybody_after } = raw;
        if matches!(by, PairingMethod::Order) {
            let has_no_other_keys = difference.is_none()
                && more_each_second.is_none()
                && most.is_none()
                && anybody_after.is_none();
            let error = "keys other than `by` require `by = \"rating\"`";
            return has_no_other_keys.then(Self::default).ok_or(error);
        }
        let window = RatingWindow {
            initial: difference.map_or(100, |it| it.0),
            per_second: more_each_second.map_or(15, |it| it.0),
            max: most.map_or(400, |it| it.0),
            timeout_s: anybody_after.map_or(180, |it| it.0),
        };
        match window.initial <= window.max {
            true => Ok(Self(Pairing::ByRating(window))),
            false => Err("`difference` must be at most `most`"),
        }
    }
}

/// Parses the text of a rule set file, for a pack that declares these seats.
pub(super) fn read(
    text: &str,
    pack_seats: Option<SeatRange>,
) -> Result<ParsedRuleSet, RuleSetFileError> {
    let raw: RawRuleSet = toml::from_str(text).map_err(|error| {
        let line = error.span().map(|span| {
            let before = text.get(..span.start).unwrap_or_default();
            before.matches('\n').count() + 1
        });
        let hint = line.and_then(|line| text::file::lookalike_hint(text, line));
        let hint = hint.map_or_else(String::new, |hint| format!("; {hint}"));
        let reason = with_suggestion(error.message()).replace('\n', ", ") + &hint;
        RuleSetFileError { line: line.map(|line| line as u64), reason }
    })?;
    let rating = match raw.rating {
        RawRating::Elo => Some(RatingSystem::Elo),
        RawRating::Glicko2 => Some(RatingSystem::Glicko2),
        RawRating::None => None,
    };
    let pairing = raw.pairing.0;
    if rating.is_none() && pairing != Pairing::FirstCome {
        let reason = "players cannot be paired by rating when `rating` is \"none\"".to_owned();
        return Err(RuleSetFileError { line: None, reason });
    }
    let invalid = |key: &str, reason: &str| {
        let is_key = |line: &str| line.trim_start_matches([' ', '\t', '[']).starts_with(key);
        RuleSetFileError {
            line: (1..).zip(text.lines()).find(|(_, line)| is_key(line)).map(|(at, _)| at),
            reason: reason.to_owned(),
        }
    };
    if raw.correspondence && raw.battles_at_once.is_some() {
        return Err(invalid(
            "battles_at_once",
            "`battles_at_once` does not apply to correspondence battles: remove it",
        ));
    }
    let aborts_unplayed = raw.abort_unplayed.unwrap_or(raw.correspondence);
    let clocks = raw.clocks.limits(raw.correspondence, aborts_unplayed);
    let clocks = clocks.map_err(|it| invalid("clocks", it))?;
    let RawRuleSet { seats, sides, cooperative, fill_after, .. } = raw;
    let seating = RawSeating { seats, sides, cooperative, fill_after }.within(pack_seats);
    let seating = seating.map_err(|(key, reason)| invalid(key, &reason))?;
    let settings =
        raw.settings.with_defaults_of(&raw.options).map_err(|it| invalid("options", &it))?;
    let rule_set = raw.id.0;
    Ok(ParsedRuleSet {
        is_default: raw.default,
        ambiguity: raw
            .clocks
            .ambiguous_key()
            .map(|key| invalid(key, &format!("in `{key}`, {}", InvalidDuration::Ambiguous))),
        rule_set: RuleSet {
            name: raw.name.unwrap_or_else(|| rule_set.to_string()),
            description: raw.description,
            version: raw.version,
            author: raw.author,
            tags: raw.tags,
            queue: QueueConfig {
                rule_set,
                pairing,
                rating,
                battles_at_once: raw.battles_at_once.map_or(0, |it| it.0),
                seating: Added(seating),
            },
            clocks,
            clock_rules: raw.clocks.rules(clocks, aborts_unplayed),
            animations: raw.clocks.animations(),
            aborts_unplayed,
            warning_s: raw.clocks.warning_s(clocks),
            ready_s: raw.clocks.ready_s(),
            has_team_rules: raw.team.is_some(),
            team: raw.team.unwrap_or_default(),
            is_built_in: false,
            plain: None,
            settings,
            options: raw.options,
            declares_seats: pack_seats.is_some(),
        },
    })
}

/// Rewrites an error about an unknown key or value to suggest the closest known one.
fn with_suggestion(message: &str) -> String {
    // The message has the unknown word in backticks, followed by all valid words.
    let mut words = message.split('`').skip(1).step_by(2);
    let Some(word) = words.next().filter(|_| message.starts_with("unknown ")) else {
        return message.to_owned();
    };
    let nearest = words
        .map(|known| (strsim::levenshtein(&word.to_lowercase(), &known.to_lowercase()), known))
        .min();
    match nearest {
        Some((distance, known)) if distance <= known.len() / 2 => {
            format!("unknown word `{word}`: did you mean `{known}`?")
        }
        _ => message.to_owned(),
    }
}
