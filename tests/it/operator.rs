//! Tests for operator commands and the console API.

mod history;
mod players;

use serde_json::{Value, json};

use crate::control::{failure_output, run_cli, success_output};
use crate::harness::cluster::TestCluster;
use crate::harness::{DEADLINE, Http, HttpResponse, Server, TestBattle, TestPlayer, eventually};

async fn run_json(server: &Server, command: &[&str]) -> Value {
    let output = success_output(&run_cli(server, &[command, &["--json"]].concat()).await);
    serde_json::from_str(&output).unwrap_or_else(|error| panic!("{error}: {output}"))
}

/// Creates a console token. Returns the console's URL and the `Authorization` header value.
pub(crate) async fn console_token(server: &Server, extra_args: &[&str]) -> (String, String) {
    let output = run_json(server, &[&["console", "--name", "Ann"], extra_args].concat()).await;
    let url = output["url"].as_str().expect("the output has a URL");
    let (console, token) = url.split_once("#token=").expect("the URL has a token");
    (console.to_owned(), format!("Bearer {token}"))
}

pub(crate) async fn console_get(server: &Server, console_token: &str, what: &str) -> HttpResponse {
    let path = format!("/console/api/v1/{what}");
    Http::get(server, &path).header("authorization", console_token).send().await
}

async fn console_post(server: &Server, console_token: &str, what: &str) -> HttpResponse {
    let path = format!("/console/api/v1/{what}");
    Http::post(server, &path).header("authorization", console_token).json(&json!({})).send().await
}

#[tokio::test]
async fn commands_list_and_show_rooms_queue_players_and_battles() {
    let server = Server::start().await;
    let battle = TestBattle::started(&server).await;
    let waiting = TestPlayer::new(&server, 2).await;
    waiting.join().await;

    let rooms = run_json(&server, &["room", "list"]).await;
    assert_eq!((&rooms["total"], &rooms["rooms"][0]["roomId"]), (&json!(1), &json!(battle.room)));
    let room = run_json(&server, &["room", "show", &battle.room]).await;
    assert_eq!(room["state"], "active");
    assert_eq!(room["messages"][0]["sequenceId"], 0, "messages start at the first one");
    let shown = success_output(&run_cli(&server, &["room", "show", &battle.room]).await);
    assert!(shown.contains("BATTLE_START") || shown.contains("TURN_ACTION"), "{shown}");

    let queue = run_json(&server, &["queue", "list"]).await;
    assert_eq!(queue["tickets"][0]["playerId"], json!(waiting.id));
    assert_eq!(queue["tickets"][0]["why"], "no other player is waiting");
    success_output(&run_cli(&server, &["queue", "show", &waiting.id]).await);
    let not_queued = failure_output(&run_cli(&server, &["queue", "show", &battle.a.id]).await);
    assert!(not_queued.contains("a battle is in progress"), "{not_queued}");

    let players = run_json(&server, &["player", "list"]).await;
    assert_eq!(players["total"], 3);
    let player = run_json(&server, &["player", "show", &battle.a.id]).await;
    assert_eq!((&player["roomId"], &player["isRegistered"]), (&json!(battle.room), &json!(false)));
    let unknown = failure_output(&run_cli(&server, &["player", "show", "no such one"]).await);
    assert!(unknown.contains("no player has the id or name"), "{unknown}");

    battle.a.submit(&battle.a.surrender()).await;
    battle.b.client.event("roomClosed").await;
    let ended = async || run_json(&server, &["battle", "list"]).await;
    let battles =
        eventually("the report", ended, |it| it["battles"][0]["reason"] == "surrender").await;
    assert_eq!(battles["battles"][0]["winner"], json!(battle.b.id));
    let id = battles["battles"][0]["battleId"].as_str().expect("the battle has an id");
    let shown = success_output(&run_cli(&server, &["battle", "show", id]).await);
    assert!(shown.contains("BATTLE_END"), "{shown}");
}

#[tokio::test]
async fn commands_close_a_room_and_kick_a_player() {
    let server = Server::start().await;
    let battle = TestBattle::started(&server).await;
    let closed = success_output(&run_cli(&server, &["room", "close", &battle.room]).await);
    assert!(closed.contains("has no winner"), "{closed}");
    for player in [&battle.a, &battle.b] {
        player.client.event("roomClosed").await;
    }
    let again = failure_output(&run_cli(&server, &["room", "close", &battle.room]).await);
    assert!(again.contains("BATTLE_OVER") || again.contains("ROOM_UNKNOWN"), "{again}");
    success_output(&run_cli(&server, &["player", "kick", &battle.a.id]).await);
    battle.a.client.closed_within(DEADLINE).await;
    assert!(!battle.b.client.is_closed());
    server.wait_for_log("was disconnected on 1 of 1 nodes").await;
}

