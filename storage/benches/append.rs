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

use serverv2_storage::{Folder, LogStore, Record};

const ROUNDS: u64 = 3_000;
const BYTES: usize = 300;
const GROUP: u64 = 64;

/// A dummy entry.
#[derive(Clone)]
struct Line(u64);

impl Record for Line {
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
    for (what, group) in [("one at a time", 1), ("64 at once", GROUP)] {
        let folder = dir.path().join(group.to_string());
        print(&format!("Raft log, {what}"), group, log(&folder, group)?);
        for (kind, has_room) in [("growing file", false), ("preallocated file", true)] {
            let path = dir.path().join(format!("{group}-{has_room}"));
            print(&format!("{kind}, {what}"), group, bare(&path, group, has_room)?);
        }
    }
    Ok(())
}

fn log(path: &Path, group: u64) -> Result<Vec<Duration>, Box<dyn std::error::Error>> {
    let log = LogStore::<Line>::open(&mut Folder::open(path, 1)?)?;
    let mut times = Vec::new();
    for round in 0..ROUNDS {
        let (told, durable) = mpsc::channel();
        let lines = (round * group..(round + 1) * group).map(Line).collect();
        let began = Instant::now();
        log.append(lines, Box::new(move |result| drop(told.send(result))))?;
        durable.recv()??;
        times.push(began.elapsed());
    }
    Ok(times)
}

fn bare(path: &Path, group: u64, has_room: bool) -> io::Result<Vec<Duration>> {
    let file = File::create(path)?;
    let bytes = vec![7; BYTES * usize::try_from(group).unwrap_or(1)];
    let length = bytes.len() as u64;
    if has_room {
        for round in 0..ROUNDS {
            file.write_all_at(&vec![0; bytes.len()], round * length)?;
        }
        file.sync_all()?;
    }
    let append = |round| {
        let began = Instant::now();
        file.write_all_at(&bytes, round * length)?;
        file.sync_data()?;
        Ok(began.elapsed())
    };
    (0..ROUNDS).map(append).collect()
}

fn print(what: &str, group: u64, mut times: Vec<Duration>) {
    times.sort_unstable();
    let at = |share: f64| times[((times.len() - 1) as f64 * share) as usize].as_micros();
    let rate = (group * ROUNDS) as f64 / times.iter().sum::<Duration>().as_secs_f64();
    println!("{what:34} {:6}  {:6}  {rate:9.0}", at(0.5), at(0.99));
}
