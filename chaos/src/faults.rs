//! The table of all injectable faults.
//!
//! To add a fault, add a line to the table. If no existing function implements it, add one to the submodule for the
//! affected component.

mod aim;
mod clock;
mod corruption;
mod disk;
mod injection;
mod membership;
mod network;
mod owner;
pub(crate) mod plan;
mod process;
mod redis;

use self::disk::PowerCutScope;
pub(crate) use self::injection::inject;
use self::injection::{FaultTarget, Injection};
use self::network::LinkSelector;
use crate::cluster::NetworkMode;
use crate::cluster::disk::DiskCondition;
use crate::error::HarnessError;
use crate::record::FaultOutcome;

/// Group of mutually exclusive faults. Faults in different lanes may overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    /// Processes and their disks.
    Nodes,
    /// The network between nodes.
    Network,
    Redis,
}

impl Lane {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Nodes => "nodes",
            Self::Network => "network",
            Self::Redis => "redis",
        }
    }
}

/// A requirement that a fault has of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Requirement {
    /// At least three nodes.
    Peers,
    Redis,
    /// Simulated disks that can fail and lose unsynced writes.
    Disks,
    /// Adjustable clocks.
    Clocks,
    /// Direct control over processes, links and directories, which containers do not allow.
    Processes,
    /// Links that can be delayed.
    Delays,
    /// Packet-level links. Proxies cannot drop packets.
    Packets,
    /// Links that know which end has opened a connection.
    Proxies,
    Containers,
    /// Scripted games. A run without them has the fault only on request.
    Games,
}

impl Requirement {
    fn is_met(self, mode: NetworkMode, nodes: usize, redis: bool, disks: bool) -> bool {
        match self {
            Self::Peers => nodes >= 3,
            Self::Redis => redis,
            // Both need the same C compiler.
            Self::Disks | Self::Clocks => disks && mode != NetworkMode::Compose,
            Self::Processes | Self::Games => mode != NetworkMode::Compose,
            Self::Delays => mode.can_delay(),
            Self::Packets => mode == NetworkMode::Netns,
            Self::Proxies => mode == NetworkMode::Proxy,
            Self::Containers => mode == NetworkMode::Compose,
        }
    }
}

/// Effect of a fault on its targets. Checks use it to excuse expected behaviour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultEffect {
    /// The node cannot respond.
    Unresponsive,
    /// The node is partitioned from its peers or the leader, or replication is so slow that it lags by seconds.
    Partition,
    /// The node's disk fails, so the node exits.
    DiskFailure,
    /// A file is corrupted, so the node may refuse to start.
    Corruption,
    /// The node's unsynced writes are lost.
    PowerCut,
    /// The node's timestamps are wrong.
    WrongTimestamps,
    /// The node's wall clock jumps.
    ClockJump,
    /// The node's reads from disk are slow.
    SlowReads,
    /// The node's rules processes hardly run.
    SlowRules,
    /// Redis loses its data.
    RedisDataLoss,
}

macro_rules! faults {
    ($(
        $kind:ident $name:literal $lane:ident [$($need:ident)*] [$($effect:ident)*]
            $file:ident::$function:ident($($argument:expr),*) $description:literal;
    )*) => {
        /// A kind of fault.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub(crate) enum Kind { $(#[doc = $description] $kind,)* }

        impl Kind {
            /// All kinds of fault.
            pub(crate) const ALL: &[Self] = &[$(Self::$kind,)*];

            /// Returns the name used in plans, options and reports.
            pub(crate) const fn name(self) -> &'static str {
                match self { $(Self::$kind => $name,)* }
            }

            /// Returns a human-readable description.
            pub(crate) fn description(self) -> &'static str {
                match self { $(Self::$kind => $description,)* }
            }

            pub(crate) fn lane(self) -> Lane {
                match self { $(Self::$kind => Lane::$lane,)* }
            }

            fn needs(self) -> &'static [Requirement] {
                match self { $(Self::$kind => &[$(Requirement::$need),*],)* }
            }

            pub(crate) fn effects(self) -> &'static [FaultEffect] {
                match self { $(Self::$kind => &[$(FaultEffect::$effect),*],)* }
            }
        }

        /// Runs the function that the table lists for the fault.
        async fn act(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
            match injection.kind { $(Kind::$kind => $file::$function(injection, $($argument),*).await,)* }
        }
    };
}

