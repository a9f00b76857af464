//! Exercises the route that claims a guest.

use serde_json::json;

use super::document::{OpenApiDocument, with_json};
use super::{POST, UNKNOWN_ID};
use crate::harness::{Server, guest};

/// Needs its own server, because guests can be claimed only with `GUEST_AUTH=open`.
pub(super) async fn check_claims(document: &OpenApiDocument) {
    let server = Server::start().await;
    let id = guest(&server).await;
    for (status, id) in [(200, &*id), (401, &*id), (400, ""), (404, UNKNOWN_ID)] {
        let (path, body) = ("/api/v1/auth/claim-guest", with_json(&json!({"playerId": id})));
        assert_eq!(document.send_and_validate(&server, POST, path, body).await.status, status);
    }
}
