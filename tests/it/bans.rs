//! Bans take effect on every node immediately, and stay in effect during outages.

use std::net::Ipv4Addr;

use serde_json::{Value, json};

use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::control::{failure_output, run_cli, success_output};
use crate::email::register;
use crate::harness::cluster::TestCluster;
use crate::harness::jwt::{self, SECRET};
use crate::harness::process::Options;
use crate::harness::relay::SmtpRelay;
use crate::harness::{
    ClientBuilder, DEADLINE, Http, HttpResponse, Server, TestBattle, TestPlayer, eventually, guest,
};

const ADMIN: &str = "admin@game.example";

for_each_account_storage! {
    banned_player_forfeits_the_battle_and_is_rejected
}

/// Returns the error with which a connection attempt is rejected.
async fn rejection(builder: ClientBuilder) -> String {
    builder.try_open().await.err().unwrap_or_else(|| "accepted".to_owned())
}

async fn rename(server: &Server, player: &str) -> HttpResponse {
    let body = json!({"playerId": player, "name": "Ann"});
    Http::put(server, "/api/v1/auth/update-player-name").json(&body).send().await
}

async fn banned_player_forfeits_the_battle_and_is_rejected(storage: AccountStorage) {
    let server = storage.start().await;
    let battle = TestBattle::started(&server).await;
    let ann = battle.a.id.clone();
    let command = ["ban", "player", &ann, "--for", "7d", "--reason", "a bot\u{7}\nis free"];
    let banned = success_output(&run_cli(&server, &command).await);
    assert!(banned.contains("is banned for 7 days; one connection was closed"), "{banned}");
    battle.a.client.closed_within(DEADLINE).await;
    battle.b.message("BATTLE_END").await;

    assert_eq!(rejection(ClientBuilder::player(&server, &ann)).await, "BANNED");
    let reply = rename(&server, &ann).await;
    reply.assert_error(403, "BANNED", None);
    assert!(
        reply.json()["message"].as_str().is_some_and(|text| text.contains("a bot")),
        "{reply:?}"
    );
    let shown = success_output(&run_cli(&server, &["player", "show", &ann]).await);
    assert!(shown.contains("is banned until") && shown.contains("a bot"), "{shown}");
    assert!(shown.lines().all(|line| line != "is free"), "a reason is shown on one line: {shown}");
    let list = success_output(&run_cli(&server, &["ban", "list"]).await);
    assert!(list.contains(&ann) && !list.contains('\u{7}'), "{list}");

    success_output(&run_cli(&server, &["ban", "lift-player", &ann]).await);
    assert_eq!(rename(&server, &ann).await.status, 200);
    ClientBuilder::player(&server, &ann).open().await;
    let again = failure_output(&run_cli(&server, &["ban", "lift-player", &ann]).await);
    assert!(again.contains("NOT_BANNED"), "{again}");
}

#[tokio::test]
async fn ban_applies_on_every_node_even_without_a_majority() {
    let mut cluster = TestCluster::start().await;
    let ann = TestPlayer::new(&cluster.nodes[0], 0).await;
    let bob = TestPlayer::new(&cluster.nodes[1], 1).await;
    let banned = success_output(&run_cli(&cluster.nodes[2], &["ban", "player", &ann.id]).await);
    assert!(banned.contains("until the ban is lifted"), "{banned}");
    ann.client.closed_within(DEADLINE).await;
    assert!(!bob.client.is_closed());
    for node in &cluster.nodes {
        let try_connect = async || rejection(ClientBuilder::player(node, &ann.id)).await;
        eventually("a rejection", try_connect, |reply| reply == "BANNED").await;
    }
    cluster.nodes[0].kill9();
    cluster.nodes[1].kill9();
    let try_connect = async || rejection(ClientBuilder::player(&cluster.nodes[2], &ann.id)).await;
    eventually("a rejection without a majority", try_connect, |reply| reply == "BANNED").await;
    cluster.nodes[2].kill9();
    for node in &mut cluster.nodes {
        node.start_again();
    }
    for node in &mut cluster.nodes {
        node.until_ready().await;
    }
    assert_eq!(rejection(ClientBuilder::player(&cluster.nodes[0], &ann.id)).await, "BANNED");
}

