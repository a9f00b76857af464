//! Secrets that are read from files, as Docker, Kubernetes and systemd provide them.
//!
//! Each secret setting `NAME` has a variant `NAME_FILE`: the path of a file that contains only the value. A systemd
//! credential is found by the setting's name, without any configuration. If one source has both a value and a file, the
//! value wins. Trailing newlines in a file are not part of the secret.

use std::path::Path;

use serverv2_base::text;

use super::file::FileSettings;
use super::setting::Setting;
use super::sources::{SourcedValue, Sources, ValueOrigin};
use super::{SettingError, normalise};

/// Maximum size of a secret file.
pub const SECRET_BYTES_MAX: u64 = 64 * 1024;
/// Environment variable in which systemd passes the credentials directory.
const CREDENTIALS: &str = "CREDENTIALS_DIRECTORY";

/// The `_FILE` variant of a secret setting.
#[derive(Clone, Copy, Debug)]
pub struct SecretFile {
    /// Name of the secret setting.
    pub setting: &'static str,
    /// Name of the environment variable. In lower case, it is the key in the configuration file.
    pub name: &'static str,
    /// The command-line flag.
    pub flag: &'static str,
}

const fn file_variant(setting: &'static str, name: &'static str, flag: &'static str) -> SecretFile {
    SecretFile { setting, name, flag }
}

/// The `_FILE` variants of all secret settings.
pub const SECRET_FILES: &[SecretFile] = &[
    file_variant("CLUSTER_SECRET", "CLUSTER_SECRET_FILE", "cluster-secret-file"),
    file_variant("JWT_SECRET", "JWT_SECRET_FILE", "jwt-secret-file"),
    file_variant("JWT_SECRET_PREVIOUS", "JWT_SECRET_PREVIOUS_FILE", "jwt-secret-previous-file"),
    file_variant("WEBHOOK_URL", "WEBHOOK_URL_FILE", "webhook-url-file"),
    file_variant("WEBHOOK_SECRET", "WEBHOOK_SECRET_FILE", "webhook-secret-file"),
    file_variant(
        "WEBHOOK_SECRET_PREVIOUS",
        "WEBHOOK_SECRET_PREVIOUS_FILE",
        "webhook-secret-previous-file",
    ),
    file_variant(
        "EXTERNAL_LOGIN_SECRET",
        "EXTERNAL_LOGIN_SECRET_FILE",
        "external-login-secret-file",
    ),
    file_variant(
        "EXTERNAL_LOGIN_SECRET_PREVIOUS",
        "EXTERNAL_LOGIN_SECRET_PREVIOUS_FILE",
        "external-login-secret-previous-file",
    ),
    file_variant("BACKEND_SECRET", "BACKEND_SECRET_FILE", "backend-secret-file"),
    file_variant(
        "BACKEND_SECRET_PREVIOUS",
        "BACKEND_SECRET_PREVIOUS_FILE",
        "backend-secret-previous-file",
    ),
    file_variant("DEPLOY_SECRET", "DEPLOY_SECRET_FILE", "deploy-secret-file"),
    file_variant(
        "DEPLOY_SECRET_PREVIOUS",
        "DEPLOY_SECRET_PREVIOUS_FILE",
        "deploy-secret-previous-file",
    ),
    file_variant("API_SECRET", "API_SECRET_FILE", "api-secret-file"),
    file_variant("DATABASE_URL", "DATABASE_URL_FILE", "database-url-file"),
    file_variant("SUPABASE_DB_URL", "SUPABASE_DB_URL_FILE", "supabase-db-url-file"),
    file_variant("REDIS_URL", "REDIS_URL_FILE", "redis-url-file"),
    file_variant("REDIS_PASSWORD", "REDIS_PASSWORD_FILE", "redis-password-file"),
    file_variant(
        "REDIS_SENTINEL_PASSWORD",
        "REDIS_SENTINEL_PASSWORD_FILE",
        "redis-sentinel-password-file",
    ),
    file_variant(
        "OTEL_EXPORTER_OTLP_HEADERS",
        "OTEL_EXPORTER_OTLP_HEADERS_FILE",
        "otel-exporter-otlp-headers-file",
    ),
    file_variant(
        "OTEL_EXPORTER_OTLP_TRACES_HEADERS",
        "OTEL_EXPORTER_OTLP_TRACES_HEADERS_FILE",
        "otel-exporter-otlp-traces-headers-file",
    ),
    file_variant("SMTP_PASS", "SMTP_PASS_FILE", "smtp-pass-file"),
];

impl Setting {
    /// Returns the setting's `_FILE` variant, if it is a secret.
    pub fn secret_file(&self) -> Option<&'static SecretFile> {
        SECRET_FILES.iter().find(|file| file.setting == self.name)
    }
}

