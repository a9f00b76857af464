//! The `[settings]` table of a rule set: free-form values that the server passes to scripted rules as JSON. The
//! `[options]` table has a schema for each further setting that a host may choose.

use serde::Deserialize;
use serde_json::{Map, Value as Json};
use toml::{Table, Value as Toml};

/// The largest integer that JavaScript represents exactly.
const INTEGER_MAX: u64 = (1 << 53) - 1;

/// The table as JSON. Its size is bounded by the file size limit.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "Table")]
pub(super) struct RuleSetSettings(pub(super) Map<String, Json>);

impl TryFrom<Table> for RuleSetSettings {
    type Error = String;

    fn try_from(table: Table) -> Result<Self, String> {
        let convert = |(key, value): (String, Toml)| {
            let value = to_json(&key, value)?;
            Ok((key, value))
        };
        table.into_iter().map(convert).collect::<Result<_, _>>().map(Self)
    }
}

impl RuleSetSettings {
    /// Adds each option's default, which battles from a queue use.
    pub(super) fn with_defaults_of(mut self, options: &Self) -> Result<Self, String> {
        for (name, schema) in &options.0 {
            let missing = || {
                format!(
                    "the option `{name}` needs a table with a `default`, such as {{ type = \"boolean\", default = false }}"
                )
            };
            if self
                .0
                .insert(name.clone(), schema.get("default").ok_or_else(missing)?.clone())
                .is_some()
            {
                return Err(format!(
                    "`{name}` is both a setting and an option: remove it from [settings]"
                ));
            }
        }
        Ok(self)
    }
}

/// Converts a value to JSON. Dates and times become strings. Numbers that the rules could not receive exactly are
/// rejected.
fn to_json(key: &str, value: Toml) -> Result<Json, String> {
    Ok(match value {
        Toml::String(text) => text.into(),
        Toml::Boolean(flag) => flag.into(),
        Toml::Datetime(time) => time.to_string().into(),
        Toml::Integer(number) if number.unsigned_abs() <= INTEGER_MAX => number.into(),
        Toml::Float(number) if number.is_finite() => number.into(),
        Toml::Integer(_) | Toml::Float(_) => {
            return Err(format!(
                "the setting `{key}` is a number that cannot be passed to the rules exactly"
            ));
        }
        Toml::Array(items) => {
            items.into_iter().map(|item| to_json(key, item)).collect::<Result<_, _>>()?
        }
        Toml::Table(table) => RuleSetSettings::try_from(table)?.0.into(),
    })
}
