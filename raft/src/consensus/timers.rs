//! Heartbeat and election timers.
//!
//! openraft's own timers are disabled, because they use one timeout for all peers, which is either too short for a
//! distant peer or too long for a nearby one. Instead, this module sends the leader's heartbeats, and starts an
//! election on a follower that has received nothing from the leader for longer than their round-trip time explains
//! ([`PeerRtts`]). openraft's leader lease is long enough for the most distant peer. A follower whose timeout has
//! expired releases the lease early, as it does when the leader's process has exited (`failover.rs`).
//!
//! A leader refuses writes from the start of a transfer of its leadership. If no other voter wins, only openraft's
//! election timer can take the transfer back, by a new election. It does nothing else on a leader, so it is on there.
//!
//! The same timer advances the log clock, so log time does not advance while the process is paused
//! (`state/log_clock.rs`).
//!
//! [`PeerRtts`]: crate::transport::rtt::PeerRtts

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;
use openraft::{Instant as _, ServerState};
use parking_lot::Mutex;
use rand::RngExt as _;
use tokio::sync::watch;
use tokio::time::sleep;

use super::Raft;
use super::failover::release_lease;
use crate::environment;
use crate::state::log_clock::LogClock;
use crate::transport::handshake::NodeIdentity;
use crate::types::error::StopReason;
use crate::types::{TypeConfig, Vote};

/// Number of timer ticks per heartbeat interval, and the maximum time between ticks, while no leader is known.
const TICKS_PER_HEARTBEAT: u32 = 4;
const TICK_PERIOD_MAX: Duration = Duration::from_millis(25);
/// Maximum time between ticks while nothing is due. It has to stay well below [`PAUSE_THRESHOLD`].
const IDLE_PERIOD_MAX: Duration = Duration::from_millis(150);
/// Number of leader heartbeats that may be missed.
const MISSED_HEARTBEATS_MAX: u32 = 3;
/// A longer gap between ticks means that this process was paused and cannot judge whether the leader was silent.
const PAUSE_THRESHOLD: Duration = Duration::from_millis(500);
/// Maximum age of the last quorum acknowledgement with which a leader assumes that it has a quorum.
const QUORUM_ACK_MAX_AGE: Duration = Duration::from_secs(1);
/// Time allowed for a vote to be written to disk.
const VOTE_WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// Tracks when this node last received a leader message from each peer.
#[derive(Default)]
pub(crate) struct LeaderContacts(Mutex<BTreeMap<u64, LeaderContact>>);

struct LeaderContact {
    at: Instant,
    /// Number of the peer's messages being processed. The peer sends no more until this node replies.
    in_progress: usize,
}

impl LeaderContacts {
    /// Records a message from a leader. The leader does not count as silent until the returned guard is dropped.
    pub(crate) fn record_message(&self, peer: u64, now: Instant) -> MessageGuard<'_> {
        let mut contacts = self.0.lock();
        let contact = contacts.entry(peer).or_insert(LeaderContact { at: now, in_progress: 0 });
        contact.at = now;
        contact.in_progress += 1;
        MessageGuard { contacts: self, peer }
    }

    /// Returns how long the peer has been silent, or `None` if it has never sent a leader message.
    fn silence(&self, peer: u64, now: Instant) -> Option<Duration> {
        let contacts = self.0.lock();
        let contact = contacts.get(&peer)?;
        let passed = now.saturating_duration_since(contact.at);
        Some(if contact.in_progress == 0 { passed } else { Duration::ZERO })
    }

    /// Resets all silence timers, because this node could not receive messages until now.
    fn reset_all(&self, now: Instant) {
        self.0.lock().values_mut().for_each(|contact| contact.at = now);
    }
}

/// Guard that is held while a leader's message is being processed.
pub(crate) struct MessageGuard<'a> {
    contacts: &'a LeaderContacts,
    peer: u64,
}

impl Drop for MessageGuard<'_> {
    fn drop(&mut self) {
        if let Some(contact) = self.contacts.0.lock().get_mut(&self.peer) {
            contact.at = environment::now();
            contact.in_progress -= 1;
        }
    }
}

/// The task that sends heartbeats and starts elections.
pub(crate) struct ConsensusTimer {
    pub(crate) raft: Raft,
    pub(crate) own: Arc<NodeIdentity>,
    pub(crate) contacts: Arc<LeaderContacts>,
    pub(crate) clock: Arc<LogClock>,
    /// Heartbeat interval.
    pub(crate) heartbeat: Duration,
    /// Election timeout range when peers are nearby.
    pub(crate) election: Range<Duration>,
}

/// State carried from one tick to the next.
struct TimerState {
    last_tick: Instant,
    /// Time at which the next heartbeat is due.
    next_heartbeat: Instant,
    /// Time at which this node starts an election unless it receives a message from a leader.
    election_at: Option<Instant>,
    /// The last vote seen, and the vote whose lease was released.
    vote: Option<Vote>,
    released_vote: Option<Vote>,
    has_seen_leader: bool,
    /// Time from the last tick until the next heartbeat is due, or until a follower's leader can time out.
    idle_for: Option<Duration>,
}

