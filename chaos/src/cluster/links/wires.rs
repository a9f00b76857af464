//! Links implemented with virtual interfaces. Each endpoint has its own network namespace, connected by a veth pair to
//! a bridge in this program's namespace. The kernel drops, queues or holds the affected packets.
//!
//! This program must already run in its own network namespace (`cluster/mode.rs`), so the host's network is never
//! touched. The namespaces are anonymous, held only by this program's file descriptors and by the processes in them.
//! They are therefore removed with their interfaces, rules and queues however this program exits.

mod late;
mod laying;
mod narrow;
mod rules;

use std::collections::BTreeMap;

use parking_lot::Mutex;

pub(crate) use self::late::{HoldArgs, hold_packets, is_possible as can_delay};

use self::late::Late;
use self::laying::Space;
use self::narrow::Narrow;
use super::{Condition, End, Fabric, Way};
use crate::broken::{Broken, Doing as _};
use crate::cluster::host::{Host, run, tool};

/// The veth network of a cluster.
pub(crate) struct Wires {
    spaces: BTreeMap<End, Space>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    conditions: BTreeMap<Way, Condition>,
    late: Late,
    narrow: Narrow,
    /// The first change that failed.
    failed: Option<Broken>,
}

impl Wires {
    /// Creates and connects the namespaces. `targets` gives each endpoint's port.
    pub(crate) fn between(targets: &[(End, u16)]) -> Result<Self, Broken> {
        let spaces = laying::lay(targets)?;
        run(tool("nft").args(["-f", "-"]), &rules::table(&spaces))?;
        Ok(Self { spaces, state: Mutex::default() })
    }

    /// Updates the link conditions and applies them to the network.
    fn change(&self, change: impl FnOnce(&mut BTreeMap<Way, Condition>)) {
        // This waits for subprocesses, so let other tasks move to another thread.
        tokio::task::block_in_place(|| {
            let mut state = self.state.lock();
            let state = &mut *state;
            change(&mut state.conditions);
            let changed = self.apply(state);
            state.failed = state.failed.take().or_else(|| changed.err());
        });
    }

    fn apply(&self, state: &mut State) -> Result<(), Broken> {
        let State { conditions, late, narrow, .. } = state;
        late.change(conditions, &self.spaces)?;
        run(tool("nft").args(["-f", "-"]), &rules::of(conditions, &self.spaces))?;
        narrow.change(conditions, &self.spaces)
    }

    fn counted(&self, ways: &[Way]) -> Result<u64, Broken> {
        let counters = run(tool("nft").args(["-j", "list", "counters"]), "")?;
        let dropped = rules::counted(&counters).doing("read the nft counters")?;
        let mut state = self.state.lock();
        let State { narrow, .. } = &mut *state;
        let of = |way: &Way| {
            let dropped = dropped.get(&rules::counter(*way)).copied().unwrap_or_default();
            Ok(dropped + narrow.slowed(*way, &self.spaces)?)
        };
        ways.iter().map(of).sum()
    }
}

impl Fabric for Wires {
    fn host(&self, end: End) -> Host {
        self.spaces.get(&end).map_or_else(Host::this_machine, Space::host)
    }

    fn address(&self, _: End, to: End) -> Result<String, Broken> {
        let space = self.spaces.get(&to);
        let space = space.ok_or_else(|| Broken::new("find a link", format!("to {to}")))?;
        Ok(format!("{}:{}", space.address, space.port))
    }

    fn set(&self, ways: &[Way], condition: Condition) {
        self.change(|conditions| conditions.extend(ways.iter().map(|way| (*way, condition))));
    }

    fn heal(&self, ways: &[Way]) {
        self.change(|conditions| conditions.retain(|way, _| !ways.contains(way)));
    }

    fn heal_all(&self) -> Result<(), Broken> {
        self.change(BTreeMap::clear);
        self.state.lock().failed.take().map_or(Ok(()), Err)
    }

    /// Does nothing: the namespace outlives the process, so its kernel refuses connections.
    fn shut(&self, _: End, _: bool) {}

    fn hindered(&self, ways: &[Way]) -> u64 {
        let counted = tokio::task::block_in_place(|| self.counted(ways));
        counted.unwrap_or_else(|error| {
            let failed = &mut self.state.lock().failed;
            *failed = failed.take().or(Some(error));
            0
        })
    }
}

impl Drop for Wires {
    /// Cleans up, because another run may follow in this program's namespace.
    fn drop(&mut self) {
        laying::lift(&self.spaces);
        let _ = run(tool("nft").args(["-f", "-"]), &rules::no_table());
    }
}

#[cfg(test)]
mod tests;