// Columns: variant, name, lane, requirements, effects, implementation and description. The plan for a seed depends on
// the order of the rows.
faults! {
    KillLeader "kill-leader" Nodes [Peers] [Unresponsive] process::kill(FaultTarget::Leader)
        "kill -9 of the leader, restarted after a delay";
    KillAny "kill-any" Nodes [] [Unresponsive] process::kill(FaultTarget::Any)
        "kill -9 of a random node, restarted after a delay";
    KillAll "kill-all" Nodes [] [Unresponsive] process::kill_all()
        "kill -9 of all nodes at once, restarted together";
    Rolling "rolling-restart" Nodes [] [] process::rolling()
        "SIGTERM and restart of each node in turn";
    PauseHalf "pause-leader-half" Nodes [Peers] [Unresponsive] process::pause_leader(0.5)
        "the leader is paused for half an election timeout";
    PauseDouble "pause-leader-double" Nodes [Peers] [Unresponsive] process::pause_leader(2.0)
        "the leader is paused for two election timeouts";
    PauseTen "pause-leader-ten" Nodes [Peers] [Unresponsive] process::pause_leader(10.0)
        "the leader is paused for ten election timeouts";
    PauseAny "pause-any" Nodes [] [Unresponsive] process::pause_any()
        "a random node is paused";
    LeaderInMinority "leader-in-minority" Network [Peers Processes] [Partition] network::degrade(LinkSelector::OfLeader, network::BLOCKED)
        "the leader is partitioned from its peers";
    LeaderInMajority "leader-in-majority" Network [Peers Processes] [Partition] network::degrade(LinkSelector::OfFollower, network::BLOCKED)
        "a follower is partitioned from its peers";
    Isolate "isolate" Network [Peers Processes] [Partition] network::degrade(LinkSelector::OfAnyAndRedis, network::BLOCKED)
        "a node is partitioned from its peers and from Redis";
    OneWayIn "one-way-in" Network [Peers Processes] [Partition] network::degrade(LinkSelector::ToLeader, network::BLOCKED)
        "the leader can send to its peers but not receive from them";
    OneWayOut "one-way-out" Network [Peers Processes] [Partition] network::degrade(LinkSelector::FromLeader, network::BLOCKED)
        "the leader can receive from its peers but not send to them";
    Bridge "bridge" Network [Peers Processes] [Partition] network::degrade(LinkSelector::BetweenTwo, network::BLOCKED)
        "the leader and one follower can reach only the third node";
    Flapping "flapping" Network [Peers Processes] [] network::flapping()
        "the leader's links are blocked and healed every 200 ms";
    SlowLink "slow-link" Network [Peers Delays] [] network::degrade(LinkSelector::OfLeader, network::DELAYED)
        "the leader's links have 50 ms of latency and up to 50 ms of jitter";
    ThrottledLink "narrow-link" Network [Peers Processes] [Partition] network::degrade(LinkSelector::OfFollower, network::THROTTLED)
        "a follower's links are limited to 64 kbit/s";
    ReplaceNode "membership" Nodes [Peers Processes] [Unresponsive] membership::replace_node()
        "a follower is removed and wiped, then added as a new learner and promoted";
    Transfer "leader-transfer" Nodes [Peers Processes] [] membership::transfer()
        "leadership is transferred to a follower";
    Disconnect "disconnect" Network [Peers Containers] [Unresponsive] network::disconnect()
        "a container is disconnected from its network";
    Loss "loss" Network [Peers Packets] [] network::degrade(LinkSelector::OfLeader, network::LOSSY)
        "the leader's links drop 20% of packets";
    SlowSync "slow-fsync" Nodes [Disks] [Unresponsive] disk::slow()
        "each fsync on the leader takes 200 ms longer";
    SyncError "fsync-error" Nodes [Disks] [Unresponsive DiskFailure] disk::fail(FaultTarget::Leader, DiskCondition::Broken)
        "every fsync on the leader fails; then its power is cut";
    DiskFull "disk-full" Nodes [Disks] [Unresponsive DiskFailure] disk::fail(FaultTarget::Any, DiskCondition::Full)
        "a node's disk is full; then its power is cut";
    PowerOne "power-cut-one" Nodes [Disks] [Unresponsive PowerCut] disk::power_cut(PowerCutScope::One)
        "a node loses power and its unsynced writes";
    PowerTwo "power-cut-two" Nodes [Disks Peers] [Unresponsive PowerCut] disk::power_cut(PowerCutScope::Two)
        "two nodes, including the leader, lose power";
    PowerAll "power-cut-all" Nodes [Disks] [Unresponsive PowerCut] disk::power_cut(PowerCutScope::All)
        "all nodes lose power at once";
    PowerSlow "power-cut-slow" Nodes [Disks] [Unresponsive PowerCut] disk::power_cut(PowerCutScope::AllWhileSlow)
        "all disks are slow, then all nodes lose power at once";
    Torn "torn-record" Nodes [Disks] [Unresponsive] corruption::torn()
        "a node loses power during a write, leaving a prefix of it on disk";
    BitFlip "bit-flip" Nodes [Peers Processes] [Unresponsive Corruption] corruption::bit_flip()
        "one bit is flipped in a killed node's files before it restarts";
    ClockBack "clock-back" Nodes [Clocks] [WrongTimestamps ClockJump] clock::jump(-120)
        "a node's clock is set back by 120 s, then corrected";
    ClockAhead "clock-ahead" Nodes [Clocks] [WrongTimestamps ClockJump] clock::jump(120)
        "a node's clock is set ahead by 120 s, then corrected";
    ClockFast "clock-fast" Nodes [Clocks] [WrongTimestamps] clock::fast()
        "all of a node's clocks run at 1.5 times normal speed";
    RedisKill "redis-kill" Redis [Redis] [RedisDataLoss] redis::kill()
        "Redis is killed and restarts empty";
    RedisFlush "redis-flush" Redis [Redis] [RedisDataLoss] redis::flush()
        "FLUSHALL";
    RedisPause "redis-pause" Redis [Redis] [] redis::pause()
        "Redis accepts connections but does not respond";
    RedisCut "redis-cut" Redis [Redis Processes] [] redis::partition()
        "one node is partitioned from Redis";
    RedisFull "redis-maxmemory" Redis [Redis Processes] [] redis::full()
        "Redis is out of memory and rejects all writes";
    SlowRead "slow-read" Nodes [Disks Peers] [Unresponsive SlowReads] disk::slow_reads()
        "each read from the leader's disk takes 450 ms longer";
    KillRunners "kill-runners" Nodes [Games] [] process::kill_runners()
        "kill -9 of the processes that run scripted rules, on all nodes";
    DyingRunners "dying-runners" Nodes [Games] [SlowRules] owner::dying_runners()
        "the rules processes of a battle's owner are killed as soon as they start";
    SlowNode "slow-node" Nodes [Games] [] owner::slow()
        "a battle's owner runs for only 30 ms in every 120 ms";
    BrokenRelay "broken-relay" Network [Peers Games] [] network::break_relay()
        "the followers can reach only the leader";
    OldOwner "old-owner" Nodes [Peers Games] [Unresponsive] owner::pause_until_replaced()
        "a battle's owner is paused until its battles have moved";
    NoCallsOut "no-calls-out" Network [Peers Proxies] [Partition] network::degrade(LinkSelector::FromFollower, network::NO_CALLS)
        "a follower answers its peers, but cannot call them";
    Drain "drain" Nodes [Peers Processes] [] process::drain()
        "SIGTERM of a random node, restarted after a delay";
    LostMajority "lost-majority" Nodes [Peers Processes] [Unresponsive] process::kill_others()
        "kill -9 of all nodes but one, restarted together";
    SlowRunners "slow-runners" Nodes [Games] [SlowRules] owner::slow_runners()
        "the rules processes of a battle's owner run for only 15 ms in every 750 ms";
    SlowDrain "slow-drain" Nodes [Peers Games] [SlowRules] owner::drain_while_slow()
        "a battle's owner gets SIGTERM while its rules processes are that slow";
    FailedTransfer "failed-transfer" Network [Peers Proxies] [Partition] network::fail_transfer()
        "the leader transfers its leadership while no follower can call its peers";
}

