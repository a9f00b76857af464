//! Consensus: openraft with this crate's storage and transport, and the tasks that drive it.
//!
//! Proposals enter through `batcher.rs`, followers forward them with `forward.rs`, and the leader merges them into entries
//! in `sequencer.rs`. `reads.rs` tracks how fresh this node's state is. `timers.rs` and `failover.rs` decide when a node
//! starts an election, `snapshots.rs` decides when the Raft log is purged, `repair.rs` replaces damaged files, and
//! `status.rs` reports the status.

pub(crate) mod batcher;
pub(crate) mod failover;
pub(crate) mod forward;
pub(crate) mod network;
mod purges;
pub(crate) mod reads;
pub(crate) mod repair;
pub(crate) mod sequencer;
pub(crate) mod snapshots;
pub(crate) mod status;
mod throttle;
pub(crate) mod timers;

use std::sync::Arc;

use openraft::errors::{Fatal, RaftError};
use openraft::{Config, ConfigError};

use self::network::Network;
use crate::disk::Disk;
use crate::disk::log::LogAdapter;
use crate::disk::state_machine::StateMachine;
use crate::state::SharedState;
use crate::state::applier::ApplierHandle;
use crate::types::TypeConfig;

/// Handle to the running openraft instance.
pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// Starts openraft on this storage.
pub(crate) async fn start(
    disk: &Disk,
    node: u64,
    config: Config,
    network: Network,
    shared_state: SharedState,
    applier: ApplierHandle,
) -> Result<Raft, RaftError<TypeConfig, ConfigError>> {
    let config = Arc::new(config);
    let state_machine = StateMachine::new(shared_state.clone(), applier, disk.clone());
    match disk {
        Disk::Dir(stores) => {
            let log = LogAdapter::new(Arc::clone(stores), shared_state);
            if let Err(error) = log.purge_damaged_entries().await {
                // `Disk::start_error` reports it.
                stores.record_error(error);
                return Err(Fatal::Stopped.into());
            }
            // All of openraft is compiled once per log type, so simulation builds leave out the unused on-disk log.
            #[cfg(feature = "simulation")]
            return {
                drop(log);
                Err(Fatal::Stopped.into())
            };
            #[cfg(not(feature = "simulation"))]
            Raft::new(node, config, network, log, state_machine).await
        }
        #[cfg(feature = "simulation")]
        Disk::Simulated(disk) => {
            Raft::new(node, config, network, disk.log(shared_state), state_machine).await
        }
    }
}
