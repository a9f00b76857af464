//! Tracing settings, under the standard OpenTelemetry variable names.

use std::path::PathBuf;
use std::time::Duration;

use hyper::header::{HeaderName, HeaderValue};
use hyper::{HeaderMap, Uri};

use super::setting::InvalidValue;
use super::{Secret, Sources, normalise};

/// The specification's default URL. It applies only if `OTEL_TRACES_EXPORTER` asks for OTLP.
const DEFAULT_URL: &str = "http://localhost:4318/v1/traces";
/// The largest number that the specification requires a setting to accept.
pub(super) const NUMBER_MAX: u64 = i32::MAX as u64;
/// Variables that name a declarative configuration file.
const CONFIG_FILES: [&str; 2] = ["OTEL_CONFIG_FILE", "OTEL_EXPERIMENTAL_CONFIG_FILE"];

/// Tracing settings.
#[derive(Clone, Debug, Default)]
pub struct TraceSettings {
    /// Whether tracing is disabled, regardless of the other settings.
    pub disabled: bool,
    /// Whether `OTEL_TRACES_EXPORTER` selects OTLP, if it is set.
    pub otlp: Option<bool>,
    /// Base URL of the collector. Traces are sent to its `/v1/traces`.
    pub endpoint: Option<Uri>,
    /// Full URL for traces. Overrides `endpoint`.
    pub traces_endpoint: Option<Uri>,
    /// Request headers, as comma-separated `name=value` pairs.
    pub headers: Option<Secret>,
    /// Whether to send protobuf instead of JSON.
    pub protobuf: bool,
    /// Whether to compress requests.
    pub gzip: bool,
    /// The exporter's timeout for a batch, in milliseconds. 0 means no limit.
    pub exporter_timeout_ms: u64,
    /// The batch processor's timeout for a batch, in milliseconds. 0 means no limit.
    pub processor_timeout_ms: u64,
    /// File of the certificates to trust instead of the default ones.
    pub certificate: Option<PathBuf>,
    /// File of the client's certificate chain.
    pub client_certificate: Option<PathBuf>,
    /// File of the client's private key.
    pub client_key: Option<PathBuf>,
    /// The service name. Overrides `service.name` in `resource`.
    pub service: Option<String>,
    /// Additional resource attributes.
    pub resource: Vec<(String, String)>,
    /// The sampler that selects the requests to trace.
    pub sampler: Sampler,
    /// The sampler's argument: the fraction of requests to trace.
    pub ratio: Option<f64>,
    /// Interval between exports.
    pub schedule_delay: Duration,
    /// Maximum number of spans that wait for export.
    pub queue_size: usize,
    /// Maximum number of spans in one request.
    pub batch_size: usize,
    /// Maximum number of attributes of a span.
    pub attributes_max: usize,
    /// Maximum length of a span attribute's value, in characters.
    pub attribute_length_max: Option<usize>,
}

/// Strategy for selecting the requests to trace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Sampler {
    /// Trace all requests.
    #[default]
    AlwaysOn,
    /// Trace no requests.
    AlwaysOff,
    /// Trace a fraction of the requests.
    Ratio,
}

impl Sampler {
    /// Parses an OpenTelemetry sampler name. Events have no parent span, so a `parentbased_` sampler behaves like its
    /// root sampler.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let text = text.to_ascii_lowercase();
        match text.strip_prefix("parentbased_").unwrap_or(&text) {
            "always_on" => Some(Self::AlwaysOn),
            "always_off" => Some(Self::AlwaysOff),
            "traceidratio" => Some(Self::Ratio),
            _ => None,
        }
    }
}

impl TraceSettings {
    /// Returns the URL to send traces to, or `None` if tracing is disabled.
    pub fn url(&self) -> Option<Uri> {
        if self.disabled || self.otlp == Some(false) || self.sampler == Sampler::AlwaysOff {
            return None;
        }
        match (&self.traces_endpoint, &self.endpoint) {
            (Some(url), _) => Some(url.clone()),
            // Tolerate a base URL that already ends in `/v1/traces`.
            (None, Some(base)) => {
                let text = base.to_string();
                let (base, query) = text.split_at(text.find('?').unwrap_or(text.len()));
                let base = base.trim_end_matches('/').trim_end_matches("/v1/traces");
                format!("{base}/v1/traces{query}").parse().ok()
            }
            (None, None) => self.otlp.map(|_| Uri::from_static(DEFAULT_URL)),
        }
    }

