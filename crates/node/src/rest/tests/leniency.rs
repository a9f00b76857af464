//! Tests of requests as real clients, proxies and people send them, beyond what the API document specifies.

use std::io::Write;

use axum::body::Body;
use axum::http::{Method, Request, StatusCode};
use flate2::Compression;
use flate2::write::{GzEncoder, ZlibEncoder};
use serde_json::{Value, json};

use super::{CREATE, RENAME, RestTestNode, TestResponse};

const BROWSER: &str = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8";

impl RestTestNode {
    async fn put(&self, headers: &[(&str, &str)], body: Vec<u8>) -> TestResponse {
        let mut request = Request::put(RENAME);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.send(request.body(Body::from(body)).unwrap()).await
    }

    async fn rename_with_key(&self, key: &str, id: &str, name: &str) -> TestResponse {
        let headers = [("content-type", "application/json"), ("idempotency-key", key)];
        self.put(&headers, json!({"playerId": id, "name": name}).to_string().into()).await
    }

    async fn name(&self, id: &str) -> Value {
        self.get(&format!("/api/v1/auth/check-player/{id}")).await.json()["data"]["playerName"]
            .take()
    }
}

fn utf_16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[tokio::test]
async fn body_is_decoded_in_any_supported_charset() {
    let node = RestTestNode::start().await;
    let id = node.guest().await;
    let (json_type, form_type) = ("application/json", "application/x-www-form-urlencoded");
    let json = |name: &str| format!("{{\r\n\"playerId\":\"{id}\",\"name\":\"{name}\"}}\r\n");
    let form = |name: &str| format!("playerId={id}&name={name}\r\n");
    for (kind, body, name) in [
        (json_type, format!("\u{feff}{}", json("a 游")).into_bytes(), "a 游"),
        (json_type, utf_16(&format!("\u{feff}{}", json("b 游"))), "b 游"),
        ("application/json; charset=utf-16", utf_16(&json("c 游")), "c 游"),
        (
            "application/json; charset=\"GBK\"",
            encoding_rs::GBK.encode(&json("d 游")).0.into(),
            "d 游",
        ),
        (form_type, format!("\u{feff}{}", form("e+%E6%B8%B8")).into_bytes(), "e 游"),
        ("application/x-www-form-urlencoded;charset=iso-8859-1", form("f+%E9").into_bytes(), "f é"),
        (form_type, utf_16(&format!("\u{feff}{}", form("g+%E6%B8%B8"))), "g 游"),
        // Half of a surrogate pair, as in a truncated name.
        (json_type, json("h\\ud83d").into_bytes(), "h\u{fffd}"),
    ] {
        let response = node.put(&[("content-type", kind)], body).await;
        assert_eq!(response.status, StatusCode::OK, "{name}: {}", response.text);
        assert_eq!(node.name(&id).await, name);
    }
    let odd =
        node.put(&[("content-type", "application/json; charset=x-odd")], b"{}".to_vec()).await;
    odd.assert_error(415, "不支持的字符编码：x-odd", "UNSUPPORTED_CHARSET");
    let undeclared = encoding_rs::GBK.encode(&json("i 游戏")).0.into();
    let invalid = node.put(&[("content-type", json_type)], undeclared).await;
    invalid.assert_error(400, "请求体不是有效的 UTF-8 数据", "MALFORMED_BODY");
}

#[tokio::test]
async fn compressed_body_is_decompressed_within_limit() {
    let node = RestTestNode::with(&[("BODY_BYTES_MAX", "4096")]).await;
    let id = node.guest().await;
    let json = |name: &str, more: usize| {
        json!({"playerId": id, "name": name, "more": "x".repeat(more)}).to_string()
    };
    let gzip = |text: String| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(text.as_bytes()).unwrap();
        encoder.finish().unwrap()
    };
    let zlib = |text: String| {
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(text.as_bytes()).unwrap();
        encoder.finish().unwrap()
    };
    let put = async |coding: &str, body: Vec<u8>| {
        node.put(&[("content-type", "application/json"), ("content-encoding", coding)], body).await
    };
    for (coding, body, name) in [
        ("gzip", gzip(json("a", 10)), "a"),
        ("deflate", zlib(json("b", 10)), "b"),
        ("identity", json("d", 10).into(), "d"),
    ] {
        let response = put(coding, body).await;
        assert_eq!(response.status, StatusCode::OK, "{coding}: {}", response.text);
        assert_eq!(node.name(&id).await, name);
    }
    put("gzip", json("e", 0).into()).await.assert_error(
        400,
        "请求体不是有效的 gzip 数据",
        "MALFORMED_BODY",
    );
    put("br", json("e", 0).into()).await.assert_error(
        400,
        "请求体不是有效的 br 数据",
        "MALFORMED_BODY",
    );
    put("gzip", gzip(json("e", 1_000_000))).await.assert_error(
        413,
        "请求体过大",
        "PAYLOAD_TOO_LARGE",
    );
    assert_eq!(put("zstd", json("e", 0).into()).await.status, 415);
    assert_eq!(node.name(&id).await, "d", "the rejected requests had no effect");
}

