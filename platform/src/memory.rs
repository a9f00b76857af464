//! The memory that this process and its children may use.

use crate::cgroup::Group;
use crate::read_proc;

/// Returns the host's memory in bytes, or the limit of this process's control group if that is lower. It can change.
pub fn limit() -> Option<u64> {
    let info = read_proc("meminfo")?;
    let total = info.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let host = 1024 * total.trim().strip_suffix(" kB")?.parse::<u64>().ok()?;
    Some(lowest_limit(&Group::all("memory")).map_or(host, |it| it.min(host)))
}

/// Above `memory.high`, the kernel kills nothing, but slows the whole group until it is useless.
fn lowest_limit(groups: &[Group]) -> Option<u64> {
    let files = ["memory.max", "memory.high", "memory.limit_in_bytes"];
    groups.iter().flat_map(|group| files.map(|it| group.number(it))).flatten().min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cgroup::root_with;

    #[test]
    fn limit_is_found_in_ancestors_with_both_versions_of_control_groups() {
        let root = root_with(&[
            ("a/b/memory.max", "max\n"),
            ("a/c/memory.high", "2\n"),
            ("a/memory.max", "3\n"),
            ("memory/memory.limit_in_bytes", "1\n"),
        ]);
        let limit = |list| lowest_limit(&Group::listed(list, "memory", root.path()));
        let lists = ["0::/a/b", "0::/a/c", "4:memory:/docker/c", "3:cpu:/a", "0::/"];
        assert_eq!(lists.map(limit), [Some(3), Some(2), Some(1), None, None]);
    }
}
