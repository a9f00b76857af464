//! Checks that the bug patches for `make bugs`, which are kept outside the sources, still apply.

use std::process::Command;

use crate::{TempDir, read, root};

#[test]
fn every_planted_bug_patch_applies_to_the_current_sources() {
    let script = root().join("chaos/bugs/plant.sh");
    let copy = TempDir::new("planted");
    let planted = Command::new("bash").arg(script).arg(copy.path()).output();
    let planted = planted.expect("run bash");
    assert!(planted.status.success(), "{}", String::from_utf8_lossy(&planted.stderr));
    let names = std::fs::read_to_string(copy.path().join("machine/src/planted.txt"));
    assert_eq!(names.expect("the patched copy lists the bug names").lines().count(), 22);
    let manifest = read(copy.path().join("Cargo.toml"));
    assert!(
        manifest.contains("[[bin]]\nname = \"serverv2-planted\"\n"),
        "a server with planted bugs must never be built as target/debug/serverv2"
    );
}

#[test]
fn planted_bugs_of_the_state_machine_apply_to_the_current_sources() {
    let mut apply = Command::new("git");
    apply.args(["apply", "--check", "machine/tests/bugs/planted.diff"]).current_dir(root());
    let applied = apply.output().expect("run git");
    assert!(applied.status.success(), "{}", String::from_utf8_lossy(&applied.stderr));
}
