//! Concurrent conflicting writes, which database constraints resolve.

use hyper::StatusCode;
use serde_json::json;

use super::{BIND, code, post, with_code};
use crate::harness::cluster::TestCluster;
use crate::harness::postgres::Database;
use crate::harness::{ClientBuilder, Http, guest};

#[tokio::test]
async fn concurrent_binds_of_one_email_have_one_winner() {
    let database = Database::fresh().await;
    let cluster = TestCluster::start_with(|_, options| database.configure(options)).await;
    for round in 0..10 {
        let email = format!("race{round}@game.example");
        let mut ids = Vec::new();
        for node in &cluster.nodes {
            ids.push(guest(node).await);
        }
        let code = code(&cluster.nodes[2], &database, &email, &ids[2]).await;
        let bodies: Vec<_> = ids.iter().map(|id| with_code(&email, &code, id)).collect();
        let responses = tokio::join!(
            post(&cluster.nodes[0], BIND, &bodies[0]),
            post(&cluster.nodes[1], BIND, &bodies[1]),
            post(&cluster.nodes[2], BIND, &bodies[2]),
        );
        let responses = [responses.0, responses.1, responses.2];
        let won: Vec<_> =
            (0..3).filter(|index| responses[*index].status == StatusCode::OK).collect();
        let &[winner] = &won[..] else { panic!("round {round}: {responses:?}") };
        for loser in (0..3).filter(|index| *index != winner) {
            assert_eq!(responses[loser].status, 400, "{responses:?}");
        }
        let owner = database.sql(&format!("select id from players where email = '{email}'"));
        assert_eq!(owner, ids[winner]);
    }
}

#[tokio::test]
async fn email_bound_directly_in_the_database_is_rejected() {
    let database = Database::fresh().await;
    let cluster = TestCluster::start_with(|_, options| database.configure(options)).await;
    let (ann, bob) = (guest(&cluster.nodes[0]).await, guest(&cluster.nodes[1]).await);
    let code = code(&cluster.nodes[0], &database, "ann@game.example", &ann).await;
    database.sql(&format!(
        "update players set email = 'ann@game.example', email_verified = true, \
         email_bound_at = now(), is_registered = true where id = '{bob}'"
    ));
    let response = post(&cluster.nodes[1], BIND, &with_code("ann@game.example", &code, &ann)).await;
    assert_eq!(response.status, 400, "{response:?}");
    assert_eq!(response.json()["message"], "该邮箱已被其他玩家绑定");
    let used = "select count(*) from email_verification_codes where used_at is not null";
    assert_eq!(database.sql(used), "0", "the code was not consumed");
}

#[tokio::test]
async fn player_registered_on_one_node_needs_token_on_all() {
    let database = Database::fresh().await;
    let cluster = TestCluster::start_with(|_, options| database.configure(options)).await;
    let id = guest(&cluster.nodes[0]).await;
    // Every node has seen the player as a guest.
    for node in &cluster.nodes {
        ClientBuilder::player(node, &id).open().await.settle().await;
    }
    let code = code(&cluster.nodes[0], &database, "ann@game.example", &id).await;
    let bound = post(&cluster.nodes[0], BIND, &with_code("ann@game.example", &code, &id)).await;
    assert_eq!(bound.status, StatusCode::OK, "{bound:?}");
    let token = bound.json()["auth"]["accessToken"].as_str().expect("a token").to_owned();
    for node in &cluster.nodes {
        // This node may lag an entry behind the one that responded, but not by half a minute.
        let rejection = || async { ClientBuilder::player(node, &id).try_open().await.err() };
        let rejection = crate::harness::eventually("a rejection", rejection, Option::is_some).await;
        assert_eq!(rejection.as_deref(), Some("TOKEN_REQUIRED_FOR_REGISTERED_USER"));
        ClientBuilder::player(node, &id).token(&token).open().await.settle().await;
    }
    let unbind = Http::post(&cluster.nodes[1], "/api/v1/email/unbind")
        .header("authorization", &format!("Bearer {token}"))
        .json(&json!({"playerId": id}));
    assert_eq!(unbind.send().await.status, StatusCode::OK);
    assert_eq!(database.sql("select is_registered, email is null from players"), "f|t");
}
