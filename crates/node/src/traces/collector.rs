//! The HTTP client through which the OTLP exporter reaches the collector.

use std::io::Write as _;
use std::time::Instant;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http_body_util::Full;
use hyper::header::{CONTENT_ENCODING, CONTENT_TYPE, HeaderValue, USER_AGENT};
use hyper::{Request, Response, Uri};
use opentelemetry_http::{HttpClient, HttpError};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use parking_lot::Mutex;
use prost::Message as _;
use serde_json::Value as Json;
use serverv2_base::text::secret::hide;
use serverv2_config::TraceSettings;
use serverv2_raft::log_limited;
use tokio::runtime::Handle;

use crate::outbound;

/// Maximum number of characters of a response that are logged.
const EXCERPT_CHARS_MAX: usize = 200;

/// An OTLP collector endpoint.
#[derive(Debug)]
pub(super) struct Collector {
    /// The full URL, including the path.
    url: Uri,
    options: TraceSettings,
    client: outbound::HttpClient,
    /// Provides timers and I/O readiness. Requests run on the exporter's thread.
    runtime: Handle,
    /// The start of the current batch's first attempt.
    batch_started: Mutex<Instant>,
    /// The reason why the current batch's latest attempt failed.
    last_error: Mutex<Option<String>>,
}

impl Collector {
    pub(super) fn new(url: Uri, options: TraceSettings, runtime: Handle) -> Self {
        let batch_started = Mutex::new(Instant::now());
        let client = outbound::HttpClient::new(options.clone(), options.timeout());
        Self { url, options, client, runtime, batch_started, last_error: Mutex::new(None) }
    }

    /// Returns the URL without its credentials and query, which may be secret.
    pub(super) fn redacted_url(&self) -> String {
        redacted(&self.url)
    }

    /// Starts the timeout that all attempts to send the next batch share.
    pub(super) fn begin_batch(&self) {
        *self.batch_started.lock() = Instant::now();
        *self.last_error.lock() = None;
    }

    /// Returns the reason why the latest attempt to send the current batch failed.
    pub(super) fn last_error(&self) -> Option<String> {
        self.last_error.lock().clone()
    }

    /// Builds the request for the exporter's message. The headers come from the settings, because the exporter takes
    /// its own from the environment even if a flag overrides them.
    fn request(&self, message: &Request<Bytes>) -> Result<Request<Full<Bytes>>, HttpError> {
        let mut body = message.body().clone();
        let mut request = Request::post(&self.url);
        if let Some(agent) = message.headers().get(USER_AGENT) {
            request = request.header(USER_AGENT, agent);
        }
        if self.options.gzip {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
            encoder.write_all(&body)?;
            body = Bytes::from(encoder.finish()?);
            request = request.header(CONTENT_ENCODING, "gzip");
        }
        let mut request = request.body(Full::new(body))?;
        request.headers_mut().extend(self.options.headers());
        let format =
            if self.options.protobuf { "application/x-protobuf" } else { "application/json" };
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(format));
        Ok(request)
    }

    async fn exchange(&self, message: &Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        self.client.send(self.request(message)?).await
    }

    /// Makes one attempt, within the rest of the batch's timeout. Blocks the calling thread.
    fn attempt(&self, message: &Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let timeout = self.options.timeout();
        let left = timeout.saturating_sub(self.batch_started.lock().elapsed());
        let sent = self
            .runtime
            .block_on(async { tokio::time::timeout(left, Box::pin(self.exchange(message))).await });
        sent.map_err(|_| format!("no response within {} ms", timeout.as_millis()))?
    }

    /// Returns the printable start of a response body. Collectors and proxies quote the credentials that they reject.
    fn excerpt(&self, body: &[u8]) -> String {
        let text = String::from_utf8_lossy(body);
        let is_printable = |it: &char| !it.is_control() && *it != char::REPLACEMENT_CHARACTER;
        let text: String = text.chars().filter(is_printable).collect();
        let headers = self.options.headers();
        let values: Vec<_> =
            headers.values().map(|it| String::from_utf8_lossy(it.as_bytes())).collect();
        // A token may be quoted without its scheme, such as `Bearer`.
        let words = values.iter().flat_map(|value| value.split_whitespace());
        let words = words.chain(self.url.query().into_iter().flat_map(|query| query.split('&')));
        hide(&text, words).chars().take(EXCERPT_CHARS_MAX).collect()
    }

    /// Returns the number of rejected spans and the collector's explanation, from a successful response.
    fn partial_success(&self, body: &[u8]) -> Option<(i64, String)> {
        if self.options.protobuf {
            let partial = ExportTraceServiceResponse::decode(body).ok()?.partial_success?;
            return Some((partial.rejected_spans, partial.error_message));
        }
        let response: Json = serde_json::from_slice(body).ok()?;
        let partial = response.get("partialSuccess")?;
        // OTLP allows a 64-bit integer as a number or as a string.
        let count = &partial["rejectedSpans"];
        let count = count.as_i64().or_else(|| count.as_str()?.parse().ok());
        Some((count.unwrap_or(0), partial["errorMessage"].as_str().unwrap_or_default().to_owned()))
    }
}

/// Returns the URL without its credentials and query, which may be secret.
pub(super) fn redacted(url: &Uri) -> String {
    let scheme = url.scheme_str().unwrap_or_default();
    format!("{scheme}://{}{}", outbound::host_and_port(url), url.path())
}

#[async_trait::async_trait]
impl HttpClient for Collector {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let result = self.attempt(&request);
        match &result {
            Ok(response) if response.status().is_success() => {
                let (rejected, reason) = self.partial_success(response.body()).unwrap_or_default();
                if rejected > 0 || !reason.is_empty() {
                    let reason = self.excerpt(reason.as_bytes());
                    log_limited!(warn, ""; rejected, %reason, "the collector rejected spans or sent a warning");
                }
            }
            Ok(response) => {
                // An error may quote the credentials in any encoding.
                let is_safe = self.options.headers().is_empty() && self.url.query().is_none();
                let body = is_safe.then(|| format!(": {}", self.excerpt(response.body())));
                let (status, body) = (response.status(), body.unwrap_or_default());
                let error = format!("the collector responded with {status}{body}");
                *self.last_error.lock() = Some(error);
            }
            Err(error) => *self.last_error.lock() = Some(error.to_string()),
        }
        result
    }
}
