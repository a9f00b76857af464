//! Actor that logs in, refreshes tokens and logs out, and then tries the revoked token on every node over HTTP and
//! Socket.IO.

use std::time::{Duration, Instant};

use rand::RngExt as _;
use serde_json::{Value, json};

use super::test_client::{Guest, OpResult, TestClient, code_of};
use crate::client::{ConnectOptions, HttpRequest, HttpResponse};
use crate::record::{Call, OutcomeClass};

/// Number of requests made while the token is valid.
const REQUESTS_BEFORE_LOGOUT: usize = 8;
/// How long a revoked token is tried.
const TRY_REVOKED_MS: u64 = 4_000;
const TRY_REVOKED_FOR: Duration = Duration::from_millis(TRY_REVOKED_MS);
const PAUSE_MS: std::ops::Range<u64> = 30..90;
/// Maximum number of logout attempts.
const LOGOUT_ATTEMPTS_MAX: usize = 20;

pub(super) async fn run(mut client: TestClient) {
    // Stagger the actors. If they all logged out together, a fault could start and end between two rounds of logouts.
    client.think(0..TRY_REVOKED_MS).await;
    while !client.context.is_stopping() {
        let Some(mut guest) = client.create_guest().await else { continue };
        for _ in 0..REQUESTS_BEFORE_LOGOUT {
            let node = client.random_node();
            match client.rng.random_range(0..10) {
                0 => refresh_tokens(&mut client, node, &mut guest).await,
                1 | 2 => connect_with_token(&client, node, &guest).await,
                _ => verify(&client, node, &guest).await,
            }
            client.think(PAUSE_MS).await;
        }
        log_out(&mut client, &guest).await;
        let (started_at, mut node) = (Instant::now(), 0);
        while started_at.elapsed() < TRY_REVOKED_FOR && !client.context.is_stopping() {
            if client.with_probability(0.1) {
                connect_with_token(&client, node, &guest).await;
            } else {
                verify(&client, node, &guest).await;
            }
            node = (node + 1) % client.context.cluster.size();
            client.think(PAUSE_MS).await;
        }
    }
}

/// Checks whether the access token is valid, and records the result under the key `counts`.
async fn verify(client: &TestClient, node: usize, guest: &Guest) {
    let http = HttpRequest::get(client.context.cluster.address(node), "/api/v1/auth/verify");
    let call = Call::Verify { family: guest.player.clone() };
    let read = |response: &HttpResponse| match response.status {
        200 => OpResult::ok(json!({ "counts": true })),
        401 => OpResult::ok(json!({ "counts": false })),
        _ => OpResult::fail(code_of(response)),
    };
    client.http(node, call, http.token(&guest.access_token), read).await;
}

/// Connects a socket with the token, then disconnects.
async fn connect_with_token(client: &TestClient, node: usize, guest: &Guest) {
    let options = ConnectOptions {
        ledger: None,
        address: client.context.cluster.address(node),
        from: client.from,
        player: guest.player.clone(),
        session: format!("token-{}", client.actor),
        token: Some(guest.access_token.clone()),
        query: Vec::new(),
        npm_client: None,
    };
    let call = Call::ConnectWithToken { family: guest.player.clone() };
    let (_, socket) = client
        .connect(node, call, &options, |text| match text {
            "TOKEN_BLACKLISTED" | "INVALID_TOKEN" => OpResult {
                class: OutcomeClass::Ok,
                code: text.to_owned(),
                out: json!({ "counts": false }),
            },
            _ => OpResult::unknown(text),
        })
        .await;
    if let Some(socket) = socket {
        socket.leave().await;
    }
}

/// Exchanges the refresh token, in up to two attempts. The second reply must equal the first.
async fn refresh_tokens(client: &mut TestClient, node: usize, guest: &mut Guest) {
    // An attempt with an unknown outcome may have consumed the token, and reusing it would revoke the whole family.
    let token = std::mem::take(&mut guest.refresh_token);
    if token.is_empty() {
        return;
    }
    let request = client.new_request_id();
    let mut target_node = node;
    for _ in 0..2 {
        let http =
            HttpRequest::post(client.context.cluster.address(target_node), "/api/v1/auth/refresh")
                .request(Some(&request))
                .json(&json!({ "refreshToken": token }));
        let call = Call::Refresh { family: guest.player.clone(), request: request.clone() };
        let pair = parking_lot::Mutex::new(None);
        let read = |response: &HttpResponse| {
            let data = &response.body["data"];
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            if response.status != 200 {
                return OpResult::fail(code_of(response));
            }
            let (access, refresh) = (text(&data["accessToken"]), text(&data["refreshToken"]));
            // Record only the tokens' last characters, which is enough to compare them.
            let end = |token: &str| token.chars().rev().take(12).collect::<String>();
            let out = json!({ "access": end(&access), "refresh": end(&refresh) });
            *pair.lock() = Some((access, refresh));
            OpResult::ok(out)
        };
        let result = client.http(target_node, call, http, read).await;
        let gives_up = result.class == OutcomeClass::Fail && !result.code.starts_with("unsent");
        target_node = client.other_node(target_node);
        if let Some((access, refresh)) = pair.into_inner() {
            guest.access_token = access;
            guest.refresh_token = refresh;
            if !client.with_probability(0.3) {
                return;
            }
        } else if gives_up {
            return;
        }
    }
}

/// Logs out, retrying on other nodes until the outcome is known.
async fn log_out(client: &mut TestClient, guest: &Guest) {
    let (request, mut node) = (client.new_request_id(), client.random_node());
    for _ in 0..LOGOUT_ATTEMPTS_MAX {
        let http = HttpRequest::post(client.context.cluster.address(node), "/api/v1/auth/logout")
            .request(Some(&request))
            .token(&guest.access_token);
        let call = Call::Logout { family: guest.player.clone(), request: request.clone() };
        let result = client
            .http(node, call, http, |response| match response.status {
                200 => OpResult::ok(Value::Null),
                _ => OpResult::fail(code_of(response)),
            })
            .await;
        let is_known = result.is_ok() || result.code.starts_with("401");
        if is_known || client.context.is_stopping() {
            return;
        }
        client.back_off().await;
        node = client.other_node(node);
    }
}
