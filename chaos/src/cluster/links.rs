//! Network links between nodes, and from nodes to Redis. Each direction of each pair can independently be blocked,
//! delayed, throttled or made lossy.
//!
//! With TCP *proxies*, blocked bytes are buffered. With *virtual interfaces*, packets are dropped, and the sender times
//! out and retransmits as on a real network.

pub(crate) mod proxies;
pub(crate) mod wires;

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use self::proxies::Proxies;
use self::wires::Wires;
use super::host::Host;
use crate::broken::Broken;
use crate::cluster::Mode;

/// An endpoint of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum End {
    /// The node at this index.
    Node(usize),
    Redis,
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(place) => write!(f, "{}", place + 1),
            Self::Redis => f.write_str("redis"),
        }
    }
}

/// A directed link between two endpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Way {
    pub(crate) from: End,
    pub(crate) to: End,
}

/// Faults applied to a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Condition {
    /// Whether traffic is blocked: buffered by proxies, or dropped.
    pub(crate) cut: bool,
    /// Added latency, plus a random amount of up to `jitter`.
    pub(crate) delay: Duration,
    pub(crate) jitter: Duration,
    /// Bandwidth limit.
    pub(crate) bytes_per_second: Option<u64>,
    /// Packet loss in percent. Ignored by proxies, which do not see packets.
    pub(crate) loss_percent: u8,
}

/// Network backend that implements the links.
pub(crate) trait Fabric: Send + Sync {
    fn host(&self, end: End) -> Host;
    fn address(&self, from: End, to: End) -> Result<String, Broken>;
    /// Returns the address at which every node can reach an endpoint.
    fn shared_address(&self, to: End) -> Result<String, Broken> {
        self.address(to, to)
    }
    /// Whether the source node of a connection to a shared address can be identified.
    fn knows_callers(&self) -> bool {
        true
    }
    fn set(&self, ways: &[Way], condition: Condition);
    fn heal(&self, ways: &[Way]);
    fn heal_all(&self) -> Result<(), Broken>;
    fn shut(&self, end: End, is_dead: bool);
    fn hindered(&self, ways: &[Way]) -> u64;
}

/// All links of a cluster. Dropping this removes them.
pub(crate) struct Links {
    fabric: Box<dyn Fabric>,
}

impl Links {
    /// Creates links between all nodes, and from each node to Redis. `targets` gives each endpoint's port.
    pub(crate) fn between(mode: Mode, targets: &[(End, u16)]) -> Result<Self, Broken> {
        Ok(match mode {
            Mode::Proxy => Self { fabric: Box::new(Proxies::between(targets)?) },
            Mode::Netns => Self { fabric: Box::new(Wires::between(targets)?) },
            Mode::Compose => return Err(Broken::new("create links", "containers use their own network")),
        })
    }

    /// Wraps an existing network backend.
    pub(super) fn of(fabric: impl Fabric + 'static) -> Self {
        Self { fabric: Box::new(fabric) }
    }

    /// Returns the environment in which an endpoint's process must run.
    pub(crate) fn host(&self, end: End) -> Host {
        self.fabric.host(end)
    }

    /// Returns the address at which one endpoint reaches another.
    pub(crate) fn address(&self, from: End, to: End) -> Result<String, Broken> {
        self.fabric.address(from, to)
    }

    /// Returns the address at which every node can reach an endpoint, for use in the membership.
    pub(crate) fn shared_address(&self, to: End) -> Result<String, Broken> {
        self.fabric.shared_address(to)
    }

    /// Whether link faults also affect connections to a shared address.
    pub(crate) fn knows_callers(&self) -> bool {
        self.fabric.knows_callers()
    }

    /// Applies a condition to the given links.
    pub(crate) fn set(&self, ways: impl IntoIterator<Item = Way>, condition: Condition) {
        self.fabric.set(&ways.into_iter().collect::<Vec<_>>(), condition);
    }

    /// Removes all faults from the given links.
    pub(crate) fn heal(&self, ways: impl IntoIterator<Item = Way>) {
        self.fabric.heal(&ways.into_iter().collect::<Vec<_>>());
    }

    /// Removes all link faults. Returns an error if any earlier change failed, because it is then unknown which faults
    /// were injected.
    pub(crate) fn heal_all(&self) -> Result<(), Broken> {
        self.fabric.heal_all()
    }

    /// Sets whether an endpoint's port refuses connections, as a dead process's port does.
    pub(crate) fn shut(&self, end: End, is_dead: bool) {
        self.fabric.shut(end, is_dead);
    }

    /// Returns the total bytes or packets that were blocked, delayed, throttled or dropped on the given links.
    pub(crate) fn hindered(&self, ways: &[Way]) -> u64 {
        self.fabric.hindered(ways)
    }
}

/// Returns the links in both directions between two endpoints.
pub(crate) fn both(a: End, b: End) -> [Way; 2] {
    [Way { from: a, to: b }, Way { from: b, to: a }]
}
