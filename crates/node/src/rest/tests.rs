//! Tests of the routes through the full middleware stack, on a real single-node cluster.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, Method, Request, StatusCode};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use serverv2_gateway::health::ReadinessState;
use serverv2_stores::credentials::{CodeKey, signing_secret};
use tower::ServiceExt;

use super::App;
use crate::server::run::service;
use crate::server::testing;

mod leniency;
mod matchmaking;
mod tokens;

const CREATE: &str = "/api/v1/auth/create-guest";
const RENAME: &str = "/api/v1/auth/update-player-name";
const UNKNOWN_PLAYER: &str = "AAAAAAAAAAAAAAAAAAAAA";

/// A test node and its router.
pub(super) struct RestTestNode {
    node: testing::TestNode,
    service: Router,
}

pub(super) struct TestResponse {
    pub(super) status: StatusCode,
    headers: HeaderMap,
    text: String,
}

impl TestResponse {
    pub(super) fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap()
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }

    /// Returns all values of a header as one lower-case list.
    fn header_list(&self, name: &str) -> String {
        let all: Vec<_> = self.headers.get_all(name).iter().map(|v| v.to_str().unwrap()).collect();
        all.join(", ").to_ascii_lowercase()
    }

    #[track_caller]
    pub(super) fn assert_error(&self, status: u16, message: &str, code: &str) {
        assert_eq!(self.status, status, "{}", self.text);
        assert_eq!(self.json(), json!({"success": false, "message": message, "code": code}));
    }
}

impl RestTestNode {
    pub(super) async fn start() -> Self {
        Self::with(&[]).await
    }

