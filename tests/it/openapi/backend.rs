//! The routes for a studio's backend.

use serde_json::json;

use super::document::{OpenApiDocument, RequestExtras, bare, with_json};
use super::{GET, POST, UNKNOWN_ID};
use crate::harness::team::player_schema;
use crate::harness::{Server, guest};

const SECRET: &str = "the-secret-of-the-studios-own-backend";

pub(super) async fn check(document: &OpenApiDocument) {
    let server = Server::with("BACKEND_SECRET", SECRET).start().await;
    let send = async |status: u16, method, path: &str, extras: RequestExtras<'_>| {
        let extras = RequestExtras { token: extras.token.or(Some(SECRET)), ..extras };
        let path = format!("/api/v1/backend{path}");
        let response = document.send_and_validate(&server, method, &path, extras).await;
        assert_eq!(response.status, status, "{path}: {response:?}");
        response.json()
    };
    let (ann, bob) = (guest(&server).await, guest(&server).await);
    let players = [&ann, &bob].map(|id| json!({"id": id, "team": player_schema(0, id)["team"]}));
    let start = json!({"players": players, "ruleSetId": "casual_standard_ruleset"});
    let started = send(200, POST, "/battles", with_json(&start)).await;
    send(409, POST, "/battles", with_json(&start)).await;
    send(400, POST, "/battles", with_json(&json!({}))).await;
    send(401, GET, "/battles", RequestExtras { token: Some("a guess"), ..bare() }).await;
    send(404, GET, &format!("/battles/{UNKNOWN_ID}"), bare()).await;
    send(200, GET, "/battles", bare()).await;

    let battle = format!("/battles/{}", started["data"]["roomId"].as_str().unwrap());
    let time = json!({"seconds": 5});
    send(200, POST, &format!("{battle}/add-time"), with_json(&time)).await;
    send(200, POST, &format!("{battle}/abort"), bare()).await;
    send(409, POST, &format!("{battle}/add-time"), with_json(&time)).await;
    send(200, GET, &battle, bare()).await;
    send(200, GET, &format!("{battle}/report"), bare()).await;
    send(200, GET, "/results", bare()).await;
    for verb in ["pause", "resume", "logout"] {
        send(200, POST, &format!("/players/{verb}"), with_json(&json!({"players": [{"id": ann}]})))
            .await;
    }
}
