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
const QUEUE_CAPACITY: usize = 8_192;

static TRACER: OnceLock<Tracer> = OnceLock::new();

struct Tracer {
    queue: mpsc::Sender<Json>,
    dropped: AtomicU64,
    node: u64,
    cluster: String,
    /// Sampling threshold. A trace is sampled if the last 8 bytes of its id, shifted right by one bit, are below it, as
    /// in OpenTelemetry's ratio-based sampler.
    sample_threshold: u64,
}

/// A stage in the handling of an event. Each stage is one span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TraceStage {
    /// From receiving a player's event until its ack.
    Event,
    /// From the proposal until the entry is committed and applied on the proposing node.
    Log,
    /// A node applies the committed entry.
    Applied,
    /// A node sends the results to players.
    Delivered,
}

/// A span that has started and not yet ended.
pub struct ActiveSpan {
    traces: &'static Tracer,
    request: RequestId,
    step: TraceStage,
    name: &'static str,
    started: SystemTime,
}

/// Starts recording this share of all requests. Returns the queue of finished spans, or `None` if already enabled.
pub fn enable(node: u64, cluster: &str, ratio: f64) -> Option<mpsc::Receiver<Json>> {
    let (queue, spans) = mpsc::channel(QUEUE_CAPACITY);
    let sample_threshold = (ratio * (1_u64 << 63) as f64) as u64;
    let traces = Tracer {
        queue,
        dropped: AtomicU64::new(0),
        node,
        cluster: cluster.into(),
        sample_threshold,
    };
    TRACER.set(traces).ok().map(|()| spans)
}

/// Returns the number of spans dropped because the queue was full.
pub fn dropped() -> u64 {
    TRACER.get().map_or(0, |it| it.dropped.load(Ordering::Relaxed))
}

/// Starts a span, if tracing is enabled and the request is sampled.
pub fn start_span(step: TraceStage, name: &'static str, request: RequestId) -> Option<ActiveSpan> {
    let traces = TRACER.get()?;
    let is_sampled = traces.is_sampled(&traces.trace_id(request));
    is_sampled.then(|| ActiveSpan { traces, request, step, name, started: SystemTime::now() })
}

impl Tracer {
    fn trace_id(&self, request: RequestId) -> [u8; 16] {
        let hash = Sha256::digest(format!("{}/{request}", self.cluster));
        std::array::from_fn(|at| hash[at])
    }

    fn span_id(&self, trace: &[u8; 16], step: TraceStage) -> [u8; 8] {
        // The first two stages occur once per trace, the others once per node.
        let node = if matches!(step, TraceStage::Event | TraceStage::Log) { 0 } else { self.node };
        let hash = Sha256::digest(format!("{}/{step:?}/{node}", hex(trace)));
        std::array::from_fn(|at| hash[at])
    }

    fn is_sampled(&self, trace: &[u8; 16]) -> bool {
        let tail: [u8; 8] = std::array::from_fn(|at| trace[8 + at]);
        u64::from_be_bytes(tail) >> 1 < self.sample_threshold
    }
}

impl ActiveSpan {
    /// Ends the span and queues it with the given attributes.
    pub fn end(self, attributes: &[(&str, &dyn std::fmt::Display)]) {
        let Self { traces, request, step, name, started } = self;
        let trace = traces.trace_id(request);
        let parent = match step {
            TraceStage::Event => None,
            TraceStage::Log => Some(TraceStage::Event),
            TraceStage::Applied => Some(TraceStage::Log),
            TraceStage::Delivered => Some(TraceStage::Applied),
        };
        let parent = parent.map_or_else(String::new, |it| hex(&traces.span_id(&trace, it)));
        let attributes = attributes.iter().map(|(key, value)| attribute(key, &value.to_string()));
        let own = [
            attribute("request.id", &request.to_string()),
            attribute("node.id", &traces.node.to_string()),
        ];
        // OTLP span kinds: 2 is `SERVER`, 1 is `INTERNAL`.
        let kind = if step == TraceStage::Event { 2 } else { 1 };
        let span = json!({
            "traceId": hex(&trace),
            "spanId": hex(&traces.span_id(&trace, step)),
            "parentSpanId": parent,
            "name": name,
            "kind": kind,
            "startTimeUnixNano": nanoseconds(started),
            "endTimeUnixNano": nanoseconds(SystemTime::now()),
            "attributes": own.into_iter().chain(attributes).collect::<Vec<_>>(),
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
