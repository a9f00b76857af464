//! Tests each row of docs/protocol §1.7 against a real node. Code hashes are inserted directly through the Raft log.
//! Email delivery is tested in `tests/it`.

use axum::body::Body;
use axum::http::{Request, StatusCode};
use axum::response::IntoResponse;
use http_body_util::BodyExt;
use serde_json::{Value, json};
use serverv2_machine::{CodeLimits, CreateCode, Purpose, Rejection};
use serverv2_service::accounts::AccountError;

use super::EmailRouteError;
use crate::rest::tests::{RestTestNode, TestResponse};

const SEND: &str = "/api/v1/email/send-verification-code";
const VERIFY: &str = "/api/v1/email/verify-code";
const BIND: &str = "/api/v1/email/bind";
const RECOVER: &str = "/api/v1/email/recover";
const UNBIND: &str = "/api/v1/email/unbind";
const UNKNOWN_PLAYER: &str = "AAAAAAAAAAAAAAAAAAAAA";
const CODE: &str = "123456";
const WRONG: &str = "654321";

const CODE_INVALID: &str = "验证码无效或已过期";

async fn post(node: &RestTestNode, path: &str, body: &Value) -> TestResponse {
    post_with(node, path, body, None).await
}

async fn post_with(
    node: &RestTestNode,
    path: &str,
    body: &Value,
    token: Option<&str>,
) -> TestResponse {
    let mut request = Request::post(path).header("content-type", "application/json");
    if let Some(token) = token {
        request = request.header("authorization", format!("Bearer {token}"));
    }
    node.send(request.body(Body::from(body.to_string())).unwrap()).await
}

/// Asserts that the response is an error with this message and no code.
#[track_caller]
fn assert_plain_error(response: &TestResponse, status: u16, message: &str) {
    assert_eq!(response.json(), json!({"success": false, "message": message}));
    assert_eq!(response.status, status);
}

/// Stores [`CODE`] as the code for an email address.
async fn insert_code(node: &RestTestNode, email: &str, purpose: Purpose, player: &str) {
    let email = email.parse().unwrap();
    let create = CreateCode {
        hash: node.code_key().hash(&email, purpose, CODE),
        email,
        purpose,
        player: player.parse().ok(),
        source: "test".into(),
        limits: CodeLimits { per_address: 0, per_source: 0 },
    };
    node.app().cluster.propose(create, None).await.unwrap();
}

/// Creates a guest and binds this email address to them. Returns their ID and the response body.
async fn registered(node: &RestTestNode, email: &str) -> (String, Value) {
    let id = node.guest().await;
    insert_code(node, email, Purpose::Bind, &id).await;
    let bound =
        post(node, BIND, &json!({"email": email, "code": CODE, "playerId": id})).await.json();
    assert_eq!(bound["message"], "邮箱绑定成功");
    (id, bound)
}

fn access(response: &Value) -> &str {
    response["auth"]["accessToken"].as_str().unwrap()
}

