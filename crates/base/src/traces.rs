//! Traces: what became of a player's event, from his socket through the log to the other player's, as one picture.
//!
//! Every node sends what it has done by OTLP, as JSON over HTTP, to the collector that `OTEL_EXPORTER_OTLP_ENDPOINT`
//! names; without one all of this costs a look at an empty place. Nodes need not tell each other of a trace: its id is a
//! hash of the request's, which stands in the log, and so is each span's. For the same reason all of them pick the same
//! requests where only a part is wanted.
//!
//! Nothing waits for the collector. What finds no place in the queue is dropped and counted.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value as Json, json};
use serverv2_machine::RequestId;
use sha2::{Digest as _, Sha256};
use tokio::sync::mpsc;

/// Spans that wait to be sent.
const WAITING_MAX: usize = 8_192;

static TRACES: OnceLock<Traces> = OnceLock::new();

struct Traces {
    queue: mpsc::Sender<Json>,
    dropped: AtomicU64,
    node: u64,
    cluster: String,
    /// Half of the trace ids that are below this are wanted: the way in which all of OpenTelemetry chooses.
    below: u64,
}

/// A step of what follows from an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A player's event, until he has his answer.
    Event,
    /// From the proposal until it is committed and applied on the node that made it.
    Log,
    /// A node learns what was decided.
    Applied,
    /// A node tells players what that came to.
    Told,
}

/// A step that has begun.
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

/// Begins a step, if anybody wants to see it.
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
        // The first two happen once, the others on each node.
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
    /// The step is over; tells what is known of it.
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
        // A server's work for a client, or something within.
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
