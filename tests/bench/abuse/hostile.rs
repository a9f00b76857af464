//! The abusive sockets. They run on their own low-priority thread, because real abusive clients would not take CPU from
//! the server's host.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::harness::RawSocket;

/// Interval between a client's connections, and the longest time that it keeps one open.
pub(crate) const CONNECTION_PERIOD: Duration = Duration::from_secs(10);
/// Interval between connections of the clients that only reconnect.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(2);
/// Number of events in one burst of a flood.
const FLOOD_BURST: usize = 200;

/// A join request with 128 KiB of pets, where a team has six.
static OVERSIZED: LazyLock<String> = LazyLock::new(|| {
    let pet = r#"{"name":"pet","species":"x","level":100,"skills":["a","b","c","d"]}"#;
    let pets = vec![pet; 128 * 1024 / pet.len()].join(",");
    format!(r#"420["joinMatchmaking",{{"name":"many","team":[{pets}]}}]"#)
});

#[derive(Clone, Copy, PartialEq)]
enum AbuseKind {
    /// Sends malformed and unknown packets.
    Garbage,
    /// Sends requests and never reads the acks.
    NeverReads,
    /// Sends requests far above the rate limit.
    Flood,
    /// Connects and disconnects.
    Reconnect,
    /// Joins the queue with thousands of pets.
    Oversized,
}

const KINDS: [AbuseKind; 5] = [
    AbuseKind::Garbage,
    AbuseKind::NeverReads,
    AbuseKind::Flood,
    AbuseKind::Reconnect,
    AbuseKind::Oversized,
];

/// An abusive client.
pub(crate) struct AbusiveClient {
    pub(crate) node: SocketAddr,
    pub(crate) player: String,
    pub(crate) from: Ipv4Addr,
}

/// Counters of the abusive clients' activity.
#[derive(Default)]
pub(crate) struct AbuseCounters {
    pub(crate) attempts: AtomicU64,
    pub(crate) accepted: AtomicU64,
    pub(crate) messages: AtomicU64,
    pub(crate) bytes: AtomicU64,
}

/// Handle to all running abusive clients.
pub(crate) struct AbuseLoad {
    stop: oneshot::Sender<()>,
    thread: JoinHandle<Arc<AbuseCounters>>,
}

impl AbuseLoad {
    /// Starts the clients, in equal numbers of each kind. All have connected after one [`CONNECTION_PERIOD`].
    pub(crate) fn start(clients: Vec<AbusiveClient>) -> Self {
        let (stop, stopped) = oneshot::channel();
        let thread = thread::spawn(move || {
            // On Linux this affects only the current thread.
            rustix::process::nice(19).expect("lowering the priority needs no privileges");
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.expect("start a runtime");
            let (counters, count) = (Arc::<AbuseCounters>::default(), clients.len());
            for (at, client) in clients.into_iter().enumerate() {
                let first = Instant::now() + CONNECTION_PERIOD.mul_f64(at as f64 / count as f64);
                runtime.spawn(client.run(KINDS[at % KINDS.len()], first, counters.clone()));
            }
            let _ = runtime.block_on(stopped);
            counters
        });
        Self { stop, thread }
    }

    pub(crate) fn finish(self) -> Arc<AbuseCounters> {
        drop(self.stop);
        self.thread.join().expect("the abuse thread does not panic")
    }
}

impl AbusiveClient {
    async fn run(self, kind: AbuseKind, mut next: Instant, counters: Arc<AbuseCounters>) {
        loop {
            sleep_until(next).await;
            next = Instant::now()
                + if kind == AbuseKind::Reconnect { RECONNECT_INTERVAL } else { CONNECTION_PERIOD };
            let _ = timeout(CONNECTION_PERIOD, self.run_connection(kind, &counters)).await;
        }
    }

    /// Runs one connection until the server closes it.
    async fn run_connection(&self, kind: AbuseKind, counters: &AbuseCounters) -> Option<()> {
        counters.attempts.fetch_add(1, Relaxed);
        let mut raw = RawSocket::try_connect(self.node, &self.player, self.from).await?;
        counters.accepted.fetch_add(1, Relaxed);
        let (text, times, pause) = match kind {
            AbuseKind::Reconnect => return None,
            AbuseKind::Garbage => {
                let garbage =
                    [r#"42["no such event",{}]"#, r#"420["getState",[{]"#, "451-[]", "\u{0}"];
                for text in garbage {
                    counters.send(&mut raw, text).await?;
                    sleep(CONNECTION_PERIOD / 4).await;
                }
                return None;
            }
            AbuseKind::NeverReads => (r#"420["getServerState"]"#, 10, CONNECTION_PERIOD / 5),
            AbuseKind::Flood => (r#"420["getState"]"#, FLOOD_BURST, CONNECTION_PERIOD / 10),
            AbuseKind::Oversized => (OVERSIZED.as_str(), 1, CONNECTION_PERIOD),
        };
        loop {
            for _ in 0..times {
                counters.send(&mut raw, text).await?;
            }
            sleep(pause).await;
        }
    }
}

impl AbuseCounters {
    async fn send(&self, raw: &mut RawSocket, text: &str) -> Option<()> {
        raw.send(text).await.then(|| {
            self.messages.fetch_add(1, Relaxed);
            self.bytes.fetch_add(text.len() as u64, Relaxed);
        })
    }
}
