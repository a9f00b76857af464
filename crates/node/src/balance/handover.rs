//! Decides, from one sample per second, whether this node gives battles or the leadership to another.

use std::collections::BTreeSet;

use serverv2_machine::{MoveBattles, NodeId};

use super::load::Load;

/// The difference between two nodes' loads from which battles move, and the samples in a row that must show it.
pub(super) const IMBALANCE: f64 = 0.3;
const IMBALANCE_SAMPLES: u32 = 5;
/// The load at which a node is saturated.
const SATURATED: f64 = 0.9;
/// The latency from which a saturated node counts as slow, and hands over at a smaller difference, in seconds.
const SLOW_LATENCY: f64 = 0.8;
/// Maximum number of battles that wait for their rebuild on the new owners.
const MOVES_MAX: f64 = 8.0;
/// The share of its battles that a leader cannot run because it replicates to one other node, and to all together.
const REPLICATION_SHARE: f64 = 0.025;
const REPLICATION_SHARE_MAX: f64 = 0.5;

/// Another node that is healthy.
pub(super) struct Peer {
    pub(super) id: NodeId,
    pub(super) load: f64,
    /// Whether its battle limit is well above its number of battles.
    pub(super) has_room: bool,
}

/// What this node knows in one sample. The counts take time, so they are only read when needed.
pub(super) struct Situation<'a> {
    pub(super) me: NodeId,
    pub(super) own: &'a Load,
    pub(super) is_leader: bool,
    pub(super) peers: &'a [Peer],
    /// The number of battles that a node owns, and of those that wait for their rebuild.
    pub(super) owned: &'a dyn Fn(NodeId) -> usize,
    pub(super) rebuilding: &'a dyn Fn(NodeId) -> usize,
}

#[derive(Default)]
pub(super) struct Decision {
    pub(super) battles: Option<MoveBattles>,
    pub(super) transfers_leadership: bool,
}

#[derive(Default)]
pub(super) struct Handover {
    /// The samples in a row with a reason to move battles, and with a difference of loads as that reason.
    samples: u32,
    imbalanced_samples: u32,
    /// The nodes that were given battles in those samples. A rebuild raises its node's load, so the next sample often
    /// picks another. Their rebuilds count together, or each would get battles before this node's load could fall.
    receivers: BTreeSet<NodeId>,
}

impl Handover {
    pub(super) fn decide(&mut self, now: &Situation<'_>) -> Decision {
        let idler = now.idler_peer();
        let surplus = if idler.is_none() { now.leaders_surplus() } else { None };
        self.imbalanced_samples = idler.map_or(0, |_| self.imbalanced_samples.saturating_add(1));
        if idler.is_none() && surplus.is_none() {
            *self = Self::default();
            return Decision::default();
        }
        self.samples = self.samples.saturating_add(1);
        let is_imbalanced = self.imbalanced_samples >= IMBALANCE_SAMPLES;
        let wanted = match idler {
            Some(peer) => is_imbalanced.then(|| (peer.id, now.excess_over(peer))),
            None => surplus.filter(|_| self.samples >= IMBALANCE_SAMPLES),
        };
        let battles = wanted.and_then(|(to, count)| {
            self.receivers.insert(to);
            let rebuilding: usize = self.receivers.iter().map(|id| (now.rebuilding)(*id)).sum();
            let count = (count.min(MOVES_MAX) - rebuilding as f64) as u8;
            (count > 0).then_some(MoveBattles { to, count })
        });
        Decision { battles, transfers_leadership: is_imbalanced && now.is_only_slow_leader() }
    }
}

