//! Errors as the workbench page shows them: with their place in the author's source.

use std::path::Path;

use serde::Serialize;

use crate::author::{BattleProblem, Finding, LookSource, global_state_lines};
use crate::bundle::Bundle;
use crate::call::RulesError;
use crate::trace::{SourceMapper, SourcePosition};

/// An error in a pack, with the details that the author needs to fix it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct SceneError {
    /// The exception's name and message, or a description of the error.
    pub message: String,
    /// Further lines of the description.
    pub details: Vec<String>,
    /// File, line and column.
    #[serde(rename = "where")]
    pub location: Option<String>,
    /// The stack trace, innermost frame first.
    pub stack: Vec<String>,
    /// The source lines around the error.
    pub excerpt: Option<Vec<SourceLine>>,
    /// The step that failed, or `None` if the error belongs to none.
    pub step: Option<usize>,
    /// The console output of that step before the error.
    pub log: Vec<String>,
}

/// A line of source code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SourceLine {
    /// The line number, starting at 1.
    pub line: u32,
    /// The text of the line.
    pub text: String,
}

impl From<&str> for SceneError {
    fn from(message: &str) -> Self {
        Self { message: message.into(), ..Self::default() }
    }
}

impl SceneError {
    /// Creates an error at a line of a file that has this text.
    pub fn in_file(message: &str, file: &str, line: u32, text: &str) -> Self {
        let position = SourcePosition { function: None, file: file.into(), line, column: 1 };
        let error = Self::from(message)
            .at(Some(position), &SourceMapper::new(file.into(), text.into(), None));
        Self { location: Some(format!("{file}:{line}")), ..error }
    }

    /// Returns why the look of the pack in `dir` does not load. Blocks.
    pub fn of_look(bundle: &Bundle, dir: &Path) -> Option<Self> {
        let look = LookSource::read(bundle, dir)?;
        let (message, position) = look.load_error()?;
        Some(Self::from(&*message).at(position, &look.trace))
    }

    /// Returns an error without a message, for a line and a column of the look at which a browser has had one. Blocks.
    pub fn in_look(bundle: &Bundle, dir: &Path, line: u32, column: u32) -> Option<Self> {
        let trace = LookSource::read(bundle, dir)?.trace;
        Some(Self::default().at(Some(trace.original(None, line, column)), &trace))
    }

    pub(super) fn from_rules_error(
        error: RulesError,
        bundle: &Bundle,
        step: Option<usize>,
    ) -> Self {
        Self::from_finding(&Finding::at(step, BattleProblem::RulesFailed(error)), bundle)
    }

    pub(super) fn from_finding(
        Finding { problem, step, battle }: &Finding,
        bundle: &Bundle,
    ) -> Self {
        let (mut message, mut details, mut log) = (problem.title(), problem.details(), Vec::new());
        match problem {
            BattleProblem::RulesFailed(RulesError::Thrown {
                message: thrown, log: lines, ..
            }) => {
                (message, details, log) = (thrown.clone(), Vec::new(), lines.clone());
            }
            BattleProblem::RulesFailed(_) => {
                message = details.remove(0);
                if let Some(first) = message.get_mut(..1) {
                    first.make_ascii_uppercase();
                }
            }
            BattleProblem::NotIsolated { .. } => {
                let suspects = global_state_lines(bundle).into_iter();
                details.push("The usual cause is data kept outside the state.".into());
                details.extend(suspects.map(|(place, line)| format!("  {place}  {line:.80}")));
            }
            _ => {}
        }
        details.extend(battle.clone());
        let trace = bundle.trace();
        let stack = trace.frames(problem.stack()).iter().map(ToString::to_string).collect();
        Self { message, details, stack, step: *step, log, ..Self::default() }
            .at(problem.position(&trace), &trace)
    }

    fn at(self, position: Option<SourcePosition>, trace: &SourceMapper) -> Self {
        let Some(position) = position else { return self };
        let lines = trace.excerpt(&position).into_iter();
        let lines: Vec<_> = lines.map(|(line, text)| SourceLine { line, text }).collect();
        let location = SourcePosition { function: None, ..position }.to_string();
        Self { location: Some(location), excerpt: (!lines.is_empty()).then_some(lines), ..self }
    }
}
