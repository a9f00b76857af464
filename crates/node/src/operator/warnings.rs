//! Warnings about single nodes, which `cluster status` and the console show as they are.
//!
//! To add one, write a function like [`disk`] and list it in [`node_warnings`].

use serde::{Deserialize, Serialize};
use serverv2_gateway::health::CheckResult;
use serverv2_machine::NodeId;
use serverv2_raft::MembersView;

use crate::app::App;

/// A problem of one node, its effect and its remedy. Backticks in the texts mark code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeWarning {
    /// The node's id.
    pub node: u64,
    /// A few words that complete "node 2 is".
    pub state: String,
    /// Whether somebody has to act now.
    pub is_urgent: bool,
    /// What was found, and what players notice.
    pub details: String,
    /// What to do.
    pub steps: Vec<String>,
}

/// Returns the warnings about all members, the urgent ones first.
pub(crate) fn node_warnings(app: &App, view: &MembersView) -> Vec<NodeWarning> {
    let mut warnings = Vec::new();
    for node in view.members.iter().map(|member| member.node) {
        let Some(result) = app.checks.result(NodeId(node)) else { continue };
        warnings.extend(settings(node, &result));
        warnings.extend(disk(node, &result));
    }
    warnings.sort_by_key(|warning| !warning.is_urgent);
    warnings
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
        state: "short of disk space".to_owned(),
        is_urgent: disk.is_low,
        details: format!(
            "It has {free} MiB free. {effect} new battles, accounts and uploads. Running battles continue, but a node exits when its disk is full."
        ),
        steps: vec![
            "Enlarge the disk of its data directory, or remove other files from that disk. No restart is needed. Do not \
             remove files from the data directory."
                .to_owned(),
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
        state: "set up differently".to_owned(),
        is_urgent: result.is_excluded,
        details: differences.concat() + effect,
        steps: vec![
            "Correct the settings, and restart the node. `serverv2 config print` shows where each value comes from."
                .to_owned(),
            advice.to_owned(),
        ],
    })
}
