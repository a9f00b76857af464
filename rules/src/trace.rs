//! Maps stack traces to the author's source files.

use std::sync::Arc;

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
    source: Arc<str>,
    map: Option<SourceMap>,
}

impl Bundle {
    /// Returns a resolver that maps the interpreter's stack traces to the author's source lines.
    pub fn trace(&self) -> SourceMapper {
        SourceMapper::new(self.file.clone(), self.own_source().into(), self.map.as_deref())
    }
}

impl SourceMapper {
    /// A map inside `source` overrides `map`, which a failed build may have left behind.
    pub(crate) fn new(file: String, source: Arc<str>, map: Option<&str>) -> Self {
        let inline = source
            .rsplit_once("//# sourceMappingURL=")
            .and_then(|(_, url)| decode_data_url(url.split_whitespace().next()?).ok());
        let decoded = inline.or_else(|| decode_slice(map?.as_bytes()).ok());
        let map = match decoded {
            Some(DecodedMap::Regular(map)) => Some(map),
            Some(DecodedMap::Index(index)) => index.flatten().ok(),
            _ => None,
        };
        Self { file, source, map }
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
        (0..map.get_source_count()).filter_map(named).filter(|(file, _)| is_own(file)).collect()
    }

    /// Returns the innermost frame in the author's own code or, if there is none, the innermost of all.
    pub fn own_frame(&self, stack: &str) -> Option<SourcePosition> {
        let frames = self.frames(stack);
        frames.iter().find(|frame| is_own(&frame.file)).or_else(|| frames.first()).cloned()
    }

    /// Returns where the author defines a function, if exactly one line looks like that.
    pub(crate) fn definition(&self, name: &str) -> Option<SourcePosition> {
        self.only_line(|line| {
            let named = ["export ", "async ", "function ", "const "]
                .iter()
                .fold(line.trim_start(), |text, word| text.strip_prefix(word).unwrap_or(text));
            let rest = named.strip_prefix(name)?.trim();
            let has_body =
                rest.ends_with('{') || ["=>", "function", ") {"].iter().any(|it| rest.contains(it));
            (rest.starts_with(['(', ':', '=', '<']) && has_body).then(|| line.len() - named.len())
        })
    }

    /// Returns where the author sends a type of message, if exactly one line looks like that.
    pub(crate) fn sender(&self, kind: &str) -> Option<SourcePosition> {
        let quoted = ['\'', '"'].map(|quote| format!("{quote}{kind}{quote}"));
        self.only_line(|line| {
            line.find("tell(").filter(|_| quoted.iter().any(|it| line.contains(it)))
        })
    }

    /// Returns the only position in the author's sources for which `offset_in` has a byte offset into its line.
    fn only_line(&self, offset_in: impl Fn(&str) -> Option<usize>) -> Option<SourcePosition> {
        let lines = self.sources().into_iter().flat_map(|(file, text)| {
            (1..).zip(text.lines()).map(move |(number, line)| (file, number, line))
        });
        let mut found = lines.filter_map(|(file, line, text)| {
            let column = u32::try_from(text[..offset_in(text)?].chars().count() + 1).ok()?;
            Some(SourcePosition { function: None, file: file.to_owned(), line, column })
        });
        found.next().filter(|_| found.next().is_none())
    }

    /// Returns the numbered lines around a position, if the bundle includes the source.
    pub fn excerpt(&self, position: &SourcePosition) -> Vec<(u32, String)> {
        let original = self.map.as_ref().and_then(|map| {
            let index = (0..map.get_source_count()).find(|index| {
                map.get_source(*index).map(strip_relative_prefix) == Some(&position.file)
            })?;
            map.get_source_contents(index)
        });
        let text = original.or_else(|| (position.file == self.file).then_some(&*self.source));
        let first = position.line.saturating_sub(CONTEXT_LINES).max(1);
        let numbered = (1..).zip(text.unwrap_or_default().lines());
        numbered
            .skip_while(|(number, _)| *number < first)
            .take_while(|(number, _)| *number <= position.line.saturating_add(CONTEXT_LINES))
            // Truncate, because a minified bundle is one very long line.
            .map(|(number, line)| (number, line.chars().take(200).collect()))
            .collect()
    }
}

/// Whether a source file belongs to neither a package nor the boardgame.io adapter.
fn is_own(file: &str) -> bool {
    !["node_modules/", "serverv2-boardgame-io/", "web/boardgame-io/"]
        .iter()
        .any(|it| file.contains(it))
}

/// Strips the leading `../` and `./` from a source path.
fn strip_relative_prefix(file: &str) -> &str {
    file.trim_start_matches("../").trim_start_matches("./")
}
