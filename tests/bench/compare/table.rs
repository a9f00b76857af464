//! The comparison table: each server's results, and how they compare with the goals.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crate::parts::recorder::quantile;
use crate::sides::NAMES;

/// A measured quantity. The variants are in table order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Row {
    Matches,
    BurstMedian,
    BurstP99,
    SteadyMedian,
    SteadyP99,
    MatchCpu,
    QuietMedian,
    QuietP99,
    BusyMedian,
    BusyP99,
    ChoiceCpu,
    IdleSocketMemory,
    EmptyNodeMemory,
}

impl Row {
    pub(crate) const ALL: [Self; 13] = [
        Self::Matches,
        Self::BurstMedian,
        Self::BurstP99,
        Self::SteadyMedian,
        Self::SteadyP99,
        Self::MatchCpu,
        Self::QuietMedian,
        Self::QuietP99,
        Self::BusyMedian,
        Self::BusyP99,
        Self::ChoiceCpu,
        Self::IdleSocketMemory,
        Self::EmptyNodeMemory,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Matches => "matches/s, 64 players queue at once",
            Self::BurstMedian => "queue to match, 64 players at once, p50, ms",
            Self::BurstP99 => "queue to match, 64 players at once, p99, ms",
            Self::SteadyMedian => "queue to match, 200 players/s, p50, ms",
            Self::SteadyP99 => "queue to match, 200 players/s, p99, ms",
            Self::MatchCpu => "CPU time for 10,000 matches, s",
            Self::QuietMedian => "choice to opponent, 100 choices/s, p50, ms",
            Self::QuietP99 => "choice to opponent, 100 choices/s, p99, ms",
            Self::BusyMedian => "choice to opponent, 1,000 choices/s, p50, ms",
            Self::BusyP99 => "choice to opponent, 1,000 choices/s, p99, ms",
            Self::ChoiceCpu => "CPU time for 10,000 choices, s",
            Self::IdleSocketMemory => "memory of an idle socket, KiB",
            Self::EmptyNodeMemory => "memory of an empty node, MiB",
        }
    }

    /// Returns the target ratio of ours to Node with a lock: a minimum for matches per second, and a maximum for the
    /// rest.
    pub(crate) fn goal(self) -> f64 {
        match self {
            Self::Matches => 8.0,
            Self::BurstMedian | Self::SteadyMedian | Self::QuietMedian | Self::BusyMedian => 1.0,
            Self::BurstP99 | Self::SteadyP99 | Self::QuietP99 | Self::BusyP99 => 0.8,
            Self::MatchCpu | Self::ChoiceCpu => 0.4,
            Self::IdleSocketMemory | Self::EmptyNodeMemory => 0.5,
        }
    }

    /// Whether the ratio meets the goal.
    pub(crate) fn is_met(self, ratio: f64) -> bool {
        if self == Self::Matches { ratio >= self.goal() } else { ratio <= self.goal() }
    }
}

/// The results of one server.
#[derive(Debug, Default)]
pub(crate) struct ServerResults {
    pub(crate) rows: BTreeMap<Row, f64>,
    /// The sorted samples behind each median, in milliseconds.
    pub(crate) times: BTreeMap<Row, Vec<f64>>,
}

impl ServerResults {
    pub(crate) fn set(&mut self, row: Row, value: f64) {
        self.rows.insert(row, value);
    }

    pub(crate) fn times(&mut self, median: Row, p99: Row, mut times: Vec<Duration>) {
        times.sort_unstable();
        self.set(median, quantile(&times, 0.5));
        self.set(p99, quantile(&times, 0.99));
        self.times.insert(median, times.iter().map(|time| time.as_secs_f64() * 1_000.0).collect());
    }
}

/// The results of all servers.
#[derive(Debug, Default)]
pub(crate) struct Table(pub(crate) BTreeMap<&'static str, ServerResults>);

impl Table {
    pub(crate) fn add(&mut self, side: &'static str, more: ServerResults) {
        let values = self.0.entry(side).or_default();
        values.rows.extend(more.rows);
        values.times.extend(more.times);
    }

    pub(crate) fn value(&self, side: &str, row: Row) -> Option<f64> {
        self.0.get(side)?.rows.get(&row).copied()
    }

    /// Returns the ratio of ours to Node with a lock.
    pub(crate) fn ratio(&self, row: Row) -> Option<f64> {
        Some(self.value(NAMES[0], row)? / self.value(NAMES[1], row)?)
    }
}

/// Formats a value with about three significant digits.
pub(crate) fn short(value: f64) -> String {
    match value {
        value if value >= 100.0 => format!("{value:.0}"),
        value if value >= 10.0 => format!("{value:.1}"),
        value => format!("{value:.2}"),
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = ["", "ours", "Node + lock", "Node + Lua", "ratio", "goal"];
        let print = |f: &mut fmt::Formatter<'_>, [what, a, b, c, ratio, goal]: [&str; 6]| {
            writeln!(f, "{what:46} {a:>8} {b:>12} {c:>11} {ratio:>7} {goal:>7}")
        };
        print(f, line)?;
        for row in Row::ALL {
            let [a, b, c] = NAMES.map(|side| self.value(side, row).map(short).unwrap_or_default());
            let ratio = self.ratio(row);
            let mark = ratio.map(|ratio| if row.is_met(ratio) { "" } else { " *" });
            let ratio = ratio.map(|it| format!("{it:.2}")).unwrap_or_default();
            let sign = if row == Row::Matches { "≥" } else { "≤" };
            let goal = format!("{sign} {}{}", row.goal(), mark.unwrap_or_default());
            print(f, [row.name(), &a, &b, &c, &ratio, &goal])?;
        }
        write!(f, "ratio: ours to Node with a lock; *: goal not met")
    }
}
