//! Tests of length limits on client-supplied strings and ids.

use futures::FutureExt;
use serde_json::{Value, json};

use super::{Trials, poor, try_each};
use crate::harness::process::Options;
use crate::harness::{Client, Dial, Fighter, Http, Server, connected_guest, guest};

pub(super) const TRIALS: Trials = &[
    ("Name that a player chooses, in UTF-16 code units", |server, most| names(server, most).boxed()),
    ("Email address", |server, most| addresses(server, most).boxed()),
    ("`sessionId`", |server, most| session_ids(server, most).boxed()),
    ("`requestId`, and `Idempotency-Key` without quotes", |server, most| {
        request_ids(server, most).boxed()
    }),
    ("`Idempotency-Key` in quotes", |server, most| quoted_keys(server, most).boxed()),
    ("Pets of a team", |server, most| pets(server, most).boxed()),
    ("Skills of a pet", |server, most| skills(server, most).boxed()),
    ("Name of a pet, or of a player in their team", |server, most| team_names(server, most).boxed()),
    ("Team, as stored for a battle", |server, most| teams(server, most).boxed()),
    ("`ruleSetId`", |server, most| rule_sets(server, most).boxed()),
    ("`requiredPackLock`, `requiredAssetLock`", |server, most| locks(server, most).boxed()),
    ("Peer-to-peer signal", |server, most| signals(server, most).boxed()),
];

#[tokio::test]
async fn each_text_is_taken_up_to_its_limit_and_refused_beyond() {
    try_each(&poor(Options::default()).start().await, TRIALS).await;
}

async fn names(server: &Server, most: usize) {
    let id = guest(server).await;
    let rename = |length| {
        let body = json!({"playerId": id, "name": "游".repeat(length)});
        Http::put(server, "/api/v1/auth/update-player-name").json(&body).send()
    };
    assert_eq!(rename(most).await.status, 200);
    rename(most + 1).await.assert_error(400, "VALIDATION_ERROR", None);
}

async fn addresses(server: &Server, most: usize) {
    let recover = |length: usize| {
        let email = format!("{}@x.co", "a".repeat(length - 5));
        let body = json!({"email": email, "purpose": "recover"});
        Http::post(server, "/api/v1/email/send-verification-code").json(&body).send()
    };
    assert_eq!(recover(most).await.status, 404, "the address is valid but not bound");
    assert_eq!(recover(most + 1).await.status, 400);
}

async fn session_ids(server: &Server, most: usize) {
    let id = guest(server).await;
    let dial = |length| Dial::player(server, &id).session(&"s".repeat(length)).try_open();
    assert!(dial(most).await.is_ok());
    assert_eq!(dial(most + 1).await.err().as_deref(), Some("AUTHENTICATION_ERROR"));
}

async fn create(server: &Server, key: &str) -> u16 {
    let request = Http::post(server, "/api/v1/auth/create-guest").header("idempotency-key", key);
    request.send().await.status.as_u16()
}

async fn request_ids(server: &Server, most: usize) {
    let key = |length| "k".repeat(length);
    assert_eq!(create(server, &key(most)).await, 200);
    assert_eq!(create(server, &key(most + 1)).await, 400);
    let (_, client) = connected_guest(server).await;
    let cancel =
        async |length| client.ask("cancelMatchmaking", &[json!({"requestId": key(length)})]).await;
    assert_eq!(cancel(most).await["status"], "SUCCESS");
    assert_eq!(cancel(most + 1).await["details"], "INVALID_REQUEST_ID");
}

async fn quoted_keys(server: &Server, most: usize) {
    let key = |length| format!("\"{}\"", "k".repeat(length));
    assert_eq!(create(server, &key(most)).await, 200);
    assert_eq!(create(server, &key(most + 1)).await, 400);
}

/// Joins the queue as a new player with a modified team, and returns the ack.
async fn join(server: &Server, change: impl Fn(&mut Value)) -> Value {
    let fighter = Fighter::new(server, 0).await;
    let mut team = fighter.team.clone();
    change(&mut team);
    let answer = fighter.client.ask("joinMatchmaking", &[team]).await;
    // Leave the queue, so that the next player is not paired with this one.
    fighter.client.ok("cancelMatchmaking", &[]).await;
    answer
}

