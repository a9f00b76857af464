//! The REST API as clients use it: guests, names, CORS and responses to invalid requests (docs/protocol §1).

use hyper::{Method, StatusCode};
use serde_json::{Value, json};

use crate::account_storage::{AccountStorage, for_each_account_storage};
use crate::harness::{Http, Server, guest};

const CREATE: &str = "/api/v1/auth/create-guest";
const CHECK: &str = "/api/v1/auth/check-player/";
const RENAME: &str = "/api/v1/auth/update-player-name";
const UNKNOWN_PLAYER: &str = "AAAAAAAAAAAAAAAAAAAAA";

fn is_nano_id(text: &str) -> bool {
    text.len() == 21 && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '-')
}

for_each_account_storage! {
    guest_is_created_without_any_input
    guest_can_be_looked_up_and_unknown_ids_return_404
    new_name_is_stored_and_returned
    invalid_rename_reports_the_violated_rule
}

async fn guest_is_created_without_any_input(store: AccountStorage) {
    let server = store.start().await;
    let response = Http::post(&server, CREATE).send().await;
    assert_eq!(response.status, StatusCode::OK);
    assert_eq!(response.header("content-type"), "application/json; charset=utf-8");
    let body = response.json();
    assert_eq!(body["success"], true);
    assert_eq!(body["message"], "游客创建成功");
    let data = &body["data"];
    assert!(is_nano_id(data["playerId"].as_str().unwrap()), "{data}");
    let suffix = data["playerName"]
        .as_str()
        .unwrap()
        .strip_prefix("游客-")
        .expect("a guest's name has this prefix");
    assert!(
        !suffix.is_empty() && suffix.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit()),
        "{data}"
    );
    assert_eq!(data["isGuest"], true);
    assert_eq!(data["message"], "游客模式无需认证，可直接使用所有功能");
    assert_ne!(guest(&server).await, guest(&server).await, "each guest gets a new id");
}

async fn guest_can_be_looked_up_and_unknown_ids_return_404(store: AccountStorage) {
    let server = store.start().await;
    let created = Http::post(&server, CREATE).send().await.json()["data"].clone();
    let id = created["playerId"].as_str().unwrap();
    let response = Http::get(&server, &format!("{CHECK}{id}")).send().await;
    assert_eq!(response.status, StatusCode::OK);
    let body = response.json();
    let data = &body["data"];
    assert_eq!(
        (&body["success"], &data["playerId"], &data["playerName"]),
        (&json!(true), &created["playerId"], &created["playerName"])
    );
    assert_eq!((&data["isRegistered"], &data["requiresAuth"]), (&json!(false), &json!(false)));
    assert_eq!(data.get("email"), Some(&Value::Null), "a guest's email is null, not missing");
    assert!(data["createdAt"].as_str().unwrap().contains('T'), "{data}");

    let response = Http::get(&server, &format!("{CHECK}{UNKNOWN_PLAYER}")).send().await;
    response.assert_error(404, "PLAYER_NOT_FOUND", Some("玩家不存在"));
    for unusual_id in ["x", "%00", "%E6%B8%B8", "..%2F..%2Fetc", &"z".repeat(3000)] {
        Http::get(&server, &format!("{CHECK}{unusual_id}")).send().await.assert_error(
            404,
            "PLAYER_NOT_FOUND",
            None,
        );
    }
}

async fn new_name_is_stored_and_returned(store: AccountStorage) {
    let server = store.start().await;
    let id = guest(&server).await;
    for name in ["Ann", "名", &"名".repeat(30), " spaced ", "<b>&\"'"] {
        let response =
            Http::put(&server, RENAME).json(&json!({"playerId": id, "name": name})).send().await;
        assert_eq!(response.status, StatusCode::OK, "{response:?}");
        let expected = json!({"success": true, "message": "玩家名称更新成功", "data": {"playerId": id, "playerName": name}});
        assert_eq!(response.json(), expected);
        let shown = Http::get(&server, &format!("{CHECK}{id}")).send().await.json();
        assert_eq!(shown["data"]["playerName"], name);
    }
}