#[tokio::test]
async fn network_ban_rejects_only_addresses_in_the_network() {
    let server = Server::with("TRUST_PROXY", "127.0.0.1").start().await;
    let (ann, bob) = (guest(&server).await, guest(&server).await);
    let from = |player: &str, last_octet| {
        ClientBuilder::player(&server, player).from(Ipv4Addr::new(127, 0, 7, last_octet))
    };
    let (inside, outside) = (from(&ann, 9).open().await, from(&bob, 200).open().await);
    let banned = run_cli(&server, &["ban", "network", "127.0.7.0/25", "--reason", "bots"]).await;
    assert!(success_output(&banned).contains("127.0.7.0/25 is banned"));
    inside.closed_within(DEADLINE).await;
    assert!(!outside.is_closed());
    assert_eq!(rejection(from(&bob, 127)).await, "BANNED");
    from(&ann, 128).open().await;

    let create_guest_from = |client: &str| {
        let request = Http::post(&server, "/api/v1/auth/create-guest");
        request.header("x-forwarded-for", client).send()
    };
    create_guest_from("127.0.7.1").await.assert_error(403, "BANNED", None);
    assert_eq!(create_guest_from("127.0.7.129").await.status, 200);
    for (network, code) in [
        ("10.0.0.0/7", "NETWORK_TOO_WIDE"),
        ("::/15", "NETWORK_TOO_WIDE"),
        ("10.0.0/8", "VALIDATION_ERROR"),
    ] {
        let reply = failure_output(&run_cli(&server, &["ban", "network", network]).await);
        assert!(reply.contains(code), "{network}: {reply}");
    }
    success_output(&run_cli(&server, &["ban", "lift-network", "127.0.7.99/25"]).await);
    assert_eq!(create_guest_from("127.0.7.1").await.status, 200);
}

#[tokio::test]
async fn network_ban_closes_a_socket_despite_a_newer_one_from_elsewhere() {
    let server = Server::start().await;
    let ann = guest(&server).await;
    let from = async |last_octet| {
        let builder = ClientBuilder::player(&server, &ann).session("one-for-both");
        let client = builder.from(Ipv4Addr::new(127, 0, 7, last_octet)).open().await;
        client.settle().await;
        client
    };
    let (inside, _outside) = (from(9).await, from(200).await);
    success_output(&run_cli(&server, &["ban", "network", "127.0.7.0/25"]).await);
    inside.closed_within(DEADLINE).await;
    from(200).await;
}

#[tokio::test]
async fn admins_can_ban_over_rest_and_temporary_bans_expire() {
    let relay = SmtpRelay::start().await;
    let options = relay.configure(Options::default()).env("JWT_SECRET", SECRET);
    let server =
        options.env("PLAYER_EVENTS_PER_SECOND", "0").env("ADMIN_EMAILS", ADMIN).start().await;
    let (admin, _) = register(&server, &relay, ADMIN).await;
    let ann = guest(&server).await;
    let request_bans = async |method: hyper::Method, query: &str, body: Option<Value>| {
        let request = Http::new(&server, method, &format!("/api/v1/bans{query}"));
        let token = format!("Bearer {}", jwt::access(&admin, "token-of-the-admin---"));
        let request = request.header("authorization", &token);
        let request = if let Some(body) = body { request.json(&body) } else { request };
        request.send().await
    };
    let (get, post, delete) = (hyper::Method::GET, hyper::Method::POST, hyper::Method::DELETE);
    let banned = request_bans(post.clone(), "", Some(json!({"playerId": ann, "seconds": 3}))).await;
    assert_eq!(banned.json()["data"]["endedSessions"], 0, "{banned:?}");
    assert_eq!(rejection(ClientBuilder::player(&server, &ann)).await, "BANNED");
    let list = request_bans(get.clone(), "", None).await.json();
    assert_eq!(list["data"]["bans"][0]["playerId"], json!(ann), "{list}");
    assert_eq!(list["data"]["bans"][0]["by"], json!(format!("admin {admin}")));
    let try_connect = async || rejection(ClientBuilder::player(&server, &ann)).await;
    eventually("the ban to expire", try_connect, |reply| reply == "accepted").await;
    assert_eq!(request_bans(get, "", None).await.json()["data"]["bans"], json!([]));

    for (body, code) in [
        (json!({"playerId": admin}), "CANNOT_BAN_YOURSELF"),
        (json!({"network": "127.0.0.0/8"}), "CANNOT_BAN_YOURSELF"),
        (json!({"network": "10.0.0.0/4"}), "NETWORK_TOO_WIDE"),
        (json!({"network": "ten"}), "VALIDATION_ERROR"),
        (json!({"reason": "nobody is named"}), "VALIDATION_ERROR"),
        (json!({"playerId": ann, "reason": "x".repeat(1_001)}), "REASON_TOO_LONG"),
    ] {
        request_bans(post.clone(), "", Some(body)).await.assert_error(400, code, None);
    }
    for last_octet in 0..=255 {
        request_bans(
            post.clone(),
            "",
            Some(json!({"network": format!("198.51.100.{last_octet}")})),
        )
        .await;
    }
    let listed = success_output(&run_cli(&server, &["ban", "list"]).await);
    assert_eq!(listed.matches("198.51.100.").count(), 256, "the list spans more than one page");
    let network = json!({"network": "192.0.2.0/24", "reason": "bots"});
    let first = request_bans(post.clone(), "", Some(network)).await.json();
    assert_eq!(first["data"], json!({"endedSessions": 0, "shortenedBan": null}));
    let shorter = json!({"network": "192.0.2.0/24", "seconds": 3_600});
    let second = request_bans(post, "", Some(shorter)).await.json();
    assert_eq!(second["data"]["shortenedBan"]["reason"], "bots", "{second}");
    let lifted = request_bans(delete, "?network=192.0.2.0%2F24", None).await.json();
    assert_eq!(lifted["data"]["wasBanned"], true, "{lifted}");
}
