//! Consensus: openraft on a disk of ours and on ways of ours to its peers, and all that is asked of it.
//!
//! Proposals come in by `batcher.rs`, on a follower they go on by `forward.rs`; `reads.rs` knows whether anything is
//! missing here. `pace.rs` and `succession.rs` decide when a node stands for election, `snapshots.rs` when the log is
//! cut, and `look.rs` says how things stand.

pub(crate) mod batcher;
mod convoy;
pub(crate) mod forward;
pub(crate) mod look;
pub(crate) mod network;
pub(crate) mod pace;
pub(crate) mod reads;
pub(crate) mod snapshots;
pub(crate) mod stamp;
pub(crate) mod succession;
pub(crate) mod whole;

use std::sync::Arc;

use openraft::Config;
use openraft::errors::Fatal;
use tokio::sync::mpsc;

use self::network::Network;
use crate::disk::Disk;
use crate::disk::log::LogAdapter;
use crate::disk::state_machine::StateMachine;
use crate::state::Replica;
use crate::state::applier::Work;
use crate::types::TypeConfig;

/// openraft, running.
pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// Starts openraft on a disk.
pub(crate) async fn start(
    disk: &Disk,
    node: u64,
    config: Config,
    network: Network,
    replica: Replica,
    applier: mpsc::Sender<Work>,
) -> Result<Raft, Fatal<TypeConfig>> {
    let config = Arc::new(config);
    let state_machine = StateMachine::new(replica.clone(), applier, disk.clone());
    match disk {
        Disk::Folder(stores) => {
            let log = LogAdapter::new(Arc::clone(stores), replica);
            // All of consensus is compiled for each kind of log, and a simulation has no folder.
            #[cfg(feature = "simulation")]
            return {
                drop(log);
                Err(Fatal::Stopped)
            };
            #[cfg(not(feature = "simulation"))]
            Raft::new(node, config, network, log, state_machine).await
        }
        #[cfg(feature = "simulation")]
        Disk::Simulated(disk) => {
            Raft::new(node, config, network, disk.log(replica), state_machine).await
        }
    }
}
