//! Email flows (docs/protocol §1.7 and 9). Codes are delivered through a real SMTP relay, and their effects apply on
//! every node.

use hyper::StatusCode;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::harness::cluster::TestCluster;
use crate::harness::process::{Options, run_to_exit};
use crate::harness::relay::SmtpRelay;
use crate::harness::{ClientBuilder, Http, HttpResponse, Server, eventually, guest};

const SEND: &str = "/api/v1/email/send-verification-code";
const VERIFY: &str = "/api/v1/email/verify-code";
const BIND: &str = "/api/v1/email/bind";
const RECOVER: &str = "/api/v1/email/recover";
const UNBIND: &str = "/api/v1/email/unbind";
const INVALID_CODE_MESSAGE: &str = "验证码无效或已过期";
const EMAIL_TAKEN_MESSAGE: &str = "该邮箱已被其他玩家绑定";

/// Posts a request, retrying while the response is 503.
async fn post(server: &Server, path: &str, body: &Value) -> HttpResponse {
    post_with(server, path, body, None).await
}

async fn post_with(server: &Server, path: &str, body: &Value, token: Option<&str>) -> HttpResponse {
    let send = || {
        let mut request = Http::post(server, path).json(body);
        if let Some(token) = token {
            request = request.header("authorization", &format!("Bearer {token}"));
        }
        request.send()
    };
    eventually("a response", send, |response| response.status != StatusCode::SERVICE_UNAVAILABLE)
        .await
}

#[track_caller]
fn assert_rejected(response: &HttpResponse, status: u16, message: &str) {
    let body = response.json();
    assert_eq!((response.status.as_u16(), &body["message"]), (status, &json!(message)), "{body}");
}

fn bind_code_request(email: &str, player: &str) -> Value {
    json!({"email": email, "playerId": player, "purpose": "bind"})
}

fn with_code(email: &str, code: &str, player: &str) -> Value {
    json!({"email": email, "code": code, "playerId": player})
}

/// Returns a different code.
fn wrong_code(code: &str) -> &'static str {
    if code == "111111" { "222222" } else { "111111" }
}

/// Registers a new guest: requests a code, reads it from the mailbox and binds the email address. Returns the player id
/// and the bind response.
pub(crate) async fn register(server: &Server, relay: &SmtpRelay, email: &str) -> (String, Value) {
    let id = guest(server).await;
    let sent = post(server, SEND, &bind_code_request(email, &id)).await;
    assert_eq!(sent.status, StatusCode::OK, "{sent:?}");
    let code = relay.code_to(email).await;
    let bound = post(server, BIND, &with_code(email, &code, &id)).await;
    assert_eq!(bound.status, StatusCode::OK, "{bound:?}");
    (id, bound.json())
}

pub(crate) fn access_token(response: &Value) -> &str {
    response["auth"]["accessToken"].as_str().expect("an access token")
}

for_each_account_storage! {
    code_is_sent_in_a_well_formed_multipart_email
    email_is_logged_without_smtp_relay
    relay_failure_returns_500_and_counts_towards_rate_limit
    registered_player_needs_token_on_every_node
    code_limits_are_cluster_wide_and_survive_full_restart
    concurrent_binds_with_one_code_have_one_winner
}

async fn code_is_sent_in_a_well_formed_multipart_email(store: AccountStorage) {
    let relay = SmtpRelay::start().await;
    let server = store
        .configure(relay.configure(Options::default().env("LOG_LEVEL", "debug")))
        .start()
        .await;
    let id = guest(&server).await;
    let sent = post(&server, SEND, &bind_code_request("ann@game.example", &id)).await;
    assert_eq!(sent.json(), json!({"success": true, "message": "验证码已发送，请查收邮件"}));
    let mail = relay.mail_to("ann@game.example").await;
    let envelope = json!({"from": "<>", "to": ["ann@game.example"]});
    assert_eq!(mail["envelope"], envelope);
    let from = json!({"name": "阿卡迪亚永恒", "address": "noreply@yuuinih.com"});
    assert_eq!(mail["from"], from);
    assert_eq!(mail["subject"], "绑定邮箱验证码 - 阿卡迪亚永恒");
    assert_eq!((&mail["type"], &mail["ascii"]), (&json!("multipart/alternative"), &json!(true)));
    assert_eq!(mail["defects"], json!([]));
    assert!(mail["messageId"].as_str().unwrap().ends_with("@yuuinih.com>"), "{mail}");
    let code = relay.code_to("ann@game.example").await;
    assert!((100_000..1_000_000).contains(&code.parse::<u32>().unwrap()), "{code}");
    for part in ["text/plain", "text/html"] {
        let text = mail["parts"][part].as_str().unwrap();
        assert!(text.contains("绑定邮箱") && text.contains("游客-"), "{text}");
    }
    // Neither the email address nor the code may appear in the logs. A timestamp may happen to look like the code.
    let timestamp_suffix = format!("{code}Z");
    for secret in ["ann@game.example", &code] {
        let logged = server.log().find(|line| line.replace(&timestamp_suffix, "").contains(secret));
        assert_eq!(logged, None, "the logs contain {secret}");
    }
}

