//! Checks the starter chart against the one built into clients, row by row.

use super::*;
use crate::arcadia::view::Element::{self, *};

/// A skill's element, and the pet elements that it hits with multipliers 2, 0.5 and 0. All other ordinary elements take
/// 1.
type Row = (Element, &'static [Element], &'static [Element], &'static [Element]);

const ORDINARY: &[Row] = &[
    (Normal, &[], &[], &[]),
    (Grass, &[Water, Light, Desert], &[Grass, Fire, Bug, Flying, Ice, Trait], &[]),
    (Water, &[Fire, Ground, Shadow], &[Grass, Water, Trait, Mystery, Desert], &[]),
    (Fire, &[Grass, Wind, Bug, Ice], &[Water, Fire, Fighting, Trait, Dragon, Desert], &[]),
    (Wind, &[Ground, Fighting, Desert], &[Wind, Flying, Trait, Mystery, Dragon], &[Ice]),
    (Bug, &[Grass, Psychic, Trait, Dragon], &[Fire, Flying, Ice, Fighting, Shadow], &[]),
    (Flying, &[Grass, Bug, Ground], &[Wind, Electric, Trait, Light, Shadow, Dragon], &[]),
    (Electric, &[Water, Flying, Shadow], &[Grass, Wind, Electric, Trait, Mystery], &[Ground]),
    (
        Ground,
        &[Fire, Electric, Trait, Light],
        &[Grass, Wind, Psychic, Mystery, Shadow, Dragon],
        &[Flying],
    ),
    (Ice, &[Wind, Flying, Desert], &[Water, Fire, Bug, Ice, Fighting, Trait], &[]),
    (Psychic, &[Wind, Fighting, Mystery], &[Bug, Electric, Ground, Psychic, Trait, Light], &[]),
    (Fighting, &[Bug, Ice, Dragon], &[Water, Wind, Psychic, Fighting, Trait], &[]),
    (
        Trait,
        &[Bug, Ground, Light, Shadow, Dragon, Desert],
        &[Grass, Water, Fire, Wind, Flying, Electric, Ice, Psychic, Fighting, Trait, Mystery],
        &[],
    ),
    (Light, &[Psychic, Trait, Mystery, Shadow], &[Bug, Ice, Light, Desert], &[Grass]),
    (Mystery, &[Bug, Flying, Desert], &[Ground, Fighting, Trait, Mystery, Dragon], &[]),
    (Shadow, &[Psychic, Trait, Shadow, Dragon], &[Water, Bug, Ground, Light], &[]),
    (Dragon, &[Water, Ice, Trait, Mystery], &[Flying, Electric, Psychic, Shadow], &[]),
    (Desert, &[Fire, Electric, Trait], &[Grass, Wind, Flying, Ice, Mystery, Desert], &[]),
];

const HIGH: [Element; 5] = [Ancient, Divine, Miracle, Holy, ElfKing];

/// Multipliers of the high elements' skills: against ordinary pets, then against each high element in order.
const HIGH_ROWS: [(Element, f64, [f64; 5]); 5] = [
    (Ancient, 1.0, [0.5, 0.5, 1.25, 1.0, 0.75]),
    (Divine, 0.75, [0.75, 0.75, 1.25, 0.75, 0.75]),
    (Miracle, 2.0, [0.75, 1.0, 0.75, 2.0, 1.0]),
    (Holy, 1.25, [1.0, 0.5, 1.25, 1.0, 1.0]),
    (ElfKing, 1.25, [1.0, 0.75, 1.25, 1.0, 0.5]),
];

fn chart(text: &str) -> ElementChart {
    let mut chart = ElementChart::default();
    chart.add("elements.yaml", text).unwrap();
    chart
}

#[test]
fn starter_chart_matches_the_one_built_into_clients() {
    let chart = chart(STARTER);
    assert_eq!(ORDINARY.len() + HIGH.len(), Element::ALL.len());
    for (skill, double, half, immune) in ORDINARY {
        for (pet, ..) in ORDINARY {
            let factor = match pet {
                pet if double.contains(pet) => 2.0,
                pet if half.contains(pet) => 0.5,
                pet if immune.contains(pet) => 0.0,
                _ => 1.0,
            };
            assert_eq!(chart.factor(*skill, *pet), factor, "{skill:?} on {pet:?}");
        }
        let high = HIGH.map(|pet| chart.factor(*skill, pet));
        assert_eq!(high, [0.75, 0.5, 1.25, 1.0, 0.75], "{skill:?}");
    }
    for (skill, ordinary, high) in HIGH_ROWS {
        for (pet, ..) in ORDINARY {
            assert_eq!(chart.factor(skill, *pet), ordinary, "{skill:?} on {pet:?}");
        }
        assert_eq!(HIGH.map(|pet| chart.factor(skill, pet)), high, "{skill:?}");
    }
}

#[test]
fn only_the_six_allowed_factors_are_accepted() {
    for (factor, expected) in [
        ("0", 0.0),
        ("-0.0", 0.0),
        ("0.5", 0.5),
        (".75", 0.75),
        ("1", 1.0),
        ("1.25", 1.25),
        ("2.0", 2.0),
    ] {
        let read = chart(&format!("Fire: {{Ice: {factor}}}")).factor(Fire, Ice);
        assert_eq!((read, read.is_sign_positive()), (expected, true), "{factor}");
    }
    for factor in ["3", "-1", "0.4999", ".inf", ".nan"] {
        let text = format!("Water:\n  Ice: {factor}");
        let error = ElementChart::default().add("e.yaml", &text).unwrap_err().to_string();
        assert_eq!(error, "e.yaml:2: a factor must be 0, 0.5, 0.75, 1, 1.25 or 2", "{factor}");
    }
}
