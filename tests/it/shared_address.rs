//! With default settings, hundreds of players behind one IP address are served, and one abuser among them is stopped.

use serde_json::json;

use crate::harness::process::Options;
use crate::harness::{
    ClientBuilder, Http, HttpResponse, Server, connected_guest, guest, raise_open_files,
};

const PLAYERS: usize = 300;
const GUESTS_PER_MINUTE: u32 = 600;
const LOOKUPS_PER_MINUTE: u32 = 600;
const PLAYER_AUTH_PER_MINUTE: u32 = 50;
const PLAYER_EMAIL_PER_MINUTE: u32 = 20;
const EMAIL_LOOKUPS_PER_MINUTE: u32 = 20;
const PLAYER_CODES_PER_HOUR: u32 = 20;
const PLAYER_GUESSES_MAX: u32 = 30;

/// A standalone node with the defaults of `serverv2 run`, which logs its emails.
fn production() -> Options {
    let options = Options::default().production().env("EMAIL_PROVIDER", "console");
    options.env("CLUSTER_ENABLED", "false").env("BIND_HOST", "127.0.0.1")
}

fn rename(server: &Server, player: &str) -> Http {
    let body = json!({"playerId": player, "name": "Ann"});
    Http::put(server, "/api/v1/auth/update-player-name").json(&body)
}

fn look_up(server: &Server, player: &str) -> Http {
    Http::get(server, &format!("/api/v1/auth/check-player/{player}"))
}

fn send_code(server: &Server, player: &str, number: usize) -> Http {
    let email = format!("player{number}@game.example");
    let body = json!({"email": email, "playerId": player, "purpose": "bind"});
    Http::post(server, "/api/v1/email/send-verification-code").json(&body)
}

fn assert_limited(response: &HttpResponse) {
    response.assert_error(429, "RATE_LIMIT_EXCEEDED", None);
    assert!(response.json()["retryAfter"].is_u64(), "{response:?}");
}

/// Asserts that `max` requests are accepted and the next is rejected.
async fn assert_limit(max: u32, request: impl Fn(usize) -> Http) {
    let max = max as usize;
    let responses = futures::future::join_all((0..max).map(|number| request(number).send())).await;
    let rejected = responses.iter().find(|response| response.status == 429);
    assert!(rejected.is_none(), "{rejected:?}");
    assert_limited(&request(max).send().await);
}

#[tokio::test]
async fn three_hundred_players_arrive_mistype_and_find_a_room() {
    raise_open_files();
    let server = production().start().await;
    let (_, host) = connected_guest(&server).await;
    let room = host.ok("createPrivateRoom", &[json!({"config": {}})]).await;
    let arrive = async |number: usize| {
        let id = guest(&server).await;
        for request in [
            look_up(&server, &id),
            rename(&server, &id),
            look_up(&server, &id),
            send_code(&server, &id, number),
        ] {
            let response = request.send().await;
            assert_eq!(response.status, 200, "player {number}: {response:?}");
        }
        assert_ne!(Http::get(&server, "/api/v1/cluster/assign").send().await.status, 429);
        let client = ClientBuilder::player(&server, &id).open().await;
        for typo in 0..2 {
            let code = json!({"roomCode": format!("{typo}{number:05}")});
            assert_eq!(client.rejected("joinPrivateRoom", &[code]).await.0, "ROOM_NOT_FOUND");
        }
        client.ok("getPrivateRoomInfo", std::slice::from_ref(&room)).await;
    };
    futures::future::join_all((0..PLAYERS).map(arrive)).await;
}

#[tokio::test]
async fn player_over_a_limit_does_not_lock_out_others_at_the_address() {
    raise_open_files();
    let server = production().start().await;
    let (eve, ann) = (guest(&server).await, guest(&server).await);
    assert_limit(PLAYER_AUTH_PER_MINUTE, |_| rename(&server, &eve)).await;
    assert_limit(LOOKUPS_PER_MINUTE, |_| look_up(&server, &eve)).await;
    let unbind =
        |_: usize| Http::post(&server, "/api/v1/email/unbind").json(&json!({"playerId": eve}));
    assert_limit(PLAYER_EMAIL_PER_MINUTE, unbind).await;
    for request in [rename(&server, &ann), look_up(&server, &ann), send_code(&server, &ann, 0)] {
        assert_eq!(request.send().await.status, 200);
    }
}

