//! Tracing settings, under the standard OpenTelemetry variable names.

use hyper::Uri;
use hyper::header::{HeaderName, HeaderValue};

use super::Secret;
use super::setting::InvalidValue;

/// Tracing settings.
#[derive(Clone, Debug, Default)]
pub struct TraceSettings {
    /// Base URL of the collector. Traces are sent to its `/v1/traces`.
    pub endpoint: Option<Uri>,
    /// Full URL for traces. Overrides `endpoint`.
    pub traces_endpoint: Option<Uri>,
    /// Request headers, as comma-separated `name=value` pairs.
    pub headers: Option<Secret>,
    /// The service name.
    pub service: Option<String>,
    /// Additional resource attributes.
    pub resource: Vec<(String, String)>,
    /// The sampler that selects the requests to trace.
    pub sampler: Sampler,
    /// The sampler's argument: the fraction of requests to trace.
    pub ratio: Option<f64>,
    /// Whether tracing is disabled, regardless of the other settings.
    pub disabled: bool,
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
        match text.strip_prefix("parentbased_").unwrap_or(text) {
            "always_on" => Some(Self::AlwaysOn),
            "always_off" => Some(Self::AlwaysOff),
            "traceidratio" => Some(Self::Ratio),
            _ => None,
        }
    }
}

impl TraceSettings {
    /// Returns the URL to send traces to and the request headers, or `None` if tracing is disabled.
    pub fn collector(&self) -> Option<(Uri, Vec<(HeaderName, HeaderValue)>)> {
        if self.disabled || self.sampler == Sampler::AlwaysOff {
            return None;
        }
        let address = match (&self.traces_endpoint, &self.endpoint) {
            (Some(traces_url), _) => traces_url.clone(),
            // Tolerate a base URL that already ends in `/v1/traces`.
            (None, Some(base)) => {
                let base = base.to_string();
                let base = base.trim_end_matches('/').trim_end_matches("/v1/traces");
                let text = format!("{base}/v1/traces");
                text.parse().ok()?
            }
            (None, None) => return None,
        };
        let headers = self.headers.iter().flat_map(|it| headers(it.reveal()).unwrap_or_default());
        Some((address, headers.collect()))
    }

    /// Returns the fraction of requests to trace.
    pub fn ratio(&self) -> f64 {
        if self.sampler == Sampler::Ratio { self.ratio.unwrap_or(1.0) } else { 1.0 }
    }

    /// Returns the service name.
    pub fn service_name(&self) -> &str {
        self.service.as_deref().unwrap_or("serverv2")
    }
}

/// Parses an HTTP or HTTPS URL that has a host.
pub(super) fn address(text: &str) -> Option<Uri> {
    let address: Uri = text.parse().ok()?;
    let is_http = matches!(address.scheme_str(), Some("http" | "https"));
    (is_http && address.host().is_some_and(|host| !host.is_empty())).then_some(address)
}

/// Parses `name=value,name=value` with percent-encoded values.
pub(super) fn headers(text: &str) -> Option<Vec<(HeaderName, HeaderValue)>> {
    let header = |part: &str| {
        let (name, value) = pair(part)?;
        Some((name.parse().ok()?, HeaderValue::from_str(&value).ok()?))
    };
    text.split(',').filter(|part| !part.trim().is_empty()).map(header).collect()
}

/// Parses resource attributes, given as `name=value` with percent-encoded values.
pub(super) fn attributes(parts: &[&str]) -> Result<Vec<(String, String)>, InvalidValue> {
    parts.iter().map(|part| pair(part).ok_or_else(|| InvalidValue::part(part))).collect()
}

fn pair(part: &str) -> Option<(String, String)> {
    let (name, value) = part.split_once('=')?;
    let value = percent_encoding::percent_decode_str(value.trim()).decode_utf8().ok()?;
    (!name.trim().is_empty()).then(|| (name.trim().to_owned(), value.into_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn collector_url_follows_otel_variables() {
        let to = |endpoint: &str, traces_url: Option<&str>| {
            let settings = TraceSettings {
                endpoint: address(endpoint),
                traces_endpoint: traces_url.and_then(address),
                headers: Some(Secret::new("api-key=a%20b, x=1")),
                ..TraceSettings::default()
            };
            settings.collector().map(|(to, headers)| (to.to_string(), headers.len()))
        };
        let found = |text: &str| Some((text.to_owned(), 2));
        assert_eq!(to("http://c:4318", None), found("http://c:4318/v1/traces"));
        assert_eq!(to("http://c:4318/otel/", None), found("http://c:4318/otel/v1/traces"));
        assert_eq!(to("http://c:4318/v1/traces", None), found("http://c:4318/v1/traces"));
        assert_eq!(to("http://c:4318", Some("https://d/x")), found("https://d/x"));
        assert_eq!(to("c:4318", None), None);
        assert_eq!(headers("api-key=a%20b").unwrap()[0].1, "a b");
        assert!(headers("no value").is_none());
    }

    #[test]
    fn samplers_parse_from_opentelemetry_names() {
        for (name, sampler) in [
            ("always_on", Some(Sampler::AlwaysOn)),
            ("parentbased_always_on", Some(Sampler::AlwaysOn)),
            ("always_off", Some(Sampler::AlwaysOff)),
            ("parentbased_traceidratio", Some(Sampler::Ratio)),
            ("jaeger_remote", None),
        ] {
            assert_eq!(Sampler::parse(name), sampler, "{name}");
        }
    }
}
