//! Tests for operator commands and the console API.

use serde_json::{Value, json};

use crate::control::{operate, refused, said};
use crate::harness::cluster::Trio;
use crate::harness::{Answer, DEADLINE, Duel, Fighter, Http, Server, eventually};

async fn asked(server: &Server, command: &[&str]) -> Value {
    let said = said(&operate(server, &[command, &["--json"]].concat()).await);
    serde_json::from_str(&said).unwrap_or_else(|error| panic!("{error}: {said}"))
}

/// Creates a console token. Returns the console's URL and the `Authorization` header value.
async fn pass(server: &Server, more: &[&str]) -> (String, String) {
    let pass = asked(server, &[&["console", "--name", "Ann"], more].concat()).await;
    let url = pass["url"].as_str().expect("the output has a URL");
    let (console, token) = url.split_once("#token=").expect("the URL has a token");
    (console.to_owned(), format!("Bearer {token}"))
}

async fn see(server: &Server, pass: &str, what: &str) -> Answer {
    let path = format!("/console/api/v1/{what}");
    Http::get(server, &path).header("authorization", pass).send().await
}

async fn act(server: &Server, pass: &str, what: &str) -> Answer {
    let path = format!("/console/api/v1/{what}");
    Http::post(server, &path).header("authorization", pass).json(&json!({})).send().await
}

#[tokio::test]
async fn who_plays_who_waits_and_what_happened_is_asked_by_command() {
    let server = Server::start().await;
    let duel = Duel::started(&server).await;
    let waiting = Fighter::new(&server, 2).await;
    waiting.join().await;

    let rooms = asked(&server, &["room", "list"]).await;
    assert_eq!((&rooms["total"], &rooms["rooms"][0]["roomId"]), (&json!(1), &json!(duel.room)));
    let room = asked(&server, &["room", "show", &duel.room]).await;
    assert_eq!(room["state"], "active");
    assert_eq!(room["messages"][0]["sequenceId"], 0, "messages start at the first one");
    let shown = said(&operate(&server, &["room", "show", &duel.room]).await);
    assert!(shown.contains("BATTLE_START") || shown.contains("TURN_ACTION"), "{shown}");

    let queue = asked(&server, &["queue", "list"]).await;
    assert_eq!(queue["tickets"][0]["playerId"], json!(waiting.id));
    assert_eq!(queue["tickets"][0]["why"], "no other player is waiting");
    said(&operate(&server, &["queue", "show", &waiting.id]).await);
    let away = refused(&operate(&server, &["queue", "show", &duel.a.id]).await);
    assert!(away.contains("a battle is in progress"), "{away}");

    let players = asked(&server, &["player", "list"]).await;
    assert_eq!(players["total"], 3);
    let player = asked(&server, &["player", "show", &duel.a.id]).await;
    assert_eq!((&player["roomId"], &player["isRegistered"]), (&json!(duel.room), &json!(false)));
    let nobody = refused(&operate(&server, &["player", "show", "no such one"]).await);
    assert!(nobody.contains("no player has the id or name"), "{nobody}");

    duel.a.submit(&duel.a.surrender()).await;
    duel.b.client.event("roomClosed").await;
    let ended = async || asked(&server, &["battle", "list"]).await;
    let battles =
        eventually("the report", ended, |it| it["battles"][0]["reason"] == "surrender").await;
    assert_eq!(battles["battles"][0]["winner"], json!(duel.b.id));
    let id = battles["battles"][0]["battleId"].as_str().expect("the battle has an id");
    let shown = said(&operate(&server, &["battle", "show", id]).await);
    assert!(shown.contains("BATTLE_END"), "{shown}");
}

#[tokio::test]
async fn a_room_is_closed_without_a_winner_and_a_player_is_disconnected_by_command() {
    let server = Server::start().await;
    let duel = Duel::started(&server).await;
    let closed = said(&operate(&server, &["room", "close", &duel.room]).await);
    assert!(closed.contains("has no winner"), "{closed}");
    for fighter in [&duel.a, &duel.b] {
        fighter.client.event("roomClosed").await;
    }
    let again = refused(&operate(&server, &["room", "close", &duel.room]).await);
    assert!(again.contains("BATTLE_OVER") || again.contains("ROOM_UNKNOWN"), "{again}");
    said(&operate(&server, &["player", "kick", &duel.a.id]).await);
    duel.a.client.closed_within(DEADLINE).await;
    assert!(!duel.b.client.is_closed());
    server.tells("was disconnected on 1 of 1 nodes").await;
}

