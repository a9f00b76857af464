//! The memory that this process and its children may use.

use std::fs;
use std::path::Path;

use crate::read_proc;

/// Returns the host's memory in bytes, or the limit of this process's control group if that is lower.
pub fn limit() -> Option<u64> {
    let info = read_proc("meminfo")?;
    let total = info.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let host = 1024 * total.trim().strip_suffix(" kB")?.parse::<u64>().ok()?;
    let groups = read_proc("self/cgroup").unwrap_or_default();
    let limits =
        groups.lines().filter_map(|it| group_limit(it, |path| fs::read_to_string(path).ok()));
    limits.chain([host]).min()
}

/// Returns the lowest limit of a group and its ancestors. A container may see its own group as the root.
fn group_limit(line: &str, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let (controller, group) = line.split_once(':')?.1.split_once(":/")?;
    let file = match controller {
        "" => "memory.max",
        "memory" => "memory.limit_in_bytes",
        _ => return None,
    };
    let root = Path::new("/sys/fs/cgroup").join(controller);
    let texts = Path::new(group).ancestors().filter_map(|it| read(&root.join(it).join(file)));
    texts.filter_map(|it| it.trim().parse().ok()).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_found_in_ancestors_with_both_versions_of_control_groups() {
        let read = |path: &Path| match path.to_str()?.strip_prefix("/sys/fs/cgroup/")? {
            "a/b/memory.max" => Some("max\n".to_owned()),
            "a/memory.max" => Some("2\n".to_owned()),
            "memory/memory.limit_in_bytes" => Some("1\n".to_owned()),
            _ => None,
        };
        let lines = ["0::/a/b", "4:memory:/docker/c", "3:cpu:/a", "0::/"];
        assert_eq!(lines.map(|it| group_limit(it, read)), [Some(2), Some(1), None, None]);
    }
}
