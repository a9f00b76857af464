//! Protected guests: a public id is not enough to act as a guest who has asked for a token.

use std::net::Ipv4Addr;

use serde_json::{Value, json};

use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::harness::cluster::TestCluster;
use crate::harness::{ClientBuilder, DEADLINE, Http, HttpResponse, Server, eventually, guest};

const TOKEN_REQUIRED: &str = "TOKEN_REQUIRED_FOR_REGISTERED_USER";

for_each_account_storage! {
    guest_created_with_a_token_always_needs_it
    only_the_first_claim_of_a_guest_succeeds
}

fn claim(server: &Server, id: &str) -> Http {
    Http::post(server, "/api/v1/auth/claim-guest").json(&json!({"playerId": id}))
}

/// Returns the player id and the access token in a response.
fn credentials(response: &HttpResponse) -> (String, String) {
    assert_eq!(response.status, 200, "{response:?}");
    let data = &response.json()["data"];
    let text = |value: &Value| value.as_str().expect("a string").to_owned();
    (text(&data["playerId"]), text(&data["auth"]["accessToken"]))
}

async fn assert_protected(server: &Server, id: &str, token: &str) {
    let path = format!("/api/v1/auth/check-player/{id}");
    let check =
        async || Http::get(server, &path).send().await.json()["data"]["requiresAuth"].take();
    eventually("the guest to need a token", check, |it| *it == true).await;
    let refused = ClientBuilder::player(server, id).try_open().await.err();
    assert!(refused.as_ref().is_some_and(|error| error.contains(TOKEN_REQUIRED)), "{refused:?}");
    let body = json!({"playerId": id, "name": "Eve", "email": "eve@game.example", "purpose": "bind", "code": "123456"});
    for request in [
        Http::put(server, "/api/v1/auth/update-player-name"),
        Http::post(server, "/api/v1/email/send-verification-code"),
        Http::post(server, "/api/v1/email/bind"),
        claim(server, id),
    ] {
        request.json(&body).send().await.assert_error(401, TOKEN_REQUIRED, None);
    }
    ClientBuilder::player(server, id).token(token).open().await.settle().await;
    let export = Http::get(server, &format!("/api/v1/players/{id}/data"));
    assert_eq!(export.header("authorization", &format!("Bearer {token}")).send().await.status, 200);
}

async fn guest_created_with_a_token_always_needs_it(store: AccountStorage) {
    let server = store.start().await;
    let create = || {
        let request =
            Http::post(&server, "/api/v1/auth/create-guest").json(&json!({"token": true}));
        request.header("idempotency-key", "V1StGXR8_Z5jdHi6B-myT").send()
    };
    let (id, token) = credentials(&create().await);
    assert_eq!(credentials(&create().await), (id.clone(), token.clone()), "a retry");
    assert_protected(&server, &id, &token).await;
}

async fn only_the_first_claim_of_a_guest_succeeds(store: AccountStorage) {
    let server = store.start().await;
    let (ann, bob) = (guest(&server).await, guest(&server).await);
    let socket = ClientBuilder::player(&server, &ann).open().await;
    socket.settle().await;
    let keyed = |id| claim(&server, id).header("idempotency-key", "V1StGXR8_Z5jdHi6B-myT").send();
    let (_, token) = credentials(&keyed(&ann).await);
    socket.closed_within(DEADLINE).await;
    assert_eq!(credentials(&keyed(&ann).await).1, token, "a retry");
    assert_eq!(keyed(&bob).await.json()["code"], "KEY_REUSED");
    assert_protected(&server, &ann, &token).await;
    ClientBuilder::player(&server, &bob).open().await.settle().await;
}

#[tokio::test]
async fn claim_through_one_node_holds_on_all() {
    let cluster = TestCluster::start().await;
    let id = guest(&cluster.nodes[0]).await;
    let socket = ClientBuilder::player(&cluster.nodes[2], &id).open().await;
    socket.settle().await;
    let (_, token) = credentials(&claim(&cluster.nodes[1], &id).send().await);
    socket.closed_within(DEADLINE).await;
    for node in &cluster.nodes {
        assert_protected(node, &id, &token).await;
    }
}

#[tokio::test]
async fn guest_who_is_connected_from_elsewhere_cannot_be_claimed() {
    let server = Server::start().await;
    let id = guest(&server).await;
    let owner = ClientBuilder::player(&server, &id).from(Ipv4Addr::new(127, 0, 0, 9)).open().await;
    owner.settle().await;
    claim(&server, &id).send().await.assert_error(403, "NOT_CONNECTED_FROM_HERE", None);
    owner.settle().await;
}

#[tokio::test]
async fn open_guest_cannot_be_claimed_once_all_guests_need_tokens() {
    let server = Server::with("GUEST_AUTH", "token").start().await;
    let id = guest(&server).await;
    claim(&server, &id).send().await.assert_error(401, TOKEN_REQUIRED, None);
}

#[tokio::test]
async fn id_alone_gives_no_access_to_what_old_clients_do_not_use() {
    let server = Server::start().await;
    let (id, socket) = crate::harness::connected_guest(&server).await;
    for path in [
        format!("/api/v1/players/{id}/data"),
        format!("/api/v1/players/{id}/blocks"),
        format!("/api/v1/matchmaking/explain?playerId={id}"),
    ] {
        Http::get(&server, &path).send().await.assert_error(401, "TOKEN_MISSING", None);
    }
    socket.settle().await;
}

#[tokio::test]
async fn claim_with_a_secret_id_can_be_repeated_until_its_tokens_are_used() {
    let server = Server::with("GUEST_AUTH", "secret").start().await;
    let secret = guest(&server).await;
    let lost = credentials(&claim(&server, &secret).send().await);
    let (_, token) = credentials(&claim(&server, &secret).send().await);
    assert_eq!(token, lost.1);
    assert_eq!(crate::tokens::verify(&token, &server).await, 200);
    claim(&server, &secret).send().await.assert_error(401, TOKEN_REQUIRED, None);
}
