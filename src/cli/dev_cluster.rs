//! `serverv2 dev --nodes 3`: runs a whole cluster on one host, with one process per node.
//!
//! The parent process assigns the ports and starts the nodes with its own settings. It restarts nodes that die, so you
//! can kill one to see what happens. Nodes write their log lines through the parent, which passes backpressure on to
//! them.
//!
//! If a node exits before it is ready, all nodes are stopped, because a restart would fail in the same way. The nodes
//! always exit with the parent, however it exits.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use serverv2_base::system::child;
use serverv2_base::system::child::{ChildServer, ChildStream};
use serverv2_base::system::output;
use serverv2_base::system::output::print;
use serverv2_base::system::ports::ReservedPort;
use serverv2_config::{SECRET_FILES, SETTINGS, Secret, Settings};
use serverv2_node::pages::workbench;
use serverv2_node::server::shutdown::StopSignal;
use serverv2_stores::credentials::{SecretError, stored_secret};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::advice::FOR_RESOURCE_LIMIT;
use super::forward;

/// Delay before restarting a node that died.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// Timeout for forwarding the remaining output of a node that has exited.
const OUTPUT_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Error that makes the development cluster fail to start or exit abnormally.
#[derive(Debug, thiserror::Error)]
pub(super) enum DevClusterError {
    #[error("start threads: {0}; {FOR_RESOURCE_LIMIT}")]
    Runtime(std::io::Error),
    #[error("listen for signals: {0}; {FOR_RESOURCE_LIMIT}")]
    Signals(std::io::Error),
    #[error("find free ports: {0}; specify a port with --port")]
    Ports(std::io::Error),
    #[error("{0}")]
    Forward(String),
    #[error(transparent)]
    Secret(#[from] SecretError),
    #[error("start node {0}: {1}; {FOR_RESOURCE_LIMIT}")]
    Start(u64, std::io::Error),
    #[error(
        "node {0} exited before it was ready ({1}), so all nodes were stopped. Fix the cause shown in its last \
         log lines above, and start again"
    )]
    NotReady(u64, String),
    #[error("graceful shutdown was cut short: no acknowledged data is lost")]
    ShutdownTimeout,
    #[error(
        "each node reads the settings itself, so --config needs a file instead of standard input"
    )]
    StandardInput,
}

/// Settings that the parent sets per node. They are passed as flags, which override all other sources.
const PER_NODE_SETTINGS: [&str; 6] =
    ["NODE_ID", "PORT", "PEER_BIND", "PEERS", "CLUSTER_INSTANCE_ID", "DATA_DIR"];

/// Arguments that the parent was started with.
pub(super) struct ParentArgs {
    /// The parent's flags, by setting name.
    pub(super) flags: BTreeMap<&'static str, String>,
    /// The configuration file.
    pub(super) file: Option<PathBuf>,
    /// The ports of a boardgame.io server.
    pub(super) front: Option<Front>,
}

/// Ports that lead to whichever node is running.
pub(super) struct Front {
    pub(super) port: u16,
    pub(super) api_port: Option<u16>,
}

impl Front {
    /// Returns the first node's own port. A front end often has the next ones.
    pub(super) fn first_node_port(&self) -> u16 {
        if self.port == 0 { 0 } else { self.port.saturating_add(101) }
    }

    /// Listens, and returns the URL.
    fn open(&self, settings: &Settings, nodes: &[SocketAddr]) -> Result<String, String> {
        let open = |port, flag| {
            forward::start(SocketAddr::new(settings.bind_host, port), flag, nodes.to_vec())
        };
        self.api_port.map(|port| open(port, "--api-port")).transpose()?;
        Ok(format!("http://{}", open(self.port, "PORT")?))
    }
}

