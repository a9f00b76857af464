//! Damage calculation (docs/protocol §5.9). Details that the protocol leaves open are decided here.
//!
//! Only the four basic floating-point operations and `floor` are used, in a fixed order, so every host computes the
//! same result.

/// Inputs of the damage formula.
#[derive(Clone, Copy, Debug)]
pub(super) struct Hit {
    /// The formula uses the *target's* level, as the Node server does, so that clients show the same numbers.
    pub(super) target_level: u32,
    pub(super) power: u32,
    pub(super) attack: f64,
    pub(super) defence: f64,
    /// Multiplier from the element chart.
    pub(super) element: f64,
    /// Whether the skill and its user have the same element.
    pub(super) same_element: bool,
    pub(super) critical: bool,
    /// Percentage of the full damage, 85 to 100.
    pub(super) spread_percent: u32,
}

/// Minimum damage of a hit, as a percentage of the full damage.
pub(super) const SPREAD_MIN: u32 = 85;
/// Maximum damage of a hit, as a percentage of the full damage.
pub(super) const SPREAD_MAX: u32 = 100;

/// Returns the damage of a hit. It is at least 1 unless the element multiplier is 0, and is not capped by the remaining
/// HP.
pub(super) fn damage(hit: &Hit) -> u32 {
    let level = 2.0 * f64::from(hit.target_level) / 5.0 + 2.0;
    let base = (level * f64::from(hit.power) * hit.attack / hit.defence / 50.0 + 2.0).floor();
    let same_element = if hit.same_element { 1.5 } else { 1.0 };
    let critical = if hit.critical { 2.0 } else { 1.0 };
    let full = (base * hit.element * same_element * critical).floor();
    let spread = (full * f64::from(hit.spread_percent) / 100.0).floor();
    // A validated pack keeps the value in range. Otherwise the cast would saturate.
    (spread as u32).max(u32::from(hit.element > 0.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASE_HIT: Hit = Hit {
        target_level: 100,
        power: 60,
        attack: 200.0,
        defence: 200.0,
        element: 1.0,
        same_element: false,
        critical: false,
        spread_percent: 100,
    };

    #[test]
    fn damage_follows_protocol_formula() {
        let table = [
            // 42 * 60 / 50 + 2 = 52.4
            (BASE_HIT, 52),
            (Hit { same_element: true, ..BASE_HIT }, 78),
            (Hit { critical: true, ..BASE_HIT }, 104),
            (Hit { element: 2.0, same_element: true, critical: true, ..BASE_HIT }, 312),
            (Hit { element: 0.5, ..BASE_HIT }, 26),
            // 52 * 0.85 = 44.2
            (Hit { spread_percent: 85, ..BASE_HIT }, 44),
            // 52 * 0.5 * 1.5 = 39, * 0.86 = 33.54
            (Hit { element: 0.5, same_element: true, spread_percent: 86, ..BASE_HIT }, 33),
            // Stats are not floored: 42 * 60 * 1.1 / 50 + 2 = 57.44
            (Hit { attack: 100.0 * 1.1, defence: 100.0, ..BASE_HIT }, 57),
            // 2 * 52 / 5 is 20.8, not 20: 22.8 * 60 / 50 + 2 = 29.36
            (Hit { target_level: 52, ..BASE_HIT }, 29),
            (Hit { power: 0, ..BASE_HIT }, 2),
            (Hit { power: 0, element: 0.5, spread_percent: 85, ..BASE_HIT }, 1),
            (Hit { target_level: 1, power: 1, attack: 4.5, element: 0.5, ..BASE_HIT }, 1),
            (Hit { element: 1.25, ..BASE_HIT }, 65),
            (Hit { element: 0.0, same_element: true, critical: true, ..BASE_HIT }, 0),
        ];
        for (hit, expected) in table {
            assert_eq!(damage(&hit), expected, "{hit:?}");
        }
    }

    #[test]
    fn strongest_possible_hit_does_not_overflow() {
        let hit = Hit {
            power: 10_000,
            attack: 23_000.0,
            defence: 4.5,
            element: 2.0,
            same_element: true,
            critical: true,
            ..BASE_HIT
        };
        assert!(damage(&hit) < u32::MAX / 8);
    }
}
