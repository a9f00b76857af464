//! Acks that wait for the outcome of a proposal.

use std::collections::HashMap;

use parking_lot::Mutex;
use serverv2_machine::{Reply, RequestId};
use serverv2_raft::RequestGuard;

use crate::Error;

/// Callback for a proposal's outcome. It runs in log order and must not block.
pub(crate) type OnCommitted = Box<dyn FnOnce(Result<Reply, Error>) + Send>;

/// This node's pending acks, by request id. Bounded by the cluster's limit on waiting proposals.
#[derive(Default)]
pub(crate) struct Acks {
    pending: Mutex<HashMap<RequestId, (OnCommitted, RequestGuard)>>,
}

impl Acks {
    /// Registers a pending ack. Call this before submitting the request. `hold` is kept until the ack is taken, so the
    /// state machine retains the outcome in case the feed skips it.
    pub(crate) fn register(
        &self,
        request: RequestId,
        hold: RequestGuard,
        on_committed: OnCommitted,
    ) {
        self.pending.lock().insert(request, (on_committed, hold));
    }

    /// Removes and returns a pending ack. Exactly one caller receives it.
    pub(crate) fn take(&self, request: RequestId) -> Option<OnCommitted> {
        let (on_committed, _hold) = self.pending.lock().remove(&request)?;
        Some(on_committed)
    }

    /// Returns the ids of the requests with pending acks.
    pub(crate) fn requests(&self) -> Vec<RequestId> {
        self.pending.lock().keys().copied().collect()
    }
}
