//! Replaces nodes as an operator would: with the server's own CLI commands, each directed at a node through its data
//! directory.

use std::process::Stdio;
use std::time::{Duration, Instant};

use super::Cluster;
use super::links::End;
use crate::broken::{Broken, Doing as _};
use crate::record::Life;

/// Value of the commands' `--timeout` flag.
const COMMAND_SECONDS: &str = "20";
/// Timeout for the command's process to exit.
const COMMAND_PATIENCE: Duration = Duration::from_secs(30);
/// How long a command is retried. A new node has to start listening first, and a link may be blocked.
const INSISTENCE: Duration = Duration::from_secs(60);
/// Error codes that are retryable. A change that was already made counts as a success.
const FOR_NOW: [&str; 4] = ["(QUORUM_LOST)", "(NODE_UNREACHABLE)", "(NODE_BEHIND)", "(UNKNOWN)"];
const AGAIN: Duration = Duration::from_millis(100);

impl Cluster {
    /// Returns the id of the node at an index.
    pub(crate) fn id(&self, at: usize) -> u64 {
        self.ids.lock()[at]
    }

    /// Returns the index of the node with this id.
    pub(crate) fn place_of(&self, id: u64) -> Option<usize> {
        self.ids.lock().iter().position(|known| *known == id)
    }

    /// Runs a CLI command such as `cluster remove 2` against the node at an index.
    pub(crate) async fn command(&self, at: usize, words: &[&str]) -> Result<(), Broken> {
        let folder = self.node(at).await.folder().to_owned();
        let mut command = tokio::process::Command::new(&self.make.binary);
        command.args(words).args(["--timeout", COMMAND_SECONDS, "--data-dir"]).arg(folder);
        command.env_clear().stdin(Stdio::null()).kill_on_drop(true);
        let doing = format!("serverv2 {}, on node {}", words.join(" "), self.id(at));
        let output = tokio::time::timeout(COMMAND_PATIENCE, command.output()).await;
        let output = output.doing(&doing)?.doing(&doing)?;
        if output.status.success() {
            return Ok(());
        }
        let why = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        Err(Broken::new(doing, why))
    }

    /// Runs a CLI command, retrying while it fails with a retryable error.
    pub(crate) async fn insist(&self, at: usize, words: &[&str]) -> Result<(), Broken> {
        let began = Instant::now();
        loop {
            let Err(error) = self.command(at, words).await else { return Ok(()) };
            let why = error.to_string();
            let may_succeed = FOR_NOW.iter().any(|code| why.contains(code));
            if !may_succeed || began.elapsed() > INSISTENCE {
                return Err(error);
            }
            tokio::time::sleep(AGAIN).await;
        }
    }

    /// Replaces the stopped node at index `at`: wipes its directory and starts a new node under an unused id. The new
    /// node is added as a learner and then promoted, through the node at index `by`. Returns the new id.
    pub(crate) async fn replace(&self, at: usize, by: usize) -> Result<u64, Broken> {
        let id = {
            let mut ids = self.ids.lock();
            let id = ids.iter().max().map_or(1, |highest| highest + 1);
            ids[at] = id;
            id
        };
        let place = format!("{id}={}", self.links.shared_address(End::Node(at))?);
        let mut peers = vec![place.clone()];
        for other in self.all().into_iter().filter(|other| *other != at) {
            let address = self.links.address(End::Node(at), End::Node(other))?;
            peers.push(format!("{}={address}", self.id(other)));
        }
        let settings = [("NODE_ID", id.to_string()), ("PEERS", peers.join(","))];
        self.node(at).await.is_wiped(&settings)?;
        self.tell(at, Life::Replaced { id });
        self.launch(at).await?;
        self.insist(by, &["cluster", "add", &place]).await?;
        self.start_nodes(&[at]).await?;
        self.insist(by, &["cluster", "promote", &id.to_string()]).await?;
        Ok(id)
    }
}
