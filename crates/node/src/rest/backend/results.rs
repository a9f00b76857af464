//! Pages through the results of ended battles, for a backend that catches up without webhooks.

use std::sync::Arc;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::response::Response;
use serde::{Deserialize, Serialize};
use serverv2_machine::{Epoch, ResultsView};
use utoipa::{IntoParams, ToSchema};

use super::battles::{BackendBattle, PAGE_MAX};
use super::request::{Refused, refusal};
use crate::rest::error::{ApiError, Success};
use crate::rest::{App, responses};

/// A page of ended battles, in the order in which the cluster has recorded their results.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResultPage {
    /// Empty if there is no later result yet.
    pub battles: Vec<BackendBattle>,
    /// The `after` of the next request. It stays valid across a restore, after which battles can be listed again.
    pub next: String,
    /// Whether results after the cursor have expired unread.
    pub has_gap: bool,
}

#[derive(Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct ResultQuery {
    /// The `next` of the previous page. Without it, the list begins with the oldest result.
    after: Option<String>,
    /// 1 to 200, and 100 by default.
    limit: Option<usize>,
    /// Ends the list before the first result that is not final yet.
    only_final: Option<bool>,
    /// The language of the refusals that all routes share.
    #[expect(dead_code, reason = "read for every route")]
    lang: Option<String>,
}

fn parse_cursor(text: &str) -> Option<([u8; 16], u64)> {
    let (epoch, read) = text.split_once('-')?;
    Some((u128::from_str_radix(epoch, 16).ok()?.to_be_bytes(), read.parse().ok()?))
}

/// List the results of the last 30 days, oldest first.
#[utoipa::path(
    get, path = "/api/v1/backend/results", operation_id = "list_results", tag = "Backend",
    params(ResultQuery),
    responses(
        (status = 200, description = "A page.", body = Success<ResultPage>),
        Refused, responses::Unavailable,
    ),
    security(("BACKEND_SECRET" = [])),
)]
pub(super) async fn list(
    State(app): State<Arc<App>>,
    query: Result<Query<ResultQuery>, QueryRejection>,
) -> Result<Response, ApiError> {
    let Query(query) = query.map_err(|error| ApiError::validation(error.body_text()))?;
    let invalid = || ApiError::validation("after must be the `next` of the previous page");
    let after = query.after.filter(|it| !it.is_empty());
    let after = after.map(|it| parse_cursor(&it).ok_or_else(invalid)).transpose()?;
    let limit = query.limit.unwrap_or(PAGE_MAX / 2);
    if !(1..=PAGE_MAX).contains(&limit) {
        return Err(ApiError::validation(format!("limit must be from 1 to {PAGE_MAX}")));
    }
    let page = app.cluster.read_linearizable(|machine, records| {
        let (epoch, view) = (Epoch::load(records)?, ResultsView::new(records));
        let kept = view.numbers();
        let from =
            after.map_or(0, |(id, read)| epoch.position(id, read)).max(kept.start).min(kept.end);
        let results = (from..kept.end).take(limit).map_while(|at| view.at(at));
        let battles: Vec<_> = results
            .take_while(|it| {
                query.only_final != Some(true) || machine.is_result_final(records, it.room)
            })
            .map(|it| BackendBattle::ended(machine, records, &it))
            .collect();
        let next = format!("{:x}-{}", u128::from_be_bytes(epoch.id), from + battles.len() as u64);
        Some(ResultPage {
            battles,
            next,
            has_gap: after.is_some_and(|(_, read)| read < kept.start),
        })
    });
    let page = page.await.map_err(refusal)?.value;
    let page = page.ok_or_else(ApiError::unavailable)?;
    Ok(Success::response(None, page))
}
