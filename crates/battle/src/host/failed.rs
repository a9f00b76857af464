//! Saves battles whose rules failed on this node as files, so that the rules' author can replay them locally.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serverv2_machine::RoomId;
use tracing::{error, warn};

/// Maximum number of saved files. The oldest are deleted first.
const FILES_MAX: usize = 100;

/// Logs that a battle's rules failed and saves its recording. Does nothing if the file already exists.
pub(super) fn save_failure(dir: Option<&Path>, room: RoomId, why: &str, record: Option<String>) {
    let Some(dir) = dir else { return };
    let file = dir.join(format!("{room}.json"));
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
