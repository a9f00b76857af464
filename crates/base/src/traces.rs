//! Distributed tracing of a player's event: from their socket, through the Raft log, to the other player's socket.
//!
//! This module records the spans, and the `node` crate exports them. Without a collector, tracing costs only a check
//! of an unset static. Nodes do not propagate trace context: trace and span ids are hashes of the request id, which is
//! in the Raft log. For the same reason, all nodes sample the same requests.

use std::fmt::Display;
use std::sync::OnceLock;
use std::time::SystemTime;

use serverv2_machine::RequestId;
use serverv2_raft::{CommandOutcome, ProposeError};
use sha2::{Digest as _, Sha256};

static TRACER: OnceLock<Tracer> = OnceLock::new();

/// Receives finished spans. It must not block.
pub type SpanSink = Box<dyn Fn(FinishedSpan) + Send + Sync>;

struct Tracer {
    sink: SpanSink,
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

/// A span that is ready for export.
#[derive(Debug)]
pub struct FinishedSpan {
    /// The trace's id.
    pub trace_id: [u8; 16],
    /// The span's id.
    pub span_id: [u8; 8],
    /// The parent's id, or `None` for the root span.
    pub parent_id: Option<[u8; 8]>,
    /// Whether another node recorded the parent.
    pub is_parent_remote: bool,
    /// The span's name.
    pub name: &'static str,
    /// The start time.
    pub started: SystemTime,
    /// The end time.
    pub ended: SystemTime,
    /// The attributes, as names and values.
    pub attributes: Vec<(&'static str, String)>,
    /// Description of the failure, if the stage failed.
    pub error: Option<String>,
}

/// Starts recording this share of all requests. Only the first call has an effect.
pub fn enable(node: u64, cluster: &str, ratio: f64, sink: SpanSink) {
    let sample_threshold = (ratio * (1_u64 << 63) as f64) as u64;
    let _ = TRACER.set(Tracer { sink, node, cluster: cluster.into(), sample_threshold });
}

/// Starts a span, if tracing is enabled and the request is sampled.
pub fn start_span(stage: TraceStage, name: &'static str, request: RequestId) -> Option<ActiveSpan> {
    TRACER.get()?.start(stage, name, Some(request), SystemTime::now())
}

impl Tracer {
    /// Starts a span if its trace is sampled. Without a request, the span is alone in a trace with a random id.
    fn start(
        &'static self,
        stage: TraceStage,
        name: &'static str,
        request: Option<RequestId>,
        started: SystemTime,
    ) -> Option<ActiveSpan> {
        let trace_id: [u8; 16] = match request {
            Some(request) => hash(&format!("{}/{request}", self.cluster)),
            None => rand::random(),
        };
        let tail: [u8; 8] = std::array::from_fn(|index| trace_id[8 + index]);
        let is_sampled = u64::from_be_bytes(tail) >> 1 < self.sample_threshold;
        is_sampled.then_some(ActiveSpan { tracer: self, trace_id, request, stage, name, started })
    }

