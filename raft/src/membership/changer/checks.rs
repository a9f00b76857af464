//! Preconditions of a membership change: the node is live and caught up, and the cluster keeps its quorum.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{
    ChangeFailure, ChangeResult, MembershipChanger, POLL_INTERVAL, matched_index, role,
    unknown_node_error,
};
use crate::types::members::{ChangeError, MemberView, code};

/// Time that a node has to acknowledge the leader again. An earlier acknowledgement does not prove that it is still
/// alive.
const LIVENESS_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Time without an acknowledgement after which a node that is behind is reported as not responding.
const SILENCE_MS_MAX: u64 = 5_000;
/// Maximum lag, in entries, at which a node counts as caught up. Some entries are always in flight.
const LAG_MAX: u64 = 1_000;

impl MembershipChanger {
    /// Checks that a majority of the voters after the change are live.
    pub(super) async fn check_quorum(
        &self,
        change: impl Fn(&mut BTreeSet<u64>),
    ) -> ChangeResult<()> {
        let since = Instant::now();
        let probe = || {
            let view = self.view();
            let voters = view.members.iter().filter(|member| member.is_voter);
            let mut after: BTreeSet<u64> = voters.map(|member| member.node).collect();
            change(&mut after);
            let live = view.members.iter().filter(|it| after.contains(&it.node));
            let live = live.filter(|it| has_acked_since(it, since));
            (after.len(), live.count())
        };
        let enough = |(voters, live): &(usize, usize)| *live > voters / 2;
        let (voters, live) = self.poll_until(probe, enough).await;
        if enough(&(voters, live)) {
            return Ok(());
        }
        let text = format!(
            "the change would leave {voters} voters, of which only {live} are live, but a quorum needs {}. \
             Restart or remove the dead voters first",
            voters / 2 + 1
        );
        Err(ChangeError::retryable(code::QUORUM_LOST, text).into())
    }

    /// Checks that a member is acknowledging the leader.
    pub(super) async fn check_live(&self, node: u64) -> ChangeResult<()> {
        let since = Instant::now();
        let probe =
            || self.view().members.iter().any(|it| it.node == node && has_acked_since(it, since));
        if self.poll_until(probe, |is_live| *is_live).await {
            return Ok(());
        }
        let text = format!(
            "node {node} is not responding to the leader: check that it is running and reachable"
        );
        Err(ChangeError::retryable(code::NODE_UNREACHABLE, text).into())
    }

    /// Polls until the value satisfies `wanted` or a short timeout expires, and returns the last value.
    async fn poll_until<T>(&self, probe: impl Fn() -> T, wanted: impl Fn(&T) -> bool) -> T {
        let until = Instant::now() + LIVENESS_TIMEOUT;
        loop {
            let value = probe();
            if wanted(&value) || Instant::now() >= until {
                return value;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until a member has all entries that are committed now, and nearly all later ones.
    pub(super) async fn wait_until_caught_up(
        &self,
        node: u64,
        until: Instant,
    ) -> ChangeResult<MemberView> {
        // Leave time to reply before the caller's deadline.
        let until = until.checked_sub(POLL_INTERVAL * 4).unwrap_or(until);
        let requested_at = self.view().committed;
        loop {
            let view = self.view();
            if view.leader != Some(self.peers.own.node) {
                return Err(ChangeFailure::NotLeader);
            }
            let Some(member) = view.members.iter().find(|member| member.node == node) else {
                return Err(unknown_node_error(node, &view).into());
            };
            if member.has.is_some_and(|has| is_caught_up(has, requested_at, view.committed)) {
                return Ok(member.clone());
            }
            if Instant::now() >= until {
                let is_silent = member.last_ack_ms.is_none_or(|ms| ms > SILENCE_MS_MAX);
                let outlook = match self.receivers.failure(node) {
                    Some(why) => format!(
                        "The last snapshot for it failed: {why}. Fix that cause; the leader keeps retrying"
                    ),
                    None if is_silent => {
                        "It is not responding to the leader: check that it is running, and read its logs".to_owned()
                    }
                    None => "It will continue to catch up; try again later".to_owned(),
                };
                let text = format!(
                    "node {node} is a {} and is still too far behind: it has {} of {} entries. {outlook}",
                    role(member),
                    matched_index(member),
                    view.committed
                );
                return Err(ChangeError::retryable(code::NODE_BEHIND, text).into());
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Whether a member with entries up to `has` is caught up, given the commit indexes at the request and now. The lag alone
/// would not do, because a few entries can hold a whole pack.
fn is_caught_up(has: u64, requested_at: u64, committed: u64) -> bool {
    has >= requested_at && has + LAG_MAX >= committed
}

/// Whether the member has acknowledged a message sent after `since`.
fn has_acked_since(member: &MemberView, since: Instant) -> bool {
    member.last_ack_ms.is_some_and(|ms| u128::from(ms) < since.elapsed().as_millis())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_needs_every_entry_from_before_the_request() {
        assert!(!is_caught_up(7, 79, 79));
        assert!(is_caught_up(79, 79, 79 + LAG_MAX));
        assert!(!is_caught_up(79, 79, 80 + LAG_MAX));
    }
}