#[tokio::test]
async fn email_names_the_studios_own_game() {
    let rules = "export default { start: () => ({}), choices: () => [1], choose() {}, end: () => null, view: () => ({}) }";
    let relay = SmtpRelay::start().await;
    for (setting, name, address) in
        [("", "short", "a@game.example"), ("Short Stories", "Short Stories", "b@game.example")]
    {
        let (options, _pack) =
            relay.configure(Server::with("EMAIL_FROM_NAME", setting)).with_rules(rules);
        let server = options.start().await;
        let request = bind_code_request(address, &guest(&server).await);
        post(&server, &format!("{SEND}?lang=en"), &request).await;
        let mail = relay.mail_to(address).await;
        assert_eq!(mail["from"]["name"], name);
        for part in [&mail["subject"], &mail["parts"]["text/plain"], &mail["parts"]["text/html"]] {
            let text = part.as_str().unwrap();
            assert!(text.contains(name) && !text.contains("Arcadia"), "{text}");
        }
    }
}

async fn email_is_logged_without_smtp_relay(store: AccountStorage) {
    let server = store.start().await;
    let id = guest(&server).await;
    post(&server, SEND, &bind_code_request("ann@game.example", &id)).await;
    server.wait_for_log("您正在进行绑定邮箱操作").await;
    server.wait_for_log("ann@game.example").await;
}

async fn relay_failure_returns_500_and_counts_towards_rate_limit(store: AccountStorage) {
    let refusing = SmtpRelay::start_rejecting().await;
    let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let closing = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let (silent_port, closing_port) =
        (silent.local_addr().unwrap().port(), closing.local_addr().unwrap().port());
    let closes = tokio::spawn(async move {
        while let Ok((stream, _)) = closing.accept().await {
            drop(stream);
        }
    });
    let by_port = |port: u16| {
        Options::default()
            .env("EMAIL_PROVIDER", "smtp")
            .env("SMTP_HOST", "127.0.0.1")
            .env("SMTP_PORT", &port.to_string())
    };
    let options =
        [refusing.configure(Options::default()), by_port(silent_port), by_port(closing_port)];
    // With a database, the three servers share their codes, so each needs its own email address.
    let emails = ["ann@game.example", "bob@game.example", "cat@game.example"];
    for (options, email) in options.into_iter().zip(emails) {
        let options = match &store {
            AccountStorage::Postgres(database) if email != emails[0] => database.take_over(options),
            _ => options,
        };
        let server = store.configure(options).start().await;
        let id = guest(&server).await;
        let body = bind_code_request(email, &id);
        assert_rejected(&post(&server, SEND, &body).await, 500, "验证码发送失败，请稍后重试");
        let again = post(&server, SEND, &body).await;
        assert_rejected(&again, 429, "发送过于频繁，请稍后再试");
        assert_eq!(again.json()["rateLimitSeconds"], 60);
        server.wait_for_log("failed to email a verification code").await;
        assert!(
            !server.has_logged(email),
            "the relay's reply must not be logged, because it quotes the address"
        );
    }
    drop(silent);
    closes.abort();
}

