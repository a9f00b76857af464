//! The CPU time that this process may use.

use std::fs;
use std::num::NonZero;
use std::path::Path;

/// Returns the number of cores available, which is a fraction under a container's CPU limit. The limit can change.
pub fn cores() -> f64 {
    let quota =
        crate::read_proc("self/cgroup").and_then(|it| quota(&it, Path::new("/sys/fs/cgroup")));
    // This rounds a quota down, to at least 1.
    let whole = std::thread::available_parallelism().map_or(1, NonZero::get) as f64;
    quota.filter(|it| *it < whole + 1.0).unwrap_or(whole)
}

/// Returns the lowest quota of these cgroups and their ancestors. A container may see its own cgroup as the root.
fn quota(cgroups: &str, root: &Path) -> Option<f64> {
    let of_line = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        let (root, files): (_, &[&str]) = match controllers {
            "" => (root.to_owned(), &["cpu.max"]),
            _ if controllers.split(',').any(|it| it == "cpu") => {
                (root.join("cpu"), &["cpu.cfs_quota_us", "cpu.cfs_period_us"])
            }
            _ => return None,
        };
        let of_dir = |dir: &Path| {
            let text: String = files
                .iter()
                .filter_map(|it| fs::read_to_string(root.join(dir).join(it)).ok())
                .collect();
            let mut numbers = text
                .split_whitespace()
                .map(|it| it.parse::<NonZero<u32>>().ok().map(|it| f64::from(it.get())));
            Some(numbers.next()?? / numbers.next()??)
        };
        Path::new(path).ancestors().filter_map(of_dir).reduce(f64::min)
    };
    cgroups.lines().filter_map(of_line).reduce(f64::min)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowest_quota_of_either_cgroup_version_counts() {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in [
            ("pod/cpu.max", "50000 100000\n"),
            ("pod/game/cpu.max", "max 100000\n"),
            ("cpu/cpu.cfs_quota_us", "150000\n"),
            ("cpu/cpu.cfs_period_us", "100000\n"),
        ] {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        assert_eq!(quota("0::/pod/game\n", root.path()), Some(0.5));
        assert_eq!(quota("3:cpuset:/\n1:cpu,cpuacct:/docker/1f\n", root.path()), Some(1.5));
        assert_eq!(quota("0::/\n", root.path()), None);
    }
}
