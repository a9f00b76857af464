//! Bans take effect on every node immediately, and stay in effect during outages.

use std::net::Ipv4Addr;

use serde_json::{Value, json};

use crate::control::{operate, refused, said};
use crate::email::registered;
use crate::harness::cluster::Trio;
use crate::harness::jwt::{self, SECRET};
use crate::harness::process::Options;
use crate::harness::relay::Relay;
use crate::harness::{Answer, DEADLINE, Dial, Duel, Fighter, Http, Server, eventually, guest};
use crate::kept::{Kept, wherever_players_are_kept};

const ADMIN: &str = "admin@game.example";

wherever_players_are_kept! {
    a_banned_player_loses_his_battle_and_may_do_nothing
}

/// Returns the error with which a connection attempt is rejected.
async fn refusal(dial: Dial) -> String {
    dial.try_open().await.err().unwrap_or_else(|| "accepted".to_owned())
}

async fn rename(server: &Server, player: &str) -> Answer {
    let body = json!({"playerId": player, "name": "Ann"});
    Http::put(server, "/api/v1/auth/update-player-name").json(&body).send().await
}

async fn a_banned_player_loses_his_battle_and_may_do_nothing(kept: Kept) {
    let server = kept.start().await;
    let duel = Duel::started(&server).await;
    let ann = duel.a.id.clone();
    let command = ["ban", "player", &ann, "--for", "7d", "--reason", "a bot\u{7}\nis free"];
    let banned = said(&operate(&server, &command).await);
    assert!(banned.contains("is banned for 7 days; one connection was closed"), "{banned}");
    duel.a.client.closed_within(DEADLINE).await;
    duel.b.message("BATTLE_END").await;

    assert_eq!(refusal(Dial::player(&server, &ann)).await, "BANNED");
    let told = rename(&server, &ann).await;
    told.assert_error(403, "BANNED", None);
    assert!(told.json()["message"].as_str().is_some_and(|text| text.contains("a bot")), "{told:?}");
    let shown = said(&operate(&server, &["player", "show", &ann]).await);
    assert!(shown.contains("is banned until") && shown.contains("a bot"), "{shown}");
    assert!(shown.lines().all(|line| line != "is free"), "a reason is shown on one line: {shown}");
    let list = said(&operate(&server, &["ban", "list"]).await);
    assert!(list.contains(&ann) && !list.contains('\u{7}'), "{list}");

    said(&operate(&server, &["ban", "lift-player", &ann]).await);
    assert_eq!(rename(&server, &ann).await.status, 200);
    Dial::player(&server, &ann).open().await;
    let again = refused(&operate(&server, &["ban", "lift-player", &ann]).await);
    assert!(again.contains("NOT_BANNED"), "{again}");
}

#[tokio::test]
async fn a_ban_holds_on_every_node_also_on_one_that_is_left_alone() {
    let mut trio = Trio::start().await;
    let ann = Fighter::new(&trio.nodes[0], 0).await;
    let bob = Fighter::new(&trio.nodes[1], 1).await;
    let banned = said(&operate(&trio.nodes[2], &["ban", "player", &ann.id]).await);
    assert!(banned.contains("until the ban is lifted"), "{banned}");
    ann.client.closed_within(DEADLINE).await;
    assert!(!bob.client.is_closed());
    for node in &trio.nodes {
        let dialled = async || refusal(Dial::player(node, &ann.id)).await;
        eventually("a rejection", dialled, |told| told == "BANNED").await;
    }
    trio.nodes[0].kill9();
    trio.nodes[1].kill9();
    let dialled = async || refusal(Dial::player(&trio.nodes[2], &ann.id)).await;
    eventually("a rejection without a majority", dialled, |told| told == "BANNED").await;
    trio.nodes[2].kill9();
    for node in &mut trio.nodes {
        node.start_again();
    }
    for node in &mut trio.nodes {
        node.until_ready().await;
    }
    assert_eq!(refusal(Dial::player(&trio.nodes[0], &ann.id)).await, "BANNED");
}