async fn registered_player_needs_token_on_every_node(store: AccountStorage) {
    let relay = SmtpRelay::start().await;
    let cluster =
        TestCluster::start_with(|_, options| store.configure(relay.configure(options))).await;
    let [one, two, three] = &cluster.nodes[..] else { panic!("three nodes") };
    let (id, bound) = register(one, &relay, "ann@game.example").await;
    let player = &bound["player"];
    assert_eq!((&player["id"], &player["email"]), (&json!(id), &json!("ann@game.example")));
    assert_eq!((&player["is_registered"], &player["email_verified"]), (&json!(true), &json!(true)));

    // From now on the token is required and sufficient, also on other nodes.
    let rename = |name: &str| json!({"playerId": id, "name": name});
    let path = "/api/v1/auth/update-player-name";
    let rename_without_token = || Http::put(two, path).json(&rename("Eve")).send();
    let response =
        eventually("the other node to apply the registration", rename_without_token, |it| {
            it.status == 401
        })
        .await;
    response.assert_error(401, "TOKEN_REQUIRED_FOR_REGISTERED_USER", None);
    let token = access_token(&bound);
    let rename_with_token = || {
        let bearer = format!("Bearer {token}");
        Http::put(two, path).header("authorization", &bearer).json(&rename("Ann")).send()
    };
    eventually("a new name", rename_with_token, |it| it.status == 200).await;
    let Err(text) = ClientBuilder::player(three, &id).try_open().await else {
        panic!("connected without a token")
    };
    assert_eq!(text, "TOKEN_REQUIRED_FOR_REGISTERED_USER");
    ClientBuilder::player(three, &id).token(token).open().await.settle().await;

    // Recover the account on another device, through another node.
    let recover = json!({"email": "ann@game.example", "purpose": "recover"});
    assert_eq!(post(two, SEND, &recover).await.status, StatusCode::OK);
    let recovering = || async {
        let mail = relay.mail_to("ann@game.example").await;
        mail["subject"].as_str().unwrap_or_default().to_owned()
    };
    eventually("the recovery email", recovering, |it| it.starts_with("恢复玩家ID")).await;
    let code = relay.code_to("ann@game.example").await;
    let body = json!({"email": "ann@game.example", "code": code});
    let recovered = post(three, RECOVER, &body).await;
    assert_eq!(recovered.status, StatusCode::OK, "{recovered:?}");
    let recovered = recovered.json();
    assert_eq!(recovered["player"]["id"], json!(id));
    assert_eq!(recovered["player"]["name"], "Ann");
    ClientBuilder::player(one, &id).token(access_token(&recovered)).open().await.settle().await;
    assert_rejected(&post(one, RECOVER, &body).await, 400, INVALID_CODE_MESSAGE);

    // Unbinding makes the player a guest again.
    let unbound =
        post_with(two, UNBIND, &json!({"playerId": id}), Some(access_token(&recovered))).await;
    assert_eq!(unbound.json(), json!({"success": true, "message": "邮箱解绑成功"}));
    let open = || async { ClientBuilder::player(three, &id).try_open().await.is_ok() };
    eventually("a connection without a token", open, |open| *open).await;
    let path = "/api/v1/email/check-binding?email=ann@game.example";
    assert_eq!(Http::get(three, path).send().await.json(), json!({"bound": false}));
}

async fn code_limits_are_cluster_wide_and_survive_full_restart(store: AccountStorage) {
    let relay = SmtpRelay::start().await;
    let limited = |_, options: Options| {
        store
            .configure(relay.configure(options))
            .env("EMAIL_CODES_PER_IP", "3")
            .env("EMAIL_CODES_PER_ADDRESS", "2")
    };
    let mut cluster = TestCluster::start_with(limited).await;
    let id = guest(&cluster.nodes[0]).await;
    for (node, email) in ["a@x.example", "b@x.example", "c@x.example"].iter().enumerate() {
        let sent = post(&cluster.nodes[node], SEND, &bind_code_request(email, &id)).await;
        assert_eq!(sent.status, StatusCode::OK, "{sent:?}");
    }
    let too_often = "发送过于频繁，请稍后再试";
    // The first is too soon after a code that another node sent. The second exceeds the limit per IP address.
    for (node, email) in [(1, "a@x.example"), (2, "d@x.example")] {
        assert_rejected(
            &post(&cluster.nodes[node], SEND, &bind_code_request(email, &id)).await,
            429,
            too_often,
        );
    }
    assert_eq!(relay.count(), 3);
    let code = relay.code_to("b@x.example").await;
    for node in [0, 1] {
        let verify = json!({"email": "b@x.example", "code": wrong_code(&code), "playerId": id, "purpose": "bind"});
        assert_rejected(
            &post(&cluster.nodes[node], VERIFY, &verify).await,
            400,
            INVALID_CODE_MESSAGE,
        );
    }

    cluster.nodes.iter_mut().for_each(Server::kill9);
    cluster.restart_dead().await;
    assert_rejected(
        &post(&cluster.nodes[0], SEND, &bind_code_request("d@x.example", &id)).await,
        429,
        too_often,
    );
    // Failed attempts survive the restart too, so three more invalidate the code.
    let bind = |code: &str| with_code("b@x.example", code, &id);
    for node in [2, 1, 0] {
        let response = post(&cluster.nodes[node], BIND, &bind(wrong_code(&code))).await;
        assert_rejected(&response, 400, INVALID_CODE_MESSAGE);
    }
    assert_rejected(&post(&cluster.nodes[1], BIND, &bind(&code)).await, 400, INVALID_CODE_MESSAGE);
    let code = relay.code_to("c@x.example").await;
    let bound = post(&cluster.nodes[2], BIND, &with_code("c@x.example", &code, &id)).await;
    assert_eq!(bound.status, StatusCode::OK, "a code also survives the restart: {bound:?}");
}

