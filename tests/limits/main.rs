//! Generates the tables of docs/protocol/limits.md: the limits on input, and what happens when one is exceeded. Each
//! row is built from the constant or setting that defines the limit. `tests/it/limits.rs` reads the page and tests each
//! row.

use std::time::Duration;

use serverv2_config::{Mode, SETTINGS};
use serverv2_testkit::docs::{self, cell};

mod battles;
mod files;
mod http;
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
