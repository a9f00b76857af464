//! What this node has seen recently: metric samples, events and failed deliveries.
//!
//! The history is served from memory. Recording only takes a lock, and a thread copies the changes to disk
//! (`history/writer.rs`), from where the next process loads them.

mod series;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::PathBuf;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serverv2_base::system::random;
use serverv2_base::text::time::iso_timestamp;
use serverv2_machine::{PlayerId, WallTime};
use serverv2_service::erasure::possible_ids;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use self::series::{AllSeries, StoredEvent};
use self::writer::Request;

/// Interval between samples.
pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum length of an event's text, in bytes.
const TEXT_BYTES_MAX: usize = 1_000;
/// Minimum interval between events about failed deliveries of one kind.
const DELIVERY_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of requests that wait for the writer.
const REQUESTS_MAX: usize = 16;
/// Time for which a query or a stopping node waits for the writer.
const WAIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for rewriting the files after an erasure.
const FORGET_TIMEOUT: Duration = Duration::from_secs(60);

/// Gauges at one point in time, and activity since the previous sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HistorySample {
    /// Milliseconds since the Unix epoch.
    pub(crate) at: u64,
    /// Cluster-wide counts.
    pub(crate) players: usize,
    pub(crate) queue: usize,
    pub(crate) rooms: usize,
    /// Sockets on this node.
    pub(crate) sockets: usize,
    /// CPU usage, as a percentage of all cores.
    pub(crate) load: f64,
    /// Number of commands applied.
    pub(crate) commands: u64,
    /// Mean latency of this node's proposals.
    pub(crate) answer_ms: f64,
    /// Mean time to sync the Raft log to disk.
    pub(crate) sync_ms: f64,
}

/// An event in the history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HistoryEvent {
    pub(crate) at: String,
    /// `leader`, `election` if no restart explains the new leader, `node`, `warning`, `service`, `operator` or `delivery`.
    pub(crate) kind: String,
    pub(crate) is_bad: bool,
    pub(crate) text: String,
}

/// Response with the history.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HistoryResponse {
    pub(crate) every_ms: u64,
    pub(crate) samples: Vec<HistorySample>,
    pub(crate) events: Vec<HistoryEvent>,
}

/// Tells whether a player has been erased.
type IsErased = Arc<dyn Fn(PlayerId) -> bool + Send + Sync>;

/// The failed deliveries of one kind that no event mentions yet.
#[derive(Default)]
struct Failures {
    count: u64,
    last_error: String,
    recorded: Option<Instant>,
}

/// This node's history. It is only in memory until it is opened.
#[derive(Default)]
pub struct History {
    series: Arc<Mutex<AllSeries>>,
    failures: Mutex<BTreeMap<&'static str, Failures>>,
    opened: OnceLock<(SyncSender<Request>, IsErased)>,
}

impl History {
    /// Loads the stored history in the background, and stores it from now on. The process must hold the data
    /// directory's lock.
    pub(crate) fn open(
        &self,
        data_dir: PathBuf,
        is_erased: impl Fn(PlayerId) -> bool + Send + Sync + 'static,
    ) {
        let (sender, requests) = sync_channel(REQUESTS_MAX);
        if self.opened.set((sender, Arc::new(is_erased))).is_ok() {
            writer::spawn(data_dir, self.series.clone(), requests);
        }
    }

    /// Returns the samples and events after `since`, in milliseconds since the Unix epoch, oldest first.
    pub(crate) async fn since(&self, since: u64) -> HistoryResponse {
        if !self.series.lock().is_loaded {
            // A slow disk only hides what earlier processes saw.
            let _ = self.ask(Request::Save, WAIT_TIMEOUT).await;
        }
        let (samples, mut events): (_, Vec<_>) = {
            let series = self.series.lock();
            let samples = series.samples.iter().filter(|sample| sample.at > since);
            let events = series.events.iter().chain(series.deliveries.iter());
            (samples.copied().collect(), events.filter(|it| it.at > since).cloned().collect())
        };
        // An erasure reaches the files a moment after it has begun.
        events.retain(|event| !self.names_erased(event));
        events.sort_by_key(|event| event.at);
        let shown = |StoredEvent { at, kind, is_bad, text, .. }| HistoryEvent {
            at: iso_timestamp(WallTime(at)),
            kind,
            is_bad,
            text,
        };
        let every_ms = SAMPLE_INTERVAL.as_secs() * 1_000;
        HistoryResponse { every_ms, samples, events: events.into_iter().map(shown).collect() }
    }

