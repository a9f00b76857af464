//! The integration test harness: server processes, clients and battles.
//!
//! Like a real client, it uses only the wire protocol and none of the server's types.

pub(crate) mod battle;
pub(crate) mod cgroup;
pub(crate) mod cluster;
pub(crate) mod codec;
mod cpu_permits;
#[expect(dead_code, reason = "only the chaos tool delays reads")]
#[path = "../../faults/disk.rs"]
pub(crate) mod disk;
pub(crate) mod fault_proxy;
pub(crate) mod guests;
mod http;
mod inbound;
pub(crate) mod jwt;
pub(crate) mod large_views;
#[path = "../../faults/library.rs"]
pub(crate) mod library;
pub(crate) mod light_player;
pub(crate) mod links;
mod log;
pub(crate) mod names;
pub(crate) mod patch;
pub(crate) mod pgbouncer;
pub(crate) mod polling;
pub(crate) mod ports;
pub(crate) mod postgres;
#[path = "../../faults/powercut.rs"]
mod powercut;
pub(crate) mod process;
pub(crate) mod programs;
pub(crate) mod raw;
pub(crate) mod redis;
pub(crate) mod relay;
pub(crate) mod roaming_players;
pub(crate) mod sentinels;
pub(crate) mod socket;
pub(crate) mod team;
pub(crate) mod visibility;

use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::time::Instant;

pub(crate) use battle::{TestBattle, TestPlayer};
pub(crate) use cpu_permits::cpu_permit;
pub(crate) use http::{Http, HttpResponse};
pub(crate) use process::Server;
pub(crate) use raw::RawSocket;
pub(crate) use socket::{Client, ClientBuilder};

/// Timeout for anything that should happen promptly. It is generous, so that tests pass on slow hosts.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

/// The first pause between polls. It doubles after each poll.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
/// The longest pause between polls. It keeps a long wait below a socket's rate limit.
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(60);

/// Raises this process's open file limit to the hard limit, because each client needs a file descriptor.
pub(crate) fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, ..limit };
    setrlimit(Resource::Nofile, raised).expect("the soft limit can be raised to the hard limit");
}

/// Creates a guest over REST and returns its id.
pub(crate) async fn guest(server: &Server) -> String {
    let response = Http::post(server, "/api/v1/auth/create-guest").send().await;
    assert_eq!(response.status, 200, "{response:?}");
    response.json()["data"]["playerId"].as_str().expect("a guest has an id").to_owned()
}

/// Creates a guest and connects it without a session id.
pub(crate) async fn connected_guest(server: &Server) -> (String, Client) {
    let id = guest(server).await;
    let client = ClientBuilder::player(server, &id).open().await;
    (id, client)
}

/// Returns a node's statistics. The node caches them, so wait for the expected value with [`eventually`].
pub(crate) async fn stats(server: &Server) -> serde_json::Value {
    Http::get(server, "/cluster/status").send().await.json()["stats"].take()
}

/// Polls `poll` until its result satisfies `predicate`.
pub(crate) async fn eventually<T, F>(
    what: &str,
    poll: impl FnMut() -> F,
    predicate: impl Fn(&T) -> bool,
) -> T
where
    F: Future<Output = T>,
    T: std::fmt::Debug,
{
    within(DEADLINE, Instant::now(), what, poll, predicate).await
}

/// Like `eventually`, but with a time limit measured from `since`. Use it to check timing guarantees.
pub(crate) async fn within<T, F>(
    limit: Duration,
    since: Instant,
    what: &str,
    mut poll: impl FnMut() -> F,
    predicate: impl Fn(&T) -> bool,
) -> T
where
    F: Future<Output = T>,
    T: std::fmt::Debug,
{
    let mut pause = POLL_INTERVAL_MIN;
    loop {
        // Measure before polling, so that the time the poll takes does not count against the limit.
        let waited = since.elapsed();
        let result = poll().await;
        if predicate(&result) {
            return result;
        }
        assert!(waited < limit, "no {what} within {limit:?}; last result {result:?}");
        tokio::time::sleep(pause).await;
        pause = POLL_INTERVAL_MAX.min(2 * pause);
    }
}
