//! Tests of the battle behaviour that newer clients rely on, using polling clients against the full HTTP service.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::Request;
use http_body_util::BodyExt;
use parking_lot::Mutex;
use serde_json::{Value, json};
use serverv2_battle::arcadia::starter::sample_team;
use serverv2_battle::host::{BattleHost, OpenReplica};
use serverv2_machine::{PlayerId, RoomId};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tower::ServiceExt;

use crate::server::run::service;
use crate::server::testing::TestNode;

/// Timeout for anything that is expected to happen.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Separator between the packets of an Engine.IO payload.
const SEPARATOR: char = '\u{1e}';

/// Sends one request and returns the response body.
async fn fetch(service: &Router, request: Request<Body>) -> String {
    let response = timeout(TIMEOUT, service.clone().oneshot(request)).await.unwrap().unwrap();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    String::from_utf8(body.to_vec()).unwrap()
}

/// A connected polling client.
struct PollingClient {
    service: Router,
    player: PlayerId,
    path: String,
    next_ack_id: AtomicU64,
    /// Received events and acks that have not been consumed yet, each with its name and argument.
    received: Mutex<VecDeque<(String, Value)>>,
}

impl PollingClient {
    /// Creates a guest and connects it.
    async fn new(service: &Router) -> Self {
        let created = Request::post("/api/v1/auth/create-guest").body(Body::empty()).unwrap();
        let created: Value = serde_json::from_str(&fetch(service, created).await).unwrap();
        Self::connect(service, created["data"]["playerId"].as_str().unwrap().parse().unwrap()).await
    }

    /// Connects a new client for an existing player, like a page reload.
    async fn connect(service: &Router, player: PlayerId) -> Self {
        let path = "/socket.io/?EIO=4&transport=polling";
        let open = Request::get(format!("{path}&playerId={player}&sessionId=tab"));
        let open = fetch(service, open.body(Body::empty()).unwrap()).await;
        let open: Value = serde_json::from_str(&open[1..]).unwrap();
        let path = format!("{path}&sid={}", open["sid"].as_str().unwrap());
        let (next_ack_id, received) = Default::default();
        let client = Self { service: service.clone(), player, path, next_ack_id, received };
        client.send("40").await;
        assert!(client.poll().await.starts_with("40"));
        client
    }

    async fn send(&self, packet: &str) {
        let post = Request::post(&self.path).body(Body::from(packet.to_owned())).unwrap();
        assert_eq!(fetch(&self.service, post).await, "ok");
    }

    /// Polls for the next payload.
    async fn poll(&self) -> String {
        fetch(&self.service, Request::get(&self.path).body(Body::empty()).unwrap()).await
    }

    /// Returns the next packet other than a heartbeat: an event's name and argument, or `ack` and the ack's value.
    async fn next(&self) -> (String, Value) {
        loop {
            if let Some(received) = self.received.lock().pop_front() {
                return received;
            }
            for packet in self.poll().await.split(SEPARATOR) {
                let (kind, text) = packet.split_at(packet.find('[').unwrap_or(packet.len()));
                let mut all: Vec<Value> = serde_json::from_str(text).unwrap_or_default();
                match (kind, all.len()) {
                    ("42", 1) => self.send("42[\"pong\"]").await,
                    ("42", _) => {
                        let name = all[0].as_str().unwrap().to_owned();
                        self.received.lock().push_back((name, all.remove(1)));
                    }
                    (_, 1) => self.received.lock().push_back(("ack".into(), all.remove(0))),
                    _ => {}
                }
            }
        }
    }

    /// Reads until the next event with the given name. Returns the events before it, and its argument.
    async fn until(&self, name: &str) -> (Vec<(String, Value)>, Value) {
        let mut before = Vec::new();
        loop {
            let (found, argument) = self.next().await;
            if found == name {
                return (before, argument);
            }
            before.push((found, argument));
        }
    }

    async fn emit(&self, event: &str, payload: Option<Value>) {
        let arguments = payload.map_or_else(|| json!([event]), |payload| json!([event, payload]));
        self.send(&format!("42{}{arguments}", self.next_ack_id.fetch_add(1, Ordering::Relaxed)))
            .await;
    }

