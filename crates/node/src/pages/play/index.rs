//! The document of `/play/`. It names each file with its version, so that a later visit revalidates only the document.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

use crate::app::App;
use crate::pages::{files, web};

/// The directories in `web/` from which the page imports modules, besides its own.
const SHARED_DIRS: [&str; 4] = ["", "client", "game", "vendor"];

pub(super) async fn serve(State(app): State<Arc<App>>) -> Result<Response, StatusCode> {
    let html = web::read("play/index.html").ok_or(StatusCode::NOT_FOUND)?;
    let query = files::version_query();
    let map = import_map(&query);
    let html = String::from_utf8_lossy(&html)
        .replace(".css\"", &format!(".css?{query}\""))
        .replace(".js\"", &format!(".js?{query}\""))
        .replace("</head>", &format!("<script type=\"importmap\">{map}</script></head>"));
    Ok(files::page(html, &policy(&app, &map)))
}

/// Adds the query to each module's URL. A browser without import maps revalidates the modules instead.
fn import_map(query: &str) -> String {
    let entry = |path: String| {
        let url = match path.rsplit_once('/').unwrap_or(("", path.as_str())) {
            ("play", name) => format!("./{name}"),
            (dir, _) if SHARED_DIRS.contains(&dir) => format!("../web/{path}"),
            _ => return None,
        };
        Some((url.clone(), Value::from(format!("{url}?{query}"))))
    };
    let modules = web::paths().into_iter().filter(|it| it.ends_with(".js"));
    json!({"imports": modules.filter_map(entry).collect::<Map<_, _>>()}).to_string()
}

/// Allows the import map, and loading from the other nodes for the case that this one dies.
fn policy(app: &App, import_map: &str) -> String {
    let is_plain =
        |host: &str| host.bytes().all(|it| it.is_ascii_alphanumeric() || b".-".contains(&it));
    let nodes = app.balance.conditions().into_values().map(|node| node.instance);
    let nodes = nodes.filter(|node| is_plain(&node.host));
    let nodes =
        nodes.map(|node| format!("{}:{}", node.host, node.port)).collect::<Vec<_>>().join(" ");
    let hash = BASE64_STANDARD.encode(Sha256::digest(import_map));
    let sources =
        format!("script-src 'self' 'sha256-{hash}'; frame-src 'self' {nodes}; connect-src {nodes}");
    files::CSP.replace("connect-src", &sources)
}
