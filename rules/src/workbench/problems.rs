//! The problems that `rules test` would report, and that do not stop the workbench's battle.

use super::error::SceneError;
use crate::author::Finding;
use crate::bundle::Bundle;

/// Maximum number of different problems in a list.
const PROBLEMS_MAX: usize = 5;

/// The first occurrence of each kind of problem, by its signature.
#[derive(Default)]
pub(super) struct Problems(Vec<(String, SceneError)>);

impl Problems {
    pub(super) fn add(&mut self, finding: Option<Finding>, bundle: &Bundle) {
        let Some(finding) = finding else { return };
        let signature = finding.problem.signature();
        if self.0.len() < PROBLEMS_MAX && !self.has(&signature) {
            self.0.push((signature, SceneError::from_finding(&finding, bundle)));
        }
    }

    fn has(&self, signature: &str) -> bool {
        self.0.iter().any(|(known, _)| known == signature)
    }

    /// Lists these problems, and then those of `others` that are of another kind.
    pub(super) fn with<'a>(&'a self, others: &'a Self) -> impl Iterator<Item = &'a SceneError> {
        let others = others.0.iter().filter(|(signature, _)| !self.has(signature));
        self.0.iter().chain(others).map(|(_, error)| error)
    }
}
