//! File corruption faults: torn writes and bit flips.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use super::disk::{NO_DISKS, SLOW_MS, set_disk_condition};
use super::membership::wait_for_members;
use super::{FaultOutcome, Injection};
use crate::cluster::disk::DiskCondition;
use crate::error::{ErrorContext as _, HarnessError};

/// Block size for finding the used parts of a file. An all-zero block counts as unused.
const BLOCK: usize = 512;
/// Number of attempts to tear a write.
const TEAR_ATTEMPTS: usize = 3;
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Text that a node logs together with the reason when it refuses its data directory.
const FAILURE_MESSAGE: &str = "the server failed";

/// Cuts the power during a write. The disk is slowed first, so that an unsynced write exists.
pub(super) async fn torn(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let victim = injection.random_node();
    if !set_disk_condition(injection, victim, DiskCondition::Healthy).await {
        return Ok(FaultOutcome::skipped(NO_DISKS));
    }
    injection.record_start(&[victim]);
    for _ in 0..TEAR_ATTEMPTS {
        set_disk_condition(injection, victim, DiskCondition::Slow(SLOW_MS)).await;
        tokio::time::sleep(injection.duration / 2).await;
        wait_for_a_write(injection, victim).await;
        let killed = injection.cluster.kill(victim).await;
        let torn = {
            let node = injection.cluster.node(victim).await;
            let (disk, dir) = (node.disk(), node.dir());
            let disk = disk.ok_or_else(|| HarnessError::new("tear a write", NO_DISKS))?;
            let rng = &mut injection.rng;
            tokio::task::block_in_place(|| disk.tear(dir, rng)).context("tear a write")?
        };
        set_disk_condition(injection, victim, DiskCondition::Healthy).await;
        let restarted = injection.restart(&[victim]).await;
        if let Some(torn) = torn {
            injection.record_observation("torn", &torn);
            return Ok(FaultOutcome::installed_if(
                killed && restarted,
                "the node was not running, or did not restart",
            ));
        }
    }
    Ok(FaultOutcome::skipped("the node had no unsynced writes"))
}

/// Waits for an unsynced write, with a timeout because an idle node writes nothing.
async fn wait_for_a_write(injection: &Injection<'_>, index: usize) {
    let started_at = Instant::now();
    while started_at.elapsed() < WRITE_TIMEOUT {
        let has_unsynced = {
            let node = injection.cluster.node(index).await;
            node.disk().is_some_and(|disk| disk.has_unsynced(node.dir()))
        };
        if has_unsynced {
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Flips one bit in a node's files. The node may refuse to start and log the reason, in which case it is replaced as an
/// operator would do. If it starts, all invariants must hold.
pub(super) async fn bit_flip(injection: &mut Injection<'_>) -> Result<FaultOutcome, HarnessError> {
    let victim = injection.any_node();
    injection.record_start(&[victim]);
    let killed = injection.cluster.kill(victim).await;
    let dir = injection.cluster.node(victim).await.dir().to_owned();
    let flipped = flip(&dir, &mut injection.rng).context("flip a bit")?;
    let Some(flipped) = flipped else {
        return Ok(FaultOutcome::skipped("there is no file to corrupt"));
    };
    injection.record_observation("flipped", &flipped);
    injection.hold().await;
    let restarted = injection.cluster.start_nodes(&[victim]).await;
    let Err(error) = restarted else {
        injection.record_observation("starts-with-a-flipped-bit", &flipped);
        return Ok(FaultOutcome::installed_if(killed, "the node was not running"));
    };
    injection.record_observation("refuses-a-flipped-bit", &error);
    if injection.cluster.kill(victim).await {
        injection.record_observation("not-ready", &error);
    } else if !injection.cluster.node(victim).await.has_logged(FAILURE_MESSAGE) {
        injection.record_observation("refuses-without-a-reason", &error);
    }
    let old_id = injection.cluster.id(victim);
    let via = (victim + 1) % injection.cluster.size();
    let new = injection.cluster.replace(victim, via).await?;
    injection.cluster.command_with_retry(via, &["cluster", "remove", &old_id.to_string()]).await?;
    let shows_replacement = |members: &[u64]| members.contains(&new) && !members.contains(&old_id);
    let is_replaced = wait_for_members(injection, via, shows_replacement).await;
    Ok(FaultOutcome::installed_if(
        killed && is_replaced,
        "the node was not running, or its replacement is not a member",
    ))
}

/// Flips one bit in a used block of a random file under the directory. Returns a description of the location.
fn flip(dir: &Path, rng: &mut ChaCha8Rng) -> io::Result<Option<String>> {
    let mut files = Vec::new();
    files_below(dir, &mut files)?;
    files.sort();
    let Some(path) = (!files.is_empty()).then(|| &files[rng.random_range(0..files.len())]) else {
        return Ok(None);
    };
    let bytes = fs::read(path)?;
    let used: Vec<usize> = (0..bytes.len().div_ceil(BLOCK))
        .filter(|block| bytes.iter().skip(block * BLOCK).take(BLOCK).any(|byte| *byte != 0))
        .collect();
    let Some(block) = (!used.is_empty()).then(|| used[rng.random_range(0..used.len())]) else {
        return Ok(None);
    };
    let offset = rng.random_range(block * BLOCK..bytes.len().min((block + 1) * BLOCK));
    let bit = rng.random_range(0..8);
    let file = File::options().write(true).open(path)?;
    file.write_all_at(&[bytes[offset] ^ (1 << bit)], offset as u64)?;
    let name = path.strip_prefix(dir).unwrap_or(path).display();
    Ok(Some(format!("bit {bit} of byte {offset} of {name} ({} bytes)", bytes.len())))
}

/// Recursively collects the non-empty files.
fn files_below(dir: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for item in fs::read_dir(dir)? {
        let (path, metadata) = item.and_then(|item| Ok((item.path(), item.metadata()?)))?;
        if metadata.is_dir() {
            files_below(&path, files)?;
        } else if metadata.is_file() && metadata.len() > 0 {
            files.push(path);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    #[test]
    fn flips_exactly_one_bit_in_a_used_block() {
        for seed in 0..50 {
            let dir = tempfile::tempdir().expect("create a directory");
            let (path, empty) = (dir.path().join("db"), dir.path().join("lock"));
            let mut before = vec![0; 10 * BLOCK];
            before[4 * BLOCK] = 7;
            fs::write(&path, &before).expect("write a file");
            fs::write(empty, b"").expect("write a file");
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let location = flip(dir.path(), &mut rng).expect("flip a bit");
            assert!(location.is_some());
            let after = fs::read(&path).expect("the file exists");
            let bits = |offset: usize| (before[offset] ^ after[offset]).count_ones();
            assert_eq!((0..before.len()).map(bits).sum::<u32>(), 1);
            assert_eq!((4 * BLOCK..5 * BLOCK).map(bits).sum::<u32>(), 1);
        }
    }
}
