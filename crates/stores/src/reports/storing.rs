//! Reports on their way into the log: a few at a time, so that the next battle is rendered meanwhile.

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

/// Bytes that are on their way together; a larger report goes alone.
const BYTES_MAX: usize = 64 * 1024;
/// Each report counts for at least so much, which bounds their number.
const BYTES_LEAST: usize = 16 * 1024;

/// The node is being stopped.
pub(super) struct Stopped;

/// See the module's text.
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

    /// Whether the report of this room needs nothing more, unless it is refused.
    pub(super) fn is_under_way(&self, room: RoomId) -> bool {
        self.under_way.lock().contains(&room)
    }

    /// Has a report stored. Waits until there is room for it, and not for the log.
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
        let bytes = u32::try_from(bytes).expect("no more than fits");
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

    /// Says in the log what came of a report, and waits until it has been taken or not.
    pub(super) fn finish(&self, room: RoomId, rendered: Rendered) -> Result<bool, Stopped> {
        self.runtime.block_on(store(&self.cluster, room, rendered))
    }
}

/// Gives whether it was taken.
async fn store(cluster: &Cluster, room: RoomId, rendered: Rendered) -> Result<bool, Stopped> {
    let store = Command::StoreReport(StoreReport { room, rendered });
    match cluster.submit(cluster.next_request(), store, None).await {
        Ok(answer) => match answer.outcome {
            Ok(_) => return Ok(true),
            Err(refused) => debug!(room.id = %room, %refused, "a report was not stored"),
        },
        Err(ProposeError::Stopped) => return Err(Stopped),
        // It waits still, and will be found by looking.
        Err(error) => debug!(room.id = %room, %error, "a report could not be stored yet"),
    }
    Ok(false)
}
