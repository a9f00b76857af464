//! Loads settings from their sources: applies precedence, validates the values and collects warnings.

use std::collections::BTreeSet;
use std::path::Path;

use super::file::{self, FileSettings};
use super::setting::{InvalidValue, Setting, SettingKind};
use super::sources::{SourcedValue, Sources, ValueOrigin};
use super::{
    InvalidSettings, MailProvider, Mode, SETTINGS, Secret, SettingError, Settings,
    check_constraints, defaults, legacy, normalise, platform, secret_files,
};

/// Loads and validates the settings. On failure, returns all errors.
pub fn load(mode: Mode, sources: &Sources<'_>) -> Result<Settings, InvalidSettings> {
    let mut problems = Vec::new();
    let file = match &sources.file {
        None => FileSettings::default(),
        Some(path) => file::read(path, &mut problems),
    };
    let mut settings = Settings::blank(mode);
    let (mut given, mut ignored) = (BTreeSet::new(), Vec::new());
    for setting in SETTINGS {
        let problems = if setting.ignores_invalid_values() {
            // The default stays in place if the value is invalid.
            if let Some(default) = setting.default.for_mode(mode) {
                let _ = setting.set(&mut settings, default);
            }
            &mut ignored
        } else {
            &mut problems
        };
        let found = match find(setting, sources, &file) {
            Ok(found) => found,
            Err(problem) => {
                problems.push(problem);
                continue;
            }
        };
        let found = found.and_then(|(value, origin)| {
            let is_set = |name: &str| is_given(name, sources, &file);
            let value = platform::resolve_service_link(
                setting.name,
                value,
                is_set,
                &mut settings.warnings,
            )?;
            Some((value, origin))
        });
        secret_files::warn_if_ignored(setting, sources, &mut settings.warnings);
        let (value, origin) = match (&found, setting.default.for_mode(mode)) {
            (Some((value, origin)), _) => (value.as_str(), *origin),
            (None, Some(default)) => (default, ValueOrigin::Default),
            (None, None) => continue,
        };
        if found.is_some() {
            given.insert(setting.name);
        }
        match set(setting, &mut settings, value) {
            Ok(()) if !setting.secret && secret_files::stray_secret(value).is_some() => {
                let (name, shown) = (setting.name, secret_files::without_secrets(value));
                problems.push(SettingError::text(format!(
                    "{name} is {shown:?} ({origin}): it runs into another setting; give each its own line"
                )));
            }
            Ok(()) => warn_about_secret(setting, value, origin, &mut settings),
            Err(rejection) => {
                problems.push(SettingError::value(setting, value, origin, &rejection));
            }
        }
    }
    let ignored = ignored.into_iter().map(|problem: SettingError| problem.0).collect();
    settings.warnings.extend(settings.traces.warnings(ignored, sources));
    settings.warnings.extend(legacy::warnings(sources.env));
    settings.warnings.extend(super::proxies::warning(&settings.auth.trusted_proxies));
    settings.merge_packs_dirs();
    if mode == Mode::Dev && Path::new("pack.json").is_file() {
        settings.packs_dir.get_or_insert_with(|| ".".into());
    }
    defaults::adjust(&mut settings, &|name| given.contains(name));
    settings.warnings.extend(super::mail::warning(&settings.mail));
    super::guessable::withdraw(&mut settings);
    settings.warnings.extend(super::peers::warning(&settings));
    if settings.instance_id.is_empty() {
        settings.instance_id = format!("node-{}", settings.node_id);
    }
    settings.database.resolve(&settings.data_dir, &mut problems);
    settings.mail.data_dir = Some(settings.data_dir.clone());
    settings.redis.resolve(&mut problems);
    settings.announce.check(settings.redis.address.is_some(), &mut problems);
    // Constraints between settings are only meaningful once every value is valid.
    if problems.is_empty() {
        check_constraints(&settings, &mut problems);
    }
    if settings.database.is_rehearsal {
        (settings.redis.address, settings.announce.node_interop) = (None, false);
        settings.webhooks.url = None;
        if settings.mail.provider == MailProvider::Smtp {
            // Logging the codes instead would give away tokens that the real cluster accepts.
            settings.mail.provider = MailProvider::None;
        }
    }
    if problems.is_empty() { Ok(settings) } else { Err(InvalidSettings(problems)) }
}

/// The effective value of a setting, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EffectiveSetting {
    /// The setting's name.
    pub name: &'static str,
    /// The value, if there is one. Secrets are redacted.
    pub value: Option<String>,
    /// The source of the value.
    pub origin: String,
    /// Whether the value was set explicitly.
    pub is_given: bool,
}

/// Returns all settings with their sources. The values are not validated.
pub fn shown(mode: Mode, sources: &Sources<'_>) -> Vec<EffectiveSetting> {
    let file = match &sources.file {
        None => FileSettings::default(),
        Some(path) => file::read(path, &mut Vec::new()),
    };
    let show = |setting: &Setting| {
        let found = find(setting, sources, &file).ok().flatten();
        let is_given = found.is_some();
        let default = || Some((setting.default.for_mode(mode)?.to_owned(), ValueOrigin::Default));
        let (value, origin) = match found.or_else(default) {
            Some((_, origin)) if setting.secret => {
                (Some("(hidden)".to_owned()), origin.to_string())
            }
            Some((value, origin)) => (
                Some(secret_files::without_secrets(normalise::trimmed(&value))),
                origin.to_string(),
            ),
            None => (None, "not set".to_owned()),
        };
        EffectiveSetting { name: setting.name, value, origin, is_given }
    };
    SETTINGS.iter().map(show).collect()
}

