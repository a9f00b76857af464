//! Heartbeat and election timers.
//!
//! openraft's own timers are disabled, because they use one timeout for all peers, which is either too short for a
//! distant peer or too long for a nearby one. Instead, this module sends the leader's heartbeats, and starts an
//! election on a follower that has received nothing from the leader for longer than their round-trip time explains
//! ([`Distances`]). openraft's leader lease is long enough for the most distant peer. A follower whose timeout has
//! expired releases the lease early, as it does when the leader's process has exited (`succession.rs`).
//!
//! The same timer advances the log clock, so log time does not advance while the process is paused
//! (`state/log_clock.rs`).
//!
//! [`Distances`]: crate::transport::distance::Distances

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;
use openraft::{Instant as _, ServerState};
use parking_lot::Mutex;
use rand::Rng as _;
use tokio::sync::watch;
use tokio::time::sleep;

use super::Raft;
use super::succession::let_go;
use crate::ground;
use crate::state::log_clock::LogClock;
use crate::transport::handshake::Identity;
use crate::types::error::StopReason;
use crate::types::{TypeConfig, Vote};

/// Number of timer ticks per heartbeat interval, and the maximum time between ticks.
const LOOKS: u32 = 4;
const LOOK_PERIOD_MAX: Duration = Duration::from_millis(25);
/// Number of leader heartbeats that may be missed.
const MISSED_MAX: u32 = 3;
/// A longer gap between ticks means that this process was paused and cannot judge whether the leader was silent.
const STOOD_STILL: Duration = Duration::from_millis(500);
/// Maximum age of the last quorum acknowledgement with which a leader assumes that it has a quorum.
const QUORUM_FRESH: Duration = Duration::from_secs(1);
/// Time allowed for a vote to be written to disk.
const SLOW_DISK: Duration = Duration::from_secs(5);

/// Tracks when this node last received a leader message from each peer.
#[derive(Default)]
pub(crate) struct Pace(Mutex<BTreeMap<u64, Voice>>);

struct Voice {
    at: Instant,
    /// Number of the peer's messages being processed. The peer sends no more until this node replies.
    under_way: usize,
}

impl Pace {
    /// Records a message from a leader. The leader does not count as silent until the returned guard is dropped.
    pub(crate) fn hears(&self, peer: u64, now: Instant) -> Hearing<'_> {
        let mut voices = self.0.lock();
        let voice = voices.entry(peer).or_insert(Voice { at: now, under_way: 0 });
        voice.at = now;
        voice.under_way += 1;
        Hearing { pace: self, peer }
    }

    /// Returns how long the peer has been silent, or `None` if it has never sent a leader message.
    fn silence(&self, peer: u64, now: Instant) -> Option<Duration> {
        let voices = self.0.lock();
        let voice = voices.get(&peer)?;
        let passed = now.saturating_duration_since(voice.at);
        Some(if voice.under_way == 0 { passed } else { Duration::ZERO })
    }

    /// Resets all silence timers, because this node could not receive messages until now.
    fn forgive(&self, now: Instant) {
        self.0.lock().values_mut().for_each(|voice| voice.at = now);
    }
}

/// Guard that is held while a leader's message is being processed.
pub(crate) struct Hearing<'a> {
    pace: &'a Pace,
    peer: u64,
}

impl Drop for Hearing<'_> {
    fn drop(&mut self) {
        if let Some(voice) = self.pace.0.lock().get_mut(&self.peer) {
            voice.at = ground::now();
            voice.under_way -= 1;
        }
    }
}

/// The task that sends heartbeats and starts elections.
pub(crate) struct Pulse {
    pub(crate) raft: Raft,
    pub(crate) own: Arc<Identity>,
    pub(crate) pace: Arc<Pace>,
    pub(crate) clock: Arc<LogClock>,
    /// Heartbeat interval.
    pub(crate) heartbeat: Duration,
    /// Election timeout range when peers are nearby.
    pub(crate) election: Range<Duration>,
}

/// State carried from one tick to the next.
struct Since {
    looked: Instant,
    /// Time at which the next heartbeat is due.
    beat: Instant,
    /// Time at which this node starts an election unless it receives a message from a leader.
    stand: Option<Instant>,
    /// The last vote seen, and the vote whose lease was released.
    vote: Option<Vote>,
    let_go: Option<Vote>,
    has_heard: bool,
}

