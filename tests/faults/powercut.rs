//! Simulated power cuts: runs a process on a disk that loses unsynced writes.
//!
//! `powercut.c` is preloaded into the process and maintains an image of the durable data. After the process is killed,
//! its directory is rebuilt from that image. This models the worst case that the system interface permits, not what
//! every disk does.

use std::fs;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

const SOURCE: &str = include_str!("powercut.c");

/// The durable image of one directory.
pub(crate) struct PowerCut {
    image: tempfile::TempDir,
}

impl PowerCut {
    pub(crate) fn new() -> Self {
        Self { image: tempfile::tempdir().expect("create a directory for the image") }
    }

    /// Returns the environment variables that the process needs.
    pub(crate) fn env(&self, dir: &Path) -> [(&'static str, PathBuf); 3] {
        // The library compares against the canonical path.
        let dir = dir.canonicalize().expect("the directory exists");
        [
            ("LD_PRELOAD", library().to_owned()),
            ("POWERCUT_DIR", dir),
            ("POWERCUT_IMAGE", self.image.path().to_owned()),
        ]
    }

    /// Discards the dead process's unsynced writes. Returns the number of directory entries and files that changed.
    pub(crate) fn roll_back(&self, dir: &Path) -> usize {
        if !self.image.path().join("whole").exists() {
            // The process died before the initial image was complete.
            self.clear_image();
            return 0;
        }
        self.finish_syncs();
        let inode = fs::metadata(dir).expect("the directory exists").ino();
        let rebuilt = self.image.path().join("rebuilt");
        fs::create_dir(&rebuilt).expect("create a directory");
        self.rebuild(&rebuilt, inode);
        let undone = differences(dir, &rebuilt);
        for item in fs::read_dir(dir).expect("list the directory").flatten() {
            let path = item.path();
            let removed =
                if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
            removed.expect("remove the old entry");
        }
        for item in fs::read_dir(&rebuilt).expect("list the directory").flatten() {
            fs::rename(item.path(), dir.join(item.file_name())).expect("move the rebuilt entry");
        }
        self.clear_image();
        undone
    }

    fn clear_image(&self) {
        for item in fs::read_dir(self.image.path()).expect("list the directory").flatten() {
            fs::remove_dir_all(item.path()).expect("clear the image");
        }
    }

    /// Makes syncs atomic: one that was in progress when the process died is either completed or ignored.
    fn finish_syncs(&self) {
        for item in fs::read_dir(self.image.path().join("pending")).into_iter().flatten().flatten()
        {
            let name = item.file_name();
            let Some(inode) = name.to_str().filter(|name| !name.contains('.')) else { continue };
            let path = self.image.path().join("files").join(inode);
            let file = fs::File::options().write(true).create(true).truncate(false).open(path);
            let file = file.expect("open the image");
            let pending = fs::read(item.path()).expect("read the pending sync");
            let mut rest = &pending[..];
            while let Some((head, remaining)) = rest.split_first_chunk::<16>() {
                let number = |at: usize| {
                    i64::from_ne_bytes(head[at..at + 8].try_into().expect("eight bytes"))
                };
                let count = u64::try_from(number(8)).expect("a length");
                rest = remaining;
                if let Ok(at) = u64::try_from(number(0)) {
                    let bytes =
                        &remaining[..usize::try_from(count).expect("the length fits in usize")];
                    file.write_all_at(bytes, at).expect("write the image");
                    rest = &remaining[bytes.len()..];
                } else {
                    file.set_len(count).expect("truncate the image");
                }
            }
        }
    }

    fn rebuild(&self, to: &Path, inode: u64) {
        let list = self.image.path().join("lists").join(inode.to_string());
        for line in fs::read_to_string(list).unwrap_or_default().lines() {
            let mut parts = line.splitn(3, ' ');
            let mut part = || parts.next().expect("a line has three parts");
            let (inode, kind, name) = (part(), part(), part());
            if kind == "d" {
                fs::create_dir(to.join(name)).expect("create a directory");
                self.rebuild(&to.join(name), inode.parse().expect("an inode"));
            } else {
                let bytes = fs::read(self.image.path().join("files").join(inode));
                // The directory entry may have been synced without any of the file's data.
                fs::write(to.join(name), bytes.unwrap_or_default()).expect("write a file");
            }
        }
    }
}

fn differences(before: &Path, after: &Path) -> usize {
    let names = |path: &Path| -> std::collections::BTreeSet<_> {
        fs::read_dir(path).into_iter().flatten().flatten().map(|item| item.file_name()).collect()
    };
    let (was, is) = (names(before), names(after));
    let in_common = was.intersection(&is).map(|name| {
        let (before, after) = (before.join(name), after.join(name));
        match before.is_dir() {
            true => differences(&before, &after),
            false => usize::from(fs::read(before).ok() != fs::read(after).ok()),
        }
    });
    in_common.sum::<usize>() + was.symmetric_difference(&is).count()
}

/// Returns the path of the compiled library.
fn library() -> &'static Path {
    static LIBRARY: OnceLock<PathBuf> = OnceLock::new();
    LIBRARY.get_or_init(|| super::library::compiled("powercut", SOURCE))
}