fn assert_no_team(answer: &Value) {
    let details = answer["details"].as_str().unwrap_or_default();
    assert!(details.starts_with("Invalid player data: "), "{answer}");
}

async fn pets(server: &Server, most: usize) {
    let with = |count: usize| {
        join(server, move |team| {
            let pets = team["team"].as_array().expect("pets are a list").clone();
            team["team"] = pets.into_iter().cycle().take(count).collect();
        })
    };
    assert_eq!(with(most).await["status"], "SUCCESS");
    assert_no_team(&with(most + 1).await);
}

async fn skills(server: &Server, most: usize) {
    let with = |count: usize| {
        join(server, move |team| {
            let skills = team["team"][0]["skills"].as_array().expect("skills are a list").clone();
            let more = team["team"][1]["skills"].as_array().expect("skills are a list").clone();
            team["team"][0]["skills"] = skills.into_iter().chain(more).take(count).collect();
        })
    };
    assert_eq!(with(most).await["status"], "SUCCESS");
    assert_no_team(&with(most + 1).await);
}

async fn team_names(server: &Server, most: usize) {
    let with = |length: usize| {
        join(server, move |team| {
            let name = json!("游".repeat(length));
            team["name"] = name.clone();
            team["team"][0]["name"] = name;
        })
    };
    assert_eq!(with(most).await["status"], "SUCCESS");
    assert_no_team(&with(most + 1).await);
}

async fn teams(server: &Server, most: usize) {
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
    assert_eq!(with(most).await["details"], "Failed to validate player data");
    assert_no_team(&with(most + 1).await);
}

async fn rule_sets(server: &Server, most: usize) {
    for length in [most, most + 1] {
        let fighter = Fighter::new(server, 0).await;
        let wrapped = json!({"playerSchema": fighter.team, "ruleSetId": "r".repeat(length)});
        assert_eq!(fighter.client.ok("joinMatchmaking", &[wrapped]).await["status"], "QUEUED");
        fighter.client.ok("cancelMatchmaking", &[]).await;
    }
}

async fn locks(server: &Server, most: usize) {
    let create = async |bytes: usize| {
        let (_, client) = connected_guest(server).await;
        let around = json!({"x": ""}).to_string().len();
        let lock = json!({"x": "x".repeat(bytes - around)});
        client.ask("createPrivateRoom", &[json!({"config": {"requiredPackLock": lock}})]).await
    };
    assert_eq!(create(most).await["status"], "SUCCESS");
    let refused = create(most + 1).await;
    assert_eq!(
        (&refused["code"], &refused["details"]),
        (&json!("INTERNAL_ERROR"), &json!("INPUT_INVALID"))
    );
}

async fn signals(server: &Server, most: usize) {
    let (_, host) = connected_guest(server).await;
    let config = json!({"config": {"battleMode": "p2p"}});
    let room = host.ok("createPrivateRoom", &[config]).await;
    let (id, other) = connected_guest(server).await;
    other.ok("joinPrivateRoom", &[room]).await;
    let send = |bytes: usize| {
        let signal = json!({"payload": "x".repeat(bytes)});
        let payload = json!({"targetPlayerId": id, "signal": signal});
        async { host.ask("sendPrivateRoomPeerSignal", &[payload]).await }
    };
    // The sender and target ids count towards the size.
    assert_eq!(send(0).await["status"], "SUCCESS");
    let around = heard(&other).await.to_string().len();
    assert_eq!(send(most - around).await["status"], "SUCCESS");
    assert_eq!(send(most - around + 1).await["details"], "PAYLOAD_TOO_LARGE");
}

/// Returns the first peer signal received.
async fn heard(client: &Client) -> Value {
    let is_signal = |event: &crate::harness::socket::Event| event.arg()["type"] == "peerSignal";
    client.event_where("privateRoomEvent", is_signal).await.arg().clone()
}
