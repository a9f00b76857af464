//! Runs nodes on a simulated disk and network, for `raft/sim`.
//!
//! Only the lowest layer is simulated: the disk ([`Disk`]), the network ([`Net`]) and time, which comes from the
//! runtime's paused timers. Everything above is production code: cluster formation, consensus, batching, forwarding,
//! replies by request id, liveness, leader succession, snapshots and the peer protocol. All nodes of a simulation run
//! on one thread.
//!
//! Each entry that a node applies is passed to the thread's observer ([`observe`]) before any reply is sent. Disks can
//! be made to break their guarantees ([`PlantedDefect`]), to prove that a simulation detects this.
//!
//! Compiled only with the `simulation` feature, which no build of `serverv2-raft` enables: `raft/sim` compiles these
//! sources as a separate library.

use std::sync::Arc;

use crate::cluster::Cluster;
use crate::disk::Disk as AnyDisk;
pub use crate::disk::simulated::{Crash, Disk, PlantedDefect, plant};
pub use crate::environment::{Duplex, Listener, Net, Stream, set_wall, skip_log_time};
use crate::node::{NodeConfig, RaftNode};
use crate::state::feed::EffectFeed;
pub use crate::state::observer::{ObservedEntry, observe};
use crate::types::error::StartError;

/// Starts a node on the caller's runtime. The disk must not be in use.
pub async fn start(
    config: NodeConfig,
    disk: Disk,
    net: Arc<dyn Net>,
    listener: Box<dyn Listener>,
) -> Result<(Cluster, EffectFeed), StartError> {
    disk.open();
    let disk = AnyDisk::Simulated(disk);
    let (node, gate) = RaftNode::start_simulated(&config, disk, net, listener).await?;
    Cluster::join(config, node, &gate).await
}
