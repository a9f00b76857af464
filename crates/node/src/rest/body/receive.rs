//! Receives a request body: determines its content type and charset, and decompresses it.
//!
//! All bodies being read share one memory budget. When it is exhausted, the response is a 503 that asks the client to
//! retry.

use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use encoding_rs::{Encoding, UTF_8};
use http_body_util::BodyExt;
use serverv2_platform::shares::{self, Charge};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::coding::ContentCoding;
use super::{ApiError, charset, malformed};
use crate::rest::App;

/// Allowance per body that is not charged to the budget. It exceeds what our clients send, so a few huge bodies cannot
/// lock other clients out.
const ALLOWANCE_BYTES: usize = 4 * 1024;
/// Timeout for receiving a whole body.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// Limits the bodies that are decompressed at once. Each needs a window of up to 16 MiB.
static DECOMPRESSING: Semaphore = Semaphore::const_new(2);

/// One body's share of the memory budget.
struct BodyReservation(Charge);

impl BodyReservation {
    /// Grows the reservation to `bytes` in total. It never shrinks.
    fn grow(&mut self, bytes: usize) -> Result<(), ApiError> {
        let fits = self.0.try_grow(bytes.saturating_sub(ALLOWANCE_BYTES));
        if fits { Ok(()) } else { Err(ApiError::unavailable()) }
    }
}

/// The content type of a body.
pub(super) enum BodyKind {
    Json,
    Form,
    Other,
}

impl BodyKind {
    fn from_headers(headers: &HeaderMap) -> Self {
        let media_type = headers
            .get(CONTENT_TYPE)
            .and_then(|value| value.to_str().ok())
            .map(|value| value.split(';').next().unwrap_or_default().trim().to_ascii_lowercase());
        match media_type.as_deref() {
            Some("application/json") => Self::Json,
            Some("application/x-www-form-urlencoded") => Self::Form,
            _ => Self::Other,
        }
    }
}

/// A received body, without its byte order mark.
pub(super) struct ReceivedBody {
    pub(super) kind: BodyKind,
    pub(super) encoding: &'static Encoding,
    /// Empty if the content type is not one that is parsed.
    pub(super) bytes: Vec<u8>,
    /// Released when the body is dropped.
    _reservation: BodyReservation,
}

/// Reads and decompresses the whole body.
pub(super) async fn read(app: &App, request: Request) -> Result<ReceivedBody, ApiError> {
    let (parts, body) = request.into_parts();
    let kind = BodyKind::from_headers(&parts.headers);
    let mut reservation = BodyReservation(shares::BODIES.charge(0));
    if matches!(kind, BodyKind::Other) {
        let (encoding, bytes) = (UTF_8, Vec::new());
        return Ok(ReceivedBody { kind, encoding, bytes, _reservation: reservation });
    }
    let coding = ContentCoding::from_headers(&parts.headers)?;
    let receiving = async {
        let bytes = collect(app, &parts.headers, body, &mut reservation).await?;
        match coding {
            Some(coding) if !bytes.is_empty() => decompress(app, coding, bytes, reservation).await,
            _ => Ok((bytes, reservation)),
        }
    };
    let timed_out =
        |_| ApiError::new(StatusCode::REQUEST_TIMEOUT, "请求体接收超时", "BODY_TIMEOUT");
    let (mut bytes, mut reservation) =
        timeout(BODY_TIMEOUT, receiving).await.map_err(timed_out)??;
    let (encoding, bom_len) = charset::of(&parts.headers, &bytes)?;
    bytes.drain(..bom_len);
    // The decoded text, which is held in addition to the bytes, may be three times as long.
    if encoding != UTF_8 {
        reservation.grow(4 * bytes.len())?;
    }
    Ok(ReceivedBody { kind, encoding, bytes, _reservation: reservation })
}

/// Reads the whole body up to the size limit, reserving memory for each chunk.
async fn collect(
    app: &App,
    headers: &HeaderMap,
    mut body: Body,
    reservation: &mut BodyReservation,
) -> Result<Vec<u8>, ApiError> {
    let max = app.settings.body_bytes_max;
    let content_length = headers
        .get(CONTENT_LENGTH)
        .and_then(|value| value.to_str().ok())
        .and_then(|value| value.parse::<u64>().ok());
    if content_length.is_some_and(|length| length > max as u64) {
        return Err(ApiError::too_large());
    }
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        // The client has disconnected or violated the protocol. Only in the latter case does it see this error.
        let frame = frame.map_err(|_| malformed())?;
        let Ok(chunk) = frame.into_data() else { continue };
        if bytes.len() + chunk.len() > max {
            return Err(ApiError::too_large());
        }
        reservation.grow(bytes.len() + chunk.len())?;
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

/// Decompresses on a blocking thread, because a large body takes a while.
async fn decompress(
    app: &App,
    coding: ContentCoding,
    compressed: Vec<u8>,
    mut reservation: BodyReservation,
) -> Result<(Vec<u8>, BodyReservation), ApiError> {
    let max = app.settings.body_bytes_max;
    let permit = DECOMPRESSING.acquire().await;
    let decompressing = spawn_blocking(move || {
        let _permit = permit;
        let bytes = coding
            .decompress(&compressed, max, |bytes| reservation.grow(compressed.len() + bytes))?;
        Ok((bytes, reservation))
    });
    decompressing.await.unwrap_or_else(|_| Err(malformed()))
}
