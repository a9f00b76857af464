//! Compiles the fault injection libraries that are preloaded into test processes.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Header shared by the libraries.
const HEADER: &str = include_str!("watched.h");

/// Compiles a library and returns its path.
pub(crate) fn compiled(name: &str, code: &str) -> PathBuf {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let dir = tempfile::tempdir_in(target).expect("create a directory for the source");
    let source = dir.path().join(format!("{name}.c"));
    let output = source.with_extension("so");
    fs::write(dir.path().join("watched.h"), HEADER).expect("write the header");
    fs::write(&source, code).expect("write the source");
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-O1", "-Wall", "-o"]).arg(&output).arg(&source);
    let status = compiler.args(["-ldl", "-lpthread"]).status();
    assert!(status.expect("cc is installed").success(), "{name}.c compiles");
    let library = target.join(format!("{name}.so"));
    // Replace it atomically, because another test may be using the existing file.
    fs::rename(output, &library).expect("rename the library");
    library
}
