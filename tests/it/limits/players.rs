//! Tests of limits on player actions, sessions and spectators.

use futures::FutureExt;
use futures::future::join_all;
use serde_json::{Value, json};

use super::{Trials, poor, try_each};
use crate::harness::process::Options;
use crate::harness::{Client, DEADLINE, Dial, Duel, Server, guest, raise_open_files, team};

pub(super) const TRIALS: Trials = &[
    ("Choice", |server, most| choices(server, most).boxed()),
    ("`source` of an animation", |server, most| sources(server, most).boxed()),
    ("Concurrent animations", |server, most| animations(server, most).boxed()),
    ("Sessions of a player", |server, most| sessions(server, most).boxed()),
];

pub(super) const CROWDS: Trials = &[
    ("Spectators of one battle on one node", |server, most| spectators(server, most).boxed()),
    ("Battles with spectators on one node", |server, most| galleries(server, most).boxed()),
];

/// Returns options with event rate limits too high to interfere.
fn generous() -> Options {
    let options = Server::with("SOCKET_EVENTS_PER_SECOND", "10000");
    poor(options.env("SOCKET_EVENTS_BURST", "10000"))
}

#[tokio::test]
async fn a_player_may_do_what_the_page_says_and_no_more() {
    try_each(&generous().start().await, TRIALS).await;
}

#[tokio::test]
async fn a_node_shows_battles_to_as_many_as_the_page_says() {
    raise_open_files();
    try_each(&generous().start().await, CROWDS).await;
}

async fn choices(server: &Server, most: usize) {
    let duel = Duel::started(server).await;
    let around = json!({"type": "use-skill", "skill": "", "target": "self"}).to_string().len();
    let choose = |bytes: usize| {
        let (skill, player) = ("s".repeat(bytes - around), &duel.a.id);
        let choice =
            json!({"type": "use-skill", "player": player, "skill": skill, "target": "self"});
        async { duel.a.client.ask("submitPlayerSelection", &[choice]).await["details"].clone() }
    };
    assert_eq!(choose(most).await, "Unknown skill");
    assert_eq!(choose(most + 1).await, "INVALID_SELECTION_DATA");
}

async fn animate(client: &Client, owner: &str, source: &str) -> Value {
    let animation = json!({"source": source, "expectedDuration": 20_000, "ownerId": owner});
    client.ok("startAnimation", &[animation]).await
}

async fn sources(server: &Server, most: usize) {
    let duel = Duel::started(server).await;
    let begin = async |bytes: usize| animate(&duel.a.client, &duel.a.id, &"s".repeat(bytes)).await;
    let [taken, refused] = [begin(most).await, begin(most + 1).await];
    assert!(taken != "disabled" && refused == "disabled", "{taken}, {refused}");
}

async fn animations(server: &Server, most: usize) {
    let duel = Duel::started(server).await;
    for _ in 0..most {
        assert_ne!(animate(&duel.a.client, &duel.a.id, "skill").await, "disabled");
    }
    assert_eq!(animate(&duel.b.client, &duel.b.id, "skill").await, "disabled");
}

async fn sessions(server: &Server, most: usize) {
    let id = guest(server).await;
    let dial = |number: usize| Dial::player(server, &id).session(&format!("{number}")).open();
    let first = join_all((0..most).map(dial)).await;
    join_all(first.iter().map(Client::settle)).await;
    dial(most).await.closed_within(DEADLINE).await;
    join_all(first.iter().map(Client::settle)).await;
}

/// Opens this many sockets with as few players as the session limit allows.
async fn crowd(server: &Server, count: usize) -> Vec<(String, Client)> {
    let most = super::most("Sessions of a player");
    let mut crowd = Vec::new();
    while crowd.len() < count {
        let id = guest(server).await;
        let some = (0..most.min(count - crowd.len())).map(|number| {
            let dial = Dial::player(server, &id).session(&format!("{number}"));
            async { (id.clone(), dial.open().await) }
        });
        crowd.extend(join_all(some).await);
    }
    crowd
}

async fn watches(client: &Client, room: &str) -> bool {
    client.ask("joinSpectateBattle", &[json!({"battleRoomId": room})]).await["status"] == "SUCCESS"
}

async fn spectators(server: &Server, most: usize) {
    let duel = Duel::started(server).await;
    let crowd = crowd(server, most + 1).await;
    let (last, others) = crowd.split_last().expect("there is at least one socket");
    let watching = join_all(others.iter().map(|(_, client)| watches(client, &duel.room))).await;
    assert!(watching.iter().all(|watches| *watches));
    assert!(!watches(&last.1, &duel.room).await, "a spectator above the limit must be rejected");
}

/// Pairs two sessions while no other is queued, and returns their room.
async fn battle(one: &(String, Client), other: &(String, Client)) -> String {
    for (id, client) in [one, other] {
        client.ok("joinMatchmaking", &[team::schema(0, id)]).await;
    }
    let found = one.1.event("matchSuccess").await;
    found.arg()["data"]["roomId"].as_str().expect("a match has a room").to_owned()
}

async fn galleries(server: &Server, most: usize) {
    let (ones, others) = tokio::join!(crowd(server, most + 1), crowd(server, most + 1));
    let spectators = crowd(server, most + 1).await;
    for (at, (_, spectator)) in spectators.iter().enumerate() {
        let room = battle(&ones[at], &others[at]).await;
        assert_eq!(watches(spectator, &room).await, at < most, "battle {at}");
    }
}
