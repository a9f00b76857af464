//! File corruption faults: torn writes and bit flips.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rand::Rng as _;
use rand_chacha::ChaCha8Rng;

use super::disk::{NONE, SLOW_MS, becomes};
use super::membership::members_become;
use super::{Outcome, Strike};
use crate::broken::{Broken, Doing as _};
use crate::cluster::disk::Condition;

/// Block size for finding the used parts of a file. An all-zero block counts as unused.
const BLOCK: usize = 512;
/// Number of attempts to tear a write.
const TORN_TRIES: usize = 3;
const WRITE_PATIENCE: Duration = Duration::from_secs(2);
const LOOK_AGAIN: Duration = Duration::from_millis(2);
/// Text that a node logs together with the reason when it refuses its data directory.
const REASON: &str = "the server failed";

/// Cuts the power during a write. The disk is slowed first, so that an unsynced write exists.
pub(super) async fn torn(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let victim = strike.any();
    if !becomes(strike, victim, Condition::Healthy).await {
        return Ok(Outcome::skipped(NONE));
    }
    strike.begins(&[victim]);
    for _ in 0..TORN_TRIES {
        becomes(strike, victim, Condition::Slow(SLOW_MS)).await;
        tokio::time::sleep(strike.holds / 2).await;
        wait_for_a_write(strike, victim).await;
        let killed = strike.cluster.kill(victim).await;
        let torn = {
            let node = strike.cluster.node(victim).await;
            let (disk, folder) = (node.disk(), node.folder());
            let disk = disk.ok_or_else(|| Broken::new("tear a write", NONE))?;
            let rng = &mut strike.rng;
            tokio::task::block_in_place(|| disk.tear(folder, rng)).doing("tear a write")?
        };
        becomes(strike, victim, Condition::Healthy).await;
        let back = strike.restart(&[victim]).await;
        if let Some(torn) = torn {
            strike.found("torn", &torn);
            return Ok(Outcome::unless(killed && back, "the node was not running, or did not restart"));
        }
    }
    Ok(Outcome::skipped("the node had no unsynced writes"))
}

/// Waits for an unsynced write, with a timeout because an idle node writes nothing.
async fn wait_for_a_write(strike: &Strike<'_>, at: usize) {
    let began = Instant::now();
    while began.elapsed() < WRITE_PATIENCE {
        let has_unsynced = {
            let node = strike.cluster.node(at).await;
            node.disk().is_some_and(|disk| disk.has_unsynced(node.folder()))
        };
        if has_unsynced {
            return;
        }
        tokio::time::sleep(LOOK_AGAIN).await;
    }
}

/// Flips one bit in a node's files. The node may refuse to start and log the reason, in which case it is replaced as an
/// operator would do. If it starts, all invariants must hold.
pub(super) async fn bit_flip(strike: &mut Strike<'_>) -> Result<Outcome, Broken> {
    let victim = strike.any();
    strike.begins(&[victim]);
    let killed = strike.cluster.kill(victim).await;
    let folder = strike.cluster.node(victim).await.folder().to_owned();
    let flipped = flip(&folder, &mut strike.rng).doing("flip a bit")?;
    let Some(flipped) = flipped else { return Ok(Outcome::skipped("there is no file to corrupt")) };
    strike.found("flipped", &flipped);
    strike.hold().await;
    let back = strike.cluster.start_nodes(&[victim]).await;
    let Err(why) = back else {
        strike.found("starts-with-a-flipped-bit", &flipped);
        return Ok(Outcome::unless(killed, "the node was not running"));
    };
    // Record the node's exit, if it has not been recorded yet.
    strike.cluster.notice_deaths();
    strike.found("refuses-a-flipped-bit", &why);
    if strike.cluster.kill(victim).await {
        strike.found("not-ready", &why);
    } else if !strike.cluster.node(victim).await.has_said(REASON) {
        strike.found("refuses-without-a-reason", &why);
    }
    let former = strike.cluster.id(victim);
    let by = (victim + 1) % strike.cluster.size();
    let new = strike.cluster.replace(victim, by).await?;
    strike.cluster.insist(by, &["cluster", "remove", &former.to_string()]).await?;
    let whole = |members: &[u64]| members.contains(&new) && !members.contains(&former);
    let is_whole = members_become(strike, by, whole).await;
    Ok(Outcome::unless(killed && is_whole, "the node was not running, or its replacement is not a member"))
}

/// Flips one bit in a used block of a random file under the directory. Returns a description of the location.
fn flip(folder: &Path, rng: &mut ChaCha8Rng) -> io::Result<Option<String>> {
    let mut files = Vec::new();
    files_below(folder, &mut files)?;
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
    let at = rng.random_range(block * BLOCK..bytes.len().min((block + 1) * BLOCK));
    let bit = rng.random_range(0..8);
    let file = File::options().write(true).open(path)?;
    file.write_all_at(&[bytes[at] ^ (1 << bit)], at as u64)?;
    let name = path.strip_prefix(folder).unwrap_or(path).display();
    Ok(Some(format!("bit {bit} of byte {at} of {name} ({} bytes)", bytes.len())))
}

/// Recursively collects the non-empty files.
fn files_below(folder: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for item in fs::read_dir(folder)? {
        let (path, about) = item.and_then(|item| Ok((item.path(), item.metadata()?)))?;
        if about.is_dir() {
            files_below(&path, files)?;
        } else if about.is_file() && about.len() > 0 {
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
    fn one_bit_is_another_one_where_something_was_written() {
        for seed in 0..50 {
            let folder = tempfile::tempdir().expect("create a directory");
            let (path, empty) = (folder.path().join("db"), folder.path().join("lock"));
            let mut before = vec![0; 10 * BLOCK];
            before[4 * BLOCK] = 7;
            fs::write(&path, &before).expect("write a file");
            fs::write(empty, b"").expect("write a file");
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let told = flip(folder.path(), &mut rng).expect("flip a bit");
            assert!(told.is_some());
            let after = fs::read(&path).expect("the file exists");
            let bits = |at: usize| (before[at] ^ after[at]).count_ones();
            assert_eq!((0..before.len()).map(bits).sum::<u32>(), 1);
            assert_eq!((4 * BLOCK..5 * BLOCK).map(bits).sum::<u32>(), 1);
        }
    }
}
