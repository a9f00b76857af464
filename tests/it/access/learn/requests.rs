//! Calls every route of the REST API and of the console, about the players and battles of the scene.

use std::collections::BTreeSet;

use hyper::Method;
use serde_json::json;

use super::OPERATORS;
use super::findings::Findings;
use super::scene::Scene;
use crate::access::{ANN, Caller, Credential, operators, rest};
use crate::harness::{Http, HttpResponse, jwt};
use crate::ratings::CASUAL;

/// The start of every generated name, percent-encoded.
const NAME_PREFIX: &str = "%E6%B8%B8%E5%AE%A2";

async fn routes(scene: &Scene) -> Vec<(String, Method)> {
    let mut routes = rest::routes(&scene.server).await;
    for (route, method) in operators::routes() {
        routes.push((format!("/console/api{route}"), method.parse().expect("a method")));
    }
    routes
}

/// Fills in a route's parameters. Those that have no fixed value get `id`.
fn path(scene: &Scene, route: &str, id: &str) -> String {
    let parts = route.split('/').map(|part| match part {
        "{ruleSetId}" => CASUAL,
        "{eloDifference}" => "100",
        "{playerB}" | "{otherId}" => scene.battle.b.id.as_str(),
        _ if part.starts_with('{') => id,
        _ => part,
    });
    parts.collect::<Vec<_>>().join("/")
}

async fn send(
    request: Http,
    source: &str,
    caller: &Caller,
    findings: &mut Findings,
) -> HttpResponse {
    let response = caller.authorise(request).send().await;
    let text = format!("{:?} {}", response.headers, String::from_utf8_lossy(&response.body));
    findings.read(caller.name, source, &text);
    response
}

/// Calls each `GET` route. With all callers of the scene, a route that none of them can read fails the test.
pub(super) async fn read(scene: &Scene, callers: &[Caller], findings: &mut Findings) {
    let players = [scene.battle.a.id.as_str(), scene.guest.id.as_str()];
    let mut others = vec![scene.battle.room.as_str(), CASUAL];
    others.extend(scene.reports.iter().map(String::as_str));
    let mut unread = Vec::new();
    for (route, method) in routes(scene).await {
        if method != Method::GET {
            continue;
        }
        let mut urls = BTreeSet::new();
        for id in players {
            let url = path(scene, &route, id);
            urls.insert(format!("{url}?playerId={id}&search={NAME_PREFIX}&email={ANN}"));
            urls.insert(url);
        }
        if route.contains("{id}") {
            urls.extend(others.iter().map(|id| path(scene, &route, id)));
        }
        let (source, mut is_read) = (format!("GET {route}"), false);
        for caller in callers {
            for url in &urls {
                let response = send(Http::get(&scene.server, url), &source, caller, findings).await;
                assert_ne!(response.status, 429, "{url} as {}", caller.name);
                // The console lacks the routes that are only for commands.
                let is_absent = String::from_utf8_lossy(&response.body).contains("UNKNOWN_COMMAND");
                is_read |= response.status.is_success() || is_absent;
            }
        }
        // No caller has the backend's secret.
        if !is_read
            && !route.starts_with("/api/v1/backend/")
            && callers.len() == scene.callers.len()
        {
            unread.push(route);
        }
    }
    assert!(unread.is_empty(), "these routes need a parameter in this test: {unread:?}");
}

/// Calls each of the other routes about Ann.
pub(super) async fn change(scene: &Scene, findings: &mut Findings) {
    let routes = routes(scene).await;
    let mut calls = Vec::new();
    for (route, method) in routes.iter().filter(|(_, method)| *method != Method::GET) {
        for caller in &scene.callers {
            calls.push((route, method, caller));
        }
    }
    // Keep Ann's account for as long as possible: operators ban it, and some routes unbind or erase it.
    calls.sort_by_key(|(route, _, caller)| {
        let erases = route.ends_with("/data") || route.ends_with("/erase");
        let revokes = route.ends_with("/v1/logout");
        (revokes, erases, route.ends_with("/unbind"), OPERATORS.contains(&caller.name))
    });
    let ann = scene.battle.a.id.as_str();
    for (number, (route, method, caller)) in calls.into_iter().enumerate() {
        let refresh_token = match &caller.credential {
            Credential::Token(player) => Some(jwt::refresh(player, &format!("{number:r<21}"))),
            Credential::None | Credential::ConsoleToken(_) => None,
        };
        let body = json!({
            "playerId": ann, "name": "Ann", "email": "new@game.example", "code": "000000", "purpose": "bind",
            "token": true, "refreshToken": refresh_token,
        });
        let url = format!("{}?playerId={ann}", path(scene, route, ann));
        let request = Http::new(&scene.server, method.clone(), &url).json(&body);
        send(request, &format!("{method} {route}"), caller, findings).await;
    }
}
