//! Tracks this process's open requests: their waiters, and the lowest open sequence number.
//!
//! A request id is *open* from its allocation until nothing uses it any more: no caller is waiting for its result or
//! may still submit it, and no proposal for it is in flight. The node reports the lowest open sequence number as its
//! *floor*. The state machine discards cached results below the floor and rejects late duplicates, so an id must stay
//! open while a copy of it could still be proposed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use serverv2_machine::{DedupFloor, Incarnation, NodeId, RequestId};
use tokio::sync::oneshot;

use crate::environment;
use crate::types::outcome::CommandOutcome;

/// The open requests of a process.
pub(crate) struct RequestTracker {
    node: NodeId,
    window: Mutex<RequestWindow>,
}

struct RequestWindow {
    incarnation: Incarnation,
    next: u64,
    open: BTreeMap<RequestId, OpenRequest>,
}

#[derive(Default)]
struct OpenRequest {
    /// Allocated but not yet submitted.
    unclaimed: bool,
    allocated_at: Option<Instant>,
    holds: u32,
    waiters: Vec<oneshot::Sender<CommandOutcome>>,
}

/// Guard that keeps a request open, so that its result stays cached.
pub struct RequestGuard {
    requests: Arc<RequestTracker>,
    request: RequestId,
}

impl RequestTracker {
    pub(crate) fn new(node: NodeId, incarnation: Incarnation) -> Self {
        let window = RequestWindow { incarnation, next: 1, open: BTreeMap::new() };
        Self { node, window: Mutex::new(window) }
    }

    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    pub(crate) fn incarnation(&self) -> Incarnation {
        self.window.lock().incarnation
    }

    /// Switches to the next incarnation after this process was marked dead. Open requests stay open and will be
    /// rejected.
    pub(crate) fn next_incarnation(&self) -> Incarnation {
        let mut window = self.window.lock();
        window.incarnation = Incarnation(window.incarnation.0 + 1);
        window.next = 1;
        window.incarnation
    }

    /// Allocates and opens the next request id.
    pub(crate) fn next(&self) -> RequestId {
        let allocated_at = Some(environment::now());
        let mut window = self.window.lock();
        let request = window.id(self.node, window.next);
        window.next += 1;
        window.open.insert(
            request,
            OpenRequest { unclaimed: true, allocated_at, ..OpenRequest::default() },
        );
        request
    }

    /// Returns when an open request was allocated. No leader has stamped it earlier.
    pub(crate) fn allocated_at(&self, request: RequestId) -> Option<Instant> {
        self.window.lock().open.get(&request)?.allocated_at
    }

    /// Returns the number of open requests.
    pub(crate) fn open_count(&self) -> usize {
        self.window.lock().open.len()
    }

    /// Closes a request that was allocated but will not be submitted.
    pub(crate) fn forget(&self, request: RequestId) {
        let mut window = self.window.lock();
        if let Some(open) = window.open.get_mut(&request) {
            open.unclaimed = false;
            window.close_if_settled(request);
        }
    }

    /// Holds a request open for a caller that submits or resubmits it.
    pub(crate) fn claim(self: &Arc<Self>, request: RequestId) -> RequestGuard {
        let mut window = self.window.lock();
        let open = window.open.entry(request).or_default();
        open.unclaimed = false;
        open.holds += 1;
        RequestGuard { requests: Arc::clone(self), request }
    }

    /// Sends the result to all waiters of a request.
    pub(crate) fn complete(&self, request: RequestId, outcome: &CommandOutcome) {
        if request.node != self.node {
            return;
        }
        let mut window = self.window.lock();
        let Some(open) = window.open.get_mut(&request) else { return };
        let waiters = std::mem::take(&mut open.waiters);
        drop(window);
        for waiter in waiters {
            // The receiver is gone if the caller gave up.
            let _ = waiter.send(outcome.clone());
        }
    }

    /// Returns the requests that have waiters.
    pub(crate) fn with_waiters(&self) -> Vec<RequestId> {
        let window = self.window.lock();
        let awaited = window.open.iter().filter(|(_, open)| !open.waiters.is_empty());
        awaited.map(|(request, _)| *request).collect()
    }