impl Pulse {
    /// Runs the timers until the node stops.
    pub(crate) async fn keep(self, mut stop: watch::Receiver<Option<StopReason>>) {
        let now = ground::now();
        let mut since = Since {
            looked: now,
            beat: now,
            stand: None,
            vote: None,
            let_go: None,
            has_heard: false,
        };
        let period = (self.heartbeat / LOOKS).min(LOOK_PERIOD_MAX);
        loop {
            tokio::select! {
                () = sleep(period) => {}
                _ = stop.wait_for(Option::is_some) => return,
            }
            if let Err(fatal) = self.look(&mut since).await {
                tracing::debug!(%fatal, "consensus has stopped");
                return;
            }
        }
    }

    async fn look(&self, since: &mut Since) -> Result<(), Fatal<TypeConfig>> {
        let now = ground::now();
        if now.saturating_duration_since(since.looked) > STOOD_STILL {
            self.pace.forgive(now);
            since.stand = None;
        }
        since.looked = now;
        let (leads, leader, vote, voters, has_quorum) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let voters: Vec<u64> = metrics.membership_config.membership().voter_ids().collect();
            let acked = metrics.last_quorum_acked.as_ref().map(|at| at.elapsed());
            let has_quorum =
                voters == [self.own.node] || acked.is_some_and(|age| age < QUORUM_FRESH);
            let leads = metrics.state == ServerState::Leader;
            (leads, metrics.current_leader, metrics.vote, voters, has_quorum)
        };
        if leads {
            since.stand = None;
            since.has_heard = true;
            if has_quorum {
                self.clock.beat(now);
            }
            if now >= since.beat {
                since.beat = now + self.heartbeat;
                self.raft.trigger().heartbeat().await?;
            }
            return Ok(());
        }
        if !voters.contains(&self.own.node) {
            return Ok(());
        }
        let others = voters.iter().copied().filter(|id| *id != self.own.node);
        let far = self.own.distances.farthest(others);
        if let Some(leader) = leader.filter(|leader| *leader != self.own.node) {
            let silence = self.pace.silence(leader, now);
            since.has_heard |= silence.is_some();
            if silence.is_some_and(|silence| silence <= self.patience(leader)) {
                since.stand = None;
                return Ok(());
            }
            if since.let_go != Some(vote) {
                since.let_go = Some(vote);
                let_go(&self.raft, leader, vote).await?;
            }
        }
        // A changed vote restarts the election timer, to give the candidate or new leader time.
        if since.vote.replace(vote) != Some(vote) {
            since.stand = None;
        }
        let stand = *since.stand.get_or_insert_with(|| now + self.turn(far, since.has_heard));
        if now >= stand {
            let is_sole = voters.len() == 1;
            // A sole voter cannot lose an election and only waits for its disk.
            let next = if is_sole { SLOW_DISK } else { self.turn(far, true) + 2 * far };
            since.stand = Some(now + next);
            since.let_go = None;
            self.raft.trigger().elect(!is_sole).await?;
        }
        Ok(())
    }

    /// Returns how long this leader may be silent. A leader waits for each heartbeat's reply before it sends the next.
    fn patience(&self, leader: u64) -> Duration {
        let far = self.own.distances.there_and_back(leader);
        self.election.end.max(MISSED_MAX * (self.heartbeat + far))
    }

    /// Returns a random election delay, to avoid split votes. It is shorter for a process that has not seen a leader
    /// yet, because its pre-vote cannot disrupt an existing one.
    fn turn(&self, far: Duration, has_heard: bool) -> Duration {
        let Range { start, end } = self.election;
        let times = if has_heard { start..end + far } else { Duration::ZERO..start / 2 + far };
        rand::rng().random_range(times)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_is_silent_when_nothing_of_it_is_left_to_deal_with() {
        let (pace, start) = (Pace::default(), ground::now());
        let later = start + Duration::from_secs(60);
        assert_eq!(pace.silence(1, start), None);
        let hearing = pace.hears(1, start);
        assert_eq!(pace.silence(1, later), Some(Duration::ZERO), "slow processing on this node must not count as silence");
        drop(hearing);
        assert!(pace.silence(1, later) > Some(Duration::from_secs(50)));
        pace.forgive(later);
        assert_eq!(pace.silence(1, later), Some(Duration::ZERO));
        assert_eq!(pace.silence(2, later), None);
    }
}
