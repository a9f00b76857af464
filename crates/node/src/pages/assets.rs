//! `/web/packs/<digest>/`: the frame and the assets of one version of a pack's look. The look names its assets by
//! relative URLs, which resolve against that frame.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::header::{
    ACCEPT_RANGES, ACCESS_CONTROL_ALLOW_ORIGIN, CACHE_CONTROL, CONTENT_RANGE,
    CONTENT_SECURITY_POLICY, CONTENT_TYPE, RANGE, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use serverv2_battle::scripted::assets;
use serverv2_machine::PacksView;

use super::{files, game};
use crate::rest::App;

pub(super) async fn serve(
    State(app): State<Arc<App>>,
    Path((digest, file)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<Response, StatusCode> {
    if file == "frame.html" {
        return files::frame_with_assets().ok_or(StatusCode::NOT_FOUND);
    }
    let name = file.strip_prefix("assets/").ok_or(StatusCode::NOT_FOUND)?;
    let stored = || {
        let packs = app.cluster.read(|_, records| PacksView::new(records).list()).value;
        packs.into_iter().map(|it| it.pack).find(|pack| pack.digest.to_string() == digest)
    };
    let pack = app.engines.loaded_rules(&digest).or_else(stored).ok_or(StatusCode::NOT_FOUND)?;
    game::load(&app, &pack).await.ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    let bundle = app.engines.bundle(&pack).ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    let name = name.to_owned();
    let decoded = tokio::task::spawn_blocking(move || assets::get(&bundle, &name)).await;
    let (media_type, bytes) = decoded.ok().flatten().ok_or(StatusCode::NOT_FOUND)?;
    let common = [
        (CONTENT_TYPE, media_type),
        (CACHE_CONTROL, "public, max-age=31536000, immutable"),
        // A picture that is opened by itself must not run scripts with this origin.
        (CONTENT_SECURITY_POLICY, "sandbox; default-src 'none'; style-src 'unsafe-inline'"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // The frame has an origin of its own, and fonts need this.
        (ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (ACCEPT_RANGES, "bytes"),
    ];
    let Some((first, last)) = range(&headers, bytes.len()) else {
        return Ok((common, bytes).into_response());
    };
    let range = [(CONTENT_RANGE, format!("bytes {first}-{last}/{}", bytes.len()))];
    Ok((StatusCode::PARTIAL_CONTENT, common, range, bytes[first..=last].to_vec()).into_response())
}

/// Returns the first and last byte of a requested range, without which Safari plays no sound. Other forms of the header
/// are ignored, as HTTP allows.
fn range(headers: &HeaderMap, len: usize) -> Option<(usize, usize)> {
    let (first, last) =
        headers.get(RANGE)?.to_str().ok()?.strip_prefix("bytes=")?.split_once('-')?;
    let last = if last.is_empty() { usize::MAX } else { last.parse().ok()? };
    Some((first.parse().ok()?, last.min(len.checked_sub(1)?))).filter(|(first, last)| first <= last)
}
