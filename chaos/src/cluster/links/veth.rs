//! Links implemented with virtual interfaces. Each endpoint has its own network namespace, connected by a veth pair to
//! a bridge in this program's namespace. The kernel drops, queues or holds the affected packets.
//!
//! This program must already run in its own network namespace (`cluster/mode.rs`), so the host's network is never
//! touched. The namespaces are anonymous, held only by this program's file descriptors and by the processes in them.
//! They are therefore removed with their interfaces, rules and queues however this program exits.

mod delay;
mod namespaces;
mod rules;
mod throttle;

use std::collections::BTreeMap;

use parking_lot::Mutex;

pub(crate) use self::delay::{HoldArgs, hold_packets, is_supported as can_delay};

use self::delay::LinkDelays;
use self::namespaces::NetNamespace;
use self::throttle::LinkThrottles;
use super::{Endpoint, Link, LinkCondition, NetworkBackend};
use crate::cluster::host::{Host, run, tool};
use crate::error::{ErrorContext as _, HarnessError};

/// The veth network of a cluster.
pub(crate) struct VethNetwork {
    namespaces: BTreeMap<Endpoint, NetNamespace>,
    state: Mutex<VethState>,
}

#[derive(Default)]
struct VethState {
    conditions: BTreeMap<Link, LinkCondition>,
    delays: LinkDelays,
    throttles: LinkThrottles,
    /// The first change that failed.
    failed: Option<HarnessError>,
}

impl VethNetwork {
    /// Creates and connects the namespaces. `targets` gives each endpoint's port.
    pub(crate) fn between(targets: &[(Endpoint, u16)]) -> Result<Self, HarnessError> {
        let namespaces = namespaces::set_up(targets)?;
        run(tool("nft").args(["-f", "-"]), &rules::create_table(&namespaces))?;
        Ok(Self { namespaces, state: Mutex::default() })
    }

    /// Updates the link conditions and applies them to the network.
    fn change(&self, change: impl FnOnce(&mut BTreeMap<Link, LinkCondition>)) {
        // This waits for subprocesses, so let other tasks move to another thread.
        tokio::task::block_in_place(|| {
            let mut state = self.state.lock();
            let state = &mut *state;
            change(&mut state.conditions);
            let changed = self.apply(state);
            state.failed = state.failed.take().or_else(|| changed.err());
        });
    }

    fn apply(&self, state: &mut VethState) -> Result<(), HarnessError> {
        let VethState { conditions, delays, throttles, .. } = state;
        delays.change(conditions, &self.namespaces)?;
        run(tool("nft").args(["-f", "-"]), &rules::replace_rules(conditions, &self.namespaces))?;
        throttles.change(conditions, &self.namespaces)
    }

    fn count_affected(&self, links: &[Link]) -> Result<u64, HarnessError> {
        let counters = run(tool("nft").args(["-j", "list", "counters"]), "")?;
        let dropped = rules::parse_counters(&counters).context("read the nft counters")?;
        let mut state = self.state.lock();
        let VethState { throttles, .. } = &mut *state;
        let count_on_link = |link: &Link| {
            let dropped = dropped.get(&rules::counter(*link)).copied().unwrap_or_default();
            Ok(dropped + throttles.throttled_packets(*link, &self.namespaces)?)
        };
        links.iter().map(count_on_link).sum()
    }
}

impl NetworkBackend for VethNetwork {
    fn host(&self, end: Endpoint) -> Host {
        self.namespaces.get(&end).map_or_else(Host::local, NetNamespace::host)
    }

    fn address(&self, _: Endpoint, to: Endpoint) -> Result<String, HarnessError> {
        let namespace = self.namespaces.get(&to);
        let namespace =
            namespace.ok_or_else(|| HarnessError::new("find a link", format!("to {to}")))?;
        Ok(format!("{}:{}", namespace.address, namespace.port))
    }

    fn set(&self, links: &[Link], condition: LinkCondition) {
        self.change(|conditions| conditions.extend(links.iter().map(|link| (*link, condition))));
    }

    fn heal(&self, links: &[Link]) {
        self.change(|conditions| conditions.retain(|link, _| !links.contains(link)));
    }

    fn heal_all(&self) -> Result<(), HarnessError> {
        self.change(BTreeMap::clear);
        self.state.lock().failed.take().map_or(Ok(()), Err)
    }

    /// Does nothing: the namespace outlives the process, so its kernel refuses connections.
    fn set_refusing(&self, _: Endpoint, _: bool) {}

    fn affected_traffic(&self, links: &[Link]) -> u64 {
        let counted = tokio::task::block_in_place(|| self.count_affected(links));
        counted.unwrap_or_else(|error| {
            let failed = &mut self.state.lock().failed;
            *failed = failed.take().or(Some(error));
            0
        })
    }
}

impl Drop for VethNetwork {
    /// Cleans up, because another run may follow in this program's namespace.
    fn drop(&mut self) {
        namespaces::tear_down(&self.namespaces);
        let _ = run(tool("nft").args(["-f", "-"]), &rules::delete_table());
    }
}

#[cfg(test)]
mod tests;