#[tokio::test]
async fn nobody_plays_from_a_banned_network_and_its_neighbours_do() {
    let server = Server::with("TRUST_PROXY", "127.0.0.1").start().await;
    let (ann, bob) = (guest(&server).await, guest(&server).await);
    let from =
        |player: &str, last| Dial::player(&server, player).from(Ipv4Addr::new(127, 0, 7, last));
    let (inside, outside) = (from(&ann, 9).open().await, from(&bob, 200).open().await);
    let banned = operate(&server, &["ban", "network", "127.0.7.0/25", "--reason", "bots"]).await;
    assert!(said(&banned).contains("127.0.7.0/25 is banned"));
    inside.closed_within(DEADLINE).await;
    assert!(!outside.is_closed());
    assert_eq!(refusal(from(&bob, 127)).await, "BANNED");
    from(&ann, 128).open().await;

    let asked = |client: &str| {
        let request = Http::post(&server, "/api/v1/auth/create-guest");
        request.header("x-forwarded-for", client).send()
    };
    asked("127.0.7.1").await.assert_error(403, "BANNED", None);
    assert_eq!(asked("127.0.7.129").await.status, 200);
    for (network, code) in [
        ("10.0.0.0/7", "NETWORK_TOO_WIDE"),
        ("::/15", "NETWORK_TOO_WIDE"),
        ("10.0.0/8", "VALIDATION_ERROR"),
    ] {
        let told = refused(&operate(&server, &["ban", "network", network]).await);
        assert!(told.contains(code), "{network}: {told}");
    }
    said(&operate(&server, &["ban", "lift-network", "127.0.7.99/25"]).await);
    assert_eq!(asked("127.0.7.1").await.status, 200);
}

#[tokio::test]
async fn no_socket_of_a_banned_network_hides_behind_a_newer_one_from_elsewhere() {
    let server = Server::start().await;
    let ann = guest(&server).await;
    let from = async |last| {
        let dial = Dial::player(&server, &ann).session("one-for-both");
        let client = dial.from(Ipv4Addr::new(127, 0, 7, last)).open().await;
        client.settle().await;
        client
    };
    let (inside, _outside) = (from(9).await, from(200).await);
    said(&operate(&server, &["ban", "network", "127.0.7.0/25"]).await);
    inside.closed_within(DEADLINE).await;
    from(200).await;
}

#[tokio::test]
async fn admins_ban_by_rest_and_a_ban_with_an_end_is_over_then() {
    let relay = Relay::start().await;
    let options = relay.used_by(Options::default()).env("JWT_SECRET", SECRET);
    let server =
        options.env("PLAYER_EVENTS_PER_SECOND", "0").env("ADMIN_EMAILS", ADMIN).start().await;
    let (admin, _) = registered(&server, &relay, ADMIN).await;
    let ann = guest(&server).await;
    let ask = async |method: hyper::Method, query: &str, body: Option<Value>| {
        let request = Http::new(&server, method, &format!("/api/v1/bans{query}"));
        let token = format!("Bearer {}", jwt::access(&admin, "token-of-the-admin---"));
        let request = request.header("authorization", &token);
        let request = if let Some(body) = body { request.json(&body) } else { request };
        request.send().await
    };
    let (get, post, delete) = (hyper::Method::GET, hyper::Method::POST, hyper::Method::DELETE);
    let banned = ask(post.clone(), "", Some(json!({"playerId": ann, "seconds": 3}))).await;
    assert_eq!(banned.json()["data"]["endedSessions"], 0, "{banned:?}");
    assert_eq!(refusal(Dial::player(&server, &ann)).await, "BANNED");
    let list = ask(get.clone(), "", None).await.json();
    assert_eq!(list["data"]["bans"][0]["playerId"], json!(ann), "{list}");
    assert_eq!(list["data"]["bans"][0]["by"], json!(format!("admin {admin}")));
    let dialled = async || refusal(Dial::player(&server, &ann)).await;
    eventually("the ban to expire", dialled, |told| told == "accepted").await;
    assert_eq!(ask(get, "", None).await.json()["data"]["bans"], json!([]));

    for (body, code) in [
        (json!({"playerId": admin}), "CANNOT_BAN_YOURSELF"),
        (json!({"network": "127.0.0.0/8"}), "CANNOT_BAN_YOURSELF"),
        (json!({"network": "10.0.0.0/4"}), "NETWORK_TOO_WIDE"),
        (json!({"network": "ten"}), "VALIDATION_ERROR"),
        (json!({"reason": "nobody is named"}), "VALIDATION_ERROR"),
        (json!({"playerId": ann, "reason": "x".repeat(1_001)}), "REASON_TOO_LONG"),
    ] {
        ask(post.clone(), "", Some(body)).await.assert_error(400, code, None);
    }
    for last in 0..=255 {
        ask(post.clone(), "", Some(json!({"network": format!("198.51.100.{last}")}))).await;
    }
    let listed = said(&operate(&server, &["ban", "list"]).await);
    assert_eq!(listed.matches("198.51.100.").count(), 256, "the list spans more than one page");
    let network = json!({"network": "192.0.2.0/24"});
    assert_eq!(ask(post, "", Some(network)).await.status, 200);
    let lifted = ask(delete, "?network=192.0.2.0%2F24", None).await.json();
    assert_eq!(lifted["data"]["wasBanned"], true, "{lifted}");
}
