//! What a setting is: its names, its default, what it may be, and how it gets its value.

use super::{Mode, Settings, typed};

/// One setting: all that `--help`, the refusals and the parser say about it.
#[derive(Clone, Copy)]
pub struct Setting {
    /// Name in the environment, and in lower case in the file.
    pub name: &'static str,
    /// The flag: the name in kebab case.
    pub flag: &'static str,
    /// A one-letter flag, where the existing server has one.
    pub short: Option<char>,
    /// Under which heading `--help` lists it.
    pub section: &'static str,
    /// What it is for.
    pub help: &'static str,
    /// The value without any source.
    pub default: Preset,
    /// Whether its value may never be shown.
    pub secret: bool,
    pub(super) kind: Kind,
}

/// A default.
#[derive(Clone, Copy)]
pub enum Preset {
    /// There is none.
    Unset(&'static str),
    /// The same for all modes.
    Always(&'static str),
    /// One for `dev`, one for `run`.
    ByMode {
        /// For `dev`.
        dev: &'static str,
        /// For `run`.
        run: &'static str,
    },
}

impl Preset {
    /// The default in this mode.
    pub fn of(self, mode: Mode) -> Option<&'static str> {
        match (self, mode) {
            (Self::Unset(_), _) => None,
            (Self::Always(text), _)
            | (Self::ByMode { dev: text, .. }, Mode::Dev)
            | (Self::ByMode { run: text, .. }, Mode::Run) => Some(text),
        }
    }
}

/// How a text becomes a value: the range that is checked is the range that is printed.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Number {
        unit: &'static str,
        min: u64,
        max: u64,
        put: fn(&mut Settings, u64),
    },
    Switch {
        put: fn(&mut Settings, bool),
    },
    Text {
        allowed: &'static str,
        put: fn(&mut Settings, &str) -> Option<()>,
    },
    /// Its quotes belong to it: what it opens was closed with them.
    Secret {
        allowed: &'static str,
        put: fn(&mut Settings, &str) -> Option<()>,
    },
    List {
        allowed: &'static str,
        put: fn(&mut Settings, &[&str]) -> Result<(), NotAllowed>,
    },
}

/// Why a text is no value of a setting.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct NotAllowed {
    /// Which part of a list, if it is one part's fault.
    pub(super) part: Option<String>,
}

impl NotAllowed {
    /// This part of a list is none, or one too many.
    pub(super) fn part(part: &str) -> Self {
        Self { part: Some(part.to_owned()) }
    }
}

impl Setting {
    /// What may be given.
    pub fn allowed(&self) -> String {
        match self.kind {
            Kind::Number { unit, min, max, .. } => {
                format!("a whole number from {min} to {max}{unit}")
            }
            Kind::Switch { .. } => "true or false".into(),
            Kind::Text { allowed, .. } | Kind::Secret { allowed, .. } => allowed.into(),
            Kind::List { allowed, .. } => format!("a list of {allowed}"),
        }
    }

    /// Whether the flag may stand without a value.
    pub fn is_switch(&self) -> bool {
        matches!(self.kind, Kind::Switch { .. })
    }

    /// The whole explanation that `--help` prints.
    pub fn explain(&self, mode: Mode) -> String {
        let default = match self.default {
            Preset::Unset(meaning) => meaning,
            preset => preset.of(mode).unwrap_or("none"),
        };
        let (help, name) = (self.help, self.name);
        format!("{help}\n[env: {name}] [default: {default}] [allowed: {}]", self.allowed())
    }

    /// Returns the first sentence of the description, for `-h`.
    pub fn summary(&self) -> &'static str {
        self.help.split(". ").next().unwrap_or(self.help).trim_end_matches('.')
    }

    pub(super) fn file_key(&self) -> String {
        self.name.to_ascii_lowercase()
    }

    /// Whether an empty text is one of its values, like an empty list.
    pub(super) fn may_be_empty(&self) -> bool {
        self.set(&mut Settings::blank(Mode::Run), "").is_ok()
    }

    /// Puts a value in its place.
    pub(super) fn set(&self, settings: &mut Settings, text: &str) -> Result<(), NotAllowed> {
        let done = match self.kind {
            Kind::Number { min, max, put, .. } => {
                let number = typed::bare(text).parse::<u64>().ok();
                number.filter(|it| (min..=max).contains(it)).map(|it| put(settings, it))
            }
            Kind::Switch { put } => {
                let word = typed::bare(text).to_ascii_lowercase();
                word.parse::<bool>().ok().map(|it| put(settings, it))
            }
            Kind::Text { put, .. } => put(settings, typed::bare(text)),
            Kind::Secret { put, .. } => put(settings, typed::secret(self.name, text)),
            Kind::List { put, .. } => {
                return put(settings, &typed::parts(&typed::closed_up(text)));
            }
        };
        done.ok_or_else(NotAllowed::default)
    }
}

/// A setting that is neither secret nor has a short flag.
pub(super) const fn row(
    name: &'static str,
    flag: &'static str,
    section: &'static str,
    default: Preset,
    kind: Kind,
    help: &'static str,
) -> Setting {
    Setting { name, flag, short: None, section, help, default, secret: false, kind }
}

/// A whole number in a range.
pub(super) const fn number(
    unit: &'static str,
    min: u64,
    max: u64,
    put: fn(&mut Settings, u64),
) -> Kind {
    Kind::Number { unit, min, max, put }
}

/// A text that has a meaning or not.
pub(super) const fn text(
    allowed: &'static str,
    put: fn(&mut Settings, &str) -> Option<()>,
) -> Kind {
    Kind::Text { allowed, put }
}

/// A text whose quotes belong to it.
pub(super) const fn secret(
    allowed: &'static str,
    put: fn(&mut Settings, &str) -> Option<()>,
) -> Kind {
    Kind::Secret { allowed, put }
}

/// Several of what `allowed` says.
pub(super) const fn list(
    allowed: &'static str,
    put: fn(&mut Settings, &[&str]) -> Result<(), NotAllowed>,
) -> Kind {
    Kind::List { allowed, put }
}

/// Tables one after the other; `N` is how many rows they have together.
pub(super) const fn joined<const N: usize>(tables: &[&[Setting]]) -> [Setting; N] {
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
