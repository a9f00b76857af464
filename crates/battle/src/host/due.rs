//! Polls a worker's rooms and proposes the commands that are due: ticks, ends, aborts, digests and checkpoints.

use std::time::{Duration, Instant};

use serverv2_machine::{Command, CorrespondenceView, RoomId, StateDigest};
use serverv2_raft::Cluster;

use super::failed;
use super::repair::count;
use super::restored::abort_for_absence;
use super::room::{Due, PROPOSAL_RETRY_INTERVAL, abort};
use super::work::RoomWork;
use super::worker::Worker;

/// Interval between periodic polls of a room. Log time may drift from the local clock, and the coordinator may change.
const POLL_PERIOD: Duration = Duration::from_secs(1);
/// Time by which a periodic poll may be postponed to coincide with those of other rooms.
const POLL_SLACK: Duration = Duration::from_millis(50);

impl Worker {
    /// Polls rooms that have changed or whose timer has expired: proposes due commands and resends states.
    pub(super) fn poll_rooms(&mut self, rooms: Vec<RoomId>) {
        let cluster = self.cluster.clone();
        let (now, me) = (cluster.log_time(), cluster.node());
        let is_single_node = !self.cluster.has_peers();
        let (mut due, mut broken, mut rank) = (Vec::new(), Vec::new(), None);
        let mut deadlines = Vec::new();
        for id in rooms {
            let Some(room) = self.rooms.get_mut(&id) else { continue };
            room.assess(me);
            if room.is_interrupted() {
                self.resume_in_background(id, RoomWork::default());
                continue;
            }
            if room.is_idle(me) {
                self.rooms.remove(&id);
                self.exchange.witness.remove(id);
                continue;
            }
            room.replica.resend_state(now);
            room.update_recorder(me, &self.recordings);
            if room.coordinator == me && room.is_scripted() {
                due.extend(self.exchange.checkpoints.save(room));
            }
            if room.coordinator == me
                && !is_single_node
                && !room.is_scripted()
                && !room.ended
                && let Some((number, digest)) = room.replica.last_digest()
                && number > room.digest_published
            {
                room.digest_published = number;
                due.push(StateDigest { room: id, number, digest, rebuilt: room.rebuilt }.into());
            }
            if room.has_new_turn() {
                let game =
                    cluster.read(|_, records| CorrespondenceView::new(records).get(id)).value;
                room.turn_recorded = game.map_or(u32::MAX, |game| game.turn.after);
            }
            let rank = if room.coordinator == me {
                0
            } else {
                *rank.get_or_insert_with(|| rank_of(&self.cluster))
            };
            let wait = match room.time_until_due(now, rank) {
                None => Duration::MAX,
                Some(wait) if wait.is_zero() => {
                    let previous =
                        room.proposed.replace((room.replica.last_input(), Instant::now()));
                    match room.due(id) {
                        Some(Due::Deadline)
                            if let Some(abort) =
                                abort_for_absence(&cluster, &room.replica, now) =>
                        {
                            due.push(abort);
                        }
                        Some(Due::Deadline) => deadlines.push(id),
                        Some(Due::Command(command)) => {
                            if let Command::FailBattle(failed) = &command {
                                let is_new = previous.is_none_or(|(it, _)| it != failed.after);
                                if is_new {
                                    count(&self.errors.failed);
                                    let engine = self.engines.scripted(room.pack());
                                    engine.iter().for_each(|it| it.count_failed_battle());
                                }
                                if room.replica.has_history() {
                                    let record = room.replica.battle().record();
                                    let dir = self.engines.failures_dir();
                                    failed::save_failure(dir, id, &failed.why, record);
                                } else if is_new {
                                    let node = (cluster.clone(), self.engines.clone());
                                    let why = failed.why.to_string();
                                    self.runtime.spawn(failed::save_after_replay(node, id, why));
                                }
                            }
                            due.push(command);
                        }
                        None => broken.push(id),
                    }
                    PROPOSAL_RETRY_INTERVAL
                }
                Some(wait) => wait,
            };
            let polled = Instant::now();
            if self.periodic_poll < polled + POLL_PERIOD {
                self.periodic_poll = polled + POLL_PERIOD + POLL_SLACK;
            }
            // An outdated entry would wake the worker for nothing.
            self.poll_schedule.remove(&(room.poll_at, id));
            room.poll_at = polled + wait.min(self.periodic_poll - polled);
            self.poll_schedule.insert((room.poll_at, id));
        }
        due.extend(broken.into_iter().filter_map(|id| Some(abort(id, self.last_number(id)?))));
        for command in due {
            self.propose(command);
        }
        deadlines.into_iter().for_each(|id| self.handle_deadline(id));
    }

    /// Makes a room's poll timer expire now.
    pub(super) fn poll_soon(&mut self, id: RoomId) {
        if let Some(room) = self.rooms.get_mut(&id) {
            self.poll_schedule.remove(&(room.poll_at, id));
            room.poll_at = Instant::now();
            self.poll_schedule.insert((room.poll_at, id));
        }
    }

    /// Returns the time at which the next poll timer expires.
    pub(super) fn next_poll(&self) -> Option<Instant> {
        self.poll_schedule.first().map(|(at, _)| *at)
    }

    /// Removes and returns the rooms whose poll timer has expired.
    pub(super) fn take_due_rooms(&mut self) -> Vec<RoomId> {
        let now = Instant::now();
        let mut rooms = Vec::new();
        while let Some((at, id)) = self.poll_schedule.pop_first() {
            if at > now {
                self.poll_schedule.insert((at, id));
                break;
            }
            if let Some(room) = self.rooms.get(&id).filter(|room| room.poll_at == at) {
                // The input that they waited for may have come from a reconciliation, which has no work item.
                if room.has_backlog() {
                    self.mailbox.write(id, |_| ());
                }
                rooms.push(id);
            }
        }
        rooms
    }
}

/// Returns this node's position among the live nodes, starting at 1. It orders proposals for rooms that this node does
/// not coordinate.
fn rank_of(cluster: &Cluster) -> u32 {
    let me = cluster.node();
    let before =
        cluster.read(|machine, _| machine.nodes().filter(|node| node.live && node.id < me).count());
    u32::try_from(before.value).unwrap_or(u32::MAX).saturating_add(1)
}
