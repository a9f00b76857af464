//! The peer listen address, peer TLS, and the constraints that `PEERS` places on other settings.

use std::net::SocketAddr;
use std::path::Path;

use serverv2_base::certificates::PeerTlsMode;

use super::{Mode, SettingError, Settings};

/// Offset from `PORT` to the default peer port.
const PEER_PORT_OFFSET: u16 = 10_000;
/// Highest `PORT` for which the default peer port is valid.
pub(super) const MAX_PORT_WITH_PEER: u16 = u16::MAX - PEER_PORT_OFFSET;

pub(super) fn parse_tls_mode(text: &str) -> Option<PeerTlsMode> {
    match &*text.to_ascii_lowercase() {
        // YAML parses an unquoted `off` as `false`.
        "off" | "false" => Some(PeerTlsMode::Off),
        "prefer" => Some(PeerTlsMode::Prefer),
        "require" => Some(PeerTlsMode::Require),
        _ => None,
    }
}

impl Settings {
    /// Returns the directory of the certificates that peer connections use, if any, and their TLS mode.
    pub fn peer_encryption(&self) -> (Option<&Path>, PeerTlsMode) {
        match (self.peer_certs.as_deref(), self.peer_tls) {
            (_, Some(PeerTlsMode::Off)) => (None, PeerTlsMode::Off),
            (None, mode) => (None, mode.unwrap_or(PeerTlsMode::Prefer)),
            (dir, mode) => (dir, mode.unwrap_or(PeerTlsMode::Require)),
        }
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

/// Checks the constraints that `PEERS` places on other settings.
pub(super) fn check(settings: &Settings, problems: &mut Vec<SettingError>) {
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

/// Returns a warning for nodes on one host that do not authenticate each other.
pub(super) fn warning(settings: &Settings) -> Option<String> {
    let is_open = settings.cluster_secret.is_none() && settings.peer_encryption().0.is_none();
    (settings.mode == Mode::Run && settings.peers.len() > 1 && is_open).then(|| {
        "CLUSTER_SECRET is not set, so any user of this host can act as a node: stop all nodes, and set it".into()
    })
}