#[tokio::test]
async fn guest_flood_does_not_lock_out_existing_players() {
    raise_open_files();
    let server = production().start().await;
    let ann = guest(&server).await;
    let create = |_: usize| Http::post(&server, "/api/v1/auth/create-guest");
    assert_limit(GUESTS_PER_MINUTE - 1, create).await;
    // This is more than the address's limit for `/auth`.
    for number in 0..3_000 {
        create(number).send().await;
    }
    assert_eq!(look_up(&server, &ann).send().await.status, 200);
}

#[tokio::test]
async fn email_addresses_cannot_be_probed_quickly() {
    let server = production().start().await;
    let probe =
        |number| Http::get(&server, &format!("/api/v1/email/check-binding?email={number}@x.co"));
    assert_limit(EMAIL_LOOKUPS_PER_MINUTE, probe).await;
}

#[tokio::test]
async fn verification_codes_are_limited_per_player() {
    let server = Server::start().await;
    let (eve, ann) = (guest(&server).await, guest(&server).await);
    assert_limit(PLAYER_CODES_PER_HOUR, |number| send_code(&server, &eve, number)).await;
    assert_eq!(send_code(&server, &ann, 99).send().await.status, 200);
}

#[tokio::test]
async fn client_at_another_address_cannot_use_up_a_players_requests() {
    let server = production().env("TRUST_PROXY", "127.0.0.1").start().await;
    let ann = guest(&server).await;
    let from = |address: &str| rename(&server, &ann).header("x-forwarded-for", address);
    assert_limit(PLAYER_AUTH_PER_MINUTE, |number| from(&format!("2001:db8::{number:x}"))).await;
    assert_eq!(from("2001:db8:0:1::1").send().await.status, 200, "another /64 network");
}

#[tokio::test]
async fn explicit_limit_counts_every_request_of_the_address() {
    let max = 2 * PLAYER_AUTH_PER_MINUTE;
    let server = production().env("RATE_LIMIT_AUTH", &max.to_string()).start().await;
    let (ann, bob) = (guest(&server).await, guest(&server).await);
    assert_limit(max - 2, |_| rename(&server, &ann)).await;
    assert_limited(&rename(&server, &bob).send().await);
}

#[tokio::test]
async fn guessing_room_codes_blocks_only_the_guessing_player() {
    let server = Server::start().await;
    let (_, host) = connected_guest(&server).await;
    let room = [host.ok("createPrivateRoom", &[json!({"config": {}})]).await];
    let ((_, eve), (_, ann)) = (connected_guest(&server).await, connected_guest(&server).await);
    for number in 0..PLAYER_GUESSES_MAX {
        let code = json!({"roomCode": format!("{number:06}")});
        assert_eq!(eve.rejected("joinPrivateRoom", &[code]).await.0, "ROOM_NOT_FOUND");
    }
    for payload in [room[0].clone(), json!({"roomCode": "111111"})] {
        assert_eq!(eve.rejected("joinPrivateRoom", &[payload]).await.0, "RATE_LIMIT_EXCEEDED");
    }
    ann.ok("joinPrivateRoom", &room).await;
}

#[tokio::test]
async fn room_is_joined_with_a_code_from_a_full_width_input_method() {
    let server = Server::start().await;
    let ((_, host), (_, ann)) = (connected_guest(&server).await, connected_guest(&server).await);
    let room = host.ok("createPrivateRoom", &[json!({"config": {}})]).await;
    let code = room["roomCode"].as_str().expect("a room has a code").to_lowercase();
    let wide: String = code.chars().filter_map(|c| char::from_u32(u32::from(c) + 0xfee0)).collect();
    let typed = [json!({"roomCode": format!("「{wide}」\u{3000}")})];
    ann.ok("joinPrivateRoom", &typed).await;
    assert_eq!(ann.ok("getPrivateRoomInfo", &typed).await["config"]["roomCode"], room["roomCode"]);
}