impl Situation<'_> {
    fn is_slow(&self) -> bool {
        self.own.ratio >= SATURATED && self.own.latency >= SLOW_LATENCY
    }

    /// A node that takes few battles although it has little load is in other trouble.
    fn candidates(&self) -> impl Iterator<Item = &Peer> {
        self.peers.iter().filter(|it| it.load > IMBALANCE || it.has_room)
    }

    /// Returns the node with the least load, if that is clearly less than this node's.
    fn idler_peer(&self) -> Option<&Peer> {
        let least = if self.is_slow() { IMBALANCE * 0.6 } else { IMBALANCE };
        let idlest = self.candidates().min_by(|a, b| a.load.total_cmp(&b.load));
        idlest.filter(|it| self.own.ratio - it.load >= least)
    }

    /// Returns how many battles should move to that node now. Loads lag, so each sample moves only a part of the excess.
    fn excess_over(&self, peer: &Peer) -> f64 {
        let [owned, theirs] = [self.me, peer.id].map(|it| (self.owned)(it) as f64);
        let own = self.own.ratio;
        let excess = (owned * (own - peer.load).max(IMBALANCE) / own / 2.0).floor();
        // A single battle may be slow on any node, so it moves only to one that runs more with less load.
        let least = if self.is_slow() && owned.max(theirs) > 1.0 { owned.min(1.0) } else { 0.0 };
        (excess / 4.0).ceil().max(least)
    }

    /// Returns the node with the fewest battles and how many it should get now, if this is a slow leader with more than
    /// its share. While all nodes are saturated, their loads do not show that the leader's queue grows fastest.
    fn leaders_surplus(&self) -> Option<(NodeId, f64)> {
        if !(self.is_leader && self.is_slow()) {
            return None;
        }
        let counts: Vec<_> = self.candidates().map(|it| ((self.owned)(it.id), it.id)).collect();
        let (others, owned) = (counts.len() as f64, (self.owned)(self.me) as f64);
        let mean = (owned + counts.iter().map(|it| it.0 as f64).sum::<f64>()) / (others + 1.0);
        let share = 1.0 - (others * REPLICATION_SHARE).min(REPLICATION_SHARE_MAX);
        let surplus = owned - (mean * share).ceil();
        let (_, to) = counts.into_iter().min().filter(|_| surplus > 0.0)?;
        Some((to, (surplus / 4.0).ceil()))
    }

    /// A leader has more load than the others anyway, and so would the next one.
    fn is_only_slow_leader(&self) -> bool {
        let below = if self.is_slow() { SATURATED } else { IMBALANCE };
        self.is_leader
            && self.own.ratio >= SATURATED
            && self.own.latency >= SLOW_LATENCY / 4.0
            && self.peers.iter().all(|it| it.load < below)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Node 0 is saturated. Each list has one value per node.
    struct Nodes {
        latency: f64,
        is_leader: bool,
        loads: Vec<f64>,
        owned: Vec<usize>,
        rebuilding: Vec<usize>,
        handover: Handover,
    }

    impl Nodes {
        /// Slow, and one sample before its first move.
        fn new(owned: &[usize], others_load: f64, is_leader: bool) -> Self {
            let mut this = Self {
                latency: 1.0,
                is_leader,
                loads: vec![others_load; owned.len()],
                owned: owned.into(),
                rebuilding: vec![0; owned.len()],
                handover: Handover::default(),
            };
            assert!((1..IMBALANCE_SAMPLES).all(|_| this.sample().battles.is_none()));
            this
        }

        fn sample(&mut self) -> Decision {
            let mut own = Load::default();
            (own.ratio, own.latency) = (0.95, self.latency);
            let peer = |at| Peer { id: NodeId(at as u64), load: self.loads[at], has_room: true };
            let decision = self.handover.decide(&Situation {
                me: NodeId(0),
                own: &own,
                is_leader: self.is_leader,
                peers: &(1..self.loads.len()).map(peer).collect::<Vec<_>>(),
                owned: &|id| self.owned[id.0 as usize],
                rebuilding: &|id| self.rebuilding[id.0 as usize],
            });
            if let Some(MoveBattles { to, count }) = decision.battles {
                self.owned[0] -= usize::from(count);
                self.owned[to.0 as usize] += usize::from(count);
            }
            decision
        }

        fn moved(&mut self) -> u8 {
            self.sample().battles.map_or(0, |it| it.count)
        }
    }

    #[test]
    fn slow_node_hands_over_its_last_battles() {
        let moved = |owned: [usize; 2], latency| {
            Nodes { latency, ..Nodes::new(&owned, 0.45, false) }.moved()
        };
        let counts = [[100, 50], [2, 3], [1, 3], [1, 0], [0, 3]];
        assert_eq!(counts.map(|it| moved(it, 1.0)), [7, 1, 1, 0, 0]);
        assert_eq!(counts.map(|it| moved(it, 0.0)), [7, 0, 0, 0, 0]);
    }

    #[test]
    fn rebuild_on_one_node_holds_back_a_move_to_the_next() {
        let mut nodes = Nodes::new(&[12; 3], 0.6, false);
        assert_eq!(nodes.moved(), 1);
        (nodes.loads[1], nodes.rebuilding[1]) = (1.0, 1);
        assert_eq!(nodes.moved(), 0);
        nodes.rebuilding[1] = 0;
        assert_eq!((nodes.moved(), nodes.owned), (1, vec![10, 13, 13]));
    }

    #[test]
    fn leader_of_a_saturated_cluster_keeps_its_share_and_the_leadership() {
        let settled = |owned: &[usize], is_leader| {
            let mut nodes = Nodes::new(owned, 0.89, is_leader);
            assert!((0..20).all(|_| !nodes.sample().transfers_leadership));
            nodes.owned
        };
        assert_eq!(settled(&[12; 9], true), [10, 13, 13, 12, 12, 12, 12, 12, 12]);
        assert_eq!(settled(&[12; 9], false), [12; 9]);
        assert_eq!(settled(&[12; 3], true), [12; 3]);
        assert_eq!(settled(&[1, 0, 0], true), [1, 0, 0]);
        assert_eq!(settled(&[12], true), [12]);
        assert!(Nodes::new(&[12; 3], 0.6, true).sample().transfers_leadership);
    }
}
