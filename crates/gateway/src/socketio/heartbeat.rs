//! The application's own heartbeat (contract 3.4): a `ping` every 5 s, and a client silent for more
//! than 10 s is cut. With every second beat a client is told the cluster's counts.
//!
//! Beats are spread over the period by connection time, and so are the counts that come with them: told
//! to all clients at one moment, those of a full node would keep everybody's turn waiting meanwhile.
//! One task beats for all sockets: each has the same period, so whoever is told last is due last.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_base::events::Push;
use serverv2_raft::Cluster;
use tokio::time::{Instant, sleep_until};

use super::state::server_state;
use crate::sockets::counters::Cut;
use crate::sockets::socket::LocalSocket;

/// Time between two beats.
const PERIOD: Duration = Duration::from_secs(5);
/// Silence after which a client is gone, milliseconds.
pub const SILENT_MS_MAX: u64 = 10_000;
/// A check that comes this late says something about this process, not about the client.
const LATE_MAX: Duration = Duration::from_secs(1);
/// Longest time between two looks: a first socket is due later than that.
const LOOK_PERIOD: Duration = Duration::from_secs(1);

/// The sockets that are told, in the order in which they are due.
#[derive(Default)]
pub(super) struct Heartbeat(Mutex<VecDeque<Due>>);

struct Due {
    at: Instant,
    /// Its connection may be gone by then.
    socket: Weak<LocalSocket>,
    tells_counts: bool,
}

impl Heartbeat {
    /// From here on this socket is told, until it is gone.
    pub(super) fn begin(&self, socket: &Arc<LocalSocket>) {
        self.put(Arc::downgrade(socket), true);
    }

    fn put(&self, socket: Weak<LocalSocket>, tells_counts: bool) {
        let mut all = self.0.lock();
        // Under the lock, so that they stay in order.
        all.push_back(Due { at: Instant::now() + PERIOD, socket, tells_counts });
    }

    fn next(&self, now: Instant) -> Option<Due> {
        let mut all = self.0.lock();
        if all.front()?.at > now { None } else { all.pop_front() }
    }

    /// Tells all that are due; gives when the next one is.
    fn beat(&self, cluster: &Cluster) -> Option<Instant> {
        let now = Instant::now();
        let mut counts = None;
        while let Some(Due { at, socket, tells_counts }) = self.next(now) {
            let Some(local) = socket.upgrade().filter(|local| !local.is_closed()) else { continue };
            if at.elapsed() <= LATE_MAX && local.silent_ms() > SILENT_MS_MAX {
                local.cut(Cut::Silent);
                continue;
            }
            local.ping();
            if tells_counts {
                local.push(Push::UpdateState, counts.get_or_insert_with(|| server_state(cluster)));
            }
            self.put(socket, !tells_counts);
        }
        self.0.lock().front().map(|due| due.at)
    }
}

/// Beats for all sockets until nobody else holds their list.
pub(super) async fn beat(heartbeat: Weak<Heartbeat>, cluster: Cluster) {
    loop {
        let next = match heartbeat.upgrade() {
            Some(heartbeat) => heartbeat.beat(&cluster),
            None => return,
        };
        let look = Instant::now() + LOOK_PERIOD;
        sleep_until(next.map_or(look, |next| next.min(look))).await;
    }
}
