//! Secrets that stand in files of their own, as Docker, Kubernetes and systemd hand them over.
//!
//! For each secret setting `NAME` there is `NAME_FILE`: the path of a file that holds nothing but the value. What
//! systemd puts into its folder of credentials is found by the setting's name, without any word about it. A value
//! beats a file where the same source has both. Line ends at the end of a file don't belong to the secret.

use std::path::Path;

use serverv2_base::text;

use super::file::FileSettings;
use super::load::{Found, Origin, Sources};
use super::setting::Setting;
use super::{Problem, typed};

/// Largest file of one secret.
pub const SECRET_BYTES_MAX: u64 = 64 * 1024;
/// Where systemd says that credentials are.
const CREDENTIALS: &str = "CREDENTIALS_DIRECTORY";

/// How the file of a secret is named.
#[derive(Clone, Copy, Debug)]
pub struct SecretFile {
    /// The setting.
    pub of: &'static str,
    /// Name in the environment, and in lower case in the file of settings.
    pub name: &'static str,
    /// The flag.
    pub flag: &'static str,
}

const fn named(of: &'static str, name: &'static str, flag: &'static str) -> SecretFile {
    SecretFile { of, name, flag }
}

/// One for each secret setting.
pub const SECRET_FILES: &[SecretFile] = &[
    named("CLUSTER_SECRET", "CLUSTER_SECRET_FILE", "cluster-secret-file"),
    named("JWT_SECRET", "JWT_SECRET_FILE", "jwt-secret-file"),
    named("JWT_SECRET_PREVIOUS", "JWT_SECRET_PREVIOUS_FILE", "jwt-secret-previous-file"),
    named("DATABASE_URL", "DATABASE_URL_FILE", "database-url-file"),
    named("SUPABASE_DB_URL", "SUPABASE_DB_URL_FILE", "supabase-db-url-file"),
    named("REDIS_URL", "REDIS_URL_FILE", "redis-url-file"),
    named("REDIS_PASSWORD", "REDIS_PASSWORD_FILE", "redis-password-file"),
    named(
        "REDIS_SENTINEL_PASSWORD",
        "REDIS_SENTINEL_PASSWORD_FILE",
        "redis-sentinel-password-file",
    ),
    named(
        "OTEL_EXPORTER_OTLP_HEADERS",
        "OTEL_EXPORTER_OTLP_HEADERS_FILE",
        "otel-exporter-otlp-headers-file",
    ),
    named("SMTP_PASS", "SMTP_PASS_FILE", "smtp-pass-file"),
];

impl Setting {
    /// How its file is named, if it is a secret.
    pub fn secret_file(&self) -> Option<&'static SecretFile> {
        SECRET_FILES.iter().find(|file| file.of == self.name)
    }
}

/// The secret in the file that a flag names.
pub(super) fn by_flag(setting: &Setting, sources: &Sources<'_>) -> Result<Found, Problem> {
    let named = setting.secret_file().and_then(|file| sources.flags.get(file.name));
    open(setting, named.map(String::as_str))
}

/// The secret in the file that the environment names, or that systemd has put where it is looked for.
pub(super) fn by_environment(setting: &Setting, sources: &Sources<'_>) -> Result<Found, Problem> {
    let Some(file) = setting.secret_file() else { return Ok(None) };
    let named = (sources.env)(file.name);
    let named = named.map(|path| path.to_string_lossy().into_owned());
    let found = open(setting, named.as_deref())?;
    if found.is_some() {
        return Ok(found);
    }
    let Some(folder) = (sources.env)(CREDENTIALS) else { return Ok(None) };
    let (folder, key) = (Path::new(&folder), setting.file_key());
    let names = [setting.name.to_owned(), key.replace('_', "-"), key];
    let Some(path) = names.iter().map(|name| folder.join(name)).find(|path| path.is_file()) else {
        return Ok(None);
    };
    read(setting, &path).map(|value| Some((value, Origin::Credential)))
}

/// The secret in the file that the file of settings names.
pub(super) fn by_file(setting: &Setting, file: &FileSettings) -> Result<Found, Problem> {
    let named = setting.secret_file().and_then(|it| file.get(it.name));
    open(setting, named)
}

/// Says which names of files count for nothing, since the value itself was given in the same place.
pub(super) fn remark(setting: &Setting, sources: &Sources<'_>, remarks: &mut Vec<String>) {
    let Some(file) = setting.secret_file() else { return };
    let has = |name: &str| {
        let value = (sources.env)(name);
        value.is_some_and(|value| !typed::bare(&value.to_string_lossy()).is_empty())
    };
    if has(setting.name) && has(file.name) {
        remarks.push(format!("{} is ignored: {} is set, too", file.name, setting.name));
    }
}

/// An empty name counts as none.
fn open(setting: &Setting, named: Option<&str>) -> Result<Found, Problem> {
    let named = named.map(typed::bare).filter(|path| !path.is_empty());
    let Some(path) = named else { return Ok(None) };
    read(setting, Path::new(path)).map(|value| Some((value, Origin::SecretFile)))
}

fn read(setting: &Setting, path: &Path) -> Result<String, Problem> {
    let refused = |why: &str| {
        let name = setting.secret_file().map_or(setting.name, |file| file.name);
        Problem::text(format!("{name} is \"{}\": {why}", path.display()))
    };
    let text = text::file::read(path, SECRET_BYTES_MAX)
        .map_err(|why| refused(&format!("the file can't be read: {why}")))?;
    let value = text.trim_end_matches('\n');
    if value.trim().is_empty() {
        return Err(refused("the file is empty: it must hold the secret, and nothing else"));
    }
    Ok(value.to_owned())
}
