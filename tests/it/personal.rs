//! Tests for exporting and erasing a player's data, with each account store.

pub(crate) mod erasure;

use hyper::Method;
use serde_json::{Value, json};

use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::control::{failure_output, run_cli, success_output};
use crate::harness::{
    ClientBuilder, DEADLINE, Http, HttpResponse, Server, TestBattle, eventually, guest,
};
use crate::reports::surrender;
use crate::tokens::request_with_token;

for_each_account_storage! {
    player_exports_and_erases_own_data
    operator_exports_and_erases_player_by_command
}

/// Protects a guest, and returns their access token.
async fn claim(server: &Server, player: &str) -> String {
    let request = Http::post(server, "/api/v1/auth/claim-guest").json(&json!({"playerId": player}));
    let claimed = request.send().await.json();
    let token = claimed["data"]["auth"]["accessToken"].as_str();
    token.unwrap_or_else(|| panic!("no token in {claimed}")).to_owned()
}

async fn data(server: &Server, method: Method, player: &str, token: &str) -> HttpResponse {
    let path = format!("/api/v1/players/{player}/data");
    request_with_token(token, server, method, &path).send().await
}

/// Waits until the battle's report has its messages, and returns the loser's exported data.
async fn wait_for_export(server: &Server, battle: &TestBattle, token: &str) -> Value {
    let poll = async || data(server, Method::GET, &battle.a.id, token).await.json();
    let is_complete = |data: &Value| {
        let messages = data["battles"][0]["messages"].as_array();
        messages.is_some_and(|it| it.len() > 3) && data["statistics"].is_object()
    };
    eventually("battle with messages", poll, is_complete).await
}

async fn history(server: &Server, player: &str) -> Value {
    let path = format!("/api/v1/players/{player}/battles");
    Http::get(server, &path).send().await.json()["data"].clone()
}

async fn player_exports_and_erases_own_data(store: AccountStorage) {
    let server = store.start().await;
    let battle = TestBattle::started(&server).await;
    surrender(&battle.a, &battle.b).await;
    let ann = battle.a.id.clone();
    let token = claim(&server, &ann).await;
    let export = wait_for_export(&server, &battle, &token).await;
    assert_eq!((&export["playerId"], &export["statistics"]["losses"]), (&json!(ann), &json!(1)));
    assert_eq!(export["ratings"][0]["history"][0]["result"], "loss", "{export}");
    assert_eq!(export["battles"].as_array().map(Vec::len), Some(1));

    let erased = data(&server, Method::DELETE, &ann, &token).await;
    assert_eq!(erased.json()["data"]["battles"], 1, "{erased:?}");
    server.wait_for_log(&format!("player {ann} was erased")).await;
    battle.a.client.closed_within(DEADLINE).await;
    data(&server, Method::GET, &ann, &token).await.assert_error(404, "PLAYER_NOT_FOUND", None);
    let connect_error = ClientBuilder::player(&server, &ann).try_open().await.err();
    assert_eq!(connect_error.as_deref(), Some("PLAYER_NOT_FOUND"));
    assert_eq!(history(&server, &ann).await, json!([]));

    // The opponent keeps the battle, but it no longer identifies the erased player.
    let opponent_history = history(&server, &battle.b.id).await;
    assert_eq!(opponent_history[0]["is_winner"], true, "{opponent_history}");
    let id = opponent_history[0]["id"].as_str().expect("the battle has an id");
    let report = Http::get(&server, &format!("/api/v1/battles/{id}")).send().await.json();
    assert_eq!(report["battle_messages"], json!([]));
    let name = export["playerName"].as_str().expect("the export has a name");
    let token = claim(&server, &battle.b.id).await;
    let bobs = data(&server, Method::GET, &battle.b.id, &token).await.json();
    for text in [opponent_history.to_string(), report.to_string(), bobs.to_string()] {
        assert!(!text.contains(&ann) && text.contains("已注销玩家"), "{text}");
        // Guests created in the same second have the same name.
        assert!(!text.contains(name) || bobs["playerName"] == export["playerName"], "{text}");
    }
    if let AccountStorage::Postgres(database) = &store {
        let all_rows_sql = "select string_agg(t.text, ' ') from ( \
            select row_to_json(p)::text as text from players p union all \
            select row_to_json(b)::text from battle_records b union all \
            select row_to_json(s)::text from player_stats s union all \
            select row_to_json(e)::text from player_elo_ratings e) t";
        assert!(!database.sql(all_rows_sql).contains(&ann));
        let placeholder = "deleted_player______A";
        let connect_error = ClientBuilder::player(&server, placeholder).try_open().await.err();
        assert_eq!(
            connect_error.as_deref(),
            Some("PLAYER_NOT_FOUND"),
            "the placeholder id is not a player"
        );
    }
}

async fn operator_exports_and_erases_player_by_command(store: AccountStorage) {
    let server = store.start().await;
    let battle = TestBattle::started(&server).await;
    let ann = battle.a.id.clone();
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let file = dir.path().join("ann.json");
    let path = file.to_str().expect("the path is valid UTF-8");
    let command = ["player", "export", &ann, "--output", path];
    success_output(&run_cli(&server, &command).await);
    let text = std::fs::read_to_string(&file).expect("the file was written");
    let export: Value = serde_json::from_str(&text).expect("the file is JSON");
    assert_eq!(export["playerId"], json!(ann));
    assert_eq!(export["connections"][0]["address"], "127.0.0.1", "{export}");
    // A database gets the row of a running battle shortly after it starts.
    let battles = export["battles"].as_array().expect("the export has battles");
    assert!(
        battles.iter().all(|it| it["result"] == "running" && it["reason"].is_null()),
        "{export}"
    );
    assert!(!battles.is_empty() || matches!(store, AccountStorage::Postgres(_)), "{export}");
    let again = failure_output(&run_cli(&server, &command).await);
    assert!(again.contains("exists"), "an existing file is not overwritten: {again}");

    let dry_run = failure_output(&run_cli(&server, &["player", "erase", &ann]).await);
    assert!(dry_run.contains("would be erased permanently"), "{dry_run}");
    assert!(!battle.a.client.is_closed());
    let erased = success_output(&run_cli(&server, &["player", "erase", &ann, "--yes"]).await);
    assert!(erased.contains("one battle stays in an opponent's list"), "{erased}");
    server.wait_for_log(&format!("player {ann} was erased")).await;
    battle.b.message("BATTLE_END").await;
    let gone = failure_output(&run_cli(&server, &["player", "show", &ann]).await);
    assert!(gone.contains("PLAYER_UNKNOWN"), "{gone}");
    assert!(!success_output(&run_cli(&server, &["ban", "list"]).await).contains(&ann));
}

#[tokio::test]
async fn guest_data_needs_the_guests_own_token() {
    let server = Server::start().await;
    let (ann, bob) = (guest(&server).await, guest(&server).await);
    let _client = ClientBuilder::player(&server, &ann).open().await;
    let (path, bobs) = (format!("/api/v1/players/{ann}/data"), claim(&server, &bob).await);
    for method in [Method::GET, Method::DELETE] {
        assert_eq!(Http::new(&server, method.clone(), &path).send().await.status, 401, "{method}");
        data(&server, method, &ann, &bobs).await.assert_error(
            403,
            "PLAYER_ID_TOKEN_MISMATCH",
            None,
        );
    }
    let token = claim(&server, &ann).await;
    for method in [Method::GET, Method::DELETE] {
        assert_eq!(data(&server, method, &ann, &token).await.status, 200);
    }
}
