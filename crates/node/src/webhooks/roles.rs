//! Decides whether events are written, and which node sends them. One node's missing `WEBHOOK_URL` changes neither.

use serverv2_machine::{
    ChangeWebhooks, Command, Machine, NodeId, Records, SetWebhooks, WebhookChange, WebhooksView,
};
use serverv2_raft::{Cluster, NodeStatus, log_limited};

/// Returns the node that sends: the leader, unless it has no receiver and another live node has one.
pub(crate) fn sender(
    status: &NodeStatus,
    machine: &Machine,
    records: &dyn Records,
) -> Option<NodeId> {
    let can_send = |node: &NodeId| WebhooksView::new(records).has_receiver(*node) == Some(true);
    let live = machine.nodes().filter(|node| node.live && status.members.contains(&node.id));
    status
        .leader
        .filter(can_send)
        .or_else(|| live.map(|node| node.id).find(can_send))
        .or(status.leader)
}

/// Returns the next command with which this node brings the cluster's records up to date.
fn next_command(status: &NodeStatus, records: &dyn Records, has_receiver: bool) -> Option<Command> {
    let view = WebhooksView::new(records);
    let has_none = |node: &NodeId| *node == status.node || view.has_receiver(*node) == Some(false);
    if (has_receiver || view.is_enabled()) && view.has_receiver(status.node) != Some(has_receiver) {
        Some(ChangeWebhooks { change: WebhookChange::HasReceiver(has_receiver) }.into())
    } else if has_receiver {
        (!view.is_enabled()).then(|| SetWebhooks { enabled: true }.into())
    } else {
        let is_unwanted =
            view.is_enabled() && status.is_leader && status.members.iter().all(has_none);
        is_unwanted.then(|| SetWebhooks { enabled: false }.into())
    }
}

/// Records whether this node has a receiver. Events are written as long as any member may have one.
pub(crate) async fn sync(cluster: &Cluster, has_receiver: bool) {
    // There are at most two commands.
    for _ in 0..2 {
        let status = cluster.status();
        let next = cluster.read(|_, records| next_command(&status, records, has_receiver));
        let Some(command) = next.value else { return };
        if command == (SetWebhooks { enabled: false }).into() {
            log_limited!(warn, ""; "turning webhooks off, because no node has WEBHOOK_URL");
        }
        if let Err(error) = cluster.submit(cluster.next_request(), command, None).await {
            return log_limited!(warn, error; %error, "failed to record whether this node sends webhooks; will retry");
        }
    }
}
