//! Output of `-V` and `--version`.

use std::sync::LazyLock;

use serverv2_machine::LATEST_LEVEL;
use serverv2_raft::formats;
use serverv2_stores::accounts::postgres::SCHEMA_VERSION;

/// The version and the commit.
pub(super) const SHORT: &str =
    concat!(env!("CARGO_PKG_VERSION"), " (", env!("SERVERV2_COMMIT"), ")");

/// [`SHORT`], then the formats that this build supports.
pub(super) static LONG: LazyLock<String> = LazyLock::new(|| {
    let formats = [
        ("data directory formats", 1, formats::DATA_DIR),
        ("backup formats", 1, formats::BACKUP),
        ("feature levels", 1, LATEST_LEVEL),
        ("peer protocols", formats::PROTOCOL_MIN, formats::PROTOCOL_MAX),
        ("PostgreSQL schema steps", 1, SCHEMA_VERSION),
    ];
    let lines = formats.map(|(name, oldest, newest)| match oldest == newest {
        true => format!("\n{name}: {newest}"),
        false => format!("\n{name}: {oldest}-{newest}"),
    });
    format!("{SHORT}{}", lines.concat())
});
