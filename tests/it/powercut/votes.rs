//! Checks that nodes recover the Raft votes that they reported before a power cut.
//!
//! A vote is a term and a node id, and a node's persisted vote never decreases. Within a term the higher node id wins,
//! so a term may have two leaders, but two processes must never lead under the same vote. The leader would update a
//! restarted node's term anyway, so the check uses the vote that the node logs as read from its disk.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::Method;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::task::JoinHandle;

use crate::harness::{Http, Server};

/// Interval for polling a node.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Timeout for an election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);

/// A Raft vote, ordered as Raft orders votes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Vote {
    term: u64,
    node: u64,
}

impl Vote {
    fn read(term: &Value, node: &Value) -> Self {
        Self { term: term.as_u64().unwrap_or_default(), node: node.as_u64().unwrap_or_default() }
    }
}

/// The votes that one node has reported since polling started.
#[derive(Clone, Debug, Default)]
struct ReportedVotes {
    vote: Vote,
    term: u64,
    /// Votes under which the node was the leader.
    led: BTreeSet<Vote>,
    violations: Vec<String>,
}

impl ReportedVotes {
    fn record(&mut self, raft: &Value) {
        let vote = Vote::read(&raft["vote"]["term"], &raft["vote"]["node"]);
        if vote < self.vote {
            self.violations.push(format!("vote regressed from {:?} to {vote:?}", self.vote));
        }
        self.vote = self.vote.max(vote);
        self.term = self.term.max(raft["term"].as_u64().unwrap_or_default());
        if raft["leader"] == raft["nodeId"] {
            self.led.insert(Vote::read(&raft["term"], &raft["nodeId"]));
        }
    }
}

/// Polls the status of one process.
struct VotePoller {
    reported: Arc<Mutex<ReportedVotes>>,
    task: JoinHandle<()>,
}

impl VotePoller {
    fn start(node: SocketAddr) -> Self {
        let reported = Arc::<Mutex<ReportedVotes>>::default();
        let shared = reported.clone();
        let task = tokio::spawn(async move {
            while let Ok(response) = Http::to(node, Method::GET, "/cluster/status").exchange().await
            {
                // The request fails while the node is stopping.
                if response.status.is_success() {
                    shared.lock().record(&response.json()["raft"]);
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        });
        Self { reported, task }
    }
}

impl Drop for VotePoller {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Tracks the votes of a set of nodes across restarts.
#[derive(Default)]
pub(super) struct VoteTracker {
    pollers: Vec<VotePoller>,
    /// Number of times that each node has died.
    deaths: Vec<usize>,
    /// The leader under each vote, as its node index and restart count.
    led: BTreeMap<Vote, (usize, usize)>,
    /// Number of recovered votes that were checked.
    pub(super) recovered: usize,
    /// The violations found.
    pub(super) violations: Vec<String>,
}

impl VoteTracker {
    /// Starts polling the running nodes.
    pub(super) fn start_polling(&mut self, nodes: &[Server]) {
        self.deaths.resize(nodes.len(), 0);
        self.pollers = nodes.iter().map(|node| VotePoller::start(node.address())).collect();
    }

    /// Waits until a node reports a vote newer than any before, and then for `delay`. Returns the number of nodes with
    /// a newer vote, which may legitimately be zero.
    pub(super) async fn wait_for_newer_vote(&self, delay: Duration) -> usize {
        let newest = || self.pollers.iter().map(|poller| poller.reported.lock().vote).max();
        let (before, started) = (newest(), Instant::now());
        while newest() == before && started.elapsed() < ELECTION_TIMEOUT {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        tokio::time::sleep(delay).await;
        self.pollers.iter().filter(|poller| Some(poller.reported.lock().vote) > before).count()
    }

    /// Returns the index of the most recent leader.
    pub(super) fn leader(&self) -> usize {
        let newest = |index: &usize| self.pollers[*index].reported.lock().led.last().copied();
        (0..self.pollers.len()).max_by_key(newest).expect("there are nodes")
    }

    /// Returns the number of terms with several leaders, which is allowed.
    pub(super) fn shared_terms(&self) -> usize {
        let terms: Vec<u64> = self.led.keys().map(|vote| vote.term).collect();
        terms.windows(2).filter(|pair| pair[0] == pair[1]).count()
    }

    /// Compares the reported votes with those that the killed nodes recovered. All nodes must be running again.
    pub(super) async fn check(&mut self, nodes: &[Server], died: &[usize]) {
        for (index, poller) in std::mem::take(&mut self.pollers).iter().enumerate() {
            let reported = poller.reported.lock().clone();
            let mut violations = reported.violations;
            for vote in reported.led {
                let incarnation = (index, self.deaths[index]);
                let first = *self.led.entry(vote).or_insert(incarnation);
                if first != incarnation {
                    violations.push(format!("{first:?} and {incarnation:?} led under {vote:?}"));
                }
            }
            if died.contains(&index) {
                self.deaths[index] += 1;
                let recovered = recovered(&nodes[index]).await;
                if recovered < reported.vote || recovered.term < reported.term {
                    let (vote, term) = (reported.vote, reported.term);
                    violations.push(format!(
                        "reported {vote:?} and term {term}, but recovered {recovered:?}"
                    ));
                }
                self.recovered += 1;
            }
            self.violations
                .extend(violations.into_iter().map(|what| format!("node {}: {what}", index + 1)));
        }
    }
}

/// Returns the vote that a node logged as recovered at startup.
async fn recovered(node: &Server) -> Vote {
    let line = node.wait_for_log("opened the data directory").await;
    let line: Value = serde_json::from_str(&line).expect("the log line is JSON");
    Vote::read(&line["raft.vote_term"], &line["raft.vote_node"])
}
