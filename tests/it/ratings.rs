//! Tests for ratings, blocks and matchmaking explanations, using real battles and each account store.

use hyper::Method;
use serde_json::{Value, json};

use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::control::{run_cli, success_output};
use crate::harness::jwt::SECRET;
use crate::harness::{Http, HttpResponse, Server, TestBattle, TestPlayer, eventually};
use crate::reports::surrender;

/// The rule set of clients that do not select one.
pub(crate) const CASUAL: &str = "casual_standard_ruleset";

for_each_account_storage! {
    battle_moves_sixteen_rating_points_readable_immediately
    blocked_players_are_not_matched_until_unblocked
    permanently_banned_player_is_unranked_until_the_ban_is_lifted
}

/// Returns the `data` of a GET request under `/api/v1/elo`.
pub(crate) async fn elo(server: &Server, path: &str) -> Value {
    let response = Http::get(server, &format!("/api/v1/elo/{path}")).send().await;
    assert_eq!(response.status, 200, "{path}: {response:?}");
    response.json()["data"].take()
}

async fn battle_moves_sixteen_rating_points_readable_immediately(store: AccountStorage) {
    let server = store.start().await;
    let battle = TestBattle::started(&server).await;
    assert_eq!(elo(&server, &format!("player/{}", battle.a.id)).await, json!([]));
    surrender(&battle.a, &battle.b).await;
    for (player, rating, rank, wins) in [(&battle.a, 1184, 2, 0), (&battle.b, 1216, 1, 1)] {
        let ratings = elo(&server, &format!("player/{}", player.id)).await;
        let row = &ratings[0];
        assert_eq!(
            [&row["rule_set_id"], &row["elo_rating"], &row["rank"], &row["wins"]],
            [&json!(CASUAL), &json!(rating), &json!(rank), &json!(wins)],
            "{ratings}"
        );
        assert_eq!(elo(&server, &format!("player/{}/{CASUAL}", player.id)).await, *row);
    }
    let board = elo(&server, &format!("leaderboard/{CASUAL}?limit=50&offset=0")).await;
    assert_eq!((&board["total"], &board["has_more"]), (&json!(2), &json!(false)), "{board}");
    let rows: Vec<_> = board["data"].as_array().expect("a list").iter().collect();
    assert_eq!([&rows[0]["player_id"], &rows[1]["player_id"]], [&battle.b.id, &battle.a.id]);
    assert_eq!([&rows[0]["win_rate"], &rows[1]["win_rate"]], [&json!(100.0), &json!(0.0)]);
    assert!(rows[0]["player_name"].as_str().is_some_and(|name| name.starts_with("游客-")));
    let statistics = elo(&server, &format!("statistics/{CASUAL}")).await;
    assert_eq!(
        [&statistics["total_players"], &statistics["average_elo"]],
        [&json!(2), &json!(1200.0)]
    );
    let games = elo(&server, &format!("player/{}/{CASUAL}/history", battle.a.id)).await;
    assert_eq!([&games[0]["result"], &games[0]["elo_after"]], [&json!("loss"), &json!(1184)]);
    assert!(games[0]["opponent_name"].is_string(), "{games}");
}

async fn permanently_banned_player_is_unranked_until_the_ban_is_lifted(store: AccountStorage) {
    let server = store.start().await;
    let battle = TestBattle::started(&server).await;
    surrender(&battle.a, &battle.b).await;
    let (winner, loser) = (battle.b.id.as_str(), battle.a.id.as_str());
    let standings = async || {
        let first = elo(&server, &format!("leaderboard/{CASUAL}?limit=1")).await;
        let second = elo(&server, &format!("leaderboard/{CASUAL}?limit=1&offset=1")).await;
        let statistics = elo(&server, &format!("statistics/{CASUAL}")).await;
        let of_winner = elo(&server, &format!("player/{winner}/{CASUAL}")).await;
        let of_loser = elo(&server, &format!("player/{loser}/{CASUAL}")).await;
        json!({
            "board": [first["data"][0]["player_id"], second["data"][0]["player_id"]],
            "totals": [first["total"], statistics["total_players"]],
            "highest": statistics["highest_elo"],
            "ranks": [of_winner["rank"], of_loser["rank"]],
        })
    };
    let both =
        json!({"board": [winner, loser], "totals": [2, 2], "highest": 1216, "ranks": [1, 2]});
    let one =
        json!({"board": [loser, null], "totals": [1, 1], "highest": 1184, "ranks": [null, 1]});

    success_output(&run_cli(&server, &["ban", "player", winner, "--for", "7d"]).await);
    assert_eq!(standings().await, both, "a temporary ban changes nothing");
    success_output(&run_cli(&server, &["ban", "player", winner]).await);
    assert_eq!(standings().await, one);
    success_output(&run_cli(&server, &["ban", "lift-player", winner]).await);
    assert_eq!(standings().await, both);
}

async fn blocks(
    server: &Server,
    method: Method,
    by: &TestPlayer,
    blocked: &TestPlayer,
) -> HttpResponse {
    let path = format!("/api/v1/players/{}/blocks/{}", by.id, blocked.id);
    Http::new(server, method, &path).with_token_of(&by.id).send().await
}

/// Returns the reason why a player has no opponent yet.
async fn reason(server: &Server, player: &TestPlayer) -> Value {
    let path = format!("/api/v1/matchmaking/explain?playerId={}", player.id);
    let response = Http::get(server, &path).with_token_of(&player.id).send().await;
    assert_eq!(response.status, 200, "{response:?}");
    response.json().pointer_mut("/data/tickets/0/reason").map(Value::take).unwrap_or_default()
}

async fn blocked_players_are_not_matched_until_unblocked(store: AccountStorage) {
    let server = store.configure(Server::with("JWT_SECRET", SECRET)).start().await;
    let (a, b) = (TestPlayer::new(&server, 0).await, TestPlayer::new(&server, 1).await);
    assert_eq!(blocks(&server, Method::PUT, &a, &b).await.status, 200);
    a.join().await;
    assert_eq!(reason(&server, &a).await, "alone");
    b.join().await;
    for player in [&a, &b] {
        assert_eq!(reason(&server, player).await, "nobody_allowed");
    }
    assert_eq!(blocks(&server, Method::DELETE, &a, &b).await.status, 200);
    assert_eq!(a.matched().await, b.matched().await);
    let current_reason = async || reason(&server, &a).await;
    eventually("removal of the ticket", current_reason, Value::is_null).await;
}
