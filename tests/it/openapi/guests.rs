//! Exercises the routes that claim a guest and that log in a studio's user.

use serde_json::json;

use super::document::{OpenApiDocument, RequestExtras, with_json};
use super::{POST, UNKNOWN_ID};
use crate::harness::{Server, guest};

const SECRET: &str = "the-secret-of-the-studios-own-backend";

/// Needs its own server, because guests can be claimed only with `GUEST_AUTH=open`.
pub(super) async fn check_claims(document: &OpenApiDocument) {
    let server = Server::with("EXTERNAL_LOGIN_SECRET", SECRET).start().await;
    let id = guest(&server).await;
    for (status, id) in [(200, &*id), (401, &*id), (400, ""), (404, UNKNOWN_ID)] {
        let (path, body) = ("/api/v1/auth/claim-guest", with_json(&json!({"playerId": id})));
        assert_eq!(document.send_and_validate(&server, POST, path, body).await.status, status);
    }
    for (status, token, id) in [(200, SECRET, "7"), (400, SECRET, ""), (401, "a guess", "7")] {
        let body = RequestExtras { token: Some(token), ..with_json(&json!({"externalId": id})) };
        let response = document.send_and_validate(&server, POST, "/api/v1/external-login", body);
        assert_eq!(response.await.status, status);
    }
}
