//! A node's load, and the battle limit that follows from it, as pure functions of one sample per second.
//!
//! A battle's load follows its start by a player's thinking time. The limit therefore builds on a lagging average of the
//! number of battles, so that those which have just started use up the capacity that is still measured as free.
//! The averages would remember a burst for half a minute, so they start again once it is over.

/// The load up to which a node takes new battles.
const LOAD_TARGET: f64 = 0.91;
/// The load from which it is attributed to the battles, and not to the node's fixed costs.
const LOAD_OF_BATTLES: f64 = 0.3;
/// The time that a choice may wait on a node that takes battles whatever its load, in seconds. Two programs that play at
/// full speed would otherwise keep everyone else out.
const WAIT_TARGET: f64 = 0.1;
/// The time between two moves that is assumed for a new battle, in seconds.
const MOVE_INTERVAL: f64 = 5.0;
/// The CPU time that is assumed for a scripted choice before any has run, and for a built-in one, in seconds.
const UNKNOWN_COST: f64 = 0.02;
const BUILT_IN_COST: f64 = 0.000_1;
/// The number of battles that a node takes after a busy second, if its average load allows it.
const BUSY_SECOND_CAPACITY: f64 = 2.0;
/// The lowest limit for the built-in game, per core. So few battles are not the cause of a node's load.
const BUILT_IN_LIMIT_MIN: f64 = 50.0;
/// A node with capacity for this many more battles has no limit, so that it need not commit changes.
const AMPLE_CAPACITY: f64 = 2_000.0;
/// A burst is an average load above this. It is over after so many seconds below this share of that average.
const BURST_LOAD: f64 = 0.45;
const CALM_SECONDS: usize = 3;
const CALM_SHARE: f64 = 0.6;

/// One second of a node's work. Times are in seconds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sample {
    /// The share of the CPU limit that the node and its rules have used, or of the time for which its workers were busy
    /// or it waited for a core.
    pub(super) load: f64,
    /// The time by which work was delayed.
    pub(super) latency: f64,
    pub(super) battles: f64,
    /// The number of scripted choices, and the rules' CPU time.
    pub(super) choices: f64,
    pub(super) rules_cpu: f64,
    /// The cores that the rules can use.
    pub(super) cores: f64,
    pub(super) is_scripted: bool,
}

/// Moving averages of the samples.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Load {
    /// From 0 to 1.
    pub(super) ratio: f64,
    /// A longer average, so that a quiet moment admits no battles.
    long_ratio: f64,
    pub(super) latency: f64,
    battles: f64,
    choice_cost: Option<f64>,
    pub(super) last: Sample,
    /// The load and the latency of the latest samples.
    recent: [(f64, f64); CALM_SECONDS],
    /// Whether the last sample has shown that a burst is over.
    has_calmed: bool,
}

fn approach(average: &mut f64, value: f64, weight: f64) {
    *average += (value - *average) * weight;
}

impl Load {
    pub(super) fn add(&mut self, sample: Sample) {
        approach(&mut self.ratio, sample.load.min(1.0), 0.25);
        approach(&mut self.long_ratio, sample.load.min(1.0), 0.12);
        approach(&mut self.latency, sample.latency, 0.25);
        self.forget_burst(&sample);
        // The closer the node is to its capacity, the longer it waits for the load of new battles.
        let is_filling =
            sample.battles > self.battles && sample.load.max(self.ratio) > LOAD_OF_BATTLES;
        approach(&mut self.battles, sample.battles, if is_filling { 0.08 } else { 0.14 });
        if sample.choices > 0.0 {
            let cost = self.choice_cost.get_or_insert(UNKNOWN_COST);
            // The CPU time includes replays and the loading of rules, which must not make one choice look like hundreds.
            let measured = (sample.rules_cpu / sample.choices).min(4.0 * cost.max(BUILT_IN_COST));
            approach(cost, measured, sample.choices / (sample.choices + 20.0));
        }
        self.last = sample;
    }