impl ConsensusTimer {
    /// Runs the timers until the node stops.
    pub(crate) async fn run(self, mut stop: watch::Receiver<Option<StopReason>>) {
        let now = environment::now();
        let mut state = TimerState {
            last_tick: now,
            next_heartbeat: now,
            election_at: None,
            vote: None,
            released_vote: None,
            has_seen_leader: false,
            idle_for: None,
        };
        let period = self.period();
        let mut role = self.raft.server_metrics();
        loop {
            let delay = state.idle_for.take().map_or(period, |it| it.min(IDLE_PERIOD_MAX));
            tokio::select! {
                () = sleep(delay) => {}
                // A follower may be handed the leadership at any time.
                Ok(()) = role.changed() => {}
                _ = stop.wait_for(Option::is_some) => return,
            }
            if let Err(fatal) = self.tick(&mut state).await {
                tracing::debug!(%fatal, "consensus has stopped");
                return;
            }
        }
    }

    async fn tick(&self, state: &mut TimerState) -> Result<(), Fatal<TypeConfig>> {
        let now = environment::now();
        if now.saturating_duration_since(state.last_tick) > PAUSE_THRESHOLD {
            self.contacts.reset_all(now);
            state.election_at = None;
        }
        state.last_tick = now;
        let (is_leader, leader, vote, voters, has_quorum) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let voters: Vec<u64> = metrics.membership_config.membership().voter_ids().collect();
            let acked = metrics.last_quorum_acked.as_ref().map(|at| at.elapsed());
            let has_quorum =
                voters == [self.own.node] || acked.is_some_and(|age| age < QUORUM_ACK_MAX_AGE);
            let is_leader = metrics.state == ServerState::Leader;
            (is_leader, metrics.current_leader, metrics.vote, voters, has_quorum)
        };
        let config = self.raft.runtime_config();
        if config.is_elect_enabled() != is_leader {
            config.elect(is_leader);
        }
        if is_leader {
            state.election_at = None;
            state.has_seen_leader = true;
            if has_quorum {
                self.clock.tick(now);
            }
            // An append or a read index does the work of a heartbeat.
            if let Some(age) = self.oldest_ack_age() {
                let due = now + self.heartbeat.saturating_sub(age);
                state.next_heartbeat = state.next_heartbeat.max(due);
            }
            if now >= state.next_heartbeat {
                state.next_heartbeat = now + self.heartbeat;
                self.raft.trigger().heartbeat().await?;
            }
            state.idle_for = Some(state.next_heartbeat - now);
            return Ok(());
        }
        if !voters.contains(&self.own.node) {
            return Ok(());
        }
        let others = voters.iter().copied().filter(|id| *id != self.own.node);
        let rtt = self.own.rtts.max_rtt(others);
        if let Some(leader) = leader.filter(|leader| *leader != self.own.node) {
            let silence = self.contacts.silence(leader, now);
            state.has_seen_leader |= silence.is_some();
            if let Some(left) = silence.and_then(|it| self.leader_timeout(leader).checked_sub(it)) {
                state.idle_for = Some(left.max(self.period()));
                state.election_at = None;
                return Ok(());
            }
            if state.released_vote != Some(vote) {
                state.released_vote = Some(vote);
                release_lease(&self.raft, leader, vote).await?;
            }
        }
        // A changed vote restarts the election timer, to give the candidate or new leader time.
        if state.vote.replace(vote) != Some(vote) {
            state.election_at = None;
        }
        let election_at = *state
            .election_at
            .get_or_insert_with(|| now + self.election_delay(rtt, state.has_seen_leader));
        if now >= election_at {
            let is_sole = voters.len() == 1;
            // A sole voter cannot lose an election and only waits for its disk.
            let next =
                if is_sole { VOTE_WRITE_TIMEOUT } else { self.election_delay(rtt, true) + 2 * rtt };
            state.election_at = Some(now + next);
            state.released_vote = None;
            self.raft.trigger().elect(!is_sole).await?;
        }
        Ok(())
    }

    fn period(&self) -> Duration {
        (self.heartbeat / TICKS_PER_HEARTBEAT).min(TICK_PERIOD_MAX)
    }

    /// Returns the time within which this leader has sent every other member a message that it has acknowledged.
    fn oldest_ack_age(&self) -> Option<Duration> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let others = metrics.heartbeat.as_ref()?.iter().filter(|(id, _)| **id != self.own.node);
        others.map(|(_, sent)| sent.as_ref().map_or(Duration::MAX, |at| at.elapsed())).max()
    }

    /// Returns how long this leader may be silent. A leader waits for each heartbeat's reply before it sends the next.
    fn leader_timeout(&self, leader: u64) -> Duration {
        let rtt = self.own.rtts.rtt(leader);
        self.election.end.max(MISSED_HEARTBEATS_MAX * (self.heartbeat + rtt))
    }

    /// Returns a random election delay, to avoid split votes. It is shorter for a process that has not seen a leader
    /// yet, because its pre-vote cannot disrupt an existing one.
    fn election_delay(&self, rtt: Duration, has_seen_leader: bool) -> Duration {
        let Range { start, end } = self.election;
        let times =
            if has_seen_leader { start..end + rtt } else { Duration::ZERO..start / 2 + rtt };
        rand::rng().random_range(times)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_counts_as_silent_only_after_its_messages_are_processed() {
        let (contacts, start) = (LeaderContacts::default(), environment::now());
        let later = start + Duration::from_secs(60);
        assert_eq!(contacts.silence(1, start), None);
        let guard = contacts.record_message(1, start);
        assert_eq!(
            contacts.silence(1, later),
            Some(Duration::ZERO),
            "slow processing on this node must not count as silence"
        );
        drop(guard);
        assert!(contacts.silence(1, later) > Some(Duration::from_secs(50)));
        contacts.reset_all(later);
        assert_eq!(contacts.silence(1, later), Some(Duration::ZERO));
        assert_eq!(contacts.silence(2, later), None);
    }
}