#[tokio::test]
async fn name_with_nul_is_rejected() {
    let node = RestTestNode::start().await;
    let id = node.guest().await;
    let error = ("文本不能包含空字符（U+0000）", "VALIDATION_ERROR");
    node.rename(&json!({"playerId": id, "name": "An\0n"}))
        .await
        .assert_error(400, error.0, error.1);
    let form = format!("playerId={id}&name=An%00n").into_bytes();
    let response = node.put(&[("content-type", "application/x-www-form-urlencoded")], form).await;
    response.assert_error(400, error.0, error.1);
    node.rename(&json!({"playerId": id, "name": "Ann", "more": "\0"})).await;
    assert_eq!(node.name(&id).await, "Ann", "NUL in an ignored field is accepted");
}

#[tokio::test]
async fn routes_match_in_any_case_and_with_trailing_slash() {
    let node = RestTestNode::start().await;
    let id = node.guest().await;
    for (method, path) in [
        (Method::GET, "/health/".to_owned()),
        (Method::GET, "/Ready/".to_owned()),
        (Method::GET, "/METRICS".to_owned()),
        (Method::GET, "/api/v1/players/?search=a".to_owned()),
        (Method::GET, "/API-Docs/".to_owned()),
        (Method::GET, "/api-docs.json/".to_owned()),
        (Method::POST, format!("{CREATE}/")),
        (Method::GET, format!("/API/V1/Auth/Check-Player/{id}/")),
    ] {
        let request = Request::builder().method(method).uri(&path).body(Body::empty()).unwrap();
        assert_eq!(node.send(request).await.status, StatusCode::OK, "{path}");
    }
    let nothing = node.get("/Nothing/").await;
    assert_eq!((nothing.status.as_u16(), nothing.text()), (404, "Cannot GET /Nothing/"));
}

#[tokio::test]
async fn root_serves_page_to_browsers_and_404_to_other_clients() {
    let node = RestTestNode::start().await;
    let get = async |path: &str, accept: &str| {
        node.send(Request::get(path).header("accept", accept).body(Body::empty()).unwrap()).await
    };
    let page = get("/", BROWSER).await;
    assert_eq!(
        (page.status, page.header("content-type")),
        (StatusCode::OK, Some("text/html; charset=utf-8"))
    );
    let links = page.text().split("<a href=\"").skip(1).map(|rest| rest.split('"').next().unwrap());
    let links: Vec<_> = links.collect();
    assert!(links.contains(&"api-docs/"), "{links:?}");
    // The server adds the console's routes separately; `tests/it/operator.rs` tests them.
    for link in links.into_iter().filter(|link| *link != "console/") {
        assert_eq!(get(&format!("/{link}"), BROWSER).await.status, StatusCode::OK, "{link}");
    }
    get("/", "application/json").await.assert_error(404, "Cannot GET /", "NOT_FOUND");
    assert_eq!(get("/", "*/*").await.text(), "Cannot GET /");
    get("/nothing", "application/json, text/plain, */*").await.assert_error(
        404,
        "Cannot GET /nothing",
        "NOT_FOUND",
    );
}

#[tokio::test]
async fn quoted_key_equals_bare_key_and_cannot_be_reused() {
    let node = RestTestNode::start().await;
    let id = node.guest().await;
    let first = node.rename_with_key("\"k-1\"", &id, "Ann").await.json();
    node.rename_with_key("\"order 17/3\"", &id, "Bob").await;
    assert_eq!(node.rename_with_key("k-1", &id, "Ann").await.json(), first);
    assert_eq!(node.name(&id).await, "Bob", "a retry has no effect");
    let error = ("Idempotency-Key 已用于另一个请求，请换一个新的", "KEY_REUSED");
    node.rename_with_key("k-1", &id, "Eve").await.assert_error(422, error.0, error.1);
    assert_eq!(node.name(&id).await, "Bob");
}

#[tokio::test]
async fn origins_are_normalised_before_comparison() {
    let node =
        RestTestNode::with(&[("CORS_ORIGIN", "HTTPS://Game.Example:443/, http://игра.example")])
            .await;
    for (origin, allowed) in [
        ("https://game.example", true),
        ("https://GAME.example:443", true),
        ("http://xn--80afo7a.example", true),
        ("http://game.example", false),
        ("https://game.example:8443", false),
        ("https://game.example.evil.example", false),
        ("null", false),
    ] {
        for path in ["/health", "/socket.io/?EIO=4&transport=polling"] {
            let request = Request::get(path).header("origin", origin).body(Body::empty()).unwrap();
            let response = node.send(request).await;
            let allowed_origin = response.header("access-control-allow-origin");
            assert_eq!(allowed_origin, allowed.then_some(origin), "{path}");
        }
    }
}
