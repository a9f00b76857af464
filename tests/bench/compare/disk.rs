//! Disk baseline for a log: raw appends, each synced before the next.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

use crate::parts::recorder::quantile;

const APPENDS: usize = 1_000;
/// Size of an entry with one choice, and the number of entries per sync in the batched case.
const ENTRY_BYTES: usize = 300;
const BATCH_SIZE: usize = 64;

/// Measures the disk that holds the temporary directory, which the nodes also use.
pub(crate) fn limits() -> String {
    let cases = [
        ("one at a time, extending the file", 1, false),
        ("one at a time, into preallocated blocks", 1, true),
        ("64 at once, into preallocated blocks", BATCH_SIZE, true),
    ];
    let mut report = "raw append of 300 bytes with fdatasync:".to_owned();
    for (what, group, preallocated) in cases {
        match measure(group, preallocated) {
            Ok(mut times) => {
                times.sort_unstable();
                let [p50, p99] = [0.5, 0.99].map(|share| quantile(&times, share));
                let rate = group as f64 / times.iter().sum::<Duration>().as_secs_f64()
                    * times.len() as f64;
                report += &format!("\n  {what:50} p50 {p50:.2}, p99 {p99:.2} ms, {rate:.0}/s");
            }
            Err(error) => report += &format!("\n  {what}: {error}"),
        }
    }
    report
}

fn measure(group: usize, preallocated: bool) -> io::Result<Vec<Duration>> {
    let dir = tempfile::tempdir()?;
    let file = File::create(dir.path().join("log"))?;
    let bytes = vec![7; ENTRY_BYTES * group];
    if preallocated {
        file.write_all_at(&vec![0; bytes.len() * APPENDS], 0)?;
        file.sync_all()?;
    }
    (0..APPENDS)
        .map(|at| {
            let started_at = Instant::now();
            file.write_all_at(&bytes, (at * bytes.len()) as u64)?;
            file.sync_data()?;
            Ok(started_at.elapsed())
        })
        .collect()
}
