//! The definition of a setting: its names, default, allowed values and parser.

use std::collections::BTreeSet;

use super::{Mode, Secret, Settings, normalise};

/// The definition of one setting, used by `--help`, error messages and the parser.
#[derive(Clone, Copy)]
pub struct Setting {
    /// Name of the environment variable. In lower case, it is the key in the configuration file.
    pub name: &'static str,
    /// The command-line flag: the name in kebab case.
    pub flag: &'static str,
    /// Short flag, if the Node server has one.
    pub short: Option<char>,
    /// Heading under which `--help` lists the setting.
    pub section: &'static str,
    /// Description for `--help`.
    pub help: &'static str,
    /// The default value.
    pub default: SettingDefault,
    /// Whether the value must always be redacted.
    pub secret: bool,
    pub(super) kind: SettingKind,
    /// For a setting that must be the same on all nodes, returns the text that they compare.
    pub(super) shared: Option<fn(&Settings) -> String>,
}

/// The default value of a setting.
#[derive(Clone, Copy)]
pub enum SettingDefault {
    /// No default. The string describes what applies when the setting is unset.
    Unset(&'static str),
    /// The same default in all modes.
    Always(&'static str),
    /// Separate defaults for `dev` and `run`.
    ByMode {
        /// Default for `dev`.
        dev: &'static str,
        /// Default for `run`.
        run: &'static str,
    },
}

impl SettingDefault {
    /// Returns the default in the given mode.
    pub fn for_mode(self, mode: Mode) -> Option<&'static str> {
        match (self, mode) {
            (Self::Unset(_), _) => None,
            (Self::Always(text), _)
            | (Self::ByMode { dev: text, .. }, Mode::Dev)
            | (Self::ByMode { run: text, .. }, Mode::Run) => Some(text),
        }
    }
}

/// The type and parser of a setting. Validation and help text use the same range. `store` writes a value to its field,
/// and returns `None` or an error if the value is invalid.
#[derive(Clone, Copy)]
pub(super) enum SettingKind {
    Number {
        unit: &'static str,
        min: u64,
        max: u64,
        store: fn(&mut Settings, u64),
    },
    Switch {
        store: fn(&mut Settings, bool),
    },
    Text {
        allowed: &'static str,
        store: fn(&mut Settings, &str) -> Option<()>,
    },
    /// A secret. Quotes are not stripped, because existing data may have been signed with them as part of the secret.
    Secret {
        allowed: &'static str,
        store: fn(&mut Settings, &str) -> Option<()>,
    },
    List {
        allowed: &'static str,
        store: fn(&mut Settings, &[&str]) -> Result<(), InvalidValue>,
    },
}

/// Error returned when a string is not a valid value for a setting.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct InvalidValue {
    /// The offending list item, if a single item is at fault.
    pub(super) part: Option<String>,
}

impl InvalidValue {
    /// Creates an error for a list item that is invalid or exceeds the list's maximum length.
    pub(super) fn part(part: &str) -> Self {
        Self { part: Some(part.to_owned()) }
    }
}

impl Setting {
    /// Marks a setting that must be the same on all nodes. `value` reads the parsed value, so that `24h` equals `1d`.
    /// Different versions compare its result, so its format must not change.
    pub(super) const fn shared(self, value: fn(&Settings) -> String) -> Self {
        Self { shared: Some(value), ..self }
    }

    /// Describes the allowed values.
    pub fn allowed(&self) -> String {
        match self.kind {
            SettingKind::Number { unit, min, max, .. } => {
                format!("an integer from {min} to {max}{unit}")
            }
            SettingKind::Switch { .. } => "true or false".into(),
            SettingKind::Text { allowed, .. } | SettingKind::Secret { allowed, .. } => {
                allowed.into()
            }
            SettingKind::List { allowed, .. } => format!("a list of {allowed}"),
        }
    }

    /// Returns whether the flag can be given without a value.
    pub fn is_switch(&self) -> bool {
        matches!(self.kind, SettingKind::Switch { .. })
    }

