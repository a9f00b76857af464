//! Tokens from a client's point of view: at the handshake, on the auth routes, and after revocation (rows 2, 3, 4, 6).

use hyper::Method;
use serde_json::{Value, json};

use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::harness::process::Options;
use crate::harness::{Client, ClientBuilder, DEADLINE, Http, Server, eventually, guest, jwt};

/// A guest and its tokens, on a server that requires tokens for guests.
pub(crate) struct GuestTokens {
    pub(crate) id: String,
    pub(crate) access: String,
    pub(crate) refresh: String,
}

impl GuestTokens {
    pub(crate) async fn create(server: &Server) -> Self {
        let created = Http::post(server, "/api/v1/auth/create-guest").send().await.json();
        let text = |value: &Value| value.as_str().expect("a string").to_owned();
        let (data, auth) = (&created["data"], &created["data"]["auth"]);
        Self {
            id: text(&data["playerId"]),
            access: text(&auth["accessToken"]),
            refresh: text(&auth["refreshToken"]),
        }
    }

    /// Returns a client builder that connects as this guest, with the access token.
    pub(crate) fn builder(&self, server: &Server) -> ClientBuilder {
        ClientBuilder::player(server, &self.id).token(&self.access)
    }
}

pub(crate) fn require_tokens(options: Options) -> Options {
    options.env("GUEST_AUTH", "token").env("JWT_SECRET", jwt::SECRET)
}

/// Builds a request with this bearer token.
pub(crate) fn request_with_token(token: &str, server: &Server, method: Method, path: &str) -> Http {
    Http::new(server, method, path).header("authorization", &format!("Bearer {token}"))
}

/// Returns the HTTP status of verifying a token.
pub(crate) async fn verify(token: &str, server: &Server) -> u16 {
    request_with_token(token, server, Method::GET, "/api/v1/auth/verify")
        .send()
        .await
        .status
        .as_u16()
}

pub(crate) async fn refresh(token: &str, server: &Server) -> (u16, Value) {
    let request = Http::post(server, "/api/v1/auth/refresh").json(&json!({"refreshToken": token}));
    let response = request.send().await;
    (response.status.as_u16(), response.json()["data"].clone())
}

/// Returns the error message with which a handshake is rejected.
pub(crate) async fn handshake_rejection(builder: ClientBuilder) -> String {
    match builder.try_open().await {
        Ok(_) => panic!("the handshake was accepted"),
        Err(text) => text,
    }
}

/// Waits until the server disconnects this client explicitly, after which it does not reconnect automatically.
pub(crate) async fn assert_disconnected_by_server(client: &Client) {
    let reason = client.closed_within(DEADLINE).await;
    assert!(reason.contains("the server disconnected"), "{reason}");
}

/// Waits until this client loses its connection, after which it would reconnect to another node.
pub(crate) async fn assert_connection_lost(client: &Client) {
    let reason = client.closed_within(DEADLINE).await;
    assert!(!reason.contains("the server disconnected"), "{reason}");
}

for_each_account_storage! {
    handshake_requires_a_valid_token_of_the_same_player
    node_server_tokens_are_valid_until_revoked
    single_node_keeps_its_secret_and_revocations_across_kill_9
    session_can_be_listed_and_ended_with_its_socket
    idempotency_key_is_bound_to_its_first_request
}

