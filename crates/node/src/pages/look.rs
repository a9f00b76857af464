//! `/web/packs/<digest>/look.js`: the code of one version of a pack's look.

use std::sync::Arc;

use axum::body::Bytes;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse as _, Response};
use serverv2_machine::PackRef;

use super::transfer;
use crate::app::{App, games};

pub(super) async fn serve(app: &App, pack: &PackRef) -> Result<Response, StatusCode> {
    games::load(app, pack).await.ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    let code = app.engines.bundle(pack).and_then(|it| it.look.clone());
    let code = Bytes::from_owner(Arc::<[u8]>::from(code.ok_or(StatusCode::NOT_FOUND)?));
    let headers = [
        // The page passes it to a sandbox. It must not run with this origin.
        (CONTENT_TYPE, "text/plain; charset=utf-8"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (CACHE_CONTROL, transfer::IMMUTABLE),
    ];
    Ok((headers, transfer::etag(&transfer::hash([pack.digest.0])), code).into_response())
}
