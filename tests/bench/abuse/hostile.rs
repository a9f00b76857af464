//! The abusive sockets. They run on their own low-priority thread, because real abusive clients would not take CPU from
//! the server's host.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::harness::Raw;

/// Interval between a client's connections, and the longest time that it keeps one open.
pub(crate) const VISIT: Duration = Duration::from_secs(10);
/// Interval between connections of the clients that only reconnect.
const STORM: Duration = Duration::from_secs(2);
/// Number of events in one burst of a flood.
const FLOOD: usize = 200;

/// A join request with 128 KiB of pets, where a team has six.
static OVERSIZED: LazyLock<String> = LazyLock::new(|| {
    let pet = r#"{"name":"pet","species":"x","level":100,"skills":["a","b","c","d"]}"#;
    let pets = vec![pet; 128 * 1024 / pet.len()].join(",");
    format!(r#"420["joinMatchmaking",{{"name":"many","team":[{pets}]}}]"#)
});

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    /// Sends malformed and unknown packets.
    Garbage,
    /// Sends requests and never reads the acks.
    Deaf,
    /// Sends requests far above the rate limit.
    Flood,
    /// Connects and disconnects.
    Storm,
    /// Joins the queue with thousands of pets.
    Oversized,
}

const KINDS: [Kind; 5] = [Kind::Garbage, Kind::Deaf, Kind::Flood, Kind::Storm, Kind::Oversized];

/// An abusive client.
pub(crate) struct Enemy {
    pub(crate) node: SocketAddr,
    pub(crate) player: String,
    pub(crate) from: Ipv4Addr,
}

/// Counters of the abusive clients' activity.
#[derive(Default)]
pub(crate) struct Deeds {
    pub(crate) knocks: AtomicU64,
    pub(crate) let_in: AtomicU64,
    pub(crate) messages: AtomicU64,
    pub(crate) bytes: AtomicU64,
}

/// Handle to all running abusive clients.
pub(crate) struct Siege {
    stop: oneshot::Sender<()>,
    thread: JoinHandle<Arc<Deeds>>,
}

impl Siege {
    /// Starts the clients, in equal numbers of each kind. All have connected after one [`VISIT`].
    pub(crate) fn begin(enemies: Vec<Enemy>) -> Self {
        let (stop, stopped) = oneshot::channel();
        let thread = thread::spawn(move || {
            // On Linux this affects only the current thread.
            rustix::process::nice(19).expect("lowering the priority needs no privileges");
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.expect("start a runtime");
            let (deeds, count) = (Arc::<Deeds>::default(), enemies.len());
            for (at, enemy) in enemies.into_iter().enumerate() {
                let first = Instant::now() + VISIT.mul_f64(at as f64 / count as f64);
                runtime.spawn(enemy.haunt(KINDS[at % KINDS.len()], first, deeds.clone()));
            }
            let _ = runtime.block_on(stopped);
            deeds
        });
        Self { stop, thread }
    }

    pub(crate) fn end(self) -> Arc<Deeds> {
        drop(self.stop);
        self.thread.join().expect("the abuse thread does not panic")
    }
}

impl Enemy {
    async fn haunt(self, kind: Kind, mut next: Instant, deeds: Arc<Deeds>) {
        loop {
            sleep_until(next).await;
            next = Instant::now() + if kind == Kind::Storm { STORM } else { VISIT };
            let _ = timeout(VISIT, self.visit(kind, &deeds)).await;
        }
    }

    /// Runs one connection until the server closes it.
    async fn visit(&self, kind: Kind, deeds: &Deeds) -> Option<()> {
        deeds.knocks.fetch_add(1, Relaxed);
        let mut raw = Raw::try_connect(self.node, &self.player, self.from).await?;
        deeds.let_in.fetch_add(1, Relaxed);
        let (text, times, pause) = match kind {
            Kind::Storm => return None,
            Kind::Garbage => {
                let garbage =
                    [r#"42["no such event",{}]"#, r#"420["getState",[{]"#, "451-[]", "\u{0}"];
                for text in garbage {
                    deeds.send(&mut raw, text).await?;
                    sleep(VISIT / 4).await;
                }
                return None;
            }
            Kind::Deaf => (r#"420["getServerState"]"#, 10, VISIT / 5),
            Kind::Flood => (r#"420["getState"]"#, FLOOD, VISIT / 10),
            Kind::Oversized => (OVERSIZED.as_str(), 1, VISIT),
        };
        loop {
            for _ in 0..times {
                deeds.send(&mut raw, text).await?;
            }
            sleep(pause).await;
        }
    }
}

impl Deeds {
    async fn send(&self, raw: &mut Raw, text: &str) -> Option<()> {
        raw.send(text).await.then(|| {
            self.messages.fetch_add(1, Relaxed);
            self.bytes.fetch_add(text.len() as u64, Relaxed);
        })
    }
}
