//! Exports trace spans with the OpenTelemetry SDK, as OTLP over HTTP.
//!
//! The SDK batches, encodes and retries on a thread of its own, so nothing in the node waits for the collector. Every
//! option is passed to it explicitly: it would read only the environment, not flags or the configuration file.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use opentelemetry::trace::{SpanContext, SpanKind, Status, TraceState};
use opentelemetry::{InstrumentationScope, KeyValue, SpanId, TraceFlags, TraceId};
use opentelemetry_otlp::{Protocol, RetryPolicy, WithExportConfig as _, WithHttpConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::resource::TelemetryResourceDetector;
use opentelemetry_sdk::trace::{
    BatchConfigBuilder, BatchSpanProcessor, SpanData, SpanEvents, SpanExporter, SpanLinks,
    SpanProcessor as _,
};
use serverv2_base::traces::{self, FinishedSpan};
use serverv2_config::{Settings, TraceSettings};
use serverv2_raft::{OngoingCondition, log_limited};
use tokio::runtime::Handle;
use tracing::{info, warn};

use collector::Collector;

mod collector;

/// Maximum time that a stopping node waits for its last spans to be exported.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum delay between attempts, unless the collector asks for a longer one.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(2);
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The running trace export.
pub struct TraceExport(Arc<BatchSpanProcessor>);

impl TraceExport {
    /// Exports the remaining spans. Blocks for at most two seconds.
    pub fn stop(self) {
        if self.0.shutdown_with_timeout(FLUSH_TIMEOUT).is_err() {
            warn!("the last spans were not exported before shutdown");
        }
    }
}

/// Starts the export, if a collector is configured. `runtime` must keep running until the export has been stopped.
pub fn start(settings: &Settings, runtime: &Handle) -> Option<TraceExport> {
    let options = settings.traces.clone();
    let collector = Arc::new(Collector::new(options.url()?, options.clone(), runtime.clone()));
    let queue = Arc::new(QueueCounts::default());
    let exporter = match Exporter::new(&options, collector, queue.clone()) {
        Ok(exporter) => exporter,
        Err(error) => {
            warn!(%error, "cannot set up trace export; tracing is disabled");
            return None;
        }
    };
    let batching = BatchConfigBuilder::default()
        .with_max_queue_size(options.queue_size)
        .with_max_export_batch_size(options.batch_size)
        .with_scheduled_delay(options.schedule_delay);
    let mut processor = BatchSpanProcessor::new(exporter, batching.build());
    processor.set_resource(&resource(settings));
    let processor = Arc::new(processor);
    let export = TraceExport(processor.clone());
    let scope = InstrumentationScope::builder("serverv2").with_version(VERSION).build();
    let sink = move |span: FinishedSpan| {
        if queue.admit(options.queue_size) {
            processor.on_end(span_data(span, &options, &scope));
        }
    };
    let ratio = settings.traces.ratio();
    traces::enable(settings.node_id, &settings.cluster_name, ratio, Box::new(sink));
    Some(export)
}

/// Returns the resource that describes this node. Later attributes replace earlier ones.
fn resource(settings: &Settings) -> Resource {
    let configured = settings.traces.resource.iter().cloned();
    Resource::builder_empty()
        .with_detector(Box::new(TelemetryResourceDetector))
        .with_attributes([
            KeyValue::new("service.name", "serverv2"),
            KeyValue::new("service.version", VERSION),
            KeyValue::new("service.instance.id", settings.instance_id.clone()),
            KeyValue::new("service.namespace", settings.cluster_name.clone()),
        ])
        .with_attributes(configured.map(|(key, value)| KeyValue::new(key, value)))
        .with_attributes(
            settings.traces.service.clone().map(|name| KeyValue::new("service.name", name)),
        )
        .build()
}

/// Converts a span to the SDK's type, and applies the attribute limits.
fn span_data(
    span: FinishedSpan,
    options: &TraceSettings,
    scope: &InstrumentationScope,
) -> SpanData {
    let dropped = span.attributes.len().saturating_sub(options.attributes_max);
    let kept = span.attributes.into_iter().take(options.attributes_max);
    let attributes = kept.map(|(key, mut value)| {
        let first_excess_char =
            options.attribute_length_max.and_then(|max| value.char_indices().nth(max));
        if let Some((at, _)) = first_excess_char {
            value.truncate(at);
        }
        KeyValue::new(key, value)
    });
    SpanData {
        span_context: SpanContext::new(
            TraceId::from_bytes(span.trace_id),
            SpanId::from_bytes(span.span_id),
            TraceFlags::SAMPLED,
            false,
            TraceState::default(),
        ),
        parent_span_id: span.parent_id.map_or(SpanId::INVALID, SpanId::from_bytes),
        parent_span_is_remote: span.is_parent_remote,
        span_kind: if span.parent_id.is_none() { SpanKind::Server } else { SpanKind::Internal },
        name: span.name.into(),
        start_time: span.started,
        end_time: span.ended,
        attributes: attributes.collect(),
        dropped_attributes_count: dropped as u32,
        events: SpanEvents::default(),
        links: SpanLinks::default(),
        status: span.error.map_or(Status::Unset, Status::error),
        instrumentation_scope: scope.clone(),
    }
}

/// Counts of the spans in the SDK's queue and of those that did not fit. The SDK exposes neither.
#[derive(Debug, Default)]
struct QueueCounts {
    waiting: AtomicUsize,
    dropped: AtomicU64,
}

impl QueueCounts {
    /// Counts a new span. Returns whether it fits in the queue.
    fn admit(&self, capacity: usize) -> bool {
        let fits = self.waiting.fetch_add(1, Ordering::Relaxed) < capacity;
        if !fits {
            self.waiting.fetch_sub(1, Ordering::Relaxed);
            let dropped = self.dropped.fetch_add(1, Ordering::Relaxed) + 1;
            log_limited!(warn, ""; dropped, "the trace queue is full; dropping spans");
        }
        fits
    }
}

/// Whether exports are failing. A process has one exporter.
static FAILING: OngoingCondition = OngoingCondition::new();

/// The OTLP exporter, with a deadline for each batch and with its failures logged.
#[derive(Debug)]
struct Exporter {
    otlp: opentelemetry_otlp::SpanExporter,
    collector: Arc<Collector>,
    queue: Arc<QueueCounts>,
}

impl Exporter {
    fn new(
        options: &TraceSettings,
        collector: Arc<Collector>,
        queue: Arc<QueueCounts>,
    ) -> Result<Self, Box<dyn Error>> {
        // Only the timeout ends the retries.
        let retries =
            RetryPolicy::recommended().with_max_retries(usize::MAX).with_max_delay(RETRY_DELAY_MAX);
        let otlp = opentelemetry_otlp::SpanExporter::builder()
            .with_http()
            .with_shared_http_client(collector.clone())
            .with_endpoint(collector.redacted_url())
            .with_protocol(if options.protobuf { Protocol::HttpBinary } else { Protocol::HttpJson })
            .with_timeout(options.timeout())
            .with_retry_policy(retries)
            .build()?;
        info!(collector = collector.redacted_url(), "exporting traces");
        Ok(Self { otlp, collector, queue })
    }
}

/// Logs unusable certificates, which would otherwise be noticed only at the first event.
pub(crate) fn check_certificates(options: &TraceSettings) {
    if let Some(url) = options.url()
        && let Err(error) = crate::outbound::tls_config(&url, options)
    {
        log_failure(&collector::redacted(&url), &error);
    }
}

fn log_failure(collector: &str, error: &str) {
    if FAILING.occurred(&error).is_some() {
        warn!(%error, collector, "trace export failed; dropping spans");
    }
}

impl SpanExporter for Exporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let count = batch.len();
        self.queue.waiting.fetch_sub(count, Ordering::Relaxed);
        self.collector.begin_batch();
        let result = self.otlp.export(batch).await;
        if let Err(error) = &result {
            self.queue.dropped.fetch_add(count as u64, Ordering::Relaxed);
            // The SDK's error omits the cause.
            let error = self.collector.last_error().unwrap_or_else(|| error.to_string());
            log_failure(&self.collector.redacted_url(), &error);
        } else if FAILING.resolve() {
            let dropped = self.queue.dropped.load(Ordering::Relaxed);
            info!(dropped, "trace export recovered");
        }
        result
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.otlp.set_resource(resource);
    }
}
