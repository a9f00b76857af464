//! Finds and reads the control groups of this process, in both versions. Their limits can change at any time.

use std::fs;
use std::path::{Path, PathBuf};

pub(crate) const ROOT: &str = "/sys/fs/cgroup";

/// The directory of one group.
pub(crate) struct Group(pub(crate) PathBuf);

impl Group {
    /// Returns this process's groups that can have this controller, each before its ancestors.
    pub(crate) fn all(controller: &str) -> Vec<Self> {
        Self::listed(&own_list(), controller, Path::new(ROOT))
    }

    /// The same for the groups in `list`. A container may see its own group as the root.
    pub(crate) fn listed(list: &str, controller: &str, root: &Path) -> Vec<Self> {
        let own = list.lines().filter_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
            let is_listed = controllers.split(',').any(|it| it == controller);
            (is_listed || controllers.is_empty())
                .then(|| (root.join(if is_listed { controller } else { "" }), Path::new(path)))
        });
        own.flat_map(|(root, path)| path.ancestors().map(move |it| Self(root.join(it)))).collect()
    }

    pub(crate) fn read(&self, file: &str) -> Option<String> {
        fs::read_to_string(self.0.join(file)).ok()
    }

    /// Reads a file with one number. Returns `None` for no limit.
    pub(crate) fn number(&self, file: &str) -> Option<u64> {
        self.read(file)?.trim().parse().ok()
    }
}

/// Returns a line such as `4:memory:/path` for each hierarchy. That of version 2 names no controller.
pub(crate) fn own_list() -> String {
    crate::read_proc("self/cgroup").unwrap_or_default()
}

/// Returns a directory with these files of groups.
#[cfg(test)]
pub(crate) fn root_with(files: &[(&str, &str)]) -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    for (path, text) in files {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    root
}
