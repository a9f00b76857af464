//! Tests of `/metrics` as Prometheus scrapes it: the text is well formed, the expected names exist, the values follow
//! player activity, and no player's id appears (docs/protocol §1.3 and 8.6).

pub(crate) mod exposition;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hyper::StatusCode;
use tokio::task::JoinSet;

use self::exposition::MetricsPage;
use crate::control::{run_cli, success_output};
use crate::harness::cluster::TestCluster;
use crate::harness::process::Options;
use crate::harness::{ClientBuilder, Http, Server, TestBattle, connected_guest, eventually, guest};

/// Metric names of the Node server that existing dashboards query.
const LEGACY_METRICS: [(&str, &str); 12] = [
    ("http_request_duration_seconds", "histogram"),
    ("http_requests_total", "counter"),
    ("socket_connections_active", "gauge"),
    ("battle_rooms_active", "gauge"),
    ("matchmaking_queue_size", "gauge"),
    ("redis_operation_duration_seconds", "histogram"),
    ("memory_usage_bytes", "gauge"),
    ("cpu_usage_percent", "gauge"),
    ("errors_total", "counter"),
    ("nodejs_process_cpu_seconds_total", "counter"),
    ("nodejs_process_resident_memory_bytes", "gauge"),
    ("nodejs_process_open_fds", "gauge"),
];

/// Time for which a node caches its metrics page and its statistics.
const CACHE_LIFETIME: Duration = Duration::from_millis(200);

/// Scrapes the metrics page. It first lets the node's caches expire, so the page is no older than this call.
pub(crate) async fn scrape(server: &Server) -> MetricsPage {
    tokio::time::sleep(CACHE_LIFETIME).await;
    let response = Http::get(server, "/metrics").send().await;
    assert_eq!(response.status, StatusCode::OK);
    assert_eq!(response.header("content-type"), "text/plain; charset=utf-8");
    MetricsPage::parse(std::str::from_utf8(&response.body).expect("the page is UTF-8"))
}

/// Returns one of a node's Raft indexes: `applied`, `purged` and so on.
pub(crate) async fn raft_index(node: &Server, what: &str) -> u64 {
    scrape(node).await.sum("serverv2_raft_index", &[("upto", what)]) as u64
}

/// Waits until a series has exactly this value, and returns the page.
pub(crate) async fn wait_for_metric(
    server: &Server,
    series: &str,
    labels: &[(&str, &str)],
    value: u64,
) -> MetricsPage {
    let what = format!("{series}{labels:?} of {value}");
    eventually(&what, || scrape(server), |page| page.sum(series, labels) == value as f64).await
}

/// Scrapes until a series reaches at least this value.
async fn scrape_until(
    server: &Server,
    series: &str,
    labels: &[(&str, &str)],
    min: f64,
) -> MetricsPage {
    let what = format!("{series}{labels:?} of {min}");
    eventually(&what, || scrape(server), |page| page.sum(series, labels) >= min).await
}

/// Returns the values of each label.
fn label_values(page: &MetricsPage) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut values = BTreeMap::<_, BTreeSet<_>>::new();
    for (label, value) in page.samples.iter().flat_map(|sample| &sample.labels) {
        values.entry(label.as_str()).or_default().insert(value.as_str());
    }
    values
}

#[tokio::test]
async fn protocol_metrics_exist_with_types_labels_and_buckets() {
    let server = Server::start().await;
    guest(&server).await;
    let page = scrape_until(&server, "http_requests_total", &[], 1.0).await;
    for (name, kind) in LEGACY_METRICS {
        assert_eq!(page.kind(name), Some(kind), "{name}");
    }
    for sample in &page.samples {
        assert_eq!(sample.label("instance_id"), Some("node-1"), "{sample:?}");
    }
    let create =
        [("method", "POST"), ("route", "/api/v1/auth/create-guest"), ("status_code", "200")];
    assert_eq!(page.sum("http_requests_total", &create), 1.0);
    assert_eq!(
        page.sum("serverv2_http_requests_total", &create),
        1.0,
        "the alias must have the same value"
    );
    let bounds: Vec<_> = page
        .matching("http_request_duration_seconds_bucket", &create)
        .filter_map(|sample| sample.label("le"))
        .collect();
    assert_eq!(bounds, ["0.001", "0.005", "0.01", "0.05", "0.1", "0.5", "1", "5", "10", "+Inf"]);
    for kind in ["heap_used", "heap_total", "external", "rss"] {
        assert!(page.sum("memory_usage_bytes", &[("type", kind)]) > 0.0, "{kind}");
    }
}

