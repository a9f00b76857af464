//! Access to each operator route, through the console API and through the control socket in the data directory.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use hyper::Method;
use tokio::process::Command;

use super::{AccessFixture, AccessTable};
use crate::harness::Http;
use crate::harness::programs::program;

const NOBODY_UID: u32 = 65_534;

/// Returns the path and method of each operator route.
pub(super) fn routes() -> Vec<(String, String)> {
    let mut found = BTreeSet::new();
    find_routes(&Path::new(env!("CARGO_MANIFEST_DIR")).join("crates/node/src"), &mut found);
    Vec::from_iter(found)
}

/// Collects the operator routes. No API document lists them, so this scans the sources under the directory for
/// `.route("/v1/…", method(…))`.
fn find_routes(dir: &Path, found: &mut BTreeSet<(String, String)>) {
    for entry in fs::read_dir(dir).expect("read the sources") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            find_routes(&path, found);
            continue;
        }
        let text: String =
            fs::read_to_string(&path).unwrap_or_default().split_whitespace().collect();
        for definition in text.split(".route(\"/v1/").skip(1) {
            let (route, rest) = definition.split_once("\",").expect("a route has a handler");
            let (method, _) = rest.split_once('(').expect("a handler has a method");
            found.insert((format!("/v1/{route}"), method.to_uppercase()));
        }
    }
}

/// Whether a request reached its handler, which may still have rejected its content.
fn reached_handler(status: u16, body: &[u8]) -> bool {
    let text = String::from_utf8_lossy(body);
    let has_no_route =
        matches!(status, 404 | 405) && text.is_empty() || text.contains("UNKNOWN_COMMAND");
    !matches!(status, 0 | 401 | 403) && !has_no_route
}

async fn reaches_handler_via_socket(
    socket: &Path,
    method: &str,
    path: &str,
    user: Option<u32>,
) -> bool {
    let mut curl = Command::new(program("curl"));
    curl.args(["--silent", "--noproxy", "*", "--max-time", "20", "--request", method]);
    curl.args(["--write-out", "%{stderr}%{http_code}", "--unix-socket"]).arg(socket);
    if let Some(user) = user {
        curl.uid(user).gid(user);
    }
    let output = curl.arg(format!("http://localhost{path}")).output().await;
    let output = output.expect("run curl");
    reached_handler(
        String::from_utf8_lossy(&output.stderr).parse().expect("a status"),
        &output.stdout,
    )
}

#[tokio::test]
async fn operator_route_access_matches_the_docs() {
    let AccessFixture { server, callers, _relay } = AccessFixture::start().await;
    let socket = server.dir().join("control.sock");
    // Other users must be rejected even if the file permissions allow everything.
    for path in [server.dir(), &socket] {
        fs::set_permissions(path, Permissions::from_mode(0o777)).expect("the test owns the path");
    }
    let mut found = routes();
    found.sort_by_key(|(route, _)| (route == "/v1/drain", route == "/v1/logout"));

    let names = callers.iter().map(|caller| caller.name);
    let mut table = AccessTable::new("Action", names.chain(["other user", "node's user"]));
    let is_root = rustix::process::geteuid().is_root();
    if !is_root {
        // The test harness would capture `eprintln!`.
        let notice = b"NOT RUN: control requests from another user, for lack of root\n";
        std::io::Write::write_all(&mut std::io::stderr(), notice).expect("write the notice");
    }
    for (route, method) in &found {
        // This id matches no player, room or node, so the requests change nothing.
        let path = route.replace("{id}", "99").replace("{player}", "99");
        for caller in &callers {
            let http_method: Method = method.parse().expect("a method");
            let response =
                caller.authorise(Http::new(&server, http_method, &format!("/console/api{path}")));
            let response = response.send().await;
            table.record(route, method, reached_handler(response.status.as_u16(), &response.body));
        }
        table.record(
            route,
            method,
            is_root && reaches_handler_via_socket(&socket, method, &path, Some(NOBODY_UID)).await,
        );
        table.record(route, method, reaches_handler_via_socket(&socket, method, &path, None).await);
    }
    table.assert_matches_docs();
}
