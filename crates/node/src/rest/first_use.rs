//! Notices that a node is in use, which confirms its cluster's takeover of a database.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};

use super::App;

/// Counts each successful request that may change something as use. The gateway counts the sockets that it admits.
pub(crate) fn with_first_use(service: Router, app: &App) -> Router {
    let Some(database) = app.reports.database.clone() else { return service };
    service.layer(from_fn(move |request: Request, next: Next| {
        let (database, is_write) = (Arc::clone(&database), !request.method().is_safe());
        async move {
            let response = next.run(request).await;
            if is_write && response.status().is_success() {
                database.takeover().note_use();
            }
            response
        }
    }))
}
