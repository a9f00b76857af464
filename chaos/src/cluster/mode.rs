//! Network mode of the cluster: proxies on loopback, veth pairs between network namespaces, or containers.

use std::fmt;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::host::{path, tool};
use super::links::veth;
use crate::error::HarnessError;

/// Network mode of the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum NetworkMode {
    /// Processes on loopback with a TCP proxy per pair; needs no privileges.
    #[default]
    Proxy,
    /// One network namespace per process, with packet-level faults; needs root on Linux.
    Netns,
    /// The containers of docker-compose.yml in a private engine; needs root on Linux, run from the project directory.
    Compose,
}

impl fmt::Display for NetworkMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Proxy => "proxy",
            Self::Netns => "netns",
            Self::Compose => "compose",
        })
    }
}

/// Environment variable with the pid of the process that has already entered its own network namespace. The pid
/// survives `exec`.
const ENTERED_VAR: &str = "SERVERV2_CHAOS_ENTERED";
/// Script that brings up the loopback interface and then execs the program.
const ENTER_SCRIPT: &str = "ip link set lo up && exec \"$0\" \"$@\"";
/// Required programs, each with its Debian package.
const NETNS_PROGRAMS: &[(&str, &str)] = &[
    ("unshare", "util-linux"),
    ("nsenter", "util-linux"),
    ("ip", "iproute2"),
    ("tc", "iproute2"),
    ("nft", "nftables"),
    ("iptables", "iptables"),
];

const COMPOSE_PROGRAMS: &[(&str, &str)] = &[
    ("unshare", "util-linux"),
    ("ip", "iproute2"),
    ("docker", "docker.io"),
    ("dockerd", "docker.io"),
    ("docker-compose", "docker-compose"),
];

impl NetworkMode {
    /// Re-executes this program in a new network namespace, if the mode needs one. Everything created there is then
    /// removed when the program exits, and its clients can reach the nodes.
    pub(crate) fn enter(self) -> Result<(), HarnessError> {
        let own = std::process::id().to_string();
        if self == Self::Proxy || std::env::var(ENTERED_VAR).is_ok_and(|entered| entered == own) {
            return Ok(());
        }
        let operation = format!("run in mode {self}");
        let missing = missing(if self == Self::Netns { NETNS_PROGRAMS } else { COMPOSE_PROGRAMS });
        if !missing.is_empty() {
            return Err(HarnessError::new(operation, missing.join("; ")));
        }
        let program =
            std::env::current_exe().map_err(|error| HarnessError::new(&operation, error))?;
        let failed = tool("unshare")
            .args(["--net", "--", "sh", "-c", ENTER_SCRIPT])
            .arg(program)
            .args(std::env::args_os().skip(1))
            .env(ENTERED_VAR, own)
            .exec();
        Err(HarnessError::new(operation, failed))
    }

    /// Whether links can be delayed in this mode. With network namespaces this depends on the kernel.
    pub(crate) fn can_delay(self) -> bool {
        match self {
            Self::Proxy => true,
            Self::Netns => veth::can_delay(),
            Self::Compose => false,
        }
    }
}

/// Returns the requirements for network namespaces that this host or user does not meet.
fn missing(programs: &[(&str, &str)]) -> Vec<String> {
    let mut missing = Vec::new();
    if !rustix::process::geteuid().is_root() {
        missing.push("creating network namespaces requires root".to_owned());
    }
    for (program, package) in programs {
        let is_installed = Command::new("sh")
            .args(["-c", "command -v \"$0\"", program])
            .env("PATH", path())
            .stdout(Stdio::null())
            .status()
            .is_ok_and(|status| status.success());
        if !is_installed {
            missing.push(format!("{program} is not installed (Debian package {package})"));
        }
    }
    missing
}
