//! Creates the network namespaces and the veth pair from each to the bridge.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd as _;
use std::process::Stdio;

use crate::client::CLIENT_SUBNET;
use crate::cluster::host::{Host, run, tool};
use crate::cluster::links::Endpoint;
use crate::error::{ErrorContext as _, HarnessError};

const BRIDGE: &str = "br0";
/// This program's address on the bridge. It is not visible outside.
const OWN_ADDRESS: &str = "10.77.0.254";
/// Last octet of Redis's address. Nodes use their own numbers.
const REDIS_NUMBER: u8 = 9;
/// Script that runs in a new namespace. It creates the veth pair, with the other end in the parent's namespace, and
/// waits until the parent holds the namespace open. Packets are limited to their real size, so that each is dropped
/// independently.
const SETUP_SCRIPT: &str = "set -e
ip link set lo up
ip link add eth0 gso_max_segs 1 type veth peer name \"$1\" netns \"$2\"
ip addr add \"$3/24\" dev eth0
ip link set eth0 up
ip route add \"$4\" via \"$5\"
echo ready
read -r _ || true";

/// The network namespace of one endpoint.
pub(super) struct NetNamespace {
    pub(super) address: Ipv4Addr,
    /// The endpoint's port.
    pub(super) port: u16,
    /// The bridge-side interface, which carries all traffic to this endpoint.
    pub(super) interface: String,
    namespace: File,
}

impl NetNamespace {
    pub(super) fn host(&self) -> Host {
        let (own, held) = (std::process::id(), self.namespace.as_raw_fd());
        Host::in_namespace(self.address, format!("/proc/{own}/fd/{held}").into())
    }
}

/// Returns an endpoint's number, used in its address and interface name.
pub(super) fn number(end: Endpoint) -> u8 {
    match end {
        Endpoint::Node(index) => u8::try_from(index + 1).unwrap_or(u8::MAX),
        Endpoint::Redis => REDIS_NUMBER,
    }
}

pub(super) fn set_up(
    targets: &[(Endpoint, u16)],
) -> Result<BTreeMap<Endpoint, NetNamespace>, HarnessError> {
    let own = [
        format!("link add {BRIDGE} type bridge"),
        format!("addr add {OWN_ADDRESS}/24 dev {BRIDGE}"),
        format!("link set {BRIDGE} up"),
        format!("route add local {CLIENT_SUBNET} dev lo"),
    ];
    run(tool("ip").args(["-batch", "-"]), &own.join("\n"))?;
    let each = targets.iter().map(|(end, port)| Ok((*end, create_namespace(*end, *port)?)));
    each.collect()
}

/// Removes the interfaces and the route from this program's namespace. The other namespaces disappear with their last
/// user.
pub(super) fn tear_down(namespaces: &BTreeMap<Endpoint, NetNamespace>) {
    let interfaces = namespaces.values().map(|namespace| namespace.interface.as_str());
    for link in interfaces.chain([BRIDGE]) {
        let _ = run(tool("ip").args(["link", "delete", link]), "");
    }
    let _ = run(tool("ip").args(["route", "delete", "local", CLIENT_SUBNET, "dev", "lo"]), "");
}

fn create_namespace(end: Endpoint, port: u16) -> Result<NetNamespace, HarnessError> {
    let operation = format!("create a network namespace for {end}");
    let number = number(end);
    let (address, interface) = (Ipv4Addr::new(10, 77, 0, number), format!("wire{number}"));
    let mut child = tool("unshare")
        .args(["--net", "--", "sh", "-c", SETUP_SCRIPT, "sh", &interface])
        .args([std::process::id().to_string(), address.to_string()])
        .args([CLIENT_SUBNET, OWN_ADDRESS])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context(&operation)?;
    let mut line = String::new();
    if let Some(out) = child.stdout.take() {
        BufReader::new(out).read_line(&mut line).context(&operation)?;
    }
    if line.trim() != "ready" {
        let mut stderr = String::new();
        let _ = child.stderr.take().map(|mut err| err.read_to_string(&mut stderr));
        let _ = child.wait();
        return Err(HarnessError::new(operation, stderr.trim()));
    }
    let namespace = File::open(format!("/proc/{}/ns/net", child.id())).context(&operation)?;
    // This program now holds the namespace open, so the script can exit.
    drop(child.stdin.take());
    child.wait().context(&operation)?;
    run(tool("ip").args(["link", "set", &interface, "master", BRIDGE, "up"]), "")?;
    Ok(NetNamespace { address, port, interface, namespace })
}
