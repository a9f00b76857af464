//! Tests for reconnecting to a running battle (contract 3.10): the events that the player receives and their order, the
//! opponent's notifications, and that no message is lost or duplicated.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};

use crate::harness::cluster::Trio;
use crate::harness::process::Options;
use crate::harness::socket::events;
use crate::harness::{Client, Dial, Duel, Fighter, Server, eventually};

/// Upper bound on reconnects. It exceeds the number of messages in any battle between these teams.
const RETURNS_MAX: usize = 2_000;

/// Returns the names of the events that a client received, except heartbeats, counts and the skill ends that are resent
/// after a reconnect.
fn names(client: &Client) -> Vec<String> {
    let records = client.records();
    let told = events(&records).filter(|event| event.name != "ping" && event.name != "updateState");
    let told = told.skip_while(|event| event.arg()["type"] == "SKILL_USE_END");
    told.map(|event| event.name.clone()).collect()
}

/// Returns the names of the disconnect and reconnect notifications that the opponent received.
fn absences(opponent: &Fighter) -> Vec<String> {
    names(&opponent.client).into_iter().filter(|name| name.starts_with("opponent")).collect()
}

/// Waits until the opponent has received `times` notifications that this player disconnected.
async fn is_missed(absent: &str, opponent: &Fighter, times: usize) {
    let told = || async { opponent.client.events("opponentDisconnected") };
    let told = eventually("disconnect notification", told, |told| told.len() == times).await;
    let news = told[times - 1].arg();
    assert_eq!(*news, json!({"disconnectedPlayerId": absent, "graceTimeRemaining": 60_000}));
}

/// Waits until the opponent has received `times` notifications that this player reconnected.
async fn is_welcomed(returned: &str, opponent: &Fighter, times: usize) {
    let told = || async { opponent.client.events("opponentReconnected") };
    let told = eventually("reconnect notification", told, |told| told.len() == times).await;
    assert_eq!(*told[times - 1].arg(), json!({"reconnectedPlayerId": returned}));
}

/// Checks the first events that a reconnected client receives, and returns the full state from them.
async fn is_told_how_things_stand(client: &Client, room: &str) -> Value {
    client.event("reconnectTest").await;
    let head = ["timerSnapshot", "battleReconnect", "reconnectTest"];
    assert_eq!(names(client)[..3], head, "in this order, before anything else");
    let clocks = client.events("timerSnapshot")[0].arg()["snapshots"].clone();
    assert_eq!(clocks.as_array().map(Vec::len), Some(2), "both players' clocks: {clocks}");
    assert!(clocks[0]["remainingTotalTime"].is_number(), "{clocks}");
    let told = client.events("battleReconnect");
    assert_eq!(told.len(), 1, "once");
    let told = told[0].arg();
    let head = (&told["roomId"], &told["shouldRedirect"], &told["battleState"]);
    assert_eq!(head, (&json!(room), &json!(true), &json!("active")));
    told["fullBattleState"].clone()
}

async fn duel_on(trio: &Trio) -> Duel {
    let a = Fighter::new(&trio.nodes[0], 0).await;
    let b = Fighter::new(&trio.nodes[1], 1).await;
    let duel = Duel::pair(a, b).await;
    duel.ready().await;
    duel
}

#[tokio::test]
async fn both_are_told_of_a_return_through_any_node_and_the_battle_goes_on_from_the_state_in_it() {
    let trio = Trio::start().await;
    let mut duel = duel_on(&trio).await;
    let mut asked = duel.attack_once(-1).await;
    for (times, node) in [(1, 2), (2, 0), (3, 1)] {
        let Duel { a: Fighter { id, session, team, client }, b, room } = duel;
        client.cut();
        is_missed(&id, &b, times).await;
        let client = Dial::player(&trio.nodes[node], &id).session(&session).open().await;
        let state = is_told_how_things_stand(&client, &room).await;
        is_welcomed(&id, &b, times).await;
        let a = Fighter { id, session, team, client };
        assert_eq!(state, a.state().await);
        assert_eq!(state["sequenceId"], json!(asked));
        duel = Duel { a, b, room };
        // The client checks that each further message follows the previous one and applies to its state.
        asked = duel.attack_once(asked).await;
        duel.a.assert_in_step().await;
    }
    assert_eq!(absences(&duel.b), ["opponentDisconnected", "opponentReconnected"].repeat(3));
    assert!(absences(&duel.a).is_empty(), "the opponent never disconnected");
}