#[tokio::test]
async fn body_is_validated_field_by_field() {
    let node = RestTestNode::start().await;
    let id = node.guest().await;
    let number = "Expected string, received number";
    let good = json!({"email": "a@x.co", "code": CODE, "playerId": id, "purpose": "bind"});
    let with = |field: &str, value: Value| {
        let mut body = good.clone();
        body[field] = value;
        body
    };
    let without = |field: &str| {
        let mut body = good.clone();
        body.as_object_mut().unwrap().remove(field);
        body
    };
    let wrong_purpose = "Invalid enum value. Expected 'bind' | 'recover', received 'q'";
    let empty = "String must contain at least 1 character(s)";
    let rows: &[(&[&str], Value, &str)] = &[
        (&[SEND, VERIFY, BIND, RECOVER], without("email"), "Required"),
        (&[SEND, VERIFY, BIND, RECOVER], with("email", json!(5)), number),
        (&[SEND, VERIFY, BIND, RECOVER], with("email", json!("")), "邮箱格式不正确"),
        (&[SEND, VERIFY, BIND, RECOVER], with("email", json!("a@nodot")), "邮箱格式不正确"),
        (&[SEND], with("playerId", json!("")), empty),
        (&[SEND], with("playerId", json!(null)), "Expected string, received null"),
        (&[SEND, VERIFY], without("purpose"), "Required"),
        (&[SEND, VERIFY], with("purpose", json!("q")), wrong_purpose),
        (
            &[SEND, VERIFY],
            with("purpose", json!(5)),
            "Expected 'bind' | 'recover', received number",
        ),
        (&[SEND], without("playerId"), "绑定操作需要提供玩家ID"),
        (&[VERIFY, BIND, RECOVER], without("code"), "Required"),
        (&[VERIFY, BIND, RECOVER], with("code", json!(123_456)), number),
        (&[VERIFY, BIND, RECOVER], with("code", json!("12345")), "验证码必须是6位数字"),
        (&[VERIFY, BIND, RECOVER], with("code", json!("12345x7")), "验证码必须是6位数字"),
        (&[VERIFY, BIND, RECOVER], with("code", json!("12345x")), "验证码只能包含数字"),
        (&[VERIFY, BIND, RECOVER], with("code", json!("１２３４５６")), "验证码只能包含数字"),
    ];
    for (paths, body, message) in rows {
        for path in *paths {
            assert_plain_error(&post(&node, path, body).await, 400, message);
        }
    }
    // The first invalid field determines the error.
    assert_plain_error(
        &post(&node, SEND, &json!({"purpose": "q", "playerId": ""})).await,
        400,
        "Required",
    );
    let both = json!({"email": "x", "code": "x", "playerId": id});
    assert_plain_error(&post(&node, BIND, &both).await, 400, "邮箱格式不正确");
    // An ID in the query satisfies the guard, but the body must still be complete.
    let bind = json!({"email": "a@x.co", "code": CODE});
    let response = post(&node, &format!("{BIND}?playerId={id}"), &bind).await;
    assert_plain_error(&response, 400, "Required");
}

#[tokio::test]
async fn guard_runs_before_validation_on_guarded_routes() {
    let node = RestTestNode::start().await;
    let (registered, _) = registered(&node, "ann@x.co").await;
    for path in [VERIFY, BIND, UNBIND] {
        post(&node, path, &json!({})).await.assert_error(400, "缺少玩家ID", "PLAYER_ID_MISSING");
        let unknown = json!({"playerId": UNKNOWN_PLAYER});
        post(&node, path, &unknown).await.assert_error(404, "玩家不存在", "PLAYER_NOT_FOUND");
        let code = "TOKEN_REQUIRED_FOR_REGISTERED_USER";
        let body = json!({"playerId": registered});
        post(&node, path, &body).await.assert_error(401, "注册用户需要提供访问令牌", code);
    }
    // Sending a code validates the body first, and recovery has no guard.
    let bind = |player: &str| json!({"email": "b@x.co", "playerId": player, "purpose": "bind"});
    post(&node, SEND, &bind(UNKNOWN_PLAYER)).await.assert_error(
        404,
        "玩家不存在",
        "PLAYER_NOT_FOUND",
    );
    let code = "TOKEN_REQUIRED_FOR_REGISTERED_USER";
    post(&node, SEND, &bind(&registered)).await.assert_error(401, "注册用户需要提供访问令牌", code);
    let response = post(&node, SEND, &json!({"email": "ann@x.co", "purpose": "recover"})).await;
    assert_eq!(response.status, StatusCode::OK);
}

