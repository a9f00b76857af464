//! Battles as seen by two clients, from the match to `roomClosed` (rows 13 to 20 and 22).

use serde_json::{Value, json};

use crate::harness::battle::messages;
use crate::harness::socket::{Record, events};
use crate::harness::visibility::{assert_no_hidden_data_leaked, assert_same_messages, unknown_pet};
use crate::harness::{Server, TestBattle, TestPlayer, team};

/// Runs each test twice: with no grace period, so that a disconnected player loses as on the Node server, and with a
/// one-minute grace period. Players that stay connected must see no difference.
macro_rules! with_and_without_grace {
    ($($test:ident)*) => {
        mod without_grace {
            $(#[tokio::test]
            async fn $test() {
                super::$test(super::Server::with("DISCONNECT_GRACE_PERIOD_TTL", "0").start().await).await;
            })*
        }
        mod with_grace {
            $(#[tokio::test]
            async fn $test() {
                super::$test(super::Server::with("DISCONNECT_GRACE_PERIOD_TTL", "60").start().await).await;
            })*
        }
    };
}

with_and_without_grace! {
    full_battles_are_consistent_for_both_clients
    state_after_the_match_is_unstarted_with_a_hidden_bench
    pets_without_ids_get_unique_ids
    choice_can_be_replaced_until_the_turn_resolves
    surrender_after_the_opponents_choice_resolves_the_turn
    surrender_ends_the_battle_without_the_opponents_choice
    ended_battle_is_readable_for_a_while_and_then_removed
    same_clients_can_start_a_new_battle_immediately
    bystanders_and_other_sessions_get_no_battle_events
}

/// Waits for `roomClosed`, and asserts that it follows exactly one `BATTLE_END` (row 22).
async fn assert_closed_properly(player: &TestPlayer, room: &str) {
    let closed = player.client.event("roomClosed").await;
    assert_eq!(*closed.arg(), json!({"roomId": room}));
    player.client.settle().await;
    let records = player.client.records();
    let positions: Vec<(usize, &str)> = events(&records)
        .enumerate()
        .filter_map(|(index, event)| match (event.name.as_str(), event.arg()["type"].as_str()) {
            ("battleEvent", Some("BATTLE_END")) => Some((index, "end")),
            ("roomClosed", _) => Some((index, "closed")),
            _ => None,
        })
        .collect();
    let ends = positions.iter().filter(|(_, what)| *what == "end").count();
    assert_eq!(ends, 1, "exactly one BATTLE_END");
    assert_eq!(positions[0].1, "end", "BATTLE_END precedes roomClosed");
}

async fn full_battles_are_consistent_for_both_clients(server: Server) {
    for seed in [1, 2] {
        let battle = TestBattle::started(&server).await;
        let (end_a, end_b) = battle.play(seed, -1, false).await;
        assert_eq!(end_a.data, end_b.data);
        assert_eq!(end_a.data["reason"], "all_pet_fainted");
        let (a, b) = (messages(&battle.a.client), messages(&battle.b.client));
        assert_same_messages(&a, &b);
        assert_no_hidden_data_leaked(&battle.a.id, &battle.b.id, &a);
        assert_no_hidden_data_leaked(&battle.b.id, &battle.a.id, &b);
        for player in [&battle.a, &battle.b] {
            assert_closed_properly(player, &battle.room).await;
        }
        let state = &a.last().expect("the battle has messages").state;
        assert_eq!((&state["status"], &state["currentPhase"]), (&json!("Ended"), &json!("ENDED")));
        let alive =
            |player: usize| state["players"][player]["teamAlives"].as_u64().expect("a count");
        let winner = end_a.data["winner"].as_str();
        assert_eq!(
            winner == Some(battle.a.id.as_str()),
            alive(0) > 0 && alive(1) == 0,
            "{}",
            end_a.raw
        );
        assert_eq!(
            winner == Some(battle.b.id.as_str()),
            alive(1) > 0 && alive(0) == 0,
            "{}",
            end_a.raw
        );
    }
}

