//! Tests of length limits on client-supplied strings and ids.

use futures::FutureExt;
use serde_json::{Value, json};

use super::{LimitChecks, run_checks, with_memory_limit};
use crate::harness::process::Options;
use crate::harness::{Client, ClientBuilder, Http, Server, TestPlayer, connected_guest, guest};

pub(super) const CHECKS: LimitChecks = &[
    ("Name that a player chooses, in UTF-16 code units", |server, max| names(server, max).boxed()),
    ("Email address", |server, max| addresses(server, max).boxed()),
    ("`sessionId`", |server, max| session_ids(server, max).boxed()),
    ("`requestId`, and `Idempotency-Key` without quotes", |server, max| {
        request_ids(server, max).boxed()
    }),
    ("`Idempotency-Key` in quotes", |server, max| quoted_keys(server, max).boxed()),
    ("Pets of a team", |server, max| pets(server, max).boxed()),
    ("Skills of a pet", |server, max| skills(server, max).boxed()),
    ("Name of a pet, or of a player in their team", |server, max| team_names(server, max).boxed()),
    ("Team, as stored for a battle", |server, max| teams(server, max).boxed()),
    ("`ruleSetId`", |server, max| rule_sets(server, max).boxed()),
    ("`requiredPackLock`, `requiredAssetLock`", |server, max| locks(server, max).boxed()),
    ("Peer-to-peer signal", |server, max| signals(server, max).boxed()),
];

#[tokio::test]
async fn strings_are_accepted_up_to_limits_and_rejected_above() {
    run_checks(&with_memory_limit(Options::default()).start().await, CHECKS).await;
}

async fn names(server: &Server, max: usize) {
    let id = guest(server).await;
    let rename = |length| {
        let body = json!({"playerId": id, "name": "游".repeat(length)});
        Http::put(server, "/api/v1/auth/update-player-name").json(&body).send()
    };
    assert_eq!(rename(max).await.status, 200);
    rename(max + 1).await.assert_error(400, "VALIDATION_ERROR", None);
}

async fn addresses(server: &Server, max: usize) {
    let recover = |length: usize| {
        let email = format!("{}@x.co", "a".repeat(length - 5));
        let body = json!({"email": email, "purpose": "recover"});
        Http::post(server, "/api/v1/email/send-verification-code").json(&body).send()
    };
    assert_eq!(recover(max).await.status, 404, "the address is valid but not bound");
    assert_eq!(recover(max + 1).await.status, 400);
}

async fn session_ids(server: &Server, max: usize) {
    let id = guest(server).await;
    let connect =
        |length| ClientBuilder::player(server, &id).session(&"s".repeat(length)).try_open();
    assert!(connect(max).await.is_ok());
    assert_eq!(connect(max + 1).await.err().as_deref(), Some("AUTHENTICATION_ERROR"));
}

async fn create(server: &Server, key: &str) -> u16 {
    let request = Http::post(server, "/api/v1/auth/create-guest").header("idempotency-key", key);
    request.send().await.status.as_u16()
}

async fn request_ids(server: &Server, max: usize) {
    let key = |length| "k".repeat(length);
    assert_eq!(create(server, &key(max)).await, 200);
    assert_eq!(create(server, &key(max + 1)).await, 400);
    let (_, client) = connected_guest(server).await;
    let cancel = async |length| {
        client.request("cancelMatchmaking", &[json!({"requestId": key(length)})]).await
    };
    assert_eq!(cancel(max).await["status"], "SUCCESS");
    assert_eq!(cancel(max + 1).await["details"], "INVALID_REQUEST_ID");
}

async fn quoted_keys(server: &Server, max: usize) {
    let key = |length| format!("\"{}\"", "k".repeat(length));
    assert_eq!(create(server, &key(max)).await, 200);
    assert_eq!(create(server, &key(max + 1)).await, 400);
}

/// Joins the queue as a new player with a modified team, and returns the ack.
async fn join(server: &Server, change: impl Fn(&mut Value)) -> Value {
    let player = TestPlayer::new(server, 0).await;
    let mut team = player.team.clone();
    change(&mut team);
    let ack = player.client.request("joinMatchmaking", &[team]).await;
    // Leave the queue, so that the next player is not paired with this one.
    player.client.ok("cancelMatchmaking", &[]).await;
    ack
}

