//! Decides which battle's event is sent next, so that battles whose events fail or hang hold back no others.
//!
//! First attempts and retries have separate slots. First attempts alternate between the oldest event and the newest, and
//! one that hangs gives up its slot, so a new event never waits behind many that have yet to fail.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::time::Duration;

use serverv2_machine::{MatchKey, RoomId, Subject};
use tokio::time::Instant;

/// Maximum number of concurrent first attempts, and of retries.
const SLOTS: usize = 32;
/// Time after which a first attempt no longer takes a slot. With the response timeout, this bounds the requests.
const SLOW: Duration = Duration::from_secs(2);
/// Time for which no attempt of the same kind starts after the receiver has reported an overload.
const OVERLOAD_PAUSE: Duration = Duration::from_secs(1);
/// The delay after a battle's first failed attempt, which doubles up to the maximum.
const BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(300));

/// Events that are sent in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Stream {
    Cluster,
    Battle(RoomId),
    Match(MatchKey),
}

impl From<&Subject> for Stream {
    fn from(subject: &Subject) -> Self {
        match subject {
            Subject::Restore { .. } => Self::Cluster,
            Subject::Battle(it) => Self::Battle(it.room),
            Subject::Match(it) => Self::Match(MatchKey::new(&it.game, &it.id)),
        }
    }
}

/// The events of one stream, and the number of its attempts that have failed in a row.
#[derive(Default)]
struct Queue {
    numbers: VecDeque<u64>,
    failures: u32,
}

/// Each stream is in at most one of `fresh`, `retries` and `running`. It is in none while its first event is being removed.
#[derive(Default)]
pub(super) struct Schedule {
    queues: HashMap<Stream, Queue>,
    /// By the number of their first event.
    fresh: BTreeMap<u64, Stream>,
    retries: BTreeSet<(Instant, Stream)>,
    /// The start of each first attempt; `None` for a retry.
    running: HashMap<Stream, Option<Instant>>,
    /// For first attempts and for retries.
    paused_until: [Option<Instant>; 2],
    takes_newest: bool,
}

impl Schedule {
    pub(super) fn add(&mut self, stream: Stream, number: u64) {
        let queue = self.queues.entry(stream).or_default();
        if queue.numbers.is_empty() {
            self.fresh.insert(number, stream);
        }
        queue.numbers.push_back(number);
    }

    /// Returns the attempts to start now.
    pub(super) fn start(&mut self, now: Instant) -> Vec<(Stream, u64)> {
        let [is_first_paused, is_retry_paused] = self.paused_until.map(|it| it > Some(now));
        let first = self.running.values().flatten().filter(|at| now - **at < SLOW).count();
        let retried = self.running.values().filter(|at| at.is_none()).count();
        let mut started = Vec::new();
        for _ in (first..SLOTS).filter(|_| !is_first_paused) {
            let next =
                if self.takes_newest { self.fresh.pop_last() } else { self.fresh.pop_first() };
            let Some((_, stream)) = next else { break };
            self.takes_newest = !self.takes_newest;
            started.push((stream, Some(now)));
        }
        for _ in (retried..SLOTS).filter(|_| !is_retry_paused) {
            let Some(due) = self.retries.first().copied().filter(|(at, _)| *at <= now) else {
                break;
            };
            self.retries.remove(&due);
            started.push((due.1, None));
        }
        self.running.extend(started.iter().copied());
        let first_of = |(stream, _)| Some((stream, *self.queues.get(&stream)?.numbers.front()?));
        started.into_iter().filter_map(first_of).collect()
    }

    /// Frees the slot of an attempt that has ended.
    pub(super) fn end(&mut self, stream: Stream, is_overload: bool, now: Instant) {
        let is_retry = self.running.remove(&stream).flatten().is_none();
        if is_overload {
            self.paused_until[usize::from(is_retry)] = Some(now + OVERLOAD_PAUSE);
        }
    }

    /// Schedules another attempt, after at least `retry_after`. `jitter` multiplies the backoff.
    pub(super) fn retry(
        &mut self,
        stream: Stream,
        retry_after: Duration,
        jitter: f64,
        now: Instant,
    ) {
        let Some(queue) = self.queues.get_mut(&stream) else { return };
        let backoff = (BACKOFF.0 * (1 << queue.failures.min(16))).min(BACKOFF.1);
        queue.failures += 1;
        self.retries.insert((now + backoff.mul_f64(jitter).max(retry_after), stream));
    }

    /// Moves a stream on, once its first event has left the outbox. After a failed one, the next counts as a retry.
    pub(super) fn advance(&mut self, stream: Stream, was_delivered: bool, now: Instant) {
        let Some(queue) = self.queues.get_mut(&stream) else { return };
        queue.numbers.pop_front();
        match queue.numbers.front() {
            None => drop(self.queues.remove(&stream)),
            Some(next) if was_delivered => {
                queue.failures = 0;
                self.fresh.insert(*next, stream);
            }
            Some(_) => drop(self.retries.insert((now, stream))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn battle(number: u64) -> Stream {
        Stream::Battle(format!("{number:021}").parse().unwrap())
    }

    fn with_battles(count: u64) -> Schedule {
        let mut schedule = Schedule::default();
        (0..count).for_each(|number| schedule.add(battle(number), number));
        schedule
    }

    #[test]
    fn new_event_starts_although_many_older_ones_hang() {
        let (mut schedule, now) = (with_battles(20_000), Instant::now());
        assert_eq!(schedule.start(now).len(), SLOTS);
        schedule.add(battle(20_000), 20_000);
        assert_eq!(schedule.start(now + SLOW / 2), []);
        assert!(schedule.start(now + SLOW).contains(&(battle(20_000), 20_000)));
    }

    #[test]
    fn retries_that_hang_take_no_slot_of_a_first_attempt() {
        let (mut schedule, now) = (with_battles(100), Instant::now());
        while let started @ [_, ..] = &schedule.start(now)[..] {
            for (stream, _) in started {
                schedule.end(*stream, false, now);
                schedule.retry(*stream, Duration::ZERO, 1.0, now);
            }
        }
        let later = now + BACKOFF.0;
        assert_eq!(schedule.start(later).len(), SLOTS);
        schedule.add(battle(100), 100);
        assert_eq!(schedule.start(later), [(battle(100), 100)]);
    }

    #[test]
    fn battle_waits_for_retry_after_and_keeps_its_order() {
        let (mut schedule, now) = (with_battles(1), Instant::now());
        let minute = Duration::from_secs(60);
        schedule.add(battle(0), 1);
        assert_eq!(schedule.start(now), [(battle(0), 0)]);
        schedule.end(battle(0), true, now);
        schedule.retry(battle(0), minute, 1.0, now);
        schedule.add(battle(2), 2);
        assert_eq!(schedule.start(now), []);
        assert_eq!(schedule.start(now + minute / 2), [(battle(2), 2)]);
        assert_eq!(schedule.start(now + minute), [(battle(0), 0)]);
        schedule.end(battle(0), false, now + minute);
        assert_eq!(schedule.start(now + minute), []);
        schedule.advance(battle(0), true, now + minute);
        assert_eq!(schedule.start(now + minute), [(battle(0), 1)]);
    }
}