#[tokio::test]
async fn new_sessions_of_a_player_come_back_to_the_battle_one_after_the_other() {
    let trio = Trio::start().await;
    let mut duel = duel_on(&trio).await;
    let mut asked = duel.attack_once(-1).await;
    for (times, node) in [(1, 1), (2, 2)] {
        let Duel { a: Fighter { id, team, client, .. }, b, room } = duel;
        client.cut();
        is_missed(&id, &b, times).await;
        let session = format!("life-{times}");
        let client = Dial::player(&trio.nodes[node], &id).session(&session).open().await;
        let state = is_told_how_things_stand(&client, &room).await;
        assert_eq!(state["sequenceId"], json!(asked));
        is_welcomed(&id, &b, times).await;
        duel = Duel { a: Fighter { id, session, team, client }, b, room };
        asked = duel.attack_once(asked).await;
        duel.a.assert_in_step().await;
    }
}

#[tokio::test]
async fn who_returns_while_his_opponent_is_away_hears_so_behind_the_state() {
    let server = Server::start().await;
    let Duel { a, b, room } = Duel::started(&server).await;
    let (id, session) = (a.id.clone(), a.session.clone());
    b.client.cut();
    let told = a.client.event("opponentDisconnected").await;
    a.client.cut();
    let a = Dial::player(&server, &id).session(&session).open().await;
    is_told_how_things_stand(&a, &room).await;
    let again = a.event("opponentDisconnected").await;
    let remaining = |told: &Value| told["graceTimeRemaining"].as_u64().expect("milliseconds");
    assert!(remaining(again.arg()) <= remaining(told.arg()), "the grace period keeps running");
    assert_eq!(again.arg()["disconnectedPlayerId"], json!(b.id));
    assert_eq!(names(&a).len(), 4, "no further events: {:?}", names(&a));
}

#[tokio::test]
async fn a_newer_socket_of_a_session_gets_the_state_and_the_opponent_notices_nothing() {
    let server = Server::start().await;
    let mut duel = Duel::started(&server).await;
    let asked = duel.attack_once(-1).await;
    let newer = Dial::player(&server, &duel.a.id).session(&duel.a.session).open().await;
    is_told_how_things_stand(&newer, &duel.room).await;
    std::mem::replace(&mut duel.a.client, newer).leave().await;
    duel.attack_once(asked).await;
    duel.a.assert_in_step().await;
    assert!(absences(&duel.b).is_empty(), "{:?}", absences(&duel.b));
}

#[tokio::test]
async fn without_grace_nobody_is_told_of_absences() {
    let server = Server::with("DISCONNECT_GRACE_PERIOD_TTL", "0").start().await;
    let Duel { a, b, .. } = Duel::started(&server).await;
    a.client.cut();
    b.client.event("roomClosed").await;
    b.client.settle().await;
    assert!(absences(&b).is_empty(), "{:?}", absences(&b));
}

/// A player's view of the battle after each message, across all their connections.
#[derive(Default)]
struct Known {
    states: BTreeMap<i64, Arc<Value>>,
}

