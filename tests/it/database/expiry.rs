//! Guest expiry with players in the database.

use super::check;
use crate::harness::postgres::Database;
use crate::harness::process::Options;
use crate::harness::{eventually, guest};

#[tokio::test]
async fn only_inactive_guests_to_whom_nothing_refers_are_deleted() {
    let database = Database::fresh().await;
    let mut server = database.configure(Options::default()).start().await;
    let mut ids = Vec::new();
    for _ in 0..6 {
        ids.push(guest(&server).await);
    }
    let [inactive, registered, seat_a, seat_b, customer, recent] = &ids[..] else { unreachable!() };
    database.sql(&format!(
        "insert into player_elo_ratings (player_id, rule_set_id) values ('{inactive}', 'casual'); \
         update players set email = 'a@game.example', email_verified = true, email_bound_at = now(), \
             is_registered = true where id = '{registered}'; \
         insert into battle_records (player_a_id, player_a_name, player_b_id, player_b_name, battle_result, \
             end_reason) values ('{seat_a}', 'A', '{seat_b}', 'B', 'draw', 'timeout'); \
         insert into serverv2.requests (scope, key, kind, player, at) \
             select 'protection', 'guest ' || id, '0', '', 'infinity' from players on conflict do nothing; \
         create table purchases (player text references players (id)); \
         insert into purchases values ('{customer}'); \
         update players set last_login_at = now() + interval '1 day' where id = '{recent}'"
    ));
    server.terminate().await;
    server.set_env("GUEST_EXPIRES_IN", "1s");
    server.restart().await;

    let remaining = || async { database.sql("select count(*) from players") };
    eventually("a deleted guest", remaining, |count| count != "6").await;
    let status = || async { check(&server, customer).await.status.as_u16() };
    eventually("the guest whose deletion was rejected", status, |status| *status == 200).await;
    assert_eq!(database.sql("select count(*) from players"), "5");
    assert_eq!(database.sql("select count(*) from player_elo_ratings"), "0");
    let protected = "select count(*) from serverv2.requests where key like 'guest %'";
    eventually("a deleted protection", || async { database.sql(protected) }, |it| it == "5").await;
    assert_eq!(check(&server, inactive).await.status, 404);
    for id in [registered, seat_a, seat_b, recent] {
        assert_eq!(check(&server, id).await.status, 200);
    }
}
