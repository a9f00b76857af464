//! Delivers the outbox of webhooks (docs/webhooks.md). Only the leader sends.
//!
//! An event leaves the outbox after the receiver has accepted it, and a battle's next event is sent only once that
//! removal is committed. A new leader therefore repeats at most one event per battle, and none out of order.

mod request;

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use serverv2_config::WebhookSettings;
use serverv2_machine::limits::WEBHOOKS_REMOVED_MAX;
use serverv2_machine::{RemoveWebhooks, RoomId, SetWebhooks, WEBHOOKS_LEVEL, WebhooksView};
use serverv2_raft::{Cluster, log_limited};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use self::request::Receiver;
use crate::history::History;

/// Interval between looks at the outbox.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Interval between checks whether this node has become the leader.
const FOLLOWER_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of events whose delivery is under way. Later ones wait in the outbox.
const WINDOW_MAX: usize = 10_000;
/// Maximum number of concurrent requests.
const REQUESTS_MAX: usize = 32;
/// The delay after a battle's first failed attempt, which doubles up to the maximum.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(300));
/// Age of an event in log time after which a failed attempt is its last.
const RETRY_MS: u64 = 24 * 3_600_000;

/// Records in the Raft log whether events are written, if that has changed.
pub(crate) async fn sync_enabled(cluster: &Cluster, enabled: bool) {
    let differs = cluster.read(|machine, records| {
        machine.level() >= WEBHOOKS_LEVEL && WebhooksView::new(records).is_enabled() != enabled
    });
    if differs.value
        && let Err(error) = cluster.propose(SetWebhooks { enabled }, None).await
    {
        log_limited!(warn, error; %error, enabled, "failed to change whether webhooks are enabled; will retry");
    }
}

/// Runs until the node stops.
pub(crate) async fn run(cluster: Cluster, settings: WebhookSettings, history: Arc<History>) {
    let receiver = Receiver::new(&settings).map(Arc::new);
    let mut sender = Sender::default();
    loop {
        if !cluster.status().is_leader {
            sender = Sender::default();
            sleep(FOLLOWER_INTERVAL).await;
            continue;
        }
        sync_enabled(&cluster, receiver.is_some()).await;
        sender.read_outbox(&cluster);
        sender.start_due(&cluster, receiver.as_ref(), &history);
        sender.collect().await;
        sender.remove_finished(&cluster).await;
        if receiver.is_none() && sender.requests.is_empty() {
            sleep(FOLLOWER_INTERVAL).await;
        }
    }
}

/// The events of one battle that have been read, and the number of failed attempts for the first.
#[derive(Default)]
struct BattleQueue {
    numbers: VecDeque<u64>,
    failures: u32,
}

/// The state of one term as the leader. Each battle is in exactly one of `due`, `requests` and `finished`.
#[derive(Default)]
struct Sender {
    /// Number of the next event to read.
    next: u64,
    /// Number of events in `battles`.
    held: usize,
    battles: HashMap<RoomId, BattleQueue>,
    due: BTreeSet<(Instant, RoomId)>,
    /// Each task returns whether its event was delivered or given up, or `None` for another attempt.
    requests: JoinSet<(RoomId, Option<bool>)>,
    finished: Vec<(RoomId, bool)>,
}

impl Sender {
    fn read_outbox(&mut self, cluster: &Cluster) {
        let limit = (WINDOW_MAX - self.held).min(WEBHOOKS_REMOVED_MAX);
        let read = cluster.read(|_, records| WebhooksView::new(records).list(self.next, limit));
        for (number, webhook) in read.value {
            let battle = self.battles.entry(webhook.room).or_default();
            if battle.numbers.is_empty() {
                self.due.insert((Instant::now(), webhook.room));
            }
            battle.numbers.push_back(number);
            (self.next, self.held) = (number + 1, self.held + 1);
        }
    }

    fn first_of(&self, room: RoomId) -> Option<u64> {
        self.battles.get(&room)?.numbers.front().copied()
    }

    fn start_due(
        &mut self,
        cluster: &Cluster,
        receiver: Option<&Arc<Receiver>>,
        history: &Arc<History>,
    ) {
        while self.requests.len() < REQUESTS_MAX
            && self.due.first().is_some_and(|(at, _)| *at <= Instant::now())
            && let Some((_, room)) = self.due.pop_first()
            && let Some(number) = self.first_of(room)
        {
            let (cluster, receiver, history) =
                (cluster.clone(), receiver.cloned(), history.clone());
            self.requests
                .spawn(async move { (room, attempt(&cluster, receiver, &history, number).await) });
        }
    }

    /// Waits briefly for a response, and handles all that have arrived.
    async fn collect(&mut self) {
        if self.requests.is_empty() {
            return sleep(POLL_INTERVAL).await;
        }
        let first = timeout(POLL_INTERVAL, self.requests.join_next()).await.ok().flatten();
        let others = std::iter::from_fn(|| self.requests.try_join_next());
        for (room, outcome) in first.into_iter().chain(others).flatten() {
            let battle = self.battles.entry(room).or_default();
            match outcome {
                Some(was_delivered) => self.finished.push((room, was_delivered)),
                None => {
                    let delay = (BACKOFF.0 * (1 << battle.failures.min(16))).min(BACKOFF.1);
                    battle.failures += 1;
                    let delay = delay.mul_f64(rand::random_range(0.8..1.2));
                    self.due.insert((Instant::now() + delay, room));
                }
            }
        }
    }

    async fn remove_finished(&mut self, cluster: &Cluster) {
        let batch = self.finished.len().min(WEBHOOKS_REMOVED_MAX);
        let event = |(room, delivered): &(RoomId, bool)| Some((self.first_of(*room)?, *delivered));
        let events = self.finished[..batch].iter().filter_map(event).collect();
        if batch == 0 || cluster.propose(RemoveWebhooks { events }, None).await.is_err() {
            return;
        }
        for (room, _) in self.finished.drain(..batch) {
            let mut numbers = self.battles.remove(&room).unwrap_or_default().numbers;
            self.held -= usize::from(numbers.pop_front().is_some());
            if !numbers.is_empty() {
                self.battles.insert(room, BattleQueue { numbers, failures: 0 });
                self.due.insert((Instant::now(), room));
            }
        }
    }
}

/// Sends an event once. Returns whether it was delivered, or `None` if it has to be sent again.
async fn attempt(
    cluster: &Cluster,
    receiver: Option<Arc<Receiver>>,
    history: &History,
    number: u64,
) -> Option<bool> {
    let found = cluster.read(|_, records| {
        let (_, webhook) =
            WebhooksView::new(records).list(number, 1).pop().filter(|it| it.0 == number)?;
        Some((request::body(records, &webhook), webhook))
    });
    // The previous leader's removal may have been committed meanwhile.
    let Some((body, webhook)) = found.value else { return Some(true) };
    let is_last = cluster.log_time().ms_since(webhook.at) >= RETRY_MS;
    // Numbers repeat after a restore.
    let id = format!("msg_{}_{number}_{}", webhook.room, webhook.wall.0);
    if let Some(receiver) = receiver {
        let Err(error) = receiver.send(&id, body).await else { return Some(true) };
        log_limited!(warn, is_last; id, %error, will_retry = !is_last, "failed to deliver a webhook");
        history.delivery_failed("a webhook", &error);
    }
    is_last.then_some(false)
}
