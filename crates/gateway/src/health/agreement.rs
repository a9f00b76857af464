//! Compares the nodes' settings, and decides which nodes serve players if their token secrets conflict.
//!
//! Two nodes *conflict* if either rejects the other's tokens, which no step of a rotation causes. The nodes are ranked
//! by their number of conflicts, and then by how long they have served. A node is *excluded* if it conflicts with one
//! before it that is not. The first is therefore never excluded.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serverv2_config::{GuestAuth, Secret, Settings};
use serverv2_machine::NodeId;
use serverv2_stores::credentials::CodeKey;

use crate::health::guests::PerGuestKind;

/// The keyed fingerprints of a node's settings, and its standing among the other nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct NodeSetup {
    settings: BTreeMap<String, u64>,
    signs_with: u64,
    also_accepts: Vec<u64>,
    rejects_guests: PerGuestKind<bool>,
    pub(super) has_guests: PerGuestKind<bool>,
    pub(super) is_excluded: bool,
    /// Wall time from which the node has served. `None` from an exclusion until it serves beside another node.
    serving_since_ms: Option<u64>,
}

/// The setups of this node and of the live nodes that have reported theirs.
pub(super) type Setups<'a> = BTreeMap<NodeId, &'a NodeSetup>;

impl NodeSetup {
    /// Computes the fingerprints. Without the cluster secret, they do not help to guess a value.
    pub(super) fn new(settings: &Settings, signing: &Secret, now_ms: u64) -> Self {
        let key = CodeKey::new(&settings.cluster_secret.clone().unwrap_or_else(|| Secret::new("")));
        let of_token_secret = |secret: &Secret| key.fingerprint("JWT_SECRET", secret);
        let shared = settings.shared();
        Self {
            settings: shared.map(|(name, it)| (name.into(), key.fingerprint(name, &it))).collect(),
            signs_with: of_token_secret(signing),
            also_accepts: settings.auth.verification_secrets().map(of_token_secret).collect(),
            rejects_guests: [
                settings.auth.guests.needs_tokens(),
                settings.auth.guests == GuestAuth::Off,
            ],
            has_guests: [false; 2],
            is_excluded: false,
            serving_since_ms: Some(now_ms),
        }
    }

    /// Records the result of [`excluded_by`].
    pub(super) fn set_excluded(&mut self, is_excluded: bool, has_peers: bool, now_ms: u64) {
        self.is_excluded = is_excluded;
        if is_excluded {
            self.serving_since_ms = None;
        } else if has_peers {
            self.serving_since_ms.get_or_insert(now_ms);
        }
    }

    /// Returns whether this node accepts every token that another one does.
    pub(super) fn accepts_tokens_of(&self, other: &Self) -> bool {
        let accepts =
            |secret: &u64| *secret == self.signs_with || self.also_accepts.contains(secret);
        accepts(&other.signs_with) && other.also_accepts.iter().all(accepts)
    }

    fn conflicts_with(&self, other: &Self) -> bool {
        self.signs_with != other.signs_with
            && !(self.also_accepts.contains(&other.signs_with)
                && other.also_accepts.contains(&self.signs_with))
    }
}

/// Returns the nodes, starting with the one that disagrees with the fewest and has served the longest.
fn ranked(all: &Setups<'_>, disagree: impl Fn(&NodeSetup, &NodeSetup) -> bool) -> Vec<NodeId> {
    let mut nodes: Vec<NodeId> = all.keys().copied().collect();
    nodes.sort_by_cached_key(|node| {
        let count = all.values().filter(|other| disagree(all[node], other)).count();
        (count, all[node].serving_since_ms.unwrap_or(u64::MAX))
    });
    nodes
}

/// Returns a node in whose favour this one must not serve players.
pub(super) fn excluded_by(all: &Setups<'_>, own: NodeId) -> Option<NodeId> {
    let mut serving: Vec<NodeId> = Vec::new();
    for node in ranked(all, NodeSetup::conflicts_with).into_iter().take_while(|it| *it != own) {
        if !serving.iter().any(|other| all[other].conflicts_with(all[&node])) {
            serving.push(node);
        }
    }
    // A node that reaches other peers than this one may rank differently. Both must not yield.
    serving.into_iter().find(|it| all[it].conflicts_with(all[&own]) && !all[it].is_excluded)
}

