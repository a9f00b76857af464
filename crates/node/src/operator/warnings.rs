//! Warnings about nodes, which `cluster status`, the console and its history show as they are.
//!
//! To add one, write a function like [`disk`] and list it in [`node_warnings`].

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serverv2_gateway::health::CheckResult;
use serverv2_machine::NodeId;

use crate::app::App;

/// The state of a node whose disk is filling up.
pub(super) const SHORT_OF_SPACE: &str = "short of disk space";
const SET_UP_DIFFERENTLY: &str = "set up differently";

/// A problem of one node or between several, its effect and its remedy. Backticks in the texts mark code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeWarning {
    /// The node's id.
    pub node: u64,
    /// Further nodes, if it is not known which of them has the problem.
    #[serde(default)]
    pub others: Vec<u64>,
    /// A few words that complete "node 2 is".
    pub state: String,
    /// Whether somebody has to act now.
    pub is_urgent: bool,
    /// What was found, and what players notice.
    pub details: String,
    /// What to do.
    pub steps: Vec<String>,
}

impl NodeWarning {
    /// Returns the nodes that it is about.
    pub(super) fn nodes(&self) -> impl Iterator<Item = u64> {
        std::iter::once(self.node).chain(self.others.iter().copied())
    }

    /// Returns a sentence such as "Node 2 is short of disk space", without its full stop.
    pub fn headline(&self) -> String {
        format!("{} {}", subject(self.nodes()), self.state)
    }
}

/// Returns "Node 1 is" or "Nodes 1, 2 and 3 are".
fn subject(nodes: impl Iterator<Item = u64>) -> String {
    let mut nodes: Vec<String> = nodes.map(|node| node.to_string()).collect();
    let last = nodes.pop().unwrap_or_default();
    if nodes.is_empty() {
        format!("Node {last} is")
    } else {
        format!("Nodes {} and {last} are", nodes.join(", "))
    }
}

/// Returns the warnings about all members, the urgent ones first.
pub(crate) fn node_warnings(app: &App) -> Vec<NodeWarning> {
    let members = app.cluster.status().members;
    let mut results: BTreeMap<u64, CheckResult> =
        members.iter().filter_map(|node| Some((node.0, app.checks.result(*node)?))).collect();
    let mut warnings = Vec::from_iter(take_undecided(&mut results, members.len()));
    for (node, result) in &results {
        warnings.extend(settings(*node, result));
        warnings.extend(disk(*node, result));
    }
    warnings.sort_by_key(|warning| !warning.is_urgent);
    warnings
}

/// Replaces the differences in which no value has a majority of the members by one warning, which blames no node.
fn take_undecided(results: &mut BTreeMap<u64, CheckResult>, members: usize) -> Option<NodeWarning> {
    let lacks_majority = |name: &&String| {
        2 * results.values().filter(|it| !it.differences.contains_key(*name)).count() <= members
    };
    let differing = results.values().flat_map(|it| it.differences.keys());
    let names: BTreeSet<String> = differing.filter(lacks_majority).cloned().collect();
    if names.is_empty() {
        return None;
    }
    let mut excluded = Vec::new();
    for (node, result) in &mut *results {
        result.differences.retain(|name, _| !names.contains(name));
        if names.iter().any(|name| name.starts_with("JWT_SECRET") || name == "GUEST_AUTH")
            && std::mem::take(&mut result.is_excluded)
        {
            excluded.push(*node);
        }
    }
    let names = Vec::from_iter(names).join("`, `");
    let effect = if excluded.is_empty() {
        "The result of a request can depend on the node. If a rolling restart is changing these settings, complete it.".to_owned()
    } else {
        let refusing = subject(excluded.iter().copied());
        format!(
            "{refusing} refusing all players. If the right value is there, the other nodes reject existing players too."
        )
    };
    let mut steps = vec![
        "Run `serverv2 config print` on each of these nodes, which shows where each value comes from. Correct the \
         wrong ones, and restart their nodes."
            .to_owned(),
    ];
    if results.len() < members {
        steps.insert(
            0,
            "First start the nodes that are down: a majority shows the usual value.".to_owned(),
        );
    }
    let mut nodes = results.keys().copied();
    Some(NodeWarning {
        node: nodes.next()?,
        others: nodes.collect(),
        state: SET_UP_DIFFERENTLY.to_owned(),
        is_urgent: !excluded.is_empty(),
        details: format!(
            "They differ in `{names}`. No value has a majority of the {members} members, so it is not known which is right. {effect}"
        ),
        steps,
    })
}

fn disk(node: u64, result: &CheckResult) -> Option<NodeWarning> {
    let disk = result.disk.filter(|disk| disk.is_filling_up())?;
    let (free, needed) = (disk.free_bytes >> 20, disk.needed_bytes().div_ceil(1 << 20));
    let effect = if disk.is_low {
        format!("Until it has {needed} MiB, the cluster refuses")
    } else {
        format!("Below {needed} MiB, the cluster will refuse")
    };
    Some(NodeWarning {
        node,
        others: Vec::new(),
        state: SHORT_OF_SPACE.to_owned(),
        is_urgent: disk.is_low,
        details: format!(
            "It has {free} MiB free. {effect} new battles, accounts and uploads. Running battles continue, but a node exits when its disk is full."
        ),
        steps: vec![
            "Enlarge the disk of its data directory, or remove other files from that disk. No restart is needed. Do not \
             remove files from the data directory."
                .to_owned(),
            format!(
                "`DISK_RESERVE_BYTES` reserves {} MiB of this disk's {} MiB. If that is too much, lower it and restart the node.",
                disk.reserve_bytes >> 20,
                disk.total_bytes >> 20
            ),
            "To store less, lower `BATTLE_REPORT_RETENTION` on all nodes.".to_owned(),
        ],
    })
}

fn settings(node: u64, result: &CheckResult) -> Option<NodeWarning> {
    let differences = result.differences.iter();
    let differences: Vec<String> = differences
        .map(|(name, NodeId(usual))| format!("Its `{name}` differs from that of node {usual}. "))
        .collect();
    let (effect, advice) = match (result.is_excluded, differences.is_empty()) {
        (true, _) => (
            "It takes no players, because it would reject those of the other nodes.",
            "To change `JWT_SECRET`, first give every node the new one as `JWT_SECRET_PREVIOUS`. To change \
             `GUEST_AUTH`, go on with the next node (docs/accounts.md).",
        ),
        (false, false) => (
            "It still serves players, but the result of a request can depend on the node.",
            "If a rolling restart is changing these settings, complete it instead.",
        ),
        (false, true) => return None,
    };
    Some(NodeWarning {
        node,
        others: Vec::new(),
        state: SET_UP_DIFFERENTLY.to_owned(),
        is_urgent: result.is_excluded,
        details: differences.concat() + effect,
        steps: vec![
            "Correct the settings, and restart the node. `serverv2 config print` shows where each value comes from."
                .to_owned(),
            advice.to_owned(),
        ],
    })
}
