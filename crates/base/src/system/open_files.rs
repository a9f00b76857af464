//! The open file limit, and the limits on connections and rules processes that are derived from it.
//!
//! Systems start programs with a low soft limit (often 1,024), which the program may raise to the hard limit. Without
//! that, the server would refuse connections at about a thousand players. If the hard limit is too low for the default
//! number of connections, the default is reduced. An explicit setting that does not fit is used anyway, with a warning.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::{info, warn};

/// File descriptors reserved for the Raft log, the records, peers, webhooks, the console and other services. They get at
/// most half of the limit.
const RESERVED_FILES: u64 = 1_024;
/// The pipes of a rules process. All of them get at most an eighth of the limit.
const FILES_PER_PROCESS: u64 = 2;
/// Default connection limit, if the open file limit allows it.
pub const CONNECTIONS_DEFAULT: usize = 20_000;

/// Raises the soft limit to the hard limit, and returns the connection limit. The arguments are the two settings.
pub fn connections_max(configured: Option<usize>, rules_processes: u64) -> usize {
    let Rlimit { current: before, maximum } = getrlimit(Resource::Nofile);
    let current = serverv2_platform::open_files_max(maximum);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current, maximum }) {
        warn!(%error, before, maximum, "failed to raise the open file limit");
    }
    // `None` means unlimited, and is omitted from the log.
    let now = getrlimit(Resource::Nofile).current;
    let capacity = now.map_or(usize::MAX, |now| connection_capacity(now, rules_processes));
    // Allow at least one connection.
    let connections = configured.unwrap_or_else(|| capacity.clamp(1, CONNECTIONS_DEFAULT));
    info!(before, now, connections, "open file limit");
    if connections > capacity {
        warn!(
            now,
            capacity,
            "CONNECTIONS_MAX needs more open files than the system allows: raise the hard limit \
             (LimitNOFILE, ulimit -Hn) or lower the setting"
        );
    }
    connections
}

/// Returns how many of the configured rules processes fit in the open file limit.
pub fn rules_processes_max(configured: u64) -> u64 {
    let limit = getrlimit(Resource::Nofile).current;
    limit.map_or(configured, |limit| process_capacity(limit, configured))
}

fn process_capacity(limit: u64, configured: u64) -> u64 {
    configured.min(limit / 8 / FILES_PER_PROCESS)
}

/// Returns the number of connections that fit in this open file limit.
fn connection_capacity(limit: u64, rules_processes: u64) -> usize {
    let pipes = FILES_PER_PROCESS * process_capacity(limit, rules_processes);
    usize::try_from(limit - RESERVED_FILES.min(limit / 2) - pipes).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_file_limit_is_shared_by_connections_and_rules_processes() {
        for (limit, connections, processes) in [
            (65_536, 62_464, 1_024),
            (23_072, 20_000, 1_024),
            (4_096, 2_560, 256),
            (1_024, 384, 64),
        ] {
            assert_eq!(connection_capacity(limit, 1_024), connections, "{limit}");
            assert_eq!(process_capacity(limit, 1_024), processes, "{limit}");
        }
    }
}