#[tokio::test]
async fn metrics_follow_guest_creation_pairing_and_battles() {
    let server = Server::start().await;
    let before = scrape(&server).await;
    let battle = TestBattle::started(&server).await;
    let page = scrape_until(&server, "battle_rooms_active", &[], 1.0).await;
    let value = |series: &str, labels: &[(&str, &str)]| page.sum(series, labels);
    assert_eq!((value("serverv2_ready", &[]), value("serverv2_raft_is_leader", &[])), (1.0, 1.0));
    assert_eq!(value("serverv2_state", &[("state", "ready")]), 1.0);
    assert_eq!(value("socket_connections_active", &[]), 2.0);
    assert_eq!((value("serverv2_sockets", &[]), value("serverv2_sessions", &[])), (2.0, 2.0));
    assert_eq!(value("serverv2_cluster_players", &[("state", "connected")]), 2.0);
    assert_eq!(value("serverv2_cluster_rooms", &[("state", "active")]), 1.0);
    assert_eq!(
        (value("serverv2_battle_replicas", &[]), value("matchmaking_queue_size", &[])),
        (1.0, 0.0)
    );
    for event in ["joinMatchmaking", "ready"] {
        assert_eq!(value("serverv2_socket_events_total", &[("event", event)]), 2.0, "{event}");
    }
    assert!(value("serverv2_raft_elections_total", &[]) >= 1.0);
    for (series, labels) in [
        ("serverv2_raft_index", &[("upto", "applied")][..]),
        ("serverv2_raft_entries_applied_total", &[]),
        ("serverv2_raft_commands_applied_total", &[]),
        ("serverv2_raft_proposals_total", &[("outcome", "acknowledged")]),
        ("serverv2_raft_proposal_duration_seconds_count", &[]),
        ("serverv2_log_sync_duration_seconds_count", &[]),
        ("serverv2_log_entry_size_bytes_count", &[]),
        ("serverv2_log_entry_size_bytes_sum", &[]),
        ("process_cpu_seconds_total", &[]),
    ] {
        assert!(
            value(series, labels) > before.sum(series, labels),
            "{series}{labels:?} must increase"
        );
    }
    assert!(
        value("process_open_fds", &[]) > 2.0
            && value("process_open_fds", &[]) < value("process_max_fds", &[])
    );
    let resident = value("process_resident_memory_bytes", &[]) / 1024.0;
    let kernel = server.resident_kib() as f64;
    assert!(resident > kernel / 2.0 && resident < kernel * 2.0, "{resident} KiB, not {kernel}");

    battle.play(3, -1, false).await;
    let ended = [("state", "ended")];
    let page = scrape_until(&server, "serverv2_cluster_rooms", &ended, 1.0).await;
    assert_eq!(page.sum("battle_rooms_active", &[]), 0.0);
}

#[tokio::test]
async fn disconnected_socket_is_counted_once_under_its_reason() {
    let options = Options::default().env("SOCKET_EVENTS_PER_SECOND", "1");
    let options = options.env("SOCKET_EVENTS_BURST", "2").env("SOCKET_OVERRUNS_MAX", "1");
    let server = options.start().await;
    let (_, client) = connected_guest(&server).await;
    for _ in 0..20 {
        client.emit("getServerState", &[]).await;
    }
    let page =
        scrape_until(&server, "serverv2_sockets_cut_total", &[("reason", "flood")], 1.0).await;
    assert_eq!(page.sum("serverv2_sockets_cut_total", &[]), 1.0);
    wait_for_metric(&server, "serverv2_sockets", &[], 0).await;
}

#[tokio::test]
async fn rate_limited_events_are_counted() {
    let options = Options::default().env("SOCKET_EVENTS_PER_SECOND", "1");
    let options = options.env("SOCKET_EVENTS_BURST", "2").env("SOCKET_OVERRUNS_MAX", "1000");
    let server = options.start().await;
    let (_, client) = connected_guest(&server).await;
    for _ in 0..20 {
        client.emit("getServerState", &[]).await;
    }
    let what = [("what", "socket_events")];
    let page = scrape_until(&server, "serverv2_rate_limited_total", &what, 10.0).await;
    let event = [("event", "getServerState")];
    assert!(
        page.sum("serverv2_socket_events_total", &event) >= 10.0,
        "rejected events must be counted too"
    );
}

#[tokio::test]
async fn rejected_handshakes_and_rate_limited_requests_are_counted() {
    let server = Options::default().env("RATE_LIMIT_AUTH", "1").start().await;
    let id = guest(&server).await;
    let rejected = Http::get(&server, &format!("/api/v1/auth/check-player/{id}")).send().await;
    assert_eq!(rejected.status, 429);
    let what = [("what", "http_requests")];
    scrape_until(&server, "serverv2_rate_limited_total", &what, 1.0).await;
    let unknown = ClientBuilder::player(&server, "AAAAAAAAAAAAAAAAAAAAA").try_open().await;
    assert_eq!(unknown.err().as_deref(), Some("PLAYER_NOT_FOUND"));
    let reason = [("reason", "PLAYER_NOT_FOUND")];
    let page = scrape_until(&server, "serverv2_handshakes_refused_total", &reason, 1.0).await;
    assert_eq!(page.sum("serverv2_handshakes_refused_total", &[]), 1.0);
}