impl Known {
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
struct Restless {
    id: String,
    session: String,
    returns: usize,
    known: Known,
}

impl Restless {
    /// Plays to the end, reconnecting through each node in turn.
    async fn play(&mut self, nodes: &[Server]) {
        let mut last = -1;
        while self.returns < RETURNS_MAX {
            let node = &nodes[self.returns % nodes.len()];
            self.returns += 1;
            let client = Dial::player(node, &self.id).session(&self.session).open().await;
            // This ack arrives after the reconnect events.
            let asked = client.ask("getState", &[]).await;
            let Some(told) = client.events("battleReconnect").first().cloned() else {
                assert!(
                    asked["status"] == "ERROR" || asked["data"]["status"] == "Ended",
                    "{asked}"
                );
                return;
            };
            let base = &told.arg()["fullBattleState"];
            let sequence = base["sequenceId"].as_i64().expect("the battle has started");
            assert!(sequence >= last, "the state after a reconnect includes all earlier messages");
            self.known.add(sequence, Arc::new(base.clone()));
            if base["status"] == "Ended" {
                client.event("roomClosed").await;
                return;
            }
            let choices = client.ok("getAvailableSelection", &[]).await;
            let choice = choices.as_array().and_then(|choices| choices.first());
            if let Some(choice) = choice.filter(|choice| choice["type"] != "surrender") {
                // The choice may be too late by now.
                client.ask("submitPlayerSelection", std::slice::from_ref(choice)).await;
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
            self.known.add(last, state);
            client.cut();
        }
        panic!("the battle did not end after {} reconnects", self.returns);
    }
}

#[tokio::test]
async fn a_player_who_is_cut_after_each_message_misses_nothing_and_hears_nothing_twice() {
    let trio = Trio::start().await;
    let Duel { a, b, .. } = duel_on(&trio).await;
    let mut restless = Restless {
        id: a.id.clone(),
        session: a.session.clone(),
        returns: 0,
        known: Known::default(),
    };
    a.client.cut();
    let (end, ()) = tokio::join!(b.play(7, -1, false), restless.play(&trio.nodes));
    assert!(restless.returns > 10, "{} reconnects", restless.returns);
    // The opponent, who never disconnected, must agree on the fields that both can see.
    let last = restless.known.states.last_key_value().expect("there was a battle");
    let theirs = b.client.state_after(*last.0).await;
    let fields = ["status", "currentPhase", "currentTurn"];
    for field in fields {
        assert_eq!(last.1[field], theirs[field], "{field} after message {}", last.0);
    }
    assert!(*last.0 <= end.sequence);
    // Disconnect and reconnect notifications must alternate.
    let told = absences(&b);
    let pairs = told.iter().zip(told.iter().skip(1));
    assert!(pairs.clone().all(|(one, next)| one != next), "{told:?}");
}

/// Request id that triggers the failpoint that kills a node.
const DOOMED: &str = "doomed";

#[tokio::test]
async fn a_player_whose_node_died_between_pairing_and_telling_is_told_where_he_returns() {
    // Set the failpoint on the waiting player's node, whichever node leads. The other player's join kills it.
    let mut trio = Trio::start_with(|at, options: Options| match at {
        1 => options.env("FAILPOINTS", &format!("committed=return({DOOMED})")),
        _ => options,
    })
    .await;
    let mut waiting = Fighter::new(&trio.nodes[1], 0).await;
    waiting.join().await;
    let late = Fighter::new(&trio.nodes[0], 1).await;
    late.client.ok("joinMatchmaking", &[late.team.clone(), json!({"requestId": DOOMED})]).await;
    trio.nodes[1].died().await;
    assert!(waiting.client.events("matchSuccess").is_empty(), "the node died before sending matchSuccess");
    let room = late.matched().await;
    waiting.reconnect(&trio.nodes[2]).await;
    assert_eq!(waiting.matched().await, room);
    assert_eq!(names(&waiting.client)[0], "matchSuccess", "matchSuccess comes first");
    let told = waiting.client.event("battleReconnect").await;
    assert_eq!(told.arg()["fullBattleState"]["status"], "Unstarted");
    let duel = Duel { a: waiting, b: late, room };
    duel.ready().await;
    let (end, same) = duel.play(3, -1, false).await;
    assert_eq!(end.data, same.data);
}
