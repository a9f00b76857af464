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
use rand::Rng as _;

use super::laying::{Space, number};
use crate::broken::{Broken, Doing as _};
use crate::cluster::host::{Host, run, tool};
use crate::cluster::links::{Condition, End, Way};
use crate::cluster::process::Process;

/// Polling interval for new and due packets.
const LOOK_AGAIN: Duration = Duration::from_millis(1);
/// Extra time that a helper process keeps running after its last packet is due.
const MARGIN: Duration = Duration::from_millis(200);

impl Condition {
    pub(super) fn is_late(&self) -> bool {
        !(self.delay.is_zero() && self.jitter.is_zero())
    }
}

/// A link's helper process, and the delay that it applies.
struct Holding {
    delay: Duration,
    jitter: Duration,
    process: Process,
}

/// The links that are currently delayed.
#[derive(Default)]
pub(super) struct Late {
    holding: BTreeMap<Way, Holding>,
}

impl Late {
    pub(super) fn change(
        &mut self,
        conditions: &BTreeMap<Way, Condition>,
        spaces: &BTreeMap<End, Space>,
    ) -> Result<(), Broken> {
        let is_wanted = |way: &Way, it: &Holding| {
            conditions.get(way).is_some_and(|c| (c.delay, c.jitter) == (it.delay, it.jitter))
        };
        let over: Vec<Way> = self
            .holding
            .iter()
            .filter(|(way, it)| !is_wanted(way, it))
            .map(|(way, _)| *way)
            .collect();
        for way in over {
            let Some(holding) = self.holding.remove(&way) else { continue };
            rule("--delete", way, spaces)?;
            // Keep the process until it has released the packets that it still holds.
            std::thread::spawn(move || {
                std::thread::sleep(holding.delay + holding.jitter + MARGIN);
                drop(holding.process);
            });
        }
        let is_new = |way: &Way, it: &Condition| it.is_late() && !self.holding.contains_key(way);
        let new: Vec<(Way, Condition)> = conditions
            .iter()
            .filter(|(way, it)| is_new(way, it))
            .map(|(w, it)| (*w, *it))
            .collect();
        for (way, condition) in new {
            let Some(space) = spaces.get(&way.to) else { continue };
            let Condition { delay, jitter, .. } = condition;
            let process = hold(&space.host(), way, delay, jitter)?;
            self.holding.insert(way, Holding { delay, jitter, process });
            rule("--append", way, spaces)?;
        }
        Ok(())
    }
}

/// Whether the kernel supports NFQUEUE. Call it only inside this program's own network namespace.
pub(crate) fn is_possible() -> bool {
    let rule = |order| {
        let mut iptables = tool("iptables");
        iptables.args(["--wait", order, "INPUT", "--source", "192.0.2.1"]);
        run(iptables.args(["--jump", "NFQUEUE"]), "").is_ok()
    };
    Queue::open().is_ok() && rule("--append") && rule("--delete")
}

fn rule(order: &str, way: Way, spaces: &BTreeMap<End, Space>) -> Result<(), Broken> {
    let (Some(from), Some(to)) = (spaces.get(&way.from), spaces.get(&way.to)) else {
        return Ok(());
    };
    let mut iptables = tool("iptables");
    iptables.args(["--wait", order, "INPUT", "--source", &from.address.to_string()]).args([
        "--jump",
        "NFQUEUE",
        "--queue-num",
        &number(way.from).to_string(),
    ]);
    run(&mut to.host().inside(iptables), "").map(drop)
}

/// Starts a link's helper process and waits until it is ready for packets.
fn hold(host: &Host, way: Way, delay: Duration, jitter: Duration) -> Result<Process, Broken> {
    let doing = format!("delay packets from {} to {}", way.from, way.to);
    let mut command = Command::new(program().doing(&doing)?);
    command
        .args(["hold-packets", "--queue", &number(way.from).to_string()])
        .args(["--delay-ms", &delay.as_millis().to_string()])
        .args(["--jitter-ms", &jitter.as_millis().to_string()]);
    let mut command = host.inside(command);
    command.stdout(Stdio::piped()).stderr(Stdio::inherit());
    let (process, streams) = Process::start(command).doing(&doing)?;
    let mut said = String::new();
    if let Some(out) = streams.out {
        BufReader::new(out).read_line(&mut said).doing(&doing)?;
    }
    if said.trim() == READY { Ok(process) } else { Err(Broken::new(doing, "the helper process did not start")) }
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
pub(crate) fn hold_packets(args: &HoldArgs) -> Result<(), Broken> {
    let doing = "hold packets";
    let mut queue = Queue::open().doing(doing)?;
    queue.bind(args.queue).doing(doing)?;
    // Packet contents are not needed.
    queue.set_copy_range(args.queue, 0).doing(doing)?;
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
            Err(error) => return Err(Broken::new(doing, error)),
        }
        while held.front().is_some_and(|(due, _)| *due <= Instant::now()) {
            if let Some((_, packet)) = held.pop_front() {
                queue.verdict(packet).doing(doing)?;
            }
        }
        std::thread::sleep(LOOK_AGAIN);
    }
}
