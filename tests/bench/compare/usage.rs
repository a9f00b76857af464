//! What a server has used: CPU time according to the kernel, and Raft entries, peer messages and syncs according to its
//! metrics.

use std::collections::BTreeMap;
use std::path::Path;

use crate::harness::{Http, Server};
use crate::parts::exposition::MetricsPage;

/// Kernel clock ticks per second in CPU accounting.
const TICKS_PER_SECOND: f64 = 100.0;

/// Totals over all processes of a server.
#[derive(Debug)]
pub(crate) struct Usage {
    /// CPU time in seconds, including that of threads that have exited.
    pub(crate) cpu: f64,
    /// Counts, and CPU time by thread name.
    pub(crate) parts: BTreeMap<String, f64>,
}

impl Usage {
    /// Reads the totals of these processes, and the metrics of these nodes.
    pub(crate) async fn read(pids: &[u32], nodes: &[Server]) -> Self {
        let mut usage = Self { cpu: cpu(pids), parts: BTreeMap::new() };
        let threads = pids.iter().flat_map(|pid| std::fs::read_dir(format!("/proc/{pid}/task")));
        let threads: Vec<_> = threads.flatten().flatten().map(|thread| thread.path()).collect();
        for (name, seconds) in threads.iter().filter_map(|thread| stat(thread)) {
            // Threads of a pool differ only in their number.
            let name = name.trim_end_matches(|it: char| it.is_ascii_digit() || it == '-');
            usage.add(format!("CPU time, ms: {name}"), seconds * 1_000.0);
        }
        for node in nodes {
            let response = Http::get(node, "/metrics").send().await;
            let page = MetricsPage::parse(&String::from_utf8_lossy(&response.body));
            // Every node applies every entry.
            let entries = page.sum("serverv2_raft_entries_applied_total", &[]);
            usage.add("Raft entries".to_owned(), entries / nodes.len() as f64);
            let syncs = page.sum("serverv2_log_sync_duration_seconds_count", &[]);
            usage.add("syncs".to_owned(), syncs);
            for sample in page.matching("serverv2_peer_messages_sent_total", &[]) {
                let kind = sample.label("kind").unwrap_or_default();
                usage.add("peer messages".to_owned(), sample.value);
                usage.add(format!("peer messages: {kind}"), sample.value);
            }
        }
        usage
    }

    fn add(&mut self, name: String, amount: f64) {
        *self.parts.entry(name).or_default() += amount;
    }

    /// Returns what was used after an earlier reading.
    pub(crate) fn since(mut self, before: &Self) -> Self {
        self.cpu -= before.cpu;
        for (name, amount) in &mut self.parts {
            *amount -= before.parts.get(name).copied().unwrap_or_default();
        }
        self
    }
}

/// Returns the CPU time of these processes, in seconds.
pub(crate) fn cpu(pids: &[u32]) -> f64 {
    let stats = pids.iter().filter_map(|pid| stat(Path::new(&format!("/proc/{pid}"))));
    stats.map(|(_, seconds)| seconds).sum()
}

/// Returns the name and CPU seconds of the process or thread with this directory in `/proc`.
fn stat(dir: &Path) -> Option<(String, f64)> {
    let stat = std::fs::read_to_string(dir.join("stat")).ok()?;
    // The name in parentheses can contain any characters. User and system time are the 12th and 13th fields after it.
    let (name, fields) = stat.split_once('(')?.1.rsplit_once(')')?;
    let times = fields.split_whitespace().skip(11).take(2);
    let ticks: u64 = times.filter_map(|ticks| ticks.parse::<u64>().ok()).sum();
    Some((name.to_owned(), ticks as f64 / TICKS_PER_SECOND))
}
