//! Webhook settings.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use hyper::Uri;
use url::Url;

use super::Secret;

/// Where webhooks are sent, and how they are signed.
#[derive(Clone, Debug, Default)]
pub struct WebhookSettings {
    /// The receiver. Its path or query may be secret.
    pub url: Option<Secret>,
    /// The signing secret.
    pub secret: Option<Secret>,
    /// The previous secret, which also signs during a rotation.
    pub previous_secret: Option<Secret>,
}

impl WebhookSettings {
    /// Returns the signing keys.
    pub fn keys(&self) -> impl Iterator<Item = Vec<u8>> {
        self.secret.iter().chain(&self.previous_secret).filter_map(|it| key(it.reveal()))
    }
}

/// Decodes a secret in the format of the Standard Webhooks specification.
pub(super) fn key(secret: &str) -> Option<Vec<u8>> {
    let key = BASE64_STANDARD.decode(secret.strip_prefix("whsec_").unwrap_or(secret)).ok()?;
    (24..=64).contains(&key.len()).then_some(key)
}

/// Returns a URL as a browser would request it, if requests can be sent to it.
pub(super) fn normalised_url(text: &str) -> Option<String> {
    let mut url = Url::parse(text).ok().filter(|_| text.contains("://"))?;
    url.set_fragment(None);
    let is_usable = matches!(url.scheme(), "http" | "https")
        && url.username().is_empty()
        && url.password().is_none()
        && url.port() != Some(0)
        && url.as_str().parse::<Uri>().is_ok();
    is_usable.then(|| url.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_is_read_as_a_browser_reads_it_or_refused() {
        for (text, url) in [
            ("http://host?key=abc", "http://host/?key=abc"),
            (
                "HTTPS://Bücher.example/züge?a=b c#top",
                "https://xn--bcher-kva.example/z%C3%BCge?a=b%20c",
            ),
            ("http://[::1]:3000/in", "http://[::1]:3000/in"),
        ] {
            assert_eq!(normalised_url(text).as_deref(), Some(url));
        }
        for text in [
            "host/in",
            "http:host",
            "ftp://host",
            "http://host:80800",
            "http://host:0",
            "http://a:b@host",
        ] {
            assert_eq!(normalised_url(text), None, "{text}");
        }
    }
}
