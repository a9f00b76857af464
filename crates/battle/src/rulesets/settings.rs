//! The `[settings]` table of a rule set: free-form values that the server passes to scripted rules as JSON. The
//! `[options]` table has a schema for each further setting that a host may choose.

use serde::Deserialize;
use serde::ser::{Serialize, Serializer};
use serde_json::{Map, Value as Json, json};
use toml::{Table, Value as Toml};

/// The largest integer that JavaScript represents exactly.
const INTEGER_MAX: u64 = (1 << 53) - 1;

/// The table in the order of its file, with only values that JSON has. Its size is bounded by the file size limit.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "Table")]
pub(super) struct RuleSetSettings(pub(super) Table);

impl TryFrom<Table> for RuleSetSettings {
    type Error = String;

    fn try_from(table: Table) -> Result<Self, String> {
        let convert = |(key, value): (String, Toml)| {
            let value = for_json(&key, value)?;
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

/// The settings with the options that a host has chosen in their places.
pub(super) struct ChosenSettings<'a>(pub(super) &'a RuleSetSettings, pub(super) Map<String, Json>);

impl Serialize for ChosenSettings<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        #[derive(serde::Serialize)]
        #[serde(untagged)]
        enum Value<'a> {
            Written(&'a Toml),
            Chosen(&'a Json),
        }
        let Self(RuleSetSettings(written), chosen) = self;
        let known = written.iter().map(|(name, value)| {
            // A default that the host has left alone keeps its own order too.
            let other = chosen.get(name).filter(|it| **it != json!(value));
            (name, other.map_or(Value::Written(value), Value::Chosen))
        });
        let others = chosen.iter().filter(|(name, _)| !written.contains_key(*name));
        to.collect_map(known.chain(others.map(|(name, it)| (name, Value::Chosen(it)))))
    }
}

/// Turns dates and times into strings. Numbers that the rules could not receive exactly are rejected.
fn for_json(key: &str, value: Toml) -> Result<Toml, String> {
    Ok(match value {
        Toml::String(_) | Toml::Boolean(_) => value,
        Toml::Datetime(time) => time.to_string().into(),
        Toml::Integer(number) if number.unsigned_abs() <= INTEGER_MAX => value,
        Toml::Float(number) if number.is_finite() => value,
        Toml::Integer(_) | Toml::Float(_) => {
            return Err(format!(
                "the setting `{key}` is a number that cannot be passed to the rules exactly"
            ));
        }
        Toml::Array(items) => Toml::Array(
            items.into_iter().map(|item| for_json(key, item)).collect::<Result<_, _>>()?,
        ),
        Toml::Table(table) => RuleSetSettings::try_from(table)?.0.into(),
    })
}