    pub(super) async fn with(flags: &[(&'static str, &str)]) -> Self {
        let node = testing::TestNode::start(flags).await;
        Self { service: service(&node.app), node }
    }

    pub(super) fn code_key(&self) -> CodeKey {
        CodeKey::new(&signing_secret(&self.app().settings).unwrap())
    }

    pub(super) fn app(&self) -> &Arc<App> {
        &self.node.app
    }

    pub(super) async fn send(&self, request: Request<Body>) -> TestResponse {
        let response = self.service.clone().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        let bytes = body.collect().await.unwrap().to_bytes();
        let text = String::from_utf8(bytes.to_vec()).unwrap();
        TestResponse { status: parts.status, headers: parts.headers, text }
    }

    pub(super) async fn get(&self, path: &str) -> TestResponse {
        self.send(Request::get(path).body(Body::empty()).unwrap()).await
    }

    pub(super) async fn rename(&self, body: &Value) -> TestResponse {
        self.put_json(RENAME, body.to_string()).await
    }

    async fn put_json(&self, path: &str, body: impl Into<Body>) -> TestResponse {
        let request = Request::put(path).header("content-type", "application/json; charset=utf-8");
        self.send(request.body(body.into()).unwrap()).await
    }

    async fn create(&self, key: Option<&str>) -> TestResponse {
        let mut request = Request::post(CREATE);
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        self.send(request.body(Body::empty()).unwrap()).await
    }

    pub(super) async fn guest(&self) -> String {
        self.create(None).await.json()["data"]["playerId"].as_str().unwrap().to_owned()
    }
}

#[tokio::test]
async fn created_guest_can_be_looked_up() {
    let node = RestTestNode::start().await;
    let created = node.create(None).await;
    assert_eq!(created.status, StatusCode::OK);
    assert_eq!(created.header("content-type"), Some("application/json; charset=utf-8"));
    let created = created.json();
    assert_eq!(created["message"], "游客创建成功");
    assert_eq!(created["data"]["isGuest"], true);
    assert_eq!(created["data"]["message"], "游客模式无需认证，可直接使用所有功能");
    let (id, name) = (&created["data"]["playerId"], &created["data"]["playerName"]);
    assert!(name.as_str().unwrap().starts_with("游客-"));

    let found =
        node.get(&format!("/api/v1/auth/check-player/{}", id.as_str().unwrap())).await.json();
    let created = found["data"]["createdAt"].as_str().unwrap();
    assert_eq!((created.len(), &created[10..11], &created[23..]), (29, "T", "+00:00"));
    let expected = json!({"success": true, "data": {
        "playerId": id, "playerName": name, "isRegistered": false, "requiresAuth": false,
        "email": null, "createdAt": created,
    }});
    assert_eq!(found, expected);
}

#[tokio::test]
async fn unknown_player_is_404_for_any_id_format() {
    let node = RestTestNode::start().await;
    for id in [UNKNOWN_PLAYER, "x", "%00", "%E6%B8%B8", "..%2F.."] {
        let response = node.get(&format!("/api/v1/auth/check-player/{id}")).await;
        response.assert_error(404, "玩家不存在", "PLAYER_NOT_FOUND");
    }
}

#[tokio::test]
async fn rename_succeeds_and_validates_in_protocol_order() {
    let node = RestTestNode::start().await;
    let id = node.guest().await;
    for name in ["Ann", "名", &"名".repeat(30)] {
        let response = node.rename(&json!({"playerId": id, "name": name})).await;
        let expected = json!({"success": true, "message": "玩家名称更新成功",
            "data": {"playerId": id, "playerName": name}});
        assert_eq!((response.status, response.json()), (StatusCode::OK, expected));
    }
    for (body, status, message, code) in [
        (json!({}), 400, "缺少玩家ID", "PLAYER_ID_MISSING"),
        (json!([{"playerId": id}]), 400, "缺少玩家ID", "PLAYER_ID_MISSING"),
        (json!({"playerId": "", "name": ""}), 400, "缺少玩家ID", "PLAYER_ID_MISSING"),
        (json!({"playerId": null, "name": "x"}), 400, "缺少玩家ID", "PLAYER_ID_MISSING"),
        (json!({"playerId": 5, "name": "x"}), 404, "玩家不存在", "PLAYER_NOT_FOUND"),
        (json!({"playerId": UNKNOWN_PLAYER, "name": ""}), 404, "玩家不存在", "PLAYER_NOT_FOUND"),
        (json!({"playerId": id}), 400, "Required", "VALIDATION_ERROR"),
        (json!({"playerId": id, "name": ""}), 400, "玩家名称不能为空", "VALIDATION_ERROR"),
        (
            json!({"playerId": id, "name": 5}),
            400,
            "Expected string, received number",
            "VALIDATION_ERROR",
        ),
        (
            json!({"playerId": id, "name": null}),
            400,
            "Expected string, received null",
            "VALIDATION_ERROR",
        ),
        (
            json!({"playerId": id, "name": "x".repeat(31)}),
            400,
            "名称长度不能超过30个字符",
            "VALIDATION_ERROR",
        ),
        // Each emoji is two UTF-16 code units, as JavaScript counts it.
        (
            json!({"playerId": id, "name": "🐠".repeat(16)}),
            400,
            "名称长度不能超过30个字符",
            "VALIDATION_ERROR",
        ),
    ] {
        node.rename(&body).await.assert_error(status, message, code);
    }
    // An ID in the query satisfies the guard, but the body must still be complete.
    let response = node.put_json(&format!("{RENAME}?playerId={id}"), "").await;
    response.assert_error(400, "Required", "VALIDATION_ERROR");
    let response = node.send(Request::put(RENAME).body(Body::empty()).unwrap()).await;
    response.assert_error(400, "缺少玩家ID", "PLAYER_ID_MISSING");
}

#[tokio::test]
async fn create_guest_with_same_key_returns_same_guest() {
    let node = RestTestNode::start().await;
    let (key, other) =
        (Some("8e03978e-40d5-43e8-bc93-6894a57f9324"), Some("V1StGXR8_Z5jdHi6B-myT"));
    let first = node.create(key).await.json();
    assert_eq!(node.create(key).await.json(), first);
    assert_ne!(node.create(other).await.json(), first);
    // The second one is stored as its hash, which looks random.
    for guessable in ["1", "\"order 17/3\""] {
        let id = async || node.create(Some(guessable)).await.json()["data"]["playerId"].take();
        assert_ne!(id().await, id().await, "{guessable}");
    }
    for bad in ["", "with space", &"x".repeat(65)] {
        let response = node.create(Some(bad)).await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST);
        assert_eq!(response.json()["code"], "INVALID_IDEMPOTENCY_KEY");
    }
}

#[tokio::test]
async fn malformed_body_is_rejected_on_every_route() {
    let node = RestTestNode::start().await;
    for body in ["{", "nonsense", "{\"playerId\":}", "5", "\u{0}", &"[".repeat(200_000)] {
        let response = node.put_json(RENAME, body.to_owned()).await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST);
        let request = Request::post(CREATE).header("content-type", "application/json");
        let response = node.send(request.body(Body::from(body.to_owned())).unwrap()).await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST);
    }
}

#[tokio::test]
async fn oversized_body_is_rejected_with_or_without_content_length() {
    let node = RestTestNode::with(&[("BODY_BYTES_MAX", "2048")]).await;
    let id = node.guest().await;
    let body =
        |padding| json!({"playerId": id, "name": "Ann", "x": "y".repeat(padding)}).to_string();
    assert_eq!(node.put_json(RENAME, body(1_900)).await.status, StatusCode::OK);
    assert_eq!(node.put_json(RENAME, body(2_048)).await.status, StatusCode::PAYLOAD_TOO_LARGE);
    let chunks = futures::stream::iter((0..3).map(|_| Ok::<_, std::io::Error>("z".repeat(1_000))));
    let response = node.put_json(RENAME, Body::from_stream(chunks)).await;
    assert_eq!(response.status, StatusCode::PAYLOAD_TOO_LARGE);
}

#[tokio::test]
async fn unknown_route_returns_cannot_method_path() {
    let node = RestTestNode::start().await;
    for (method, path) in [
        (Method::GET, "/nothing"),
        (Method::DELETE, CREATE),
        (Method::POST, "/health"),
        (Method::GET, "/api/v1/auth/check-player"),
    ] {
        let request =
            Request::builder().method(method.clone()).uri(path).body(Body::empty()).unwrap();
        let response = node.send(request).await;
        assert_eq!(response.status, StatusCode::NOT_FOUND);
        assert_eq!(response.text, format!("Cannot {method} {path}"));
    }
}

