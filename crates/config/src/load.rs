//! From what was given to settings: which source counts, and what is wrong or odd about its values.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use super::file::{self, FileSettings};
use super::setting::{Kind, NotAllowed, Setting};
use super::{
    BadSettings, Mode, Problem, SETTINGS, Secret, Settings, check_together, existing, fitting,
    platform, secret_files, typed,
};

/// Where values are looked for. Tests hand in their own.
pub struct Sources<'a> {
    /// Flags as given, by the name of the setting, or of a secret's file.
    pub flags: BTreeMap<&'static str, String>,
    /// The environment.
    pub env: &'a dyn Fn(&str) -> Option<OsString>,
    /// The file named by `--config`.
    pub file: Option<PathBuf>,
}

/// The settings of this start, or everything that is wrong with them.
pub fn load(mode: Mode, sources: &Sources<'_>) -> Result<Settings, BadSettings> {
    let mut problems = Vec::new();
    let file = match &sources.file {
        None => FileSettings::default(),
        Some(path) => file::read(path, &mut problems),
    };
    let mut settings = Settings::blank(mode);
    let mut given = BTreeSet::new();
    for setting in SETTINGS {
        let found = match find(setting, sources, &file) {
            Ok(found) => found,
            Err(problem) => {
                problems.push(problem);
                continue;
            }
        };
        let found = found.and_then(|(value, origin)| {
            let has = |name: &str| is_given(name, sources, &file);
            let value = platform::without_link(setting.name, value, has, &mut settings.remarks)?;
            Some((value, origin))
        });
        secret_files::remark(setting, sources, &mut settings.remarks);
        let (value, origin) = match (&found, setting.default.of(mode)) {
            (Some((value, origin)), _) => (value.as_str(), *origin),
            (None, Some(default)) => (default, Origin::Default),
            (None, None) => continue,
        };
        if found.is_some() {
            given.insert(setting.name);
        }
        match set(setting, &mut settings, value) {
            Ok(()) => remark_on_secret(setting, value, origin, &mut settings),
            Err(refused) => problems.push(Problem::value(setting, value, origin, &refused)),
        }
    }
    settings.remarks.extend(existing::remarks(sources.env));
    settings.unite_packs_dirs();
    fitting::fit(&mut settings, &|name| given.contains(name));
    if settings.instance_id.is_empty() {
        settings.instance_id = format!("node-{}", settings.node_id);
    }
    settings.database.unite(&mut problems);
    settings.redis.unite(&mut problems);
    settings.announce.check(settings.redis.address.is_some(), &mut problems);
    // Relations between settings say little while one of them is no value at all.
    if problems.is_empty() {
        check_together(&settings, &mut problems);
    }
    if problems.is_empty() { Ok(settings) } else { Err(BadSettings(problems)) }
}

/// A setting as it counts, for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shown {
    /// Its name.
    pub name: &'static str,
    /// Its value, if it may be seen and there is one.
    pub value: Option<String>,
    /// Where the value was read.
    pub origin: String,
    /// Whether anybody has given it.
    pub is_given: bool,
}

/// All settings, with where each comes from. They must have been found good.
pub fn shown(mode: Mode, sources: &Sources<'_>) -> Vec<Shown> {
    let file = match &sources.file {
        None => FileSettings::default(),
        Some(path) => file::read(path, &mut Vec::new()),
    };
    let show = |setting: &Setting| {
        let found = find(setting, sources, &file).ok().flatten();
        let is_given = found.is_some();
        let default = || Some((setting.default.of(mode)?.to_owned(), Origin::Default));
        let (value, origin) = match found.or_else(default) {
            Some((_, origin)) if setting.secret => {
                (Some("(hidden)".to_owned()), origin.to_string())
            }
            Some((value, origin)) => (Some(typed::bare(&value).to_owned()), origin.to_string()),
            None => (None, "not set".to_owned()),
        };
        Shown { name: setting.name, value, origin, is_given }
    };
    SETTINGS.iter().map(show).collect()
}

