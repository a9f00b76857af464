//! Distributed tracing: one trace follows a player's event from their socket through the Raft log to the opponent's
//! socket, across nodes.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::harness::cluster::Trio;
use crate::harness::{Duel, Fighter, Server, eventually};

/// A mock OTLP collector and the spans that it has received.
#[derive(Clone, Default)]
struct Collected(Arc<Mutex<Vec<Value>>>);

impl Collected {
    /// Starts a collector that accepts everything. Also returns its URL.
    async fn start() -> (Self, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = format!("http://{}", listener.local_addr().expect("the listener has an address"));
        let this = Self::default();
        let collected = this.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let collected = collected.clone();
                tokio::spawn(async move { collected.take(stream).await });
            }
        });
        (this, address)
    }

    async fn take(&self, mut stream: TcpStream) -> Option<()> {
        let (mut said, mut buffer) = (Vec::new(), vec![0; 64 * 1024]);
        loop {
            let read = stream.read(&mut buffer).await.ok().filter(|read| *read > 0)?;
            said.extend_from_slice(&buffer[..read]);
            let Some(end) = said.windows(4).position(|it| it == b"\r\n\r\n") else { continue };
            let head = String::from_utf8_lossy(&said[..end]).to_lowercase();
            assert!(head.starts_with("post /v1/traces http/1.1"), "{head}");
            assert!(head.contains("api-key: a secret"), "{head}");
            let length =
                head.split("content-length: ").nth(1)?.lines().next()?.trim().parse::<usize>();
            if let Ok(message) = serde_json::from_slice::<Value>(&said[end + 4..])
                && length == Ok(said.len() - end - 4)
            {
                let spans = &message["resourceSpans"][0]["scopeSpans"][0]["spans"];
                self.0.lock().extend(spans.as_array()?.iter().cloned());
                stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}").await.ok()?;
                return Some(());
            }
        }
    }

    /// Waits for the trace that starts with this event and has at least the given number of `told` spans, and returns
    /// its spans.
    async fn trace(&self, event: &str, told_by: usize) -> Vec<Value> {
        let find = async || {
            let spans = self.0.lock().clone();
            let begins = spans.iter().filter(|span| span["name"] == event);
            let traces = begins.map(|begin| {
                let of = spans.iter().filter(|span| span["traceId"] == begin["traceId"]);
                of.cloned().collect::<Vec<_>>()
            });
            let mut traces = traces.collect::<Vec<_>>().into_iter();
            traces.find(|spans| named(spans, "told").count() >= told_by)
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
async fn a_choice_is_one_trace_from_one_players_node_over_the_log_to_the_others() {
    let (collected, address) = Collected::start().await;
    let trio = Trio::start_with(|_, options| {
        options
            .env("OTEL_EXPORTER_OTLP_ENDPOINT", &address)
            .env("OTEL_EXPORTER_OTLP_HEADERS", "api-key=a%20secret")
    })
    .await;
    let a = Fighter::new(&trio.nodes[0], 0).await;
    let b = Fighter::new(&trio.nodes[1], 1).await;
    let duel = Duel::pair(a, b).await;
    duel.ready().await;
    duel.a.wait_until_asked(-1).await;
    duel.a.attack().await;
    let spans = collected.trace("submitPlayerSelection", 2).await;
    let [begin] = named(&spans, "submitPlayerSelection").collect::<Vec<_>>()[..] else {
        panic!("expected exactly one root span: {spans:#?}");
    };
    assert_eq!((&begin["parentSpanId"], node(begin)), (&json!(""), "1".to_owned()));
    let told: BTreeSet<_> = named(&spans, "told").map(node).collect();
    assert_eq!(told, ["1", "2"].map(str::to_owned).into());
    // Every span descends from the root span.
    for span in &spans {
        let mut at = span;
        while at["parentSpanId"] != "" {
            let parent = spans.iter().find(|it| it["spanId"] == at["parentSpanId"]);
            at = parent.unwrap_or_else(|| panic!("{at} has no parent in {spans:#?}"));
        }
        assert_eq!(at["spanId"], begin["spanId"]);
    }
}

#[tokio::test]
async fn a_collector_that_is_away_costs_players_nothing() {
    let server = Server::with("OTEL_EXPORTER_OTLP_ENDPOINT", "http://127.0.0.1:1").start().await;
    let duel = Duel::started(&server).await;
    duel.a.submit(&duel.a.surrender()).await;
    duel.b.client.event("roomClosed").await;
    server.tells("trace export failed; dropping spans").await;
}
