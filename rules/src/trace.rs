//! Maps stack traces to the author's source files.

use sourcemap::{DecodedMap, SourceMap, decode_data_url, decode_slice};

use crate::bundle::Bundle;

/// Maximum number of stack frames to report, innermost first.
const FRAMES_MAX: usize = 20;
/// Number of context lines before and after the failing line.
const CONTEXT_LINES: u32 = 2;

/// A position in a source file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourcePosition {
    /// The function name, if known.
    pub function: Option<String>,
    /// The author's source file or, without a source map, the bundle.
    pub file: String,
    /// The line, starting at 1.
    pub line: u32,
    /// The column, starting at 1.
    pub column: u32,
}

impl std::fmt::Display for SourcePosition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { function, file, line, column } = self;
        match function {
            Some(function) => write!(f, "{function} ({file}:{line}:{column})"),
            None => write!(f, "{file}:{line}:{column}"),
        }
    }
}

/// Maps positions in a bundle to its original sources.
pub struct SourceMapper {
    file: String,
    source: std::sync::Arc<str>,
    map: Option<SourceMap>,
}

impl Bundle {
    /// Returns a resolver that maps the interpreter's stack traces to the author's source lines.
    pub fn trace(&self) -> SourceMapper {
        SourceMapper::new(self)
    }
}

impl SourceMapper {
    fn new(bundle: &Bundle) -> Self {
        let external = bundle.map.as_ref().and_then(|map| decode_slice(map.as_bytes()).ok());
        let decoded = external.or_else(|| {
            let (_, url) = bundle.source.rsplit_once("//# sourceMappingURL=")?;
            decode_data_url(url.split_whitespace().next()?).ok()
        });
        let map = match decoded {
            Some(DecodedMap::Regular(map)) => Some(map),
            Some(DecodedMap::Index(index)) => index.flatten().ok(),
            _ => None,
        };
        Self { file: bundle.file.clone(), source: bundle.own_source().into(), map }
    }

    /// Parses an interpreter stack trace into source positions, innermost first. Frames outside the bundle are omitted.
    pub fn frames(&self, stack: &str) -> Vec<SourcePosition> {
        let frames = stack.lines().filter_map(|line| {
            let line = line.trim().strip_prefix("at ")?;
            let (function, position) = match line.rsplit_once('(') {
                Some((function, position)) => (function.trim(), position.trim_end_matches(')')),
                None => ("", line),
            };
            let position = position.strip_prefix(&self.file)?.strip_prefix(':')?;
            let (line, column) = position.split_once(':').unwrap_or((position, "1"));
            let is_named = !function.is_empty() && !function.starts_with('<');
            let function = is_named.then(|| function.to_owned());
            Some(self.original(function, line.parse().ok()?, column.parse().ok()?))
        });
        frames.take(FRAMES_MAX).collect()
    }

    pub(crate) fn original(
        &self,
        function: Option<String>,
        line: u32,
        column: u32,
    ) -> SourcePosition {
        let token = self.map.as_ref().and_then(|map| {
            let token = map.lookup_token(line.checked_sub(1)?, column.saturating_sub(1))?;
            Some((token.get_source()?.to_owned(), token.get_src_line(), token.get_src_col()))
        });
        match token {
            Some((file, line, column)) => {
                let file = strip_relative_prefix(&file).to_owned();
                SourcePosition { function, file, line: line + 1, column: column + 1 }
            }
            None => SourcePosition { function, file: self.file.clone(), line, column },
        }
    }

    /// Returns the author's source files that the source map includes or, without a source map, the bundle itself.
    pub(crate) fn sources(&self) -> Vec<(&str, &str)> {
        let Some(map) = &self.map else { return vec![(&self.file, &self.source)] };
        let named = |index| {
            Some((strip_relative_prefix(map.get_source(index)?), map.get_source_contents(index)?))
        };
        let is_own = |(file, _): &(&str, &str)| !file.contains("node_modules/");
        (0..map.get_source_count()).filter_map(named).filter(is_own).collect()
    }

    /// Returns the numbered lines around a position, if the bundle includes the source.
    pub fn excerpt(&self, position: &SourcePosition) -> Vec<(u32, String)> {
        let text = if position.file == self.file {
            Some(&*self.source)
        } else {
            self.map.as_ref().and_then(|map| {
                let index = (0..map.get_source_count()).find(|index| {
                    map.get_source(*index).is_some_and(|source| source.ends_with(&position.file))
                })?;
                map.get_source_contents(index)
            })
        };
        let first = position.line.saturating_sub(CONTEXT_LINES).max(1);
        let numbered = (1..).zip(text.unwrap_or_default().lines());
        numbered
            .skip_while(|(number, _)| *number < first)
            .take_while(|(number, _)| *number <= position.line + CONTEXT_LINES)
            // Truncate, because a minified bundle is one very long line.
            .map(|(number, line)| (number, line.chars().take(200).collect()))
            .collect()
    }
}

/// Strips the leading `../` and `./` from a source path.
fn strip_relative_prefix(file: &str) -> &str {
    file.trim_start_matches("../").trim_start_matches("./")
}
