//! Distributed tracing: one trace follows a player's event from their socket through the Raft log to the opponent's
//! socket, across nodes.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::harness::cluster::TestCluster;
use crate::harness::{Server, TestBattle, eventually};

/// A mock OTLP collector and the spans that it has received.
#[derive(Clone, Default)]
struct MockCollector(Arc<Mutex<Vec<Value>>>);

impl MockCollector {
    /// Starts a collector that accepts everything. Also returns its URL.
    async fn start() -> (Self, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address =
            format!("http://{}", listener.local_addr().expect("the listener has an address"));
        let this = Self::default();
        let collector = this.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let collector = collector.clone();
                tokio::spawn(async move { collector.handle_connection(stream).await });
            }
        });
        (this, address)
    }

    async fn handle_connection(&self, mut stream: TcpStream) -> Option<()> {
        let (mut request, mut buffer) = (Vec::new(), vec![0; 64 * 1024]);
        loop {
            let read = stream.read(&mut buffer).await.ok().filter(|read| *read > 0)?;
            request.extend_from_slice(&buffer[..read]);
            let Some(end) = request.windows(4).position(|it| it == b"\r\n\r\n") else { continue };
            let head = String::from_utf8_lossy(&request[..end]).to_lowercase();
            assert!(head.starts_with("post /v1/traces http/1.1"), "{head}");
            assert!(head.contains("api-key: a secret"), "{head}");
            let length =
                head.split("content-length: ").nth(1)?.lines().next()?.trim().parse::<usize>();
            if let Ok(message) = serde_json::from_slice::<Value>(&request[end + 4..])
                && length == Ok(request.len() - end - 4)
            {
                let spans = &message["resourceSpans"][0]["scopeSpans"][0]["spans"];
                self.0.lock().extend(spans.as_array()?.iter().cloned());
                stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}").await.ok()?;
                return Some(());
            }
        }
    }

    /// Waits for the trace that starts with this event and has at least the given number of delivery spans, which are
    /// named `told`, and returns its spans.
    async fn trace(&self, event: &str, min_deliveries: usize) -> Vec<Value> {
        let find = async || {
            let spans = self.0.lock().clone();
            let roots = spans.iter().filter(|span| span["name"] == event);
            let traces = roots.map(|root| {
                let of_trace = spans.iter().filter(|span| span["traceId"] == root["traceId"]);
                of_trace.cloned().collect::<Vec<_>>()
            });
            let mut traces = traces.collect::<Vec<_>>().into_iter();
            // A parent can arrive in a later batch than its child.
            let has_parent = |span: &Value, spans: &[Value]| {
                span["parentSpanId"] == ""
                    || spans.iter().any(|it| it["spanId"] == span["parentSpanId"])
            };
            traces.find(|spans| {
                named(spans, "told").count() >= min_deliveries
                    && spans.iter().all(|span| has_parent(span, spans))
            })
        };
        eventually("a complete trace", find, Option::is_some).await.expect("the trace was found")
    }
}

fn named<'a>(spans: &'a [Value], name: &'a str) -> impl Iterator<Item = &'a Value> {
    spans.iter().filter(move |span| span["name"] == name)
}

fn node(span: &Value) -> String {
    let attributes = span["attributes"].as_array().expect("the span has attributes");
    let node = attributes.iter().find(|it| it["key"] == "node.id").expect("the span has a node id");
    node["value"]["stringValue"].as_str().expect("a string").to_owned()
}

#[tokio::test]
async fn choice_is_one_trace_across_both_players_nodes() {
    let (collector, address) = MockCollector::start().await;
    let cluster = TestCluster::start_with(|_, options| {
        options
            .env("OTEL_EXPORTER_OTLP_ENDPOINT", &address)
            .env("OTEL_EXPORTER_OTLP_HEADERS", "api-key=a%20secret")
    })
    .await;
    let battle = TestBattle::started_on(&cluster.nodes[0], &cluster.nodes[1]).await;
    battle.a.wait_for_prompt(-1).await;
    battle.a.attack().await;
    let spans = collector.trace("submitPlayerSelection", 2).await;
    let [root] = named(&spans, "submitPlayerSelection").collect::<Vec<_>>()[..] else {
        panic!("expected exactly one root span: {spans:#?}");
    };
    assert_eq!((&root["parentSpanId"], node(root)), (&json!(""), "1".to_owned()));
    let delivering_nodes: BTreeSet<_> = named(&spans, "told").map(node).collect();
    assert_eq!(delivering_nodes, ["1", "2"].map(str::to_owned).into());
    // Every span descends from the root span.
    for span in &spans {
        let mut ancestor = span;
        while ancestor["parentSpanId"] != "" {
            let parent = spans.iter().find(|it| it["spanId"] == ancestor["parentSpanId"]);
            ancestor = parent.unwrap_or_else(|| panic!("{ancestor} has no parent in {spans:#?}"));
        }
        assert_eq!(ancestor["spanId"], root["spanId"]);
    }
}

#[tokio::test]
async fn unreachable_collector_does_not_affect_players() {
    let options = Server::with("OTEL_EXPORTER_OTLP_ENDPOINT", "http://127.0.0.1:1");
    let options = options.env("OTEL_BSP_SCHEDULE_DELAY", "100");
    let server = options.env("OTEL_EXPORTER_OTLP_TIMEOUT", "500").start().await;
    let battle = TestBattle::started(&server).await;
    battle.a.submit(&battle.a.surrender()).await;
    battle.b.client.event("roomClosed").await;
    server.wait_for_log("trace export failed; dropping spans").await;
}