async fn state_after_the_match_is_unstarted_with_a_hidden_bench(server: Server) {
    let battle = TestBattle::paired(&server).await;
    for (own, opponent) in [(&battle.a, &battle.b), (&battle.b, &battle.a)] {
        let state = own.state().await;
        let head = (&state["status"], &state["currentPhase"], &state["currentTurn"]);
        assert_eq!(head, (&json!("Unstarted"), &json!("SELECTION_PHASE"), &json!(0)));
        assert!(state.get("sequenceId").is_none(), "omitted before the battle starts");
        let player = |id: &str| {
            state["players"].as_array().unwrap().iter().find(|p| p["id"] == id).unwrap().clone()
        };
        let theirs = player(&opponent.id);
        let team = theirs["team"].as_array().unwrap();
        assert_eq!(
            (&team[0]["isUnknown"], &theirs["rage"], &theirs["maxRage"]),
            (&json!(false), &json!(20), &json!(100))
        );
        assert_eq!(theirs["activePet"], team[0]["id"], "the starting pet is visible");
        for pet in &team[1..] {
            assert_eq!(*pet, unknown_pet(pet["id"].as_str().unwrap()));
        }
        let ours = player(&own.id);
        for (slot, pet) in ours["team"].as_array().unwrap().iter().enumerate() {
            assert_eq!(pet["name"], json!(team::secret_name(slot, &own.id)));
            assert_eq!(pet["currentHp"], pet["maxHp"]);
        }
        assert_eq!(own.available().await, Vec::<Value>::new());
    }
}

async fn pets_without_ids_get_unique_ids(server: Server) {
    let battle = TestBattle::paired(&server).await;
    let state = battle.a.state().await;
    let pets = state["players"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|player| player["team"].as_array().unwrap());
    let ids: std::collections::BTreeSet<&str> =
        pets.map(|pet| pet["id"].as_str().unwrap()).collect();
    assert_eq!(ids.len(), 6, "{ids:?}");
    assert!(ids.iter().all(|id| id.len() == 21));
}

async fn choice_can_be_replaced_until_the_turn_resolves(server: Server) {
    let battle = TestBattle::started(&server).await;
    battle.a.attack().await;
    let switch = battle.a.available_of("switch-pet").await;
    battle.a.submit(&switch).await;
    battle.b.attack().await;
    let switched = battle.b.message("PET_SWITCH").await;
    assert_eq!(
        (&switched.data["player"], &switched.data["toPet"]),
        (&json!(battle.a.id), &switch["pet"])
    );
    battle.b.message("TURN_END").await;
    let used = messages(&battle.b.client).into_iter().filter(|m| m.kind == "SKILL_USE").count();
    assert!(used <= 1, "only B used a skill");
}

async fn surrender_after_the_opponents_choice_resolves_the_turn(server: Server) {
    let battle = TestBattle::started(&server).await;
    battle.b.attack().await;
    battle.a.submit(&battle.a.surrender()).await;
    for player in [&battle.a, &battle.b] {
        let end = player.message("BATTLE_END").await;
        assert_eq!(end.data, json!({"winner": battle.b.id, "reason": "surrender"}));
        let kinds: Vec<String> = messages(&player.client).into_iter().map(|m| m.kind).collect();
        assert_eq!(
            kinds[kinds.len() - 2..],
            ["TURN_START", "BATTLE_END"],
            "no TURN_END, no action"
        );
        assert_closed_properly(player, &battle.room).await;
    }
}

async fn surrender_ends_the_battle_without_the_opponents_choice(server: Server) {
    let battle = TestBattle::started(&server).await;
    battle.b.submit(&battle.b.surrender()).await;
    let (_, details) =
        battle.a.client.rejected("submitPlayerSelection", &[battle.a.surrender()]).await;
    assert_eq!(details, "INVALID_SELECTION", "the first surrender decides");
    for player in [&battle.a, &battle.b] {
        let end = player.message("BATTLE_END").await;
        assert_eq!(end.data, json!({"winner": battle.a.id, "reason": "surrender"}));
        assert!(messages(&player.client).iter().all(|m| m.kind != "TURN_START"));
        assert_closed_properly(player, &battle.room).await;
    }
}

