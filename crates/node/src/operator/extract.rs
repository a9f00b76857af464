//! The extractors of the operator's handlers. Malformed input gets an error in the API's own form.

use std::sync::Arc;

use axum::extract::rejection::ExtensionRejection;
use axum::extract::{FromRequest, FromRequestParts, Query, Request};
use axum::http::request::Parts;
use axum::{Extension, Json};
use serde::de::DeserializeOwned;

use super::{ActionResult, Operator, OperatorError, invalid};
use crate::app::App;

/// The node, and the operator who acts on it.
pub(super) struct Acting {
    pub(super) app: Arc<App>,
    pub(super) by: Operator,
}

impl Acting {
    /// Records an action, and answers with the same sentence.
    pub(super) fn done(&self, message: String) -> Json<ActionResult> {
        self.by.record(&self.app, &message);
        Json(ActionResult { message })
    }

    /// Like [`Self::done`], for a sentence with personal data. An erasure reaches the history, but not the logs.
    pub(super) fn done_about<const N: usize>(
        &self,
        mentions: [&Mention; N],
        sentence: impl Fn([&str; N]) -> String,
    ) -> Json<ActionResult> {
        let message = sentence(mentions.map(|it| it.shown.as_str()));
        self.by.record_as(&self.app, &sentence(mentions.map(|it| it.logged.as_str())), &message);
        Json(ActionResult { message })
    }
}

/// A part of a sentence as operators see it, and as it is logged: without names or free text.
#[derive(Default)]
pub(super) struct Mention {
    pub(super) shown: String,
    pub(super) logged: String,
}

impl Mention {
    /// Returns a mention without personal data.
    pub(super) fn plain(text: String) -> Self {
        Self { shown: text.clone(), logged: text }
    }
}

impl FromRequestParts<Arc<App>> for Acting {
    type Rejection = ExtensionRejection;

    async fn from_request_parts(
        parts: &mut Parts,
        app: &Arc<App>,
    ) -> Result<Self, Self::Rejection> {
        let Extension(by) = Extension::from_request_parts(parts, app).await?;
        Ok(Self { app: app.clone(), by })
    }
}

/// A query string.
pub(super) struct Params<T>(pub(super) T);

impl<T: DeserializeOwned, S: Sync> FromRequestParts<S> for Params<T> {
    type Rejection = OperatorError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, OperatorError> {
        Query::try_from_uri(&parts.uri).map(|it| Self(it.0)).map_err(|it| invalid(it.body_text()))
    }
}

/// A JSON body.
pub(super) struct Body<T>(pub(super) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = OperatorError;

    async fn from_request(request: Request, state: &S) -> Result<Self, OperatorError> {
        let json = Json::from_request(request, state).await;
        json.map(|it| Self(it.0)).map_err(|it| invalid(it.body_text()))
    }
}
