//! Databases with unusual settings.

use futures::future::join_all;
use hyper::StatusCode;
use serde_json::json;

use super::{SEND, check};
use crate::harness::cluster::Trio;
use crate::harness::postgres::Database;
use crate::harness::process::Options;
use crate::harness::{Http, guest};

/// Number of concurrent requests, equal to a node's connection pool size.
const AT_ONCE: usize = 10;

#[tokio::test]
async fn requests_for_the_same_rows_wait_for_each_other_whatever_the_default_isolation_is() {
    for isolation in ["repeatable read", "serializable"] {
        let database = Database::fresh().await;
        let name = database.sql("select current_database()");
        database.sql(&format!(
            "alter database {name} set default_transaction_isolation = '{isolation}'"
        ));
        // The nodes also create the tables concurrently.
        let trio = Trio::start_with(|_, options| {
            let options = database.used_by(options).env("RATE_LIMIT_EMAIL", "0");
            options.env("EMAIL_CODES_PER_IP", "0")
        })
        .await;
        let server = &trio.nodes[0];
        let id = guest(server).await;
        for round in 0..5 {
            // All requests count towards the same client IP address.
            let send = |number| {
                let email = format!("ann{number}-{round}@game.example");
                let body = json!({"email": email, "playerId": id, "purpose": "bind"});
                Http::post(server, SEND).json(&body).send()
            };
            for answer in join_all((0..AT_ONCE).map(send)).await {
                assert_eq!(answer.status, StatusCode::OK, "{isolation}, {round}: {answer:?}");
            }
        }
    }
}

#[tokio::test]
async fn of_a_database_that_cant_hold_all_names_the_log_says_what_to_do() {
    let database = Database::fresh().await;
    let name = database.sql("select current_database()");
    let latin = format!("{name}_latin");
    database.sql(&format!("create database {latin} encoding 'LATIN1' template template0"));
    let url = database.url.replace(&format!("/{name}"), &format!("/{latin}"));
    let server = Options::default().env("DATABASE_URL", &url).start().await;
    let made = Http::post(&server, "/api/v1/auth/create-guest").send().await;
    assert_eq!(made.status, StatusCode::INTERNAL_SERVER_ERROR, "{made:?}");
    server.tells("with the encoding UTF8").await;
    assert_eq!(check(&server, "V1StGXR8_Z5jdHi6B-myT").await.status, StatusCode::NOT_FOUND);
}
