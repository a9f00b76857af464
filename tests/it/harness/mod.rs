//! The integration test harness: server processes, clients and battles.
//!
//! Like a real client, it uses only the wire protocol and none of the server's types.

pub(crate) mod battle;
pub(crate) mod cluster;
pub(crate) mod codec;
#[path = "../../faults/disk.rs"]
pub(crate) mod disk;
pub(crate) mod door;
pub(crate) mod guests;
mod http;
mod inbound;
pub(crate) mod jwt;
pub(crate) mod knowledge;
#[path = "../../faults/library.rs"]
mod library;
pub(crate) mod light;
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
pub(crate) mod raw;
pub(crate) mod redis;
pub(crate) mod relay;
pub(crate) mod roamers;
pub(crate) mod sentinels;
pub(crate) mod socket;
pub(crate) mod team;
mod turns;

use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::time::Instant;

pub(crate) use battle::{Duel, Fighter};
pub(crate) use http::{Answer, Http};
pub(crate) use process::Server;
pub(crate) use raw::Raw;
pub(crate) use socket::{Client, Dial};
pub(crate) use turns::turn;

/// Timeout for anything that should happen promptly. It is generous, so that tests pass on slow hosts.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

/// Raises this process's open file limit to the hard limit, because each client needs a file descriptor.
pub(crate) fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, ..limit };
    setrlimit(Resource::Nofile, raised).expect("the soft limit can be raised to the hard limit");
}

/// Creates a guest over REST and returns its id.
pub(crate) async fn guest(server: &Server) -> String {
    let answer = Http::post(server, "/api/v1/auth/create-guest").send().await;
    assert_eq!(answer.status, 200, "{answer:?}");
    answer.json()["data"]["playerId"].as_str().expect("a guest has an id").to_owned()
}

/// Creates a guest and connects it without a session id.
pub(crate) async fn connected_guest(server: &Server) -> (String, Client) {
    let id = guest(server).await;
    let client = Dial::player(server, &id).open().await;
    (id, client)
}

/// Polls `ask` until its result satisfies `wanted`.
pub(crate) async fn eventually<T, F>(
    what: &str,
    ask: impl FnMut() -> F,
    wanted: impl Fn(&T) -> bool,
) -> T
where
    F: Future<Output = T>,
    T: std::fmt::Debug,
{
    within(DEADLINE, Instant::now(), what, ask, wanted).await
}

/// Like `eventually`, but with a time limit measured from `since`. Use it to check timing guarantees.
pub(crate) async fn within<T, F>(
    promised: Duration,
    since: Instant,
    what: &str,
    mut ask: impl FnMut() -> F,
    wanted: impl Fn(&T) -> bool,
) -> T
where
    F: Future<Output = T>,
    T: std::fmt::Debug,
{
    loop {
        // Measure before polling, so that the time the poll takes does not count against the limit.
        let waited = since.elapsed();
        let answer = ask().await;
        if wanted(&answer) {
            return answer;
        }
        assert!(waited < promised, "no {what} within {promised:?}; last result {answer:?}");
        tokio::time::sleep(Duration::from_millis(60)).await;
    }
}