    /// Returns the headers to send with each request.
    pub fn headers(&self) -> HeaderMap {
        self.headers.as_ref().and_then(|it| headers(it.reveal())).unwrap_or_default()
    }

    /// Returns the fraction of requests to trace.
    pub fn ratio(&self) -> f64 {
        if self.sampler == Sampler::Ratio { self.ratio.unwrap_or(1.0) } else { 1.0 }
    }

    /// Returns the time limit for exporting one batch, including retries.
    pub fn timeout(&self) -> Duration {
        let limits = [self.exporter_timeout_ms, self.processor_timeout_ms];
        Duration::from_millis(limits.into_iter().filter(|ms| *ms > 0).min().unwrap_or(NUMBER_MAX))
    }

    /// Returns a warning for each problem with the tracing settings, given the errors of their `invalid` values.
    pub(super) fn warnings(&self, invalid: Vec<String>, sources: &Sources<'_>) -> Vec<String> {
        if self.disabled {
            return Vec::new();
        }
        let mut warnings: Vec<String> =
            invalid.into_iter().map(|error| format!("{error}; it is ignored")).collect();
        if self.client_certificate.is_some() != self.client_key.is_some() {
            warnings.push(
                "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and OTEL_EXPORTER_OTLP_CLIENT_KEY go together: set both; \
                 one alone is ignored"
                    .into(),
            );
        }
        for name in CONFIG_FILES {
            if (sources.env)(name).is_some_and(|path| !path.is_empty()) {
                warnings.push(format!("{name} is ignored: use the other OTEL_ variables instead"));
            }
        }
        warnings
    }
}

/// Parses an HTTP or HTTPS URL that has a host.
pub(super) fn address(text: &str) -> Option<Uri> {
    // `Uri` accepts a port that is out of range.
    url::Url::parse(text).ok()?;
    let address: Uri = text.parse().ok()?;
    let is_http = matches!(address.scheme_str(), Some("http" | "https"));
    (is_http && address.host().is_some_and(|host| !host.is_empty())).then_some(address)
}

/// Parses a choice between two keywords, in any case. Returns whether it is the second.
pub(super) fn choice(text: &str, keywords: [&str; 2]) -> Option<bool> {
    keywords.iter().position(|it| it.eq_ignore_ascii_case(text)).map(|at| at == 1)
}

/// Returns whether a list contains the keyword, in any case.
pub(super) fn contains(items: &[&str], keyword: &str) -> bool {
    items.iter().any(|it| it.eq_ignore_ascii_case(keyword))
}

/// Checks that a list contains only these keywords.
pub(super) fn only(items: &[&str], keywords: &[&str]) -> Result<(), InvalidValue> {
    let other = items.iter().find(|item| !contains(keywords, item));
    other.map_or(Ok(()), |item| Err(InvalidValue::part(item)))
}

/// Parses `name=value,name=value` with percent-encoded values.
pub(super) fn headers(text: &str) -> Option<HeaderMap> {
    let mut headers = HeaderMap::new();
    for (name, value) in pairs(text.split(','))? {
        let (name, value) = (name.parse::<HeaderName>().ok()?, HeaderValue::from_str(&value).ok()?);
        headers.try_append(name, value).ok()?;
    }
    Some(headers)
}

/// Parses resource attributes, given as `name=value` with percent-encoded values. They may be separated like any other
/// list, but a value can contain spaces and semicolons if only commas separate them.
pub(super) fn attributes(text: &str) -> Option<Vec<(String, String)>> {
    let list = normalise::trim_around_equals(text);
    pairs(normalise::split_list(&list).into_iter()).or_else(|| pairs(text.split(',')))
}

fn pairs<'a>(parts: impl Iterator<Item = &'a str>) -> Option<Vec<(String, String)>> {
    parts.filter(|part| !part.trim().is_empty()).map(pair).collect()
}

fn pair(part: &str) -> Option<(String, String)> {
    let decode = |text: &str| {
        let decoded = percent_encoding::percent_decode_str(text.trim()).decode_utf8();
        decoded.ok().map(|it| it.into_owned())
    };
    let (name, value) = part.split_once('=')?;
    Some((decode(name).filter(|name| !name.is_empty())?, decode(value)?))
}
