//! Measures what sled costs for the console's history, and what it would cost for the records, beside lsm-tree.
//! docs/design/dependencies.md has the results. Each database is opened by a new process, which reports its own use.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::Command;

use lsm_tree::config::PartitioningPolicy;
use lsm_tree::{AbstractTree as _, AnyTree, Config, SequenceNumberCounter};
use serverv2_storage::HistoryStore;
use xxhash_rust::xxh3::xxh3_128;

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

const SAMPLES_PER_DAY: u64 = 8_640;
const SAMPLE: [u8; 80] = [7; 80];
const RECORD: [u8; 200] = [7; 200];

fn main() -> Result {
    if let [_, engine, dir] = &std::env::args().collect::<Vec<_>>()[..] {
        return open(engine, Path::new(dir));
    }
    for (days, event_bytes) in [(0, 200), (1, 200), (1, 1_300), (7, 200)] {
        let dir = tempfile::tempdir()?;
        let store = HistoryStore::open(dir.path(), |_, _| Ok(()))?;
        store.append(1, &vec![vec![7; event_bytes]; if days == 0 { 0 } else { 1_500 }], 1_500)?;
        for _ in 0..days * 24 * 6 {
            store.append(0, &vec![SAMPLE.to_vec(); 60], SAMPLES_PER_DAY)?;
            store.sync()?;
        }
        drop(store);
        report(
            &format!("history of {days} days, with events of {event_bytes} bytes"),
            "history",
            dir.path(),
        )?;
    }
    for count in [20_000_u64, 200_000] {
        let keys = (0..count).map(|at| xxh3_128(&at.to_be_bytes()).to_be_bytes());
        let (in_sled, in_lsm) = (tempfile::tempdir()?, tempfile::tempdir()?);
        let (db, tree) = (open_sled(in_sled.path())?, open_lsm(in_lsm.path())?);
        for (number, key) in (0..).zip(keys) {
            db.insert(key, &RECORD[..])?;
            tree.insert(key, RECORD, number);
        }
        db.flush()?;
        tree.flush_active_memtable(0)?;
        drop((db, tree));
        report(&format!("{count} records in sled"), "sled", in_sled.path())?;
        report(&format!("{count} records in lsm-tree"), "lsm-tree", in_lsm.path())?;
    }
    Ok(())
}

fn open_sled(dir: &Path) -> Result<sled::Db> {
    Ok(sled::Config::new().path(dir).cache_capacity(6 << 20).open()?)
}

fn open_lsm(dir: &Path) -> Result<AnyTree> {
    let config =
        Config::new(dir, SequenceNumberCounter::default(), SequenceNumberCounter::default());
    let config = config.index_block_partitioning_policy(PartitioningPolicy::all(true));
    Ok(config.filter_block_partitioning_policy(PartitioningPolicy::all(true)).open()?)
}

fn report(name: &str, engine: &str, dir: &Path) -> Result {
    print!("{name}: {:.1} MiB on disk, ", size(dir)? as f64 / 1_048_576.0);
    let output = Command::new(std::env::current_exe()?).arg(engine).arg(dir).output()?;
    print!("{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
    Ok(())
}

fn size(path: &Path) -> Result<u64> {
    if path.is_file() {
        return Ok(path.metadata()?.len());
    }
    fs::read_dir(path)?.map(|entry| size(&entry?.path())).sum()
}

/// Opens a database, and prints what that has added to this process.
fn open(engine: &str, dir: &Path) -> Result {
    let usage = || -> Result<_> {
        Ok([
            number("io", "rchar:")? / 1_024.0,
            number("status", "RssAnon:")?,
            number("status", "Threads:")?,
        ])
    };
    let before = usage()?;
    let _database: Box<dyn std::any::Any> = match engine {
        "history" => {
            let store = HistoryStore::open(dir, |_, _| Ok(()))?;
            store.append(0, &[SAMPLE.to_vec()], SAMPLES_PER_DAY)?;
            store.sync()?;
            Box::new(store)
        }
        "sled" => Box::new(open_sled(dir)?),
        _ => Box::new(open_lsm(dir)?),
    };
    let after = usage()?;
    let [read, memory, threads] = [0, 1, 2].map(|at| after[at] - before[at]);
    let (read, memory) = (read / 1_024.0, memory / 1_024.0);
    println!("{read:.1} MiB read to open, {memory:.1} MiB of memory, {threads} threads");
    Ok(())
}

/// Reads a number from one of this process's files in `/proc`.
fn number(file: &str, name: &str) -> Result<f64> {
    let text = fs::read_to_string(Path::new("/proc/self").join(file))?;
    let mut words = text.split_whitespace().skip_while(|word| *word != name);
    Ok(words.nth(1).ok_or("the kernel does not report this")?.parse()?)
}
