//! Webhook settings.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use hyper::Uri;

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

pub(super) fn is_url(text: &str) -> bool {
    text.parse::<Uri>().is_ok_and(|url| {
        matches!(url.scheme_str(), Some("http" | "https"))
            && url.authority().is_some_and(|it| !it.host().is_empty() && !it.as_str().contains('@'))
    })
}