/// Reads the secret from the file given by a flag.
pub(super) fn from_flag(
    setting: &Setting,
    sources: &Sources<'_>,
) -> Result<SourcedValue, SettingError> {
    let given_path = setting.secret_file().and_then(|file| sources.flags.get(file.name));
    open(setting, given_path.map(String::as_str))
}

/// Reads the secret from the file given in the environment, or from a systemd credential.
pub(super) fn from_environment(
    setting: &Setting,
    sources: &Sources<'_>,
) -> Result<SourcedValue, SettingError> {
    let Some(file) = setting.secret_file() else { return Ok(None) };
    let given_path = (sources.env)(file.name);
    let given_path = given_path.map(|path| path.to_string_lossy().into_owned());
    let found = open(setting, given_path.as_deref())?;
    if found.is_some() {
        return Ok(found);
    }
    let Some(dir) = (sources.env)(CREDENTIALS) else { return Ok(None) };
    let (dir, key) = (Path::new(&dir), setting.file_key());
    let names = [setting.name.to_owned(), key.replace('_', "-"), key];
    let Some(path) = names.iter().map(|name| dir.join(name)).find(|path| path.is_file()) else {
        return Ok(None);
    };
    read(setting, &path).map(|value| Some((value, ValueOrigin::Credential)))
}

/// Reads the secret from the file given in the configuration file.
pub(super) fn from_config_file(
    setting: &Setting,
    file: &FileSettings,
) -> Result<SourcedValue, SettingError> {
    let given_path = setting.secret_file().and_then(|it| file.get(it.name));
    open(setting, given_path)
}

/// Warns if `NAME_FILE` is ignored because `NAME` is also set in the environment.
pub(super) fn warn_if_ignored(
    setting: &Setting,
    sources: &Sources<'_>,
    warnings: &mut Vec<String>,
) {
    let Some(file) = setting.secret_file() else { return };
    let is_set = |name: &str| {
        let value = (sources.env)(name);
        value.is_some_and(|value| !normalise::trimmed(&value.to_string_lossy()).is_empty())
    };
    if is_set(setting.name) && is_set(file.name) {
        warnings.push(format!("{} is ignored because {} is also set", file.name, setting.name));
    }
}

/// Reads the secret from the given path, if any. An empty path is treated as unset.
fn open(setting: &Setting, given_path: Option<&str>) -> Result<SourcedValue, SettingError> {
    let given_path = given_path.map(normalise::trimmed).filter(|path| !path.is_empty());
    let Some(path) = given_path else { return Ok(None) };
    read(setting, Path::new(path)).map(|value| Some((value, ValueOrigin::SecretFile)))
}

/// Returns where a value runs into the assignment of a secret, as in an environment file with unexpected line endings.
pub(super) fn stray_secret(text: &str) -> Option<usize> {
    SECRET_FILES.iter().filter_map(|it| text.find(&format!("{}=", it.setting))).min()
}

/// Hides what has strayed into the value of a setting that is not secret: the credentials and the query of a URL, and
/// the assignment of a secret.
pub(super) fn without_secrets(text: &str) -> String {
    let (text, rest) = stray_secret(text).map_or((text, ""), |at| (&text[..at], "(hidden)"));
    let (scheme, address) = text.split_at(text.find("://").map_or(0, |at| at + "://".len()));
    let (credentials, address) = match address.rsplit_once('@') {
        Some((before, host)) if !scheme.is_empty() || before.contains(':') => ("(hidden)@", host),
        _ => ("", address),
    };
    match address.split_once('?').filter(|_| !scheme.is_empty()) {
        Some((address, _)) => format!("{scheme}{credentials}{address}?(hidden)"),
        None => format!("{scheme}{credentials}{address}{rest}"),
    }
}

/// Returns whether the first name in a path exists. Otherwise the value may be the secret, given to the wrong variable.
fn could_be_path(path: &Path) -> bool {
    path.ancestors().filter(|part| part.file_name().is_some()).last().is_some_and(Path::exists)
}

fn read(setting: &Setting, path: &Path) -> Result<String, SettingError> {
    let invalid = |reason: &str| {
        let name = setting.secret_file().map_or(setting.name, |file| file.name);
        if !could_be_path(path) {
            let advice = format!("if this is the secret itself, set {} instead", setting.name);
            return SettingError::text(format!("{name} is (hidden): {reason}; {advice}"));
        }
        SettingError::text(format!("{name} is \"{}\": {reason}", path.display()))
    };
    let text = text::file::read(path, SECRET_BYTES_MAX)
        .map_err(|reason| invalid(&format!("cannot read the file: {reason}")))?;
    let value = text.trim_end_matches('\n');
    if value.trim().is_empty() {
        return Err(invalid("the file is empty: it must contain the secret and nothing else"));
    }
    Ok(value.to_owned())
}
