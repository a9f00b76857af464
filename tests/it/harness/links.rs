//! Network links between nodes that tests can partition or slow, as one [`FaultProxy`] from each node to each other.
//!
//! The tests of the `raft` crate include these two files, so they use nothing else from the harness.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::fault_proxy::{Direction, FaultProxy, ProxyState};

/// The links between a set of nodes, by the indexes of the node that connects and the node that listens.
pub(crate) struct Links(BTreeMap<(usize, usize), FaultProxy>);

impl Links {
    /// Creates links to nodes that will listen on the given ports.
    pub(crate) async fn to(ports: &[u16]) -> Self {
        let mut proxies = BTreeMap::new();
        for from in 0..ports.len() {
            for (to, port) in ports.iter().enumerate() {
                proxies.insert((from, to), FaultProxy::to(*port).await);
            }
        }
        Self(proxies)
    }

    /// Returns the proxy of the connections that node `from` opens to node `to`.
    pub(crate) fn between(&self, from: usize, to: usize) -> &FaultProxy {
        &self.0[&(from, to)]
    }

    /// Returns the address at which node `from` reaches node `to`.
    pub(crate) fn address(&self, from: usize, to: usize) -> &str {
        &self.between(from, to).address
    }

    /// Sets the range of the one-way latency between nodes, in milliseconds.
    pub(crate) fn set_latency(&self, latency_ms: Range<u64>) {
        let Range { start, end } = latency_ms;
        self.modify(|_, state| state.latency_ms = start..end);
    }

    /// Holds the data of the connections that a node opens, so that it still answers the others' calls.
    pub(crate) fn block_calls_from(&self, node: usize) {
        self.modify(|(from, _), state| state.is_partitioned |= from == node);
    }

    /// Partitions a node from all others. Their data is held until the partition heals.
    pub(crate) fn isolate(&self, node: usize) {
        self.modify(|(from, to), state| state.is_partitioned |= from == node || to == node);
    }

    /// Removes all partitions and byte limits.
    pub(crate) fn heal(&self) {
        self.modify(|_, state| (state.is_partitioned, state.limits) = (false, [None; 2]));
    }

    /// Stalls each connection once it has carried `bytes` bytes to `node`.
    pub(crate) fn hold_after(&self, bytes: usize, node: usize) {
        self.modify(|(from, to), state| {
            for (receiver, way) in [(to, Direction::ToServer), (from, Direction::ToClient)] {
                if receiver == node {
                    state.limits[way as usize] = Some(bytes);
                }
            }
        });
    }

    /// Waits until connections have reached their limit `times` times in total.
    pub(crate) async fn held(&self, times: usize) {
        let reached = async {
            while self.0.values().map(|it| it.state.borrow().held).sum::<usize>() < times {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let deadline = Duration::from_secs(60);
        tokio::time::timeout(deadline, reached).await.expect("connections reach their limit");
    }

    /// Silently drops all traffic on the existing connections. New connections work normally.
    pub(crate) fn blackhole_connections(&self) {
        self.0.values().for_each(FaultProxy::blackhole_all);
    }

    /// Breaks the connections that are stalled at their limit. Both ends see them close.
    pub(crate) fn break_held(&self) {
        self.modify(|_, state| state.break_epoch += 1);
    }

    fn modify(&self, change: impl Fn((usize, usize), &mut ProxyState)) {
        for (link, proxy) in &self.0 {
            proxy.state.send_modify(|state| change(*link, state));
        }
    }
}
