//! Databases with unusual settings.

use futures::future::join_all;
use hyper::StatusCode;
use serde_json::json;

use super::{SEND, check};
use crate::harness::cluster::TestCluster;
use crate::harness::postgres::Database;
use crate::harness::process::Options;
use crate::harness::{Http, cpu_permit, guest};

/// Number of concurrent requests, equal to a node's connection pool size.
const CONCURRENCY: usize = 10;

#[tokio::test]
async fn conflicting_requests_succeed_under_any_default_isolation() {
    // The requests take turns, and all must finish within the timeout of a query.
    let _permit = cpu_permit().await;
    for isolation in ["repeatable read", "serializable"] {
        let database = Database::empty().await;
        let name = database.sql("select current_database()");
        database.sql(&format!(
            "alter database {name} set default_transaction_isolation = '{isolation}'"
        ));
        // The nodes also create the tables concurrently.
        let cluster = TestCluster::start_with(|_, options| {
            let options = database.configure(options).env("RATE_LIMIT_EMAIL", "0");
            options.env("EMAIL_CODES_PER_IP", "0")
        })
        .await;
        let server = &cluster.nodes[0];
        let id = guest(server).await;
        for round in 0..5 {
            // All requests count towards the same client IP address.
            let send = |number| {
                let email = format!("ann{number}-{round}@game.example");
                let body = json!({"email": email, "playerId": id, "purpose": "bind"});
                Http::post(server, SEND).json(&body).send()
            };
            for response in join_all((0..CONCURRENCY).map(send)).await {
                assert_eq!(response.status, StatusCode::OK, "{isolation}, {round}: {response:?}");
            }
        }
    }
}

#[tokio::test]
async fn non_utf8_database_logs_advice() {
    let database = Database::empty().await;
    let name = database.sql("select current_database()");
    let latin = format!("{name}_latin");
    database.sql(&format!("create database {latin} encoding 'LATIN1' template template0"));
    let url = database.url.replace(&format!("/{name}"), &format!("/{latin}"));
    let server = Options::default().env("DATABASE_URL", &url).start().await;
    let created = Http::post(&server, "/api/v1/auth/create-guest").send().await;
    assert_eq!(created.status, StatusCode::INTERNAL_SERVER_ERROR, "{created:?}");
    server.wait_for_log("with the encoding UTF8").await;
    assert_eq!(check(&server, "V1StGXR8_Z5jdHi6B-myT").await.status, StatusCode::NOT_FOUND);
}
