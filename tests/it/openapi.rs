//! Validates real responses against the OpenAPI document: every documented route, with every key and error code that it
//! returns.

mod backend;
mod bans;
mod document;
mod guests;
mod matchmaking;

use document::{OpenApiDocument, RequestExtras, bare, with_json, with_text, with_token};
use hyper::Method;
use serde_json::{Value, json};

use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::relay::SmtpRelay;
use crate::harness::{Http, Server, TestBattle, eventually, guest};
use crate::reports::surrender;
use crate::tokens::{GuestTokens, require_tokens};

const UNKNOWN_ID: &str = "AAAAAAAAAAAAAAAAAAAAA";
const GET: Method = Method::GET;
const POST: Method = Method::POST;
const PUT: Method = Method::PUT;
const DELETE: Method = Method::DELETE;

/// Exercises every route of one server, once successfully and with requests that it rejects.
struct RouteTester<'a> {
    document: &'a OpenApiDocument,
    server: &'a Server,
    relay: &'a SmtpRelay,
    ann: GuestTokens,
    bob: GuestTokens,
}

impl RouteTester<'_> {
    async fn expect_status(
        &self,
        status: u16,
        method: Method,
        path: &str,
        request: RequestExtras<'_>,
    ) -> Value {
        let response = self.document.send_and_validate(self.server, method, path, request).await;
        assert_eq!(response.status, status, "{path}: {response:?}");
        serde_json::from_slice(&response.body).unwrap_or_default()
    }

    async fn check_node_routes(&self) {
        let assign = "/api/v1/cluster/assign";
        let battles = "/api/v1/live-battles";
        for path in ["/health", "/ready", "/cluster/status", "/metrics", assign, battles] {
            self.expect_status(200, GET, path, bare()).await;
        }
    }

    async fn check_rule_sets(&self) {
        let root = "/api/v1/rulesets";
        self.expect_status(200, GET, "/api/v1/games", bare()).await;
        for path in [
            "live-battles",
            "rulesets",
            "rulesets/elo-enabled",
            "rulesets/a",
            "elo/player/a",
            "elo/player/a/b",
            "elo/player/a/b/history",
            "elo/leaderboard/a",
            "elo/statistics/a",
            "elo/predict/a/b/c",
        ] {
            self.expect_status(404, GET, &format!("/api/v1/{path}?game=nothing"), bare()).await;
        }
        self.expect_status(200, GET, root, bare()).await;
        self.expect_status(200, GET, &format!("{root}/elo-enabled"), bare()).await;
        self.expect_status(200, GET, &format!("{root}/competitive_ruleset"), bare()).await;
        self.expect_status(404, GET, &format!("{root}/nothing"), bare()).await;
        self.expect_status(400, GET, &format!("{root}/%FF"), bare()).await;
    }

    async fn check_players(&self) {
        let create = "/api/v1/auth/create-guest";
        let key = |key| RequestExtras { header: Some(("idempotency-key", key)), ..bare() };
        self.expect_status(200, POST, create, key("once")).await;
        self.expect_status(400, POST, create, key("not a key")).await;
        self.expect_status(400, POST, create, with_text("{")).await;
        let encoded = |coding| RequestExtras {
            header: Some(("content-encoding", coding)),
            ..with_text("{}")
        };
        self.expect_status(400, POST, create, encoded("gzip")).await;
        self.expect_status(415, POST, create, encoded("zstd")).await;
        let check = |id: &str| format!("/api/v1/auth/check-player/{id}");
        self.expect_status(200, GET, &check(&self.ann.id), bare()).await;
        self.expect_status(404, GET, &check(UNKNOWN_ID), bare()).await;
        self.expect_status(400, GET, &check("%FF"), bare()).await;

        let rename = "/api/v1/auth/update-player-name";
        let payload = |id: &str, name: &str| with_json(&json!({"playerId": id, "name": name}));
        let ann =
            || RequestExtras { token: Some(&self.ann.access), ..payload(&self.ann.id, "Ann") };
        self.expect_status(200, PUT, rename, ann()).await;
        let empty_key = RequestExtras { header: Some(("idempotency-key", "")), ..ann() };
        self.expect_status(400, PUT, rename, empty_key).await;
        self.expect_status(400, PUT, rename, bare()).await;
        let unnamed =
            RequestExtras { body: payload(&self.ann.id, "").body, ..with_token(&self.ann.access) };
        self.expect_status(400, PUT, rename, unnamed).await;
        self.expect_status(401, PUT, rename, payload(&self.ann.id, "Eve")).await;
        self.expect_status(401, PUT, rename, RequestExtras { token: Some("x"), ..ann() }).await;
        self.expect_status(
            403,
            PUT,
            rename,
            RequestExtras { token: Some(&self.bob.access), ..ann() },
        )
        .await;
        self.expect_status(404, PUT, rename, payload(UNKNOWN_ID, "Eve")).await;
    }

    async fn check_sessions(&self) {
        let ann = &self.ann;
        for root in ["/api/v1/sessions/sessions", "/api/v1/sessions"] {
            let all = format!("{root}/{}", ann.id);
            let tabs = (
                ann.builder(self.server).session("one").open().await,
                ann.builder(self.server).session("two").open().await,
            );
            tabs.0.settle().await;
            tabs.1.settle().await;
            let listed = self.expect_status(200, GET, &all, with_token(&ann.access)).await;
            assert_eq!(listed["data"]["sessionCount"], 2, "{listed}");
            self.expect_status(401, GET, &all, bare()).await;
            self.expect_status(403, GET, &all, with_token(&self.bob.access)).await;
            self.expect_status(400, GET, &format!("{root}/%FF"), with_token(&ann.access)).await;
            self.expect_status(200, DELETE, &format!("{all}/one"), with_token(&ann.access)).await;
            self.expect_status(404, DELETE, &format!("{all}/one"), with_token(&ann.access)).await;
            self.expect_status(
                400,
                DELETE,
                &format!("{all}/{}", "x".repeat(65)),
                with_token(&ann.access),
            )
            .await;
            self.expect_status(200, DELETE, &all, with_token(&ann.access)).await;
            self.expect_status(404, DELETE, &all, with_token(&ann.access)).await;
            for (method, path) in [(GET, "stats"), (POST, "cleanup")] {
                let path = format!("{root}/{path}");
                self.expect_status(401, method.clone(), &path, bare()).await;
                self.expect_status(403, method.clone(), &path, with_token(&self.bob.access)).await;
            }
        }
    }

    /// Uses a separate server on which guests need no token.
    async fn check_reports(&self) {
        let server = Server::start().await;
        let expect_status = async |status: u16, path: &str| {
            let response = self
                .document
                .send_and_validate(&server, GET, &format!("/api/v1{path}"), bare())
                .await;
            assert_eq!(response.status, status, "{path}: {response:?}");
            response.json()
        };
        let none = expect_status(200, "/battles").await;
        assert_eq!(none["total"], 0);
        let battle = TestBattle::started(&server).await;
        expect_status(200, "/battles").await;
        let id = &battle.a.id;
        expect_status(200, &format!("/players/{id}")).await;
        expect_status(404, &format!("/players/{id}/stats")).await;
        surrender(&battle.a, &battle.b).await;
        let battles = expect_status(200, &format!("/players/{id}/battles")).await;
        let report = battles["data"][0]["id"].as_str().unwrap();
        expect_status(200, &format!("/battles/{report}")).await;
        expect_status(200, "/battles?limit=1&offset=0").await;
        expect_status(200, &format!("/players/{id}/stats")).await;
        self.check_rating_routes(&server, id).await;
        expect_status(200, "/players?search=%E6%B8%B8").await;
        expect_status(200, "/statistics").await;
        expect_status(404, "/battles/x").await;
        expect_status(404, "/players/x").await;
        for path in ["/battles?limit=101", "/players/x/battles?offset=-1", "/players"] {
            expect_status(400, path).await;
        }
    }

    async fn check_admin_routes(&self, token: &str) {
        for root in ["/api/v1/sessions/sessions", "/api/v1/sessions"] {
            self.expect_status(200, GET, &format!("{root}/stats"), with_token(token)).await;
            self.expect_status(200, POST, &format!("{root}/cleanup"), with_token(token)).await;
        }
        let root = "/api/v1/cluster";
        let by_admin = |body: Value| RequestExtras { token: Some(token), ..with_json(&body) };
        let announce = format!("{root}/announce");
        for to in [json!("all"), json!({"player": UNKNOWN_ID}), json!({"room": UNKNOWN_ID})] {
            let news = json!({"to": to, "event": "announcement", "data": {"text": "hello"}});
            self.expect_status(200, POST, &announce, by_admin(news)).await;
        }
        self.expect_status(403, POST, &announce, by_admin(json!({"to": "all", "event": "x"})))
            .await;
        self.expect_status(400, POST, &announce, by_admin(json!({"to": "x", "event": "x"}))).await;
        self.expect_status(
            400,
            POST,
            &announce,
            RequestExtras { token: Some(token), ..with_text("{") },
        )
        .await;
        let disconnect = format!("{root}/disconnect");
        self.expect_status(200, POST, &disconnect, by_admin(json!({"playerId": UNKNOWN_ID}))).await;
        self.expect_status(400, POST, &disconnect, by_admin(json!({"playerId": "x"}))).await;
        let counts =
            self.expect_status(200, GET, &format!("{root}/sockets"), with_token(token)).await;
        assert_eq!(counts["data"]["complete"], true, "{counts}");
        for (method, path) in [(POST, "announce"), (POST, "disconnect"), (GET, "sockets")] {
            let path = format!("{root}/{path}");
            self.expect_status(401, method.clone(), &path, bare()).await;
            self.expect_status(403, method, &path, with_token(&self.bob.access)).await;
        }
    }

    /// Exercises the email routes and returns an admin token.
    async fn check_email(&self) -> String {
        let (ann, email) = (&self.ann, "ann@game.example");
        let send = "/api/v1/email/send-verification-code";
        let by_ann = |body: Value| RequestExtras { token: Some(&ann.access), ..with_json(&body) };
        let wanted = json!({"email": email, "playerId": ann.id, "purpose": "bind"});
        self.expect_status(200, POST, send, by_ann(wanted.clone())).await;
        self.expect_status(429, POST, send, by_ann(wanted.clone())).await;
        self.expect_status(401, POST, send, with_json(&wanted)).await;
        let eve = RequestExtras { token: Some(&self.bob.access), ..with_json(&wanted) };
        self.expect_status(403, POST, send, eve).await;
        self.expect_status(400, POST, send, with_json(&json!({"email": email, "purpose": "bind"})))
            .await;
        self.expect_status(400, POST, send, with_text("{")).await;
        let unbound = json!({"email": "nobody@game.example", "purpose": "recover"});
        self.expect_status(404, POST, send, with_json(&unbound)).await;
        let unknown_player = json!({"email": email, "playerId": UNKNOWN_ID, "purpose": "bind"});
        self.expect_status(404, POST, send, with_json(&unknown_player)).await;

        let code = self.relay.code_to(email).await;
        let verify = "/api/v1/email/verify-code";
        let request = |code: &str| {
            by_ann(json!({"email": email, "playerId": ann.id, "code": code, "purpose": "bind"}))
        };
        self.expect_status(200, POST, verify, request(&code)).await;
        self.expect_status(400, POST, verify, request("000000")).await;
        self.expect_status(400, POST, verify, bare()).await;
        let bind = "/api/v1/email/bind";
        let request =
            |code: &str| by_ann(json!({"email": email, "playerId": ann.id, "code": code}));
        self.expect_status(400, POST, bind, request("000000")).await;
        self.expect_status(400, POST, bind, bare()).await;
        self.expect_status(200, POST, bind, request(&code)).await;

        let check = "/api/v1/email/check-binding?email=";
        self.expect_status(200, GET, &format!("{check}{email}"), bare()).await;
        self.expect_status(200, GET, &format!("{check}nobody@game.example"), bare()).await;
        self.expect_status(400, GET, &format!("{check}nobody"), bare()).await;

        self.expect_status(
            200,
            POST,
            send,
            with_json(&json!({"email": email, "purpose": "recover"})),
        )
        .await;
        let mailed = || async { (self.relay.count(), self.relay.code_to(email).await) };
        let (_, second) = eventually("second email", mailed, |(count, _)| *count == 2).await;
        let recover = "/api/v1/email/recover";
        let request = |code: &str| with_json(&json!({"email": email, "code": code}));
        self.expect_status(400, POST, recover, request("000000")).await;
        self.expect_status(400, POST, recover, with_text("{")).await;
        let recovered = self.expect_status(200, POST, recover, request(&second)).await;
        recovered["auth"]["accessToken"].as_str().unwrap().to_owned()
    }

    async fn check_unbinding(&self, token: &str) {
        let unbind = "/api/v1/email/unbind";
        let payload = |holder: &GuestTokens| with_json(&json!({"playerId": holder.id}));
        let guest = RequestExtras { token: Some(&self.bob.access), ..payload(&self.bob) };
        self.expect_status(403, POST, unbind, guest).await;
        self.expect_status(400, POST, unbind, bare()).await;
        self.expect_status(401, POST, unbind, payload(&self.ann)).await;
        self.expect_status(
            200,
            POST,
            unbind,
            RequestExtras { token: Some(token), ..payload(&self.ann) },
        )
        .await;
    }

    async fn check_tokens(&self) {
        let (verify, bob) = ("/api/v1/auth/verify", &self.bob);
        self.expect_status(200, GET, verify, with_token(&bob.access)).await;
        self.expect_status(401, GET, verify, bare()).await;
        self.expect_status(401, GET, verify, with_token("x")).await;
        let refresh = "/api/v1/auth/refresh";
        let payload = |token: &str| with_json(&json!({"refreshToken": token}));
        self.expect_status(400, POST, refresh, payload("")).await;
        self.expect_status(401, POST, refresh, payload("x")).await;
        let pair = self.expect_status(200, POST, refresh, payload(&bob.refresh)).await;
        let token = pair["data"]["accessToken"].as_str().unwrap();
        let logout = "/api/v1/auth/logout";
        self.expect_status(401, POST, logout, bare()).await;
        self.expect_status(200, POST, logout, with_token(token)).await;
        self.expect_status(401, POST, logout, with_token(token)).await;
    }
}

