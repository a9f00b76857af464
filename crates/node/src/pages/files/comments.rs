//! Removes comments from the pages' scripts, of which they are a quarter.
//!
//! Only `//` and `/**` at the start of a line count, so this needs no parser. No template literal of ours has such a
//! line, which `tests/js/play-transfer.test.mjs` checks.

/// Keeps every line break, so that errors name the source's lines.
pub(super) fn strip(script: &str) -> String {
    let (mut stripped, mut is_in_block) = (String::with_capacity(script.len()), false);
    for line in script.lines() {
        let text = line.trim_start();
        if is_in_block || text.starts_with("/**") {
            let code = text.split_once("*/").map(|(_, code)| code);
            is_in_block = code.is_none();
            stripped += code.unwrap_or_default();
        } else if !text.starts_with("//") {
            stripped += line;
        }
        stripped.push('\n');
    }
    stripped
}
