//! The consensus runtime while a node is starting.

use tokio::runtime::{Handle, Runtime};

/// A runtime that can be dropped anywhere. Dropping a tokio runtime inside another would block, and therefore panics.
pub(super) struct BackgroundRuntime(pub(super) Option<Runtime>);

impl BackgroundRuntime {
    pub(super) fn handle(&self) -> &Handle {
        self.0.as_ref().expect("the runtime is only taken when it is moved into the node").handle()
    }
}

impl Drop for BackgroundRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
