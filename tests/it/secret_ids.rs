//! Guests without tokens under default settings: a client keeps a secret id, and the public id opens nothing.

use serde_json::{Value, json};

use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::control::{failure_output, run_cli, success_output};
use crate::harness::cluster::TestCluster;
use crate::harness::postgres::Database;
use crate::harness::process::{Options, run_to_exit};
use crate::harness::relay::SmtpRelay;
use crate::harness::{
    ClientBuilder, DEADLINE, Http, HttpResponse, Server, TestBattle, eventually, guest,
};

const TOKEN_REQUIRED: &str = "TOKEN_REQUIRED_FOR_REGISTERED_USER";
const UNPROVEN: &str = "OWNER_UNPROVEN";
const EMAIL: &str = "ann@game.example";

for_each_account_storage! {
    secret_id_lasts_through_binding_recovery_and_unbinding
    existing_guests_are_the_choice_of_the_operator
}

/// Undoes the harness's `GUEST_AUTH=open`.
fn by_default(options: Options) -> Options {
    options.production().env("GUEST_AUTH", "").env("CLUSTER_ENABLED", "false")
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value} is no string")).to_owned()
}

async fn post(server: &Server, route: &str, body: Value, token: Option<&str>) -> HttpResponse {
    let mut request = Http::post(server, &format!("/api/v1/{route}")).json(&body);
    if let Some(token) = token {
        request = request.header("authorization", &format!("Bearer {token}"));
    }
    request.send().await
}

async fn public_id(server: &Server, secret: &str) -> String {
    let shown = success_output(&run_cli(server, &["player", "show", secret, "--json"]).await);
    text(&serde_json::from_str::<Value>(&shown).expect("JSON")["playerId"])
}

/// Binds or recovers by [`EMAIL`]. Returns the id and the access token in the response.
async fn log_in(server: &Server, relay: &SmtpRelay, purpose: &str, id: &str) -> (String, String) {
    log_in_as(server, relay, purpose, id, EMAIL).await
}

async fn log_in_as(
    server: &Server,
    relay: &SmtpRelay,
    purpose: &str,
    id: &str,
    email: &str,
) -> (String, String) {
    let (mut form, before) =
        (json!({"email": email, "playerId": id, "purpose": purpose}), relay.count());
    let sent = post(server, "email/send-verification-code", form.clone(), None).await;
    assert_eq!(sent.status, 200, "{sent:?}");
    eventually("the email", async || relay.count(), |count| *count > before).await;
    form["code"] = relay.code_to(email).await.into();
    let answer = post(server, &format!("email/{purpose}"), form, None).await.json();
    (text(&answer["player"]["id"]), text(&answer["auth"]["accessToken"]))
}

