//! Checks the AsyncAPI document against real Socket.IO traffic. Whole battles are validated against its schemas, and
//! every key must be documented.

use std::collections::BTreeSet;

use jsonschema::Validator;
use serde_json::{Value, json};

use crate::harness::socket::events;
use crate::harness::{Client, ClientBuilder, Http, Server, TestBattle, TestPlayer, guest};

/// The AsyncAPI document.
struct AsyncApi(Value);

impl AsyncApi {
    async fn fetch(server: &Server) -> Self {
        let response = Http::get(server, "/asyncapi.json").send().await;
        assert_eq!(response.status, 200);
        let mut document = response.json();
        forbid_extra_keys(&mut document);
        // These tests play the built-in game, and any value would match this schema.
        document["components"]["schemas"]["ScriptedValue"] = json!(false);
        Self(document)
    }

    fn names(&self, action: &str) -> BTreeSet<&str> {
        let operations = self.0["operations"].as_object().expect("operations");
        let matching = operations.iter().filter(|(_, operation)| operation["action"] == action);
        matching.map(|(name, _)| name.as_str()).collect()
    }

    fn assert_valid(&self, channel: &str, name: &str, value: &Value) {
        let payload = &self.0["channels"][channel]["messages"][name]["payload"];
        assert!(payload.is_object(), "{name} has no payload: {value}");
        let schema = json!({"components": self.0["components"], "allOf": [payload]});
        let validator = Validator::new(&schema).expect("a valid schema");
        let errors: Vec<_> = validator.iter_errors(value).map(|error| error.to_string()).collect();
        assert!(errors.is_empty(), "{channel} {name}: {errors:#?}\n{value:#}");
    }

    fn assert_event(&self, name: &str, value: &Value) {
        self.assert_valid("events", name, value);
    }

    async fn request(&self, client: &Client, name: &str, payload: Option<Value>) -> Value {
        if let Some(payload) = &payload {
            self.assert_event(name, payload);
        }
        let ack = client.request(name, payload.as_slice()).await;
        self.assert_valid("acknowledgements", name, &ack);
        ack
    }
}

/// Forbids undocumented keys in all object schemas.
pub(crate) fn forbid_extra_keys(value: &mut Value) {
    match value {
        Value::Object(object) => {
            if object.get("properties").is_some_and(Value::is_object) && object.contains_key("type")
            {
                object.entry("additionalProperties").or_insert(json!(false));
            }
            // Each part of a flattened struct admits the keys of the others.
            if let Some(Value::Array(parts)) = object.get_mut("allOf") {
                let all = parts.iter().filter_map(|it| it["properties"].as_object());
                let keys: Vec<String> = all.flat_map(|it| it.keys().cloned()).collect();
                for own in
                    parts.iter_mut().filter_map(|it| it.get_mut("properties")?.as_object_mut())
                {
                    for key in &keys {
                        own.entry(key.as_str()).or_insert(json!(true));
                    }
                }
            }
            object.values_mut().for_each(forbid_extra_keys);
        }
        Value::Array(values) => values.iter_mut().for_each(forbid_extra_keys),
        _ => {}
    }
}

const QUERIES: [&str; 6] = [
    "getServerState",
    "getState",
    "getAvailableSelection",
    "isTimerEnabled",
    "getAllPlayerTimerStates",
    "getTimerConfig",
];

