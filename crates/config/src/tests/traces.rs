//! Tests for the OpenTelemetry variables.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

use super::load_with;
use crate::{Mode, SETTINGS, Sampler, Settings, Sources, load};

const ENDPOINT: (&str, &str) = ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://c:4318");

fn with(env: &[(&str, &str)]) -> Settings {
    load_with(Mode::Dev, &[], env, None).unwrap()
}

#[test]
fn no_value_prevents_startup() {
    for setting in SETTINGS.iter().filter(|it| it.name.starts_with("OTEL_")) {
        for value in ["-1", "%ff=", "99999999999999999999", "\u{1}x y"] {
            let given = [(setting.name, value)];
            assert!(with(&given).warnings.len() <= 1, "{given:?}");
            assert!(load_with(Mode::Dev, &given, &[], None).is_ok(), "{given:?}");
        }
        let file = format!("{} = [0.5]", setting.file_key());
        assert!(load_with(Mode::Dev, &[], &[], Some(&file)).is_ok(), "{file}");
        let env = |key: &str| (key == setting.name).then(|| OsString::from_vec(vec![0xeb]));
        let sources = Sources { flags: BTreeMap::new(), env: &env, file: None };
        assert_eq!(load(Mode::Dev, &sources).unwrap().warnings.len(), 1, "{}", setting.name);
    }
}

#[test]
fn invalid_value_gives_one_warning_and_leaves_the_default() {
    let defaults = format!("{:?}", with(&[]).traces);
    for (name, value) in [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "c:4317"),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://c:99999"),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"),
        ("OTEL_EXPORTER_OTLP_COMPRESSION", "zstd"),
        ("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "10s"),
        ("OTEL_EXPORTER_OTLP_HEADERS", "tell nobody"),
        ("OTEL_EXPORTER_OTLP_HEADERS_FILE", "/nonexistent/headers"),
        ("OTEL_TRACES_EXPORTER", "zipkin"),
        ("OTEL_TRACES_SAMPLER", "xray"),
        ("OTEL_PROPAGATORS", "tracecontext,b3"),
        ("OTEL_RESOURCE_ATTRIBUTES", "a=1,b"),
        ("OTEL_BSP_MAX_QUEUE_SIZE", "0"),
        ("OTEL_SDK_DISABLED", "1"),
        ("OTEL_CONFIG_FILE", "otel.yaml"),
    ] {
        let settings = with(&[(name, value)]);
        let [warning] = &settings.warnings[..] else { panic!("{name}: {:?}", settings.warnings) };
        assert!(warning.starts_with(name) && !warning.contains("nobody"), "{warning}");
        assert_eq!(format!("{:?}", settings.traces), defaults, "{name}");
    }
    assert!(
        with(&[("OTEL_SDK_DISABLED", "TRUE"), ("OTEL_TRACES_SAMPLER", "x")]).warnings.is_empty()
    );
}

#[test]
fn url_follows_the_endpoints_and_the_exporter() {
    let url = |env: &[(&str, &str)]| with(env).traces.url().map(|it| it.to_string());
    for (base, expected) in [
        ("http://c:4318", "http://c:4318/v1/traces"),
        ("http://c:4318/otel/", "http://c:4318/otel/v1/traces"),
        ("http://c:4318/v1/traces", "http://c:4318/v1/traces"),
        ("https://c/otel?key=1", "https://c/otel/v1/traces?key=1"),
    ] {
        assert_eq!(url(&[(ENDPOINT.0, base)]).as_deref(), Some(expected));
    }
    let own = ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "https://d/x");
    assert_eq!(url(&[ENDPOINT, own]).as_deref(), Some(own.1));
    let otlp = ("OTEL_TRACES_EXPORTER", "console,OTLP");
    assert_eq!(url(&[otlp]).as_deref(), Some("http://localhost:4318/v1/traces"));
    assert_eq!(url(&[]), None);
    for off in [
        ("OTEL_TRACES_EXPORTER", "none"),
        ("OTEL_SDK_DISABLED", "true"),
        ("OTEL_TRACES_SAMPLER", "ParentBased_Always_Off"),
    ] {
        assert_eq!(url(&[ENDPOINT, off]), None, "{off:?}");
    }
}

#[test]
fn valid_variable_for_traces_overrides_the_general_one() {
    let traces = with(&[
        ("OTEL_EXPORTER_OTLP_HEADERS", "a=1"),
        ("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "api-key=a%20b, x=1"),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "HTTP/protobuf"),
        ("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "grpc"),
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "5"),
        ("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "0"),
    ])
    .traces;
    assert_eq!(traces.headers().len(), 2);
    assert_eq!(traces.headers()["api-key"], "a b");
    assert!(traces.protobuf);
    assert_eq!(traces.timeout().as_secs(), 30, "only the batch processor's timeout is left");
}

#[test]
fn resource_attributes_may_contain_spaces() {
    for (text, team) in [
        ("team=Game Backend,env=prod", "Game Backend"),
        ("team = a%2Cb , env=prod,", "a,b"),
        ("team=a; env=prod", "a"),
    ] {
        let expected = [("team".to_owned(), team.to_owned()), ("env".into(), "prod".into())];
        assert_eq!(with(&[("OTEL_RESOURCE_ATTRIBUTES", text)]).traces.resource, expected);
    }
}

#[test]
fn sampler_argument_is_checked_only_for_the_ratio_sampler() {
    let file = "otel_traces_sampler = 'traceidratio'\notel_traces_sampler_arg = 0.25";
    let traces = load_with(Mode::Dev, &[], &[], Some(file)).unwrap().traces;
    assert_eq!((traces.sampler, traces.ratio()), (Sampler::Ratio, 0.25));
    for (sampler, warnings) in [("traceidratio", 1), ("jaeger_remote", 1), ("always_on", 0)] {
        let settings =
            with(&[("OTEL_TRACES_SAMPLER", sampler), ("OTEL_TRACES_SAMPLER_ARG", "a=b")]);
        assert_eq!(
            (settings.warnings.len(), settings.traces.ratio()),
            (warnings, 1.0),
            "{sampler}"
        );
    }
}
