//! Network links between nodes, and from nodes to Redis. Each direction of each pair can independently be blocked,
//! delayed, throttled or made lossy.
//!
//! With TCP *proxies*, blocked bytes are buffered. With *virtual interfaces*, packets are dropped, and the sender times
//! out and retransmits as on a real network.

pub(crate) mod proxies;
pub(crate) mod veth;

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use self::proxies::Proxies;
use self::veth::VethNetwork;
use super::host::Host;
use crate::cluster::NetworkMode;
use crate::error::HarnessError;

/// An endpoint of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Endpoint {
    /// The node at this index.
    Node(usize),
    Redis,
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(index) => write!(f, "{}", index + 1),
            Self::Redis => f.write_str("redis"),
        }
    }
}

/// A directed link between two endpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Link {
    pub(crate) from: Endpoint,
    pub(crate) to: Endpoint,
}

/// Faults applied to a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LinkCondition {
    /// Whether traffic is blocked: buffered by proxies, or dropped.
    pub(crate) blocked: bool,
    /// Whether both directions of the connections that the link's source has opened are blocked. Only for proxies.
    pub(crate) blocks_calls: bool,
    /// Added latency, plus a random amount of up to `jitter`.
    pub(crate) delay: Duration,
    pub(crate) jitter: Duration,
    /// Bandwidth limit.
    pub(crate) bytes_per_second: Option<u64>,
    /// Packet loss in percent. Ignored by proxies, which do not see packets.
    pub(crate) loss_percent: u8,
}

/// Network backend that implements the links.
pub(crate) trait NetworkBackend: Send + Sync {
    fn host(&self, end: Endpoint) -> Host;
    fn address(&self, from: Endpoint, to: Endpoint) -> Result<String, HarnessError>;
    /// Returns the address at which every node can reach an endpoint.
    fn shared_address(&self, to: Endpoint) -> Result<String, HarnessError> {
        self.address(to, to)
    }
    /// Whether the source node of a connection to a shared address can be identified.
    fn identifies_sources(&self) -> bool {
        true
    }
    fn set(&self, links: &[Link], condition: LinkCondition);
    fn heal(&self, links: &[Link]);
    fn heal_all(&self) -> Result<(), HarnessError>;
    fn set_refusing(&self, end: Endpoint, is_dead: bool);
    fn affected_traffic(&self, links: &[Link]) -> u64;
}

/// All links of a cluster. Dropping this removes them.
pub(crate) struct Links {
    backend: Box<dyn NetworkBackend>,
}

impl Links {
    /// Creates links between all nodes, and from each node to Redis. `targets` gives each endpoint's port.
    pub(crate) fn between(
        mode: NetworkMode,
        targets: &[(Endpoint, u16)],
    ) -> Result<Self, HarnessError> {
        Ok(match mode {
            NetworkMode::Proxy => Self { backend: Box::new(Proxies::between(targets)?) },
            NetworkMode::Netns => Self { backend: Box::new(VethNetwork::between(targets)?) },
            NetworkMode::Compose => {
                return Err(HarnessError::new("create links", "containers use their own network"));
            }
        })
    }

    /// Wraps an existing network backend.
    pub(super) fn from_backend(backend: impl NetworkBackend + 'static) -> Self {
        Self { backend: Box::new(backend) }
    }

    /// Returns the environment in which an endpoint's process must run.
    pub(crate) fn host(&self, end: Endpoint) -> Host {
        self.backend.host(end)
    }

    /// Returns the address at which one endpoint reaches another.
    pub(crate) fn address(&self, from: Endpoint, to: Endpoint) -> Result<String, HarnessError> {
        self.backend.address(from, to)
    }

    /// Returns the address at which every node can reach an endpoint, for use in the membership.
    pub(crate) fn shared_address(&self, to: Endpoint) -> Result<String, HarnessError> {
        self.backend.shared_address(to)
    }

    /// Whether link faults also affect connections to a shared address.
    pub(crate) fn identifies_sources(&self) -> bool {
        self.backend.identifies_sources()
    }

    /// Applies a condition to the given links.
    pub(crate) fn set(&self, links: impl IntoIterator<Item = Link>, condition: LinkCondition) {
        self.backend.set(&links.into_iter().collect::<Vec<_>>(), condition);
    }

    /// Removes all faults from the given links.
    pub(crate) fn heal(&self, links: impl IntoIterator<Item = Link>) {
        self.backend.heal(&links.into_iter().collect::<Vec<_>>());
    }

    /// Removes all link faults. Returns an error if any earlier change failed, because it is then unknown which faults
    /// were injected.
    pub(crate) fn heal_all(&self) -> Result<(), HarnessError> {
        self.backend.heal_all()
    }

    /// Sets whether an endpoint's port refuses connections, as a dead process's port does.
    pub(crate) fn set_refusing(&self, end: Endpoint, is_dead: bool) {
        self.backend.set_refusing(end, is_dead);
    }

    /// Returns the total bytes or packets that were blocked, delayed, throttled or dropped on the given links.
    pub(crate) fn affected_traffic(&self, links: &[Link]) -> u64 {
        self.backend.affected_traffic(links)
    }
}

/// Returns the links in both directions between two endpoints.
pub(crate) fn both_directions(a: Endpoint, b: Endpoint) -> [Link; 2] {
    [Link { from: a, to: b }, Link { from: b, to: a }]
}