impl Kind {
    /// Returns the faults of a run that names none.
    pub(crate) fn by_default(has_games: bool, tight_clocks: bool) -> Vec<Self> {
        if tight_clocks {
            return Self::aimed(has_games);
        }
        Self::ALL
            .iter()
            .copied()
            .filter(|it| has_games || !it.needs().contains(&Requirement::Games))
            .collect()
    }

    /// Returns the faults that put a single seat or battle in trouble.
    fn aimed(has_games: bool) -> Vec<Self> {
        let mut kinds = vec![
            Self::KillAny,
            Self::PauseAny,
            Self::Drain,
            Self::LostMajority,
            Self::Isolate,
            Self::NoCallsOut,
            Self::LeaderInMinority,
        ];
        if has_games {
            kinds.extend([
                Self::SlowRunners,
                Self::SlowDrain,
                Self::DyingRunners,
                Self::BrokenRelay,
            ]);
        }
        kinds
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.name() == name)
    }

    /// Whether such a cluster supports the fault. Unsupported faults are left out of the plan.
    pub(crate) fn is_supported(
        self,
        mode: NetworkMode,
        nodes: usize,
        redis: bool,
        disks: bool,
    ) -> bool {
        self.needs().iter().all(|need| need.is_met(mode, nodes, redis, disks))
    }

    /// Whether the fault needs simulated disks.
    pub(crate) fn needs_disks(self) -> bool {
        self.needs().contains(&Requirement::Disks)
    }

    /// Whether the fault needs adjustable clocks.
    pub(crate) fn needs_clocks(self) -> bool {
        self.needs().contains(&Requirement::Clocks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_names_are_unique() {
        for kind in Kind::ALL {
            assert_eq!(Kind::from_name(kind.name()), Some(*kind), "{}", kind.name());
        }
    }

    #[test]
    fn single_node_without_redis_supports_only_process_faults() {
        let is_supported = |kind: &&Kind| kind.is_supported(NetworkMode::Proxy, 1, false, false);
        let supported: Vec<_> = Kind::ALL.iter().filter(is_supported).collect();
        assert_eq!(
            supported,
            [
                &Kind::KillAny,
                &Kind::KillAll,
                &Kind::Rolling,
                &Kind::PauseAny,
                &Kind::KillRunners,
                &Kind::DyingRunners,
                &Kind::SlowNode,
                &Kind::SlowRunners
            ]
        );
    }

    #[test]
    fn each_mode_supports_the_expected_faults() {
        let unsupported = |mode: NetworkMode| -> Vec<&str> {
            let is_supported = |kind: &Kind| kind.is_supported(mode, 3, true, true);
            Kind::ALL.iter().filter(|kind| !is_supported(kind)).map(|kind| kind.name()).collect()
        };
        assert_eq!(unsupported(NetworkMode::Proxy), ["disconnect", "loss"]);
        let in_containers =
            Kind::ALL.iter().filter(|kind| kind.is_supported(NetworkMode::Compose, 3, true, true));
        assert_eq!(
            in_containers.map(|kind| kind.name()).collect::<Vec<_>>().join(" "),
            "kill-leader kill-any kill-all rolling-restart pause-leader-half pause-leader-double pause-leader-ten \
             pause-any disconnect redis-kill redis-flush redis-pause"
        );
    }
}
