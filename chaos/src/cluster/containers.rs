//! Runs the containers of `docker-compose.yml` in a private Docker engine.
//!
//! The engine has its own PID and mount namespaces, and shares this program's network namespace (`mode.rs`). Everything
//! that it starts dies with its init process, which in turn dies with this program. Images are built from the given
//! server binary and Debian packages (`tests/compose/engine.sh`), without using a registry.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::host::{Host, run, tool};
use super::links::{Endpoint, Link, LinkCondition, NetworkBackend};
use super::process::Process;
use super::redis::PASSWORD;
use super::{ClusterSpec, SECRET};
use crate::client::CLIENT_SUBNET;
use crate::error::{ErrorContext as _, HarnessError};

const COMPOSE: &str = "docker-compose.yml";
const SCRIPT: &str = "tests/compose/engine.sh";
const NETWORK: &str = "chaos_cluster";
const PROJECT: &str = "chaos";
/// The first three octets of all container addresses.
const SUBNET_PREFIX: &str = "10.79.0";
/// Timeout for the engine to start.
const ENGINE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout for the containers' cgroups to become empty.
const CGROUP_REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Settings that the Compose file defines and that must not be overridden.
const COMPOSE_FILE_SETTINGS: [&str; 5] =
    ["NODE_ID", "PEERS", "JWT_SECRET", "CLUSTER_SECRET", "REDIS_URL"];

/// Handle to one container.
#[derive(Clone, Debug)]
pub(crate) struct Container {
    name: String,
    socket: PathBuf,
    pub(crate) address: Ipv4Addr,
}

impl Container {
    fn docker(&self) -> Command {
        docker(&self.socket)
    }

    /// Returns a command that starts the container and stays attached until it exits.
    pub(super) fn start(&self) -> Command {
        let mut command = self.docker();
        command.args(["start", "--attach", &self.name]);
        command
    }

    /// Sends a signal to the container's init process.
    pub(super) fn signal(&self, name: &str) -> Result<(), HarnessError> {
        run(self.docker().args(["kill", "--signal", name, &self.name]), "").map(drop)
    }

    pub(super) fn pause(&self, paused: bool) -> Result<(), HarnessError> {
        let subcommand = if paused { "pause" } else { "unpause" };
        run(self.docker().args([subcommand, &self.name]), "").map(drop)
    }

    pub(super) fn is_paused(&self) -> bool {
        let format = "{{.State.Paused}}";
        let output = run(self.docker().args(["inspect", "--format", format, &self.name]), "");
        output.is_ok_and(|output| output.trim() == "true")
    }

    /// Disconnects the container from its network.
    pub(crate) fn disconnect(&self) -> Result<(), HarnessError> {
        run(self.docker().args(["network", "disconnect", NETWORK, &self.name]), "").map(drop)
    }

    /// Reconnects the container with its original address.
    pub(crate) fn connect(&self) -> Result<(), HarnessError> {
        let address = self.address.to_string();
        let mut docker = self.docker();
        docker.args(["network", "connect", "--ip", &address, "--alias", &self.name]);
        run(docker.args([NETWORK, &self.name]), "").map(drop)
    }
}

fn docker(socket: &Path) -> Command {
    let mut command = tool("docker");
    command.env("DOCKER_HOST", format!("unix://{}", socket.display()));
    command
}

/// All containers of a cluster, and their engine. Dropping this removes them.
pub(crate) struct Containers {
    containers: BTreeMap<Endpoint, Container>,
    /// The first requested link change, which this mode does not support.
    unsupported_change: Mutex<Option<HarnessError>>,
    // Drop order matters: cgroups can only be removed once they are empty.
    _engine: Process,
    _cgroups: CgroupCleanup,
}

impl Containers {
    /// Starts an engine with its files under the given directory, and creates the containers. `settings` holds each
    /// node's settings.
    pub(super) fn create(
        spec: &ClusterSpec,
        dir: &Path,
        settings: &[Vec<(String, String)>],
    ) -> Result<Self, HarnessError> {
        run(tool("ip").args(["route", "replace", "local", CLIENT_SUBNET, "dev", "lo"]), "")?;
        let dir = dir.join("engine");
        std::fs::create_dir(&dir).context("create the engine's directory")?;
        let socket = dir.join("docker.sock");
        let engine = engine(&dir, &socket)?;
        let mut images = tool("bash");
        images.args([SCRIPT, "images"]).arg(&dir).env("SERVERV2_BIN", &spec.binary);
        run(&mut images, "")?;
        let (mut containers, mut services) = (BTreeMap::new(), serde_json::Map::new());
        for (index, settings) in settings.iter().enumerate() {
            let (name, address) = (format!("game{}", index + 1), address(index));
            services.insert(name.clone(), service(&name, address, settings));
            let container = Container { name, socket: socket.clone(), address };
            containers.insert(Endpoint::Node(index), container);
        }
        if spec.redis {
            let (name, address) = ("redis".to_owned(), address(settings.len()));
            services.insert(name.clone(), redis(&name, address));
            containers.insert(Endpoint::Redis, Container { name, socket: socket.clone(), address });
        }
        let names: Vec<String> = services.keys().cloned().collect();
        let overrides = json!({ "services": services });
        let overrides_path = dir.join("more.yml");
        std::fs::write(&overrides_path, overrides.to_string())
            .context("write the Compose override file")?;
        let mut compose = tool("docker-compose");
        compose
            .args(["--project-name", PROJECT, "--file", COMPOSE, "--file"])
            .arg(&overrides_path)
            .args(["up", "--no-start", "--no-build"])
            .args(names)
            .env("DOCKER_HOST", format!("unix://{}", socket.display()))
            .envs([("JWT_SECRET", SECRET), ("CLUSTER_SECRET", SECRET)])
            .envs([("REDIS_PASSWORD", PASSWORD), ("NODE_CPUS", "1"), ("NODE_FILES", "4096")])
            .envs([("SERVERV2_IMAGE", "serverv2:test"), ("REDIS_IMAGE", "redis:test")])
            .env("CLUSTER_NETWORK", SUBNET_PREFIX);
        run(&mut compose, "")?;
        Ok(Self {
            containers,
            unsupported_change: Mutex::default(),
            _engine: engine,
            _cgroups: CgroupCleanup,
        })
    }

