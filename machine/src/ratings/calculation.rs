//! Calculates the new ratings after a battle.
//!
//! All nodes must get identical results on any hardware, so this module uses no platform maths functions. `libm` uses
//! only basic arithmetic, and its version is pinned. A newer version must reproduce the digest in the tests below.

use super::rows::{GlickoState, Rating};
use crate::battles::outcome::Score;
use crate::clock::WallTime;
use crate::queues::RatingSystem;

/// Initial rating.
pub const RATING_START: u32 = 1_200;

/// Minimum rating.
pub const RATING_MIN: u32 = 100;

/// Maximum rating.
pub const RATING_MAX: u32 = 3_000;

/// Elo rating difference at which the stronger player is expected to win ten times as often.
const ELO_SCALE: f64 = 400.0;

/// Scale factor of Glicko-2, as described by Mark Glickman (2013). Each battle is its own rating period.
const GLICKO_SCALE: f64 = 173.7178;

/// System constant that limits changes in volatility.
const TAU: f64 = 0.5;

/// Rating deviation of a new player.
const DEVIATION_MAX: u32 = 350;

/// Minimum deviation, so that a rating keeps moving however much the player plays.
const DEVIATION_MIN: u32 = 45;

const VOLATILITY: f64 = 0.06;

/// Idle period over which the deviation grows by the volatility.
const PERIOD_MS: f64 = 7.0 * 86_400_000.0;

/// Maximum number of iterations to find the new volatility. A few are normally enough.
const ITERATIONS_MAX: usize = 100;

const CONVERGENCE_TOLERANCE: f64 = 0.000_001;

/// An opponent's rating before the battle, and the result against them.
type Duel<'a> = (&'a Rating, Score);