#[tokio::test]
async fn all_battle_traffic_matches_the_asyncapi_document() {
    let server = Server::start().await;
    let document = AsyncApi::fetch(&server).await;
    let idle = ClientBuilder::player(&server, &guest(&server).await).open().await;
    for query in QUERIES {
        document.request(&idle, query, None).await;
    }
    document.request(&idle, "ready", None).await;
    let rejected = idle.request("joinMatchmaking", &[json!({"name": "", "team": []})]).await;
    document.assert_valid("acknowledgements", "joinMatchmaking", &rejected);
    let opened = document.request(&idle, "createPrivateRoom", Some(json!({"config": {}}))).await;
    let friend = ClientBuilder::player(&server, &guest(&server).await).open().await;
    let code = json!({"roomCode": opened["data"]["roomCode"]});
    document.request(&friend, "joinPrivateRoom", Some(code)).await;
    idle.event("privateRoomEvent").await;

    let mut battle = TestBattle::started(&server).await;
    let prompt = battle.a.message("TURN_ACTION").await.sequence;
    for player in [&battle.a, &battle.b] {
        document.assert_event("joinMatchmaking", &player.team);
        document.assert_event("joinMatchmaking", &json!({"playerSchema": player.team}));
        for query in QUERIES {
            document.request(&player.client, query, None).await;
        }
        let body = json!({"playerId": player.id});
        document.request(&player.client, "getPlayerTimerState", Some(body)).await;
        for choice in player.available().await {
            document.assert_event("submitPlayerSelection", &choice);
        }
    }
    let animation = json!({"source": "x", "expectedDuration": 1, "ownerId": battle.a.id});
    let started = document.request(&battle.a.client, "startAnimation", Some(animation)).await;
    let ended = json!({"animationId": started["data"], "actualDuration": 1});
    document.assert_event("endAnimation", &ended);
    battle.a.client.emit("endAnimation", &[ended]).await;
    // One player disconnects and reconnects.
    let TestBattle { a, b: TestPlayer { id, session, team, client }, room } = battle;
    client.disconnect();
    a.client.event("opponentDisconnected").await;
    let client = ClientBuilder::player(&server, &id).session(&session).open().await;
    a.client.event("opponentReconnected").await;
    client.event("reconnectTest").await;
    battle = TestBattle { a, b: TestPlayer { id, session, team, client }, room };
    battle.play(3, prompt, true).await;

    // A client of the extended protocol watches another battle, and is replaced.
    let query = format!("playerId={}&extended=true&", guest(&server).await);
    let extended = || ClientBuilder::query(&server, &query).session("tab").open();
    let watcher = extended().await;
    let running = TestBattle::started(&server).await;
    watcher.ok("joinSpectateBattle", &[json!({"battleRoomId": running.room})]).await;
    let _replacement = extended().await;
    watcher.event("sessionClosing").await;

    for _ in 0..60 {
        idle.send(r#"42["getServerState"]"#.to_owned()).await;
    }
    idle.event("rateLimitWarning").await;

    let mut received = BTreeSet::new();
    for client in [&battle.a.client, &battle.b.client] {
        client.event("roomClosed").await;
        client.event("updateState").await;
    }
    for client in [&battle.a.client, &battle.b.client, &idle, &watcher] {
        for event in events(&client.records()) {
            received.insert(event.name.clone());
            if event.name != "ping" {
                document.assert_valid("events", &event.name, event.arg());
            }
        }
    }
    let mut described = document.names("send");
    described.remove("connect_error");
    // These events need other packs. The tests in `tests/js/rules` cover them.
    described.remove("matchmakingError");
    described.remove("correspondenceChanged");
    described.remove("missedMessages");
    described.remove("rematchOffers");
    described.remove("battleStep");
    described.remove("postBattleChat");
    assert_eq!(received.iter().map(String::as_str).collect::<BTreeSet<_>>(), described);
}

#[tokio::test]
async fn every_documented_request_gets_a_matching_ack() {
    let server = Server::start().await;
    let document = AsyncApi::fetch(&server).await;
    let client = ClientBuilder::player(&server, &guest(&server).await).open().await;
    for name in document.names("receive") {
        let message = &document.0["channels"]["events"]["messages"][name];
        let payload = message.get("payload").map(|_| json!({}));
        let acknowledged = document.0["operations"][name].get("reply").is_some();
        if acknowledged {
            document.assert_valid(
                "acknowledgements",
                name,
                &client.request(name, payload.as_slice()).await,
            );
        }
    }
}
