//! Forms: offers that describe a choice with a schema. `js/forms.js` checks values against the schema before the rules'
//! `validate` sees them. Neither a check nor a search for a value changes the battle.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use serde_json::value::RawValue;

use crate::battle_handle::{BattleHandle, RulesContext};
use crate::call::{CaughtException, Reply, RulesError, RulesOutput};

/// Maximum size of a form's value, in bytes of JSON, that the rules' `valueBytes` can allow.
pub const VALUE_BYTES_MAX: usize = 64 * 1024;
/// CPU limit for checking a new value. It is well below the limit of the replicas' own check, which fails the battle.
pub const CHECK_MAX: Duration = Duration::from_millis(250);

/// Whether the JSON of an offer is a form. The host writes every form with this prefix.
pub fn is_form(offer: &str) -> bool {
    offer.starts_with(r#"{"$form":"#)
}

/// The key that wraps an optional choice, both among the offers and as a player's choice.
pub const OPTIONAL: &str = "$optional";

/// Whether the JSON of an offer or of a choice is optional. The host writes every such offer with one of these prefixes.
pub fn is_optional(offer: &str) -> bool {
    offer.starts_with(r#"{"$optional":"#)
        || offer.starts_with(r#"{"$form":{"type":"object","properties":{"$optional":"#)
}

/// Whether a player with these offers has to choose.
pub fn is_prompted(offers: &[Box<RawValue>]) -> bool {
    offers.iter().any(|offer| !is_optional(offer.get()))
}

/// Returns the refusal of a value that exceeds this limit.
pub fn too_long(bytes_max: usize) -> String {
    format!("The choice is too long: the limit is {bytes_max} bytes.")
}

/// The forms that one player is offered.
#[derive(Debug)]
pub struct Forms {
    seat: usize,
    /// A JSON array of at least one form.
    pub(crate) list: Box<RawValue>,
}

impl Forms {
    /// Finds the forms among the JSON texts of a player's offers. Returns `None` if there are none.
    pub fn among<'a>(seat: usize, offers: impl Iterator<Item = &'a str>) -> Option<Self> {
        let forms: Vec<&str> = offers.filter(|offer| is_form(offer)).collect();
        if forms.is_empty() {
            return None;
        }
        let list = RawValue::from_string(format!("[{}]", forms.join(","))).ok()?;
        Some(Self { seat, list })
    }
}

/// Choices that were accepted earlier in a battle.
#[derive(Debug)]
pub struct EarlierChoices {
    /// The player's own.
    pub own: Vec<Json>,
    /// The other players'.
    pub others: Vec<Json>,
}

#[derive(Serialize)]
#[serde(tag = "op", rename_all = "lowercase")]
enum FormQuery<'a> {
    Validate { seat: usize, forms: &'a RawValue, choice: &'a RawValue },
    Sample { seat: usize, forms: &'a RawValue, draw: u32 },
}

#[derive(Deserialize)]
struct FormReply {
    #[serde(default)]
    refused: Option<String>,
    #[serde(default)]
    samples: Vec<Json>,
    /// Whether `validate` or `suggest` has changed the state.
    changed: bool,
    log: Vec<String>,
    #[serde(default)]
    caught: Vec<CaughtException>,
    warnings: Vec<String>,
}

impl Reply for FormReply {}

impl BattleHandle {
    fn query_forms(
        &mut self,
        query: &FormQuery<'_>,
        context: &RulesContext<'_>,
    ) -> Result<FormReply, RulesError> {
        let reply = self.query(query, context, |reply: &FormReply| reply.changed)?;
        if !reply.warnings.is_empty() {
            self.query_warnings.clone_from(&reply.warnings);
        }
        Ok(reply)
    }

    /// Checks the JSON text of a value. Returns the reason for refusing it, or `None` if it is valid. The battle can
    /// continue after an error. In the author tools, a warning is an error.
    pub fn check_value(
        &mut self,
        forms: &Forms,
        value: &str,
        context: &RulesContext<'_>,
    ) -> Result<Option<String>, RulesError> {
        self.check_value_logged(forms, value, context).map(|(refused, _)| refused)
    }

    /// Like [`Self::check_value`], but also returns the call's output.
    pub fn check_value_logged(
        &mut self,
        forms: &Forms,
        value: &str,
        context: &RulesContext<'_>,
    ) -> Result<(Option<String>, RulesOutput), RulesError> {
        let bytes_max = self.pool.info().value_bytes;
        if value.len() > bytes_max {
            return Ok((Some(too_long(bytes_max)), RulesOutput::default()));
        }
        let Ok(choice) = serde_json::from_str::<&RawValue>(value) else {
            return Ok((Some("The choice is not valid JSON.".to_owned()), RulesOutput::default()));
        };
        let query = FormQuery::Validate { seat: forms.seat, forms: &forms.list, choice };
        let FormReply { refused, log, caught, warnings, .. } = self.query_forms(&query, context)?;
        if context.lazy || warnings.is_empty() {
            return Ok((refused, RulesOutput { log, caught }));
        }
        Err(RulesError::Thrown { message: warnings.join("\n"), stack: String::new(), log })
    }

    /// Searches for a random value that the rules do not refuse, for up to about one call's time limit. A value that
    /// makes `validate` fail is returned too, so that playing it shows the failure. With `context.check`, the search
    /// includes awkward texts.
    pub fn random_value(
        &mut self,
        forms: &Forms,
        draw: u32,
        context: &RulesContext<'_>,
    ) -> Result<Option<Json>, RulesError> {
        let until = self.query_cpu() + self.time_limit();
        let query = FormQuery::Sample { seat: forms.seat, forms: &forms.list, draw };
        let FormReply { samples, .. } = self.query_forms(&query, context)?;
        for value in samples {
            if !matches!(self.check_value(forms, &value.to_string(), context), Ok(Some(_))) {
                return Ok(Some(value));
            }
            if self.query_cpu() > until {
                break;
            }
        }
        Ok(None)
    }
}
