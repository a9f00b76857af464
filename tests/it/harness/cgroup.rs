//! Control groups that limit processes as a container does. Each is a new child of this process's own group.

use std::fs;
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

const REMOVAL_TIMEOUT: Duration = Duration::from_secs(15);
const MEMORY_FILES: [&str; 2] = ["memory.max", "memory.limit_in_bytes"];

/// Returns the ids of a process's children, such as a node's rules processes.
pub(crate) fn children(pid: u32) -> Vec<u32> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).expect("the process runs");
    let lists = threads.filter_map(|it| fs::read_to_string(it.ok()?.path().join("children")).ok());
    lists.collect::<String>().split_whitespace().flat_map(str::parse).collect()
}

/// A control group, which is removed on drop.
pub(crate) struct ControlGroup(PathBuf);

impl ControlGroup {
    /// Creates a group that has one of these files, such as `pids.max`. If the host does not allow that, it reports that
    /// the test is not run.
    pub(crate) fn with(files: &[&str]) -> Option<Self> {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let list = fs::read_to_string("/proc/self/cgroup").expect("list the control groups");
        let wanted = files[0].split('.').next();
        let parents = list.lines().filter_map(|line| line.split_once(':')?.1.split_once(":/"));
        let parents = parents.flat_map(|(controllers, path)| {
            let roots = match controllers {
                "" => vec!["unified", ""],
                _ => controllers.split(',').filter(|it| Some(*it) == wanted).collect(),
            };
            roots.into_iter().map(move |it| PathBuf::from("/sys/fs/cgroup").join(it).join(path))
        });
        let group = parents.filter(|it| it.join("cgroup.procs").exists()).find_map(|parent| {
            let number = NUMBER.fetch_add(1, Ordering::Relaxed);
            let dir = parent.join(format!("serverv2-test-{}-{number}", std::process::id()));
            let group = fs::create_dir(&dir).ok().map(|()| Self(dir))?;
            files.iter().any(|it| group.has(it)).then_some(group)
        });
        if group.is_none() {
            // The test harness would capture `eprintln!`.
            let notice = format!("NOT RUN: a test that needs a control group with {}\n", files[0]);
            std::io::stderr().write_all(notice.as_bytes()).expect("write the notice");
        }
        group
    }

    /// Creates a group with a limit on its memory.
    pub(crate) fn with_memory(mib: u64) -> Option<Self> {
        Self::with(&MEMORY_FILES).inspect(|group| group.set_memory(mib))
    }

    pub(crate) fn set_memory(&self, mib: u64) {
        MEMORY_FILES.iter().filter(|it| self.has(it)).for_each(|it| self.set(it, &(mib << 20)));
    }

    pub(crate) fn has(&self, file: &str) -> bool {
        self.0.join(file).exists()
    }

    pub(crate) fn set(&self, file: &str, value: &(impl ToString + ?Sized)) {
        fs::write(self.0.join(file), value.to_string()).expect("write to the control group");
    }

    /// Returns the last number in a file.
    pub(crate) fn number(&self, file: &str) -> u64 {
        let text = fs::read_to_string(self.0.join(file)).expect("read from the control group");
        text.split_whitespace().last().and_then(|it| it.parse().ok()).expect("a number")
    }

    /// Moves a process here. The children that it starts later are here too.
    pub(crate) fn add(&self, pid: u32) {
        self.set("cgroup.procs", &pid);
    }
}

impl Drop for ControlGroup {
    fn drop(&mut self) {
        let started = Instant::now();
        while fs::remove_dir(&self.0).is_err() && started.elapsed() < REMOVAL_TIMEOUT {
            for pid in fs::read_to_string(self.0.join("cgroup.procs")).unwrap_or_default().lines() {
                // It may have exited.
                let _ = fs::write(self.0.with_file_name("cgroup.procs"), pid);
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}
