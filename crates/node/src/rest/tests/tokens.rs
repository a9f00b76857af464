//! Tests of tokens and authorisation. Guests with tokens represent all players who need one.

use super::*;

const REFRESH: &str = "/api/v1/auth/refresh";
const LOGOUT: &str = "/api/v1/auth/logout";
const VERIFY: &str = "/api/v1/auth/verify";

/// A guest who needs a token, with their tokens.
struct GuestWithTokens {
    id: String,
    access: String,
    refresh: String,
}

impl RestTestNode {
    async fn requiring_tokens() -> Self {
        let node = Self::with(&[("GUEST_AUTH", "token")]).await;
        node.wait_until_fresh().await;
        node
    }

    /// Waits until the node's state is fresh, which it may not be right after startup.
    async fn wait_until_fresh(&self) {
        while !serverv2_service::access::is_fresh(&self.app().cluster) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    async fn guest_with_tokens(&self) -> GuestWithTokens {
        let created = self.create(None).await.json();
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let data = &created["data"];
        GuestWithTokens {
            id: text(&data["playerId"]),
            access: text(&data["auth"]["accessToken"]),
            refresh: text(&data["auth"]["refreshToken"]),
        }
    }

    async fn with_token(&self, method: Method, path: &str, token: &str) -> TestResponse {
        let request = Request::builder().method(method).uri(path);
        let request = request.header("authorization", format!("Bearer {token}"));
        self.send(request.body(Body::empty()).unwrap()).await
    }

    async fn verify(&self, token: &str) -> TestResponse {
        self.with_token(Method::GET, VERIFY, token).await
    }

    async fn refresh(&self, token: &str) -> TestResponse {
        let request = Request::post(REFRESH).header("content-type", "application/json");
        let body = json!({"refreshToken": token}).to_string();
        self.send(request.body(body.into()).unwrap()).await
    }

    async fn rename_with(&self, guest: &GuestWithTokens, token: &str) -> TestResponse {
        let request = Request::put(RENAME)
            .header("content-type", "application/json")
            .header("authorization", format!("Bearer {token}"));
        let body = json!({"playerId": guest.id, "name": "Ann"}).to_string();
        self.send(request.body(body.into()).unwrap()).await
    }
}

#[tokio::test]
async fn guest_gets_tokens_only_when_required() {
    let node = RestTestNode::start().await;
    assert!(node.create(None).await.json()["data"].get("auth").is_none());
    let node = RestTestNode::requiring_tokens().await;
    let key = Some("V1StGXR8_Z5jdHi6B-myT");
    let created = node.create(key).await.json();
    let auth = &created["data"]["auth"];
    assert_eq!(auth["expiresIn"], 15_552_000);
    let id = &created["data"]["playerId"];
    assert_eq!(auth["player"], json!({"id": id, "isRegistered": false}));
    // A retry returns the same tokens.
    assert_eq!(node.create(key).await.json(), created);
}

#[tokio::test]
async fn acting_as_player_requires_their_own_token() {
    let node = RestTestNode::requiring_tokens().await;
    let (ann, bob) = (node.guest_with_tokens().await, node.guest_with_tokens().await);
    let body = json!({"playerId": ann.id, "name": "Ann"});
    let required = "TOKEN_REQUIRED_FOR_REGISTERED_USER";
    node.rename(&body).await.assert_error(401, "注册用户需要提供访问令牌", required);
    for bad in ["x", "a.b.c", &ann.refresh, &ann.access[..ann.access.len() - 1]] {
        node.rename_with(&ann, bad).await.assert_error(
            401,
            "访问令牌无效或已过期",
            "TOKEN_INVALID",
        );
    }
    let mismatch = node.rename_with(&ann, &bob.access).await;
    mismatch.assert_error(403, "令牌与请求的玩家ID不匹配", "PLAYER_ID_TOKEN_MISMATCH");
    assert_eq!(node.rename_with(&ann, &ann.access).await.status, 200);
}

#[tokio::test]
async fn token_verifies_until_logout() {
    let node = RestTestNode::requiring_tokens().await;
    let ann = node.guest_with_tokens().await;
    node.get(VERIFY).await.assert_error(401, "访问令牌缺失", "TOKEN_MISSING");
    node.send(Request::post(LOGOUT).body(Body::empty()).unwrap()).await.assert_error(
        401,
        "访问令牌缺失",
        "TOKEN_MISSING",
    );
    let data = json!({"playerId": ann.id, "isRegistered": false});
    let verified = node.verify(&ann.access).await;
    assert_eq!(verified.json(), json!({"success": true, "valid": true, "data": data}));

    let request = || {
        Request::post(LOGOUT)
            .header("authorization", format!("Bearer {}", ann.access))
            .header("idempotency-key", "bye")
            .body(Body::empty())
            .unwrap()
    };
    let done = json!({"success": true, "message": "登出成功"});
    assert_eq!(node.send(request()).await.json(), done);
    assert_eq!(node.send(request()).await.json(), done, "a retry gets the same response");
    let invalid = "访问令牌无效或已过期";
    node.verify(&ann.access).await.assert_error(401, invalid, "TOKEN_INVALID");
    node.with_token(Method::POST, LOGOUT, &ann.access).await.assert_error(
        401,
        invalid,
        "TOKEN_INVALID",
    );
    node.rename_with(&ann, &ann.access).await.assert_error(401, invalid, "TOKEN_INVALID");
    let rejected = node.refresh(&ann.refresh).await;
    rejected.assert_error(401, "刷新令牌无效或已过期", "REFRESH_TOKEN_INVALID");
}

#[tokio::test]
async fn refresh_rotates_token_and_reuse_revokes_login() {
    let node = RestTestNode::requiring_tokens().await;
    let ann = node.guest_with_tokens().await;
    let first = node.refresh(&ann.refresh).await.json();
    assert_eq!((&first["success"], &first["message"]), (&json!(true), &json!("令牌刷新成功")));
    let text = |response: &Value, name: &str| response["data"][name].as_str().unwrap().to_owned();
    let (access, refresh) = (text(&first, "accessToken"), text(&first, "refreshToken"));
    assert_ne!(refresh, ann.refresh);
    // A retry after a lost response returns the same pair.
    assert_eq!(node.refresh(&ann.refresh).await.json(), first);
    assert_eq!(node.verify(&access).await.status, 200);
    assert_eq!(node.verify(&ann.access).await.status, 200, "the old access token was not revoked");

    let second = node.refresh(&refresh).await.json();
    node.refresh(&ann.refresh).await.assert_error(
        401,
        "刷新令牌无效或已过期",
        "REFRESH_TOKEN_INVALID",
    );
    for token in [&ann.access, &access, &text(&second, "accessToken")] {
        node.verify(token).await.assert_error(401, "访问令牌无效或已过期", "TOKEN_INVALID");
    }
    let newest = text(&second, "refreshToken");
    node.refresh(&newest).await.assert_error(401, "刷新令牌无效或已过期", "REFRESH_TOKEN_INVALID");
}

#[tokio::test]
async fn invalid_refresh_token_gets_protocol_errors() {
    let node = RestTestNode::requiring_tokens().await;
    let ann = node.guest_with_tokens().await;
    node.refresh("").await.assert_error(400, "刷新令牌不能为空", "VALIDATION_ERROR");
    let body = |text: &'static str| {
        let request = Request::post(REFRESH).header("content-type", "application/json");
        node.send(request.body(text.into()).unwrap())
    };
    body("{}").await.assert_error(400, "Required", "VALIDATION_ERROR");
    let number = "Expected string, received number";
    body(r#"{"refreshToken":5}"#).await.assert_error(400, number, "VALIDATION_ERROR");
    for bad in [&ann.access, "x", "a.b.c"] {
        node.refresh(bad).await.assert_error(401, "刷新令牌无效或已过期", "REFRESH_TOKEN_INVALID");
    }
    assert_eq!(node.refresh(&ann.refresh).await.status, 200, "nothing was revoked");
}

#[tokio::test]
async fn sessions_are_accessible_only_to_their_player() {
    let node = RestTestNode::requiring_tokens().await;
    let (ann, bob) = (node.guest_with_tokens().await, node.guest_with_tokens().await);
    for root in ["/api/v1/sessions", "/api/v1/sessions/sessions"] {
        let path = format!("{root}/{}", ann.id);
        node.get(&path).await.assert_error(401, "访问令牌缺失", "TOKEN_MISSING");
        let foreign = node.with_token(Method::GET, &path, &bob.access).await;
        foreign.assert_error(403, "权限不足", "INSUFFICIENT_PERMISSIONS");
        let own = node.with_token(Method::GET, &path, &ann.access).await.json();
        assert_eq!(own["message"], "获取会话列表成功");
        let empty = json!({"playerId": ann.id, "sessionCount": 0, "sessions": []});
        assert_eq!(own["data"], empty);
        let all = node.with_token(Method::DELETE, &path, &ann.access).await;
        all.assert_error(404, "玩家没有活跃会话", "NO_SESSIONS_FOUND");
        let one = node.with_token(Method::DELETE, &format!("{path}/tab"), &ann.access).await;
        one.assert_error(404, "会话不存在", "SESSION_NOT_FOUND");
        for (method, route) in [(Method::GET, "stats"), (Method::POST, "cleanup")] {
            let response = node.with_token(method, &format!("{root}/{route}"), &ann.access).await;
            response.assert_error(403, "权限不足，仅管理员可访问", "ADMIN_REQUIRED");
        }
        let invalid = format!("{path}/{}", "x".repeat(65));
        let invalid = node.with_token(Method::DELETE, &invalid, &ann.access).await;
        assert_eq!(
            (invalid.status.as_u16(), &invalid.json()["code"]),
            (400, &json!("VALIDATION_ERROR"))
        );
    }
}