fn assert_team_rejected(ack: &Value) {
    let details = ack["details"].as_str().unwrap_or_default();
    assert!(details.starts_with("Invalid player data: "), "{ack}");
}

async fn pets(server: &Server, max: usize) {
    let with = |count: usize| {
        join(server, move |team| {
            let pets = team["team"].as_array().expect("pets are a list").clone();
            team["team"] = pets.into_iter().cycle().take(count).collect();
        })
    };
    assert_eq!(with(max).await["status"], "SUCCESS");
    assert_team_rejected(&with(max + 1).await);
}

async fn skills(server: &Server, max: usize) {
    let with = |count: usize| {
        join(server, move |team| {
            let skills = team["team"][0]["skills"].as_array().expect("skills are a list").clone();
            let more = team["team"][1]["skills"].as_array().expect("skills are a list").clone();
            team["team"][0]["skills"] = skills.into_iter().chain(more).take(count).collect();
        })
    };
    assert_eq!(with(max).await["status"], "SUCCESS");
    assert_team_rejected(&with(max + 1).await);
}

async fn team_names(server: &Server, max: usize) {
    let with = |length: usize| {
        join(server, move |team| {
            let name = json!("游".repeat(length));
            team["name"] = name.clone();
            team["team"][0]["name"] = name;
        })
    };
    assert_eq!(with(max).await["status"], "SUCCESS");
    assert_team_rejected(&with(max + 1).await);
}

async fn teams(server: &Server, max: usize) {
    let with = |bytes: usize| {
        join(server, move |team| {
            let pets = team["team"].as_array_mut().expect("pets are a list");
            for (number, pet) in pets.iter_mut().enumerate() {
                // Set the ids, because the server would add missing ones and change the size.
                pet["id"] = json!(format!("{number:_<21}"));
            }
            team["team"][0]["skills"][0] = json!("");
            let missing = bytes - team.to_string().len();
            team["team"][0]["skills"][0] = json!("s".repeat(missing));
        })
    };
    // The unknown skill is only reported for a team that passes the size check.
    assert_eq!(with(max).await["details"], "Failed to validate player data");
    assert_team_rejected(&with(max + 1).await);
}

async fn rule_sets(server: &Server, max: usize) {
    for length in [max, max + 1] {
        let player = TestPlayer::new(server, 0).await;
        let wrapped = json!({"playerSchema": player.team, "ruleSetId": "r".repeat(length)});
        assert_eq!(player.client.ok("joinMatchmaking", &[wrapped]).await["status"], "QUEUED");
        player.client.ok("cancelMatchmaking", &[]).await;
    }
}

async fn locks(server: &Server, max: usize) {
    let create = async |bytes: usize| {
        let (_, client) = connected_guest(server).await;
        let overhead = json!({"x": ""}).to_string().len();
        let lock = json!({"x": "x".repeat(bytes - overhead)});
        client.request("createPrivateRoom", &[json!({"config": {"requiredPackLock": lock}})]).await
    };
    assert_eq!(create(max).await["status"], "SUCCESS");
    let rejected = create(max + 1).await;
    assert_eq!(
        (&rejected["code"], &rejected["details"]),
        (&json!("INTERNAL_ERROR"), &json!("INPUT_INVALID"))
    );
}

async fn signals(server: &Server, max: usize) {
    let (_, host) = connected_guest(server).await;
    let config = json!({"config": {"battleMode": "p2p"}});
    let room = host.ok("createPrivateRoom", &[config]).await;
    let (id, other) = connected_guest(server).await;
    other.ok("joinPrivateRoom", &[room]).await;
    let send = |bytes: usize| {
        let signal = json!({"payload": "x".repeat(bytes)});
        let payload = json!({"targetPlayerId": id, "signal": signal});
        async { host.request("sendPrivateRoomPeerSignal", &[payload]).await }
    };
    // The sender and target ids count towards the size.
    assert_eq!(send(0).await["status"], "SUCCESS");
    let overhead = first_signal(&other).await.to_string().len();
    assert_eq!(send(max - overhead).await["status"], "SUCCESS");
    assert_eq!(send(max - overhead + 1).await["details"], "PAYLOAD_TOO_LARGE");
}

/// Returns the first peer signal received.
async fn first_signal(client: &Client) -> Value {
    let is_signal = |event: &crate::harness::socket::Event| event.arg()["type"] == "peerSignal";
    client.event_where("privateRoomEvent", is_signal).await.arg().clone()
}
