//! Measures this node's load once a second, and responds to it: commits the battle limit, merges more commands into an
//! entry, and gives battles and the leadership to a node with less load.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use serverv2_base::system::cpu;
use serverv2_battle::host::{Activity, BattleHost};
use serverv2_gateway::health::Health;
use serverv2_machine::{Command, LimitBattles, NodeId};
use serverv2_platform::{GroupCpu, shares};
use serverv2_raft::{Cluster, log_limited};
use tokio::time::{Instant, sleep_until};
use tracing::debug;

use super::Balance;
use super::handover::{Handover, IMBALANCE, Peer, Situation};
use super::load::{Load, Sample};

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// The load from which entries are further apart, and their interval as a share of the time that choices wait anyway.
const MERGE_LOAD: f64 = 0.8;
const INTERVAL_PER_WAIT: f64 = 0.25;
/// Minimum interval between two transfers of the leadership, and the timeout of one.
const TRANSFER_INTERVAL: Duration = Duration::from_secs(60);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

/// A node that could not run some rules takes only so many battles per sample, for so long. It does not stop, because
/// one battle may be the cause on all nodes.
const STALLED_CAPACITY: u32 = 4;
const STALL_MEMORY: Duration = Duration::from_secs(15);

pub(super) struct Pressure {
    cluster: Cluster,
    /// The value of `LOAD_CONTROL`.
    is_enabled: bool,
    load: Load,
    peer_loads: PeerLoads,
    /// The time of the last sample, and the CPU time of this process and of the rules until then.
    sampled: (Instant, Duration, Duration),
    /// What its control group had got until then.
    group: Option<GroupCpu>,
    /// The number of proposals until then, and their total latency in microseconds.
    proposed: (u64, u64),
    /// The stalls so far, and the time until which the last one counts.
    stalls: (u64, Instant),
    /// The number of battles at which the rules' memory became scarce, and the time until which that counts.
    memory_limit: Option<(u32, Instant)>,
    handover: Handover,
    next_transfer: Instant,
}

fn cpu_times() -> (Instant, Duration, Duration) {
    (Instant::now(), cpu::used(), serverv2_rules::usage().cpu)
}

/// Returns the seconds for which this node has waited for a core. On a host that it shares, that is the only sign that
/// the cores are not all its own. Other programs in its group are not its load, so it has its share of the group's wait.
fn waited(before: GroupCpu, now: GroupCpu, own_cpu: f64) -> f64 {
    let share = own_cpu / now.used.saturating_sub(before.used).as_secs_f64().max(1e-6);
    now.waited.saturating_sub(before.waited).as_secs_f64() * share.min(1.0)
}

fn proposals(cluster: &Cluster) -> (u64, u64) {
    let latency = cluster.metrics().proposal_latency;
    (latency.above + latency.buckets.iter().map(|(_, count)| count).sum::<u64>(), latency.sum)
}

/// The last known load of each other live node. A slow node's polls time out, so a missing reply changes nothing.
#[derive(Default)]
struct PeerLoads(BTreeMap<NodeId, f64>);

impl PeerLoads {
    fn update(&mut self, live: &[NodeId], reported: impl Fn(NodeId) -> Option<f64>) {
        let load =
            |id: NodeId| reported(id).or_else(|| self.0.get(&id).copied()).unwrap_or_default();
        self.0 = live.iter().map(|id| (*id, load(*id))).collect();
    }

    /// Returns the minimum time between entries. It is zero unless all nodes are busy, so that one node delays no other.
    fn entry_interval(&self, own: &Load) -> Duration {
        match own.ratio >= MERGE_LOAD && self.0.values().all(|it| own.ratio - it < IMBALANCE) {
            true => {
                Duration::try_from_secs_f64(own.latency * INTERVAL_PER_WAIT).unwrap_or_default()
            }
            false => Duration::ZERO,
        }
    }
}