async fn ended_battle_is_readable_for_a_while_and_then_removed(server: Server) {
    let battle = TestBattle::started(&server).await;
    battle.a.submit(&battle.a.surrender()).await;
    battle.a.client.event("roomClosed").await;
    let state = battle.a.state().await;
    assert_eq!(state["status"], "Ended", "readable after a normal end");
    let late =
        async || battle.a.client.rejected("submitPlayerSelection", &[battle.a.surrender()]).await;
    let too_late = ("BATTLE_ACTION_ERROR".to_owned(), "INVALID_SELECTION".to_owned());
    assert_eq!(late().await, too_late);
    let gone = crate::harness::eventually(
        "removal of the room",
        || battle.a.client.request("getState", &[]),
        |ack| ack["status"] == "ERROR",
    );
    let gone = gone.await;
    assert_eq!(
        (&gone["code"], &gone["details"]),
        (&json!("GET_STATE_ERROR"), &json!("BATTLE_NOT_FOUND"))
    );
    assert_eq!(late().await, too_late, "a client may still be displaying the end of the battle");
    assert_eq!(battle.a.client.ok("getServerState", &[]).await["rooms"], 0);
}

async fn same_clients_can_start_a_new_battle_immediately(server: Server) {
    let battle = TestBattle::started(&server).await;
    battle.a.submit(&battle.a.surrender()).await;
    for player in [&battle.a, &battle.b] {
        player.message("BATTLE_END").await;
        player.client.event("roomClosed").await;
    }
    battle.a.join().await;
    battle.b.join().await;
    let second = battle
        .a
        .client
        .event_where("matchSuccess", |found| found.arg()["data"]["roomId"] != json!(battle.room))
        .await;
    // The new battle takes precedence, although the old one is still readable.
    for player in [&battle.a, &battle.b] {
        player
            .client
            .event_where("matchSuccess", |found| {
                found.arg() != &Value::Null
                    && found.arg()["data"]["roomId"] == second.arg()["data"]["roomId"]
            })
            .await;
        assert_eq!(player.state().await["status"], "Unstarted");
    }
    // No `roomClosed` may arrive between the second match and its end, because the client would close the new battle.
    battle.a.client.settle().await;
    let records = battle.a.client.records();
    let last_match =
        records.iter().rposition(|r| matches!(r, Record::Event(e) if e.name == "matchSuccess"));
    let last_closed =
        records.iter().rposition(|r| matches!(r, Record::Event(e) if e.name == "roomClosed"));
    assert!(last_closed < last_match, "a late roomClosed would close the client's next battle");
}

#[tokio::test]
async fn repeated_surrender_does_not_lose_the_next_battle() {
    let server = Server::start().await;
    let TestBattle { a, room, b: _b } = TestBattle::started(&server).await;
    let next = TestPlayer::new(&server, 2).await;
    a.join().await;
    next.join().await;
    a.submit(&a.surrender()).await;
    // As if the second click had been on its way while the waiting ticket was matched.
    assert_eq!(
        a.client.rejected("submitPlayerSelection", &[a.surrender()]).await.1,
        "INVALID_SELECTION"
    );
    assert_ne!(next.matched().await, room);
    assert_eq!(next.state().await["status"], "Unstarted");
    a.client.ok("ready", &[]).await;
    a.submit(&a.surrender()).await;
    next.client.event("roomClosed").await;
}

async fn bystanders_and_other_sessions_get_no_battle_events(server: Server) {
    let bystander = TestPlayer::new(&server, 2).await;
    let battle = TestBattle::started(&server).await;
    let tab = crate::harness::ClientBuilder::player(&server, &battle.a.id)
        .session("second-tab")
        .open()
        .await;
    battle.attack_once(-1).await;
    for client in [&bystander.client, &tab] {
        client.settle().await;
        assert!(
            client.events("battleEvent").is_empty() && client.events("matchSuccess").is_empty()
        );
        assert_eq!(client.rejected("getState", &[]).await.1, "BATTLE_NOT_FOUND");
        assert_eq!(client.ok("getAvailableSelection", &[]).await, json!([]));
        assert_eq!(client.ok("isTimerEnabled", &[]).await, json!(false));
    }
}
