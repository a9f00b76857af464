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
const PAUSE: Duration = Duration::from_millis(10);
/// Timeout for an election.
const ELECTION_MAX: Duration = Duration::from_secs(2);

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
struct Said {
    vote: Vote,
    term: u64,
    /// Votes under which the node was the leader.
    led: BTreeSet<Vote>,
    wrong: Vec<String>,
}

impl Said {
    fn hear(&mut self, raft: &Value) {
        let vote = Vote::read(&raft["vote"]["term"], &raft["vote"]["node"]);
        if vote < self.vote {
            self.wrong.push(format!("vote regressed from {:?} to {vote:?}", self.vote));
        }
        self.vote = self.vote.max(vote);
        self.term = self.term.max(raft["term"].as_u64().unwrap_or_default());
        if raft["leader"] == raft["nodeId"] {
            self.led.insert(Vote::read(&raft["term"], &raft["nodeId"]));
        }
    }
}

/// Polls the status of one process.
struct Listener {
    said: Arc<Mutex<Said>>,
    task: JoinHandle<()>,
}

impl Listener {
    fn to(node: SocketAddr) -> Self {
        let said = Arc::<Mutex<Said>>::default();
        let heard = said.clone();
        let task = tokio::spawn(async move {
            while let Ok(answer) = Http::to(node, Method::GET, "/cluster/status").exchange().await {
                // The request fails while the node is stopping.
                if answer.status.is_success() {
                    heard.lock().hear(&answer.json()["raft"]);
                }
                tokio::time::sleep(PAUSE).await;
            }
        });
        Self { said, task }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Tracks the votes of a set of nodes across restarts.
#[derive(Default)]
pub(super) struct Votes {
    listeners: Vec<Listener>,
    /// Number of times that each node has died.
    deaths: Vec<usize>,
    /// The leader under each vote, as its node index and restart count.
    led: BTreeMap<Vote, (usize, usize)>,
    /// Number of recovered votes that were checked.
    pub(super) found: usize,
    /// The violations found.
    pub(super) wrong: Vec<String>,
}

impl Votes {
    /// Starts polling the running nodes.
    pub(super) fn listen(&mut self, nodes: &[Server]) {
        self.deaths.resize(nodes.len(), 0);
        self.listeners = nodes.iter().map(|node| Listener::to(node.address())).collect();
    }

    /// Waits until a node reports a vote newer than any before, and then for `moment`. Returns the number of nodes with
    /// a newer vote, which may legitimately be zero.
    pub(super) async fn until_newer(&self, moment: Duration) -> usize {
        let newest = || self.listeners.iter().map(|listener| listener.said.lock().vote).max();
        let (before, began) = (newest(), Instant::now());
        while newest() == before && began.elapsed() < ELECTION_MAX {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        tokio::time::sleep(moment).await;
        self.listeners.iter().filter(|listener| Some(listener.said.lock().vote) > before).count()
    }

    /// Returns the index of the most recent leader.
    pub(super) fn leader(&self) -> usize {
        let newest = |at: &usize| self.listeners[*at].said.lock().led.last().copied();
        (0..self.listeners.len()).max_by_key(newest).expect("there are nodes")
    }

    /// Returns the number of terms with several leaders, which is allowed.
    pub(super) fn shared_terms(&self) -> usize {
        let terms: Vec<u64> = self.led.keys().map(|vote| vote.term).collect();
        terms.windows(2).filter(|pair| pair[0] == pair[1]).count()
    }

    /// Compares the reported votes with those that the killed nodes recovered. All nodes must be running again.
    pub(super) fn check(&mut self, nodes: &[Server], died: &[usize]) {
        for (at, listener) in std::mem::take(&mut self.listeners).iter().enumerate() {
            let said = listener.said.lock().clone();
            let mut wrong = said.wrong;
            for vote in said.led {
                let life = (at, self.deaths[at]);
                let first = *self.led.entry(vote).or_insert(life);
                if first != life {
                    wrong.push(format!("{first:?} and {life:?} led under {vote:?}"));
                }
            }
            if died.contains(&at) {
                self.deaths[at] += 1;
                let found = found(&nodes[at]);
                if found < said.vote || found.term < said.term {
                    let (vote, term) = (said.vote, said.term);
                    wrong.push(format!("reported {vote:?} and term {term}, but recovered {found:?}"));
                }
                self.found += 1;
            }
            self.wrong.extend(wrong.into_iter().map(|what| format!("node {}: {what}", at + 1)));
        }
    }
}

/// Returns the vote that a node logged as recovered at startup.
fn found(node: &Server) -> Vote {
    let line = node.log().find(|line| line.contains("opened the data directory"));
    let line = line.expect("the node logs its recovered state");
    let line: Value = serde_json::from_str(&line).expect("the log line is JSON");
    Vote::read(&line["raft.vote_term"], &line["raft.vote_node"])
}
