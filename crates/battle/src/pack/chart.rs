//! How well elements do against each other.
//!
//! Clients have a chart built in and show its factors on their buttons. The starter pack has the same, and so has each pack
//! that brings none. Older servers had another one there: [`FORMER`].

use std::collections::BTreeMap;

use serde_saphyr::Spanned;

use super::PackError;
use super::files::{parse, refuse};
use crate::view::Element;

/// The chart that clients have built in.
pub(super) const STARTER: &str = include_str!("../packs/starter/elements.yaml");
/// What stood in its place in older servers. Battles and clusters are pinned to packs with it, so it never changes.
pub(super) const FORMER: &str = include_str!("../packs/elements-former.yaml");

/// All factors there are.
const FACTORS: [f64; 6] = [0.0, 0.5, 0.75, 1.0, 1.25, 2.0];

/// Factors of hits.
#[derive(Clone, Debug)]
pub struct ElementChart([[f64; Element::ALL.len()]; Element::ALL.len()]);

impl Default for ElementChart {
    fn default() -> Self {
        Self([[1.0; Element::ALL.len()]; Element::ALL.len()])
    }
}

impl ElementChart {
    /// Factor of a hit with a skill of this element on a pet of that element.
    pub fn factor(&self, attacker: Element, defender: Element) -> f64 {
        self.0[attacker as usize][defender as usize]
    }

    /// The one in [`FORMER`].
    pub(super) fn former() -> Self {
        let mut chart = Self::default();
        chart.add("elements.yaml", FORMER).expect("a test reads it");
        chart
    }

    /// Takes over what a file says; the rest stays. Gives the number of its factors.
    pub(super) fn add(&mut self, path: &str, text: &str) -> Result<usize, PackError> {
        let rows: BTreeMap<Element, BTreeMap<Element, Spanned<f64>>> = parse(path, text)?;
        let factors = rows.values().map(BTreeMap::len).sum();
        for (attacker, row) in rows {
            for (defender, factor) in row {
                let known = FACTORS.into_iter().find(|known| *known == factor.value);
                let Some(known) = known else {
                    let line = Some(factor.defined.line());
                    return Err(refuse(path, line, "a factor is 0, 0.5, 0.75, 1, 1.25 or 2"));
                };
                self.0[attacker as usize][defender as usize] = known;
            }
        }
        Ok(factors)
    }
}

#[cfg(test)]
mod tests;
