//! Records latencies, and counts losses and rejections.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

/// A kind of measured latency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LatencyKind {
    /// From the second player joining the queue until both are notified of the match.
    Match,
    /// From a client's event to its ack.
    Ack,
    /// From a turn's last choice until its player, or the opponent on another node, sees the turn start.
    Event,
    EventElsewhere,
    /// From the ack of that choice until the opponent sees the turn start. Zero if the event came first.
    EventAfterAck,
    /// A login, token refresh, session listing or logout.
    Account,
}

impl LatencyKind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Match => "match",
            Self::Ack => "ack",
            Self::Event => "battle event",
            Self::EventElsewhere => "event, other node",
            Self::EventAfterAck => "ack to that event",
            Self::Account => "account",
        }
    }
}

/// Latency samples by kind.
pub(crate) type LatencySamples = BTreeMap<LatencyKind, Vec<Duration>>;

/// Shared recorder for a benchmark's measurements.
#[derive(Debug, Default)]
pub(crate) struct Recorder {
    times: Mutex<LatencySamples>,
    matches: AtomicU64,
    turns: AtomicU64,
    choices: AtomicU64,
    messages: AtomicU64,
    message_bytes: AtomicU64,
    lost: AtomicU64,
    refusals: Mutex<BTreeMap<String, u64>>,
}

/// The measurements of one time window.
#[derive(Debug, Default)]
pub(crate) struct WindowStats {
    pub(crate) times: LatencySamples,
    pub(crate) matches: u64,
    pub(crate) turns: u64,
    pub(crate) choices: u64,
    /// Number and total size of the messages that the players received.
    pub(crate) messages: u64,
    pub(crate) message_bytes: u64,
    /// Number of acks, matches, messages and connections that were lost.
    pub(crate) lost: u64,
    /// Number of rejections, by message.
    pub(crate) refusals: BTreeMap<String, u64>,
}

impl Recorder {
    pub(crate) fn record_latency(&self, kind: LatencyKind, time: Duration) {
        self.times.lock().entry(kind).or_default().push(time);
    }

    pub(crate) fn record_match(&self) {
        self.matches.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the number of matches since the last [`Self::take`].
    pub(crate) fn matches(&self) -> u64 {
        self.matches.load(Ordering::Relaxed)
    }

    pub(crate) fn record_turn(&self, choices: usize) {
        self.turns.fetch_add(1, Ordering::Relaxed);
        self.choices.fetch_add(choices as u64, Ordering::Relaxed);
    }

    pub(crate) fn record_message(&self, bytes: usize) {
        self.messages.fetch_add(1, Ordering::Relaxed);
        self.message_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn lost(&self) {
        self.lost.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn record_rejection(&self, reason: String) {
        *self.refusals.lock().entry(reason).or_default() += 1;
    }

    /// Returns and resets everything recorded since the last call.
    pub(crate) fn take(&self) -> WindowStats {
        let mut times = std::mem::take(&mut *self.times.lock());
        times.values_mut().for_each(|times| times.sort_unstable());
        let take = |count: &AtomicU64| count.swap(0, Ordering::Relaxed);
        WindowStats {
            times,
            matches: take(&self.matches),
            turns: take(&self.turns),
            choices: take(&self.choices),
            messages: take(&self.messages),
            message_bytes: take(&self.message_bytes),
            lost: take(&self.lost),
            refusals: std::mem::take(&mut *self.refusals.lock()),
        }
    }
}

/// Returns the given quantile of sorted times, in milliseconds.
pub(crate) fn quantile(times: &[Duration], fraction: f64) -> f64 {
    let at = (times.len().saturating_sub(1) as f64 * fraction).ceil() as usize;
    times.get(at).map_or(f64::NAN, |time| time.as_secs_f64() * 1_000.0)
}
