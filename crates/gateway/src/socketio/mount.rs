//! Mounts the Socket.IO library in front of the node's HTTP routes.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::middleware::{from_fn_with_state, map_request};
use tokio::task::JoinHandle;

use super::interceptor::{self, Frontends};
use super::{Gateway, connect, polling_utf8, transport};

/// Engine.IO's ping interval and ping timeout (docs/protocol §3.1).
const ENGINE_PING: (Duration, Duration) = (Duration::from_secs(25), Duration::from_secs(60));

impl Gateway {
    /// Wraps the given routes so that `/socket.io/` is served by this gateway.
    pub fn wrap_routes(self: &Arc<Self>, routes: Router) -> Router {
        let (library, io) = self.settings.library(ENGINE_PING);
        connect::serve(self, &io);
        let refuse_when_stopping = from_fn_with_state(self.clone(), transport::refuse_new_sessions);
        let frontends = Frontends::new(library, self);
        let routes = routes.layer(from_fn_with_state(frontends, interceptor::serve));
        routes.layer(map_request(polling_utf8::replace_invalid_utf8)).layer(refuse_when_stopping)
    }

    /// Spawns the task that closes polling sessions through the service that serves them. It runs until it is aborted.
    pub fn spawn_polling_closer(&self, service: Router) -> Option<JoinHandle<()>> {
        let to_close = self.to_close.lock().take()?;
        Some(tokio::spawn(transport::close_polling(to_close, service)))
    }
}
