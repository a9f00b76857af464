//! Helpers for writing metrics with the library's encoder.

use std::fmt;

use prometheus_client::encoding::{
    DescriptorEncoder, EncodeCounterValue, EncodeGaugeValue, MetricEncoder, NoLabelSet,
};
use prometheus_client::metrics::MetricType;
use serverv2_raft::HistogramCounts;

/// A metric's name, without the `_total` suffix of counters, and its help text.
pub(super) type MetricName = (&'static str, &'static str);

/// Writer for a metrics page.
pub(super) struct MetricsPage<'a>(DescriptorEncoder<'a>);

impl<'a> MetricsPage<'a> {
    /// Wraps an encoder.
    pub(super) fn new(encoder: DescriptorEncoder<'a>) -> Self {
        Self(encoder)
    }

    /// Writes an info metric. `_info` is appended to its name.
    pub(super) fn info(&mut self, name: MetricName, labels: &[(&str, &str)]) -> fmt::Result {
        self.describe(name, MetricType::Info)?.encode_info(&labels)
    }

    /// Writes a gauge.
    pub(super) fn gauge(
        &mut self,
        name: MetricName,
        value: impl EncodeGaugeValue + Copy,
    ) -> fmt::Result {
        self.describe(name, MetricType::Gauge)?.encode_gauge(&value)
    }

    /// Writes a gauge for each value of a label.
    pub(super) fn gauges<V: EncodeGaugeValue>(
        &mut self,
        name: MetricName,
        label: &'static str,
        values: impl IntoIterator<Item = (&'static str, V)>,
    ) -> fmt::Result {
        let mut metric = self.describe(name, MetricType::Gauge)?;
        for (label_value, value) in values {
            metric.encode_family(&[(label, label_value)])?.encode_gauge(&value)?;
        }
        Ok(())
    }

    /// Writes a gauge for each combination of labels.
    pub(super) fn gauges_by<const N: usize>(
        &mut self,
        name: MetricName,
        values: impl IntoIterator<Item = ([(&'static str, String); N], u64)>,
    ) -> fmt::Result {
        let mut metric = self.describe(name, MetricType::Gauge)?;
        for (labels, value) in values {
            metric.encode_family(&labels)?.encode_gauge(&value)?;
        }
        Ok(())
    }

    /// Writes a counter. `_total` is appended to its name.
    pub(super) fn counter(
        &mut self,
        name: MetricName,
        value: impl EncodeCounterValue + Copy,
    ) -> fmt::Result {
        self.describe(name, MetricType::Counter)?.encode_counter::<NoLabelSet, _, f64>(&value, None)
    }

    /// Writes a counter for each value of a label.
    pub(super) fn counters(
        &mut self,
        name: MetricName,
        label: &'static str,
        values: impl IntoIterator<Item = (&'static str, u64)>,
    ) -> fmt::Result {
        let values = values.into_iter().map(|(label_value, value)| ([(label, label_value)], value));
        self.counters_by(name, values)
    }

    /// Writes a counter for each combination of labels.
    pub(super) fn counters_by<'v, const N: usize, V: EncodeCounterValue>(
        &mut self,
        name: MetricName,
        values: impl IntoIterator<Item = ([(&'static str, &'v str); N], V)>,
    ) -> fmt::Result {
        let mut metric = self.describe(name, MetricType::Counter)?;
        for (labels, value) in values {
            let mut series = metric.encode_family(&labels)?;
            series.encode_counter::<NoLabelSet, _, f64>(&value, None)?;
        }
        Ok(())
    }

    /// Writes a histogram of durations, converting microseconds to seconds.
    pub(super) fn durations(&mut self, name: MetricName, counts: &HistogramCounts) -> fmt::Result {
        self.histogram(name, counts, 1_000_000.0)
    }

    /// Writes a duration histogram for each value of a label. Empty ones are omitted.
    pub(super) fn durations_by(
        &mut self,
        name: MetricName,
        label: &'static str,
        counts: impl IntoIterator<Item = (&'static str, HistogramCounts)>,
    ) -> fmt::Result {
        let mut metric = self.describe(name, MetricType::Histogram)?;
        for (label_value, counts) in counts {
            let (buckets, count) = buckets_of(&counts, 1_000_000.0);
            if count > 0 {
                let labels = [(label, label_value)];
                let mut series = metric.encode_family(&labels)?;
                let sum = counts.sum as f64 / 1_000_000.0;
                series.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)?;
            }
        }
        Ok(())
    }

    /// Writes a histogram of sizes, in bytes.
    pub(super) fn sizes(&mut self, name: MetricName, counts: &HistogramCounts) -> fmt::Result {
        self.histogram(name, counts, 1.0)
    }

    fn histogram(
        &mut self,
        name: MetricName,
        counts: &HistogramCounts,
        divisor: f64,
    ) -> fmt::Result {
        let (buckets, count) = buckets_of(counts, divisor);
        let mut metric = self.describe(name, MetricType::Histogram)?;
        metric.encode_histogram::<NoLabelSet>(counts.sum as f64 / divisor, count, &buckets, None)
    }

    fn describe(
        &mut self,
        (name, help): MetricName,
        kind: MetricType,
    ) -> Result<MetricEncoder<'_>, fmt::Error> {
        self.0.encode_descriptor(name, help, None, kind)
    }
}

/// Returns each bucket's upper bound and non-cumulative count, and the total count.
fn buckets_of(counts: &HistogramCounts, divisor: f64) -> (Vec<(f64, u64)>, u64) {
    let bounds = counts.buckets.iter().map(|(bound, count)| (*bound as f64 / divisor, *count));
    let buckets: Vec<_> = bounds.chain([(f64::INFINITY, counts.above)]).collect();
    let count = buckets.iter().map(|(_, count)| count).sum();
    (buckets, count)
}