/// These settings alone, and which of them were given: what else a server was started with, a command need not know.
pub fn only(
    names: &[&str],
    sources: &Sources<'_>,
) -> Result<(Settings, BTreeSet<&'static str>), BadSettings> {
    let (mut problems, mut given) = (Vec::new(), BTreeSet::new());
    let file = match &sources.file {
        None => FileSettings::default(),
        Some(path) => file::read(path, &mut problems),
    };
    let mut settings = Settings::blank(Mode::Run);
    for setting in SETTINGS.iter().filter(|setting| names.contains(&setting.name)) {
        let default = || Some((setting.default.of(Mode::Run)?.to_owned(), Origin::Default));
        let found = match find(setting, sources, &file) {
            Ok(Some(found)) => {
                given.insert(setting.name);
                Some(found)
            }
            Ok(None) => default(),
            Err(problem) => {
                problems.push(problem);
                None
            }
        };
        let Some((value, origin)) = found else { continue };
        if let Err(refused) = set(setting, &mut settings, &value) {
            problems.push(Problem::value(setting, &value, origin, &refused));
        }
    }
    if problems.is_empty() { Ok((settings, given)) } else { Err(BadSettings(problems)) }
}

/// Puts a value in its place. A data folder whose name was taken with the quotes around it stays the same.
fn set(setting: &Setting, settings: &mut Settings, value: &str) -> Result<(), NotAllowed> {
    setting.set(settings, value)?;
    let named = Path::new(value.trim());
    if setting.name == "DATA_DIR" && settings.data_dir != named && named.join("header").is_file() {
        settings.data_dir = named.to_owned();
        settings.remarks.push(format!(
            "DATA_DIR is given in quotes, and there is a data folder with them in its name, {}: that is used",
            named.display()
        ));
    }
    Ok(())
}

/// A value, and where it was read.
pub(super) type Found = Option<(String, Origin)>;

/// The first source that says something. An empty text does so as a flag or in the file alone, and only for
/// what may be empty: no origins, no prefix.
fn find(setting: &Setting, sources: &Sources<'_>, file: &FileSettings) -> Result<Found, Problem> {
    let says = |value: &str| !typed::bare(value).is_empty() || setting.may_be_empty();
    if let Some(value) = sources.flags.get(setting.name).filter(|value| says(value)) {
        return Ok(Some((value.clone(), Origin::Flag)));
    }
    if let Some(found) = secret_files::by_flag(setting, sources)? {
        return Ok(Some(found));
    }
    if let Some(value) = (sources.env)(setting.name) {
        match value.into_string() {
            Ok(value) if typed::bare(&value).is_empty() => {}
            Ok(value) => return Ok(Some((value, Origin::Environment))),
            Err(value) => {
                let (shown, refused) = (value.to_string_lossy(), NotAllowed::default());
                return Err(Problem::value(setting, &shown, Origin::Environment, &refused));
            }
        }
    }
    if let Some(found) = secret_files::by_environment(setting, sources)? {
        return Ok(Some(found));
    }
    match file.get(setting.name).filter(|value| says(value)) {
        Some(value) => Ok(Some((value.to_owned(), Origin::File))),
        None => secret_files::by_file(setting, file),
    }
}

fn is_given(name: &str, sources: &Sources<'_>, file: &FileSettings) -> bool {
    let setting = SETTINGS.iter().find(|setting| setting.name == name);
    setting.is_some_and(|setting| !matches!(find(setting, sources, file), Ok(None)))
}

/// Says what is odd about a secret, since nobody can look at it. Blanks around one were never taken for a part of
/// it, but others that share `JWT_SECRET` may do so.
fn remark_on_secret(setting: &Setting, value: &str, origin: Origin, settings: &mut Settings) {
    let Kind::Secret { .. } = setting.kind else { return };
    let (name, secret) = (setting.name, typed::secret(setting.name, value));
    if secret != value {
        if name.starts_with("JWT_SECRET") {
            settings.auth.secrets_as_given.push(Secret::new(value));
        }
        let end = if value.starts_with(typed::MARK) && !secret.starts_with(typed::MARK) {
            "a byte order mark before it"
        } else if value.ends_with('\r') {
            "a carriage return at its end"
        } else {
            "blanks around it"
        };
        settings.remarks.push(format!("{name} is given with {end} ({origin}): that is left out"));
    }
    if secret.starts_with(typed::MARK) {
        settings.remarks.push(format!(
            "{name} is given with a byte order mark before it ({origin}): all nodes must have it, or none"
        ));
    }
    if typed::is_quoted(secret) {
        settings
            .remarks
            .push(format!("{name} is given in quotes ({origin}): they are a part of it"));
    }
}

/// Where a value was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Flag,
    Environment,
    File,
    /// Of a secret: a file that holds nothing else.
    SecretFile,
    /// The same, put there by systemd.
    Credential,
    Default,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Flag => "from the command line",
            Self::Environment => "from the environment",
            Self::File => "from the file",
            Self::SecretFile => "from a file of its own",
            Self::Credential => "from systemd's credentials",
            Self::Default => "the default",
        })
    }
}
