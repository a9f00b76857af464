//! Checks the metric tables in docs/metrics.md against the metrics that a node exports. tests/js/watch.test.mjs
//! checks that the alerts use no others.

use std::net::TcpListener;

use axum::body::Body;
use axum::http::Request;
use serverv2_base::certificates::expiry::Validity;
use serverv2_testkit::docs::{self, cell, code};
use tower::ServiceExt as _;

use super::*;
use crate::server::run::service;
use crate::server::testing::TestNode;

/// Labels whose values are not listed in the tables, and labels that are documented once for all metrics.
const UNLISTED_VALUES: [&str; 7] =
    ["version", "node_id", "role", "method", "route", "status_code", "game"];
const COMMON_LABELS: [&str; 2] = ["instance_id", "le"];

#[derive(Default)]
struct Metric {
    name: String,
    help: String,
    kind: String,
    labels: Vec<(String, Vec<String>)>,
}

#[tokio::test]
async fn metrics_page_is_up_to_date() {
    let metrics = metrics(&full_page().await);
    assert!(metrics.len() > 60, "the page has all the metrics");
    let table = |is_included: &dyn Fn(&str) -> bool| {
        let mut rows: Vec<String> =
            metrics.iter().filter(|it| is_included(&it.name)).map(row).collect();
        rows.sort();
        format!("| Metric | Type | Labels | Meaning |\n|---|---|---|---|\n{}", rows.concat())
    };
    let is_ours = |name: &str| name.starts_with("serverv2_");
    let is_standard = |name: &str| name.starts_with("process_");
    let parts = [
        ("metrics", table(&is_ours)),
        ("process", table(&is_standard)),
        ("existing names", table(&|name| !is_ours(name) && !is_standard(name))),
    ];
    docs::check("metrics.md", &parts);
}

/// Returns the metrics page of a node that has Redis, a database and certificates, and has served a request.
async fn full_page() -> String {
    // The listener never responds. Redis only needs to be configured.
    let redis = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("redis://{}", redis.local_addr().unwrap());
    let node = TestNode::start(&[("REDIS_URL", &url)]).await;
    let app = &node.app;
    let _ = service(app).oneshot(Request::get("/ready").body(Body::empty()).unwrap()).await;
    let mut process = ProcessSample::take(&app.readiness, &mut CpuSampler::default());
    let validity = Validity { not_before: 1, not_after: 2 };
    process.certificates = vec![("public", validity), ("peer", validity)];
    let mut node = NodeSample::take(&app.metric_sources(), 0);
    node.database_unreachable = Some(false);
    node.has_leader = true;
    let sample = Sample { node_id: 1, state: app.readiness.now().0, process, node: Some(node) };
    let mut registry = registry(&app.settings, sample);
    app.metrics.requests.register(&mut registry);
    String::from_utf8(render(&registry).unwrap().to_vec()).unwrap()
}

/// Parses a metrics page.
fn metrics(page: &str) -> Vec<Metric> {
    let mut all: Vec<Metric> = Vec::new();
    for line in page.lines() {
        if let Some((name, help)) = line.strip_prefix("# HELP ").and_then(|it| it.split_once(' ')) {
            all.push(Metric { name: name.to_owned(), help: help.to_owned(), ..Metric::default() });
            continue;
        }
        let metric = all.last_mut().expect("a page starts with a HELP line");
        if line.starts_with("# TYPE ") {
            metric.kind = line.rsplit(' ').next().unwrap_or_default().to_owned();
        } else if let Some((labels, _)) =
            line.split_once('{').and_then(|it| it.1.rsplit_once("\"}"))
        {
            for (label, value) in labels.split("\",").filter_map(|it| it.split_once("=\"")) {
                metric.add_label_value(label, value);
            }
        }
    }
    all
}

impl Metric {
    fn add_label_value(&mut self, label: &str, value: &str) {
        if COMMON_LABELS.contains(&label) {
            return;
        }
        let at = self.labels.iter().position(|(known, _)| known == label).unwrap_or_else(|| {
            self.labels.push((label.to_owned(), Vec::new()));
            self.labels.len() - 1
        });
        let values = &mut self.labels[at].1;
        if !UNLISTED_VALUES.contains(&label) && !values.iter().any(|known| known == value) {
            values.push(value.to_owned());
        }
    }
}

fn row(Metric { name, help, kind, labels }: &Metric) -> String {
    let labels = labels.iter().map(|(label, values)| match values.is_empty() {
        true => code(label),
        false => format!("{}: {}", code(label), values.join(", ")),
    });
    let labels = labels.collect::<Vec<_>>().join("<br>");
    format!("| {} | {kind} | {labels} | {} |\n", code(name), cell(help))
}
