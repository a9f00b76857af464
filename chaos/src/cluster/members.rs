//! Replaces nodes as an operator would: with the server's own CLI commands, each directed at a node through its data
//! directory.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::Cluster;
use super::links::Endpoint;
use crate::error::{ErrorContext as _, HarnessError};
use crate::record::LifecycleEvent;

/// Value of the commands' `--timeout` flag.
const COMMAND_SECONDS: &str = "20";
/// Timeout for the command's process to exit. `deploy` first plays a few battles, which `--timeout` does not limit: an
/// unoptimised build needs half a minute for Showdown beside the workload.
const COMMAND_TIMEOUT: Duration = Duration::from_mins(3);
/// How long a command is retried. A new node has to start listening first, and a link may be blocked.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
/// Error codes that are retryable. A change that was already made counts as a success.
const RETRYABLE_CODES: [&str; 4] =
    ["(QUORUM_LOST)", "(NODE_UNREACHABLE)", "(NODE_BEHIND)", "(UNKNOWN)"];
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

impl Cluster {
    /// Returns the id of the node at an index.
    pub(crate) fn id(&self, index: usize) -> u64 {
        self.ids.lock()[index]
    }

    /// Returns the index of the node with this id.
    pub(crate) fn index_of(&self, id: u64) -> Option<usize> {
        self.ids.lock().iter().position(|known| *known == id)
    }

    /// Runs a CLI command such as `cluster remove 2` against the node at an index, and returns its output.
    pub(crate) async fn command(
        &self,
        index: usize,
        args: &[&str],
    ) -> Result<Vec<u8>, HarnessError> {
        self.command_within(COMMAND_SECONDS, index, args).await
    }

    /// Like [`Self::command`], with this value of `--timeout`.
    pub(crate) async fn command_within(
        &self,
        seconds: &str,
        index: usize,
        args: &[&str],
    ) -> Result<Vec<u8>, HarnessError> {
        let dir = self.node(index).await.dir().to_owned();
        let mut command = tokio::process::Command::new(&self.spec.binary);
        command.args(args).args(["--timeout", seconds, "--data-dir"]).arg(dir);
        command.env_clear().stdin(Stdio::null()).kill_on_drop(true);
        // `deploy` checks a pack in its engine, which may be Node.js.
        command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        let operation = format!("serverv2 {}, on node {}", args.join(" "), self.id(index));
        let output = tokio::time::timeout(COMMAND_TIMEOUT, command.output()).await;
        let output = output.context(&operation)?.context(&operation)?;
        if output.status.success() {
            return Ok(output.stdout);
        }
        let message = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        Err(HarnessError::new(operation, message))
    }

    /// Asks a node for the id of each live battle's owner, by room. A node's log cannot tell, because it lacks the ends
    /// that came in a snapshot.
    pub(crate) async fn live_owners(&self, index: usize) -> BTreeMap<String, u64> {
        let output = self.command(index, &["room", "list", "--state", "live", "--json"]).await;
        let list: Value = serde_json::from_slice(&output.unwrap_or_default()).unwrap_or_default();
        let owner = |it: &Value| Some((it["roomId"].as_str()?.to_owned(), it["home"].as_u64()?));
        list["rooms"].as_array().into_iter().flatten().filter_map(owner).collect()
    }

    /// Runs a CLI command, retrying while it fails with a retryable error.
    pub(crate) async fn command_with_retry(
        &self,
        index: usize,
        args: &[&str],
    ) -> Result<(), HarnessError> {
        let started_at = Instant::now();
        loop {
            let Err(error) = self.command(index, args).await else { return Ok(()) };
            let message = error.to_string();
            let is_retryable = RETRYABLE_CODES.iter().any(|code| message.contains(code));
            if !is_retryable || started_at.elapsed() > RETRY_TIMEOUT {
                return Err(error);
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Replaces the stopped node at index `index`: wipes its directory and starts a new node under an unused id. The
    /// new node is added as a learner and then promoted, through the node at index `via`. Returns the new id.
    pub(crate) async fn replace(&self, index: usize, via: usize) -> Result<u64, HarnessError> {
        let id = {
            let mut ids = self.ids.lock();
            let id = ids.iter().max().map_or(1, |highest| highest + 1);
            ids[index] = id;
            id
        };
        let peer_spec = format!("{id}={}", self.links.shared_address(Endpoint::Node(index))?);
        let mut peers = vec![peer_spec.clone()];
        for other in self.all().into_iter().filter(|other| *other != index) {
            let address = self.links.address(Endpoint::Node(index), Endpoint::Node(other))?;
            peers.push(format!("{}={address}", self.id(other)));
        }
        let settings = [("NODE_ID", id.to_string()), ("PEERS", peers.join(","))];
        self.node(index).await.wipe(&settings)?;
        self.record_lifecycle(index, LifecycleEvent::Replaced { id });
        self.launch(index).await?;
        self.command_with_retry(via, &["cluster", "add", &peer_spec]).await?;
        self.start_nodes(&[index]).await?;
        self.command_with_retry(via, &["cluster", "promote", &id.to_string()]).await?;
        Ok(id)
    }
}
