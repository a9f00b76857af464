//! Benchmarks the latency until a Raft log entry is durable, singly and in batches, against appending the same bytes to
//! a plain file.
//!
//! `cargo bench -p serverv2-storage --bench append`
//!
//! The files are created in `TMPDIR`, whose disk dominates the results.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use serverv2_storage::{DataDir, LogStore, Record};

const ROUNDS: u64 = 3_000;
const BYTES: usize = 300;
const BATCH_SIZE: u64 = 64;

/// A dummy entry.
#[derive(Clone)]
struct DummyEntry(u64);

impl Record for DummyEntry {
    fn index(&self) -> u64 {
        self.0
    }

    fn encode(&self) -> Result<Vec<u8>, String> {
        let mut bytes = self.0.to_be_bytes().to_vec();
        bytes.resize(BYTES, 7);
        Ok(bytes)
    }

    fn decode(bytes: &[u8]) -> Result<Self, String> {
        let index = bytes.first_chunk().ok_or("too short")?;
        Ok(Self(u64::from_be_bytes(*index)))
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    println!("{:34} p50 us  p99 us  entries/s", "");
    for (label, batch_size) in [("one at a time", 1), ("64 at once", BATCH_SIZE)] {
        let directory = dir.path().join(batch_size.to_string());
        print(&format!("Raft log, {label}"), batch_size, log(&directory, batch_size)?);
        for (kind, is_preallocated) in [("growing file", false), ("preallocated file", true)] {
            let path = dir.path().join(format!("{batch_size}-{is_preallocated}"));
            print(
                &format!("{kind}, {label}"),
                batch_size,
                plain_file(&path, batch_size, is_preallocated)?,
            );
        }
    }
    Ok(())
}

fn log(path: &Path, batch_size: u64) -> Result<Vec<Duration>, Box<dyn std::error::Error>> {
    let log = LogStore::<DummyEntry>::open(&mut DataDir::open(path, 1)?)?;
    let mut times = Vec::new();
    for round in 0..ROUNDS {
        let (sender, durable) = mpsc::channel();
        let entries = (round * batch_size..(round + 1) * batch_size).map(DummyEntry).collect();
        let start = Instant::now();
        log.append(entries, Box::new(move |result| drop(sender.send(result))))?;
        durable.recv()??;
        times.push(start.elapsed());
    }
    Ok(times)
}

fn plain_file(path: &Path, batch_size: u64, is_preallocated: bool) -> io::Result<Vec<Duration>> {
    let file = File::create(path)?;
    let bytes = vec![7; BYTES * usize::try_from(batch_size).unwrap_or(1)];
    let length = bytes.len() as u64;
    if is_preallocated {
        for round in 0..ROUNDS {
            file.write_all_at(&vec![0; bytes.len()], round * length)?;
        }
        file.sync_all()?;
    }
    let append = |round| {
        let start = Instant::now();
        file.write_all_at(&bytes, round * length)?;
        file.sync_data()?;
        Ok(start.elapsed())
    };
    (0..ROUNDS).map(append).collect()
}

fn print(label: &str, batch_size: u64, mut times: Vec<Duration>) {
    times.sort_unstable();
    let at = |quantile: f64| times[((times.len() - 1) as f64 * quantile) as usize].as_micros();
    let rate = (batch_size * ROUNDS) as f64 / times.iter().sum::<Duration>().as_secs_f64();
    println!("{label:34} {:6}  {:6}  {rate:9.0}", at(0.5), at(0.99));
}