#[tokio::test]
async fn metrics_contain_no_ids_and_clients_cannot_create_series() {
    let server = Server::start().await;
    let battle = TestBattle::started(&server).await;
    Http::get(&server, &format!("/api/v1/auth/check-player/{}", battle.a.id)).send().await;
    let before = scrape_until(&server, "battle_rooms_active", &[], 1.0).await;
    for made_up in ["one", "two", "three"] {
        Http::get(&server, &format!("/{made_up}/{}", battle.b.id)).send().await;
        let method = hyper::Method::from_bytes(made_up.as_bytes())
            .expect("any token is a valid HTTP method");
        Http::new(&server, method, "/health").send().await;
    }
    let page = scrape_until(&server, "http_requests_total", &[("route", "none")], 3.0).await;
    for id in [&battle.a.id, &battle.b.id, &battle.a.session, &battle.b.session, &battle.room] {
        assert!(!page.text.contains(id.as_str()), "{id} is on the page");
    }
    let labels = label_values(&page);
    assert!(labels["route"].contains("/api/v1/auth/check-player/{playerId}"), "{labels:?}");
    assert!(labels["method"].contains("other") && !labels["method"].contains("one"), "{labels:?}");
    let new = page.samples.len() - before.samples.len();
    let series_of_a_request = 2 * (1 + 10 + 2);
    assert!(new <= 3 * series_of_a_request, "{new} new series for two new kinds of requests");
}

#[tokio::test]
async fn concurrent_scrapes_share_cached_page_during_battle() {
    let server = Server::start().await;
    let battle = TestBattle::started(&server).await;
    let address = server.address();
    let scraping = async {
        let mut scrapes = JoinSet::new();
        for _ in 0..20 {
            scrapes.spawn(async move {
                let mut pages = BTreeSet::new();
                for _ in 0..20 {
                    let request = Http::to(address, hyper::Method::GET, "/metrics");
                    pages.insert(request.send().await.body);
                }
                pages
            });
        }
        scrapes.join_all().await.into_iter().flatten().collect::<BTreeSet<_>>()
    };
    let started = std::time::Instant::now();
    let (pages, (end_a, end_b)) = tokio::join!(scraping, battle.play(5, -1, false));
    // At most one page is rendered per 200 ms, however busy the host is.
    let bound = started.elapsed().as_millis() / CACHE_LIFETIME.as_millis() + 1;
    assert!((pages.len() as u128) <= bound, "{} pages, {bound} at most", pages.len());
    assert_eq!(end_a.data, end_b.data);
    for page in pages {
        MetricsPage::parse(std::str::from_utf8(&page).expect("the page is UTF-8"));
    }
}

#[tokio::test]
async fn metrics_are_served_outside_cluster_mode() {
    let server = Server::with("CLUSTER_ENABLED", "false").start().await;
    let page = scrape(&server).await;
    assert_eq!(page.kind("socket_connections_active"), Some("gauge"));
    assert_eq!(page.sum("serverv2_ready", &[]), 1.0);
}

#[tokio::test]
async fn three_nodes_report_one_leader_and_same_cluster_metrics() {
    let cluster = TestCluster::start().await;
    TestBattle::started(&cluster.nodes[0]).await;
    let mut leaders = 0.0;
    let mut coordinators = 0.0;
    for (index, node) in cluster.nodes.iter().enumerate() {
        let page = scrape_until(node, "serverv2_cluster_rooms", &[("state", "active")], 1.0).await;
        assert_eq!(page.samples[0].label("instance_id"), Some(&*format!("node-{}", index + 1)));
        assert_eq!(page.sum("serverv2_raft_members", &[]), 3.0);
        assert_eq!(page.sum("serverv2_cluster_nodes", &[("state", "healthy")]), 3.0);
        assert_eq!(page.sum("serverv2_raft_has_leader", &[]), 1.0);
        leaders += page.sum("serverv2_raft_is_leader", &[]);
        coordinators += page.sum("battle_rooms_active", &[]);
    }
    assert_eq!((leaders, coordinators), (1.0, 1.0));
}

#[tokio::test]
async fn battle_reconnects_and_last_backup_time_are_reported() {
    let server = Server::with("DISCONNECT_GRACE_PERIOD_TTL", "1").start().await;
    let mut battle = TestBattle::started(&server).await;
    let reconnects = async |outcome: &'static str| {
        scrape(&server).await.sum("serverv2_battle_returns_total", &[("outcome", outcome)])
    };
    battle.a.reconnect(&server).await;
    let TestBattle { a, b, .. } = battle;
    a.client.disconnect();
    b.client.event("roomClosed").await;
    eventually("reconnect counted as too late", || reconnects("too_late"), |count| *count > 0.5)
        .await;

    let backup =
        || async { scrape(&server).await.sum("serverv2_last_backup_timestamp_seconds", &[]) };
    assert!(backup().await < 1.0, "no backup has been made yet");
    let dir = tempfile::tempdir().expect("create a temporary directory");
    let to = dir.path().join("backup");
    success_output(
        &run_cli(&server, &["backup", "--to", to.to_str().expect("the path is valid UTF-8")]).await,
    );
    eventually("backup timestamp", backup, |timestamp| *timestamp > 1.7e9).await;
}