impl Pressure {
    pub(super) fn new(cluster: &Cluster, is_enabled: bool) -> Self {
        Self {
            cluster: cluster.clone(),
            is_enabled,
            load: Load::default(),
            peer_loads: PeerLoads::default(),
            sampled: cpu_times(),
            group: GroupCpu::own(),
            memory_limit: None,
            handover: Handover::default(),
            stalls: (0, Instant::now()),
            proposed: proposals(cluster),
            next_transfer: Instant::now(),
        }
    }

    /// Runs until the node stops.
    pub(super) async fn run(mut self, balance: Weak<Balance>, host: Weak<BattleHost>) {
        loop {
            sleep_until(self.sampled.0 + SAMPLE_INTERVAL).await;
            let Some((balance, host)) = balance.upgrade().zip(host.upgrade()) else { return };
            self.sample(&host.take_activity());
            balance.local.update(100.0 * self.load.ratio);
            self.limit_battles(host.stalls());
            if self.is_enabled {
                self.pace_entries(&balance);
                self.hand_over(&balance);
            }
        }
    }

    fn sample(&mut self, workers: &[Activity]) {
        let (before, now) = (std::mem::replace(&mut self.sampled, cpu_times()), self.sampled);
        let [elapsed, own_cpu, rules_cpu] =
            [now.0 - before.0, now.1.saturating_sub(before.1), now.2.saturating_sub(before.2)]
                .map(|it| it.as_secs_f64());
        let total = |of: fn(&Activity) -> f64| workers.iter().map(of).sum::<f64>();
        let (cores, count, choices) =
            (serverv2_platform::cores(), workers.len() as f64, total(|it| it.choices.into()));
        let (battles, is_scripted) = self
            .cluster
            .read(|machine, _| {
                (machine.battles_at(self.cluster.node()), machine.offers_scripted_rules())
            })
            .value;
        let (from, to) =
            (std::mem::replace(&mut self.proposed, proposals(&self.cluster)), self.proposed);
        let commit =
            to.1.saturating_sub(from.1) as f64 / 1e6 / to.0.saturating_sub(from.0).max(1) as f64;
        // This task wakes as late as those of the sockets.
        let lateness = elapsed - SAMPLE_INTERVAL.as_secs_f64();
        let group = std::mem::replace(&mut self.group, GroupCpu::own()).zip(self.group);
        let waited = group.map_or(0.0, |(before, now)| waited(before, now, own_cpu + rules_cpu));
        let busy = total(|it| it.busy.as_secs_f64()) / count;
        self.load.add(Sample {
            load: ((own_cpu + rules_cpu) / cores).max(busy).max(waited) / elapsed,
            latency: lateness
                .max(commit)
                .max(total(|it| it.latency.as_secs_f64()) / choices.max(1.0)),
            battles: battles as f64,
            choices,
            rules_cpu,
            cores: cores.min(count),
            is_scripted,
        });
    }

    /// `stalls` is the number of times that this node could not run a battle's rules.
    fn limit_battles(&mut self, stalls: u64) {
        let me = self.cluster.node();
        let read = self.cluster.read(|machine, _| {
            (machine.battle_limit(me), machine.battles_at(me) as u32, machine.is_busy())
        });
        let ((committed, battles, is_busy), is_space_low) =
            (read.value, self.cluster.is_space_low());
        if is_busy && !is_space_low {
            log_limited!(warn, ""; load = self.load.ratio, "the cluster is busy, so new battles wait");
        }
        if stalls > self.stalls.0 {
            self.stalls = (stalls, Instant::now() + STALL_MEMORY);
        }
        // A process seldom returns memory, so a battle that ends makes room for another whatever is measured.
        self.memory_limit.take_if(|(_, until)| *until <= Instant::now());
        if serverv2_rules::budget::is_memory_scarce() {
            let limit = self.memory_limit.map_or_else(|| battles.max(1), |(limit, _)| limit);
            self.memory_limit = Some((limit, Instant::now() + STALL_MEMORY));
        }
        let limits = [self.load.next_limit(committed), self.memory_limit.map(|(limit, _)| limit)];
        let limit = match limits.into_iter().flatten().min() {
            _ if is_space_low => Some(0),
            _ if shares::VIEWS.is_exceeded() => {
                log_limited!(warn, ""; bytes = shares::VIEWS.bytes(), "the memory for views is used up; taking no further battles");
                // It does not rise with the battles that the reserve for direct starts has admitted.
                Some(battles.min(committed.unwrap_or(u32::MAX)).max(1))
            }
            _ if serverv2_rules::budget::shortage().is_some() => Some(battles),
            _ if !self.is_enabled => None,
            limit if Instant::now() < self.stalls.1 => {
                Some(limit.unwrap_or(u32::MAX).min(battles + STALLED_CAPACITY))
            }
            limit => limit,
        };
        if limit != committed {
            self.propose(LimitBattles { limit }.into());
        }
    }