#[tokio::test]
async fn code_is_sent_once_per_minute_per_email_and_purpose() {
    let node = RestTestNode::start().await;
    let id = node.guest().await;
    let bind = json!({"email": "a@x.co", "playerId": id, "purpose": "bind"});
    let response = post(&node, SEND, &bind).await;
    assert_eq!(response.json(), json!({"success": true, "message": "验证码已发送，请查收邮件"}));
    assert_eq!(response.status, StatusCode::OK);

    let again = post(&node, SEND, &bind).await;
    let message = "发送过于频繁，请稍后再试";
    let expected = json!({"success": false, "message": message, "rateLimitSeconds": 60});
    assert_eq!((again.status, again.json()), (StatusCode::TOO_MANY_REQUESTS, expected));

    let recover = json!({"email": "a@x.co", "purpose": "recover"});
    assert_plain_error(&post(&node, SEND, &recover).await, 404, "该邮箱未绑定任何玩家账户");
    registered(&node, "b@x.co").await;
    let taken = json!({"email": "b@x.co", "playerId": id, "purpose": "bind"});
    assert_plain_error(&post(&node, SEND, &taken).await, 400, "该邮箱已被其他玩家绑定");
}

#[tokio::test]
async fn codes_are_limited_per_email_and_per_ip() {
    let flags = [("EMAIL_CODES_PER_IP", "3"), ("EMAIL_CODES_PER_ADDRESS", "1")];
    let node = RestTestNode::with(&flags).await;
    let id = node.guest().await;
    let send = async |email: &str| {
        let body = json!({"email": email, "playerId": id, "purpose": "bind"});
        post(&node, SEND, &body).await
    };
    for (email, status) in
        [("a@x.co", 200), ("A@x.co", 429), ("b@x.co", 200), ("c@x.co", 200), ("d@x.co", 429)]
    {
        let response = send(email).await;
        assert_eq!(response.status, status, "{email}");
        let waits = response.json().get("rateLimitSeconds") == Some(&json!(60));
        assert_eq!(waits, status == 429, "{email}");
    }
}

#[tokio::test]
async fn failed_email_returns_500_and_counts_towards_limit() {
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let port = closed.to_string();
    let flags = [("EMAIL_PROVIDER", "smtp"), ("SMTP_HOST", "127.0.0.1"), ("SMTP_PORT", &port)];
    let node = RestTestNode::with(&flags).await;
    let id = node.guest().await;
    let bind = json!({"email": "a@x.co", "playerId": id, "purpose": "bind"});
    assert_plain_error(&post(&node, SEND, &bind).await, 500, "验证码发送失败，请稍后重试");
    assert_eq!(post(&node, SEND, &bind).await.status, StatusCode::TOO_MANY_REQUESTS);
}

#[tokio::test]
async fn verify_keeps_code_and_five_wrong_attempts_invalidate_it() {
    let node = RestTestNode::start().await;
    let id = node.guest().await;
    insert_code(&node, "a@x.co", Purpose::Bind, &id).await;
    let verify = async |code: &str, purpose: &str| {
        let body = json!({"email": "a@x.co", "code": code, "playerId": id, "purpose": purpose});
        post(&node, VERIFY, &body).await
    };
    let valid = json!({"success": true, "message": "验证码验证成功", "valid": true});
    let invalid = json!({"success": false, "message": CODE_INVALID, "valid": false});
    for _ in 0..2 {
        let response = verify(CODE, "bind").await;
        assert_eq!((response.status, response.json()), (StatusCode::OK, valid.clone()));
    }
    // The other purpose has no code, so that attempt is not counted.
    for (code, purpose) in [(CODE, "recover"), (WRONG, "bind"), (WRONG, "bind"), (WRONG, "bind")] {
        let response = verify(code, purpose).await;
        assert_eq!((response.status, response.json()), (StatusCode::BAD_REQUEST, invalid.clone()));
    }
    let bind = |code: &str| json!({"email": "a@x.co", "code": code, "playerId": id});
    assert_plain_error(&post(&node, BIND, &bind(WRONG)).await, 400, CODE_INVALID);
    assert_eq!(verify(CODE, "bind").await.status, StatusCode::OK);
    assert_plain_error(&post(&node, BIND, &bind(WRONG)).await, 400, CODE_INVALID);
    assert_plain_error(&post(&node, BIND, &bind(CODE)).await, 400, CODE_INVALID);
    assert_eq!(verify(CODE, "bind").await.json(), invalid);
}

