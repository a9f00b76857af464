//! Link latency. The receiver's kernel queues each packet to a helper process (NFQUEUE), which releases it when it is
//! due. Delaying on the sender's side would throttle the stream to two packets at a time. `tc netem` would also work,
//! but many kernels lack it.
//!
//! Packets on a link stay in order.

use std::collections::{BTreeMap, VecDeque};
use std::io::{BufRead as _, BufReader, ErrorKind};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use clap::Args;
use nfq::{Queue, Verdict};
use rand::RngExt as _;

use super::namespaces::{NetNamespace, number};
use crate::cluster::host::{Host, run, tool};
use crate::cluster::links::{Endpoint, Link, LinkCondition};
use crate::cluster::process::Process;
use crate::error::{ErrorContext as _, HarnessError};

/// Polling interval for new and due packets.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Extra time that a helper process keeps running after its last packet is due.
const MARGIN: Duration = Duration::from_millis(200);

impl LinkCondition {
    pub(super) fn has_delay(&self) -> bool {
        !(self.delay.is_zero() && self.jitter.is_zero())
    }
}

/// A link's helper process, and the delay that it applies.
struct DelayProcess {
    delay: Duration,
    jitter: Duration,
    process: Process,
}

/// The links that are currently delayed.
#[derive(Default)]
pub(super) struct LinkDelays {
    processes: BTreeMap<Link, DelayProcess>,
}

impl LinkDelays {
    pub(super) fn change(
        &mut self,
        conditions: &BTreeMap<Link, LinkCondition>,
        namespaces: &BTreeMap<Endpoint, NetNamespace>,
    ) -> Result<(), HarnessError> {
        let is_wanted = |link: &Link, it: &DelayProcess| {
            conditions.get(link).is_some_and(|c| (c.delay, c.jitter) == (it.delay, it.jitter))
        };
        let ended: Vec<Link> = self
            .processes
            .iter()
            .filter(|(link, it)| !is_wanted(link, it))
            .map(|(link, _)| *link)
            .collect();
        for link in ended {
            let Some(delay_process) = self.processes.remove(&link) else { continue };
            rule("--delete", link, namespaces)?;
            // Keep the process until it has released the packets that it still holds.
            std::thread::spawn(move || {
                std::thread::sleep(delay_process.delay + delay_process.jitter + MARGIN);
                drop(delay_process.process);
            });
        }
        let is_new =
            |link: &Link, it: &LinkCondition| it.has_delay() && !self.processes.contains_key(link);
        let new: Vec<(Link, LinkCondition)> = conditions
            .iter()
            .filter(|(link, it)| is_new(link, it))
            .map(|(link, it)| (*link, *it))
            .collect();
        for (link, condition) in new {
            let Some(namespace) = namespaces.get(&link.to) else { continue };
            let LinkCondition { delay, jitter, .. } = condition;
            let process = spawn_delay_process(&namespace.host(), link, delay, jitter)?;
            self.processes.insert(link, DelayProcess { delay, jitter, process });
            rule("--append", link, namespaces)?;
        }
        Ok(())
    }
}

/// Whether the kernel supports NFQUEUE. Call it only inside this program's own network namespace.
pub(crate) fn is_supported() -> bool {
    let rule = |action| {
        let mut iptables = tool("iptables");
        iptables.args(["--wait", action, "INPUT", "--source", "192.0.2.1"]);
        run(iptables.args(["--jump", "NFQUEUE"]), "").is_ok()
    };
    Queue::open().is_ok() && rule("--append") && rule("--delete")
}

fn rule(
    action: &str,
    link: Link,
    namespaces: &BTreeMap<Endpoint, NetNamespace>,
) -> Result<(), HarnessError> {
    let (Some(from), Some(to)) = (namespaces.get(&link.from), namespaces.get(&link.to)) else {
        return Ok(());
    };
    let mut iptables = tool("iptables");
    iptables.args(["--wait", action, "INPUT", "--source", &from.address.to_string()]).args([
        "--jump",
        "NFQUEUE",
        "--queue-num",
        &number(link.from).to_string(),
    ]);
    run(&mut to.host().wrap_command(iptables), "").map(drop)
}

/// Starts a link's helper process and waits until it is ready for packets.
fn spawn_delay_process(
    host: &Host,
    link: Link,
    delay: Duration,
    jitter: Duration,
) -> Result<Process, HarnessError> {
    let operation = format!("delay packets from {} to {}", link.from, link.to);
    let mut command = Command::new(program().context(&operation)?);
    command
        .args(["hold-packets", "--queue", &number(link.from).to_string()])
        .args(["--delay-ms", &delay.as_millis().to_string()])
        .args(["--jitter-ms", &jitter.as_millis().to_string()]);
    let mut command = host.wrap_command(command);
    command.stdout(Stdio::piped()).stderr(Stdio::inherit());
    let (process, streams) = Process::start(command).context(&operation)?;
    let mut line = String::new();
    if let Some(out) = streams.out {
        BufReader::new(out).read_line(&mut line).context(&operation)?;
    }
    if line.trim() == READY {
        Ok(process)
    } else {
        Err(HarnessError::new(operation, "the helper process did not start"))
    }
}

/// Returns the path of this executable.
#[cfg(not(test))]
fn program() -> std::io::Result<PathBuf> {
    std::env::current_exe()
}

/// Returns the chaos binary from `CHAOS_BIN`, because the unit test binary has no subcommands.
#[cfg(test)]
fn program() -> std::io::Result<PathBuf> {
    std::env::var_os("CHAOS_BIN").map(PathBuf::from).ok_or_else(|| ErrorKind::NotFound.into())
}

const READY: &str = "ready";

/// Arguments of the helper process that delays packets.
#[derive(Args)]
pub(crate) struct HoldArgs {
    #[arg(long)]
    queue: u16,
    #[arg(long)]
    delay_ms: u64,
    #[arg(long)]
    jitter_ms: u64,
}

/// Releases each packet of an NFQUEUE when it is due. Runs until it is killed.
pub(crate) fn hold_packets(args: &HoldArgs) -> Result<(), HarnessError> {
    let operation = "hold packets";
    let mut queue = Queue::open().context(operation)?;
    queue.bind(args.queue).context(operation)?;
    // Packet contents are not needed.
    queue.set_copy_range(args.queue, 0).context(operation)?;
    queue.set_nonblocking(true);
    println!("{READY}");
    let (delay, jitter) =
        (Duration::from_millis(args.delay_ms), Duration::from_millis(args.jitter_ms));
    let (mut held, mut last) = (VecDeque::new(), Instant::now());
    loop {
        match queue.recv() {
            Ok(mut packet) => {
                packet.set_verdict(Verdict::Accept);
                let due = Instant::now() + delay + jitter.mul_f64(rand::rng().random());
                // Preserve the packet order.
                last = last.max(due);
                held.push_back((last, packet));
                continue;
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(HarnessError::new(operation, error)),
        }
        while held.front().is_some_and(|(due, _)| *due <= Instant::now()) {
            if let Some((_, packet)) = held.pop_front() {
                queue.verdict(packet).context(operation)?;
            }
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