    /// Returns the full text that `--help` prints for the setting.
    pub fn long_help(&self, mode: Mode) -> String {
        let default = match self.default {
            SettingDefault::Unset(meaning) => meaning,
            preset => preset.for_mode(mode).unwrap_or("none"),
        };
        let (help, name) = (self.help, self.name);
        let shared = if self.shared.is_some() { " Must be the same on all nodes." } else { "" };
        format!("{help}{shared}\n[env: {name}] [default: {default}] [allowed: {}]", self.allowed())
    }

    /// Returns the first sentence of the description, for `-h`.
    pub fn summary(&self) -> &'static str {
        self.help.split(". ").next().unwrap_or(self.help).trim_end_matches('.')
    }

    /// Returns whether an invalid value is ignored with a warning. OpenTelemetry's specification requires this, because
    /// its variables are often set for many programs at once.
    pub(super) fn ignores_invalid_values(&self) -> bool {
        self.name.starts_with("OTEL_")
    }

    pub(super) fn file_key(&self) -> String {
        self.name.to_ascii_lowercase()
    }

    /// Returns whether an empty string is a valid value, as for an empty list.
    pub(super) fn may_be_empty(&self) -> bool {
        self.set(&mut Settings::blank(Mode::Run), "").is_ok()
    }

    /// Parses `text` and stores the value in `settings`.
    pub(super) fn set(&self, settings: &mut Settings, text: &str) -> Result<(), InvalidValue> {
        let done = match self.kind {
            SettingKind::Number { min, max, store, .. } => {
                let number = normalise::trimmed(text).parse::<u64>().ok();
                number.filter(|it| (min..=max).contains(it)).map(|it| store(settings, it))
            }
            SettingKind::Switch { store } => {
                let word = normalise::trimmed(text).to_ascii_lowercase();
                word.parse::<bool>().ok().map(|it| store(settings, it))
            }
            SettingKind::Text { store, .. } => store(settings, normalise::trimmed(text)),
            SettingKind::Secret { store, .. } => {
                store(settings, normalise::trim_secret(self.name, text))
            }
            SettingKind::List { store, .. } => {
                return store(
                    settings,
                    &normalise::split_list(&normalise::trim_around_equals(text)),
                );
            }
        };
        done.ok_or_else(InvalidValue::default)
    }
}

/// Defines a setting that is not secret and has no short flag.
pub(super) const fn row(
    name: &'static str,
    flag: &'static str,
    section: &'static str,
    default: SettingDefault,
    kind: SettingKind,
    help: &'static str,
) -> Setting {
    Setting { name, flag, short: None, section, help, default, secret: false, kind, shared: None }
}

/// Returns the text by which a list is compared, whatever its order.
pub(super) fn sorted(items: &[String]) -> String {
    Vec::from_iter(items.iter().map(String::as_str).collect::<BTreeSet<_>>()).join(",")
}

/// Returns the text by which a secret is compared.
pub(super) fn revealed(secret: Option<&Secret>) -> String {
    secret.map_or("", Secret::reveal).to_owned()
}

/// An integer within a range.
pub(super) const fn number(
    unit: &'static str,
    min: u64,
    max: u64,
    store: fn(&mut Settings, u64),
) -> SettingKind {
    SettingKind::Number { unit, min, max, store }
}

/// A string that `store` validates and stores.
pub(super) const fn text(
    allowed: &'static str,
    store: fn(&mut Settings, &str) -> Option<()>,
) -> SettingKind {
    SettingKind::Text { allowed, store }
}

/// A secret string, whose quotes are not stripped.
pub(super) const fn secret(
    allowed: &'static str,
    store: fn(&mut Settings, &str) -> Option<()>,
) -> SettingKind {
    SettingKind::Secret { allowed, store }
}

/// A list of items as described by `allowed`.
pub(super) const fn list(
    allowed: &'static str,
    store: fn(&mut Settings, &[&str]) -> Result<(), InvalidValue>,
) -> SettingKind {
    SettingKind::List { allowed, store }
}

/// Concatenates tables. `N` is their total number of rows.
pub(super) const fn concat_tables<const N: usize>(tables: &[&[Setting]]) -> [Setting; N] {
    let mut all = [tables[0][0]; N];
    let (mut table, mut row, mut at) = (0, 0, 0);
    while at < N {
        if row == tables[table].len() {
            (table, row) = (table + 1, 0);
        } else {
            all[at] = tables[table][row];
            (row, at) = (row + 1, at + 1);
        }
    }
    all
}
