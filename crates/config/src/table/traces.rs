//! Settings for tracing: the standard OpenTelemetry variables.
//!
//! Rows are applied in order, so a variable for traces or spans overrides the general one before it.

use std::path::PathBuf;
use std::time::Duration;

use super::MS;
use crate::setting::SettingDefault::{Always, Unset};
use crate::setting::{Setting, SettingKind, list, number, row, text};
use crate::traces::{NUMBER_MAX, address, attributes, choice, contains, headers, only};
use crate::{Sampler, Secret};

const TRACES: &str = "Traces";

const MS_OR_NO_LIMIT: &str = " (milliseconds; 0 means no limit)";
const PAIRS: &str = "comma-separated name=value pairs";
const FILE: &str = "a file path";
/// Maximum size of the span queue, whose memory is allocated at startup.
const SPANS_MAX: u64 = 262_144;

const HEADERS: SettingKind =
    text(PAIRS, |s, v| headers(v).map(|_| s.traces.headers = Some(Secret::new(v))));
const PROTOCOL: SettingKind = text(
    "http/json or http/protobuf, on the collector's HTTP port, usually 4318 (grpc is not supported)",
    |s, v| choice(v, ["http/json", "http/protobuf"]).map(|v| s.traces.protobuf = v),
);
const COMPRESSION: SettingKind =
    text("none or gzip", |s, v| choice(v, ["none", "gzip"]).map(|v| s.traces.gzip = v));
const TIMEOUT: SettingKind =
    number(MS_OR_NO_LIMIT, 0, NUMBER_MAX, |s, n| s.traces.exporter_timeout_ms = n);
const CERTIFICATE: SettingKind = text(FILE, |s, v| path(v).map(|v| s.traces.certificate = Some(v)));
const CLIENT_CERTIFICATE: SettingKind =
    text(FILE, |s, v| path(v).map(|v| s.traces.client_certificate = Some(v)));
const CLIENT_KEY: SettingKind = text(FILE, |s, v| path(v).map(|v| s.traces.client_key = Some(v)));
const ATTRIBUTE_COUNT: SettingKind =
    number("", 0, NUMBER_MAX, |s, n| s.traces.attributes_max = n as usize);
const ATTRIBUTE_LENGTH: SettingKind =
    number(" (characters)", 0, NUMBER_MAX, |s, n| s.traces.attribute_length_max = Some(n as usize));

fn path(value: &str) -> Option<PathBuf> {
    (!value.is_empty()).then(|| PathBuf::from(value))
}

