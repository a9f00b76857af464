//! The element chart: damage multipliers between elements.
//!
//! Clients have a built-in chart and show its multipliers on their buttons. The starter pack uses the same chart, as
//! does any pack without its own. Older servers used a different default: [`LEGACY`].

use std::collections::BTreeMap;

use serde_saphyr::Spanned;

use super::files::parse;
use crate::arcadia::view::Element;
use crate::manifest::{PackError, pack_error};

/// The chart that is built into clients.
pub(super) const STARTER: &str = include_str!("../packs/starter/elements.yaml");
/// The default chart of older servers. It must never change, because battles and clusters are pinned to packs that use
/// it.
pub(super) const LEGACY: &str = include_str!("../packs/elements-former.yaml");

/// All allowed multipliers.
const FACTORS: [f64; 6] = [0.0, 0.5, 0.75, 1.0, 1.25, 2.0];

/// Damage multiplier for each pair of attacking and defending element.
#[derive(Clone, Debug)]
pub struct ElementChart([[f64; Element::ALL.len()]; Element::ALL.len()]);

impl Default for ElementChart {
    fn default() -> Self {
        Self([[1.0; Element::ALL.len()]; Element::ALL.len()])
    }
}

impl ElementChart {
    /// Returns the multiplier for a skill of element `attacker` against a pet of element `defender`.
    pub fn factor(&self, attacker: Element, defender: Element) -> f64 {
        self.0[attacker as usize][defender as usize]
    }

    /// Returns the chart defined by [`LEGACY`].
    pub(super) fn legacy() -> Self {
        let mut chart = Self::default();
        chart.add("elements.yaml", LEGACY).expect("the embedded chart is validated by a test");
        chart
    }

    /// Applies the multipliers in a file, leaving the others unchanged. Returns how many the file has.
    pub(super) fn add(&mut self, path: &str, text: &str) -> Result<usize, PackError> {
        let rows: BTreeMap<Element, BTreeMap<Element, Spanned<f64>>> = parse(path, text)?;
        let factors = rows.values().map(BTreeMap::len).sum();
        for (attacker, row) in rows {
            for (defender, factor) in row {
                let known = FACTORS.into_iter().find(|known| *known == factor.value);
                let Some(known) = known else {
                    let line = Some(factor.defined.line());
                    return Err(pack_error(
                        path,
                        line,
                        "a factor must be 0, 0.5, 0.75, 1, 1.25 or 2",
                    ));
                };
                self.0[attacker as usize][defender as usize] = known;
            }
        }
        Ok(factors)
    }
}

#[cfg(test)]
mod tests;
