//! The limit on the processes and threads of this process's control group, such as a container's `pids_limit` or
//! systemd's `TasksMax`.

use crate::cgroup::Group;

/// The limit of a group, and what is left of it.
#[derive(Clone, Copy, Debug)]
pub struct Tasks {
    /// The maximum number of processes and threads.
    pub max: u64,
    /// How many more can start.
    pub free: u64,
}

/// Returns the limit that is closest to being reached, or `None` if there is none.
pub fn limit() -> Option<Tasks> {
    let of_group = |group: &Group| {
        let max = group.number("pids.max")?;
        Some(Tasks { max, free: max.saturating_sub(group.number("pids.current")?) })
    };
    Group::all("pids").iter().filter_map(of_group).min_by_key(|it| it.free)
}