#[tokio::test]
async fn bind_returns_player_and_tokens_and_consumes_code() {
    let node = RestTestNode::start().await;
    let (id, other) = (node.guest().await, node.guest().await);
    insert_code(&node, "a@x.co", Purpose::Bind, &id).await;
    let bind = |player: &str| json!({"email": "a@x.co", "code": CODE, "playerId": player});
    let response = post(&node, BIND, &bind(&id)).await;
    assert_eq!(response.status, StatusCode::OK, "{}", response.json());
    let response = response.json();
    let (player, auth) = (&response["player"], &response["auth"]);
    for moment in ["created_at", "last_login_at", "email_bound_at"] {
        let text = player[moment].as_str().unwrap();
        assert!(text.starts_with("20") && text.ends_with("+00:00"), "{text}");
    }
    assert!(player["name"].as_str().unwrap().starts_with("游客-"));
    let expected = json!({
        "success": true,
        "message": "邮箱绑定成功",
        "player": {
            "id": id, "name": player["name"], "created_at": player["created_at"],
            "last_login_at": player["created_at"], "metadata": {}, "email": "a@x.co",
            "email_verified": true, "email_bound_at": player["email_bound_at"],
            "is_registered": true,
        },
        "auth": {
            "accessToken": auth["accessToken"], "refreshToken": auth["refreshToken"],
            "expiresIn": 15_552_000,
            "player": {"id": id, "isRegistered": true, "email": "a@x.co"},
        },
    });
    assert_eq!(response, expected);
    let claims = node.app().tokens.access(access(&response), 0).unwrap();
    assert_eq!((claims.player.as_str(), claims.email.as_deref()), (&*id, Some("a@x.co")));

    assert_plain_error(&post(&node, BIND, &bind(&other)).await, 400, CODE_INVALID);
    let checked = node.get(&format!("/api/v1/auth/check-player/{id}")).await.json();
    assert_eq!(checked["data"]["requiresAuth"], true);
    assert_eq!(checked["data"]["email"], "a***@x***");
}

/// Covers rejections by the state machine after the guard has accepted the caller.
#[tokio::test]
async fn rejections_after_guard_map_to_same_errors() {
    for (rejection, status, body) in [
        (Rejection::CodeInvalid, 400, json!({"success": false, "message": CODE_INVALID})),
        (Rejection::PlayerUnknown, 404, json!({"success": false, "message": "玩家不存在"})),
        (
            Rejection::EmailTaken,
            400,
            json!({"success": false, "message": "该邮箱已被其他玩家绑定"}),
        ),
        (
            Rejection::EmailUnbound,
            404,
            json!({"success": false, "message": "该邮箱未绑定任何玩家账户"}),
        ),
        (
            Rejection::TokenRequired,
            401,
            json!({"success": false, "message": "注册用户需要提供访问令牌",
                "code": "TOKEN_REQUIRED_FOR_REGISTERED_USER"}),
        ),
        (Rejection::NoPack, 500, json!({"success": false, "message": "服务器内部错误"})),
        (
            Rejection::StaleRequest,
            503,
            json!({"success": false, "message": "集群暂时不可用，请稍后重试",
                "code": "CLUSTER_UNAVAILABLE"}),
        ),
    ] {
        let response = EmailRouteError::from(AccountError::from(rejection)).into_response();
        assert_eq!(response.status(), status, "{body}");
        let bytes = response.into_body().collect().await.unwrap().to_bytes();
        assert_eq!(serde_json::from_slice::<Value>(&bytes).unwrap(), body);
    }
}

#[tokio::test]
async fn unbound_email_cannot_be_used_for_recovery() {
    let node = RestTestNode::start().await;
    let (id, bound) = registered(&node, "a@x.co").await;
    insert_code(&node, "a@x.co", Purpose::Recover, "").await;
    let token = Some(access(&bound));
    let response = post_with(&node, UNBIND, &json!({"playerId": id}), token).await;
    assert_eq!(response.status, StatusCode::OK);
    let recover = json!({"email": "a@x.co", "code": CODE});
    assert_plain_error(&post(&node, RECOVER, &recover).await, 404, "该邮箱未绑定任何玩家账户");
}

