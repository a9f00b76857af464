//! The demo's three server processes.

use std::collections::BTreeMap;
use std::fs::File;
use std::future::ready;
use std::io::Write;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::Mutex;
use serverv2_base::system::child;
use serverv2_base::system::child::{ChildServer, ChildStream};
use serverv2_base::system::ports::ReservedPort;
use serverv2_config::{SECRET_FILES, SETTINGS};

use super::DemoError;
use super::transcript::Transcript;
use crate::client::get;

/// The node ids.
pub(super) const NODES: [u64; 3] = [1, 2, 3];
/// Timeout for any single step.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A temporary directory that is deleted on drop, unless it is kept.
pub(super) struct TempDataDir(Option<PathBuf>);

impl TempDataDir {
    pub(super) fn create() -> Result<Self, DemoError> {
        let path = std::env::temp_dir()
            .join(format!("serverv2-demo-{}", serverv2_base::system::random::nano_id()));
        std::fs::create_dir(&path)
            .map_err(|e| DemoError::failed("create a temporary directory")(&e))?;
        Ok(Self(Some(path)))
    }

    pub(super) fn path(&self) -> &Path {
        self.0.as_deref().unwrap_or_else(|| Path::new(""))
    }

    /// Keeps the directory for inspection and returns its path.
    pub(super) fn keep(mut self) -> PathBuf {
        self.0.take().unwrap_or_default()
    }
}

impl Drop for TempDataDir {
    fn drop(&mut self) {
        if let Some(path) = &self.0 {
            // Failing to remove a temporary directory is harmless.
            let _ = std::fs::remove_dir_all(path);
        }
    }
}

/// A node's ports, which stay the same across restarts.
struct DemoPorts {
    http: ReservedPort,
    peers: ReservedPort,
}

/// A node's view of the cluster: the `raft` field of `/cluster/status`.
#[derive(Debug, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DemoRaftStatus {
    pub(super) leader: Option<u64>,
    pub(super) term: u64,
    pub(super) committed_index: u64,
    pub(super) applied_index: u64,
}

