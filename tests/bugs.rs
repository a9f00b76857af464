//! Checks that the bug patches for `make bugs`, which are kept outside the sources, still apply.

use std::path::Path;
use std::process::Command;

#[test]
fn every_planted_bug_patch_applies_to_the_current_sources() {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("chaos/bugs/plant.sh");
    let copy = tempfile::tempdir().expect("create a temporary directory");
    let planted = Command::new("bash").arg(script).arg(copy.path()).output();
    let planted = planted.expect("run bash");
    assert!(planted.status.success(), "{}", String::from_utf8_lossy(&planted.stderr));
    let names = std::fs::read_to_string(copy.path().join("raft/machine/src/planted.txt"));
    assert_eq!(names.expect("the patched copy lists the bug names").lines().count(), 15);
}
