//! The number of cores under a real CPU quota. It has a process of its own, which it moves into a control group.
#![cfg(target_os = "linux")]

#[path = "../../tests/it/harness/cgroup.rs"]
#[expect(dead_code, reason = "shared with the server's tests")]
mod cgroup;

use rustix::thread::{CpuSet, sched_getcpu, sched_setaffinity};

#[test]
fn quota_counts_only_up_to_the_usable_cores() {
    let Some(group) = cgroup::ControlGroup::with(&["cpu.max", "cpu.cfs_quota_us"]) else { return };
    let file = if group.has("cpu.max") { "cpu.max" } else { "cpu.cfs_quota_us" };
    let mut one_core = CpuSet::new();
    one_core.set(sched_getcpu());
    sched_setaffinity(None, &one_core).unwrap();
    group.add(std::process::id());
    for (quota, cores) in [(190_000, 1.0), (50_000, 0.5)] {
        group.set(file, &quota);
        assert_eq!(serverv2_platform::cores(), cores);
    }
}
