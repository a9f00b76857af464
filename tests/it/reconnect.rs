//! Tests for reconnecting to a running battle (docs/protocol §3.10): the events that the player receives and their
//! order, the opponent's notifications, and that no message is lost or duplicated.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};

use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::socket::events;
use crate::harness::{Client, ClientBuilder, Server, TestBattle, TestPlayer, eventually};

/// Upper bound on reconnects. It exceeds the number of messages in any battle between these teams.
const RECONNECTS_MAX: usize = 2_000;

/// Returns the names of the events that a client received, except heartbeats, counts and the skill ends that are resent
/// after a reconnect.
fn event_names(client: &Client) -> Vec<String> {
    let records = client.records();
    let received =
        events(&records).filter(|event| event.name != "ping" && event.name != "updateState");
    let received = received.skip_while(|event| event.arg()["type"] == "SKILL_USE_END");
    received.map(|event| event.name.clone()).collect()
}

/// Returns the names of the disconnect and reconnect notifications that the opponent received.
fn presence_events(opponent: &TestPlayer) -> Vec<String> {
    event_names(&opponent.client).into_iter().filter(|name| name.starts_with("opponent")).collect()
}

/// Waits until the opponent has received `times` notifications that this player disconnected.
async fn wait_for_disconnect_notice(absent: &str, opponent: &TestPlayer, times: usize) {
    let received = || async { opponent.client.events("opponentDisconnected") };
    let received =
        eventually("disconnect notification", received, |received| received.len() == times).await;
    let notice = received[times - 1].arg();
    assert_eq!(*notice, json!({"disconnectedPlayerId": absent, "graceTimeRemaining": 60_000}));
}

/// Waits until the opponent has received `times` notifications that this player reconnected.
async fn wait_for_reconnect_notice(returned: &str, opponent: &TestPlayer, times: usize) {
    let received = || async { opponent.client.events("opponentReconnected") };
    let received =
        eventually("reconnect notification", received, |received| received.len() == times).await;
    assert_eq!(*received[times - 1].arg(), json!({"reconnectedPlayerId": returned}));
}

/// Checks the first events that a reconnected client receives, and returns the full state from them.
async fn assert_reconnect_events(client: &Client, room: &str) -> Value {
    client.event("reconnectTest").await;
    let head = ["timerSnapshot", "battleReconnect", "reconnectTest"];
    assert_eq!(event_names(client)[..3], head, "in this order, before anything else");
    let clocks = client.events("timerSnapshot")[0].arg()["snapshots"].clone();
    assert_eq!(clocks.as_array().map(Vec::len), Some(2), "both players' clocks: {clocks}");
    assert!(clocks[0]["remainingTotalTime"].is_number(), "{clocks}");
    let received = client.events("battleReconnect");
    assert_eq!(received.len(), 1, "once");
    let received = received[0].arg();
    let head = (&received["roomId"], &received["shouldRedirect"], &received["battleState"]);
    assert_eq!(head, (&json!(room), &json!(true), &json!("active")));
    received["fullBattleState"].clone()
}

async fn battle_on(cluster: &TestCluster) -> TestBattle {
    TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await
}

#[tokio::test]
async fn reconnect_through_any_node_notifies_both_and_resumes_battle() {
    let cluster = TestCluster::start().await;
    let mut battle = battle_on(&cluster).await;
    let mut prompt = battle.attack_once(-1).await;
    for (times, node) in [(1, 2), (2, 0), (3, 1)] {
        let TestBattle { a: TestPlayer { id, session, team, client }, b, room } = battle;
        client.disconnect();
        wait_for_disconnect_notice(&id, &b, times).await;
        let client =
            ClientBuilder::player(&cluster.nodes[node], &id).session(&session).open().await;
        let state = assert_reconnect_events(&client, &room).await;
        wait_for_reconnect_notice(&id, &b, times).await;
        let a = TestPlayer { id, session, team, client };
        assert_eq!(state, a.state().await);
        assert_eq!(state["sequenceId"], json!(prompt));
        battle = TestBattle { a, b, room };
        // The client checks that each further message follows the previous one and applies to its state.
        prompt = battle.attack_once(prompt).await;
        battle.a.assert_state_in_sync().await;
    }
    assert_eq!(
        presence_events(&battle.b),
        ["opponentDisconnected", "opponentReconnected"].repeat(3)
    );
    assert!(presence_events(&battle.a).is_empty(), "the opponent never disconnected");
}

