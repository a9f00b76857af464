//! The rule set file format: TOML in which every key except `id` is optional. Defaults are those of the built-in casual
//! rule set.

use serde::Deserialize;
use serverv2_base::text;
use serverv2_machine::{Clocks, Line, Pairing, RatingSystem, RuleSetId, Window};

use super::numbers::Whole;
use super::settings::Settings;
use super::team::TeamRules;
use super::{RuleSet, STANDARD};

/// A parsed rule set file.
pub(super) struct Said {
    pub(super) rule_set: RuleSet,
    /// Whether the rule set is used for clients that request none.
    pub(super) is_default: bool,
}

/// Error returned for an invalid rule set file.
pub(super) struct Wrong {
    pub(super) line: Option<u64>,
    pub(super) reason: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
    id: Id,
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
    rating: WrittenRating,
    battles_at_once: Option<Whole<1, 1_000>>,
    #[serde(default)]
    clocks: ClockLimits,
    #[serde(default)]
    pairing: WhoMeetsWhom,
    team: Option<TeamRules>,
    #[serde(default)]
    settings: Settings,
}

fn first_version() -> String {
    "1.0.0".to_owned()
}

#[derive(Deserialize)]
#[serde(try_from = "String")]
struct Id(RuleSetId);

impl TryFrom<String> for Id {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text == STANDARD {
            return Err(format!("`{STANDARD}` is reserved for the default rule set: choose another id"));
        }
        let wrong = |_| "an id must have 1 to 64 letters, digits, `_`, `-` or `.`".to_owned();
        text.parse().map(Self).map_err(wrong)
    }
}

#[derive(Default, Deserialize)]
enum WrittenRating {
    #[default]
    #[serde(rename = "elo")]
    Elo,
    #[serde(rename = "glicko-2")]
    Glicko2,
    #[serde(rename = "none")]
    None,
}

/// The `[clocks]` table, in seconds.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
struct WrittenClocks {
    turn: Whole<1, 3_600>,
    total: Whole<1, 14_400>,
    longest_animation: Whole<1, 60>,
}

impl Default for WrittenClocks {
    fn default() -> Self {
        Self { turn: Whole(60), total: Whole(1_800), longest_animation: Whole(20) }
    }
}

#[derive(Deserialize)]
#[serde(try_from = "WrittenClocks")]
struct ClockLimits(Clocks);

impl Default for ClockLimits {
    fn default() -> Self {
        Self::of(&WrittenClocks::default())
    }
}

impl ClockLimits {
    fn of(written: &WrittenClocks) -> Self {
        let animation_max_ms = written.longest_animation.0 * 1_000;
        Self(Clocks { turn_s: written.turn.0, total_s: written.total.0, animation_max_ms })
    }
}

impl TryFrom<WrittenClocks> for ClockLimits {
    type Error = &'static str;

    fn try_from(written: WrittenClocks) -> Result<Self, Self::Error> {
        match written.turn.0 <= written.total.0 {
            true => Ok(Self::of(&written)),
            false => Err("`turn` must be at most `total`"),
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum By {
    #[default]
    Order,
    Rating,
}

/// The `[pairing]` table.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct WrittenPairing {
    by: By,
    difference: Option<Whole<0, 10_000>>,
    more_each_second: Option<Whole<0, 10_000>>,
    most: Option<Whole<0, 10_000>>,
    anybody_after: Option<Whole<0, 86_400>>,
}

#[derive(Deserialize)]
#[serde(try_from = "WrittenPairing")]
struct WhoMeetsWhom(Pairing);

impl Default for WhoMeetsWhom {
    fn default() -> Self {
        Self(Pairing::FirstCome)
    }
}

impl TryFrom<WrittenPairing> for WhoMeetsWhom {
    type Error = &'static str;

    fn try_from(written: WrittenPairing) -> Result<Self, Self::Error> {
        let WrittenPairing { by, difference, more_each_second, most, anybody_after } = written;
        if matches!(by, By::Order) {
            let is_bare = difference.is_none()
                && more_each_second.is_none()
                && most.is_none()
                && anybody_after.is_none();
            let wrong = "keys other than `by` require `by = \"rating\"`";
            return is_bare.then(Self::default).ok_or(wrong);
        }
        let window = Window {
            initial: difference.map_or(100, |it| it.0),
            per_second: more_each_second.map_or(15, |it| it.0),
            max: most.map_or(400, |it| it.0),
            patience_s: anybody_after.map_or(180, |it| it.0),
        };
        match window.initial <= window.max {
            true => Ok(Self(Pairing::ByRating(window))),
            false => Err("`difference` must be at most `most`"),
        }
    }
}

/// Parses the text of a rule set file.
pub(super) fn read(text: &str) -> Result<Said, Wrong> {
    let written: Written = toml::from_str(text).map_err(|error| {
        let line = error.span().map(|span| {
            let before = text.get(..span.start).unwrap_or_default();
            before.matches('\n').count() + 1
        });
        let hint = line.and_then(|line| text::file::lookalike(text, line));
        let hint = hint.map_or_else(String::new, |hint| format!("; {hint}"));
        let reason = meant(error.message()).replace('\n', ", ") + &hint;
        Wrong { line: line.map(|line| line as u64), reason }
    })?;
    let rating = match written.rating {
        WrittenRating::Elo => Some(RatingSystem::Elo),
        WrittenRating::Glicko2 => Some(RatingSystem::Glicko2),
        WrittenRating::None => None,
    };
    let pairing = written.pairing.0;
    if rating.is_none() && pairing != Pairing::FirstCome {
        let reason = "players cannot be paired by rating when `rating` is \"none\"".to_owned();
        return Err(Wrong { line: None, reason });
    }
    let rule_set = written.id.0;
    Ok(Said {
        is_default: written.default,
        rule_set: RuleSet {
            name: written.name.unwrap_or_else(|| rule_set.to_string()),
            description: written.description,
            version: written.version,
            author: written.author,
            tags: written.tags,
            line: Line {
                rule_set,
                pairing,
                rating,
                battles_at_once: written.battles_at_once.map_or(0, |it| it.0),
            },
            clocks: written.clocks.0,
            has_team_rules: written.team.is_some(),
            team: written.team.unwrap_or_default(),
            is_built_in: false,
            settings: written.settings,
        },
    })
}

/// Rewrites an error about an unknown key or value to suggest the closest known one.
fn meant(message: &str) -> String {
    // The message has the unknown word in backticks, followed by all valid words.
    let mut words = message.split('`').skip(1).step_by(2);
    let Some(word) = words.next().filter(|_| message.starts_with("unknown ")) else {
        return message.to_owned();
    };
    let nearest = words.map(|known| (steps(word, known), known)).min();
    match nearest {
        Some((steps, known)) if steps <= known.len() / 2 => {
            format!("unknown word `{word}`: did you mean `{known}`?")
        }
        _ => message.to_owned(),
    }
}

/// Returns the case-insensitive Levenshtein distance between two words.
fn steps(one: &str, other: &str) -> usize {
    let mut row: Vec<usize> = (0..=other.chars().count()).collect();
    for (at, letter) in one.chars().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], at + 1);
        for (place, same) in other.chars().enumerate() {
            let changed = diagonal + usize::from(!letter.eq_ignore_ascii_case(&same));
            diagonal = row[place + 1];
            row[place + 1] = changed.min(diagonal + 1).min(row[place] + 1);
        }
    }
    row[other.chars().count()]
}
