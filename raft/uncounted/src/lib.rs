//! No-op replacement for the `base2histogram` crate.
//!
//! openraft uses that crate for size and latency statistics, which this server never reads. On first use, the crate
//! allocates 27 MB of lookup tables for all sixteen of its resolutions, although openraft needs only one.
//!
//! This stub defines the items that openraft uses, and records nothing. `docs/design/consensus.md` explains when it can
//! be removed.

use std::fmt;
use std::marker::PhantomData;

/// A histogram that records nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

impl<T> Default for Histogram<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> Histogram<T> {
    /// Creates an empty histogram.
    #[must_use]
    pub const fn new() -> Self {
        Self(PhantomData)
    }

    /// Discards a value.
    pub const fn record(&mut self, _value: u64) {}

    /// Discards a value and its count.
    pub const fn record_n(&mut self, _value: u64, _count: u64) {}

    /// Returns zero for all percentiles.
    #[must_use]
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// Percentiles of a histogram. Always zero.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the field names are self-explanatory")]
pub struct PercentileStats {
    pub samples: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not counted")
    }
}

/// A chart that draws nothing.
#[derive(Debug, Clone, Default)]
pub struct AsciiChart;

impl AsciiChart {
    /// Creates an empty chart.
    #[must_use]
    pub const fn new() -> Self {
        Self
    }

    /// Discards a histogram.
    #[must_use]
    pub fn add(self, _name: &str, _histogram: Histogram) -> Self {
        self
    }
}

impl fmt::Display for AsciiChart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not counted")
    }
}