#[tokio::test]
async fn successive_new_sessions_resume_the_battle() {
    let cluster = TestCluster::start().await;
    let mut battle = battle_on(&cluster).await;
    let mut prompt = battle.attack_once(-1).await;
    for (times, node) in [(1, 1), (2, 2)] {
        let TestBattle { a: TestPlayer { id, team, client, .. }, b, room } = battle;
        client.disconnect();
        wait_for_disconnect_notice(&id, &b, times).await;
        let session = format!("session-{times}");
        let client =
            ClientBuilder::player(&cluster.nodes[node], &id).session(&session).open().await;
        let state = assert_reconnect_events(&client, &room).await;
        assert_eq!(state["sequenceId"], json!(prompt));
        wait_for_reconnect_notice(&id, &b, times).await;
        battle = TestBattle { a: TestPlayer { id, session, team, client }, b, room };
        prompt = battle.attack_once(prompt).await;
        battle.a.assert_state_in_sync().await;
    }
}

#[tokio::test]
async fn reconnect_reports_disconnected_opponent_after_state() {
    let server = Server::start().await;
    let TestBattle { a, b, room } = TestBattle::started(&server).await;
    let (id, session) = (a.id.clone(), a.session.clone());
    b.client.disconnect();
    let received = a.client.event("opponentDisconnected").await;
    a.client.disconnect();
    let a = ClientBuilder::player(&server, &id).session(&session).open().await;
    assert_reconnect_events(&a, &room).await;
    let again = a.event("opponentDisconnected").await;
    let remaining =
        |received: &Value| received["graceTimeRemaining"].as_u64().expect("milliseconds");
    assert!(remaining(again.arg()) <= remaining(received.arg()), "the grace period keeps running");
    assert_eq!(again.arg()["disconnectedPlayerId"], json!(b.id));
    assert_eq!(event_names(&a).len(), 4, "no further events: {:?}", event_names(&a));
}

#[tokio::test]
async fn newer_socket_gets_state_without_notifying_opponent() {
    let server = Server::start().await;
    let mut battle = TestBattle::started(&server).await;
    let prompt = battle.attack_once(-1).await;
    let newer =
        ClientBuilder::player(&server, &battle.a.id).session(&battle.a.session).open().await;
    assert_reconnect_events(&newer, &battle.room).await;
    std::mem::replace(&mut battle.a.client, newer).leave().await;
    battle.attack_once(prompt).await;
    battle.a.assert_state_in_sync().await;
    assert!(presence_events(&battle.b).is_empty(), "{:?}", presence_events(&battle.b));
}

#[tokio::test]
async fn no_presence_events_without_grace_period() {
    let server = Server::with("DISCONNECT_GRACE_PERIOD_TTL", "0").start().await;
    let TestBattle { a, b, .. } = TestBattle::started(&server).await;
    a.client.disconnect();
    b.client.event("roomClosed").await;
    b.client.settle().await;
    assert!(presence_events(&b).is_empty(), "{:?}", presence_events(&b));
}

/// A player's view of the battle after each message, across all their connections.
#[derive(Default)]
struct StateHistory {
    states: BTreeMap<i64, Arc<Value>>,
}

impl StateHistory {
    /// Records a state, and asserts that it equals any state recorded for the same message on another connection.
    fn add(&mut self, sequence: i64, state: Arc<Value>) {
        let mut state = state;
        // Only full states contain a sequence id.
        Arc::make_mut(&mut state).as_object_mut().expect("a state").remove("sequenceId");
        if let Some(before) = self.states.get(&sequence) {
            assert_eq!(*before, state, "two connections differ after message {sequence}");
        }
        self.states.insert(sequence, state);
    }
}

/// A player who disconnects after every message.
struct FlappingPlayer {
    id: String,
    session: String,
    reconnects: usize,
    history: StateHistory,
}

