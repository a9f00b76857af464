//! Checks that every limit is documented.

use std::fs;

use crate::{internal_bounds, read, root};

/// Every bound of the state machine either has a row or is listed as unreachable by input.
#[test]
fn every_state_machine_bound_is_documented() {
    let bounds = read("machine/src/limits.rs");
    let names =
        bounds.lines().filter_map(|line| line.strip_prefix("pub const ")?.split(':').next());
    let names: Vec<&str> = names.filter(|name| !name.starts_with("fn ")).collect();
    assert!(names.len() > 50, "too few bounds found: have they moved?");
    let rows = fs::read_dir(root().join("tests/limits")).expect("tests/limits exists").flatten();
    let rows: String = rows.map(|file| read(file.path())).collect();
    let is_named = |name: &&str| {
        internal_bounds::BOUNDS.iter().any(|(internal, _)| internal == name)
            || rows
                .split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
                .any(|word| word == *name)
    };
    let missing: Vec<_> = names.iter().filter(|name| !is_named(name)).collect();
    assert!(
        missing.is_empty(),
        "these bounds have no row in tests/limits/. If no client, file or peer can reach one, list it with the reason \
         in tests/source/internal_bounds.rs: {missing:?}"
    );
    let stale = internal_bounds::BOUNDS.iter().filter(|(name, _)| !names.contains(name));
    assert_eq!(
        stale.count(),
        0,
        "tests/source/internal_bounds.rs lists a bound that no longer exists"
    );
}