    /// Lowers the averages to the highest of the latest samples, if all of those are far below them.
    fn forget_burst(&mut self, sample: &Sample) {
        self.recent.rotate_right(1);
        self.recent[0] = (sample.load, sample.latency);
        let load = self.recent.iter().map(|it| it.0).fold(0.0, f64::max);
        let latency = self.recent.iter().map(|it| it.1).fold(0.0, f64::max);
        self.has_calmed =
            self.long_ratio > BURST_LOAD && load < CALM_SHARE * self.long_ratio.max(self.ratio);
        if self.has_calmed {
            (self.ratio, self.long_ratio) = (load, load);
            self.latency = self.latency.min(latency);
            self.battles = self.battles.min(sample.battles);
        }
    }

    /// Returns the number of battles that the node could add to its average. It is negative if there are too many.
    fn capacity(&self) -> f64 {
        let cost =
            if self.last.is_scripted { self.choice_cost.unwrap_or(UNKNOWN_COST) } else { 0.0 };
        let step = cost.max(BUILT_IN_COST) / self.last.cores;
        let free_at = |ratio: f64| {
            let measured =
                if ratio > LOAD_OF_BATTLES { ratio / self.battles.max(1.0) } else { 0.0 };
            (LOAD_TARGET - ratio) / measured.max(step / MOVE_INTERVAL)
        };
        let average = self.ratio.max(self.long_ratio);
        let mut by_load = free_at(average);
        // One busy second may be the start of a rise, so it stops a crowd, but not the usual arrivals. On a quiet node
        // without new battles it is only a long step, and each change of the limit costs an entry.
        if average > LOAD_OF_BATTLES || self.last.battles > self.battles + BUSY_SECOND_CAPACITY {
            by_load = by_load.min(free_at(self.last.load).max(BUSY_SECOND_CAPACITY));
        }
        let by_wait = ((WAIT_TARGET - (self.latency - cost / self.last.cores.min(1.0)).max(0.0))
            / step)
            .ceil();
        if by_wait > 0.0 { by_load.max(by_wait) } else { by_load }
    }