async fn handshake_requires_a_valid_token_of_the_same_player(store: AccountStorage) {
    let server = store.configure(require_tokens(Options::default())).start().await;
    let (ann, bob) = (GuestTokens::create(&server).await, GuestTokens::create(&server).await);
    let builder = || ClientBuilder::player(&server, &ann.id);
    assert_eq!(handshake_rejection(builder()).await, "TOKEN_REQUIRED_FOR_REGISTERED_USER");
    assert_eq!(
        handshake_rejection(builder().token("")).await,
        "TOKEN_REQUIRED_FOR_REGISTERED_USER"
    );
    let foreign =
        jwt::signed("another secret", &json!({"playerId": ann.id, "exp": jwt::now() + 60}));
    let expired = jwt::signed(jwt::SECRET, &json!({"playerId": ann.id, "exp": jwt::now() - 1}));
    for bad in ["x", &ann.refresh, &foreign, &expired] {
        assert_eq!(handshake_rejection(builder().token(bad)).await, "INVALID_TOKEN", "{bad}");
    }
    assert_eq!(handshake_rejection(builder().token(&bob.access)).await, "PLAYER_ID_TOKEN_MISMATCH");
    ann.builder(&server).open().await.settle().await;
    // The query parameter is a fallback. A token in the auth payload takes precedence.
    let query = format!("playerId={}&token={}&", ann.id, ann.access);
    ClientBuilder::query(&server, &query).open().await.settle().await;
    assert_eq!(
        handshake_rejection(ClientBuilder::query(&server, &query).token("x")).await,
        "INVALID_TOKEN"
    );
}

async fn node_server_tokens_are_valid_until_revoked(store: AccountStorage) {
    let server = store.configure(require_tokens(Options::default())).start().await;
    let ann = GuestTokens::create(&server).await;
    let old = jwt::access(&ann.id, "V1StGXR8_Z5jdHi6B-myT");
    assert_eq!(verify(&old, &server).await, 200);
    let client = ClientBuilder::player(&server, &ann.id).token(&old).open().await;
    let other = ann.builder(&server).open().await;
    let (status, pair) = refresh(&jwt::refresh(&ann.id, "0aB1cD2eF3gH4iJ5kL6mN"), &server).await;
    assert_eq!(status, 200);
    assert_eq!(verify(pair["accessToken"].as_str().unwrap(), &server).await, 200);

    let logout =
        request_with_token(&old, &server, Method::POST, "/api/v1/auth/logout").send().await;
    assert_eq!(logout.status, 200);
    assert_disconnected_by_server(&client).await;
    assert_eq!(
        handshake_rejection(ClientBuilder::player(&server, &ann.id).token(&old)).await,
        "TOKEN_BLACKLISTED"
    );
    assert_eq!(verify(&old, &server).await, 401);
    other.settle().await;
    assert_eq!(verify(&ann.access, &server).await, 200, "another login is unaffected");
}

async fn single_node_keeps_its_secret_and_revocations_across_kill_9(store: AccountStorage) {
    let mut server = store.configure(Options::default()).env("GUEST_AUTH", "token").start().await;
    let (ann, bob) = (GuestTokens::create(&server).await, GuestTokens::create(&server).await);
    let logout =
        request_with_token(&bob.access, &server, Method::POST, "/api/v1/auth/logout").send().await;
    assert_eq!(logout.status, 200);
    server.kill9();
    server.restart().await;
    let known = || verify(&ann.access, &server);
    eventually("a valid token to be accepted", known, |status| *status == 200).await;
    assert_eq!(verify(&bob.access, &server).await, 401);
    assert_eq!(handshake_rejection(bob.builder(&server)).await, "TOKEN_BLACKLISTED");
    assert_eq!(refresh(&bob.refresh, &server).await.0, 401);
}

async fn session_can_be_listed_and_ended_with_its_socket(store: AccountStorage) {
    let server = store.configure(require_tokens(Options::default())).start().await;
    let ann = GuestTokens::create(&server).await;
    let (first, second) = (
        ann.builder(&server).session("tab-1").open().await,
        ann.builder(&server).session("tab-2").open().await,
    );
    first.settle().await;
    second.settle().await;
    let path = format!("/api/v1/sessions/sessions/{}", ann.id);
    let listed = request_with_token(&ann.access, &server, Method::GET, &path).send().await.json();
    let sessions = listed["data"]["sessions"].as_array().unwrap();
    let ids: Vec<_> = sessions.iter().map(|it| it["sessionId"].as_str().unwrap()).collect();
    assert_eq!((&listed["data"]["sessionCount"], &ids[..]), (&json!(2), &["tab-1", "tab-2"][..]));
    assert_eq!(
        (&sessions[0]["instanceId"], &sessions[0]["isExpired"]),
        (&json!("node-1"), &json!(false))
    );

    let one = format!("/api/v1/sessions/{}/tab-1", ann.id);
    let end = |path: &str| {
        request_with_token(&ann.access, &server, Method::DELETE, path)
            .header("idempotency-key", "end")
            .send()
    };
    for _ in 0..2 {
        let removed = end(&one).await.json();
        assert_eq!(removed["data"], json!({"playerId": ann.id, "sessionId": "tab-1"}));
    }
    let other = end(&one.replace("tab-1", "tab-2")).await;
    assert_eq!((other.status.as_u16(), &other.json()["code"]), (422, &json!("KEY_REUSED")));
    assert_disconnected_by_server(&first).await;
    second.settle().await;
    let all = request_with_token(&ann.access, &server, Method::DELETE, &path).send().await.json();
    assert_eq!(all["data"], json!({"playerId": ann.id, "removedSessionCount": 1}));
    assert_disconnected_by_server(&second).await;
    ann.builder(&server).session("tab-1").open().await.settle().await;
}