#[tokio::test]
async fn all_responses_match_openapi_document() {
    let relay = SmtpRelay::start().await;
    let options = require_tokens(relay.configure(Options::default()));
    let server = options
        .env("CLUSTER_ENABLED", "true")
        .env("ADMIN_EMAILS", "ann@game.example")
        .start()
        .await;
    let document = OpenApiDocument::fetch(&server).await;
    let (ann, bob) = (GuestTokens::create(&server).await, GuestTokens::create(&server).await);
    let tester = RouteTester { document: &document, server: &server, relay: &relay, ann, bob };
    tester.check_node_routes().await;
    tester.check_rule_sets().await;
    tester.check_players().await;
    tester.check_sessions().await;
    tester.check_reports().await;
    tester.check_matchmaking_routes().await;
    let token = tester.check_email().await;
    tester.check_admin_routes(&token).await;
    tester.check_bans(&token).await;
    tester.check_personal_data().await;
    tester.check_unbinding(&token).await;
    tester.check_tokens().await;
    guests::check_claims(&document).await;
    backend::check(&document).await;
    assert_eq!(
        document.observed(200),
        document.operations(),
        "every operation must have succeeded at least once"
    );
}

#[tokio::test]
async fn responses_outside_cluster_mode_match_document() {
    let server = Server::with("CLUSTER_ENABLED", "false")
        .env("RATE_LIMIT_AUTH", "5")
        .env("RATE_LIMIT_EMAIL", "2")
        .env("RATE_LIMIT_ASSIGN", "1")
        .start()
        .await;
    let document = OpenApiDocument::fetch(&server).await;
    for path in ["/health", "/cluster/status"] {
        document.send_and_validate(&server, GET, path, bare()).await;
    }
    document.send_and_validate(&server, POST, "/api/v1/auth/create-guest", bare()).await;
    let operations = document.operations();
    let roots = ["/api/v1/auth", "/api/v1/email", "/api/v1/cluster/assign"];
    let limited = operations
        .iter()
        .filter_map(|named| named.split_once(' '))
        .filter(|(_, path)| roots.iter().any(|root| path.starts_with(root)));
    let limited: Vec<_> = limited.collect();
    // The first round uses up the allowance. Invalid requests count towards it too.
    for round in 0..2 {
        for (method, path) in &limited {
            let method = Method::from_bytes(method.as_bytes()).unwrap();
            let path = path.replace("{playerId}", UNKNOWN_ID);
            let response = document.send_and_validate(&server, method, &path, bare()).await;
            assert!(round == 0 || response.status == 429, "{path}: {response:?}");
        }
    }
}

