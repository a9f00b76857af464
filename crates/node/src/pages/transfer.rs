//! Saves bytes on the responses that have an `ETag`: answers 304 if the browser has that version, and compresses the
//! others.
//!
//! Anyone can request them, so each version is compressed once, and all downloads share that copy.

use std::collections::VecDeque;
use std::io::Write as _;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::http::header::{
    ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH, ETAG, IF_NONE_MATCH, VARY,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use flate2::Compression;
use flate2::write::GzEncoder;
use parking_lot::Mutex;
use serverv2_platform::shares;
use sha2::{Digest as _, Sha256};

use super::download;

/// The `Cache-Control` of a response whose URL names its version.
pub(super) const IMMUTABLE: &str = "public, max-age=31536000, immutable";
/// That of any other response with an `ETag`.
pub(super) const REVALIDATE: &str = "no-cache";

/// Maximum number of compressed copies. Beyond that, or their share of the memory, the one that was used longest ago is evicted.
const COPIES_MAX: usize = 256;

/// The compressed copies by `ETag`, the latest first.
static COPIES: Mutex<VecDeque<(HeaderValue, Bytes)>> = Mutex::new(VecDeque::new());
/// Held while a copy is made, so that all of them take at most one core.
static COMPRESSING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// Returns 16 hexadecimal digits that identify these parts.
pub(super) fn hash(parts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> String {
    let hash = parts.into_iter().fold(Sha256::new(), Sha256::chain_update).finalize();
    hash[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns the `ETag` of the content with this hash. It is weak, because both encodings have it.
pub(super) fn etag(hash: &str) -> [(HeaderName, String); 1] {
    [(ETAG, format!("W/\"{hash}\""))]
}

/// The middleware. A response with an `ETag` must have its body in memory.
pub(super) async fn save_bytes(request: Request, next: Next) -> Response {
    let asked = request.headers().clone();
    let (mut parts, body) = next.run(request).await.into_parts();
    let Some(tag) = parts.headers.get(ETAG).cloned() else {
        return Response::from_parts(parts, body);
    };
    parts.headers.append(VARY, HeaderValue::from_name(ACCEPT_ENCODING));
    if is_cached(&asked, tag.as_bytes()) {
        parts.status = StatusCode::NOT_MODIFIED;
        return Response::from_parts(parts, Body::empty());
    }
    let mut bytes = to_bytes(body, usize::MAX).await.expect("the body is in memory");
    if accepts_gzip(&asked)
        && let Some(copy) = compressed(tag, bytes.clone()).await
    {
        parts.headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        bytes = copy;
    }
    parts.headers.insert(CONTENT_LENGTH, bytes.len().into());
    Response::from_parts(parts, download::shared(bytes))
}

/// Returns whether a request says that its browser has the version with this `ETag`.
pub(super) fn is_cached(headers: &HeaderMap, tag: &[u8]) -> bool {
    items(headers, IF_NONE_MATCH).any(|it| it.as_bytes() == tag)
}

/// Returns the items of a header that is a list.
fn items(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let lines = headers.get_all(name).into_iter().filter_map(|it| it.to_str().ok());
    lines.flat_map(|it| it.split(',')).map(str::trim)
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    items(headers, ACCEPT_ENCODING).any(|item| {
        let (coding, weight) = item.split_once(';').unwrap_or((item, ""));
        let weight = weight.trim().strip_prefix("q=").and_then(|it| it.parse::<f32>().ok());
        coding.trim().eq_ignore_ascii_case("gzip") && weight != Some(0.0)
    })
}

async fn compressed(tag: HeaderValue, bytes: Bytes) -> Option<Bytes> {
    if let Some(copy) = kept(&tag) {
        return Some(copy);
    }
    let turn = COMPRESSING.lock().await;
    // The task continues if the client leaves, so that its work is not lost.
    let compressing = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        kept(&tag).or_else(|| {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
            encoder.write_all(&bytes).ok()?;
            let copy = Bytes::from(encoder.finish().ok()?.into_boxed_slice());
            keep(tag, copy.clone());
            Some(copy)
        })
    });
    compressing.await.ok()?
}

fn kept(tag: &HeaderValue) -> Option<Bytes> {
    let mut copies = COPIES.lock();
    let at = copies.iter().position(|(other, _)| other == tag)?;
    let (tag, copy) = copies.remove(at)?;
    copies.push_front((tag, copy.clone()));
    Some(copy)
}

fn keep(tag: HeaderValue, copy: Bytes) {
    let mut copies = COPIES.lock();
    copies.push_front((tag, copy));
    while copies.len() > COPIES_MAX
        || copies.len() > 1
            && copies.iter().map(|(_, it)| it.len()).sum::<usize>() > shares::PAGES.bytes()
    {
        copies.pop_back();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gzip_is_used_only_if_the_client_accepts_it() {
        for (header, expected) in [
            ("gzip, deflate, br", true),
            ("br;q=1.0, GZIP ; q=0.5", true),
            ("gzip;q=0", false),
            ("identity", false),
        ] {
            let headers = [(ACCEPT_ENCODING, HeaderValue::from_static(header))];
            assert_eq!(accepts_gzip(&HeaderMap::from_iter(headers)), expected, "{header}");
        }
    }
}
