//! Generates the tables of docs/protocol/limits.md: the limits on input, and what happens when one is exceeded. Each
//! row is built from the constant or setting that defines the limit. `tests/it/limits.rs` reads the page and tests each
//! row.

use std::fs;
use std::path::Path;
use std::time::Duration;

use serverv2_config::{Mode, SETTINGS};
use serverv2_testkit::docs::{self, cell};

mod battles;
mod files;
mod http;
mod internal;
mod nodes;
mod services;
mod sockets;
mod texts;

/// One row: what is limited, the maximum, typical usage, and what happens above the maximum.
type LimitRow = (&'static str, Maximum, &'static str, &'static str);

/// The maximum in a row.
struct Maximum {
    text: String,
    setting: Option<&'static str>,
}

impl Maximum {
    fn new(text: String) -> Self {
        Self { text, setting: None }
    }

    /// Names the setting with which operators can change the limit. The value shown is its default.
    fn set_by(self, setting: &'static str) -> Self {
        Self { setting: Some(setting), ..self }
    }

    fn to_markdown(&self) -> String {
        let Some(name) = self.setting else { return self.text.clone() };
        format!("{} ([`{name}`](../settings.md#{}))", self.text, name.to_ascii_lowercase())
    }
}

fn bytes(bytes: impl TryInto<u64>) -> Maximum {
    let bytes = number(bytes);
    Maximum::new(match bytes {
        _ if bytes >= 1 << 20 && bytes.is_multiple_of(1 << 20) => format!("{} MiB", bytes >> 20),
        _ if bytes >= 1 << 10 && bytes.is_multiple_of(1 << 10) => format!("{} KiB", bytes >> 10),
        _ => format!("{} bytes", grouped(bytes)),
    })
}

fn characters(count: impl TryInto<u64>) -> Maximum {
    Maximum::new(format!("{} characters", grouped(number(count))))
}

fn count(count: impl TryInto<u64>) -> Maximum {
    Maximum::new(grouped(number(count)))
}

fn time(time: Duration) -> Maximum {
    let ms = number(time.as_millis());
    Maximum::new(match ms {
        _ if ms > 60_000 && ms.is_multiple_of(60_000) => format!("{} min", ms / 60_000),
        _ => format!("{} s", ms as f64 / 1_000.0),
    })
}

/// Returns a setting's default for `serverv2 run`.
fn setting_default(setting: &'static str) -> u64 {
    let found = SETTINGS.iter().find(|it| it.name == setting).expect("the setting exists");
    found
        .default
        .for_mode(Mode::Run)
        .and_then(|text| text.parse().ok())
        .expect("the default is a number")
}

fn number(number: impl TryInto<u64>) -> u64 {
    number.try_into().unwrap_or_else(|_| panic!("the limit fits in a u64"))
}

fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let comma = |at: usize| at > 0 && (digits.len() - at).is_multiple_of(3);
    let grouped = digits.chars().enumerate();
    grouped.flat_map(|(at, digit)| comma(at).then_some(',').into_iter().chain([digit])).collect()
}

fn table(rows: &[LimitRow]) -> String {
    let row = |(what, maximum, typical, exceeded): &LimitRow| {
        format!(
            "| {} | {} | {} | {} |\n",
            cell(what),
            maximum.to_markdown(),
            cell(typical),
            cell(exceeded)
        )
    };
    let head = "| What | At most | Typical usage | When exceeded |\n|---|---|---|---|\n";
    format!("{head}{}", rows.iter().map(row).collect::<String>())
}

#[test]
fn limits_page_is_up_to_date() {
    let parts = [
        ("http", table(&http::rows())),
        ("lists", table(&http::lists())),
        ("sockets", table(&sockets::rows())),
        ("texts", table(&texts::rows())),
        ("battles", table(&battles::rows())),
        ("cluster", table(&battles::cluster())),
        ("files", table(&files::rows())),
        ("nodes", table(&nodes::rows())),
        ("services", table(&services::rows())),
    ];
    docs::check("protocol/limits.md", &parts);
}

/// Every bound of the state machine either has a row or is listed as unreachable by input.
#[test]
fn every_state_machine_bound_is_documented() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |path: &Path| fs::read_to_string(path).expect("the source file exists");
    let bounds = read(&root.join("raft/machine/src/limits.rs"));
    let names =
        bounds.lines().filter_map(|line| line.strip_prefix("pub const ")?.split(':').next());
    let names: Vec<&str> = names.collect();
    assert!(names.len() > 50, "too few bounds found: have they moved?");
    let rows = fs::read_dir(root.join("tests/limits")).expect("tests/limits exists").flatten();
    let rows: String = rows.map(|file| read(&file.path())).collect();
    let is_named = |name: &&str| {
        rows.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').any(|word| word == *name)
    };
    let missing: Vec<_> = names.iter().filter(|name| !is_named(name)).collect();
    assert!(
        missing.is_empty(),
        "these bounds have no row in tests/limits/. If no client, file or peer can reach one, list it with the reason \
         in tests/limits/internal.rs: {missing:?}"
    );
    let stale = internal::BOUNDS.iter().filter(|(name, _)| !names.contains(name));
    assert_eq!(stale.count(), 0, "tests/limits/internal.rs lists a bound that no longer exists");
}
