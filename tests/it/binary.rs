//! Checks the contents of the server binary.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::harness::process::binary;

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

#[test]
fn upgrade_page_lists_the_formats_that_the_binary_reports() {
    let output = Command::new(binary()).arg("--version").output().expect("start the server");
    let output = String::from_utf8_lossy(&output.stdout);
    let mut lines = output.lines();
    let version = lines.next().and_then(|line| line.split(' ').nth(1)).expect("a version");
    let page = include_str!("../../docs/upgrade.md");
    let row = |start: &str| -> Vec<&str> {
        let row = page.lines().find(|line| line.starts_with(&format!("| {start} |")));
        let row = row.unwrap_or_else(|| panic!("docs/upgrade.md has no row for {start}"));
        row.trim_matches('|').split('|').map(str::trim).collect()
    };
    let (headings, cells) = (row("Version"), row(&format!("{version} (this version)")));
    assert_eq!(page.matches("(this version) |").count(), 1);
    // Both are reduced to a subject, which is the first word, and to the lowest and highest number.
    let range = |name: &str, text: &str| {
        let numbers = text.split(|c: char| !c.is_ascii_digit()).filter_map(|it| it.parse().ok());
        let numbers: Vec<u32> = numbers.collect();
        let subject = name.split(' ').next().map(str::to_lowercase);
        (subject, numbers.iter().copied().min(), numbers.iter().copied().max())
    };
    let stated: Vec<_> =
        headings.iter().zip(&cells).skip(1).map(|(it, cell)| range(it, cell)).collect();
    assert_eq!(stated, Vec::from_iter(lines.map(|line| range(line, line))));
}