async fn invalid_rename_reports_the_violated_rule(store: AccountStorage) {
    let server = store.start().await;
    let id = guest(&server).await;
    let long = "x".repeat(31);
    let rows = [
        (json!({}), 400, "PLAYER_ID_MISSING", Some("缺少玩家ID")),
        (json!({"name": "Ann"}), 400, "PLAYER_ID_MISSING", Some("缺少玩家ID")),
        (json!({"playerId": "", "name": "Ann"}), 400, "PLAYER_ID_MISSING", Some("缺少玩家ID")),
        (
            json!({"playerId": UNKNOWN_PLAYER, "name": "Ann"}),
            404,
            "PLAYER_NOT_FOUND",
            Some("玩家不存在"),
        ),
        (json!({"playerId": id, "name": ""}), 400, "VALIDATION_ERROR", Some("玩家名称不能为空")),
        (
            json!({"playerId": id, "name": long}),
            400,
            "VALIDATION_ERROR",
            Some("名称长度不能超过30个字符"),
        ),
        (json!({"playerId": id}), 400, "VALIDATION_ERROR", None),
        (json!({"playerId": id, "name": 5}), 400, "VALIDATION_ERROR", None),
        (json!({"playerId": id, "name": null}), 400, "VALIDATION_ERROR", None),
        (json!({"playerId": id, "name": ["x"]}), 400, "VALIDATION_ERROR", None),
    ];
    for (body, status, code, message) in rows {
        Http::put(&server, RENAME).json(&body).send().await.assert_error(status, code, message);
    }
    // Without a body there is no player id. An id in the query string passes that check.
    Http::put(&server, RENAME).send().await.assert_error(400, "PLAYER_ID_MISSING", None);
    Http::put(&server, &format!("{RENAME}?playerId={id}")).send().await.assert_error(
        400,
        "VALIDATION_ERROR",
        None,
    );
}

#[tokio::test]
async fn preflight_succeeds_for_an_allowed_origin() {
    let server =
        Server::with("CORS_ORIGIN", "https://game.example,https://other.example").start().await;
    let response = Http::new(&server, Method::OPTIONS, RENAME)
        .header("origin", "https://other.example")
        .header("access-control-request-method", "PUT")
        .header("access-control-request-headers", "content-type,x-thing")
        .send()
        .await;
    assert_eq!(response.status, StatusCode::NO_CONTENT);
    assert!(response.body.is_empty());
    assert_eq!(response.header("access-control-allow-origin"), "https://other.example");
    assert_eq!(response.header("access-control-allow-credentials"), "true");
    assert_eq!(response.header("access-control-allow-methods"), "GET,HEAD,PUT,PATCH,POST,DELETE");
    assert_eq!(response.header("access-control-allow-headers"), "content-type,x-thing");
    let vary: Vec<String> = response
        .headers
        .get_all("vary")
        .iter()
        .map(|v| v.to_str().unwrap().to_lowercase())
        .collect();
    assert!(vary.join(",").contains("origin"), "{vary:?}");
}

#[tokio::test]
async fn disallowed_origin_is_served_without_cors_headers() {
    let server = Server::start().await;
    for path in [CREATE, "/socket.io/?EIO=4&transport=polling"] {
        let method = if path == CREATE { Method::POST } else { Method::GET };
        let foreign = Http::new(&server, method.clone(), path)
            .header("origin", "https://evil.example")
            .send()
            .await;
        assert_eq!(foreign.status, StatusCode::OK, "{path}");
        assert_eq!(foreign.header("access-control-allow-origin"), "", "{path}");
        let own =
            Http::new(&server, method, path).header("origin", "http://localhost:5173").send().await;
        assert_eq!(own.header("access-control-allow-origin"), "http://localhost:5173", "{path}");
        assert_eq!(own.header("access-control-allow-credentials"), "true", "{path}");
    }
}

#[tokio::test]
async fn invalid_requests_get_an_error_status() {
    let server = Server::start().await;
    for (method, path) in
        [(Method::GET, "/nothing"), (Method::GET, "/api/v1/auth/nothing"), (Method::DELETE, CREATE)]
    {
        let response = Http::new(&server, method, path).send().await;
        assert_eq!(response.status, StatusCode::NOT_FOUND, "{path}");
    }
    for body in ["{", "nonsense", "{\"playerId\":}", "\u{0}", "[1,2"] {
        let response = Http::put(&server, RENAME).text(body.to_owned()).send().await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST, "{body:?}");
    }
    // Valid JSON that is not an object is treated like an empty object.
    for body in ["5", "null", "[]", "\"x\""] {
        let response = Http::put(&server, RENAME).text(body.to_owned()).send().await;
        assert_eq!(response.status, StatusCode::BAD_REQUEST, "{body:?}");
    }
    guest(&server).await;
}