/// Runs a cluster of `nodes` nodes until asked to stop.
pub(super) fn serve(
    settings: &Settings,
    given: &ParentArgs,
    nodes: u16,
) -> Result<(), DevClusterError> {
    if given.file.as_deref().is_some_and(serverv2_base::text::file::is_standard_stream) {
        return Err(DevClusterError::StandardInput);
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(DevClusterError::Runtime)?;
    output::retain_failed_lines();
    runtime.block_on(async {
        let mut signal = StopSignal::listen().map_err(DevClusterError::Signals)?;
        let plan = ClusterPlan::new(settings, given, nodes)?;
        supervise_cluster(Arc::new(plan), &mut signal).await
    })
}

/// Keeps all nodes running, and announces the cluster once all of them are ready.
async fn supervise_cluster(
    plan: Arc<ClusterPlan>,
    signal: &mut StopSignal,
) -> Result<(), DevClusterError> {
    let stop = CancellationToken::new();
    let (ready_tx, mut ready_rx) = mpsc::channel(plan.ports.len());
    let mut nodes = JoinSet::new();
    for node in plan.ids() {
        nodes.spawn(supervise_node(plan.clone(), node, ready_tx.clone(), stop.clone()));
    }
    let mut ready = BTreeMap::new();
    let failed = loop {
        tokio::select! {
            Some((node, ready_node)) = ready_rx.recv() => {
                ready.insert(node, ready_node);
                if ready.len() == plan.ports.len() {
                    plan.announce(&ready);
                }
            }
            Some(joined) = nodes.join_next() => {
                match joined {
                    Ok(Err(error)) => break Some(error),
                    // Not expected: a task only returns `Ok` after `stop` is cancelled.
                    Ok(Ok(())) | Err(_) => break None,
                }
            }
            () = signal.next() => break None,
        }
    };
    stop.cancel();
    let ending = async { while nodes.join_next().await.is_some() {} };
    tokio::select! {
        () = ending => failed.map_or(Ok(()), Err),
        () = signal.overdue(&plan.settings) => Err(failed.unwrap_or(DevClusterError::ShutdownTimeout)),
    }
}

/// What a node announces when it is ready.
struct ReadyNode {
    url: String,
    pid: u64,
    game: Option<String>,
}

/// Starts a node and restarts it whenever it dies, until `stop` is cancelled.
async fn supervise_node(
    plan: Arc<ClusterPlan>,
    node: u64,
    ready_tx: mpsc::Sender<(u64, ReadyNode)>,
    stop: CancellationToken,
) -> Result<(), DevClusterError> {
    let start = || plan.start(node).map_err(|error| DevClusterError::Start(node, error));
    let mut is_restart = false;
    loop {
        let mut child = start()?;
        let ready = tokio::select! {
            ready = child.ready() => ready,
            () = stop.cancelled() => return stop_node(child).await,
        };
        let Some(ready) = ready else {
            let status = wait_for_exit(&mut child).await;
            return Err(DevClusterError::NotReady(node, status));
        };
        let url = ready["http"].as_str().unwrap_or_default().to_owned();
        let pid = ready["pid"].as_u64().unwrap_or_default();
        let game = ready["game"].as_str().map(str::to_owned);
        if is_restart {
            print(&format!("node {node} is ready again, now process {pid}"));
        } else {
            // The receiver is no longer read once shutdown has started.
            let _ = ready_tx.send((node, ReadyNode { url, pid, game })).await;
        }
        let status = tokio::select! {
            status = wait_for_exit(&mut child) => status,
            () = stop.cancelled() => return stop_node(child).await,
        };
        print(&format!("node {node} exited ({status}): restarting it"));
        tokio::select! {
            () = tokio::time::sleep(RESTART_DELAY) => {}
            () = stop.cancelled() => return Ok(()),
        }
        is_restart = true;
    }
}

/// Stops a node gracefully.
async fn stop_node(mut child: ChildServer) -> Result<(), DevClusterError> {
    child.request_stop();
    wait_for_exit(&mut child).await;
    Ok(())
}

/// Waits for a node to exit and for its output to be forwarded, then returns its exit status.
async fn wait_for_exit(child: &mut ChildServer) -> String {
    let status = child.wait().await;
    // On timeout the remaining output is dropped, like any output that waits for a stalled reader.
    let _ = timeout(OUTPUT_FLUSH_TIMEOUT, child.drain_output()).await;
    status.map_or_else(|error| error.to_string(), |status| status.to_string())
}

/// Ports, data directories and arguments of the nodes.
struct ClusterPlan {
    settings: Settings,
    /// Arguments passed unchanged to every node.
    shared_args: Vec<String>,
    dir: PathBuf,
    ports: BTreeMap<u64, NodePorts>,
    /// The secret that is stored next to the nodes' directories, if none is configured.
    jwt_secret: Option<Secret>,
    /// The URL that leads to whichever node is running.
    front: Option<String>,
}

/// A node's ports, which stay the same across restarts.
struct NodePorts {
    http: u16,
    peers: u16,
    /// Keeps ports assigned by the OS reserved for this node.
    _reserved: Option<[ReservedPort; 2]>,
}

impl ClusterPlan {
    fn new(settings: &Settings, given: &ParentArgs, nodes: u16) -> Result<Self, DevClusterError> {
        let mut ports = BTreeMap::new();
        for (node, offset) in (1..).zip(0..nodes) {
            let node_ports = if settings.port == 0 {
                let take =
                    || ReservedPort::reserve(settings.bind_host).map_err(DevClusterError::Ports);
                let reserved = [take()?, take()?];
                let [http, peers] = reserved.each_ref().map(ReservedPort::number);
                NodePorts { http, peers, _reserved: Some(reserved) }
            } else {
                let node_settings = Settings { port: settings.port + offset, ..settings.clone() };
                NodePorts {
                    http: node_settings.port,
                    peers: node_settings.peer_address().port(),
                    _reserved: None,
                }
            };
            ports.insert(node, node_ports);
        }
        let shared = SETTINGS.iter().filter(|setting| !PER_NODE_SETTINGS.contains(&setting.name));
        let flags = shared.filter_map(|setting| {
            let value = given.flags.get(setting.name)?;
            Some(format!("--{}={value}", setting.flag))
        });
        let secrets = SECRET_FILES.iter().filter_map(|file| {
            let path = given.flags.get(file.name)?;
            Some(format!("--{}={path}", file.flag))
        });
        let file = given.file.iter().map(|path| format!("--config={}", path.display()));
        let dir = base_dir(settings);
        let jwt_secret = settings.jwt_secret.is_none().then(|| stored_secret(&dir)).transpose()?;
        let nodes: Vec<_> =
            ports.values().map(|it| SocketAddr::new(settings.bind_host, it.http)).collect();
        let front = given.front.as_ref().map(|it| it.open(settings, &nodes));
        Ok(Self {
            front: front.transpose().map_err(DevClusterError::Forward)?,
            settings: settings.clone(),
            shared_args: flags.chain(secrets).chain(file).collect(),
            dir,
            ports,
            jwt_secret,
        })
    }

    fn ids(&self) -> impl Iterator<Item = u64> {
        self.ports.keys().copied()
    }

    fn start(&self, node: u64) -> std::io::Result<ChildServer> {
        let at = |port: u16| SocketAddr::new(self.settings.bind_host, port).to_string();
        let listed: Vec<String> = self
            .ports
            .iter()
            .map(|(id, node_ports)| format!("{id}={}", at(node_ports.peers)))
            .collect();
        let node_ports = &self.ports[&node];
        let mut command = child::command("dev")?;
        command
            .args(&self.shared_args)
            .args(["--node-id", &node.to_string()])
            .args(["--port", &node_ports.http.to_string()])
            .args(["--peer-bind", &at(node_ports.peers)])
            .args(["--peers", &listed.join(",")])
            .args(["--cluster-instance-id", &format!("node-{node}")])
            .arg("--data-dir")
            .arg(self.dir.join(format!("node-{node}")));
        if let Some(secret) = &self.jwt_secret {
            command.env("JWT_SECRET", secret.reveal());
        }
        ChildServer::start(command, |stream, line| async move {
            match stream {
                // Discard the node's announcement: the parent prints the URLs.
                ChildStream::Out => Ok(()),
                ChildStream::Err => output::forward(&line).await,
            }
        })
    }

    /// Prints each node's URL: human-readable lines, then a machine-readable `READY` line.
    fn announce(&self, ready: &BTreeMap<u64, ReadyNode>) {
        let version = env!("CARGO_PKG_VERSION");
        let dir = self.dir.display();
        let mut text = format!(
            "serverv2 {version} dev: a cluster of {} nodes is ready, its data is in {dir}\n",
            ready.len()
        );
        for (node, ReadyNode { url, pid, .. }) in ready {
            text += &format!("\x20 node {node}     {url}  (process {pid})\n");
        }
        let game = ready.values().find_map(|it| it.game.as_deref());
        if let Some(game) = game {
            text += &format!("\x20 Game       {game}\n");
        }
        if let Some(url) = &self.front {
            text += &format!("\x20 Any node   {url}\n");
        }
        let first = self.front.as_deref().or_else(|| Some(ready.values().next()?.url.as_str()));
        if let Some(url) = first.filter(|_| self.settings.pages.play) {
            text += &format!("\x20 Play       {url}/play/\n");
        }
        if let Some(url) = first.filter(|_| workbench::has_page(&self.settings)) {
            text += &format!("\x20 Rules      {url}/rules/\n");
        }
        if self.settings.pages.console {
            let first_node_dir = self.dir.join("node-1");
            text += &format!(
                "\x20 Console    serverv2 console --data-dir {}\n",
                first_node_dir.display()
            );
        }
        let nodes: Vec<_> = ready
            .iter()
            .map(
                |(node, ReadyNode { url, pid, .. })| json!({"node": node, "http": url, "pid": pid}),
            )
            .collect();
        let summary =
            json!({"http": first, "pid": std::process::id(), "nodes": nodes, "game": game});
        print(&format!("{text}READY {summary}"));
    }
}

/// Returns the parent directory of the nodes' data directories. The default `DATA_DIR` is that of a single node, so in
/// that case its parent is used.
fn base_dir(settings: &Settings) -> PathBuf {
    let dir = settings.data_dir.as_path();
    let single = SETTINGS.iter().find(|setting| setting.name == "DATA_DIR");
    let default = single.and_then(|setting| setting.default.for_mode(settings.mode)).map(Path::new);
    match dir.parent() {
        Some(parent) if default == Some(dir) => parent.to_owned(),
        _ => dir.to_owned(),
    }
}