async fn connects(server: &Server, id: &str) -> bool {
    match ClientBuilder::player(server, id).try_open().await {
        Ok(client) => client.request_or_close("getServerState", &[]).await.is_some(),
        Err(error) if error.contains(TOKEN_REQUIRED) || error.contains("PLAYER_NOT_FOUND") => false,
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test]
async fn each_player_sees_only_their_own_secret_id() {
    let cluster = TestCluster::start_with(|_, options| options.env("GUEST_AUTH", "")).await;
    let [one, two, three] = &cluster.nodes[..] else { panic!("three nodes") };
    let battle = TestBattle::started_on(one, two).await;
    battle.attack_once(-1).await;
    let publics = [public_id(three, &battle.a.id).await, public_id(three, &battle.b.id).await];
    for (own, other, [own_public, other_public]) in [
        (&battle.a, &battle.b, [&publics[0], &publics[1]]),
        (&battle.b, &battle.a, [&publics[1], &publics[0]]),
    ] {
        own.assert_state_in_sync().await;
        let heard = format!("{:?}", own.client.records());
        assert!(heard.contains(&own.id) && heard.contains(other_public), "{heard}");
        assert!(
            !heard.contains(&other.id) && !heard.contains(&format!("\"{own_public}\"")),
            "{heard}"
        );
        assert!(connects(three, &own.id).await && !connects(three, own_public).await);
        for (id, needs_token) in [(&own.id, false), (own_public, true)] {
            let found = Http::get(three, &format!("/api/v1/auth/check-player/{id}")).send().await;
            let found = &found.json()["data"];
            assert_eq!(
                (&found["playerId"], &found["requiresAuth"]),
                (&json!(id), &json!(needs_token))
            );
        }
    }
    assert!(cluster.nodes.iter().all(|node| !node.has_logged(&battle.a.id)));
}

async fn secret_id_lasts_through_binding_recovery_and_unbinding(store: AccountStorage) {
    let relay = SmtpRelay::start().await;
    let mut server = by_default(relay.configure(store.configure(Options::default()))).start().await;
    let create = async |server: &Server| {
        let request = Http::post(server, "/api/v1/auth/create-guest");
        text(
            &request
                .header("idempotency-key", "8e03978e-40d5-43e8-bc93-6894a57f9324")
                .send()
                .await
                .json()["data"]["playerId"],
        )
    };
    let first = create(&server).await;
    assert_eq!(create(&server).await, first, "a retry");
    let public = public_id(&server, &first).await;
    let rename = |id: &str| {
        let form = json!({"playerId": id, "name": "Ann"});
        Http::put(&server, "/api/v1/auth/update-player-name").json(&form).send()
    };
    assert_eq!(rename(&first).await.json()["data"]["playerId"], first);
    rename(&public).await.assert_error(401, TOKEN_REQUIRED, None);

    let (bound, token) = log_in(&server, &relay, "bind", &first).await;
    assert!(bound == first && !connects(&server, &first).await);
    ClientBuilder::player(&server, &first).token(&token).open().await.settle().await;
    let first_token = token;
    // A player who has had a secret id needs one in every mode.
    server.kill9();
    server.set_env("GUEST_AUTH", "open");
    server.restart().await;
    let (second, token) = log_in(&server, &relay, "recover", "unknown").await;
    assert!(second != first && second != public);
    let unbind = |id: &str| post(&server, "email/unbind", json!({"playerId": id}), Some(&token));
    assert_eq!(unbind(&public).await.status, 400, "that client would have no way back in");
    let other_device = ClientBuilder::player(&server, &first).token(&token).open().await;
    other_device.settle().await;
    assert_eq!(unbind(&second).await.status, 200);
    other_device.closed_within(DEADLINE).await;
    for (token, status) in [(&first_token, 401), (&token, 200)] {
        assert_eq!(crate::tokens::verify(token, &server).await, status);
    }

    server.kill9();
    server.restart().await;
    assert!(!connects(&server, &first).await && connects(&server, &second).await);
    assert!(!connects(&server, &public).await);
    let claim = |id: &str| post(&server, "auth/claim-guest", json!({"playerId": id}), None);
    claim(&public).await.assert_error(401, TOKEN_REQUIRED, None);
    let socket = ClientBuilder::player(&server, &second).open().await;
    socket.settle().await;
    assert_eq!(claim(&second).await.status, 200);
    socket.closed_within(DEADLINE).await;
    assert!(!connects(&server, &second).await);

    // Whoever has logged in with a leaked secret id is logged out by the owner's binding.
    server.kill9();
    server.set_env("GUEST_AUTH", "");
    server.restart().await;
    let leaked = guest(&server).await;
    let (_, thief) = log_in_as(&server, &relay, "bind", &leaked, "thief@example.com").await;
    let unbound = post(&server, "email/unbind", json!({"playerId": leaked}), Some(&thief)).await;
    assert_eq!(unbound.status, 200);
    let (_, owner) = log_in_as(&server, &relay, "bind", &leaked, "owner@example.com").await;
    for (token, status) in [(&thief, 401), (&owner, 200)] {
        assert_eq!(crate::tokens::verify(token, &server).await, status);
    }
}

async fn existing_guests_are_the_choice_of_the_operator(store: AccountStorage) {
    let relay = SmtpRelay::start().await;
    let mut server = by_default(relay.configure(store.configure(Options::default()))).start().await;
    let restart_with = async |server: &mut Server, mode| {
        server.kill9();
        server.set_env("GUEST_AUTH", mode);
        server.restart().await;
    };
    restart_with(&mut server, "open").await;
    let [ann, bob] = [guest(&server).await, guest(&server).await];
    let dir = server.dir().to_str().expect("plain").to_owned();
    let check = async |mode| {
        let mut env = vec![("CLUSTER_ENABLED", "false"), ("GUEST_AUTH", mode)];
        let url = store.url();
        env.extend(url.as_deref().map(|url| ("DATABASE_URL", url)));
        run_to_exit(&["config", "check", "--data-dir", &dir], &env).await
    };
    assert!(String::from_utf8_lossy(&check("").await.stderr).contains("2 existing guest(s)"));
    success_output(&check("secret").await);
    server.kill9();
    server.set_env("GUEST_AUTH", "");
    server.start_again();
    server.wait_for_log("2 existing guest(s) have only their public id").await;
    assert!(!server.wait_for_exit().await.success());

    server.set_env("GUEST_AUTH", "secret");
    server.restart().await;
    assert!(connects(&server, &ann).await);
    let claim = |id: &str| post(&server, "auth/claim-guest", json!({"playerId": id}), None);
    claim(&ann).await.assert_error(403, UNPROVEN, None);

    // A stranger binds an address, and gets as far as a secret id.
    let (_, token) = log_in(&server, &relay, "bind", &ann).await;
    let unbound = post(&server, "email/unbind", json!({"playerId": ann}), Some(&token)).await;
    assert_eq!(unbound.status, 400, "no registered player becomes an open guest");
    let (secret, token) = log_in(&server, &relay, "recover", "unknown").await;
    for method in [hyper::Method::GET, hyper::Method::DELETE] {
        let request = Http::new(&server, method, &format!("/api/v1/players/{ann}/data"));
        let request = request.header("authorization", &format!("Bearer {token}"));
        request.send().await.assert_error(403, UNPROVEN, None);
    }
    let unbound = post(&server, "email/unbind", json!({"playerId": secret}), Some(&token)).await;
    assert_eq!(unbound.status, 200);
    claim(&secret).await.assert_error(403, UNPROVEN, None);

    success_output(&run_cli(&server, &["player", "unbind", &ann, "--id"]).await);
    assert!(connects(&server, &ann).await && !connects(&server, &secret).await);
    assert_eq!(crate::tokens::verify(&token, &server).await, 401);
    let refused = failure_output(&run_cli(&server, &["player", "unbind", &bob, "--id"]).await);
    assert!(refused.contains("no email address was bound"), "{refused}");
}

#[tokio::test]
async fn start_that_is_refused_for_adopted_guests_leaves_the_database_as_it_was() {
    let database = Database::empty().await;
    database.sql("create table players (id text primary key, name text not null)");
    database.sql("insert into players values ('guest-of-the-past-100', 'Ann')");
    let options = by_default(database.configure(Options::default()));
    let refused = options.clone().run_to_exit().await;
    let check = run_to_exit(
        &["config", "check"],
        &[("CLUSTER_ENABLED", "false"), ("DATABASE_URL", &database.url)],
    )
    .await;
    for output in [refused, check] {
        let text = [output.stdout, output.stderr].concat();
        assert!(
            !output.status.success()
                && String::from_utf8_lossy(&text).contains("1 existing guest(s)")
        );
    }
    // Another data directory needs no takeover.
    let server = options.env("GUEST_AUTH", "secret").start().await;
    assert!(connects(&server, "guest-of-the-past-100").await);
}

#[tokio::test]
async fn node_waits_for_the_database_in_order_to_count_its_guests() {
    let database = Database::fresh().await;
    let mut server =
        by_default(database.configure(Options::default())).env("GUEST_AUTH", "open").start().await;
    guest(&server).await;
    server.kill9();
    server.set_env("GUEST_AUTH", "");
    server.set_env("DATABASE_URL", "postgres://nobody@127.0.0.1:1/down");
    server.start_again();
    server.wait_for_log("cannot count the guests").await;
    assert!(!server.has_logged("READY"));
}

#[tokio::test]
async fn secret_id_is_kept_out_of_peer_to_peer_rooms() {
    let server = by_default(Options::default()).start().await;
    let data =
        post(&server, "auth/create-guest", json!({"token": true}), None).await.json()["data"]
            .take();
    let host = ClientBuilder::player(&server, &text(&data["playerId"]));
    let host = host.token(&text(&data["auth"]["accessToken"])).open().await;
    let (secret, among_peers) = (guest(&server).await, [json!({"config": {"battleMode": "p2p"}})]);
    let (ann, public) =
        (ClientBuilder::player(&server, &secret).open().await, public_id(&server, &secret).await);
    assert_eq!(ann.rejected("createPrivateRoom", &among_peers).await.0, "INVALID_STATE");

    let room = [host.ok("createPrivateRoom", &[json!({"config": {}})]).await];
    ann.ok("joinPrivateRoom", &room).await;
    host.ok("updatePrivateRoomConfig", &among_peers).await;
    for (from, to) in [(&host, json!(public)), (&ann, data["playerId"].clone())] {
        let signal = [json!({"targetPlayerId": to, "signal": {"kind": "offer"}})];
        let (_, details) = from.rejected("sendPrivateRoomPeerSignal", &signal).await;
        assert!(details.contains("私密ID"), "{details}");
    }
    ann.ok("leavePrivateRoom", &[]).await;
    assert_eq!(ann.rejected("joinPrivateRoom", &room).await.0, "INVALID_STATE");
}
