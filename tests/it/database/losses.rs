//! Failovers to a server that lacks the latest transactions. `personal/erasure.rs` has the one that loses an erasure.

use serde_json::{Value, json};

use super::{BIND, SEND, check, code, post, with_code};
use crate::control::{run_cli, success_output};
use crate::harness::fault_proxy::FaultProxy;
use crate::harness::postgres::{Database, Postgres};
use crate::harness::process::Options;
use crate::harness::relay::code_in;
use crate::harness::{ClientBuilder, Http, Server, TestBattle, eventually, guest};
use crate::reports::surrender;

/// Selects all that the database has about battles, except for their messages.
const BATTLES: &str = "select battle_id, players, result from serverv2.battle_results order by 1; \
    select id, player_a_id, player_a_name, winner_id, battle_result, end_reason from battle_records order by 1; \
    select player_id, total_battles, wins, losses from player_stats order by 1; \
    select player_id, elo_rating, games_played from player_elo_ratings order by 1";

/// Waits until the leader has found everything about this many battles in the database.
async fn wait_until_checked(database: &Database, battles: usize) {
    let sql =
        "select encode(player, 'escape') from serverv2.requests where key = 'checked battles'";
    let expected = format!(r#"{{"next":{battles},"incomplete":[]}}"#);
    eventually("the mark", async || database.sql(sql), |mark| *mark == expected).await;
}

#[tokio::test]
async fn lost_results_reports_and_ratings_are_written_again() {
    let mut old = Postgres::start().await;
    let database = old.database();
    let proxy = FaultProxy::to(old.port()).await;
    let mut server = database.through(proxy.port).configure(Options::default()).start().await;
    let deleted = TestBattle::started(&server).await;
    surrender(&deleted.a, &deleted.b).await;
    wait_until_checked(&database, 1).await;
    // A report that an operator has deleted is not lost.
    database.sql("delete from battle_records");
    let running = TestBattle::started(&server).await;

    old.stop();
    let new = old.copy().await;
    old.start_again().await;
    surrender(&running.a, &running.b).await;
    // The new primary does not even have these players.
    let late = TestBattle::started(&server).await;
    surrender(&late.a, &late.b).await;
    wait_until_checked(&database, 3).await;
    let expected = database.sql(BATTLES);

    // No process sees both servers.
    server.kill9();
    proxy.redirect_to(new.port());
    server.restart().await;
    let database = database.through(new.port());
    wait_until_checked(&database, 3).await;
    assert_eq!(database.sql(BATTLES), expected);
    let why = database.sql("select distinct metadata->>'battleMessages' from battle_records");
    assert_eq!(why, "missing: lost by the database");
}

const SECRET: &str = "7d1f0c9ab35e48d2a6c4e8f1b0937a5c2e6d4f8a1b3c5d7e9f0a2b4c6d8e1f35";

/// Logs in a studio's user, and returns their player id.
async fn log_in(server: &Server, external_id: &str) -> String {
    let login = Http::post(server, "/api/v1/external-login");
    let login = login.header("authorization", &format!("Bearer {SECRET}"));
    let response = login.json(&json!({"externalId": external_id})).send().await;
    assert_eq!(response.status, 200, "{response:?}");
    text(&response.json()["data"]["playerId"])
}

fn text(value: &Value) -> String {
    value.as_str().expect("a string").to_owned()
}

/// Waits until the database has a copy of this player's protection, and the mark that it has all.
async fn wait_until_copied(database: &Database, player: &str) {
    let sql = format!(
        "select count(*) from serverv2.requests copy, serverv2.requests mark \
         where copy.key = 'guest {player}' and mark.key = 'complete' and mark.kind >= copy.kind"
    );
    eventually("the copy", async || database.sql(&sql), |count| count == "1").await;
}

#[tokio::test]
async fn lost_external_ids_are_written_again_and_outlive_the_cluster() {
    let mut old = Postgres::start().await;
    let database = old.database();
    let proxy = FaultProxy::to(old.port()).await;
    let options = || Server::with("EXTERNAL_LOGIN_SECRET", SECRET);
    let mut server = database.through(proxy.port).configure(options()).start().await;
    let deleted = log_in(&server, "deleted").await;
    wait_until_copied(&database, &deleted).await;
    // A row that an operator has deleted is not lost.
    database.sql("delete from players");

    old.stop();
    let new = old.copy().await;
    old.start_again().await;
    let is_back = async || check(&server, &deleted).await.status;
    eventually("the database", is_back, |status| *status == 404).await;
    let late = log_in(&server, "late").await;
    wait_until_copied(&database, &late).await;

    old.kill();
    proxy.redirect_to(new.port());
    let database = database.through(new.port());
    wait_until_copied(&database, &late).await;
    assert_eq!(database.sql("select id from players"), late);

    server.kill9();
    let server = database.take_over(database.configure(options())).start().await;
    assert_eq!(log_in(&server, "late").await, late);
}

#[tokio::test]
async fn players_whose_rows_are_lost_play_on_and_are_no_easier_to_impersonate() {
    let mut old = Postgres::start().await;
    let database = old.database();
    let proxy = FaultProxy::to(old.port()).await;
    let mut server = database.through(proxy.port).configure(Options::default()).start().await;
    server.kill9();
    old.stop();
    let new = old.copy().await;
    old.start_again().await;
    server.restart().await;
    let mut battle = TestBattle::started(&server).await;
    let (registered, erased) = (guest(&server).await, guest(&server).await);
    let email = "ann@game.example";
    let code = code(&server, &database, email, &registered).await;
    let bound = post(&server, BIND, &with_code(email, &code, &registered)).await.json();
    let token = text(&bound["auth"]["accessToken"]);
    let claimed = post(&server, "/api/v1/auth/claim-guest", &json!({"playerId": erased})).await;
    assert_eq!(claimed.status, 200, "{claimed:?}");
    success_output(&run_cli(&server, &["player", "erase", &erased, "--yes"]).await);
    let name = format!("select name from players where id = '{}'", battle.a.id);
    let expected_name = database.sql(&name);

    // The restart empties the node's cache of accounts.
    server.kill9();
    proxy.redirect_to(new.port());
    server.restart().await;
    let database = database.through(new.port());
    battle.a.reconnect(&server).await;
    battle.b.reconnect(&server).await;
    battle.a.client.resume().await;
    battle.b.client.resume().await;
    assert_eq!(database.sql(&name), expected_name);
    surrender(&battle.a, &battle.b).await;

    let by_id = ClientBuilder::player(&server, &registered).try_open().await;
    assert!(by_id.is_err_and(|refusal| refusal.contains("TOKEN_REQUIRED")));
    ClientBuilder::player(&server, &registered).token(&token).open().await;
    check(&server, &erased).await.assert_error(404, "PLAYER_NOT_FOUND", None);
    assert_eq!(database.sql("select count(*) from players"), "3");
}

#[tokio::test]
async fn secret_id_is_enough_for_a_player_whose_row_and_address_are_lost() {
    let mut old = Postgres::start().await;
    let database = old.database();
    let proxy = FaultProxy::to(old.port()).await;
    let options = Server::with("GUEST_AUTH", "secret");
    let mut server = database.through(proxy.port).configure(options).start().await;
    server.kill9();
    old.stop();
    let new = old.copy().await;
    old.start_again().await;
    server.restart().await;
    let (secret, email) = (guest(&server).await, "ann@game.example");
    let public = database.sql("select id from players");
    let code = code(&server, &database, email, &secret).await;
    let bound = post(&server, BIND, &with_code(email, &code, &secret)).await;
    assert_eq!(bound.status, 200, "{bound:?}");

    server.kill9();
    proxy.redirect_to(new.port());
    server.restart().await;
    let by_public_id = ClientBuilder::player(&server, &public).try_open().await;
    assert!(by_public_id.is_err_and(|refusal| refusal.contains("TOKEN_REQUIRED")));
    ClientBuilder::player(&server, &secret).open().await;
}

/// Binds an address without a token, and returns the access token.
async fn bind(server: &Server, database: &Database, email: &str, player: &str) -> String {
    let code = code(server, database, email, player).await;
    let bound = post(server, BIND, &with_code(email, &code, player)).await;
    assert_eq!(bound.status, 200, "{bound:?}");
    text(&bound.json()["auth"]["accessToken"])
}

/// Tries to recover an account by an address that its row has. Returns the status.
async fn recover(server: &Server, email: &str) -> u16 {
    let earlier = server.log().find(|line| line.contains(email));
    let sent = post(server, SEND, &json!({"email": email, "purpose": "recover"})).await;
    assert_eq!(sent.status, 200, "{sent:?}");
    let is_new = |line: &str| line.contains(email) && Some(line) != earlier.as_deref();
    let mail = eventually("the email", async || server.log().find(is_new), Option::is_some).await;
    let form = json!({"email": email, "code": code_in(&mail.expect("the line was found"))});
    post(server, "/api/v1/email/recover", &form).await.status.as_u16()
}

#[tokio::test]
async fn unbound_addresses_stay_unbound() {
    let mut old = Postgres::start().await;
    let database = old.database();
    let proxy = FaultProxy::to(old.port()).await;
    let options = Server::with("GUEST_AUTH", "open");
    let mut server = database.through(proxy.port).configure(options).start().await;
    let open = guest(&server).await;
    server.kill9();
    server.set_env("GUEST_AUTH", "secret");
    server.restart().await;
    let secret = guest(&server).await;
    let [strangers, own, next] = ["eve@game.example", "ann@game.example", "new@game.example"];
    bind(&server, &database, strangers, &open).await;
    let token = bind(&server, &database, own, &secret).await;
    // The old primary's clock is ahead of the new one's.
    database.sql("update players set email_bound_at = email_bound_at + interval '1 day'");

    server.kill9();
    old.stop();
    let new = old.copy().await;
    old.start_again().await;
    server.restart().await;
    success_output(&run_cli(&server, &["player", "unbind", &open, "--id"]).await);
    let unbind = Http::post(&server, "/api/v1/email/unbind").json(&json!({"playerId": secret}));
    let unbound = unbind.header("authorization", &format!("Bearer {token}")).send().await;
    assert_eq!(unbound.status, 200, "{unbound:?}");
    let copies = "select count(*) from serverv2.requests where key like 'binding %'";
    eventually("the copies", async || database.sql(copies), |count| count == "2").await;

    // The addresses do not count even before the leader has removed them.
    server.kill9();
    let database = database.through(new.port());
    database.sql("alter table players add constraint no_repair check (email is not null)");
    proxy.redirect_to(new.port());
    server.restart().await;
    for (email, player) in [(strangers, &open), (own, &secret)] {
        assert_eq!(recover(&server, email).await, 404);
        ClientBuilder::player(&server, player).open().await;
    }
    database.sql("alter table players drop constraint no_repair");
    let addresses = async || database.sql("select count(email) from players");
    eventually("the repair", addresses, |count| count == "0").await;

    // A later binding outlasts the next repair.
    bind(&server, &database, next, &secret).await;
    database.sql("delete from serverv2.requests where key = 'complete' or key like 'binding %'");
    eventually("the copies", async || database.sql(copies), |count| count == "2").await;
    assert_eq!(recover(&server, next).await, 200);

    // A cluster that replaces this one adopts the unbindings.
    server.kill9();
    database.sql(&format!(
        "update players set email = '{strangers}', email_verified = true, is_registered = true, \
         email_bound_at = now() where id = '{open}'"
    ));
    let options = database.configure(Server::with("GUEST_AUTH", "secret"));
    let server = database.take_over(options).start().await;
    ClientBuilder::player(&server, &open).open().await;
}

#[tokio::test]
async fn replaced_addresses_stay_replaced_and_lost_ones_open_no_account() {
    let mut old = Postgres::start().await;
    let database = old.database();
    let proxy = FaultProxy::to(old.port()).await;
    let options = Server::with("GUEST_AUTH", "open");
    let mut server = database.through(proxy.port).configure(options).start().await;
    let (ann, bob) = (guest(&server).await, guest(&server).await);
    let [replaced, next] = ["old@game.example", "new@game.example"];
    let anns = bind(&server, &database, replaced, &ann).await;
    // The old primary's clock is ahead of the new one's.
    database.sql("update players set email_bound_at = email_bound_at + interval '1 day'");

    server.kill9();
    old.stop();
    let new = old.copy().await;
    old.start_again().await;
    server.restart().await;
    let bobs = bind(&server, &database, "bob@game.example", &bob).await;
    let bearer = format!("Bearer {anns}");
    let send = Http::post(&server, SEND).header("authorization", &bearer);
    let sent = send.json(&json!({"email": next, "playerId": ann, "purpose": "bind"})).send().await;
    assert_eq!(sent.status, 200, "{sent:?}");
    let mail = async || server.log().find(|line| line.contains(next));
    let mail = eventually("the email", mail, Option::is_some).await.expect("the line was found");
    let replace = Http::post(&server, BIND).header("authorization", &bearer);
    let bound = replace.json(&with_code(next, &code_in(&mail), &ann)).send().await;
    assert_eq!(bound.status, 200, "{bound:?}");
    assert_eq!(recover(&server, next).await, 200);

    // The old address does not count even before the leader has removed it.
    server.kill9();
    let database = database.through(new.port());
    database
        .sql("alter table players add constraint no_repair check (email is not null) not valid");
    proxy.redirect_to(new.port());
    server.restart().await;
    assert_eq!(recover(&server, replaced).await, 404);
    for (player, token) in [(&ann, &anns), (&bob, &bobs)] {
        let by_id = ClientBuilder::player(&server, player).try_open().await;
        assert!(by_id.is_err_and(|refusal| refusal.contains("TOKEN_REQUIRED")));
        ClientBuilder::player(&server, player).token(token).open().await;
    }
    database.sql("alter table players drop constraint no_repair");
    let addresses = async || database.sql("select count(email) from players");
    eventually("the repair", addresses, |count| count == "0").await;
}

#[tokio::test]
async fn expired_guests_stay_locked_out_and_are_deleted_again() {
    let mut old = Postgres::start().await;
    let database = old.database();
    let proxy = FaultProxy::to(old.port()).await;
    let options = Server::with("GUEST_AUTH", "open");
    let mut server = database.through(proxy.port).configure(options).start().await;
    let (claimed, unbound) = (guest(&server).await, guest(&server).await);
    let claim = post(&server, "/api/v1/auth/claim-guest", &json!({"playerId": claimed})).await;
    assert_eq!(claim.status, 200, "{claim:?}");
    let token = bind(&server, &database, "ann@game.example", &unbound).await;

    server.kill9();
    old.stop();
    let new = old.copy().await;
    old.start_again().await;
    server.set_env("GUEST_EXPIRES_IN", "1s");
    server.restart().await;
    let unbind = Http::post(&server, "/api/v1/email/unbind").json(&json!({"playerId": unbound}));
    let response = unbind.header("authorization", &format!("Bearer {token}")).send().await;
    assert_eq!(response.status, 200, "{response:?}");
    let rows = "select count(*) from players";
    let copies = "select count(*) from serverv2.requests where scope = 'protection' and key not like 'logout %'";
    for sql in [rows, copies] {
        eventually("the expiry", async || database.sql(sql), |count| count == "0").await;
    }

    // Nothing expires now, so the rows stay.
    server.terminate().await;
    server.set_env("GUEST_EXPIRES_IN", "1d");
    proxy.redirect_to(new.port());
    server.restart().await;
    let database = database.through(new.port());
    let addresses = async || database.sql("select count(email) from players");
    eventually("the repair", addresses, |count| count == "0").await;
    for player in [&claimed, &unbound] {
        check(&server, player).await.assert_error(404, "PLAYER_NOT_FOUND", None);
        assert!(ClientBuilder::player(&server, player).try_open().await.is_err());
    }
    assert_eq!(database.sql(rows), "2");

    server.kill9();
    server.set_env("GUEST_EXPIRES_IN", "1s");
    server.restart().await;
    eventually("the second expiry", async || database.sql(rows), |count| count == "0").await;
}

#[tokio::test]
async fn used_code_stays_used_if_the_database_loses_that() {
    let database = Database::fresh().await;
    let server = database.configure(Options::default()).start().await;
    let (ann, email) = (guest(&server).await, "ann@game.example");
    let bind = with_code(email, &code(&server, &database, email, &ann).await, &ann);
    assert_eq!(post(&server, BIND, &bind).await.status, 200);
    assert_eq!(
        post(&server, SEND, &json!({"email": email, "purpose": "recover"})).await.status,
        200
    );
    let is_new = |line: &str| line.contains(email) && !line.contains(&text(&bind["code"]));
    let mail = eventually("the email", async || server.log().find(is_new), Option::is_some).await;
    let body = json!({"email": email, "code": code_in(&mail.expect("the line was found"))});
    assert_eq!(post(&server, "/api/v1/email/recover", &body).await.status, 200);

    database.sql("update email_verification_codes set used_at = null");
    assert_eq!(post(&server, "/api/v1/email/recover", &body).await.status, 400);
}
