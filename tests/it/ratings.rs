//! Tests for ratings, blocks and matchmaking explanations, using real battles and each account store.

use hyper::Method;
use serde_json::{Value, json};

use crate::harness::{Answer, Duel, Fighter, Http, Server, eventually};
use crate::kept::{Kept, wherever_players_are_kept};
use crate::reports::surrender;

/// The rule set of clients that do not select one.
pub(crate) const CASUAL: &str = "casual_standard_ruleset";

wherever_players_are_kept! {
    a_battle_gives_and_takes_sixteen_points_which_can_be_read_at_once
    two_of_whom_one_has_blocked_the_other_wait_until_he_takes_it_back
}

/// Returns the `data` of a GET request under `/api/v1/elo`.
pub(crate) async fn elo(server: &Server, path: &str) -> Value {
    let answer = Http::get(server, &format!("/api/v1/elo/{path}")).send().await;
    assert_eq!(answer.status, 200, "{path}: {answer:?}");
    answer.json()["data"].take()
}

async fn a_battle_gives_and_takes_sixteen_points_which_can_be_read_at_once(kept: Kept) {
    let server = kept.start().await;
    let duel = Duel::started(&server).await;
    assert_eq!(elo(&server, &format!("player/{}", duel.a.id)).await, json!([]));
    surrender(&duel.a, &duel.b).await;
    for (fighter, rating, rank, wins) in [(&duel.a, 1184, 2, 0), (&duel.b, 1216, 1, 1)] {
        let ratings = elo(&server, &format!("player/{}", fighter.id)).await;
        let row = &ratings[0];
        assert_eq!(
            [&row["rule_set_id"], &row["elo_rating"], &row["rank"], &row["wins"]],
            [&json!(CASUAL), &json!(rating), &json!(rank), &json!(wins)],
            "{ratings}"
        );
        assert_eq!(elo(&server, &format!("player/{}/{CASUAL}", fighter.id)).await, *row);
    }
    let board = elo(&server, &format!("leaderboard/{CASUAL}?limit=50&offset=0")).await;
    assert_eq!((&board["total"], &board["has_more"]), (&json!(2), &json!(false)), "{board}");
    let places: Vec<_> = board["data"].as_array().expect("a list").iter().collect();
    assert_eq!([&places[0]["player_id"], &places[1]["player_id"]], [&duel.b.id, &duel.a.id]);
    assert_eq!([&places[0]["win_rate"], &places[1]["win_rate"]], [&json!(100.0), &json!(0.0)]);
    assert!(places[0]["player_name"].as_str().is_some_and(|name| name.starts_with("游客-")));
    let numbers = elo(&server, &format!("statistics/{CASUAL}")).await;
    assert_eq!([&numbers["total_players"], &numbers["average_elo"]], [&json!(2), &json!(1200.0)]);
    let games = elo(&server, &format!("player/{}/{CASUAL}/history", duel.a.id)).await;
    assert_eq!([&games[0]["result"], &games[0]["elo_after"]], [&json!("loss"), &json!(1184)]);
    assert!(games[0]["opponent_name"].is_string(), "{games}");
}

async fn blocks(server: &Server, method: Method, by: &Fighter, whom: &Fighter) -> Answer {
    let path = format!("/api/v1/players/{}/blocks/{}", by.id, whom.id);
    Http::new(server, method, &path).send().await
}

/// Returns the reason why a player has no opponent yet.
async fn reason(server: &Server, fighter: &Fighter) -> Value {
    let path = format!("/api/v1/matchmaking/explain?playerId={}", fighter.id);
    let answer = Http::get(server, &path).send().await;
    assert_eq!(answer.status, 200, "{answer:?}");
    answer.json().pointer_mut("/data/tickets/0/reason").map(Value::take).unwrap_or_default()
}

async fn two_of_whom_one_has_blocked_the_other_wait_until_he_takes_it_back(kept: Kept) {
    let server = kept.start().await;
    let (a, b) = (Fighter::new(&server, 0).await, Fighter::new(&server, 1).await);
    assert_eq!(blocks(&server, Method::PUT, &a, &b).await.status, 200);
    a.join().await;
    assert_eq!(reason(&server, &a).await, "alone");
    b.join().await;
    for fighter in [&a, &b] {
        assert_eq!(reason(&server, fighter).await, "nobody_allowed");
    }
    assert_eq!(blocks(&server, Method::DELETE, &a, &b).await.status, 200);
    assert_eq!(a.matched().await, b.matched().await);
    let gone = async || reason(&server, &a).await;
    eventually("removal of the ticket", gone, Value::is_null).await;
}
