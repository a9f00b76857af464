//! Battles whose rules have failed here, kept as files: an author can play them again on his own machine.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serverv2_machine::RoomId;
use tracing::{error, warn};

/// Files kept; the oldest goes.
const FILES_MAX: usize = 100;

/// Says that a battle can't go on, and keeps it. A second time it says nothing.
pub(super) fn keep(folder: Option<&Path>, room: RoomId, why: &str, record: Option<String>) {
    let Some(folder) = folder else { return };
    let file = folder.join(format!("{room}.json"));
    if file.exists() {
        return;
    }
    match record.map_or(Ok(()), |record| write(folder, &file, &record)) {
        Ok(()) => error!(
            room.id = %room, %why, file = %file.display(),
            "the rules have failed and end their battle: `serverv2 rules replay` steps through the file"
        ),
        Err(problem) => {
            warn!(room.id = %room, %problem, file = %file.display(), "a failed battle is not kept");
            error!(room.id = %room, %why, "the rules have failed and end their battle");
        }
    }
}

fn write(folder: &Path, file: &Path, record: &str) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let mut known: Vec<(std::time::SystemTime, PathBuf)> = fs::read_dir(folder)?
        .filter_map(|entry| {
            let entry = entry.ok()?;
            Some((entry.metadata().ok()?.modified().ok()?, entry.path()))
        })
        .collect();
    known.sort();
    let too_many = (known.len() + 1).saturating_sub(FILES_MAX);
    known.iter().take(too_many).try_for_each(|(_, oldest)| fs::remove_file(oldest))?;
    fs::write(file, record)
}