#[rustfmt::skip]
pub(super) const ROWS: &[Setting] = &[
    row("OTEL_EXPORTER_OTLP_ENDPOINT", "otel-exporter-otlp-endpoint", TRACES,
        Unset("none: tracing is disabled"),
        text("a URL like http://collector:4318", |s, v| address(v).map(|v| s.traces.endpoint = Some(v))),
        "OpenTelemetry collector that receives traces as OTLP over HTTP. Each player event is one trace, from the \
         player's socket through the Raft log to the other player's socket. Use the same value on all nodes."),
    row("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "otel-exporter-otlp-traces-endpoint", TRACES,
        Unset("/v1/traces at OTEL_EXPORTER_OTLP_ENDPOINT"),
        text("a URL with a path, like http://collector:4318/v1/traces", |s, v| {
            address(v).map(|v| s.traces.traces_endpoint = Some(v))
        }),
        "Full URL for traces, for a collector that does not use the default path."),
    Setting {
        secret: true,
        ..row("OTEL_EXPORTER_OTLP_HEADERS", "otel-exporter-otlp-headers", TRACES,
            Unset("none"),
            HEADERS,
            "Headers to send to the collector, such as an API key.")
    },
    Setting {
        secret: true,
        ..row("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "otel-exporter-otlp-traces-headers", TRACES,
            Unset("OTEL_EXPORTER_OTLP_HEADERS"),
            HEADERS,
            "Overrides OTEL_EXPORTER_OTLP_HEADERS.")
    },
    row("OTEL_EXPORTER_OTLP_PROTOCOL", "otel-exporter-otlp-protocol", TRACES,
        Always("http/json"),
        PROTOCOL,
        "Encoding of the exported spans."),
    row("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "otel-exporter-otlp-traces-protocol", TRACES,
        Unset("OTEL_EXPORTER_OTLP_PROTOCOL"),
        PROTOCOL,
        "Overrides OTEL_EXPORTER_OTLP_PROTOCOL."),
    row("OTEL_EXPORTER_OTLP_COMPRESSION", "otel-exporter-otlp-compression", TRACES,
        Always("none"),
        COMPRESSION,
        "Compression of the exported spans."),
    row("OTEL_EXPORTER_OTLP_TRACES_COMPRESSION", "otel-exporter-otlp-traces-compression", TRACES,
        Unset("OTEL_EXPORTER_OTLP_COMPRESSION"),
        COMPRESSION,
        "Overrides OTEL_EXPORTER_OTLP_COMPRESSION."),
    row("OTEL_EXPORTER_OTLP_TIMEOUT", "otel-exporter-otlp-timeout", TRACES,
        Always("10000"),
        TIMEOUT,
        "Time limit for exporting one batch of spans, including retries."),
    row("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "otel-exporter-otlp-traces-timeout", TRACES,
        Unset("OTEL_EXPORTER_OTLP_TIMEOUT"),
        TIMEOUT,
        "Overrides OTEL_EXPORTER_OTLP_TIMEOUT."),
    row("OTEL_EXPORTER_OTLP_CERTIFICATE", "otel-exporter-otlp-certificate", TRACES,
        Unset("none: the system's and the public authorities are trusted"),
        CERTIFICATE,
        "PEM file of the only authorities to trust for the collector's certificate."),
    row("OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE", "otel-exporter-otlp-traces-certificate", TRACES,
        Unset("OTEL_EXPORTER_OTLP_CERTIFICATE"),
        CERTIFICATE,
        "Overrides OTEL_EXPORTER_OTLP_CERTIFICATE."),
    row("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE", "otel-exporter-otlp-client-certificate", TRACES,
        Unset("none"),
        CLIENT_CERTIFICATE,
        "PEM file of the certificate chain to present to the collector."),
    row("OTEL_EXPORTER_OTLP_TRACES_CLIENT_CERTIFICATE", "otel-exporter-otlp-traces-client-certificate", TRACES,
        Unset("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE"),
        CLIENT_CERTIFICATE,
        "Overrides OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE."),
    row("OTEL_EXPORTER_OTLP_CLIENT_KEY", "otel-exporter-otlp-client-key", TRACES,
        Unset("none"),
        CLIENT_KEY,
        "PEM file of the private key for OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE."),
    row("OTEL_EXPORTER_OTLP_TRACES_CLIENT_KEY", "otel-exporter-otlp-traces-client-key", TRACES,
        Unset("OTEL_EXPORTER_OTLP_CLIENT_KEY"),
        CLIENT_KEY,
        "Overrides OTEL_EXPORTER_OTLP_CLIENT_KEY."),
    row("OTEL_TRACES_EXPORTER", "otel-traces-exporter", TRACES,
        Unset("otlp if an endpoint is set"),
        list("the exporters otlp and none", |s, v| {
            s.traces.otlp = if contains(v, "otlp") { Some(true) } else { contains(v, "none").then_some(false) };
            only(v, &["otlp", "none"])
        }),
        "Trace exporter. If it is set to otlp, the endpoint defaults to http://localhost:4318."),
    row("OTEL_SERVICE_NAME", "otel-service-name", TRACES,
        Unset("service.name in OTEL_RESOURCE_ATTRIBUTES, or serverv2"),
        text("a name", |s, v| (!v.is_empty()).then(|| s.traces.service = Some(v.to_owned()))),
        "Service name in traces."),
    row("OTEL_RESOURCE_ATTRIBUTES", "otel-resource-attributes", TRACES,
        Unset("none"),
        text(PAIRS, |s, v| attributes(v).map(|v| s.traces.resource = v)),
        "Additional resource attributes in traces. They replace the node's own attributes of the same name."),
    row("OTEL_TRACES_SAMPLER", "otel-traces-sampler", TRACES,
        Always("parentbased_always_on"),
        text("always_on, always_off or traceidratio, optionally prefixed with parentbased_", |s, v| {
            Sampler::parse(v).map(|v| s.traces.sampler = v)
        }),
        "Sampler that selects the events to trace.")
        .shared(|s| format!("{:?}", s.traces.sampler)),
    row("OTEL_TRACES_SAMPLER_ARG", "otel-traces-sampler-arg", TRACES,
        Unset("1: all"),
        text("a number from 0 to 1", |s, v| {
            s.traces.ratio = v.parse::<f64>().ok().filter(|part| (0.0..=1.0).contains(part));
            // Other samplers have other arguments.
            let is_unused = s.traces.sampler != Sampler::Ratio && !v.is_empty();
            (s.traces.ratio.is_some() || is_unused).then_some(())
        }),
        "Fraction of events to trace with the traceidratio sampler.")
        .shared(|s| s.traces.ratio.unwrap_or(1.0).to_string()),
    row("OTEL_PROPAGATORS", "otel-propagators", TRACES,
        Unset("none"),
        list("the propagators tracecontext, baggage and none", |_, v| only(v, &["tracecontext", "baggage", "none"])),
        "Has no effect: events carry no trace context, and nodes derive it from the request id."),
    row("OTEL_BSP_SCHEDULE_DELAY", "otel-bsp-schedule-delay", TRACES,
        Always("2000"),
        number(MS, 0, NUMBER_MAX, |s, n| s.traces.schedule_delay = Duration::from_millis(n.max(1))),
        "Interval between exports. A full batch is exported at once."),
    row("OTEL_BSP_EXPORT_TIMEOUT", "otel-bsp-export-timeout", TRACES,
        Always("30000"),
        number(MS_OR_NO_LIMIT, 0, NUMBER_MAX, |s, n| s.traces.processor_timeout_ms = n),
        "A second time limit for exporting one batch. The lower of this and OTEL_EXPORTER_OTLP_TIMEOUT applies."),
    row("OTEL_BSP_MAX_QUEUE_SIZE", "otel-bsp-max-queue-size", TRACES,
        Always("8192"),
        number("", 1, SPANS_MAX, |s, n| s.traces.queue_size = n as usize),
        "Maximum number of spans that wait for export. Further spans are dropped."),
    row("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "otel-bsp-max-export-batch-size", TRACES,
        Always("512"),
        number("", 1, SPANS_MAX, |s, n| s.traces.batch_size = n as usize),
        "Maximum number of spans in one request. It is limited to OTEL_BSP_MAX_QUEUE_SIZE."),
    row("OTEL_ATTRIBUTE_COUNT_LIMIT", "otel-attribute-count-limit", TRACES,
        Always("128"),
        ATTRIBUTE_COUNT,
        "Maximum number of attributes of a span. Further attributes are dropped."),
    row("OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT", "otel-span-attribute-count-limit", TRACES,
        Unset("OTEL_ATTRIBUTE_COUNT_LIMIT"),
        ATTRIBUTE_COUNT,
        "Overrides OTEL_ATTRIBUTE_COUNT_LIMIT."),
    row("OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT", "otel-attribute-value-length-limit", TRACES,
        Unset("no limit"),
        ATTRIBUTE_LENGTH,
        "Maximum length of a span attribute's value. Longer values are truncated."),
    row("OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT", "otel-span-attribute-value-length-limit", TRACES,
        Unset("OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT"),
        ATTRIBUTE_LENGTH,
        "Overrides OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT."),
    row("OTEL_SDK_DISABLED", "otel-sdk-disabled", TRACES,
        Always("false"),
        SettingKind::Switch { store: |s, v| s.traces.disabled = v },
        "Whether to disable tracing, regardless of the other settings."),
];
