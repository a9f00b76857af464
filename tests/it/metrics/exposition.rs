//! A parser for the Prometheus text format 0.0.4 that is stricter than Prometheus: each metric has one HELP and one
//! TYPE before its samples, no series appears twice, and histograms are consistent.

use std::collections::{BTreeMap, BTreeSet};

/// A parsed metrics page.
#[derive(Debug)]
pub(crate) struct MetricsPage {
    pub(crate) text: String,
    pub(crate) samples: Vec<Sample>,
    kinds: BTreeMap<String, String>,
}

/// One sample line.
#[derive(Debug)]
pub(crate) struct Sample {
    pub(crate) name: String,
    pub(crate) labels: Vec<(String, String)>,
    pub(crate) value: f64,
}

impl Sample {
    /// Returns a label's value.
    pub(crate) fn label(&self, name: &str) -> Option<&str> {
        self.labels.iter().find(|(label, _)| label == name).map(|(_, value)| value.as_str())
    }

    fn parse(line: &str) -> Self {
        let (series, value) = line.rsplit_once(' ').unwrap_or_else(|| panic!("no value: {line}"));
        let value = value.parse().unwrap_or_else(|_| panic!("invalid number: {line}"));
        let (name, labels) = match series.split_once('{') {
            Some((name, rest)) => {
                let inside =
                    rest.strip_suffix('}').unwrap_or_else(|| panic!("unclosed label set: {line}"));
                (name, labels(inside))
            }
            None => (series, Vec::new()),
        };
        assert!(is_name(name, true), "invalid metric name: {line}");
        let distinct: BTreeSet<_> = labels.iter().map(|(label, _)| label).collect();
        assert_eq!(distinct.len(), labels.len(), "duplicate label: {line}");
        Self { name: name.to_owned(), labels, value }
    }
}

impl MetricsPage {
    /// Parses a page, and panics on any violation of the format.
    pub(crate) fn parse(text: &str) -> Self {
        assert!(text.ends_with('\n'), "the page must end with a newline");
        let mut page = Self { text: text.to_owned(), samples: Vec::new(), kinds: BTreeMap::new() };
        let mut with_help = BTreeSet::new();
        let mut current = String::new();
        for line in text.lines() {
            if let Some(help) = line.strip_prefix("# HELP ") {
                let (name, words) = help.split_once(' ').expect("HELP has a text");
                assert!(with_help.insert(name.to_owned()), "duplicate {line}");
                assert!(!words.trim().is_empty(), "{line}");
            } else if let Some(kind) = line.strip_prefix("# TYPE ") {
                let (name, kind) = kind.split_once(' ').expect("TYPE has a type");
                assert!(["counter", "gauge", "histogram"].contains(&kind), "{line}");
                assert!(with_help.contains(name), "HELP must precede {line}");
                let before = page.kinds.insert(name.to_owned(), kind.to_owned());
                assert_eq!(before, None, "duplicate {line}");
                assert_eq!(kind == "counter", name.ends_with("_total"), "{line}");
                current = name.to_owned();
            } else {
                let sample = Sample::parse(line);
                let suffix = sample.name.strip_prefix(&current);
                let suffix =
                    suffix.unwrap_or_else(|| panic!("{line} does not belong to {current}"));
                let suffixes: &[&str] = match page.kinds[&current].as_str() {
                    "histogram" => &["_bucket", "_sum", "_count"],
                    _ => &[""],
                };
                assert!(suffixes.contains(&suffix), "{line} does not belong to {current}");
                page.samples.push(sample);
            }
        }
        page.check();
        page
    }

    /// Returns the type of a metric.
    pub(crate) fn kind(&self, name: &str) -> Option<&str> {
        self.kinds.get(name).map(String::as_str)
    }

    /// Returns the samples with this name that have at least these labels.
    pub(crate) fn matching<'a>(
        &'a self,
        name: &'a str,
        labels: &'a [(&'a str, &'a str)],
    ) -> impl Iterator<Item = &'a Sample> {
        let has = |sample: &Sample| {
            labels.iter().all(|(label, value)| sample.label(label) == Some(value))
        };
        self.samples.iter().filter(move |sample| sample.name == name && has(sample))
    }

    /// Returns the sum of the matching samples, or 0 if there are none.
    pub(crate) fn sum(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        self.matching(name, labels).map(|sample| sample.value).sum()
    }

    fn check(&self) {
        let mut seen = BTreeSet::new();
        // The (bound, cumulative count) pairs of each histogram, keyed by its name and its labels other than `le`.
        let mut histograms = BTreeMap::<_, Vec<(f64, f64)>>::new();
        for sample in &self.samples {
            assert!(seen.insert((&sample.name, &sample.labels)), "duplicate series: {sample:?}");
            assert!(sample.value.is_finite(), "{sample:?}");
            if let Some(name) = sample.name.strip_suffix("_bucket") {
                let bound = sample.label("le").expect("a bucket has a bound");
                let bound =
                    if bound == "+Inf" { f64::INFINITY } else { bound.parse().expect("a number") };
                let rest: Vec<_> = sample.labels.iter().filter(|(l, _)| l != "le").collect();
                histograms.entry((name, rest)).or_default().push((bound, sample.value));
            }
        }
        for ((name, labels), buckets) in histograms {
            assert!(
                buckets.is_sorted(),
                "bounds and counts of {name}{labels:?} must increase: {buckets:?}"
            );
            let last = *buckets.last().expect("a histogram has at least one bucket");
            let counts = self.samples.iter().filter(|sample| {
                sample.name == format!("{name}_count")
                    && sample.labels.iter().collect::<Vec<_>>() == labels
            });
            let counts: Vec<f64> = counts.map(|sample| sample.value).collect();
            assert_eq!((last.0, vec![last.1]), (f64::INFINITY, counts), "{name}{labels:?}");
            let counts: Vec<f64> = buckets.iter().map(|(_, count)| *count).collect();
            assert!(counts.is_sorted(), "{name}{labels:?}: {buckets:?}");
        }
    }
}

fn is_name(name: &str, colon: bool) -> bool {
    let rest = |c: char| c.is_ascii_alphanumeric() || c == '_' || (colon && c == ':');
    name.starts_with(|c: char| rest(c) && !c.is_ascii_digit()) && name.chars().all(rest)
}

/// Parses the label set between the braces.
fn labels(mut inside: &str) -> Vec<(String, String)> {
    let mut labels = Vec::new();
    while !inside.is_empty() {
        let (name, rest) = inside.split_once("=\"").expect("a label has a value");
        assert!(is_name(name, false), "invalid label name: {name}");
        let mut value = String::new();
        let mut chars = rest.char_indices();
        let end = loop {
            match chars.next().expect("a label value has a closing quote") {
                (offset, '"') => break offset,
                (_, '\\') => {
                    match chars.next().expect("a backslash is followed by a character").1 {
                        'n' => value.push('\n'),
                        it @ ('"' | '\\') => value.push(it),
                        it => panic!("invalid escape character {it}"),
                    }
                }
                (_, it) => value.push(it),
            }
        };
        labels.push((name.to_owned(), value));
        inside = &rest[end + 1..];
        if let Some(next) = inside.strip_prefix(',') {
            assert!(!next.is_empty(), "trailing comma");
            inside = next;
        } else {
            assert!(inside.is_empty(), "unexpected {inside} after a label");
        }
    }
    labels
}
