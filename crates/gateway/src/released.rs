//! What the gateway needs only at lower feature levels. Handlers build today's command, and the functions here replace it
//! with an older form if a node could not apply it.

mod precedence;

use serverv2_machine::{
    Command, JoinChecked, JoinRuleSetQueue, OpenPersistentRoom, StartCheckedPrivateRoom,
};
use serverv2_raft::Cluster;

pub(crate) use self::precedence::Precedence;

pub(crate) fn join(cluster: &Cluster, checked: JoinChecked) -> Command {
    let JoinChecked { join, queue, known, .. } = checked.clone();
    let unchecked = JoinRuleSetQueue { join: join.clone(), queue, known };
    newest_supported(cluster, [checked.into(), unchecked.into()], join.into())
}

pub(crate) fn open_room(cluster: &Cluster, persistent: OpenPersistentRoom) -> Command {
    let plain = persistent.open.clone();
    newest_supported(cluster, [persistent.into()], plain.into())
}

pub(crate) fn start_room(cluster: &Cluster, checked: StartCheckedPrivateRoom) -> Command {
    let unchecked = checked.start.clone();
    newest_supported(cluster, [checked.into()], unchecked.into())
}

/// Returns the first of the newer forms of a command that every node can apply, or else the oldest form.
fn newest_supported(
    cluster: &Cluster,
    newer: impl IntoIterator<Item = Command>,
    oldest: Command,
) -> Command {
    let level = cluster.read(|machine, _| machine.level()).value;
    newer.into_iter().find(|command| command.since_level() <= level).unwrap_or(oldest)
}
