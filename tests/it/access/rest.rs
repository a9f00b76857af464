//! Access to each REST route in the server's OpenAPI document.

use hyper::Method;
use serde_json::{Value, json};

use super::{AccessFixture, AccessTable, Caller};
use crate::harness::{Http, Server};

/// Returns the path and method of each route.
pub(super) async fn routes(server: &Server) -> Vec<(String, Method)> {
    let document: Value = Http::get(server, "/api-docs.json").send().await.json();
    let mut routes = Vec::new();
    for (path, operations) in document["paths"].as_object().expect("the document has paths") {
        for method in [Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE] {
            if operations.get(method.as_str().to_lowercase()).is_some() {
                routes.push((path.clone(), method));
            }
        }
    }
    routes
}

async fn is_allowed(server: &Server, method: &Method, route: &str, caller: &Caller) -> bool {
    let path = route
        .replace("{otherId}", "AAAAAAAAAAAAAAAAAAAAA")
        .replace("{ruleSetId}", "competitive_ruleset")
        .replace("{eloDifference}", "100");
    let path = path
        .split('/')
        .map(|part| if part.starts_with('{') { caller.subject.as_str() } else { part })
        .collect::<Vec<_>>()
        .join("/");
    let body = json!({
        "playerId": caller.subject, "name": "Ann", "email": "new@game.example", "code": "000000", "purpose": "bind",
    });
    let path = if ["/explain", "/bans"].iter().any(|end| route.ends_with(end)) {
        format!("{path}?playerId={}", caller.subject)
    } else {
        path
    };
    let request = caller.authorise(Http::new(server, method.clone(), &path));
    let request = if *method == Method::GET { request } else { request.json(&body) };
    let response = request.send().await;
    assert!(response.status.as_u16() < 500, "{method} {path}: {response:?}");
    !matches!(response.status.as_u16(), 401 | 403)
}

#[tokio::test]
async fn rest_route_access_matches_the_docs() {
    let AccessFixture { server, callers, _relay } = AccessFixture::start().await;
    let mut table = AccessTable::new("Route", callers.iter().map(|caller| caller.name));
    // Try the routes that claim, unbind or erase the caller's own account last.
    let mut routes = routes(&server).await;
    routes.sort_by_key(|(path, _)| {
        ["/data", "/unbind", "/claim-guest"].map(|end| path.ends_with(end))
    });
    for (path, method) in &routes {
        for caller in &callers {
            table.record(path, method.as_str(), is_allowed(&server, method, path, caller).await);
        }
    }
    table.assert_matches_docs();
}
