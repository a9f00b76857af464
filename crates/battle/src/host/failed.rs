//! Saves battles whose rules failed on this node as files, so that the rules' author can replay them locally.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serverv2_machine::RoomId;
use serverv2_raft::Cluster;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tracing::{error, warn};

use super::owned::{RebuildError, Source};
use crate::engines::Engines;

/// Maximum number of saved files. The oldest are deleted first.
const FILES_MAX: usize = 100;

/// Logs that a battle's rules failed and saves its recording. Does nothing if the file already exists.
pub(super) fn save_failure(dir: Option<&Path>, room: RoomId, why: &str, record: Option<String>) {
    let Some(dir) = dir else { return };
    let (file, why) = (dir.join(format!("{room}.json")), crate::rules_log::loggable(why));
    if file.exists() {
        return;
    }
    match record.map_or(Ok(()), |record| write(dir, &file, &record)) {
        Ok(()) => error!(
            room.id = %room, %why, file = %file.display(),
            "the rules failed, ending the battle; use `serverv2 rules replay` to step through the file"
        ),
        Err(problem) => {
            warn!(room.id = %room, %problem, file = %file.display(), "cannot save the failed battle");
            error!(room.id = %room, %why, "the rules failed, ending the battle");
        }
    }
}

/// Like [`save_failure`], for a battle whose replica began at a checkpoint, so that only a replay has its recording.
pub(super) async fn save_after_replay(
    (cluster, engines): (Cluster, Engines),
    room: RoomId,
    why: String,
) {
    /// Many battles may fail together, and their replays take at most one core.
    static REPLAYING: Mutex<()> = Mutex::const_new(());
    // The room is removed in a few seconds.
    let source = spawn_blocking(move || Source::read(&cluster, room, u32::MAX)).await;
    let source = source.ok().flatten();
    let turn = REPLAYING.lock().await;
    spawn_blocking(move || {
        let _turn = turn;
        let record = source.and_then(|source| match source.replay(&engines, None) {
            Ok(replica) => replica.battle().record(),
            Err(RebuildError::Diverged(replica)) => replica.battle().record(),
            Err(_) => None,
        });
        save_failure(engines.failures_dir(), room, &why, record);
    });
}

fn write(dir: &Path, file: &Path, record: &str) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    let mut files: Vec<(std::time::SystemTime, PathBuf)> = fs::read_dir(dir)?
        .filter_map(|entry| {
            let entry = entry.ok()?;
            Some((entry.metadata().ok()?.modified().ok()?, entry.path()))
        })
        .collect();
    files.sort();
    let excess = (files.len() + 1).saturating_sub(FILES_MAX);
    files.iter().take(excess).try_for_each(|(_, oldest)| fs::remove_file(oldest))?;
    fs::write(file, record)
}
