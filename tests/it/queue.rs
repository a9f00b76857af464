//! Tests for the matchmaking queue: validation, pairing and ordering (rows 9, 11, 12).

use serde_json::{Value, json};

use crate::harness::socket::Record;
use crate::harness::{
    Client, ClientBuilder, Server, TestBattle, TestPlayer, connected_guest, eventually, guest, team,
};

async fn queue_length(client: &Client) -> u64 {
    client.ok("getServerState", &[]).await["matchmakingQueue"]
        .as_u64()
        .expect("the queue length is a number")
}

#[tokio::test]
async fn queued_ack_arrives_before_match_success() {
    let server = Server::start().await;
    let battle = TestBattle::paired(&server).await;
    for player in [&battle.a, &battle.b] {
        let records = player.client.records();
        let ack = records
            .iter()
            .position(|r| matches!(r, Record::Ack { id: 0, .. }))
            .expect("the join was the first request");
        let found =
            records.iter().position(|r| matches!(r, Record::Event(e) if e.name == "matchSuccess"));
        assert!(ack < found.expect("both were matched"), "QUEUED comes first");
    }
}

#[tokio::test]
async fn both_players_get_one_match_with_same_room_and_opponent_name() {
    let server = Server::start().await;
    let battle = TestBattle::paired(&server).await;
    assert_eq!(battle.room.len(), 21);
    for (own, other) in [(&battle.a, &battle.b), (&battle.b, &battle.a)] {
        own.client.settle().await;
        let found = own.client.events("matchSuccess");
        assert_eq!(found.len(), 1);
        let path = format!("/api/v1/auth/check-player/{}", other.id);
        let name =
            crate::harness::Http::get(&server, &path).send().await.json()["data"]["playerName"]
                .clone();
        let expected = json!({"status": "SUCCESS", "data": {"roomId": battle.room, "opponent": {"id": other.id, "name": name}}});
        assert_eq!(*found[0].arg(), expected);
    }
    let state = battle.a.client.ok("getServerState", &[]).await;
    assert_eq!((&state["matchmakingQueue"], &state["rooms"]), (&json!(0), &json!(1)), "{state}");
}

#[tokio::test]
async fn older_ticket_becomes_player_a() {
    let server = Server::start().await;
    let battle = TestBattle::paired(&server).await;
    for player in [&battle.a, &battle.b] {
        let players = player.state().await["players"].clone();
        assert_eq!(
            (&players[0]["id"], &players[1]["id"]),
            (&json!(battle.a.id), &json!(battle.b.id))
        );
    }
}

#[tokio::test]
async fn sessions_of_one_player_are_never_paired() {
    let server = Server::start().await;
    let id = guest(&server).await;
    let one = ClientBuilder::player(&server, &id).session("one").open().await;
    let two = ClientBuilder::player(&server, &id).session("two").open().await;
    let team = team::player_schema(0, &id);
    for tab in [&one, &two] {
        assert_eq!(
            tab.ok("joinMatchmaking", std::slice::from_ref(&team)).await,
            json!({"status": "QUEUED"})
        );
    }
    assert_eq!(queue_length(&one).await, 2, "both sessions are queued");

    // Another player is matched with the older session, and a third player with the other one.
    let other = TestPlayer::new(&server, 1).await;
    other.join().await;
    let room = other.matched().await;
    let found = one.event("matchSuccess").await;
    assert_eq!(found.arg()["data"]["roomId"], json!(room));
    assert_eq!(found.arg()["data"]["opponent"]["id"], json!(other.id));
    assert_eq!(queue_length(&two).await, 1);
    assert!(two.events("matchSuccess").is_empty());
    let fourth = TestPlayer::new(&server, 2).await;
    fourth.join().await;
    let second = fourth.matched().await;
    assert_eq!(two.event("matchSuccess").await.arg()["data"]["roomId"], json!(second));
    assert_ne!(room, second);
}

#[tokio::test]
async fn rejoining_moves_ticket_to_end_without_duplicating_it() {
    let server = Server::start().await;
    let id = guest(&server).await;
    let one = ClientBuilder::player(&server, &id).session("one").open().await;
    let two = ClientBuilder::player(&server, &id).session("two").open().await;
    let team = team::player_schema(0, &id);
    for tab in [&one, &two, &one] {
        tab.ok("joinMatchmaking", std::slice::from_ref(&team)).await;
    }
    assert_eq!(queue_length(&one).await, 2);
    let other = TestPlayer::new(&server, 1).await;
    other.join().await;
    let room = other.matched().await;
    assert_eq!(
        two.event("matchSuccess").await.arg()["data"]["roomId"],
        json!(room),
        "the second session now has the older ticket"
    );
    one.settle().await;
    assert!(one.events("matchSuccess").is_empty());
}

