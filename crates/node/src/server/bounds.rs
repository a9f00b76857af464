//! Derives the bounds on queues, caches and the rules processes from the limits of the host or container, and
//! enforces them. The limits are read again each time, because a container can be resized.

use std::time::Duration;

use serverv2_base::system::open_files;
use serverv2_config::Settings;
use serverv2_gateway::net::buffers;
use serverv2_platform::process::Memory;
use serverv2_platform::{memory, shares};
use serverv2_raft::{log_limited, next_poll};
use serverv2_rules::budget::{self, Resources};

/// Interval between measurements.
const INTERVAL: Duration = Duration::from_millis(500);

/// Reads the memory limit, and sizes the queues and caches by it.
pub(super) fn follow_memory_limit() -> Option<u64> {
    let limit = memory::limit().inspect(|bytes| shares::set_limit(*bytes));
    buffers::set_bound(shares::CLIENTS.bytes());
    limit
}

pub(super) fn start(settings: &Settings) {
    let configured_bytes = settings.rules_memory_mib_max.map(|mib| mib << 20);
    let processes = open_files::rules_processes_max(settings.rules_processes_max);
    let enforce = move || {
        let limit = follow_memory_limit();
        let own = || Memory::own().and_then(|it| it.anonymous).unwrap_or(0);
        let bytes = configured_bytes.or_else(|| Some(rules_bytes(limit?, own())));
        serverv2_rules::enforce_budget(Resources { processes, bytes: bytes.unwrap_or(u64::MAX) });
    };
    tokio::spawn(async move {
        loop {
            let _ = tokio::task::spawn_blocking(enforce).await;
            if let Some(setting) = budget::shortage() {
                log_limited!(warn, setting; %setting, "the rules processes have reached a bound");
            }
            next_poll(INTERVAL).await;
        }
    });
}

/// Returns the memory for the rules processes beside a node that uses `own`. An eighth is left for the kernel and for
/// growth between two measurements.
fn rules_bytes(limit: u64, own: u64) -> u64 {
    let eighth = limit / 8;
    (7 * eighth).saturating_sub(own).clamp(eighth, 6 * eighth)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_get_the_memory_that_the_node_leaves() {
        assert_eq!([0, 64, 200, 500].map(|own| rules_bytes(512, own)), [384, 384, 248, 64]);
    }
}