#[tokio::test]
async fn player_is_recovered_without_player_id() {
    let node = RestTestNode::start().await;
    let (id, _) = registered(&node, "a@x.co").await;
    let recover = |code: &str| json!({"email": "a@x.co", "code": code});
    assert_plain_error(&post(&node, RECOVER, &recover(CODE)).await, 400, CODE_INVALID);
    insert_code(&node, "a@x.co", Purpose::Recover, "").await;
    assert_plain_error(&post(&node, RECOVER, &recover(WRONG)).await, 400, CODE_INVALID);
    let response = post(&node, RECOVER, &recover(CODE)).await;
    assert_eq!(response.status, StatusCode::OK);
    let response = response.json();
    assert_eq!(response["message"], "玩家ID恢复成功");
    assert_eq!(
        (&response["player"]["id"], &response["auth"]["player"]["id"]),
        (&json!(id), &json!(id))
    );
    assert_eq!(node.app().tokens.access(access(&response), 0).unwrap().player.as_str(), id);
    assert_plain_error(&post(&node, RECOVER, &recover(CODE)).await, 400, CODE_INVALID);
}

#[tokio::test]
async fn check_binding_names_no_player_without_a_token() {
    let node = RestTestNode::start().await;
    registered(&node, "a+b@x.co").await;
    let check = async |query: &str| node.get(&format!("/api/v1/email/check-binding{query}")).await;
    let response = check("?email=a%2Bb%40x.co").await;
    let expected = json!({"bound": true});
    assert_eq!((response.status, response.json()), (StatusCode::OK, expected));
    for free in ["?email=A%2Bb@x.co", "?email=b@x.co"] {
        let response = check(free).await;
        assert_eq!((response.status, response.json()), (StatusCode::OK, json!({"bound": false})));
    }
    for bad in ["", "?email=", "?email=nobody", "?mail=a@x.co", "?email=%ff"] {
        assert_plain_error(&check(bad).await, 400, "邮箱格式不正确");
    }
}

#[tokio::test]
async fn unbind_turns_registered_player_into_guest() {
    let node = RestTestNode::start().await;
    let guest = node.guest().await;
    let response = post(&node, UNBIND, &json!({"playerId": guest})).await;
    response.assert_error(403, "此功能仅限注册用户使用", "REGISTERED_USER_REQUIRED");

    let (id, bound) = registered(&node, "a@x.co").await;
    let (token, body) = (access(&bound), json!({"playerId": id}));
    let response = post_with(&node, UNBIND, &body, Some(token)).await;
    assert_eq!(response.json(), json!({"success": true, "message": "邮箱解绑成功"}));
    assert_eq!(response.status, StatusCode::OK);
    // A guest needs no token, and the email address is free again.
    let response = post(&node, UNBIND, &body).await;
    response.assert_error(403, "此功能仅限注册用户使用", "REGISTERED_USER_REQUIRED");
    let send = json!({"email": "a@x.co", "purpose": "recover"});
    assert_plain_error(&post(&node, SEND, &send).await, 404, "该邮箱未绑定任何玩家账户");
}

#[tokio::test]
async fn registered_player_can_rebind_with_token() {
    let node = RestTestNode::start().await;
    let (id, bound) = registered(&node, "a@x.co").await;
    let token = Some(access(&bound));
    let send = json!({"email": "b@x.co", "playerId": id, "purpose": "bind"});
    assert_eq!(post_with(&node, SEND, &send, token).await.status, StatusCode::OK);
    insert_code(&node, "c@x.co", Purpose::Bind, &id).await;
    let bind = json!({"email": "c@x.co", "code": CODE, "playerId": id});
    let response = post_with(&node, BIND, &bind, token).await;
    assert_eq!(response.json()["player"]["email"], "c@x.co");
    let check = |email: &str| format!("/api/v1/email/check-binding?email={email}");
    assert_eq!(node.get(&check("a@x.co")).await.json(), json!({"bound": false}));
    assert_eq!(node.get(&check("c@x.co")).await.json(), json!({"bound": true}));
}