#[tokio::test]
async fn two_players_are_kept_apart_by_command_and_the_queue_says_so() {
    let server = Server::start().await;
    let (a, b) = (Fighter::new(&server, 0).await, Fighter::new(&server, 1).await);
    let blocked = said(&operate(&server, &["player", "block", &a.id, &b.id]).await);
    assert!(blocked.contains("will no longer be matched"), "{blocked}");
    assert_eq!(asked(&server, &["player", "show", &a.id]).await["blocked"][0]["playerId"], b.id);
    let away = said(&operate(&server, &["queue", "explain", &a.id]).await);
    assert!(away.contains("is not in the queue"), "{away}");
    a.join().await;
    b.join().await;
    let told = said(&operate(&server, &["queue", "explain", &a.id]).await);
    for part in ["The player has waited", "One other player is in this queue", "all other tickets are blocked"]
    {
        assert!(told.contains(part), "{part}: {told}");
    }
    let explained = asked(&server, &["queue", "explain", &a.id]).await;
    assert_eq!(explained["tickets"][0]["reason"], "nobody_allowed");
    let itself = refused(&operate(&server, &["player", "block", &a.id, &a.id]).await);
    assert!(itself.contains("SAME_PLAYER"), "{itself}");
    said(&operate(&server, &["player", "unblock", &a.id, &b.id]).await);
    assert_eq!(a.matched().await, b.matched().await);
}

#[tokio::test]
async fn the_console_lets_in_who_has_a_pass_and_lets_act_who_has_one_for_that() {
    let server = Server::start().await;
    let (console, operator) = pass(&server, &[]).await;
    assert_eq!(console, format!("http://{}/console/", server.address()));
    let (_, viewer) = pass(&server, &["--read-only"]).await;
    let paths = ["me", "overview", "history", "queue", "rooms", "players", "battles"];
    for path in paths {
        for pass in [&operator, &viewer] {
            assert_eq!(see(&server, pass, path).await.status, 200, "{path}");
        }
        see(&server, "Bearer x.y.z", path).await.assert_error(401, "TOKEN_INVALID", None);
        let nobody = Http::get(&server, &format!("/console/api/v1/{path}")).send().await;
        nobody.assert_error(401, "TOKEN_MISSING", None);
    }
    see(&server, &operator, "nothing").await.assert_error(404, "UNKNOWN_COMMAND", None);
    let duel = Duel::started(&server).await;
    let deeds = [
        "leader".to_owned(),
        "nodes/1/drain".to_owned(),
        format!("players/{}/kick", duel.a.id),
        format!("rooms/{}/close", duel.room),
        "announce".to_owned(),
    ];
    for deed in &deeds {
        act(&server, &viewer, deed).await.assert_error(403, "OPERATOR_REQUIRED", None);
        act(&server, "Bearer x.y.z", deed).await.assert_error(401, "TOKEN_INVALID", None);
    }
    assert_eq!(act(&server, &operator, &deeds[3]).await.status, 200);
    duel.b.client.event("roomClosed").await;
    server.tells("operator=Ann").await;
    let events = see(&server, &viewer, "history").await.json()["events"].clone();
    let told = events.as_array().expect("the events are a list").iter().any(|event| event["kind"] == "operator");
    assert!(told, "{events}");
    let guest = Http::get(&server, "/api/v1/cluster/sockets").header("authorization", &operator);
    guest.send().await.assert_error(401, "TOKEN_INVALID", None);
}

#[tokio::test]
async fn any_node_is_drained_from_any_console_which_sees_it_go() {
    let mut trio = Trio::start().await;
    let leader = trio.leader(0).await;
    let (asked, gone) = ((leader + 1) % 3, (leader + 2) % 3);
    let (_, operator) = pass(&trio.nodes[asked], &[]).await;
    let node = format!("nodes/{}/drain", gone + 1);
    assert_eq!(act(&trio.nodes[asked], &operator, &node).await.status, 200);
    assert!(trio.nodes[gone].died().await.success());
    // A console token is valid on every node.
    let overview = async || see(&trio.nodes[leader], &operator, "overview").await.json();
    let is_gone = |view: &Value| view["nodes"][gone]["state"] == "gone";
    let view = eventually("node in the state gone", overview, is_gone).await;
    assert_eq!(view["nodes"][leader]["role"], "leader");
    act(&trio.nodes[asked], &operator, "nodes/9/drain").await.assert_error(
        404,
        "NODE_UNKNOWN",
        None,
    );
}

#[tokio::test]
async fn the_console_may_have_a_port_of_its_own_and_none_beside_it() {
    let server = Server::with("CONSOLE_BIND", "127.0.0.1:0").start().await;
    let (console, operator) = pass(&server, &[]).await;
    let own = console.trim_start_matches("http://").trim_end_matches("/console/");
    let own = own.parse().expect("a valid socket address");
    let page = |path: &str| Http::to(own, hyper::Method::GET, path);
    assert_eq!(page("/console/").send().await.status, 200);
    assert_eq!(page("/web/theme.css").send().await.status, 200);
    let me = page("/console/api/v1/me").header("authorization", &operator).send().await;
    assert_eq!(me.json()["name"], "Ann");
    assert_eq!(page("/api/v1/players").send().await.status, 404, "player routes are not served on the console port");
    assert_eq!(Http::get(&server, "/console/").send().await.status, 404);

    let off = Server::with("CONSOLE", "false").start().await;
    assert_eq!(Http::get(&off, "/console/").send().await.status, 404);
    assert!(refused(&operate(&off, &["console"]).await).contains("NO_CONSOLE"));
}
