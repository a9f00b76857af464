//! Measures a load's Redis usage and latency over a period, from both Redis's statistics and the nodes' metrics.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::time::sleep;

use super::exposition::MetricsPage;
use super::recorder::{WindowStats, quantile};
use crate::harness::cluster::TestCluster;
use crate::harness::redis::Redis;
use crate::harness::{Http, Server};

/// Interval for polling the nodes' health and metrics, which are not refreshed more often.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Commands that the nodes do not send.
const NOT_COUNTED: [&str; 2] = ["info", "config|get"];
/// Name of the nodes' Redis latency histogram.
const LATENCY_METRIC: &str = "redis_operation_duration_seconds";

/// Counts by name.
pub(crate) type Counts = BTreeMap<String, f64>;

/// Redis usage and latency over one measurement period.
#[derive(Default)]
pub(crate) struct RedisCosts {
    pub(crate) seconds: f64,
    pub(crate) player_stats: WindowStats,
    /// Command counts by name, including commands run by scripts.
    pub(crate) commands: Counts,
    /// Round trips of all nodes, by operation.
    pub(crate) trips: Counts,
    /// Cumulative histogram counts, by operation and upper bound in seconds.
    buckets: Counts,
    /// `PING` latencies.
    pings: Vec<Duration>,
    lag_entries: Vec<Duration>,
    lag: Vec<Duration>,
}

impl RedisCosts {
    /// Measures for the given time. `read` returns the players' measurements for the same period.
    pub(crate) async fn measure(
        redis: &Redis,
        cluster: &TestCluster,
        span: Duration,
        read: impl FnOnce() -> WindowStats,
    ) -> Self {
        let mut costs = Self::default();
        let leader = cluster.leader(0).await;
        let (commands, (trips, buckets)) = (commands(redis), round_trips(cluster).await);
        let started_at = Instant::now();
        let mut last_pings = vec![f64::NAN; cluster.nodes.len()];
        while started_at.elapsed() < span {
            for (node, last) in cluster.nodes.iter().zip(&mut last_pings) {
                let health = Http::get(node, "/health").send().await.json();
                let ping = health["cluster"]["details"]["redis"]["responseTime"].as_f64();
                // A node pings once per second and reports the same value until the next ping.
                if let Some(ping) = ping.filter(|ping| ping != last) {
                    *last = ping;
                    costs.pings.push(Duration::from_secs_f64(ping / 1_000.0));
                }
            }
            let page = page(&cluster.nodes[leader]).await;
            let entries = page.sum("serverv2_mirror_lag_entries", &[]);
            costs.lag_entries.push(Duration::from_millis(entries as u64));
            let lag = page.sum("serverv2_mirror_lag_seconds", &[]);
            costs.lag.push(Duration::from_secs_f64(lag));
            sleep(POLL_INTERVAL).await;
        }
        costs.player_stats = read();
        costs.seconds = started_at.elapsed().as_secs_f64();
        costs.commands = subtract(self::commands(redis), &commands);
        let (trips_after, buckets_after) = round_trips(cluster).await;
        costs.trips = subtract(trips_after, &trips);
        costs.buckets = subtract(buckets_after, &buckets);
        costs
    }

    /// Formats the commands and round trips per second.
    pub(crate) fn rates(&self) -> String {
        let rates = |counts: &Counts| {
            let mut rates: Vec<_> =
                counts.iter().map(|(name, count)| (name, count / self.seconds)).collect();
            rates.sort_by(|a, b| b.1.total_cmp(&a.1));
            let all: f64 = rates.iter().map(|(_, rate)| rate).sum();
            let each: Vec<_> =
                rates.iter().map(|(name, rate)| format!("{name} {rate:.1}")).collect();
            format!("{all:.1}/s ({})", each.join(", "))
        };
        format!("commands {}; round trips {}", rates(&self.commands), rates(&self.trips))
    }

    /// Prints the Redis latencies and the mirror's lag.
    pub(crate) fn print_times(&mut self) {
        print("PING, from a node", &mut self.pings, "ms");
        print("mirror lag, entries", &mut self.lag_entries, "");
        print("mirror lag, time", &mut self.lag, "ms");
        for (operation, count) in &self.trips {
            let within = |share: f64| {
                let of = |(key, below): (&String, &f64)| {
                    let bound = key.strip_prefix(operation.as_str())?.strip_prefix(' ')?;
                    (*below >= count * share).then(|| bound.parse::<f64>().ok())?
                };
                let bounds = self.buckets.iter().filter_map(of);
                bounds.fold(f64::INFINITY, f64::min) * 1_000.0
            };
            println!(
                "  {:24} {count:7}  p50 <= {:.2} ms, p99 <= {:.2} ms",
                format!("round trip: {operation}"),
                within(0.5),
                within(0.99)
            );
        }
    }
}

/// Prints a line with the p50, p99 and maximum.
pub(crate) fn print(what: &str, times: &mut [Duration], unit: &str) {
    times.sort_unstable();
    let at = |share| quantile(times, share);
    let (p50, p99, most) = (at(0.5), at(0.99), at(1.0));
    println!("  {what:42} {:7}  p50 {p50:.2}, p99 {p99:.2}, max {most:.2} {unit}", times.len());
}

fn subtract(mut after: Counts, before: &Counts) -> Counts {
    for (name, count) in &mut after {
        *count -= before.get(name).copied().unwrap_or_default();
    }
    after.retain(|_, count| *count > 0.0);
    after
}

/// Returns Redis's command counts so far.
fn commands(redis: &Redis) -> Counts {
    let stats: String = redis.query(redis::cmd("INFO").arg("commandstats"));
    let of = |line: &str| {
        let (name, rest) = line.strip_prefix("cmdstat_")?.split_once(":calls=")?;
        let calls = rest.split(',').next()?.parse().ok()?;
        (!NOT_COUNTED.contains(&name)).then(|| (name.to_owned(), calls))
    };
    stats.lines().filter_map(of).collect()
}

async fn page(node: &Server) -> MetricsPage {
    let response = Http::get(node, "/metrics").send().await;
    MetricsPage::parse(&String::from_utf8_lossy(&response.body))
}

/// Returns the round-trip counts by operation, and by operation and histogram bound.
async fn round_trips(cluster: &TestCluster) -> (Counts, Counts) {
    let (mut trips, mut buckets) = (Counts::new(), Counts::new());
    for page in join_all(cluster.nodes.iter().map(page)).await {
        for sample in page.matching(&format!("{LATENCY_METRIC}_count"), &[]) {
            let operation = sample.label("operation").unwrap_or_default();
            *trips.entry(operation.to_owned()).or_default() += sample.value;
        }
        for sample in page.matching(&format!("{LATENCY_METRIC}_bucket"), &[]) {
            let label = |name| sample.label(name).unwrap_or_default();
            let key = format!("{} {}", label("operation"), label("le"));
            *buckets.entry(key).or_default() += sample.value;
        }
    }
    (trips, buckets)
}
