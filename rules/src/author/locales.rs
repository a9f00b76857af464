//! Finds the locale functions in a bundle. The interpreter has no locale data, so their results differ from Node's.

use crate::bundle::Bundle;

/// The text to search for, and how its function differs.
const DIFFERENCES: [(&str, &str); 7] = [
    (".localeCompare", "ignores its locale and options, and compares code points"),
    (".toLocaleString", "ignores its locale and options"),
    (".toLocaleDateString", "ignores its locale and options"),
    (".toLocaleTimeString", "ignores its locale and options"),
    (".toLocaleLowerCase", "ignores its locale"),
    (".toLocaleUpperCase", "ignores its locale"),
    ("Intl.", "is not available"),
];

/// Returns a line for the first use of each such function. The source is searched, because random battles may never
/// reach the call.
pub(super) fn locale_uses(bundle: &Bundle) -> Vec<String> {
    let trace = std::cell::LazyCell::new(|| bundle.trace());
    let describe = |(text, difference): (&str, &str)| {
        let before = &bundle.source[..bundle.source.find(text)?];
        let line = u32::try_from(before.split('\n').count()).ok()?;
        let column = u32::try_from(before.rsplit('\n').next()?.encode_utf16().count() + 1).ok()?;
        Some(format!(
            "{} {difference} ({})",
            text.trim_matches('.'),
            trace.original(None, line, column)
        ))
    };
    DIFFERENCES.into_iter().filter_map(describe).collect()
}
