//! Version negotiation between nodes that run different builds.
//!
//! The client's first message on each connection states its range of peer protocols and its highest feature level
//! ([`serverv2_machine::LATEST_LEVEL`]), and the server responds with its own.
//!
//! Two nodes are compatible if they share a protocol and both support the active feature level, without which a node
//! could not read the Raft log.

use serde::{Deserialize, Serialize};
use serverv2_machine::Entry;

/// Oldest peer protocol that this build supports: the newest of the previous release.
pub const PROTOCOL_MIN: u32 = 4;
/// Newest peer protocol that this build supports. Increment it for each new message that is sent unsolicited.
pub const PROTOCOL_MAX: u32 = 4;

/// The protocols and feature level that a build supports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SupportedVersions {
    /// Oldest supported peer protocol.
    pub(crate) protocol_min: u32,
    /// Newest supported peer protocol.
    pub(crate) protocol_max: u32,
    /// Highest supported feature level.
    pub(crate) level: u32,
    /// Human-readable build version.
    pub(crate) build: String,
}

impl SupportedVersions {
    /// Returns this build's versions.
    pub(crate) fn own() -> Self {
        Self {
            protocol_min: PROTOCOL_MIN,
            protocol_max: PROTOCOL_MAX,
            level: max_supported_level(),
            build: env!("CARGO_PKG_VERSION").to_owned(),
        }
    }

    /// Checks that both builds can share a cluster whose feature level is `active_level`.
    pub(crate) fn negotiate(&self, other: &Self, active_level: u32) -> Result<(), String> {
        if self.protocol_max.min(other.protocol_max) < self.protocol_min.max(other.protocol_min) {
            return Err(format!(
                "it supports peer protocols {} to {} (build {}), but this node supports {} to {} (build {}): \
                 stop all nodes and start them with the newer version, or upgrade one version at a time",
                other.protocol_min,
                other.protocol_max,
                other.build,
                self.protocol_min,
                self.protocol_max,
                self.build
            ));
        }
        other.check_level(active_level)
    }

    /// Checks that this build supports the cluster's feature level.
    pub(crate) fn check_level(&self, active_level: u32) -> Result<(), String> {
        if self.level >= active_level {
            return Ok(());
        }
        Err(format!(
            "it supports feature level {} (build {}), but the cluster's level is {active_level} and cannot be \
             lowered: start a newer version on its data directory",
            self.level, self.build
        ))
    }
}

/// Returns the highest feature level that this process supports.
pub(crate) fn max_supported_level() -> u32 {
    #[cfg(feature = "failpoints")]
    if let Some(level) = crate::failpoints::emulated_level() {
        return level;
    }
    serverv2_machine::LATEST_LEVEL
}

/// Rejects commands that an older build could not decode, when a failpoint makes this process emulate that build.
pub(crate) fn check_supported(entry: &Entry) -> Result<(), String> {
    if cfg!(feature = "failpoints") {
        let known = max_supported_level();
        let above = entry.proposals.iter().find(|proposal| proposal.command.since_level() > known);
        if let Some(proposal) = above {
            return Err(format!("malformed: unknown command ({})", proposal.command));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build(protocol_min: u32, protocol_max: u32, level: u32) -> SupportedVersions {
        SupportedVersions { protocol_min, protocol_max, level, build: "x".to_owned() }
    }

    #[test]
    fn builds_that_share_a_protocol_and_the_level_are_compatible() {
        assert_eq!(build(4, 5, 15).negotiate(&build(1, 4, 14), 14), Ok(()));
    }

    #[test]
    fn incompatible_builds_are_rejected_with_advice() {
        let (own, older) = (SupportedVersions::own(), build(1, PROTOCOL_MIN - 1, 13));
        let apart = own.negotiate(&older, 13).unwrap_err();
        assert!(apart.contains("stop all nodes"), "{apart}");
        assert!(older.negotiate(&own, 13).is_err(), "the check is symmetric");
        let old = own.negotiate(&build(1, PROTOCOL_MIN, 14), 15).unwrap_err();
        assert!(old.contains("start a newer version"), "{old}");
    }
}
