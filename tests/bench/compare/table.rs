//! The comparison table: each server's results in each round.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use crate::parts::recorder::quantile;
use crate::sides::{NAMES, OURS};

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
    ChoiceRate,
    ChoiceCpu,
    ChoiceMessages,
    ChoiceBytes,
    IdleSocketMemory,
    EmptyNodeMemory,
}

impl Row {
    pub(crate) const ALL: [Self; 16] = [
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
        Self::ChoiceRate,
        Self::ChoiceCpu,
        Self::ChoiceMessages,
        Self::ChoiceBytes,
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
            Self::MatchCpu => "CPU time per match, ms",
            Self::QuietMedian => "choice to opponent, 100 choices/s, p50, ms",
            Self::QuietP99 => "choice to opponent, 100 choices/s, p99, ms",
            Self::BusyMedian => "choice to opponent, 400 choices/s, p50, ms",
            Self::BusyP99 => "choice to opponent, 400 choices/s, p99, ms",
            Self::ChoiceRate => "choices/s actually made at 400 choices/s",
            Self::ChoiceCpu => "CPU time per choice, 400 choices/s, ms",
            Self::ChoiceMessages => "messages to clients per choice",
            Self::ChoiceBytes => "bytes to clients per choice",
            Self::IdleSocketMemory => "memory of an idle socket, KiB",
            Self::EmptyNodeMemory => "memory of an empty node, MiB",
        }
    }
}

/// The results of one server under one load.
#[derive(Debug, Default)]
pub(crate) struct ServerResults {
    pub(crate) rows: BTreeMap<Row, f64>,
    /// A breakdown of the cost of one choice, by name.
    pub(crate) costs: BTreeMap<String, f64>,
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

/// The results of all servers, loads and rounds.
#[derive(Debug, Default)]
pub(crate) struct Table(BTreeMap<&'static str, Vec<ServerResults>>);

impl Table {
    pub(crate) fn add(&mut self, side: &'static str, results: ServerResults) {
        self.0.entry(side).or_default().push(results);
    }

    fn results(&self, side: &str) -> &[ServerResults] {
        self.0.get(side).map(Vec::as_slice).unwrap_or_default()
    }

    /// Returns the value of each round.
    pub(crate) fn rounds(&self, side: &str, row: Row) -> Vec<f64> {
        self.results(side).iter().filter_map(|it| it.rows.get(&row)).copied().collect()
    }

    /// Returns the median of the rounds.
    pub(crate) fn value(&self, side: &str, row: Row) -> Option<f64> {
        median(self.rounds(side, row))
    }

    /// Returns the sorted samples of all rounds.
    pub(crate) fn times(&self, side: &str, row: Row) -> Vec<f64> {
        let rounds = self.results(side).iter().filter_map(|it| it.times.get(&row));
        let mut times: Vec<f64> = rounds.flatten().copied().collect();
        times.sort_by(f64::total_cmp);
        times
    }

    /// Returns the median of each cost per choice, except those that round to zero.
    pub(crate) fn costs(&self, side: &str) -> BTreeMap<&str, f64> {
        let results = self.results(side);
        let names: BTreeSet<&String> = results.iter().flat_map(|it| it.costs.keys()).collect();
        let costs = names.into_iter().filter_map(|name| {
            let rounds = results.iter().filter_map(|it| it.costs.get(name)).copied();
            Some((name.as_str(), median(rounds.collect())?))
        });
        costs.filter(|(_, cost)| *cost >= 0.0005).collect()
    }
}

fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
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
        let print = |f: &mut fmt::Formatter<'_>, what: &str, [a, b, c]: [String; 3]| {
            writeln!(f, "{what:46} {a:>8} {b:>8} {c:>8}")
        };
        print(f, "", NAMES.map(str::to_owned))?;
        for row in Row::ALL {
            let values = NAMES.map(|side| self.value(side, row).map(short).unwrap_or_default());
            print(f, row.name(), values)?;
        }
        let costs = self.costs(OURS);
        if !costs.is_empty() {
            writeln!(f, "\n{OURS}, per choice at 400 choices/s, all processes together:")?;
        }
        for (name, cost) in costs {
            writeln!(f, "  {name:44} {cost:8.3}")?;
        }
        Ok(())
    }
}
