//! The configuration file: one flat TOML table whose keys are the environment variable names in lower case.

use std::collections::BTreeMap;
use std::path::Path;

use serverv2_base::text;

use super::{SECRET_FILES, SETTINGS, SettingError};

/// Maximum size of the configuration file.
pub const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// The file's values as strings, by setting name.
#[derive(Debug, Default)]
pub(super) struct FileSettings(BTreeMap<&'static str, String>);

impl FileSettings {
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }
}

/// Reads the file and appends any errors to `problems`.
pub(super) fn read(path: &Path, problems: &mut Vec<SettingError>) -> FileSettings {
    let shown = path.display();
    let table = text::file::read(path, FILE_BYTES_MAX)
        .map_err(|reason| format!("--config is \"{shown}\": cannot read the file: {reason}"))
        .and_then(|text| {
            text.parse::<toml::Table>().map_err(|error| {
                // Avoid the library's full error text: it quotes the line, which may contain a secret.
                let before = text.get(..error.span().map_or(0, |span| span.start)).unwrap_or("");
                let line = before.matches('\n').count() + 1;
                let hint = text::file::lookalike_hint(&text, line);
                let hint = hint.map_or_else(String::new, |hint| format!("; {hint}"));
                let reason = match error.message() {
                    quoting if quoting.starts_with("invalid type") => "put this value in quotes",
                    reason => reason,
                };
                format!("--config is \"{shown}\": invalid TOML: line {line}: {reason}{hint}")
            })
        });
    let mut settings = FileSettings::default();
    let table = match table {
        Ok(table) => table,
        Err(text) => {
            problems.push(SettingError::text(text));
            return settings;
        }
    };
    for (key, value) in table {
        if let Some(secret) = SECRET_FILES.iter().find(|it| it.name.to_ascii_lowercase() == key) {
            match value {
                toml::Value::String(path) => drop(settings.0.insert(secret.name, path)),
                other => problems.push(SettingError::text(format!(
                    "{} is a {} (from the file): expected a file path",
                    secret.name,
                    other.type_str()
                ))),
            }
            continue;
        }
        let Some(setting) = SETTINGS.iter().find(|setting| setting.file_key() == key) else {
            problems.push(SettingError::text(format!(
                "\"{key}\" in \"{shown}\" is not a setting; use the names that --help lists, in lower case"
            )));
            continue;
        };
        let text = match value {
            toml::Value::String(text) => text,
            toml::Value::Integer(number) => number.to_string(),
            toml::Value::Boolean(flag) => flag.to_string(),
            toml::Value::Array(parts) if parts.iter().all(toml::Value::is_str) => {
                parts.iter().filter_map(toml::Value::as_str).collect::<Vec<_>>().join(",")
            }
            other if setting.ignores_invalid_values() => other.to_string(),
            other => {
                problems.push(SettingError::text(format!(
                    "{} is a {} (from the file): expected {}",
                    setting.name,
                    other.type_str(),
                    setting.allowed()
                )));
                continue;
            }
        };
        settings.0.insert(setting.name, text);
    }
    settings
}