#[tokio::test]
async fn cancel_is_idempotent_and_prevents_pairing() {
    let server = Server::start().await;
    let a = TestPlayer::new(&server, 0).await;
    let cancelled = json!({"status": "CANCELED"});
    assert_eq!(a.client.ok("cancelMatchmaking", &[]).await, cancelled, "succeeds when not queued");
    a.join().await;
    assert_eq!(queue_length(&a.client).await, 1);
    for _ in 0..2 {
        assert_eq!(a.client.ok("cancelMatchmaking", &[]).await, cancelled);
    }
    assert_eq!(queue_length(&a.client).await, 0);

    let battle = TestBattle::paired(&server).await;
    a.client.settle().await;
    assert!(
        a.client.events("matchSuccess").is_empty(),
        "the two others were paired: room {}",
        battle.room
    );
    assert_eq!(
        battle.a.client.ok("cancelMatchmaking", &[]).await,
        cancelled,
        "cancelling after a match is not an error"
    );
    assert_eq!(battle.a.state().await["status"], "Unstarted", "the room still exists");
}

#[tokio::test]
async fn disconnect_removes_ticket_of_client_without_session_id() {
    let server = Server::start().await;
    let id = guest(&server).await;
    let leaver = ClientBuilder::player(&server, &id).open().await;
    leaver.ok("joinMatchmaking", &[team::player_schema(0, &id)]).await;
    let (_, watcher) = connected_guest(&server).await;
    assert_eq!(queue_length(&watcher).await, 1);
    leaver.leave().await;
    eventually("empty queue", || queue_length(&watcher), |count| *count == 0).await;
    let back = ClientBuilder::player(&server, &id).open().await;
    assert_eq!(queue_length(&back).await, 0);
    let battle = TestBattle::paired(&server).await;
    assert_eq!(battle.a.state().await["players"][0]["id"], json!(battle.a.id));
}

#[tokio::test]
async fn disconnect_suspends_ticket_until_its_session_reconnects() {
    let server = Server::start().await;
    let TestPlayer { id, session, team, client } = TestPlayer::new(&server, 0).await;
    client.ok("joinMatchmaking", &[team]).await;
    let (_, watcher) = connected_guest(&server).await;
    client.leave().await;
    eventually("empty queue", || queue_length(&watcher), |count| *count == 0).await;
    let other = TestPlayer::new(&server, 1).await;
    other.join().await;
    assert_eq!(queue_length(&other.client).await, 1, "a suspended ticket is not paired");
    let back = ClientBuilder::player(&server, &id).session(&session).open().await;
    let room = other.matched().await;
    assert_eq!(back.event("matchSuccess").await.arg()["data"]["roomId"], json!(room));
    assert_eq!(back.event("battleReconnect").await.arg()["roomId"], json!(room));
    assert_eq!(other.state().await["players"][0]["id"], json!(id), "the ticket kept its position");
}

#[tokio::test]
async fn twenty_concurrent_joins_make_ten_distinct_pairs() {
    let server = Server::start().await;
    let players =
        futures::future::join_all((0..20).map(|number| TestPlayer::new(&server, number))).await;
    futures::future::join_all(players.iter().map(TestPlayer::join)).await;
    let rooms = futures::future::join_all(players.iter().map(TestPlayer::matched)).await;
    let mut seats: std::collections::BTreeMap<&String, Vec<&String>> =
        std::collections::BTreeMap::new();
    for (room, player) in rooms.iter().zip(&players) {
        seats.entry(room).or_default().push(&player.id);
    }
    assert_eq!(seats.len(), 10, "{seats:?}");
    assert!(
        seats.values().all(|players| players.len() == 2 && players[0] != players[1]),
        "{seats:?}"
    );
    assert_eq!(queue_length(&players[0].client).await, 0);
    for player in &players {
        assert_eq!(player.client.events("matchSuccess").len(), 1);
    }
}

#[tokio::test]
async fn all_test_teams_are_valid() {
    let server = Server::start().await;
    assert!(team::count() >= 3);
    for number in 0..team::count() {
        let player = TestPlayer::new(&server, number).await;
        player.join().await;
        player.client.ok("cancelMatchmaking", &[]).await;
    }
}

