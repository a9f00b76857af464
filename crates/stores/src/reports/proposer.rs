//! Proposes rendered reports to the Raft log. A few can be in flight at once, so that the next battle can be rendered
//! meanwhile.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use serverv2_machine::{Command, Rendered, RoomId, StoreReport};
use serverv2_raft::{Cluster, ProposeError};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tracing::debug;

use super::ReportCounters;

/// Maximum number of bytes in flight. A larger report is proposed alone.
const BYTES_MAX: usize = 64 * 1024;
/// Minimum size charged for a report, which limits the number in flight.
const BYTES_MIN: usize = 16 * 1024;

/// Error returned when the node is stopping.
pub(super) struct NodeStopped;

/// Proposes rendered reports, with a limit on the bytes in flight.
pub(super) struct ReportProposer {
    cluster: Cluster,
    runtime: Handle,
    counters: Arc<ReportCounters>,
    byte_permits: Arc<Semaphore>,
    in_flight: Arc<Mutex<HashSet<RoomId>>>,
    stopped: Arc<AtomicBool>,
}

impl ReportProposer {
    pub(super) fn new(cluster: Cluster, runtime: Handle, counters: Arc<ReportCounters>) -> Self {
        let (in_flight, stopped) = Default::default();
        let byte_permits = Arc::new(Semaphore::new(BYTES_MAX));
        Self { cluster, runtime, counters, byte_permits, in_flight, stopped }
    }

    /// Returns whether this room's report is being proposed.
    pub(super) fn is_in_flight(&self, room: RoomId) -> bool {
        self.in_flight.lock().contains(&room)
    }

    /// Proposes a report in the background. Blocks until there is capacity for it, but not until it is committed.
    pub(super) fn spawn_store(&self, room: RoomId, rendered: Rendered) -> Result<(), NodeStopped> {
        let missing = if let Rendered::Nothing(reason) = rendered { Some(reason) } else { None };
        let bytes = match &rendered {
            Rendered::Messages(bytes) => bytes.0.len().clamp(BYTES_MIN, BYTES_MAX),
            _ => BYTES_MIN,
        };
        let bytes = u32::try_from(bytes).expect("the size is clamped to BYTES_MAX");
        let permit =
            self.runtime.block_on(Arc::clone(&self.byte_permits).acquire_many_owned(bytes));
        if self.stopped.load(Ordering::Acquire) {
            return Err(NodeStopped);
        }
        self.in_flight.lock().insert(room);
        let (cluster, counters) = (self.cluster.clone(), Arc::clone(&self.counters));
        let (in_flight, stopped) = (Arc::clone(&self.in_flight), Arc::clone(&self.stopped));
        self.runtime.spawn(async move {
            let _permit = permit;
            match store(&cluster, room, rendered).await {
                Ok(true) => match missing {
                    None => counters.stored(),
                    Some(reason) => counters.missing(reason),
                },
                Ok(false) => {}
                Err(NodeStopped) => stopped.store(true, Ordering::Release),
            }
            in_flight.lock().remove(&room);
        });
        Ok(())
    }

    /// Proposes a report's result and blocks until it is accepted or fails.
    pub(super) fn store_blocking(
        &self,
        room: RoomId,
        rendered: Rendered,
    ) -> Result<bool, NodeStopped> {
        self.runtime.block_on(store(&self.cluster, room, rendered))
    }
}

/// Proposes a report and returns whether it was accepted.
pub(super) async fn store(
    cluster: &Cluster,
    room: RoomId,
    rendered: Rendered,
) -> Result<bool, NodeStopped> {
    let store = Command::StoreReport(StoreReport { room, rendered });
    match cluster.submit(cluster.next_request(), store, None).await {
        Ok(reply) => match reply.outcome {
            Ok(_) => return Ok(true),
            Err(rejection) => {
                debug!(room.id = %room, refused = %rejection, "a rendered report was rejected");
            }
        },
        Err(ProposeError::Stopped) => return Err(NodeStopped),
        // The report is still pending, so a later scan will find it.
        Err(error) => debug!(room.id = %room, %error, "failed to store a report; will retry"),
    }
    Ok(false)
}
