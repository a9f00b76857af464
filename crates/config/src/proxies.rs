//! Settings for the proxies in front of the server, and for how they report a client's IP address.

use std::net::IpAddr;

use serverv2_machine::Network;

use super::{SettingError, Settings};

/// Maximum length of the name in `CLIENT_IP_HEADER`.
const HEADER_LEN_MAX: usize = 64;

/// The trusted proxies, and how they report a client's IP address.
#[derive(Clone, Debug, Default)]
pub struct TrustedProxies {
    /// The proxies' addresses.
    pub networks: Vec<Network>,
    /// The only header that carries the client's address, in lower case. If `None`, the common headers must agree.
    pub header: Option<String>,
    /// Whether the proxies' connections start with a PROXY protocol header.
    pub protocol: ProxyProtocol,
}

impl TrustedProxies {
    /// Returns whether this is the address of a trusted proxy.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.networks.iter().any(|network| network.contains(address))
    }
}

/// Whether a trusted proxy's connections start with a PROXY protocol header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ProxyProtocol {
    /// The header is read if it is there.
    #[default]
    Detect,
    /// A connection without the header is closed.
    Require,
    /// The header is never read.
    Off,
}

impl ProxyProtocol {
    pub(super) fn parse(text: &str) -> Option<Self> {
        match &*text.to_ascii_lowercase() {
            "detect" => Some(Self::Detect),
            "require" => Some(Self::Require),
            "off" => Some(Self::Off),
            _ => None,
        }
    }
}

/// Parses the name of one HTTP header, and converts it to lower case.
pub(super) fn header_name(text: &str) -> Option<String> {
    let is_valid = (1..=HEADER_LEN_MAX).contains(&text.len())
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_'));
    is_valid.then(|| text.to_ascii_lowercase())
}

/// Checks that the PROXY protocol is only required if there are proxies to require it of.
pub(super) fn check(settings: &Settings, problems: &mut Vec<SettingError>) {
    let proxies = &settings.auth.trusted_proxies;
    if proxies.protocol == ProxyProtocol::Require && proxies.networks.is_empty() {
        problems.push(SettingError::text(
            "PROXY_PROTOCOL is \"require\", but TRUST_PROXY is not set: list the addresses of the load balancer \
             there"
                .into(),
        ));
    }
}

/// Returns a warning if `CLIENT_IP_HEADER` has no effect.
pub(super) fn warning(proxies: &TrustedProxies) -> Option<String> {
    (proxies.header.is_some() && proxies.networks.is_empty())
        .then(|| "CLIENT_IP_HEADER is ignored because TRUST_PROXY is not set".to_owned())
}