    /// Emits an event and returns its ack, discarding the events that arrive before it.
    async fn emit_with_ack(&self, event: &str, payload: Option<Value>) -> Value {
        self.emit(event, payload).await;
        self.until("ack").await.1
    }

    async fn join(&self, team: usize) {
        let joined =
            self.emit_with_ack("joinMatchmaking", Some(sample_team(self.player, "n", team))).await;
        assert_eq!(joined["data"]["status"], "QUEUED", "{joined}");
    }

    /// Submits the first available choice.
    async fn choose(&self) {
        let choices = self.emit_with_ack("getAvailableSelection", None).await;
        let chosen =
            self.emit_with_ack("submitPlayerSelection", Some(choices["data"][0].clone())).await;
        assert_eq!(chosen["data"]["status"], "ACTION_ACCEPTED", "{chosen}");
    }
}

/// Returns two clients in a battle that has started, and the battle's room.
async fn start_battle(service: &Router) -> (PollingClient, PollingClient, RoomId) {
    let (a, b) = (PollingClient::new(service).await, PollingClient::new(service).await);
    a.join(0).await;
    b.join(1).await;
    let (_, found) = a.until("matchSuccess").await;
    b.until("matchSuccess").await;
    for client in [&a, &b] {
        assert_eq!(client.emit_with_ack("ready", None).await["data"]["status"], "READY");
    }
    (a, b, found["data"]["roomId"].as_str().unwrap().parse().unwrap())
}

async fn has_replica(host: &BattleHost, room: RoomId) -> bool {
    let (sender, receiver) = oneshot::channel();
    host.with_replica(room, move |replica| sender.send(replica.is_some()).unwrap());
    timeout(TIMEOUT, receiver).await.unwrap().unwrap()
}

/// Returns the single clock in a `timerSnapshot`, checking that it is the client's own.
fn own_clock<'a>(client: &PollingClient, payload: &'a Value) -> &'a Value {
    let clocks = payload["snapshots"].as_array().unwrap();
    assert_eq!((clocks.len(), &clocks[0]["playerId"]), (1, &json!(client.player)), "{payload}");
    &clocks[0]
}

#[tokio::test]
async fn without_battle_choices_are_empty_and_selection_is_rejected() {
    let node = TestNode::start(&[]).await;
    let client = PollingClient::new(&service(&node.app)).await;
    let choices = client.emit_with_ack("getAvailableSelection", None).await;
    assert_eq!(choices, json!({"status": "SUCCESS", "data": []}));
    let surrender = json!({"type": "surrender", "player": client.player});
    let late = client.emit_with_ack("submitPlayerSelection", Some(surrender)).await;
    let expected =
        json!({"status": "ERROR", "code": "BATTLE_ACTION_ERROR", "details": "INVALID_SELECTION"});
    assert_eq!(late, expected);
    assert_eq!(client.emit_with_ack("getState", None).await["details"], "BATTLE_NOT_FOUND");
}

#[tokio::test]
async fn match_success_is_not_batched_with_queued_ack() {
    let node = TestNode::start(&[]).await;
    let service = service(&node.app);
    for _ in 0..5 {
        let (a, b) = (PollingClient::new(&service).await, PollingClient::new(&service).await);
        a.join(0).await;
        // Start the poll first, so that it is pending when the ack is sent.
        let team = sample_team(b.player, "n", 1);
        let (queued, ()) = tokio::join!(b.poll(), b.emit("joinMatchmaking", Some(team)));
        assert!(queued.contains("QUEUED") && !queued.contains("matchSuccess"), "{queued}");
        let (before, _) = b.until("matchSuccess").await;
        assert!(before.iter().all(|(name, _)| name == "updateState"), "{before:?}");
    }
}

