//! Listing of reports, and their deletion after the retention period.

use serde_json::{Value, json};

use super::{get, only_report, reports_of, surrender, wait_for_counts};
use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::harness::{Server, TestBattle, TestPlayer, eventually};

for_each_account_storage! {
    lists_are_paged_newest_first
    old_reports_are_deleted_and_statistics_are_kept
}

/// Plays another battle between the two players, which the first one loses.
async fn play_rematch(a: TestPlayer, b: TestPlayer) -> (TestPlayer, TestPlayer) {
    let last = a.client.events("matchSuccess").len();
    a.join().await;
    b.join().await;
    for player in [&a, &b] {
        let matched = || async { player.client.events("matchSuccess").len() };
        eventually("another match", matched, |matches| *matches > last).await;
    }
    a.client.ok("ready", &[]).await;
    b.client.ok("ready", &[]).await;
    let ended = b.client.events("roomClosed").len();
    b.attack().await;
    a.submit(&a.surrender()).await;
    let closed = || async { b.client.events("roomClosed").len() };
    eventually("the end", closed, |closed| *closed > ended).await;
    (a, b)
}

async fn lists_are_paged_newest_first(store: AccountStorage) {
    let server = store.start().await;
    let (mut a, mut b) = (TestPlayer::new(&server, 0).await, TestPlayer::new(&server, 1).await);
    for _ in 0..5 {
        // Use new sockets, because sequence numbers restart with each battle.
        a.reconnect(&server).await;
        b.reconnect(&server).await;
        (a, b) = play_rematch(a, b).await;
    }
    // A database receives the end of a battle with a short delay.
    let all = || async { reports_of(&server, &a.id).await };
    let are_closed =
        |rows: &Vec<Value>| rows.len() == 5 && rows.iter().all(|row| !row["ended_at"].is_null());
    let all = eventually("five closed reports", all, are_closed).await;
    let started: Vec<&str> = all.iter().filter_map(|row| row["started_at"].as_str()).collect();
    assert_eq!(started.len(), 5);
    assert!(started.is_sorted_by(|newer, older| newer >= older), "{started:?}");
    let path = format!("/players/{}/battles?limit=2&offset=1", a.id);
    let page = get(&server, &path).await;
    assert_eq!(page["data"], json!(all[1..3]));
    assert_eq!((&page["total"], &page["has_more"]), (&json!(5), &json!(true)));
    let ids = |rows: &Value| -> Vec<Value> {
        rows.as_array().expect("a list").iter().map(|row| row["id"].clone()).collect()
    };
    let rest = get(&server, "/battles?limit=3&offset=2").await;
    assert_eq!(ids(&rest["data"]), ids(&json!(all[2..])));
    assert_eq!(rest["has_more"], json!(false));
    assert_eq!(get(&server, "/battles?offset=99").await["data"], json!([]));
    wait_for_counts(&server, &b.id, [5, 5, 0, 0]).await;
    let statistics = get(&server, "/statistics").await;
    assert_eq!(
        (&statistics["total_battles"], &statistics["total_players"]),
        (&json!(5), &json!(2))
    );
}

async fn old_reports_are_deleted_and_statistics_are_kept(store: AccountStorage) {
    let server = store.configure(Server::with("BATTLE_REPORT_RETENTION", "4s")).start().await;
    let battle = TestBattle::started(&server).await;
    surrender(&battle.a, &battle.b).await;
    let id = only_report(&server, &battle.a.id).await["id"].clone();
    // The report of a running battle is kept beyond the retention period.
    let running = TestBattle::started(&server).await;
    let none = || async { reports_of(&server, &battle.a.id).await.len() };
    eventually("the report to be deleted", none, |reports| *reports == 0).await;
    let path = format!("/api/v1/battles/{}", id.as_str().expect("an id"));
    assert_eq!(crate::harness::Http::get(&server, &path).send().await.status, 404);
    wait_for_counts(&server, &battle.b.id, [1, 1, 0, 0]).await;
    assert_eq!(get(&server, "/battles").await["total"], 1);
    surrender(&running.a, &running.b).await;
    let total = || async { get(&server, "/battles").await["total"].clone() };
    eventually("all reports to be deleted", total, |total| *total == 0).await;
    assert_eq!(get(&server, "/statistics").await["total_battles"], 0);
    wait_for_counts(&server, &running.b.id, [1, 1, 0, 0]).await;
}