#[tokio::test]
async fn preflight_on_any_path_allows_only_listed_origins() {
    let node = RestTestNode::with(&[("CORS_ORIGIN", "https://game.example")]).await;
    for path in [RENAME, "/nothing"] {
        for (origin, allowed) in [("https://game.example", true), ("https://evil.example", false)] {
            let request = Request::options(path)
                .header("origin", origin)
                .header("access-control-request-method", "PUT")
                .header("access-control-request-headers", "content-type, x-thing");
            let response = node.send(request.body(Body::empty()).unwrap()).await;
            assert_eq!((response.status, response.text.as_str()), (StatusCode::NO_CONTENT, ""));
            assert_eq!(response.header("access-control-allow-origin"), allowed.then_some(origin));
            let methods = "GET,HEAD,PUT,PATCH,POST,DELETE";
            assert_eq!(response.header("access-control-allow-methods"), Some(methods));
            let allowed_headers = response.header("access-control-allow-headers");
            assert_eq!(allowed_headers, Some("content-type, x-thing"));
            assert_eq!(response.header("access-control-allow-credentials"), Some("true"));
            assert_eq!(response.header_list("vary"), "origin, access-control-request-headers");
        }
    }
}

#[tokio::test]
async fn unlisted_origin_is_served_without_allow_origin_header() {
    let node = RestTestNode::start().await;
    for (origin, allowed) in [
        (Some("http://localhost:5173"), true),
        (Some("https://evil.example"), false),
        (None, false),
    ] {
        let mut request = Request::get("/health");
        if let Some(origin) = origin {
            request = request.header("origin", origin);
        }
        let response = node.send(request.body(Body::empty()).unwrap()).await;
        assert_eq!(response.status, StatusCode::OK);
        let allowed_origin = response.header("access-control-allow-origin");
        assert_eq!(allowed_origin, origin.filter(|_| allowed));
        assert_eq!(response.header("access-control-allow-credentials"), Some("true"));
        assert_eq!(response.header_list("vary"), "origin");
    }
}

#[tokio::test]
async fn health_and_status_report_single_node_cluster() {
    let node = RestTestNode::with(&[("CLUSTER_INSTANCE_ID", "app-1")]).await;
    let status = node.get("/cluster/status").await.json();
    assert_eq!((&status["enabled"], &status["instanceId"]), (&json!(true), &json!("app-1")));
    let stats = json!({
        "instances": {"total": 1, "healthy": 1, "unhealthy": 0},
        "players": {"total": 0, "connected": 0, "disconnected": 0},
        "rooms": {"total": 0, "waiting": 0, "active": 0, "ended": 0},
        "matchmaking": {"queueSize": 0, "averageWaitTime": 0},
    });
    assert_eq!(status["stats"], stats);
    assert_eq!(status["raft"]["leader"], 1);

    let health = node.get("/health").await.json();
    assert_eq!(health["status"], "ok");
    assert!(health["uptime"].is_number() && health["timestamp"].as_str().unwrap().ends_with('Z'));
    assert_eq!(health["cluster"]["status"], "healthy");
    let details = &health["cluster"]["details"];
    assert_eq!(details["cluster"], stats);
    assert_eq!(details["instance"]["id"], "app-1");
    assert_eq!(details.get("redis"), None);
}

#[tokio::test]
async fn health_and_status_omit_cluster_when_disabled() {
    let node = RestTestNode::with(&[("CLUSTER_ENABLED", "false")]).await;
    let status = node.get("/cluster/status").await.json();
    assert_eq!(status, json!({"enabled": false, "message": "Cluster mode is disabled"}));
    assert_eq!(node.get("/health").await.json().get("cluster"), None);
}

#[tokio::test]
async fn ready_reflects_ready_starting_and_draining_states() {
    let node = RestTestNode::start().await;
    let app = node.app();
    tokio::time::timeout(Duration::from_secs(10), app.readiness.reached(ReadinessState::Ready))
        .await
        .unwrap();
    let ready = node.get("/ready").await;
    assert_eq!((ready.status, &ready.json()["state"]), (StatusCode::OK, &json!("ready")));
    assert_eq!(ready.header("retry-after"), None);

    app.readiness.set_ready(false);
    let starting = node.get("/ready").await;
    assert_eq!(starting.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(starting.header("retry-after"), Some("3"));
    assert_eq!(starting.json()["state"], "starting");

    app.readiness.drain();
    app.readiness.set_ready(true);
    let draining = node.get("/ready").await;
    assert_eq!(draining.status, StatusCode::SERVICE_UNAVAILABLE);
    let body = draining.json();
    assert_eq!((&body["status"], &body["state"]), (&json!("not_ready"), &json!("draining")));
    assert!(body["stateChangedAt"].as_str().unwrap().ends_with('Z'));
}
