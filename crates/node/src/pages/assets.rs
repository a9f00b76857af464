//! `/web/packs/<digest>/`: the frame, the code and the assets of one version of a pack's look. The look names its assets by
//! relative URLs, which resolve against that frame.

mod embedded;

use std::io;
use std::ops::Range;
use std::sync::Arc;

use axum::Extension;
use axum::extract::{Path, State};
use axum::http::header::{
    ACCEPT_RANGES, CACHE_CONTROL, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_SECURITY_POLICY,
    CONTENT_TYPE, RANGE, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, IntoResponseParts, Response};
use serverv2_battle::scripted::assets::media_type;
use serverv2_machine::{ASSET_CHUNK_BYTES, AssetsView, PackRef, PacksView};
use unicode_normalization::UnicodeNormalization as _;

pub(super) use self::embedded::EmbeddedAssets;
use super::{download, files, look, transfer};
use crate::app::App;

const CHUNK_BYTES: u64 = ASSET_CHUNK_BYTES as u64;

/// An asset that can be read in chunks.
pub(super) struct Source {
    bytes: u64,
    /// Returns the chunk with this number. Blocks on disk I/O.
    chunk: Box<dyn Fn(u16) -> io::Result<Vec<u8>> + Send>,
}

pub(super) async fn serve(
    State(app): State<Arc<App>>,
    Extension(embedded): Extension<Arc<EmbeddedAssets>>,
    Path((digest, file)): Path<(String, String)>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, StatusCode> {
    if file == "frame.html" {
        return files::file(files::LOOK_FRAME, &uri).ok_or(StatusCode::NOT_FOUND);
    }
    let stored = || {
        let packs = app.cluster.read(|_, records| PacksView::new(records).list()).value;
        packs.into_iter().map(|it| it.pack).find(|pack| pack.digest.to_string() == digest)
    };
    let pack = app.engines.find_rules(&digest).or_else(stored).ok_or(StatusCode::NOT_FOUND)?;
    if file == "look.js" {
        return look::serve(&app, &pack).await;
    }
    let name = file.strip_prefix("assets/").ok_or(StatusCode::NOT_FOUND)?;
    let media_type = media_type(name).ok_or(StatusCode::NOT_FOUND)?;
    let source = find_any_spelling(&app, &embedded, &pack, name).await?;
    let common = [
        (CONTENT_TYPE, media_type),
        (CACHE_CONTROL, transfer::IMMUTABLE),
        // A picture that is opened by itself must not run scripts with this origin.
        (CONTENT_SECURITY_POLICY, "sandbox; default-src 'none'; style-src 'unsafe-inline'"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    Ok(respond(source, common, &headers))
}

/// Returns an asset with these headers, or the range of it that a request asks for.
pub(super) fn respond(source: Source, own: impl IntoResponseParts, asked: &HeaderMap) -> Response {
    let (common, total) = ((own, [(ACCEPT_RANGES, "bytes")]), source.bytes);
    let Some(range) = range(asked, total) else {
        return (common, stream(source, 0..total)).into_response();
    };
    if range.is_empty() {
        let headers = [(CONTENT_RANGE, format!("bytes */{total}"))];
        return (StatusCode::RANGE_NOT_SATISFIABLE, headers).into_response();
    }
    let header = [(CONTENT_RANGE, format!("bytes {}-{}/{total}", range.start, range.end - 1))];
    (StatusCode::PARTIAL_CONTENT, common, header, stream(source, range)).into_response()
}

pub(super) async fn find_any_spelling(
    app: &Arc<App>,
    embedded: &Arc<EmbeddedAssets>,
    pack: &PackRef,
    name: &str,
) -> Result<Source, StatusCode> {
    let mut source = Err(StatusCode::NOT_FOUND);
    // File systems differ in whether they store `ä` as one code point or as two.
    let mut spellings = vec![name.to_owned(), name.nfc().collect(), name.nfd().collect()];
    spellings.dedup();
    for name in spellings {
        if matches!(source, Err(StatusCode::NOT_FOUND)) {
            source = find(app, embedded, pack, &name).await;
        }
    }
    source
}

/// Finds an asset in the records, or in this node's files if the cluster has not stored the pack yet.
async fn find(
    app: &Arc<App>,
    embedded: &Arc<EmbeddedAssets>,
    pack: &PackRef,
    name: &str,
) -> Result<Source, StatusCode> {
    let found = app.cluster.read(|_, records| {
        let packs = PacksView::new(records);
        let asset = packs.assets(pack).map(|list| AssetsView::new(records).find(list, name));
        (packs.is_complete(pack), asset)
    });
    match found.value {
        (_, Some(asset)) => {
            let (asset, cluster) = (asset.ok_or(StatusCode::NOT_FOUND)?, app.cluster.clone());
            let chunk = move |number| {
                let read = cluster.read(|_, it| AssetsView::new(it).chunk(asset.hash, number));
                // The pack may have been evicted meanwhile.
                Ok(read.value.ok_or(io::ErrorKind::NotFound)?.to_vec())
            };
            Ok(Source { bytes: asset.bytes.into(), chunk: Box::new(chunk) })
        }
        (true, None) => embedded.find(app, pack, name).await,
        (false, None) => {
            let files = app.engines.local(pack).ok_or(StatusCode::SERVICE_UNAVAILABLE)?.assets;
            let bytes = files.get(name).ok_or(StatusCode::NOT_FOUND)?.asset.bytes.into();
            let name = name.to_owned();
            let chunk =
                move |number| files.get(&name).ok_or(io::ErrorKind::NotFound)?.chunk(number);
            Ok(Source { bytes, chunk: Box::new(chunk) })
        }
    }
}

fn stream(source: Source, range: Range<u64>) -> impl IntoResponse {
    let length = [(CONTENT_LENGTH, range.end - range.start)];
    let chunks = (range.start / CHUNK_BYTES..range.end.div_ceil(CHUNK_BYTES)).map(move |number| {
        let mut bytes = (source.chunk)(u16::try_from(number).map_err(io::Error::other)?)?;
        let within = |at: u64| at.saturating_sub(number * CHUNK_BYTES).min(CHUNK_BYTES) as usize;
        bytes.truncate(within(range.end));
        bytes.drain(..within(range.start).min(bytes.len()));
        Ok(bytes)
    });
    (length, download::body(chunks))
}

/// Returns the requested range, without which Safari plays no sound. It is empty if it lies outside the file. Several
/// ranges and invalid headers are ignored, as HTTP allows.
fn range(headers: &HeaderMap, len: u64) -> Option<Range<u64>> {
    let header = headers.get(RANGE).filter(|_| len > 0)?.to_str().ok()?;
    Some(match header.strip_prefix("bytes=")?.split_once('-')? {
        ("", count) => len.saturating_sub(count.parse().ok()?)..len,
        (first, "") => first.parse().ok()?..len,
        (first, last) => {
            let first = first.parse().ok()?;
            let last = last.parse::<u64>().ok().filter(|last| first <= *last)?;
            first..last.saturating_add(1).min(len)
        }
    })
}