async fn concurrent_binds_with_one_code_have_one_winner(store: AccountStorage) {
    let relay = SmtpRelay::start().await;
    let cluster =
        TestCluster::start_with(|_, options| store.configure(relay.configure(options))).await;
    let (ann, bob) = (guest(&cluster.nodes[0]).await, guest(&cluster.nodes[1]).await);
    for round in 0..5 {
        let email = format!("race{round}@x.example");
        let sent = post(&cluster.nodes[2], SEND, &bind_code_request(&email, &ann)).await;
        assert_eq!(sent.status, StatusCode::OK, "{sent:?}");
        let code = relay.code_to(&email).await;
        let contenders = [
            (&cluster.nodes[0], guest(&cluster.nodes[0]).await),
            (&cluster.nodes[1], guest(&cluster.nodes[1]).await),
        ];
        let bodies = contenders.each_ref().map(|(_, id)| with_code(&email, &code, id));
        let both = tokio::join!(
            post(contenders[0].0, BIND, &bodies[0]),
            post(contenders[1].0, BIND, &bodies[1])
        );
        let both = [both.0, both.1];
        let won: Vec<usize> =
            (0..2).filter(|index| both[*index].status == StatusCode::OK).collect();
        let &[winner] = &won[..] else { panic!("round {round}: {both:?}") };
        // The error depends on which check fails first.
        let lost = &both[1 - winner];
        let message = lost.json()["message"].clone();
        assert!(
            lost.status == 400
                && (message == INVALID_CODE_MESSAGE || message == EMAIL_TAKEN_MESSAGE),
            "{lost:?}"
        );
        let path = format!("/api/v1/email/check-binding?email={email}");
        let token = format!("Bearer {}", access_token(&both[winner].json()));
        let owner = Http::get(&cluster.nodes[2], &path).header("authorization", &token);
        let owner = owner.send().await.json();
        assert_eq!(owner["playerId"], json!(contenders[winner].1));
        // The loser can no longer request a code for this email address.
        let loser = bind_code_request(&email, &contenders[1 - winner].1);
        assert_rejected(&post(&cluster.nodes[2], SEND, &loser).await, 400, EMAIL_TAKEN_MESSAGE);
    }
    // These two never used a code, so they are still guests.
    for id in [ann, bob] {
        ClientBuilder::player(&cluster.nodes[2], &id).open().await.settle().await;
    }
}

#[tokio::test]
async fn run_without_a_provider_refuses_to_send_a_code() {
    let alone = Options::default().production().env("CLUSTER_ENABLED", "false");
    let server = alone.env("BIND_HOST", "127.0.0.1").start().await;
    let guest = Http::post(&server, "/api/v1/auth/create-guest").send().await.json();
    let body = json!({"email": "ann@game.example", "playerId": guest["data"]["playerId"], "purpose": "bind"});
    // The second request would be rate-limited if the first had stored a code.
    for _ in 0..2 {
        let response = Http::post(&server, SEND).json(&body).send().await;
        response.assert_error(503, "EMAIL_NOT_CONFIGURED", None);
    }
    assert!(!server.has_logged("ann@game.example"));
}

#[tokio::test]
async fn unsupported_email_providers_are_rejected_with_advice() {
    for provider in ["sendgrid", "ses"] {
        let output = Options::default().env("EMAIL_PROVIDER", provider).run_to_exit().await;
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{text}");
        assert!(text.contains("EMAIL_PROVIDER") && text.contains("SMTP relays"), "{text}");
    }
    let output = Options::default().env("EMAIL_PROVIDER", "smtp").run_to_exit().await;
    assert!(String::from_utf8_lossy(&output.stderr).contains("SMTP_HOST is not set"));
}

#[tokio::test]
async fn config_command_sends_an_email_or_explains_the_failure() {
    let relay = SmtpRelay::start().await;
    let port = relay.port().to_string();
    let send = async |extra: &[(&str, &str)]| {
        let env = [("EMAIL_PROVIDER", "smtp"), ("SMTP_HOST", "127.0.0.1"), ("SMTP_PORT", &port)];
        run_to_exit(&["config", "test-email", "ann@example.com", "--dev"], &[&env, extra].concat())
            .await
    };
    assert_eq!(send(&[]).await.status.code(), Some(0));
    relay.mail_to("ann@example.com").await;
    let failed = send(&[("SMTP_SECURE", "true"), ("EMAIL_FORM", "x")]).await;
    let text = String::from_utf8_lossy(&failed.stderr);
    assert_eq!(failed.status.code(), Some(1));
    assert!(
        text.contains("does not use implicit TLS") && text.contains("did you mean EMAIL_FROM?"),
        "{text}"
    );
}
