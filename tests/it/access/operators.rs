//! Access to each operator route, through the console API and through the control socket in the data directory.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use hyper::Method;
use tokio::process::Command;

use super::{Cast, Table};
use crate::harness::Http;

const NOBODY: u32 = 65_534;

/// Collects the operator routes. No API document lists them, so this scans the sources under the directory for
/// `.route("/v1/…", method(…))`.
fn routes(folder: &Path, found: &mut BTreeSet<(String, String)>) {
    for entry in fs::read_dir(folder).expect("read the sources") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            routes(&path, found);
            continue;
        }
        let text: String =
            fs::read_to_string(&path).unwrap_or_default().split_whitespace().collect();
        for made in text.split(".route(\"/v1/").skip(1) {
            let (route, rest) = made.split_once("\",").expect("a route has a handler");
            let (method, _) = rest.split_once('(').expect("a handler has a method");
            found.insert((format!("/v1/{route}"), method.to_uppercase()));
        }
    }
}

/// Whether a request reached its handler, which may still have rejected its content.
fn is_heard(status: u16, body: &[u8]) -> bool {
    let text = String::from_utf8_lossy(body);
    let has_no_route =
        matches!(status, 404 | 405) && text.is_empty() || text.contains("UNKNOWN_COMMAND");
    !matches!(status, 0 | 401 | 403) && !has_no_route
}

async fn is_heard_at(socket: &Path, method: &str, path: &str, user: Option<u32>) -> bool {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--noproxy", "*", "--max-time", "20", "--request", method]);
    curl.args(["--write-out", "%{stderr}%{http_code}", "--unix-socket"]).arg(socket);
    if let Some(user) = user {
        curl.uid(user).gid(user);
    }
    let output = curl.arg(format!("http://localhost{path}")).output().await;
    let output = output.expect("curl is installed by `make setup`");
    is_heard(String::from_utf8_lossy(&output.stderr).parse().expect("a status"), &output.stdout)
}

#[tokio::test]
async fn each_action_and_command_is_heard_of_whom_its_page_says() {
    let Cast { server, callers, _relay } = Cast::start().await;
    let socket = server.folder().join("control.sock");
    // Other users must be rejected even if the file permissions allow everything.
    for path in [server.folder(), &socket] {
        fs::set_permissions(path, Permissions::from_mode(0o777)).expect("the test owns the path");
    }
    let mut found = BTreeSet::new();
    routes(&Path::new(env!("CARGO_MANIFEST_DIR")).join("crates/node/src"), &mut found);
    let mut found = Vec::from_iter(found);
    found.sort_by_key(|(route, _)| route == "/v1/drain");

    let names = callers.iter().map(|caller| caller.name);
    let mut table = Table::of("Action", names.chain(["other user", "node's user"]));
    for (route, method) in &found {
        // This id matches no player, room or node, so the requests change nothing.
        let path = route.replace("{id}", "99").replace("{player}", "99");
        for caller in &callers {
            let by: Method = method.parse().expect("a method");
            let answer = caller.signs(Http::new(&server, by, &format!("/console/api{path}")));
            let answer = answer.send().await;
            table.note(route, method, is_heard(answer.status.as_u16(), &answer.body));
        }
        // Only root can run as another user.
        let is_root = rustix::process::geteuid().is_root();
        table.note(
            route,
            method,
            is_root && is_heard_at(&socket, method, &path, Some(NOBODY)).await,
        );
        table.note(route, method, is_heard_at(&socket, method, &path, None).await);
    }
    table.assert_on_page();
}