#[tokio::test]
async fn block_command_prevents_match_and_queue_explains_it() {
    let server = Server::start().await;
    let (a, b) = (TestPlayer::new(&server, 0).await, TestPlayer::new(&server, 1).await);
    let blocked = success_output(&run_cli(&server, &["player", "block", &a.id, &b.id]).await);
    assert!(blocked.contains("will no longer be matched"), "{blocked}");
    assert_eq!(run_json(&server, &["player", "show", &a.id]).await["blocked"][0]["playerId"], b.id);
    let not_queued = success_output(&run_cli(&server, &["queue", "explain", &a.id]).await);
    assert!(not_queued.contains("is not in the queue"), "{not_queued}");
    a.join().await;
    b.join().await;
    let reported = success_output(&run_cli(&server, &["queue", "explain", &a.id]).await);
    for part in [
        "The player has waited",
        "One other player is in this queue",
        "nobody who is waiting may be paired with the player",
    ] {
        assert!(reported.contains(part), "{part}: {reported}");
    }
    let explained = run_json(&server, &["queue", "explain", &a.id]).await;
    assert_eq!(explained["tickets"][0]["reason"], "nobody_allowed");
    let self_block = failure_output(&run_cli(&server, &["player", "block", &a.id, &a.id]).await);
    assert!(self_block.contains("SAME_PLAYER"), "{self_block}");
    success_output(&run_cli(&server, &["player", "unblock", &a.id, &b.id]).await);
    assert_eq!(a.matched().await, b.matched().await);
}

#[tokio::test]
async fn console_requires_token_and_operator_role_for_actions() {
    let server = Server::start().await;
    let (console, operator) = console_token(&server, &[]).await;
    assert_eq!(console, format!("http://{}/console/", server.address()));
    let (_, viewer) = console_token(&server, &["--read-only"]).await;
    let paths = ["me", "overview", "history", "queue", "rooms", "players", "battles"];
    for path in paths {
        for console_token in [&operator, &viewer] {
            assert_eq!(console_get(&server, console_token, path).await.status, 200, "{path}");
        }
        console_get(&server, "Bearer x.y.z", path).await.assert_error(401, "TOKEN_INVALID", None);
        let unknown = Http::get(&server, &format!("/console/api/v1/{path}")).send().await;
        unknown.assert_error(401, "TOKEN_MISSING", None);
    }
    console_get(&server, &operator, "nothing").await.assert_error(404, "UNKNOWN_COMMAND", None);
    let battle = TestBattle::started(&server).await;
    let actions = [
        "leader".to_owned(),
        "nodes/1/drain".to_owned(),
        format!("players/{}/kick", battle.a.id),
        format!("rooms/{}/close", battle.room),
        "announce".to_owned(),
    ];
    for action in &actions {
        console_post(&server, &viewer, action).await.assert_error(403, "OPERATOR_REQUIRED", None);
        console_post(&server, "Bearer x.y.z", action).await.assert_error(
            401,
            "TOKEN_INVALID",
            None,
        );
    }
    assert_eq!(console_post(&server, &operator, &actions[3]).await.status, 200);
    battle.b.client.event("roomClosed").await;
    server.wait_for_log("operator=Ann").await;
    let events = console_get(&server, &viewer, "history").await.json()["events"].clone();
    let reported = events
        .as_array()
        .expect("the events are a list")
        .iter()
        .any(|event| event["kind"] == "operator");
    assert!(reported, "{events}");
    let guest = Http::get(&server, "/api/v1/cluster/sockets").header("authorization", &operator);
    guest.send().await.assert_error(401, "TOKEN_INVALID", None);
}

#[tokio::test]
async fn any_console_can_drain_any_node_and_sees_it_leave() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.leader(0).await;
    let (via, drained) = ((leader + 1) % 3, (leader + 2) % 3);
    let (_, operator) = console_token(&cluster.nodes[via], &[]).await;
    let node = format!("nodes/{}/drain", drained + 1);
    assert_eq!(console_post(&cluster.nodes[via], &operator, &node).await.status, 200);
    assert!(cluster.nodes[drained].wait_for_exit().await.success());
    // A console token is valid on every node.
    let overview = async || console_get(&cluster.nodes[leader], &operator, "overview").await.json();
    let is_gone = |view: &Value| view["nodes"][drained]["state"] == "gone";
    let view = eventually("node in the state gone", overview, is_gone).await;
    assert_eq!(view["nodes"][leader]["role"], "leader");
    console_post(&cluster.nodes[via], &operator, "nodes/9/drain").await.assert_error(
        404,
        "NODE_UNKNOWN",
        None,
    );
}

#[tokio::test]
async fn console_can_use_its_own_port_or_be_disabled() {
    let server = Server::with("CONSOLE_BIND", "127.0.0.1:0").start().await;
    let (console, operator) = console_token(&server, &[]).await;
    let console_address = console.trim_start_matches("http://").trim_end_matches("/console/");
    let console_address = console_address.parse().expect("a valid socket address");
    let page = |path: &str| Http::to(console_address, hyper::Method::GET, path);
    assert_eq!(page("/console/").send().await.status, 200);
    assert_eq!(page("/web/theme.css").send().await.status, 200);
    let me = page("/console/api/v1/me").header("authorization", &operator).send().await;
    assert_eq!(me.json()["name"], "Ann");
    assert_eq!(
        page("/api/v1/players").send().await.status,
        404,
        "player routes are not served on the console port"
    );
    assert_eq!(Http::get(&server, "/console/").send().await.status, 404);

    let off = Server::with("CONSOLE", "false").start().await;
    assert_eq!(Http::get(&off, "/console/").send().await.status, 404);
    assert!(failure_output(&run_cli(&off, &["console"]).await).contains("NO_CONSOLE"));
}
