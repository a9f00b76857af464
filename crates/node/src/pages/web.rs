//! The files in `web/`, by their paths relative to it.
//!
//! A release build embeds them. A debug build reads them from the source tree, so pages can be edited without
//! rebuilding.

mod list;

use std::fs;
use std::path::Path;
use std::sync::OnceLock;

use axum::body::Bytes;

use super::transfer::hash;

/// Where the files are. The build script decides.
#[expect(dead_code, reason = "a build uses only one of them")]
enum Source {
    Embedded(&'static [(&'static str, &'static [u8])]),
    Directory(&'static str),
}

static SOURCE: Source = include!(concat!(env!("OUT_DIR"), "/web.rs"));

/// Returns the paths of all files, sorted.
pub(super) fn paths() -> Vec<String> {
    match SOURCE {
        Source::Embedded(files) => files.iter().map(|(path, _)| (*path).to_owned()).collect(),
        Source::Directory(dir) => list::list(Path::new(dir)).unwrap_or_default(),
    }
}

/// Returns a text that changes with any file.
pub(super) fn version() -> String {
    static EMBEDDED: OnceLock<String> = OnceLock::new();
    match SOURCE {
        Source::Embedded(files) => {
            let parts = files.iter().flat_map(|(path, bytes)| [path.as_bytes(), *bytes]);
            EMBEDDED.get_or_init(|| hash(parts)).clone()
        }
        Source::Directory(dir) => hash(paths().iter().map(|path| {
            let modified = Path::new(dir).join(path).metadata().and_then(|it| it.modified());
            format!("{path} {modified:?}")
        })),
    }
}

/// Returns a file's contents. Only listed paths are read, so a request cannot leave the directory.
pub(super) fn read(path: &str) -> Option<Bytes> {
    match SOURCE {
        Source::Embedded(files) => {
            files.iter().find(|(it, _)| *it == path).map(|(_, bytes)| Bytes::from_static(bytes))
        }
        Source::Directory(dir) => {
            let listed = paths().into_iter().find(|it| it == path)?;
            fs::read(Path::new(dir).join(listed)).ok().map(Bytes::from)
        }
    }
}