#[tokio::test]
async fn timer_snapshot_has_own_clock_and_follows_its_cause() {
    let node = TestNode::start(&[]).await;
    let (a, b, _) = start_battle(&service(&node.app)).await;
    for client in [&a, &b] {
        let (before, payload) = client.until("timerSnapshot").await;
        // B received the prompt before the ack of its `ready`.
        assert!(before.last().is_none_or(|(_, it)| it["type"] == "TURN_ACTION"), "{before:?}");
        let clock = own_clock(client, &payload);
        assert_eq!(
            (&clock["state"], &clock["hasActiveAnimations"]),
            (&json!("running"), &json!(false))
        );
        let config = json!({
            "enabled": true, "turnTimeLimit": 30, "totalTimeLimit": 1500,
            "animationPauseEnabled": true, "maxAnimationDuration": 20_000,
        });
        assert_eq!((&clock["config"], &clock["remainingTurnTime"]), (&config, &json!(30.0)));
        assert_eq!(clock["timestamp"], clock["lastUpdateTime"]);
    }
    a.choose().await;
    let (before, payload) = a.until("timerSnapshot").await;
    assert!(before.is_empty(), "{before:?}");
    let clock = own_clock(&a, &payload);
    assert_eq!((&clock["state"], &clock["pauseReason"]), (&json!("paused"), &json!("system")));
    let animation = json!({"source": "x", "expectedDuration": 5_000, "ownerId": b.player});
    b.emit_with_ack("startAnimation", Some(animation)).await;
    let (before, payload) = b.until("timerSnapshot").await;
    assert!(before.is_empty(), "the opponent's choice must not produce an event: {before:?}");
    assert_eq!(own_clock(&b, &payload)["hasActiveAnimations"], true);
}

#[tokio::test]
async fn reconnect_sends_last_skill_ends_then_state_then_clock_on_ready() {
    let node = TestNode::start(&[]).await;
    let service = service(&node.app);
    let (a, b, room) = start_battle(&service).await;
    a.choose().await;
    let choices = b.emit_with_ack("getAvailableSelection", None).await;
    b.emit("submitPlayerSelection", Some(choices["data"][0].clone())).await;
    // The ack of a later query follows all messages of the turn.
    b.emit("getState", None).await;
    let payload = [b.until("ack").await.0, b.until("ack").await.0].concat();
    let is_end = |(_, it): &(_, Value)| it["type"] == "SKILL_USE_END";
    let mut ends: Vec<(String, Value)> = Vec::new();
    for (name, end) in payload.into_iter().filter(is_end) {
        // Keep only the last one for each pet.
        ends.retain(|(_, earlier)| earlier["data"] != end["data"]);
        ends.push((name, end));
    }
    let a = PollingClient::connect(&service, a.player).await;
    let (before, state) = a.until("battleReconnect").await;
    let (old, clocks) = before.split_at(before.len() - 1);
    assert_eq!(old, ends, "including their sequence numbers");
    assert_eq!(clocks[0].1["snapshots"].as_array().map(Vec::len), Some(2), "{clocks:?}");
    assert!(clocks[0].1["snapshots"][1]["config"]["enabled"] == true, "{clocks:?}");
    assert_eq!(state["roomId"], json!(room));
    assert!(state["fullBattleState"]["sequenceId"].is_u64());
    a.until("reconnectTest").await;
    assert_eq!(a.emit_with_ack("ready", None).await["data"]["status"], "READY");
    let (before, payload) = a.until("timerSnapshot").await;
    assert!(before.is_empty(), "{before:?}");
    assert_eq!(own_clock(&a, &payload)["state"], "running");
}

#[tokio::test]
async fn query_waits_for_replica_of_live_battle() {
    let node = TestNode::start(&[]).await;
    let (a, _b, room) = start_battle(&service(&node.app)).await;
    let host = &node.app.service.host;
    // Simulate a node that has not built the replica yet.
    host.removed(room);
    while has_replica(host, room).await {}
    a.emit("getState", None).await;
    let response = a.until("ack");
    tokio::pin!(response);
    let early = timeout(Duration::from_millis(300), &mut response).await;
    assert!(early.is_err(), "{early:?}");
    let known = node.app.cluster.read(|machine, _| {
        let room = machine.room(room).unwrap();
        (room.setup.clone(), room.inputs.to_vec(), room.coordinator)
    });
    let (setup, inputs, coordinator) = known.value;
    host.open(room, OpenReplica { setup, inputs, coordinator, audience: Default::default() });
    let (_, state) = response.await;
    assert_eq!(state["data"]["status"], "On", "{state}");
}
