//! Distributed tracing of a player's event: from their socket, through the Raft log, to the other player's socket.
//!
//! Each node exports its spans by OTLP, as JSON over HTTP, to the collector set in `OTEL_EXPORTER_OTLP_ENDPOINT`.
//! Without a collector, tracing costs only a check of an unset static. Nodes do not propagate trace context: trace and
//! span ids are hashes of the request id, which is in the Raft log. For the same reason, all nodes sample the same
//! requests.
//!
//! Nothing blocks on the collector. Spans that do not fit in the queue are dropped and counted.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value as Json, json};
use serverv2_machine::RequestId;
use sha2::{Digest as _, Sha256};
use tokio::sync::mpsc;

/// Capacity of the span queue.
const WAITING_MAX: usize = 8_192;

static TRACES: OnceLock<Traces> = OnceLock::new();

struct Traces {
    queue: mpsc::Sender<Json>,
    dropped: AtomicU64,
    node: u64,
    cluster: String,
    /// Sampling threshold. A trace is sampled if the last 8 bytes of its id, shifted right by one bit, are below it, as
    /// in OpenTelemetry's ratio-based sampler.
    below: u64,
}

/// A stage in the handling of an event. Each stage is one span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// From receiving a player's event until its ack.
    Event,
    /// From the proposal until the entry is committed and applied on the proposing node.
    Log,
    /// A node applies the committed entry.
    Applied,
    /// A node sends the results to players.
    Told,
}

/// A span that has started and not yet ended.
pub struct Open {
    traces: &'static Traces,
    request: RequestId,
    step: Step,
    name: &'static str,
    began: SystemTime,
}

/// Starts recording this share of all requests. Returns the queue of finished spans, or `None` if already enabled.
pub fn enable(node: u64, cluster: &str, ratio: f64) -> Option<mpsc::Receiver<Json>> {
    let (queue, spans) = mpsc::channel(WAITING_MAX);
    let below = (ratio * (1_u64 << 63) as f64) as u64;
    let traces = Traces { queue, dropped: AtomicU64::new(0), node, cluster: cluster.into(), below };
    TRACES.set(traces).ok().map(|()| spans)
}

/// Returns the number of spans dropped because the queue was full.
pub fn dropped() -> u64 {
    TRACES.get().map_or(0, |it| it.dropped.load(Ordering::Relaxed))
}

/// Starts a span, if tracing is enabled and the request is sampled.
pub fn begin(step: Step, name: &'static str, request: RequestId) -> Option<Open> {
    let traces = TRACES.get()?;
    let is_wanted = traces.wants(&traces.trace_of(request));
    is_wanted.then(|| Open { traces, request, step, name, began: SystemTime::now() })
}

impl Traces {
    fn trace_of(&self, request: RequestId) -> [u8; 16] {
        let hash = Sha256::digest(format!("{}/{request}", self.cluster));
        std::array::from_fn(|at| hash[at])
    }

    fn span_of(&self, trace: &[u8; 16], step: Step) -> [u8; 8] {
        // The first two stages occur once per trace, the others once per node.
        let node = if matches!(step, Step::Event | Step::Log) { 0 } else { self.node };
        let hash = Sha256::digest(format!("{}/{step:?}/{node}", hex(trace)));
        std::array::from_fn(|at| hash[at])
    }

    fn wants(&self, trace: &[u8; 16]) -> bool {
        let tail: [u8; 8] = std::array::from_fn(|at| trace[8 + at]);
        u64::from_be_bytes(tail) >> 1 < self.below
    }
}

impl Open {
    /// Ends the span and queues it with the given attributes.
    pub fn end(self, about: &[(&str, &dyn std::fmt::Display)]) {
        let Self { traces, request, step, name, began } = self;
        let trace = traces.trace_of(request);
        let parent = match step {
            Step::Event => None,
            Step::Log => Some(Step::Event),
            Step::Applied => Some(Step::Log),
            Step::Told => Some(Step::Applied),
        };
        let parent = parent.map_or_else(String::new, |it| hex(&traces.span_of(&trace, it)));
        let about = about.iter().map(|(key, value)| attribute(key, &value.to_string()));
        let own = [
            attribute("request.id", &request.to_string()),
            attribute("node.id", &traces.node.to_string()),
        ];
        // OTLP span kinds: 2 is `SERVER`, 1 is `INTERNAL`.
        let kind = if step == Step::Event { 2 } else { 1 };
        let span = json!({
            "traceId": hex(&trace),
            "spanId": hex(&traces.span_of(&trace, step)),
            "parentSpanId": parent,
            "name": name,
            "kind": kind,
            "startTimeUnixNano": nanoseconds(began),
            "endTimeUnixNano": nanoseconds(SystemTime::now()),
            "attributes": own.into_iter().chain(about).collect::<Vec<_>>(),
        });
        if traces.queue.try_send(span).is_err() {
            traces.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn nanoseconds(at: SystemTime) -> String {
    at.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos().to_string()
}

/// Returns an OTLP string attribute.
pub fn attribute(key: &str, value: &str) -> Json {
    json!({"key": key, "value": {"stringValue": value}})
}