/// A cluster of three node processes.
pub(super) struct DemoCluster {
    dir: PathBuf,
    ports: BTreeMap<u64, DemoPorts>,
    running: BTreeMap<u64, ChildServer>,
    secrets: [(&'static str, String); 2],
    transcript: Transcript,
}

impl DemoCluster {
    /// Starts all nodes with empty data directories and waits until each is ready.
    pub(super) async fn start(dir: &Path, transcript: &Transcript) -> Result<Self, DemoError> {
        let failed = DemoError::failed("find free ports");
        let reserve_port =
            || ReservedPort::reserve(Ipv4Addr::LOCALHOST.into()).map_err(|e| failed(&e));
        let mut ports = BTreeMap::new();
        for node in NODES {
            ports.insert(node, DemoPorts { http: reserve_port()?, peers: reserve_port()? });
        }
        let secrets = ["JWT_SECRET", "CLUSTER_SECRET"]
            .map(|name| (name, serverv2_base::system::random::nano_id().to_string()));
        let mut cluster = Self {
            dir: dir.to_owned(),
            ports,
            running: BTreeMap::new(),
            secrets,
            transcript: transcript.clone(),
        };
        for node in NODES {
            cluster.spawn(node)?;
        }
        for node in NODES {
            cluster.ready(node).await?;
        }
        Ok(cluster)
    }

    /// Returns a node's base URL.
    pub(super) fn url(&self, node: u64) -> String {
        format!("http://127.0.0.1:{}", self.ports[&node].http.number())
    }

    /// Returns a node's view of the cluster.
    pub(super) async fn status(&self, node: u64) -> Result<DemoRaftStatus, DemoError> {
        let mut response = get(&format!("{}/cluster/status", self.url(node))).await?;
        serde_json::from_value(response["raft"].take())
            .map_err(|e| DemoError::failed("read the cluster's status")(&e))
    }

    /// Waits until the given node reports a leader, and returns it.
    pub(super) async fn leader(&self, node: u64) -> Result<u64, DemoError> {
        eventually("leader", async || Ok(self.status(node).await?.leader)).await
    }

    /// Sends SIGKILL to a node without waiting for it to exit.
    pub(super) fn kill(&mut self, node: u64) {
        if let Some(process) = self.running.get_mut(&node) {
            process.kill();
        }
    }

    /// Restarts a killed node with its data directory.
    pub(super) async fn restart(&mut self, node: u64) -> Result<(), DemoError> {
        self.reap(node).await;
        self.transcript.node_restarted(node);
        self.spawn(node)?;
        self.ready(node).await
    }

    /// Kills all nodes and waits for them to exit.
    pub(super) async fn kill_all(&mut self) {
        for node in NODES {
            self.kill(node);
            self.reap(node).await;
        }
    }

    async fn reap(&mut self, node: u64) {
        if let Some(mut process) = self.running.remove(&node) {
            // The exit status of a killed process is irrelevant.
            let _ = process.wait().await;
            process.drain_output().await;
        }
    }

    fn spawn(&mut self, node: u64) -> Result<(), DemoError> {
        let failed = DemoError::failed("start a node");
        let peer_list =
            self.ports.iter().map(|(id, at)| format!("{id}=127.0.0.1:{}", at.peers.number()));
        let peer_list: Vec<String> = peer_list.collect();
        let node_ports = &self.ports[&node];
        let mut command = child::command("run").map_err(|e| failed(&e))?;
        // Make the demo independent of settings in the environment.
        for setting in SETTINGS {
            command.env_remove(setting.name);
        }
        for file in SECRET_FILES {
            command.env_remove(file.name);
        }
        command
            .envs(self.secrets.iter().map(|(name, value)| (name, value)))
            .args(["--node-id", &node.to_string(), "--bind-host", "127.0.0.1"])
            .args(["--port", &node_ports.http.number().to_string()])
            .args(["--peer-bind", &format!("127.0.0.1:{}", node_ports.peers.number())])
            .args(["--peers", &peer_list.join(",")])
            .args(["--log-format", "json", "--log-level", "info,transcript=debug"])
            .arg("--data-dir")
            .arg(self.dir.join(format!("node-{node}")));
        let log = self.dir.join(format!("node-{node}.log"));
        let log = File::options().append(true).create(true).open(log).map_err(|e| failed(&e))?;
        let log = Mutex::new(log);
        let transcript = self.transcript.clone();
        let process = ChildServer::start(command, move |stream, line| {
            // Failing to write the log file must not stop the demo.
            let _ = writeln!(log.lock(), "{line}");
            if stream == ChildStream::Err {
                transcript.node_line(node, &line);
            }
            ready(Ok(()))
        });
        self.running.insert(node, process.map_err(|e| failed(&e))?);
        Ok(())
    }

    async fn ready(&mut self, node: u64) -> Result<(), DemoError> {
        let failed = DemoError::failed("wait for a node to be ready");
        let Some(process) = self.running.get_mut(&node) else {
            return Err(failed(&"the node was killed"));
        };
        match tokio::time::timeout(TIMEOUT, process.ready()).await {
            Ok(Some(_)) => {
                let url = self.url(node);
                self.transcript.note(&format!("node {node} is serving at {url}"));
                Ok(())
            }
            Ok(None) => Err(failed(&format!("node {node} exited before it was ready"))),
            Err(_) => {
                Err(failed(&format!("node {node} is not ready after {} s", TIMEOUT.as_secs())))
            }
        }
    }
}

/// Polls `poll` until it returns a value or the timeout expires.
pub(super) async fn eventually<T>(
    what: &'static str,
    mut poll: impl AsyncFnMut() -> Result<Option<T>, DemoError>,
) -> Result<T, DemoError> {
    let found = async {
        loop {
            if let Some(found) = poll().await? {
                return Ok(found);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let timed_out = || DemoError::Failed {
        operation: "wait",
        reason: format!("no {what} within {} s", TIMEOUT.as_secs()),
    };
    tokio::time::timeout(TIMEOUT, found).await.map_err(|_| timed_out())?
}
