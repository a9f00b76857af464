//! The peer listen address, peer TLS, and the constraints that `PEERS` places on other settings.

use std::net::SocketAddr;
use std::path::Path;

use super::{Mode, SettingError, Settings};

/// Offset from `PORT` to the default peer port.
const PEER_PORT_OFFSET: u16 = 10_000;
/// Highest `PORT` for which the default peer port is valid.
pub(super) const MAX_PORT_WITH_PEER: u16 = u16::MAX - PEER_PORT_OFFSET;

/// TLS mode for connections between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerTlsMode {
    /// No TLS: the network is trusted.
    Off,
    /// TLS with every node that supports it.
    Prefer,
    /// TLS only.
    Require,
}

impl PeerTlsMode {
    pub(super) fn parse(text: &str) -> Option<Self> {
        match &*text.to_ascii_lowercase() {
            // YAML parses an unquoted `off` as `false`.
            "off" | "false" => Some(Self::Off),
            "prefer" => Some(Self::Prefer),
            "require" => Some(Self::Require),
            _ => None,
        }
    }
}

impl Settings {
    /// Returns the certificate directory and whether TLS is required, or `None` if peer connections use plaintext.
    pub fn peer_certificates(&self) -> Option<(&Path, bool)> {
        let tls_mode = self.peer_tls.unwrap_or(PeerTlsMode::Require);
        let dir = self.peer_certs.as_deref().filter(|_| tls_mode != PeerTlsMode::Off)?;
        Some((dir, tls_mode == PeerTlsMode::Require))
    }

    /// Returns whether peer traffic leaves this host unencrypted without an explicit `PEER_TLS=off`.
    pub fn has_unintended_plaintext_peers(&self) -> bool {
        !self.peers.is_empty()
            && !self.peer_address().ip().is_loopback()
            && self.peer_certs.is_none()
            && self.peer_tls.is_none()
    }

    /// Returns the socket address to listen on for peers.
    pub fn peer_address(&self) -> SocketAddr {
        let port = self.port.saturating_add(PEER_PORT_OFFSET);
        self.peer_bind.unwrap_or_else(|| SocketAddr::new(self.bind_host, port))
    }

    /// Returns whether other nodes may join when no peers are listed.
    pub fn is_joinable(&self) -> bool {
        let has_port = self.peer_bind.is_some() || self.port <= MAX_PORT_WITH_PEER;
        self.mode == Mode::Run && self.cluster_enabled && has_port
    }

    /// Returns the address at which peers reach this node if `PEERS` does not list it, or an empty string if it is
    /// unknown.
    pub fn advertised_peer_address(&self) -> String {
        let bound = self.peer_address();
        match (bound.ip().is_unspecified(), self.instance_host.as_str()) {
            (false, _) => bound.to_string(),
            (true, "localhost") => String::new(),
            (true, host) => format!("{host}:{}", bound.port()),
        }
    }
}

/// Checks the constraints that `PEERS` and `PEER_TLS` place on other settings.
pub(super) fn check(settings: &Settings, problems: &mut Vec<SettingError>) {
    if matches!(settings.peer_tls, Some(PeerTlsMode::Prefer | PeerTlsMode::Require))
        && settings.peer_certs.is_none()
    {
        problems.push(SettingError::text(
            "PEER_TLS is set: PEER_CERTS must also be set; `serverv2 certs` creates certificates"
                .into(),
        ));
    }
    if settings.peers.is_empty() {
        return;
    }
    let mut require = |holds: bool, text: &str| {
        if !holds {
            problems.push(SettingError::text(format!("PEERS is set: {text}")));
        }
    };
    require(settings.cluster_enabled, "CLUSTER_ENABLED must not be \"false\"");
    require(
        settings.peers.contains_key(&settings.node_id),
        "it must also list this node's NODE_ID",
    );
    let bound = settings.peer_bind.is_some() || (1..=MAX_PORT_WITH_PEER).contains(&settings.port);
    require(bound, "PEER_BIND must be set if PORT is 0 or above 55535");
    let peers_on_loopback = match settings.peer_bind {
        Some(bind) => bind.ip().is_loopback(),
        None => settings.bind_host.is_loopback(),
    };
    // In `run` mode this is already checked for every cluster.
    require(
        settings.mode == Mode::Run || settings.jwt_secret.is_some(),
        "JWT_SECRET must be set: all nodes must sign tokens with the same secret",
    );
    require(
        peers_on_loopback || settings.cluster_secret.is_some(),
        "CLUSTER_SECRET must be set to listen for peers on a non-loopback address",
    );
}