#[tokio::test]
async fn responses_without_quorum_match_document() {
    let mut cluster = TestCluster::start().await;
    let document = OpenApiDocument::fetch(&cluster.nodes[0]).await;
    let id = guest(&cluster.nodes[0]).await;
    cluster.nodes[1].kill9();
    cluster.nodes[2].kill9();
    let server = &cluster.nodes[0];
    let create = || document.send_and_validate(server, POST, "/api/v1/auth/create-guest", bare());
    eventually("503 response to guest creation", create, |it| it.status == 503).await;
    for path in ["/health", "/cluster/status"] {
        document.send_and_validate(server, GET, path, bare()).await;
    }
    let assign = || document.send_and_validate(server, GET, "/api/v1/cluster/assign", bare());
    eventually("503 response to instance assignment", assign, |it| it.status == 503).await;
    let rename = with_json(&json!({"playerId": id, "name": "Ann"}));
    let rename =
        document.send_and_validate(server, PUT, "/api/v1/auth/update-player-name", rename).await;
    assert_eq!(rename.status, 503);
}

#[tokio::test]
#[should_panic(expected = "Additional properties are not allowed ('playerName' was unexpected)")]
async fn undocumented_response_key_is_detected() {
    let server = Server::start().await;
    let mut document = OpenApiDocument::fetch(&server).await;
    let schema = &mut document.all["components"]["schemas"]["Success_Guest"];
    let guest = &mut schema["properties"]["data"];
    guest["properties"].as_object_mut().unwrap().remove("playerName").unwrap();
    guest["required"] = json!([]);
    document.send_and_validate(&server, POST, "/api/v1/auth/create-guest", bare()).await;
}