    /// Moves of the built-in game need no pacing: at such a load, they arrive faster than entries are written.
    fn pace_entries(&mut self, balance: &Balance) {
        let (live, reports) = (self.cluster.other_live_nodes(), balance.conditions());
        self.peer_loads.update(&live, |id| reports.get(&id).map(|it| it.condition.load / 100.0));
        let interval =
            self.load.last.is_scripted.then(|| self.peer_loads.entry_interval(&self.load));
        self.cluster.set_entry_interval(interval.unwrap_or_default());
    }

    fn hand_over(&mut self, balance: &Balance) {
        let (me, reports) = (self.cluster.node(), balance.conditions());
        let is_leader = self.cluster.status().is_leader;
        let read = self.cluster.read(|machine, _| {
            let healthy = (reports.iter())
                .filter(|(id, it)| **id != me && it.condition.health == Health::Healthy);
            let peers = healthy.map(|(&id, it)| Peer {
                id,
                load: it.condition.load / 100.0,
                has_room: (machine.battle_limit(id))
                    .is_none_or(|it| it > machine.battles_at(id) as u32 + STALLED_CAPACITY),
            });
            let is_suspended = |id: &_| machine.room(*id).is_some_and(|it| it.is_suspended());
            self.handover.decide(&Situation {
                me,
                own: &self.load,
                is_leader,
                peers: &peers.collect::<Vec<_>>(),
                owned: &|id| machine.battles_owned_by(id).count(),
                rebuilding: &|id| machine.battles_owned_by(id).filter(is_suspended).count(),
            })
        });
        if let Some(it) = read.value.battles {
            log_limited!(info, ""; to = %it.to, count = it.count, load = self.load.ratio, "moving battles to a node with less load");
            self.propose(it.into());
        }
        if read.value.transfers_leadership && Instant::now() >= self.next_transfer {
            self.next_transfer = Instant::now() + TRANSFER_INTERVAL;
            let cluster = self.cluster.clone();
            tokio::spawn(async move { cluster.transfer_leadership(TRANSFER_TIMEOUT).await });
        }
    }

    /// Proposes a command without waiting. After a failure, the next sample decides again.
    fn propose(&self, command: Command) {
        let cluster = self.cluster.clone();
        tokio::spawn(async move {
            if let Err(error) = cluster.submit(cluster.next_request(), command, None).await {
                debug!(%error, "failed to commit a response to the load");
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_paced_only_while_all_nodes_are_busy() {
        let mut peers = PeerLoads::default();
        let mut interval_ms = |load: f64, live: &[NodeId], reply: Option<f64>| {
            let mut own = Load::default();
            (own.ratio, own.latency) = (load, 0.4);
            peers.update(live, |_| reply);
            peers.entry_interval(&own).as_millis()
        };
        let other = [NodeId(2)];
        assert_eq!(interval_ms(1.0, &other, None), 0, "the other node has never replied");
        assert_eq!(interval_ms(0.7, &other, Some(1.0)), 0);
        assert_eq!(interval_ms(1.0, &other, Some(0.9)), 100);
        assert_eq!(interval_ms(1.0, &other, None), 100, "it was busy at its last reply");
        assert_eq!(interval_ms(1.0, &other, Some(0.5)), 0);
        assert_eq!(interval_ms(1.0, &other, None), 0, "it had capacity at its last reply");
        assert_eq!(interval_ms(1.0, &[], None), 100, "it is no longer live");
    }
}
