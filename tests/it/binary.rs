//! Checks the contents of the server binary.

use std::fs;
use std::path::Path;

#[test]
fn server_binary_excludes_the_simulation() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |path: &str| fs::read_to_string(root.join(path)).expect("read the file");
    let binary = fs::read(env!("CARGO_BIN_EXE_serverv2")).expect("read the server binary");
    let sources = ["disk/simulated.rs", "disk.rs"].map(|file| read(&format!("raft/src/{file}")));
    for words in [
        "the disk has stopped",
        "the snapshot's checksum or record count does not match",
        "the snapshot belongs to a different kind of disk",
    ] {
        assert!(
            sources.iter().any(|source| source.contains(words)),
            "the simulation no longer has this message: {words}"
        );
        assert_eq!(
            memchr::memmem::find(&binary, words.as_bytes()),
            None,
            "found in the server: {words}"
        );
    }
}
