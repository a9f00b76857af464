//! Gives a reader their part of a report. Every route that returns messages reads them here.

use serde_json::value::to_raw_value;
use serde_json::{Map, Value as Json};
use serverv2_battle::recording::Reader;
use tokio::time::Instant;

use super::queries::FAILED_RULES;
use super::{Report, ReportBody, ReportMetadata, Reports};
use crate::accounts::StoreError;

/// The reason why a reader gets no messages of a report that does not say who has seen them.
const WITHHELD: &str = "withheld: may be private";
/// The key of that reason in a database's metadata.
const REASON_KEY: &str = "battleMessages";

impl dyn Reports {
    /// Like [`Reports::with_body`], but returns only what this reader may see.
    pub async fn read(
        &self,
        report: Report,
        reader: Reader,
        deadline: Option<Instant>,
    ) -> Result<(Report, Option<ReportBody>), StoreError> {
        let (mut report, stored) = self.with_body(report, deadline).await?;
        // The error quotes the last choice, and whatever the rules have thrown.
        if reader != Reader::Studio
            && report.metadata.without_messages().is_some_and(|it| it.starts_with(FAILED_RULES))
        {
            report.metadata.set_without_messages(FAILED_RULES);
        }
        let Some(ReportBody { messages, final_state }) = stored else { return Ok((report, None)) };
        let body = reader.read(messages, final_state);
        if body.is_none() {
            report.metadata.set_without_messages(WITHHELD);
        }
        Ok((report, body.map(|(messages, final_state)| ReportBody { messages, final_state })))
    }
}

impl ReportMetadata {
    /// Returns the reason why the messages are missing or pending.
    pub fn without_messages(&self) -> Option<String> {
        match self {
            Self::Embedded { without_messages, .. } => without_messages.clone(),
            Self::Stored(stored) => {
                let stored: Json = serde_json::from_str(stored.get()).ok()?;
                stored[REASON_KEY].as_str().map(str::to_owned)
            }
        }
    }

    fn set_without_messages(&mut self, reason: &str) {
        match self {
            Self::Embedded { without_messages, .. } => *without_messages = Some(reason.to_owned()),
            Self::Stored(stored) => {
                let mut members: Map<_, _> = serde_json::from_str(stored.get()).unwrap_or_default();
                members.insert(REASON_KEY.to_owned(), reason.into());
                *stored = to_raw_value(&members).unwrap_or_default();
            }
        }
    }
}
