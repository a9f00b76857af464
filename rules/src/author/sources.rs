//! Reads from a pack's directory what a bundle lacks for showing the author's own source.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use sourcemap::SourceMap;

use crate::BUNDLE_BYTES_MAX;
use crate::bundle::Bundle;

/// The only files that a source map can make the tools read.
const SOURCE_TYPES: [&str; 8] = ["js", "jsx", "mjs", "cjs", "ts", "tsx", "mts", "cts"];

/// Adds to a bundle's source map the sources that it only names, as one from `tsc` does. The digest stays the same.
pub fn with_sources(bundle: &Bundle, dir: &Path) -> Arc<Bundle> {
    let map = named_file(dir, "rules").and_then(|file| source_map(dir, &file));
    Arc::new(Bundle { map: map.map(Into::into).or_else(|| bundle.map.clone()), ..bundle.clone() })
}

/// Returns the file that `pack.json` names under a key.
pub(super) fn named_file(dir: &Path, key: &str) -> Option<String> {
    let manifest: serde_json::Value = serde_json::from_str(&text(&dir.join("pack.json"))?).ok()?;
    manifest[key].as_str().map(str::to_owned)
}

/// Returns the source map beside a file, with the sources that it only names, up to the size of a bundle.
pub(super) fn source_map(dir: &Path, file: &str) -> Option<String> {
    let path = dir.join(format!("{file}.map"));
    let original = text(&path)?;
    let Ok(mut map) = SourceMap::from_slice(original.as_bytes()) else { return Some(original) };
    let mut added = 0;
    for index in 0..map.get_source_count() {
        let source = path.parent()?.join(map.get_source(index)?);
        let is_source =
            source.extension().is_some_and(|it| SOURCE_TYPES.iter().any(|end| it == *end));
        if is_source && map.get_source_contents(index).is_none() && added < BUNDLE_BYTES_MAX {
            let contents = text(&source);
            added += contents.as_ref().map_or(0, |it| it.len() as u64);
            map.set_source_contents(index, contents.as_deref());
        }
    }
    if added == 0 {
        return Some(original);
    }
    let mut json = Vec::new();
    map.to_writer(&mut json).ok()?;
    String::from_utf8(json).ok()
}

fn text(path: &Path) -> Option<String> {
    fs::metadata(path).ok().filter(|it| it.is_file() && it.len() <= BUNDLE_BYTES_MAX)?;
    Some(super::decode(&fs::read(path).ok()?).ok()?.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_that_a_map_only_names_are_read_unless_they_are_no_code() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("out")).unwrap();
        let map = r#"{"version": 3, "sources": ["../game.ts", "../notes.txt"], "names": [], "mappings": "AAAA;ACAA"}"#;
        for (name, text) in [
            ("pack.json", r#"{"rules": "out/game.js"}"#),
            ("out/game.js.map", map),
            ("game.ts", "const x: number = y"),
            ("notes.txt", "private"),
        ] {
            fs::write(dir.path().join(name), text).unwrap();
        }
        let trace = with_sources(&Bundle::default(), dir.path()).trace();
        let excerpt = |line| trace.excerpt(&trace.original(None, line, 1));
        assert_eq!((excerpt(1), excerpt(2)), (vec![(1, "const x: number = y".to_owned())], vec![]));
    }
}
