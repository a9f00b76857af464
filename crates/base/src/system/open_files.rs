//! The open file limit, and the connection limit derived from it: each connection is one file descriptor.
//!
//! Systems start programs with a low soft limit (often 1,024), which the program may raise to the hard limit. Without
//! that, the server would refuse connections at about a thousand players. If the hard limit is too low for the default
//! number of connections, the default is reduced. An explicit setting that does not fit is used anyway, with a warning.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::{info, warn};

/// File descriptors reserved for other uses: the Raft log, snapshots, peers and the standard streams.
const RESERVED_FILES: usize = 256;
/// Default connection limit, if the open file limit allows it.
pub const CONNECTIONS_DEFAULT: usize = 20_000;

/// Raises the soft limit to the hard limit, and returns the connection limit. `configured` is the configured value, if
/// any.
pub fn connections_max(configured: Option<usize>) -> usize {
    let Rlimit { current: before, maximum } = getrlimit(Resource::Nofile);
    let current = serverv2_platform::open_files_max(maximum);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current, maximum }) {
        warn!(%error, before, maximum, "failed to raise the open file limit");
    }
    // `None` means unlimited, and is omitted from the log.
    let now = getrlimit(Resource::Nofile).current;
    let connections = connection_limit(configured, now);
    info!(before, now, connections, "open file limit");
    if now.is_some_and(|now| connections > connection_capacity(now)) {
        warn!(
            now,
            wanted = connections.saturating_add(RESERVED_FILES),
            "CONNECTIONS_MAX needs more open files than the system allows: raise the hard limit \
             (LimitNOFILE, ulimit -Hn) or lower the setting"
        );
    }
    connections
}

/// Returns the connection limit for this open file limit.
fn connection_limit(configured: Option<usize>, limit: Option<u64>) -> usize {
    let capacity = limit.map_or(CONNECTIONS_DEFAULT, connection_capacity);
    // Allow at least one connection; the caller then logs a warning.
    configured.unwrap_or_else(|| capacity.clamp(1, CONNECTIONS_DEFAULT))
}

/// Returns the number of connections that fit in this open file limit.
fn connection_capacity(limit: u64) -> usize {
    usize::try_from(limit).unwrap_or(usize::MAX).saturating_sub(RESERVED_FILES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_is_reduced_to_fit_open_file_limit() {
        for (limit, connections) in [
            (None, 20_000),
            (Some(1_048_576), 20_000),
            (Some(20_256), 20_000),
            (Some(20_000), 19_744),
            (Some(4_096), 3_840),
            (Some(100), 1),
        ] {
            assert_eq!(connection_limit(None, limit), connections, "{limit:?}");
        }
    }

    #[test]
    fn configured_value_is_used_regardless_of_limit() {
        for limit in [None, Some(1_048_576), Some(100)] {
            assert_eq!(connection_limit(Some(30_000), limit), 30_000);
        }
    }
}