/// Loads only the named settings, for commands that need no others. Also returns those that were set explicitly.
pub fn load_only(
    names: &[&str],
    sources: &Sources<'_>,
) -> Result<(Settings, BTreeSet<&'static str>), InvalidSettings> {
    let (mut problems, mut given) = (Vec::new(), BTreeSet::new());
    let file = match &sources.file {
        None => FileSettings::default(),
        Some(path) => file::read(path, &mut problems),
    };
    let mut settings = Settings::blank(Mode::Run);
    for setting in SETTINGS.iter().filter(|setting| names.contains(&setting.name)) {
        let default =
            || Some((setting.default.for_mode(Mode::Run)?.to_owned(), ValueOrigin::Default));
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
        if let Err(rejection) = set(setting, &mut settings, &value) {
            problems.push(SettingError::value(setting, &value, origin, &rejection));
        }
    }
    if problems.is_empty() { Ok((settings, given)) } else { Err(InvalidSettings(problems)) }
}

/// Parses and stores a value. Quotes around `DATA_DIR` are kept if a data directory already exists under the quoted
/// name, so that the node does not start over with an empty one.
fn set(setting: &Setting, settings: &mut Settings, value: &str) -> Result<(), InvalidValue> {
    setting.set(settings, value)?;
    let literal_path = Path::new(value.trim());
    if setting.name == "DATA_DIR"
        && settings.data_dir != literal_path
        && literal_path.join("header").is_file()
    {
        settings.data_dir = literal_path.to_owned();
        settings.warnings.push(format!(
            "DATA_DIR is quoted, and a data directory exists with the quotes in its name: using {}",
            literal_path.display()
        ));
    }
    Ok(())
}

/// Returns the value from the highest-priority source that has one. An empty string is a value only in a flag or in the
/// file, and only for settings that may be empty, such as a list of origins or a prefix.
fn find(
    setting: &Setting,
    sources: &Sources<'_>,
    file: &FileSettings,
) -> Result<SourcedValue, SettingError> {
    let is_value = |value: &str| !normalise::trimmed(value).is_empty() || setting.may_be_empty();
    if let Some(value) = sources.flags.get(setting.name).filter(|value| is_value(value)) {
        return Ok(Some((value.clone(), ValueOrigin::Flag)));
    }
    if let Some(found) = secret_files::from_flag(setting, sources)? {
        return Ok(Some(found));
    }
    if let Some(value) = (sources.env)(setting.name) {
        match value.into_string() {
            Ok(value) if normalise::trimmed(&value).is_empty() => {}
            Ok(value) => return Ok(Some((value, ValueOrigin::Environment))),
            Err(value) => {
                let (shown, rejection) = (value.to_string_lossy(), InvalidValue::default());
                return Err(SettingError::value(
                    setting,
                    &shown,
                    ValueOrigin::Environment,
                    &rejection,
                ));
            }
        }
    }
    if let Some(found) = secret_files::from_environment(setting, sources)? {
        return Ok(Some(found));
    }
    match file.get(setting.name).filter(|value| is_value(value)) {
        Some(value) => Ok(Some((value.to_owned(), ValueOrigin::File))),
        None => secret_files::from_config_file(setting, file),
    }
}

fn is_given(name: &str, sources: &Sources<'_>, file: &FileSettings) -> bool {
    let setting = SETTINGS.iter().find(|setting| setting.name == name);
    setting.is_some_and(|setting| !matches!(find(setting, sources, file), Ok(None)))
}

/// Warns about anomalies in a secret, because its value is never shown. This server has always trimmed surrounding
/// whitespace, but other services that share `JWT_SECRET` may not.
fn warn_about_secret(setting: &Setting, value: &str, origin: ValueOrigin, settings: &mut Settings) {
    let SettingKind::Secret { .. } = setting.kind else { return };
    let (name, secret) = (setting.name, normalise::trim_secret(setting.name, value));
    if secret != value {
        if name.starts_with("JWT_SECRET") {
            settings.auth.untrimmed_secrets.push(Secret::new(value));
        }
        let anomaly = if value.starts_with(normalise::BOM) && !secret.starts_with(normalise::BOM) {
            "a leading byte order mark"
        } else if value.ends_with('\r') {
            "a trailing carriage return"
        } else {
            "surrounding whitespace"
        };
        settings.warnings.push(format!("{name} has {anomaly} ({origin}), which is stripped"));
    }
    if secret.starts_with(normalise::BOM) {
        settings.warnings.push(format!(
            "{name} has a leading byte order mark ({origin}): either all nodes or none must have it"
        ));
    }
    if normalise::is_quoted(secret) {
        settings
            .warnings
            .push(format!("{name} is quoted ({origin}): the quotes are part of the secret"));
    }
}
