//! Proposes rendered reports to the Raft log. A few can be in flight at once, so that the next battle can be rendered
//! meanwhile.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use serverv2_machine::{Blob, Command, Rendered, RoomId, StoreReport, WhyMissing};
use serverv2_raft::{Cluster, ProposeError};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tracing::debug;

use super::ReportCounters;

/// Maximum number of bytes in flight. A larger report is proposed alone.
const BYTES_MAX: usize = 64 * 1024;
/// Minimum size charged for a report, which limits the number in flight.
const BYTES_LEAST: usize = 16 * 1024;

/// Error returned when the node is stopping.
pub(super) struct Stopped;

/// Proposes rendered reports, with a limit on the bytes in flight.
pub(super) struct Storing {
    cluster: Cluster,
    runtime: Handle,
    counters: Arc<ReportCounters>,
    room: Arc<Semaphore>,
    under_way: Arc<Mutex<HashSet<RoomId>>>,
    stopped: Arc<AtomicBool>,
}

impl Storing {
    pub(super) fn new(cluster: Cluster, runtime: Handle, counters: Arc<ReportCounters>) -> Self {
        let (under_way, stopped) = Default::default();
        let room = Arc::new(Semaphore::new(BYTES_MAX));
        Self { cluster, runtime, counters, room, under_way, stopped }
    }

    /// Returns whether this room's report is being proposed.
    pub(super) fn is_under_way(&self, room: RoomId) -> bool {
        self.under_way.lock().contains(&room)
    }

    /// Proposes a report in the background. Blocks until there is capacity for it, but not until it is committed.
    pub(super) fn begin(
        &self,
        room: RoomId,
        rendered: Result<Vec<u8>, WhyMissing>,
    ) -> Result<(), Stopped> {
        let (rendered, missing) = match rendered {
            Ok(bytes) => (Rendered::Messages(Blob(bytes.into())), None),
            Err(why) => (Rendered::Nothing(why), Some(why)),
        };
        let bytes = match &rendered {
            Rendered::Messages(bytes) => bytes.0.len().clamp(BYTES_LEAST, BYTES_MAX),
            _ => BYTES_LEAST,
        };
        let bytes = u32::try_from(bytes).expect("the size is clamped to BYTES_MAX");
        let fits = self.runtime.block_on(Arc::clone(&self.room).acquire_many_owned(bytes));
        if self.stopped.load(Ordering::Acquire) {
            return Err(Stopped);
        }
        self.under_way.lock().insert(room);
        let (cluster, counters) = (self.cluster.clone(), Arc::clone(&self.counters));
        let (under_way, stopped) = (Arc::clone(&self.under_way), Arc::clone(&self.stopped));
        self.runtime.spawn(async move {
            let _fits = fits;
            match store(&cluster, room, rendered).await {
                Ok(true) => match missing {
                    None => counters.stored(),
                    Some(why) => counters.missing(why),
                },
                Ok(false) => {}
                Err(Stopped) => stopped.store(true, Ordering::Release),
            }
            under_way.lock().remove(&room);
        });
        Ok(())
    }

    /// Proposes a report's result and blocks until it is accepted or fails.
    pub(super) fn finish(&self, room: RoomId, rendered: Rendered) -> Result<bool, Stopped> {
        self.runtime.block_on(store(&self.cluster, room, rendered))
    }
}

/// Proposes a report and returns whether it was accepted.
async fn store(cluster: &Cluster, room: RoomId, rendered: Rendered) -> Result<bool, Stopped> {
    let store = Command::StoreReport(StoreReport { room, rendered });
    match cluster.submit(cluster.next_request(), store, None).await {
        Ok(answer) => match answer.outcome {
            Ok(_) => return Ok(true),
            Err(refused) => debug!(room.id = %room, %refused, "a rendered report was rejected"),
        },
        Err(ProposeError::Stopped) => return Err(Stopped),
        // The report is still pending, so a later scan will find it.
        Err(error) => debug!(room.id = %room, %error, "failed to store a report; will retry"),
    }
    Ok(false)
}