async fn idempotency_key_is_bound_to_its_first_request(store: AccountStorage) {
    let server = store.configure(require_tokens(Options::default())).start().await;
    let ann = GuestTokens::create(&server).await;
    let send = |key: &str, method, path: &str, body: Value| {
        request_with_token(&ann.access, &server, method, path)
            .header("idempotency-key", key)
            .json(&body)
            .send()
    };
    let name = "/api/v1/auth/update-player-name";
    let renaming = json!({"playerId": ann.id, "name": "Ann"});
    let (refresh_body, logout_path) = (json!({"refreshToken": ann.refresh}), "/api/v1/auth/logout");
    let key = "V1StGXR8_Z5jdHi6B-myT";
    assert_eq!(send(key, Method::PUT, name, renaming.clone()).await.status, 200);
    assert_eq!(send(key, Method::POST, "/api/v1/auth/refresh", refresh_body).await.status, 422);
    assert_eq!(send(key, Method::POST, logout_path, json!({})).await.status, 422);
    assert_eq!(verify(&ann.access, &server).await, 200, "the logout had no effect");

    let path = format!("/api/v1/sessions/{}", ann.id);
    assert_eq!(send("two", Method::DELETE, &path, json!({})).await.status, 404);
    assert_eq!(send("two", Method::PUT, name, renaming).await.status, 422);
}

#[tokio::test]
async fn rate_limited_request_gets_a_retry_time() {
    let server = Options::default()
        .env("RATE_LIMIT_AUTH", "3")
        .env("RATE_LIMIT_EMAIL", "1")
        .env("TRUST_PROXY", "127.0.0.0/8")
        .start()
        .await;
    let send = |path: &str| Http::post(&server, path).send();
    for _ in 0..3 {
        guest(&server).await;
    }
    let refused = send("/api/v1/auth/create-guest").await;
    assert_eq!(refused.status, 429);
    let body = refused.json();
    let left = body["retryAfter"].as_u64().unwrap();
    assert!((1..=60).contains(&left), "{body}");
    let expected = json!({
        "success": false, "message": "请求过于频繁，请稍后重试", "code": "RATE_LIMIT_EXCEEDED",
        "retryAfter": left,
    });
    assert_eq!(body, expected);
    // The email routes have a separate limit, and so does each client behind a trusted proxy.
    assert_ne!(send("/api/v1/email/nothing").await.status, 429);
    assert_eq!(send("/api/v1/email/nothing").await.status, 429);
    assert_eq!(Http::get(&server, "/health").send().await.status, 200);
    let via_proxy = |client: &'static str| {
        let request = Http::post(&server, "/api/v1/auth/create-guest");
        request.header("x-forwarded-for", client).send()
    };
    assert_eq!(via_proxy("198.51.100.7").await.status, 200);
    assert_eq!(via_proxy("198.51.100.7, 127.0.0.9").await.status, 200);
    assert_eq!(via_proxy("198.51.100.7:4711").await.status, 200);
    assert_eq!(
        via_proxy("198.51.100.7:4712").await.status,
        429,
        "the port does not distinguish clients"
    );
}
