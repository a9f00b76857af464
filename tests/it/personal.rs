//! Tests for exporting and erasing a player's data, with each account store.

use hyper::Method;
use serde_json::{Value, json};

use crate::control::{operate, refused, said};
use crate::harness::{Answer, DEADLINE, Dial, Duel, Http, Server, eventually, guest};
use crate::kept::{Kept, wherever_players_are_kept};
use crate::reports::surrender;

wherever_players_are_kept! {
    a_player_takes_his_data_home_and_deletes_them
    an_operator_does_the_same_by_command
}

async fn data(server: &Server, method: Method, player: &str) -> Answer {
    Http::new(server, method, &format!("/api/v1/players/{player}/data")).send().await
}

/// Waits until the battle's report has its messages, and returns the loser's exported data.
async fn told(server: &Server, duel: &Duel) -> Value {
    let look = async || data(server, Method::GET, &duel.a.id).await.json();
    let is_whole = |data: &Value| {
        let messages = data["battles"][0]["messages"].as_array();
        messages.is_some_and(|it| it.len() > 3) && data["statistics"].is_object()
    };
    eventually("battle with messages", look, is_whole).await
}

async fn history(server: &Server, player: &str) -> Value {
    let path = format!("/api/v1/players/{player}/battles");
    Http::get(server, &path).send().await.json()["data"].clone()
}

async fn a_player_takes_his_data_home_and_deletes_them(kept: Kept) {
    let server = kept.start().await;
    let duel = Duel::started(&server).await;
    surrender(&duel.a, &duel.b).await;
    let ann = duel.a.id.clone();
    let home = told(&server, &duel).await;
    assert_eq!((&home["playerId"], &home["statistics"]["losses"]), (&json!(ann), &json!(1)));
    assert_eq!(home["connections"][0]["address"], "127.0.0.1", "{home}");
    assert_eq!(home["battles"].as_array().map(Vec::len), Some(1));

    let erased = data(&server, Method::DELETE, &ann).await;
    assert_eq!(erased.json()["data"]["battles"], 1, "{erased:?}");
    // After restoring a backup, operators use these log lines to know which players to erase again.
    server.tells(&format!("player {ann} was erased")).await;
    duel.a.client.closed_within(DEADLINE).await;
    data(&server, Method::GET, &ann).await.assert_error(404, "PLAYER_NOT_FOUND", None);
    let refusal = Dial::player(&server, &ann).try_open().await.err();
    assert_eq!(refusal.as_deref(), Some("PLAYER_NOT_FOUND"));
    assert_eq!(history(&server, &ann).await, json!([]));

    // The opponent keeps the battle, but it no longer identifies the erased player.
    let left = history(&server, &duel.b.id).await;
    assert_eq!(left[0]["is_winner"], true, "{left}");
    let id = left[0]["id"].as_str().expect("the battle has an id");
    let report = Http::get(&server, &format!("/api/v1/battles/{id}")).send().await.json();
    assert_eq!(report["battle_messages"], json!([]));
    let name = home["playerName"].as_str().expect("the export has a name");
    let bobs = data(&server, Method::GET, &duel.b.id).await.json();
    for text in [left.to_string(), report.to_string(), bobs.to_string()] {
        assert!(!text.contains(&ann) && text.contains("已注销玩家"), "{text}");
        // Guests created in the same second have the same name.
        assert!(!text.contains(name) || bobs["playerName"] == home["playerName"], "{text}");
    }
    if let Kept::InPostgres(database) = &kept {
        let everywhere = "select string_agg(t.text, ' ') from ( \
            select row_to_json(p)::text as text from players p union all \
            select row_to_json(b)::text from battle_records b union all \
            select row_to_json(s)::text from player_stats s union all \
            select row_to_json(e)::text from player_elo_ratings e) t";
        assert!(!database.sql(everywhere).contains(&ann));
        let nobody = "deleted_player______A";
        let refusal = Dial::player(&server, nobody).try_open().await.err();
        assert_eq!(
            refusal.as_deref(),
            Some("PLAYER_NOT_FOUND"),
            "the placeholder id is not a player"
        );
    }
}

async fn an_operator_does_the_same_by_command(kept: Kept) {
    let server = kept.start().await;
    let duel = Duel::started(&server).await;
    let ann = duel.a.id.clone();
    let folder = tempfile::tempdir().expect("create a temporary directory");
    let file = folder.path().join("ann.json");
    let path = file.to_str().expect("the path is valid UTF-8");
    let command = ["player", "export", &ann, "--output", path];
    said(&operate(&server, &command).await);
    let text = std::fs::read_to_string(&file).expect("the file was written");
    let home: Value = serde_json::from_str(&text).expect("the file is JSON");
    assert_eq!(home["playerId"], json!(ann));
    let again = refused(&operate(&server, &command).await);
    assert!(again.contains("exists"), "an existing file is not overwritten: {again}");

    let asked = refused(&operate(&server, &["player", "erase", &ann]).await);
    assert!(asked.contains("would be erased permanently"), "{asked}");
    assert!(!duel.a.client.is_closed());
    let erased = said(&operate(&server, &["player", "erase", &ann, "--yes"]).await);
    assert!(erased.contains("one battle stays in an opponent's list"), "{erased}");
    server.tells(&format!("player {ann} was erased")).await;
    duel.b.message("BATTLE_END").await;
    let gone = refused(&operate(&server, &["player", "show", &ann]).await);
    assert!(gone.contains("PLAYER_UNKNOWN"), "{gone}");
    assert!(!said(&operate(&server, &["ban", "list"]).await).contains(&ann));
}

#[tokio::test]
async fn nobody_gets_or_deletes_the_data_of_a_guest_who_is_not_connected_from_there() {
    let server = Server::with("TRUST_PROXY", "127.0.0.1").start().await;
    let ann = guest(&server).await;
    let asked = async |method: &Method, from: &str| {
        let path = format!("/api/v1/players/{ann}/data");
        Http::new(&server, method.clone(), &path).header("x-forwarded-for", from).send().await
    };
    let _client = Dial::player(&server, &ann).from([127, 0, 0, 9].into()).open().await;
    // A client is connected shortly before its session is committed.
    let look = async || asked(&Method::GET, "127.0.0.9").await.status;
    eventually("committed session", look, |status| *status == 200).await;
    for method in [Method::GET, Method::DELETE] {
        let stranger = asked(&method, "192.0.2.1").await;
        stranger.assert_error(401, "NOT_CONNECTED_FROM_HERE", None);
        assert_eq!(asked(&method, "127.0.0.9").await.status, 200, "{method}");
    }
}