#[tokio::test]
async fn wrapped_team_from_newer_client_is_accepted() {
    let server = Server::start().await;
    let (a, b) = (TestPlayer::new(&server, 0).await, TestPlayer::new(&server, 1).await);
    let wrapped = json!({"playerSchema": a.team, "ruleSetId": "standard"});
    assert_eq!(a.client.ok("joinMatchmaking", &[wrapped]).await, json!({"status": "QUEUED"}));
    let wrapped = json!({"playerSchema": b.team});
    b.client.ok("joinMatchmaking", &[wrapped]).await;
    assert_eq!(a.matched().await, b.matched().await);
}

/// Returns variants of a valid team with one error each, and the text that the rejection's details must contain.
fn invalid_teams(valid: &Value) -> Vec<(Value, &'static str)> {
    let with = |path: &str, value: Value| {
        let mut team = valid.clone();
        *team.pointer_mut(path).unwrap_or_else(|| panic!("{path} is in the team")) = value;
        team
    };
    let without = |path: &str, key: &str| {
        let mut team = valid.clone();
        team.pointer_mut(path)
            .and_then(Value::as_object_mut)
            .expect("an object")
            .remove(key)
            .expect("the key exists");
        team
    };
    let pet = valid["team"][0].clone();
    let excessive_evs = json!({"hp": 255, "atk": 255, "def": 1, "spa": 0, "spd": 0, "spe": 0});
    vec![
        (without("", "name"), "Required"),
        (without("", "team"), "Required"),
        (without("/team/0", "species"), "Required"),
        (without("/team/0", "nature"), "Required"),
        (without("/team/0/ivs", "spe"), "Required"),
        (with("/name", json!("")), "String must contain at least 1 character(s)"),
        (with("/team", json!([])), "Array must contain at least 1 element(s)"),
        (with("/team", json!(vec![pet; 7])), "Array must contain at most 6 element(s)"),
        (
            with(
                "/team/0/skills",
                json!(["skill_a", "skill_b", "skill_c", "skill_d", "skill_e", "skill_f"]),
            ),
            "at most 5",
        ),
        (with("/team/0/evs/hp", json!(256)), "Number must be less than or equal to 255"),
        (with("/team/0/evs/hp", json!(-1)), "Number must be greater than or equal to 0"),
        (with("/team/0/ivs/hp", json!(1.5)), "Expected integer, received float"),
        (with("/team/0/evs", excessive_evs), "学习力总和不能超过510"),
        (with("/team/0/species", json!("dilan")), "Invalid"),
        (with("/id", json!("short")), "Invalid"),
        (with("/team/0/level", json!(0)), "Number must be"),
        (with("/team/0/level", json!(101)), "Number must be"),
        (with("/team/0/nature", json!("Angry")), ""),
    ]
}

#[tokio::test]
async fn invalid_team_is_rejected_with_specific_error() {
    let server = Server::start().await;
    let player = TestPlayer::new(&server, 0).await;
    for (team, text) in invalid_teams(&player.team) {
        let (code, details) =
            player.client.rejected("joinMatchmaking", std::slice::from_ref(&team)).await;
        assert_eq!(code, "VALIDATION_ERROR", "{team}");
        assert!(
            details.starts_with("Invalid player data: ") && details.contains(text),
            "{details:?} for {team}"
        );
    }
    player.join().await;
}

#[tokio::test]
async fn team_with_wrong_player_or_unknown_ids_is_rejected() {
    let server = Server::start().await;
    let player = TestPlayer::new(&server, 0).await;
    let rejection = async |team: Value| player.client.rejected("joinMatchmaking", &[team]).await;
    let mut foreign = player.team.clone();
    foreign["id"] = json!("AAAAAAAAAAAAAAAAAAAAA");
    assert_eq!(rejection(foreign).await, ("VALIDATION_ERROR".into(), "PLAYER_ID_MISMATCH".into()));
    for (path, value) in [
        ("/team/0/species", json!("pet_that_nobody_has_seen")),
        ("/team/0/skills", json!(["skill_that_nobody_knows"])),
        ("/team/0/ability", json!("mark_that_nobody_bears")),
        ("/team/0/emblem", json!("mark_that_nobody_bears")),
    ] {
        let mut team = player.team.clone();
        match team.pointer_mut(path) {
            Some(field) => *field = value,
            None => {
                team["team"][0][path.rsplit('/').next().expect("the path has a last segment")] =
                    value;
            }
        }
        assert_eq!(
            rejection(team).await,
            ("VALIDATION_ERROR".into(), "Failed to validate player data".into()),
            "{path}"
        );
    }
    assert_eq!(queue_length(&player.client).await, 0);
}