    fn span_id(&self, trace_id: [u8; 16], stage: TraceStage) -> [u8; 8] {
        // The first two stages occur once per trace, the others once per node.
        let node = if matches!(stage, TraceStage::Event | TraceStage::Log) { 0 } else { self.node };
        hash(&format!("{:032x}/{stage:?}/{node}", u128::from_be_bytes(trace_id)))
    }
}

/// Returns the first `N` bytes of the SHA-256 hash of `text`.
fn hash<const N: usize>(text: &str) -> [u8; N] {
    let hash = Sha256::digest(text);
    std::array::from_fn(|index| hash[index])
}

/// A span that has started and not yet ended.
pub struct ActiveSpan {
    tracer: &'static Tracer,
    trace_id: [u8; 16],
    request: Option<RequestId>,
    stage: TraceStage,
    name: &'static str,
    started: SystemTime,
}

impl ActiveSpan {
    /// Ends the span with the given attributes.
    pub fn end(self, attributes: &[(&'static str, &dyn Display)]) {
        self.finish(attributes, None);
    }

    /// Ends the span with the given attributes and an error status.
    pub fn fail(self, attributes: &[(&'static str, &dyn Display)], description: &str) {
        self.finish(attributes, Some(description.to_owned()));
    }

    fn finish(self, extra_attributes: &[(&'static str, &dyn Display)], error: Option<String>) {
        let Self { tracer, trace_id, request, stage, name, started } = self;
        let parent = match stage {
            TraceStage::Event => None,
            TraceStage::Log => Some(TraceStage::Event),
            TraceStage::Applied => Some(TraceStage::Log),
            TraceStage::Delivered => Some(TraceStage::Applied),
        };
        let mut attributes = Vec::with_capacity(2 + extra_attributes.len());
        attributes.extend(request.map(|request| ("request.id", request.to_string())));
        attributes.push(("node.id", tracer.node.to_string()));
        attributes.extend(extra_attributes.iter().map(|(key, value)| (*key, value.to_string())));
        (tracer.sink)(FinishedSpan {
            trace_id,
            span_id: tracer.span_id(trace_id, stage),
            parent_id: parent.map(|parent| tracer.span_id(trace_id, parent)),
            is_parent_remote: stage == TraceStage::Applied
                && request.is_some_and(|request| request.node.0 != tracer.node),
            name,
            started,
            ended: SystemTime::now(),
            attributes,
            error,
        });
    }
}

/// The root span of a player's event. It ends when dropped, and is exported if the event proposed a command or failed.
pub struct EventSpan(Option<Box<EventState>>);

struct EventState {
    tracer: &'static Tracer,
    name: &'static str,
    player: String,
    started: SystemTime,
    request: OnceLock<RequestId>,
    /// The error code and the description of the failure.
    error: Option<(&'static str, String)>,
}

impl EventSpan {
    /// Starts the span of the event with this name.
    pub fn start(name: &'static str, player: &dyn Display) -> Self {
        Self(TRACER.get().map(|tracer| {
            Box::new(EventState {
                tracer,
                name,
                player: player.to_string(),
                started: SystemTime::now(),
                request: OnceLock::new(),
                error: None,
            })
        }))
    }

    /// Starts the span of the event's proposal. The first proposal determines the trace, and only it has a span.
    pub fn start_proposal(&self, request: RequestId) -> ProposalSpan {
        let is_first = self.0.as_ref().is_some_and(|state| state.request.set(request).is_ok());
        ProposalSpan(if is_first { start_span(TraceStage::Log, "log", request) } else { None })
    }

    /// Records the event's error ack. Only a leading keyword of `details` is kept, because the rest may quote the
    /// player's input.
    pub fn fail(&mut self, code: &'static str, details: &str) {
        let Some(state) = &mut self.0 else { return };
        let is_keyword = |word: &&str| {
            !word.is_empty() && word.bytes().all(|it| it.is_ascii_uppercase() || it == b'_')
        };
        let keyword = details.split(':').next().filter(is_keyword);
        state.error = Some((code, keyword.unwrap_or(code).to_owned()));
    }
}

impl Drop for EventSpan {
    fn drop(&mut self) {
        let Some(state) = self.0.take() else { return };
        let EventState { tracer, name, player, started, request, error } = *state;
        let request = request.into_inner();
        if request.is_none() && error.is_none() {
            return;
        }
        let Some(span) = tracer.start(TraceStage::Event, name, request, started) else { return };
        match error {
            Some((code, description)) => {
                span.fail(&[("player.id", &player), ("error.type", &code)], &description);
            }
            None => span.end(&[("player.id", &player)]),
        }
    }
}

/// The span of an event's proposal.
pub struct ProposalSpan(Option<ActiveSpan>);

impl ProposalSpan {
    /// Ends the span. It has failed unless the command was committed.
    pub fn end(self, result: &Result<CommandOutcome, ProposeError>) {
        let Some(span) = self.0 else { return };
        match result {
            Ok(committed) => span.end(&[("raft.index", &committed.index)]),
            Err(error) => span.fail(&[], &error.to_string()),
        }
    }
}
