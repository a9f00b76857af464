//! Aborts a restored battle when the time of a player who has not returned to it runs out.

use serverv2_machine::{Command, LogTime};
use serverv2_raft::Cluster;

use super::room::abort;
use crate::replica::Replica;

/// Returns the command that replaces the tick which is due, if any does.
pub(super) fn abort_for_absence(
    cluster: &Cluster,
    replica: &Replica,
    now: LogTime,
) -> Option<Command> {
    let is_late = |seat: &&_| replica.battle().deadline(**seat).is_some_and(|at| at <= now);
    let mut late = replica.progress().pending.iter().filter(is_late);
    let is_absent = cluster
        .read(|machine, _| late.any(|it| machine.is_aborted_by_timeout(replica.room(), *it, now)));
    is_absent.value.then(|| abort(replica.room(), replica.last_input()))
}