    /// Returns the limit that should follow the committed one, which stays unless the difference matters.
    pub(super) fn next_limit(&self, committed: Option<u32>) -> Option<u32> {
        let lowest =
            if self.last.is_scripted { 1.0 } else { (BUILT_IN_LIMIT_MIN * self.last.cores).ceil() };
        let (mut wanted, now) =
            ((self.battles + self.capacity()).round().max(lowest), self.last.battles);
        if let Some(limit) = committed.map(f64::from) {
            let (free, wanted_free) = ((limit - now).max(0.0), (wanted - now).max(0.0));
            if (free - wanted_free).abs() <= free / 2.0
                && (free > 0.0 || (limit - wanted).abs() <= limit / 4.0)
            {
                return committed;
            }
            // Thousands of tickets may be waiting, and a new process has measured nothing yet. After a burst, it has.
            if !self.has_calmed {
                wanted = wanted.min(limit.max(now) * 1.5 + 4.0);
            }
        }
        (wanted - now < AMPLE_CAPACITY).then_some(wanted as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Admits as many of `wanted` battles as the limit allows, for two minutes. Each moves every `interval` seconds, the
    /// first time after three. Returns their number.
    fn admitted(wanted: u32, cost: f64, interval: f64) -> u32 {
        let (mut load, mut limit, mut counts) = (Load::default(), Some(0), vec![0; 3]);
        for second in 0..120 {
            let (moving, now) = (f64::from(counts[second]), counts[second + 2]);
            let choices = (moving / interval).min(1.0 / cost);
            let ratio = choices * cost;
            let latency = (cost / (1.0 - ratio).max(0.0)).min(moving * cost);
            load.add(Sample {
                load: ratio,
                latency,
                battles: now.into(),
                choices,
                rules_cpu: ratio,
                cores: 1.0,
                is_scripted: true,
            });
            limit = load.next_limit(limit);
            counts.push(limit.unwrap_or(wanted).clamp(now, wanted));
        }
        counts[122]
    }

    #[test]
    fn crowd_fills_a_node_without_overloading_it() {
        for (cost, interval) in [(0.03, 10.0), (0.002, 5.0), (0.1, 10.0), (0.03, 3.0)] {
            let share = f64::from(admitted(1_000_000, cost, interval)) * cost / interval;
            assert!((0.7..1.1).contains(&share), "{share} with {cost} s every {interval} s");
        }
    }

    #[test]
    fn burst_is_forgotten_after_three_calm_seconds() {
        let busy = Sample {
            load: 1.0,
            latency: 0.5,
            battles: 6.0,
            choices: 200.0,
            rules_cpu: 0.8,
            cores: 1.0,
            is_scripted: true,
        };
        let calm = Sample { load: 0.1, latency: 0.01, choices: 0.0, rules_cpu: 0.0, ..busy };
        let (mut load, mut limit) = (Load::default(), None);
        let mut limit_after = |sample: Sample, seconds: u32| {
            for _ in 0..seconds {
                load.add(sample);
                limit = load.next_limit(limit);
            }
            limit.unwrap()
        };
        assert!(limit_after(busy, 30) <= 6);
        assert!(limit_after(calm, 2) <= 20, "a quiet moment admits no crowd");
        // At 4 ms for a move every 5 s, that many battles fit.
        assert!((900..1_100).contains(&limit_after(calm, 1)));
    }

    #[test]
    fn battle_that_never_pauses_does_not_keep_others_out() {
        let mut load = Load::default();
        let sample = Sample {
            load: 1.0,
            latency: 0.01,
            battles: 1.0,
            choices: 100.0,
            rules_cpu: 1.0,
            cores: 1.0,
            is_scripted: true,
        };
        (0..60).for_each(|_| load.add(sample));
        assert!(load.next_limit(None) > Some(5));
    }

    #[test]
    fn slow_commits_do_not_hold_back_a_few_built_in_battles() {
        let mut load = Load::default();
        let slow =
            Sample { load: 0.9, latency: 3.0, battles: 2.0, cores: 1.0, ..Sample::default() };
        (0..10).for_each(|_| load.add(slow));
        assert_eq!(load.next_limit(None), Some(50));
    }

    #[test]
    fn one_busy_second_stops_a_crowd_but_not_a_few_battles() {
        let mut load = Load::default();
        let usual = Sample {
            load: 0.5,
            latency: 0.3,
            battles: 50.0,
            cores: 1.0,
            is_scripted: true,
            ..Sample::default()
        };
        (0..200).for_each(|_| load.add(usual));
        load.add(Sample { load: 1.0, ..usual });
        assert_eq!(load.next_limit(None), Some(52));
    }

    #[test]
    fn long_step_on_a_quiet_node_changes_its_limit_only_during_a_crowd() {
        let mut load = Load::default();
        let usual =
            Sample { load: 0.1, battles: 8.0, cores: 1.0, is_scripted: true, ..Sample::default() };
        (0..200).for_each(|_| load.add(usual));
        let limit = load.next_limit(None);
        load.add(Sample { load: 0.5, ..usual });
        assert_eq!(load.next_limit(limit), limit);
        load.add(Sample { load: 0.5, battles: 40.0, ..usual });
        assert!(load.next_limit(limit).is_some_and(|it| it <= 40));
    }

    #[test]
    fn idle_node_commits_at_most_one_limit() {
        for is_scripted in [false, true] {
            let mut load = Load::default();
            load.add(Sample { cores: 1.0, is_scripted, ..Sample::default() });
            let first = load.next_limit(None);
            load.add(Sample { load: 0.2, battles: 3.0, ..load.last });
            assert_eq!((first.is_some(), load.next_limit(first)), (is_scripted, first));
        }
    }
}