    /// Returns the floor that this node reports: its lowest open sequence number.
    pub(crate) fn floor(&self) -> DedupFloor {
        let window = self.window.lock();
        let all = window.id(self.node, 0)..=window.id(self.node, u64::MAX);
        let lowest = window.open.range(all).next();
        let lowest_open = lowest.map_or(window.next, |(request, _)| request.sequence);
        DedupFloor { node: self.node, incarnation: window.incarnation, lowest_open }
    }
}

impl RequestWindow {
    fn id(&self, node: NodeId, sequence: u64) -> RequestId {
        RequestId { node, incarnation: self.incarnation, sequence }
    }

    fn close_if_settled(&mut self, request: RequestId) {
        if self.open.get(&request).is_some_and(|open| open.holds == 0 && !open.unclaimed) {
            self.open.remove(&request);
        }
    }
}

impl RequestGuard {
    pub(crate) fn request(&self) -> RequestId {
        self.request
    }

    /// Returns a receiver that gets the result when the request is applied locally.
    pub(crate) fn subscribe(&self) -> oneshot::Receiver<CommandOutcome> {
        let (waiter, receiver) = oneshot::channel();
        let mut window = self.requests.window.lock();
        let open = window.open.get_mut(&self.request).expect("a hold keeps its request open");
        open.waiters.retain(|waiter| !waiter.is_closed());
        open.waiters.push(waiter);
        receiver
    }
}

impl Clone for RequestGuard {
    fn clone(&self) -> Self {
        self.requests.claim(self.request)
    }
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        let mut window = self.requests.window.lock();
        if let Some(open) = window.open.get_mut(&self.request) {
            open.holds -= 1;
            window.close_if_settled(self.request);
        }
    }
}

#[cfg(test)]
mod tests {
    use serverv2_machine::{Done, Reply};

    use super::*;

    fn requests() -> Arc<RequestTracker> {
        Arc::new(RequestTracker::new(NodeId(1), Incarnation(7)))
    }

    fn floor(requests: &RequestTracker) -> u64 {
        requests.floor().lowest_open
    }

    #[test]
    fn floor_is_the_lowest_request_still_in_use() {
        let requests = requests();
        assert_eq!(floor(&requests), 1);
        let [first, second, third] = [requests.next(), requests.next(), requests.next()];
        assert_eq!(floor(&requests), 1);
        let caller = requests.claim(first);
        let proposal = caller.clone();
        requests.forget(second);
        drop(caller);
        assert_eq!(floor(&requests), 1, "its proposal is still in flight");
        drop(proposal);
        assert_eq!(floor(&requests), 3);
        drop(requests.claim(third));
        assert_eq!(floor(&requests), 4);
        assert_eq!(requests.open_count(), 0);
    }

    #[test]
    fn resubmitted_request_is_reopened() {
        let requests = requests();
        let request = requests.next();
        drop(requests.claim(request));
        let again = requests.claim(request);
        assert_eq!(floor(&requests), 1);
        drop(again);
        assert_eq!(floor(&requests), 2);
    }

    #[test]
    fn completing_a_request_notifies_only_its_waiters() {
        let requests = requests();
        let [first, second] = [requests.next(), requests.next()];
        let [a, b] = [requests.claim(first), requests.claim(first)];
        let other = requests.claim(second);
        let (mut of_a, mut of_b, mut of_other) = (a.subscribe(), b.subscribe(), other.subscribe());
        let outcome = CommandOutcome { index: 5, outcome: Ok(Reply::Done(Done)) };
        requests.complete(first, &outcome);
        assert_eq!(of_a.try_recv().unwrap().index, 5);
        assert_eq!(of_b.try_recv().unwrap().index, 5);
        assert!(of_other.try_recv().is_err());
        requests.complete(RequestId { incarnation: Incarnation(6), ..second }, &outcome);
        assert!(of_other.try_recv().is_err(), "that request is from an earlier incarnation");
    }
}