/// Returns a player's rating after a battle against one or more opponents.
pub(super) fn after_battle(
    system: RatingSystem,
    own: &Rating,
    duels: &[Duel<'_>],
    now: WallTime,
) -> (u32, Option<GlickoState>) {
    match system {
        RatingSystem::Elo => (elo(own, duels), None),
        RatingSystem::Glicko2 => {
            let spread = glicko(own, duels, now);
            (from_thousandths(spread.exact), Some(spread))
        }
    }
}

fn points(score: Score) -> f64 {
    match score {
        Score::Won => 1.0,
        Score::Lost => 0.0,
        Score::Drew => 0.5,
    }
}

/// Moves the rating by the mean of the changes against each opponent.
fn elo(own: &Rating, duels: &[Duel<'_>]) -> u32 {
    let error = |(other, score): &Duel<'_>| {
        let difference = f64::from(other.value) - f64::from(own.value);
        points(*score) - 1.0 / (1.0 + libm::pow(10.0, difference / ELO_SCALE))
    };
    let mean_error = duels.iter().map(error).sum::<f64>() / duels.len() as f64;
    let k_factor = match own.games() {
        ..30 => 32.0,
        30..100 => 24.0,
        _ => 16.0,
    };
    rounded(f64::from(own.value) + k_factor * mean_error)
}

/// Rounds halves up, like JavaScript.
fn rounded(rating: f64) -> u32 {
    let whole = libm::floor(rating + 0.5);
    // The cast is exact: the value is an integer between two `u32` bounds.
    whole.clamp(f64::from(RATING_MIN), f64::from(RATING_MAX)) as u32
}

fn from_thousandths(exact: u32) -> u32 {
    rounded(f64::from(exact) / 1_000.0)
}

/// A rating on the Glicko-2 scale.
struct ScaledRating {
    mean: f64,
    deviation: f64,
    volatility: f64,
}

impl ScaledRating {
    fn new(rating: &Rating, now: WallTime) -> Self {
        let (exact, deviation, volatility) = match &rating.spread {
            Some(spread) => (
                f64::from(spread.exact) / 1_000.0,
                f64::from(spread.deviation) / 1_000.0,
                f64::from(spread.volatility) / 1_000_000.0,
            ),
            None => (f64::from(rating.value), DEVIATION_MAX.into(), VOLATILITY),
        };
        let deviation = deviation / GLICKO_SCALE;
        let periods = now.0.saturating_sub(rating.updated.0) as f64 / PERIOD_MS;
        let idle = libm::sqrt(deviation * deviation + volatility * volatility * periods);
        let mean = (exact - f64::from(RATING_START)) / GLICKO_SCALE;
        let deviation = idle.min(f64::from(DEVIATION_MAX) / GLICKO_SCALE);
        Self { mean, deviation, volatility }
    }
}

fn glicko(own: &Rating, duels: &[Duel<'_>], now: WallTime) -> GlickoState {
    use std::f64::consts::PI;
    let own = ScaledRating::new(own, now);
    let (mut information, mut weighted_error) = (0.0_f64, 0.0);
    for (other, score) in duels {
        let other = ScaledRating::new(other, now);
        let weight = 1.0 / libm::sqrt(1.0 + 3.0 * other.deviation * other.deviation / (PI * PI));
        let expected = 1.0 / (1.0 + libm::exp(-weight * (own.mean - other.mean)));
        information += weight * weight * expected * (1.0 - expected);
        weighted_error += weight * (points(*score) - expected);
    }
    let variance = 1.0 / information.max(f64::MIN_POSITIVE);
    let volatility = new_volatility(&own, variance, variance * weighted_error);
    let prior_variance = own.deviation * own.deviation + volatility * volatility;
    let deviation = 1.0 / libm::sqrt(1.0 / prior_variance + 1.0 / variance);
    let mean = own.mean + deviation * deviation * weighted_error;
    let exact = mean * GLICKO_SCALE + f64::from(RATING_START);
    // The cast saturates for out-of-range values.
    let round = |number: f64| libm::floor(number + 0.5) as u32;
    bounded(GlickoState {
        exact: round(exact * 1_000.0),
        deviation: round(deviation * GLICKO_SCALE * 1_000.0),
        volatility: round(volatility * 1_000_000.0),
    })
}

/// Clamps Glicko-2 state to the valid range. Applied to calculated and to imported values.
pub(super) fn bounded(state: GlickoState) -> GlickoState {
    let GlickoState { exact, deviation, volatility } = state;
    GlickoState {
        exact: exact.clamp(RATING_MIN * 1_000, RATING_MAX * 1_000),
        deviation: deviation.clamp(DEVIATION_MIN * 1_000, DEVIATION_MAX * 1_000),
        volatility: volatility.clamp(1_000, 1_000_000),
    }
}

/// Returns the new volatility: the root of a decreasing function (step 5 of Glickman's paper).
fn new_volatility(own: &ScaledRating, variance: f64, delta: f64) -> f64 {
    let start = libm::log(own.volatility * own.volatility);
    let deviation_squared = own.deviation * own.deviation;
    let objective = |x: f64| {
        let e = libm::exp(x);
        let sum = deviation_squared + variance + e;
        e * (delta * delta - deviation_squared - variance - e) / (2.0 * sum * sum)
            - (x - start) / (TAU * TAU)
    };
    let mut low = start;
    let mut high = if delta * delta > deviation_squared + variance {
        libm::log(delta * delta - deviation_squared - variance)
    } else {
        let mut steps = 1.0;
        while objective(start - steps * TAU) < 0.0 && steps < ITERATIONS_MAX as f64 {
            steps += 1.0;
        }
        start - steps * TAU
    };
    let (mut at_low, mut at_high) = (objective(low), objective(high));
    for _ in 0..ITERATIONS_MAX {
        if (high - low).abs() <= CONVERGENCE_TOLERANCE {
            break;
        }
        let next = low + (low - high) * at_low / (at_high - at_low);
        let at_next = objective(next);
        if at_next * at_high <= 0.0 {
            (low, at_low) = (high, at_high);
        } else {
            at_low /= 2.0;
        }
        (high, at_high) = (next, at_next);
    }
    libm::exp(low / 2.0)
}

#[cfg(test)]
mod tests {
    use sha2::{Digest as _, Sha256};

    use super::*;

    fn rated(value: u32, games: u32) -> Rating {
        Rating { value, wins: games, ..Rating::new(WallTime(0)) }
    }

    fn elo_after(own: (u32, u32), other: (u32, u32), score: Score) -> u32 {
        elo(&rated(own.0, own.1), &[(&rated(other.0, other.1), score)])
    }

    #[test]
    fn elo_moves_new_players_by_sixteen() {
        assert_eq!(elo_after((1200, 0), (1200, 0), Score::Won), 1216);
        assert_eq!(elo_after((1200, 0), (1200, 0), Score::Lost), 1184);
        assert_eq!(elo_after((1200, 0), (1200, 0), Score::Drew), 1200);
    }

    #[test]
    fn elo_moves_experienced_players_less() {
        assert_eq!(elo_after((1200, 29), (1200, 0), Score::Won), 1216);
        assert_eq!(elo_after((1200, 30), (1200, 0), Score::Won), 1212);
        assert_eq!(elo_after((1200, 100), (1200, 0), Score::Won), 1208);
    }

    #[test]
    fn elo_takes_the_mean_over_several_opponents() {
        let equal = rated(1200, 0);
        let after = |scores: [Score; 2]| elo(&equal, &scores.map(|score| (&equal, score)));
        assert_eq!(after([Score::Won, Score::Won]), 1216);
        assert_eq!(after([Score::Won, Score::Drew]), 1208);
        assert_eq!(after([Score::Won, Score::Lost]), 1200);
    }

    #[test]
    fn elo_stays_within_bounds() {
        assert_eq!(elo_after((100, 0), (100, 0), Score::Lost), 100);
        assert_eq!(elo_after((3000, 0), (3000, 0), Score::Won), 3000);
    }

    #[test]
    fn glicko_matches_example_from_paper() {
        let player = |value: u32, deviation: u32| {
            let (exact, deviation) = (value * 1_000, deviation * 1_000);
            Rating {
                spread: Some(GlickoState { exact, deviation, volatility: 60_000 }),
                ..rated(value, 0)
            }
        };
        let others = [player(1400, 30), player(1550, 100), player(1700, 300)];
        let duels: Vec<_> = others.iter().zip([Score::Won, Score::Lost, Score::Lost]).collect();
        let GlickoState { exact, deviation, volatility } =
            glicko(&player(1500, 200), &duels, WallTime(0));
        assert_eq!((exact / 100, deviation / 100), (14_640, 1_515));
        assert!((59_000..61_000).contains(&volatility), "{volatility}");
    }

    #[test]
    fn results_are_stable_across_libm_versions() {
        let mut hash = Sha256::new();
        for own in (RATING_MIN..=RATING_MAX).step_by(7) {
            for other in (RATING_MIN..=RATING_MAX).step_by(11) {
                for score in [Score::Won, Score::Lost, Score::Drew] {
                    let (own, other) = (rated(own, own % 130), rated(other, 5));
                    hash.update(elo(&own, &[(&other, score)]).to_be_bytes());
                    let week = WallTime(u64::from(own.value) * 1_000_000);
                    let first = glicko(&own, &[(&other, score)], week);
                    let second = Rating { spread: Some(first), ..own };
                    let GlickoState { exact, deviation, volatility } =
                        glicko(&second, &[(&other, score)], WallTime(2 * week.0));
                    for number in [exact, deviation, volatility] {
                        hash.update(number.to_be_bytes());
                    }
                }
            }
        }
        let digest: String =
            hash.finalize()[..8].iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(digest, "d0afb963f7e248ef");
    }
}
