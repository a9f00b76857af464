//! Three actors that concurrently rename one player and read the name through random nodes. The name is a register that
//! must be linearizable whenever a majority is reachable.

use std::sync::Arc;

use serde_json::{Value, json};

use super::WorkloadContext;
use super::test_client::{Guest, OpResult, TestClient, code_of};
use crate::client::{HttpRequest, HttpResponse};
use crate::record::Call;

/// Operations per actor and player. Kept small for the linearizability checker.
const OPS_PER_ACTOR: usize = 40;
const PAUSE_MS: std::ops::Range<u64> = 20..120;

pub(super) async fn run(context: WorkloadContext, first: u32) {
    let mut creator = TestClient::new(&context, first);
    let mut round = 0;
    while !context.is_stopping() {
        let Some(guest) = creator.create_guest().await else { continue };
        let guest = Arc::new(guest);
        let mut actors = tokio::task::JoinSet::new();
        for number in 1..=3 {
            let client = TestClient::new(&context, first + number);
            actors.spawn(use_name(client, guest.clone(), round));
        }
        actors.join_all().await;
        round += 1;
    }
}

async fn use_name(mut client: TestClient, guest: Arc<Guest>, round: u64) {
    // Use a different part of the RNG stream for each player.
    client.rng.set_word_pos(u128::from(round) << 32);
    for op_number in 0..OPS_PER_ACTOR {
        if client.context.is_stopping() {
            break;
        }
        let node = client.random_node();
        if client.with_probability(0.4) {
            let name = format!("{}-{round}-{op_number}", client.actor);
            let request = client.new_request_id();
            let result = rename(&client, node, &guest, &name, &request).await;
            // Retry through another node after an unknown outcome, and sometimes after a success.
            if result.class == crate::record::OutcomeClass::Unknown
                || (result.is_ok() && client.with_probability(0.2))
            {
                let other = client.other_node(node);
                rename(&client, other, &guest, &name, &request).await;
            }
        } else {
            read_name(&client, node, &guest).await;
        }
        client.think(PAUSE_MS).await;
    }
}

async fn rename(
    client: &TestClient,
    node: usize,
    guest: &Guest,
    name: &str,
    request: &str,
) -> OpResult {
    let player = guest.player.clone();
    let address = client.context.cluster.address(node);
    let http = HttpRequest::put(address, "/api/v1/auth/update-player-name")
        .request(Some(request))
        .token(&guest.access_token)
        .json(&json!({ "playerId": player, "name": name }));
    let call = Call::Rename { player, name: name.to_owned(), request: request.to_owned() };
    client
        .http(node, call, http, |response| match response.status {
            200 => OpResult::ok(json!({ "name": response.body["data"]["playerName"] })),
            // The server rejected a token that is never revoked here, which the checks will see.
            _ => OpResult::fail(code_of(response)),
        })
        .await
}

async fn read_name(client: &TestClient, node: usize, guest: &Guest) {
    let player = guest.player.clone();
    let address = client.context.cluster.address(node);
    let http = HttpRequest::get(address, format!("/api/v1/auth/check-player/{player}"));
    let read = |response: &HttpResponse| match response.status {
        200 => OpResult::ok(json!({ "name": response.body["data"]["playerName"] })),
        404 => OpResult::ok(json!({ "name": Value::Null })),
        _ => OpResult::fail(code_of(response)),
    };
    client.http(node, Call::Name { player }, http, read).await;
}
