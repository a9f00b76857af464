//! Exports trace spans as OTLP JSON over HTTP to the collector at `OTEL_EXPORTER_OTLP_ENDPOINT`.

use std::time::Duration;

use serde_json::{Value as Json, json};
use serverv2_base::traces::{self, attribute};
use serverv2_config::{Settings, TraceSettings};
use serverv2_raft::OngoingCondition;
use tokio::sync::mpsc;
use tracing::{info, warn};

mod collector;

/// Maximum number of spans in one request.
const BATCH_MAX: usize = 512;
/// Maximum time that a span waits for its batch to fill.
const BATCH_EVERY: Duration = Duration::from_secs(2);

/// Starts the exporter, if a collector is configured.
pub fn start(settings: &Settings) {
    let Some((address, headers)) = settings.traces.collector() else { return };
    let to = collector::Collector { address, headers };
    let ratio = settings.traces.ratio();
    if let Some(spans) = traces::enable(settings.node_id, &settings.cluster_name, ratio) {
        info!(collector = to.redacted_url(), "exporting traces");
        tokio::spawn(send(spans, to, resource(settings, &settings.traces)));
    }
}

/// Returns the OTLP resource that describes this node.
fn resource(settings: &Settings, traces: &TraceSettings) -> Json {
    let own = [
        ("service.name", traces.service_name()),
        ("service.version", env!("CARGO_PKG_VERSION")),
        ("service.instance.id", &settings.instance_id),
        ("service.namespace", &settings.cluster_name),
    ];
    let given = traces.resource.iter().map(|(key, value)| attribute(key, value));
    let own = own.iter().map(|(key, value)| attribute(key, value));
    json!({"attributes": own.chain(given).collect::<Vec<_>>()})
}

/// Sends batches of spans until the process exits.
async fn send(mut spans: mpsc::Receiver<Json>, to: collector::Collector, resource: Json) {
    let condition = OngoingCondition::new();
    let mut batch = Vec::new();
    while spans.recv_many(&mut batch, BATCH_MAX).await > 0 {
        let full = async {
            while batch.len() < BATCH_MAX && spans.recv_many(&mut batch, BATCH_MAX).await > 0 {}
        };
        // On timeout, send the partial batch.
        let _ = tokio::time::timeout(BATCH_EVERY, full).await;
        let scope = json!({"name": "serverv2", "version": env!("CARGO_PKG_VERSION")});
        let message = json!({"resourceSpans": [{
            "resource": resource,
            "scopeSpans": [{"scope": scope, "spans": std::mem::take(&mut batch)}],
        }]});
        match to.send(message.to_string()).await {
            Ok(()) => {
                if condition.resolve() {
                    let dropped = traces::dropped();
                    info!(dropped, "trace export recovered");
                }
            }
            Err(error) => {
                if condition.occurred(&error).is_some() {
                    warn!(%error, collector = to.redacted_url(), "trace export failed; dropping spans");
                }
            }
        }
    }
}