    /// Records an event. A text about a player must contain their id, by which it is found when they are erased.
    pub(crate) fn add(&self, kind: &str, is_bad: bool, text: &str) {
        let event = event(kind, is_bad, text);
        if !self.names_erased(&event) {
            self.series.lock().events.push(event);
            self.save_soon();
        }
    }

    /// Records a sample.
    pub(crate) fn sample(&self, sample: HistorySample) {
        self.series.lock().samples.push(sample);
        self.record_failures(DELIVERY_INTERVAL);
        self.save_soon();
    }

    /// Counts a failed attempt to deliver `what`. The error must name neither a player nor a secret.
    pub(crate) fn delivery_failed(&self, what: &'static str, error: &dyn Display) {
        {
            let mut all = self.failures.lock();
            let failures = all.entry(what).or_default();
            (failures.count, failures.last_error) = (failures.count + 1, error.to_string());
        }
        self.record_failures(DELIVERY_INTERVAL);
    }

    /// Records the counted failures of each kind whose last event is at least `interval` old.
    fn record_failures(&self, interval: Duration) {
        for (what, failures) in &mut *self.failures.lock() {
            let Failures { count, last_error, recorded } = failures;
            let text = match *count {
                0 => continue,
                _ if recorded.is_some_and(|at| at.elapsed() < interval) => continue,
                1 => format!("failed to deliver {what}: {last_error}"),
                count => format!("failed {count} times to deliver {what}: {last_error}"),
            };
            (*count, *recorded) = (0, Some(Instant::now()));
            self.series.lock().deliveries.push(event("delivery", true, &text));
            self.save_soon();
        }
    }

    /// Removes the events about erased players from memory and from the files. A scrub also removes what evicted
    /// events have left there.
    pub(crate) async fn forget_erased(&self, is_scrub: bool) -> Result<(), String> {
        let Some((_, is_erased)) = self.opened.get() else { return Ok(()) };
        let is_erased = is_erased.clone();
        self.ask(|reply| Request::Forget { is_erased, is_scrub, reply }, FORGET_TIMEOUT).await
    }

    /// Records the last event of this process, and closes the files.
    pub async fn close(&self, is_bad: bool, text: &str) {
        self.record_failures(Duration::ZERO);
        self.add("node", is_bad, text);
        // The node stops in any case.
        let _ = self.ask(Request::Close, WAIT_TIMEOUT).await;
    }

    fn names_erased(&self, event: &StoredEvent) -> bool {
        self.opened.get().is_some_and(|(_, is_erased)| event.names(&**is_erased))
    }

    fn save_soon(&self) {
        // If requests are waiting, the writer saves after those.
        let _ = self.send(Request::Save(oneshot::channel().0));
    }

    fn send(&self, request: Request) -> Option<()> {
        self.opened.get()?.0.try_send(request).ok()
    }

    async fn ask(
        &self,
        request: impl FnOnce(writer::Reply) -> Request,
        limit: Duration,
    ) -> Result<(), String> {
        let silent = || "the console's history is not being written".to_owned();
        let (done, result) = oneshot::channel();
        self.send(request(done)).ok_or_else(silent)?;
        timeout(limit, result).await.ok().and_then(Result::ok).ok_or_else(silent)?
    }
}

fn event(kind: &str, is_bad: bool, text: &str) -> StoredEvent {
    StoredEvent {
        at: random::wall_ms(),
        kind: kind.to_owned(),
        is_bad,
        text: text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned(),
        players: possible_ids(text).collect(),
    }
}