    fn reject_change(&self, links: &[Link]) {
        let error =
            HarnessError::new(format!("change {links:?}"), "containers do not support link faults");
        self.unsupported_change.lock().get_or_insert(error);
    }
}

fn address(number: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 79, 0, 11_u8.saturating_add(u8::try_from(number).unwrap_or(u8::MAX)))
}

fn engine(dir: &Path, socket: &Path) -> Result<Process, HarnessError> {
    let operation = "start a container engine";
    let log = std::fs::File::create(dir.join("engine.log")).context(operation)?;
    let mut command = tool("unshare");
    command
        .args(["--mount", "--propagation", "private", "--pid", "--fork", "--kill-child=KILL"])
        .args(["--mount-proc", "dockerd", "--data-root"])
        .arg(dir.join("data"))
        .arg("--exec-root")
        .arg(dir.join("exec"))
        .arg("--pidfile")
        .arg(dir.join("docker.pid"))
        .arg("--host")
        .arg(format!("unix://{}", socket.display()))
        .arg("--cgroup-parent")
        .arg(cgroup())
        // containerd writes a temporary file for each health check, and leaves it if it is killed.
        .env("TMPDIR", dir)
        .stdout(Stdio::null())
        .stderr(log);
    let (mut engine, _) = Process::start(command).context(operation)?;
    let started_at = Instant::now();
    while run(docker(socket).args(["info", "--format", "{{.ID}}"]), "").is_err() {
        if engine.try_wait().is_some() || started_at.elapsed() > ENGINE_TIMEOUT {
            let log = std::fs::read_to_string(dir.join("engine.log")).unwrap_or_default();
            let last: Vec<&str> = log.lines().rev().take(3).collect();
            return Err(HarnessError::new(operation, last.join("; ")));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(engine)
}

/// Returns the name of the containers' parent cgroup, the only resource that outlives them.
pub(crate) fn cgroup() -> String {
    format!("serverv2-chaos-{}", std::process::id())
}

/// Guard that removes the containers' cgroups on drop, once they are empty.
struct CgroupCleanup;

impl Drop for CgroupCleanup {
    fn drop(&mut self) {
        let started_at = Instant::now();
        let pattern = format!("*/{}*", cgroup());
        let is_left = || {
            let found = ["/sys/fs/cgroup", "-depth", "-type", "d", "-path", &pattern, "-print"];
            let mut find = tool("find");
            find.args(found).args(["-exec", "rmdir", "{}", ";"]);
            run(&mut find, "").is_ok_and(|output| !output.is_empty())
        };
        while is_left() && started_at.elapsed() < CGROUP_REMOVAL_TIMEOUT {
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

fn service(name: &str, address: Ipv4Addr, settings: &[(String, String)]) -> Value {
    let own = settings.iter().filter(|(name, _)| !COMPOSE_FILE_SETTINGS.contains(&name.as_str()));
    let environment: BTreeMap<&String, &String> = own.map(|(name, value)| (name, value)).collect();
    json!({
        "container_name": name,
        // An unexpected exit must stay visible.
        "restart": "no",
        "environment": environment,
        "networks": { "cluster": { "ipv4_address": address } },
    })
}

fn redis(name: &str, address: Ipv4Addr) -> Value {
    json!({
        "container_name": name,
        "restart": "no",
        // Redis restarts empty, as in the other modes.
        "command": ["redis-server", "--requirepass", PASSWORD, "--maxmemory-policy", "noeviction", "--save", ""],
        "networks": { "cluster": { "ipv4_address": address } },
    })
}

impl NetworkBackend for Containers {
    fn host(&self, end: Endpoint) -> Host {
        self.containers.get(&end).map_or_else(Host::local, Host::container)
    }

    fn address(&self, _: Endpoint, to: Endpoint) -> Result<String, HarnessError> {
        Err(HarnessError::new(format!("find the address of {to}"), "the Compose file defines it"))
    }

    fn set(&self, links: &[Link], _: LinkCondition) {
        self.reject_change(links);
    }

    fn heal(&self, links: &[Link]) {
        self.reject_change(links);
    }

    fn heal_all(&self) -> Result<(), HarnessError> {
        self.unsupported_change.lock().take().map_or(Ok(()), Err)
    }

    fn set_refusing(&self, _: Endpoint, _: bool) {}

    fn affected_traffic(&self, _: &[Link]) -> u64 {
        0
    }
}
