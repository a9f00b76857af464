//! The CPU time that this process may use.

use std::num::NonZero;
use std::path::Path;
use std::time::Duration;

use crate::cgroup::{self, Group};

/// Returns the number of cores available, which is a fraction under a container's CPU limit. The limit can change.
pub fn cores() -> f64 {
    let usable = usable_cores() as f64;
    lowest_quota(&Group::all("cpu")).map_or(usable, |it| it.min(usable))
}

/// Returns the number of cores on which this process may run.
fn usable_cores() -> usize {
    #[cfg(target_os = "linux")]
    if let Some(set) = rustix::thread::sched_getaffinity(None).ok().filter(|_| crate::is_linux()) {
        return set.count() as usize;
    }
    // On Linux, this would round a quota down.
    std::thread::available_parallelism().map_or(1, NonZero::get)
}

fn lowest_quota(groups: &[Group]) -> Option<f64> {
    let of_group = |group: &Group| {
        let files = ["cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us"];
        let text: String = files.into_iter().filter_map(|it| group.read(it)).collect();
        let mut numbers = text
            .split_whitespace()
            .map(|it| it.parse::<NonZero<u32>>().ok().map(|it| f64::from(it.get())));
        Some(numbers.next()?? / numbers.next()??)
    };
    groups.iter().filter_map(of_group).reduce(f64::min)
}

/// What the processes of a control group have got of the CPU since it was created.
#[derive(Clone, Copy, Debug)]
pub struct GroupCpu {
    /// Their CPU time.
    pub used: Duration,
    /// The time for which one or more of them have waited for a core.
    pub waited: Duration,
}

impl GroupCpu {
    /// Reads this process's group. Returns `None` without cgroup v2 or pressure stall information, and in the root
    /// group, whose figures are those of the host.
    pub fn own() -> Option<Self> {
        let list = cgroup::own_list();
        let path = list.lines().find_map(|line| line.strip_prefix("0::/"))?;
        // Beside version 1, version 2 has a directory of its own.
        let groups = ["", "unified"].map(|it| Group(Path::new(cgroup::ROOT).join(it).join(path)));
        let group = groups.iter().find(|it| it.0.join("cgroup.type").exists())?;
        let micros_after = |file: &str, label: &str| {
            let text = group.read(file)?;
            let number = text.split_once(label)?.1.split_whitespace().next()?;
            number.parse().ok().map(Duration::from_micros)
        };
        // The first total is that of the line `some`.
        let waited = micros_after("cpu.pressure", "total=")?;
        Some(Self { used: micros_after("cpu.stat", "usage_usec")?, waited })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowest_quota_of_either_cgroup_version_counts() {
        let root = cgroup::root_with(&[
            ("pod/cpu.max", "50000 100000\n"),
            ("pod/game/cpu.max", "max 100000\n"),
            ("cpu/cpu.cfs_quota_us", "150000\n"),
            ("cpu/cpu.cfs_period_us", "100000\n"),
        ]);
        let quota = |list| lowest_quota(&Group::listed(list, "cpu", root.path()));
        assert_eq!(quota("0::/pod/game\n"), Some(0.5));
        assert_eq!(quota("3:cpuset:/\n1:cpu,cpuacct:/docker/1f\n"), Some(1.5));
        assert_eq!(quota("0::/\n"), None);
    }
}