/// Returns a serving node whose guests this one would reject, while most nodes accept them. A tie changes nothing, so
/// that the death of one node neither begins nor ends an exclusion.
pub(super) fn rejects_guests_of(all: &Setups<'_>, own: NodeId) -> Option<NodeId> {
    let own = all[&own];
    (0..2).filter(|kind| own.rejects_guests[*kind]).find_map(|kind| {
        let accepting = all.iter().filter(|(_, it)| !it.rejects_guests[kind]);
        let is_usual = 2 * accepting.clone().count() + usize::from(own.is_excluded) > all.len();
        let mut serving = accepting.filter(|(_, it)| is_usual && !it.is_excluded);
        serving.find(|(_, it)| it.has_guests[kind] || own.is_excluded).map(|(node, _)| *node)
    })
}

/// Returns the settings in which a node differs from most, each with a node that has the usual value. A setting that a
/// node's version does not compare is no difference.
pub(super) fn differences(all: &Setups<'_>, node: NodeId) -> BTreeMap<String, NodeId> {
    let differing = all[&node].settings.iter().filter_map(|(name, own)| {
        let differs = |setup: &NodeSetup| setup.settings.get(name).is_some_and(|it| it != own);
        all.values().find(|it| differs(it))?;
        let ranked = ranked(all, |a, b| a.settings.get(name) != b.settings.get(name));
        let usual = ranked.into_iter().find(|it| all[it].settings.contains_key(name))?;
        differs(all[&usual]).then(|| (name.clone(), usual))
    });
    differing.collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Creates nodes in the order of their starts. A node signs with its first letter, and accepts all of its letters.
    fn nodes(secrets: &str) -> Vec<NodeSetup> {
        let node = |(letters, start): (&str, u64)| NodeSetup {
            signs_with: letters.as_bytes()[0].into(),
            also_accepts: letters.bytes().map(u64::from).collect(),
            serving_since_ms: Some(start),
            ..NodeSetup::default()
        };
        secrets.split(' ').zip(0..).map(node).collect()
    }

    /// Lets the nodes decide in turn, and returns the excluded ones. Each bit of `hidden` hides one node from another.
    fn excluded(nodes: &mut [NodeSetup], hidden: u64) -> Vec<usize> {
        for turn in 0..4 * nodes.len() {
            let own = turn % nodes.len();
            let seen =
                (0..nodes.len()).filter(|at| *at == own || (hidden >> (8 * own + at)) & 1 == 0);
            let all: Setups<'_> = seen.map(|at| (NodeId(at as u64), &nodes[at])).collect();
            let (by, has_peers) = (excluded_by(&all, NodeId(own as u64)), all.len() > 1);
            nodes[own].set_excluded(by.is_some(), has_peers, 100 + turn as u64);
        }
        (0..nodes.len()).filter(|at| nodes[*at].is_excluded).collect()
    }

    #[test]
    fn only_the_smaller_or_newer_side_of_a_conflict_is_excluded() {
        for (secrets, expected) in [
            // The three steps of a rotation.
            ("a a ab", &[][..]),
            ("ab ab ba", &[]),
            ("ba b b", &[]),
            ("x a a", &[0]),
            ("a x", &[1]),
            ("a x y", &[1, 2]),
            ("ab ab xa", &[2]),
            ("a ab ba", &[2]),
        ] {
            assert_eq!(excluded(&mut nodes(secrets), 0), expected, "{secrets}");
        }
    }

    #[test]
    fn excluded_node_does_not_win_a_tie_when_the_others_restart() {
        let mut nodes = nodes("x a a");
        assert_eq!(excluded(&mut nodes, 0), [0]);
        assert!(excluded(&mut nodes[..1], 0).is_empty());
        nodes[1].serving_since_ms = Some(1_000);
        assert_eq!(excluded(&mut nodes[..2], 0), [0]);
    }

    #[test]
    fn death_of_a_node_neither_begins_nor_ends_an_exclusion_for_guests() {
        // `o` is open, `g` also has a guest, `t` needs tokens, and `x` is also excluded. The first node decides.
        let node = |letter| NodeSetup {
            rejects_guests: ["tx".contains(letter), false],
            has_guests: [letter == 'g'; 2],
            is_excluded: letter == 'x',
            ..NodeSetup::default()
        };
        let is_excluded = |letters: &str| {
            let nodes: Vec<_> = letters.chars().map(node).collect();
            rejects_guests_of(&(0..).map(NodeId).zip(&nodes).collect(), NodeId(0)).is_some()
        };
        assert_eq!(["tgo", "xo", "xoo"].map(is_excluded), [true; 3]);
        assert_eq!(["too", "ttg", "tg", "xtg", "x"].map(is_excluded), [false; 5]);
    }

    proptest! {
        #[test]
        fn some_node_serves_whatever_each_can_see(secrets in "[a-c]{1,2}( [a-c]{1,2}){0,6}", hidden: u64) {
            let mut nodes = nodes(&secrets);
            prop_assert!(excluded(&mut nodes, hidden).len() < nodes.len());
        }
    }
}
