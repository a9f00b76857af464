//! Delivers the outbox of webhooks (docs/webhooks.md). One node sends at a time (`webhooks/roles.rs`).
//!
//! An event leaves the outbox after the receiver has accepted it, and a battle's next event is sent only once that
//! removal is committed. A new sender therefore repeats at most one event per battle, and none out of order.

pub(crate) mod event;
pub(crate) mod request;
pub(crate) mod roles;
mod schedule;

use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use serverv2_config::WebhookSettings;
use serverv2_machine::limits::{WEBHOOK_TEXT_BYTES_MAX, WEBHOOKS_MAX, WEBHOOKS_REMOVED_MAX};
use serverv2_machine::{
    ChangeWebhooks, Digest, RemoveWebhooks, WebhookChange, WebhookEvent, WebhooksView,
};
use serverv2_raft::{Cluster, log_limited, next_poll};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use self::request::{Event, Failure, Receiver};
use self::schedule::{Schedule, Stream};
use crate::history::History;

/// Interval between looks at the outbox.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Interval between checks whether this node has become the sender.
const IDLE_INTERVAL: Duration = Duration::from_millis(500);
/// Age in log time until which the event of a result waits for the database to have it.
const FINAL_WAIT_MS: u64 = 2_000;
/// Age of an event in log time after which a failed attempt is its last.
const RETRY_MS: u64 = 24 * 3_600_000;
/// Maximum number of events that one command gives up, so that their reasons fit into it.
const GIVEN_UP_MAX: usize = 200;

/// Runs until the node stops.
pub(crate) async fn run(cluster: Cluster, settings: WebhookSettings, history: Arc<History>) {
    let context = Arc::new(Context { receiver: Receiver::new(&settings), cluster, history });
    let (cluster, has_receiver) = (&context.cluster, context.receiver.is_some());
    let mut sender = Sender::default();
    loop {
        roles::sync(cluster, has_receiver).await;
        let status = cluster.status();
        let read = cluster.read(|machine, records| {
            let view = WebhooksView::new(records);
            (
                roles::sender(&status, machine, records),
                view.is_enabled(),
                view.pending(),
                view.gone(),
            )
        });
        let (sending, is_enabled, pending, gone) = read.value;
        if is_enabled && !has_receiver && status.members.len() > 1 {
            log_limited!(warn, ""; "this node has no WEBHOOK_URL, but the cluster sends webhooks: set it as on the other nodes");
        }
        // After a receiver is back, no event waits for its next attempt.
        if sending != Some(status.node) || gone != sender.gone && gone.is_none() {
            sender = Sender::default();
        }
        sender.gone = gone;
        if sending != Some(status.node) || !is_enabled && pending == 0 {
            next_poll(IDLE_INTERVAL).await;
            continue;
        }
        if pending >= WEBHOOKS_MAX {
            log_limited!(warn, ""; pending, "the backlog of webhooks is full, so new events fail");
        }
        sender.read_outbox(cluster).await;
        for (stream, number) in sender.schedule.start(Instant::now()) {
            let context = context.clone();
            sender.requests.spawn(async move { (stream, number, context.attempt(number).await) });
        }
        sender.collect().await;
        sender.remove_finished(cluster).await;
    }
}

/// The outcome of an attempt.
enum Outcome {
    Delivered,
    Retry(Failure),
    GiveUp(Failure),
}

/// The state of one period as the sender.
#[derive(Default)]
struct Sender {
    /// Number of the next event to read.
    next: u64,
    schedule: Schedule,
    requests: JoinSet<(Stream, u64, Outcome)>,
    /// Events that have yet to leave the outbox.
    delivered: Vec<(Stream, u64)>,
    given_up: Vec<(Stream, u64, Arc<str>)>,
    gone: Option<Digest>,
}

impl Sender {
    async fn read_outbox(&mut self, cluster: &Cluster) {
        loop {
            let page =
                cluster.read(|_, it| WebhooksView::new(it).list(self.next, WEBHOOKS_REMOVED_MAX));
            for (number, entry) in &page.value {
                self.schedule.add(Stream::from(&entry.subject), *number);
                self.next = number + 1;
            }
            if page.value.len() < WEBHOOKS_REMOVED_MAX {
                return;
            }
            tokio::task::yield_now().await;
        }
    }