#[tokio::test]
async fn only_documented_methods_are_served_for_each_route() {
    let server = Server::start().await;
    let document = OpenApiDocument::fetch(&server).await;
    let paths = document.all["paths"].as_object().unwrap();
    assert!(paths.len() > 20, "{paths:?}");
    for (path, item) in paths {
        for method in [GET, POST, PUT, DELETE, Method::PATCH] {
            let described = item.get(method.as_str().to_lowercase()).is_some();
            let path = path.replace(['{', '}'], "");
            let response = Http::new(&server, method.clone(), &path).send().await;
            let unknown = response.body.starts_with(format!("Cannot {method} {path}").as_bytes());
            assert_eq!(described, !unknown, "{method} {path}: {response:?}");
        }
    }
}

#[tokio::test]
async fn api_docs_page_and_assets_are_self_hosted() {
    let server = Server::start().await;
    let moved = Http::get(&server, "/api-docs").send().await;
    assert_eq!((moved.status.as_u16(), moved.header("location")), (308, "api-docs/"));
    let page = Http::get(&server, "/api-docs/").send().await;
    assert_eq!((page.status.as_u16(), page.header("content-type")), (200, "text/html"));
    let policy = page.header("content-security-policy");
    assert!(policy.starts_with("default-src 'self';") && !policy.contains("http"), "{policy}");
    let page = String::from_utf8(page.body.to_vec()).unwrap();
    let named = page.split(['"', '\'']).skip(1).step_by(2);
    let assets: Vec<_> =
        named.filter(|name| name.contains(".js") || name.contains(".css")).collect();
    assert!(assets.len() >= 4, "{page}");
    assert!(!page.contains("//"), "{page}");
    for name in assets {
        let name = name.trim_start_matches("./");
        let asset = Http::get(&server, &format!("/api-docs/{name}")).send().await;
        assert_eq!(asset.status, 200, "{name}");
        let kind = if name.ends_with(".js") { "text/javascript" } else { "text/css" };
        assert_eq!(asset.header("content-type"), kind, "{name}");
        assert!(!asset.body.is_empty(), "{name}");
    }
    let start = Http::get(&server, "/api-docs/swagger-initializer.js").send().await;
    let start = String::from_utf8(start.body.to_vec()).unwrap();
    assert!(start.contains("\"../api-docs.json\"") && !start.contains("://"), "{start}");
    assert!(start.contains("\"validatorUrl\": \"none\""), "{start}");
    let nothing = Http::get(&server, "/api-docs/nothing.js").send().await;
    assert_eq!(
        (nothing.status.as_u16(), &nothing.body[..]),
        (404, &b"Cannot GET /api-docs/nothing.js"[..])
    );
}
