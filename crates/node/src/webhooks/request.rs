//! The request and the signature of a webhook, as the Standard Webhooks specification defines them.

use std::time::{Duration, SystemTime};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use hmac::{Hmac, KeyInit as _, Mac as _};
use http_body_util::Full;
use hyper::header::{CONNECTION, CONTENT_TYPE, RETRY_AFTER, USER_AGENT};
use hyper::{HeaderMap, Request, StatusCode, Uri};
use serverv2_base::system::random::wall_ms;
use serverv2_base::text::secret::hide;
use serverv2_config::{TraceSettings, WebhookSettings};
use serverv2_machine::Digest;
use sha2::{Digest as _, Sha256};
use tokio::time::timeout;

pub(crate) use super::event::Event;
use crate::outbound::{HttpClient, SendError, read_body};

/// Time that the receiver has for the head of its response, and then for the body, which is ignored.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
const BODY_TIMEOUT: Duration = Duration::from_millis(250);
/// A longer `Retry-After` is shortened.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(24 * 3_600);

/// A failed attempt.
#[derive(Clone, Debug, Default)]
pub(crate) struct Failure {
    /// It has no part of the URL, because some services put the token into the host name.
    pub(crate) reason: String,
    pub(super) status: Option<StatusCode>,
    /// The delay that the receiver has asked for.
    pub(super) retry_after: Duration,
}

impl Failure {
    pub(super) fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), ..Self::default() }
    }

    /// Whether the specification asks the sender to slow down.
    pub(super) fn is_overload(&self) -> bool {
        self.status.is_some_and(|status| matches!(status.as_u16(), 429 | 502..=504))
    }
}

/// Reads `Retry-After`, which has seconds or a date.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    let until_date =
        || httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).ok();
    Some(text.parse().ok().map(Duration::from_secs).or_else(until_date)?.min(RETRY_AFTER_MAX))
}

/// The operator's endpoint.
pub(crate) struct Receiver {
    url: Uri,
    keys: Vec<Hmac<Sha256>>,
    client: HttpClient,
}

impl Receiver {
    pub(crate) fn new(settings: &WebhookSettings) -> Option<Self> {
        let keys = settings.keys().filter_map(|key| Hmac::new_from_slice(&key).ok()).collect();
        let url = settings.url.as_ref()?.reveal().parse().ok()?;
        Some(Self {
            url,
            keys,
            client: HttpClient::new(TraceSettings::default(), RESPONSE_TIMEOUT),
        })
    }

    /// Returns what the cluster stores in place of the URL.
    pub(crate) fn digest(&self) -> Digest {
        Digest(Sha256::digest(self.url.to_string()).into())
    }

    /// Sends one request.
    pub(crate) async fn send(&self, event: Event) -> Result<(), Failure> {
        let sent = self.post(&event.id, event.body).await;
        // Connection and certificate errors quote the host.
        let host = self.url.host().map(|it| it.trim_matches(['[', ']']));
        let (status, retry_after) =
            sent.map_err(|error| Failure::new(hide(&error.to_string(), host)))?;
        if status.is_success() {
            return Ok(());
        }
        let hint = if status.is_redirection() { "; redirects are not followed" } else { "" };
        let reason = format!("the response was {status}{hint}");
        Err(Failure { reason, status: Some(status), retry_after })
    }

    async fn post(&self, id: &str, body: String) -> Result<(StatusCode, Duration), SendError> {
        let timestamp = wall_ms() / 1_000;
        let signed = format!("{id}.{timestamp}.{body}");
        let sign = |key: &Hmac<Sha256>| {
            let signature = key.clone().chain_update(&signed).finalize().into_bytes();
            format!("v1,{}", BASE64_STANDARD.encode(signature))
        };
        let request = Request::post(&self.url)
            // A receiver that serves one connection at a time would keep all other battles waiting.
            .header(CONNECTION, "close")
            .header(CONTENT_TYPE, "application/json")
            .header(USER_AGENT, concat!("ServerV2/", env!("CARGO_PKG_VERSION")))
            .header("webhook-id", id)
            .header("webhook-timestamp", timestamp)
            .header("webhook-signature", self.keys.iter().map(sign).collect::<Vec<_>>().join(" "))
            .body(Full::from(body))?;
        let response = timeout(RESPONSE_TIMEOUT, self.client.request(request)).await;
        let seconds = RESPONSE_TIMEOUT.as_secs();
        let response = response.map_err(|_| format!("no response within {seconds} s"))??;
        let head = (response.status(), retry_after(response.headers()).unwrap_or_default());
        let _ = timeout(BODY_TIMEOUT, read_body(response)).await;
        Ok(head)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_read_as_seconds_or_a_date_and_bounded() {
        let read =
            |text: &str| retry_after(&HeaderMap::from_iter([(RETRY_AFTER, text.parse().unwrap())]));
        assert_eq!(read(" 120 "), Some(Duration::from_secs(120)));
        assert_eq!(read("999999999999"), Some(RETRY_AFTER_MAX));
        assert_eq!(read("Fri, 31 Dec 9999 23:59:59 GMT"), Some(RETRY_AFTER_MAX));
        assert_eq!(
            (read("Sun, 06 Nov 1994 08:49:37 GMT"), read("soon"), read("-1")),
            (None, None, None)
        );
    }
}