impl FlappingPlayer {
    /// Plays to the end, reconnecting through each node in turn.
    async fn play(&mut self, nodes: &[Server]) {
        let mut last = -1;
        while self.reconnects < RECONNECTS_MAX {
            let node = &nodes[self.reconnects % nodes.len()];
            self.reconnects += 1;
            let client = ClientBuilder::player(node, &self.id).session(&self.session).open().await;
            // This ack arrives after the reconnect events.
            let state_ack = client.request("getState", &[]).await;
            let Some(received) = client.events("battleReconnect").first().cloned() else {
                assert!(
                    state_ack["status"] == "ERROR" || state_ack["data"]["status"] == "Ended",
                    "{state_ack}"
                );
                return;
            };
            let base = &received.arg()["fullBattleState"];
            let sequence = base["sequenceId"].as_i64().expect("the battle has started");
            assert!(sequence >= last, "the state after a reconnect includes all earlier messages");
            self.history.add(sequence, Arc::new(base.clone()));
            if base["status"] == "Ended" {
                client.event("roomClosed").await;
                return;
            }
            let choices = client.ok("getAvailableSelection", &[]).await;
            let choice = choices.as_array().and_then(|choices| choices.first());
            if let Some(choice) = choice.filter(|choice| choice["type"] != "surrender") {
                // The choice may be too late by now.
                client.request("submitPlayerSelection", std::slice::from_ref(choice)).await;
            }
            // Wait for the next new message, whether or not others follow it immediately.
            last = client
                .wait("next message", |records| {
                    let numbers = events(records).filter(|event| event.name == "battleEvent");
                    let mut numbers =
                        numbers.filter_map(|event| event.arg()["sequenceId"].as_i64());
                    // Older messages were resent before the state.
                    let first = numbers.find(|number| *number > sequence);
                    assert!(
                        first.is_none_or(|first| first == sequence + 1),
                        "{first:?} {sequence}"
                    );
                    first
                })
                .await;
            let state = client.state_after(last).await;
            self.history.add(last, state);
            client.disconnect();
        }
        panic!("the battle did not end after {} reconnects", self.reconnects);
    }
}

#[tokio::test]
async fn disconnect_after_each_message_loses_and_repeats_nothing() {
    let cluster = TestCluster::start().await;
    let TestBattle { a, b, .. } = battle_on(&cluster).await;
    let mut flapping = FlappingPlayer {
        id: a.id.clone(),
        session: a.session.clone(),
        reconnects: 0,
        history: StateHistory::default(),
    };
    a.client.disconnect();
    let (end, ()) = tokio::join!(b.play(7, -1, false), flapping.play(&cluster.nodes));
    assert!(flapping.reconnects > 10, "{} reconnects", flapping.reconnects);
    // The opponent, who never disconnected, must agree on the fields that both can see.
    let last = flapping.history.states.last_key_value().expect("there was a battle");
    let theirs = b.client.state_after(*last.0).await;
    let fields = ["status", "currentPhase", "currentTurn"];
    for field in fields {
        assert_eq!(last.1[field], theirs[field], "{field} after message {}", last.0);
    }
    assert!(*last.0 <= end.sequence);
    // Disconnect and reconnect notifications must alternate.
    let received = presence_events(&b);
    let pairs = received.iter().zip(received.iter().skip(1));
    assert!(pairs.clone().all(|(one, next)| one != next), "{received:?}");
}

/// Request id that triggers the failpoint that kills a node.
const FATAL_REQUEST_ID: &str = "doomed";

#[tokio::test]
async fn match_success_is_sent_on_reconnect_if_node_died_before_sending() {
    // Set the failpoint on the waiting player's node, whichever node leads. The other player's join kills it.
    let mut cluster = TestCluster::start_with(|index, options: Options| match index {
        1 => options.env("FAILPOINTS", &format!("committed=return({FATAL_REQUEST_ID})")),
        _ => options,
    })
    .await;
    let mut waiting = TestPlayer::new(&cluster.nodes[1], 0).await;
    waiting.join().await;
    let late = TestPlayer::new(&cluster.nodes[0], 1).await;
    late.client
        .ok("joinMatchmaking", &[late.team.clone(), json!({"requestId": FATAL_REQUEST_ID})])
        .await;
    cluster.nodes[1].wait_for_exit().await;
    assert!(
        waiting.client.events("matchSuccess").is_empty(),
        "the node died before sending matchSuccess"
    );
    let room = late.matched().await;
    waiting.reconnect(&cluster.nodes[2]).await;
    assert_eq!(waiting.matched().await, room);
    assert_eq!(event_names(&waiting.client)[0], "matchSuccess", "matchSuccess comes first");
    let received = waiting.client.event("battleReconnect").await;
    assert_eq!(received.arg()["fullBattleState"]["status"], "Unstarted");
    let battle = TestBattle { a: waiting, b: late, room };
    battle.ready().await;
    let (end_a, end_b) = battle.play(3, -1, false).await;
    assert_eq!(end_a.data, end_b.data);
}
