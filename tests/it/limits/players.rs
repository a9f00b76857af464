//! Tests of limits on player actions, sessions and spectators.

use futures::FutureExt;
use futures::future::join_all;
use serde_json::{Value, json};

use super::{LimitChecks, run_checks, with_memory_limit};
use crate::harness::process::Options;
use crate::harness::{
    Client, ClientBuilder, DEADLINE, Server, TestBattle, guest, raise_open_files, team,
};

pub(super) const CHECKS: LimitChecks = &[
    ("Choice", |server, max| choices(server, max).boxed()),
    ("`source` of an animation", |server, max| sources(server, max).boxed()),
    ("Concurrent animations", |server, max| animations(server, max).boxed()),
    ("Sessions of a player", |server, max| sessions(server, max).boxed()),
];

pub(super) const SPECTATOR_CHECKS: LimitChecks = &[
    ("Spectators of one battle on one node", |server, max| spectators(server, max).boxed()),
    ("Battles with spectators on one node", |server, max| spectated_battles(server, max).boxed()),
];

/// Returns options with event rate limits too high to interfere.
fn high_rate_limits() -> Options {
    let options = Server::with("SOCKET_EVENTS_PER_SECOND", "10000");
    with_memory_limit(options.env("SOCKET_EVENTS_BURST", "10000"))
}

#[tokio::test]
async fn player_limits_match_documentation() {
    run_checks(&high_rate_limits().start().await, CHECKS).await;
}

#[tokio::test]
async fn spectator_limits_match_documentation() {
    raise_open_files();
    run_checks(&high_rate_limits().start().await, SPECTATOR_CHECKS).await;
}

async fn choices(server: &Server, max: usize) {
    let battle = TestBattle::started(server).await;
    let overhead = json!({"type": "use-skill", "skill": "", "target": "self"}).to_string().len();
    let choose = |bytes: usize| {
        let (skill, player) = ("s".repeat(bytes - overhead), &battle.a.id);
        let choice =
            json!({"type": "use-skill", "player": player, "skill": skill, "target": "self"});
        async {
            battle.a.client.request("submitPlayerSelection", &[choice]).await["details"].clone()
        }
    };
    assert_eq!(choose(max).await, "Unknown skill");
    assert_eq!(choose(max + 1).await, "INVALID_SELECTION_DATA");
}

async fn animate(client: &Client, owner: &str, source: &str) -> Value {
    let animation = json!({"source": source, "expectedDuration": 20_000, "ownerId": owner});
    client.ok("startAnimation", &[animation]).await
}

async fn sources(server: &Server, max: usize) {
    let battle = TestBattle::started(server).await;
    let start_animation =
        async |bytes: usize| animate(&battle.a.client, &battle.a.id, &"s".repeat(bytes)).await;
    let [accepted, rejected] = [start_animation(max).await, start_animation(max + 1).await];
    assert!(accepted != "disabled" && rejected == "disabled", "{accepted}, {rejected}");
}

async fn animations(server: &Server, max: usize) {
    let battle = TestBattle::started(server).await;
    for _ in 0..max {
        assert_ne!(animate(&battle.a.client, &battle.a.id, "skill").await, "disabled");
    }
    assert_eq!(animate(&battle.b.client, &battle.b.id, "skill").await, "disabled");
}

async fn sessions(server: &Server, max: usize) {
    let id = guest(server).await;
    let connect =
        |number: usize| ClientBuilder::player(server, &id).session(&format!("{number}")).open();
    let first = join_all((0..max).map(connect)).await;
    join_all(first.iter().map(Client::settle)).await;
    connect(max).await.closed_within(DEADLINE).await;
    join_all(first.iter().map(Client::settle)).await;
}

/// Opens this many sockets with as few players as the session limit allows.
async fn open_sockets(server: &Server, count: usize) -> Vec<(String, Client)> {
    let max = super::limit("Sessions of a player");
    let mut clients = Vec::new();
    while clients.len() < count {
        let id = guest(server).await;
        let connecting = (0..max.min(count - clients.len())).map(|number| {
            let builder = ClientBuilder::player(server, &id).session(&format!("{number}"));
            async { (id.clone(), builder.open().await) }
        });
        clients.extend(join_all(connecting).await);
    }
    clients
}

async fn spectate(client: &Client, room: &str) -> bool {
    client.request("joinSpectateBattle", &[json!({"battleRoomId": room})]).await["status"]
        == "SUCCESS"
}

async fn spectators(server: &Server, max: usize) {
    let battle = TestBattle::started(server).await;
    let clients = open_sockets(server, max + 1).await;
    let (last, others) = clients.split_last().expect("there is at least one socket");
    let watching = join_all(others.iter().map(|(_, client)| spectate(client, &battle.room))).await;
    assert!(watching.iter().all(|watches| *watches));
    assert!(!spectate(&last.1, &battle.room).await, "a spectator above the limit must be rejected");
}

/// Pairs two sessions while no other is queued, and returns their room.
async fn battle(one: &(String, Client), other: &(String, Client)) -> String {
    for (id, client) in [one, other] {
        client.ok("joinMatchmaking", &[team::player_schema(0, id)]).await;
    }
    let found = one.1.event("matchSuccess").await;
    found.arg()["data"]["roomId"].as_str().expect("a match has a room").to_owned()
}

async fn spectated_battles(server: &Server, max: usize) {
    let (players_a, players_b) =
        tokio::join!(open_sockets(server, max + 1), open_sockets(server, max + 1));
    let spectators = open_sockets(server, max + 1).await;
    for (index, (_, spectator)) in spectators.iter().enumerate() {
        let room = battle(&players_a[index], &players_b[index]).await;
        assert_eq!(spectate(spectator, &room).await, index < max, "battle {index}");
    }
}