    /// Waits briefly for a response, and handles all that have arrived.
    async fn collect(&mut self) {
        if self.requests.is_empty() {
            return sleep(POLL_INTERVAL).await;
        }
        let first = timeout(POLL_INTERVAL, self.requests.join_next()).await.ok().flatten();
        let others = std::iter::from_fn(|| self.requests.try_join_next());
        let now = Instant::now();
        for (stream, number, outcome) in first.into_iter().chain(others).flatten() {
            let is_overload =
                matches!(&outcome, Outcome::Retry(it) | Outcome::GiveUp(it) if it.is_overload());
            self.schedule.end(stream, is_overload, now);
            match outcome {
                Outcome::Delivered => self.delivered.push((stream, number)),
                Outcome::GiveUp(Failure { reason, .. }) => {
                    let reason = &reason[..reason.floor_char_boundary(WEBHOOK_TEXT_BYTES_MAX)];
                    self.given_up.push((stream, number, reason.into()));
                }
                Outcome::Retry(failure) => {
                    self.schedule.retry(
                        stream,
                        failure.retry_after,
                        rand::random_range(0.8..1.2),
                        now,
                    );
                }
            }
        }
    }

    async fn remove_finished(&mut self, cluster: &Cluster) {
        let batch = self.delivered.len().min(WEBHOOKS_REMOVED_MAX);
        let events = self.delivered[..batch].iter().map(|(_, number)| (*number, true)).collect();
        if batch > 0 && cluster.propose(RemoveWebhooks { events }, None).await.is_ok() {
            for (stream, _) in self.delivered.drain(..batch) {
                self.schedule.advance(stream, true, Instant::now());
            }
        }
        let batch = self.given_up.len().min(GIVEN_UP_MAX);
        if batch == 0 {
            return;
        }
        let events =
            self.given_up[..batch].iter().map(|(_, number, reason)| (*number, reason.clone()));
        let command = ChangeWebhooks { change: WebhookChange::GiveUp(events.collect()) }.into();
        if cluster.submit(cluster.next_request(), command, None).await.is_ok() {
            for (stream, ..) in self.given_up.drain(..batch) {
                self.schedule.advance(stream, false, Instant::now());
            }
        }
    }
}

/// What all attempts share.
struct Context {
    cluster: Cluster,
    receiver: Option<Receiver>,
    history: Arc<History>,
}

impl Context {
    /// Waits briefly if the event tells a result that is not final yet.
    async fn await_final(&self, number: u64) {
        for _ in 0..u128::from(FINAL_WAIT_MS) / POLL_INTERVAL.as_millis() {
            let since = self.cluster.read(|machine, records| {
                let (_, entry) = WebhooksView::new(records).list(number, 1).pop()?;
                let end = entry.battle().filter(|it| matches!(it.event, WebhookEvent::Ended(_)))?;
                (!machine.is_result_final(records, end.room)).then_some(end.at)
            });
            if since.value.is_none_or(|at| self.cluster.log_time().ms_since(at) >= FINAL_WAIT_MS) {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends an event once.
    async fn attempt(&self, number: u64) -> Outcome {
        self.await_final(number).await;
        let found = self.cluster.read(|machine, records| {
            let view = WebhooksView::new(records);
            let (_, entry) = view.list(number, 1).pop().filter(|it| it.0 == number)?;
            Some((
                Event::of(machine, records, number, &entry),
                entry.times().0,
                view.is_enabled(),
                view.gone(),
            ))
        });
        // The previous sender's removal may have been committed meanwhile.
        let Some((event, since, is_enabled, gone)) = found.value else { return Outcome::Delivered };
        let (id, is_old) = (event.id.clone(), self.cluster.log_time().ms_since(since) >= RETRY_MS);
        let sent = match &self.receiver {
            None => Err(Failure::new("no live node has WEBHOOK_URL")),
            Some(receiver) if gone == Some(receiver.digest()) => Err(Failure::new(
                "delivery has stopped after 410 Gone; resume it with `serverv2 webhook test`",
            )),
            Some(receiver) => {
                if gone.is_some() {
                    // The URL has changed. After a failure, the next attempt proposes this again.
                    let change = WebhookChange::Gone(None);
                    let _ = self.cluster.propose(ChangeWebhooks { change }, None).await;
                }
                self.send(receiver, event).await
            }
        };
        let Err(failure) = sent else { return Outcome::Delivered };
        let is_last = is_old || !is_enabled;
        log_limited!(warn, is_last; id, error = %failure.reason, will_retry = !is_last, "failed to deliver a webhook");
        self.history.delivery_failed("a webhook", &failure.reason);
        if is_last { Outcome::GiveUp(failure) } else { Outcome::Retry(failure) }
    }

    async fn send(&self, receiver: &Receiver, event: Event) -> Result<(), Failure> {
        let sent = receiver.send(event).await;
        if sent.as_ref().is_err_and(|it| it.status == Some(StatusCode::GONE)) {
            let change = WebhookChange::Gone(Some(receiver.digest()));
            // After a failure, the next attempt gets the same response.
            let _ = self.cluster.propose(ChangeWebhooks { change }, None).await;
        }
        sent
    }
}
