//! Settings of traces, under the names that all programs with OpenTelemetry have.

use hyper::Uri;
use hyper::header::{HeaderName, HeaderValue};

use super::Secret;
use super::setting::NotAllowed;

/// Everything about traces.
#[derive(Clone, Debug, Default)]
pub struct TraceSettings {
    /// The collector; traces go to `/v1/traces` there.
    pub endpoint: Option<Uri>,
    /// The same for traces alone, with its whole path.
    pub traces_endpoint: Option<Uri>,
    /// `name=value` between commas.
    pub headers: Option<Secret>,
    /// What the service is called.
    pub service: Option<String>,
    /// Further `name=value`.
    pub resource: Vec<(String, String)>,
    /// Which requests are traced.
    pub sampler: Sampler,
    /// What the sampler is told.
    pub ratio: Option<f64>,
    /// Whether there are none, whatever else is set.
    pub disabled: bool,
}

/// A way to choose requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Sampler {
    /// All of them.
    #[default]
    All,
    /// None.
    Nothing,
    /// A part of them.
    Part,
}

impl Sampler {
    /// By its name in OpenTelemetry. An event has no parent, so what those go by counts.
    pub(super) fn parse(text: &str) -> Option<Self> {
        match text.strip_prefix("parentbased_").unwrap_or(text) {
            "always_on" => Some(Self::All),
            "always_off" => Some(Self::Nothing),
            "traceidratio" => Some(Self::Part),
            _ => None,
        }
    }
}

impl TraceSettings {
    /// Where they are sent, with which headers; `None`: nowhere.
    pub fn collector(&self) -> Option<(Uri, Vec<(HeaderName, HeaderValue)>)> {
        if self.disabled || self.sampler == Sampler::Nothing {
            return None;
        }
        let address = match (&self.traces_endpoint, &self.endpoint) {
            (Some(own), _) => own.clone(),
            // The whole path is given where only its beginning is asked for, too.
            (None, Some(all)) => {
                let all = all.to_string();
                let all = all.trim_end_matches('/').trim_end_matches("/v1/traces");
                let text = format!("{all}/v1/traces");
                text.parse().ok()?
            }
            (None, None) => return None,
        };
        let headers = self.headers.iter().flat_map(|it| headers(it.reveal()).unwrap_or_default());
        Some((address, headers.collect()))
    }

    /// How large a part of the requests is traced.
    pub fn ratio(&self) -> f64 {
        if self.sampler == Sampler::Part { self.ratio.unwrap_or(1.0) } else { 1.0 }
    }

    /// What the service is called.
    pub fn service_name(&self) -> &str {
        self.service.as_deref().unwrap_or("serverv2")
    }
}

/// An address with a host.
pub(super) fn address(text: &str) -> Option<Uri> {
    let address: Uri = text.parse().ok()?;
    let is_http = matches!(address.scheme_str(), Some("http" | "https"));
    (is_http && address.host().is_some_and(|host| !host.is_empty())).then_some(address)
}

/// `name=value,name=value`, the values encoded as in addresses.
pub(super) fn headers(text: &str) -> Option<Vec<(HeaderName, HeaderValue)>> {
    let header = |part: &str| {
        let (name, value) = pair(part)?;
        Some((name.parse().ok()?, HeaderValue::from_str(&value).ok()?))
    };
    text.split(',').filter(|part| !part.trim().is_empty()).map(header).collect()
}

/// The same of attributes.
pub(super) fn attributes(parts: &[&str]) -> Result<Vec<(String, String)>, NotAllowed> {
    parts.iter().map(|part| pair(part).ok_or_else(|| NotAllowed::part(part))).collect()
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
    fn traces_go_where_the_usual_variables_say() {
        let to = |endpoint: &str, own: Option<&str>| {
            let settings = TraceSettings {
                endpoint: address(endpoint),
                traces_endpoint: own.and_then(address),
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
    fn samplers_have_their_names_in_opentelemetry() {
        for (name, sampler) in [
            ("always_on", Some(Sampler::All)),
            ("parentbased_always_on", Some(Sampler::All)),
            ("always_off", Some(Sampler::Nothing)),
            ("parentbased_traceidratio", Some(Sampler::Part)),
            ("jaeger_remote", None),
        ] {
            assert_eq!(Sampler::parse(name), sampler, "{name}");
        }
    }
}
