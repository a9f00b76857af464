//! The application-level heartbeat (docs/protocol §3.4). Each client gets a `ping` every 5 s, and is disconnected after
//! more than 10 s without any traffic. Every second heartbeat also sends the cluster-wide counts.
//!
//! Heartbeats are spread over the period by connection time, because sending the counts to all clients of a full node
//! at once would delay every battle. One task serves all sockets. They all have the same period, so a FIFO queue keeps
//! them ordered by due time.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_base::events::Push;
use serverv2_raft::Cluster;
use serverv2_service::sockets::{DisconnectReason, Socket as _};
use tokio::time::{Instant, sleep_until};

use super::state::server_state;
use crate::sockets::socket::LocalSocket;

/// Heartbeat interval.
const PERIOD: Duration = Duration::from_secs(5);
/// Time without any traffic from a client after which it is disconnected.
pub const SILENCE_TIMEOUT: Duration = Duration::from_secs(10);
/// If a check is later than this, the process itself has stalled, so the client is not disconnected.
const CHECK_DELAY_MAX: Duration = Duration::from_secs(1);
/// Maximum sleep between checks. It is shorter than `PERIOD`, so a socket added to an empty queue is not missed.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A round trip time is recorded again once it differs by more than this, and by more than a quarter.
const ROUND_TRIP_TOLERANCE_MS: u16 = 20;

/// The sockets that receive heartbeats, ordered by due time.
#[derive(Default)]
pub(super) struct Heartbeat(Mutex<VecDeque<ScheduledBeat>>);

struct ScheduledBeat {
    at: Instant,
    /// Weak, because the connection may close before the heartbeat is due.
    socket: Weak<LocalSocket>,
    sends_counts: bool,
}

impl Heartbeat {
    /// Starts sending heartbeats to a socket until it closes.
    pub(super) fn register(&self, socket: &Arc<LocalSocket>) {
        self.schedule(Arc::downgrade(socket), true);
    }

    fn schedule(&self, socket: Weak<LocalSocket>, sends_counts: bool) {
        let mut queue = self.0.lock();
        // Take the time under the lock, so that the queue stays ordered.
        queue.push_back(ScheduledBeat { at: Instant::now() + PERIOD, socket, sends_counts });
    }

    fn next(&self, now: Instant) -> Option<ScheduledBeat> {
        let mut queue = self.0.lock();
        if queue.front()?.at > now { None } else { queue.pop_front() }
    }

    /// Sends all heartbeats that are due, and returns when the next one is.
    fn beat(&self, cluster: &Cluster) -> Option<Instant> {
        let now = Instant::now();
        let mut counts = None;
        while let Some(ScheduledBeat { at, socket, sends_counts }) = self.next(now) {
            let Some(local) = socket.upgrade().filter(|local| !local.is_closed()) else { continue };
            if PERIOD * local.traffic().beat() >= SILENCE_TIMEOUT && at.elapsed() <= CHECK_DELAY_MAX
            {
                local.disconnect(DisconnectReason::HeartbeatTimeout);
                continue;
            }
            record_round_trip(cluster, &local);
            local.ping();
            if sends_counts {
                local.push(Push::UpdateState, counts.get_or_insert_with(|| server_state(cluster)));
            }
            self.schedule(socket, !sends_counts);
        }
        self.0.lock().front().map(|due| due.at)
    }
}

/// Records the round trip time of a socket whose battle credits it, if it has changed, and measures it again.
fn record_round_trip(cluster: &Cluster, socket: &LocalSocket) {
    let mut credited = socket.credited.lock();
    let Some(recorded) = credited.as_mut() else { return };
    let seat = cluster.read(|machine, _| machine.live_seat_of(&socket.session)).value;
    if seat != Some((recorded.room, recorded.seat)) {
        *credited = None;
        return;
    }
    socket.traffic().request_probe();
    let Some(measured) = socket.traffic().round_trip() else { return };
    let ms = u16::try_from(measured.as_millis()).unwrap_or(u16::MAX);
    if ms.abs_diff(recorded.ms) > ROUND_TRIP_TOLERANCE_MS.max(recorded.ms / 4) {
        recorded.ms = ms;
        let (cluster, command) = (cluster.clone(), *recorded);
        // After a failure, the earlier time stays.
        tokio::spawn(async move { cluster.propose(command, None).await.is_ok() });
    }
}

/// Sends heartbeats to all sockets until the `Heartbeat` is dropped.
pub(super) async fn beat(heartbeat: Weak<Heartbeat>, cluster: Cluster) {
    loop {
        let next = match heartbeat.upgrade() {
            Some(heartbeat) => heartbeat.beat(&cluster),
            None => return,
        };
        let next_check = Instant::now() + CHECK_INTERVAL;
        sleep_until(next.map_or(next_check, |next| next.min(next_check))).await;
    }
}
