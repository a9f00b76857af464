//! State shared by all parts of a run: a task channel to each running node, and the checker.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use serverv2_raft_simulated::Cluster;
use tokio::sync::{mpsc, oneshot};

use crate::checker::Checker;

/// A task to run on a node.
pub(crate) type NodeTask = Box<dyn FnOnce(Cluster) -> LocalBoxFuture<'static, ()>>;

/// Handle to the state shared by all parts of a run.
#[derive(Clone)]
pub(crate) struct Shared(Rc<Inner>);

#[derive(Default)]
struct Inner {
    checker: RefCell<Checker>,
    /// Task channels of the running nodes.
    senders: RefCell<BTreeMap<u64, mpsc::UnboundedSender<NodeTask>>>,
    is_over: Cell<bool>,
    has_converged: Cell<bool>,
    /// Planted defect: requests carry no client key, so retries count as new requests.
    repeats_as_new: bool,
}

impl Shared {
    pub(crate) fn new(repeats_as_new: bool) -> Self {
        Self(Rc::new(Inner { repeats_as_new, ..Inner::default() }))
    }

    pub(crate) fn repeats_as_new(&self) -> bool {
        self.0.repeats_as_new
    }

    /// Runs a closure with access to the checker.
    pub(crate) fn checker<T>(&self, f: impl FnOnce(&mut Checker) -> T) -> T {
        f(&mut self.0.checker.borrow_mut())
    }

    /// Registers a running node and returns its task receiver.
    pub(crate) fn register(&self, node: u64) -> mpsc::UnboundedReceiver<NodeTask> {
        let (sender, tasks) = mpsc::unbounded_channel();
        self.0.senders.borrow_mut().insert(node, sender);
        tasks
    }

    /// Unregisters a node.
    pub(crate) fn unregister(&self, node: u64) {
        self.0.senders.borrow_mut().remove(&node);
    }

    /// Runs a task on a node. Returns `None` if the node is not running or dies meanwhile.
    pub(crate) async fn run_on<T, F>(
        &self,
        node: u64,
        f: impl FnOnce(Cluster) -> F + 'static,
    ) -> Option<T>
    where
        T: 'static,
        F: Future<Output = T> + 'static,
    {
        let (result_sender, done) = oneshot::channel();
        let task: NodeTask = Box::new(move |cluster| {
            Box::pin(async move {
                // The caller may have been dropped.
                let _ = result_sender.send(f(cluster).await);
            })
        });
        let sender = self.0.senders.borrow().get(&node).cloned();
        sender?.send(task).ok()?;
        done.await.ok()
    }

    /// Signals the clients to start no new activity.
    pub(crate) fn end(&self) {
        self.0.is_over.set(true);
    }

    pub(crate) fn is_over(&self) -> bool {
        self.0.is_over.get()
    }

    /// Records that all nodes have converged.
    pub(crate) fn set_converged(&self) {
        self.0.has_converged.set(true);
    }

    pub(crate) fn has_converged(&self) -> bool {
        self.0.has_converged.get()
    }
}
