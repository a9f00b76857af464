//! Keeps this node's rules processes within their bounds.

use std::time::Duration;

use serverv2_config::Settings;
use serverv2_platform::memory;
use serverv2_raft::{log_limited, next_poll};
use serverv2_rules::budget::{self, Resources};

/// Interval between measurements of the processes' memory.
const INTERVAL: Duration = Duration::from_millis(500);

pub(crate) fn start(settings: &Settings) {
    let bytes = settings.rules_memory_mib_max.map(|mib| mib << 20);
    let bytes = bytes.or_else(|| Some(memory::limit()? / 4 * 3)).unwrap_or(u64::MAX);
    let bounds = Resources { processes: settings.rules_processes_max, bytes };
    tokio::spawn(async move {
        loop {
            let _ =
                tokio::task::spawn_blocking(move || serverv2_rules::enforce_budget(bounds)).await;
            if let Some(setting) = budget::shortage() {
                log_limited!(warn, setting; %setting, "the rules processes have reached a bound");
            }
            next_poll(INTERVAL).await;
        }
    });
}
